//! Requests that this node forwards to the leader, and their retries if the leader changes or is
//! lost before it answers.
//!
//! Invariants:
//!
//! - A request whose outcome is unknown is retried only if that cannot apply it twice: it changes
//!   nothing, or it has a request id within a session.
//! - After such a retry, no response says that the request was not applied, because the
//!   earlier attempt may have succeeded.
//! - A retry keeps the deadline of the first attempt.
//! - A request with an id gets its reply even if the leader cannot give it: this node applies the
//!   entry too, and keeps the reply (`state/src/awaited.rs`).

use super::Core;
use super::writes::FORWARDER_PATIENCE_US;
use crate::action::Action;
use crate::node_session::{OPEN_TIMEOUT_MS, OpenResult};
use crate::pending::{ForwardedRequest, PendingRequest, RequestContext, outcome_unknown};
use crate::reply::{Answer, ForwardedAnswer, Replies, ReplyHandle};
use crate::rules;
use crate::rules::RetryPolicy;
use bytes::Bytes;
use outboard_raft::{Index, NodeId};
use outboard_wire::access::AccessCommand;
use outboard_wire::adapter::spell_as_incidental;
use outboard_wire::client::{
    LocalRequest, Owner, Request, RequestBody, RequestId, Response, ResponseFrame, UpdateRequest,
};
use outboard_wire::command::HOOKS_LEVEL;
use outboard_wire::limits::{REQUEST_TIMEOUT_MS_MAX, SESSION_REPLY_BYTES_MAX};
use outboard_wire::peer::{ForwardOutcome, PeerMessage};
use outboard_wire::waiting::WaitRequest;

/// How long a node waits to apply a request whose reply the leader has not sent, in microseconds.
/// It never does if a snapshot replaces the entry.
const OWN_REPLY_PATIENCE_US: u64 = 30_000_000;

/// Whether a node tells its own new address.
fn is_own_address(body: &RequestBody, owner: &Owner) -> bool {
    let RequestBody::Update(UpdateRequest::Access(AccessCommand::MemberAddress { node, .. })) = body else {
        return false;
    };
    matches!(owner, Owner::Node(sender) if sender == node)
}

/// Marks a command as an incidental read, in a way that every node of this format level knows.
fn incidental(body: RequestBody, format_level: u8) -> RequestBody {
    let RequestBody::Command(mut command) = body else { return body };
    if format_level >= HOOKS_LEVEL {
        return RequestBody::IncidentalRead(command);
    }
    spell_as_incidental(&mut command.arguments);
    RequestBody::Command(command)
}

fn is_rejection(answer: &ForwardedAnswer) -> bool {
    ResponseFrame::decode_shared(&answer.encoded).is_ok_and(|frame| matches!(frame.response, Response::Rejected(_)))
}

impl Core {
    /// Accepts a request that another node has forwarded to this node as the last known leader.
    pub(super) fn on_forwarded(&mut self, encoded: Bytes, owner: Owner, reply: ReplyHandle, out: &mut Vec<Action>) {
        let request = match Request::decode(&encoded) {
            Ok(request) => request,
            Err(error) => return self.replies.push(reply, Response::Invalid(error.to_string())),
        };
        // A node that has moved may not reach the leader before the leader knows its new address.
        let is_relayed = self.raft.leader().is_some() && is_own_address(&request.body, &owner);
        if self.is_leader()
            || is_relayed
            || matches!(
                request.body,
                RequestBody::Local(
                    LocalRequest::NodeStatus
                        | LocalRequest::NodeStatusWithReasons
                        | LocalRequest::NodeReport(_)
                        | LocalRequest::NodeEngineLog(_)
                )
            )
        {
            self.on_request(request, Some(encoded), owner, reply, out);
        } else {
            let response = Response::NotDone("the request reached a node that is no longer the leader".into());
            self.replies.push_answer(reply, Answer::Redirect(response, self.leader_hint()));
        }
    }

    /// Asks all connected nodes to tell the leader the new address of this node, which does not
    /// know any leader. The request itself waits for one.
    pub(super) fn relay_own_address(&mut self, request: &Request, owner: &Owner, out: &mut Vec<Action>) {
        if self.raft.leader().is_none() && *owner == self.as_owner() && is_own_address(&request.body, owner) {
            let encoded: Bytes = request.encode().into();
            let peers: Vec<NodeId> = self.connected_peers.iter().copied().collect();
            for peer in peers {
                self.send_forward(peer, owner.clone(), &ReplyHandle::Discard, encoded.clone(), out);
            }
        }
    }

    /// Sends a request to the leader `to`, and remembers it until the answer arrives.
    pub(super) fn forward(
        &mut self,
        to: NodeId,
        mut body: RequestBody,
        mut context: RequestContext,
        out: &mut Vec<Action>,
    ) {
        if !self.assign_request_id(to, &mut body, &mut context, out) {
            return self.queue_until_leader(PendingRequest { body, context });
        }
        self.await_reply(body.id(), &mut context);
        let retry = self.retry_policy(&body);
        if context.is_incidental {
            body = incidental(body, self.control.format_level);
        }
        let is_wait = matches!(body, RequestBody::Wait(WaitRequest::Turn { .. }));
        let left_ms = context.deadline_us.saturating_sub(self.now.mono_us) / 1_000;
        let timeout_ms = u32::try_from(left_ms).unwrap_or(REQUEST_TIMEOUT_MS_MAX);
        let encoded = context.encoded.take().unwrap_or_else(|| Request { timeout_ms, body }.encode().into());
        let ticket = self.send_forward(to, context.owner.clone(), &context.reply, encoded.clone(), out);
        let forwarded = if is_wait { &mut self.pending.forwarded_waits } else { &mut self.pending.forwarded };
        forwarded.insert(ticket, ForwardedRequest { to, retry, encoded, context });
    }

    /// Lets this node keep the outcome of a request with this id when it applies its entry.
    pub(super) fn await_reply(&self, id: Option<RequestId>, context: &mut RequestContext) {
        if let Some(id) = id.filter(|id| *id != RequestId::READ_ONLY && context.awaited.is_none()) {
            context.awaited = Some(self.awaited.expect(id, &context.owner));
        }
    }

    /// Answers the forwarded requests that this node has applied, unless the leader's answer is
    /// about to come.
    pub(super) fn answer_awaited(&mut self) {
        let is_due = |context: &RequestContext| {
            let outcome = context.outcome();
            outcome.is_some_and(|outcome| context.maybe_applied || outcome.reply_bytes() > SESSION_REPLY_BYTES_MAX)
        };
        for (_, ForwardedRequest { context, .. }) in self.pending.forwarded.extract_if(.., |_, it| is_due(&it.context))
        {
            self.measurements.metrics.forwards.observe_us(self.now.mono_us.saturating_sub(context.received_us));
            context.answer(Response::ReplyEvicted, &mut self.replies);
        }
    }

    /// The leader works on a long write of the client with this number.
    pub(super) fn on_still_working(&mut self, client: u64) {
        self.pending.extend(self.now.mono_us + FORWARDER_PATIENCE_US, |it| it.reply.client().number() == client);
    }

    fn retry_policy(&self, body: &RequestBody) -> RetryPolicy {
        rules::rule(body, self.component.as_deref()).retry
    }

    /// Sends a request to another node and returns its ticket, by which the answer is recognized.
    fn send_forward(
        &mut self,
        to: NodeId,
        owner: Owner,
        reply: &ReplyHandle,
        request: Bytes,
        out: &mut Vec<Action>,
    ) -> u64 {
        let ticket = self.pending.new_ticket();
        let (client, order) = (reply.client().number(), self.order_of(reply));
        let message = PeerMessage::Forward { ticket, owner, client, order, request };
        out.push(Action::SendPeer { to, message });
        ticket
    }

    /// Assigns a request id to a write from this node's own listeners, so that it can be retried if
    /// the leader is lost. Returns false if the request has to wait until a session is open.
    fn assign_request_id(
        &mut self,
        leader: NodeId,
        body: &mut RequestBody,
        context: &mut RequestContext,
        out: &mut Vec<Action>,
    ) -> bool {
        let ReplyHandle::Gateway(reply) = &mut context.reply else { return true };
        if self.retry_policy(body) != RetryPolicy::IfNotDone || context.maybe_applied || !body.can_have_id() {
            return true;
        }
        if self.node_session.wants_to_open(self.now) {
            let body = RequestBody::Update(UpdateRequest::SessionOpen);
            let request = Request { timeout_ms: OPEN_TIMEOUT_MS, body };
            let ticket =
                self.send_forward(leader, self.as_owner(), &ReplyHandle::Discard, request.encode().into(), out);
            self.node_session.on_opening(leader, ticket, self.now);
        }
        if let Some((id, guard)) = self.node_session.next_request_id(self.now) {
            body.set_id(Some(id));
            context.encoded = None;
            reply.attach_id(guard);
        }
        body.id().is_some() || !self.node_session.is_awaited(self.now)
    }

    /// The leader has answered a forwarded request. Passes the answer to the client, or retries the
    /// request.
    pub(super) fn on_forward_reply(
        &mut self,
        from: NodeId,
        ticket: u64,
        answer: ForwardedAnswer,
        out: &mut Vec<Action>,
    ) {
        if self.on_status_reply(from, ticket, &answer.encoded) {
            return;
        }
        if self.node_session.is_opening(ticket) {
            let opened = match ResponseFrame::decode(&answer.encoded) {
                Ok(ResponseFrame { response: Response::SessionOpened { session }, .. }) => OpenResult::Yes(session),
                Ok(_) | Err(_) => OpenResult::No,
            };
            return self.node_session.on_opened(opened, self.now);
        }
        if let Some(wait) = self.pending.forwarded_waits.remove(&ticket) {
            return match answer.outcome {
                ForwardOutcome::NotDone | ForwardOutcome::Unknown => self.retry_later(wait),
                ForwardOutcome::Decided | ForwardOutcome::Overloaded | ForwardOutcome::SessionGone => {
                    self.replies.push_answer(wait.context.reply, Answer::Forwarded(answer))
                }
            };
        }
        // If the request is unknown, its deadline has passed and it was already answered.
        let Some(mut forwarded) = self.pending.forwarded.remove(&ticket) else { return };
        match answer.outcome {
            ForwardOutcome::Decided
                if forwarded.context.awaited.is_some() && ResponseFrame::is_reply_evicted(&answer.encoded) =>
            {
                if forwarded.context.outcome().is_some() {
                    return forwarded.context.answer(Response::ReplyEvicted, &mut self.replies);
                }
                // The request is committed, so this node is about to apply it.
                forwarded.context.maybe_applied = true;
                forwarded.context.extend(self.now.mono_us + OWN_REPLY_PATIENCE_US);
                self.pending.forwarded.insert(ticket, forwarded);
            }
            // Only the log tells whether an earlier attempt has passed limits that refuse this one.
            ForwardOutcome::Decided
                if forwarded.context.maybe_applied && forwarded.context.awaited.is_some() && is_rejection(&answer) =>
            {
                if forwarded.context.outcome().is_some() {
                    return forwarded.context.answer(Response::ReplyEvicted, &mut self.replies);
                }
                self.pending.forwarded.insert(ticket, forwarded);
            }
            ForwardOutcome::NotDone if forwarded.retry != RetryPolicy::Never => self.retry_later(forwarded),
            ForwardOutcome::Overloaded if forwarded.context.maybe_applied => self.retry_later(forwarded),
            ForwardOutcome::Unknown if forwarded.retry.always() => {
                forwarded.context.maybe_applied = true;
                self.retry_later(forwarded);
            }
            ForwardOutcome::SessionGone => self.on_session_expired(forwarded, answer, out),
            ForwardOutcome::Decided
            | ForwardOutcome::NotDone
            | ForwardOutcome::Overloaded
            | ForwardOutcome::Unknown => {
                let waited_us = self.now.mono_us.saturating_sub(forwarded.context.received_us);
                self.measurements.metrics.forwards.observe_us(waited_us);
                self.replies.push_answer(forwarded.context.reply, Answer::Forwarded(answer));
            }
        }
    }

    /// The leader has confirmed a read that takes long, and leaves it to this node to run it.
    pub(super) fn on_read_locally(&mut self, ticket: u64, index: Index, time_ms: u64, out: &mut Vec<Action>) {
        let Some(forwarded) = self.pending.forwarded.remove(&ticket) else { return };
        let request = into_pending(forwarded, &mut self.replies);
        if let Some(PendingRequest {
            body: RequestBody::Command(command) | RequestBody::IncidentalRead(command),
            context,
        }) = request
        {
            self.read_at(index, vec![self.query(command, context, Some(time_ms))], out);
        }
    }

    /// The session of a forwarded request has expired, so this attempt changed nothing. An earlier
    /// attempt may have.
    fn on_session_expired(&mut self, forwarded: ForwardedRequest, answer: ForwardedAnswer, out: &mut Vec<Action>) {
        let Some(PendingRequest { mut body, mut context }) = into_pending(forwarded, &mut self.replies) else { return };
        if let Some(id) = body.id() {
            self.node_session.on_expired(id.session);
        }
        if context.maybe_applied {
            context.end("the session expired after an attempt that may have succeeded", &mut self.replies);
        } else if context.reply.has_node_request_id() {
            // The client did not use a session itself, so the request can get another id.
            body.set_id(None);
            (context.encoded, context.awaited) = (None, None);
            self.route(PendingRequest { body, context }, out);
        } else {
            self.replies.push_answer(context.reply, Answer::Forwarded(answer));
        }
    }

    /// Retries requests that were sent to a node that no longer leads or is no longer connected, if
    /// that is safe. The other requests wait for their answer or their deadline.
    pub(super) fn reroute(&mut self, out: &mut Vec<Action>) {
        let leader = self.raft.leader();
        let is_stale = |forwarded: &mut ForwardedRequest| forwarded.retry.always() && Some(forwarded.to) != leader;
        let stale = self.pending.forwarded.extract_if(.., |_, forwarded| is_stale(forwarded));
        let waits = self.pending.forwarded_waits.extract_if(.., |_, forwarded| is_stale(forwarded));
        let stale: Vec<ForwardedRequest> = stale.chain(waits).map(|(_, forwarded)| forwarded).collect();
        for mut forwarded in stale {
            forwarded.context.maybe_applied |= forwarded.retry == RetryPolicy::Deduplicated;
            if let Some(request) = into_pending(forwarded, &mut self.replies) {
                self.route(request, out);
            }
        }
        self.node_session.on_leader(leader);
    }

    /// Retries the request at the next tick or leader change. An immediate retry would get the same
    /// answer.
    fn retry_later(&mut self, forwarded: ForwardedRequest) {
        if let Some(request) = into_pending(forwarded, &mut self.replies) {
            self.postpone(request);
        }
    }

    /// Routes the request again at the next tick or leader change.
    pub(super) fn postpone(&mut self, request: PendingRequest) {
        self.pending.pipelines.interrupt(&request.context.reply);
        self.pending.postponed.push(request);
    }

    /// Routes the postponed requests again.
    pub(super) fn resume_postponed(&mut self, out: &mut Vec<Action>) {
        for request in std::mem::take(&mut self.pending.postponed) {
            self.route(request, out);
        }
    }
}

/// Decodes a forwarded request so that it can be routed again. Answers it if that fails.
fn into_pending(forwarded: ForwardedRequest, replies: &mut Replies) -> Option<PendingRequest> {
    let ForwardedRequest { encoded, mut context, .. } = forwarded;
    match Request::decode(&encoded) {
        Ok(Request { body, .. }) => {
            context.encoded = Some(encoded);
            Some(PendingRequest { body, context })
        }
        Err(error) => {
            replies.push(context.reply, outcome_unknown(&error.to_string()));
            None
        }
    }
}
