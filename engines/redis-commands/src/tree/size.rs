//! Estimates the bytes of a sequence from some of its elements.

use outboard_sdk::Random;

use super::page::Cell;
use super::{Deque, End, Target, Tree};
use crate::keyspace::Parts;

/// Estimates the sum of `len` sizes from up to `samples` of them, and is exact if those are all.
/// Each sample comes from a range of its own, and from no fixed place in it, because sizes may
/// repeat.
pub(crate) fn estimate_sum(len: u64, samples: u64, mut size_at: impl FnMut(u64) -> u64) -> u64 {
    let (count, mut random) = (samples.min(len), Random::new(len));
    let start = |sample: u64| (u128::from(sample) * u128::from(len) / u128::from(count)) as u64;
    let estimate = |sample: u64| {
        let width = start(sample + 1) - start(sample);
        width * size_at(start(sample) + random.below(width))
    };
    (0..count).map(estimate).sum()
}

impl Tree {
    /// Estimates the bytes of all elements. It does not read long ones.
    pub(crate) fn estimated_bytes(&self, parts: Parts<'_>, samples: u64) -> u64 {
        estimate_sum(self.len, samples, |rank| self.bytes_at(parts, rank))
    }

    fn bytes_at(&self, parts: Parts<'_>, rank: u64) -> u64 {
        let path = self.descend(&parts, Target::Rank(rank));
        let entry = path.entry();
        let long = [entry.key, entry.value].into_iter().filter_map(Cell::part);
        entry.at.len() as u64 + long.map(|number| parts.numbered_len(number)).sum::<u64>()
    }
}

impl Deque {
    /// Like [`Tree::estimated_bytes`].
    pub(crate) fn estimated_bytes(&self, parts: Parts<'_>, samples: u64) -> u64 {
        let mut bytes = 0;
        self.each_tree(parts, 0..self.len(), End::Front, &mut |tree, _, _| {
            bytes += tree.estimated_bytes(parts, samples);
            true
        });
        bytes
    }
}
