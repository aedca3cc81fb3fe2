//! Decides what a node saves before a snapshot or a repair replaces its data.
//!
//! An old copy and the voters that have lagged can be a majority that lacks a write. Nothing needs to show
//! that: a leader that returns with its memory even goes on in its old term. An entry is *safe* once a
//! majority and one more voter have had it, or once this node has saved it.
//!
//! Invariant: the node saves all later writes before it gives them up. They are nearly always in its log
//! (`node/src/data_dir/replaced_writes.rs`). Otherwise it saves its tables, and waits for that.

use super::disks::Disks;
use crate::action::{Action, OwnerAction};
use crate::core::node::NodeState;
use outboard_raft::Index;

/// The pause after the tables could not be saved, in microseconds.
const RETRY_US: u64 = 60_000_000;
/// While the voters keep up, further entries become safe within this time, in microseconds.
const PROGRESS_US: u64 = 5_000_000;

pub(crate) struct Rescue {
    safe: Index,
    /// When it last grew or had no need to, in microseconds.
    progress_us: u64,
    /// When the node may begin to save its tables, in microseconds. `None` while it does so.
    due_us: Option<u64>,
}

impl Rescue {
    /// Without a record of the last safe entry, all are safe. That is so after an upgrade or a recovery, and
    /// for an operator who gives up the others.
    pub(crate) fn new(node: &NodeState, safe: Option<Index>) -> Rescue {
        let last = node.raft.last().index;
        // A node that has given up its log may go on with a shorter history.
        Rescue { safe: safe.unwrap_or(last).min(last), progress_us: node.now.mono_us, due_us: Some(0) }
    }

    /// The last safe entry.
    pub(crate) fn safe(&self) -> Index {
        self.safe
    }

    pub(crate) fn on_safe(&mut self, node: &NodeState, index: Index) {
        if index > self.safe || self.safe >= node.raft.applied() {
            (self.safe, self.progress_us) = (self.safe.max(index), node.now.mono_us);
        }
    }

    /// The entry after which the log should stay, because the later ones will be safe soon.
    pub(crate) fn holds_log(&self, node: &NodeState) -> Option<Index> {
        (node.now.mono_us - self.progress_us < PROGRESS_US).then_some(self.safe)
    }

    /// Whether the tables have no write that is only there. If they may have, they are saved.
    #[must_use]
    pub(crate) fn releases_tables(&mut self, node: &NodeState, disks: &Disks, out: &mut Vec<Action>) -> bool {
        let is_released = self.safe >= node.raft.base().index;
        if !is_released && self.due_us.take_if(|due_us| *due_us <= node.now.mono_us).is_some() {
            let reserve = disks.own().map_or(0, |space| space.reserve);
            out.push(Action::Owner(OwnerAction::SaveTables { bytes: disks.live_bytes, reserve }));
        }
        is_released
    }

    pub(crate) fn on_tables_saved(&mut self, node: &NodeState, upto: Option<Index>) {
        self.on_safe(node, upto.unwrap_or_default());
        self.due_us = Some(if upto.is_some() { 0 } else { node.now.mono_us + RETRY_US });
    }
}
