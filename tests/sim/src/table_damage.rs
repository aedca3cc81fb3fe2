//! Damages the files of the tables of one node, so that their checksums do not match.
//!
//! The node finds the damage when it applies an entry, answers a read, sends a snapshot, hashes its
//! content, checks its files or starts. It must then replace its tables with a snapshot, and no
//! client may get a wrong response in the meantime.

use crate::checks::{Checked, violation};
use crate::plan::Fault;
use crate::simulation::Simulation;
use bytes::Bytes;
use outboard_store::{RangeIter, RecordIter, StoreError, Table, View};
use std::sync::Arc;

impl Simulation<'_> {
    /// Returns false if the cluster could not recover from damage in the tables of this node.
    pub(crate) fn damage_tables(&mut self, number: usize) -> bool {
        if !self.may_damage() || !self.nodes[number].is_sound() {
            return false;
        }
        // A start reads only the control tables.
        let first = *self.fault_random(Fault::TableDamage).pick(&[Table(0), Table::engine(1, 0)]);
        self.trace.line(self.now, || format!("the tables of n{} are damaged from table {first} on", number + 1));
        self.nodes[number].store.damage_from(first);
        true
    }

    /// Restarts a node that has found damage in its tables, without them.
    pub(crate) fn on_damage_found(&mut self, number: usize, what: &str) -> Checked {
        let node = &self.nodes[number];
        let id = node.id;
        if !node.store.was_damaged() {
            return violation("start", format!("{id} sets tables aside that are not damaged: {what}"));
        }
        self.trace.line(self.now, || format!("{id} sets its damaged tables aside"));
        self.figures.set_aside += 1;
        self.restart_without_tables(number);
        Ok(())
    }
}

/// A view that cannot read the tables from `first` on.
pub(crate) struct DamagedView {
    pub(crate) intact: Arc<dyn View>,
    pub(crate) first: Table,
}

pub(crate) fn damage() -> StoreError {
    StoreError::Corrupt { what: "injected damage".into() }
}

impl View for DamagedView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if table >= self.first { Err(damage()) } else { self.intact.get(table, key) }
    }

    fn scan(
        &self,
        table: Table,
        start: &[u8],
        end: Option<&[u8]>,
        limit: usize,
        reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        if table >= self.first { Err(damage()) } else { self.intact.scan(table, start, end, limit, reverse) }
    }

    fn applied(&self) -> u64 {
        self.intact.applied()
    }

    fn range(self: Arc<Self>, table: Table, start: &[u8], end: Option<&[u8]>, reverse: bool) -> RangeIter {
        if table >= self.first {
            return Box::new(std::iter::once(Err(damage())));
        }
        self.intact.clone().range(table, start, end, reverse)
    }

    fn records_between(self: Arc<Self>, start: (Table, &[u8]), end: Table) -> RecordIter {
        let first = self.first;
        let records = self.intact.clone().records_between(start, end);
        Box::new(
            records.map(move |record| record.and_then(|read| if read.0 >= first { Err(damage()) } else { Ok(read) })),
        )
    }
}
