//! Calls the duties when they are due, and carries out what they return.

use super::duties::Duties;
use super::duties::deliveries::ENTRIES_PER_MESSAGE;
use super::duties::housekeeping::{Housekeeping, Task};
use super::duties::snapshots::STALE;
use super::handlers::Handlers;
use super::handlers::reads::Reads;
use super::node::{Leader, NodeState};
use super::server::Server;
use super::shutdown;
use crate::action::{Action, OwnerAction};
use crate::jobs::AppendJob;
use crate::offer::{Offer, OfferAnswer};
use crate::pending::write::blobs;
use crate::reply::{OwnRequest, ReplyHandle};
use outboard_raft::{Membership, Position, RoleKind, SnapshotMeta};
use outboard_wire::Blob;
use outboard_wire::command::Command;
use outboard_wire::peer::PeerMessage;

/// The work of every flush, which comes before that for requests.
pub(super) fn on_flush(server: &mut Server, duties: &mut Duties, out: &mut Vec<Action>) {
    if server.node.control.allowance.setting.is_none() {
        server.propose_all(duties.limits.fit(&server.node));
    }
    if duties.engines.first(&server.node).is_some_and(|first| server.propose_own(first, ReplyHandle::Discard)) {
        duties.engines.on_first_proposed(server.node.raft.term());
    }
    let is_idle = server.proposals.are_answered(server.node.raft.applied());
    if let Some(step) = duties.engine_change.next_step(&server.node, &duties.disks, is_idle, out)
        && server.propose_own(step, duties.engine_change.number_step())
    {
        duties.engine_change.on_step_proposed(server.node.now);
    }
    server.propose_all(duties.subscribers.on_flush(&server.node, &duties.listeners));
}

/// The work of every tick (50 ms). `is_pulse` is set once a second.
pub(super) fn on_tick(
    server: &mut Server,
    reads: &mut Reads,
    duties: &mut Duties,
    is_pulse: bool,
    out: &mut Vec<Action>,
) {
    let catch_up = duties.snapshots.catching_up.report(server.node.now.mono_us);
    let measures = duties.health.on_tick(&server.node, &duties.disks, &duties.listeners, catch_up, out);
    server.node.raft.avoid_as_successors(measures.unfit);
    server.node.raft.pause_replication(measures.paused);
    server.propose_all(measures.full_disks);
    if measures.successor.is_some() {
        server.node.raft.transfer(measures.successor).expect("a leader can transfer to a voter");
    }
    duties.observations.on_tick(&server.node);
    duties.succession.on_tick(&server.node, out);
    duties.standbys.on_tick(&server.node);
    if duties.housekeeping.update_parts(&server.node) {
        let tasks = duties.housekeeping.on_tick(server.node.now, server.node.log_time_ms());
        run_housekeeping(server, reads, tasks, &mut duties.housekeeping, out);
    }
    duties.snapshots.on_tick(&server.node, duties.observations.peers_applied());
    server.propose_all(duties.subscribers.on_tick(&server.node, &duties.listeners));
    let returns = duties.due_returns.on_tick(&server.node);
    server.propose_all(returns);
    let higher_level = server.node.raise_format_level();
    server.propose_all(higher_level);
    let slice = duties.state_check.content.next_slice(&server.node, duties.disks.tables_bytes);
    server.propose_all(slice.as_ref().map(|at| Command::CheckContent { table: at.table.0, key: Blob(&at.key) }));
    server.propose_all(duties.limits.fit(&server.node));
    duties.limits.on_tick(&server.node, is_pulse, out);
}

/// Tells the leader which replies this node is still delivering.
pub(super) fn claim_replies(node: &NodeState, duties: &mut Duties, out: &mut Vec<Action>) {
    let entries = duties.deliveries.claims();
    if let Leader::Peer(to) = node.locate_leader() {
        let messages = entries.chunks(ENTRIES_PER_MESSAGE).map(|some| PeerMessage::Claims(some.to_vec()));
        out.extend(messages.map(|message| Action::SendPeer { to, message }));
    } else {
        duties.due_returns.on_claims(&entries);
    }
}

/// The work of every second.
pub(super) fn on_pulse(server: &mut Server, handlers: &mut Handlers, duties: &mut Duties, out: &mut Vec<Action>) {
    duties.repeat_program(&server.node, out);
    server.node.connected_peers.iter().for_each(|peer| duties.lineage.send_report(&server.node, *peer, out));
    duties.standbys.send_news(&server.node, out);
    duties.state_check.send_state_hashes(&server.node, out);
    shutdown::remedy(server, handlers, duties.state_check.check_state(&server.node, out), out);
    let node = &mut server.node;
    compact_log(node, duties, out);
    duties.archives.on_pulse(node, &duties.log);
    out.extend(node.peers().into_iter().map(|to| node.send_clock(to)));
    node.clock.check_own_wall(node.now);
    if !node.awaits_time_step() {
        node.clock.check_lead(node.now);
    }
    duties.disks.report_disk_space(node, out);
    duties.engines.check(node, out);
}

pub(super) fn run_housekeeping(
    server: &mut Server,
    reads: &mut Reads,
    tasks: Vec<Task>,
    duty: &mut Housekeeping,
    out: &mut Vec<Action>,
) {
    for task in tasks {
        match task {
            Task::Ask(query) => reads.run(&server.node, vec![*query], &mut server.replies, out),
            Task::Step { id, command } => {
                let reply = ReplyHandle::Core(OwnRequest::Housekeeping(id));
                if !server.node.is_paused() && server.propose_own(Command::Engine(blobs(&command)), reply) {
                    let time_ms = server.node.log_time_ms();
                    duty.on_proposed(&server.node, id, command, time_ms);
                }
            }
        }
    }
}

/// Drops the entries that neither this node nor another one needs.
pub(super) fn compact_log(node: &mut NodeState, duties: &mut Duties, out: &mut Vec<Action>) {
    let is_witness_awaited = duties.state_check.keeps_log_for_witness(&duties.disks);
    if let Some(upto) = duties.log.compact(node, &duties.disks, is_witness_awaited, duties.rescue.holds_log(node)) {
        node.raft.compact(upto);
        out.push(Action::Log(AppendJob::Compact(upto)));
    }
}

pub(super) fn answer_offer(
    server: &mut Server,
    handlers: &mut Handlers,
    duties: &mut Duties,
    offer: Offer,
    out: &mut Vec<Action>,
) {
    let Offer { from, term, .. } = offer;
    let must_wait = duties.state_check.is_isolated() || !duties.lineage.may_follow(&server.node, from);
    let may_replace = || duties.rescue.releases_tables(&server.node, &duties.disks, out);
    let answer = duties.snapshots.on_offer(&server.node, offer, must_wait, may_replace);
    if answer == OfferAnswer::NotNeeded {
        // Raft answers a snapshot without news with the end of its committed log.
        let empty = SnapshotMeta { position: Position::ZERO, membership: Membership::default() };
        server.node.raft.on_snapshot_received(from, term, empty);
    } else if answer == OfferAnswer::SetTablesAside {
        shutdown::remedy(server, handlers, duties.state_check.give_up_tables(&server.node, STALE.into()), out);
    }
    out.push(Action::Owner(OwnerAction::AnswerOffer(answer)));
}

/// Lets this node lead or not, by what it knows about the histories of its peers, or ends it.
pub(super) fn check_lineage(server: &mut Server, handlers: &mut Handlers, duties: &mut Duties, out: &mut Vec<Action>) {
    let ending = duties.standbys.order.take().or_else(|| duties.lineage.judge(&server.node));
    check_fit_to_lead(&mut server.node, duties);
    if duties.lineage.is_superseded() {
        server.node.lifecycle.retire(server.node.now);
    }
    if let Some(reason) = ending {
        shutdown::end(server, handlers, reason, out);
    }
}

/// Steps down if this node cannot supply the log or the state that followers need.
///
/// Damaged entries that are committed are dropped once the tables contain them. Later entries
/// may be needed by followers, and this node cannot send them. A node with a wrong state also
/// steps down, after it has tried to transfer leadership, and so does one that may be an old copy.
pub(super) fn check_fit_to_lead(node: &mut NodeState, duties: &Duties) {
    let is_damaged = duties.log.damage().is_some_and(|damage| damage.upto > node.raft.commit());
    if is_damaged && node.is_leader() {
        tracing::warn!("stepping down: the damaged part of the log contains uncommitted entries");
    }
    let is_wrong = duties.state_check.is_isolated() && !node.raft.is_transferring();
    let abstains = duties.lineage.abstains(node);
    node.raft.on_log_unreadable(is_damaged || is_wrong || abstains);

    // The only voter does not have to wait for a leader.
    if node.is_only_voter() && node.raft.role() == RoleKind::Follower && node.raft.leader().is_none() {
        node.raft.campaign();
    }
}
