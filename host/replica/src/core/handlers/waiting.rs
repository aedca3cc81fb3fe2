//! Requests of waiting clients, and first attempts that let them go first. `pending/waiters.rs` has
//! their queues.

use super::writes::Writes;
use crate::core::server::Server;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::ClientId;
use outboard_sandbox::key_hash;
use outboard_wire::client::{Owner, RequestBody, Response};
use outboard_wire::limits::WAIT_KEYS_MAX;
use outboard_wire::waiting::WaitRequest;

/// On the leader: lets a client wait for its turn, or ends its waiting.
pub(crate) fn process_wait(server: &mut Server, request: WaitRequest, context: RequestContext) {
    let owner = match &context.owner {
        Owner::Client(name) => key_hash(name.as_bytes()),
        Owner::Node(node) => *node,
    };
    match request {
        WaitRequest::Turn { queues, .. } if queues.keys.len() > WAIT_KEYS_MAX => {
            server
                .replies
                .push(context.reply, Response::Invalid(format!("a client can wait at {WAIT_KEYS_MAX} keys at most")));
        }
        WaitRequest::Turn { place, after, queues } => {
            // No attempt is beyond the log. Such an index would hide wakes from other clients.
            let after = after.min(server.node.raft.last().index.0);
            let (waiters, now_us) = (&mut server.pending.waiters, server.node.now.mono_us);
            waiters.wait((place, owner), after, queues, context, now_us, &mut server.replies);
        }
        WaitRequest::Leave(place) => {
            server.pending.waiters.leave((place, owner), server.node.now.mono_us, &mut server.replies);
            server.replies.push(context.reply, Response::Done);
        }
    }
}

/// Continues with the first attempts that were held back. A node that no longer leads returns
/// its own clients, for the new leader. Other nodes do the same with theirs.
#[must_use]
pub(crate) fn release(server: &mut Server, writes: &mut Writes) -> Vec<PendingRequest> {
    let mut again = Vec::new();
    let can_propose = server.node.is_leader() && server.node.knows_log_time();
    let now_us = if server.node.is_leader() { server.node.now.mono_us } else { u64::MAX };
    for (command, context) in server.pending.waiters.take_newcomers(now_us) {
        if can_propose {
            writes.process_command(server, command, context);
        } else {
            again.push(PendingRequest { body: RequestBody::Command(command), context });
        }
    }
    if server.node.is_leader() || server.pending.waiters.is_empty() {
        return again;
    }
    for request in server.pending.waiters.drain() {
        match request.context.reply.client() {
            ClientId::Remote(..) => request.context.end("the leader has changed", &mut server.replies),
            ClientId::Connection(_) | ClientId::Listener(_) | ClientId::Own | ClientId::Housekeeping(_) => {
                again.push(request)
            }
        }
    }
    again
}
