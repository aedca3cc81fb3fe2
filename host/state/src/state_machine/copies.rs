//! Copies of the state: the records of a snapshot, and the confirmation of an installed one
//! (`control/origin.rs`).

use super::garbage::{is_among, used_tables};
use super::{Published, StateMachine};
use crate::control::origin;
use crate::halt::Halt;
use outboard_raft::{Index, NodeId};
use outboard_sandbox::TableMap;
use outboard_store::{Batch, RecordIter, StoreError};
use outboard_wire::command::CONTENT_CHECK_LEVEL;

impl Published {
    /// The records of the active engine, without those of tables that it has cleared.
    pub fn engine_records(&self) -> Result<RecordIter, StoreError> {
        let map = TableMap::of(&*self.view, self.state.generation)?;
        let ranges = map.data_ranges().into_iter();
        // The iterators are created now, so that they do not keep the view.
        let records: Vec<_> =
            ranges.map(|used| self.view.clone().records_between((used.start, b""), used.end)).collect();
        Ok(Box::new(records.into_iter().flatten().chain(map.own_records(&*self.view)?.into_iter().map(Ok))))
    }

    /// All records that belong into a snapshot that the node `sender` sends.
    pub fn snapshot_records(&self, sender: NodeId) -> RecordIter {
        let used = match used_tables(&*self.view, &self.generations) {
            Ok(used) => used,
            Err(error) => return Box::new(std::iter::once(Err(error))),
        };
        let records = Box::new(self.view.clone().records().filter(move |record| match record {
            Ok((table, ..)) => table.generation() == 0 || is_among(&used, *table),
            Err(_) => true,
        }));
        if self.state.format_level >= CONTENT_CHECK_LEVEL { origin::mark(records, sender) } else { records }
    }
}

impl StateMachine {
    /// All members had the same content as this node at the index `at`.
    pub fn confirm_copy(&mut self, at: Index) -> Result<(), Halt> {
        if at > self.installed_at {
            let mut batch = Batch::new(self.store.applied());
            origin::delete(&mut batch)?;
            self.store.commit(batch)?;
            self.control.copied_from = None;
        }
        Ok(())
    }
}
