//! The results of repeated lookups in the sorted files. Even with its blocks in the cache, such a
//! lookup searches a filter, an index and a block of each run, and a block holds many cold records
//! for each hot one.
//!
//! Merges leave the content of the files as it is. Each other change begins a new [`Epoch`], and
//! first replaces or removes the records that it affects.
//!
//! Invariants:
//! - A cached record is what the files have in every epoch from its own to the current one.
//! - A lookup never waits for another thread, which may have a low priority or be emptying the cache.

use std::hash::{BuildHasherDefault, Hasher};
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};

use crate::key::{Hashed, PREFIX_BYTES};

/// Maximum size of a key with its value, in bytes. A larger record nearly fills a cached block.
const RECORD_BYTES_MAX: usize = 4 << 10;
/// The memory that a record needs besides its key and its value, in bytes.
const OVERHEAD_BYTES: u64 = 160;
/// The size of an average record with its overhead, as far as the sizes of the lists depend on it.
const USUAL_BYTES: u64 = 512;

/// Numbers the contents of the sorted files.
#[derive(Copy, Clone, Default, Eq, PartialEq, Ord, PartialOrd)]
pub(super) struct Epoch(u64);

/// Iterates over keys with their new values.
pub(super) type Written<'i, 'a> = &'i mut dyn Iterator<Item = (Hashed<'a>, Option<&'a [u8]>)>;

/// The cached records of one database.
pub(super) struct RecordCache {
    /// By the hashes of their keys.
    records: Cache<u64, Record, Size, BuildHasherDefault<Unchanged>>,
    bytes_max: u64,
    /// Size of all records that were added. Until they fill the cache, it takes every value.
    added_bytes: AtomicU64,
    /// Parts of the hashes of recent misses. Otherwise, only a key that is found here is cached, so
    /// that keys which are looked up once cost no allocation and displace nothing.
    missed: Box<[AtomicU16]>,
    /// Locked for reading while a record is added.
    current: RwLock<Epoch>,
}

/// A key and its value, or the fact that it has none.
#[derive(Clone)]
pub(super) struct Record {
    since: Epoch,
    /// The encoded key, followed by the value.
    bytes: Arc<[u8]>,
    key_bytes: u16,
    has_value: bool,
}

impl Record {
    fn new(key: Hashed<'_>, since: Epoch, value: Option<&[u8]>) -> Record {
        let bytes = [&key.prefix(), key.key, value.unwrap_or_default()].concat().into();
        Record { since, bytes, key_bytes: (PREFIX_BYTES + key.key.len()) as u16, has_value: value.is_some() }
    }

    pub(super) fn value(&self) -> Option<&[u8]> {
        self.has_value.then(|| &self.bytes[self.key_bytes.into()..])
    }
}

impl RecordCache {
    pub(super) fn new(bytes: u64) -> RecordCache {
        let count = (bytes / USUAL_BYTES).max(1) as usize;
        RecordCache {
            records: Cache::with(count, bytes, Size, BuildHasherDefault::new(), DefaultLifecycle::default()),
            bytes_max: bytes,
            added_bytes: AtomicU64::new(0),
            missed: (0..4 * count).map(|_| AtomicU16::new(0)).collect(),
            current: RwLock::default(),
        }
    }

    /// Returns what the files have for a key in this epoch, if that is cached.
    pub(super) fn get(&self, key: Hashed<'_>, epoch: Epoch) -> Option<Record> {
        let is_it = |record: &Record| record.since <= epoch && key.is(&record.bytes[..record.key_bytes.into()]);
        self.records.try_get(&key.hash).ok()?.filter(is_it)
    }

    /// Offers the result of a lookup in the files of this epoch.
    pub(super) fn offer(&self, key: Hashed<'_>, epoch: Epoch, value: Option<&[u8]>) {
        let Some(bytes) = size(key, value) else { return };
        let (missed, tag) = (&self.missed[key.hash as usize % self.missed.len()], (key.hash >> 48) as u16);
        let has_room = value.is_some() && self.added_bytes.load(Ordering::Relaxed) < self.bytes_max;
        if (has_room || missed.swap(tag, Ordering::Relaxed) == tag)
            && let Ok(current) = self.current.try_read()
            && *current == epoch
        {
            self.added_bytes.fetch_add(bytes, Ordering::Relaxed);
            self.records.try_insert(key.hash, Record::new(key, epoch, value)).ok();
        }
    }

    /// Begins an epoch in which these keys have new values, or else in which any key may have one.
    /// It must not be used before it is passed to `publish`.
    pub(super) fn begin_epoch(&self, writes: Option<Written<'_, '_>>, publish: impl FnOnce(Epoch)) {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        current.0 += 1;
        match writes {
            Some(_) if self.records.is_empty() => {}
            Some(writes) => {
                for (key, value) in writes.filter(|(key, _)| self.records.contains_key(&key.hash)) {
                    let record = size(key, value).map(|_| Record::new(key, *current, value));
                    if record.is_none_or(|record| self.records.replace(key.hash, record, true).is_err()) {
                        self.records.remove(&key.hash);
                    }
                }
            }
            None => {
                self.records.clear();
                self.added_bytes.store(0, Ordering::Relaxed);
            }
        }
        publish(*current);
    }
}

/// Returns the memory that a record needs in bytes, unless it is too large for the cache.
fn size(key: Hashed<'_>, value: Option<&[u8]>) -> Option<u64> {
    let bytes = PREFIX_BYTES + key.key.len() + value.map_or(0, <[u8]>::len);
    (bytes <= RECORD_BYTES_MAX).then_some(OVERHEAD_BYTES + bytes as u64)
}

#[derive(Clone)]
struct Size;

impl Weighter<u64, Record> for Size {
    fn weight(&self, _: &u64, record: &Record) -> u64 {
        OVERHEAD_BYTES + record.bytes.len() as u64
    }
}

/// The hasher for keys that are hashes.
#[derive(Default)]
struct Unchanged(u64);

impl Hasher for Unchanged {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = u64::from_ne_bytes(bytes.try_into().expect("a hash has 8 bytes"));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Table;

    /// All these keys have the same hash.
    fn key(table: u64, key: &[u8]) -> Hashed<'_> {
        Hashed { table: Table(table), key, hash: u64::MAX - 7 }
    }

    fn cached(cache: &RecordCache, key: Hashed<'_>, epoch: u64) -> Option<Option<Vec<u8>>> {
        cache.get(key, Epoch(epoch)).map(|record| record.value().map(<[u8]>::to_vec))
    }

    #[test]
    fn small_and_missing_records_are_kept_and_never_taken_for_others() {
        let cache = RecordCache::new(1 << 20);
        for (value, expected) in [(None, None), (None, Some(None)), (Some(&b"1"[..]), Some(Some(b"1".to_vec())))] {
            cache.offer(key(1, b"a"), Epoch(0), value);
            assert_eq!(cached(&cache, key(1, b"a"), 0), expected);
        }
        assert_eq!([key(2, b"a"), key(1, b"b"), key(1, b"a1")].map(|key| cached(&cache, key, 0)), [None, None, None]);
        for value in [None, Some(&b""[..])] {
            cache.offer(key(2, b"b"), Epoch(0), value);
            assert_eq!(cached(&cache, key(2, b"b"), 0), Some(value.map(<[u8]>::to_vec)));
        }
        cache.offer(key(2, b"c"), Epoch(0), Some(&[0; RECORD_BYTES_MAX]));
        assert_eq!(cached(&cache, key(2, b"c"), 0), None);
    }

    #[test]
    fn a_full_cache_keeps_its_size_and_takes_a_record_at_its_second_lookup() {
        let cache = RecordCache::new(1 << 20);
        for name in (0..20_000_u32).flat_map(|name| [name.to_be_bytes(); 2]) {
            cache.offer(Hashed::new(Table(1), &name), Epoch(0), Some(&[0; 1_000]));
        }
        assert!((500..1_000).contains(&cache.records.len()), "{} records", cache.records.len());
        for expected in [None, Some(Some(b"1".to_vec()))] {
            cache.offer(key(1, b"a"), Epoch(0), Some(b"1"));
            assert_eq!(cached(&cache, key(1, b"a"), 0), expected);
        }
    }
}
