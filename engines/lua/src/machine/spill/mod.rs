//! Tables whose fields are stored one by one, so that a call pays only for the fields that it uses.
//!
//! A table in the changes of an image *spills* when it gets large: each field that can stand alone
//! moves to a record of its own. The other fields stay in the changes. An interpreter loads a record
//! when it looks for the key, and all records of a table before it uses that table as a whole.
//!
//! - `record` is the stored form of a field.
//! - `split` decides which fields spill, and finds the records that a call has changed.

mod record;
mod split;

use std::collections::{BTreeMap, BTreeSet};

use super::Lua;
use super::table::{Absent, Sizes, Table, TableRef};
use super::value::{Val, Word};
pub use split::{RecordChange, RecordChanges};
pub(super) use split::{Repeats, Splitter};

/// The records of spilled tables, as the embedding program has stored them.
pub trait Records {
    /// The record of a key in the table with this number.
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>>;
    /// All records of a table, in any order.
    fn all(&self, table: u32) -> Vec<Vec<u8>>;
}

/// How many records there are, and their total length.
#[derive(Copy, Clone, Default, Eq, PartialEq)]
pub struct Volume {
    /// The number of records.
    pub records: u32,
    /// Their length in bytes.
    pub bytes: u32,
}

/// What the changes of an image say about the records of one table.
#[derive(Clone, Default)]
pub(super) struct Spill {
    pub(super) number: u32,
    pub(super) volume: Volume,
    /// Those of the whole table. Its length and the order of its keys depend on them.
    pub(super) sizes: Sizes,
    /// The objects and long strings of the image that the records refer to.
    pub(super) shared: Vec<Word>,
}

/// A spilled table of an interpreter.
struct Spilled {
    spill: Spill,
    /// The keys that were looked up, and the records that they had.
    loaded: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

/// The spilled tables of an interpreter.
pub(super) struct Spills {
    records: Box<dyn Records>,
    /// By the indexes of the tables.
    tables: BTreeMap<u32, Spilled>,
    /// Whether a record has brought a table, which changes without a mark on a restored object.
    pub(super) has_loaded_table: bool,
}

impl Spills {
    pub(super) fn new(records: Box<dyn Records>, spills: Vec<(TableRef, Spill)>) -> Spills {
        let tables = spills.into_iter().map(|(table, spill)| (table.0, Spilled { spill, loaded: BTreeMap::new() }));
        Spills { records, tables: tables.collect(), has_loaded_table: false }
    }

    /// The values of the image that any record may refer to.
    pub(super) fn shared(&self) -> impl Iterator<Item = Word> {
        self.tables.values().flat_map(|spilled| spilled.spill.shared.iter().copied())
    }
}

impl Lua {
    /// Loads the field of a spilled table that has no value for the key, and returns its value.
    #[cold]
    pub(super) fn load_field(&mut self, table: TableRef, key: Word) -> Word {
        let Some(name) = record::key(key, &self.heap.strings) else { return Word::NIL };
        let spills = self.spills.as_mut().expect("a table has spilled");
        let spilled = spills.tables.get_mut(&table.0).expect("it has spilled");
        if spilled.loaded.contains_key(&name) {
            return Word::NIL;
        }

        let stored = spills.records.get(spilled.spill.number, &name);
        let value = stored.as_ref().map_or(Word::NIL, |it| record::decode(it, &spilled.spill.shared, &mut self.heap).1);
        spilled.loaded.insert(name, stored);
        spills.has_loaded_table |= value.table().is_some();

        if !value.is_nil() {
            let is_changed = self.heap.tables[table].is_changed;
            self.heap.set(table, key, value);
            self.heap.tables[table].is_changed = is_changed;
        }
        value
    }

    /// Gives a table all its fields, if it has spilled.
    #[inline(always)]
    pub(crate) fn load_table(&mut self, table: TableRef) {
        if self.heap.tables[table].absent == Absent::Spilled {
            self.load_all_fields(table);
        }
    }

    #[cold]
    fn load_all_fields(&mut self, table: TableRef) {
        let spills = self.spills.as_mut().expect("a table has spilled");
        let spilled = spills.tables.get_mut(&table.0).expect("it has spilled");
        let entries = self.heap.tables[table].entries();
        let mut fields: Vec<(Word, Word)> = entries.map(|(key, value)| (key.into(), value.into())).collect();

        for stored in spills.records.all(spilled.spill.number) {
            let name = record::key_of(&stored);
            if !spilled.loaded.contains_key(name) {
                let (key, value) = record::decode(&stored, &spilled.spill.shared, &mut self.heap);
                spills.has_loaded_table |= value.table().is_some();
                fields.push((key, value));
                spilled.loaded.insert(name.to_vec(), Some(stored));
            }
        }

        // The layout must not depend on the fields that were loaded before.
        let sizes = spilled.spill.sizes;
        self.heap.resizing(table, |table, strings| {
            let (metatable, is_changed) = (table.metatable, table.is_changed);
            *table = Table { metatable, is_changed, goes_by_chains: true, ..Table::of_fields(fields, sizes, strings) };
        });
    }

    /// Loads a value and all tables in it, for code that reads them without loading.
    #[inline(always)]
    pub fn load_deeply(&mut self, value: Val) {
        if self.spills.is_some()
            && let Val::Table(table) = value
        {
            self.load_tables_from(table);
        }
    }

    #[cold]
    fn load_tables_from(&mut self, first: TableRef) {
        let (mut pending, mut seen) = (vec![first], BTreeSet::from([first.0]));
        while let Some(table) = pending.pop() {
            self.load_table(table);
            let contents = self.heap.tables[table].entries().flat_map(|(key, value)| [key, value]);
            pending.extend(contents.filter_map(|it| Word::from(it).table()).filter(|inner| seen.insert(inner.0)));
        }
    }
}
