//! Notices and logs changes of the leader and of the control state, and measures how far this node
//! is behind the others.

use crate::core::node::NodeState;
use crate::event::Now;
use outboard_raft::{Index, NodeId, Term};
use outboard_state::control::Control;
use outboard_wire::client::engine_title;
use outboard_wire::limits::http::BEHIND_MS_MAX;

/// The observations of one run of a node.
pub(crate) struct Observations {
    leader: (Term, Option<NodeId>),
    pub(crate) leader_since_ms: u64,
    pub(crate) leader_changes: u64,
    catch_up: CatchUp,
}

/// A node that has not heard of its leader's progress for this long may have missed any amount of
/// work, in microseconds.
const ABSENCE_US: u64 = BEHIND_MS_MAX * 1_000;

/// Measures how long this node has been behind. The target is what the nodes had committed or
/// applied at some moment. When this node has applied it, it gets a new target.
///
/// A node that starts or returns does not know for how long the others have had their state. So it
/// is behind until it has reached what they have now.
#[derive(Default)]
struct CatchUp {
    target: Index,
    /// The highest index that another node has reported as applied.
    peers: Index,
    /// When this node last reached a target.
    reached_us: Option<u64>,
    /// When this node last led, or learnt how far its leader is. `None` after a start or an absence.
    heard_us: Option<u64>,
    /// Whether this node has reached the others since its start or its last absence.
    is_level: bool,
}

impl CatchUp {
    /// Called whenever this node knows a leader. A cluster without one makes no progress to miss.
    fn notice_absence(&mut self, now_us: u64) {
        if let Some(heard_us) = self.heard_us.take_if(|heard_us| now_us - *heard_us >= ABSENCE_US) {
            self.reached_us = self.reached_us.map(|reached_us| reached_us.min(heard_us));
            self.is_level = false;
        }
    }

    /// This node leads, or its leader has told how far it is.
    fn on_leader_heard(&mut self, commit: Index, now_us: u64) {
        self.notice_absence(now_us);

        // The leader may have a backlog too, so the entries that are committed by now count as well.
        if self.heard_us.replace(now_us).is_none() {
            self.target = commit;
        }
    }

    fn on_tick(&mut self, applied: Index, commit: Index, now_us: u64) {
        let target = if self.is_level { self.target } else { self.target.max(self.peers) };
        if self.heard_us.is_some() && applied >= target {
            self.reached_us = Some(now_us);
            self.target = commit.max(self.peers);
            self.is_level = true;
        }
    }
}

impl Observations {
    pub(crate) fn new(node: &NodeState) -> Observations {
        let leader = (node.raft.term(), None);
        Observations { leader, leader_since_ms: node.now.wall_ms, leader_changes: 0, catch_up: CatchUp::default() }
    }

    /// The time since this node last had what the others had, in milliseconds.
    pub(crate) fn behind_ms(&self, now: Now) -> Option<u64> {
        self.catch_up.reached_us.map(|reached_us| now.mono_us.saturating_sub(reached_us) / 1_000)
    }

    /// Returns whether the term or the leader has changed since the last call. Only the router
    /// calls this, because it must not miss a change.
    pub(crate) fn notice_leader(&mut self, node: &NodeState) -> bool {
        let (term, leader, role) = (node.raft.term(), node.raft.leader(), node.raft.role());
        let before = std::mem::replace(&mut self.leader, (term, leader));
        if before == self.leader {
            return false;
        }
        if let Some(name) = leader.map(|leader| node.name_of(leader)) {
            tracing::info!(%term, leader = %name, %role, "leader changed");
            node.add_event(format!("{name} leads, term {term}"));
            self.leader_changes += 1;
        } else {
            tracing::info!(%term, %role, "there is no leader");
            before.1.inspect(|_| node.add_event(format!("no leader, term {term}")));
        }
        if leader.or(before.1).is_some() {
            self.leader_since_ms = node.now.wall_ms;
        }
        true
    }

    /// Measures at every tick whether this node keeps up with the others.
    pub(crate) fn on_tick(&mut self, node: &NodeState) {
        let (commit, now_us) = (node.raft.commit(), node.now.mono_us);

        // A new leader may not know yet which entries of earlier terms are committed.
        if node.is_leader() && node.has_applied_earlier_terms() {
            self.catch_up.on_leader_heard(commit, now_us);
        } else if node.raft.leader().is_some() {
            self.catch_up.notice_absence(now_us);
        }
        self.catch_up.on_tick(node.raft.applied(), commit, now_us);
    }

    /// Whether this node has yet to reach the others after its start or a long absence.
    pub(crate) fn is_catching_up(&self) -> bool {
        !self.catch_up.is_level
    }

    /// The highest index that another node has reported as applied.
    pub(crate) fn peers_applied(&self) -> Index {
        self.catch_up.peers
    }

    /// Another node has applied the log up to `index`.
    pub(crate) fn on_peer_applied(&mut self, node: &NodeState, peer: NodeId, index: Index) {
        self.catch_up.peers = self.catch_up.peers.max(index);

        // Another follower may be as far behind as this node.
        if node.raft.leader() == Some(peer) && index > Index(0) {
            self.catch_up.on_leader_heard(node.raft.commit(), node.now.mono_us);
        }
    }
}

/// Records a change of this node's role, of the engine, and of the voters whose disks are full.
pub(crate) fn note_control_change(node: &NodeState, after: &Control) {
    log_own_role(node, after);
    let engine = |control: &Control| control.active.as_ref().map(|active| active.engine.digest);
    if let Some(active) = after.active.as_ref().filter(|_| engine(after) != engine(&node.control)) {
        node.add_event(format!("the engine is {} since entry {}", engine_title(&active.engine), active.since));
    }
    let full = after.full_disks.nodes();
    let before = node.control.full_disks.nodes();
    for id in full.difference(before) {
        node.add_event(format!("the disk of {} is full: writes that add data are refused", node.name_of(NodeId(*id))));
    }
    if full.is_empty() && !before.is_empty() {
        node.add_event("a majority has room again: all writes are accepted");
    }
}

/// Logs when this node's role in the cluster changes. Operators wait for this after adding a
/// node.
fn log_own_role(node: &NodeState, after: &Control) {
    let me = node.raft.id();
    let standing = |control: &Control| (control.voters.contains(&me), control.membership.learners.contains(&me));
    match standing(after) {
        now if now == standing(&node.control) => {}
        (true, _) => tracing::info!("this node is now a voter"),
        (false, true) => tracing::info!("this node is now a learner"),
        (false, false) => tracing::info!("this node is no longer a member"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_behind_until_it_has_applied_what_the_others_had() {
        let mut catch_up = CatchUp { peers: Index(30), ..CatchUp::default() };
        catch_up.on_tick(Index(30), Index(30), 1);
        assert_eq!(catch_up.reached_us, None, "it has heard only from a follower");
        catch_up.peers = Index(100);
        catch_up.on_leader_heard(Index(40), 2);
        catch_up.on_tick(Index(40), Index(40), 2);
        assert_eq!(catch_up.reached_us, None);
        catch_up.on_tick(Index(100), Index(110), 3);
        assert_eq!(catch_up.reached_us, Some(3));
        catch_up.on_tick(Index(105), Index(300), 4);
        assert_eq!(catch_up.reached_us, Some(3), "it had to reach 110");
        catch_up.on_tick(Index(110), Index(300), 5);
        assert_eq!(catch_up.reached_us, Some(5), "new entries do not count against it");
    }

    #[test]
    fn a_backlog_counts_also_if_the_leader_has_it_too() {
        let mut catch_up = CatchUp { peers: Index(10), ..CatchUp::default() };
        catch_up.on_leader_heard(Index(100), 1);
        catch_up.on_tick(Index(99), Index(150), 2);
        assert!(!catch_up.is_level);
        catch_up.on_tick(Index(100), Index(150), 3);
        assert!(catch_up.is_level);
    }
}
