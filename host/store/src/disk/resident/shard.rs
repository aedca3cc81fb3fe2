//! A part of the resident records: a queue of blocks with packed records, and a hash table.
//!
//! A value is replaced in place if the record keeps its size. Otherwise the record is appended, and
//! leaves a hole. Space comes from recycling the oldest block, whose records move to the end. In a
//! full shard, only those move that were used since their last move, and the others are evicted
//! (the CLOCK algorithm). A long value first leaves its head behind.
//!
//! Invariant: no call moves more than one block of records.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use hashbrown::HashTable;

use crate::disk::slots::spread;
use crate::key::{self, Hashed, PREFIX_BYTES};
use crate::{HEAD_BYTES, Table};

/// A shard has this many blocks, unless they would be outside of these sizes in bytes.
const BLOCKS: usize = 16;
const BLOCK_BYTES_MIN: usize = 4 << 10;
const BLOCK_BYTES_MAX: usize = 256 << 10;
/// A block has room for at least this many records, which bounds the unused space at its end.
const BLOCK_RECORDS_MIN: usize = 4;
/// The size of a record is a multiple of this number of bytes.
const UNIT_BYTES: usize = 8;
/// A record begins with the lengths of its encoded key and of its value, which follow.
const HEADER_BYTES: usize = 4;
/// These stand in place of the length of a value.
const NOTHING: u16 = u16::MAX;
const HEAD: u16 = u16::MAX - 1;
/// Length from which the head of a value is worth keeping without the rest, in bytes.
const LONG_BYTES: usize = 256;
/// Size of the processor's cache lines, in bytes.
const LINE_BYTES: usize = 64;

/// A place consists of the number of a block, which wraps around, and an offset in units.
const OFFSET_BITS: u32 = (BLOCK_BYTES_MAX / UNIT_BYTES).ilog2();
const PLACE_BITS: u32 = 30;
const PLACE_MASK: u32 = (1 << PLACE_BITS) - 1;
/// The bits above a place count the uses of its record, up to three.
const ONE_USE: u32 = 1 << PLACE_BITS;

/// About what a record needs besides its encoded key and its value, in bytes.
pub(super) const OVERHEAD_BYTES: u64 = 24;

/// What the files have for a key.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Content<'a> {
    Value(&'a [u8]),
    Nothing,
    /// A long value that is not in memory.
    Head(Head),
}

/// The length of a value in four bytes, and its first bytes.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) struct Head([u8; 4 + HEAD_BYTES]);

impl Head {
    pub(super) fn length(&self) -> usize {
        u32::from_ne_bytes(*self.0.first_chunk().expect("a head begins with the length")) as usize
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0[4..]
    }
}

impl<'a> Content<'a> {
    /// Returns the head if this is a long value.
    pub(super) fn shortened(self) -> Option<Content<'a>> {
        let Content::Value(value) = self else { return None };
        is_long(value).then(|| {
            let mut head = [0; 4 + HEAD_BYTES];
            head[..4].copy_from_slice(&(value.len() as u32).to_ne_bytes());
            head[4..].copy_from_slice(&value[..HEAD_BYTES]);
            Content::Head(Head(head))
        })
    }

    /// Returns the length for the header, and the bytes that follow the key.
    fn encode(&self) -> (u16, &[u8]) {
        match self {
            Content::Value(value) => (value.len() as u16, value),
            Content::Nothing => (NOTHING, &[]),
            Content::Head(head) => (HEAD, &head.0),
        }
    }
}

pub(super) fn is_long(value: &[u8]) -> bool {
    value.len() >= LONG_BYTES
}

pub(super) struct Shard {
    slots: HashTable<Slot>,
    blocks: Blocks,
    /// Size of the records without the holes, in bytes.
    live_bytes: usize,
    /// Maximum size of the blocks and the hash table, in bytes.
    bytes_max: usize,
}

struct Slot {
    /// The low half of the key's hash.
    hash: u32,
    /// Lookups count their uses here, while they share the lock.
    place_and_uses: AtomicU32,
}

impl Slot {
    fn place(&self) -> u32 {
        self.place_and_uses.load(Relaxed) & PLACE_MASK
    }
}

impl Shard {
    pub(super) fn new(bytes_max: usize) -> Shard {
        let block_bytes = (bytes_max / BLOCKS).clamp(BLOCK_BYTES_MIN, BLOCK_BYTES_MAX);
        let blocks = Blocks { queue: VecDeque::new(), first: 0, block_bytes };
        Shard { slots: HashTable::new(), blocks, live_bytes: 0, bytes_max }
    }

    /// Returns the content of a key's record. That counts as a use if `is_use` returns true.
    #[inline]
    pub(super) fn get(&self, key: Hashed<'_>, is_use: impl FnOnce(&Content<'_>) -> bool) -> Option<Content<'_>> {
        let slot = self.slots.find(spread(key.hash as u32), |slot| self.blocks.has(slot, key))?;
        let content = self.blocks.record(slot.place()).content;
        if let Some(used) = slot.place_and_uses.load(Relaxed).checked_add(ONE_USE).filter(|_| is_use(&content)) {
            slot.place_and_uses.store(used, Relaxed);
        }
        Some(content)
    }

    /// Returns the place of a record that nearly always is that of the key with this hash.
    #[inline]
    pub(super) fn likely_place(&self, hash: u64) -> Option<u32> {
        self.slots.find(spread(hash as u32), |slot| slot.hash == hash as u32).map(Slot::place)
    }

    /// Reads a byte from each of the first two cache lines of a record.
    #[inline]
    pub(super) fn touch(&self, place: u32) -> u8 {
        let bytes = self.blocks.from(place);
        bytes[0] ^ bytes.get(LINE_BYTES).unwrap_or(&0)
    }

    /// Returns what this shard can keep of a value or a deletion, which is nothing if the key is too
    /// long.
    pub(super) fn content_for<'a>(&self, key: Hashed<'_>, value: Option<&'a [u8]>) -> Option<Content<'a>> {
        let bytes_max = if self.bytes_max < self.blocks.block_bytes { 0 } else { self.blocks.record_bytes_max() };
        let fits = |content: &Content<'_>| record_bytes(key, content) <= bytes_max;
        let whole = value.map_or(Content::Nothing, Content::Value);
        Some(whole).filter(fits).or_else(|| whole.shortened().filter(fits))
    }

    /// Sets the content of a key, which is from [`Shard::content_for`]. Returns false, and changes
    /// nothing, if there is no room.
    pub(super) fn put(&mut self, key: Hashed<'_>, content: Content<'_>) -> bool {
        let (hash, bytes) = (key.hash as u32, record_bytes(key, &content));
        // If the hash table grows beyond the limit, the next record has to make room for that too.
        let added_bytes = if self.blocks.has_space(bytes) { 0 } else { self.blocks.block_bytes };
        let has_room = self.blocks.queue.is_empty() || self.bytes() + added_bytes <= self.bytes_max;
        if let Some(slot) = self.slots.find_mut(spread(hash), |slot| self.blocks.has(slot, key)) {
            let old_bytes = self.blocks.record(slot.place()).bytes;
            if old_bytes == bytes {
                self.blocks.overwrite(slot.place(), content);
                return true;
            }
            if has_room {
                let uses = *slot.place_and_uses.get_mut() & !PLACE_MASK;
                *slot.place_and_uses.get_mut() = self.blocks.push(key, content) | uses;
                self.live_bytes = self.live_bytes + bytes - old_bytes;
            }
        } else if has_room {
            let slot = Slot { hash, place_and_uses: AtomicU32::new(self.blocks.push(key, content)) };
            self.slots.insert_unique(spread(hash), slot, |slot| spread(slot.hash));
            self.live_bytes += bytes;
        }
        has_room
    }

    /// Removes the record of a key, and returns whether there was one.
    pub(super) fn remove(&mut self, key: Hashed<'_>) -> bool {
        let found = self.slots.find_entry(spread(key.hash as u32), |slot| self.blocks.has(slot, key));
        let Ok(found) = found else { return false };
        self.live_bytes -= self.blocks.record(found.remove().0.place()).bytes;
        true
    }

    /// Removes the records that `selects` chooses by their table and content.
    pub(super) fn remove_all(&mut self, selects: impl Fn(Table, Content<'_>) -> bool) {
        self.slots.retain(|slot| {
            let record = self.blocks.record(slot.place());
            let is_removed = selects(key::split(record.encoded).0, record.content);
            self.live_bytes -= if is_removed { record.bytes } else { 0 };
            !is_removed
        });
    }

    /// Frees the oldest block. Returns whether a record other than [`Content::Nothing`] was evicted.
    pub(super) fn recycle_block(&mut self) -> bool {
        let evicts = self.is_full();
        let Some((mut place, block)) = self.blocks.pop() else { return false };
        let (mut rest, mut has_evicted) = (&block[..], false);
        while !rest.is_empty() {
            let Record { encoded, content, bytes } = Record::decode(rest);
            let (table, key) = key::split(encoded);
            let key = Hashed::new(table, key);
            if let Ok(found) = self.slots.find_entry(spread(key.hash as u32), |slot| slot.place() == place) {
                let uses = found.get().place_and_uses.load(Relaxed) & !PLACE_MASK;
                let kept = match uses.checked_sub(ONE_USE) {
                    _ if !evicts => Some((content, uses)),
                    Some(fewer) => Some((content, fewer)),
                    None => content.shortened().map(|head| (head, 0)),
                };
                self.live_bytes -= bytes;
                if let Some((kept, uses)) = kept {
                    found.get().place_and_uses.store(self.blocks.push(key, kept) | uses, Relaxed);
                    self.live_bytes += record_bytes(key, &kept);
                } else {
                    found.remove();
                    has_evicted |= content != Content::Nothing;
                }
            }
            rest = &rest[bytes..];
            place += (bytes / UNIT_BYTES) as u32;
        }
        if self.slots.len() < self.slots.capacity() / 8 {
            self.slots.shrink_to(2 * self.slots.len(), |slot| spread(slot.hash));
        }
        has_evicted
    }

    /// Whether so little space is in holes that making room has to evict records.
    fn is_full(&self) -> bool {
        // The ends of the blocks count as used.
        let written: usize = self.blocks.queue.iter().map(Vec::len).sum();
        written - self.live_bytes <= written / 8
    }

    /// Whether further records will soon displace others.
    pub(super) fn is_nearly_full(&self) -> bool {
        self.bytes() + self.blocks.block_bytes > self.bytes_max && self.is_full()
    }

    /// Whether most of the memory is in holes.
    pub(super) fn is_sparse(&self) -> bool {
        self.blocks.bytes() > 2 * self.live_bytes + self.blocks.block_bytes && !self.is_full()
    }

    /// Returns the memory in use, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.blocks.bytes() + self.slots.allocation_size()
    }
}

fn record_bytes(key: Hashed<'_>, content: &Content<'_>) -> usize {
    (HEADER_BYTES + PREFIX_BYTES + key.key.len() + content.encode().1.len()).next_multiple_of(UNIT_BYTES)
}

struct Record<'a> {
    encoded: &'a [u8],
    content: Content<'a>,
    /// Its size in the block, in bytes.
    bytes: usize,
}

impl Record<'_> {
    #[inline(always)]
    fn decode(bytes: &[u8]) -> Record<'_> {
        let (header, rest) = bytes.split_first_chunk::<HEADER_BYTES>().expect("a record begins with its header");
        let (encoded, rest) = rest.split_at(u16::from_ne_bytes([header[0], header[1]]).into());
        let content = match u16::from_ne_bytes([header[2], header[3]]) {
            NOTHING => Content::Nothing,
            HEAD => Content::Head(Head(*rest.first_chunk().expect("a head follows its key"))),
            length => Content::Value(&rest[..length.into()]),
        };
        let bytes = (HEADER_BYTES + encoded.len() + content.encode().1.len()).next_multiple_of(UNIT_BYTES);
        Record { encoded, content, bytes }
    }
}

/// The blocks, oldest first.
struct Blocks {
    queue: VecDeque<Vec<u8>>,
    /// The place at which the oldest block begins.
    first: u32,
    block_bytes: usize,
}

impl Blocks {
    /// Returns the index of a place's block, and the offset there in bytes.
    #[inline(always)]
    fn locate(&self, place: u32) -> (usize, usize) {
        let block = (place.wrapping_sub(self.first) & PLACE_MASK) >> OFFSET_BITS;
        (block as usize, (place % (1 << OFFSET_BITS)) as usize * UNIT_BYTES)
    }

    #[inline(always)]
    fn from(&self, place: u32) -> &[u8] {
        let (block, offset) = self.locate(place);
        &self.queue[block][offset..]
    }

    #[inline(always)]
    fn record(&self, place: u32) -> Record<'_> {
        Record::decode(self.from(place))
    }

    /// Returns whether this is the slot of the key.
    #[inline(always)]
    fn has(&self, slot: &Slot, key: Hashed<'_>) -> bool {
        slot.hash == key.hash as u32 && key.is(self.record(slot.place()).encoded)
    }

    fn overwrite(&mut self, place: u32, content: Content<'_>) {
        let (value_bytes, value) = content.encode();
        let key_bytes = self.record(place).encoded.len();
        let (block, offset) = self.locate(place);
        let record = &mut self.queue[block][offset..];
        record[2..HEADER_BYTES].copy_from_slice(&value_bytes.to_ne_bytes());
        record[HEADER_BYTES + key_bytes..][..value.len()].copy_from_slice(value);
    }

    fn has_space(&self, record_bytes: usize) -> bool {
        self.queue.back().is_some_and(|last| last.len() + record_bytes <= self.block_bytes)
    }

    fn record_bytes_max(&self) -> usize {
        self.block_bytes / BLOCK_RECORDS_MIN
    }

    /// Appends a record, and returns its place.
    fn push(&mut self, key: Hashed<'_>, content: Content<'_>) -> u32 {
        let (record_bytes, (value_bytes, value)) = (record_bytes(key, &content), content.encode());
        let key_bytes = (PREFIX_BYTES + key.key.len()) as u16;
        let parts = [&key_bytes.to_ne_bytes()[..], &value_bytes.to_ne_bytes(), &key.prefix(), key.key, value];
        if !self.has_space(record_bytes) {
            self.queue.push_back(Vec::with_capacity(self.block_bytes));
        }
        let last = self.queue.len() - 1;
        let block = &mut self.queue[last];
        let offset = block.len();
        parts.iter().for_each(|part| block.extend_from_slice(part));
        block.resize(offset + record_bytes, 0);
        (self.first + ((last as u32) << OFFSET_BITS) + (offset / UNIT_BYTES) as u32) & PLACE_MASK
    }

    /// Removes the oldest block, and returns it with the place of its first record.
    fn pop(&mut self) -> Option<(u32, Vec<u8>)> {
        let block = self.queue.pop_front()?;
        let next = (self.first + (1 << OFFSET_BITS)) & PLACE_MASK;
        Some((std::mem::replace(&mut self.first, next), block))
    }

    fn bytes(&self) -> usize {
        self.queue.len() * self.block_bytes
    }
}
