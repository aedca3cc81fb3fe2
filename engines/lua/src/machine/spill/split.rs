//! Divides tables into records and the fields that stay, while the changes of an image are captured.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{self, Holding};
use super::{Spill, Spilled, Volume};
use crate::machine::Lua;
use crate::machine::image::Original;
use crate::machine::table::{Table, TableRef};
use crate::machine::value::Word;

/// Tables begin to spill when changes would have more bytes than this.
const CHANGES_BYTES_MAX: usize = 16 << 10;
/// A table with fewer fields than this does not begin to spill.
const FIELDS_MIN: usize = 8;

/// A record that is new, different or gone.
#[derive(Eq, PartialEq)]
pub struct RecordChange {
    /// The number of its table.
    pub table: u32,
    /// Its key in that table, of any length.
    pub key: Vec<u8>,
    /// `None` if it is gone.
    pub record: Option<Vec<u8>>,
}

/// How the [records](super::Records) differ from the stored ones.
#[derive(Default, Eq, PartialEq)]
pub struct RecordChanges {
    /// The changes of single records.
    pub changed: Vec<RecordChange>,
    /// The numbers of the tables that nothing reaches any more, whose records are all gone.
    pub dropped: Vec<u32>,
    /// All records after these changes.
    pub volume: Volume,
}

impl RecordChanges {
    /// Whether all records are as they were.
    pub fn is_empty(&self) -> bool {
        self.changed.is_empty() && self.dropped.is_empty()
    }
}

/// Divides each table that the changes reach, once.
pub(in crate::machine) struct Splitter<'a> {
    lua: &'a Lua,
    /// The objects that belong to the image.
    of_image: &'a BTreeMap<Original, u32>,
    /// The other objects to which more than one place refers.
    repeated: BTreeSet<Original>,
    /// Whether further tables spill.
    is_large: bool,
    /// The numbers of the spilled tables that have not been reached yet.
    unreached: BTreeSet<u32>,
    next_number: u32,
    changes: RecordChanges,
}

impl<'a> Splitter<'a> {
    /// Returns `None` if no table spills in changes that have this many bytes with all loaded fields.
    pub(in crate::machine) fn new(
        lua: &'a Lua,
        bytes: usize,
        of_image: &'a BTreeMap<Original, u32>,
        repeated: BTreeSet<Original>,
    ) -> Option<Splitter<'a>> {
        let spilled = lua.spills.iter().flat_map(|spills| spills.tables.values());
        let unreached: BTreeSet<u32> = spilled.map(|it| it.spill.number).collect();
        let is_large = bytes > CHANGES_BYTES_MAX;
        if !is_large && unreached.is_empty() {
            return None;
        }
        let next_number = unreached.last().map_or(0, |last| last + 1);
        Some(Splitter { lua, of_image, repeated, is_large, unreached, next_number, changes: RecordChanges::default() })
    }

    /// If a table spills, this notes the changes of its records, and returns the fields that stay.
    pub(in crate::machine) fn split(&mut self, table: TableRef) -> Option<(Spill, Table)> {
        let heap = &self.lua.heap;
        let contents = &heap.tables[table];
        let (mut spill, mut old) = match self.spilled(table) {
            Some(Spilled { spill, loaded }) => {
                self.unreached.remove(&spill.number);
                let records = loaded.iter().filter_map(|(key, record)| Some((&key[..], record.as_deref()?)));
                (spill.clone(), records.collect())
            }
            None if self.begins_to_spill(table) => {
                self.next_number += 1;
                (Spill { number: self.next_number - 1, ..Spill::default() }, BTreeMap::new())
            }
            None => return None,
        };

        let mut staying = Vec::new();
        for (key, value) in contents.entries().map(|(key, value)| (Word::from(key), Word::from(value))) {
            let mut hold = |object| self.hold(object, &mut spill.shared);
            if let Some(name) = record::key(key, &heap.strings)
                && let Some(new) = record::encode(&name, value, heap, &mut hold)
            {
                let before = old.remove(&name[..]);
                self.replace(&mut spill, name, before, Some(new));
            } else {
                staying.push((key, value));
            }
        }
        for (name, before) in old {
            self.replace(&mut spill, name.to_vec(), Some(before), None);
        }

        self.changes.volume.records += spill.volume.records;
        self.changes.volume.bytes += spill.volume.bytes;
        Some((spill, Table { metatable: contents.metatable, ..Table::of_fields(staying, &heap.strings) }))
    }

    /// Returns the changes, once every table has been [split](Splitter::split).
    pub(in crate::machine) fn finish(self) -> RecordChanges {
        RecordChanges { dropped: self.unreached.into_iter().collect(), ..self.changes }
    }

    fn spilled(&self, table: TableRef) -> Option<&'a Spilled> {
        self.lua.spills.as_ref()?.tables.get(&table.0)
    }

    fn begins_to_spill(&self, table: TableRef) -> bool {
        // A call that only reads a table leaves it as it is.
        let tables = &self.lua.heap.tables;
        let is_written = tables[table].is_changed || table.0 >= tables.pinned();
        self.is_large && is_written && tables[table].count() >= FIELDS_MIN
    }

    fn hold(&self, object: Word, shared: &mut Vec<Word>) -> Holding {
        let original = Original::of(object.val()).expect("it is an object");
        if self.of_image.contains_key(&original) {
            return Holding::Shared(shared.iter().position(|it| *it == object).unwrap_or_else(|| {
                shared.push(object);
                shared.len() - 1
            }));
        }
        let stands_alone = |table: &TableRef| {
            let is_special = self.lua.heap.tables[*table].is_library() || self.spilled(*table).is_some();
            !is_special && !self.repeated.contains(&original)
        };
        object.table().filter(stands_alone).map_or(Holding::Impossible, Holding::Copy)
    }

    fn replace(&mut self, spill: &mut Spill, key: Vec<u8>, before: Option<&[u8]>, record: Option<Vec<u8>>) {
        if before == record.as_deref() {
            return;
        }
        if let Some(before) = before {
            spill.volume.records -= 1;
            spill.volume.bytes -= before.len() as u32;
        }
        if let Some(record) = &record {
            spill.volume.records += 1;
            spill.volume.bytes += record.len() as u32;
        }
        self.changes.changed.push(RecordChange { table: spill.number, key, record });
    }
}
