//! The leader's part in changes of the membership: it checks each change, promotes learners, leaves
//! the joint membership and notifies removed nodes.
//!
//! At most one change is uncommitted, and none begins before an entry of the leader's own term is
//! committed. Otherwise two leaders could each change one voter on top of different memberships.
//! This rule holds for every change, including forced changes and the leader's own. A change that
//! is not forced must also leave a quorum of nodes that responded within an election timeout.

use crate::leader::Leader;
use crate::membership;
use crate::membership::{Membership, MembershipChange, MembershipStep};
use crate::message::Message;
use crate::replicate::Progress;
use crate::role::RoleChange;
use crate::shared::Shared;
use crate::types::{Index, NodeId, Payload, Position, RaftError};
use std::collections::BTreeSet;

impl Leader {
    pub(crate) fn propose_membership(
        &mut self,
        shared: &mut Shared,
        change: &MembershipChange,
        forced: bool,
    ) -> Result<Position, RaftError> {
        let membership = self.validate_membership(shared, change, forced)?;
        Ok(self.append(shared, Payload::Membership(Box::new(membership))))
    }

    /// Checks a change and returns the membership that results from it.
    pub(crate) fn validate_membership(
        &self,
        shared: &Shared,
        change: &MembershipChange,
        forced: bool,
    ) -> Result<Membership, RaftError> {
        if self.transfer.is_some() {
            return Err(RaftError::Transferring);
        }
        let is_settled = self.has_committed_in_term(shared) && shared.memberships.index() <= shared.commit;
        if !is_settled || shared.membership().is_joint() {
            return Err(RaftError::MembershipBusy);
        }
        let membership = shared.membership().changed(change).map_err(RaftError::Rejected)?;
        if !forced {
            self.check_quorum_after(shared, change, &membership)?;
        }
        Ok(membership)
    }

    fn check_quorum_after(
        &self,
        shared: &Shared,
        change: &MembershipChange,
        target: &Membership,
    ) -> Result<(), RaftError> {
        let lags = |step: &MembershipStep| match step {
            MembershipStep::Promote(id) => !self.trusted_peer(*id).is_some_and(Progress::is_caught_up),
            MembershipStep::AddLearner(_)
            | MembershipStep::AddVoter(_)
            | MembershipStep::Replace { .. }
            | MembershipStep::Demote(_)
            | MembershipStep::Remove(_) => false,
        };
        if change.steps.iter().any(lags) {
            return Err(RaftError::AtRisk("the learner has not caught up with the leader's log yet"));
        }
        let timeout = shared.config.election_timeout_ticks;
        let live = |id| id == shared.id || self.trusted_peer(id).is_some_and(|peer| peer.is_live(timeout));
        let same = target.voters == shared.membership().voters;
        if same || membership::has_quorum(target, live) {
            return Ok(());
        }
        Err(RaftError::AtRisk("no majority of the voters after the change has responded within an election timeout"))
    }

    /// Updates the list of peers after a change of the membership. The leader probes new peers from
    /// the end of its log.
    pub(crate) fn sync_peers(&mut self, shared: &mut Shared) {
        let members = shared.membership().members();
        self.peers.retain(|id, _| members.contains(id));
        let next = shared.log.last().index.next();
        for id in members.into_iter().filter(|id| *id != shared.id) {
            self.peers.entry(id).or_insert_with(|| Progress::new(next, &shared.config));
        }
        self.transfer.take_if(|transfer| !shared.membership().voters.contains(&transfer.target()));
        self.maybe_commit(shared);
    }

    pub(crate) fn maybe_leave_joint(&mut self, shared: &mut Shared) {
        let settled = self.has_committed_in_term(shared) && shared.memberships.index() <= shared.commit;
        if shared.membership().is_joint() && settled && self.transfer.is_none() {
            let left = shared.membership().after_joint();
            self.append(shared, Payload::Membership(Box::new(left)));
        }
    }

    /// Records how well learners that will become voters keep up. Called once per heartbeat.
    pub(crate) fn track_catch_up(&mut self, shared: &Shared) {
        let last = shared.log.last().index;
        for id in shared.membership().joining.keys() {
            if let Some(peer) = self.peers.get_mut(id) {
                peer.measure(last);
            }
        }
    }

    /// Promotes learners that have caught up, and removes the voters that they replace in the same
    /// step.
    pub(crate) fn maybe_promote(&mut self, shared: &mut Shared) {
        let ready = |id: &&NodeId| self.trusted_peer(**id).is_some_and(Progress::is_caught_up);
        let due = shared.membership().joining.keys().filter(|id| !shared.postponed.contains(id));
        let steps = due.filter(ready).map(|id| MembershipStep::Promote(*id));
        let change = MembershipChange { steps: steps.collect() };
        if !change.steps.is_empty() {
            // If the change is refused now, the next `Ready` tries it again.
            let _ = self.propose_membership(shared, &change, false);
        }
    }

    /// Notifies removed nodes once. A node that misses the notification receives another one
    /// when it asks for votes.
    pub(crate) fn notify_removed(&self, shared: &mut Shared, mut left: BTreeSet<NodeId>) {
        let (at, _) = shared.memberships.committed();
        left.remove(&shared.id);
        for to in left {
            shared.send(to, Message::Removed { at });
        }
    }

    /// Steps down if the leader has lost its own vote and that change is committed. The leader has
    /// already notified the other nodes, and hands leadership over to a successor.
    pub(crate) fn step_down_if_nonvoter(&self, shared: &mut Shared) -> Option<RoleChange> {
        let at = shared.memberships.index();
        if at > shared.commit || shared.membership().is_voter(shared.id) {
            return None;
        }
        if let Some(successor) = self.successor(shared, at) {
            shared.send(successor, Message::TimeoutNow);
        }
        if !shared.membership().members().contains(&shared.id) {
            shared.removed = Some(at);
            shared.next_ready.removed = Some(at);
        }
        Some(RoleChange::Follow { leader: None })
    }

    /// Returns the most up-to-date voter that has the entry at `at`, and so knows the current
    /// voters.
    fn successor(&self, shared: &Shared, at: Index) -> Option<NodeId> {
        let timeout = shared.config.election_timeout_ticks;
        let voters = shared.membership().voters.iter();
        let able = voters.filter_map(|id| Some((id, self.trusted_peer(*id)?)).filter(|(_, peer)| peer.matched >= at));
        able.max_by_key(|(id, peer)| (peer.is_live(timeout), !shared.avoided.contains(id), peer.matched))
            .map(|(id, _)| *id)
    }
}
