//! A request that waits, with its owner, reply handle and deadline.

use crate::reply::{Replies, ReplyHandle};
use bytes::Bytes;
use outboard_wire::client::{Owner, RequestBody, Response};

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
}

impl RequestContext {
    /// Answers a request that cannot be queued because too many are pending.
    pub(crate) fn end_overloaded(self, replies: &mut Replies) {
        let why = "the leader was lost, and too many requests are pending to try again";
        replies.push(self.reply, if self.maybe_applied { outcome_unknown(why) } else { Response::Overloaded });
    }

    /// Answers a request that was not processed. If an earlier attempt may have applied it, the
    /// outcome is unknown.
    pub(crate) fn end(self, why: &str, replies: &mut Replies) {
        replies.push(self.reply, if self.maybe_applied { outcome_unknown(why) } else { Response::NotDone(why.into()) });
    }
}

/// The answer to a request that was sent to a leader and whose outcome is unknown.
pub(crate) fn outcome_unknown(why: &str) -> Response {
    Response::Unknown(why.into())
}
