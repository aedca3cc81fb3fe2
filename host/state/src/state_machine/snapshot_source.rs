//! The records or the files of a snapshot, for a sender that reads them in parts.

use crate::control::origin;
use bytes::Bytes;
use outboard_raft::NodeId;
use outboard_store::{Batch, OutgoingFiles, RecordIter, StoreError, Table, View};
use std::ops::Range;
use std::sync::Arc;

const CONTROL_TABLES: Range<Table> = Table::control(0)..Table::engine(1, 0);

/// Returns sorted files with the records that [`SnapshotSource::new`] has for the same arguments,
/// unless the view has no files.
pub(super) fn files(
    view: &dyn View,
    mut tables: Vec<Range<Table>>,
    origin: Option<NodeId>,
) -> Result<Option<OutgoingFiles>, StoreError> {
    tables.insert(0, CONTROL_TABLES);
    let mut last = Batch::new(view.applied());
    if let Some(sender) = origin {
        origin::mark_batch(view, &mut last, sender)?;
    }
    Ok(view.files(&tables, &last))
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
    /// The control state and these tables of engines. If there is an `origin`, the first record
    /// names it.
    pub(super) fn new(view: &Arc<dyn View>, mut tables: Vec<Range<Table>>, origin: Option<NodeId>) -> SnapshotSource {
        tables.insert(0, CONTROL_TABLES);
        let view = view.starting_at(Table::control(0), b"").unwrap_or_else(|| view.clone());
        SnapshotSource { view, tables, origin, after: None }
    }

    /// Returns the records after this one, without the files that have only earlier records.
    /// Returns `None` if some of them were given up before.
    pub fn after(self, last: Option<(Table, Bytes)>) -> Option<SnapshotSource> {
        if last < self.after {
            return None;
        }
        let view = last.as_ref().and_then(|(table, key)| self.view.starting_at(*table, key));
        Some(SnapshotSource { view: view.unwrap_or(self.view), after: last, ..self })
    }

    /// Whether more records were given up here than in `other`.
    pub fn is_ahead_of(&self, other: &SnapshotSource) -> bool {
        self.after > other.after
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
