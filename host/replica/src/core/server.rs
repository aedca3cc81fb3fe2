//! What every handler of requests may do: propose an entry, answer a request, or let it wait.

use super::node::NodeState;
use super::users::UserCheck;
use super::write_times::WriteTimes;
use crate::action::Action;
use crate::jobs::Query;
use crate::pending::pipelines::Pipelines;
use crate::pending::{PendingRequest, PendingRequests, RequestContext};
use crate::reply::{Replies, ReplyHandle};
use bytes::Bytes;
use outboard_raft::{NodeId, Position, RaftError};
use outboard_state::admission::NotAdmitted;
use outboard_state::awaited::AwaitedReplies;
use outboard_state::state_machine::StateMachine;
use outboard_wire::client::{Owner, Request, RequestId, Response};
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::entry_limits::Oversize;
use outboard_wire::limits::PARKED_REQUESTS_MAX;
use outboard_wire::peer::PeerMessage;
use std::sync::Arc;

/// A node and the requests that it serves.
pub(crate) struct Server {
    pub(super) node: NodeState,
    pub(super) pending: PendingRequests,
    /// The answers since the last flush.
    pub(super) replies: Replies,
    pub(super) write_times: WriteTimes,
    pub(super) users: UserCheck,
    awaited: Arc<AwaitedReplies>,
}

impl Server {
    pub(super) fn new(node: NodeState, machine: &StateMachine, epoch: u64) -> Server {
        let (mut pending, mut replies) = (PendingRequests::for_epoch(epoch), Replies::default());
        // An older copy of a data directory repeats its epochs, but not at the same time.
        pending.pipelines = Pipelines::new([node.raft.id().0, epoch, node.now.wall_ms]);
        pending.waiters.forget_wakes(machine.applied_state().position.index.0, node.now.mono_us, &mut replies);
        let write_times = WriteTimes::new(node.metrics.clone());
        Server { node, pending, replies, write_times, users: UserCheck::default(), awaited: machine.awaited_replies() }
    }

    /// Appends a command to the log, with the log's time. The reply is sent when the entry is
    /// applied. If Raft refuses the entry, the caller gets the context back.
    #[expect(clippy::result_large_err, reason = "a refusal is rare, and its context moves only once")]
    pub(super) fn propose(
        &mut self,
        command: Command<'_>,
        context: RequestContext,
    ) -> Result<Position, (RaftError, RequestContext)> {
        if self.node.awaits_time_step() || self.node.is_handing_over() {
            // As during a transfer, the request waits until a leader can process it.
            return Err((RaftError::Transferring, context));
        }
        let order = self.node.order_of(&context.reply);
        let stamped = TimestampedCommand {
            command,
            time_ms: self.node.log_time_ms(),
            behind_ms: self.node.clock.behind_ms(),
            order,
        };
        // A new cluster begins at the highest level that its members are known to support. At
        // least, it gets the level that its first engine needs.
        let is_first = matches!(stamped.command, Command::InitEngine(_));
        let common = if is_first { self.node.first_format_level() } else { 0 };
        let level = self.node.control.format_level.max(stamped.format_level()).max(common);
        let payload = stamped.to_payload(level);
        let position = match self.node.raft.propose(payload.clone()) {
            Ok(position) => position,
            Err(error) => return Err((error, context)),
        };
        let has_id = stamped.command.request_id().is_some();
        self.node.on_proposed(position, &stamped.command, &context.reply);
        self.pending.reads.entry_times.on_proposed(position, stamped.time_ms, self.node.raft.applied());
        self.write_times.on_proposed(position, context.received_us, &context.reply, self.node.now);
        self.pending.proposals.push(position, payload, context.into_proposer(has_id), &mut self.replies);
        Ok(position)
    }

    /// Appends a command of this node itself to the log. Returns whether Raft has accepted it.
    pub(super) fn propose_own(&mut self, command: Command<'_>, reply: ReplyHandle) -> bool {
        let context = RequestContext::new(self.node.as_owner(), reply, self.node.now.mono_us, u64::MAX);
        self.propose(command, context).is_ok()
    }

    /// Appends commands of this node whose outcome nobody waits for. If Raft refuses one, its duty
    /// must return it again later.
    pub(super) fn propose_all<'a>(&mut self, commands: impl IntoIterator<Item = Command<'a>>) {
        for command in commands {
            self.propose_own(command, ReplyHandle::Discard);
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

    /// Answers a request that does not reach the log, and counts it if a limit is the reason.
    pub(super) fn refuse(&mut self, refusal: NotAdmitted, command: impl FnOnce() -> String, context: RequestContext) {
        if let Some(limit) = refusal.oversize.and_then(Oversize::limit) {
            self.node.metrics.count_refusal(limit, command());
        }
        if context.maybe_applied {
            return context.end("the leader was lost, and the command is no longer admitted", &mut self.replies);
        }
        self.replies.push(context.reply, refusal.response);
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

    /// Routes the request again at the next tick or leader change.
    pub(super) fn postpone(&mut self, request: PendingRequest) {
        self.pending.pipelines.interrupt(&request.context.reply);
        self.pending.postponed.push(request);
    }

    /// Lets this node keep the outcome of a request with this id when it applies its entry.
    pub(super) fn await_reply(&self, id: Option<RequestId>, context: &mut RequestContext) {
        if let Some(id) = id.filter(|id| *id != RequestId::READ_ONLY && context.awaited.is_none()) {
            context.awaited = Some(self.awaited.expect(id, &context.owner));
        }
    }

    /// Sends a request to another node and returns its ticket, by which the answer is recognized.
    pub(super) fn send_forward(
        &mut self,
        to: NodeId,
        owner: Owner,
        reply: &ReplyHandle,
        request: Bytes,
        out: &mut Vec<Action>,
    ) -> u64 {
        let ticket = self.pending.new_ticket();
        let (client, order) = (reply.client().number(), self.node.order_of(reply));
        let message = PeerMessage::Forward { ticket, owner, client, order, request };
        out.push(Action::SendPeer { to, message });
        ticket
    }

    /// Sends a request of this node itself to another node, and returns its ticket.
    pub(super) fn ask(&mut self, to: NodeId, request: &Request, out: &mut Vec<Action>) -> u64 {
        self.send_forward(to, self.node.as_owner(), &ReplyHandle::Discard, request.encode().into(), out)
    }

    /// Lets the query worker run these reads, except for those that their users may no longer make.
    pub(super) fn run_queries(&mut self, mut queries: Vec<Query>, out: &mut Vec<Action>) {
        let mut errors = Vec::new();
        let is_denied = |query: &mut Query| {
            self.users.review(&self.node, &mut query.arguments).map_err(|error| errors.push(error)).is_err()
        };
        let denied: Vec<Query> = queries.extract_if(.., is_denied).collect();
        for (query, error) in denied.into_iter().zip(errors) {
            self.replies.push(query.reply, Response::Rejected(error));
        }
        if queries.is_empty() {
            return;
        }
        self.pending.reads.running.begin(queries.len());
        out.push(Action::Query(queries));
    }
}
