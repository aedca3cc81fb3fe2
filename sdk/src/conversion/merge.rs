//! Merges several records, the *pieces*, into one.
//!
//! A call has only the target tables and the pieces that have changed. It finds the other pieces by
//! splitting the merged record with the opposite conversion, applies the changes, and merges all
//! pieces again. So the engine's function always sees all current pieces, in whatever order they
//! have arrived.
//!
//! Splitting does not always return the pieces that were merged: one may be missing and have got a
//! default, or have a field that the merged record lacks. The difference is then stored as a *note*
//! in the table [`NOTES`]. Invariant: the split of a merged record, corrected by its note, is
//! exactly its pieces. A record that has been split by the opposite conversion needs no note, so
//! the invariant also holds for the tables of an old engine at the switch.
//!
//! An engine that takes over the tables changes merged records and leaves their notes. So a note
//! counts only while the record has the value for which it was written, and while it agrees with
//! what the changes say about the pieces before.

use std::collections::BTreeMap;

use super::{Conversion, ConvertRecord, Converted, Record, place, quoted};
use crate::error::Result;
use crate::hash::stable_hash;
use crate::store::ReadTables;
use crate::table::{Table, TableValue};

/// Table (4 bytes, big-endian) and key of a merged record -> the hash of its value (8 bytes), then
/// the corrections. Each is the table of a piece (4 bytes), its key, and its value or [`ABSENT`].
/// Keys and values begin with their length (4 bytes). Numbers in the value are little-endian.
pub(super) const NOTES: u32 = 999_999_999;
/// The length of the value of a piece that does not exist.
const ABSENT: u32 = u32::MAX;

/// The records that become one record: all that currently exist, and at least one.
///
/// The function of a rule `merge(TABLE, function)` receives them, and must put a record with
/// [`Pieces::key`] into that table. It may also put and count what is derived from this record. Any
/// piece can be missing, because pieces arrive one after the other. The function must not fail
/// then, but use a default.
pub struct Pieces {
    key: Vec<u8>,
    records: Vec<Record>,
}

impl Pieces {
    /// The key of the merged record.
    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// All pieces, in order of table and key.
    pub fn records(&self) -> &[Record] {
        &self.records
    }

    /// The value of the first piece in a table.
    pub fn value(&self, table: u32) -> Option<&[u8]> {
        self.records.iter().find(|piece| piece.table == table).map(|piece| &piece.value[..])
    }

    /// The value of the first piece in a table with a type. Returns an error if the bytes are not a
    /// valid `T`.
    pub fn get<T: TableValue>(&self, table: &Table<T>) -> Result<Option<T>> {
        self.value(table.number()).map(|value| table.unpack(value.to_vec())).transpose()
    }
}

/// How records are merged.
pub struct Merge {
    /// The table of the merged records.
    pub table: u32,
    /// Puts a merged record.
    pub merge: fn(&Pieces, &mut Converted) -> Result<()>,
    /// Returns the key of the record to which a piece belongs; `None` if that is the piece's key.
    pub key_of: Option<KeyOf>,
}

type KeyOf = fn(&Record) -> Result<Vec<u8>>;

impl Merge {
    fn key_of(&self, piece: &Record) -> Result<Vec<u8>> {
        self.key_of.map_or_else(|| Ok(piece.key.clone()), |key_of| key_of(piece))
    }
}

/// A record that waits to be merged.
pub(super) struct Piece {
    whole: Whole,
    record: Record,
}

impl Piece {
    pub(super) fn new(
        record: Record,
        merge: &'static Merge,
        piece_tables: &'static [u32],
        split: Option<ConvertRecord>,
    ) -> Result<Piece> {
        Ok(Piece { whole: Whole { key: merge.key_of(&record)?, merge, piece_tables, split }, record })
    }
}

/// The values of pieces, by table and key.
type Values = BTreeMap<(u32, Vec<u8>), Vec<u8>>;

/// A merged record, which need not exist.
struct Whole {
    key: Vec<u8>,
    merge: &'static Merge,
    piece_tables: &'static [u32],
    split: Option<ConvertRecord>,
}

/// Replaces the pieces from before and after some changes by what the target tables hold for their
/// merged records, and by what they must hold afterwards.
pub(super) fn resolve(
    conversion: &Conversion,
    old: &mut Converted,
    new: &mut Converted,
    tables: &dyn ReadTables,
) -> Result<()> {
    let mut changed = BTreeMap::new();
    for (side, converted) in [&mut *old, &mut *new].into_iter().enumerate() {
        for Piece { whole, record: Record { table, key, value } } in std::mem::take(&mut converted.pieces) {
            // Pieces of two rules are not merged, but reported as records with the same key.
            let id = (whole.merge.table, whole.key.clone(), whole.piece_tables);
            let (_, sides) = changed.entry(id).or_insert_with(|| (whole, [Values::new(), Values::new()]));
            sides[side].insert((table, key), value);
        }
    }
    for (whole, [before, mut after]) in changed.into_values() {
        let (table, key) = (whole.merge.table, &whole.key);
        let note_key = [&table.to_be_bytes(), &key[..]].concat();
        let note = tables.get(NOTES, &note_key);
        let mut pieces = Values::new();
        if let Some(stored) = tables.get(table, key) {
            pieces = values(whole.split(&stored));
            let is_current =
                |noted: &Values| before.keys().chain(after.keys()).all(|piece| noted.get(piece) == before.get(piece));
            if let Some(noted) = note.as_ref().and_then(|note| corrected(&pieces, &stored, note)).filter(is_current) {
                pieces = noted;
            }
            if pieces.is_empty() {
                return Err(conversion.same_key(&Converted::default(), table, key));
            }
            *whole.merge(conversion, &whole.pieces(pieces.clone()), old)? = stored;
        }
        if let Some(note) = note {
            old.put(NOTES, note_key.clone(), note);
        }
        pieces.retain(|piece, _| !before.contains_key(piece));
        pieces.append(&mut after);
        if !pieces.is_empty() {
            let pieces = whole.pieces(pieces);
            let merged = whole.merge(conversion, &pieces, new)?;
            let split = whole.split(merged);
            if split != pieces.records {
                let note = note_for(&values(split), merged, &values(pieces.records));
                new.put(NOTES, note_key, note);
            }
        }
    }
    Ok(())
}

fn values(records: Vec<Record>) -> Values {
    records.into_iter().map(|Record { table, key, value }| ((table, key), value)).collect()
}

impl Whole {
    fn pieces(&self, values: Values) -> Pieces {
        let records = values.into_iter().map(|((table, key), value)| Record { table, key, value }).collect();
        Pieces { key: self.key.clone(), records }
    }

    /// Calls the engine's function, and returns the value that it has put for the merged record.
    fn merge<'a>(&self, conversion: &Conversion, pieces: &Pieces, out: &'a mut Converted) -> Result<&'a mut Vec<u8>> {
        let table = self.merge.table;
        let start = out.records.len();
        (self.merge.merge)(pieces, out)?;
        let merged = out.records[start..].iter_mut().find(|record| place(record) == (table, &self.key));
        merged.map(|record| &mut record.value).ok_or_else(|| {
            conversion.error(&format!("does not put the merged record {} into table {table}", quoted(&self.key)))
        })
    }

    /// Returns the pieces into which the opposite conversion splits a value, in order. There are none
    /// if it fails, which it may do for a record that was merged from only some pieces.
    fn split(&self, value: &[u8]) -> Vec<Record> {
        let mut converted = Converted::default();
        let record = Record { table: self.merge.table, key: self.key.clone(), value: value.to_vec() };
        if self.split.is_none_or(|split| split(record, &mut converted).is_err()) {
            return Vec::new();
        }
        let has_key = |record: &Record| match self.merge.key_of {
            Some(key_of) => key_of(record).is_ok_and(|key| key == self.key),
            None => record.key == self.key,
        };
        converted.records.retain(|record| self.piece_tables.contains(&record.table) && has_key(record));
        converted.records.sort_unstable();
        converted.records
    }
}

/// Returns the note that corrects the split of a merged value to its pieces.
fn note_for(split: &Values, merged: &[u8], pieces: &Values) -> Vec<u8> {
    let mut note = stable_hash(merged).to_le_bytes().to_vec();
    let absent = split.keys().filter(|piece| !pieces.contains_key(piece));
    let different = pieces.keys().filter(|piece| split.get(piece) != pieces.get(piece));
    for piece @ (table, key) in absent.chain(different) {
        note.extend_from_slice(&table.to_le_bytes());
        for bytes in [Some(key), pieces.get(piece)] {
            note.extend_from_slice(&bytes.map_or(ABSENT, |bytes| bytes.len() as u32).to_le_bytes());
            note.extend(bytes.into_iter().flatten());
        }
    }
    note
}

/// Applies a note to the split of a merged value. Returns `None` if it is for another value.
fn corrected(split: &Values, merged: &[u8], note: &[u8]) -> Option<Values> {
    fn number(rest: &mut &[u8]) -> Option<u32> {
        Some(u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?))
    }
    let mut rest = note.strip_prefix(&stable_hash(merged).to_le_bytes())?;
    let mut pieces = split.clone();
    while !rest.is_empty() {
        let (table, key_bytes) = (number(&mut rest)?, number(&mut rest)?);
        let piece = (table, rest.split_off(..key_bytes as usize)?.to_vec());
        match number(&mut rest)? {
            ABSENT => pieces.remove(&piece),
            value_bytes => pieces.insert(piece, rest.split_off(..value_bytes as usize)?.to_vec()),
        };
    }
    Some(pieces)
}
