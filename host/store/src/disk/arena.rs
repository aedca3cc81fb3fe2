//! The records of a write buffer, packed into large blocks, and the hash table that finds them.
//!
//! A lookup is limited by the latency of memory, so a key and its value lie next to each other, and
//! a new value replaces the old one in place if it fits. Otherwise the record moves, and leaves its
//! new place behind. The blocks are freed together.
//!
//! Each write carries the number of its commit, and a view sees the writes with lower numbers than
//! its own. A replaced write that a view still sees moves to a queue (`replaced.rs`).

use bytes::{Buf, BufMut, Bytes};
use hashbrown::HashMap;
use lsm_tree::SeqNo;

use crate::{
    PREFETCHED_KEYS_MAX,
    disk::replaced::{ReplacedWrites, Validity},
    disk::resident::Written,
    disk::slots::Slots,
    key::{self, Hashed, PREFIX_BYTES},
    pieces::{Lent, SHARED_BYTES},
    writes::WRITE_BYTES,
};

/// Size of a block, in bytes.
const BLOCK_BYTES: usize = 256 << 10;
/// A record begins at a multiple of this number of bytes, so that 32 bits can address 32 GiB.
const UNIT_BYTES: usize = 8;
/// Size of the processor's cache lines, in bytes.
const LINE_BYTES: usize = 64;

/// The writes of a buffer.
#[derive(Default)]
pub(super) struct Arena {
    slots: Slots,
    blocks: Blocks,
    /// The large values, by their records.
    shared: HashMap<Place, Bytes>,
    replaced: ReplacedWrites,
    /// Accounting size without the replaced writes, in bytes.
    bytes: usize,
    /// Number of keys.
    len: usize,
    /// Number of keys whose newest write is a deletion.
    deletions: u64,
}

/// The position of a record, in units from the start of the first block.
#[derive(Copy, Clone, Default, Eq, PartialEq, Ord, PartialOrd, Hash)]
pub(super) struct Place(u32);

impl Place {
    /// `offset` is in bytes.
    fn new(block: usize, offset: usize) -> Place {
        let units = (block as u64 * BLOCK_BYTES as u64 + offset as u64) / UNIT_BYTES as u64;
        Place(units.try_into().expect("a write buffer is smaller than 32 GiB"))
    }

    fn block(self) -> usize {
        self.0 as usize / (BLOCK_BYTES / UNIT_BYTES)
    }

    /// Returns the offset in the block, in bytes.
    fn offset(self) -> usize {
        self.0 as usize % (BLOCK_BYTES / UNIT_BYTES) * UNIT_BYTES
    }
}

impl Arena {
    /// Stores a write of the commit `number`. Returns the place of the record if the key is new.
    #[inline]
    pub(super) fn put(
        &mut self,
        key: Hashed<'_>,
        write: Option<Lent<'_>>,
        number: SeqNo,
        views: &[SeqNo],
    ) -> Option<Place> {
        let (value, value_bytes) = match write {
            None => (&[][..], DELETED),
            Some(value) if value.len() >= SHARED_BYTES => (&[][..], SHARED),
            Some(value) => (value.slice(), value.len() as u16),
        };
        let length = value.len() as u16;
        let key_bytes = u16::try_from(PREFIX_BYTES + key.key.len()).expect("the length of a key was checked");
        let mut header = Header { number, older: 0, key_bytes, value_bytes, capacity: length };
        let found = self.find(key);
        self.deletions += u64::from(value_bytes == DELETED);
        let place = if let Some(place) = found {
            let (old, old_write) = newest(&self.blocks, &self.shared, place);
            header.older =
                self.replaced.add(old_write, Validity { number: old.number, until: number }, old.older, views);
            match old.value_bytes {
                DELETED => self.deletions -= 1,
                SHARED => self.bytes -= self.shared.remove(&place).map_or(0, |value| value.len()),
                _ => {}
            }
            if length <= old.capacity {
                header.capacity = old.capacity;
                place
            } else {
                // A value that has grown is likely to grow again.
                header.capacity = length.max(old.capacity + old.capacity / 4);
                let new = self.allocate(key, header.capacity, found);
                self.blocks.write(place, &Header { older: new.0.into(), value_bytes: MOVED, ..old }, &[]);
                new
            }
        } else {
            self.len += 1;
            // The buffer has another copy of the key, for its order.
            self.bytes += key.key.len();
            self.allocate(key, length, None)
        };
        self.blocks.write(place, &header, value);
        if let Some(value) = write.filter(|_| value_bytes == SHARED) {
            self.bytes += value.len();
            self.shared.insert(place, value.to_bytes());
        }
        found.is_none().then_some(place)
    }

    /// Adds a record for this key, instead of the one at `before`.
    fn allocate(&mut self, key: Hashed<'_>, capacity: u16, before: Option<Place>) -> Place {
        let place = self.blocks.push(key, capacity);
        self.bytes += WRITE_BYTES + PREFIX_BYTES + key.key.len() + capacity as usize;
        self.slots.set(key.hash, before.map(|before| before.0), place.0);
        place
    }

    #[inline(always)]
    fn find(&self, key: Hashed<'_>) -> Option<Place> {
        let first = Place(self.slots.first(key.hash)?);
        if key.is(self.key(first)) { Some(first) } else { self.find_after_collision(key) }
    }

    #[cold]
    fn find_after_collision(&self, key: Hashed<'_>) -> Option<Place> {
        self.slots.candidates(key.hash).map(Place).find(|place| key.is(self.key(*place)))
    }

    /// Frees some of the replaced writes that no view sees.
    pub(super) fn forget_unseen(&mut self, views: &[SeqNo]) {
        self.replaced.forget_unseen(views);
    }

    /// Returns the write of a key that a view with the number `view` sees.
    #[inline(always)]
    pub(super) fn get(&self, key: Hashed<'_>, view: SeqNo) -> Option<Option<Lent<'_>>> {
        self.seen(self.find(key)?, view)
    }

    /// Works like [`Arena::get`] for the key that was added at this place.
    pub(super) fn get_at(&self, place: Place, view: SeqNo) -> Option<Option<Lent<'_>>> {
        self.seen(self.blocks.follow(place), view)
    }

    #[inline(always)]
    fn seen(&self, place: Place, view: SeqNo) -> Option<Option<Lent<'_>>> {
        let (header, write) = newest(&self.blocks, &self.shared, place);
        if header.number < view { Some(write) } else { self.replaced.get(header.older, view) }
    }

    /// Loads the records with these hashes into the processor's cache, and returns the hashes that
    /// have none. There are at most [`PREFETCHED_KEYS_MAX`] hashes.
    pub(super) fn prefetch<'a>(&self, hashes: &'a mut [u64]) -> &'a mut [u64] {
        // In each loop, no read from main memory depends on another, so they overlap.
        let mut places = [Place(0); PREFETCHED_KEYS_MAX];
        let mut missing = 0;
        for at in 0..hashes.len() {
            if let Some(place) = self.slots.first(hashes[at]) {
                places[at - missing] = Place(place);
            } else {
                hashes[missing] = hashes[at];
                missing += 1;
            }
        }
        self.prefetch_at(places[..hashes.len() - missing].iter().copied());
        &mut hashes[..missing]
    }

    /// Loads the records at these places into the processor's cache.
    pub(super) fn prefetch_at(&self, places: impl Iterator<Item = Place>) {
        std::hint::black_box(places.fold(0, |loaded, place| {
            let block = &self.blocks.0[place.block()];
            loaded ^ block[place.offset()] ^ block.get(place.offset() + LINE_BYTES).unwrap_or(&0)
        }));
    }

    #[inline(always)]
    fn key(&self, place: Place) -> &[u8] {
        self.blocks.read(place).1
    }

    /// Iterates over the newest write of each key, in any order.
    pub(super) fn newest_writes(&self) -> impl Iterator<Item = Written<'_>> {
        self.blocks.places().map(|place| {
            let (table, key) = key::split(self.key(place));
            (Hashed::new(table, key), newest(&self.blocks, &self.shared, place).1.map(Lent::slice))
        })
    }

    /// Returns the encoded key that was added at this place, and its newest write with the number
    /// of the commit.
    pub(super) fn record(&self, place: Place) -> (&[u8], SeqNo, Option<Lent<'_>>) {
        let (header, write) = newest(&self.blocks, &self.shared, self.blocks.follow(place));
        (self.key(place), header.number, write)
    }

    /// Returns the number of keys.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of keys whose newest write is a deletion.
    pub(super) fn deletions(&self) -> u64 {
        self.deletions
    }

    /// Returns the accounting size, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes + self.replaced.bytes()
    }
}

/// Returns the header and the newest write of a record.
#[inline(always)]
fn newest<'a>(blocks: &'a Blocks, shared: &'a HashMap<Place, Bytes>, place: Place) -> (Header, Option<Lent<'a>>) {
    let (header, _, space) = blocks.read(place);
    let write = match header.value_bytes {
        DELETED => None,
        SHARED => Some(Lent::Shared(&shared[&place])),
        length => Some(Lent::Slice(&space[..length as usize])),
    };
    (header, write)
}

/// The beginning of a record. The key follows, and then the space for the value.
struct Header {
    /// Number of the commit.
    number: SeqNo,
    /// The id of the last replaced write of this key that a view has seen, or 0. In a record that
    /// has moved, its next place.
    older: u64,
    key_bytes: u16,
    /// Length of the value, or [`DELETED`], [`SHARED`] or [`MOVED`].
    value_bytes: u16,
    /// Space for the value, in bytes.
    capacity: u16,
}

const HEADER_BYTES: usize = 22;
const DELETED: u16 = u16::MAX;
const SHARED: u16 = u16::MAX - 1;
const MOVED: u16 = u16::MAX - 2;

impl Header {
    #[inline(always)]
    fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        let mut out = &mut bytes[..];
        out.put_u64_ne(self.number);
        out.put_u64_ne(self.older);
        out.put_u16_ne(self.key_bytes);
        out.put_u16_ne(self.value_bytes);
        out.put_u16_ne(self.capacity);
        bytes
    }

    #[inline(always)]
    fn decode(bytes: &[u8; HEADER_BYTES]) -> Header {
        let mut bytes = &bytes[..];
        Header {
            number: bytes.get_u64_ne(),
            older: bytes.get_u64_ne(),
            key_bytes: bytes.get_u16_ne(),
            value_bytes: bytes.get_u16_ne(),
            capacity: bytes.get_u16_ne(),
        }
    }
}

fn record_bytes(key_bytes: usize, capacity: u16) -> usize {
    (HEADER_BYTES + key_bytes + capacity as usize).next_multiple_of(UNIT_BYTES)
}

#[derive(Default)]
struct Blocks(Vec<Vec<u8>>);

impl Blocks {
    /// Adds a record with this key. The caller writes its header and its value.
    fn push(&mut self, key: Hashed<'_>, capacity: u16) -> Place {
        let bytes = record_bytes(PREFIX_BYTES + key.key.len(), capacity);
        if self.0.last().is_none_or(|last| last.len() + bytes > BLOCK_BYTES) {
            self.0.push(Vec::with_capacity(BLOCK_BYTES));
        }
        let number = self.0.len() - 1;
        let block = &mut self.0[number];
        let offset = block.len();
        block.extend_from_slice(&[0; HEADER_BYTES]);
        block.extend_from_slice(&key.prefix());
        block.extend_from_slice(key.key);
        block.resize(offset + bytes, 0);
        Place::new(number, offset)
    }

    /// Iterates over the places of the records that have not moved, in the order of their memory.
    fn places(&self) -> impl Iterator<Item = Place> {
        self.0.iter().enumerate().flat_map(move |(number, block)| {
            let after = move |place: &Place| {
                let (header, key, _) = self.read(*place);
                let next = place.offset() + record_bytes(key.len(), header.capacity);
                (next < block.len()).then(|| Place::new(number, next))
            };
            std::iter::successors(Some(Place::new(number, 0)), after)
                .filter(|place| self.read(*place).0.value_bytes != MOVED)
        })
    }

    /// Returns the place to which the record at this place has moved, or else that place.
    #[inline]
    fn follow(&self, mut place: Place) -> Place {
        while let (Header { value_bytes: MOVED, older, .. }, ..) = self.read(place) {
            place = Place(older as u32);
        }
        place
    }

    fn write(&mut self, place: Place, header: &Header, value: &[u8]) {
        let record = &mut self.0[place.block()][place.offset()..];
        record[..HEADER_BYTES].copy_from_slice(&header.encode());
        record[HEADER_BYTES + header.key_bytes as usize..][..value.len()].copy_from_slice(value);
    }

    /// Returns the header and the key of a record, and the bytes that begin with its value.
    #[inline(always)]
    fn read(&self, place: Place) -> (Header, &[u8], &[u8]) {
        let record = &self.0[place.block()][place.offset()..];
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

    fn hashed(key: &[u8], hash: u64) -> Hashed<'_> {
        Hashed { table: crate::Table(0), key, hash }
    }

    /// Several keys have each hash.
    #[test]
    fn all_keys_are_found_while_the_hash_table_grows_and_records_move() {
        let mut arena = Arena::default();
        let hash = |name: u32| u64::from(u32::MAX - name % 300 * 2);
        for value in [&[1; 10][..], &[2; 700]] {
            for name in 0..1_000_u32 {
                let key = name.to_be_bytes();
                let new = arena.put(hashed(&key, hash(name)), Some(Lent::Slice(value)), 1, &[]);
                assert_eq!(new.is_some(), value[0] == 1);
            }
            for name in 0..1_100_u32 {
                let found = arena.get(hashed(&name.to_be_bytes(), hash(name)), 2);
                assert_eq!(found.flatten().as_deref(), (name < 1_000).then_some(value));
            }
            assert_eq!(arena.prefetch(&mut [hash(1), 5, hash(2), 1 << 32]), [5, 1 << 32]);
            assert_eq!((arena.len(), arena.newest_writes().count()), (1_000, 1_000));
        }
    }

    /// The replaced values fill many blocks, and the views end in any order.
    #[test]
    fn views_keep_their_values_while_blocks_of_replaced_values_are_freed() {
        for seed in 0..8 {
            let mut random = outboard_raft::SplitMix64::new(seed);
            let (mut arena, mut state, mut views) = (Arena::default(), BTreeMap::new(), Vec::new());
            for number in 1..100 {
                views.retain(|_| random.below(2 + seed) > 0);
                views.push((number, state.clone()));
                let numbers = Vec::from_iter(views.iter().map(|(number, _)| *number));
                arena.forget_unseen(&numbers);
                for name in 0..random.below(100) as u8 {
                    let value = Bytes::from(vec![random.number() as u8; random.below(3_000) as usize]);
                    arena.put(hashed(&[name], name.into()), Some(Lent::Shared(&value)), number, &numbers);
                    state.insert(name, value);
                }
                for (view, seen) in &views {
                    for (name, value) in seen {
                        let found = arena.get(hashed(&[*name], (*name).into()), *view).flatten();
                        assert!(found.as_deref() == Some(value), "seed {seed}, view {view}, commit {number}");
                    }
                }
            }
            (0..100).for_each(|_| arena.forget_unseen(&[0]));
            assert_eq!(arena.replaced.bytes(), 0);
        }
    }

    proptest! {
        /// The keys have a long common beginning and only two hashes.
        #[test]
        fn every_view_sees_its_own_state_while_values_grow_shrink_and_are_deleted(
            steps in prop::collection::vec((0..6_u8, prop::option::of(0..14_u32), 0..6_usize), 1..60),
        ) {
            let key = |name: u8| vec![0; 14 + usize::from(name)];
            let mut arena = Arena::default();
            let mut state = BTreeMap::new();
            let (mut views, mut places) = (Vec::new(), BTreeMap::new());
            for (number, (name, size, action)) in (1..).zip(steps) {
                if action < views.len() {
                    views.remove(action);
                } else if action % 2 == 0 {
                    views.push((number, state.clone()));
                }
                let numbers: Vec<SeqNo> = views.iter().map(|(number, _)| *number).collect();
                let write = size.map(|size| Bytes::from(vec![number as u8; (1 << size) - 1]));
                arena.forget_unseen(&numbers);
                let value = write.as_ref().map(Lent::Shared);
                let new = arena.put(hashed(&key(name), u64::from(name % 2) << 1), value, number, &numbers);
                places.extend(new.map(|place| (name, place)));
                prop_assert_eq!(new.is_some(), state.insert(name, write).is_none());
                for (view, seen) in views.iter().chain([&(number + 1, state.clone())]) {
                    for name in 0..6 {
                        let found = arena.get(hashed(&key(name), u64::from(name % 2) << 1), *view);
                        prop_assert_eq!(found.map(|write| write.map(Lent::to_bytes)), seen.get(&name).cloned());
                        let at_place = places.get(&name).and_then(|place| arena.get_at(*place, *view));
                        prop_assert_eq!(at_place.map(|write| write.map(Lent::to_bytes)), seen.get(&name).cloned());
                    }
                }
            }
            let writes = arena.newest_writes().map(|(key, write)| (key.key.len(), write.map(Bytes::copy_from_slice)));
            let mut writes = Vec::from_iter(writes);
            writes.sort();
            prop_assert!(writes.into_iter().eq(state.into_iter().map(|(name, write)| (key(name).len(), write))));
        }
    }
}
