//! Membership changes, requested by an operator or caused by an enrolment. Raft validates and
//! performs them. This module starts them and translates the results into replies.
//!
//! A node that joins is first enrolled: a log entry adds it to the directory. The leader then adds
//! every enrolled node to the membership. An enrolment is therefore a single entry, and no step is
//! lost if the leader fails.
//!
//! Invariant: a leader adds nodes only after it has applied all entries that may change the
//! directory or the membership. A leader whose tables are behind would otherwise re-add a node
//! that has been removed, or is being removed.

use super::region_switch;
use crate::action::Action;
use crate::audit;
use crate::core::duties::succession::Succession;
use crate::core::node::{NodeState, Tracked};
use crate::core::planned::{REASON_US, RequestedTransfer, TransferGoal};
use crate::core::server::Server;
use crate::pending::{PendingRequest, RequestContext};
use outboard_raft::{Membership, MembershipChange, MembershipStep, NodeId, RaftError};
use outboard_wire::access::{AccessCommand, MemberChange, MemberInfo, MemberState, NodeRole};
use outboard_wire::audit::Outcome;
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::command::Command;

/// On the leader: adds the first enrolled node that is not a member yet.
pub(crate) fn admit_enrolled_nodes(server: &mut Server) {
    if !server.node.is_leader() || !has_applied_membership(&server.node) {
        return;
    }
    let members = server.node.raft.membership().members();
    let due = server.node.control.directory.iter().find(|(node, _)| !members.contains(node));
    let Some((node, listed)) = due else { return };
    let step = match listed.role {
        NodeRole::Voter => MembershipStep::AddVoter(node),
        NodeRole::Learner | NodeRole::Standby => MembershipStep::AddLearner(node),
    };
    match server.node.raft.propose_membership(MembershipChange { steps: vec![step] }) {
        Ok(position) => tracing::info!(node = %listed.name, %position, "adding an enrolled node to the membership"),
        // The next tick tries again.
        Err(error) => {
            tracing::debug!(node = %listed.name, %error, "an enrolled node cannot be added yet")
        }
    }
}

/// Whether this leader has applied every entry, its own and those of earlier leaders, that may
/// change the directory or the membership. Comparing memberships is not enough: a node that was
/// added and removed again would look like one that was never added.
fn has_applied_membership(node: &NodeState) -> bool {
    let applied = node.raft.applied();
    node.has_applied_earlier_terms() && applied >= node.raft.membership_since() && !node.has_unapplied(Tracked::Access)
}

/// The members and their progress, as this leader knows them.
pub(crate) fn members(state: &NodeState) -> Vec<MemberInfo> {
    let me = state.raft.id();
    let membership = state.raft.membership();
    let last = state.raft.last().index;
    let progress = state.raft.progress();
    let member = |(node, listed): (NodeId, &outboard_state::control::DirectoryEntry)| {
        let peer = progress.iter().find(|peer| peer.id == node);
        let matched = if node == me { Some(last) } else { peer.map(|peer| peer.matched) };
        MemberInfo {
            node: node.0,
            name: listed.name.clone(),
            address: listed.address.clone(),
            state: member_state(membership, node),
            leader: node == me,
            is_reachable: node == me || peer.is_some_and(|peer| peer.is_live),
            lag: last.0 - matched.map_or(0, |matched| matched.0.min(last.0)),
        }
    };
    state.control.directory.iter().map(member).collect()
}

/// Performs a membership change that an operator has requested, or only checks it if `dry_run`
/// is set.
pub(crate) fn change_members(
    server: &mut Server,
    succession: &mut Succession,
    transfer: &mut RequestedTransfer,
    change: MemberChange,
    (forced, dry_run): (bool, bool),
    context: RequestContext,
    out: &mut Vec<Action>,
) {
    let request = AdminRequest::MemberChange { change, forced, dry_run };
    let action = audit::of_admin(&request, &server.node.control);
    if let Some(reason) = unknown_member(&server.node, change) {
        return server.answer(action, Response::ChangeRefused { reason, can_be_forced: false }, context);
    }
    if let Some(node) = enrolled_nonmember(&server.node, change) {
        let command = Command::Access(AccessCommand::MemberForget { node: node.0 });
        if dry_run {
            server.replies.push(context.reply, Response::Done);
        } else if let Err((error, context)) = server.propose(command, action.as_ref(), context) {
            server.on_refused(error, RequestBody::Admin(request), context);
        }
        return;
    }
    let steps = match steps(&server.node, change, forced) {
        Ok(steps) => steps,
        Err(reason) => return server.answer(action, Response::ChangeRefused { reason, can_be_forced: false }, context),
    };
    // By the measure of Raft, a distant learner of a busy cluster never catches up. So the standbys are asked.
    let is_switch = matches!(change, MemberChange::Switch { .. });
    if let Err(error) = server.node.raft.preview_membership(&steps, forced || is_switch) {
        return on_change_refused(server, error, change, request, context);
    }
    if is_switch && let Some(obstacle) = region_switch::obstacle(&server.node, succession, out) {
        if server.node.now.mono_us + REASON_US < context.deadline_us {
            return server.parked.postpone(PendingRequest { body: RequestBody::Admin(request), context });
        }
        let reason = format!("a switch needs all standbys, but {obstacle}");
        return server.answer(action, Response::ChangeRefused { reason, can_be_forced: false }, context);
    }
    if dry_run {
        return server.replies.push(context.reply, Response::Done);
    }
    if let MemberChange::Remove { node } | MemberChange::Demote { node } = change
        && !forced
    {
        if NodeId(node) == server.node.raft.id() {
            return transfer.request(TransferGoal::MemberChange, context, &mut server.replies);
        }
        if matches!(change, MemberChange::Remove { .. }) && !succession.retire(&server.node, NodeId(node), out) {
            return server.parked.postpone(PendingRequest { body: RequestBody::Admin(request), context });
        }
    }
    // An entry with a membership has no claim. It cannot be committed without this one before it.
    // A forced change may be the way out of a log that takes no more commands.
    if !server.audit(action, Outcome::Started, &context) && !forced {
        return server.parked.postpone(PendingRequest { body: RequestBody::Admin(request), context });
    }
    let raft = &mut server.node.raft;
    let proposed = if forced || is_switch { raft.force_membership(steps) } else { raft.propose_membership(steps) };
    match proposed {
        Ok(position) => {
            tracing::info!(change = describe_change(&server.node, change), %position, "proposed a membership change");
            server.proposals.push(position, [].into(), context.into_proposer(false), &mut server.replies);
        }
        Err(error) => on_change_refused(server, error, change, request, context),
    }
}

fn describe_change(state: &NodeState, change: MemberChange) -> String {
    let name = |node| state.name_of(NodeId(node));
    match change {
        MemberChange::Promote { node } => format!("promote {}", name(node)),
        MemberChange::Demote { node } => format!("demote {}", name(node)),
        MemberChange::Remove { node } => format!("remove {}", name(node)),
        MemberChange::Replace { old, new } => format!("replace {} with {}", name(old), name(new)),
        MemberChange::Switch { to } => format!("switch to the region of {}", name(to)),
    }
}

/// Raft refused the change. Tries again later if an earlier change is in progress, and
/// otherwise answers with the reason.
fn on_change_refused(
    server: &mut Server,
    error: RaftError,
    change: MemberChange,
    request: AdminRequest,
    context: RequestContext,
) {
    let action = audit::of_admin(&request, &server.node.control);
    match error {
        // An earlier change is still in progress. The next tick tries again.
        RaftError::MembershipBusy | RaftError::Transferring => {
            server.parked.postpone(PendingRequest { body: RequestBody::Admin(request), context });
        }
        RaftError::AtRisk(reason) => {
            let reason = format!("{reason}{}", unreachable_voters(&server.node, change));
            server.answer(action, Response::ChangeRefused { reason, can_be_forced: true }, context);
        }
        RaftError::Rejected(reason) => {
            let reason = reason.to_owned();
            server.answer(action, Response::ChangeRefused { reason, can_be_forced: false }, context);
        }
        RaftError::NotLeader { .. } | RaftError::Overloaded => {
            server.on_refused(error, RequestBody::Admin(request), context);
        }
    }
}

/// Returns an error text if the change names a node that does not exist.
fn unknown_member(state: &NodeState, change: MemberChange) -> Option<String> {
    let nodes = match change {
        MemberChange::Promote { node } | MemberChange::Demote { node } | MemberChange::Remove { node } => {
            vec![node]
        }
        MemberChange::Replace { old, new } => vec![old, new],
        MemberChange::Switch { to } => vec![to],
    };
    let stranger = nodes.into_iter().map(NodeId).find(|node| state.control.directory.get(*node).is_none())?;
    Some(match state.control.directory.is_removed(stranger) {
        true => format!("{stranger} was removed"),
        false => format!("there is no node {stranger}"),
    })
}

/// Returns the node to remove if it was enrolled but never became a member.
fn enrolled_nonmember(state: &NodeState, change: MemberChange) -> Option<NodeId> {
    match change {
        MemberChange::Remove { node } => {
            let node = NodeId(node);
            let settled = has_applied_membership(state);
            (settled && !state.raft.membership().members().contains(&node)).then_some(node)
        }
        MemberChange::Promote { .. }
        | MemberChange::Demote { .. }
        | MemberChange::Replace { .. }
        | MemberChange::Switch { .. } => None,
    }
}

/// Lists the voters that do not respond, as a suffix for an error text.
fn unreachable_voters(state: &NodeState, change: MemberChange) -> String {
    let leaves = match change {
        MemberChange::Demote { node } | MemberChange::Remove { node } => Some(NodeId(node)),
        MemberChange::Replace { old, .. } => Some(NodeId(old)),
        MemberChange::Promote { .. } | MemberChange::Switch { .. } => None,
    };
    let unreachable = state.raft.progress().into_iter().filter(|peer| peer.voter && !peer.is_live);
    let staying = unreachable.filter(|peer| Some(peer.id) != leaves);
    let names: Vec<String> = staying.map(|peer| state.name_of(peer.id)).collect();
    if names.is_empty() { String::new() } else { format!(" (unreachable: {})", names.join(", ")) }
}

fn steps(state: &NodeState, change: MemberChange, forced: bool) -> Result<MembershipChange, String> {
    let step = match change {
        MemberChange::Switch { to } => return region_switch::steps(state, NodeId(to)),
        // Unless forced, the node becomes a voter only after it has caught up.
        MemberChange::Promote { node } if forced => MembershipStep::Promote(NodeId(node)),
        MemberChange::Promote { node } => MembershipStep::AddVoter(NodeId(node)),
        MemberChange::Demote { node } => MembershipStep::Demote(NodeId(node)),
        MemberChange::Remove { node } => MembershipStep::Remove(NodeId(node)),
        MemberChange::Replace { old, new } => MembershipStep::Replace { old: NodeId(old), new: NodeId(new) },
    };
    Ok(MembershipChange { steps: vec![step] })
}

fn member_state(membership: &Membership, node: NodeId) -> MemberState {
    if membership.voters.contains(&node) {
        return MemberState::Voter;
    }
    if membership.outgoing.contains(&node) {
        return MemberState::Leaving;
    }
    match membership.joining.get(&node) {
        Some(replaces) => MemberState::Joining { replaces: replaces.map(|old| old.0) },
        None if membership.learners.contains(&node) => MemberState::Learner,
        None => MemberState::Enrolled,
    }
}
