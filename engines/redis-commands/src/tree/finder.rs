//! Looks up many keys of one tree. A key in the same leaf as the one before needs no descent, so
//! keys in their order cost little.

use std::borrow::Cow;

use super::page::{Cell, Entry};
use super::search::{place_of_key, starts};
use super::{Deque, Step, Target, Tree};
use crate::keyspace::Parts;

/// Finds keys in a tree.
pub(crate) struct Finder<'t> {
    tree: Cow<'t, Tree>,
    parts: Parts<'t>,
    /// The leaf of the last descent.
    leaf: Vec<u8>,
    /// Where the last search has ended in the leaf, and the rank there.
    at: usize,
    rank: u64,
    /// Where the last entry of the leaf begins, once that is known.
    last_start: Option<usize>,
}

impl<'t> Finder<'t> {
    pub(crate) fn new(tree: Cow<'t, Tree>, parts: Parts<'t>) -> Finder<'t> {
        Finder { tree, parts, leaf: Vec::new(), at: 0, rank: 0, last_start: None }
    }

    /// Returns the rank of a key.
    pub(crate) fn rank(&mut self, key: &[u8]) -> Option<u64> {
        if self.is_ahead_in_leaf(key) {
            let (skipped, is_found) = place_of_key(&self.parts, &self.leaf[self.at..], key, &mut self.rank);
            self.at += skipped;
            return is_found.then_some(self.rank);
        }
        let mut path = self.tree.descend(&self.parts, Target::Key(key));
        let rank = path.rank();
        let Step { page, at, .. } = path.steps.pop().expect("a path begins at the root");
        (self.leaf, self.at, self.rank, self.last_start) = (page.into_owned(), at, rank, None);
        path.is_found.then_some(self.rank)
    }

    /// Returns the value of a key.
    pub(crate) fn get(&mut self, key: &[u8]) -> Option<Vec<u8>> {
        self.rank(key).map(|_| Entry::at(&self.leaf, self.at).value.load(&self.parts).into_owned())
    }

    fn is_ahead_in_leaf(&mut self, key: &[u8]) -> bool {
        let compare = |start| Cell::at(&self.leaf, start).compare(&self.parts, key);
        self.at < self.leaf.len()
            && compare(self.at).is_le()
            && compare(*self.last_start.get_or_insert_with(|| starts(&self.leaf).pop().unwrap_or(0))).is_ge()
    }
}

/// Finds keys in a deque.
pub(crate) struct DequeFinder<'t> {
    deque: &'t Deque,
    parts: Parts<'t>,
    /// Created by the first search that needs it.
    middle: Option<Finder<'t>>,
}

impl<'t> DequeFinder<'t> {
    pub(crate) fn new(deque: &'t Deque, parts: Parts<'t>) -> DequeFinder<'t> {
        DequeFinder { deque, parts, middle: None }
    }

    /// Returns the rank of a key.
    pub(crate) fn rank(&mut self, key: &[u8]) -> Option<u64> {
        let Deque { front, middle_len, back } = self.deque;
        let in_back = back.search(&self.parts, key).ok().map(|rank| front.len + middle_len + rank);
        let buffered = in_back.or_else(|| front.search(&self.parts, key).ok());
        buffered.or_else(|| Some(front.len + self.middle().rank(key)?))
    }

    /// Returns the value of a key.
    pub(crate) fn get(&mut self, key: &[u8]) -> Option<Vec<u8>> {
        let buffered = self.deque.back.get(&self.parts, key).or_else(|| self.deque.front.get(&self.parts, key));
        buffered.or_else(|| self.middle().get(key))
    }

    fn middle(&mut self) -> &mut Finder<'t> {
        self.middle.get_or_insert_with(|| Finder::new(Cow::Owned(self.deque.middle(&self.parts)), self.parts))
    }
}
