//! Replies that hand something out, such as a job, and what happens if they never arrive.
//!
//! 1. The write declares a *return*, a command that undoes it. Its entry is then *open*, and its
//!    response is [`Response::Taken`](crate::client::Response::Taken).
//! 2. The node that holds the client keeps a [`Receipt`] for as long as the reply is under way. It tells
//!    the leader regularly which entries it *claims* in this way.
//! 3. When the client has the reply, that node proposes
//!    [`Command::Delivered`](crate::command::Command::Delivered), which closes the entry.
//! 4. If nobody has claimed an open entry for some seconds, the leader proposes
//!    [`Command::Return`](crate::command::Command::Return). It repeats that for as long as the return fails.
//!
//! Invariant: only a confirmation prevents a return. So a reply may be dropped anywhere, and a node may
//! fail in any way, without any code that has to think of the job.

use crate::numbered;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The open entries whose replies this node is delivering. All its threads share it.
#[derive(Debug, Default)]
pub struct Receipts {
    ledger: Mutex<Ledger>,
    /// Whether the ledger has delivered entries, so that the core usually needs no lock.
    has_delivered: AtomicBool,
}

#[derive(Debug, Default)]
struct Ledger {
    /// The number of receipts for each entry. A request that is sent again can have several.
    held: BTreeMap<u64, u32>,
    delivered: Vec<u64>,
}

/// Keeps the returns of an entry from running while its reply is under way. They run if it is dropped
/// without [`Receipt::confirm`].
#[derive(Debug)]
pub struct Receipt {
    all: Arc<Receipts>,
    entry: u64,
    is_confirmed: bool,
}

impl Receipts {
    /// Returns a receipt for the reply of the entry with this index.
    pub fn issue(self: &Arc<Self>, entry: u64) -> Receipt {
        *self.lock().held.entry(entry).or_default() += 1;
        Receipt { all: self.clone(), entry, is_confirmed: false }
    }

    /// The entries that have a receipt, in ascending order.
    pub fn held(&self) -> Vec<u64> {
        self.lock().held.keys().copied().collect()
    }

    /// Whether any reply is under way, or was confirmed since the last [`Receipts::take_delivered`].
    pub fn is_busy(&self) -> bool {
        let ledger = self.lock();
        !ledger.held.is_empty() || !ledger.delivered.is_empty()
    }

    /// Whether [`Receipts::take_delivered`] has something.
    #[inline]
    pub fn has_delivered(&self) -> bool {
        self.has_delivered.load(Ordering::Acquire)
    }

    /// Takes the entries that were confirmed since the last call.
    pub fn take_delivered(&self) -> Vec<u64> {
        let mut ledger = self.lock();
        self.has_delivered.store(false, Ordering::Release);
        std::mem::take(&mut ledger.delivered)
    }

    fn lock(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Receipt {
    /// The client has the reply.
    pub fn confirm(mut self) {
        self.is_confirmed = true;
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        let mut ledger = self.all.lock();
        if let Entry::Occupied(mut count) = ledger.held.entry(self.entry) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        if self.is_confirmed {
            ledger.delivered.push(self.entry);
            self.all.has_delivered.store(true, Ordering::Release);
        }
    }
}

/// What an operator can do about queues.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum QueueChange {
    /// Nothing goes back to the keys that match this pattern, in any database.
    Exempt(Bytes),
    /// Removes such a pattern.
    Unexempt(Bytes),
    /// Jobs are handed out again although a disk is full.
    Drain,
}

numbered!(QueueChange {
    0 => Exempt(pattern),
    1 => Unexempt(pattern),
    2 => Drain,
});

/// The state of the queues, as one node knows it.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct QueuesReport {
    /// Whether the active engine can declare returns.
    pub has_returns: bool,
    /// The patterns of the exempt keys.
    pub exempt: Vec<Bytes>,
    /// Whether a disk is full.
    pub is_disk_full: bool,
    /// Whether jobs are not handed out for that reason.
    pub is_stopped: bool,
    /// The number of returns whose replies are not confirmed.
    pub open: u64,
    /// How many of them have failed, and are tried again.
    pub failing: u64,
    /// What has become of the others since the node has started.
    pub counts: ReturnCounts,
}

/// What has become of the returns whose replies were never confirmed.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ReturnCounts {
    /// They have run.
    pub returned: u64,
    /// They were dropped, because their keys are exempt.
    pub exempt: u64,
    /// Attempts that the engine has rejected, or in which it has failed.
    pub failed: u64,
}

impl ReturnCounts {
    /// Adds other counts to these.
    pub fn add(&mut self, other: ReturnCounts) {
        self.returned += other.returned;
        self.exempt += other.exempt;
        self.failed += other.failed;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_held_until_its_last_receipt_ends_and_delivered_only_if_one_is_confirmed() {
        let all = Arc::new(Receipts::default());
        let [first, again, other] = [7, 7, 9].map(|entry| all.issue(entry));
        drop((first, other));
        assert_eq!((all.held(), all.has_delivered()), (vec![7], false));
        again.confirm();
        assert_eq!((all.held(), all.has_delivered(), all.take_delivered()), (vec![], true, vec![7]));
        assert!(!all.has_delivered());
    }
}
