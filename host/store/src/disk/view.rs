//! A view of the store on disk: the database, the sequence number up to which the view sees it, and
//! the matching applied index.

use std::{
    ops::Deref,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;

use crate::{
    RangeIter, RecordIter, StoreError, Table, View,
    disk::tables::{Horizon, Pin, Records, Tables},
    key::{self, Span},
    page,
};

/// A scan that takes at least this long to find the next record has skipped hundreds of deleted
/// keys, or has waited for the disk.
const GAP_TIME_MIN: Duration = Duration::from_micros(200);

/// Keeps the tables open. If an install has replaced them, their files stay until the last view is
/// dropped.
pub(crate) struct DiskView {
    horizon: Arc<Horizon>,
    /// Number of commits before this view was created.
    commits: u64,
    applied: u64,
    tables: Arc<Tables>,
}

impl DiskView {
    /// Creates a view of the current tables. `applied` must be the applied index of the last
    /// commit.
    pub(crate) fn new(tables: Arc<Tables>, applied: u64) -> DiskView {
        DiskView { horizon: tables.tree().horizon(), commits: tables.gaps().commits(), applied, tables }
    }

    pub(crate) fn tables(&self) -> &Arc<Tables> {
        &self.tables
    }

    fn scan_records(&self, span: &Span, reverse: bool) -> Option<Records> {
        let scan = || self.horizon.read(|snapshot| self.tables.tree().scan(snapshot, span, reverse));
        (!span.is_empty()).then(scan)
    }
}

impl View for DiskView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if key::check(key).is_err() {
            // Such a key cannot exist, and `lsm-tree` panics on it.
            return Ok(None);
        }
        key::with_encoded(table, key, |encoded| self.horizon.read(|snapshot| self.tables.tree().get(snapshot, encoded)))
    }

    fn scan(
        &self,
        table: Table,
        start: &[u8],
        end: Option<&[u8]>,
        limit: usize,
        reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        match Span::of(table, start, end) {
            Some(span) => page::fill(limit, ViewIter::new(self, span, reverse)),
            None => Ok(Vec::new()),
        }
    }

    fn applied(&self) -> u64 {
        self.applied
    }

    fn range(self: Arc<Self>, table: Table, start: &[u8], end: Option<&[u8]>, reverse: bool) -> RangeIter {
        match Span::of(table, start, end) {
            Some(span) => Box::new(ViewIter::new(self, span, reverse)),
            None => Box::new(std::iter::empty()),
        }
    }

    /// The iterator holds the buffers and files that existed when it was created. It does not hold
    /// the view, which would keep all later write buffers in memory as well, and reading all
    /// records can take minutes.
    fn records_between(self: Arc<Self>, start: (Table, &[u8]), end: Table) -> RecordIter {
        let pin = self.horizon.pin();
        let tables = self.tables.clone();
        match self.scan_records(&Span::between(start, end), false) {
            Some(iter) => Box::new(AllRecords { iter, _pin: pin, _tables: tables }),
            None => Box::new(std::iter::empty()),
        }
    }
}

/// Iterates over all records of all tables. The fields are dropped in this order, because `iter`
/// uses the buffers and files that the others hold.
struct AllRecords {
    iter: Records,
    _pin: Arc<Pin>,
    _tables: Arc<Tables>,
}

impl Iterator for AllRecords {
    type Item = Result<(Table, Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.iter.next()?.and_then(|(encoded, value)| {
            let (table, key) = decoded(&encoded)?;
            Ok((table, key, value))
        }))
    }
}

/// Iterates over the records of a range, forward or in reverse. The fields are dropped in this
/// order, because `iter` uses the files that `view` holds.
struct ViewIter<V> {
    /// `None` if the rest of the range is empty.
    iter: Option<Records>,
    remaining: Span,
    reverse: bool,
    view: V,
}

impl<V: Deref<Target = DiskView>> ViewIter<V> {
    fn new(view: V, span: Span, reverse: bool) -> ViewIter<V> {
        let remaining = view.tables.gaps().shorten(&span, reverse, view.commits).unwrap_or(span);
        ViewIter { iter: view.scan_records(&remaining, reverse), remaining, reverse, view }
    }

    fn next_record(&mut self) -> Option<Result<(Bytes, Bytes), StoreError>> {
        if let Some(rest) = self.view.tables.gaps().shorten(&self.remaining, self.reverse, self.view.commits) {
            self.iter = self.view.scan_records(&rest, self.reverse);
            self.remaining = rest;
        }
        let records = self.iter.as_mut()?;
        let began = Instant::now();
        let next = records.next().transpose();
        let was_slow = began.elapsed() >= GAP_TIME_MIN;
        let next = match next {
            Ok(next) => next,
            Err(error) => return Some(Err(error)),
        };
        if was_slow {
            self.note_gap(next.as_ref().map(|(encoded, _)| encoded));
        }
        if let Some((encoded, _)) = &next {
            let rest = self.remaining.clone();
            self.remaining = if self.reverse { rest.before(encoded) } else { rest.after(encoded) };
        }
        next.map(Ok)
    }

    /// Records that there are no records between the current position and the next record, or the
    /// end of the range.
    #[cold]
    fn note_gap(&self, iter: Option<&Bytes>) {
        let (start, end) = match (iter, self.reverse) {
            (Some(iter), true) => (key::successor(iter), self.remaining.end()),
            (Some(iter), false) => (self.remaining.start(), Some(iter.clone())),
            (None, _) => (self.remaining.start(), self.remaining.end()),
        };
        if let Some(end) = end {
            self.view.tables.gaps().note(start, end, self.view.commits);
        }
    }
}

impl<V: Deref<Target = DiskView>> Iterator for ViewIter<V> {
    type Item = Result<(Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.next_record()?.and_then(|(encoded, value)| Ok((decoded(&encoded)?.1, value))))
    }
}

fn decoded(encoded: &Bytes) -> Result<(Table, Bytes), StoreError> {
    key::decode(encoded).ok_or_else(|| StoreError::Corrupt { what: "the key of a record is too short".into() })
}
