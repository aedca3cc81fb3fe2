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

use crate::action::Action;
use crate::core::node::NodeState;
use crate::event::Now;
use crate::node_session::{NodeSession, OPEN_TIMEOUT_MS, OpenResult};
use crate::pending::forwarded::{Forwarded, ForwardedRequest};
use crate::pending::parked::Parked;
use crate::pending::{PendingRequest, RequestContext, outcome_unknown};
use crate::reply::{Answer, ForwardedAnswer, Replies, ReplyHandle};
use crate::rules::{self, RetryPolicy};
use bytes::Bytes;
use outboard_raft::NodeId;
use outboard_wire::access::AccessCommand;
use outboard_wire::adapter::spell_as_incidental;
use outboard_wire::audit::Actor;
use outboard_wire::client::{CommandRequest, Owner, Request, RequestBody, Response, ResponseFrame, UpdateRequest};
use outboard_wire::level::Feature;
use outboard_wire::limits::{REQUEST_TIMEOUT_MS_MAX, SESSION_REPLY_BYTES_MAX};
use outboard_wire::peer::{ForwardOutcome, PeerMessage};
use outboard_wire::returns::Receipts;
use outboard_wire::waiting::WaitRequest;
use std::sync::Arc;

/// How long a node waits to apply a request whose reply the leader has not sent, in microseconds.
/// It never does if a snapshot replaces the entry.
const OWN_REPLY_PATIENCE_US: u64 = 30_000_000;

/// Forwards requests, and gives the writes of this node's listeners their ids.
pub(crate) struct Forwarder {
    session: NodeSession,
    pub(super) forwarded: Forwarded,
}

impl Forwarder {
    /// `epoch` is the number of this run of the node.
    pub(crate) fn new(epoch: u64) -> Forwarder {
        Forwarder { session: NodeSession::default(), forwarded: Forwarded::for_epoch(epoch) }
    }

    /// The number of forwarded requests, without those of waiting clients.
    pub(crate) fn len(&self) -> usize {
        self.forwarded.requests.len()
    }

    /// Sends a request to the leader `to`, and remembers it until the answer arrives. Returns it if
    /// it has to wait for a session.
    #[must_use]
    pub(crate) fn forward(
        &mut self,
        node: &NodeState,
        parked: &Parked,
        to: NodeId,
        PendingRequest { mut body, mut context }: PendingRequest,
        out: &mut Vec<Action>,
    ) -> Option<PendingRequest> {
        if !self.assign_request_id(node, to, &mut body, &mut context, out) {
            return Some(PendingRequest { body, context });
        }
        parked.await_reply(body.id(), &mut context);
        let retry = retry_policy(node, &body);
        // Reads and the requests of the node itself are idempotent.
        let is_write = retry != RetryPolicy::Idempotent && body.can_have_id();
        if context.is_incidental {
            body = incidental(body, node.control.format_level);
        }
        let is_wait = matches!(body, RequestBody::Wait(WaitRequest::Turn { .. }));
        let left_ms = context.deadline_us.saturating_sub(node.now.mono_us) / 1_000;
        let timeout_ms = u32::try_from(left_ms).unwrap_or(REQUEST_TIMEOUT_MS_MAX);
        let encoded = context.encoded.take().unwrap_or_else(|| Request { timeout_ms, body }.encode().into());
        // This node may not have applied the level that the leader has.
        let is_understood =
            || node.control.has(Feature::Audit) || Feature::Audit.is_in(node.format_levels.reported(to));
        let actor = context.actor.clone().filter(|_| is_understood());
        let ticket = self.send(node, to, (context.owner.clone(), actor, &context.reply), encoded.clone(), out);
        let forwarded = if is_wait { &mut self.forwarded.waits } else { &mut self.forwarded.requests };
        forwarded.insert(ticket, ForwardedRequest { to, retry, is_write, encoded, context, claim: None });
        None
    }

    /// Sends a request to another node and returns its ticket, by which the answer is recognized.
    fn send(
        &mut self,
        node: &NodeState,
        to: NodeId,
        (owner, actor, reply): (Owner, Option<Arc<Actor>>, &ReplyHandle),
        request: Bytes,
        out: &mut Vec<Action>,
    ) -> u64 {
        let (ticket, client, order) = (self.forwarded.new_ticket(), reply.client().number(), node.order_of(reply));
        out.push(Action::SendPeer {
            to,
            message: PeerMessage::Forward { ticket, owner, client, order, actor, request },
        });
        ticket
    }

    /// Sends a request of this node itself to another node, and returns its ticket.
    pub(super) fn ask(&mut self, node: &NodeState, to: NodeId, request: &Request, out: &mut Vec<Action>) -> u64 {
        self.send(node, to, (node.as_owner(), None, &ReplyHandle::Discard), request.encode().into(), out)
    }

    /// Assigns a request id to a write from this node's own listeners, so that it can be retried if
    /// the leader is lost. Returns false if the request has to wait until a session is open.
    fn assign_request_id(
        &mut self,
        node: &NodeState,
        leader: NodeId,
        body: &mut RequestBody,
        context: &mut RequestContext,
        out: &mut Vec<Action>,
    ) -> bool {
        let ReplyHandle::Gateway(reply) = &mut context.reply else { return true };
        if retry_policy(node, body) != RetryPolicy::IfNotDone || context.maybe_applied || !body.can_have_id() {
            return true;
        }
        if self.session.wants_to_open(node.now) {
            let body = RequestBody::Update(UpdateRequest::SessionOpen);
            let request = Request { timeout_ms: OPEN_TIMEOUT_MS, body };
            let ticket = self.ask(node, leader, &request, out);
            self.session.on_opening(leader, ticket, node.now);
        }
        if let Some((id, guard)) = self.session.next_request_id(node.now) {
            body.set_id(Some(id));
            context.encoded = None;
            reply.attach_id(guard);
        }
        body.id().is_some() || !self.session.is_awaited(node.now)
    }

    /// The leader has answered a forwarded request. Passes the answer to the client, postpones the
    /// request, or returns it to be routed again.
    #[must_use]
    pub(crate) fn on_forward_reply(
        &mut self,
        node: &NodeState,
        parked: &mut Parked,
        receipts: &Arc<Receipts>,
        ticket: u64,
        answer: ForwardedAnswer,
        replies: &mut Replies,
    ) -> Option<PendingRequest> {
        if self.session.is_opening(ticket) {
            let opened = match ResponseFrame::decode(&answer.encoded) {
                Ok(ResponseFrame { response: Response::SessionOpened { session }, .. }) => OpenResult::Yes(session),
                Ok(_) | Err(_) => OpenResult::No,
            };
            self.session.on_opened(opened, node.now);
            return None;
        }
        if let Some(wait) = self.forwarded.waits.remove(&ticket) {
            match answer.outcome {
                ForwardOutcome::NotDone | ForwardOutcome::Unknown => retry_later(parked, wait, replies),
                ForwardOutcome::Decided | ForwardOutcome::Overloaded | ForwardOutcome::SessionGone => {
                    replies.push_answer(wait.context.reply, Answer::Forwarded(answer))
                }
            }
            return None;
        }
        // If the request is unknown, its deadline has passed and it was already answered.
        let mut forwarded = self.forwarded.requests.remove(&ticket)?;
        match answer.outcome {
            ForwardOutcome::Decided if let Some(missing) = missing_reply(&forwarded.context, &answer) => {
                if forwarded.context.outcome().is_some() {
                    forwarded.context.answer(Response::ReplyEvicted, replies);
                    return None;
                }
                if missing == MissingReply::Evicted {
                    forwarded.context.maybe_applied = true;
                    forwarded.context.extend(node.now.mono_us + OWN_REPLY_PATIENCE_US);
                    let seen = answer.seen.filter(|_| node.control.has(Feature::Returns));
                    forwarded.claim = seen.map(|seen| receipts.issue(seen.index));
                }
                self.forwarded.requests.insert(ticket, forwarded);
            }
            ForwardOutcome::NotDone if forwarded.retry != RetryPolicy::Never => retry_later(parked, forwarded, replies),
            ForwardOutcome::Overloaded if forwarded.context.maybe_applied => retry_later(parked, forwarded, replies),
            ForwardOutcome::Unknown if forwarded.retry.always() => {
                forwarded.context.maybe_applied = true;
                retry_later(parked, forwarded, replies);
            }
            ForwardOutcome::SessionGone => return self.on_session_expired(forwarded, answer, replies),
            ForwardOutcome::Decided
            | ForwardOutcome::NotDone
            | ForwardOutcome::Overloaded
            | ForwardOutcome::Unknown => {
                observe_duration(node, &forwarded);
                replies.push_answer(forwarded.context.reply, Answer::Forwarded(answer));
            }
        }
        None
    }

    /// The session of a forwarded request has expired, so this attempt changed nothing. An earlier
    /// attempt may have.
    fn on_session_expired(
        &mut self,
        forwarded: ForwardedRequest,
        answer: ForwardedAnswer,
        replies: &mut Replies,
    ) -> Option<PendingRequest> {
        let PendingRequest { mut body, mut context } = into_pending(forwarded, replies)?;
        if let Some(id) = body.id() {
            self.session.on_expired(id.session);
        }
        if context.maybe_applied {
            context.end("the session expired after an attempt that may have succeeded", replies);
        } else if context.reply.has_node_request_id() {
            // The client did not use a session itself, so the request can get another id.
            body.set_id(None);
            (context.encoded, context.awaited) = (None, None);
            return Some(PendingRequest { body, context });
        } else {
            replies.push_answer(context.reply, Answer::Forwarded(answer));
        }
        None
    }

    /// Whether writes wait for the session that this node is opening.
    pub(crate) fn awaits_session(&self, now: Now) -> bool {
        self.session.is_awaited(now)
    }

    pub(crate) fn on_leader(&mut self, leader: Option<NodeId>) {
        self.session.on_leader(leader);
    }

    /// Asks all connected nodes to tell the leader the new address of this node, which does not
    /// know any leader. The request itself waits for one.
    pub(crate) fn relay_own_address(
        &mut self,
        node: &NodeState,
        request: &Request,
        owner: &Owner,
        out: &mut Vec<Action>,
    ) {
        if node.raft.leader().is_none() && *owner == node.as_owner() && is_own_address(&request.body, owner) {
            for peer in &node.connected_peers {
                self.ask(node, *peer, request, out);
            }
        }
    }

    /// Answers the forwarded requests that this node has applied, unless the leader's answer is
    /// about to come.
    pub(crate) fn answer_awaited(&mut self, node: &NodeState, replies: &mut Replies) {
        let is_due = |context: &RequestContext| {
            let outcome = context.outcome();
            outcome.is_some_and(|outcome| context.maybe_applied || outcome.reply_bytes() > SESSION_REPLY_BYTES_MAX)
        };
        for (_, forwarded) in self.forwarded.requests.extract_if(.., |_, it| is_due(&it.context)) {
            observe_duration(node, &forwarded);
            forwarded.context.answer(Response::ReplyEvicted, replies);
        }
    }

    /// Takes back a read that the leader has confirmed, and leaves to this node because it takes
    /// long.
    pub(super) fn take_read(&mut self, ticket: u64, replies: &mut Replies) -> Option<(CommandRequest, RequestContext)> {
        let PendingRequest { body, context } = into_pending(self.forwarded.requests.remove(&ticket)?, replies)?;
        let (RequestBody::Command(command) | RequestBody::IncidentalRead(command)) = body else { return None };
        Some((command, context))
    }

    /// Returns the requests that were sent to a node that no longer leads or is no longer
    /// connected, if a retry is safe. The other requests wait for their answer or their deadline.
    #[must_use]
    pub(crate) fn take_stale(&mut self, leader: Option<NodeId>, replies: &mut Replies) -> Vec<PendingRequest> {
        let is_stale = |forwarded: &mut ForwardedRequest| forwarded.retry.always() && Some(forwarded.to) != leader;
        let stale = self.forwarded.requests.extract_if(.., |_, forwarded| is_stale(forwarded));
        let waits = self.forwarded.waits.extract_if(.., |_, forwarded| is_stale(forwarded));
        let again = stale.chain(waits).filter_map(|(_, mut forwarded)| {
            forwarded.context.maybe_applied |= forwarded.retry == RetryPolicy::Deduplicated;
            into_pending(forwarded, replies)
        });
        again.collect()
    }
}

/// Measures a forwarded request that is answered now.
fn observe_duration(node: &NodeState, forwarded: &ForwardedRequest) {
    let waited_us = node.now.mono_us.saturating_sub(forwarded.context.received_us);
    node.metrics.forwards.observe_us(waited_us);
    if forwarded.is_write {
        node.metrics.forwarded_writes.observe_us(waited_us);
    }
}

fn retry_policy(node: &NodeState, body: &RequestBody) -> RetryPolicy {
    rules::rule(body, node.component.as_deref()).retry
}

/// Retries the request at the next tick or leader change. An immediate retry would get the same
/// answer.
fn retry_later(parked: &mut Parked, forwarded: ForwardedRequest, replies: &mut Replies) {
    if let Some(request) = into_pending(forwarded, replies) {
        parked.postpone(request);
    }
}

/// Whether a node tells its own new address.
pub(crate) fn is_own_address(body: &RequestBody, owner: &Owner) -> bool {
    let RequestBody::Update(UpdateRequest::Access(AccessCommand::MemberAddress { node, .. })) = body else {
        return false;
    };
    matches!(owner, Owner::Node(sender) if sender == node)
}

/// Marks a command as an incidental read, in a way that every node of this format level knows.
fn incidental(body: RequestBody, format_level: u8) -> RequestBody {
    let RequestBody::Command(mut command) = body else { return body };
    if Feature::IncidentalReads.is_in(format_level) {
        return RequestBody::IncidentalRead(command);
    }
    spell_as_incidental(&mut command.arguments);
    RequestBody::Command(command)
}

/// Why this node takes a reply from its own log, and not from the leader.
#[derive(PartialEq)]
enum MissingReply {
    /// The request is committed, so this node is about to apply it.
    Evicted,
    /// Only the log tells whether an earlier attempt has passed limits that refuse this one.
    RejectedRetry,
}

fn missing_reply(context: &RequestContext, answer: &ForwardedAnswer) -> Option<MissingReply> {
    context.awaited.as_ref()?;
    if ResponseFrame::is_reply_evicted(&answer.encoded) {
        return Some(MissingReply::Evicted);
    }
    (context.maybe_applied && is_rejection(answer)).then_some(MissingReply::RejectedRetry)
}

fn is_rejection(answer: &ForwardedAnswer) -> bool {
    ResponseFrame::decode_shared(&answer.encoded).is_ok_and(|frame| matches!(frame.response, Response::Rejected(_)))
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
