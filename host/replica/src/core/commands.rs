//! Engine commands: writes, which become log entries, and reads.
//!
//! The leader proposes a log entry for a write (`writes.rs`). The apply worker answers the client when it has
//! applied the entry. For a linearizable read, the leader confirms with a quorum that it still
//! leads. The read then runs once the tables have applied the log up to the read index.

use super::Core;
use super::callers::name_client;
use crate::action::Action;
use crate::jobs::Query;
use crate::pending::entry_times::ReadPoint;
use crate::pending::write::WriteCommands;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::ReplyHandle;
use outboard_raft::{Barrier, Index, ReadId};
use outboard_sandbox::Component;
use outboard_state::admission::{self, NotAdmitted};
use outboard_state::command_costs::title;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, RequestId, Response, TransactionRequest};
use outboard_wire::context::words;
use outboard_wire::entry_limits::Oversize;

impl Core {
    /// On the leader: checks a command, and then proposes a write or starts a read.
    pub(super) fn process_command(&mut self, mut command: CommandRequest, context: RequestContext) {
        let Some(component) = &self.component else {
            return self.queue_until_leader(PendingRequest { body: RequestBody::Command(command), context });
        };
        match admission::admit(component, self.control.allowance.limits(), &command.arguments, command.id) {
            Err(refusal) => self.refuse(refusal, || title(&command.arguments), context),
            Ok(true) if command.id == Some(RequestId::READ_ONLY) => {
                self.replies.push(context.reply, Response::SessionExpired)
            }
            Ok(true) => {
                // A dry run needs the caller too.
                name_client(std::slice::from_mut(&mut command.arguments), &context.owner, self.logs_callers(&[]));
                self.start_write(WriteCommands::One(command), context)
            }
            Ok(false) => self.start_read(command, context),
        }
    }

    /// On the leader: checks a transaction, and proposes it as one write.
    pub(super) fn process_transaction(&mut self, mut transaction: TransactionRequest, context: RequestContext) {
        // The callers count for the size of the transaction.
        name_client(&mut transaction.commands, &context.owner, self.logs_callers(&[]));
        let Some(component) = &self.component else {
            return self.queue_until_leader(PendingRequest { body: RequestBody::Transaction(transaction), context });
        };
        if let Err(refusal) = admission::admit_all(component, self.control.allowance.limits(), &transaction) {
            return self.refuse(refusal, || "EXEC".to_owned(), context);
        }
        self.start_write(WriteCommands::Transaction(transaction), context);
    }

    /// Answers a request that does not reach the log, and counts it if a limit is the reason.
    pub(super) fn refuse(&mut self, refusal: NotAdmitted, command: impl FnOnce() -> String, context: RequestContext) {
        if let Some(limit) = refusal.oversize.and_then(Oversize::limit) {
            self.measurements.metrics.count_refusal(limit, command());
        }
        if context.maybe_applied {
            return context.end("the leader was lost, and the command no longer fits the limits", &mut self.replies);
        }
        self.replies.push(context.reply, refusal.response);
    }

    /// On the leader: adds a linearizable read to the next group.
    fn start_read(&mut self, command: CommandRequest, context: RequestContext) {
        // Take the time now. If leadership is lost meanwhile, a new leader may already have served
        // a read at a later time.
        let time_ms = Some(self.log_time_ms());
        self.pending.reads.collect(self.query(command, context, time_ms));
    }

    /// Starts the next group of linearizable reads if it is time. `on_barrier` continues them once
    /// a quorum has confirmed that this node still leads.
    pub(super) fn start_reads(&mut self, out: &mut Vec<Action>) {
        if !self.is_leader() {
            let lost = self.pending.reads.take_collected();
            return self.reroute_reads(lost, out);
        }
        if let Some(queries) = self.pending.reads.next_group() {
            let id = self.pending.reads.next_id();
            self.pending.reads.wait(id, queries);
            self.pending.reads.rounds.on_started(id, self.now.mono_us);
            match self.raft.read(id) {
                Ok(()) => self.raft.hurry_reads(),
                Err(_) => self.on_reads_lost(id, out),
            }
        }
    }

    /// Lets the query worker run these reads.
    pub(super) fn run_queries(&self, queries: Vec<Query>, out: &mut Vec<Action>) {
        self.pending.reads.running.begin(queries.len());
        out.push(Action::Query(queries));
    }

    /// Whether this follower runs the command on its own tables: the client permits it, and the
    /// command only reads.
    pub(super) fn can_read_here(&self, command: &CommandRequest) -> bool {
        let is_permitted = match command.consistency {
            Consistency::Linearizable => false,
            Consistency::Stale => true,
            // Without the log's time, this node cannot tell whether a key has expired. The leader
            // can.
            Consistency::Follower => self.clock.is_synchronized(),
        };
        let reads = |component: &Component| {
            let spec = component.find(words(&command.arguments));
            // A request with an id may have been applied by an earlier engine, in which the command
            // wrote. Only the leader can tell.
            let may_be_answered = matches!(
                admission::admit(component, self.control.allowance.limits(), &command.arguments, command.id),
                Ok(true)
            );
            spec.is_some_and(|spec| !spec.writes) && !may_be_answered
        };
        let is_able = !self.is_leader() && !self.health.own().is_withdrawn;
        is_permitted && is_able && self.component.as_deref().is_some_and(reads)
    }

    /// Runs a read on this follower's tables.
    ///
    /// A stale read runs at once. It uses the log's time if this node knows it, and otherwise the
    /// time of the last applied entry. For a linearizable read, Raft asks the leader for the read
    /// index. The read runs once this node has applied the log up to it, so it sees every write
    /// that was acknowledged before it began (Ongaro's dissertation, section 6.4).
    pub(super) fn read_here(&mut self, command: CommandRequest, context: RequestContext, out: &mut Vec<Action>) {
        if let Some(component) = &self.component
            && let Err(refusal) =
                admission::admit(component, self.control.allowance.limits(), &command.arguments, command.id)
        {
            return self.refuse(refusal, || title(&command.arguments), context);
        }
        if command.consistency == Consistency::Stale {
            let time_ms = self.clock.is_synchronized().then(|| self.log_time_ms());
            return self.run_queries(vec![self.query(command, context, time_ms)], out);
        }
        let id = self.pending.reads.next_id();
        match self.raft.read_local(id) {
            // The read gets its time when the leader has answered. An earlier time could precede
            // that of a read that has already finished on another node.
            Ok(()) => self.pending.reads.wait(id, vec![self.query(command, context, None)]),
            Err(error) => {
                self.on_refused(error, PendingRequest { body: RequestBody::Command(command), context });
            }
        }
    }

    /// Answers when this node has applied every write that was acknowledged before.
    pub(super) fn await_read_index(&mut self, timeout_ms: u32, reply: ReplyHandle) {
        if self.health.own().is_withdrawn {
            return self.replies.push(reply, Response::NotDone(self.health.withdrawal()));
        }
        let deadline_us = self.now.mono_us + u64::from(timeout_ms) * 1_000;
        let received_us = self.now.mono_us;
        let query =
            Query { arguments: Vec::new(), time_ms: None, reply, received_us, deadline_us, is_incidental: false };
        let id = self.pending.reads.next_id();
        match self.raft.read_local(id) {
            Ok(()) => self.pending.reads.wait(id, vec![query]),
            Err(error) => self.replies.push(query.reply, Response::NotDone(error.to_string())),
        }
    }

    /// Raft has confirmed these reads. They may run once the tables have applied the log up to the
    /// barrier's index.
    pub(super) fn on_barrier(&mut self, barrier: Barrier, out: &mut Vec<Action>) {
        barrier.ids.iter().for_each(|id| self.pending.reads.rounds.on_confirmed(*id, self.now.mono_us));
        let mut queries: Vec<Query> = barrier.ids.into_iter().flat_map(|id| self.pending.reads.take(id)).collect();
        if !queries.is_empty() {
            let now_ms = self.log_time_ms();
            let time_ms = queries.iter().filter_map(|query| query.time_ms).max().unwrap_or(now_ms);
            let confirmed = ReadPoint { index: barrier.index.max(self.raft.applied()), time_ms };
            let point = self.pending.reads.entry_times.place(self.raft.term(), confirmed);
            queries
                .iter_mut()
                .for_each(|query| query.time_ms = Some(query.time_ms.unwrap_or(now_ms).min(point.time_ms)));
            self.read_at(point.index, queries, out);
        }
    }

    /// Runs reads as soon as the tables have applied the log up to `index`.
    pub(super) fn read_at(&mut self, index: Index, queries: Vec<Query>, out: &mut Vec<Action>) {
        if index <= self.raft.applied() {
            self.run_queries(queries, out);
        } else {
            self.pending.reads.release_at(index, queries);
        }
    }

    /// Leadership was lost before these reads were confirmed.
    pub(super) fn on_reads_lost(&mut self, id: ReadId, out: &mut Vec<Action>) {
        self.pending.reads.rounds.on_lost();
        let lost = self.pending.reads.take(id);
        self.reroute_reads(lost, out);
    }

    /// Sends reads to the new leader.
    fn reroute_reads(&mut self, queries: Vec<Query>, out: &mut Vec<Action>) {
        for Query { arguments, reply, received_us, deadline_us, is_incidental, .. } in queries {
            if arguments.is_empty() {
                // It concerns the tables of this node, and the task tries again.
                self.replies.push(reply, Response::NotDone("the leader has changed".into()));
                continue;
            }
            let command = CommandRequest { arguments, consistency: Consistency::Linearizable, id: None };
            // The owner does not matter: a read uses no session, and already has its caller.
            let owner = self.as_owner();
            let context =
                RequestContext { is_incidental, ..RequestContext::new(owner, reply, received_us, deadline_us) };
            self.route(PendingRequest { body: RequestBody::Command(command), context }, out);
        }
    }

    /// The job with which the query worker runs a read command.
    pub(super) fn query(&self, mut command: CommandRequest, context: RequestContext, time_ms: Option<u64>) -> Query {
        let RequestContext { owner, reply, received_us, deadline_us, is_incidental, .. } = context;
        name_client(std::slice::from_mut(&mut command.arguments), &owner, self.reads_need_callers());
        Query { arguments: command.arguments, time_ms, reply, received_us, deadline_us, is_incidental }
    }
}
