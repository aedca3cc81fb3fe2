//! The tables that are in use, and the deletion of all others: those of earlier engines, and those
//! that an engine has cleared. These deletions are not part of the replicated state.

use super::StateMachine;
use crate::halt::Halt;
use bytes::Bytes;
use outboard_sandbox::{TableMap, merged};
use outboard_store::{Batch, StoreError, Table, View};
use outboard_wire::limits::CONVERT_BYTES_MAX;
use std::ops::Range;

/// Number of records that one commit deletes from tables that are no longer used.
const GARBAGE_RECORDS: usize = 512;
/// Where the search for such tables begins.
pub(super) const FIRST_GARBAGE: Option<(Table, Bytes)> = Some((Table::engine(1, 0), Bytes::new()));

/// The tables of these generations that are not garbage, in ascending order.
pub(super) fn used_tables(view: &dyn View, generations: &[u32]) -> Result<Vec<Range<Table>>, StoreError> {
    let mut used = Vec::new();
    for generation in generations {
        used.extend(TableMap::of(view, *generation)?.ranges());
    }
    // A generation can share tables with another one.
    Ok(merged(used))
}

/// Whether a table is in one of these ascending ranges.
pub(super) fn is_among(ranges: &[Range<Table>], table: Table) -> bool {
    ranges.get(ranges.partition_point(|range| range.end <= table)).is_some_and(|range| range.start <= table)
}

impl StateMachine {
    /// The generations whose tables are in use.
    pub(super) fn generations(&self) -> Vec<u32> {
        let current = self.control.changes.current().filter(|change| change.needs_standby());
        let mut generations = vec![self.applied_state.generation];
        generations.extend(current.map(|change| change.standby().generation));
        generations.sort_unstable();
        generations.dedup();
        generations
    }

    /// Deletes some records of tables that are no longer used. Returns false if there are none.
    pub fn remove_garbage(&mut self) -> Result<bool, Halt> {
        let Some((table, key)) = self.garbage.clone() else { return Ok(false) };
        let mut lowest = Table::engine(1, 0);
        let last = Table::engine(u32::MAX, 0);
        for used in used_tables(&*self.store.view(), &self.generations())?.into_iter().chain([last..last]) {
            let start = if table < lowest { (lowest, &b""[..]) } else { (table, &key[..]) };
            let mut batch = Batch::new(self.store.applied());
            let mut bytes = 0;
            let mut last = None;
            for record in self.store.view().records_between(start, used.start).take(GARBAGE_RECORDS) {
                let (table, key, value) = record?;
                batch.delete(table, &key)?;
                bytes += value.len();
                last = Some((table, Bytes::copy_from_slice(&key)));
                if bytes >= CONVERT_BYTES_MAX {
                    break;
                }
            }
            if last.is_some() {
                self.store.commit(batch)?;
                self.garbage = last;
                return Ok(true);
            }
            lowest = used.end;
        }
        self.garbage = None;
        Ok(false)
    }
}
