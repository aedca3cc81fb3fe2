//! Lets the requests of a listener's connection leave in order. `pending/pipelines.rs` holds those
//! that have to wait.
//!
//! A write that has ended with `Unknown` may still be on its way. Any later write of its connection
//! takes its turn away, but a read has no entry. So a *fence* goes before that read: a write that
//! changes nothing.

use super::Core;
use crate::action::Action;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::{GatewayReply, ReplyHandle};
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, TransactionRequest};
use outboard_wire::context::words;
use outboard_wire::gateway::ReplyTo;
use outboard_wire::pipeline::{PIPELINE_LEVEL, WriteOrder};
use std::sync::Weak;

/// A transaction without commands, whose watcher never exists.
const FENCE: RequestBody =
    RequestBody::Transaction(TransactionRequest { commands: Vec::new(), watcher: Some(0), id: None });

impl Core {
    /// Routes a new or resumed request, unless it has to wait for earlier writes of its connection.
    #[inline(always)] // A call would copy the request, which is large.
    pub(super) fn route_in_order(&mut self, mut request: PendingRequest, out: &mut Vec<Action>) {
        if self.take_turn(&mut request, out) {
            self.route_now(request, out);
        } else {
            self.pending.pipelines.hold(request);
        }
    }

    /// Gives a request its place among those of its connection. Returns whether it may leave now.
    fn take_turn(&mut self, PendingRequest { body, context }: &mut PendingRequest, out: &mut Vec<Action>) -> bool {
        let ReplyHandle::Gateway(reply) = &mut context.reply else { return true };
        if reply.pipelined.is_none() && !reply.client.ptr_eq(&Weak::new()) && self.may_write(body) {
            self.pending.pipelines.number(reply);
        }
        if reply.pipelined.is_some() {
            return !self.pending.pipelines.is_held_up(&context.reply);
        }
        let in_doubt = self.pending.pipelines.progress(reply.id).filter(|it| it.is_in_doubt() && !may_be_stale(body));
        let Some(progress) = in_doubt else { return true };
        if progress.unanswered() == 0 {
            let nobody = GatewayReply::with_id(reply.id, reply.client.clone(), ReplyTo::callback(Box::new(drop)));
            let reply = ReplyHandle::Gateway(nobody);
            let context = RequestContext::new(self.as_owner(), reply, self.now.mono_us, context.deadline_us);
            self.route_in_order(PendingRequest { body: FENCE, context }, out);
        }
        false
    }

    /// Routes the held requests of the connections that have no write under way any more.
    pub(super) fn resume_pipelines(&mut self, out: &mut Vec<Action>) {
        if self.reaches_leader() {
            for request in self.pending.pipelines.resume(self.control.format_level >= PIPELINE_LEVEL, &mut self.replies)
            {
                self.route_in_order(request, out);
            }
        }
    }

    /// The order that the entry of a request has to keep, if the cluster can enforce it.
    pub(super) fn order_of(&self, reply: &ReplyHandle) -> Option<WriteOrder> {
        if let ReplyHandle::Peer(peer) = reply {
            return peer.order;
        }
        reply.pipelined().filter(|_| self.control.format_level >= PIPELINE_LEVEL).map(|(_, write)| write.order())
    }

    fn may_write(&self, body: &RequestBody) -> bool {
        let (RequestBody::Command(command) | RequestBody::IncidentalRead(command)) = body else {
            return body.can_have_id();
        };
        self.component.as_ref().and_then(|it| it.find(words(&command.arguments))).is_none_or(|spec| spec.writes)
    }
}

/// Whether the sender of a request accepts what this node knows by itself.
fn may_be_stale(body: &RequestBody) -> bool {
    matches!(
        body,
        RequestBody::Local(_)
            | RequestBody::Command(CommandRequest { consistency: Consistency::Stale, .. })
            | RequestBody::IncidentalRead(CommandRequest { consistency: Consistency::Stale, .. })
    )
}
