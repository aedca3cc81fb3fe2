//! Where the tables of an engine are stored, after it has cleared or swapped some.
//!
//! A table is stored under its own number until then. Clearing gives it a new place among the
//! numbers from 3 * 2^30 on, which engines cannot use: an even one, followed by that of its index.
//! The old place becomes garbage, which each node deletes at its own pace. So whatever copies or
//! compares the tables of a generation must keep to [`TableMap::ranges`].
//!
//! The map is one record in the generation's last table, and thus part of the replicated state: the
//! next new place, then the number and the place of each moved table, 4 bytes each, little-endian.

use crate::index;
use outboard_store::{StoreError, Table, Transaction, View};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const FIRST_PLACE: u32 = 3 << 30;
const MAP_TABLE: u32 = u32::MAX;
const MAP_KEY: &[u8] = b"outboard: table map";
/// Maximum number of tables that have been moved.
const TABLES_MAX: usize = 4_096;

/// The places of the tables of one generation.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct TableMap {
    generation: u32,
    next_place: u32,
    places: BTreeMap<u32, u32>,
}

/// Where the records of a table are, and its index if it has one.
#[derive(Copy, Clone)]
pub(crate) struct Stored {
    pub(crate) table: Table,
    pub(crate) index: Option<Table>,
}

impl TableMap {
    /// Reads the map of a generation with a function that looks up a record.
    pub fn load<E>(
        generation: u32,
        get: impl FnOnce(Table, &[u8]) -> Result<Option<bytes::Bytes>, E>,
    ) -> Result<TableMap, E> {
        let record = get(Table::engine(generation, MAP_TABLE), MAP_KEY)?.unwrap_or_default();
        let mut numbers = record.as_chunks().0.iter().map(|bytes| u32::from_le_bytes(*bytes));
        let next_place = numbers.next().unwrap_or(FIRST_PLACE);
        let places = std::iter::from_fn(|| numbers.next().zip(numbers.next())).collect();
        Ok(TableMap { generation, next_place, places })
    }

    /// Reads the map of a generation from a view.
    pub fn of(view: &dyn View, generation: u32) -> Result<TableMap, StoreError> {
        TableMap::load(generation, |table, key| view.get(table, key))
    }

    /// Whether the current command of a transaction has changed the map of a generation.
    pub fn is_changed(transaction: &Transaction, generation: u32) -> bool {
        transaction.is_written(Table::engine(generation, MAP_TABLE), MAP_KEY)
    }

    pub(crate) fn save(&self, transaction: &mut Transaction) -> Result<(), StoreError> {
        let numbers = self.places.iter().flat_map(|(number, place)| [*number, *place]);
        let record: Vec<u8> = [self.next_place].into_iter().chain(numbers).flat_map(u32::to_le_bytes).collect();
        transaction.put(self.table(MAP_TABLE), MAP_KEY, record)
    }

    /// Number of moved tables.
    pub(crate) fn len(&self) -> usize {
        self.places.len()
    }

    /// The stored table that has the records of the table with this number.
    pub fn table_of(&self, number: u32) -> Table {
        self.table(self.place(number))
    }

    /// Where the table with this number and its index are.
    pub(crate) fn stored(&self, number: u32) -> Stored {
        let place = self.place(number);
        let index = match index::of(self.table(number)) {
            Some(_) if place >= FIRST_PLACE => Some(self.table(place + 1)),
            Some(_) => index::of(self.table(place)),
            None => None,
        };
        Stored { table: self.table(place), index }
    }

    /// The number by which the engine knows a stored table of this generation. `None` for indexes,
    /// garbage and the map.
    pub fn number(&self, stored: Table) -> Option<u32> {
        let place = stored.number();
        let moved = self.places.iter().find(|(_, other)| **other == place).map(|(number, _)| *number);
        moved.or((!index::is_index(stored) && !self.places.contains_key(&place)).then_some(place))
    }

    /// Moves a table to an empty place. Returns false if too many have been moved.
    pub(crate) fn clear(&mut self, number: u32) -> bool {
        self.places.insert(number, self.next_place);
        self.next_place = self.next_place.saturating_add(2);
        self.places.len() <= TABLES_MAX && self.next_place < MAP_TABLE - 1
    }

    /// Exchanges the places of two tables. Returns false if too many have been moved.
    pub(crate) fn swap(&mut self, one: u32, other: u32) -> bool {
        self.places.extend([(one, self.place(other)), (other, self.place(one))]);
        self.places.len() <= TABLES_MAX
    }

    /// The stored tables of the generation that are not garbage, in ascending order.
    pub fn ranges(&self) -> Vec<Range<Table>> {
        let at = |number: u64| Table(self.table(0).0.saturating_add(number));
        if self.places.is_empty() {
            return vec![at(0)..at(1 << 32)];
        }
        let used: BTreeSet<u32> = self.places.values().copied().collect();
        let left = self.places.keys().filter(|number| !used.contains(number));
        let with_index = |number: &u32| [Some(self.table(*number)), index::of(self.table(*number))];
        let garbage: BTreeSet<Table> = left.flat_map(with_index).flatten().collect();
        let (mut ranges, mut start) = (Vec::new(), at(0));
        for table in garbage.into_iter().chain([self.table(FIRST_PLACE)]) {
            ranges.push(start..table);
            start = Table(table.0 + 1);
        }
        ranges.extend(used.range(FIRST_PLACE..).map(|place| at((*place).into())..at(u64::from(*place) + 2)));
        ranges.push(at(MAP_TABLE.into())..at(1 << 32));
        ranges.retain(|range| range.start < range.end);
        ranges
    }

    /// Like [`TableMap::ranges`], without the map and the indexes of moved tables.
    pub fn record_ranges(&self) -> Vec<Range<Table>> {
        let records = |range: Range<Table>| match range.start.number() {
            MAP_TABLE => None,
            FIRST_PLACE.. => Some(range.start..Table(range.start.0 + 1)),
            _ => Some(range),
        };
        self.ranges().into_iter().filter_map(records).collect()
    }

    fn place(&self, number: u32) -> u32 {
        self.places.get(&number).copied().unwrap_or(number)
    }

    fn table(&self, number: u32) -> Table {
        Table::engine(self.generation, number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{MemoryStore, Store};

    const INDEXED: u32 = 1 << 31;

    #[test]
    fn exactly_the_places_of_tables_and_their_indexes_are_in_use() {
        let store = MemoryStore::new();
        let mut map = TableMap::of(&*store.view(), 2).expect("reads");
        let numbers = [0, 1, 2, INDEXED, INDEXED + 1];
        let all = |map: &TableMap| numbers.map(|number| map.stored(number));
        let places =
            |map: &TableMap| all(map).into_iter().flat_map(|at| [Some(at.table), at.index]).flatten().collect();
        let mut ever: BTreeSet<Table> = places(&map);
        for step in 0..40 {
            match step % 5 {
                0 => map.swap(step % 3, (step + 1) % 3),
                1 => map.swap(INDEXED, INDEXED + 1),
                _ => map.clear(numbers[(step * step / 3) as usize % 5]),
            };
            let used: BTreeSet<Table> = places(&map);
            assert_eq!(used.len(), 7, "no two tables share a place");
            ever.extend(&used);
            for table in &ever {
                assert_eq!(map.ranges().iter().any(|range| range.contains(table)), used.contains(table));
                let number = numbers.into_iter().find(|number| map.stored(*number).table == *table);
                assert_eq!(map.number(*table), number);
            }
        }
        let mut transaction = Transaction::new(store.view());
        map.save(&mut transaction).expect("a short key");
        assert_eq!(TableMap::load(2, |table, key| transaction.get(table, key)).expect("reads"), map);
    }
}
