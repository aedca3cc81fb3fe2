//! The named parts of a value, as a module sees them.

use std::cmp::Ordering;
use std::collections::{BTreeMap, btree_map};
use std::ops::Bound;

use outboard_sdk::{Pair, ReadAccess, Store, View};

use crate::keyspace::custom::NAMED;
use crate::keyspace::{self, Owner};

/// The parts of a key: byte strings under names, which are read and written one by one.
#[derive(Copy, Clone)]
pub struct Parts<'a>(Option<keyspace::Parts<'a>>);

impl<'a> Parts<'a> {
    /// `view` has the tables of `redis`.
    pub(crate) fn new(view: View<'a>, owner: Owner) -> Parts<'a> {
        Parts((owner.number != 0).then(|| keyspace::Parts::new(view, owner)))
    }

    /// Returns the part with this name.
    pub fn get(&self, name: &[u8]) -> Option<Vec<u8>> {
        self.0?.get(&stored(name))
    }

    /// Iterates over the names and bytes of the parts with `start <= name < end`, in order.
    pub fn range(&self, start: &[u8], end: Option<&[u8]>) -> impl Iterator<Item = Pair> + use<'a> {
        let end = end.map_or(vec![NAMED + 1], stored);
        let records = self.0.map(|parts| parts.range(&stored(start), &end));
        records.into_iter().flatten().map(unstored)
    }

    /// Like [`Parts::range`], beginning with the last part.
    pub fn range_reverse(&self, start: &[u8], end: Option<&[u8]>) -> impl Iterator<Item = Pair> + use<'a> {
        let end = end.map_or(vec![NAMED + 1], stored);
        let records = self.0.map(|parts| parts.range_reverse(&stored(start), &end));
        records.into_iter().flatten().map(unstored)
    }
}

fn unstored((mut name, bytes): Pair) -> Pair {
    name.remove(0);
    (name, bytes)
}

fn stored(name: &[u8]) -> Vec<u8> {
    [&[NAMED], name].concat()
}

/// The parts of an [`Entry`](super::Entry). They show its changes, which are stored when it is saved.
pub struct PartsMut<'a> {
    /// It has the tables of `redis`.
    pub(super) store: Store<'a>,
    pub(super) owner: Owner,
    pub(super) changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

impl PartsMut<'_> {
    /// Returns the part with this name.
    pub fn get(&self, name: &[u8]) -> Option<Vec<u8>> {
        self.changes.get(name).cloned().unwrap_or_else(|| Parts::new(self.store.view(), self.owner).get(name))
    }

    /// Iterates over the names and bytes of the parts with `start <= name < end`, in order.
    pub fn range<'p>(&'p self, start: &[u8], end: Option<&[u8]>) -> impl Iterator<Item = Pair> + use<'p> {
        let stored = Parts::new(self.store.view(), self.owner).range(start, end);
        merge(stored, self.changes_in(start, end), Ordering::Less)
    }

    /// Like [`PartsMut::range`], beginning with the last part.
    pub fn range_reverse<'p>(&'p self, start: &[u8], end: Option<&[u8]>) -> impl Iterator<Item = Pair> + use<'p> {
        let stored = Parts::new(self.store.view(), self.owner).range_reverse(start, end);
        merge(stored, self.changes_in(start, end).rev(), Ordering::Greater)
    }

    fn changes_in(&self, start: &[u8], end: Option<&[u8]>) -> btree_map::Range<'_, Vec<u8>, Option<Vec<u8>>> {
        let end = end.map_or(Bound::Unbounded, |end| Bound::Excluded(end.max(start)));
        self.changes.range::<[u8], _>((Bound::Included(start), end))
    }

    /// Sets a part. Its name can have 1 KiB, and its bytes 1 MiB.
    pub fn put(&mut self, name: &[u8], bytes: Vec<u8>) {
        self.changes.insert(name.to_vec(), Some(bytes));
    }

    /// Removes a part, if it exists.
    pub fn remove(&mut self, name: &[u8]) {
        self.changes.insert(name.to_vec(), None);
    }
}

/// Applies changes to stored parts. In both, `order` is how a name compares with the next one.
fn merge<'c>(
    stored: impl Iterator<Item = Pair>,
    changes: impl Iterator<Item = (&'c Vec<u8>, &'c Option<Vec<u8>>)>,
    order: Ordering,
) -> impl Iterator<Item = Pair> {
    let (mut stored, mut changes) = (stored.peekable(), changes.peekable());
    let merged = std::iter::from_fn(move || {
        match changes.next_if(|(name, _)| stored.peek().is_none_or(|(first, _)| first.cmp(name) != order)) {
            Some((name, bytes)) => {
                stored.next_if(|(first, _)| first == name);
                Some(bytes.clone().map(|bytes| (name.clone(), bytes)))
            }
            None => stored.next().map(Some),
        }
    });
    merged.flatten()
}
