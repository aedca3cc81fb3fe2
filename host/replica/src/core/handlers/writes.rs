//! The leader's writes, from their admission to the log.
//!
//! A write passes the queue for expensive ones (`pending/write_queue.rs`), and is then proposed with
//! a small part of the fuel. If that is too little, its entry and those behind it are deferred and
//! come back (`state/src/control/allowance.rs`). `pending/long_writes.rs` decides when the long one
//! gets a grant.
//!
//! Invariant: no write of a client is proposed while a granted one is unapplied. So a write either
//! gets its reply, or an error that truthfully says that it was not executed.

use super::callers::{NextEngines, name_client};
use super::reads;
use crate::action::Action;
use crate::core::duties::housekeeping::Housekeeping;
use crate::core::node::{NodeState, Tracked};
use crate::core::server::Server;
use crate::event::ApplyReport;
use crate::pending::long_writes::{Step, Surroundings};
use crate::pending::write::{Length, Write, WriteCommands};
use crate::pending::{PendingRequest, RequestContext};
use crate::proposer::Proposer;
use crate::reply::{ClientId, ReplyHandle};
use outboard_raft::{Entry, Index, Payload, Term};
use outboard_state::admission::{self, NotAdmitted};
use outboard_state::command_costs::{CommandCosts, title};
use outboard_state::dry_run::Verdict;
use outboard_state::state_machine::{Cause, Deferred, StateMachine};
use outboard_wire::client::{CommandRequest, RequestBody, RequestId, Response, TransactionRequest};
use outboard_wire::command::{Command, Exceeded, TimestampedCommand};
use outboard_wire::context::{sender, set_caller};
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::level::Feature;
use outboard_wire::peer::PeerMessage;
use outboard_wire::sender::Caller;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How long a long write, and those of its client behind it, may still wait at the leader when it
/// is last found worth waiting for, in microseconds.
const LEADER_PATIENCE_US: u64 = 3_000_000;
/// How long a node waits after the leader has said that it still works, in microseconds. The leader
/// says so every second, so its own patience ends first.
pub(crate) const FORWARDER_PATIENCE_US: u64 = 5_000_000;

const OUT_OF_TURN: &str = "an earlier command of this connection was not executed";

/// What this node knows about the cost of writes, and about grants in its log.
pub(crate) struct Writes {
    /// The last entry that has a grant.
    granted: Index,
    /// The last committed entry that changes Redis users.
    users_changed: Index,
    /// The term of the last committed entry that the core has seen.
    seen_term: Term,
    /// Estimated costs of commands, which the state machine keeps up to date.
    command_costs: Arc<CommandCosts>,
    next_engines: NextEngines,
}

impl Writes {
    pub(crate) fn new(machine: &StateMachine) -> Writes {
        let (granted, command_costs) = (Index(machine.applied_state().allowance.granted), machine.command_costs());
        Writes {
            granted,
            users_changed: Index(0),
            seen_term: Term(0),
            command_costs,
            next_engines: NextEngines::default(),
        }
    }

    pub(crate) fn on_committed(&mut self, entry: &Entry) {
        self.seen_term = entry.term;
        let Payload::Command(payload) = &entry.payload else { return };
        if TimestampedCommand::is_grant(payload) {
            self.granted = self.granted.max(entry.index.next());
        } else if TimestampedCommand::changes_users(payload) {
            self.users_changed = entry.index;
        }
    }

    /// On the leader: checks a command, and then proposes a write or starts a read.
    pub(crate) fn process_command(
        &mut self,
        server: &mut Server,
        mut command: CommandRequest,
        context: RequestContext,
    ) {
        let Some(component) = &server.node.component else {
            return server.queue_until_leader(PendingRequest { body: RequestBody::Command(command), context });
        };
        match admission::admit(component, server.node.control.allowance.limits(), &command.arguments, command.id) {
            Err(refusal) => server.refuse(refusal, || title(&command.arguments), context),
            Ok(true) if command.id == Some(RequestId::READ_ONLY) => {
                server.replies.push(context.reply, Response::SessionExpired)
            }
            Ok(true) => {
                // A dry run needs the caller too.
                let is_needed = self.next_engines.logs_callers(&server.node, &[]);
                name_client(std::slice::from_mut(&mut command.arguments), &context.owner, is_needed);
                self.start_write(server, WriteCommands::One(command), context)
            }
            Ok(false) => reads::start_read(server, command, context),
        }
    }

    /// On the leader: checks a transaction, and proposes it as one write.
    pub(crate) fn process_transaction(
        &mut self,
        server: &mut Server,
        mut transaction: TransactionRequest,
        context: RequestContext,
    ) {
        // The callers count for the size of the transaction.
        name_client(&mut transaction.commands, &context.owner, self.next_engines.logs_callers(&server.node, &[]));
        let Some(component) = &server.node.component else {
            return server.queue_until_leader(PendingRequest { body: RequestBody::Transaction(transaction), context });
        };
        if let Err(refusal) = admission::admit_all(component, server.node.control.allowance.limits(), &transaction) {
            return server.refuse(refusal, || "EXEC".to_owned(), context);
        }
        self.start_write(server, WriteCommands::Transaction(transaction), context);
    }

    /// Whether the log has a granted entry that this node has not applied.
    fn has_long_entry(&self, server: &Server) -> bool {
        self.granted > server.node.raft.applied()
    }

    /// Whether a new write could end up behind a long or a deferred one, or be judged by outdated
    /// users. A new leader knows that only when it has seen the entries of earlier terms.
    fn holds_writes(&self, server: &Server) -> bool {
        let allowance = &server.node.control.allowance;
        let is_new = self.seen_term != server.node.raft.term();
        allowance.setting.is_some() && (allowance.is_deferring || self.has_long_entry(server) || is_new)
            || server.node.control.has(Feature::WholeLimits) && is_new
            || self.users_changed > server.node.raft.applied()
    }

    /// Proposes a write, or queues it.
    fn start_write(&mut self, server: &mut Server, commands: WriteCommands, mut context: RequestContext) {
        let is_held = self.holds_writes(server) || !server.pending.deferred.is_empty();
        if (is_held || !server.pending.long_writes.is_idle()) && !matches!(context.reply, ReplyHandle::Peer(_)) {
            // This may be another attempt at a long write, whose reply the session cannot keep.
            server.await_reply(commands.id(), &mut context);
        }
        let write = Write::new(commands, context, &self.command_costs);
        if is_held {
            server.pending.writes.push(write, server.node.now.mono_us);
        } else if let Some(write) = server.pending.writes.enter(write, server.node.now.mono_us) {
            self.dispatch(server, write);
        }
    }

    /// Proposes the queued writes whose turn has come, and rejects those beyond the limit of the
    /// queue. A node that no longer leads returns them, for the new leader.
    #[must_use]
    pub(crate) fn release(&mut self, server: &mut Server, out: &mut Vec<Action>) -> Vec<PendingRequest> {
        if !server.node.is_leader() {
            // A grant that is not committed may be overwritten.
            self.granted = self.granted.min(server.node.raft.commit().next());
            return server.pending.drain_writes().collect();
        }
        self.propose_resume(server);
        if !self.holds_writes(server) {
            requeue_deferred(server);
            self.dispatch_queued(server);
            self.take_long_steps(server, out);
        }
        let bytes_max = waiting_bytes_max(&server.node);
        while let Some(excess) = server.pending.writes.pop_excess(bytes_max) {
            excess.end_overloaded(&mut server.replies);
        }
        Vec::new()
    }

    fn dispatch_queued(&mut self, server: &mut Server) {
        while let Some(write) = server.pending.writes.next(&self.command_costs) {
            self.dispatch(server, write);
        }
    }

    /// Proposes a write unless it may be long.
    fn dispatch(&mut self, server: &mut Server, mut write: Write) {
        if server.pending.pipelines.is_held_up(&write.context.reply) {
            return server.pending.pipelines.hold(write.into_request());
        }
        if let Err(refusal) = review_users(server, &mut write.commands) {
            return server.refuse(refusal, || "EXEC".to_owned(), write.context);
        }
        let (last, now_us) = (server.node.raft.last().index, server.node.now.mono_us);
        let (client, bytes_before) = (write.context.reply.client(), server.pending.long_writes.bytes());
        match server.pending.long_writes.examine(write, &self.command_costs, last, now_us) {
            Some(write) => self.propose_write(server, write),
            None if bytes_before > waiting_bytes_max(&server.node) => {
                let refused = server.pending.long_writes.take(client);
                refused.for_each(|write| write.context.end_overloaded(&mut server.replies));
            }
            None => {}
        }
    }

    fn propose_write(&mut self, server: &mut Server, write: Write) {
        let fuel = write.fuel();
        let Write { mut commands, mut context, .. } = write;
        let with_callers = self.next_engines.logs_callers(&server.node, commands.all_mut());
        // A change of the engine may have begun while the write was queued.
        if with_callers
            && name_client(commands.all_mut(), &context.owner, true)
            && let (WriteCommands::Transaction(transaction), Some(component)) = (&commands, &server.node.component)
            && let Err(refusal) = admission::admit_all(component, server.node.control.allowance.limits(), transaction)
        {
            return server.refuse(refusal, || "EXEC".to_owned(), context);
        }
        if !with_callers {
            context.first_word = commands.all().first().and_then(|command| command.first()).cloned();
        }
        match server.propose(commands.to_entry(&context.owner, with_callers), context) {
            Ok(position) => {
                server.pending.writes.on_proposed(position.index, fuel);
                let now_us = server.node.now.mono_us;
                server.pending.waiters.on_proposed(position.index.0, &commands, now_us, &mut server.replies);
            }
            Err((error, context)) => server.on_refused(error, PendingRequest { body: commands.into(), context }),
        }
    }

    /// Ends a deferral. The entry also uses up a grant whose write Raft has refused.
    fn propose_resume(&mut self, server: &mut Server) {
        let is_needed = server.node.control.allowance.is_deferring || self.granted > server.node.raft.last().index;
        if is_needed && !server.node.has_unapplied(Tracked::Resume) && server.node.knows_log_time() {
            server.propose_own(Command::Resume, ReplyHandle::Discard);
        }
    }

    fn take_long_steps(&mut self, server: &mut Server, out: &mut Vec<Action>) {
        let limits = server.node.control.allowance.limits();
        let can_propose = server.node.knows_log_time() && !server.node.raft.is_transferring();
        let Some(limits) = limits.filter(|_| server.pending.long_writes.has_news() && can_propose) else { return };
        let (applied, time_ms) = (server.node.raft.applied(), server.node.log_time_ms());
        let around = Surroundings { costs: &self.command_costs, limits, applied, time_ms };
        let mut released = Vec::new();
        for step in server.pending.long_writes.next_steps(&around) {
            match step {
                Step::Run(job) => out.push(Action::DryRun(job)),
                Step::Grant(write, behind) => {
                    self.propose_granted(server, write);
                    released.extend(behind);
                }
                Step::Refuse(write, exceeded, behind) => {
                    propose_refusal(server, write, exceeded);
                    released.extend(behind);
                }
            }
        }
        // The entries that were just proposed cause the next flush.
        server.pending.writes.put_back(released, server.node.now.mono_us);
    }

    fn propose_granted(&mut self, server: &mut Server, mut write: Write) {
        write.context.extend(server.node.now.mono_us + LEADER_PATIENCE_US);
        if server.propose_own(Command::Grant, ReplyHandle::Discard) {
            self.granted = server.node.raft.last().index.next();
            server.pending.long_writes.on_granted(self.granted);
            self.propose_write(server, write);
        } else {
            write.context.end_overloaded(&mut server.replies);
        }
    }

    /// Takes back the deferred writes of a batch, and notes which ones have failed at a limit.
    pub(crate) fn on_applied(&self, server: &mut Server, housekeeping: &Housekeeping, report: &mut ApplyReport) {
        server.pending.writes.on_applied(report.index);
        let exceeded = |index: Index| report.refused.iter().find(|it| it.index == index.0).map(|it| it.limit);
        server.pending.long_writes.on_applied(report.index, exceeded, server.node.now.mono_us);
        for refused in report.refused.drain(..) {
            server.node.metrics.count_refusal(refused.limit, refused.command);
        }
        for (Deferred { index, payload, cause }, proposer) in report.deferred.drain(..) {
            let is_own_term = server.node.is_leader()
                && server.node.raft.term_at(Index(index)).is_none_or(|it| it == server.node.raft.term());
            match cause {
                // Its client has got `Unknown`, and may have sent later commands.
                _ if matches!(proposer.reply, ReplyHandle::Discard) => {}
                Cause::OutOfTurn => send_again(server, payload, proposer, OUT_OF_TURN),
                _ if !is_own_term => send_again(server, payload, proposer, "the leader has changed"),
                Cause::Long => self.take_back(server, housekeeping, payload, proposer, Length::Long),
                Cause::BehindLong => self.take_back(server, housekeeping, payload, proposer, Length::Unknown),
            }
        }
    }

    /// Keeps the write of a deferred entry until this leader can propose it again.
    fn take_back(
        &self,
        server: &mut Server,
        housekeeping: &Housekeeping,
        payload: Arc<[u8]>,
        proposer: Proposer,
        length: Length,
    ) {
        let (commands, context) = write_of_entry(server, payload, proposer);
        // The entry of a refusal does not contain its write.
        let Some(commands) = commands else { return context.end(OUT_OF_TURN, &mut server.replies) };
        let write = Write { length, ..Write::new(commands, context, &self.command_costs) };
        if write.length == Length::Long && housekeeping.runs_several_timers(&write.context.reply) {
            server.replies.push(write.context.reply, Response::Failed("the step has exceeded a limit".to_owned()));
        } else {
            server.pending.deferred.push(write);
        }
    }

    /// Extends the time of the clients that wait for a long write, and ends that of the others.
    /// `tells_peers` is set once a second.
    pub(crate) fn on_tick(&mut self, server: &mut Server, tells_peers: bool, out: &mut Vec<Action>) {
        let now_us = server.node.now.mono_us;
        if self.has_long_entry(server) {
            // That entry, or one behind it, may be an earlier attempt at these requests.
            server.pending.extend(now_us + LEADER_PATIENCE_US, |it| it.maybe_applied && it.awaited.is_some());
        }
        let clients = server.pending.long_writes.extend(now_us + LEADER_PATIENCE_US);
        if !clients.is_empty() {
            server.pending.extend(now_us + LEADER_PATIENCE_US, |it| clients.contains(&it.reply.client()));
        }
        for client in clients {
            server.pending.writes.extend(client, now_us + LEADER_PATIENCE_US);
            if let (ClientId::Remote(to, client), true) = (client, tells_peers) {
                out.push(Action::SendPeer { to, message: PeerMessage::StillWorking { client } });
            }
        }
        let limits = server.node.control.allowance.limits().filter(|_| !self.holds_writes(server));
        let (late, behind) = server.pending.long_writes.expire(limits, now_us);
        late.into_iter().for_each(|context| context.end_overloaded(&mut server.replies));
        server.pending.writes.put_back(behind, now_us);
        let is_late = |write: &mut Write| now_us >= write.context.deadline_us;
        for write in server.pending.deferred.extract_if(.., is_late) {
            write.context.end_overloaded(&mut server.replies);
        }
    }
}

/// Judges the commands of a write by the present users.
#[inline]
fn review_users(server: &mut Server, commands: &mut WriteCommands) -> Result<(), NotAdmitted> {
    let mut has_changed = false;
    for command in commands.all_mut() {
        has_changed |= server.users.review(&server.node, command).map_err(Response::Rejected)?;
    }
    match (commands, &server.node.component) {
        // The limits count for the size of the transaction.
        (WriteCommands::Transaction(transaction), Some(component)) if has_changed => {
            admission::admit_all(component, server.node.control.allowance.limits(), transaction)
        }
        _ => Ok(()),
    }
}

fn waiting_bytes_max(node: &NodeState) -> usize {
    node.control.allowance.limits().unwrap_or(EntryLimits::FIXED).waiting_bytes_max()
}

/// Queues the writes of deferred entries again, ahead of the later ones of their clients.
fn requeue_deferred(server: &mut Server) {
    let mut writes = std::mem::take(&mut server.pending.deferred);
    if !writes.is_empty() {
        let clients: BTreeSet<ClientId> = writes.iter().map(|write| write.context.reply.client()).collect();
        writes.extend(clients.into_iter().flat_map(|client| server.pending.long_writes.take(client)));
        server.pending.writes.put_back(writes, server.node.now.mono_us);
    }
}

fn propose_refusal(server: &mut Server, Write { commands, mut context, .. }: Write, exceeded: Exceeded) {
    context.extend(server.node.now.mono_us + LEADER_PATIENCE_US);
    let watcher = if let WriteCommands::Transaction(transaction) = &commands { transaction.watcher } else { None };
    let refusal = Command::Refusal { id: commands.id(), watcher, owner: context.owner.clone(), exceeded };
    if let Err((_, context)) = server.propose(refusal, context) {
        context.end_overloaded(&mut server.replies);
    }
}

pub(crate) fn on_dry_run_ended(server: &mut Server, ticket: (ClientId, u64), verdict: Verdict) {
    let short = server.pending.long_writes.on_verdict(ticket, verdict, server.node.now.mono_us);
    server.pending.writes.put_back(short, server.node.now.mono_us);
}

/// Takes a write back from an entry that had no effect, with the user that the entry has left out.
fn write_of_entry(
    server: &Server,
    payload: Arc<[u8]>,
    mut proposer: Proposer,
) -> (Option<WriteCommands>, RequestContext) {
    let (mut commands, owner) = WriteCommands::of_entry(payload, server.node.as_owner());
    let word = proposer.first_word.take();
    if let Some(login @ Caller::Login(_)) = sender(word.as_slice()).and_then(|sender| sender.caller) {
        commands.iter_mut().flat_map(WriteCommands::all_mut).for_each(|command| _ = set_caller(command, Some(login)));
    }
    (commands, RequestContext::of_proposer(owner, proposer))
}

/// An entry had no effect. Retries it if it is a write of this node's listeners. All other
/// senders are told why, and retry it themselves.
pub(crate) fn send_again(server: &mut Server, payload: Arc<[u8]>, proposer: Proposer, why: &str) {
    let (commands, context) = write_of_entry(server, payload, proposer);
    match commands.filter(|_| context.reply.pipelined().is_some()) {
        Some(commands) => server.pending.pipelines.hold(PendingRequest { body: commands.into(), context }),
        None => context.end(why, &mut server.replies),
    }
}
