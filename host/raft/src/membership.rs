//! The members of a cluster: voters, learners, and the joint membership between two sets of voters.
//!
//! A membership is in force as soon as its entry is appended, committed or not. If that entry is
//! truncated, the previous membership is in force again (paper, section 6; see
//! `MembershipHistory`). All changes take the same path: their steps are applied to the current
//! membership, and if more than one voter changes, the core uses a joint membership.
//!
//! A node that is to become a voter is a learner first, and `joining` records the plan. The leader
//! promotes the node when it has caught up, and a new leader continues the plan. So a new node that
//! is slow or down never costs the cluster its quorum.
//!
//! Invariants:
//!
//! - No node is a voter and a learner at once.
//! - `outgoing` and `learners_next` are empty unless the membership is joint.
//! - Each node in `joining` is a learner, now or after the joint membership.
//! - A node that is to be replaced is a voter, and only one node replaces it.

use crate::types::{Entry, Index, NodeId, Payload};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The members of a cluster.
#[derive(Clone, Eq, PartialEq, Hash, Debug, Default)]
pub struct Membership {
    /// The nodes that elect leaders and commit entries.
    pub voters: BTreeSet<NodeId>,
    /// The voters before the change while the membership is joint, otherwise empty. A quorum needs
    /// a majority of them too.
    pub outgoing: BTreeSet<NodeId>,
    /// The nodes that receive the log but have no vote.
    pub learners: BTreeSet<NodeId>,
    /// The voters in `outgoing` that become learners at the end of the joint membership.
    pub learners_next: BTreeSet<NodeId>,
    /// The learners that become voters when they have caught up. The value is the voter that each
    /// of them replaces, if any.
    pub joining: BTreeMap<NodeId, Option<NodeId>>,
}

/// A change of the membership. All of its steps take effect together.
#[derive(Clone, Eq, PartialEq, Hash, Debug, Default)]
pub struct MembershipChange {
    /// The steps, applied in order.
    pub steps: Vec<MembershipStep>,
}

/// One step of a membership change.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum MembershipStep {
    /// Add a new node as a learner.
    AddLearner(NodeId),
    /// Make a new node or a learner a voter. It is a learner until it has caught up; then the
    /// leader promotes it.
    AddVoter(NodeId),
    /// Replace a voter with a new node or a learner. Both change in one step, when the new node has
    /// caught up.
    Replace {
        /// The voter to remove.
        old: NodeId,
        /// The node that becomes a voter.
        new: NodeId,
    },
    /// Make a learner a voter at once, and remove the voter that it was to replace, if any.
    Promote(NodeId),
    /// Make a voter a learner. A learner that was to become a voter stays a learner.
    Demote(NodeId),
    /// Remove a voter or learner.
    Remove(NodeId),
}

impl Membership {
    /// Creates a membership with these voters and no learners.
    pub fn of_voters(voters: impl IntoIterator<Item = NodeId>) -> Membership {
        Membership { voters: voters.into_iter().collect(), ..Membership::default() }
    }

    /// Returns whether the membership is joint, so that a quorum needs two majorities.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns whether the node has a vote, in either set of voters.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Returns all nodes with a vote in either set of voters, in ascending order.
    pub fn electorate(&self) -> BTreeSet<NodeId> {
        self.voters.union(&self.outgoing).copied().collect()
    }

    /// Returns all nodes that receive the log, in ascending order.
    pub fn members(&self) -> BTreeSet<NodeId> {
        [&self.voters, &self.outgoing, &self.learners, &self.learners_next].into_iter().flatten().copied().collect()
    }

    /// Returns the size that a membership entry counts towards limits, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let sets = self.voters.len() + self.outgoing.len() + self.learners.len() + self.learners_next.len();
        (sets + 2 * self.joining.len()) * size_of::<NodeId>()
    }

    /// Returns the membership after `change`, or the reason why the change is impossible.
    pub(crate) fn changed(&self, change: &MembershipChange) -> Result<Membership, &'static str> {
        if self.is_joint() {
            return Err("the previous change has not finished yet");
        }
        let mut target = self.clone();
        for step in &change.steps {
            target.take(*step)?;
        }
        if target.voters.is_empty() {
            return Err("the cluster would have no voters left");
        }
        if target == *self {
            return Err("the change has no effect");
        }
        if target.voters.symmetric_difference(&self.voters).count() > 1 {
            target.learners_next = target.learners.intersection(&self.voters).copied().collect();
            target.learners = target.learners.difference(&self.voters).copied().collect();
            target.outgoing = self.voters.clone();
        }
        target.check();
        Ok(target)
    }

    fn take(&mut self, step: MembershipStep) -> Result<(), &'static str> {
        match step {
            MembershipStep::AddLearner(id) => {
                let new = !self.voters.contains(&id) && self.learners.insert(id);
                new.then_some(()).ok_or("the node is already a member")
            }
            MembershipStep::AddVoter(id) => self.join(id, None),
            MembershipStep::Replace { old, new } => {
                if !self.voters.contains(&old) {
                    return Err("the node to be replaced is not a voter");
                }
                if self.joining.values().any(|replaced| *replaced == Some(old)) {
                    return Err("the node is already being replaced");
                }
                self.join(new, Some(old))
            }
            MembershipStep::Promote(id) => self.promote(id),
            MembershipStep::Demote(id) => self.demote(id),
            MembershipStep::Remove(id) => {
                let known = self.leave(id) || self.learners.remove(&id);
                self.joining.remove(&id);
                known.then_some(()).ok_or("the node is not a member")
            }
        }
    }

    fn join(&mut self, id: NodeId, replaces: Option<NodeId>) -> Result<(), &'static str> {
        if self.voters.contains(&id) {
            return Err("the node is already a voter");
        }
        if self.joining.insert(id, replaces) == Some(replaces) {
            return Err("the node is already being made a voter");
        }
        self.learners.insert(id);
        Ok(())
    }

    fn promote(&mut self, id: NodeId) -> Result<(), &'static str> {
        if !self.learners.remove(&id) {
            return Err("the node is not a learner");
        }
        self.voters.insert(id);
        if let Some(Some(replaced)) = self.joining.remove(&id) {
            self.leave(replaced);
        }
        Ok(())
    }

    fn demote(&mut self, id: NodeId) -> Result<(), &'static str> {
        if self.joining.remove(&id).is_some() {
            return Ok(());
        }
        if !self.leave(id) {
            return Err("the node is neither a voter nor being made one");
        }
        self.learners.insert(id);
        Ok(())
    }

    /// Removes a voter. A node that was to replace it still becomes a voter, but replaces no voter.
    fn leave(&mut self, id: NodeId) -> bool {
        for replaced in self.joining.values_mut() {
            replaced.take_if(|replaced| *replaced == id);
        }
        self.voters.remove(&id)
    }

    /// Returns the membership that follows this joint one.
    pub(crate) fn after_joint(&self) -> Membership {
        assert!(self.is_joint(), "the membership is joint");
        let left = Membership {
            voters: self.voters.clone(),
            outgoing: BTreeSet::new(),
            learners: self.learners.union(&self.learners_next).copied().collect(),
            learners_next: BTreeSet::new(),
            joining: self.joining.clone(),
        };
        left.check();
        left
    }

    fn check(&self) {
        assert!(!self.voters.is_empty(), "a membership has at least one voter");
        assert!(self.voters.is_disjoint(&self.learners), "no node is a voter and a learner at once");
        assert!(self.learners_next.is_subset(&self.outgoing), "only an outgoing voter can become a learner later");
        let mut replaced = BTreeSet::new();
        for (id, old) in &self.joining {
            let learns = self.learners.contains(id) || self.learners_next.contains(id);
            assert!(learns, "a node that is to become a voter is a learner first");
            assert!(old.is_none_or(|old| self.voters.contains(&old)), "a node that is to be replaced is a voter");
            assert!(old.is_none_or(|old| replaced.insert(old)), "only one node replaces a voter");
        }
    }
}

impl fmt::Display for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sets = [
            ("voters", &self.voters),
            ("outgoing", &self.outgoing),
            ("learners", &self.learners),
            ("learners_next", &self.learners_next),
        ];
        let mut space = "";
        for (name, ids) in sets {
            if !ids.is_empty() || name == "voters" {
                let ids: Vec<String> = ids.iter().map(NodeId::to_string).collect();
                write!(f, "{space}{name}={}", ids.join(","))?;
                space = " ";
            }
        }
        if !self.joining.is_empty() {
            let joining = self.joining.iter().map(|(id, old)| match old {
                Some(old) => format!("{id}(for {old})"),
                None => id.to_string(),
            });
            write!(f, " joining={}", joining.collect::<Vec<_>>().join(","))?;
        }
        Ok(())
    }
}

/// The memberships that may still be in force. They are needed to undo uncommitted changes and to
/// find out which nodes were removed.
///
/// Invariants: the list is never empty, its first membership is committed, and the indexes ascend.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) struct MembershipHistory {
    /// The index of the entry and its membership, in ascending order. Never empty.
    known: Vec<(Index, Membership)>,
}

impl MembershipHistory {
    pub(crate) fn new(index: Index, membership: Membership) -> MembershipHistory {
        MembershipHistory { known: vec![(index, membership)] }
    }

    /// Returns the membership in force.
    pub(crate) fn current(&self) -> &Membership {
        &self.newest().1
    }

    /// Returns the index of the entry with the membership in force.
    pub(crate) fn index(&self) -> Index {
        self.newest().0
    }

    /// Returns whether the node has a vote in any membership that may be in force.
    pub(crate) fn may_have_vote(&self, id: NodeId) -> bool {
        self.known.iter().any(|(_, membership)| membership.is_voter(id))
    }

    /// Returns the newest membership that is known to be committed, and an index at which it is in
    /// force.
    pub(crate) fn committed(&self) -> (Index, &Membership) {
        let (index, membership) = self.known.first().expect("a history is never empty");
        (*index, membership)
    }

    /// Returns the index of the newest membership that includes this node.
    pub(crate) fn newest_with(&self, id: NodeId) -> Option<Index> {
        self.known.iter().rev().find(|(_, membership)| membership.members().contains(&id)).map(|(index, _)| *index)
    }

    fn newest(&self) -> &(Index, Membership) {
        self.known.last().expect("a history is never empty")
    }

    /// Records an appended entry. Returns true if it changed the membership.
    pub(crate) fn on_append(&mut self, entry: &Entry) -> bool {
        match &entry.payload {
            Payload::Membership(membership) => {
                assert!(entry.index > self.index(), "memberships are appended in ascending order");
                self.known.push((entry.index, Membership::clone(membership)));
                true
            }
            Payload::Noop | Payload::Command(_) => false,
        }
    }

    /// Removes the memberships from index `from` on, whose entries were truncated.
    pub(crate) fn on_truncate(&mut self, from: Index) {
        self.known.retain(|(index, _)| *index < from);
        assert!(!self.known.is_empty(), "a committed membership is not truncated");
    }

    /// Forgets the memberships before the newest committed one, because they can't return. Returns
    /// the nodes that were members before and are in no membership any more.
    pub(crate) fn on_commit(&mut self, commit: Index) -> BTreeSet<NodeId> {
        let committed = self.known.iter().rposition(|(index, _)| *index <= commit).unwrap_or(0);
        let mut left: BTreeSet<NodeId> = BTreeSet::new();
        for (_, before) in self.known.drain(..committed) {
            left.extend(before.members());
        }
        for (_, after) in &self.known {
            left.retain(|id| !after.members().contains(id));
        }
        left
    }
}

// Majorities. In a joint membership, a quorum needs a majority of both sets of voters.
//
// These functions only calculate; the caller says what to count for each node. Tests:
// `src/tests/quorum.rs` compares them with brute force.

/// The state of an election.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) enum Tally {
    /// A quorum has granted its votes.
    Won,
    /// A quorum can no longer be reached.
    Lost,
    /// The election is still open.
    Pending,
}

/// Returns the highest value that a quorum has reached. It is zero for a membership without voters,
/// which cannot decide anything.
pub(crate) fn highest_on_quorum(membership: &Membership, value: impl Fn(NodeId) -> u64) -> u64 {
    let incoming = reached_by_half(&membership.voters, &value);
    if membership.outgoing.is_empty() {
        return incoming;
    }
    incoming.min(reached_by_half(&membership.outgoing, &value))
}

/// Returns whether the nodes for which `holds` is true form a quorum.
pub(crate) fn has_quorum(membership: &Membership, holds: impl Fn(NodeId) -> bool) -> bool {
    highest_on_quorum(membership, |id| u64::from(holds(id))) == 1
}

/// Returns the state of an election from the answers so far. `None` means that a voter has not
/// answered.
pub(crate) fn tally(membership: &Membership, answer: impl Fn(NodeId) -> Option<bool>) -> Tally {
    if has_quorum(membership, |id| answer(id) == Some(true)) {
        Tally::Won
    } else if has_quorum(membership, |id| answer(id) != Some(false)) {
        Tally::Pending
    } else {
        Tally::Lost
    }
}

fn reached_by_half(voters: &BTreeSet<NodeId>, value: &impl Fn(NodeId) -> u64) -> u64 {
    if voters.is_empty() {
        return 0;
    }
    let mut values: Vec<u64> = voters.iter().map(|id| value(*id)).collect();
    values.sort_unstable();
    // The values ascend, so a majority has at least the value at this position.
    values[(values.len() - 1) / 2]
}
