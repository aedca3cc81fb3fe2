//! The counts of subscribers that the cluster does not know yet, and the confirmations that wait
//! until it does. `tasks/subscribers.rs` reports them.
//!
//! A PUBLISH or a script that starts after the confirmation of SUBSCRIBE or UNSUBSCRIBE must count accordingly, so
//! the confirmation waits for a log entry.
//!
//! Memory: a count is here only while its subject has subscribers, or had some at the last report.

use crate::lock::Lock;
use crate::replies::inbox::Ticket;
use outboard_wire::subscribers::Subject;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use tokio::sync::Notify;

/// The threads of a listener share this.
#[derive(Default)]
pub(crate) struct Unreported {
    state: Lock<State>,
    has_counts: Notify,
    has_waiting: Notify,
}

#[derive(Default)]
struct State {
    counts: BTreeMap<Subject, Count>,
    /// Whether all counts are being collected, as for a new list.
    is_starting_over: bool,
    waiting: Vec<Waiting>,
    /// Whether a report takes so long that no confirmation waits for it.
    is_late: bool,
}

/// The subscribers of a subject.
pub(crate) struct Count {
    pub(crate) now: u32,
    /// What the cluster has, if that is known.
    reported: Option<u32>,
}

/// A confirmation that waits: the thread of its connection, and its place among the replies.
pub(crate) type Waiting = (usize, Ticket);

impl Unreported {
    /// Notes that the subscribers of a subject have changed. Call it while their table is locked,
    /// so that the changes keep their order.
    pub(super) fn on_change(&self, subject: Subject, before: usize, now: usize) {
        let (mut state, now) = (self.state.lock(), now as u32);
        let reported = (!state.is_starting_over).then_some(before as u32);
        match state.counts.entry(subject) {
            Entry::Occupied(known) if known.get().reported == Some(now) => drop(known.remove()),
            Entry::Occupied(mut known) => known.get_mut().now = now,
            Entry::Vacant(new) => drop(new.insert(Count { now, reported })),
        }
        drop(state);
        self.has_counts.notify_one();
    }

    /// Lets a confirmation wait until the changes so far are reported. Returns false if the current report is late.
    pub(crate) fn wait(&self, waiting: Waiting) -> bool {
        let mut state = self.state.lock();
        if state.is_late {
            return false;
        }
        state.waiting.push(waiting);
        drop(state);
        self.has_counts.notify_one();
        self.has_waiting.notify_one();
        true
    }

    /// Sets whether the current report is late, and returns the confirmations that wait no longer.
    pub(crate) fn set_late(&self, is_late: bool) -> Vec<Waiting> {
        let mut state = self.state.lock();
        state.is_late = is_late;
        if is_late { std::mem::take(&mut state.waiting) } else { Vec::new() }
    }

    /// Forgets what the cluster had, because all counts are reported again.
    pub(crate) fn start_over(&self) {
        let mut state = self.state.lock();
        state.counts.values_mut().for_each(|count| count.reported = None);
        state.is_starting_over = true;
    }

    /// Takes the counts for a report, and the confirmations that wait for it.
    pub(crate) fn take(&self) -> (BTreeMap<Subject, Count>, Vec<Waiting>) {
        let mut state = self.state.lock();
        state.is_starting_over = false;
        (std::mem::take(&mut state.counts), std::mem::take(&mut state.waiting))
    }

    /// Waits until there may be something to take.
    pub(crate) async fn until_news(&self) {
        self.has_counts.notified().await;
    }

    /// Waits until a confirmation may be waiting.
    pub(crate) async fn until_awaited(&self) {
        self.has_waiting.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscription_that_ends_before_its_report_leaves_nothing() {
        let unreported = Unreported::default();
        let come_and_go =
            || [(0, 1), (1, 0)].map(|(before, now)| unreported.on_change(Subject::Channel([0; 32]), before, now));
        come_and_go();
        assert!(unreported.take().0.is_empty());
        unreported.start_over();
        come_and_go();
        assert_eq!(unreported.take().0.len(), 1, "what the cluster had before says nothing about a new list");
    }
}
