//! Commands that only read.
//!
//! For a linearizable read, the leader confirms with a quorum or with its read lease that it still
//! leads. The read then runs once the tables have applied the log up to the read index.

use super::admission::refuse;
use super::callers::{name_client, reads_need_callers};
use super::commit_index::UnconfirmedIndexes;
use super::positions::UncheckedPositions;
use crate::action::Action;
use crate::core::node::NodeState;
use crate::core::users::UserCheck;
use crate::jobs::{ChangesRequest, Query, RunningReads, join_groups};
use crate::pending::entry_times::ReadPoint;
use crate::pending::reads::ReadQueue;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::{GatewayReply, Replies, ReplyHandle};
use outboard_raft::{Barrier, Envelope, Index, Message, RaftError, ReadId, Ready};
use outboard_sandbox::Component;
use outboard_state::admission::{Access, admit};
use outboard_state::command_costs::title;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use outboard_wire::invocation::OwnedInvocation;

/// The requests that wait for a read index or for the tables.
#[derive(Default)]
pub(crate) struct Reads {
    queue: ReadQueue,
    positions: UncheckedPositions,
    indexes: UnconfirmedIndexes,
    users: UserCheck,
}

impl Reads {
    pub(crate) fn len(&self) -> usize {
        self.queue.len() + self.positions.len() + self.indexes.len()
    }

    /// The reads that the query worker is running.
    pub(crate) fn running(&self) -> RunningReads {
        self.queue.running.clone()
    }

    /// On the leader: adds a linearizable read to the next group.
    pub(super) fn collect(&mut self, node: &mut NodeState, request: CommandRequest, context: RequestContext) {
        // Take the time now. If leadership is lost meanwhile, a new leader may already have served
        // a read at a later time.
        let time_ms = Some(node.log_time_ms());
        self.queue.collect(query(node, request, context, time_ms));
    }

    /// Like [`Self::collect`], for a read that has just arrived from a listener, with its caller.
    #[inline]
    pub(crate) fn collect_from_listener(
        &mut self,
        node: &mut NodeState,
        request: CommandRequest,
        reply: GatewayReply,
        deadline_us: u64,
    ) {
        self.queue.collect(Query {
            command: OwnedInvocation::decode(request.arguments),
            time_ms: Some(node.log_time_ms()),
            reply: ReplyHandle::Gateway(reply),
            received_us: node.now.mono_us,
            deadline_us,
            is_incidental: false,
        });
    }

    /// Starts the next group of linearizable reads if it is time. `on_barrier` continues them once
    /// a quorum has confirmed that this node still leads. Returns those that need another leader.
    #[must_use]
    pub(crate) fn start_group(&mut self, node: &mut NodeState, replies: &mut Replies) -> Vec<PendingRequest> {
        if !node.is_leader() {
            return reroute(node, self.queue.take_collected(), replies);
        }
        if let Some(queries) = self.queue.next_group() {
            let id = self.queue.next_id();
            self.queue.wait(id, queries);
            self.queue.rounds.on_started(id, node.now.mono_us);
            match node.raft.read(id) {
                Ok(()) => node.raft.hurry_reads(),
                Err(_) => return self.on_lost(node, id, replies),
            }
        }
        Vec::new()
    }

    /// Returns the next output of Raft, after the read lease has confirmed the reads that it can.
    pub(crate) fn next_ready(&mut self, node: &mut NodeState, out: &mut Vec<Action>) -> Ready {
        let has_confirmed = node.read_lease.advance(&mut node.raft, node.now.mono_us, out);
        let ready = node.raft.ready();
        if has_confirmed {
            // These reads say nothing about the round trip.
            self.queue.rounds.stop_timing();
            let own: usize = ready.barriers.iter().flat_map(|it| &it.ids).map(|id| self.queue.count(*id)).sum();
            let is_answer = |envelope: &&Envelope| matches!(envelope.message, Message::ReadIndexReply { .. });
            node.metrics.count_lease_reads((own + ready.send.iter().filter(is_answer).count()) as u64);
        }
        ready
    }

    /// Runs a read on this follower's tables. Returns the request if Raft refuses it.
    ///
    /// A stale read runs at once. It uses the log's time if this node knows it, and otherwise the
    /// time of the last applied entry. For a linearizable read, Raft asks the leader for the read
    /// index. The read runs once this node has applied the log up to it, so it sees every write
    /// that was acknowledged before it began (Ongaro's dissertation, section 6.4).
    #[must_use]
    pub(crate) fn read_here(
        &mut self,
        node: &mut NodeState,
        request: CommandRequest,
        context: RequestContext,
        replies: &mut Replies,
        out: &mut Vec<Action>,
    ) -> Option<(RaftError, PendingRequest)> {
        if let Some(component) = &node.component
            && let Err(refusal) = admit(component, &*node.control, request.command().words, request.id)
        {
            refuse(node, refusal, || title(request.command()), context, replies);
        } else if request.consistency == Consistency::Stale {
            let time_ms = node.clock.is_synchronized().then(|| node.log_time_ms());
            self.run(node, vec![query(node, request, context, time_ms)], replies, out);
        } else {
            let id = self.queue.next_id();
            if let Err(error) = node.raft.read_local(id) {
                return Some((error, PendingRequest { body: RequestBody::Command(request), context }));
            }
            // The read gets its time when the leader has answered. An earlier time could precede
            // that of a read that has already finished on another node.
            self.queue.wait(id, vec![query(node, request, context, None)]);
        }
        None
    }

    /// Answers when this node has applied every write that was acknowledged before.
    pub(crate) fn await_read_index(
        &mut self,
        node: &mut NodeState,
        timeout_ms: u32,
        reply: ReplyHandle,
        replies: &mut Replies,
    ) {
        let (command, received_us, id) = (OwnedInvocation::default(), node.now.mono_us, self.queue.next_id());
        let deadline_us = received_us + u64::from(timeout_ms) * 1_000;
        let query = Query { command, time_ms: None, reply, received_us, deadline_us, is_incidental: false };
        match node.raft.read_local(id) {
            Ok(()) => self.queue.wait(id, vec![query]),
            Err(error) => replies.push(query.reply, Response::NotDone(error.to_string())),
        }
    }

    /// On the leader: answers with the present commit index, once a quorum has confirmed that it still leads.
    pub(super) fn tell_commit_index(&mut self, node: &mut NodeState, context: RequestContext, replies: &mut Replies) {
        self.indexes.add(&mut node.raft, self.queue.next_id(), context, replies);
    }

    /// Accepts a request for changes, with its deadline in microseconds.
    pub(super) fn request_changes(
        &mut self,
        node: &mut NodeState,
        request: (ChangesRequest, u64),
        replies: &mut Replies,
        out: &mut Vec<Action>,
    ) {
        self.positions.check(&mut node.raft, self.queue.next_id(), request, replies, out);
    }

    /// Raft has confirmed these reads. They may run once the tables have applied the log up to the
    /// barrier's index.
    pub(crate) fn on_barrier(
        &mut self,
        node: &mut NodeState,
        barrier: Barrier,
        replies: &mut Replies,
        out: &mut Vec<Action>,
    ) {
        self.positions.on_log_end_known(&barrier, out);
        for &id in &barrier.ids {
            self.queue.rounds.on_confirmed(id, node.now.mono_us);
            self.indexes.on_confirmed(id, replies);
        }
        let mut queries = Vec::new();
        barrier.ids.into_iter().for_each(|id| join_groups(&mut queries, self.queue.take(id)));
        if !queries.is_empty() {
            let now_ms = node.log_time_ms();
            let time_ms = queries.iter().filter_map(|query| query.time_ms).max().unwrap_or(now_ms);
            let confirmed = ReadPoint { index: barrier.index.max(node.raft.applied()), time_ms };
            let point = node.entry_times.place(node.raft.term(), confirmed);
            queries.iter_mut().for_each(|it| it.time_ms = Some(it.time_ms.unwrap_or(now_ms).min(point.time_ms)));
            self.run_at(node, point.index, queries, replies, out);
        }
    }

    /// Runs reads as soon as the tables have applied the log up to `index`.
    pub(crate) fn run_at(
        &mut self,
        node: &NodeState,
        index: Index,
        queries: Vec<Query>,
        replies: &mut Replies,
        out: &mut Vec<Action>,
    ) {
        if index <= node.raft.applied() {
            self.run(node, queries, replies, out);
        } else {
            self.queue.release_at(index, queries);
        }
    }

    /// Runs the reads that have waited for the entries up to `index`.
    pub(crate) fn on_applied(&mut self, node: &NodeState, index: Index, replies: &mut Replies, out: &mut Vec<Action>) {
        let due = self.queue.due(index);
        self.run(node, due, replies, out);
    }

    /// Lets the query worker run these reads, except for those that their users may no longer make.
    pub(crate) fn run(
        &mut self,
        node: &NodeState,
        mut queries: Vec<Query>,
        replies: &mut Replies,
        out: &mut Vec<Action>,
    ) {
        let mut errors = Vec::new();
        let is_denied =
            |it: &mut Query| self.users.review(node, &mut it.command).map_err(|why| errors.push(why)).is_err();
        let denied: Vec<Query> = queries.extract_if(.., is_denied).collect();
        for (query, error) in denied.into_iter().zip(errors) {
            replies.push(query.reply, Response::Rejected(error.to_string()));
        }
        if !queries.is_empty() {
            self.queue.running.begin(queries.len());
            out.push(Action::Query(queries));
        }
    }

    /// Leadership was lost before these reads were confirmed. Returns them, to be routed again.
    #[must_use]
    pub(crate) fn on_lost(&mut self, node: &NodeState, id: ReadId, replies: &mut Replies) -> Vec<PendingRequest> {
        self.positions.on_lost(id, replies);
        self.indexes.on_lost(id, replies);
        self.queue.rounds.stop_timing();
        reroute(node, self.queue.take(id), replies)
    }

    /// Answers the reads with this id, which this node cannot run.
    pub(crate) fn give_up(&mut self, id: ReadId, why: &str, replies: &mut Replies) {
        self.queue.take(id).into_iter().for_each(|query| replies.push(query.reply, Response::NotDone(why.into())));
    }

    /// The log's time was stepped back to this time. The waiting reads will see writes from after
    /// that.
    pub(crate) fn on_time_step(&mut self, time_ms: u64) {
        self.queue.limit_times(time_ms);
    }

    pub(super) fn expire(&mut self, now_us: u64, replies: &mut Replies) {
        self.queue.expire(now_us, replies);
        let why = "no majority confirmed the index before the timeout";
        self.positions.end_due(now_us, why, replies);
        self.indexes.end_due(now_us, why, replies);
    }

    pub(super) fn end(&mut self, why: &str, replies: &mut Replies) {
        self.positions.end_due(u64::MAX, why, replies);
        self.indexes.end_due(u64::MAX, why, replies);
        self.queue.drain().for_each(|query| replies.push(query.reply, Response::NotDone(why.into())));
    }
}

/// Whether this follower runs the command on its own tables: the client permits it, and the
/// command only reads.
pub(crate) fn can_read_here(node: &NodeState, request: &CommandRequest) -> bool {
    let is_permitted = match request.consistency {
        Consistency::Linearizable => false,
        Consistency::Stale => true,
        // Without the log's time, this node cannot tell whether a key has expired. The leader
        // can.
        Consistency::Follower => node.clock.is_synchronized(),
    };
    let reads = |component: &Component| {
        let words = request.command().words;
        // A request with an id may have been applied by an earlier engine, in which the command
        // wrote. Only the leader can tell.
        let access = admit(component, &*node.control, words, request.id);
        component.find(words).is_some_and(|spec| !spec.writes) && !matches!(access, Ok(Access::Write))
    };
    is_permitted && !node.is_leader() && node.component.as_deref().is_some_and(reads)
}

/// Turns reads into requests for the new leader.
fn reroute(node: &NodeState, queries: Vec<Query>, replies: &mut Replies) -> Vec<PendingRequest> {
    let mut again = Vec::new();
    for Query { command, reply, received_us, deadline_us, is_incidental, .. } in queries {
        if command.words.is_empty() {
            // It concerns the tables of this node, and the task tries again.
            replies.push(reply, Response::NotDone("the leader has changed".into()));
            continue;
        }
        let body = RequestBody::Command(CommandRequest::new(command, Consistency::Linearizable));
        // The owner does not matter: a read uses no session, and already has its caller.
        let context = RequestContext::new(node.as_owner(), reply, received_us, deadline_us);
        again.push(PendingRequest { body, context: RequestContext { is_incidental, ..context } });
    }
    again
}

/// The job with which the query worker runs a read command.
pub(super) fn query(node: &NodeState, request: CommandRequest, context: RequestContext, time_ms: Option<u64>) -> Query {
    let RequestContext { owner, reply, received_us, deadline_us, is_incidental, .. } = context;
    let mut command = OwnedInvocation::decode(request.arguments);
    name_client(std::slice::from_mut(&mut command), &owner, reads_need_callers(node));
    Query { command, time_ms, reply, received_us, deadline_us, is_incidental }
}
