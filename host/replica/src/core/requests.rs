//! Routing of requests: where each request is processed.
//!
//! The leader processes writes and linearizable reads. All other nodes forward them to the leader
//! (`forwarding.rs`), or park them while there is none. A follower can run a linearizable read
//! itself: it only needs the read index from the leader.
//!
//! `route_now` looks at the class of a request once and calls the function that processes it.

use super::Core;
use super::state_check::ISOLATED;
use crate::action::Action;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::{Answer, ReplyHandle};
use bytes::Bytes;
use outboard_raft::{NodeId, RaftError};
use outboard_wire::client::{NodeAddress, Owner, Request, RequestBody, Response};
use outboard_wire::limits::{PARKED_REQUESTS_MAX, PENDING_REQUESTS_MAX, REQUEST_TIMEOUT_MS_MAX};

/// Where the leader is, as seen from this node.
enum Leader {
    /// This node leads and can propose entries.
    Here,
    /// This node is connected to the leader.
    Peer(NodeId),
    /// There is no leader, or it is not ready or not connected.
    Unavailable,
}

impl Core {
    /// Accepts a request from a client of this node, from another node, or from this node itself.
    /// `encoded` is the request as it was received, if it came over the network.
    pub(super) fn on_request(
        &mut self,
        request: Request,
        encoded: Option<Bytes>,
        owner: Owner,
        reply: ReplyHandle,
        out: &mut Vec<Action>,
    ) {
        self.relay_own_address(&request, &owner, out);
        let Request { timeout_ms, body } = request;
        if self.pending.len() >= PENDING_REQUESTS_MAX {
            return self.replies.push(reply, Response::Overloaded);
        }
        let is_status = matches!(&body, RequestBody::Local(request) if request.is_status());
        if self.state_check.is_isolated() && !is_status {
            return self.replies.push(reply, Response::NotDone(ISOLATED.into()));
        }
        // Such a node does not learn of changed roles either, so it must not vouch for a client.
        if self.health.own().is_withdrawn && !is_status && matches!(reply, ReplyHandle::Client(_)) {
            let response = Response::NotDone(self.health.withdrawal());
            return self.replies.push_answer(reply, Answer::Redirect(response, self.leader_hint()));
        }
        let deadline_us = self.now.mono_us + u64::from(timeout_ms.min(REQUEST_TIMEOUT_MS_MAX)) * 1_000;
        let context = RequestContext { encoded, ..RequestContext::new(owner, reply, self.now.mono_us, deadline_us) };
        // Earlier requests of the same client may be waiting for the leader that is known now.
        self.on_leader_change(out);
        self.retry_parked(out);
        self.route_in_order(PendingRequest { body, context }, out);
    }

    /// The response to native clients and the leader, if this node has withdrawn and knows one.
    pub fn redirection(&self) -> Option<(Response, NodeAddress)> {
        let leader = self.health.own().is_withdrawn.then(|| self.leader_hint())??;
        Some((Response::NotDone(self.health.withdrawal()), leader))
    }

    /// Routes a request again. A write of a listener first waits for the others of its connection.
    pub(super) fn route(&mut self, request: PendingRequest, out: &mut Vec<Action>) {
        match request.context.reply.pipelined() {
            Some(_) => self.pending.pipelines.hold(request),
            None => self.route_now(request, out),
        }
    }

    /// Processes a request on this node, forwards it to the leader, or parks it until there is one.
    pub(super) fn route_now(&mut self, request: PendingRequest, out: &mut Vec<Action>) {
        let PendingRequest { body, context } = request;
        if context.outcome().is_some() {
            return context.answer(Response::ReplyEvicted, &mut self.replies);
        }
        match (body, self.locate_leader()) {
            (RequestBody::Local(request), _) => self.process_local(request, context, out),
            (RequestBody::IncidentalRead(command), _) => {
                let context = RequestContext { is_incidental: true, encoded: None, ..context };
                self.route_now(PendingRequest { body: RequestBody::Command(command), context }, out);
            }
            (RequestBody::Command(command), _) if self.can_read_here(&command) => {
                self.read_here(command, context, out);
            }
            // Waiting clients must not take the places of other requests.
            (body @ RequestBody::Wait(_), Leader::Unavailable) => self.postpone(PendingRequest { body, context }),
            (body, Leader::Unavailable) => self.queue_until_leader(PendingRequest { body, context }),
            // Only the node that holds the client knows in which order its commands have to go.
            (body, Leader::Peer(_)) if body.can_have_id() && matches!(context.reply, ReplyHandle::Peer(_)) => {
                context.end("the leader has changed", &mut self.replies);
            }
            (body, Leader::Peer(leader)) => self.forward(leader, body, context, out),
            (RequestBody::Command(command), Leader::Here) => self.process_in_turn(command, context),
            (RequestBody::Transaction(transaction), Leader::Here) => self.process_transaction(transaction, context),
            (RequestBody::Update(update), Leader::Here) => self.process_update(update, context),
            (RequestBody::Admin(request), Leader::Here) => self.process_admin(request, context),
            (RequestBody::Wait(request), Leader::Here) => self.process_wait(request, context),
        }
    }

    /// Whether this node leads, or is connected to the leader.
    pub(super) fn reaches_leader(&self) -> bool {
        !matches!(self.locate_leader(), Leader::Unavailable)
    }

    fn locate_leader(&self) -> Leader {
        match self.raft.leader() {
            // A new leader cannot propose entries until it has compared its clock with those of a
            // majority, and no leader while it waits for a step of the time.
            Some(leader) if leader == self.raft.id() && self.knows_log_time() => Leader::Here,
            Some(leader) if self.connected_peers.contains(&leader) => Leader::Peer(leader),
            Some(_) | None => Leader::Unavailable,
        }
    }

    /// Queues a request until there is a leader that can process it.
    pub(super) fn queue_until_leader(&mut self, mut request: PendingRequest) {
        self.await_reply(request.body.id(), &mut request.context);
        if self.pending.awaiting_leader.len() >= PARKED_REQUESTS_MAX {
            return request.context.end_overloaded(&mut self.replies);
        }
        self.pending.pipelines.interrupt(&request.context.reply);
        self.pending.awaiting_leader.push_back(request);
    }

    /// Routes the parked requests again, in their order, if there is now a leader that can process
    /// them.
    pub(super) fn retry_parked(&mut self, out: &mut Vec<Action>) {
        let is_possible = match self.locate_leader() {
            Leader::Here => !self.raft.is_transferring() && self.component.is_some(),
            Leader::Peer(_) => !self.node_session.is_awaited(self.now),
            Leader::Unavailable => false,
        };
        if is_possible && !self.pending.awaiting_leader.is_empty() {
            for request in std::mem::take(&mut self.pending.awaiting_leader) {
                self.route(request, out);
            }
        }
    }

    /// Raft refused a request. Queues it if another attempt can succeed, and otherwise answers it.
    pub(super) fn on_refused(&mut self, error: RaftError, request: PendingRequest) {
        match error {
            RaftError::NotLeader { .. } | RaftError::Transferring => self.queue_until_leader(request),
            RaftError::Overloaded if request.context.maybe_applied => self.postpone(request),
            RaftError::Overloaded => request.context.end_overloaded(&mut self.replies),
            RaftError::MembershipBusy | RaftError::AtRisk(_) | RaftError::Rejected(_) => {
                request.context.end(&error.to_string(), &mut self.replies);
            }
        }
    }

    /// The leader's address, for clients that have contacted another node.
    pub(super) fn leader_hint(&self) -> Option<NodeAddress> {
        let leader = self.raft.leader()?;
        let member = self.control.directory.get(leader)?;
        Some(NodeAddress { node: leader.0, address: member.address.clone() })
    }
}
