//! The state of CLIENT PAUSE, as all threads of this node know it, and the connections that wait for its end.

use outboard_wire::gateway::NodeSummary;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};

/// A longer pause ends after this time, which every clock can count.
const TIME_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The commands that a pause holds back.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(crate) enum Paused {
    Writes,
    All,
}

/// The latest pause.
#[derive(Default)]
pub(crate) struct Pause {
    /// What it holds back, and until when.
    latest: watch::Sender<Option<(Paused, Instant)>>,
    /// Whether `latest` has one, so that commands take no lock while there is none.
    is_set: AtomicBool,
}

impl Pause {
    /// Takes over the cluster's pause. A node that has withdrawn would not learn of its end, and leaves it to the
    /// leader.
    pub(crate) fn follow(&self, NodeSummary { pause, time_us, is_withdrawn, .. }: &NodeSummary) {
        let left = Duration::from_millis(pause.until_ms).saturating_sub(Duration::from_micros(*time_us));
        let paused = if pause.holds_reads { Paused::All } else { Paused::Writes };
        self.change(|_| (!left.is_zero() && !is_withdrawn).then(|| (paused, Instant::now() + left.min(TIME_MAX))));
    }

    /// Returns which commands have to wait now.
    #[inline]
    pub(crate) fn current(&self) -> Option<Paused> {
        if self.is_set.load(Ordering::Relaxed) { self.unless_over().map(|(paused, _)| paused) } else { None }
    }

    /// Returns when commands of this kind need not wait.
    pub(crate) async fn until_free(&self, kind: Paused) {
        if self.current().is_none() {
            return;
        }
        let mut changes = self.latest.subscribe();
        while let Some((_, until)) = self.unless_over().filter(|(paused, _)| *paused >= kind) {
            drop(tokio::time::timeout_at(until.into(), changes.changed()).await);
        }
    }

    /// Returns the pause that is in progress, and forgets one that is over.
    fn unless_over(&self) -> Option<(Paused, Instant)> {
        let is_on = |(_, until): &(Paused, Instant)| *until > Instant::now();
        let latest = *self.latest.borrow();
        if latest.is_some_and(|latest| !is_on(&latest)) {
            self.change(|latest| latest.filter(is_on));
            return *self.latest.borrow();
        }
        latest
    }

    fn change(&self, next: impl FnOnce(Option<(Paused, Instant)>) -> Option<(Paused, Instant)>) {
        self.latest.send_modify(|latest| {
            *latest = next(*latest);
            self.is_set.store(latest.is_some(), Ordering::Relaxed);
        });
    }
}

/// The connections of one thread whose next command waits for the end of a pause.
#[derive(Default)]
pub(crate) struct PausedClients {
    ids: RefCell<BTreeSet<u64>>,
    has_ids: Notify,
}

impl PausedClients {
    pub(crate) fn add(&self, id: u64) {
        self.ids.borrow_mut().insert(id);
        self.has_ids.notify_one();
    }

    pub(crate) fn has(&self, id: u64) -> bool {
        self.ids.borrow().contains(&id)
    }

    pub(crate) fn remove(&self, id: u64) {
        self.ids.borrow_mut().remove(&id);
    }

    /// Waits until a connection is added.
    pub(crate) async fn until_added(&self) {
        self.has_ids.notified().await;
    }

    pub(crate) fn take(&self) -> BTreeSet<u64> {
        self.ids.take()
    }
}
