//! Columns: a small value of fixed size for each document, stored so that many are read at once.
//!
//! The number of a *page* is an id divided by a constant, so a change is one lookup and one write.
//! A page has a *cell* for each of its ids in use, in order: a byte with the remainder, and the value.

use std::collections::VecDeque;

use outboard_sdk::{Pair, Store, View};

use super::layout::COLUMNS;

/// Maximum size of a page with several cells, in bytes. A node caches records of up to 4 KiB.
const PAGE_BYTES_MAX: usize = 4_000;
/// The most pages that are fetched after a gap.
const PAGES_AFTER_GAP: u32 = 32;

#[derive(Copy, Clone)]
pub(crate) struct Column {
    table: u32,
    number: u16,
    cell_bytes: usize,
    pub(crate) page_ids: u64,
}

impl Column {
    pub(super) fn new(table: u32, number: u16, value_bytes: usize) -> Column {
        let cell_bytes = 1 + value_bytes;
        Column { table, number, cell_bytes, page_ids: (PAGE_BYTES_MAX / cell_bytes).clamp(1, 256) as u64 }
    }

    fn key(self, page: u64) -> [u8; 11] {
        let mut key = [COLUMNS; 11];
        key[1..3].copy_from_slice(&self.number.to_be_bytes());
        key[3..].copy_from_slice(&page.to_be_bytes());
        key
    }

    /// Returns where the cell with this remainder is or belongs.
    fn find(self, page: &[u8], remainder: u8) -> std::ops::Range<usize> {
        let mut end = page.len().min((usize::from(remainder) + 1) * self.cell_bytes);
        while let Some(start) = end.checked_sub(self.cell_bytes).filter(|start| page[*start] >= remainder) {
            if page[start] == remainder {
                return start..end;
            }
            end = start;
        }
        end..end
    }

    pub(super) fn set(self, store: &mut Store<'_>, id: u64, value: Option<&[u8]>) {
        let (key, remainder) = (self.key(id / self.page_ids), (id % self.page_ids) as u8);
        let old = store.get(self.table, &key).unwrap_or_default();
        let cell = self.find(&old, remainder);
        let first = value.map(|_| remainder);
        let new = [&old[..cell.start], first.as_slice(), value.unwrap_or_default(), &old[cell.end..]].concat();
        if new.is_empty() { store.remove(self.table, &key) } else { store.put(self.table, &key, &new) }
    }

    pub(crate) fn len_of(self, page: &[u8]) -> usize {
        page.len() / self.cell_bytes
    }

    /// Divides cells of a page into those below an id and the others.
    pub(crate) fn split(self, first_id: u64, cells: &[u8], id: u64) -> (&[u8], &[u8]) {
        let remainder = u8::try_from(id.saturating_sub(first_id));
        cells.split_at(remainder.map_or(cells.len(), |remainder| self.find(cells, remainder).start))
    }

    /// Iterates over the pages from that of an id on, each with the id of the remainder 0. A lookup is
    /// faster than a scan, so only a missing page causes one.
    pub(crate) fn pages(self, view: View<'_>, from: u64) -> impl Iterator<Item = (u64, Vec<u8>)> {
        let (mut next, mut fetched, mut limit) = (from / self.page_ids, VecDeque::<Pair>::new(), 1);
        std::iter::from_fn(move || {
            let page = fetched.is_empty().then(|| view.get(self.table, &self.key(next))).flatten().or_else(|| {
                if fetched.is_empty() {
                    fetched = view.scan(self.table, &self.key(next), Some(&self.key(u64::MAX)), limit).into();
                    limit = PAGES_AFTER_GAP.min(2 * limit);
                }
                let (key, page) = fetched.pop_front()?;
                next = u64::from_be_bytes(*key.last_chunk()?);
                Some(page)
            })?;
            next += 1;
            Some(((next - 1) * self.page_ids, page))
        })
    }

    /// Iterates over the ids from this one on.
    pub(crate) fn ids(self, view: View<'_>, from: u64) -> impl Iterator<Item = u64> {
        let ids = self.pages(view, from).flat_map(move |(first, page)| {
            page.into_iter().step_by(self.cell_bytes).map(move |it| first + u64::from(it))
        });
        ids.skip_while(move |id| *id < from)
    }

    /// Returns up to `count` ids from this one on, and the next id after them.
    pub(super) fn some_ids(self, view: View<'_>, from: u64, count: usize) -> (Vec<u64>, Option<u64>) {
        let mut ids = self.ids(view, from).fuse();
        (ids.by_ref().take(count).collect(), ids.next())
    }

    pub(super) fn last_id(self, view: View<'_>) -> Option<u64> {
        let (key, page) = view.scan_reverse(self.table, &self.key(0), Some(&self.key(u64::MAX)), 1).pop()?;
        Some(u64::from_be_bytes(*key.last_chunk()?) * self.page_ids + u64::from(page[page.len() - self.cell_bytes]))
    }

    pub(crate) fn reader(self, view: View<'_>) -> Reader<'_> {
        Reader { view, column: self, first_id: u64::MAX, page: Vec::new() }
    }
}

/// Looks up values, and keeps the last page.
pub(crate) struct Reader<'a> {
    view: View<'a>,
    column: Column,
    first_id: u64,
    page: Vec<u8>,
}

impl Reader<'_> {
    /// Returns the cell of an id, or nothing.
    pub(crate) fn cell(&mut self, id: u64) -> &[u8] {
        let column = self.column;
        if id.checked_sub(self.first_id).is_none_or(|remainder| remainder >= column.page_ids) {
            let page = id / column.page_ids;
            self.first_id = page * column.page_ids;
            self.page = self.view.get(column.table, &column.key(page)).unwrap_or_default();
        }
        &self.page[column.find(&self.page, (id - self.first_id) as u8)]
    }
}
