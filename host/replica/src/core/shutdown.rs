//! Ends a node that its operator stops, that was removed, or whose state is wrong.

use super::duties::Duties;
use super::duties::state_check::{ISOLATED, Remedy};
use super::handlers::Handlers;
use super::planned;
use super::server::Server;
use crate::action::{Action, OwnerAction, StopReason};
use crate::lifecycle::RemainingWork;
use outboard_raft::Ready;
use outboard_wire::client::Response;

/// Ends a node that is stopping or was removed, once it has finished its work.
pub(super) fn maybe_end(server: &mut Server, handlers: &mut Handlers, duties: &Duties, out: &mut Vec<Action>) {
    let work = RemainingWork {
        applied: server.node.raft.applied(),
        commit: server.node.raft.commit(),
        is_transferring: server.node.lifecycle.is_stopping() && planned::has_live_candidate(&server.node),
        election: (server.node.raft.leader().is_none() && !server.node.connected_peers.is_empty())
            .then(|| server.node.raft.term()),
        has_proposals: !server.proposals.are_answered(server.node.raft.applied()),
        has_forwarded: handlers.counts(server).forwarded > 0
            || server.parked.pipelines.len() > 0 && server.node.reaches_leader(),
        has_deliveries: server.node.lifecycle.is_stopping() && has_deliveries(server, duties),
    };
    if let Some(reason) = server.node.lifecycle.poll(server.node.now, work) {
        end(server, handlers, reason, out);
    }
}

/// Whether this node has replies to confirm, or other nodes may have and need it for their quorum.
fn has_deliveries(server: &Server, duties: &Duties) -> bool {
    let (node, (_, open)) = (&server.node, server.node.metrics.returns());
    let is_needed = open > 0 && !node.connected_peers.is_empty() && !duties.listeners.has_quorum_that_stays(node);
    is_needed || duties.deliveries.is_busy() || server.replies.has_taken()
}

/// Reduces the output of Raft to what an isolated node may do: take part in consensus, so that
/// another node can lead. Requests that wait for the state are answered with an error.
pub(super) fn without_state(server: &mut Server, handlers: &mut Handlers, ready: Ready) -> Ready {
    for entry in ready.apply {
        if let Some(proposer) = server.proposals.take_reply(entry.position(), &mut server.replies) {
            server.replies.push(proposer.reply, Response::Unknown(ISOLATED.into()));
        }
    }
    for id in ready.barriers.into_iter().flat_map(|barrier| barrier.ids).chain(ready.barriers_lost) {
        handlers.reads.give_up(id, ISOLATED, &mut server.replies);
    }
    Ready { persist: ready.persist, send: ready.send, reads: ready.reads, removed: ready.removed, ..Ready::default() }
}

/// Carries out what the check of the state has decided.
pub(super) fn remedy(server: &mut Server, handlers: &mut Handlers, remedy: Option<Remedy>, out: &mut Vec<Action>) {
    match remedy {
        None => {}
        Some(Remedy::End(reason)) => end(server, handlers, reason, out),
        Some(Remedy::HandOver(right)) => {
            // If no node can take over, this node steps down at the next tick.
            let to = server.node.raft.transfer(right).or_else(|_| server.node.raft.transfer(None));
            tracing::debug!(to = to.ok().map(|to| server.node.name_of(to)), "transferring leadership");
        }
    }
}

/// Ends the node now, and answers the requests that it has not proposed.
pub(super) fn end(server: &mut Server, handlers: &mut Handlers, reason: StopReason, out: &mut Vec<Action>) {
    let why = match reason {
        StopReason::Removed(_) => "this node was removed from the cluster",
        StopReason::Stopped | StopReason::TooLittleMemory(_) | StopReason::Fenced(_) => "the node is stopping",
        StopReason::Ordered { .. } => "the node is restarting",
        StopReason::Diverged(_) | StopReason::Damaged(_) | StopReason::LastCopyDamaged(_) => ISOLATED,
    };
    server.node.lifecycle.end();
    handlers.end(server, why);
    out.push(Action::Owner(OwnerAction::End(reason)));
}
