//! The order of one table's keys in a write buffer, kept with steps of a bounded size.
//!
//! New keys wait unsorted until a scan needs them, or until there are too many for one step. Sorted
//! lists are merged up to a maximum size, and a scan reads all of them together. Each list has its
//! own copy of the keys, so sorting needs no lock and merging reads memory in order.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, binary_heap::PeekMut},
    ops::Range,
    sync::Arc,
};

use crate::{disk::arena::Place, sort::sort_by_key};

/// Size of the unsorted keys at which a commit sorts them, in bytes.
const UNSORTED_BYTES_MAX: usize = 384 << 10;
/// Maximum size of the result of a merge, in bytes. A step moves at most twice as much.
const MERGED_BYTES_MAX: usize = 3 << 20;

/// The keys of a table, without its number. Each is either in one of the lists or not sorted yet.
#[derive(Clone, Default)]
pub(super) struct TableKeys {
    /// Below the maximum size, they become smaller by at least half from one to the next.
    lists: Vec<Arc<KeyList>>,
    unsorted: KeyList,
    /// Number of times that the keys were sorted.
    sorts: u64,
}

/// The result of sorting a copy of [`TableKeys`].
pub(super) struct Sorted {
    lists: Vec<Arc<KeyList>>,
    /// Number of keys that were unsorted in the copy.
    taken: usize,
    sorts: u64,
}

impl Sorted {
    /// Returns all keys of the copy.
    pub(super) fn lists(&self) -> Vec<Arc<KeyList>> {
        self.lists.clone()
    }
}

impl TableKeys {
    /// Adds a new key. Returns whether the keys have to be sorted now.
    pub(super) fn push(&mut self, key: &[u8], place: Place) -> bool {
        self.unsorted.push(key, place);
        self.unsorted.size() >= UNSORTED_BYTES_MAX
    }

    pub(super) fn is_sorted(&self) -> bool {
        self.unsorted.entries.is_empty()
    }

    /// Returns the keys that are sorted.
    pub(super) fn lists(&self) -> Vec<Arc<KeyList>> {
        self.lists.clone()
    }

    /// Sorts the unsorted keys.
    pub(super) fn sort(self) -> Sorted {
        let TableKeys { mut lists, unsorted, sorts } = self;
        let taken = unsorted.entries.len();
        let mut order = Vec::from_iter(0..taken as u32);
        sort_by_key(&mut order, |index| unsorted.get(index as usize).0);
        let mut new = KeyList::collect(order.into_iter().map(|index| unsorted.get(index as usize)), &[&unsorted]);
        while let Some(last) =
            lists.pop_if(|last| last.size() < 2 * new.size() && last.size() + new.size() <= MERGED_BYTES_MAX)
        {
            new = KeyList::collect(ascending([last.all(), new.all()]), &[&last, &new]);
        }
        lists.push(Arc::new(new));
        Sorted { lists, taken, sorts }
    }

    /// Takes over the order of a copy, unless another one was sorted meanwhile. Returns the lists
    /// that are no longer needed.
    pub(super) fn on_sorted(&mut self, sorted: Sorted) -> Vec<Arc<KeyList>> {
        if self.sorts != sorted.sorts {
            return sorted.lists;
        }
        self.sorts += 1;
        let later = Part { list: &self.unsorted, indexes: sorted.taken..self.unsorted.entries.len() };
        self.unsorted = KeyList::collect(later, &[]);
        std::mem::replace(&mut self.lists, sorted.lists)
    }
}

/// Keys with the places of their records.
#[derive(Clone, Default)]
pub(super) struct KeyList {
    bytes: Vec<u8>,
    /// Where each key ends in `bytes`.
    entries: Vec<(u32, Place)>,
}

impl KeyList {
    /// Creates a list with as much room as the `sources` need.
    fn collect<'a>(keys: impl Iterator<Item = (&'a [u8], Place)>, sources: &[&KeyList]) -> KeyList {
        let mut list = KeyList {
            bytes: Vec::with_capacity(sources.iter().map(|list| list.bytes.len()).sum()),
            entries: Vec::with_capacity(sources.iter().map(|list| list.entries.len()).sum()),
        };
        keys.for_each(|(key, place)| list.push(key, place));
        list
    }

    fn push(&mut self, key: &[u8], place: Place) {
        self.bytes.extend_from_slice(key);
        self.entries.push((self.bytes.len() as u32, place));
    }

    #[inline]
    fn get(&self, index: usize) -> (&[u8], Place) {
        let start = index.checked_sub(1).map_or(0, |before| self.entries[before].0);
        let (end, place) = self.entries[index];
        (&self.bytes[start as usize..end as usize], place)
    }

    /// Returns its size in bytes.
    fn size(&self) -> usize {
        self.bytes.len() + size_of_val(&self.entries[..])
    }

    pub(super) fn all(&self) -> Part<'_> {
        Part { list: self, indexes: 0..self.entries.len() }
    }

    /// Returns the keys of a sorted list with `start <= key < end`.
    pub(super) fn between(&self, start: &[u8], end: Option<&[u8]>) -> Part<'_> {
        let first = self.count_below(start, 0);
        Part { list: self, indexes: first..end.map_or(self.entries.len(), |end| self.count_below(end, first)) }
    }

    /// Returns the number of keys below `bound`, but at least `low`.
    fn count_below(&self, bound: &[u8], mut low: usize) -> usize {
        let mut high = self.entries.len();
        // Many ranges lie beside the whole list, or between two of its keys.
        if low == high || self.get(low).0 >= bound {
            return low;
        }
        if self.get(high - 1).0 < bound {
            return high;
        }
        while low < high {
            let middle = low.midpoint(high);
            if self.get(middle).0 < bound {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }
}

/// Iterates over some keys of a list.
pub(super) struct Part<'a> {
    list: &'a KeyList,
    indexes: Range<usize>,
}

impl<'a> Iterator for Part<'a> {
    type Item = (&'a [u8], Place);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.indexes.next().map(|index| self.list.get(index))
    }
}

impl DoubleEndedIterator for Part<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.indexes.next_back().map(|index| self.list.get(index))
    }
}

/// Iterates over the keys of sorted parts, from the lowest one.
pub(super) fn ascending<'a>(parts: impl IntoIterator<Item = Part<'a>>) -> impl Iterator<Item = (&'a [u8], Place)> {
    highest_first(parts.into_iter().map(|part| part.map(|(key, place)| (Reverse(key), place))))
        .map(|(Reverse(key), place)| (key, place))
}

/// Iterates over the keys of sorted parts, from the highest one.
pub(super) fn descending<'a>(parts: impl IntoIterator<Item = Part<'a>>) -> impl Iterator<Item = (&'a [u8], Place)> {
    highest_first(parts.into_iter().map(Iterator::rev))
}

fn highest_first<K: Ord + Copy, I: Iterator<Item = (K, Place)>>(
    sources: impl Iterator<Item = I>,
) -> impl Iterator<Item = (K, Place)> {
    let mut sources = Vec::from_iter(sources);
    let firsts = sources.iter_mut().enumerate().filter_map(|(source, keys)| Some((keys.next()?, source)));
    let mut heads = BinaryHeap::from_iter(firsts);
    std::iter::from_fn(move || {
        let mut head = heads.peek_mut()?;
        let (first, source) = *head;
        match sources[source].next() {
            Some(next) => head.0 = next,
            None => drop(PeekMut::pop(head)),
        }
        Some(first)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use outboard_raft::SplitMix64;

    use super::*;

    /// The work of a step is measured by the size of the list that it creates.
    #[test]
    fn no_step_sorts_or_merges_much_and_the_lists_are_few_whenever_scans_come() {
        for seed in 0..4 {
            let mut random = SplitMix64::new(seed);
            let (padding, scan_every) = (40 << (2 * random.below(4)), 1 << (5 * seed));
            let (mut keys, mut all) = (TableKeys::default(), BTreeSet::new());
            while all.len() * padding < 3 * MERGED_BYTES_MAX {
                let key = [&random.number().to_be_bytes()[..], &vec![0; padding]].concat();
                let are_many = keys.push(&key, Place::default());
                assert!(keys.unsorted.size() <= UNSORTED_BYTES_MAX + 2 * key.len());
                if are_many || random.below(scan_every * 50) == 0 {
                    keys.on_sorted(keys.clone().sort());
                    assert!(keys.lists.iter().all(|list| list.size() <= MERGED_BYTES_MAX), "seed {seed}");
                    assert!(keys.lists.len() <= 24, "seed {seed}: {} lists", keys.lists.len());
                }
                all.insert(key);
            }
            let lists = keys.sort().lists;
            for _ in 0..20 {
                let [one, other] = [0, 1].map(|_| random.number().to_be_bytes().to_vec());
                let (start, end) = (one.clone().min(other.clone()), one.max(other));
                let parts = || lists.iter().map(|list| list.between(&start, Some(&end)));
                let expected = || all.range(start.clone()..end.clone()).map(Vec::as_slice);
                assert!(ascending(parts()).map(|(key, _)| key).take(2_000).eq(expected().take(2_000)));
                assert!(descending(parts()).map(|(key, _)| key).take(2_000).eq(expected().rev().take(2_000)));
            }
        }
    }

    #[test]
    fn keys_that_arrive_during_a_sort_stay_and_only_the_first_of_two_sorts_counts() {
        let mut keys = TableKeys::default();
        keys.push(b"b", Place::default());
        let first = keys.clone().sort();
        keys.push(b"a", Place::default());
        let second = keys.clone().sort();
        keys.on_sorted(first);
        keys.on_sorted(second);
        assert!(!keys.is_sorted());
        let lists = keys.sort().lists;
        assert!(ascending(lists.iter().map(|list| list.all())).map(|(key, _)| key).eq([b"a", b"b"]));
    }
}
