//! Chooses the waiting entries whose lookups are prepared.
//!
//! The processor's cache is filled just before the lookups. A disk needs the requests much earlier,
//! or each group of entries begins by waiting for it. Only a node that is behind has that many
//! entries, which lets it gain on a leader that the latency of its disk limits.
//!
//! Invariant: this changes no result.

use outboard_raft::{Entry, Index, Payload};
use outboard_store::PREFETCHED_KEYS_MAX;
use outboard_wire::command::TimestampedCommand;
use std::collections::VecDeque;
use std::ops::Range;

/// Number of entries whose records are requested from a disk in advance.
const READ_AHEAD_ENTRIES: usize = 8 * PREFETCHED_KEYS_MAX;

/// Remembers what was requested from the disk.
#[derive(Default)]
pub(super) struct Prefetcher {
    /// The first entry whose records were not requested.
    unrequested: Index,
}

impl Prefetcher {
    /// Returns the positions of the entries to prepare now, among `count` entries from the index
    /// `first` on. The caller asks again after at most [`PREFETCHED_KEYS_MAX`] entries.
    pub(super) fn due(&mut self, first: Index, count: usize, reads_ahead: bool) -> Range<usize> {
        if !reads_ahead {
            return 0..count.min(PREFETCHED_KEYS_MAX);
        }
        let end = count.min(READ_AHEAD_ENTRIES);
        let start = end.min(self.unrequested.0.saturating_sub(first.0) as usize);
        self.unrequested = Index(first.0 + end as u64);
        start..end
    }
}

/// Returns the first arguments of the single commands in a group of entries.
pub(super) fn first_arguments(entries: &VecDeque<Entry>, group: Range<usize>) -> impl Iterator<Item = &[u8]> {
    entries.range(group).filter_map(|entry| {
        let Payload::Command(bytes) = &entry.payload else { return None };
        TimestampedCommand::first_argument(bytes)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_gets_each_entry_once_and_early_and_the_cache_only_the_next_group() {
        let mut prefetcher = Prefetcher::default();
        assert_eq!(prefetcher.due(Index(1), 1_000, false), 0..32);
        assert_eq!(prefetcher.due(Index(33), 968, true), 0..256);
        assert_eq!(prefetcher.due(Index(65), 936, true), 224..256);
        assert_eq!(prefetcher.due(Index(70), 931, true), 251..256, "a batch has ended early");
        assert_eq!(prefetcher.due(Index(2_000), 10, true), 0..10);
        assert_eq!(prefetcher.due(Index(2_005), 5, true), 5..5);
    }
}
