//! The records of a write buffer, packed into large blocks, and a hash table that finds them.
//!
//! A lookup is limited by the latency of memory, so a key and its value lie next to each other, and
//! a new value replaces the old one in place if it fits. The blocks are freed together.
//!
//! Each write carries the number of its commit, and a view sees the writes with lower numbers than
//! its own. A replaced write that a view still sees moves to a queue. Most views live for one
//! commit, so this queue is short.

use std::collections::VecDeque;

use bytes::{Buf, BufMut, Bytes};
use hashbrown::{HashMap, HashTable};
use lsm_tree::SeqNo;

use crate::overlay::{WRITE_BYTES, Write};

/// Size of a block, in bytes.
const BLOCK_BYTES: usize = 256 << 10;
/// A value of at least this size is not copied into a block, but shared with its readers, in bytes.
const SHARED_BYTES: usize = 2 << 10;
/// Number of hash tables. A hash table moves all its entries when it grows, which must not take
/// long.
const SHARDS: usize = 32;

/// The writes of a buffer.
#[derive(Default)]
pub(super) struct Arena {
    shards: [HashTable<Slot>; SHARDS],
    blocks: Blocks,
    /// The large values, by their records.
    shared: HashMap<Place, Bytes>,
    /// Replaced writes, in the order in which they were replaced. They are numbered from 1.
    replaced: VecDeque<Replaced>,
    /// Number of writes that have left `replaced`.
    forgotten: u64,
    /// Accounting size of all of these, in bytes.
    bytes: usize,
    /// Number of keys whose newest write is a deletion.
    deletions: u64,
}

/// The position of a record. It keeps its key even if the value moves to a larger record.
#[derive(Copy, Clone, Eq, PartialEq, Hash)]
pub(super) struct Place {
    block: u32,
    offset: u32,
}

struct Slot {
    hash: u32,
    place: Place,
}

struct Replaced {
    number: SeqNo,
    /// Number of the commit that has replaced this write.
    until: SeqNo,
    write: Write,
    /// As in [`Header`].
    older: u64,
}

impl Arena {
    /// Stores a write of the commit `number`. Returns the place of the record if the key is new.
    pub(super) fn put(&mut self, key: &[u8], hash: u64, write: Write, number: SeqNo, views: &[SeqNo]) -> Option<Place> {
        let (value, value_bytes) = match &write {
            None => (&[][..], DELETED),
            Some(value) if value.len() >= SHARED_BYTES => (&[][..], SHARED),
            Some(value) => (&value[..], value.len() as u32),
        };
        let length = value.len() as u32;
        let mut header = Header { number, older: 0, key_bytes: key.len() as u32, value_bytes, capacity: length };
        let found = self.find(key, hash);
        let mut reused = None;
        self.deletions += u64::from(value_bytes == DELETED);
        if let Some(place) = found {
            let (old, _, _) = self.blocks.read(place);
            self.deletions -= u64::from(old.value_bytes == DELETED);
            header.older = self.retire(place, &old, number, views);
            reused = found.filter(|_| length <= old.capacity);
            // A value that has grown is likely to grow again.
            header.capacity = if reused.is_some() { old.capacity } else { length.max(old.capacity + old.capacity / 4) };
        }
        let place = reused.unwrap_or_else(|| self.allocate(key, hash, header.capacity, found));
        self.blocks.write(place, &header, value);
        if let Some(value) = write.filter(|_| value_bytes == SHARED) {
            self.bytes += value.len();
            self.shared.insert(place, value);
        }
        found.is_none().then_some(place)
    }

    /// Adds a record for this key, instead of the one at `before`.
    fn allocate(&mut self, key: &[u8], hash: u64, capacity: u32, before: Option<Place>) -> Place {
        let place = self.blocks.push(key, capacity);
        self.bytes += WRITE_BYTES + key.len() + capacity as usize;
        let (shard, hash) = split(hash);
        let slot = self.shards[shard].entry(spread(hash), |slot| Some(slot.place) == before, |slot| spread(slot.hash));
        slot.insert(Slot { hash, place });
        place
    }

    /// Prepares a record for the write of the commit `until`. Returns the new [`Header::older`].
    fn retire(&mut self, place: Place, old: &Header, until: SeqNo, views: &[SeqNo]) -> u64 {
        let mut older = old.older;
        // An old view must not have to search through all writes since it was created.
        while let Some(unseen) = self.replaced(older).filter(|write| !is_seen(write.number, write.until, views)) {
            older = unseen.older;
        }
        if is_seen(old.number, until, views) {
            let replaced = Replaced { number: old.number, until, write: self.newest(place), older };
            self.bytes += replaced.bytes();
            self.replaced.push_back(replaced);
            older = self.forgotten + self.replaced.len() as u64;
        }
        if old.value_bytes == SHARED {
            self.bytes -= self.shared.remove(&place).map_or(0, |value| value.len());
        }
        older
    }

    fn find(&self, key: &[u8], hash: u64) -> Option<Place> {
        let (shard, hash) = split(hash);
        let slot = self.shards[shard].find(spread(hash), |slot| slot.hash == hash && self.key(slot.place) == key)?;
        Some(slot.place)
    }

    fn newest(&self, place: Place) -> Write {
        let (header, _, space) = self.blocks.read(place);
        match header.value_bytes {
            DELETED => None,
            SHARED => Some(self.shared[&place].clone()),
            length => Some(Bytes::copy_from_slice(&space[..length as usize])),
        }
    }

    /// Returns the replaced write with this number, unless it was freed.
    fn replaced(&self, number: u64) -> Option<&Replaced> {
        self.replaced.get(number.checked_sub(self.forgotten + 1)? as usize)
    }

    /// Frees the replaced writes before the first one that a view still sees.
    pub(super) fn forget_unseen(&mut self, views: &[SeqNo]) {
        while let Some(oldest) = self.replaced.pop_front_if(|oldest| !is_seen(oldest.number, oldest.until, views)) {
            self.bytes -= oldest.bytes();
            self.forgotten += 1;
        }
    }

    /// Returns the write of a key that a view with the number `view` sees.
    pub(super) fn get(&self, key: &[u8], hash: u64, view: SeqNo) -> Option<Write> {
        let place = self.find(key, hash)?;
        let (header, _, _) = self.blocks.read(place);
        if header.number < view {
            return Some(self.newest(place));
        }
        let mut versions = std::iter::successors(self.replaced(header.older), |newer| self.replaced(newer.older));
        versions.find(|version| version.number < view).map(|version| version.write.clone())
    }

    pub(super) fn key(&self, place: Place) -> &[u8] {
        self.blocks.read(place).1
    }

    /// Returns the key of a record, and its newest write with the number of the commit.
    pub(super) fn record(&self, place: Place) -> (Bytes, SeqNo, Write) {
        let (header, key, _) = self.blocks.read(place);
        (Bytes::copy_from_slice(key), header.number, self.newest(place))
    }

    /// Returns the places of all records, in the order of their keys.
    pub(super) fn sorted(&self) -> Vec<Place> {
        // Most comparisons are decided by the beginnings of the keys, without reading the blocks.
        let beginning = |key: &[u8]| {
            let mut padded = [0; 24];
            let length = key.len().min(padded.len());
            padded[..length].copy_from_slice(&key[..length]);
            let mut padded = &padded[..];
            (padded.get_u64(), padded.get_u64(), padded.get_u64())
        };
        let mut places = Vec::with_capacity(self.len());
        places.extend(self.shards.iter().flatten().map(|slot| (beginning(self.key(slot.place)), slot.place)));
        places.sort_unstable_by(|one, other| one.0.cmp(&other.0).then_with(|| self.key(one.1).cmp(self.key(other.1))));
        places.iter().map(|(_, place)| *place).collect()
    }

    /// Returns the number of keys.
    pub(super) fn len(&self) -> usize {
        self.shards.iter().map(HashTable::len).sum()
    }

    /// Returns the number of keys whose newest write is a deletion.
    pub(super) fn deletions(&self) -> u64 {
        self.deletions
    }

    /// Returns the accounting size, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Replaced {
    fn bytes(&self) -> usize {
        WRITE_BYTES + self.write.as_ref().map_or(0, Bytes::len)
    }
}

/// Returns whether a view sees the write of the commit `number`, which the commit `until` replaces.
fn is_seen(number: SeqNo, until: SeqNo, views: &[SeqNo]) -> bool {
    views.iter().any(|view| number < *view && *view <= until)
}

/// Divides the hash of a key into the number of its hash table and the part that a slot keeps.
fn split(hash: u64) -> (usize, u32) {
    ((hash >> 32) as usize % SHARDS, hash as u32)
}

/// A hash table uses both the highest and the lowest bits of a hash.
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

/// The beginning of a record. The key follows, and then the space for the value.
struct Header {
    /// Number of the commit.
    number: SeqNo,
    /// Number of the last replaced write of this key that a view has seen, or 0.
    older: u64,
    key_bytes: u32,
    /// Length of the value, or [`DELETED`] or [`SHARED`].
    value_bytes: u32,
    /// Space for the value, in bytes.
    capacity: u32,
}

const HEADER_BYTES: usize = 28;
const DELETED: u32 = u32::MAX;
const SHARED: u32 = u32::MAX - 1;

impl Header {
    fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        let mut out = &mut bytes[..];
        out.put_u64_ne(self.number);
        out.put_u64_ne(self.older);
        out.put_u32_ne(self.key_bytes);
        out.put_u32_ne(self.value_bytes);
        out.put_u32_ne(self.capacity);
        bytes
    }

    fn decode(bytes: &[u8; HEADER_BYTES]) -> Header {
        let mut bytes = &bytes[..];
        Header {
            number: bytes.get_u64_ne(),
            older: bytes.get_u64_ne(),
            key_bytes: bytes.get_u32_ne(),
            value_bytes: bytes.get_u32_ne(),
            capacity: bytes.get_u32_ne(),
        }
    }
}

#[derive(Default)]
struct Blocks(Vec<Vec<u8>>);

impl Blocks {
    /// Adds a record with this key. The caller writes its header and its value.
    fn push(&mut self, key: &[u8], capacity: u32) -> Place {
        let bytes = HEADER_BYTES + key.len() + capacity as usize;
        if self.0.last().is_none_or(|last| last.len() + bytes > BLOCK_BYTES) {
            self.0.push(Vec::with_capacity(BLOCK_BYTES));
        }
        let number = self.0.len() - 1;
        let block = &mut self.0[number];
        let offset = block.len();
        block.resize(offset + bytes, 0);
        block[offset + HEADER_BYTES..][..key.len()].copy_from_slice(key);
        Place { block: number as u32, offset: offset as u32 }
    }

    fn write(&mut self, place: Place, header: &Header, value: &[u8]) {
        let record = &mut self.0[place.block as usize][place.offset as usize..];
        record[..HEADER_BYTES].copy_from_slice(&header.encode());
        record[HEADER_BYTES + header.key_bytes as usize..][..value.len()].copy_from_slice(value);
    }

    /// Returns the header and the key of a record, and the bytes that begin with its value.
    #[inline]
    fn read(&self, place: Place) -> (Header, &[u8], &[u8]) {
        let record = &self.0[place.block as usize][place.offset as usize..];
        let (header, rest) = record.split_first_chunk().expect("a record begins with its header");
        let header = Header::decode(header);
        let (key, rest) = rest.split_at(header.key_bytes as usize);
        (header, key, rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        /// The keys have a long common beginning and only two hashes.
        #[test]
        fn every_view_sees_its_own_state_while_values_grow_shrink_and_are_deleted(
            steps in prop::collection::vec((0..6_u8, prop::option::of(0..14_u32), 0..6_usize), 1..60),
        ) {
            let key = |name: u8| vec![0; 22 + usize::from(name)];
            let mut arena = Arena::default();
            let mut state = BTreeMap::new();
            let mut views = Vec::new();
            for (number, (name, size, action)) in (1..).zip(steps) {
                if action < views.len() {
                    views.remove(action);
                } else if action % 2 == 0 {
                    views.push((number, state.clone()));
                }
                let numbers: Vec<SeqNo> = views.iter().map(|(number, _)| *number).collect();
                let write = size.map(|size| Bytes::from(vec![number as u8; (1 << size) - 1]));
                arena.forget_unseen(&numbers);
                let new = arena.put(&key(name), u64::from(name % 2), write.clone(), number, &numbers);
                prop_assert_eq!(new.is_some(), state.insert(name, write).is_none());
                for (view, seen) in views.iter().chain([&(number + 1, state.clone())]) {
                    for name in 0..6 {
                        let found = arena.get(&key(name), u64::from(name % 2), *view);
                        prop_assert_eq!(found.as_ref(), seen.get(&name));
                    }
                }
            }
            let sorted = arena.sorted().into_iter().map(|place| arena.record(place));
            let expected = state.into_iter().map(|(name, write)| (Bytes::from(key(name)), write));
            prop_assert!(sorted.map(|(key, _, write)| (key, write)).eq(expected));
        }
    }
}
