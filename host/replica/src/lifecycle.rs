//! The end of a node: its operator stops it, or it was removed from the cluster.
//!
//! In both cases the node first completes pending client requests, but takes no longer than
//! [`TRANSFER_TIMEOUT`]. A leader that stops also stays until its successor has won, because the
//! successor may need its vote.

use crate::action::StopReason;
use crate::event::Now;
use crate::settings::TRANSFER_TIMEOUT;
use outboard_raft::{Index, Term};

/// Whether the node is about to end, and why.
#[derive(Default)]
pub(crate) struct Lifecycle {
    /// When the operator asked the node to stop.
    stopping: Option<Now>,
    /// The last term in which this node has led while it was stopping.
    led: Option<Term>,
    /// The log index at which this node was removed from the cluster, and when it detected that.
    removed: Option<(Index, Now)>,
    has_ended: bool,
}

/// What a node that is about to end still has to do.
#[derive(Copy, Clone, Debug)]
pub(crate) struct RemainingWork {
    /// Index up to which this node has applied the log.
    pub(crate) applied: Index,
    /// Index up to which it can apply the log.
    pub(crate) commit: Index,
    /// It leads, and another node is about to take over.
    pub(crate) is_transferring: bool,
    /// The term for which an election is in progress, if a peer that may need this node's vote is
    /// connected.
    pub(crate) election: Option<Term>,
    /// Clients wait for the outcome of entries that this node has proposed.
    pub(crate) has_proposals: bool,
    /// Requests wait for answers of the leader.
    pub(crate) has_forwarded: bool,
}

impl Lifecycle {
    pub(crate) fn stop(&mut self, now: Now) {
        self.stopping.get_or_insert(now);
    }

    /// The node is stopping, and has begun to transfer the leadership of this term.
    pub(crate) fn on_transfer(&mut self, term: Term) {
        self.led = Some(term);
    }

    /// Whether the node has begun a transfer since it was asked to stop.
    pub(crate) fn has_tried_transfer(&self) -> bool {
        self.led.is_some()
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.is_some()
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
        let is_late = |since: Now| now.mono_us - since.mono_us >= TRANSFER_TIMEOUT.as_micros() as u64;
        let removed = self.removed.filter(|(at, since)| {
            // The request that removed this node is answered when its entry is applied.
            let has_applied = work.applied >= (*at).min(work.commit);
            has_applied && !work.has_proposals || is_late(*since)
        });
        let awaits_successor = self.led.is_some_and(|led| work.election.is_some_and(|term| term > led));
        let is_idle = !work.is_transferring && !awaits_successor && !work.has_proposals && !work.has_forwarded;
        let stopped = self.stopping.filter(|since| is_idle || is_late(*since));
        let ending = removed.map(|(at, _)| StopReason::Removed(at)).or(stopped.map(|_| StopReason::Stopped));
        self.has_ended = ending.is_some();
        ending
    }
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
    };

    fn at(ms: u64) -> Now {
        Now { wall_ms: 0, mono_us: ms * 1_000 }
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
    fn only_a_former_leader_waits_for_an_election_and_not_for_ever() {
        let electing = RemainingWork { election: Some(Term(3)), ..IDLE };
        let mut follower = Lifecycle::default();
        follower.stop(at(0));
        assert_eq!(follower.poll(at(0), electing), Some(StopReason::Stopped));
        let mut leader = Lifecycle::default();
        leader.stop(at(0));
        leader.on_transfer(Term(2));
        assert_eq!(leader.poll(at(2_999), electing), None);
        assert_eq!(leader.poll(at(3_000), electing), Some(StopReason::Stopped));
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
