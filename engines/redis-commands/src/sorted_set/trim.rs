//! Removes a range of ranks.
//!
//! Each member has its own record in the dictionary, so removing it costs about half as much as
//! copying it. If little remains, that rest is copied to a new owner, and the parts of the old one
//! become garbage. The cost then does not depend on how much goes.

use std::ops::Range;

use super::SortedSet;
use crate::keyspace::{Parts, PartsMut};

/// Fewer members than this are removed one by one, which leaves no garbage.
const REMOVED_MIN: u64 = 128;
/// Copying a member costs as much as removing this many of the same length.
const REMOVED_PER_COPIED: u64 = 2;
/// What a member costs beside its bytes, in bytes.
const MEMBER_BYTES: u64 = 96;

impl SortedSet {
    /// Removes the members with these ranks.
    pub(super) fn remove_range(&mut self, parts: &mut PartsMut<'_, '_>, ranks: Range<u64>) {
        if !self.is_cheaper_to_copy(parts.read(), &ranks) {
            return self.take(parts, ranks, &mut |_, _| {});
        }
        let (whole, old) = (std::mem::take(self), parts.abandon());
        for kept in whole.around(&ranks) {
            self.append_copy(parts, &whole, old, kept);
        }
    }

    fn around(&self, ranks: &Range<u64>) -> [Range<u64>; 2] {
        [0..ranks.start, ranks.end..self.len()]
    }

    /// Compares the size of the rest with an estimate of what goes. The rest is read only until it
    /// is known to be too large.
    fn is_cheaper_to_copy(&self, parts: Parts<'_>, ranks: &Range<u64>) -> bool {
        let removed = ranks.end - ranks.start;
        let kept = self.len() - removed;
        if removed < REMOVED_MIN || removed <= REMOVED_PER_COPIED * kept {
            return false;
        }
        if kept == 0 {
            return true;
        }
        let cost = |member: &[u8]| member.len() as u64 + MEMBER_BYTES;
        let samples = [ranks.start, ranks.start.midpoint(ranks.end), ranks.end - 1];
        let mut costs = samples.map(|rank| self.at(&parts, rank).map_or(0, |(member, _)| cost(&member)));
        costs.sort_unstable();
        let mut rest = self.around(ranks).into_iter().flat_map(|kept| self.range(parts, kept, false));
        let budget = removed.saturating_mul(costs[1]) / REMOVED_PER_COPIED;
        rest.try_fold(budget, |budget, (member, _)| budget.checked_sub(cost(&member))).is_some()
    }
}
