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
use outboard_wire::client::RequestBody;
use outboard_wire::command::{Command, TimestampedCommand};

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
        self.node.entry_times.on_proposed(position, stamped.time_ms, self.node.raft.applied());
        self.write_times.on_proposed(position, context.received_us, &context.reply, self.node.now);
        self.proposals.push(position, payload, context.into_proposer(has_id), &mut self.replies);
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

    /// Raft refused a request. Parks it if another attempt can succeed, and otherwise answers it.
    pub(super) fn on_refused(&mut self, error: RaftError, body: RequestBody, context: RequestContext) {
        self.parked.on_refused(error, PendingRequest { body, context }, &mut self.replies);
    }

    /// Parks a request until there is a leader that can process it.
    pub(super) fn queue_until_leader(&mut self, body: RequestBody, context: RequestContext) {
        self.parked.queue_until_leader(PendingRequest { body, context }, &mut self.replies);
    }
}
