//! Changes of many elements, which write each leaf once.

use super::balance::Growth;
use super::page::{Cell, Entry, entries};
use super::search::starts;
use super::{End, INSERTED_AT_ONCE_MAX, Path, Removal, Step, Target, Tree};
use crate::keyspace::{Parts, PartsMut};

impl Tree {
    /// Sets the values of keys, and removes the keys without a value. The keys must ascend.
    pub(crate) fn apply(&mut self, parts: &mut PartsMut<'_, '_>, mut changes: &[(&[u8], Option<&[u8]>)]) {
        while let Some((first_key, _)) = changes.first() {
            let path = self.take_path(&parts.read(), Target::Key(first_key));
            let Step { page, at, .. } = path.leaf();
            let (mut encoded, mut end, mut rank, mut added) = (Vec::new(), *at, path.rank(), 0);
            while let Some(((key, value), later)) = changes.split_first() {
                while end < page.len() {
                    let entry = Entry::at(page, end);
                    let order = entry.key.compare(&parts.read(), key);
                    if order.is_gt() {
                        break;
                    }
                    (end, rank) = (entry.at.end, rank + 1);
                    if order.is_lt() {
                        encoded.extend_from_slice(&page[entry.at]);
                    } else {
                        entry.free(parts);
                        added -= 1;
                    }
                }
                if let Some(value) = value {
                    Cell::key(parts, key).encode(&mut encoded);
                    Cell::value(parts, value).encode(&mut encoded);
                    added += 1;
                }
                changes = later;
                // A key after the last one of this leaf may belong to the next leaf.
                let is_inside = |key| {
                    let last = entries(&page[end..]).find(|entry| entry.key.compare(&parts.read(), key).is_ge());
                    last.is_some()
                };
                let is_full = added >= INSERTED_AT_ONCE_MAX as i64;
                if is_full || (rank < self.len && !changes.first().is_some_and(|(key, _)| is_inside(key))) {
                    break;
                }
            }
            let (at, growth) = (*at..end, path.growth());
            self.splice(parts, path, at, &encoded, added, growth);
        }
    }

    /// Removes the elements with these ranks, which must ascend.
    pub(crate) fn remove_ranks(&mut self, parts: &mut PartsMut<'_, '_>, ranks: &[u64]) {
        let mut done = 0;
        while let Some(&first) = ranks.get(done) {
            let path = self.take_path(&parts.read(), Target::Rank(first - done as u64));
            let Step { page, at, .. } = path.leaf();
            let (mut kept, done_before) = (Vec::new(), done);
            for (rank, entry) in (first..).zip(entries(&page[*at..])) {
                if ranks.get(done) == Some(&rank) {
                    entry.free(parts);
                    done += 1;
                } else {
                    kept.extend_from_slice(&page[*at..][entry.at]);
                }
            }
            assert!(done > done_before, "only existing elements are removed");
            let at = *at..page.len();
            self.splice(parts, path, at, &kept, done_before as i64 - done as i64, Growth::Anywhere);
        }
    }

    /// Moves elements from one end of this tree to the opposite end of another tree with the same
    /// owner: at least one, and more while they are in one leaf and within `bytes_max`. It does not
    /// touch the parts of long elements.
    pub(super) fn hand_over(&mut self, parts: &mut PartsMut<'_, '_>, end: End, bytes_max: usize, to: &mut Tree) {
        let (from_rank, to_rank) = if end == End::Front { (0, to.len) } else { (self.len, 0) };
        let path = self.take_path(&parts.read(), Target::Rank(from_rank));
        let page = &path.leaf().page;
        let starts = starts(page);
        let (at, count) = match end {
            End::Front => {
                let count = starts[1..].partition_point(|start| *start <= bytes_max).max(1);
                let count = if page.len() <= bytes_max { starts.len() } else { count };
                (0..starts.get(count).copied().unwrap_or(page.len()), count)
            }
            End::Back => {
                let kept = starts.partition_point(|start| page.len() - start > bytes_max).min(starts.len() - 1);
                (starts[kept]..page.len(), starts.len() - kept)
            }
        };
        let target = to.take_path(&parts.read(), Target::Rank(to_rank));
        let (place, growth) = (target.leaf().at, target.growth());
        to.splice(parts, target, place..place, &page[at.clone()], count as i64, growth);
        self.splice(parts, path, at, &[], -(count as i64), Growth::Anywhere);
    }

    /// Removes all pages without reading the leaves, so no key or value may be long.
    pub(crate) fn discard_short(self, parts: &mut PartsMut<'_, '_>) {
        discard_below(parts, &self.root, self.height);
    }
}

fn discard_below(parts: &mut PartsMut<'_, '_>, page: &[u8], height: u8) {
    if height == 0 {
        return;
    }
    for entry in entries(page) {
        let number = entry.child().page;
        if height > 1 {
            let child = parts.read().numbered(number);
            discard_below(parts, &child, height - 1);
        }
        parts.remove_numbered(number);
    }
}

pub(super) fn visit_parts_below(
    parts: &Parts<'_>,
    page: &[u8],
    height: u8,
    visitor: &mut dyn FnMut(u64, usize) -> bool,
) -> bool {
    entries(page).all(|entry| {
        let mut long = [entry.key, entry.value].into_iter().filter_map(Cell::part);
        long.all(|number| visitor(number, parts.numbered(number).len()))
            && (height == 0 || {
                let child = parts.numbered(entry.child().page);
                visitor(entry.child().page, child.len()) && visit_parts_below(parts, &child, height - 1, visitor)
            })
    })
}

/// Removes whole leaves that follow the leaf of a path in its parent, with up to `limit` elements,
/// and returns their number. The caller then removes the leaf itself, which corrects the counts.
pub(super) fn remove_next_leaves(
    parts: &mut PartsMut<'_, '_>,
    path: &mut Path<'_>,
    limit: u64,
    removal: &mut Removal<'_>,
) -> u64 {
    let [.., Step { page, at, .. }, _] = &mut path.steps[..] else { return 0 };
    let start = Entry::at(page, *at).at.end;
    let (mut end, mut removed) = (start, 0);
    for entry in entries(&page[start..]) {
        let child = entry.child();
        if removed + child.count > limit {
            break;
        }
        let leaf = parts.read().numbered(child.page);
        entries(&leaf).for_each(|element| removal.free(parts, &element));
        parts.remove_numbered(child.page);
        entry.key.free(parts);
        (end, removed) = (start + entry.at.end, removed + child.count);
    }
    page.to_mut().drain(start..end);
    removed
}
