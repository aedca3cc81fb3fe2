//! Finds the elements of a list that have a value.
//!
//! Queues remove their jobs one by one in this way, which takes quadratic time. So a short value is
//! compared with the bytes of each leaf, without decoding the entries or reading long elements.

use std::ops::Range;

use super::deque::{Deque, End};
use super::page::{Cell, INLINE_BYTES_MAX, end_of};
use super::{Step, Target, Tree};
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
            let Step { page, at, .. } = self.descend(parts, Target::Rank(next)).steps.pop().expect("a path has a leaf");
            let (count, places) =
                matches(if from == End::Front { &page[at..] } else { &page[..end_of(&page, at)] }, entry);
            let first = if from == End::Front { next } else { ranks.end - count };
            let mut found = places.into_iter().map(|place| first + place).filter(|rank| ranks.contains(rank));
            if !(if from == End::Front { found.all(&mut *report) } else { found.rev().all(&mut *report) }) {
                return false;
            }
            ranks = if from == End::Front { first + count..ranks.end } else { ranks.start..first };
        }
        true
    }
}

/// Returns the number of these entries, and the places of those that have these bytes.
fn matches(entries: &[u8], entry: &[u8]) -> (u64, Vec<u64>) {
    let (mut start, mut count, mut places) = (0, 0, Vec::new());
    // Numbered jobs mostly differ at their end.
    let last = entry[entry.len() - 1];
    while start < entries.len() {
        let end = end_of(entries, start);
        if entries[end - 1] == last && equal(&entries[start..end], entry) {
            places.push(count);
        }
        (start, count) = (end, count + 1);
    }
    (count, places)
}
