//! Where the log of a new history begins.
//!
//! `backup restore`, `recover apply` and `standby promote` cut a history off and continue it differently.
//! Clients may still have indexes from the part that was lost: a position in the changes, or the number
//! of a session or watcher. The new history must not use these indexes again, and nobody knows where the
//! lost part ended. So it begins at the number of microseconds since 1970. No cluster writes a
//! million entries per second, so this is above the indexes of all earlier histories, including
//! other ones that were restored from the same backup.

use outboard_raft::Index;
use outboard_wire::lineage::EntryId;
use std::time::{SystemTime, UNIX_EPOCH};

/// The smallest gap between two histories. It matters if the clock is behind.
const GAP_MIN: u64 = 1 << 36;
/// The latest time that is used, in microseconds since 1970. Indexes thus stay below 2^53, where
/// every reader of JSON handles them exactly.
const TIME_US_MAX: u64 = 1 << 52;

/// Returns the first index of a history that begins now, after the entry `last` of an earlier one.
pub(crate) fn first_index(last: Index) -> Index {
    first_index_at(last, SystemTime::now())
}

/// Returns the first entry of a history that begins now in this term, after the entry `last`.
pub fn first_entry(last: EntryId, term: u64) -> EntryId {
    EntryId { index: first_index(Index(last.index)).0, term }
}

fn first_index_at(last: Index, now: SystemTime) -> Index {
    let now_us = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros().min(TIME_US_MAX.into()) as u64;
    Index(now_us.max(last.0 + GAP_MIN))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_history_begins_above_all_earlier_ones_whatever_the_clock_says() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let first = first_index_at(Index(14), at(1_800_000_000));
        let second = first_index_at(Index(14), at(1_800_000_060));
        assert_eq!(second.0 - first.0, 60_000_000, "the same backup is restored again a minute later");
        assert_eq!(first_index_at(first, at(0)).0, first.0 + GAP_MIN);
        assert!(first_index_at(first, at(1 << 40)).0 < 1 << 53);
    }
}
