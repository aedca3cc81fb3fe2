//! Finds entries within one page.
//!
//! A page has no directory, so a search walks over the lengths of its entries.

use std::cmp::Ordering;

use super::page::{Cell, Entry, count_before, end_of};
use crate::keyspace::Parts;

/// Where each entry of a page begins.
pub(super) fn starts(page: &[u8]) -> Vec<usize> {
    let (mut starts, mut start) = (Vec::with_capacity(page.len() / 8), 0);
    while start < page.len() {
        starts.push(start);
        start = end_of(page, start);
    }
    starts
}

/// Where the entry begins that has this many before it.
pub(super) fn nth_start(page: &[u8], before: u64) -> usize {
    (0..before as u32).fold(0, |start, _| end_of(page, start))
}

/// Returns where a key is or belongs in a leaf, and whether it is there. Adds the elements before
/// it to `rank`.
pub(super) fn place_of_key(parts: &Parts<'_>, leaf: &[u8], key: &[u8], rank: &mut u64) -> (usize, bool) {
    if leaf.is_empty() {
        return (0, false);
    }
    let start = last_up_to(parts, leaf, key, rank, |_| 1);
    match Cell::at(leaf, start).compare(parts, key) {
        Ordering::Less => {
            *rank += 1;
            (end_of(leaf, start), false)
        }
        Ordering::Equal => (start, true),
        Ordering::Greater => (start, false),
    }
}

/// Chooses the child for a key, and adds the elements before it to `rank`.
pub(super) fn child_with_key<'p>(parts: &Parts<'_>, page: &'p [u8], key: &[u8], rank: &mut u64) -> Entry<'p> {
    Entry::at(page, last_up_to(parts, page, key, rank, |end| count_before(page, end)))
}

/// Chooses the child for a rank, and adds the elements before it to `rank`.
pub(super) fn child_with_rank<'p>(page: &'p [u8], wanted: u64, rank: &mut u64) -> Entry<'p> {
    let mut start = 0;
    loop {
        let end = end_of(page, start);
        let after = *rank + count_before(page, end);
        if end == page.len() || after > wanted {
            return Entry::at(page, start);
        }
        (start, *rank) = (end, after);
    }
}

/// Returns the start of the last entry whose key is not greater than `key`, or else of the first
/// entry. Adds the elements before it to `rank`; `count` has those of the entry with a given end.
///
/// A comparison costs more than a step, so it first compares only every eighth key.
#[inline(always)]
fn last_up_to(parts: &Parts<'_>, page: &[u8], key: &[u8], rank: &mut u64, count: impl Fn(usize) -> u64) -> usize {
    let ahead = |mut start: usize, entries: u32| {
        let mut elements = 0u64;
        for _ in 0..entries {
            start = Some(end_of(page, start)).filter(|end| *end < page.len())?;
            elements = elements.wrapping_add(count(start));
        }
        Cell::at(page, start).compare(parts, key).is_le().then_some((start, elements))
    };
    let mut found = 0;
    for entries in [8, 1] {
        while let Some((start, elements)) = ahead(found, entries) {
            (found, *rank) = (start, *rank + elements);
        }
    }
    found
}
