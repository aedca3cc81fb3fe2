//! The leader's writes, from their admission to the log.
//!
//! A write passes the queue for expensive ones (`pending/write_queue.rs`), and is then proposed with
//! a small part of the fuel. If that is too little, its entry and those behind it are deferred and
//! come back (`state/src/control/allowance.rs`). `pending/long_writes.rs` decides when the long one
//! gets a grant.
//!
//! Invariant: no write of a client is proposed while a granted one is unapplied. So a write either
//! gets its reply, or an error that truthfully says that it was not executed.

use super::Core;
use super::callers::name_client;
use crate::action::Action;
use crate::event::ApplyReport;
use crate::pending::long_writes::{Step, Surroundings};
use crate::pending::write::{Length, Write, WriteCommands};
use crate::pending::{PendingRequest, RequestContext};
use crate::proposer::Proposer;
use crate::reply::{ClientId, ReplyHandle};
use outboard_raft::{Entry, Index, Payload, Position, Term};
use outboard_state::admission::admit_all;
use outboard_state::dry_run::Verdict;
use outboard_state::state_machine::{Cause, Deferred};
use outboard_wire::client::Response;
use outboard_wire::command::{Command, Exceeded, TimestampedCommand};
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::peer::PeerMessage;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How long a long write, and those of its client behind it, may still wait at the leader when it
/// is last found worth waiting for, in microseconds.
const LEADER_PATIENCE_US: u64 = 3_000_000;
/// How long a node waits after the leader has said that it still works, in microseconds. The leader
/// says so every second, so its own patience ends first.
pub(super) const FORWARDER_PATIENCE_US: u64 = 5_000_000;

const OUT_OF_TURN: &str = "an earlier command of this connection was not executed";

/// What this node knows about grants and deferrals in its log.
pub(super) struct Gate {
    /// The last entry that has a grant.
    granted: Index,
    /// The term of the last committed entry that the core has seen.
    seen_term: Term,
    /// The last `Resume` that this node has proposed.
    resume: Position,
}

impl Gate {
    pub(super) fn new(granted: Index) -> Gate {
        Gate { granted, seen_term: Term(0), resume: Position::ZERO }
    }

    pub(super) fn on_committed(&mut self, entry: &Entry) {
        self.seen_term = entry.term;
        if matches!(&entry.payload, Payload::Command(payload) if TimestampedCommand::is_grant(payload)) {
            self.granted = self.granted.max(entry.index.next());
        }
    }
}

impl Core {
    /// Whether the log has a granted entry that this node has not applied.
    pub(super) fn has_long_entry(&self) -> bool {
        self.gate.granted > self.raft.applied()
    }

    /// Whether a new write could end up behind a long or a deferred one. A new leader knows that
    /// only when it has seen the entries of earlier terms.
    fn holds_writes(&self) -> bool {
        let allowance = &self.control.allowance;
        let is_new = self.gate.seen_term != self.raft.term();
        allowance.setting.is_some() && (allowance.is_deferring || self.has_long_entry() || is_new)
    }

    /// Proposes a write, or queues it.
    pub(super) fn start_write(&mut self, commands: WriteCommands, mut context: RequestContext) {
        let is_held = self.holds_writes() || !self.pending.deferred.is_empty();
        if (is_held || !self.pending.long_writes.is_idle()) && !matches!(context.reply, ReplyHandle::Peer(_)) {
            // This may be another attempt at a long write, whose reply the session cannot keep.
            self.await_reply(commands.id(), &mut context);
        }
        let write = Write::new(commands, context, &self.command_costs);
        if is_held {
            self.pending.writes.push(write, self.now.mono_us);
        } else if let Some(write) = self.pending.writes.enter(write, self.now.mono_us) {
            self.dispatch(write);
        }
    }

    /// Proposes the queued writes whose turn has come, and rejects those beyond the limit of the
    /// queue. A node that no longer leads routes them again, to the new leader.
    pub(super) fn release_writes(&mut self, out: &mut Vec<Action>) {
        if !self.is_leader() {
            // A grant that is not committed may be overwritten.
            self.gate.granted = self.gate.granted.min(self.raft.commit().next());
            for request in self.pending.drain_writes() {
                self.route(request, out);
            }
            return;
        }
        self.propose_resume();
        if !self.holds_writes() {
            self.requeue_deferred();
            self.dispatch_queued();
            self.take_long_steps(out);
        }
        let bytes_max = self.waiting_bytes_max();
        while let Some(excess) = self.pending.writes.pop_excess(bytes_max) {
            excess.end_overloaded(&mut self.replies);
        }
    }

    fn waiting_bytes_max(&self) -> usize {
        self.control.allowance.limits().unwrap_or(EntryLimits::FIXED).waiting_bytes_max()
    }

    fn dispatch_queued(&mut self) {
        while let Some(write) = self.pending.writes.next(&self.command_costs) {
            self.dispatch(write);
        }
    }

    /// Proposes a write unless it may be long.
    fn dispatch(&mut self, write: Write) {
        if self.pending.pipelines.is_held_up(&write.context.reply) {
            return self.pending.pipelines.hold(write.into_request());
        }
        let (last, now_us) = (self.raft.last().index, self.now.mono_us);
        let (client, bytes_before) = (write.context.reply.client(), self.pending.long_writes.bytes());
        match self.pending.long_writes.examine(write, &self.command_costs, last, now_us) {
            Some(write) => self.propose_write(write),
            None if bytes_before > self.waiting_bytes_max() => {
                self.pending.long_writes.take(client).for_each(|write| write.context.end_overloaded(&mut self.replies));
            }
            None => {}
        }
    }

    fn propose_write(&mut self, write: Write) {
        let fuel = write.fuel();
        let Write { mut commands, context, .. } = write;
        let with_callers = self.logs_callers(commands.all_mut());
        // A change of the engine may have begun while the write was queued.
        if with_callers
            && name_client(commands.all_mut(), &context.owner, true)
            && let (WriteCommands::Transaction(transaction), Some(component)) = (&commands, &self.component)
            && let Err(refusal) = admit_all(component, self.control.allowance.limits(), transaction)
        {
            return self.refuse(refusal, || "EXEC".to_owned(), context);
        }
        match self.propose(commands.to_entry(&context.owner, with_callers), context) {
            Ok(position) => {
                self.pending.writes.on_proposed(position.index, fuel);
                self.pending.waiters.on_proposed(position.index.0, &commands, self.now.mono_us, &mut self.replies);
            }
            Err((error, context)) => self.on_refused(error, PendingRequest { body: commands.into(), context }),
        }
    }

    /// Ends a deferral. The entry also uses up a grant whose write Raft has refused.
    fn propose_resume(&mut self) {
        let is_needed = self.control.allowance.is_deferring || self.gate.granted > self.raft.last().index;
        let resume = self.gate.resume;
        let is_proposed = resume.term == self.raft.term() && resume.index > self.raft.applied();
        if is_needed && !is_proposed && self.knows_log_time() && self.propose_own(Command::Resume, ReplyHandle::Discard)
        {
            self.gate.resume = self.raft.last();
        }
    }

    /// Queues the writes of deferred entries again, ahead of the later ones of their clients.
    fn requeue_deferred(&mut self) {
        let mut writes = std::mem::take(&mut self.pending.deferred);
        if !writes.is_empty() {
            let clients: BTreeSet<ClientId> = writes.iter().map(|write| write.context.reply.client()).collect();
            writes.extend(clients.into_iter().flat_map(|client| self.pending.long_writes.take(client)));
            self.pending.writes.put_back(writes, self.now.mono_us);
        }
    }

    fn take_long_steps(&mut self, out: &mut Vec<Action>) {
        let limits = self.control.allowance.limits();
        let can_propose = self.knows_log_time() && !self.raft.is_transferring();
        let Some(limits) = limits.filter(|_| self.pending.long_writes.has_news() && can_propose) else { return };
        let (applied, time_ms) = (self.raft.applied(), self.log_time_ms());
        let around = Surroundings { costs: &self.command_costs, limits, applied, time_ms };
        let mut released = Vec::new();
        for step in self.pending.long_writes.next_steps(&around) {
            match step {
                Step::Run(job) => out.push(Action::DryRun(job)),
                Step::Grant(write, behind) => {
                    self.propose_granted(write);
                    released.extend(behind);
                }
                Step::Refuse(write, exceeded, behind) => {
                    self.propose_refusal(write, exceeded);
                    released.extend(behind);
                }
            }
        }
        // The entries that were just proposed cause the next flush.
        self.pending.writes.put_back(released, self.now.mono_us);
    }

    fn propose_granted(&mut self, mut write: Write) {
        write.context.extend(self.now.mono_us + LEADER_PATIENCE_US);
        if self.propose_own(Command::Grant, ReplyHandle::Discard) {
            self.gate.granted = self.raft.last().index.next();
            self.pending.long_writes.on_granted(self.gate.granted);
            self.propose_write(write);
        } else {
            write.context.end_overloaded(&mut self.replies);
        }
    }

    fn propose_refusal(&mut self, Write { commands, mut context, .. }: Write, exceeded: Exceeded) {
        context.extend(self.now.mono_us + LEADER_PATIENCE_US);
        let watcher = if let WriteCommands::Transaction(transaction) = &commands { transaction.watcher } else { None };
        let refusal = Command::Refusal { id: commands.id(), watcher, owner: context.owner.clone(), exceeded };
        if let Err((_, context)) = self.propose(refusal, context) {
            context.end_overloaded(&mut self.replies);
        }
    }

    pub(super) fn on_dry_run_ended(&mut self, ticket: (ClientId, u64), verdict: Verdict) {
        let short = self.pending.long_writes.on_verdict(ticket, verdict, self.now.mono_us);
        self.pending.writes.put_back(short, self.now.mono_us);
    }

    /// Takes back the deferred writes of a batch, and notes which ones have failed at a limit.
    pub(super) fn on_writes_applied(&mut self, report: &mut ApplyReport) {
        self.pending.writes.on_applied(report.index);
        let exceeded = |index: Index| report.refused.iter().find(|it| it.index == index.0).map(|it| it.limit);
        self.pending.long_writes.on_applied(report.index, exceeded, self.now.mono_us);
        for refused in report.refused.drain(..) {
            self.measurements.metrics.count_refusal(refused.limit, refused.command);
        }
        for (Deferred { index, payload, cause }, proposer) in report.deferred.drain(..) {
            let is_own_term =
                self.is_leader() && self.raft.term_at(Index(index)).is_none_or(|it| it == self.raft.term());
            match cause {
                // Its client has got `Unknown`, and may have sent later commands.
                _ if matches!(proposer.reply, ReplyHandle::Discard) => {}
                Cause::OutOfTurn => self.send_again(payload, proposer, OUT_OF_TURN),
                _ if !is_own_term => self.send_again(payload, proposer, "the leader has changed"),
                Cause::Long => self.take_back(payload, proposer, Length::Long),
                Cause::BehindLong => self.take_back(payload, proposer, Length::Unknown),
            }
        }
    }

    /// Keeps the write of a deferred entry until this leader can propose it again.
    fn take_back(&mut self, payload: Arc<[u8]>, proposer: Proposer, length: Length) {
        let (commands, owner) = WriteCommands::of_entry(payload, self.as_owner());
        let context = RequestContext::of_proposer(owner, proposer);
        // The entry of a refusal does not contain its write.
        let Some(commands) = commands else { return context.end(OUT_OF_TURN, &mut self.replies) };
        let write = Write { length, ..Write::new(commands, context, &self.command_costs) };
        if self.housekeeping.is_too_long(&write) {
            self.replies.push(write.context.reply, Response::Failed("the step has exceeded a limit".to_owned()));
        } else {
            self.pending.deferred.push(write);
        }
    }

    /// An entry had no effect. Retries it if it is a write of this node's listeners. All other
    /// senders are told why, and retry it themselves.
    pub(super) fn send_again(&mut self, payload: Arc<[u8]>, proposer: Proposer, why: &str) {
        let (commands, owner) = WriteCommands::of_entry(payload, self.as_owner());
        let context = RequestContext::of_proposer(owner, proposer);
        match commands.filter(|_| context.reply.pipelined().is_some()) {
            Some(commands) => self.pending.pipelines.hold(PendingRequest { body: commands.into(), context }),
            None => context.end(why, &mut self.replies),
        }
    }

    /// Extends the time of the clients that wait for a long write, and ends that of the others.
    /// `tells_peers` is set once a second.
    pub(super) fn tend_long_writes(&mut self, tells_peers: bool, out: &mut Vec<Action>) {
        let now_us = self.now.mono_us;
        if self.has_long_entry() {
            // That entry, or one behind it, may be an earlier attempt at these requests.
            self.pending.extend(now_us + LEADER_PATIENCE_US, |it| it.maybe_applied && it.awaited.is_some());
        }
        let clients = self.pending.long_writes.extend(now_us + LEADER_PATIENCE_US);
        if !clients.is_empty() {
            self.pending.extend(now_us + LEADER_PATIENCE_US, |it| clients.contains(&it.reply.client()));
        }
        for client in clients {
            self.pending.writes.extend(client, now_us + LEADER_PATIENCE_US);
            if let (ClientId::Remote(to, client), true) = (client, tells_peers) {
                out.push(Action::SendPeer { to, message: PeerMessage::StillWorking { client } });
            }
        }
        let limits = self.control.allowance.limits().filter(|_| !self.holds_writes());
        let (late, behind) = self.pending.long_writes.expire(limits, now_us);
        late.into_iter().for_each(|context| context.end_overloaded(&mut self.replies));
        self.pending.writes.put_back(behind, now_us);
        let is_late = |write: &mut Write| now_us >= write.context.deadline_us;
        for write in self.pending.deferred.extract_if(.., is_late) {
            write.context.end_overloaded(&mut self.replies);
        }
    }
}
