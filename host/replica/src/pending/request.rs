//! A request that waits, with its owner, reply handle and deadline.

use crate::proposer::Proposer;
use crate::reply::{Replies, ReplyHandle};
use bytes::Bytes;
use outboard_state::awaited::AwaitedReply;
use outboard_wire::audit::Actor;
use outboard_wire::client::{Owner, RequestBody, Response};
use outboard_wire::invocation::Preamble;
use std::sync::Arc;

/// A request that has not been proposed or forwarded yet, or has to be routed again.
pub(crate) struct PendingRequest {
    pub(crate) body: RequestBody,
    pub(crate) context: RequestContext,
}

/// The owner, the reply handle and the deadline of a request.
pub(crate) struct RequestContext {
    /// The request as it was received, if it came over the network. It is used to forward the
    /// request.
    pub(crate) encoded: Option<Bytes>,
    /// Sessions and watchers that the request opens or uses belong to this owner.
    pub(crate) owner: Owner,
    pub(crate) reply: ReplyHandle,
    /// When this node received the request, on the core's monotonic clock, in microseconds.
    pub(crate) received_us: u64,
    /// Deadline on the core's monotonic clock, in microseconds.
    pub(crate) deadline_us: u64,
    /// An earlier attempt may have applied the request.
    pub(crate) maybe_applied: bool,
    /// Where this node leaves the outcome when it applies any attempt at the request.
    pub(crate) awaited: Option<AwaitedReply>,
    /// The command has arrived as a [`RequestBody::IncidentalRead`].
    pub(crate) is_incidental: bool,
    /// The preamble of a write whose entry lacks the caller. Another leader has to judge that user.
    pub(crate) preamble: Preamble,
    /// Who has sent the request, if the audit trail may need that.
    pub(crate) actor: Option<Arc<Actor>>,
}

impl RequestContext {
    /// The context of a request that has just arrived, or that this node makes itself.
    pub(crate) fn new(owner: Owner, reply: ReplyHandle, received_us: u64, deadline_us: u64) -> RequestContext {
        RequestContext {
            encoded: None,
            owner,
            reply,
            received_us,
            deadline_us,
            maybe_applied: false,
            awaited: None,
            is_incidental: false,
            preamble: Preamble::default(),
            actor: None,
        }
    }

    /// What has to stay of the request while its entry is in the log.
    pub(crate) fn into_proposer(self, has_id: bool) -> Proposer {
        let RequestContext { reply, received_us, deadline_us, maybe_applied, awaited, preamble, actor, .. } = self;
        Proposer { reply, has_id, received_us, deadline_us, maybe_applied, awaited, preamble, actor }
    }

    /// The context of a request whose entry had no effect.
    pub(crate) fn of_proposer(owner: Owner, proposer: Proposer) -> RequestContext {
        let Proposer { reply, received_us, deadline_us, maybe_applied, awaited, actor, .. } = proposer;
        RequestContext { maybe_applied, awaited, actor, ..RequestContext::new(owner, reply, received_us, deadline_us) }
    }

    /// The outcome of the request, if this node has applied an attempt at it.
    pub(crate) fn outcome(&self) -> Option<&Response> {
        self.awaited.as_ref()?.get()
    }

    /// Lets the request wait at least until this time.
    pub(crate) fn extend(&mut self, until_us: u64) {
        self.deadline_us = self.deadline_us.max(until_us);
    }

    /// Answers with the outcome of the request if this node knows it, and otherwise with `response`.
    pub(crate) fn answer(self, response: Response, replies: &mut Replies) {
        let response = self.outcome().cloned().unwrap_or(response);
        replies.push(self.reply, response);
    }

    /// Answers a request that cannot be queued because too many are pending.
    pub(crate) fn end_overloaded(self, replies: &mut Replies) {
        let why = "the leader was lost, and too many requests are pending to try again";
        let response = if self.maybe_applied { outcome_unknown(why) } else { Response::Overloaded };
        self.answer(response, replies);
    }

    /// Answers a request that was not processed. If an earlier attempt may have applied it, the
    /// outcome is unknown.
    pub(crate) fn end(self, why: &str, replies: &mut Replies) {
        let response = if self.maybe_applied { outcome_unknown(why) } else { Response::NotDone(why.into()) };
        self.answer(response, replies);
    }
}

/// Whether a request that is held back has to be answered now. That happens a little before its
/// deadline, so that a node which has forwarded it can still say that it was not executed.
pub(crate) fn is_due(received_us: u64, deadline_us: u64, now_us: u64) -> bool {
    const MARGIN_US_MAX: u64 = 250_000;
    now_us >= deadline_us - (deadline_us.saturating_sub(received_us) / 20).min(MARGIN_US_MAX)
}

/// The answer to a request that was sent to a leader and whose outcome is unknown.
pub(crate) fn outcome_unknown(why: &str) -> Response {
    Response::Unknown(why.into())
}
