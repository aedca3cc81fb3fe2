//! Bounds the *repeats*: the elements that go back to their queue although a client has received them.
//!
//! A repeat needs a cause between the client's request and the return. Either the node that delivered the
//! element has failed, or it was cut off from the leader for long. A clean stop is no failure, and the
//! election after it is too short to count.

use super::QueueStep;
use crate::checks::{Checked, violation};
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use outboard_raft::RoleKind;
use std::collections::{BTreeMap, BTreeSet};

const CHECK: &str = "repeats";
/// Interval at which the nodes are watched, in microseconds.
const WATCH_US: u64 = 50 * MILLI;
/// For how long a node must have been cut off to explain a repeat, in microseconds.
const CUT_OFF_US_MIN: u64 = 2 * SECOND;
/// A link on which a frame takes longer than this counts as cut, in microseconds.
const FRAME_US_MAX: u64 = 200 * MILLI;
/// Maximum number of repeats for each connection of a node that was killed.
const PER_CONNECTION_MAX: usize = 2;

/// How an element has reached a client.
#[derive(Copy, Clone, Debug)]
pub(super) struct Delivery {
    pub(super) node: usize,
    /// The number of the connection, if the client is not native.
    pub(super) connection: Option<usize>,
    /// Time at which the client first sent the attempt, in microseconds.
    pub(super) asked_us: u64,
    /// Time at which it had the reply, in microseconds.
    pub(super) received_us: u64,
    /// Whether an earlier request for the attempt had an unknown outcome.
    pub(super) was_retried: bool,
}

/// The times at which nodes could not confirm or claim their replies. Each element is a node and a time
/// in microseconds.
#[derive(Default)]
pub(crate) struct Outages {
    failures: BTreeSet<(usize, u64)>,
    /// Has an element for each [`WATCH_US`] for which a running node was cut off.
    cut_off: BTreeSet<(usize, u64)>,
}

impl Outages {
    /// The process of a node has ended without a clean stop.
    pub(crate) fn on_failure(&mut self, node: usize, now_us: u64) {
        self.failures.insert((node, now_us));
    }

    /// Returns whether an outage explains a return at this time.
    fn explain(&self, delivery: Delivery, returned_us: u64) -> bool {
        // A native client that gets its reply late from its session was cut off itself.
        if delivery.was_retried && delivery.received_us - delivery.asked_us >= CUT_OFF_US_MIN {
            return true;
        }
        let meanwhile = (delivery.node, delivery.asked_us)..=(delivery.node, returned_us);
        self.failures.range(meanwhile.clone()).next().is_some()
            || self.cut_off.range(meanwhile).count() as u64 * WATCH_US >= CUT_OFF_US_MIN
    }
}

impl Simulation<'_> {
    pub(super) fn watch_outages(&mut self) {
        let term_led = |node: usize| {
            let raft = self.nodes[node].live.as_ref()?.raft();
            (raft.role() == RoleKind::Leader).then_some((raft.term(), node))
        };
        let leader = (0..self.nodes.len()).filter_map(term_led).max().map(|(_, node)| node);

        for node in 0..self.nodes.len() {
            if self.nodes[node].live.is_some() && !leader.is_some_and(|leader| self.is_in_touch(node, leader)) {
                self.queues.outages.cut_off.insert((node, self.now));
            }
        }
        self.plan_in(WATCH_US, Step::Queue(QueueStep::Watch));
    }

    /// Returns whether a node knows the leader, and frames pass quickly between both.
    fn is_in_touch(&self, node: usize, leader: usize) -> bool {
        let known = self.nodes[node].live.as_ref().and_then(|live| live.raft().leader());
        let is_paused = |node: usize| self.nodes[node].paused_until > self.now;
        let passes = |from, to| {
            self.is_linked(from, to)
                && !self.links.is_blocked(from, to)
                && self.links.busy_until(from, to) <= self.now + FRAME_US_MAX
        };
        known == Some(self.nodes[leader].id)
            && !is_paused(node)
            && !is_paused(leader)
            && (node == leader || passes(node, leader) && passes(leader, node))
    }

    /// Checks that the log has each return that the elements tell of, and that each repeat has a cause.
    pub(super) fn check_repeats(&mut self) -> Checked {
        let (mut returned, mut repeated) = (0, 0);
        let mut by_connection: BTreeMap<usize, usize> = BTreeMap::new();
        for (element, taken_at, take) in self.queues.ledger.takes() {
            let Some(index) = take.returned_at else { continue };
            let Some(logged) = self.queues.returns.get(&index).filter(|logged| logged.taken_at == taken_at) else {
                return violation(
                    "queues",
                    format!("entry {index} has put element {element} back, but is not its return"),
                );
            };
            returned += 1;

            let Some(delivery) = take.delivery else { continue };
            if !self.queues.outages.explain(delivery, logged.at_us) {
                let what =
                    format!("element {element}, taken at {taken_at}, went back at {index} ({} us)", logged.at_us);
                return violation(CHECK, format!("{what}, although nothing has disturbed its {delivery:?}"));
            }
            repeated += 1;
            if let Some(connection) = delivery.connection {
                *by_connection.entry(connection).or_default() += 1;
            }
        }
        (self.figures.returned, self.figures.repeated) = (returned, repeated);

        // Other faults can lose a confirmation while the commands behind it go on.
        let only_kills = self.plan.rates.iter().all(|(fault, _)| matches!(fault, Fault::Kill | Fault::PowerLoss));
        match by_connection.into_iter().find(|(_, count)| only_kills && *count > PER_CONNECTION_MAX) {
            Some((connection, count)) => violation(CHECK, format!("{count} jobs of connection {connection} went back")),
            None => Ok(()),
        }
    }
}
