//! Keeps old messages from new subscribers.
//!
//! A node may apply an entry long after it was acknowledged. So a subscription begins after the index that the leader
//! had committed when it heard of the subscription (`tasks/beginnings.rs`). Libraries do not wait for the confirmation
//! of SUBSCRIBE, so the messages of the thread wait for that index, and none is skipped in the meantime.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use tokio::sync::Notify;

/// The subscriptions of one thread whose beginnings are not known yet.
#[derive(Default)]
pub(crate) struct Arrivals {
    last: Cell<u64>,
    open: RefCell<BTreeSet<u64>>,
    has_closed: Notify,
}

impl Arrivals {
    /// Holds back the messages that the node reports from now on. Returns the number for [`Self::close`].
    pub(crate) fn open(&self) -> u64 {
        self.last.update(|last| last + 1);
        self.open.borrow_mut().insert(self.last.get());
        self.last.get()
    }

    pub(crate) fn close(&self, number: u64) {
        self.open.borrow_mut().remove(&number);
        self.has_closed.notify_one();
    }

    /// Waits until those that are open now are closed. One task calls this.
    pub(crate) async fn until_known(&self) {
        let last = self.last.get();
        while self.is_open_upto(last) {
            self.has_closed.notified().await;
        }
    }

    fn is_open_upto(&self, last: u64) -> bool {
        self.open.borrow().first().is_some_and(|first| *first <= last)
    }
}
