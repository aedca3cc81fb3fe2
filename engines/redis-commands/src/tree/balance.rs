//! Writes a changed leaf and the pages above it, and splits and merges them.
//!
//! Invariants: no page is empty or larger than [`PAGE_BYTES_MAX`], all leaves have the same depth,
//! and an inner root has at least two children.

use std::ops::Range;

use super::page::{self, Cell, Child, Entry, add_to_count, end_of_child, entries};
use super::{Path, Step, Tree};
use crate::compare::common_prefix;
use crate::keyspace::PartsMut;

/// Maximum size of a page, in bytes. Smaller pages hardly reduce what a change writes, because the
/// tree gets higher.
pub(super) const PAGE_BYTES_MAX: usize = 2048;
/// A page that shrinks below this size, in bytes, is merged with a neighbour if both fit into one.
const PAGE_BYTES_MIN: usize = PAGE_BYTES_MAX / 4;

/// A split cuts a page up to this many entries away from its middle.
const CUT_ENTRIES_MAX: usize = 3;

/// Where a tree grows. A split leaves room there, so that a queue has full pages.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Growth {
    AtStart,
    AtEnd,
    Anywhere,
}

impl Tree {
    /// Replaces bytes of the leaf of a path, which changes the number of elements by `added`.
    pub(super) fn splice(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        mut path: Path<'static>,
        at: Range<usize>,
        encoded: &[u8],
        added: i64,
        growth: Growth,
    ) {
        self.len = self.len.checked_add_signed(added).expect("only existing elements are removed");
        let leaf = path.steps.pop().expect("a path begins at the root");
        let mut old_bytes = leaf.page.len();
        let mut changed = Changed { number: leaf.number, page: leaf.page.into_owned(), is_leaf: true };
        replace(&mut changed.page, at, encoded);
        while let Some(Step { number, page, at }) = path.steps.pop() {
            let mut parent = page.into_owned();
            let has_become_small = has_become_small(old_bytes, changed.page.len());
            old_bytes = parent.len();
            let end = end_of_child(&parent, at);
            add_to_count(&mut parent, at, added);
            if changed.page.is_empty() {
                parts.remove_numbered(changed.number);
                Entry::at(&parent, at).key.free(parts);
                parent.drain(at..end);
            } else if changed.page.len() > PAGE_BYTES_MAX {
                let children = changed.split(parts, Entry::at(&parent, at).key, growth);
                replace(&mut parent, at..end, &children);
            } else if !(has_become_small && changed.merge(parts, &mut parent, at)) {
                parts.put_numbered(changed.number, &changed.page);
                if added == 0 {
                    // No count changes, so the pages above stay as they are.
                    self.root = path.steps.into_iter().next().map_or(parent, |root| root.page.into_owned());
                    return;
                }
            }
            changed = Changed { number, page: parent, is_leaf: false };
        }
        self.set_root(parts, changed, growth);
    }

    fn set_root(&mut self, parts: &mut PartsMut<'_, '_>, mut root: Changed, growth: Growth) {
        while root.page.len() > PAGE_BYTES_MAX {
            root = Changed { number: 0, page: root.split(parts, Cell::EMPTY, growth), is_leaf: false };
            self.height += 1;
        }
        self.root = root.page;
        if self.root.is_empty() {
            self.height = 0;
        }
        while self.height > 0 && Entry::at(&self.root, 0).at.end == self.root.len() {
            let only = Entry::at(&self.root, 0);
            let number = only.child().page;
            only.key.free(parts);
            self.root = parts.read().numbered(number);
            parts.remove_numbered(number);
            self.height -= 1;
        }
    }
}

/// A page that is not written yet. Its number is 0 if it is the root.
struct Changed {
    number: u64,
    page: Vec<u8>,
    is_leaf: bool,
}

impl Changed {
    /// Writes the page as several ones, and returns their entries for the parent. `key` is that of
    /// the first one.
    fn split(&self, parts: &mut PartsMut<'_, '_>, key: Cell<'_>, growth: Growth) -> Vec<u8> {
        let all: Vec<Entry<'_>> = entries(&self.page).collect();
        let mut children = Vec::new();
        let mut pieces = pieces(&all, growth);
        if let (Growth::Anywhere, [left, right]) = (growth, &mut pieces[..]) {
            left.end = self.cut_with_short_key(&all, left.end);
            right.start = left.end;
        }
        for piece in pieces {
            let (first, end) = (&all[piece.start], all[piece.end - 1].at.end);
            let mut page = Vec::with_capacity(end - first.at.start);
            let separator;
            let key = if piece.start == 0 {
                first.key.encode(&mut page);
                key
            } else if self.is_leaf {
                first.key.encode(&mut page);
                separator = all[piece.start - 1].key.shortest_up_to(&parts.read(), first.key);
                Cell::key(parts, &separator)
            } else {
                Cell::EMPTY.encode(&mut page);
                first.key
            };
            first.value.encode(&mut page);
            page.extend_from_slice(&self.page[first.at.end..end]);
            let number = if piece.start == 0 && self.number != 0 {
                parts.put_numbered(self.number, &page);
                self.number
            } else {
                parts.add_numbered(&page)
            };
            Child { page: number, count: page::count(&page, self.is_leaf) }.encode(key, &mut children);
        }
        children
    }

    /// Returns the index near `middle` at which a cut gives the parent the shortest key. A key
    /// between equal scores contains most of a member, and takes the room of several other keys.
    fn cut_with_short_key(&self, all: &[Entry<'_>], middle: usize) -> usize {
        let reach = CUT_ENTRIES_MAX.min(middle / 4).min((all.len() - middle) / 4);
        let fits = |cut: &usize| {
            let left_bytes = all[*cut].at.start;
            left_bytes.max(self.page.len() - left_bytes) <= PAGE_BYTES_MAX
        };
        let key_bytes = |cut: usize| match self.is_leaf {
            true => common_prefix(all[cut - 1].key.inline, all[cut].key.inline),
            false => all[cut].key.inline.len(),
        };
        let cuts = (middle - reach..=middle + reach).filter(fits);
        cuts.min_by_key(|cut| (key_bytes(*cut), cut.abs_diff(middle))).expect("both sides of the middle fit")
    }

    /// Writes the page together with a neighbour if both fit into one. `at` is where its entry
    /// begins in the parent.
    fn merge(&self, parts: &mut PartsMut<'_, '_>, parent: &mut Vec<u8>, at: usize) -> bool {
        let own = Entry::at(parent, at);
        let before = entries(&parent[..at]).last().map(|before| (before, own.clone()));
        let after = (own.at.end < parent.len()).then(|| (own.clone(), Entry::at(parent, own.at.end)));
        for (left, right) in before.into_iter().chain(after) {
            let load = |child: Child| match child.page == self.number {
                true => self.page.clone(),
                false => parts.read().numbered(child.page),
            };
            let (mut page, right_page) = (load(left.child()), load(right.child()));
            let first = Entry::at(&right_page, 0);
            // The key of the first entry of an inner page is ignored, but it won't be any more.
            let (kept, unused) = if self.is_leaf { (first.key, right.key) } else { (right.key, first.key) };
            kept.encode(&mut page);
            first.value.encode(&mut page);
            page.extend_from_slice(&right_page[first.at.end..]);
            if page.len() > PAGE_BYTES_MAX {
                continue;
            }
            unused.free(parts);
            parts.put_numbered(left.child().page, &page);
            parts.remove_numbered(right.child().page);
            let merged = Child { count: left.child().count + right.child().count, ..left.child() };
            let removed = right.at;
            merged.overwrite(parent, removed.start);
            parent.drain(removed);
            return true;
        }
        false
    }
}

/// Whether a page should be merged after it has shrunk to this many bytes.
#[inline(always)]
pub(super) fn has_become_small(old_bytes: usize, bytes: usize) -> bool {
    bytes < PAGE_BYTES_MIN && old_bytes >= PAGE_BYTES_MIN
}

/// Like `Vec::splice`, which copies byte by byte.
pub(super) fn replace(page: &mut Vec<u8>, at: Range<usize>, encoded: &[u8]) {
    let (after, end) = (at.end..page.len(), at.start + encoded.len());
    if end > at.end {
        page.reserve_exact(end - at.end);
        page.extend_from_slice(&encoded[at.len()..]);
    }
    page.copy_within(after.clone(), end);
    page[at.start..end].copy_from_slice(encoded);
    page.truncate(end + after.len());
}

/// Divides the entries of a page that is too large into pages.
fn pieces(all: &[Entry<'_>], growth: Growth) -> Vec<Range<usize>> {
    let bytes = all.last().map_or(0, |last| last.at.end);
    let aim = if growth == Growth::Anywhere { bytes / bytes.div_ceil(PAGE_BYTES_MAX) } else { PAGE_BYTES_MAX };
    let mut sizes: Vec<usize> = all.iter().map(|entry| entry.at.len()).collect();
    if growth == Growth::AtStart {
        sizes.reverse();
    }
    let (mut pieces, mut start, mut filled) = (Vec::new(), 0, 0);
    for (place, size) in sizes.into_iter().enumerate() {
        if filled >= aim || filled + size > PAGE_BYTES_MAX {
            pieces.push(start..place);
            (start, filled) = (place, 0);
        }
        filled += size;
    }
    pieces.push(start..all.len());
    if growth == Growth::AtStart {
        return pieces.into_iter().rev().map(|piece| all.len() - piece.end..all.len() - piece.start).collect();
    }
    pieces
}
