//! What engines report about the use of their keys, for the Redis listener.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The counts of one command, or the sum of several.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct KeyStats {
    /// Lookups that have found their key.
    pub hits: u64,
    /// Lookups that have not.
    pub misses: u64,
    /// Keys that were removed because they had expired.
    pub expired: u64,
}

impl KeyStats {
    /// Adds further counts.
    pub fn add(&mut self, more: KeyStats) {
        self.hits += more.hits;
        self.misses += more.misses;
        self.expired += more.expired;
    }

    /// The counts that were added since `earlier`.
    pub fn since(self, earlier: KeyStats) -> KeyStats {
        KeyStats {
            hits: self.hits.saturating_sub(earlier.hits),
            misses: self.misses.saturating_sub(earlier.misses),
            expired: self.expired.saturating_sub(earlier.expired),
        }
    }
}

/// The sum of a node's [`KeyStats`]. A thread adds those of a whole batch of commands at once.
#[derive(Debug, Default)]
pub struct KeyTotals([AtomicU64; 3]);

impl KeyTotals {
    /// Adds counts.
    pub fn add(&self, KeyStats { hits, misses, expired }: KeyStats) {
        for (total, count) in self.0.iter().zip([hits, misses, expired]).filter(|(_, count)| *count > 0) {
            total.fetch_add(count, Relaxed);
        }
    }

    /// The current sum.
    pub fn read(&self) -> KeyStats {
        let [hits, misses, expired] = self.0.each_ref().map(|total| total.load(Relaxed));
        KeyStats { hits, misses, expired }
    }
}
