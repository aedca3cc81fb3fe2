//! Requests that were sent to another node, until its answer arrives.

use super::request::{RequestContext, outcome_unknown};
use crate::reply::Replies;
use crate::rules::RetryPolicy;
use bytes::Bytes;
use outboard_raft::NodeId;
use outboard_wire::client::Response;
use outboard_wire::returns::Receipt;
use std::collections::BTreeMap;

/// Number of tickets that a node can issue between two restarts, as a power of two.
const TICKETS_PER_EPOCH_BITS: u32 = 40;

/// Time between two checks of the deadlines of forwarded requests for a turn, in microseconds.
const WAITS_CHECK_US: u64 = 1_000_000;

/// The forwarded requests of this node, by ticket.
#[derive(Default)]
pub(crate) struct Forwarded {
    pub(crate) requests: BTreeMap<u64, ForwardedRequest>,
    /// Requests for a turn. They take long, and there may be very many.
    pub(crate) waits: BTreeMap<u64, ForwardedRequest>,
    /// When their deadlines are checked next, in microseconds.
    waits_checked_us: u64,
    tickets: u64,
}

/// A request that was forwarded to another node.
pub(crate) struct ForwardedRequest {
    pub(crate) to: NodeId,
    pub(crate) retry: RetryPolicy,
    /// Whether it is a command that writes, or a transaction.
    pub(crate) is_write: bool,
    /// The request as it was sent.
    pub(crate) encoded: Bytes,
    pub(crate) context: RequestContext,
    /// Keeps the returns of its entry from running, while this node has yet to produce the reply itself.
    pub(crate) claim: Option<Receipt>,
}

impl Forwarded {
    /// Begins the tickets of a node's run number `epoch`. After a restart, answers to earlier
    /// requests may still arrive, so tickets of an earlier run must not be used again.
    pub(crate) fn for_epoch(epoch: u64) -> Forwarded {
        Forwarded { tickets: epoch << TICKETS_PER_EPOCH_BITS, ..Forwarded::default() }
    }

    /// A new ticket, by which the answer to a forwarded request is recognized.
    pub(crate) fn new_ticket(&mut self) -> u64 {
        self.tickets += 1;
        self.tickets
    }

    /// Answers the requests whose deadline has passed, and says whether they may have been applied.
    pub(crate) fn expire(&mut self, now_us: u64, replies: &mut Replies) {
        const WHY: &str = "the leader did not respond before the timeout";
        let is_late = |_: &u64, it: &mut ForwardedRequest| now_us >= it.context.deadline_us;
        self.requests.extract_if(.., is_late).for_each(|(_, it)| it.context.answer(lost(it.retry, WHY), replies));
        if now_us >= self.waits_checked_us {
            self.waits_checked_us = now_us + WAITS_CHECK_US;
            self.waits.extract_if(.., is_late).for_each(|(_, wait)| wait.context.end(WHY, replies));
        }
    }

    pub(crate) fn contexts(&mut self) -> impl Iterator<Item = &mut RequestContext> {
        self.requests.values_mut().map(|forwarded| &mut forwarded.context)
    }

    /// Answers the requests for a turn, because the node is stopping.
    pub(crate) fn end(&mut self, why: &str, replies: &mut Replies) {
        std::mem::take(&mut self.waits).into_values().for_each(|wait| wait.context.end(why, replies));
    }

    /// The connection to this peer was lost, and with it all answers that were under way. Answers
    /// the requests that may not be sent again. The caller retries the others.
    pub(crate) fn on_peer_lost(&mut self, peer: NodeId, replies: &mut Replies) {
        let ended = |forwarded: &mut ForwardedRequest| forwarded.to == peer && !forwarded.retry.always();
        for (_, forwarded) in self.requests.extract_if(.., |_, forwarded| ended(forwarded)) {
            replies.push(
                forwarded.context.reply,
                lost(forwarded.retry, "the connection to the leader was lost before it responded"),
            );
        }
        let all = self.requests.values_mut().chain(self.waits.values_mut());
        for forwarded in all.filter(|forwarded| forwarded.to == peer) {
            forwarded.to = NodeId(0);
        }
    }
}

/// The answer to a forwarded request for which no response arrived.
fn lost(retry: RetryPolicy, why: &str) -> Response {
    if retry == RetryPolicy::Idempotent { Response::NotDone(why.into()) } else { outcome_unknown(why) }
}
