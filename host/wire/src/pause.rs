//! `CLIENT PAUSE`. It is an entry of the log, so it holds on every node and outlasts a failover.
//!
//! A listener holds back the commands of its clients once its node has applied the entry. The leader
//! holds back all writes from the moment at which it proposes the entry, so none gets past a node that lags.

use crate::numbered;
use serde::{Deserialize, Serialize};

/// Begins or ends a pause.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum PauseChange {
    /// As in Redis, a pause that is in progress gets neither shorter nor milder.
    Begin {
        /// Its length, in milliseconds.
        time_ms: u64,
        /// Whether reads wait too.
        holds_reads: bool,
    },
    /// Ends the pause, if there is one.
    End,
}

numbered!(PauseChange {
    0 => Begin { time_ms, holds_reads },
    1 => End,
});

/// The latest pause of a cluster, which may be over.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Pause {
    /// Index of the entry that has last changed it.
    pub index: u64,
    /// Its end in the log's time, in milliseconds since 1970.
    pub until_ms: u64,
    /// Whether reads wait too.
    pub holds_reads: bool,
}

impl Pause {
    /// Returns the pause after the entry with this index and time.
    #[must_use]
    pub fn changed(self, change: PauseChange, index: u64, now_ms: u64) -> Pause {
        match change {
            PauseChange::Begin { time_ms, holds_reads } => Pause {
                index,
                until_ms: self.until_ms.max(now_ms.saturating_add(time_ms)),
                holds_reads: holds_reads || self.holds_reads && self.until_ms > now_ms,
            },
            PauseChange::End => Pause { index, ..Pause::default() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pause_in_progress_keeps_the_next_from_being_shorter_or_milder() {
        let begin = |time_ms, holds_reads| PauseChange::Begin { time_ms, holds_reads };
        let first = Pause::default().changed(begin(100, true), 1, 1_000);
        assert_eq!(first.changed(begin(5, false), 2, 1_050), Pause { index: 2, until_ms: 1_100, holds_reads: true });
        assert_eq!(first.changed(begin(5, false), 2, 1_100), Pause { index: 2, until_ms: 1_105, holds_reads: false });
        assert_eq!(first.changed(PauseChange::End, 2, 1_050), Pause { index: 2, until_ms: 0, holds_reads: false });
    }
}
