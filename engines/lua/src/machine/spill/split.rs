//! Divides tables into records and the fields that stay, while the changes of an image are captured.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{self, Holding};
use super::{Spill, Spilled, Volume};
use crate::machine::Lua;
use crate::machine::image::Original;
use crate::machine::table::{Absent, Sizes, Table, TableRef};
use crate::machine::value::Word;

/// A table spills when its records would have more bytes than this.
const TABLE_BYTES_MAX: usize = 16 << 10;
/// A long string that more places than this have is not copied into their records.
const COPIES_MAX: u32 = 8;

/// What several places in the changes refer to.
#[derive(Default)]
pub(in crate::machine) struct Repeats {
    /// The objects that do not belong to the image.
    pub(in crate::machine) objects: BTreeSet<Original>,
    /// The indexes of strings, and how many further places have them.
    pub(in crate::machine) strings: BTreeMap<u32, u32>,
}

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

/// The fields of a table.
#[derive(Default)]
struct Divided {
    /// The keys and records of those that can stand alone.
    records: Vec<(Vec<u8>, Vec<u8>)>,
    staying: Vec<(Word, Word)>,
}

/// Divides each table that the changes reach, once.
pub(in crate::machine) struct Splitter<'a> {
    lua: &'a Lua,
    /// The objects that belong to the image.
    of_image: &'a BTreeMap<Original, u32>,
    repeats: Repeats,
    /// Whether the changes are large enough for a further table to spill.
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
        repeats: Repeats,
    ) -> Option<Splitter<'a>> {
        let spilled = lua.spills.iter().flat_map(|spills| spills.tables.values());
        let unreached: BTreeSet<u32> = spilled.map(|it| it.spill.number).collect();
        let is_large = bytes > TABLE_BYTES_MAX;
        if !is_large && unreached.is_empty() {
            return None;
        }
        let next_number = unreached.last().map_or(0, |last| last + 1);
        Some(Splitter { lua, of_image, repeats, is_large, unreached, next_number, changes: RecordChanges::default() })
    }

    /// If a table spills, this notes the changes of its records, and returns the fields that stay.
    pub(in crate::machine) fn split(&mut self, table: TableRef) -> Option<(Spill, Table)> {
        let heap = &self.lua.heap;
        let (contents, spilled) = (&heap.tables[table], self.spilled(table));
        let is_written = contents.is_changed || table.0 >= heap.tables.pinned();
        if spilled.is_none() && !(self.is_large && is_written) {
            return None;
        }

        let mut spill = spilled.map_or_else(Spill::default, |it| it.spill.clone());
        let Divided { records, staying } = self.divide(contents, &mut spill.shared);
        if spilled.is_some() {
            self.unreached.remove(&spill.number);
        } else if records.iter().map(|(_, record)| record.len()).sum::<usize>() > TABLE_BYTES_MAX {
            spill.number = self.next_number;
            self.next_number += 1;
        } else {
            return None;
        }

        let loaded = spilled.into_iter().flat_map(|it| &it.loaded);
        let mut old = BTreeMap::from_iter(loaded.filter_map(|(key, record)| Some((&key[..], record.as_deref()?))));
        for (key, record) in records {
            let before = old.remove(&key[..]);
            self.replace(&mut spill, key, before, Some(record));
        }
        for (key, before) in old {
            self.replace(&mut spill, key.to_vec(), Some(before), None);
        }
        self.changes.volume.records += spill.volume.records;
        self.changes.volume.bytes += spill.volume.bytes;

        // As in Lua, clearing a field never shrinks the table.
        if contents.absent != Absent::Spilled {
            spill.sizes = contents.sizes();
        } else if let Some(outside) = (spill.volume.records + staying.len() as u32).checked_sub(spill.sizes.elements) {
            spill.sizes.nodes = spill.sizes.nodes.max(outside);
        }
        let staying = Table::of_fields(staying, Sizes::default(), &heap.strings);
        Some((spill, Table { metatable: contents.metatable, ..staying }))
    }

    /// Returns the changes, once every table has been [split](Splitter::split).
    pub(in crate::machine) fn finish(self) -> RecordChanges {
        RecordChanges { dropped: self.unreached.into_iter().collect(), ..self.changes }
    }

    fn spilled(&self, table: TableRef) -> Option<&'a Spilled> {
        self.lua.spills.as_ref()?.tables.get(&table.0)
    }

    /// Encodes the fields that can stand alone, and adds to the `shared` values.
    fn divide(&self, table: &Table, shared: &mut Vec<Word>) -> Divided {
        let mut positions = BTreeMap::from_iter(shared.iter().map(|value| value.bits()).zip(0..));
        let mut hold = |value: Word| {
            if !self.is_of_image(value) {
                return if self.may_copy(value) { Holding::Copy } else { Holding::Impossible };
            }
            Holding::Shared(*positions.entry(value.bits()).or_insert_with(|| {
                shared.push(value);
                shared.len() - 1
            }))
        };

        let mut divided = Divided::default();
        for (key, value) in table.entries().map(|(key, value)| (Word::from(key), Word::from(value))) {
            if let Some(name) = record::key(key, &self.lua.heap.strings)
                && let Some(record) = record::encode(&name, value, &self.lua.heap, &mut hold)
            {
                divided.records.push((name, record));
            } else {
                divided.staying.push((key, value));
            }
        }
        divided
    }

    fn is_of_image(&self, value: Word) -> bool {
        match value.string() {
            Some(string) => self.lua.heap.strings.is_fixed(string),
            None => Original::of(value.val()).is_some_and(|original| self.of_image.contains_key(&original)),
        }
    }

    fn may_copy(&self, value: Word) -> bool {
        if let Some(string) = value.string() {
            return self.repeats.strings.get(&string.0).is_none_or(|further| *further < COPIES_MAX);
        }
        value.table().is_some_and(|table| {
            let is_special = self.lua.heap.tables[table].is_library() || self.spilled(table).is_some();
            !is_special && !self.repeats.objects.contains(&Original::Table(table.0))
        })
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
