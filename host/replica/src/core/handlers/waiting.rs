//! Requests of waiting clients. `pending/waiters.rs` has their queues.

use crate::core::node::NodeState;
use crate::pending::waiters::Waiters;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::{ClientId, Replies};
use outboard_sandbox::key_hash;
use outboard_wire::client::{Owner, Response};
use outboard_wire::limits::WAIT_KEYS_MAX;
use outboard_wire::waiting::WaitRequest;

/// On the leader: lets a client wait for its turn, or ends its waiting.
pub(crate) fn process_wait(
    node: &NodeState,
    waiters: &mut Waiters,
    request: WaitRequest,
    context: RequestContext,
    replies: &mut Replies,
) {
    let owner = match &context.owner {
        Owner::Client(name) => key_hash(name.as_bytes()),
        Owner::Node(node) => *node,
    };
    match request {
        WaitRequest::Turn { queues, .. } if queues.keys.len() > WAIT_KEYS_MAX => {
            replies
                .push(context.reply, Response::Invalid(format!("a client can wait at {WAIT_KEYS_MAX} keys at most")));
        }
        WaitRequest::Turn { place, after, queues } => {
            // No attempt is beyond the log. Such an index would hide wakes from other clients.
            let after = after.min(node.raft.last().index.0);
            waiters.wait((place, owner), after, queues, context, node.now.mono_us, replies);
        }
        WaitRequest::Leave(place) => {
            waiters.leave((place, owner), node.now.mono_us, replies);
            replies.push(context.reply, Response::Done);
        }
    }
}

/// Returns the waiting clients of this node, which no longer leads, for the new leader. Other nodes
/// do the same with theirs.
pub(super) fn hand_back(waiters: &mut Waiters, again: &mut Vec<PendingRequest>, replies: &mut Replies) {
    for request in waiters.drain() {
        match request.context.reply.client() {
            ClientId::Remote(..) => request.context.end("the leader has changed", replies),
            ClientId::Connection(_) | ClientId::Listener(_) | ClientId::Own | ClientId::Housekeeping(_) => {
                again.push(request)
            }
        }
    }
}
