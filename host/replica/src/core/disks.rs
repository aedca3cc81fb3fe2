//! Full disks. Every node reports its free disk space to the others. The leader records in the log
//! which voters' disks are full, and from that entry on, commands that add data are rejected
//! (`state/src/state_machine/full_disks.rs`).
//!
//! Only voters that have reported within [`REPORT_US_MAX`] count, so a learner, a node that is
//! being added or a node that is down cannot block writes.

use super::Core;
use crate::action::Action;
use crate::reply::ReplyHandle;
use outboard_raft::{NodeId, Position};
use outboard_wire::command::Command;
use outboard_wire::peer::PeerMessage;
use outboard_wire::status::DiskSpace;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum age of a report, in microseconds. Nodes report every second.
const REPORT_US_MAX: u64 = 10_000_000;

/// The reports of all nodes.
pub(super) struct Disks {
    /// When this node started, on the core's monotonic clock, in microseconds.
    started_us: u64,
    /// This node's disk space, or `None` before the first measurement.
    own: Option<DiskSpace>,
    /// Size of this node's tables, in bytes.
    pub(super) tables_bytes: u64,
    /// Size of this node's log, in bytes.
    pub(super) log_bytes: u64,
    /// The peers' reports, with the times at which they arrived, in microseconds.
    peers: BTreeMap<NodeId, (DiskSpace, u64)>,
    /// The last entry about full disks that this node has proposed as the leader. It may not be
    /// applied yet.
    proposed: Option<Position>,
}

impl Disks {
    pub(super) fn new(started_us: u64) -> Disks {
        Disks { started_us, own: None, tables_bytes: 0, log_bytes: 0, peers: BTreeMap::new(), proposed: None }
    }

    pub(super) fn own(&self) -> Option<DiskSpace> {
        self.own
    }

    pub(super) fn on_peer(&mut self, peer: NodeId, space: DiskSpace, now_us: u64) {
        self.peers.insert(peer, (space, now_us));
    }

    /// The last report of a peer, unless it is too old.
    fn report(&self, node: NodeId, now_us: u64) -> Option<DiskSpace> {
        let (space, at) = self.peers.get(&node)?;
        (now_us.saturating_sub(*at) <= REPORT_US_MAX).then_some(*space)
    }

    /// Returns the voters whose disks are full. `known` are those that the log records as full.
    fn full(&self, voters: &BTreeSet<NodeId>, me: NodeId, known: &BTreeSet<u64>, now_us: u64) -> BTreeSet<u64> {
        // A node that has just started may not have all reports yet. Meanwhile, a disk stays full
        // if the log says so.
        let is_new = now_us.saturating_sub(self.started_us) <= REPORT_US_MAX;
        let is_full = |node: &&NodeId| {
            let was_full = known.contains(&node.0);
            let space = if **node == me { self.own } else { self.report(**node, now_us) };
            space.map_or(is_new && was_full, |space| space.is_full(was_full))
        };
        voters.iter().filter(is_full).map(|node| node.0).collect()
    }
}

impl Core {
    /// Processes a measurement of this node's disk. Reports it at once if the disk has become full
    /// or is no longer full.
    pub(super) fn on_disk_space(&mut self, space: DiskSpace, out: &mut Vec<Action>) {
        let was_full = self.control.full_disks.contains(self.raft.id());
        let before = self.disks.own.replace(space).is_some_and(|before| before.is_full(was_full));
        if space.is_full(was_full) != before {
            self.report_disk_space(out);
            self.update_full_disks();
        }
    }

    /// Reports this node's disk space to all other nodes.
    pub(super) fn report_disk_space(&self, out: &mut Vec<Action>) {
        let Some(space) = self.disks.own else { return };
        let peers = self.control.directory.nodes().filter(|peer| *peer != self.raft.id());
        out.extend(peers.map(|to| Action::SendPeer { to, message: PeerMessage::DiskSpace(space) }));
    }

    /// On the leader: proposes an entry if the set of full disks differs from the one in the log.
    pub(super) fn update_full_disks(&mut self) {
        if !self.is_leader() || self.awaits_full_disks() {
            return;
        }
        let known = self.control.full_disks.nodes();
        let now_us = self.now.mono_us;
        let full = self.disks.full(&self.control.voters, self.raft.id(), known, now_us);
        if full == *known {
            return;
        }
        let command = Command::FullDisks { nodes: full.into_iter().collect() };
        // A refused proposal is repeated at the next tick.
        if self.propose_own(command, ReplyHandle::Discard) {
            self.disks.proposed = Some(self.raft.last());
        }
    }

    /// Whether this leader has proposed an entry about full disks that is not applied yet.
    fn awaits_full_disks(&self) -> bool {
        let proposed = self.disks.proposed.filter(|proposed| proposed.term == self.raft.term());
        proposed.is_some_and(|proposed| self.raft.applied() < proposed.index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_of_the_last_seconds_count_and_a_node_that_has_just_started_waits_for_them() {
        let voters = BTreeSet::from([1, 2, 3].map(NodeId));
        let full = space(5);
        let empty = space(50);
        let start = 1_000_000;
        let mut disks = Disks::new(start);
        let of = |disks: &Disks, known: &[u64], now_us| {
            let known = known.iter().copied().collect();
            disks.full(&voters, NodeId(1), &known, now_us).into_iter().collect::<Vec<_>>()
        };
        assert_eq!(of(&disks, &[2], start), [2], "no node has reported yet");
        disks.own = Some(empty);
        disks.on_peer(NodeId(3), full, start);
        disks.on_peer(NodeId(4), full, start);
        assert_eq!(of(&disks, &[2], start), [2, 3], "a learner does not count");
        disks.on_peer(NodeId(2), empty, start + 1);
        assert_eq!(of(&disks, &[2, 3], start + 1), [3]);
        assert_eq!(of(&disks, &[3], start + REPORT_US_MAX + 1), [0_u64; 0], "node 3 is down");
    }

    fn space(free: u64) -> DiskSpace {
        DiskSpace { total: 100, free, reserve: 10 }
    }
}
