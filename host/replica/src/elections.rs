//! Keeps a long election timeout from delaying what does not depend on it.
//!
//! An operator raises the timeout so that a silent leader stays. Raft also waits that long after a
//! start, after a split vote, and for the target of a transfer, and the cluster serves no writes
//! meanwhile. So a node that knows no leader asks for votes after the default timeout, and doubles
//! that delay after each attempt, until it suits the network. An early attempt deposes nobody,
//! because it is a pre-vote, which the followers of a live leader refuse.
//!
//! With the default timeout or a shorter one, this module does nothing.

use crate::settings::{ELECTION_TIMEOUT, TRANSFER_TIMEOUT, ticks};
use outboard_raft::{Envelope, Message, NodeId, Raft, SplitMix64, Term};

const FIRST_DELAY_TICKS: u32 = ticks(ELECTION_TIMEOUT);

/// The timers that end the waits of Raft early.
pub(crate) struct Elections {
    random: SplitMix64,
    /// The next attempt follows the last one after one to two times this delay.
    delay_ticks: u32,
    /// The ticks until the next attempt, and the term in which the wait began.
    wait: Option<(u32, Term)>,
    /// For how long this node has been transferring its leadership.
    transfer_ticks: u32,
}

impl Elections {
    pub(crate) fn new(raft: &Raft) -> Elections {
        let random = SplitMix64::new(!raft.config().seed);
        Elections { random, delay_ticks: FIRST_DELAY_TICKS, wait: None, transfer_ticks: 0 }
    }

    /// Call this after each tick of `raft`.
    pub(crate) fn on_tick(&mut self, raft: &mut Raft) {
        if !has_long_timeout(raft) {
            return;
        }
        self.transfer_ticks = if raft.is_transferring() { self.transfer_ticks + 1 } else { 0 };
        if self.transfer_ticks >= ticks(TRANSFER_TIMEOUT) {
            self.transfer_ticks = 0;
            raft.transfer(Some(raft.id())).expect("a leader can end its transfer");
        }
        if raft.leader().is_some() {
            self.reset_delay();
        } else if self.delay_ticks < raft.config().election_timeout_ticks && self.is_due(raft.term()) {
            self.delay_ticks *= 2;
            raft.campaign();
        }
    }

    /// Counts a tick of the wait. A new term restarts the wait, so that its candidate can win.
    fn is_due(&mut self, term: Term) -> bool {
        let left = match self.wait {
            Some((left, since)) if since == term => left - 1,
            _ => self.delay_ticks + self.random.below(self.delay_ticks.into()) as u32,
        };
        self.wait = (left > 0).then_some((left, term));
        left == 0
    }

    /// Returns to the first delay. Call this when a peer connects, since it may complete a majority.
    pub(crate) fn reset_delay(&mut self) {
        (self.delay_ticks, self.wait) = (FIRST_DELAY_TICKS, None);
    }
}

/// Stops waiting for a leader that asks for votes itself: it has stepped down, or has restarted
/// before a probe found its port closed. Call this before `raft` gets the message.
pub(crate) fn notice_resignation(raft: &mut Raft, envelope: &Envelope) {
    if matches!(envelope.message, Message::PreVote { .. }) && envelope.term >= raft.term() && has_long_timeout(raft) {
        raft.on_peer_stopped(envelope.from);
    }
}

/// Stops counting on a peer whose connection is lost, which takes three seconds of silence.
pub(crate) fn notice_disconnection(raft: &mut Raft, peer: NodeId) {
    if has_long_timeout(raft) {
        raft.on_disconnected(peer);
    }
}

fn has_long_timeout(raft: &Raft) -> bool {
    raft.config().election_timeout_ticks > FIRST_DELAY_TICKS
}
