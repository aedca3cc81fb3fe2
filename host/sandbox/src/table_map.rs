//! Where the tables of an engine are stored, after it has cleared or swapped some, or after the
//! tables of an extension were converted.
//!
//! A table is stored under its own number until then. Clearing gives it a new place among the
//! numbers from 3 * 2^30 on, which engines cannot use: an even one, followed by that of its index.
//! The old place becomes garbage, which each node deletes at its own pace. So whatever copies or
//! compares the tables of a generation must keep to [`TableMap::ranges`].
//!
//! A conversion of an extension creates a *branch*: a generation that stores nothing but its map. It
//! shares all tables of its *home* generation, except that those of the extension begin in a new
//! *block* of places there. The *origin* of a table is its number, or its position in such a block.
//!
//! The map is one record in the generation's last table, and thus part of the replicated state.
//! `host/store/FORMAT.md` has its format.

use crate::index;
use bytes::Bytes;
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_tables::{RANGE_TABLES, first_of};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const INDEXED: u32 = 1 << 31;
const FIRST_PLACE: u32 = 3 << 30;
const FIRST_BLOCK: u32 = 15 << 28;
/// A block has the plain tables of a range, its indexed tables, and their indexes.
const BLOCK_PLACES: u32 = 3 * RANGE_TABLES;
/// Marks the first number of a range in the record of a map. No table has this bit.
const BLOCK_MARK: u32 = 1 << 30;
const MAP_TABLE: u32 = u32::MAX;
const NEXT_BLOCK_KEY: &[u8] = b"outboard: next block";
const MAP_KEY: &[u8] = b"outboard: table map";
const DESCRIPTION_KEY: &[u8] = b"outboard: tables";
/// Maximum number of tables that have been moved.
const TABLES_MAX: usize = 4_096;

/// The places of the tables of one generation.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct TableMap {
    generation: u32,
    /// The generation that stores the tables.
    home: u32,
    next_place: u32,
    /// The place of each moved table by its origin. A home and its branches share them.
    places: BTreeMap<u32, u32>,
    /// The first place of a block by the first number of its range.
    blocks: BTreeMap<u32, u32>,
    /// Whether a branch has been made, whose block may be garbage.
    has_branched: bool,
}

/// Where the records of a table are, and its index if it has one.
#[derive(Copy, Clone)]
pub(crate) struct Stored {
    pub(crate) table: Table,
    pub(crate) index: Option<Table>,
}

/// The record of a map: two kinds of pairs after a first number, which is 0 for a branch.
struct MapRecord {
    first: u32,
    places: BTreeMap<u32, u32>,
    blocks: BTreeMap<u32, u32>,
}

impl MapRecord {
    fn decode(record: Option<Bytes>) -> MapRecord {
        let record = record.unwrap_or_default();
        let mut numbers = record.as_chunks().0.iter().map(|bytes| u32::from_le_bytes(*bytes));
        let first = numbers.next().unwrap_or(FIRST_PLACE);
        let (mut places, mut blocks) = (BTreeMap::new(), BTreeMap::new());
        while let Some((from, to)) = numbers.next().zip(numbers.next()) {
            if from >> 30 == 1 {
                blocks.insert(from ^ BLOCK_MARK, to)
            } else {
                places.insert(from, to)
            };
        }
        MapRecord { first, places, blocks }
    }

    fn encode(first: u32, places: &BTreeMap<u32, u32>, blocks: &BTreeMap<u32, u32>) -> Vec<u8> {
        let places = places.iter().flat_map(|(origin, place)| [*origin, *place]);
        let blocks = blocks.iter().flat_map(|(first, block)| [first | BLOCK_MARK, *block]);
        [first].into_iter().chain(places).chain(blocks).flat_map(u32::to_le_bytes).collect()
    }
}

impl TableMap {
    /// Reads the map of a generation with a function that looks up a record.
    pub fn load<E>(generation: u32, get: impl Fn(Table, &[u8]) -> Result<Option<Bytes>, E>) -> Result<TableMap, E> {
        let read = |generation| get(Table::engine(generation, MAP_TABLE), MAP_KEY).map(MapRecord::decode);
        let MapRecord { first, places, blocks } = read(generation)?;
        let Some(&home) = places.get(&0).filter(|_| first == 0) else {
            let has_branched = get(Table::engine(generation, MAP_TABLE), NEXT_BLOCK_KEY)?.is_some();
            return Ok(TableMap { generation, home: generation, next_place: first, places, blocks, has_branched });
        };
        let MapRecord { first: next_place, places, .. } = read(home)?;
        Ok(TableMap { generation, home, next_place, places, blocks, has_branched: true })
    }

    /// Reads the map of a generation from a view.
    pub fn of(view: &dyn View, generation: u32) -> Result<TableMap, StoreError> {
        TableMap::load(generation, |table, key| view.get(table, key))
    }

    /// Whether the current command of a transaction has changed the map of a generation.
    pub fn is_changed(transaction: &Transaction, generation: u32) -> bool {
        transaction.is_written(Table::engine(generation, MAP_TABLE), MAP_KEY)
    }

    /// The table and the key under which a generation has the description of its tables.
    pub fn description_record(generation: u32) -> (Table, &'static [u8]) {
        (Table::engine(generation, MAP_TABLE), DESCRIPTION_KEY)
    }

    /// The generation that stores the tables.
    pub fn home(&self) -> u32 {
        self.home
    }

    /// Stores the map as if no other generation shared its tables. See [`TableMap::share_change`].
    pub(crate) fn save(&self, transaction: &mut Transaction) -> Result<(), StoreError> {
        transaction.put(
            self.table(MAP_TABLE),
            MAP_KEY,
            MapRecord::encode(self.next_place, &self.places, &self.blocks),
        )?;
        if self.generation == self.home { Ok(()) } else { self.save_branch(transaction) }
    }

    /// The current command has changed the map of the `active` generation, which shares all tables
    /// with the `standby` except those in the range that begins at `first`. Makes the change hold for
    /// both. Returns false, and does nothing, if it has moved a table of that range.
    pub fn share_change(
        transaction: &mut Transaction,
        [active, standby]: [u32; 2],
        first: u32,
    ) -> Result<bool, StoreError> {
        let earlier = |generation| TableMap::load(generation, |table, key| transaction.before_command(table, key));
        let (before, other) = (earlier(active)?, earlier(standby)?);
        let mut map = TableMap::load(active, |table, key| transaction.get(table, key))?;
        if !map.moved_within(first).eq(before.moved_within(first)) {
            return Ok(false);
        }
        map.places.extend(other.moved_within(first));
        let record = MapRecord::encode(map.next_place, &map.places, &earlier(map.home)?.blocks);
        transaction.put(map.table(MAP_TABLE), MAP_KEY, record).map(|()| true)
    }

    /// The origins and places of the moved tables in the range that begins at `first`.
    fn moved_within(&self, first: u32) -> impl Iterator<Item = (&u32, &u32)> {
        self.places.iter().filter(move |(origin, _)| self.number_at(**origin).is_some_and(|it| first_of(it) == first))
    }

    fn save_branch(&self, transaction: &mut Transaction) -> Result<(), StoreError> {
        let record = MapRecord::encode(0, &[(0, self.home)].into(), &self.blocks);
        transaction.put(Table::engine(self.generation, MAP_TABLE), MAP_KEY, record)
    }

    /// Makes a new generation share all tables with this one, except that it has empty ones in the
    /// range that begins at `first`. Returns false, and does nothing, if all blocks were used.
    pub fn branch(&self, transaction: &mut Transaction, generation: u32, first: u32) -> Result<bool, StoreError> {
        let next = transaction.get(self.table(MAP_TABLE), NEXT_BLOCK_KEY)?;
        let block = next.and_then(|bytes| Some(u32::from_le_bytes(*bytes.first_chunk()?))).unwrap_or(FIRST_BLOCK);
        let Some(next) = block.checked_add(BLOCK_PLACES) else { return Ok(false) };
        transaction.put(self.table(MAP_TABLE), NEXT_BLOCK_KEY, next.to_le_bytes().to_vec())?;
        let mut branch = TableMap { generation, ..self.clone() };
        branch.blocks.insert(first, block);
        branch.save_branch(transaction).map(|()| true)
    }

    /// The last table of the home as it would be if this generation were no branch. A backup has
    /// these records, because it stores one generation.
    pub fn own_records(&self, view: &dyn View) -> Result<Vec<(Table, Bytes, Bytes)>, StoreError> {
        let table = self.table(MAP_TABLE);
        let map = match self.generation == self.home {
            true => view.get(table, MAP_KEY)?,
            false => Some(MapRecord::encode(self.next_place, &self.places, &self.blocks).into()),
        };
        let description = view.get(TableMap::description_record(self.generation).0, DESCRIPTION_KEY)?;
        let records =
            [(NEXT_BLOCK_KEY, view.get(table, NEXT_BLOCK_KEY)?), (MAP_KEY, map), (DESCRIPTION_KEY, description)];
        Ok(records.into_iter().filter_map(|(key, value)| Some((table, Bytes::from_static(key), value?))).collect())
    }

    /// Number of moved tables.
    pub(crate) fn len(&self) -> usize {
        self.places.len()
    }

    /// The stored table that has the records of the table with this number.
    pub fn table_of(&self, number: u32) -> Table {
        self.table(self.place(self.origin(number)))
    }

    /// Where the table with this number and its index are.
    pub(crate) fn stored(&self, number: u32) -> Stored {
        let place = self.place(self.origin(number));
        Stored { table: self.table(place), index: index::of(self.table(number)).and_then(|_| self.index_at(place)) }
    }

    /// The index of a table at this place, if it can have one.
    fn index_at(&self, place: u32) -> Option<Table> {
        match place {
            FIRST_BLOCK.. => {
                ((place - FIRST_BLOCK) % BLOCK_PLACES >= RANGE_TABLES).then(|| self.table(place + RANGE_TABLES))
            }
            FIRST_PLACE.. => Some(self.table(place + 1)),
            _ => index::of(self.table(place)),
        }
    }

    /// The number by which the engine knows a stored table. `None` for indexes, garbage, the map,
    /// and the tables of other generations.
    pub fn number(&self, stored: Table) -> Option<u32> {
        let place = (stored.generation() == self.home).then_some(stored.number())?;
        let moved = self.places.iter().find(|(_, other)| **other == place).map(|(origin, _)| *origin);
        self.number_at(moved.or((!self.places.contains_key(&place)).then_some(place))?)
    }

    fn origin(&self, number: u32) -> u32 {
        if self.blocks.is_empty() {
            return number;
        }
        let (plain, shift) = if number & INDEXED == 0 { (number, 0) } else { (number ^ INDEXED, RANGE_TABLES) };
        let block = self.blocks.get(&(plain - plain % RANGE_TABLES));
        block.map_or(number, |block| block + shift + plain % RANGE_TABLES)
    }

    /// The number of the table with this origin, if this generation has one.
    fn number_at(&self, origin: u32) -> Option<u32> {
        if origin < FIRST_BLOCK {
            return (!index::is_index(self.table(origin)) && self.origin(origin) == origin).then_some(origin);
        }
        self.blocks.iter().find_map(|(first, block)| match origin.checked_sub(*block)? {
            offset if offset < RANGE_TABLES => Some(first + offset),
            offset if offset < 2 * RANGE_TABLES => Some((first + offset - RANGE_TABLES) | INDEXED),
            _ => None,
        })
    }

    /// Moves a table to an empty place. Returns false if too many have been moved.
    pub(crate) fn clear(&mut self, number: u32) -> bool {
        self.forget_other_branches();
        self.places.insert(self.origin(number), self.next_place);
        self.next_place = self.next_place.saturating_add(2);
        self.places.len() <= TABLES_MAX && self.next_place < FIRST_BLOCK
    }

    /// Exchanges the places of two tables. Returns false if too many have been moved.
    pub(crate) fn swap(&mut self, one: u32, other: u32) -> bool {
        self.forget_other_branches();
        let [one, other] = [one, other].map(|number| self.origin(number));
        self.places.extend([(one, self.place(other)), (other, self.place(one))]);
        self.places.len() <= TABLES_MAX
    }

    /// Forgets the moved tables of earlier blocks, unless they have taken the place of a table that
    /// is still in use.
    fn forget_other_branches(&mut self) {
        let is_own = |origin: &u32| self.number_at(*origin).is_some();
        let kept = self.places.iter().filter(|(origin, _)| is_own(origin));
        self.places = kept.map(|(origin, place)| (*origin, *place)).collect();
    }

    /// The stored tables of the generation that are not garbage, in ascending order.
    pub fn ranges(&self) -> Vec<Range<Table>> {
        if self.is_plain() {
            return vec![self.table(0)..self.after(MAP_TABLE)];
        }
        let mut ranges = self.data_ranges();
        ranges.push(self.table(MAP_TABLE)..self.after(MAP_TABLE));
        let own = Table::engine(self.generation, MAP_TABLE);
        ranges.extend((self.generation != self.home).then(|| own..Table(own.0.saturating_add(1))));
        ranges
    }

    /// Like [`TableMap::ranges`], without the last table: see [`TableMap::own_records`].
    pub fn data_ranges(&self) -> Vec<Range<Table>> {
        if self.is_plain() { vec![self.table(0)..self.table(MAP_TABLE)] } else { self.ranges_of(None, true) }
    }

    /// Like [`TableMap::data_ranges`], without the indexes of moved tables. With `first`, only the
    /// tables of the extension whose range begins there.
    pub fn record_ranges(&self, first: Option<u32>) -> Vec<Range<Table>> {
        self.ranges_of(first, false)
    }

    fn ranges_of(&self, only: Option<u32>, with_indexes: bool) -> Vec<Range<Table>> {
        let span = |start: u32, length: u32| self.table(start)..self.table(start + length);
        let unmoved = |first: u32| [first, first | INDEXED].map(|start| span(start, RANGE_TABLES));
        let block = |start: &u32| span(*start, if with_indexes { BLOCK_PLACES } else { 2 * RANGE_TABLES });
        let areas: Vec<Range<Table>> = match only {
            Some(first) => self.blocks.get(&first).map_or_else(|| unmoved(first).to_vec(), |start| vec![block(start)]),
            None => std::iter::once(span(0, FIRST_PLACE)).chain(self.blocks.values().map(block)).collect(),
        };
        let tables_at = |place: u32, with_index: bool| {
            let index = self.index_at(place).filter(|_| with_index);
            [Some(self.table(place)), index].into_iter().flatten().map(|table| table..Table(table.0 + 1))
        };
        let replaced = self
            .blocks
            .keys()
            .flat_map(|first| unmoved(*first).into_iter().chain([span(first | BLOCK_MARK, RANGE_TABLES)]));
        let mut holes: Vec<_> =
            replaced.chain(self.places.keys().flat_map(|origin| tables_at(*origin, true))).collect();
        holes.sort_by_key(|hole| hole.start);
        let mut ranges = Vec::new();
        for Range { mut start, end } in areas {
            for hole in holes.iter().filter(|hole| hole.start < end) {
                ranges.push(start..hole.start);
                start = start.max(hole.end);
            }
            ranges.push(start..end);
        }
        let is_wanted = |number: u32| only.is_none_or(|first| (number & !INDEXED).wrapping_sub(first) < RANGE_TABLES);
        let moved = self.places.iter().filter(|(origin, _)| self.number_at(**origin).is_some_and(is_wanted));
        let used: BTreeSet<u32> = moved.map(|(_, place)| *place).collect();
        ranges.extend(used.into_iter().flat_map(|place| tables_at(place, with_indexes)));
        // A step of a conversion ends with a range, so the replay of a log depends on this boundary.
        let (numbered, others) = ranges.into_iter().partition(|range| range.start < self.table(FIRST_PLACE));
        [merged(numbered), merged(others)].concat()
    }

    /// Whether every table is stored under its own number.
    fn is_plain(&self) -> bool {
        self.places.is_empty() && self.blocks.is_empty() && !self.has_branched
    }

    fn place(&self, origin: u32) -> u32 {
        self.places.get(&origin).copied().unwrap_or(origin)
    }

    fn table(&self, place: u32) -> Table {
        Table::engine(self.home, place)
    }

    fn after(&self, place: u32) -> Table {
        Table(self.table(place).0.saturating_add(1))
    }
}

/// Sorts ranges, and joins those that touch or overlap.
pub fn merged(mut ranges: Vec<Range<Table>>) -> Vec<Range<Table>> {
    ranges.retain(|range| range.start < range.end);
    ranges.sort_by_key(|range| range.start);
    ranges.dedup_by(|next, last| {
        let touches = next.start <= last.end;
        if touches {
            last.end = last.end.max(next.end);
        }
        touches
    });
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{MemoryStore, Store};

    const RANGE: u32 = 874_670_000;
    const PLAIN: [u32; 4] = [0, 1, RANGE, RANGE + 9_999];
    const COUNTED: [u32; 4] = [INDEXED, INDEXED + 1, INDEXED + RANGE, INDEXED + RANGE + 9_999];

    fn places(map: &TableMap, numbers: impl IntoIterator<Item = u32>) -> BTreeSet<Table> {
        numbers
            .into_iter()
            .map(|number| map.stored(number))
            .flat_map(|at| [Some(at.table), at.index])
            .flatten()
            .collect()
    }

    fn is_among(ranges: &[Range<Table>], table: &Table) -> bool {
        ranges.iter().any(|range| range.contains(table))
    }

    #[test]
    fn the_block_of_a_branch_is_garbage_for_its_home() {
        let mut transaction = Transaction::new(MemoryStore::new().view());
        let load = |generation, transaction: &Transaction| {
            TableMap::load(generation, |table, key| transaction.get(table, key)).expect("reads")
        };
        assert!(load(1, &transaction).branch(&mut transaction, 2, RANGE).expect("a short key"));
        assert!(!is_among(&load(1, &transaction).ranges(), &load(2, &transaction).table_of(RANGE)));
    }

    #[test]
    fn both_sides_of_a_change_share_what_is_done_to_the_tables_of_the_base() {
        let mut transaction = Transaction::new(MemoryStore::new().view());
        let load = |generation, transaction: &Transaction| {
            TableMap::load(generation, |table, key| transaction.get(table, key)).expect("reads")
        };
        let change = |generation, transaction: &mut Transaction, change: fn(&mut TableMap) -> bool| {
            transaction.commit_command();
            let mut map = load(generation, transaction);
            assert!(change(&mut map));
            map.save(transaction).expect("a short key");
        };
        for (old, new) in [(1, 2), (2, 3)] {
            change(old, &mut transaction, |map| map.clear(RANGE));
            assert!(load(old, &transaction).branch(&mut transaction, new, RANGE).expect("a short key"));
            let stored = |numbers: [u32; 2], transaction: &Transaction| {
                [old, new].map(|generation| numbers.map(|number| load(generation, transaction).table_of(number)))
            };
            let own = stored([RANGE, RANGE + 1], &transaction);
            for sides in [[old, new], [new, old], [new, old]] {
                let [[one, other], _] = stored([0, 1], &transaction);
                change(sides[0], &mut transaction, |map| map.swap(0, 1) && map.clear(2));
                assert!(TableMap::share_change(&mut transaction, sides, RANGE).expect("a short key"));
                assert_eq!(stored([0, 1], &transaction), [[other, one]; 2]);
                assert_eq!(stored([RANGE, RANGE + 1], &transaction), own);
                assert!(own[0].iter().all(|table| is_among(&load(old, &transaction).ranges(), table)));
            }
            change(new, &mut transaction, |map| map.swap(0, RANGE + 1));
            assert!(!TableMap::share_change(&mut transaction, [new, old], RANGE).expect("reads"));
        }
    }

    #[test]
    fn exactly_the_places_of_tables_and_their_indexes_are_in_use() {
        let numbers = || PLAIN.into_iter().chain(COUNTED);
        let mut transaction = Transaction::new(MemoryStore::new().view());
        let mut map = TableMap::load(2, |table, key| transaction.get(table, key)).expect("reads");
        let mut ever = places(&map, numbers());
        for step in 0..200_usize {
            let mut generation = map.generation;
            match step % 7 {
                0 => assert!(map.swap(PLAIN[step % 4], PLAIN[step / 4 % 4])),
                1 => assert!(map.swap(COUNTED[step % 4], COUNTED[step / 4 % 4])),
                2 if step % 3 == 0 && step > 20 => generation += 1,
                _ => assert!(map.clear(numbers().nth(step * step / 3 % 8).expect("there are eight"))),
            }
            map.save(&mut transaction).expect("a short key");
            if generation != map.generation {
                assert!(map.branch(&mut transaction, generation, RANGE).expect("a short key"));
            }
            let loaded = TableMap::load(generation, |table, key| transaction.get(table, key)).expect("reads");
            let before = std::mem::replace(&mut map, loaded);
            let (of_base, own): (Vec<u32>, Vec<u32>) = numbers().partition(|number| number & !INDEXED < RANGE);
            assert_eq!(places(&map, of_base.clone()), places(&before, of_base));
            assert!(map == before || places(&map, own.clone()).is_disjoint(&ever), "a branch begins empty");
            let used = places(&map, numbers());
            assert_eq!(used.len(), 12, "no two tables share a place");
            ever.extend(&used);
            for table in &ever {
                assert_eq!(is_among(&map.ranges(), table), used.contains(table), "{step}: {table}");
                let number = numbers().find(|number| map.table_of(*number) == *table);
                assert_eq!(map.number(*table), number);
                let is_own = number.is_some_and(|number| own.contains(&number));
                assert_eq!(is_among(&map.record_ranges(Some(RANGE)), table), is_own, "{step}: {table}");
            }
        }
    }
}
