//! Finds entries within one page.
//!
//! A page has no directory, so a search walks over the lengths of its entries.

use std::cmp::Ordering;

use super::page::{Cell, count_before, end_of, end_of_child, usual_end, usual_end_of_child};
use crate::keyspace::Parts;

/// A walk takes this many steps in one round, because every round of a loop is metered.
const STRIDE: usize = 8;

/// [`usual_end`] or [`usual_end_of_child`].
trait UsualEnd: Fn(&[u8], usize) -> Option<usize> + Copy {}

impl<F: Fn(&[u8], usize) -> Option<usize> + Copy> UsualEnd for F {}

/// Notes where the entries from `start` on begin, and returns the start of the entry after them. The
/// length of the page stands for the entries that it lacks.
#[inline(always)]
fn stride(page: &[u8], mut start: usize, starts: &mut [usize; STRIDE], usual_end: impl UsualEnd) -> usize {
    for index in 0..STRIDE {
        let Some(end) = usual_end(page, start) else { return finish_stride(page, start, &mut starts[index..]) };
        starts[index] = std::mem::replace(&mut start, end);
    }
    start
}

#[inline(never)]
fn finish_stride(page: &[u8], mut start: usize, starts: &mut [usize]) -> usize {
    for slot in starts {
        *slot = start;
        if start < page.len() {
            start = end_of(page, start);
        }
    }
    start
}

/// Where each entry of a page begins.
pub(super) fn starts(page: &[u8]) -> Vec<usize> {
    let (mut starts, mut next, mut start) = (Vec::with_capacity(page.len() / 4 + STRIDE), [0; STRIDE], 0);
    while start < page.len() {
        start = stride(page, start, &mut next, usual_end);
        starts.extend_from_slice(&next);
    }
    while starts.pop_if(|start| *start == page.len()).is_some() {}
    starts
}

/// Where the entry begins that has this many before it.
#[inline(never)]
pub(super) fn nth_start(page: &[u8], before: u64) -> usize {
    let (before, mut starts) = (before as usize, [0; STRIDE]);
    let start = (0..before / STRIDE).fold(0, |start, _| stride(page, start, &mut starts, usual_end));
    (0..before % STRIDE).fold(start, |start, _| end_of(page, start))
}

/// Returns where a key is or belongs in a leaf, and whether it is there. Adds the elements before
/// it to `rank`.
pub(super) fn place_of_key(parts: &Parts<'_>, leaf: &[u8], key: &[u8], rank: &mut u64) -> (usize, bool) {
    if leaf.is_empty() {
        return (0, false);
    }
    let (start, before) = last_up_to(parts, leaf, key, usual_end);
    *rank += before as u64;
    match Cell::at(leaf, start).compare(parts, key) {
        Ordering::Less => {
            *rank += 1;
            (end_of(leaf, start), false)
        }
        Ordering::Equal => (start, true),
        Ordering::Greater => (start, false),
    }
}

/// Returns where the entry of the child for a key begins.
#[inline(never)]
pub(super) fn child_with_key(parts: &Parts<'_>, page: &[u8], key: &[u8]) -> usize {
    last_up_to(parts, page, key, usual_end_of_child).0
}

/// Returns where the entry of the child for a rank begins, and makes the rank relative to that child.
#[inline(never)]
pub(super) fn child_with_rank(page: &[u8], rank: &mut u64) -> usize {
    let mut start = 0;
    loop {
        let end = end_of_child(page, start);
        match rank.checked_sub(count_before(page, end)) {
            Some(rest) if end < page.len() => (start, *rank) = (end, rest),
            Some(_) | None => return start,
        }
    }
}

/// Returns the start of the last entry whose key is not greater than `key`, or else of the first
/// entry, and the number of entries before it.
///
/// A comparison costs more than a step, so it compares every eighth key, and then bisects.
#[inline(always)]
fn last_up_to(parts: &Parts<'_>, page: &[u8], key: &[u8], usual_end: impl UsualEnd) -> (usize, usize) {
    let wanted = Wanted::new(key);
    let (mut starts, mut start, mut before) = ([0; STRIDE], 0, 0usize);
    loop {
        start = stride(page, start, &mut starts, usual_end);
        if !wanted.reaches(parts, page, start) {
            break;
        }
        before = before.wrapping_add(STRIDE);
    }
    let mut found = 0;
    for step in [4, 2, 1] {
        if wanted.reaches(parts, page, starts[found | step]) {
            found |= step;
        }
    }
    (starts[found], before | found)
}

/// The key of a search. Its first 8 bytes decide most comparisons.
struct Wanted<'k> {
    key: &'k [u8],
    /// These bytes, little-endian, with zeros after a shorter key.
    head: u64,
}

impl Wanted<'_> {
    #[inline(always)]
    fn new(key: &[u8]) -> Wanted<'_> {
        let padded = || key.iter().rfold(0, |head, byte| head << 8 | u64::from(*byte));
        Wanted { key, head: key.first_chunk().map_or_else(padded, |head| u64::from_le_bytes(*head)) }
    }

    /// Whether an entry begins at `start`, and its key is not greater than this one.
    #[inline(always)]
    fn reaches(&self, parts: &Parts<'_>, page: &[u8], start: usize) -> bool {
        if let Some([header @ ..0x80, head @ ..]) = page[start..].first_chunk::<9>() {
            let head = u64::from_le_bytes(*head);
            let equal_bytes = (head ^ self.head).trailing_zeros() / 8;
            let length = u32::from(header / 2);
            if head != self.head && equal_bytes < length {
                return ((head >> (8 * equal_bytes)) as u8) < (self.head >> (8 * equal_bytes)) as u8;
            }
            // The keys of inner pages are short, and often the beginning of the wanted one.
            if length <= equal_bytes && header % 2 == 0 {
                return length as usize <= self.key.len();
            }
        }
        start < page.len() && is_up_to(parts, page, start, self.key)
    }
}

#[inline(never)]
fn is_up_to(parts: &Parts<'_>, page: &[u8], start: usize, key: &[u8]) -> bool {
    Cell::at(page, start).compare(parts, key).is_le()
}
