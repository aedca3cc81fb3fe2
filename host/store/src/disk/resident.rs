//! The resident records: what the sorted files contain, in memory, as far as it fits.
//!
//! Even with its blocks in the cache, a lookup in the files searches a filter, an index and a block
//! of each run. Here it costs one hash table. Records come from three sources: a flush adds what it
//! has written, a lookup in the files offers its result, and `loader.rs` reads all files if they
//! fit. While all records are here, a lookup of a missing key needs no file either.
//!
//! Of a long value that is rarely read, only the *head* stays: its length and its first bytes. That
//! is all that a command needs in order to replace it.
//!
//! Merges leave the content of the files as it is, so only flushes and discards change records here.
//!
//! Invariants:
//! - A record is what the files have for its key, or what the running flush has written for it.
//! - A view uses the records only if it sees all commits of that flush. Its write buffers then have
//!   every key for which its own files differ.
//! - A lookup never waits for another thread, which may have a low priority.
//!
//! Tests: `resident/tests.rs`, `tests/store/lookups.rs`.

mod loader;
mod shard;
#[cfg(test)]
mod tests;

pub(super) use loader::{Loader, reload};

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU16, AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use lsm_tree::SeqNo;

use crate::{PREFETCHED_KEYS_MAX, Table, key::Hashed};
use shard::{Content, Shard, is_long};

/// Maximum size of a shard, in bytes. Its hash table moves all entries when it grows.
const SHARD_BYTES_MAX: u64 = 8 << 20;
/// Smaller memories also have this many shards, so that threads rarely meet, unless the shards
/// would be smaller than [`SHARD_BYTES_MIN`].
const SHARDS_MIN: u64 = 64;
const SHARD_BYTES_MIN: u64 = 1 << 20;
/// One recent miss is remembered for this many bytes of memory.
const BYTES_PER_MISS: u64 = 256;
/// How often a lookup tries a lock. A flush holds it for one record at a time.
const LOCK_ATTEMPTS: usize = 16;

/// Numbers the contents of the sorted files.
#[derive(Copy, Clone, Default, Eq, PartialEq)]
pub(super) struct Epoch(u64);

/// A key with its value or deletion.
pub(super) type Written<'a> = (Hashed<'a>, Option<&'a [u8]>);

/// How much of a value a lookup needs.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Part {
    Whole,
    /// At least the first [`crate::HEAD_BYTES`].
    Head,
}

/// The result of a lookup.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Found<T> {
    Value(T),
    /// The files have no value for the key.
    Nothing,
    /// Only the files can tell.
    Unknown,
}

/// Whether every key with a value in the files is resident.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Coverage {
    Partial,
    /// It will be when the loader has reached the end, unless a record is evicted before.
    Loading,
    Complete,
}

/// The resident records of one database.
pub(super) struct Resident {
    shards: Box<[RwLock<Shard>]>,
    /// Maximum size of all shards, in bytes.
    capacity: u64,
    /// Their size, in bytes. It is not updated during a flush or a load.
    bytes: AtomicU64,
    coverage: AtomicU8,
    /// Views with lower numbers do not see all writes that are here.
    oldest_view: AtomicU64,
    /// Parts of the hashes of recent misses. A full shard takes only a key that is found here, so
    /// that keys which are looked up once displace nothing.
    missed: Box<[AtomicU16]>,
    /// Whether lookups have needed long values since the last flush. Otherwise a full shard takes
    /// only the heads of those that are written, as on a node that serves no reads.
    wants_long_values: AtomicBool,
    /// Only what was read in this epoch may be added. It is locked while records change.
    epoch: RwLock<Epoch>,
}

impl Resident {
    /// Creates an empty table that takes at most this many bytes.
    pub(super) fn new(bytes: u64) -> Resident {
        let misses = (bytes / BYTES_PER_MISS).max(1);
        let capacity = bytes.saturating_sub(misses * size_of::<AtomicU16>() as u64);
        let shards = capacity.div_ceil(SHARD_BYTES_MAX).max((capacity / SHARD_BYTES_MIN).clamp(1, SHARDS_MIN));
        Resident {
            shards: (0..shards).map(|_| RwLock::new(Shard::new((capacity / shards) as usize))).collect(),
            capacity,
            bytes: AtomicU64::new(0),
            coverage: AtomicU8::new(Coverage::Partial as u8),
            oldest_view: AtomicU64::new(0),
            missed: (0..misses).map(|_| AtomicU16::new(0)).collect(),
            wants_long_values: AtomicBool::new(true),
            epoch: RwLock::default(),
        }
    }

    /// Passes the length of the value that the files have for a key, and a part of it, to `read`.
    /// The key must not be in the write buffers of the view with the number `view`.
    #[inline]
    pub(super) fn get<T>(
        &self,
        key: Hashed<'_>,
        view: SeqNo,
        part: Part,
        read: impl FnOnce(usize, &[u8]) -> T,
    ) -> Found<T> {
        // A flush and an eviction change the atomics before they release this lock.
        let shard = self.try_read(key.hash).filter(|_| view >= self.oldest_view.load(Ordering::Relaxed));
        let Some(shard) = shard else { return Found::Unknown };
        // A long value does not stay for the sake of its head.
        let is_use =
            |content: &Content<'_>| part == Part::Whole || !matches!(content, Content::Value(it) if is_long(it));
        match shard.get(key, is_use) {
            Some(Content::Value(value)) => {
                self.on_value_needed(value, part);
                Found::Value(read(value.len(), value))
            }
            Some(Content::Head(head)) if part == Part::Head => Found::Value(read(head.length(), head.bytes())),
            Some(Content::Nothing) => Found::Nothing,
            None if self.is_complete() => Found::Nothing,
            Some(Content::Head(_)) | None => Found::Unknown,
        }
    }

    /// Loads the records with these hashes into the processor's cache. There are at most
    /// [`PREFETCHED_KEYS_MAX`] hashes.
    pub(super) fn prefetch(&self, hashes: &[u64]) {
        // In each loop, no read from main memory depends on another, so they overlap. Taking a lock
        // between them would prevent that.
        let mut shards = [const { None }; PREFETCHED_KEYS_MAX];
        let mut places = [None; PREFETCHED_KEYS_MAX];
        for (shard, hash) in shards.iter_mut().zip(hashes) {
            *shard = self.shard(*hash).try_read().ok();
        }
        for ((place, shard), hash) in places.iter_mut().zip(&shards).zip(hashes) {
            *place = shard.as_ref().and_then(|shard| shard.likely_place(*hash));
        }
        let found = shards.iter().zip(places).filter_map(|(shard, place)| shard.as_ref().zip(place));
        std::hint::black_box(found.fold(0, |loaded, (shard, place)| loaded ^ shard.touch(place)));
    }

    /// Offers the result of a lookup in the files of this epoch, of which `part` was needed.
    pub(super) fn offer(&self, (key, value): Written<'_>, epoch: Epoch, part: Part) {
        self.on_value_needed(value.unwrap_or_default(), part);
        let Some(_epoch) = self.epoch.try_read().ok().filter(|current| **current == epoch) else { return };
        let Ok(mut shard) = self.shard(key.hash).try_write() else { return };
        let Some(content) = shard.content_for(key, value) else { return };
        let content = content.shortened().filter(|_| part == Part::Head).unwrap_or(content);
        let is_repeated = || {
            let (missed, tag) = (&self.missed[key.hash as usize % self.missed.len()], (key.hash >> 48) as u16);
            missed.swap(tag, Ordering::Relaxed) == tag
        };
        if (value.is_none() || shard.is_nearly_full()) && !is_repeated() {
            return;
        }
        let bytes_before = shard.bytes();
        if !shard.put(key, content) {
            // If that does not make room, a later offer will.
            self.recycle(&mut shard);
            shard.put(key, content);
        }
        self.bytes.fetch_add((shard.bytes() as u64).wrapping_sub(bytes_before as u64), Ordering::Relaxed);
    }

    /// Takes over the writes of a flush, which all views from the number `oldest_view` on see. The
    /// new files must not be used before `publish` is called with their epoch.
    pub(super) fn on_flushed<'a>(
        &self,
        mut writes: impl Iterator<Item = Written<'a>>,
        oldest_view: SeqNo,
        publish: impl FnOnce(Epoch),
    ) {
        let mut epoch = write_lock(&self.epoch);
        self.oldest_view.store(oldest_view, Ordering::Relaxed);
        let part = if self.wants_long_values.swap(false, Ordering::Relaxed) { Part::Whole } else { Part::Head };
        let mut group = Vec::with_capacity(PREFETCHED_KEYS_MAX);
        while self.next_group(&mut writes, &mut group) {
            group.iter().for_each(|written| self.write(*written, part));
        }
        self.shards.iter().for_each(|shard| self.close_holes(shard));
        self.measure();
        epoch.0 += 1;
        publish(*epoch);
    }

    /// Returns whether every key with a value in the files is resident.
    pub(super) fn is_complete(&self) -> bool {
        self.has(Coverage::Complete)
    }

    /// Returns the memory that is not needed before the next flush, in bytes.
    pub(super) fn spare_bytes(&self) -> u64 {
        if self.is_complete() { self.capacity.saturating_sub(self.bytes.load(Ordering::Relaxed)) } else { 0 }
    }

    /// Returns whether all records are resident, and more would fit.
    pub(super) fn has_room(&self) -> bool {
        self.spare_bytes() > self.capacity / 8
    }

    fn on_value_needed(&self, value: &[u8], part: Part) {
        if part == Part::Whole && is_long(value) && !self.wants_long_values.load(Ordering::Relaxed) {
            self.wants_long_values.store(true, Ordering::Relaxed);
        }
    }

    /// Frees all memory. No record is added afterwards.
    pub(super) fn close(&self) {
        for shard in &self.shards {
            let mut shard = write_lock(shard);
            // A load may have begun since the last shard.
            self.set(Coverage::Partial);
            *shard = Shard::new(0);
        }
    }

    /// Replaces `group` by the next writes, and prefetches their records. Returns false at the end.
    fn next_group<'a>(&self, writes: &mut impl Iterator<Item = Written<'a>>, group: &mut Vec<Written<'a>>) -> bool {
        group.clear();
        group.extend(writes.take(PREFETCHED_KEYS_MAX));
        let mut hashes = [0; PREFETCHED_KEYS_MAX];
        hashes.iter_mut().zip(group.iter()).for_each(|(hash, (key, _))| *hash = key.hash);
        self.prefetch(&hashes[..group.len()]);
        !group.is_empty()
    }

    /// Stores what the files have for a key. Without room, `part` is what is kept of a long value.
    fn write(&self, (key, value): Written<'_>, part: Part) {
        let mut shard = write_lock(self.shard(key.hash));
        // A deleted key that was needed recently is likely to be looked up again.
        if value.is_none() && !(shard.remove(key) && self.has(Coverage::Partial)) {
            return;
        }
        let Some(mut content) = shard.content_for(key, value) else {
            shard.remove(key);
            return self.set(Coverage::Partial);
        };
        if let Some(head) = content.shortened().filter(|_| part == Part::Head && shard.is_nearly_full())
            && !matches!(shard.get(key, |_| false), Some(Content::Value(_)))
        {
            content = head;
        }
        while !shard.put(key, content) {
            self.recycle(&mut shard);
        }
    }

    /// Adds records that the files had in this epoch, unless that has passed or a record was evicted.
    /// Returns whether it did.
    fn load<'a>(&self, mut records: impl Iterator<Item = Written<'a>>, epoch: Epoch) -> bool {
        let current = read_lock(&self.epoch);
        let mut group = Vec::with_capacity(PREFETCHED_KEYS_MAX);
        while *current == epoch && self.has(Coverage::Loading) {
            if !self.next_group(&mut records, &mut group) {
                return true;
            }
            group.iter().for_each(|written| self.write(*written, Part::Head));
        }
        false
    }

    /// Removes the records of these tables, after the files have changed there. Nothing that was
    /// read before is added any more. `publish` gets the new epoch.
    fn forget(&self, tables: &[Range<Table>], publish: impl FnOnce(Epoch)) {
        let mut epoch = write_lock(&self.epoch);
        self.remove_all(|table, _| tables.iter().any(|tables| tables.contains(&table)));
        epoch.0 += 1;
        publish(*epoch);
    }

    fn remove_all(&self, selects: impl Fn(Table, Content<'_>) -> bool) {
        for shard in &self.shards {
            write_lock(shard).remove_all(&selects);
            self.close_holes(shard);
        }
    }

    /// Frees the memory of a shard that consists mostly of holes.
    fn close_holes(&self, shard: &RwLock<Shard>) {
        while read_lock(shard).is_sparse() {
            self.recycle(&mut write_lock(shard));
        }
    }

    fn recycle(&self, shard: &mut Shard) {
        if shard.recycle_block() {
            self.set(Coverage::Partial);
        }
    }

    fn measure(&self) {
        let bytes = self.shards.iter().map(|shard| read_lock(shard).bytes() as u64).sum();
        self.bytes.store(bytes, Ordering::Relaxed);
    }

    fn has(&self, coverage: Coverage) -> bool {
        self.coverage.load(Ordering::Acquire) == coverage as u8
    }

    fn set(&self, coverage: Coverage) {
        self.coverage.store(coverage as u8, Ordering::Release);
    }

    /// Changes the coverage only if it is `from`, and returns whether it was.
    fn change(&self, from: Coverage, to: Coverage) -> bool {
        self.coverage.compare_exchange(from as u8, to as u8, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    #[inline]
    fn shard(&self, hash: u64) -> &RwLock<Shard> {
        &self.shards[(((hash >> 32) * self.shards.len() as u64) >> 32) as usize]
    }

    #[inline]
    fn try_read(&self, hash: u64) -> Option<RwLockReadGuard<'_, Shard>> {
        let shard = self.shard(hash);
        (0..LOCK_ATTEMPTS).find_map(|_| shard.try_read().inspect_err(|_| std::hint::spin_loop()).ok())
    }
}

fn read_lock<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

fn write_lock<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().unwrap_or_else(PoisonError::into_inner)
}
