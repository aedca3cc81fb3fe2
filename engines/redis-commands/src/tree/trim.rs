//! Trims a deque to a small rest by copying that rest to a new owner. The parts of the old owner
//! become garbage, so the cost does not depend on how much goes.

use std::ops::Range;

use outboard_sdk::Pair;

use super::{Deque, End};
use crate::keyspace::{Owner, Parts, PartsMut};

/// Fewer elements than this are removed one by one, which leaves no garbage.
const REMOVED_MIN: u64 = 512;
/// Copying an element costs less than removing this many.
const REMOVED_PER_COPIED: u64 = 8;
/// Copying this many bytes costs less than removing a long element.
const BYTES_PER_REMOVED: u64 = 256;
/// Maximum size of a copy, in bytes. Every entry can write it, and it holds the longest element.
const COPY_BYTES_MAX: u64 = 24 << 20;

/// A copy holds up to this many elements in memory, and no more once they have this many bytes.
const BATCH_ELEMENTS: usize = 4096;
const BATCH_BYTES: usize = 1 << 20;

/// How many bytes a trim may copy before removing elements one by one is the better way.
pub(crate) struct CopyBudget(u64);

impl CopyBudget {
    /// Returns `None` if the counts alone speak against a copy.
    pub(crate) fn new(kept: u64, removed: u64) -> Option<CopyBudget> {
        let is_worth_it = removed >= REMOVED_MIN && removed > REMOVED_PER_COPIED * kept;
        is_worth_it.then(|| CopyBudget(COPY_BYTES_MAX.min(BYTES_PER_REMOVED * removed)))
    }

    /// Takes bytes from the budget. Returns false if it has too few.
    pub(crate) fn spend(&mut self, bytes: usize) -> bool {
        self.0.checked_sub(bytes as u64).map(|left| self.0 = left).is_some()
    }
}

impl Deque {
    /// Whether the budget pays for the elements with these ranks.
    pub(crate) fn fits(&self, parts: Parts<'_>, ranks: Range<u64>, budget: &mut CopyBudget) -> bool {
        let mut fits = true;
        self.visit(parts, ranks, End::Front, &mut |key, value| {
            fits = budget.spend(key.len() + value.len());
            fits
        });
        fits
    }

    /// Keeps only the elements with these ranks, after the owner `old` was abandoned.
    pub(crate) fn keep_copy(&mut self, parts: &mut PartsMut<'_, '_>, old: Owner, mut ranks: Range<u64>) {
        let whole = std::mem::take(self);
        while !ranks.is_empty() {
            let (mut batch, mut bytes) = (Vec::<Pair>::new(), 0);
            whole.visit(parts.read_other(old), ranks.clone(), End::Front, &mut |key, value| {
                batch.push((key.to_vec(), value.to_vec()));
                bytes += value.len();
                batch.len() < BATCH_ELEMENTS && bytes < BATCH_BYTES
            });
            assert!(!batch.is_empty(), "only existing elements are kept");
            self.push(parts, End::Back, &batch.iter().map(|(key, value)| (&key[..], &value[..])).collect::<Vec<_>>());
            ranks.start += batch.len() as u64;
        }
    }
}
