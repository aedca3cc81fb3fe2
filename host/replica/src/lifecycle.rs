//! The end of a node: its operator stops it, or it was removed from the cluster.
//!
//! In both cases the node first completes pending client requests, but takes no longer than
//! [`TRANSFER_TIMEOUT`]. A leader that stops also stays until its successor has won, because the
//! successor may need its vote. Only then does it stop announcing its Redis listener. It sends its
//! clients away [`NOTICE_TIME`] later, so that no Sentinel leads them back. They get their last replies
//! within [`DRAIN_TIMEOUT`], which includes that time. The node then stays for up to [`DELIVERIES_TIMEOUT`],
//! until the log knows which replies to pops have arrived.

use crate::action::StopReason;
use crate::event::Now;
use crate::settings::{DELIVERIES_TIMEOUT, DRAIN_TIMEOUT, NOTICE_TIME, SUCCESSOR_TIMEOUT, TRANSFER_TIMEOUT, ticks};
use outboard_raft::{Index, Term};
use outboard_wire::gateway::Service;
use std::time::Duration;

/// Whether the node is about to end, and why.
#[derive(Default)]
pub(crate) struct Lifecycle {
    /// When the operator asked the node to stop.
    stopping: Option<Now>,
    /// The last term in which this node has led while it was stopping.
    led: Option<Term>,
    /// The log index at which this node was removed from the cluster, and when it detected that.
    removed: Option<(Index, Now)>,
    /// When the node, which is stopping, had handed over or gave that up.
    closing: Option<Now>,
    /// When the leader last said that this node is about to be removed.
    retired: Option<Now>,
    /// Ticks until no peer names this node's listener. Unlike a time, they do not pass while the node
    /// stalls before it has told its peers.
    notice_ticks: u32,
    /// Whether the Redis listener admits clients, or has yet to answer some.
    pub(crate) has_clients: bool,
    has_ended: bool,
}

/// What a node that is about to end still has to do.
#[derive(Copy, Clone, Debug)]
pub(crate) struct RemainingWork {
    /// Index up to which this node has applied the log.
    pub(crate) applied: Index,
    /// Index up to which it can apply the log.
    pub(crate) commit: Index,
    /// It leads, and another node can take over.
    pub(crate) is_transferring: bool,
    /// The term for which an election is in progress, if a peer that may need this node's vote is
    /// connected.
    pub(crate) election: Option<Term>,
    /// Clients wait for the outcome of entries that this node has proposed.
    pub(crate) has_proposals: bool,
    /// Requests wait for answers of the leader.
    pub(crate) has_forwarded: bool,
    /// Jobs that clients have got would go back if this node ended now.
    pub(crate) has_deliveries: bool,
}

impl Lifecycle {
    pub(crate) fn stop(&mut self, now: Now) {
        self.stopping.get_or_insert(now);
    }

    /// The node is stopping, and still leads in this term.
    pub(crate) fn on_leading(&mut self, term: Term) {
        self.led = Some(term);
    }

    /// Whether the node is stopping, and can wait no longer for a successor that is ready.
    pub(crate) fn takes_any_successor(&self, now: Now) -> bool {
        self.stopping.is_some_and(|since| has_passed(SUCCESSOR_TIMEOUT, since, now))
    }

    /// The node is about to be removed. It serves again if that is not repeated and does not happen.
    pub(crate) fn retire(&mut self, now: Now) {
        self.retired = Some(now);
    }

    pub(crate) fn on_tick(&mut self, now: Now, has_peers: bool) {
        let left = if self.wants_clients(now) { 1 + ticks(NOTICE_TIME) } else { self.notice_ticks.saturating_sub(1) };
        self.notice_ticks = if has_peers { left } else { 0 };
    }

    /// Whether the other nodes may send clients to this one.
    pub(crate) fn wants_clients(&self, now: Now) -> bool {
        self.service_after_notice(now) == Service::Open
    }

    /// What the listener does now. A removed node cannot wait, because the leader no longer answers it.
    pub(crate) fn service(&self, now: Now) -> Service {
        if self.notice_ticks > 0 && self.removed.is_none() { Service::Open } else { self.service_after_notice(now) }
    }

    fn service_after_notice(&self, now: Now) -> Service {
        if self.closing.is_some() || self.removed.is_some() {
            Service::Closing
        } else if self.retired.is_some_and(|since| !has_passed(DRAIN_TIMEOUT, since, now)) {
            Service::Draining
        } else {
            Service::Open
        }
    }

    /// Whether the node is stopping, or about to be removed.
    pub(crate) fn is_leaving(&self, now: Now) -> bool {
        self.is_stopping() || !self.wants_clients(now)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.is_some()
    }

    /// Whether the node is stopping, and has handed over or given that up.
    pub(crate) fn is_closing(&self) -> bool {
        self.closing.is_some()
    }

    pub(crate) fn on_removed(&mut self, at: Index, now: Now) {
        self.removed.get_or_insert((at, now));
    }

    /// The node ends immediately, because its log or its state is wrong.
    pub(crate) fn end(&mut self) {
        self.has_ended = true;
    }

    /// Whether the core has returned its last action. It then ignores all events.
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns how the node ends, if it ends now.
    pub(crate) fn poll(&mut self, now: Now, work: RemainingWork) -> Option<StopReason> {
        if self.has_ended {
            return None;
        }
        let is_late = |since| has_passed(TRANSFER_TIMEOUT, since, now);
        let removed = self.removed.filter(|(at, since)| {
            // The request that removed this node is answered when its entry is applied.
            let has_applied = work.applied >= (*at).min(work.commit);
            has_applied && !work.has_proposals || is_late(*since)
        });
        let awaits_successor = self.led.is_some_and(|led| work.election.is_some_and(|term| term > led));
        let has_handed_over = !work.is_transferring && !awaits_successor;
        if self.stopping.is_some_and(|since| has_handed_over || is_late(since)) {
            self.closing.get_or_insert(now);
        }
        let is_drained = self.closing.is_some_and(|since| !self.has_clients || has_passed(DRAIN_TIMEOUT, since, now));
        let is_idle = has_handed_over && !work.has_proposals && !work.has_forwarded;
        let is_confirmed =
            !work.has_deliveries || self.closing.is_some_and(|since| has_passed(DELIVERIES_TIMEOUT, since, now));
        let stopped = self.stopping.filter(|since| is_drained && is_confirmed && (is_idle || is_late(*since)));
        let ending = removed.map(|(at, _)| StopReason::Removed(at)).or(stopped.map(|_| StopReason::Stopped));
        self.has_ended = ending.is_some();
        ending
    }
}

fn has_passed(time: Duration, since: Now, now: Now) -> bool {
    now.mono_us - since.mono_us >= time.as_micros() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: RemainingWork = RemainingWork {
        applied: Index(9),
        commit: Index(9),
        is_transferring: false,
        election: None,
        has_proposals: false,
        has_forwarded: false,
        has_deliveries: false,
    };

    fn at(ms: u64) -> Now {
        Now { wall_ms: 0, mono_us: ms * 1_000 }
    }

    /// Ticks from this time until the service changes.
    fn end_of_notice(lifecycle: &mut Lifecycle, from_ms: u64) -> (u64, Service) {
        let mut services = (from_ms..from_ms + 1_000).step_by(50).map(|ms| {
            lifecycle.on_tick(at(ms), true);
            (ms, lifecycle.service(at(ms)))
        });
        services.find(|(_, service)| *service != Service::Open).expect("the notice ends")
    }

    #[test]
    fn a_node_that_stops_first_finishes_its_work_but_not_for_ever() {
        let busy = [
            RemainingWork { is_transferring: true, ..IDLE },
            RemainingWork { has_proposals: true, ..IDLE },
            RemainingWork { has_forwarded: true, ..IDLE },
        ];
        for work in busy {
            let mut lifecycle = Lifecycle::default();
            assert_eq!(lifecycle.poll(at(0), IDLE), None, "nobody has asked it to stop");
            lifecycle.stop(at(0));
            assert_eq!(lifecycle.poll(at(2_999), work), None);
            lifecycle.stop(at(2_999));
            assert_eq!(lifecycle.poll(at(3_000), work), Some(StopReason::Stopped), "the first request counts");
            assert_eq!(lifecycle.poll(at(3_000), IDLE), None, "a node ends only once");
        }
        let mut lifecycle = Lifecycle::default();
        lifecycle.stop(at(0));
        assert_eq!(lifecycle.poll(at(0), IDLE), Some(StopReason::Stopped));
        assert!(lifecycle.has_ended());
    }

    #[test]
    fn deliveries_are_awaited_after_a_slow_hand_over_too_but_not_for_ever() {
        let mut lifecycle = Lifecycle::default();
        lifecycle.stop(at(0));
        let work = RemainingWork { is_transferring: true, has_deliveries: true, ..IDLE };
        assert_eq!(
            [3_000, 6_999, 7_000].map(|ms| lifecycle.poll(at(ms), work)),
            [None, None, Some(StopReason::Stopped)]
        );
    }

    #[test]
    fn only_a_former_leader_waits_for_an_election_and_not_for_ever() {
        let electing = RemainingWork { election: Some(Term(3)), ..IDLE };
        let mut follower = Lifecycle::default();
        follower.stop(at(0));
        assert_eq!(follower.poll(at(0), electing), Some(StopReason::Stopped));
        let mut leader = Lifecycle::default();
        leader.stop(at(0));
        leader.on_leading(Term(2));
        assert_eq!(leader.poll(at(2_999), electing), None);
        assert_eq!(leader.poll(at(3_000), electing), Some(StopReason::Stopped));
    }

    #[test]
    fn clients_are_sent_away_after_the_hand_over_and_are_not_awaited_for_ever() {
        let mut lifecycle = Lifecycle { has_clients: true, ..Lifecycle::default() };
        lifecycle.stop(at(0));
        assert_eq!(lifecycle.poll(at(0), RemainingWork { is_transferring: true, ..IDLE }), None);
        assert!(lifecycle.is_leaving(at(0)) && lifecycle.wants_clients(at(0)));
        lifecycle.on_tick(at(0), true);
        assert_eq!((lifecycle.poll(at(500), IDLE), lifecycle.wants_clients(at(500))), (None, false));
        assert_eq!(end_of_notice(&mut lifecycle, 2_000), (2_250, Service::Closing), "a stall does not count");
        assert_eq!([3_499, 3_500].map(|ms| lifecycle.poll(at(ms), IDLE)), [None, Some(StopReason::Stopped)]);
    }

    #[test]
    fn a_node_serves_again_if_its_removal_does_not_happen() {
        let mut lifecycle = Lifecycle::default();
        lifecycle.retire(at(0));
        assert_eq!([2_999, 3_000].map(|ms| lifecycle.service(at(ms))), [Service::Draining, Service::Open]);
    }

    #[test]
    fn each_retirement_has_one_notice() {
        let mut lifecycle = Lifecycle { has_clients: true, ..Lifecycle::default() };
        for began in [0, 10_000] {
            lifecycle.on_tick(at(began), true);
            lifecycle.retire(at(began));
            assert_eq!(end_of_notice(&mut lifecycle, began + 50), (began + 300, Service::Draining));
        }
        lifecycle.stop(at(10_300));
        assert_eq!((lifecycle.poll(at(10_300), IDLE), lifecycle.service(at(10_300))), (None, Service::Closing));
    }

    #[test]
    fn a_node_that_is_alone_or_removed_gives_no_notice() {
        let [mut alone, mut removed] = [false, true].map(|has_peers| {
            let mut lifecycle = Lifecycle::default();
            lifecycle.on_tick(at(0), has_peers);
            lifecycle
        });
        alone.retire(at(1));
        removed.on_removed(Index(7), at(1));
        assert_eq!([alone.service(at(1)), removed.service(at(1))], [Service::Draining, Service::Closing]);
    }

    #[test]
    fn a_removed_node_first_answers_the_request_that_removed_it() {
        let mut lifecycle = Lifecycle::default();
        lifecycle.on_removed(Index(7), at(0));
        let behind = RemainingWork { applied: Index(6), ..IDLE };
        assert_eq!(lifecycle.poll(at(0), behind), None);
        assert_eq!(lifecycle.poll(at(0), RemainingWork { has_proposals: true, ..IDLE }), None);
        assert_eq!(lifecycle.poll(at(0), IDLE), Some(StopReason::Removed(Index(7))));
        // A node that did not receive the entry of its removal can't apply it.
        let mut lifecycle = Lifecycle::default();
        lifecycle.on_removed(Index(7), at(0));
        let uninformed = RemainingWork { commit: Index(6), ..behind };
        assert_eq!(lifecycle.poll(at(0), uninformed), Some(StopReason::Removed(Index(7))));
    }
}
