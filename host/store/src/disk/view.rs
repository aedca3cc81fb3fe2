//! A view of the store on disk: the database, the sequence number up to which the view sees it, and
//! the matching applied index.

use std::{ops::Deref, sync::Arc};

use bytes::Bytes;

use crate::{
    Activity, RangeIter, RecordIter, StoreError, Table, View,
    disk::horizon::{Horizon, Pin},
    disk::resident::Part,
    disk::tables::Tables,
    disk::tree::{Reach, Steps},
    key::{self, Hashed, Span},
    merge::live,
    page,
    pieces::Lent,
    store::head,
};

/// A scan looks for a known gap each time it has skipped this many deletions in a row.
const LOOKUP_DELETIONS: u64 = 16;
/// Jumping over a gap takes about as long as skipping this many deletions. Shorter gaps are not
/// remembered.
const JUMP_DELETIONS: u64 = 64;

/// Keeps the tables open. If an install has replaced them, their files stay until the last view is
/// dropped.
pub(crate) struct DiskView {
    horizon: Arc<Horizon>,
    /// Number of commits before this view was created.
    commits: u64,
    applied: u64,
    reach: Reach,
    tables: Arc<Tables>,
}

impl DiskView {
    /// Creates a view of the current tables. `applied` must be the applied index of the last
    /// commit.
    pub(crate) fn new(tables: Arc<Tables>, applied: u64) -> DiskView {
        let (horizon, commits) = (tables.tree().horizon(), tables.tree().gaps().commits());
        DiskView { horizon, commits, applied, reach: Reach::Disk, tables }
    }

    pub(crate) fn tables(&self) -> &Arc<Tables> {
        &self.tables
    }

    #[inline(always)]
    fn find<T>(
        &self,
        key: Hashed<'_>,
        part: Part,
        read: impl FnMut(usize, Lent<'_>) -> T,
    ) -> Result<Option<T>, StoreError> {
        self.horizon.read(|snapshot| self.tables.tree().get(snapshot, key, (self.reach, part), read))
    }

    fn prepare(&self, table: Table, keys: &mut dyn Iterator<Item = &[u8]>, part: Part) {
        let keys = keys.map(|key| Hashed::new(table, key));
        self.horizon.read(|snapshot| self.tables.tree().prefetch(snapshot, keys, part));
    }

    fn scan_records(&self, span: &Span, reverse: bool) -> Option<Steps> {
        if self.reach == Reach::Memory {
            // The resident records have no order.
            return Some(Box::new(std::iter::once(Err(StoreError::NotInMemory))));
        }
        let _reading = Activity::ReadTables.begin();
        let scan = || self.horizon.read(|snapshot| self.tables.tree().scan(snapshot, span, reverse));
        (!span.is_empty()).then(scan)
    }
}

impl View for DiskView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.find(Hashed::new(table, key), Part::Whole, |_, value| value.to_bytes())
    }

    fn read(&self, table: Table, key: &[u8], read: &mut dyn FnMut(&[u8])) -> Result<(), StoreError> {
        self.read_hashed(Hashed::new(table, key), read)
    }

    #[inline(always)]
    fn read_hashed(&self, key: Hashed<'_>, read: &mut dyn FnMut(&[u8])) -> Result<(), StoreError> {
        self.find(key, Part::Whole, |_, value| read(&value)).map(drop)
    }

    #[inline(always)]
    fn read_head(&self, key: Hashed<'_>, read: &mut dyn FnMut(usize, &[u8])) -> Result<(), StoreError> {
        self.find(key, Part::Head, |length, value| read(length, head(&value))).map(drop)
    }

    fn prefetch(&self, table: Table, keys: &mut dyn Iterator<Item = &[u8]>) {
        self.prepare(table, keys, Part::Whole);
    }

    fn prefetch_heads(&self, table: Table, keys: &mut dyn Iterator<Item = &[u8]>) {
        self.prepare(table, keys, Part::Head);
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

    fn starting_at(&self, table: Table, key: &[u8]) -> Option<Arc<dyn View>> {
        let horizon = Arc::new(self.horizon.starting_at(&key::encode(table, key)));
        Some(Arc::new(DiskView { horizon, tables: self.tables.clone(), ..*self }))
    }

    fn files(&self, used: &[std::ops::Range<Table>], last: &crate::Batch) -> Option<crate::OutgoingFiles> {
        crate::OutgoingFiles::of_view(&self.tables, &self.horizon, used, last)
    }

    fn in_memory(&self) -> Option<Arc<dyn View>> {
        let (horizon, tables) = (self.horizon.clone(), self.tables.clone());
        Some(Arc::new(DiskView { horizon, tables, reach: Reach::Memory, ..*self }))
    }

    fn avoids_disk(&self) -> bool {
        self.reach == Reach::Memory
    }

    fn skipped(&self) -> u64 {
        self.tables.tree().skipped()
    }
}

/// Iterates over all records of all tables. The fields are dropped in this order, because `iter`
/// uses the buffers and files that the others hold.
struct AllRecords {
    iter: Steps,
    _pin: Arc<Pin>,
    _tables: Arc<Tables>,
}

impl Iterator for AllRecords {
    type Item = Result<(Table, Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        let _reading = Activity::ReadTables.begin();
        Some(live(&mut self.iter, &mut 0).next()?.and_then(|(encoded, value)| {
            let (table, key) = decoded(&encoded)?;
            Ok((table, key, value))
        }))
    }
}

/// Iterates over the records of a range, forward or in reverse. The fields are dropped in this
/// order, because `iter` uses the files that `view` holds.
struct ViewIter<V> {
    /// `None` if the rest of the range is empty.
    iter: Option<Steps>,
    span: Span,
    /// The encoded key of the last record that was returned.
    last: Option<Bytes>,
    reverse: bool,
    view: V,
}

impl<V: Deref<Target = DiskView>> ViewIter<V> {
    fn new(view: V, span: Span, reverse: bool) -> ViewIter<V> {
        let span = view.tables.tree().gaps().shorten(&span, reverse, view.commits).unwrap_or(span);
        ViewIter { iter: view.scan_records(&span, reverse), span, last: None, reverse, view }
    }

    fn next_record(&mut self) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let _reading = Activity::ReadTables.begin();
        let mut skipped = 0;
        let mut jumps = 0;
        let next = loop {
            match self.iter.as_mut().and_then(Iterator::next).transpose()? {
                None => break None,
                Some((encoded, Some(value))) => break Some((encoded, value)),
                Some((encoded, None)) => {
                    skipped += 1;
                    if skipped % LOOKUP_DELETIONS == 0 && self.jump(&encoded) {
                        jumps += 1;
                    }
                }
            }
        };
        if skipped > 0 {
            self.view.tables.tree().on_skipped(skipped + jumps * JUMP_DELETIONS);
        }
        if skipped >= JUMP_DELETIONS {
            self.note_gap(next.as_ref().map(|(encoded, _)| encoded));
        }
        match &next {
            Some((encoded, _)) => self.last = Some(encoded.clone()),
            None => self.iter = None,
        }
        Ok(next)
    }

    /// Returns the part of the range that the scan reads after this key.
    fn rest(&self, encoded: &Bytes) -> Span {
        if self.reverse { self.span.clone().before(encoded) } else { self.span.clone().after(encoded) }
    }

    /// Jumps over a known gap that follows this key. Returns false if there is none.
    fn jump(&mut self, encoded: &Bytes) -> bool {
        let gaps = self.view.tables.tree().gaps();
        let Some(rest) = gaps.shorten(&self.rest(encoded), self.reverse, self.view.commits) else { return false };
        self.iter = self.view.scan_records(&rest, self.reverse);
        true
    }

    /// Records that there are no records between the last one and the next one, or the end of the
    /// range.
    #[cold]
    fn note_gap(&self, next: Option<&Bytes>) {
        let rest = self.last.as_ref().map_or_else(|| self.span.clone(), |last| self.rest(last));
        let (start, end) = match (next, self.reverse) {
            (Some(next), true) => (key::successor(next), rest.end()),
            (Some(next), false) => (rest.start(), Some(next.clone())),
            (None, _) => (rest.start(), rest.end()),
        };
        if let Some(end) = end {
            self.view.tables.tree().gaps().note(start, end, self.view.commits);
        }
    }
}

impl<V: Deref<Target = DiskView>> Iterator for ViewIter<V> {
    type Item = Result<(Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.next_record().transpose()?.and_then(|(encoded, value)| Ok((decoded(&encoded)?.1, value))))
    }
}

fn decoded(encoded: &Bytes) -> Result<(Table, Bytes), StoreError> {
    key::decode(encoded).ok_or_else(|| StoreError::Corrupt { what: "the key of a record is too short".into() })
}
