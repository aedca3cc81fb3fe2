//! Remembers the records that the scans of a transaction have found among many deletions.
//!
//! Deleted records cannot cost fuel, because each node removes them at another time. One entry of
//! the log can scan the same range thousands of times, so it must not skip them each time. Once the
//! scans of a transaction have skipped more deletions than they have returned records, it copies
//! the ranges that it scans from then on, and later scans read the copies.
//!
//! Invariant: the cache makes a scan faster, but never changes its result.
//!
//! Tests: `tests/store/scans.rs`, `tests/store/transaction.rs`.

use std::{collections::BTreeMap, ops::Bound};

use bytes::Bytes;

use crate::{KEY_BYTES_MAX, StoreError, Table, key};

/// Number of skipped deletions, beyond one for each returned record, from which scans are cached.
const SKIPPED_MAX: u64 = 1_024;
/// Size of the cache from which it keeps only the keys of further records, in bytes.
const VALUES_BYTES_MAX: usize = 4 << 20;
/// Size at which the cache is emptied, in bytes. The fuel of an entry pays for reading this many
/// small records about three times.
const BYTES_MAX: usize = 8 << 20;
/// The cache keeps no larger value, in bytes. The fuel for its bytes pays for looking it up.
const VALUE_BYTES_MAX: usize = 16 << 10;
/// Number of bytes that count for a record or a range in addition to its keys and value.
const ITEM_BYTES: usize = 96;

/// The end of a range that has none. It is greater than every key.
static END: [u8; KEY_BYTES_MAX + 1] = [0xff; KEY_BYTES_MAX + 1];

type Record = Result<(Bytes, Bytes), StoreError>;

/// Iterates over records of one table.
pub(crate) type Records<'a> = Box<dyn Iterator<Item = Record> + 'a>;

/// The records of one table that are cached.
pub(crate) trait Source {
    /// Iterates over the records with `start <= key < end`.
    fn range(&self, start: &[u8], end: Option<&[u8]>, reverse: bool) -> Records<'_>;

    /// Returns the value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;
}

/// The cache of one transaction.
#[derive(Default)]
pub(crate) struct ScanCache {
    /// By how many the skipped deletions of the latest scans exceed their records.
    skipped: u64,
    tables: BTreeMap<Table, Known>,
}

/// What is known of one table.
#[derive(Default)]
struct Known {
    /// The starts and ends of the ranges whose keys are all in `records`. They do not touch.
    ranges: BTreeMap<Bytes, Bytes>,
    /// The keys in these ranges, with their values if those were copied.
    records: BTreeMap<Bytes, Option<Bytes>>,
    /// Accounting size of both, in bytes.
    bytes: usize,
}

impl ScanCache {
    /// Returns whether scans should use the cache.
    pub(crate) fn is_active(&self) -> bool {
        self.skipped >= SKIPPED_MAX
    }

    /// Counts a scan that has not used the cache.
    pub(crate) fn on_scan(&mut self, skipped: u64, records: usize) {
        self.skipped = (self.skipped + skipped).saturating_sub(records as u64);
    }

    /// Applies a change of the source.
    pub(crate) fn on_write(&mut self, encoded: &[u8], write: Option<&[u8]>) {
        let (table, key) = key::split(encoded);
        let Some(known) = self.tables.get_mut(&table) else { return };
        match write {
            None => _ = known.records.remove(key),
            Some(value) if known.range_at(key, false).is_some() => known.insert(key, value, VALUES_BYTES_MAX),
            Some(_) => {}
        }
    }

    /// Iterates over the same records as [`Source::range`].
    pub(crate) fn scan<'a>(
        &'a mut self,
        (table, source): (Table, &'a dyn Source),
        start: &[u8],
        end: Option<&[u8]>,
        reverse: bool,
    ) -> impl Iterator<Item = Record> + use<'a> {
        if self.tables.values().map(|known| known.bytes).sum::<usize>() >= BYTES_MAX {
            self.tables.clear();
        }
        let others: usize = self.tables.iter().filter(|(of, _)| **of != table).map(|(_, known)| known.bytes).sum();
        let end = end.filter(|end| *end < &END[..]).map_or(Bytes::from_static(&END), Bytes::copy_from_slice);
        let rest = (Bytes::copy_from_slice(start), end);
        let known = self.tables.entry(table).or_default();
        Scan { known, others, source, rest, reverse, unknown: None }
    }
}

impl Known {
    /// Returns the known range in which a scan from this position begins. A reverse scan begins
    /// before the position.
    fn range_at(&self, position: &[u8], reverse: bool) -> Option<(&Bytes, &Bytes)> {
        let upper = if reverse { Bound::Excluded(position) } else { Bound::Included(position) };
        let range = self.ranges.range::<[u8], _>((Bound::Unbounded, upper)).next_back();
        range.filter(|(_, end)| if reverse { &end[..] >= position } else { &end[..] > position })
    }

    /// Copies a record, because it would keep its whole block in memory.
    fn insert(&mut self, key: &[u8], value: &[u8], bytes_max: usize) {
        let has_space = value.len() <= VALUE_BYTES_MAX && self.bytes + value.len() <= bytes_max;
        let value = has_space.then(|| Bytes::copy_from_slice(value));
        self.bytes += ITEM_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len);
        self.records.insert(Bytes::copy_from_slice(key), value);
    }

    /// Adds a range whose records were inserted, and joins it with the ranges that it touches.
    fn add_range(&mut self, mut start: Bytes, mut end: Bytes) {
        if start >= end {
            return;
        }
        self.bytes += ITEM_BYTES + start.len() + if end[..] == END { 0 } else { end.len() };
        if let Some((before, _)) = self.range_at(&start, true) {
            start = before.clone();
        }
        if let Some(after) = self.ranges.remove(&end) {
            end = after;
        }
        self.ranges.insert(start, end);
    }
}

/// Reads the known ranges from the cache, and those between them from the source.
struct Scan<'a> {
    known: &'a mut Known,
    /// Size of what is known of other tables, in bytes.
    others: usize,
    source: &'a dyn Source,
    /// The start and the end of what is left to scan.
    rest: (Bytes, Bytes),
    reverse: bool,
    unknown: Option<Unknown<'a>>,
}

/// A range that is being read from the source.
struct Unknown<'a> {
    records: Records<'a>,
    range: (Bytes, Bytes),
    /// The last key that was copied.
    copied: Option<Bytes>,
    /// Whether a record was left out because the cache is full.
    is_cut: bool,
}

impl Scan<'_> {
    fn next_record(&mut self) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        loop {
            if let Some(unknown) = &mut self.unknown {
                if let Some((key, value)) = unknown.records.next().transpose()? {
                    unknown.is_cut |= self.others + self.known.bytes >= BYTES_MAX;
                    if !unknown.is_cut {
                        self.known.insert(&key, &value, VALUES_BYTES_MAX.saturating_sub(self.others));
                        unknown.copied = Some(key.clone());
                    }
                    return Ok(Some((key, value)));
                }
                let range = unknown.range.clone();
                self.leave_unknown(true);
                self.pass(range);
            }
            let (start, end) = &self.rest;
            if start >= end {
                return Ok(None);
            }
            let Some((first, after)) = self.known.range_at(if self.reverse { end } else { start }, self.reverse) else {
                self.enter_unknown();
                continue;
            };
            let range = (first.max(start).clone(), after.min(end).clone());
            let mut records = self.known.records.range::<Bytes, _>(&range.0..&range.1);
            let Some((key, value)) = (if self.reverse { records.next_back() } else { records.next() }) else {
                self.pass(range);
                continue;
            };
            let (key, value) = (key.clone(), value.clone());
            self.pass((key.clone(), key::successor(&key)));
            let value = if value.is_some() { value } else { self.source.get(&key)? };
            return Ok(Some((key, value.expect("the source has every cached key"))));
        }
    }

    /// Continues after this range.
    fn pass(&mut self, (start, end): (Bytes, Bytes)) {
        if self.reverse { self.rest.1 = start } else { self.rest.0 = end }
    }

    /// Begins to read from the source, up to the next known range.
    fn enter_unknown(&mut self) {
        let (mut start, mut end) = self.rest.clone();
        if self.reverse {
            let before = self.known.ranges.range::<Bytes, _>(..&end).next_back();
            start = before.map_or(&start, |(_, after)| after.max(&start)).clone();
        } else {
            let after = self.known.ranges.range::<Bytes, _>(&start..).next();
            end = after.map_or(&end, |(first, _)| first.min(&end)).clone();
        }
        let records = self.source.range(&start, Some(&end[..]).filter(|end| **end != END), self.reverse);
        self.unknown = Some(Unknown { records, range: (start, end), copied: None, is_cut: false });
    }

    /// Adds the part of the unknown range that was copied to the known ones.
    fn leave_unknown(&mut self, has_ended: bool) {
        let Some(Unknown { range: (start, end), copied, is_cut, .. }) = self.unknown.take() else { return };
        match copied {
            _ if has_ended && !is_cut => self.known.add_range(start, end),
            Some(last) if self.reverse => self.known.add_range(Bytes::copy_from_slice(&last), end),
            Some(last) => self.known.add_range(start, key::successor(&last)),
            None => {}
        }
    }
}

impl Iterator for Scan<'_> {
    type Item = Record;

    fn next(&mut self) -> Option<Record> {
        let next = self.next_record();
        if next.is_err() {
            self.leave_unknown(false);
            self.rest = Default::default();
        }
        next.transpose()
    }
}

impl Drop for Scan<'_> {
    fn drop(&mut self) {
        self.leave_unknown(false);
    }
}
