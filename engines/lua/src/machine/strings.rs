//! Strings. Each exists once, so equal strings have the same index.
//!
//! A string has two hashes, and both depend on all of its bytes. The first one finds it here, and
//! reads eight bytes at a time. The second one decides the order of `pairs`, so it never
//! changes. It costs ten times as much, and is computed only for a string that is used as a key.

use std::cell::Cell;
use std::cmp::Ordering;
use std::ops::Range;

use super::value::Id;
use crate::short::{self, ends};

pub(crate) type StringRef = Id<Text>;

/// The name of a metamethod or another field of a metatable.
#[derive(Copy, Clone)]
pub(super) enum Event {
    Index,
    NewIndex,
    Mode,
    Equal,
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Power,
    Negate,
    Less,
    LessOrEqual,
    Concat,
    Call,
}

/// The first strings, in the order of [`Event`].
const EVENTS: [&str; 15] = [
    "__index",
    "__newindex",
    "__mode",
    "__eq",
    "__add",
    "__sub",
    "__mul",
    "__div",
    "__mod",
    "__pow",
    "__unm",
    "__lt",
    "__le",
    "__concat",
    "__call",
];

impl Event {
    pub(super) fn name(self) -> StringRef {
        Id::new(self as u32)
    }
}

/// Ends a chain.
const END: u32 = u32::MAX;

/// What a string needs beside its bytes: its entry, its bucket and the allocator's rounding.
pub(super) const OVERHEAD_BYTES: usize = 40;

/// Room for this many strings stays allocated after a call.
const SPARE_STRINGS: usize = 1024;

/// A string with its hashes.
#[derive(Default)]
pub struct Text {
    bytes: Box<[u8]>,
    hash: u32,
    /// 0 until it is needed.
    key_hash: Cell<u32>,
    /// The next string of the bucket, or the next free entry.
    next: u32,
}

/// All strings of an interpreter.
pub struct Strings {
    entries: Vec<Text>,
    /// The first string of each chain. Fixed strings come last in it. The length is a power of two.
    buckets: Vec<u32>,
    first_free: u32,
    /// The first entries are fixed: they outlast collections and calls.
    fixed_count: usize,
    /// The size of the strings that are not fixed, in bytes.
    pub(super) bytes: usize,
}

impl Default for Strings {
    fn default() -> Strings {
        Strings::new()
    }
}

impl Strings {
    /// Creates the strings that every interpreter needs.
    pub fn new() -> Strings {
        let buckets = vec![END; 64];
        let mut strings =
            Strings { entries: Vec::with_capacity(64), buckets, first_free: END, fixed_count: 0, bytes: 0 };
        for name in EVENTS {
            strings.intern(name.as_bytes());
        }
        strings
    }

    /// Makes all strings so far outlast collections and [`Strings::reset`].
    pub fn fix(&mut self) {
        (self.fixed_count, self.bytes) = (self.entries.len(), 0);
    }

    pub(super) fn is_fixed(&self, string: StringRef) -> bool {
        (string.0 as usize) < self.fixed_count
    }

    /// Removes all strings but the fixed ones.
    pub fn reset(&mut self) {
        let (fixed, mask) = (self.fixed_count, self.buckets.len() - 1);
        (self.first_free, self.bytes) = (END, 0);
        if self.entries.len() > fixed + SPARE_STRINGS {
            self.entries.truncate(fixed);
            self.entries.shrink_to_fit();
            return self.link_all(fixed.next_power_of_two());
        }
        for at in fixed..self.entries.len() {
            let first = &mut self.buckets[self.entries[at].hash as usize & mask];
            while *first != END && *first as usize >= fixed {
                *first = self.entries[*first as usize].next;
            }
        }
        self.entries.truncate(fixed);
    }

    #[inline(always)]
    pub(crate) fn get(&self, string: StringRef) -> &[u8] {
        &self.entries[string.0 as usize].bytes
    }

    pub(crate) fn intern(&mut self, bytes: &[u8]) -> StringRef {
        let hash = hash(bytes);
        if let Some(found) = self.find(bytes, hash) { found } else { self.add(bytes.into(), hash) }
    }

    /// Like [`Strings::intern`], but takes the bytes without a copy.
    pub(crate) fn adopt(&mut self, bytes: Vec<u8>) -> StringRef {
        let hash = hash(&bytes);
        if let Some(found) = self.find(&bytes, hash) { found } else { self.add(bytes.into(), hash) }
    }

    /// Interns a part of a string.
    pub(crate) fn part(&mut self, string: StringRef, range: Range<usize>) -> StringRef {
        let bytes = &self.get(string)[range];
        let hash = hash(bytes);
        if let Some(found) = self.find(bytes, hash) {
            return found;
        }
        self.add(bytes.into(), hash)
    }

    #[inline(always)]
    fn find(&self, bytes: &[u8], hash: u32) -> Option<StringRef> {
        let mut at = self.buckets[hash as usize & self.buckets.len().wrapping_sub(1)];
        loop {
            let entry = self.entries.get(at as usize)?;
            if entry.hash == hash && short::equal(&entry.bytes, bytes) {
                return Some(Id::new(at));
            }
            at = entry.next;
        }
    }

    #[inline(always)]
    fn add(&mut self, bytes: Box<[u8]>, hash: u32) -> StringRef {
        self.bytes += OVERHEAD_BYTES + bytes.len();
        if self.first_free == END && self.entries.len() == self.buckets.len() {
            self.link_all(2 * self.buckets.len());
        }
        let bucket = hash as usize & (self.buckets.len() - 1);
        let text = Text { bytes, hash, key_hash: Cell::new(0), next: self.buckets[bucket] };
        let mut at = self.first_free;
        if let Some(free) = self.entries.get_mut(at as usize) {
            self.first_free = std::mem::replace(free, text).next;
        } else {
            at = self.entries.len() as u32;
            self.entries.push(text);
        }
        self.buckets[bucket] = at;
        Id::new(at)
    }

    /// Builds the chains anew. No entry may be free.
    #[cold]
    fn link_all(&mut self, bucket_count: usize) {
        self.buckets = vec![END; bucket_count];
        for (at, entry) in self.entries.iter_mut().enumerate() {
            entry.next = std::mem::replace(&mut self.buckets[entry.hash as usize & (bucket_count - 1)], at as u32);
        }
    }

    /// The hash of a string as the key of a table.
    #[inline(always)]
    pub(super) fn key_hash(&self, string: StringRef) -> u32 {
        let entry = &self.entries[string.0 as usize];
        match entry.key_hash.get() {
            0 => entry.compute_key_hash(),
            known => known,
        }
    }

    /// The marks with which a collection begins: one for each entry, set for the fixed ones.
    pub(super) fn first_marks(&self) -> Vec<bool> {
        let mut marks = vec![false; self.entries.len()];
        marks[..self.fixed_count].fill(true);
        marks
    }

    /// Frees the strings without a mark. Free entries at the end cost later collections nothing.
    pub(super) fn sweep(&mut self, marks: &[bool]) {
        self.entries.truncate(marks.iter().rposition(|is_marked| *is_marked).map_or(0, |last| last + 1));
        self.buckets.truncate(self.entries.len().next_power_of_two());
        let mask = self.buckets.len() - 1;
        self.buckets.fill(END);
        (self.first_free, self.bytes) = (END, 0);
        for (at, (entry, is_marked)) in self.entries.iter_mut().zip(marks).enumerate() {
            let first = if *is_marked { &mut self.buckets[entry.hash as usize & mask] } else { &mut self.first_free };
            entry.next = std::mem::replace(first, at as u32);
            if !is_marked {
                entry.bytes = Box::default();
            } else if at >= self.fixed_count {
                self.bytes += OVERHEAD_BYTES + entry.bytes.len();
            }
        }
    }

    /// Compares two strings by their bytes.
    pub(super) fn order(&self, one: StringRef, other: StringRef) -> Ordering {
        compare(self.get(one), self.get(other))
    }
}

impl Text {
    #[inline(never)]
    fn compute_key_hash(&self) -> u32 {
        let step = |hash: u32, byte: &u8| hash ^ (hash << 5).wrapping_add(hash >> 2).wrapping_add(u32::from(*byte));
        let (head, eights) = self.bytes.as_rchunks::<8>();
        let hash = eights.iter().rfold(self.bytes.len() as u32, |hash, eight| eight.iter().rfold(hash, step));
        self.key_hash.set(head.iter().rfold(hash, step));
        self.key_hash.get()
    }
}

#[inline(always)]
fn hash(bytes: &[u8]) -> u32 {
    const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
    let mix = |hash: u64, word: u64| {
        let product = (hash ^ word).wrapping_mul(FACTOR);
        product ^ product >> 32
    };
    let mix_bytes = |hash: u64, word: &[u8; 8]| mix(hash, u64::from_le_bytes(*word));
    let mix_ends = |hash: u64, bytes: &[u8]| mix_bytes(mix_bytes(hash, ends(bytes).0), ends(bytes).1);
    let mut hash = (bytes.len() as u64).wrapping_mul(FACTOR);
    hash = match bytes.len() {
        0 => hash,
        length @ 1..4 => mix(hash, u32::from_le_bytes([bytes[0], bytes[length / 2], bytes[length - 1], 0]).into()),
        4..8 => {
            let (first, last) = ends(bytes);
            mix(hash, u64::from(u32::from_le_bytes(*first)) << 32 | u64::from(u32::from_le_bytes(*last)))
        }
        8..=16 => mix_ends(hash, bytes),
        17..=32 => mix_ends(mix_ends(hash, ends::<16>(bytes).0), ends::<16>(bytes).1),
        _ => {
            let (blocks, rest) = bytes.as_chunks::<64>();
            for block in blocks {
                hash = block.as_chunks().0.iter().fold(hash, mix_bytes);
            }
            mix_bytes(rest.as_chunks().0.iter().fold(hash, mix_bytes), ends(bytes).1)
        }
    };
    (hash.wrapping_mul(FACTOR) >> 32) as u32
}

/// Compares eight bytes at a time.
#[inline(always)]
fn compare(mut one: &[u8], mut other: &[u8]) -> Ordering {
    while let (Some((left, left_rest)), Some((right, right_rest))) =
        (one.split_first_chunk(), other.split_first_chunk())
        && u64::from_le_bytes(*left) == u64::from_le_bytes(*right)
    {
        (one, other) = (left_rest, right_rest);
    }
    match one.iter().zip(other).find(|(left, right)| left != right) {
        Some((left, right)) => left.cmp(right),
        None => one.len().cmp(&other.len()),
    }
}
