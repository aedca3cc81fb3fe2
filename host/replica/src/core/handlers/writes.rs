//! The leader's writes, from their admission to the log.
//!
//! A write waits for its turn (`pending/write_queue.rs`), and is then proposed with a small part of the
//! fuel. If that is too little, its entry and those behind it are deferred and come back
//! (`state/src/control/allowance.rs`). `pending/long_writes.rs` decides when the long one gets a grant.
//! Those behind writes that need far more than their estimates come back too (`state/src/control/overruns.rs`).
//!
//! Invariant: no write of a client is proposed while a granted one is unapplied. So a write either
//! gets its reply, or an error that truthfully says that it was not executed.

use super::admission::{admit_transaction, refuse};
use super::callers::{NextEngines, name_client};
use crate::action::Action;
use crate::core::duties::housekeeping::Housekeeping;
use crate::core::node::{NodeState, Tracked};
use crate::core::server::Server;
use crate::core::users::UserCheck;
use crate::event::ApplyReport;
use crate::pending::long_writes::{LongWrites, Step, Surroundings};
use crate::pending::paused_writes::PausedWrites;
use crate::pending::waiters::Waiters;
use crate::pending::write::{Length, Write, WriteCommands};
use crate::pending::write_queue::WriteQueue;
use crate::pending::{PendingRequest, RequestContext};
use crate::proposer::Proposer;
use crate::reply::{ClientId, Replies, ReplyHandle};
use outboard_raft::{Entry, Index, Payload, Term};
use outboard_state::admission::NotAdmitted;
use outboard_state::command_costs::CommandCosts;
use outboard_state::dry_run::Verdict;
use outboard_state::state_machine::{Cause, Deferred, StateMachine};
use outboard_wire::audit::Outcome;
use outboard_wire::client::Response;
use outboard_wire::command::{Command, Exceeded, TimestampedCommand};
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::level::Feature;
use outboard_wire::peer::PeerMessage;
use outboard_wire::sender::Caller;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How long a long write, and those of its client behind it, may still wait at the leader when it
/// is last found worth waiting for, in microseconds.
pub(super) const LEADER_PATIENCE_US: u64 = 3_000_000;
/// How long a node waits after the leader has said that it still works, in microseconds. The leader
/// says so every second, so its own patience ends first.
pub(crate) const FORWARDER_PATIENCE_US: u64 = 5_000_000;

const OUT_OF_TURN: &str = "an earlier command of this connection was not executed";

/// The writes that the leader has not proposed yet, and what it knows about grants in its log.
#[derive(Default)]
pub(crate) struct Writes {
    /// Writes that wait until earlier ones are applied.
    queue: WriteQueue,
    long: LongWrites,
    /// Writes whose entries were deferred, in the order of the log.
    deferred: Vec<Write>,
    paused: PausedWrites,
    users: UserCheck,
    /// The last entry that has a grant.
    granted: Index,
    /// The last committed entry that changes Redis users or the pause.
    admission_changed: Index,
    /// The term of the last committed entry that the core has seen.
    seen_term: Term,
    /// Estimated costs of commands, which the state machine keeps up to date.
    command_costs: Arc<CommandCosts>,
    next_engines: NextEngines,
}

impl Writes {
    pub(crate) fn new(machine: &StateMachine) -> Writes {
        let (granted, command_costs) = (Index(machine.applied_state().allowance.granted), machine.command_costs());
        Writes { granted, command_costs, ..Writes::default() }
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.len() + self.long.len() + self.deferred.len() + self.paused.len()
    }

    /// Total size of the arguments of the queued writes, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.queue.bytes() + self.long.bytes() + self.paused.bytes()
    }

    pub(crate) fn on_committed(&mut self, entry: &Entry) {
        self.seen_term = entry.term;
        let Payload::Command(payload) = &entry.payload else { return };
        if TimestampedCommand::is_grant(payload) {
            self.granted = self.granted.max(entry.index.next());
        } else if TimestampedCommand::changes_admission(payload) {
            self.admission_changed = entry.index;
        }
    }

    /// Whether the log has a granted entry that this node has not applied.
    fn has_long_entry(&self, node: &NodeState) -> bool {
        self.granted > node.raft.applied()
    }

    /// Whether a new write could end up behind a long or a deferred one, be judged by outdated users,
    /// miss a pause, or lack the claim that its format level asks for. A new leader knows that only when it has seen
    /// the entries of earlier terms.
    fn holds_writes(&self, node: &NodeState) -> bool {
        let allowance = &node.control.allowance;
        let is_new = self.seen_term != node.raft.term();
        allowance.setting.is_some() && (allowance.is_deferring || self.has_long_entry(node) || is_new)
            || node.control.has(Feature::WholeLimits) && is_new
            || node.has_unapplied(Tracked::FormatLevel)
            || self.admission_changed > node.raft.applied()
    }

    /// Makes a native client the caller of a write, if an engine needs that. A dry run has the
    /// caller too, and it counts for the size of a transaction.
    pub(super) fn name_caller(&mut self, node: &NodeState, commands: &mut WriteCommands, context: &RequestContext) {
        name_client(commands.all_mut(), &context.owner, self.next_engines.logs_callers(node, &[]));
    }

    /// Proposes an admitted write, or queues it.
    pub(super) fn start(
        &mut self,
        server: &mut Server,
        waiters: &mut Waiters,
        commands: WriteCommands,
        mut context: RequestContext,
    ) {
        let is_held = self.holds_writes(&server.node) || !self.deferred.is_empty();
        if (is_held || !self.long.is_idle()) && !matches!(context.reply, ReplyHandle::Peer(_)) {
            // This may be another attempt at a long write, whose reply the session cannot keep.
            server.parked.await_reply(commands.id(), &mut context);
        }
        let write = Write::new(commands, context, &self.command_costs);
        if is_held || !self.queue.lets_pass(&write) {
            self.queue.push(write);
        } else {
            self.dispatch(server, waiters, write);
        }
    }

    /// Proposes the queued writes whose turn has come, and rejects those beyond the limit of the
    /// queue. A node that no longer leads returns them, for the new leader.
    #[must_use]
    pub(crate) fn release(
        &mut self,
        server: &mut Server,
        waiters: &mut Waiters,
        out: &mut Vec<Action>,
    ) -> Vec<PendingRequest> {
        self.queue.is_unchecked = server.node.component.as_ref().is_some_and(|engine| engine.manifest().caches);
        if !server.node.is_leader() {
            // A grant that is not committed may be overwritten.
            self.granted = self.granted.min(server.node.raft.commit().next());
            return self.drain().collect();
        }
        self.propose_resume(server);
        if !self.holds_writes(&server.node) {
            let is_paused = server.node.is_paused();
            if !is_paused && self.paused.len() > 0 {
                self.queue.put_back(self.paused.take());
            }
            self.requeue_deferred();
            while let Some(write) = self.queue.next(&self.command_costs) {
                self.dispatch(server, waiters, write);
            }
            if !is_paused {
                self.take_long_steps(server, waiters, out);
            }
        }
        for excess in self.queue.take_excess(waiting_bytes_max(&server.node)) {
            excess.end_overloaded(&mut server.replies);
        }
        Vec::new()
    }

    /// Removes the writes that wait at a node that no longer leads, each client's in order.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = PendingRequest> + use<> {
        let deferred = std::mem::take(&mut self.deferred).into_iter().map(Write::into_request);
        let paused = self.paused.take().into_iter().map(Write::into_request);
        deferred.chain(self.long.drain()).chain(paused).chain(self.queue.drain())
    }

    /// Queues the writes of deferred entries again, ahead of the later ones of their clients.
    fn requeue_deferred(&mut self) {
        let mut writes = std::mem::take(&mut self.deferred);
        if !writes.is_empty() {
            let clients: BTreeSet<ClientId> = writes.iter().map(|write| write.context.reply.client()).collect();
            writes.extend(clients.into_iter().flat_map(|client| self.long.take(client)));
            writes.extend(self.paused.take());
            self.queue.put_back(writes);
        }
    }

    /// Judges the commands of a write by the present users.
    #[inline]
    fn review_users(&mut self, node: &NodeState, commands: &mut WriteCommands) -> Result<(), NotAdmitted> {
        let mut has_changed = false;
        for command in commands.all_mut() {
            has_changed |= self.users.review(node, command).map_err(|why| Response::Rejected(why.to_string()))?;
        }
        if has_changed { admit_transaction(node, commands) } else { Ok(()) }
    }

    /// Proposes a write unless it may be long.
    fn dispatch(&mut self, server: &mut Server, waiters: &mut Waiters, mut write: Write) {
        if server.parked.pipelines.is_held_up(&write.context.reply) {
            return server.parked.pipelines.hold(write.into_request());
        }
        if server.node.is_paused() && changes_data(&server.node, &write.commands)
            || self.paused.len() > 0 && self.paused.has(write.context.reply.client())
        {
            return self.paused.hold(write, waiting_bytes_max(&server.node), &mut server.replies);
        }
        if let Err(refusal) = self.review_users(&server.node, &mut write.commands) {
            server.audit(write.commands.audited(), Outcome::Denied, &write.context);
            return refuse(&server.node, refusal, || "EXEC".to_owned(), write.context, &mut server.replies);
        }
        if self.long.is_idle() && write.length != Length::Long {
            return self.propose_write(server, waiters, write);
        }
        let (last, now_us) = (server.node.raft.last().index, server.node.now.mono_us);
        let (client, bytes_before) = (write.context.reply.client(), self.long.bytes());
        match self.long.examine(write, &self.command_costs, last, now_us) {
            Some(write) => self.propose_write(server, waiters, write),
            None if bytes_before > waiting_bytes_max(&server.node) => {
                let refused = self.long.take(client);
                refused.for_each(|write| write.context.end_overloaded(&mut server.replies));
            }
            None => {}
        }
    }

    fn propose_write(&mut self, server: &mut Server, waiters: &mut Waiters, write: Write) {
        let cost = write.cost();
        let Write { mut commands, mut context, .. } = write;
        let with_callers = self.next_engines.logs_callers(&server.node, commands.all_mut());
        // A change of the engine may have begun while the write was queued.
        if with_callers
            && name_client(commands.all_mut(), &context.owner, true)
            && let Err(refusal) = admit_transaction(&server.node, &commands)
        {
            return refuse(&server.node, refusal, || "EXEC".to_owned(), context, &mut server.replies);
        }
        if let Some(first) = commands.all().first().filter(|_| !with_callers) {
            context.preamble = first.preamble.clone();
        }
        match server.propose_write(commands.to_entry(&context.owner, with_callers), cost.expected, context) {
            Ok(position) => {
                self.queue.on_proposed(position.index, cost);
                let now_us = server.node.now.mono_us;
                waiters.on_proposed(position.index.0, &commands, now_us, &mut server.replies);
            }
            Err((error, context)) => server.on_refused(error, commands.into(), context),
        }
    }

    /// Ends a deferral. The entry also uses up a grant whose write Raft has refused.
    fn propose_resume(&mut self, server: &mut Server) {
        let is_needed = server.node.control.allowance.is_deferring || self.granted > server.node.raft.last().index;
        if is_needed && !server.node.has_unapplied(Tracked::Resume) && server.node.knows_log_time() {
            server.propose_own(Command::Resume, ReplyHandle::Discard);
        }
    }

    fn take_long_steps(&mut self, server: &mut Server, waiters: &mut Waiters, out: &mut Vec<Action>) {
        let limits = server.node.control.allowance.limits();
        let can_propose = server.node.knows_log_time() && !server.node.raft.is_transferring();
        let Some(limits) = limits.filter(|_| self.long.has_news() && can_propose) else { return };
        let (applied, time_ms) = (server.node.raft.applied(), server.node.log_time_ms());
        let around = Surroundings { costs: &self.command_costs, limits, applied, time_ms };
        let mut released = Vec::new();
        for step in self.long.next_steps(&around) {
            match step {
                Step::Run(job) => out.push(Action::DryRun(job)),
                Step::Grant(write, behind) => {
                    self.propose_granted(server, waiters, write);
                    released.extend(behind);
                }
                Step::Refuse(write, exceeded, behind) => {
                    propose_refusal(server, write, exceeded);
                    released.extend(behind);
                }
            }
        }
        // The entries that were just proposed cause the next flush.
        self.queue.put_back(released);
    }

    fn propose_granted(&mut self, server: &mut Server, waiters: &mut Waiters, mut write: Write) {
        write.context.extend(server.node.now.mono_us + LEADER_PATIENCE_US);
        if server.propose_own(Command::Grant, ReplyHandle::Discard) {
            self.granted = server.node.raft.last().index.next();
            self.long.on_granted(self.granted);
            self.propose_write(server, waiters, write);
        } else {
            write.context.end_overloaded(&mut server.replies);
        }
    }

    /// Takes back the deferred writes of a batch, and notes which ones have failed at a limit.
    pub(crate) fn on_applied(&mut self, server: &mut Server, housekeeping: &Housekeeping, report: &mut ApplyReport) {
        self.queue.on_applied(report.index);
        let exceeded = |index: Index| report.refused.iter().find(|it| it.index == index.0).map(|it| it.limit);
        self.long.on_applied(report.index, exceeded, server.node.now.mono_us);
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
        &mut self,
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
            self.deferred.push(write);
        }
    }

    pub(crate) fn on_dry_run_ended(&mut self, ticket: (ClientId, u64), verdict: Verdict, now_us: u64) {
        self.queue.put_back(self.long.on_verdict(ticket, verdict, now_us));
    }

    pub(crate) fn on_limits_changed(&mut self) {
        self.long.on_limits_changed();
    }

    /// Extends the time of the clients that wait for a long write or get their turns, and ends that of
    /// the others. `tells_peers` is set once a second. The returned predicate selects the requests in
    /// other queues whose time has to be extended too.
    #[must_use]
    pub(super) fn on_tick(
        &mut self,
        node: &NodeState,
        tells_peers: bool,
        replies: &mut Replies,
        out: &mut Vec<Action>,
    ) -> Option<impl Fn(&RequestContext) -> bool + use<>> {
        let now_us = node.now.mono_us;
        let mut clients = self.long.extend(now_us + LEADER_PATIENCE_US);
        clients.extend(self.paused.on_tick(now_us, now_us + LEADER_PATIENCE_US, replies));
        if tells_peers {
            clients.extend(self.queue.take_advancing());
        }
        for &client in &clients {
            self.queue.extend(client, now_us + LEADER_PATIENCE_US);
            if let (ClientId::Remote(to, client), true) = (client, tells_peers) {
                out.push(Action::SendPeer { to, message: PeerMessage::StillWorking { client } });
            }
        }
        let limits = node.control.allowance.limits().filter(|_| !self.holds_writes(node));
        let (mut late, behind) = self.long.expire(limits, now_us);
        self.queue.put_back(behind);
        late.extend(self.deferred.extract_if(.., |write| now_us >= write.context.deadline_us).map(|it| it.context));
        late.into_iter().chain(self.queue.take_late(now_us)).for_each(|context| context.end_overloaded(replies));
        // A long entry, or one behind it, may be an earlier attempt at a request.
        let has_long_entry = self.has_long_entry(node);
        (has_long_entry || !clients.is_empty()).then_some(move |it: &RequestContext| {
            has_long_entry && it.maybe_applied && it.awaited.is_some() || clients.contains(&it.reply.client())
        })
    }
}

/// Whether a write is more than a transaction of reads.
fn changes_data(node: &NodeState, commands: &WriteCommands) -> bool {
    let only_reads = |words| node.component.as_ref().and_then(|engine| engine.find(words)).is_some_and(|it| !it.writes);
    !commands.all().iter().all(|command| only_reads(&command.words))
}

fn waiting_bytes_max(node: &NodeState) -> usize {
    node.control.allowance.limits().unwrap_or(EntryLimits::FIXED).waiting_bytes_max()
}

fn propose_refusal(server: &mut Server, Write { commands, mut context, .. }: Write, exceeded: Exceeded) {
    context.extend(server.node.now.mono_us + LEADER_PATIENCE_US);
    let watcher = if let WriteCommands::Transaction { watcher, .. } = commands { watcher } else { None };
    let refusal = Command::Refusal { id: commands.id(), watcher, owner: context.owner.clone(), exceeded };
    if let Err((_, context)) = server.propose(refusal, commands.audited().as_ref(), context) {
        context.end_overloaded(&mut server.replies);
    }
}

/// Takes a write back from an entry that had no effect, with the user that the entry has left out.
fn write_of_entry(server: &Server, payload: Arc<[u8]>, proposer: Proposer) -> (Option<WriteCommands>, RequestContext) {
    let (mut commands, owner) = WriteCommands::of_entry(payload, server.node.as_owner());
    if let login @ Some(Caller::Login(_)) = proposer.preamble.caller() {
        for command in commands.iter_mut().flat_map(WriteCommands::all_mut) {
            command.set_caller(login);
        }
    }
    (commands, RequestContext::of_proposer(owner, proposer))
}

/// An entry had no effect. Retries it if it is a write of this node's listeners. All other
/// senders are told why, and retry it themselves.
pub(crate) fn send_again(server: &mut Server, payload: Arc<[u8]>, proposer: Proposer, why: &str) {
    let (commands, context) = write_of_entry(server, payload, proposer);
    match commands.filter(|_| context.reply.pipelined().is_some()) {
        Some(commands) => server.parked.pipelines.hold(PendingRequest { body: commands.into(), context }),
        None => context.end(why, &mut server.replies),
    }
}
