//! Copies of the state: the records of a snapshot, and the confirmation of an installed one
//! (`control/origin.rs`).

use super::garbage::used_tables;
use super::{Published, StateMachine};
use crate::control::origin;
use crate::halt::Halt;
use bytes::Bytes;
use outboard_raft::{Index, NodeId};
use outboard_sandbox::TableMap;
use outboard_store::{Batch, RecordIter, StoreError, Table, View};
use outboard_wire::level::Feature;
use std::ops::Range;
use std::sync::Arc;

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
        match self.snapshot_source(sender) {
            Ok(source) => source.records(),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }

    /// The same records, for a sender that reads them in parts.
    pub fn snapshot_source(&self, sender: NodeId) -> Result<SnapshotSource, StoreError> {
        let mut tables = used_tables(&*self.view, &self.generations)?;
        tables.insert(0, Table::control(0)..Table::engine(1, 0));
        Ok(SnapshotSource {
            view: self.view.starting_at(Table::control(0), b"").unwrap_or_else(|| self.view.clone()),
            tables,
            origin: self.state.has(Feature::ContentCheck).then_some(sender),
            after: None,
        })
    }
}

/// The records of a snapshot that its receiver does not have yet.
#[derive(Clone)]
pub struct SnapshotSource {
    view: Arc<dyn View>,
    /// The tables that are not garbage, in ascending order.
    tables: Vec<Range<Table>>,
    /// The node that the first record names as the source.
    origin: Option<NodeId>,
    /// The table and the key of the last record that the receiver has.
    after: Option<(Table, Bytes)>,
}

impl SnapshotSource {
    /// Returns the records after this one, without the files that have only earlier records.
    /// Returns `None` if some of them were given up before.
    pub fn after(self, last: Option<(Table, Bytes)>) -> Option<SnapshotSource> {
        if last < self.after {
            return None;
        }
        let view = last.as_ref().and_then(|(table, key)| self.view.starting_at(*table, key));
        Some(SnapshotSource { view: view.unwrap_or(self.view), after: last, ..self })
    }

    /// Iterates over the records.
    pub fn records(&self) -> RecordIter {
        let SnapshotSource { view, tables, origin, after } = self.clone();
        let origin = origin.filter(|_| after.is_none());
        let (first, key) = after.clone().unwrap_or((Table::control(0), Bytes::new()));
        let records = tables.into_iter().filter(move |range| range.end > first).flat_map(move |range| {
            view.clone().records_between((range.start, &b""[..]).max((first, &key[..])), range.end)
        });
        let records = Box::new(records.skip_while(move |record| {
            record.as_ref().is_ok_and(|(table, key, _)| after == Some((*table, key.clone())))
        }));
        match origin {
            Some(sender) => origin::mark(records, sender),
            None => records,
        }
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
