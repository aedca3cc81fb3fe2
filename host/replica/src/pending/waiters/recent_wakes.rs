//! The latest wakes with their exact keys, for clients that wait at many keys.
//!
//! Such a client has a key in nearly every slot of hashes. If slots decided whether it has missed a
//! wake, any busy queue would make it repeat its expensive attempt without end.

use std::collections::{BTreeSet, VecDeque};

/// Number of wakes that a node remembers, 16 bytes each.
const WAKES_MAX: usize = 1 << 16;

#[derive(Default)]
pub(super) struct RecentWakes {
    /// Pairs of an index and a key, in the order of the log.
    wakes: VecDeque<(u64, u64)>,
    /// The index of the last wake that was dropped.
    forgotten_at: u64,
}

impl RecentWakes {
    pub(super) fn add(&mut self, index: u64, key: u64) {
        if self.wakes.len() == WAKES_MAX
            && let Some((dropped, _)) = self.wakes.pop_front()
        {
            self.forgotten_at = dropped;
        }
        self.wakes.push_back((index, key));
    }

    /// Those of the sorted `keys` that were woken after this index; `None` if that is not known.
    pub(super) fn among(&self, keys: &[u64], after: u64) -> Option<BTreeSet<u64>> {
        let later = self.wakes.iter().rev().take_while(|(index, _)| *index > after).map(|(_, key)| *key);
        (after >= self.forgotten_at).then(|| later.filter(|key| keys.binary_search(key).is_ok()).collect())
    }
}
