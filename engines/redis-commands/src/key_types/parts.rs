//! The named parts of a value, as a module sees them.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::{BTreeMap, btree_map};
use std::ops::Bound;

use outboard_sdk::{Pair, ReadAccess, Store, View};

use crate::keyspace::custom::{Before, NAMED, PartChange};
use crate::keyspace::{self, Owner};

/// The parts of a key: byte strings under names, which are read and written one by one.
#[derive(Copy, Clone)]
pub struct Parts<'a>(Source<'a>);

#[derive(Copy, Clone)]
enum Source<'a> {
    Stored(keyspace::Parts<'a>),
    /// Those of a payload, or none.
    Loaded(&'a BTreeMap<Vec<u8>, Vec<u8>>),
}

impl<'a> Parts<'a> {
    /// `view` has the tables of `redis`.
    pub(crate) fn new(view: View<'a>, owner: Owner) -> Parts<'a> {
        static NONE: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        if owner.number == 0 { Parts::loaded(&NONE) } else { Parts(Source::Stored(keyspace::Parts::new(view, owner))) }
    }

    /// The parts of a value that is only in memory.
    pub(crate) fn loaded(parts: &'a BTreeMap<Vec<u8>, Vec<u8>>) -> Parts<'a> {
        Parts(Source::Loaded(parts))
    }

    /// Returns the part with this name.
    pub fn get(&self, name: &[u8]) -> Option<Vec<u8>> {
        match self.0 {
            Source::Stored(parts) => parts.get(&stored(name)),
            Source::Loaded(parts) => parts.get(name).cloned(),
        }
    }

    /// Iterates over the names and bytes of the parts with `start <= name < end`, in order.
    pub fn range(&self, start: &[u8], end: Option<&[u8]>) -> impl Iterator<Item = Pair> + use<'a> {
        match self.0 {
            Source::Stored(parts) => Range::Stored(parts.range(&stored(start), &stored_end(end))),
            Source::Loaded(parts) => Range::Loaded(between(parts, start, end)),
        }
    }

    /// Like [`Parts::range`], beginning with the last part.
    pub fn range_reverse(&self, start: &[u8], end: Option<&[u8]>) -> impl Iterator<Item = Pair> + use<'a> {
        match self.0 {
            Source::Stored(parts) => Range::Stored(parts.range_reverse(&stored(start), &stored_end(end))),
            Source::Loaded(parts) => Range::Loaded(between(parts, start, end).rev()),
        }
    }
}

/// Iterates over the parts of either source.
enum Range<S, L> {
    Stored(S),
    Loaded(L),
}

impl<'a, S: Iterator<Item = Pair>, L: Iterator<Item = (&'a Vec<u8>, &'a Vec<u8>)>> Iterator for Range<S, L> {
    type Item = Pair;

    fn next(&mut self) -> Option<Pair> {
        match self {
            Range::Stored(records) => records.next().map(unstored),
            Range::Loaded(parts) => parts.next().map(|(name, bytes)| (name.clone(), bytes.clone())),
        }
    }
}

/// The entries with `start <= name < end`.
fn between<'a, V>(map: &'a BTreeMap<Vec<u8>, V>, start: &[u8], end: Option<&[u8]>) -> btree_map::Range<'a, Vec<u8>, V> {
    map.range::<[u8], _>((Bound::Included(start), end.map_or(Bound::Unbounded, |end| Bound::Excluded(end.max(start)))))
}

fn stored_end(end: Option<&[u8]>) -> Vec<u8> {
    end.map_or(vec![NAMED + 1], stored)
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
    owner: Owner,
    pub(super) changes: BTreeMap<Vec<u8>, PartChange>,
    /// The stored part that was read last, with its name. It is often the next one to change.
    last_read: RefCell<(Vec<u8>, Before)>,
}

impl<'a> PartsMut<'a> {
    pub(super) fn new(store: Store<'a>, owner: Owner) -> PartsMut<'a> {
        PartsMut { store, owner, changes: BTreeMap::new(), last_read: RefCell::default() }
    }
}

impl PartsMut<'_> {
    /// Returns the part with this name.
    pub fn get(&self, name: &[u8]) -> Option<Vec<u8>> {
        if let Some(change) = self.changes.get(name) {
            return change.bytes.clone();
        }
        let stored = Parts::new(self.store.view(), self.owner).get(name);
        let (last_name, before) = &mut *self.last_read.borrow_mut();
        name.clone_into(last_name);
        *before = Before::Read(stored.as_ref().map(Vec::len));
        stored
    }

    /// Iterates over the names and bytes of the parts with `start <= name < end`, in order.
    pub fn range<'p>(&'p self, start: &[u8], end: Option<&[u8]>) -> impl Iterator<Item = Pair> + use<'p> {
        let stored = Parts::new(self.store.view(), self.owner).range(start, end);
        merge(stored, between(&self.changes, start, end), Ordering::Less)
    }

    /// Like [`PartsMut::range`], beginning with the last part.
    pub fn range_reverse<'p>(&'p self, start: &[u8], end: Option<&[u8]>) -> impl Iterator<Item = Pair> + use<'p> {
        let stored = Parts::new(self.store.view(), self.owner).range_reverse(start, end);
        merge(stored, between(&self.changes, start, end).rev(), Ordering::Greater)
    }

    /// Sets a part. Its name can have 1 KiB, and its bytes 1 MiB.
    pub fn put(&mut self, name: &[u8], bytes: Vec<u8>) {
        self.change(name, Some(bytes));
    }

    /// Removes a part, if it exists.
    pub fn remove(&mut self, name: &[u8]) {
        self.change(name, None);
    }

    fn change(&mut self, name: &[u8], bytes: Option<Vec<u8>>) {
        let (last_name, last) = self.last_read.get_mut();
        let before = if last_name == name { *last } else { Before::Unread };
        self.changes.entry(name.to_vec()).or_insert(PartChange { bytes: None, before }).bytes = bytes;
    }
}

/// Applies changes to stored parts. In both, `order` is how a name compares with the next one.
fn merge<'c>(
    stored: impl Iterator<Item = Pair>,
    changes: impl Iterator<Item = (&'c Vec<u8>, &'c PartChange)>,
    order: Ordering,
) -> impl Iterator<Item = Pair> {
    let (mut stored, mut changes) = (stored.peekable(), changes.peekable());
    let merged = std::iter::from_fn(move || {
        match changes.next_if(|(name, _)| stored.peek().is_none_or(|(first, _)| first.cmp(name) != order)) {
            Some((name, PartChange { bytes, .. })) => {
                stored.next_if(|(first, _)| first == name);
                Some(bytes.clone().map(|bytes| (name.clone(), bytes)))
            }
            None => stored.next().map(Some),
        }
    });
    merged.flatten()
}
