//! Requests of waiting clients, and first attempts that let them go first. `pending/waiters.rs` has
//! their queues.

use super::Core;
use crate::action::Action;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::ClientId;
use outboard_sandbox::key_hash;
use outboard_wire::client::{CommandRequest, Owner, RequestBody, Response};
use outboard_wire::limits::WAIT_KEYS_MAX;
use outboard_wire::waiting::WaitRequest;

impl Core {
    /// On the leader: lets a client wait for its turn, or ends its waiting.
    pub(super) fn process_wait(&mut self, request: WaitRequest, context: RequestContext) {
        let owner = match &context.owner {
            Owner::Client(name) => key_hash(name.as_bytes()),
            Owner::Node(node) => *node,
        };
        match request {
            WaitRequest::Turn { queues, .. } if queues.keys.len() > WAIT_KEYS_MAX => {
                self.replies.push(
                    context.reply,
                    Response::Invalid(format!("a client can wait at {WAIT_KEYS_MAX} keys at most")),
                );
            }
            WaitRequest::Turn { place, after, queues } => {
                // No attempt is beyond the log. Such an index would hide wakes from other clients.
                let after = after.min(self.raft.last().index.0);
                self.pending.waiters.wait((place, owner), after, queues, context, self.now.mono_us, &mut self.replies);
            }
            WaitRequest::Leave(place) => {
                self.pending.waiters.leave((place, owner), self.now.mono_us, &mut self.replies);
                self.replies.push(context.reply, Response::Done);
            }
        }
    }

    /// On the leader: processes a command, unless it has to let waiting clients go first.
    pub(super) fn process_in_turn(&mut self, command: CommandRequest, context: RequestContext) {
        if let Some((command, context)) = self.pending.waiters.hold(command, context) {
            self.process_command(command, context);
        }
    }

    /// Continues with the first attempts that were held back. A node that no longer leads sends its
    /// own clients to the new leader. Other nodes do the same with theirs.
    pub(super) fn release_waiters(&mut self, out: &mut Vec<Action>) {
        let can_propose = self.is_leader() && self.knows_log_time();
        let now_us = if self.is_leader() { self.now.mono_us } else { u64::MAX };
        for (command, context) in self.pending.waiters.take_newcomers(now_us) {
            if can_propose {
                self.process_command(command, context);
            } else {
                self.route(PendingRequest { body: RequestBody::Command(command), context }, out);
            }
        }
        if self.is_leader() || self.pending.waiters.is_empty() {
            return;
        }
        for request in self.pending.waiters.drain() {
            match request.context.reply.client() {
                ClientId::Remote(..) => request.context.end("the leader has changed", &mut self.replies),
                ClientId::Connection(_) | ClientId::Listener(_) | ClientId::Own | ClientId::Housekeeping(_) => {
                    self.route(request, out)
                }
            }
        }
    }
}
