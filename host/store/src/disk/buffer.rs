//! A write buffer: the newest write of each key, until it is in a sorted file.
//!
//! Most commands read and write single keys, so the buffer is a hash table. It sorts the keys of a
//! table only when that table is scanned, and all keys when it is written to disk. A sorted
//! structure took nearly half of the time that a node spends on a write.
//!
//! Each write carries the number of its commit. A view sees the writes with lower numbers than its
//! own. When a key is overwritten, the buffer keeps the earlier write as long as a view needs it.
//!
//! Invariant: a commit has one number, and all its writes are in the same buffer.

use std::{
    collections::BTreeMap,
    hash::BuildHasher,
    ops::Bound,
    sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
    vec,
};

use bytes::Bytes;
use hashbrown::{DefaultHashBuilder, HashTable, hash_table::Entry};
use lsm_tree::SeqNo;

use crate::{
    Table,
    key::{self, Span},
    merge::Step,
    overlay::{Overlay, Write},
};

/// Number of hash tables. A hash table moves all its entries when it grows, which must not take
/// long.
const SHARDS: usize = 32;
/// Number of writes after which a commit lets readers continue.
const WRITES_PER_LOCK: usize = 256;
/// Number of keys that a scan looks up at a time, at first and at most.
const PAGE_KEYS_MIN: usize = 16;
const PAGE_KEYS_MAX: usize = 256;

/// Computes the hash of an encoded key. All buffers of a store share it.
#[derive(Clone, Default)]
pub(crate) struct Hasher(DefaultHashBuilder);

impl Hasher {
    pub(crate) fn hash(&self, encoded: &[u8]) -> u64 {
        self.0.hash_one(encoded)
    }
}

/// A write buffer.
pub(crate) struct Buffer {
    hasher: Hasher,
    contents: RwLock<Contents>,
}

struct Contents {
    shards: [HashTable<Cell>; SHARDS],
    /// The keys of each table.
    keys: BTreeMap<Table, Keys>,
    /// Accounting size of all writes that are in the buffer, in bytes.
    bytes: u64,
}

struct Cell {
    hash: u64,
    encoded: Bytes,
    newest: Version,
}

struct Version {
    /// Number of the commit.
    number: SeqNo,
    write: Write,
    older: Option<Box<Version>>,
}

/// The keys of a table in the buffer. Each is either in one of the sorted runs or not sorted yet.
#[derive(Default)]
struct Keys {
    /// The runs become shorter by at least half from one to the next, so there are only a few.
    runs: Vec<Arc<[Bytes]>>,
    unsorted: Vec<Bytes>,
    /// Number of times that the keys were sorted.
    sorts: u64,
}

impl Buffer {
    pub(crate) fn new(hasher: Hasher) -> Buffer {
        let contents = Contents { shards: std::array::from_fn(|_| HashTable::new()), keys: BTreeMap::new(), bytes: 0 };
        Buffer { hasher, contents: RwLock::new(contents) }
    }

    /// Adds the writes of the commit `number`. `views` has the numbers of all views.
    pub(crate) fn write(&self, writes: Overlay, number: SeqNo, views: &[SeqNo]) {
        let mut contents = self.write_lock();
        let mut keys: Vec<Bytes> = Vec::new();
        for (count, (encoded, write)) in writes.into_writes().into_iter().enumerate() {
            if count % WRITES_PER_LOCK == WRITES_PER_LOCK - 1 {
                // Let readers continue. No view sees a part of the commit, because of its number.
                drop(contents);
                contents = self.write_lock();
            }
            let hash = self.hasher.hash(&encoded);
            let mut freed = 0;
            let bytes = Overlay::write_bytes(&encoded, &write) as u64;
            let version = Version { number, write, older: None };
            match contents.shards[shard(hash)].entry(hash, |cell| cell.encoded == encoded, |cell| cell.hash) {
                Entry::Occupied(mut cell) => {
                    let cell = cell.get_mut();
                    let before = Box::new(std::mem::replace(&mut cell.newest, version));
                    cell.newest.older = still_seen(before, number, views, &cell.encoded, &mut freed);
                }
                Entry::Vacant(place) => {
                    keys.push(encoded.clone());
                    place.insert(Cell { hash, encoded, newest: version });
                }
            }
            contents.bytes = contents.bytes + bytes - freed;
        }
        // The writes are sorted, so the keys of a table follow each other.
        for keys in keys.chunk_by(|one, other| key::split(one).0 == key::split(other).0) {
            contents.keys.entry(key::split(&keys[0]).0).or_default().unsorted.extend_from_slice(keys);
        }
    }

    /// Returns the write of a key that a view with the number `view` sees.
    pub(crate) fn get(&self, encoded: &[u8], hash: u64, view: SeqNo) -> Option<Write> {
        self.read_lock().get(encoded, hash, view).cloned()
    }

    /// Returns the number of keys in the buffer.
    pub(crate) fn len(&self) -> usize {
        self.read_lock().shards.iter().map(HashTable::len).sum()
    }

    /// Returns the accounting size of the buffer, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.read_lock().bytes
    }

    /// Returns the newest write of each key with its number, sorted.
    pub(crate) fn sorted(&self) -> Vec<(Bytes, SeqNo, Write)> {
        let contents = self.read_lock();
        let cells = contents.shards.iter().flat_map(|shard| shard.iter());
        let newest = cells.map(|cell| (cell.encoded.clone(), cell.newest.number, cell.newest.write.clone()));
        let mut newest: Vec<_> = newest.collect();
        drop(contents);
        newest.sort_unstable_by(|(one, ..), (other, ..)| one.cmp(other));
        newest
    }

    /// Iterates over the writes in a range that a view with the number `view` sees, or returns
    /// `None` if the range has none.
    pub(crate) fn scan(self: &Arc<Self>, span: &Span, reverse: bool, view: SeqNo) -> Option<Scan> {
        let has_keys = self.read_lock().keys.range(tables(span)).next().is_some();
        has_keys.then(|| Scan {
            buffer: self.clone(),
            view,
            reverse,
            rest: Some(span.clone()),
            page: Vec::new().into_iter(),
            page_keys: PAGE_KEYS_MIN,
        })
    }

    /// Returns the writes of up to `limit` keys of the range, and the rest of the range.
    fn page(&self, span: Span, reverse: bool, view: SeqNo, limit: usize) -> (Vec<(Bytes, Write)>, Option<Span>) {
        let table = {
            let contents = self.read_lock();
            let mut tables = contents.keys.range(tables(&span));
            let next = if reverse { tables.next_back() } else { tables.next() };
            match next {
                Some((table, _)) => *table,
                None => return (Vec::new(), None),
            }
        };
        self.sort(table);
        let contents = self.read_lock();
        // `span` can begin before the table and end after it.
        let mut sources: Vec<&[Bytes]> = contents.keys[&table].runs.iter().map(|run| part(run, &span)).collect();
        let mut writes = Vec::new();
        let mut last = None;
        for _ in 0..limit {
            let next = if reverse {
                let ends = sources.iter_mut().filter(|keys| !keys.is_empty());
                ends.max_by(|one, other| one.last().cmp(&other.last())).and_then(|keys| keys.split_off_last())
            } else {
                let starts = sources.iter_mut().filter(|keys| !keys.is_empty());
                starts.min_by(|one, other| one.first().cmp(&other.first())).and_then(|keys| keys.split_off_first())
            };
            let Some(encoded) = next else {
                // The next page begins with the next table.
                let rest = if reverse {
                    span.before(&key::encode(table, &[]))
                } else {
                    match table.next() {
                        Some(next) => span.from(&key::encode(next, &[])),
                        None => return (writes, None),
                    }
                };
                return (writes, Some(rest).filter(|rest| !rest.is_empty()));
            };
            if let Some(write) = contents.get(encoded, self.hasher.hash(encoded), view) {
                writes.push((encoded.clone(), write.clone()));
            }
            last = Some(encoded);
        }
        let last = last.expect("the limit is not zero");
        let rest = if reverse { span.before(last) } else { span.after(last) };
        (writes, Some(rest))
    }

    /// Sorts the keys of a table. Does not hold the lock meanwhile, because commits need it.
    fn sort(&self, table: Table) {
        loop {
            let (mut new, mut runs, sorts) = match self.read_lock().keys.get(&table) {
                Some(keys) if !keys.unsorted.is_empty() => (keys.unsorted.clone(), keys.runs.clone(), keys.sorts),
                Some(_) | None => return,
            };
            let taken = new.len();
            new.sort_unstable();
            while let Some(last) = runs.pop_if(|last| last.len() < 2 * new.len()) {
                // This sort is fast if its input consists of sorted runs.
                new.extend_from_slice(&last);
                new.sort();
            }
            runs.push(new.into());
            let mut contents = self.write_lock();
            let keys = contents.keys.get_mut(&table).expect("tables are never removed from a buffer");
            // Another scan may have sorted them at the same time.
            if keys.sorts == sorts {
                keys.sorts += 1;
                keys.unsorted.drain(..taken);
                let replaced = std::mem::replace(&mut keys.runs, runs);
                // Freeing long runs takes time, during which commits do not have to wait.
                drop(contents);
                return drop(replaced);
            }
        }
    }

    fn read_lock(&self) -> RwLockReadGuard<'_, Contents> {
        self.contents.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_lock(&self) -> RwLockWriteGuard<'_, Contents> {
        self.contents.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Contents {
    fn get(&self, encoded: &[u8], hash: u64, view: SeqNo) -> Option<&Write> {
        let cell = self.shards[shard(hash)].find(hash, |cell| cell.encoded == encoded)?;
        let mut version = &cell.newest;
        while version.number >= view {
            version = version.older.as_ref()?;
        }
        Some(&version.write)
    }
}

/// Returns the hash table for a key. The hash tables themselves use the other bits of the hash.
fn shard(hash: u64) -> usize {
    (hash >> 20) as usize % SHARDS
}

/// Removes the versions that no view sees, because of a newer write with the number `newer`. Adds
/// their size to `freed`.
fn still_seen(
    mut version: Box<Version>,
    newer: SeqNo,
    views: &[SeqNo],
    encoded: &[u8],
    freed: &mut u64,
) -> Option<Box<Version>> {
    let older = version.older.take();
    let older = older.and_then(|older| still_seen(older, version.number, views, encoded, freed));
    if views.iter().any(|view| version.number < *view && *view <= newer) {
        version.older = older;
        return Some(version);
    }
    *freed += Overlay::write_bytes(encoded, &version.write) as u64;
    older
}

/// Returns the tables that a range of keys touches.
fn tables(span: &Span) -> (Bound<Table>, Bound<Table>) {
    let table = |encoded: &Bytes| encoded.first_chunk().map(|table| Table(u64::from_be_bytes(*table)));
    let first = table(&span.start()).map_or(Bound::Unbounded, Bound::Included);
    let last = match span.end() {
        Some(end) if end.len() == key::PREFIX_BYTES => table(&end).map_or(Bound::Unbounded, Bound::Excluded),
        Some(end) => table(&end).map_or(Bound::Unbounded, Bound::Included),
        None => Bound::Unbounded,
    };
    match (first, last) {
        // `BTreeMap::range` panics if a range excludes its only key.
        (Bound::Included(first), Bound::Excluded(last)) if first >= last => {
            (Bound::Included(last), Bound::Excluded(last))
        }
        bounds => bounds,
    }
}

/// Returns the keys of a sorted run that are in the range.
fn part<'a>(run: &'a [Bytes], span: &Span) -> &'a [Bytes] {
    let start = span.start();
    let run = &run[run.partition_point(|key| *key < start)..];
    match span.end() {
        Some(end) => &run[..run.partition_point(|key| *key < end)],
        None => run,
    }
}

/// Iterates over writes in a range of keys. It sees the same writes as the view for which it was
/// created, as long as the buffer keeps them for that view.
pub(crate) struct Scan {
    buffer: Arc<Buffer>,
    view: SeqNo,
    reverse: bool,
    rest: Option<Span>,
    page: vec::IntoIter<(Bytes, Write)>,
    page_keys: usize,
}

impl Iterator for Scan {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        loop {
            if let Some(write) = self.page.next() {
                return Some(Ok(write));
            }
            let (page, rest) = self.buffer.page(self.rest.take()?, self.reverse, self.view, self.page_keys);
            self.page_keys = (2 * self.page_keys).min(PAGE_KEYS_MAX);
            self.page = page.into_iter();
            self.rest = rest;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: Table = Table::engine(1, 0);
    const TWO: Table = Table::engine(1, 1);

    fn commit(buffer: &Buffer, number: SeqNo, views: &[SeqNo], records: &[(Table, &str, Option<&'static str>)]) {
        let mut writes = Overlay::default();
        for (table, key, value) in records {
            writes.set(key::encode(*table, key.as_bytes()), value.map(|value| Bytes::from_static(value.as_bytes())));
        }
        buffer.write(writes, number, views);
    }

    fn get(buffer: &Buffer, key: &str, view: SeqNo) -> Option<Write> {
        let encoded = key::encode(ONE, key.as_bytes());
        buffer.get(&encoded, buffer.hasher.hash(&encoded), view)
    }

    fn scan(buffer: &Arc<Buffer>, span: &Span, reverse: bool, view: SeqNo) -> Vec<String> {
        let keys = buffer.scan(span, reverse, view).into_iter().flatten().map(|step| step.expect("memory").0);
        keys.map(|encoded| String::from_utf8_lossy(key::split(&encoded).1).into_owned()).collect()
    }

    fn versions(buffer: &Buffer, key: &str) -> usize {
        let encoded = key::encode(ONE, key.as_bytes());
        let contents = buffer.read_lock();
        let hash = buffer.hasher.hash(&encoded);
        let cell = contents.shards[shard(hash)].find(hash, |cell| cell.encoded == encoded);
        let mut next = cell.map(|cell| &cell.newest);
        std::iter::from_fn(|| next.inspect(|version| next = version.older.as_deref())).count()
    }

    #[test]
    fn a_view_sees_the_writes_before_it_as_long_as_it_exists_and_no_longer() {
        let buffer = Buffer::new(Hasher::default());
        commit(&buffer, 1, &[1], &[(ONE, "a", Some("1"))]);
        commit(&buffer, 2, &[2], &[(ONE, "a", Some("2"))]);
        commit(&buffer, 3, &[2, 3], &[(ONE, "a", None)]);
        let value = |text: &'static str| Some(Some(Bytes::from_static(text.as_bytes())));
        assert_eq!([1, 2, 3, 4].map(|view| get(&buffer, "a", view)), [None, value("1"), value("2"), Some(None)]);
        let full = buffer.bytes();
        for number in 4..100 {
            commit(&buffer, number, &[3, number], &[(ONE, "a", Some("9"))]);
            assert_eq!(get(&buffer, "a", 3), value("2"));
            assert_eq!(versions(&buffer, "a"), 3, "those of the old view, the latest view and the next one");
        }
        assert!(buffer.bytes() <= full + 1, "the last write has a value of one byte");
    }

    #[test]
    fn a_scan_returns_the_keys_of_all_tables_in_order_whenever_they_were_written() {
        let buffer = Arc::new(Buffer::new(Hasher::default()));
        let mut expected = Vec::new();
        for number in 1..=600_u64 {
            let name = format!("{:04}", number * 7_919 % 10_007);
            commit(&buffer, number, &[number], &[(ONE, &name, Some("v")), (TWO, &name, None)]);
            expected.push(name);
            // Some scans come after each write, some after many.
            if number % 50 < 5 {
                expected.sort();
                let both = Span::between((ONE, b""), Table::engine(2, 0));
                let twice = [&expected[..], &expected[..]].concat();
                assert_eq!(scan(&buffer, &both, false, number + 1), twice);
                let backwards: Vec<String> = twice.into_iter().rev().collect();
                assert_eq!(scan(&buffer, &both, true, number + 1), backwards);
                let part = Span::of(TWO, b"3", Some(b"5")).expect("not empty");
                let inside: Vec<&String> = expected.iter().filter(|key| ("3".."5").contains(&&key[..])).collect();
                assert_eq!(scan(&buffer, &part, false, number + 1).iter().collect::<Vec<_>>(), inside);
            }
        }
        let runs = &buffer.read_lock().keys[&ONE].runs;
        assert!(runs.len() <= 10 && runs.is_sorted_by_key(|run| std::cmp::Reverse(run.len())));
        assert!(scan(&buffer, &Span::of(Table::engine(3, 0), b"", None).expect("not empty"), false, 700).is_empty());
    }

    #[test]
    fn a_scan_continues_in_its_view_while_the_buffer_changes() {
        let buffer = Arc::new(Buffer::new(Hasher::default()));
        let names: Vec<String> = (0..1_000).map(|number| format!("{number:04}")).collect();
        let records: Vec<_> = names.iter().map(|name| (ONE, &name[..], Some("old"))).collect();
        commit(&buffer, 1, &[1], &records);
        let all = Span::of(ONE, b"", None).expect("not empty");
        let mut steps = buffer.scan(&all, false, 2).expect("it has keys");
        for (number, name) in names.iter().enumerate() {
            let (key, value) = steps.next().expect("a record").expect("memory");
            assert_eq!((key::split(&key).1, value.as_deref()), (name.as_bytes(), Some(&b"old"[..])));
            let last = &names[999 - number][..];
            let new = format!("{number:04}x");
            commit(&buffer, number as u64 + 2, &[2], &[(ONE, last, None), (ONE, &new, Some("new"))]);
        }
        assert!(steps.next().is_none());
    }
}
