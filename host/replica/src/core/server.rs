//! What a handler that writes to the log may do: propose an entry, answer a request, or park it.

use super::node::NodeState;
use super::write_times::WriteTimes;
use crate::pending::parked::Parked;
use crate::pending::pipelines::Pipelines;
use crate::pending::proposals::Proposals;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::{Replies, ReplyHandle};
use outboard_raft::{Position, RaftError};
use outboard_state::state_machine::StateMachine;
use outboard_wire::audit::{Action, Actor, Claim, NoteBatch, Outcome};
use outboard_wire::client::{RequestBody, Response};
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::level::Feature;
use std::sync::Arc;

/// A node with its proposals and its parked requests. All other requests belong to their handlers.
pub(crate) struct Server {
    pub(super) node: NodeState,
    /// The answers since the last flush.
    pub(super) replies: Replies,
    pub(super) parked: Parked,
    pub(super) proposals: Proposals,
    pub(super) write_times: WriteTimes,
}

impl Server {
    pub(super) fn new(node: NodeState, machine: &StateMachine, epoch: u64) -> Server {
        // An older copy of a data directory repeats its epochs, but not at the same time.
        let pipelines = Pipelines::new([node.raft.id().0, epoch, node.now.wall_ms]);
        let (parked, write_times) = (Parked::new(pipelines, machine.awaited_replies()), WriteTimes::default());
        Server { node, replies: Replies::default(), parked, proposals: Proposals::default(), write_times }
    }

    /// Appends a command to the log, with the log's time. The reply is sent when the entry is
    /// applied. If Raft refuses the entry, the caller gets the context back. `action` describes an
    /// audited request that has no commands for the engine.
    #[expect(clippy::result_large_err, reason = "a refusal is rare, and its context moves only once")]
    pub(super) fn propose(
        &mut self,
        command: Command<'_>,
        action: Option<&Action>,
        context: RequestContext,
    ) -> Result<Position, (RaftError, RequestContext)> {
        self.append(command, action, 0, context)
    }

    /// Like [`Server::propose`], for a write of a client that is expected to need this much fuel.
    #[expect(clippy::result_large_err, reason = "see `propose`")]
    pub(super) fn propose_write(
        &mut self,
        command: Command<'_>,
        expected_fuel: u64,
        context: RequestContext,
    ) -> Result<Position, (RaftError, RequestContext)> {
        self.append(command, None, u32::try_from(expected_fuel / 1_000 + 1).unwrap_or(0), context)
    }

    #[expect(clippy::result_large_err, reason = "see `propose`")]
    fn append(
        &mut self,
        command: Command<'_>,
        action: Option<&Action>,
        expected_kilofuel: u32,
        context: RequestContext,
    ) -> Result<Position, (RaftError, RequestContext)> {
        if self.node.awaits_time_step() || self.node.is_handing_over() {
            // As during a transfer, the request waits until a leader can process it.
            return Err((RaftError::Transferring, context));
        }
        let order = self.node.order_of(&context.reply);
        let is_claimed = (action.is_some() || context.actor.is_some()) && self.node.control.has(Feature::Audit);
        let claim =
            is_claimed.then(|| self.source_of(&context)).map(|(actor, node)| Claim::encode(&actor, node, action));
        let stamped = TimestampedCommand {
            command,
            time_ms: self.node.log_time_ms(),
            behind_ms: self.node.clock.behind_ms(),
            order,
            expected_kilofuel,
            claim: claim.as_deref().unwrap_or_default(),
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
        self.node.entry_times.on_proposed(position, stamped.time_ms, self.node.raft.applied());
        self.write_times.on_proposed(position, context.received_us, &context.reply, self.node.now);
        self.proposals.push(position, payload, context.into_proposer(has_id), &mut self.replies);
        Ok(position)
    }

    /// Appends a command of this node itself to the log. Returns whether Raft has accepted it.
    pub(super) fn propose_own(&mut self, command: Command<'_>, reply: ReplyHandle) -> bool {
        let context = RequestContext::new(self.node.as_owner(), reply, self.node.now.mono_us, u64::MAX);
        self.propose(command, None, context).is_ok()
    }

    /// Appends commands of this node whose outcome nobody waits for. If Raft refuses one, its duty
    /// must return it again later.
    pub(super) fn propose_all<'a>(&mut self, commands: impl IntoIterator<Item = Command<'a>>) {
        for command in commands {
            self.propose_own(command, ReplyHandle::Discard);
        }
    }

    /// Records a request whose own entry cannot do that, or that gets none. Returns false if Raft has
    /// refused the record.
    pub(super) fn audit(&mut self, action: Option<Action>, outcome: Outcome, context: &RequestContext) -> bool {
        let Some(action) = action.filter(|_| self.node.control.has(Feature::Audit)) else { return true };
        let (actor, node) = self.source_of(context);
        let events = vec![(action.by(Arc::unwrap_or_clone(actor), outcome), 0)];
        self.propose_own(Command::Audit(Box::new(NoteBatch { node, id: None, events })), ReplyHandle::Discard)
    }

    /// Answers a request without its entry. If that is a final refusal, it is recorded.
    pub(super) fn answer(&mut self, action: Option<Action>, response: Response, context: RequestContext) {
        if let outcome @ (Outcome::Failed | Outcome::Denied) = Outcome::of(&response) {
            self.audit(action.filter(|_| !response.is_safe_to_retry()), outcome, &context);
        }
        self.replies.push(context.reply, response);
    }

    /// Who has sent a request, and the id of the node that has received it.
    fn source_of(&self, context: &RequestContext) -> (Arc<Actor>, u64) {
        let node = if let ReplyHandle::Peer(peer) = &context.reply { peer.to } else { self.node.raft.id() };
        (context.actor.clone().unwrap_or_else(|| Actor::of_owner(&context.owner).into()), node.0)
    }

    /// Raft refused a request. Parks it if another attempt can succeed, and otherwise answers it.
    pub(super) fn on_refused(&mut self, error: RaftError, body: RequestBody, context: RequestContext) {
        self.parked.on_refused(error, PendingRequest { body, context }, &mut self.replies);
    }

    /// Parks a request until there is a leader that can process it.
    pub(super) fn queue_until_leader(&mut self, body: RequestBody, context: RequestContext) {
        self.parked.queue_until_leader(PendingRequest { body, context }, &mut self.replies);
    }
}
