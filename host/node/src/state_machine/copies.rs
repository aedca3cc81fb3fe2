//! Copies of the state: the records of a snapshot, and the confirmation of an installed one
//! (`control/origin.rs`).

use super::{Published, StateMachine};
use crate::control::origin;
use crate::error::Halt;
use outboard_raft::{Index, NodeId};
use outboard_store::{Batch, RecordIter};
use outboard_wire::command::CONTENT_CHECK_LEVEL;

impl Published {
    /// All records that belong into a snapshot that the node `sender` sends.
    pub(crate) fn snapshot_records(&self, sender: NodeId) -> RecordIter {
        let used = self.generations.clone();
        let records = Box::new(self.view.clone().records().filter(move |record| match record {
            Ok((table, ..)) => table.generation() == 0 || used.contains(&table.generation()),
            Err(_) => true,
        }));
        if self.state.format_level >= CONTENT_CHECK_LEVEL { origin::mark(records, sender) } else { records }
    }
}

impl StateMachine {
    /// All members had the same content as this node at the index `at`.
    pub(crate) fn confirm_copy(&mut self, at: Index) -> Result<(), Halt> {
        if at > self.installed_at {
            let mut batch = Batch::new(self.store.applied());
            origin::delete(&mut batch)?;
            self.store.commit(batch)?;
            self.control.copied_from = None;
        }
        Ok(())
    }
}
