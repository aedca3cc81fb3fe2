//! Decides where and when each request is processed.
//!
//! - `on_request` rejects it if too many requests are pending, and sets its deadline.
//! - `route_in_order` numbers the writes of a connection, and holds them behind a retried one.
//! - `route_now` calls the handler of its class. The leader processes writes and linearizable
//!   reads. Other nodes forward them to the leader, or park them while there is none. A follower
//!   can run a linearizable read itself: it only needs the read index from the leader.
//!
//! `on_listener_requests` takes a shorter way for reads at the leader: it makes the checks that
//! concern the node once for all consecutive reads.
//!
//! A write that has ended with `Unknown` may still be on its way. Any later write of its connection
//! takes its turn away, but a read has no entry. So a *fence* goes before that read: a write that
//! changes nothing.

use super::duties::Duties;
use super::duties::lineage::SUPERSEDED;
use super::duties::state_check::ISOLATED;
use super::handlers::{Handlers, admin, forwarding, reads, updates, waiting};
use super::node::Leader;
use super::server::Server;
use crate::action::Action;
use crate::audit;
use crate::event::ListenerRequest;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::{Answer, ForwardedAnswer, GatewayReply, OwnRequest, ReplyHandle};
use bytes::Bytes;
use outboard_raft::NodeId;
use outboard_state::admission::{Access, admit};
use outboard_wire::audit::Actor;
use outboard_wire::client::{
    CommandRequest, Consistency, LocalRequest, Owner, Request, RequestBody, Response, TransactionRequest,
};
use outboard_wire::gateway::ReplyTo;
use outboard_wire::level::Feature;
use outboard_wire::limits::{PENDING_REQUESTS_MAX, REQUEST_TIMEOUT_MS_MAX};
use std::sync::{Arc, Weak};

/// A transaction without commands, whose watcher never exists.
const FENCE: RequestBody =
    RequestBody::Transaction(TransactionRequest { commands: Vec::new(), watcher: Some(0), id: None });

/// Why a node that has ended refuses a request.
pub(super) const STOPPING: &str = "the node is stopping";

/// The owner of a request, and its actor if it needs one.
type Sender = (Owner, Option<Arc<Actor>>);

/// Borrows the parts of the core while it routes. It has no state of its own.
pub(super) struct Router<'a> {
    pub(super) server: &'a mut Server,
    pub(super) handlers: &'a mut Handlers,
    pub(super) duties: &'a mut Duties,
    pub(super) out: &'a mut Vec<Action>,
}

impl Router<'_> {
    /// Accepts a request from a client of this node, from another node, or from this node itself.
    /// `encoded` is the request as it was received, if it came over the network.
    pub(super) fn on_request(
        &mut self,
        request: Request,
        encoded: Option<Bytes>,
        (owner, actor): Sender,
        reply: ReplyHandle,
    ) {
        self.handlers.forwarder.relay_own_address(&self.server.node, &request, &owner, self.out);
        let Request { timeout_ms, body } = request;
        if self.handlers.len(self.server) >= PENDING_REQUESTS_MAX {
            return self.server.replies.push(reply, Response::Overloaded);
        }
        // Not even its status is of use, and the client may know a node of the promoted cluster.
        if self.duties.lineage.is_superseded() && !matches!(body, RequestBody::Local(LocalRequest::Standby(_))) {
            return self.server.replies.push(reply, Response::NotDone(SUPERSEDED.into()));
        }
        let is_status = matches!(&body, RequestBody::Local(request) if request.is_status());
        if self.duties.state_check.is_isolated() && !is_status {
            return self.server.replies.push(reply, Response::NotDone(ISOLATED.into()));
        }
        // Such a node does not learn of changed roles either, so it must not vouch for a client.
        if self.duties.health.own().is_withdrawn && !is_status && matches!(reply, ReplyHandle::Client(_)) {
            let response = Response::NotDone(self.duties.health.withdrawal());
            return self.server.replies.push_answer(reply, Answer::Redirect(response, self.server.node.leader_hint()));
        }
        // A node that kept handing out jobs could never confirm the last one.
        if self.server.node.lifecycle.is_closing()
            && matches!(
                (&reply, &body),
                (ReplyHandle::Client(_), RequestBody::Command(_) | RequestBody::Transaction(_))
            )
        {
            let response = Response::NotDone(STOPPING.into());
            return self.server.replies.push_answer(reply, Answer::Redirect(response, self.server.node.leader_hint()));
        }
        let deadline_us = self.deadline_us(timeout_ms);
        let context = RequestContext {
            encoded,
            actor,
            ..RequestContext::new(owner, reply, self.server.node.now.mono_us, deadline_us)
        };
        // Earlier requests of the same client may be waiting for the leader that is known now.
        self.on_leader_change();
        self.retry_parked();
        self.route_in_order(PendingRequest { body, context });
    }

    fn deadline_us(&self, timeout_ms: u32) -> u64 {
        self.server.node.now.mono_us + u64::from(timeout_ms.min(REQUEST_TIMEOUT_MS_MAX)) * 1_000
    }

    /// Accepts requests of the listeners on this node, in their order.
    pub(super) fn on_listener_requests(&mut self, requests: impl IntoIterator<Item = ListenerRequest>) {
        // Only a request that takes the general way can change the conditions of this number.
        let mut room = 0;
        for ListenerRequest { request, actor, reply } in requests {
            if self.server.node.lifecycle.has_ended() {
                self.server.replies.push(ReplyHandle::Gateway(reply), Response::NotDone(STOPPING.into()));
                continue;
            }
            room = match room {
                _ if !self.is_plain_read(&request.body, &reply) => 0,
                0 => self.room_for_reads(),
                room => room,
            };
            if room > 0
                && let RequestBody::Command(command) = request.body
            {
                room -= 1;
                let deadline_us = self.deadline_us(request.timeout_ms);
                self.handlers.reads.collect_from_listener(&mut self.server.node, command, reply, deadline_us);
            } else {
                self.on_request(request, None, (self.server.node.as_owner(), actor), ReplyHandle::Gateway(reply));
            }
        }
    }

    /// Whether this is a valid read at the leader that waits neither for a fence nor for other clients.
    fn is_plain_read(&self, body: &RequestBody, reply: &GatewayReply) -> bool {
        let Server { node, parked, .. } = &*self.server;
        let (RequestBody::Command(command), Some(component)) = (body, &node.component) else { return false };
        let access = || admit(component, &*node.control, command.command().words, command.id);
        node.is_leader()
            && matches!(access(), Ok(Access::Read))
            && !self.handlers.waiters.must_hold(command)
            && !parked.pipelines.progress(reply.id).is_some_and(|progress| progress.is_in_doubt())
    }

    /// Routes the requests that have waited for this leader. Returns how many plain reads
    /// `on_request` would then add to the next group.
    fn room_for_reads(&mut self) -> usize {
        if self.duties.state_check.is_isolated() {
            return 0;
        }
        self.on_leader_change();
        self.retry_parked();
        match self.server.node.locate_leader() {
            Leader::Here => PENDING_REQUESTS_MAX.saturating_sub(self.handlers.len(self.server)),
            Leader::Peer(_) | Leader::Unavailable => 0,
        }
    }

    /// Accepts a request that another node has forwarded to this node as the last known leader.
    pub(super) fn on_forwarded(&mut self, encoded: Bytes, (owner, actor): Sender, reply: ReplyHandle) {
        let request = match Request::decode(&encoded) {
            Ok(request) => request,
            Err(error) => return self.server.replies.push(reply, Response::Invalid(error.to_string())),
        };
        // A node that has moved may not reach the leader before the leader knows its new address.
        let is_relayed = self.server.node.raft.leader().is_some() && forwarding::is_own_address(&request.body, &owner);
        if self.server.node.is_leader()
            || is_relayed
            || matches!(
                request.body,
                RequestBody::Local(
                    LocalRequest::NodeStatus
                        | LocalRequest::NodeStatusWithReasons
                        | LocalRequest::NodeCondition
                        | LocalRequest::NodeReport(_)
                        | LocalRequest::NodeEngineLog(_)
                )
            )
        {
            self.on_request(request, Some(encoded), (owner, actor), reply);
        } else {
            let response = Response::NotDone("the request reached a node that is no longer the leader".into());
            self.server.replies.push_answer(reply, Answer::Redirect(response, self.server.node.leader_hint()));
        }
    }

    /// Routes a new or resumed request, unless it has to wait for earlier writes of its connection.
    #[inline(always)] // A call would copy the request, which is large.
    fn route_in_order(&mut self, mut request: PendingRequest) {
        if self.take_turn(&mut request) {
            self.route_now(request);
        } else {
            self.server.parked.pipelines.hold(request);
        }
    }

    /// Gives a request its place among those of its connection. Returns whether it may leave now.
    fn take_turn(&mut self, PendingRequest { body, context }: &mut PendingRequest) -> bool {
        let ReplyHandle::Gateway(reply) = &mut context.reply else { return true };
        if reply.pipelined.is_none() && !reply.client.ptr_eq(&Weak::new()) && self.may_write(body) {
            self.server.parked.pipelines.number(reply);
        }
        if reply.pipelined.is_some() {
            return !self.server.parked.pipelines.is_held_up(&context.reply);
        }
        let in_doubt =
            self.server.parked.pipelines.progress(reply.id).filter(|it| it.is_in_doubt() && !may_be_stale(body));
        let Some(progress) = in_doubt else { return true };
        if progress.unanswered() == 0 {
            let nobody = GatewayReply::with_id(reply.id, reply.client.clone(), ReplyTo::callback(Box::new(drop)));
            let reply = ReplyHandle::Gateway(nobody);
            let node = &self.server.node;
            let context = RequestContext::new(node.as_owner(), reply, node.now.mono_us, context.deadline_us);
            self.route_in_order(PendingRequest { body: FENCE, context });
        }
        false
    }

    fn may_write(&self, body: &RequestBody) -> bool {
        let (RequestBody::Command(command) | RequestBody::IncidentalRead(command)) = body else {
            return body.can_have_id();
        };
        let component = self.server.node.component.as_ref();
        component.and_then(|it| it.find(command.command().words)).is_none_or(|spec| spec.writes)
    }

    /// Processes a request on this node, forwards it to the leader, or parks it until there is one.
    fn route_now(&mut self, request: PendingRequest) {
        let PendingRequest { body, context } = request;
        if context.outcome().is_some() {
            return context.answer(Response::ReplyEvicted, &mut self.server.replies);
        }
        let Router { server, handlers, duties, out } = self;
        let Handlers { reads, waiters, forwarder, local, transfer, .. } = handlers;
        let Server { node, replies, parked, .. } = server;
        match (body, node.locate_leader()) {
            (RequestBody::Local(request), _) => {
                local.process((node, duties), (forwarder, reads), request, context, replies, out)
            }
            (RequestBody::IncidentalRead(command), _) => {
                let context = RequestContext { is_incidental: true, encoded: None, ..context };
                self.route_now(PendingRequest { body: RequestBody::Command(command), context });
            }
            (RequestBody::Command(command), _)
                if !duties.health.own().is_withdrawn && reads::can_read_here(node, &command) =>
            {
                if let Some((error, request)) = reads.read_here(node, command, context, replies, out) {
                    parked.on_refused(error, request, replies);
                }
            }
            // Waiting clients must not take the places of other requests.
            (body @ RequestBody::Wait(_), Leader::Unavailable) => parked.postpone(PendingRequest { body, context }),
            (body, Leader::Unavailable) => server.queue_until_leader(body, context),
            // Only the node that holds the client knows in which order its commands have to go.
            (body, Leader::Peer(_)) if body.can_have_id() && matches!(context.reply, ReplyHandle::Peer(_)) => {
                context.end("the leader has changed", replies);
            }
            (body, Leader::Peer(leader)) => {
                if let Some(request) = forwarder.forward(node, parked, leader, PendingRequest { body, context }, out) {
                    parked.queue_until_leader(request, replies);
                }
            }
            (RequestBody::Command(command), Leader::Here) if waiters.must_hold(&command) => {
                waiters.hold(command, context)
            }
            (RequestBody::Command(command), Leader::Here) => handlers.process_command(server, command, context),
            (RequestBody::Transaction(request), Leader::Here) => handlers.process_transaction(server, request, context),
            (body @ (RequestBody::Update(_) | RequestBody::Admin(_)), Leader::Here)
                if node.may_miss_audit() && audit::of_request(&body, &node.control).is_some() =>
            {
                parked.postpone(PendingRequest { body, context })
            }
            (RequestBody::Update(update), Leader::Here) => updates::process_update(server, update, context),
            (RequestBody::Admin(request), Leader::Here) => {
                admin::process(server, duties, (reads, transfer), request, context, out)
            }
            (RequestBody::Wait(request), Leader::Here) => {
                waiting::process_wait(node, waiters, request, context, replies)
            }
        }
    }

    /// Routes the parked requests again, in their order, if there is now a leader that can process
    /// them.
    fn retry_parked(&mut self) {
        let is_possible = match self.server.node.locate_leader() {
            Leader::Here => !self.server.node.is_handing_over() && self.server.node.component.is_some(),
            Leader::Peer(_) => !self.handlers.forwarder.awaits_session(self.server.node.now),
            Leader::Unavailable => false,
        };
        if is_possible && self.server.parked.awaits_leader() {
            let parked = self.server.parked.take_awaiting_leader();
            self.route(parked);
        }
    }

    /// Routes the held requests of the connections that have no write under way any more.
    fn resume_pipelines(&mut self) {
        if self.server.node.reaches_leader() {
            let is_enforced = self.server.node.control.has(Feature::Pipelines);
            for request in self.server.parked.pipelines.resume(is_enforced, &mut self.server.replies) {
                self.route_in_order(request);
            }
        }
    }

    /// Accepts requests of this node's duties. Their replies are ignored.
    pub(super) fn submit(&mut self, requests: impl IntoIterator<Item = Request>) {
        for request in requests {
            if !self.server.node.lifecycle.has_ended() {
                self.on_request(request, None, (self.server.node.as_owner(), None), ReplyHandle::Discard);
            }
        }
    }

    /// Tells the leader which replies with returns have reached their clients.
    pub(super) fn confirm_deliveries(&mut self, with_failed: bool) {
        for (number, request) in self.duties.deliveries.confirmations(with_failed) {
            let reply = ReplyHandle::Core(OwnRequest::Delivered(number));
            self.on_request(request, None, (self.server.node.as_owner(), None), reply);
        }
    }

    /// Routes requests again. A write of a listener first waits for the others of its connection.
    pub(super) fn route(&mut self, requests: impl IntoIterator<Item = PendingRequest>) {
        for request in requests {
            match request.context.reply.pipelined() {
                Some(_) => self.server.parked.pipelines.hold(request),
                None => self.route_now(request),
            }
        }
    }

    /// Continues the requests that the latest events may have released.
    pub(super) fn release(&mut self) {
        self.on_leader_change();
        self.retry_parked();
        let writes = self.handlers.writes.release(self.server, &mut self.handlers.waiters, self.out);
        self.route(writes);
        let waiters = self.handlers.release_waiters(self.server);
        self.route(waiters);
        self.resume_pipelines();
    }

    /// Another node has answered the request with this ticket.
    pub(super) fn on_forward_reply(&mut self, from: NodeId, ticket: u64, answer: ForwardedAnswer) {
        let Server { node, replies, parked, .. } = self.server;
        if self.handlers.local.on_answer(node.now, from, ticket, &answer.encoded) {
            self.handlers.local.finish(node, self.duties, false, replies);
        } else {
            let receipts = self.duties.deliveries.receipts();
            let again = self.handlers.forwarder.on_forward_reply(node, parked, receipts, ticket, answer, replies);
            self.route(again);
        }
    }

    /// If the leader has changed, resends the requests that were waiting for the previous one.
    pub(super) fn on_leader_change(&mut self) {
        if self.duties.observations.notice_leader(&self.server.node) {
            self.server.parked.pipelines.interrupt_all();
            if self.server.node.raft.leader().is_some() {
                self.reroute_forwarded();
                self.resume_postponed();
            }
        }
    }

    pub(super) fn reroute_forwarded(&mut self) {
        let stale = self.handlers.forwarder.take_stale(self.server.node.raft.leader(), &mut self.server.replies);
        self.route(stale);
        self.handlers.forwarder.on_leader(self.server.node.raft.leader());
    }

    pub(super) fn resume_postponed(&mut self) {
        let postponed = self.server.parked.take_postponed();
        self.route(postponed);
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
