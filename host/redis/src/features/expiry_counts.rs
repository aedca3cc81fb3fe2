//! The number of keys with an expiry in the databases that are too large to count during one INFO.

use crate::lock::Lock;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// Time for which a count of all pages is shown.
pub(crate) const AGE_MAX: Duration = Duration::from_secs(600);

/// The latest complete counts, which the threads share.
#[derive(Default)]
pub(crate) struct ExpiryCounts {
    /// The total of each database, and when its count began.
    totals: Lock<BTreeMap<u8, (u64, Instant)>>,
    to_count: Lock<BTreeSet<u8>>,
    has_to_count: Notify,
}

impl ExpiryCounts {
    /// Returns the last total of a database unless it is too old, and asks for a new count.
    pub(crate) fn last_total(&self, database: u8) -> Option<u64> {
        self.to_count.lock().insert(database);
        self.has_to_count.notify_one();
        self.totals.lock().get(&database).filter(|(_, at)| at.elapsed() <= AGE_MAX).map(|(total, _)| *total)
    }

    /// Waits for the databases that have to be counted.
    pub(crate) async fn wanted(&self) -> BTreeSet<u8> {
        self.has_to_count.notified().await;
        std::mem::take(&mut *self.to_count.lock())
    }

    pub(crate) fn set_total(&self, database: u8, total: u64, began: Instant) {
        self.totals.lock().insert(database, (total, began));
    }
}
