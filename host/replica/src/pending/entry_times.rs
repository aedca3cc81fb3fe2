//! The times of the entries that a leader has proposed and not yet applied, which bound the times
//! of its reads.
//!
//! An entry gets its time when it is proposed. A read that runs before the entry, but with a later
//! time, could find a key expired that the entry then finds alive and renews. So a read either
//! waits for an entry, or runs at a time that is not after that of the entry. It waits only for
//! entries that are slow to commit: reads then rarely wait for a disk, and their time is only a
//! little old.

use outboard_raft::{Index, Position, Term};
use outboard_wire::limits::READ_TIME_LAG_MS_MAX;
use std::collections::VecDeque;

/// The entries of one term. Raft bounds how many are not applied.
#[derive(Default)]
pub(crate) struct EntryTimes {
    term: Term,
    /// The last index with each time, and that time in milliseconds since 1970, by ascending index.
    times: VecDeque<(Index, u64)>,
}

/// Where a read takes place among the entries.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct ReadPoint {
    /// The entry that the read waits for.
    pub(crate) index: Index,
    /// The latest time that it may have, in milliseconds since 1970.
    pub(crate) time_ms: u64,
}

impl EntryTimes {
    /// Records a new entry, and forgets those up to `applied`.
    pub(crate) fn on_proposed(&mut self, position: Position, time_ms: u64, applied: Index) {
        if std::mem::replace(&mut self.term, position.term) != position.term {
            self.times.clear();
        }
        while self.times.pop_front_if(|(index, _)| *index <= applied).is_some() {}
        self.times.pop_back_if(|(_, last_ms)| *last_ms == time_ms);
        self.times.push_back((position.index, time_ms));
    }

    /// Moves a confirmed read so that no entry of `term` after it has an earlier time.
    pub(crate) fn place(&self, term: Term, mut read: ReadPoint) -> ReadPoint {
        let later = self.times.partition_point(|(index, _)| *index <= read.index || term != self.term);
        for &(index, time_ms) in self.times.range(later..) {
            if read.time_ms.saturating_sub(time_ms) <= READ_TIME_LAG_MS_MAX {
                return ReadPoint { time_ms: read.time_ms.min(time_ms), ..read };
            }
            read.index = index;
        }
        read
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_takes_the_time_of_a_recent_entry_and_waits_for_an_older_one() {
        let mut times = EntryTimes::default();
        for (index, time_ms) in [(5, 1_000), (6, 1_000), (7, 1_010)] {
            times.on_proposed(Position { index: Index(index), term: Term(2) }, time_ms, Index(4));
        }
        let point = |index, time_ms| ReadPoint { index: Index(index), time_ms };
        assert_eq!(times.place(Term(2), point(4, 990)), point(4, 990));
        assert_eq!(times.place(Term(2), point(5, 1_020)), point(5, 1_000));
        assert_eq!(times.place(Term(2), point(4, 1_001 + READ_TIME_LAG_MS_MAX)), point(6, 1_010));
        assert_eq!(times.place(Term(2), point(4, 9_000)), point(7, 9_000));
        assert_eq!(times.place(Term(2), point(7, 1_020)), point(7, 1_020));
        assert_eq!(times.place(Term(3), point(4, 9_000)), point(4, 9_000), "another leader may have replaced them");
    }
}
