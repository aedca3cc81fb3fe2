//! A write buffer: the newest write of each key, until it is in a sorted file.
//!
//! Most commands read and write single keys, so the buffer is a hash table. A tree took nearly half
//! of the time that a node spends on a write.
//!
//! `arena.rs` stores the writes, and keeps earlier ones as long as a view needs them.
//! `sorted_keys.rs` orders the keys for scans and for the flush.
//!
//! Invariant: a commit has one number, and all its writes are in the same buffer.

use std::{
    collections::BTreeMap,
    ops::Bound,
    sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
    vec,
};

use bytes::Bytes;
use lsm_tree::SeqNo;

use crate::{
    PREFETCHED_KEYS_MAX, Table,
    disk::arena::{Arena, Place},
    disk::resident::Written,
    disk::sorted_keys::{self, KeyList, TableKeys},
    key::{self, Hashed, Span},
    merge::Step,
    pieces::Lent,
    writes::{Write, Writes},
};

/// Number of writes after which a commit lets readers continue.
const WRITES_PER_LOCK: usize = 256;
/// Number of keys that a scan looks up at a time, at first and at most.
const PAGE_KEYS_MIN: usize = 16;
const PAGE_KEYS_MAX: usize = 256;

/// A write buffer.
#[derive(Default)]
pub(crate) struct Buffer {
    arena: RwLock<Arena>,
    /// The keys of each table. No thread holds both locks.
    keys: RwLock<BTreeMap<Table, TableKeys>>,
}

/// The newest write of an encoded key, with the number of its commit.
pub(super) type Numbered<'a> = (&'a [u8], SeqNo, Option<Lent<'a>>);

impl Buffer {
    /// Adds the writes of the commit `number`. `views` has the numbers of all views.
    pub(crate) fn write(&self, writes: &Writes, number: SeqNo, views: &[SeqNo]) {
        let mut writes = writes.kept().peekable();
        let mut new = Vec::new();
        // Readers continue between the turns. No view sees a part of the commit, because of its number.
        while writes.peek().is_some() {
            let mut arena = write_lock(&self.arena);
            arena.forget_unseen(views);
            for (key, write) in writes.by_ref().take(WRITES_PER_LOCK) {
                new.extend(arena.put(key, write, number, views).map(|place| (key, place)));
            }
            drop(arena);
            self.add_keys(&mut new);
        }
    }

    /// Moves new keys to their tables.
    fn add_keys(&self, new: &mut Vec<(Hashed<'_>, Place)>) {
        new.sort_by_key(|(key, _)| key.table);
        for new in new.chunk_by(|one, other| one.0.table == other.0.table) {
            let mut tables = write_lock(&self.keys);
            let keys = tables.entry(new[0].0.table).or_default();
            let are_many = new.iter().fold(false, |_, (key, place)| keys.push(key.key, *place));
            drop(tables);
            if are_many {
                self.sort(new[0].0.table);
            }
        }
        new.clear();
    }

    /// Passes the write of a key that a view with the number `view` sees to `read`, if there is
    /// one.
    #[inline(always)]
    pub(crate) fn get<T>(&self, key: Hashed<'_>, view: SeqNo, read: impl FnOnce(Option<Lent<'_>>) -> T) -> Option<T> {
        read_lock(&self.arena).get(key, view).map(read)
    }

    /// Loads the records with these hashes into the processor's cache, and returns the hashes that
    /// have none.
    pub(crate) fn prefetch<'a>(&self, hashes: &'a mut [u64]) -> &'a mut [u64] {
        read_lock(&self.arena).prefetch(hashes)
    }

    /// Returns the number of keys in the buffer.
    pub(crate) fn len(&self) -> usize {
        read_lock(&self.arena).len()
    }

    /// Returns the number of keys whose newest write is a deletion.
    pub(crate) fn deletions(&self) -> u64 {
        read_lock(&self.arena).deletions()
    }

    /// Returns the accounting size of the buffer, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        read_lock(&self.arena).bytes() as u64
    }

    /// Passes the newest write of each key to `read`, sorted. The buffer must be closed.
    pub(super) fn read_sorted<T>(&self, read: impl FnOnce(&mut dyn Iterator<Item = Numbered<'_>>) -> T) -> T {
        let tables = Vec::from_iter(read_lock(&self.keys).keys().copied());
        let lists = Vec::from_iter(tables.into_iter().map(|table| self.sort(table)));
        let mut keys = lists.iter().flat_map(|lists| sorted_keys::ascending(lists.iter().map(|list| list.all())));
        let arena = read_lock(&self.arena);
        let groups = std::iter::from_fn(|| {
            let places = Vec::from_iter(keys.by_ref().take(PREFETCHED_KEYS_MAX).map(|(_, place)| place));
            arena.prefetch_at(places.iter().copied());
            Some(places).filter(|places| !places.is_empty())
        });
        read(&mut groups.flatten().map(|place| arena.record(place)))
    }

    /// Passes the newest write of each key to `read`, in any order. The buffer must be closed.
    pub(super) fn read_all(&self, read: impl FnOnce(&mut dyn Iterator<Item = Written<'_>>)) {
        read(&mut read_lock(&self.arena).newest_writes());
    }

    /// Iterates over the writes in a range that a view with the number `view` sees, or returns
    /// `None` if the range has none.
    pub(crate) fn scan(self: &Arc<Self>, span: &Span, reverse: bool, view: SeqNo) -> Option<Scan> {
        let has_keys = read_lock(&self.keys).range(tables(span)).next().is_some();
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
            let keys = read_lock(&self.keys);
            let mut tables = keys.range(tables(&span));
            let next = if reverse { tables.next_back() } else { tables.next() };
            match next {
                Some((table, _)) => *table,
                None => return (Vec::new(), None),
            }
        };
        let lists = self.sort(table);
        // `span` can begin before the table and end after it.
        let (start, end, prefix) = (span.start(), span.end(), table.0.to_be_bytes());
        let (start, end) = (start.strip_prefix(&prefix), end.as_ref().and_then(|end| end.strip_prefix(&prefix)));
        let parts = lists.iter().map(|list| list.between(start.unwrap_or_default(), end));
        let keys: Vec<_> = if reverse {
            sorted_keys::descending(parts).take(limit).collect()
        } else {
            sorted_keys::ascending(parts).take(limit).collect()
        };
        let arena = read_lock(&self.arena);
        arena.prefetch_at(keys.iter().map(|(_, place)| *place));
        let seen = |(key, place): &(&[u8], Place)| {
            let write = arena.get_at(*place, view)?;
            Some((key::encode(table, key), write.map(Lent::to_bytes)))
        };
        let writes = keys.iter().filter_map(seen).collect();
        let rest = match (keys.get(limit - 1), reverse) {
            (Some((last, _)), true) => Some(span.before(&key::encode(table, last))),
            (Some((last, _)), false) => Some(span.after(&key::encode(table, last))),
            // The next page begins with the next table.
            (None, true) => Some(span.before(&key::encode(table, &[]))),
            (None, false) => table.next().map(|next| span.from(&key::encode(next, &[]))),
        };
        (writes, rest.filter(|rest| !rest.is_empty()))
    }

    /// Sorts the keys that a table has now, and returns them. Does not hold the lock meanwhile,
    /// because commits need it.
    fn sort(&self, table: Table) -> Vec<Arc<KeyList>> {
        let copy = match &read_lock(&self.keys)[&table] {
            keys if keys.is_sorted() => return keys.lists(),
            keys => keys.clone(),
        };
        let sorted = copy.sort();
        let lists = sorted.lists();
        let mut tables = write_lock(&self.keys);
        let unused = tables.get_mut(&table).expect("tables are never removed from a buffer").on_sorted(sorted);
        // Commits do not have to wait while the lists are freed.
        drop(tables);
        drop(unused);
        lists
    }
}

fn read_lock<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

fn write_lock<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().unwrap_or_else(PoisonError::into_inner)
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
        let mut batch = crate::Batch::new(number);
        for (table, key, value) in records {
            let written = match value {
                Some(value) => batch.put(*table, key.as_bytes(), *value),
                None => batch.delete(*table, key.as_bytes()),
            };
            written.expect("a short key");
        }
        buffer.write(&batch.writes, number, views);
    }

    fn get(buffer: &Buffer, key: &str, view: SeqNo) -> Option<Write> {
        buffer.get(Hashed::new(ONE, key.as_bytes()), view, |write| write.map(Lent::to_bytes))
    }

    fn scan(buffer: &Arc<Buffer>, span: &Span, reverse: bool, view: SeqNo) -> Vec<String> {
        let keys = buffer.scan(span, reverse, view).into_iter().flatten().map(|step| step.expect("memory").0);
        keys.map(|encoded| String::from_utf8_lossy(key::split(&encoded).1).into_owned()).collect()
    }

    #[test]
    fn a_view_sees_the_writes_before_it_as_long_as_it_exists_and_no_longer() {
        let buffer = Buffer::default();
        commit(&buffer, 1, &[1], &[(ONE, "a", Some("1"))]);
        commit(&buffer, 2, &[2], &[(ONE, "a", Some("2"))]);
        commit(&buffer, 3, &[2, 3], &[(ONE, "a", None)]);
        let value = |text: &'static str| Some(Some(Bytes::from_static(text.as_bytes())));
        assert_eq!([1, 2, 3, 4].map(|view| get(&buffer, "a", view)), [None, value("1"), value("2"), Some(None)]);
        let full = buffer.bytes();
        for number in 4..100 {
            commit(&buffer, number, &[3, number], &[(ONE, "a", Some("9"))]);
            assert_eq!(get(&buffer, "a", 3), value("2"));
        }
        commit(&buffer, 100, &[100], &[(ONE, "a", Some("9"))]);
        assert!(buffer.bytes() < full, "only the latest view needs a replaced write");
    }

    #[test]
    fn a_scan_returns_the_keys_of_all_tables_in_order_whenever_they_were_written() {
        let buffer = Arc::new(Buffer::default());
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
        assert!(buffer.sort(ONE).len() <= 10);
        assert!(scan(&buffer, &Span::of(Table::engine(3, 0), b"", None).expect("not empty"), false, 700).is_empty());
    }

    #[test]
    fn a_scan_continues_in_its_view_while_the_buffer_changes() {
        let buffer = Arc::new(Buffer::default());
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
