//! The pages of a tree.
//!
//! A page is a sequence of entries, each a key and a value. Both are stored as a [`Cell`]. In an
//! inner page, the value is a [`Child`], and the key is not greater than any key below that child
//! and greater than all keys before it. The key of the first entry is ignored.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::Range;

use crate::compare::{common_prefix, compare};
use crate::keyspace::{Parts, PartsMut, ReadAhead};
use outboard_lua::codec::{Reader, put_number};

/// A key or value above this length, in bytes, has a part of its own.
pub(super) const INLINE_BYTES_MAX: usize = 256;
/// Length of the beginning that a page keeps of such a key, in bytes. Most comparisons need no
/// more.
pub(super) const KEY_PREFIX_BYTES: usize = 64;

/// A key or value in a page: twice the length of the inline bytes, plus 1 if it is long; the inline
/// bytes; and if it is long, the number of the part with the remaining bytes.
#[derive(Copy, Clone)]
pub(super) struct Cell<'a> {
    pub(super) inline: &'a [u8],
    rest: Option<u64>,
}

impl<'a> Cell<'a> {
    pub(super) const EMPTY: Cell<'static> = Cell { inline: b"", rest: None };

    pub(super) fn key(parts: &mut PartsMut<'_, '_>, key: &'a [u8]) -> Cell<'a> {
        Cell::new(parts, key, KEY_PREFIX_BYTES)
    }

    pub(super) fn value(parts: &mut PartsMut<'_, '_>, value: &'a [u8]) -> Cell<'a> {
        Cell::new(parts, value, 0)
    }

    /// A cell of at most [`INLINE_BYTES_MAX`].
    pub(super) fn short(bytes: &'a [u8]) -> Cell<'a> {
        Cell { inline: bytes, rest: None }
    }

    fn new(parts: &mut PartsMut<'_, '_>, bytes: &'a [u8], prefix_bytes: usize) -> Cell<'a> {
        if bytes.len() <= INLINE_BYTES_MAX {
            return Cell::short(bytes);
        }
        let (inline, rest) = bytes.split_at(prefix_bytes);
        Cell { inline, rest: Some(parts.add_numbered(rest)) }
    }

    /// Decodes the key of the entry that begins at `start`.
    #[inline(always)]
    pub(super) fn at(page: &'a [u8], start: usize) -> Cell<'a> {
        Cell::decode(&mut Reader(&page[start..]))
    }

    #[inline(always)]
    fn decode(reader: &mut Reader<'a>) -> Cell<'a> {
        let header = reader.number();
        let inline = reader.take((header / 2) as usize);
        Cell { inline, rest: (header % 2 == 1).then(|| reader.number()) }
    }

    #[inline(always)]
    pub(super) fn encode(self, out: &mut Vec<u8>) {
        put_number(out, 2 * self.inline.len() as u64 + u64::from(self.rest.is_some()));
        out.extend_from_slice(self.inline);
        if let Some(rest) = self.rest {
            put_number(out, rest);
        }
    }

    pub(super) fn load(self, parts: &Parts<'_>) -> Cow<'a, [u8]> {
        match self.rest {
            None => Cow::Borrowed(self.inline),
            Some(rest) if self.inline.is_empty() => Cow::Owned(parts.numbered(rest)),
            Some(rest) => Cow::Owned(parts.numbered_after(self.inline, rest)),
        }
    }

    /// Loads one of many cells in a row.
    #[inline(always)]
    pub(super) fn load_next(self, parts: &Parts<'_>, ahead: &mut ReadAhead) -> Cow<'a, [u8]> {
        match self.rest {
            None => Cow::Borrowed(self.inline),
            Some(rest) => Cow::Owned(ahead.numbered_after(parts, self.inline, rest)),
        }
    }

    /// The number of the cell's part, if it is long.
    pub(super) fn part(self) -> Option<u64> {
        self.rest
    }

    /// The shortest key that is greater than this one and not greater than `right`.
    pub(super) fn shortest_up_to(self, parts: &Parts<'_>, right: Cell<'a>) -> Vec<u8> {
        let common = common_prefix(self.inline, right.inline);
        if common < self.inline.len().min(right.inline.len()) {
            return right.inline[..=common].to_vec();
        }
        let mut right = right.load(parts).into_owned();
        right.truncate(common_prefix(&self.load(parts), &right) + 1);
        right
    }

    pub(super) fn free(self, parts: &mut PartsMut<'_, '_>) {
        if let Some(rest) = self.rest {
            parts.remove_numbered(rest);
        }
    }

    #[inline]
    pub(super) fn compare(self, parts: &Parts<'_>, key: &[u8]) -> Ordering {
        match self.rest {
            None => compare(self.inline, key),
            Some(rest) => self.compare_long(parts, rest, key),
        }
    }

    #[inline(never)]
    fn compare_long(self, parts: &Parts<'_>, rest: u64, key: &[u8]) -> Ordering {
        let (start, end) = key.split_at(key.len().min(self.inline.len()));
        compare(self.inline, start).then_with(|| parts.compare_numbered(rest, end))
    }
}

/// The value in an inner page: the number of a page and of the elements below it, in 6 bytes each,
/// little-endian.
#[derive(Copy, Clone)]
pub(super) struct Child {
    pub(super) page: u64,
    pub(super) count: u64,
}

const CHILD_BYTES: usize = 12;

impl Child {
    /// The child with which these bytes end.
    #[inline(always)]
    pub(super) fn ending(bytes: &[u8]) -> Child {
        let mut reader = Reader(bytes.last_chunk::<CHILD_BYTES>().expect("a child has 12 bytes"));
        let (low, high) = (u64::from_le_bytes(reader.array()), u32::from_le_bytes(reader.array()));
        Child { page: low & ((1 << 48) - 1), count: low >> 48 | u64::from(high) << 16 }
    }

    fn bytes(self) -> [u8; CHILD_BYTES] {
        let bytes = (u128::from(self.count) << 48 | u128::from(self.page)).to_le_bytes();
        *bytes.first_chunk().expect("it has 16 bytes")
    }

    /// Appends an entry of an inner page.
    pub(super) fn encode(self, key: Cell<'_>, out: &mut Vec<u8>) {
        key.encode(out);
        Cell { inline: &self.bytes(), rest: None }.encode(out);
    }

    /// Replaces the child of the entry that ends at `end`.
    pub(super) fn overwrite(self, page: &mut [u8], end: usize) {
        page[end - CHILD_BYTES..end].copy_from_slice(&self.bytes());
    }
}

/// An entry and its place in a page.
#[derive(Clone)]
pub(super) struct Entry<'a> {
    pub(super) key: Cell<'a>,
    pub(super) value: Cell<'a>,
    pub(super) at: Range<usize>,
}

impl<'a> Entry<'a> {
    /// Decodes the entry that begins at `start`.
    #[inline]
    pub(super) fn at(page: &'a [u8], start: usize) -> Entry<'a> {
        let mut reader = Reader(&page[start..]);
        let (key, value) = (Cell::decode(&mut reader), Cell::decode(&mut reader));
        Entry { key, value, at: start..page.len() - reader.0.len() }
    }

    /// Removes the parts of a long key or value.
    #[inline]
    pub(super) fn free(&self, parts: &mut PartsMut<'_, '_>) {
        self.key.free(parts);
        self.value.free(parts);
    }

    #[inline]
    pub(super) fn child(&self) -> Child {
        Child::ending(self.value.inline)
    }
}

/// Where the entry that begins at `start` ends. This is faster than decoding it.
#[inline(always)]
pub(super) fn end_of(page: &[u8], start: usize) -> usize {
    usual_end(page, start).unwrap_or_else(|| end_of_unusual(page, start))
}

/// Like [`end_of`], for an inner page, whose values all have the same length.
#[inline(always)]
pub(super) fn end_of_child(page: &[u8], start: usize) -> usize {
    usual_end_of_child(page, start).unwrap_or_else(|| end_of_unusual(page, start))
}

/// Like [`end_of`], but returns `None` at the end of the page, and for an unusual cell.
#[inline(always)]
pub(super) fn usual_end(page: &[u8], start: usize) -> Option<usize> {
    usual_end_of_cell(page, usual_end_of_cell(page, start)?)
}

/// Like [`usual_end`], for an inner page.
#[inline(always)]
pub(super) fn usual_end_of_child(page: &[u8], start: usize) -> Option<usize> {
    Some(usual_end_of_cell(page, start)?.wrapping_add(1 + CHILD_BYTES))
}

#[inline(always)]
fn usual_end_of_cell(page: &[u8], start: usize) -> Option<usize> {
    // Set in the first byte of a cell if its length has more bytes, or if it has a part.
    const UNUSUAL: usize = 0x81;
    let header = usize::from(*page.get(start)?);
    (header & UNUSUAL == 0).then_some(start.wrapping_add(1 + header / 2))
}

#[inline(never)]
fn end_of_unusual(page: &[u8], start: usize) -> usize {
    Entry::at(page, start).at.end
}

/// The number of elements below the entry of an inner page that ends at `end`.
#[inline(always)]
pub(super) fn count_before(page: &[u8], end: usize) -> u64 {
    u64::from_le_bytes(*page[..end].last_chunk().expect("a child has 12 bytes")) >> 16
}

/// Changes the count in the entry of an inner page that begins at `start`.
#[inline(always)]
pub(super) fn add_to_count(page: &mut [u8], start: usize, added: i64) {
    let end = end_of_child(page, start);
    // The count is in the 6 high bytes of this word.
    let word: &mut [u8; 8] = page[..end].last_chunk_mut().expect("a child has 12 bytes");
    *word = u64::from_le_bytes(*word).wrapping_add_signed(added << 16).to_le_bytes();
}

/// Where the bytes of the key begin, in the entry that begins at `start`.
#[inline(always)]
pub(super) fn key_start(page: &[u8], start: usize) -> usize {
    let mut reader = Reader(&page[start..]);
    reader.number();
    page.len() - reader.0.len()
}

#[inline]
pub(super) fn entries(page: &[u8]) -> impl Iterator<Item = Entry<'_>> {
    let mut start = 0;
    std::iter::from_fn(move || {
        let entry = (start < page.len()).then(|| Entry::at(page, start))?;
        start = entry.at.end;
        Some(entry)
    })
}

/// The number of elements in a page and below it.
#[inline(always)]
pub(super) fn count(page: &[u8], is_leaf: bool) -> u64 {
    let (mut end, mut count) = (0, 0u64);
    while end < page.len() {
        end = if is_leaf { end_of(page, end) } else { end_of_child(page, end) };
        count = count.wrapping_add(if is_leaf { 1 } else { count_before(page, end) });
    }
    count
}
