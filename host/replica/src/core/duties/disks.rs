//! The space on the members' disks. Every node reports its own to the others, and `health` decides
//! what follows from a full one.

use crate::action::Action;
use crate::core::node::{NodeState, Tracked};
use outboard_raft::NodeId;
use outboard_state::control::Control;
use outboard_wire::command::Command;
use outboard_wire::level::Feature;
use outboard_wire::limits::CONSUMER_RESERVE_PART;
use outboard_wire::peer::PeerMessage;
use outboard_wire::status::DiskSpace;
use std::collections::{BTreeMap, BTreeSet};

/// The reports of all nodes.
pub(crate) struct Disks {
    id: NodeId,
    /// Size of this node's tables, in bytes.
    pub(crate) tables_bytes: u64,
    /// The same without dead records.
    pub(crate) live_bytes: u64,
    /// Above this `live_bytes`, the Redis listener refuses writes that add data; 0 if it never does.
    pub(crate) live_bytes_max: u64,
    /// Size of this node's log, in bytes.
    pub(crate) log_bytes: u64,
    /// The last report of each node, including this one, and whether its disk counts as full.
    reports: BTreeMap<NodeId, (DiskSpace, bool)>,
}

impl Disks {
    pub(crate) fn new(id: NodeId) -> Disks {
        Disks { id, tables_bytes: 0, live_bytes: 0, live_bytes_max: 0, log_bytes: 0, reports: BTreeMap::new() }
    }

    /// This node's disk space, or `None` before the first measurement.
    pub(crate) fn own(&self) -> Option<DiskSpace> {
        self.reports.get(&self.id).map(|(space, _)| *space)
    }

    /// Returns whether the disk has become full, or is no longer full.
    pub(crate) fn on_report(&mut self, node: NodeId, space: DiskSpace, control: &Control) -> bool {
        let was_full = self.is_full(node, control);
        self.reports.insert(node, (space, space.is_full(was_full)));
        space.is_full(was_full) != was_full
    }

    /// Whether the disk of a node is full. Until the node has reported, the log tells.
    pub(crate) fn is_full(&self, node: NodeId, control: &Control) -> bool {
        self.reports.get(&node).map_or_else(|| control.full_disks.contains(node), |(_, is_full)| *is_full)
    }

    /// On the leader: the entries by which the log names the disks that stop the growth, and gives
    /// consumers a reserve that fits on each of them.
    pub(crate) fn entries_for(&self, node: &NodeState, full: &BTreeSet<u64>) -> Vec<Command<'static>> {
        let mut entries = Vec::new();
        if node.has_unapplied(Tracked::FullDisks) {
            return entries;
        }
        let logged = &node.control.full_disks;
        if full != logged.nodes() {
            entries.push(Command::FullDisks { nodes: full.iter().copied().collect() });
        }
        let spaces = full.iter().filter_map(|id| self.reports.get(&NodeId(*id)));
        let fitting = spaces.map(|(space, _)| space.free.min(space.reserve) / CONSUMER_RESERVE_PART).min();
        // Free space changes all the time, so only a large change is worth an entry.
        if let Some(bytes) = fitting.filter(|_| node.control.has(Feature::ConsumerReserve))
            && logged.reserve_bytes().is_none_or(|logged| logged / 2 > bytes || bytes / 2 > logged)
        {
            entries.push(Command::ConsumerReserve { bytes });
        }
        entries
    }

    /// Whether a peer's tables of this size exceed this node's by more than garbage explains, and
    /// by enough to matter for its disk.
    pub(crate) fn is_much_larger(&self, peer: NodeId, tables_bytes: u64) -> bool {
        let excess = tables_bytes.saturating_sub(self.tables_bytes);
        self.reports.get(&peer).is_some_and(|(space, _)| excess > (tables_bytes / 5).max(space.reserve / 4))
    }

    /// Processes a measurement of this node's disk. Reports it at once if the disk has become full
    /// or is no longer full.
    pub(crate) fn on_disk_space(&mut self, node: &NodeState, space: DiskSpace, out: &mut Vec<Action>) {
        if self.on_report(node.raft.id(), space, &node.control) {
            self.report_disk_space(node, out);
        }
    }

    /// Whether the disk of a running voter is full, even if a majority with room remains.
    pub(crate) fn has_full_voter(&self, node: &NodeState) -> bool {
        let mut running = node.connected_peers.iter().chain([&self.id]);
        running.any(|id| node.control.voters.contains(id) && self.is_full(*id, &node.control))
    }

    /// Reports this node's disk space to all other nodes.
    pub(crate) fn report_disk_space(&self, node: &NodeState, out: &mut Vec<Action>) {
        let Some(space) = self.own() else { return };
        out.extend(node.peers().into_iter().map(|to| Action::SendPeer { to, message: PeerMessage::DiskSpace(space) }));
    }
}
