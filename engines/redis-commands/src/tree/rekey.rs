//! Gives an element another key, as when a member of a sorted set gets another score.
//!
//! A removal and an insertion would each write every page from the root to their leaf. Here, a page
//! that both paths share is read once. The counts above the last shared page stay the same, so
//! those pages are not written. A short move writes only its leaf.

use std::borrow::Cow;
use std::ops::Range;

use super::balance::{PAGE_BYTES_MAX, has_become_small, replace};
use super::page::{Child, KEY_PREFIX_BYTES, add_to_count, end_of, end_of_child, key_start};
use super::search::{child_with_key, place_of_key};
use super::{Path, Removal, Target, Tree};
use crate::keyspace::{Parts, PartsMut};

/// Whether a change has reached the root of a tree, so that the owner has to save the tree.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Root {
    Unchanged,
    Changed,
}

/// The last page that two paths share.
#[derive(Copy, Clone)]
struct Fork {
    /// 0 for the root.
    depth: usize,
    /// The start of the entry that the second path follows.
    at: usize,
}

impl Tree {
    /// Replaces the first `N` bytes of an existing key. The tree must not have the new key.
    pub(crate) fn rekey<const N: usize>(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        mut key: Vec<u8>,
        prefix: [u8; N],
    ) -> Root {
        // These bytes are in the leaf, so a long key keeps its part.
        const { assert!(N <= KEY_PREFIX_BYTES) };
        let mut from = self.take_path(&parts.read(), Target::Key(&key));
        assert!(from.is_found, "only an existing element gets a new key");
        key[..N].copy_from_slice(&prefix);
        let entry = from.leaf().at..end_of(&from.leaf().page, from.leaf().at);
        let prefix_at = key_start(&from.leaf().page, entry.start);

        let Some(fork) = from.fork(&parts.read(), &key) else {
            let leaf = from.leaf_mut();
            let (to, _) = place_of_key(&parts.read(), leaf, &key, &mut 0);
            leaf[prefix_at..][..N].copy_from_slice(&prefix);
            move_entry(leaf, entry, to);
            return self.write_from(parts, from, self.height.into());
        };

        let from_bytes = from.leaf().page.len();
        if from_bytes == entry.len() || has_become_small(from_bytes, from_bytes - entry.len()) {
            self.remove_and_insert(parts, from, &key);
            return Root::Changed;
        }
        let to = self.branch(&parts.read(), &from, fork, &key);
        from.leaf_mut()[prefix_at..][..N].copy_from_slice(&prefix);
        if to.leaf().page.len() + entry.len() > PAGE_BYTES_MAX {
            self.move_and_split(parts, from, entry, fork, to);
            return Root::Changed;
        }
        self.move_to_leaf(parts, from, entry, fork, to)
    }

    /// Moves these bytes from the leaf of a path to the leaf of a branch, which has room for them.
    #[inline(always)]
    fn move_to_leaf(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        mut from: Path<'static>,
        entry: Range<usize>,
        fork: Fork,
        mut to: Path<'static>,
    ) -> Root {
        let at = to.leaf().at;
        replace(to.leaf_mut(), at..at, &from.leaf().page[entry.clone()]);
        from.leaf_mut().drain(entry);
        add_to_count(from.steps[fork.depth].page.to_mut(), fork.at, 1);
        from.add_to_counts(fork.depth, -1);
        to.add_to_counts(0, 1);
        for step in &to.steps {
            parts.put_numbered(step.number, &step.page);
        }
        self.write_from(parts, from, fork.depth)
    }

    /// Works like [`Tree::move_to_leaf`] for a leaf without room. After a bulk load, all are full.
    #[inline(never)]
    fn move_and_split(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        mut path: Path<'static>,
        entry: Range<usize>,
        fork: Fork,
        to: Path<'static>,
    ) {
        let moved = path.leaf().page[entry.clone()].to_vec();
        path.leaf_mut().drain(entry);
        path.add_to_counts(0, -1);
        self.len -= 1;
        for step in path.steps.drain(fork.depth + 1..) {
            parts.put_numbered(step.number, &step.page);
        }
        // The shared pages and the branch form the path of an ordinary insertion.
        path.steps[fork.depth].at = fork.at;
        path.steps.extend(to.steps);
        let at = path.leaf().at;
        let growth = path.growth();
        self.splice(parts, path, at..at, &moved, 1, growth);
    }

    /// Returns the steps to a key that follow a fork of a path.
    #[inline(always)]
    fn branch(&self, parts: &Parts<'_>, path: &Path<'_>, fork: Fork, key: &[u8]) -> Path<'static> {
        let page = &path.steps[fork.depth].page;
        let number = Child::ending(&page[..end_of_child(page, fork.at)]).page;
        let height = self.height - 1 - fork.depth as u8;
        self.descend_from(parts, number, Cow::Owned(parts.numbered(number)), height, Target::Key(key))
    }

    /// Gives the target of a path another key, if that removes its leaf or may merge it.
    #[cold]
    fn remove_and_insert(&mut self, parts: &mut PartsMut<'_, '_>, path: Path<'static>, key: &[u8]) {
        let value = path.entry().value.load(&parts.read()).into_owned();
        self.remove_from(parts, path, 1, &mut Removal::default());
        self.insert(parts, key, &value);
    }

    /// Writes the pages of a path from this depth on, and takes the root back.
    #[inline(always)]
    fn write_from(&mut self, parts: &mut PartsMut<'_, '_>, path: Path<'static>, depth: usize) -> Root {
        for step in &path.steps[depth.max(1)..] {
            parts.put_numbered(step.number, &step.page);
        }
        self.put_back(path);
        if depth == 0 { Root::Changed } else { Root::Unchanged }
    }
}

impl Path<'_> {
    /// Returns where the way to a key leaves this path, or `None` if it leads to the same leaf.
    #[inline(always)]
    fn fork(&self, parts: &Parts<'_>, key: &[u8]) -> Option<Fork> {
        for (depth, step) in self.inner().iter().enumerate() {
            let at = child_with_key(parts, &step.page, key);
            if at != step.at {
                return Some(Fork { depth, at });
            }
        }
        None
    }

    #[inline(always)]
    fn leaf_mut(&mut self) -> &mut Vec<u8> {
        self.steps.last_mut().expect("a path ends with a leaf").page.to_mut()
    }

    /// Changes the counts that lead to the leaf, in the pages from this depth on.
    #[inline(always)]
    fn add_to_counts(&mut self, depth: usize, added: i64) {
        let leaf_depth = self.steps.len() - 1;
        for step in &mut self.steps[depth..leaf_depth] {
            add_to_count(step.page.to_mut(), step.at, added);
        }
    }
}

/// Moves an entry within a page, so that it precedes the entry that begins at `to`.
fn move_entry(page: &mut [u8], entry: Range<usize>, to: usize) {
    if to < entry.start {
        page[to..entry.end].rotate_right(entry.len());
    } else if to > entry.end {
        page[entry.start..to].rotate_left(entry.len());
    }
}
