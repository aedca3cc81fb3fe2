//! Writes that are not in the store yet: one list with the newest write of each key. Deletions are
//! kept as tombstones.
//!
//! The list has two layers. The writes of the current command replace those that were kept before,
//! and remember them for a rollback. Keeping a command therefore moves nothing. The list is not
//! sorted; `order.rs` sorts what a scan needs.
//!
//! Invariant: the keys with a kept write come first in the list.

use std::cell::Cell;

use bytes::Bytes;
use hashbrown::HashTable;

use crate::{
    Table,
    key::{self, Hashed},
    pieces::{Lent, Piece, Pieces},
    sort::sort_by_key,
};

/// The new value of a key, or `None` if the key is deleted.
pub(crate) type Write = Option<Bytes>;

/// Number of bytes that count for each write in addition to its key and value: its approximate
/// overhead in memory.
pub(crate) const WRITE_BYTES: usize = 64;

/// Number of writes of a command that are sorted without an allocation.
const FEW_WRITES: usize = 16;

/// A list with room for more writes is not reused.
const REUSED_WRITES_MAX: usize = 2_048;

thread_local! {
    /// The emptied list of this thread's last commit. The next batch is usually as large.
    static SPARE: Cell<Option<Writes>> = const { Cell::new(None) };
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
    pieces: Pieces,
    /// A filter of the tables that were written, with the [`table_bit`] of each.
    tables: u64,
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
    newest: Piece,
    /// Its place in [`Writes::command`].
    touched: Option<u32>,
}

#[derive(Clone, Debug)]
struct Touched {
    place: u32,
    /// The kept write, if the key has one.
    before: Piece,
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
    replaced: Vec<(u32, Piece)>,
}

impl Writes {
    /// Creates a list that has room for this many short writes.
    pub(crate) fn with_capacity(writes: usize) -> Writes {
        let mut empty = if writes > 0 { SPARE.take() } else { None }.unwrap_or_default();
        empty.list.reserve(writes);
        empty.places.reserve(writes, |_| unreachable!("the list is empty"));
        empty
    }

    /// Leaves the memory of the list to the next [`Writes::with_capacity`] of this thread.
    pub(crate) fn recycle(self) {
        let Writes { mut list, mut places, mut pieces, mut command, .. } = self;
        if list.capacity() <= REUSED_WRITES_MAX {
            list.clear();
            places.clear();
            pieces.clear();
            command.clear();
            SPARE.set(Some(Writes { list, places, pieces, command, ..Writes::default() }));
        }
    }

    /// Returns false only if no layer has a write in this table.
    #[inline]
    pub(crate) fn may_have(&self, table: Table) -> bool {
        self.tables & table_bit(table) != 0
    }

    /// Returns the newest write of a key and its layer, if there is one.
    #[inline(always)]
    pub(crate) fn get(&self, key: Hashed<'_>) -> Option<(Option<Lent<'_>>, Layer)> {
        let entry = &self.list[self.find(key)?];
        Some((self.pieces.value(entry.newest), if entry.touched.is_some() { Layer::Command } else { Layer::Kept }))
    }

    /// Returns the kept write of a key, if there is one.
    pub(crate) fn get_kept(&self, key: Hashed<'_>) -> Option<Option<Lent<'_>>> {
        self.find(key).filter(|place| *place < self.kept.len).map(|place| self.at(Layer::Kept, place).1)
    }

    /// Adds a write to the current command. Returns whether it had written the key before.
    #[inline(always)]
    pub(crate) fn set(&mut self, key: Hashed<'_>, value: Option<Lent<'_>>) -> bool {
        let newest = self.pieces.add_value(value);
        let place = match self.find(key) {
            Some(place) => place,
            None => self.push(key),
        };
        let entry = &mut self.list[place];
        self.command_bytes += size(entry.encoded, newest);
        let before = std::mem::replace(&mut entry.newest, newest);
        let Some(touched) = entry.touched else {
            entry.touched = Some(self.command.len() as u32);
            self.command.push(Touched { place: place as u32, before, is_saved: false });
            return false;
        };
        self.command_bytes -= size(entry.encoded, before);
        if let Some(savepoint) = &mut self.savepoint
            && (touched as usize) < savepoint.command.len
            && !std::mem::replace(&mut self.command[touched as usize].is_saved, true)
        {
            savepoint.replaced.push((touched, before));
        } else {
            self.pieces.release(before);
        }
        true
    }

    /// Keeps the writes of the current command.
    #[inline]
    pub(crate) fn keep(&mut self) {
        self.drop_savepoint();
        self.kept.bytes += std::mem::take(&mut self.command_bytes);
        for &Touched { place, before, .. } in &self.command {
            let entry = &mut self.list[place as usize];
            entry.touched = None;
            if (place as usize) < self.kept.len {
                self.kept.bytes -= size(entry.encoded, before);
                self.pieces.release(before);
            }
        }
        self.command.clear();
        self.kept.len = self.list.len();
    }

    /// Discards the writes of the current command.
    pub(crate) fn rollback(&mut self) {
        self.drop_savepoint();
        self.truncate(self.kept.len, Extent::default());
    }

    #[inline]
    fn drop_savepoint(&mut self) {
        let Some(savepoint) = &self.savepoint else { return };
        for &(touched, write) in &savepoint.replaced {
            self.command[touched as usize].is_saved = false;
            self.pieces.release(write);
        }
        self.savepoint = None;
    }

    pub(crate) fn set_savepoint(&mut self) {
        self.drop_savepoint();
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
            self.pieces.release(std::mem::replace(&mut self.list[touched.place as usize].newest, write));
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
    #[inline(always)]
    pub(crate) fn at(&self, layer: Layer, number: usize) -> (Lent<'_>, Option<Lent<'_>>) {
        let entry = match layer {
            Layer::Kept => &self.list[number],
            Layer::Command => &self.list[self.command[number].place as usize],
        };
        let write = match (layer, entry.touched) {
            (Layer::Kept, Some(touched)) => self.command[touched as usize].before,
            (Layer::Kept, None) | (Layer::Command, _) => entry.newest,
        };
        (self.pieces.key(entry.encoded), self.pieces.value(write))
    }

    /// Returns the kept writes in any order. The current command must have none.
    pub(crate) fn kept(&self) -> impl Iterator<Item = (Hashed<'_>, Option<Lent<'_>>)> {
        assert!(self.command.is_empty(), "a batch has no current command");
        self.list.iter().map(|entry| {
            let (table, key) = key::split(self.pieces.key(entry.encoded).slice());
            (Hashed { table, key, hash: entry.hash }, self.pieces.value(entry.newest))
        })
    }

    /// Returns the writes of a layer with their encoded keys, in the order of those.
    #[inline]
    pub(crate) fn sorted(&self, layer: Layer) -> impl Iterator<Item = (Lent<'_>, Option<Lent<'_>>)> {
        let len = self.len(layer);
        let few = if (2..=FEW_WRITES).contains(&len) { self.sort_few(layer) } else { [0; FEW_WRITES] };
        let many = if len > FEW_WRITES { self.sort_many(layer) } else { Vec::new() };
        (0..len).map(move |rank| self.at(layer, many.get(rank).map_or_else(|| few[rank].into(), |it| *it as usize)))
    }

    /// Returns the numbers of a layer's few writes, in the order of their keys.
    fn sort_few(&self, layer: Layer) -> [u8; FEW_WRITES] {
        let (mut numbers, mut keys) = ([0; FEW_WRITES], [(Table(0), &[][..]); FEW_WRITES]);
        let len = self.len(layer);
        for number in 0..len {
            (numbers[number], keys[number]) = (number as u8, key::split(self.at(layer, number).0.slice()));
        }
        numbers[..len].sort_unstable_by_key(|number| keys[usize::from(*number)]);
        numbers
    }

    fn sort_many(&self, layer: Layer) -> Vec<u32> {
        let mut numbers = Vec::from_iter(0..self.len(layer) as u32);
        sort_by_key(&mut numbers, |number| self.at(layer, number as usize).0.slice());
        numbers
    }

    /// Returns the writes of a layer, sorted by (table, key).
    #[inline]
    pub(crate) fn records(&self, layer: Layer) -> impl Iterator<Item = (Table, &[u8], Option<&[u8]>)> {
        self.sorted(layer).map(|(encoded, value)| {
            let (table, key) = key::split(encoded.slice());
            (table, key, value.map(Lent::slice))
        })
    }

    #[inline(always)]
    fn find(&self, key: Hashed<'_>) -> Option<usize> {
        let is_it = |place: &u32| {
            let entry = &self.list[*place as usize];
            entry.hash == key.hash && key.is(&self.pieces.key(entry.encoded))
        };
        self.places.find(key.hash, is_it).map(|place| *place as usize)
    }

    /// Adds a key without a write, and returns its place.
    #[inline(always)]
    fn push(&mut self, key: Hashed<'_>) -> usize {
        let place = self.list.len();
        self.tables |= table_bit(key.table);
        let encoded = self.pieces.add_key(key);
        self.list.push(Entry { encoded, hash: key.hash, newest: Piece::NONE, touched: None });
        let short = u32::try_from(place).expect("a batch has fewer than 2^32 keys");
        self.places.insert_unique(key.hash, short, |place| self.list[*place as usize].hash);
        place
    }

    /// Returns to a state in which the list and the current command were this long.
    fn truncate(&mut self, list_len: usize, command: Extent) {
        for Touched { place, before, .. } in self.command.drain(command.len..) {
            let entry = &mut self.list[place as usize];
            self.pieces.release(entry.newest);
            (entry.newest, entry.touched) = (before, None);
        }
        for (place, entry) in (list_len..).zip(self.list.drain(list_len..)) {
            let found = self.places.find_entry(entry.hash, |other| *other as usize == place);
            found.expect("every key of the list has its place").remove();
            self.pieces.release(entry.encoded);
        }
        self.command_bytes = command.bytes;
    }
}

/// Chooses one of 64 bits by Fibonacci hashing.
#[inline]
fn table_bit(table: Table) -> u64 {
    1 << (table.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 58)
}

fn size(encoded: Piece, write: Piece) -> usize {
    WRITE_BYTES + encoded.len() + write.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pieces::PACKED_BYTES_MAX;

    #[test]
    fn large_keys_and_values_are_freed_however_they_are_replaced_and_a_reused_list_is_empty() {
        let large = [0; 100_000];
        let key = |table| Hashed::new(Table(table), &large);
        for seed in 0..50 {
            let (mut writes, mut random) = (Writes::with_capacity(1), outboard_raft::SplitMix64::new(seed));
            assert!(writes.pieces.bytes() == 0 && (0..4).all(|table| writes.get(key(table)).is_none()));
            for _ in 0..40 {
                match random.below(10) {
                    0 => writes.keep(),
                    1 => writes.rollback(),
                    2 | 3 => writes.set_savepoint(),
                    4 if writes.savepoint.is_some() => writes.rollback_to_savepoint(),
                    _ => drop(writes.set(key(random.below(4)), Some(Lent::Slice(&large)))),
                }
            }
            writes.keep();
            assert_eq!(writes.pieces.bytes() / large.len(), 2 * writes.len(Layer::Kept), "seed {seed}");
            writes.recycle();
        }
    }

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
        assert!(writes.pieces.bytes() <= PACKED_BYTES_MAX + 2_000);
        assert_eq!(writes.savepoint.map(|savepoint| savepoint.replaced.len()), Some(1));
    }
}
