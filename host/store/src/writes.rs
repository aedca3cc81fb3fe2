//! Writes that are not in the store yet: one list with the newest write of each key. Deletions are
//! kept as tombstones.
//!
//! The list has two layers. The writes of the current command replace those that were kept before,
//! and remember them for a rollback. Keeping a command therefore moves nothing. The list is not
//! sorted; `order.rs` sorts what a scan needs.
//!
//! Invariant: the keys with a kept write come first in the list.

use std::ops::Deref;

use bytes::Bytes;
use hashbrown::HashTable;

use crate::{
    Table,
    key::{self, Hashed},
    sort::sort_by_key,
};

/// The new value of a key, or `None` if the key is deleted.
pub(crate) type Write = Option<Bytes>;

/// Number of bytes that count for each write in addition to its key and value: its approximate
/// overhead in memory.
pub(crate) const WRITE_BYTES: usize = 64;

/// A value of at least this size has its own allocation, which the write buffer and readers share
/// instead of copying it, in bytes.
pub(crate) const SHARED_BYTES: usize = 2 << 10;

/// Maximum size of the block for short keys and values, in bytes. Replaced values stay in it, so
/// further ones get their own allocations.
const PACKED_BYTES_MAX: usize = 128 << 10;

/// Number of writes of a command that are sorted without an allocation.
const FEW_WRITES: usize = 8;

/// A borrowed key or value.
#[derive(Copy, Clone, Debug)]
pub(crate) enum Lent<'a> {
    Slice(&'a [u8]),
    Shared(&'a Bytes),
}

impl<'a> Lent<'a> {
    pub(crate) fn slice(self) -> &'a [u8] {
        match self {
            Lent::Slice(slice) => slice,
            Lent::Shared(bytes) => bytes,
        }
    }

    pub(crate) fn to_bytes(self) -> Bytes {
        match self {
            Lent::Slice(slice) => Bytes::copy_from_slice(slice),
            Lent::Shared(bytes) => bytes.clone(),
        }
    }
}

impl Deref for Lent<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.slice()
    }
}

/// An encoded key or a value in the list.
#[derive(Clone, Debug)]
enum Piece {
    /// A part of [`Writes::packed`].
    Packed {
        start: u32,
        length: u32,
    },
    Own(Bytes),
}

impl Piece {
    fn len(&self) -> usize {
        match self {
            Piece::Packed { length, .. } => *length as usize,
            Piece::Own(bytes) => bytes.len(),
        }
    }
}

/// A part of the writes. The writes of a layer are numbered in the order of their first appearance.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Layer {
    /// Those of the commands that were kept.
    Kept,
    /// Those of the current command.
    Command,
}

/// The writes of a batch and of its current command.
#[derive(Clone, Debug, Default)]
pub(crate) struct Writes {
    list: Vec<Entry>,
    /// The places in `list`, by the hashes of the keys.
    places: HashTable<u32>,
    packed: Vec<u8>,
    kept: Extent,
    /// The keys that the current command has written.
    command: Vec<Touched>,
    command_bytes: usize,
    savepoint: Option<Savepoint>,
}

#[derive(Clone, Debug)]
struct Entry {
    encoded: Piece,
    hash: u64,
    newest: Option<Piece>,
    /// Its place in [`Writes::command`].
    touched: Option<u32>,
}

#[derive(Clone, Debug)]
struct Touched {
    place: u32,
    /// The kept write, if the key has one.
    before: Option<Piece>,
    /// Whether the key is in [`Savepoint::replaced`].
    is_saved: bool,
}

/// A number of writes, and their accounting size in bytes.
#[derive(Copy, Clone, Debug, Default)]
struct Extent {
    len: usize,
    bytes: usize,
}

#[derive(Clone, Debug)]
struct Savepoint {
    list_len: usize,
    command: Extent,
    /// The writes at the savepoint that were replaced since, by their places in the command.
    replaced: Vec<(u32, Option<Piece>)>,
}

impl Writes {
    /// Creates a list that has room for this many short writes.
    pub(crate) fn with_capacity(writes: usize) -> Writes {
        Writes {
            list: Vec::with_capacity(writes),
            places: HashTable::with_capacity(writes),
            packed: Vec::with_capacity(PACKED_BYTES_MAX.min(writes * WRITE_BYTES)),
            ..Writes::default()
        }
    }

    /// Returns the newest write of a key and its layer, if there is one.
    pub(crate) fn get(&self, key: Hashed<'_>) -> Option<(Option<Lent<'_>>, Layer)> {
        let entry = &self.list[self.find(key)?];
        Some((self.value(&entry.newest), if entry.touched.is_some() { Layer::Command } else { Layer::Kept }))
    }

    /// Returns the kept write of a key, if there is one.
    pub(crate) fn get_kept(&self, key: Hashed<'_>) -> Option<Option<Lent<'_>>> {
        self.find(key).filter(|place| *place < self.kept.len).map(|place| self.at(Layer::Kept, place).1)
    }

    /// Adds a write to the current command. Returns whether it had written the key before.
    pub(crate) fn set(&mut self, key: Hashed<'_>, value: Option<Lent<'_>>) -> bool {
        let newest = value.map(|value| self.pack(&[], value));
        let place = self.find(key).unwrap_or_else(|| self.push(key));
        let entry = &mut self.list[place];
        self.command_bytes += size(&entry.encoded, &newest);
        let before = std::mem::replace(&mut entry.newest, newest);
        let Some(touched) = entry.touched else {
            entry.touched = Some(self.command.len() as u32);
            self.command.push(Touched { place: place as u32, before, is_saved: false });
            return false;
        };
        self.command_bytes -= size(&entry.encoded, &before);
        if let Some(savepoint) = &mut self.savepoint
            && (touched as usize) < savepoint.command.len
            && !std::mem::replace(&mut self.command[touched as usize].is_saved, true)
        {
            savepoint.replaced.push((touched, before));
        }
        true
    }

    /// Keeps the writes of the current command.
    pub(crate) fn keep(&mut self) {
        self.kept.bytes += std::mem::take(&mut self.command_bytes);
        for Touched { place, before, .. } in self.command.drain(..) {
            let entry = &mut self.list[place as usize];
            entry.touched = None;
            if (place as usize) < self.kept.len {
                self.kept.bytes -= size(&entry.encoded, &before);
            }
        }
        self.kept.len = self.list.len();
        self.savepoint = None;
    }

    /// Discards the writes of the current command.
    pub(crate) fn rollback(&mut self) {
        self.savepoint = None;
        self.truncate(self.kept.len, Extent::default());
    }

    pub(crate) fn set_savepoint(&mut self) {
        for (touched, _) in self.savepoint.iter().flat_map(|earlier| &earlier.replaced) {
            self.command[*touched as usize].is_saved = false;
        }
        let command = Extent { len: self.command.len(), bytes: self.command_bytes };
        self.savepoint = Some(Savepoint { list_len: self.list.len(), command, replaced: Vec::new() });
    }

    /// Returns the number of keys that the current command had written at the savepoint.
    pub(crate) fn len_at_savepoint(&self) -> usize {
        self.savepoint.as_ref().expect("a savepoint was set").command.len
    }

    pub(crate) fn rollback_to_savepoint(&mut self) {
        let Savepoint { list_len, command, replaced } = self.savepoint.take().expect("a savepoint was set");
        for (touched, write) in replaced {
            let touched = &mut self.command[touched as usize];
            touched.is_saved = false;
            self.list[touched.place as usize].newest = write;
        }
        self.truncate(list_len, command);
    }

    /// Returns the number of keys in a layer.
    pub(crate) fn len(&self, layer: Layer) -> usize {
        match layer {
            Layer::Kept => self.kept.len,
            Layer::Command => self.command.len(),
        }
    }

    /// Returns the accounting size of a layer in bytes: keys with their tables, values, and a
    /// constant for each write.
    pub(crate) fn bytes(&self, layer: Layer) -> usize {
        match layer {
            Layer::Kept => self.kept.bytes,
            Layer::Command => self.command_bytes,
        }
    }

    /// Returns the encoded key and the value of a layer's write with this number.
    pub(crate) fn at(&self, layer: Layer, number: usize) -> (Lent<'_>, Option<Lent<'_>>) {
        let entry = match layer {
            Layer::Kept => &self.list[number],
            Layer::Command => &self.list[self.command[number].place as usize],
        };
        let write = match (layer, entry.touched) {
            (Layer::Kept, Some(touched)) => &self.command[touched as usize].before,
            (Layer::Kept, None) | (Layer::Command, _) => &entry.newest,
        };
        (self.lend(&entry.encoded), self.value(write))
    }

    /// Returns the kept writes in any order.
    pub(crate) fn kept(&self) -> impl Iterator<Item = (Hashed<'_>, Option<Lent<'_>>)> {
        (0..self.kept.len).map(|place| {
            let (encoded, value) = self.at(Layer::Kept, place);
            let (table, key) = key::split(encoded.slice());
            (Hashed { table, key, hash: self.list[place].hash }, value)
        })
    }

    /// Returns the writes of a layer with their encoded keys, in the order of those.
    pub(crate) fn sorted(&self, layer: Layer) -> impl Iterator<Item = (Lent<'_>, Option<Lent<'_>>)> {
        let len = self.len(layer);
        let mut few: [u32; FEW_WRITES] = std::array::from_fn(|number| number as u32);
        let (few_len, mut many) = if len <= FEW_WRITES { (len, Vec::new()) } else { (0, (0..len as u32).collect()) };
        if len > 1 {
            let numbers = if many.is_empty() { &mut few[..len] } else { &mut many[..] };
            sort_by_key(numbers, |number| self.at(layer, number as usize).0.slice());
        }
        few.into_iter().take(few_len).chain(many).map(move |number| self.at(layer, number as usize))
    }

    /// Returns the writes of a layer, sorted by (table, key).
    pub(crate) fn records(&self, layer: Layer) -> impl Iterator<Item = (Table, &[u8], Option<&[u8]>)> {
        self.sorted(layer).map(|(encoded, value)| {
            let (table, key) = key::split(encoded.slice());
            (table, key, value.map(Lent::slice))
        })
    }

    fn find(&self, key: Hashed<'_>) -> Option<usize> {
        let is_it = |place: &u32| {
            let entry = &self.list[*place as usize];
            entry.hash == key.hash && key.is(&self.lend(&entry.encoded))
        };
        self.places.find(key.hash, is_it).map(|place| *place as usize)
    }

    /// Adds a key without a write, and returns its place.
    fn push(&mut self, key: Hashed<'_>) -> usize {
        let place = self.list.len();
        let encoded = self.pack(&key.prefix(), Lent::Slice(key.key));
        self.list.push(Entry { encoded, hash: key.hash, newest: None, touched: None });
        let short = u32::try_from(place).expect("a batch has fewer than 2^32 keys");
        self.places.insert_unique(key.hash, short, |place| self.list[*place as usize].hash);
        place
    }

    /// Returns to a state in which the list and the current command were this long.
    fn truncate(&mut self, list_len: usize, command: Extent) {
        for Touched { place, before, .. } in self.command.drain(command.len..) {
            let entry = &mut self.list[place as usize];
            (entry.newest, entry.touched) = (before, None);
        }
        for (place, entry) in (list_len..).zip(self.list.drain(list_len..)) {
            let found = self.places.find_entry(entry.hash, |other| *other as usize == place);
            found.expect("every key of the list has its place").remove();
        }
        self.command_bytes = command.bytes;
    }

    /// Stores the concatenation of two byte strings.
    #[inline]
    fn pack(&mut self, prefix: &[u8], rest: Lent<'_>) -> Piece {
        let (start, length) = (self.packed.len(), prefix.len() + rest.len());
        if length >= SHARED_BYTES || start + length > PACKED_BYTES_MAX {
            return Piece::Own(if prefix.is_empty() { rest.to_bytes() } else { [prefix, &rest].concat().into() });
        }
        self.packed.extend_from_slice(prefix);
        self.packed.extend_from_slice(&rest);
        Piece::Packed { start: start as u32, length: length as u32 }
    }

    fn lend<'a>(&'a self, piece: &'a Piece) -> Lent<'a> {
        match piece {
            Piece::Packed { start, length } => Lent::Slice(&self.packed[*start as usize..][..*length as usize]),
            Piece::Own(bytes) => Lent::Shared(bytes),
        }
    }

    fn value<'a>(&'a self, write: &'a Option<Piece>) -> Option<Lent<'a>> {
        write.as_ref().map(|value| self.lend(value))
    }
}

fn size(encoded: &Piece, write: &Option<Piece>) -> usize {
    WRITE_BYTES + encoded.len() + write.as_ref().map_or(0, Piece::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_values_take_a_limited_amount_of_memory() {
        let mut writes = Writes::default();
        let key = Hashed::new(Table::engine(1, 0), b"key");
        writes.set(key, None);
        writes.set_savepoint();
        for round in 0..10_000_u32 {
            writes.set(key, Some(Lent::Slice(&[round as u8; 1_000])));
        }
        assert_eq!(writes.get(key).and_then(|(value, _)| value).as_deref(), Some(&[9_999_u32 as u8; 1_000][..]));
        assert!(writes.packed.len() <= PACKED_BYTES_MAX);
        assert_eq!(writes.savepoint.map(|savepoint| savepoint.replaced.len()), Some(1));
    }
}
