//! Finds the elements of a list that have a value.
//!
//! Queues remove their jobs one by one in this way, which takes quadratic time. So a short value is
//! compared with the bytes of each leaf, without decoding the entries or reading long elements.

use std::borrow::Cow;
use std::ops::Range;

use super::Tree;
use super::deque::{Deque, End};
use super::page::{Cell, Entry, INLINE_BYTES_MAX};
use super::search::{child_with_rank, starts};
use crate::compare::equal;
use crate::keyspace::Parts;

/// Receives the rank of an element, and returns whether to continue.
type OnMatch<'f> = &'f mut dyn FnMut(u64) -> bool;

impl Deque {
    /// Reports those of these ranks whose elements have this value and no key, beginning at one end.
    pub(crate) fn occurrences(
        &self,
        parts: Parts<'_>,
        ranks: Range<u64>,
        from: End,
        value: &[u8],
        report: OnMatch<'_>,
    ) {
        if value.len() > INLINE_BYTES_MAX {
            let mut left = ranks.clone();
            return self.visit(parts, ranks, from, &mut |_, element| {
                let rank = if from == End::Front { left.next() } else { left.next_back() };
                !equal(element, value) || rank.is_some_and(&mut *report)
            });
        }
        let mut entry = Vec::with_capacity(value.len() + 3);
        Cell::EMPTY.encode(&mut entry);
        Cell::short(value).encode(&mut entry);
        self.each_tree(parts, ranks, from, &mut |tree, ranks, skipped| {
            tree.occurrences(&parts, ranks, from, &entry, &mut |rank| report(skipped + rank))
        });
    }
}

impl Tree {
    /// Reports the ranks of the entries with these bytes. Returns whether to continue.
    fn occurrences(
        &self,
        parts: &Parts<'_>,
        mut ranks: Range<u64>,
        from: End,
        entry: &[u8],
        report: OnMatch<'_>,
    ) -> bool {
        while !ranks.is_empty() {
            let next = if from == End::Front { ranks.start } else { ranks.end - 1 };
            let (leaf, first) = self.leaf_with_rank(parts, next);
            let starts = starts(&leaf);
            let end = first + starts.len() as u64;
            let indexes = (ranks.start.max(first) - first) as usize..(ranks.end.min(end) - first) as usize;
            // An entry states its length, so no entry begins with another one.
            let is_match = |index: &usize| leaf[starts[*index]..].get(..entry.len()).is_some_and(|it| equal(it, entry));
            let mut found = indexes.filter(is_match).map(|index| first + index as u64);
            if !(if from == End::Front { found.all(&mut *report) } else { found.rev().all(&mut *report) }) {
                return false;
            }
            ranks = if from == End::Front { end..ranks.end } else { ranks.start..first };
        }
        true
    }

    /// Returns the leaf that has a rank, and the rank of its first element.
    fn leaf_with_rank(&self, parts: &Parts<'_>, rank: u64) -> (Cow<'_, [u8]>, u64) {
        let (mut page, mut rank_in_page) = (Cow::Borrowed(&self.root[..]), rank);
        for _ in 0..self.height {
            let child = Entry::at(&page, child_with_rank(&page, &mut rank_in_page)).child();
            page = Cow::Owned(parts.numbered(child.page));
        }
        (page, rank - rank_in_page)
    }
}
