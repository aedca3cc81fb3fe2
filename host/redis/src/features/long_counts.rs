//! The numbers that take too long to count during one INFO.

use crate::lock::Lock;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// Time for which a count of all pages is shown.
pub(crate) const AGE_MAX: Duration = Duration::from_secs(600);

/// What an engine counts in pages.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(crate) enum Counted {
    /// The keys with an expiry in this database.
    Expiries(u8),
    Scripts,
}

/// The latest complete counts, which the threads share.
#[derive(Default)]
pub(crate) struct LongCounts {
    /// Each total, and when its count began.
    totals: Lock<BTreeMap<Counted, (u64, Instant)>>,
    to_count: Lock<BTreeSet<Counted>>,
    has_to_count: Notify,
}

impl LongCounts {
    /// Returns the last total unless it is too old, and asks for a new count.
    pub(crate) fn last_total(&self, counted: Counted) -> Option<u64> {
        self.to_count.lock().insert(counted);
        self.has_to_count.notify_one();
        self.totals.lock().get(&counted).filter(|(_, at)| at.elapsed() <= AGE_MAX).map(|(total, _)| *total)
    }

    /// Waits for what has to be counted.
    pub(crate) async fn wanted(&self) -> BTreeSet<Counted> {
        self.has_to_count.notified().await;
        std::mem::take(&mut *self.to_count.lock())
    }

    pub(crate) fn set_total(&self, counted: Counted, total: u64, began: Instant) {
        self.totals.lock().insert(counted, (total, began));
    }
}
