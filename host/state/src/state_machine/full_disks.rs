//! Refuses commands that make the tables larger while no majority has room on disk. The engine
//! executes every command; whether it is refused depends on what it has written.

use super::StateMachine;
use super::batch::{Batch, outcome};
use super::commands::Decided;
use crate::halt::Halt;
use outboard_raft::NodeId;
use outboard_sandbox::TableMap;
use outboard_wire::client::Response;

/// Growth that is allowed for a command that moves tables, in bytes.
const MAP_BYTES_MAX: u64 = 4 << 10;

impl StateMachine {
    /// Sets which disks are full, as the leader has proposed.
    pub(super) fn set_full_disks(&mut self, nodes: &[u64]) {
        self.applied_state.full_disks.set(nodes);
        self.control.full_disks = self.applied_state.full_disks.clone();
        match self.full_disk_names() {
            names if names.is_empty() => {
                tracing::info!("enough disks have free space again: all writes are accepted")
            }
            names => tracing::warn!(disks = names, "a disk is almost full: writes that add data are refused"),
        }
    }

    /// Discards the writes of a successful command if they add data while a disk is full, and
    /// returns the refusal in that case.
    pub(super) fn refuse_growth(&mut self, batch: &mut Batch) -> Result<Option<Decided>, Halt> {
        if self.applied_state.full_disks.is_empty() || self.applied_state.full_disks.admit(batch.txn.command_growth()?)
        {
            return Ok(None);
        }
        // Clearing a large table frees its space, but writes a record.
        if TableMap::is_changed(&batch.txn, self.applied_state.generation)
            && batch.txn.command_growth()? <= MAP_BYTES_MAX
        {
            return Ok(None);
        }
        self.discard_writes(batch);
        let text = format!(
            "DISKFULL the disk of {} is almost full, so writes that add data are refused; delete data or free up disk \
             space (see: outboard status)",
            self.full_disk_names()
        );
        Ok(Some((outcome::REJECTED, Response::Rejected(text))))
    }

    fn full_disk_names(&self) -> String {
        let name = |node: &u64| {
            let listed = self.control.directory.get(NodeId(*node));
            listed.map_or_else(|| NodeId(*node).to_string(), |listed| listed.name.clone())
        };
        self.applied_state.full_disks.nodes().iter().map(name).collect::<Vec<_>>().join(", ")
    }
}
