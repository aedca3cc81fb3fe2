//! Commands that only read.
//!
//! For a linearizable read, the leader confirms with a quorum or with its read lease that it still
//! leads. The read then runs once the tables have applied the log up to the read index.

use super::callers::{name_client, reads_need_callers};
use crate::action::Action;
use crate::core::node::NodeState;
use crate::core::server::Server;
use crate::jobs::Query;
use crate::pending::entry_times::ReadPoint;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::ReplyHandle;
use outboard_raft::{Barrier, Envelope, Index, Message, ReadId, Ready};
use outboard_sandbox::Component;
use outboard_state::admission;
use outboard_state::command_costs::title;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use outboard_wire::context::words;

/// On the leader: adds a linearizable read to the next group.
pub(crate) fn start_read(server: &mut Server, command: CommandRequest, context: RequestContext) {
    // Take the time now. If leadership is lost meanwhile, a new leader may already have served
    // a read at a later time.
    let time_ms = Some(server.node.log_time_ms());
    server.pending.reads.collect(query(&server.node, command, context, time_ms));
}

/// Starts the next group of linearizable reads if it is time. `on_barrier` continues them once
/// a quorum has confirmed that this node still leads.
#[must_use]
pub(crate) fn start_reads(server: &mut Server) -> Vec<PendingRequest> {
    if !server.node.is_leader() {
        let lost = server.pending.reads.take_collected();
        return reroute_reads(server, lost);
    }
    if let Some(queries) = server.pending.reads.next_group() {
        let id = server.pending.reads.next_id();
        server.pending.reads.wait(id, queries);
        server.pending.reads.rounds.on_started(id, server.node.now.mono_us);
        match server.node.raft.read(id) {
            Ok(()) => server.node.raft.hurry_reads(),
            Err(_) => return on_reads_lost(server, id),
        }
    }
    Vec::new()
}

/// Returns the next output of Raft, after the read lease has confirmed the reads that it can.
pub(crate) fn next_ready(server: &mut Server, out: &mut Vec<Action>) -> Ready {
    let NodeState { raft, read_lease, now, metrics, .. } = &mut server.node;
    let has_confirmed = read_lease.advance(raft, now.mono_us, out);
    let ready = raft.ready();
    if has_confirmed {
        let reads = &mut server.pending.reads;
        // These reads say nothing about the round trip.
        reads.rounds.stop_timing();
        let own: usize = ready.barriers.iter().flat_map(|barrier| &barrier.ids).map(|id| reads.count(*id)).sum();
        let is_answer = |envelope: &&Envelope| matches!(envelope.message, Message::ReadIndexReply { .. });
        metrics.count_lease_reads((own + ready.send.iter().filter(is_answer).count()) as u64);
    }
    ready
}

/// Whether this follower runs the command on its own tables: the client permits it, and the
/// command only reads.
pub(crate) fn can_read_here(node: &NodeState, command: &CommandRequest) -> bool {
    let is_permitted = match command.consistency {
        Consistency::Linearizable => false,
        Consistency::Stale => true,
        // Without the log's time, this node cannot tell whether a key has expired. The leader
        // can.
        Consistency::Follower => node.clock.is_synchronized(),
    };
    let reads = |component: &Component| {
        let spec = component.find(words(&command.arguments));
        // A request with an id may have been applied by an earlier engine, in which the command
        // wrote. Only the leader can tell.
        let may_be_answered = matches!(
            admission::admit(component, node.control.allowance.limits(), &command.arguments, command.id),
            Ok(true)
        );
        spec.is_some_and(|spec| !spec.writes) && !may_be_answered
    };
    is_permitted && !node.is_leader() && node.component.as_deref().is_some_and(reads)
}

/// Runs a read on this follower's tables.
///
/// A stale read runs at once. It uses the log's time if this node knows it, and otherwise the
/// time of the last applied entry. For a linearizable read, Raft asks the leader for the read
/// index. The read runs once this node has applied the log up to it, so it sees every write
/// that was acknowledged before it began (Ongaro's dissertation, section 6.4).
pub(crate) fn read_here(server: &mut Server, command: CommandRequest, context: RequestContext, out: &mut Vec<Action>) {
    if let Some(component) = &server.node.component
        && let Err(refusal) =
            admission::admit(component, server.node.control.allowance.limits(), &command.arguments, command.id)
    {
        return server.refuse(refusal, || title(&command.arguments), context);
    }
    if command.consistency == Consistency::Stale {
        let time_ms = server.node.clock.is_synchronized().then(|| server.node.log_time_ms());
        let query = query(&server.node, command, context, time_ms);
        return server.run_queries(vec![query], out);
    }
    let id = server.pending.reads.next_id();
    match server.node.raft.read_local(id) {
        // The read gets its time when the leader has answered. An earlier time could precede
        // that of a read that has already finished on another node.
        Ok(()) => server.pending.reads.wait(id, vec![query(&server.node, command, context, None)]),
        Err(error) => {
            server.on_refused(error, PendingRequest { body: RequestBody::Command(command), context });
        }
    }
}

/// Answers when this node has applied every write that was acknowledged before.
pub(crate) fn await_read_index(server: &mut Server, timeout_ms: u32, reply: ReplyHandle) {
    let deadline_us = server.node.now.mono_us + u64::from(timeout_ms) * 1_000;
    let received_us = server.node.now.mono_us;
    let query = Query { arguments: Vec::new(), time_ms: None, reply, received_us, deadline_us, is_incidental: false };
    let id = server.pending.reads.next_id();
    match server.node.raft.read_local(id) {
        Ok(()) => server.pending.reads.wait(id, vec![query]),
        Err(error) => server.replies.push(query.reply, Response::NotDone(error.to_string())),
    }
}

/// Raft has confirmed these reads. They may run once the tables have applied the log up to the
/// barrier's index.
pub(crate) fn on_barrier(server: &mut Server, barrier: Barrier, out: &mut Vec<Action>) {
    barrier.ids.iter().for_each(|id| server.pending.reads.rounds.on_confirmed(*id, server.node.now.mono_us));
    let mut queries: Vec<Query> = barrier.ids.into_iter().flat_map(|id| server.pending.reads.take(id)).collect();
    if !queries.is_empty() {
        let now_ms = server.node.log_time_ms();
        let time_ms = queries.iter().filter_map(|query| query.time_ms).max().unwrap_or(now_ms);
        let confirmed = ReadPoint { index: barrier.index.max(server.node.raft.applied()), time_ms };
        let point = server.pending.reads.entry_times.place(server.node.raft.term(), confirmed);
        queries.iter_mut().for_each(|query| query.time_ms = Some(query.time_ms.unwrap_or(now_ms).min(point.time_ms)));
        read_at(server, point.index, queries, out);
    }
}

/// Runs reads as soon as the tables have applied the log up to `index`.
pub(crate) fn read_at(server: &mut Server, index: Index, queries: Vec<Query>, out: &mut Vec<Action>) {
    if index <= server.node.raft.applied() {
        server.run_queries(queries, out);
    } else {
        server.pending.reads.release_at(index, queries);
    }
}

/// Leadership was lost before these reads were confirmed. Returns them, to be routed again.
#[must_use]
pub(crate) fn on_reads_lost(server: &mut Server, id: ReadId) -> Vec<PendingRequest> {
    server.pending.reads.rounds.stop_timing();
    let lost = server.pending.reads.take(id);
    reroute_reads(server, lost)
}

/// Turns reads into requests for the new leader.
fn reroute_reads(server: &mut Server, queries: Vec<Query>) -> Vec<PendingRequest> {
    let mut again = Vec::new();
    for Query { arguments, reply, received_us, deadline_us, is_incidental, .. } in queries {
        if arguments.is_empty() {
            // It concerns the tables of this node, and the task tries again.
            server.replies.push(reply, Response::NotDone("the leader has changed".into()));
            continue;
        }
        let command = CommandRequest { arguments, consistency: Consistency::Linearizable, id: None };
        // The owner does not matter: a read uses no session, and already has its caller.
        let owner = server.node.as_owner();
        let context = RequestContext { is_incidental, ..RequestContext::new(owner, reply, received_us, deadline_us) };
        again.push(PendingRequest { body: RequestBody::Command(command), context });
    }
    again
}

/// The job with which the query worker runs a read command.
pub(crate) fn query(
    node: &NodeState,
    mut command: CommandRequest,
    context: RequestContext,
    time_ms: Option<u64>,
) -> Query {
    let RequestContext { owner, reply, received_us, deadline_us, is_incidental, .. } = context;
    name_client(std::slice::from_mut(&mut command.arguments), &owner, reads_need_callers(node));
    Query { arguments: command.arguments, time_ms, reply, received_us, deadline_us, is_incidental }
}
