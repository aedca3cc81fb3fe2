//! Refuses commands that make the tables larger while no majority has room on disk. The engine
//! executes every command; whether it is refused depends on what it has written.

use super::batch::{Batch, Decided, outcome};
use super::engines::Engines;
use super::replicated::Replicated;
use crate::halt::Halt;
use outboard_raft::NodeId;
use outboard_sandbox::TableMap;
use outboard_wire::client::Response;

/// Growth that is allowed for a command that moves tables, in bytes.
const MAP_BYTES_MAX: u64 = 4 << 10;

/// Sets which disks are full, as the leader has proposed.
pub(super) fn set(state: &mut Replicated, nodes: &[u64]) {
    state.applied.full_disks.set(nodes);
    state.control.full_disks = state.applied.full_disks.clone();
    match names(state) {
        names if names.is_empty() => {
            tracing::info!("enough disks have free space again: all writes are accepted")
        }
        names => tracing::warn!(disks = names, "a disk is almost full: writes that add data are refused"),
    }
}

/// Discards the writes of a successful command if they add data while a disk is full, and
/// returns the refusal in that case.
pub(super) fn refuse_growth(
    state: &mut Replicated,
    engines: &mut Engines,
    batch: &mut Batch,
) -> Result<Option<Decided>, Halt> {
    if state.applied.full_disks.is_empty() || state.applied.full_disks.admit(batch.txn.command_growth()?) {
        return Ok(None);
    }
    // Clearing a large table frees its space, but writes a record.
    if TableMap::is_changed(&batch.txn, state.applied.generation) && batch.txn.command_growth()? <= MAP_BYTES_MAX {
        return Ok(None);
    }
    engines.discard_writes(&mut batch.txn);
    let text = format!(
        "DISKFULL the disk of {} is almost full, so writes that add data are refused; delete data or free up disk \
         space (see: outboard status)",
        names(state)
    );
    Ok(Some((outcome::REJECTED, Response::Rejected(text))))
}

fn names(state: &Replicated) -> String {
    let name = |node: &u64| {
        let listed = state.control.directory.get(NodeId(*node));
        listed.map_or_else(|| NodeId(*node).to_string(), |listed| listed.name.clone())
    };
    state.applied.full_disks.nodes().iter().map(name).collect::<Vec<_>>().join(", ")
}
