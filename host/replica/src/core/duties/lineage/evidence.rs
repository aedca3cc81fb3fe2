//! Makes durable what exposes an old copy of a peer, since all nodes may restart before it returns.
//!
//! - The [`Sightings`] show a copy that it has forgotten entries.
//! - A copy and a voter that has been away for longer can elect a leader unnoticed. The tables of this
//!   node then show the fork, but only if they are durable beyond that voter's log.

use crate::action::{Action, OwnerAction};
use crate::core::node::NodeState;
use outboard_raft::{Index, NodeId};
use outboard_wire::lineage::{EntryId, Sightings};
use std::collections::BTreeSet;

/// The pause between two requests for durable tables while a voter is absent, in microseconds. Each one
/// writes a file.
const PAUSE_US_MIN: u64 = 250_000;
const PAUSE_US_MAX: u64 = 64_000_000;

/// What this node has seen of its peers.
pub(super) struct Evidence {
    sightings: Sightings,
    is_saved: bool,
    /// The safe index as of the last saving.
    saved_safe: Option<Index>,
    /// The voters without a connection, as of the last tick.
    absent: BTreeSet<NodeId>,
    /// What this node had applied when it last asked for durable tables.
    durable: Index,
    /// When it may ask again, and the pause after that, in microseconds.
    due_us: u64,
    pause_us: u64,
}

impl Evidence {
    pub(super) fn new(sightings: Sightings) -> Evidence {
        Evidence {
            saved_safe: sightings.safe,
            sightings,
            is_saved: true,
            absent: BTreeSet::new(),
            durable: Index(0),
            due_us: 0,
            pause_us: PAUSE_US_MIN,
        }
    }

    pub(super) fn sighting(&self, peer: NodeId) -> Option<EntryId> {
        self.sightings.applied.get(&peer.0).copied()
    }

    pub(super) fn on_applied_by(&mut self, peer: NodeId, entry: EntryId) {
        // After a recovery or a fork, the history may go on with only one of the two numbers higher.
        let known = self.sighting(peer).unwrap_or_default();
        if entry.index > known.index || entry.term > known.term {
            self.sightings.applied.insert(peer.0, entry);
            self.is_saved = false;
        }
    }

    /// The only voter never needs the index, so it does not write the file for it.
    pub(super) fn on_safe(&mut self, node: &NodeState, safe: Index) {
        if self.sightings.safe.replace(safe) != Some(safe) && !node.is_only_voter() {
            self.is_saved = false;
        }
    }

    pub(super) fn on_tick(&mut self, node: &NodeState, is_pulse: bool, out: &mut Vec<Action>) {
        // With an index before its log, the node would save its tables after a restart.
        let base = Some(node.raft.base().index);
        let is_urgent = self.saved_safe < base && base <= self.sightings.safe;
        if (is_pulse || is_urgent) && !std::mem::replace(&mut self.is_saved, true) {
            self.saved_safe = self.sightings.safe;
            self.sightings.applied.retain(|peer, _| !node.control.directory.is_removed(NodeId(*peer)));
            out.push(Action::Owner(OwnerAction::SaveSightings(self.sightings.clone())));
        }

        if self.needs_durable_tables(node) {
            out.push(Action::PersistTables);
        }
    }

    /// Nobody knows where the log of an absent voter ends. So the tables become durable after the next
    /// entries, at first soon and then ever more rarely.
    fn needs_durable_tables(&mut self, node: &NodeState) -> bool {
        let is_absent = |voter: &&NodeId| **voter != node.raft.id() && !node.connected_peers.contains(voter);
        let absent: BTreeSet<NodeId> = node.control.voters.iter().filter(is_absent).copied().collect();
        if !absent.is_subset(&self.absent) {
            (self.pause_us, self.due_us) = (PAUSE_US_MIN, 0);
        }
        self.absent = absent;

        let (applied, now_us) = (node.raft.applied(), node.now.mono_us);
        let is_due = !self.absent.is_empty() && applied > self.durable && now_us >= self.due_us;
        if is_due {
            (self.durable, self.due_us) = (applied, now_us + self.pause_us);
            self.pause_us = (4 * self.pause_us).min(PAUSE_US_MAX);
        }
        is_due
    }
}
