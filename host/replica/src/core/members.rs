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

use super::Core;
use crate::pending::{PendingRequest, RequestContext};
use outboard_raft::{Membership, MembershipChange, MembershipStep, NodeId, RaftError};
use outboard_wire::access::{AccessCommand, MemberChange, MemberInfo, MemberState, NodeRole};
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::command::Command;

impl Core {
    /// On the leader: adds the first enrolled node that is not a member yet.
    pub(super) fn admit_enrolled_nodes(&mut self) {
        if !self.is_leader() || !self.has_applied_membership() {
            return;
        }
        let members = self.raft.membership().members();
        let due = self.control.directory.iter().find(|(node, _)| !members.contains(node));
        let Some((node, listed)) = due else { return };
        let step = match listed.role {
            NodeRole::Voter => MembershipStep::AddVoter(node),
            NodeRole::Learner => MembershipStep::AddLearner(node),
        };
        match self.raft.propose_membership(MembershipChange { steps: vec![step] }) {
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
    fn has_applied_membership(&self) -> bool {
        let applied = self.raft.applied();
        // An entry that this node proposed in an earlier term may have been overwritten.
        let own = Some(self.access_proposed).filter(|own| own.term == self.raft.term());
        self.has_applied_earlier_terms()
            && applied >= self.raft.membership_since()
            && own.is_none_or(|own| applied >= own.index)
    }

    /// The members and their progress, as this leader knows them.
    pub(super) fn members(&self) -> Vec<MemberInfo> {
        let me = self.raft.id();
        let membership = self.raft.membership();
        let last = self.raft.last().index;
        let progress = self.raft.progress();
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
        self.control.directory.iter().map(member).collect()
    }

    /// Performs a membership change that an operator has requested, or only checks it if `dry_run`
    /// is set.
    pub(super) fn change_members(
        &mut self,
        change: MemberChange,
        (forced, dry_run): (bool, bool),
        context: RequestContext,
    ) {
        let request = AdminRequest::MemberChange { change, forced, dry_run };
        if let Some(reason) = self.unknown_member(change) {
            return self.replies.push(context.reply, Response::ChangeRefused { reason, can_be_forced: false });
        }
        if let Some(node) = self.enrolled_nonmember(change) {
            let command = Command::Access(AccessCommand::MemberForget { node: node.0 });
            return if dry_run {
                self.replies.push(context.reply, Response::Done)
            } else {
                self.propose_admin(command, request, context)
            };
        }
        let steps = MembershipChange { steps: vec![step(change, forced)] };
        if dry_run {
            return match self.raft.preview_membership(&steps, forced) {
                Ok(_) => self.replies.push(context.reply, Response::Done),
                Err(error) => self.on_change_refused(error, change, request, context),
            };
        }
        let proposed = if forced { self.raft.force_membership(steps) } else { self.raft.propose_membership(steps) };
        match proposed {
            Ok(position) => {
                tracing::info!(change = self.describe_change(change), %position, "proposed a membership change");
                self.pending.proposals.push(position, [].into(), context.into_proposer(false), &mut self.replies);
            }
            Err(error) => self.on_change_refused(error, change, request, context),
        }
    }

    fn describe_change(&self, change: MemberChange) -> String {
        let name = |node| self.name_of(NodeId(node));
        match change {
            MemberChange::Promote { node } => format!("promote {}", name(node)),
            MemberChange::Demote { node } => format!("demote {}", name(node)),
            MemberChange::Remove { node } => format!("remove {}", name(node)),
            MemberChange::Replace { old, new } => format!("replace {} with {}", name(old), name(new)),
        }
    }

    /// Raft refused the change. Tries again later if an earlier change is in progress, and
    /// otherwise answers with the reason.
    fn on_change_refused(
        &mut self,
        error: RaftError,
        change: MemberChange,
        request: AdminRequest,
        context: RequestContext,
    ) {
        match error {
            // An earlier change is still in progress. The next tick tries again.
            RaftError::MembershipBusy | RaftError::Transferring => {
                self.postpone(PendingRequest { body: RequestBody::Admin(request), context });
            }
            RaftError::AtRisk(reason) => {
                let reason = format!("{reason}{}", self.unreachable_voters(change));
                self.replies.push(context.reply, Response::ChangeRefused { reason, can_be_forced: true });
            }
            RaftError::Rejected(reason) => {
                let reason = reason.to_owned();
                self.replies.push(context.reply, Response::ChangeRefused { reason, can_be_forced: false });
            }
            RaftError::NotLeader { .. } | RaftError::Overloaded => {
                self.on_refused(error, PendingRequest { body: RequestBody::Admin(request), context });
            }
        }
    }

    /// Returns an error text if the change names a node that does not exist.
    fn unknown_member(&self, change: MemberChange) -> Option<String> {
        let nodes = match change {
            MemberChange::Promote { node } | MemberChange::Demote { node } | MemberChange::Remove { node } => {
                vec![node]
            }
            MemberChange::Replace { old, new } => vec![old, new],
        };
        let stranger = nodes.into_iter().map(NodeId).find(|node| self.control.directory.get(*node).is_none())?;
        Some(match self.control.directory.is_removed(stranger) {
            true => format!("{stranger} was removed"),
            false => format!("there is no node {stranger}"),
        })
    }

    /// Returns the node to remove if it was enrolled but never became a member.
    fn enrolled_nonmember(&self, change: MemberChange) -> Option<NodeId> {
        match change {
            MemberChange::Remove { node } => {
                let node = NodeId(node);
                let settled = self.has_applied_membership();
                (settled && !self.raft.membership().members().contains(&node)).then_some(node)
            }
            MemberChange::Promote { .. } | MemberChange::Demote { .. } | MemberChange::Replace { .. } => None,
        }
    }

    /// Lists the voters that do not respond, as a suffix for an error text.
    fn unreachable_voters(&self, change: MemberChange) -> String {
        let leaves = match change {
            MemberChange::Demote { node } | MemberChange::Remove { node } => Some(NodeId(node)),
            MemberChange::Replace { old, .. } => Some(NodeId(old)),
            MemberChange::Promote { .. } => None,
        };
        let unreachable = self.raft.progress().into_iter().filter(|peer| peer.voter && !peer.is_live);
        let staying = unreachable.filter(|peer| Some(peer.id) != leaves);
        let names: Vec<String> = staying.map(|peer| self.name_of(peer.id)).collect();
        if names.is_empty() { String::new() } else { format!(" (unreachable: {})", names.join(", ")) }
    }
}

fn step(change: MemberChange, forced: bool) -> MembershipStep {
    match change {
        // Unless forced, the node becomes a voter only after it has caught up.
        MemberChange::Promote { node } if forced => MembershipStep::Promote(NodeId(node)),
        MemberChange::Promote { node } => MembershipStep::AddVoter(NodeId(node)),
        MemberChange::Demote { node } => MembershipStep::Demote(NodeId(node)),
        MemberChange::Remove { node } => MembershipStep::Remove(NodeId(node)),
        MemberChange::Replace { old, new } => MembershipStep::Replace { old: NodeId(old), new: NodeId(new) },
    }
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
