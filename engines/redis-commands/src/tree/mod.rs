//! A counted tree: a sequence of elements, each a key and a value of any length.
//!
//! It is a B+ tree whose inner pages count the elements below each child. So finding an element by
//! its key or its rank, inserting and removing cost O(log n). Pages are fetched by their numbers
//! and nothing is scanned, so a queue does not slow down over the records that it has removed. The
//! root is part of the tree's owner: a small tree has no records of its own.
//!
//! The owner stores the number of elements, the number of levels below the root, and the root page
//! after its length. Every other page is a numbered part (`page.rs` describes their bytes).
//!
//! A tree is either ordered by its keys, which are unique, or all its keys are empty.

mod balance;
mod batch;
mod deque;
mod finder;
mod occurrences;
mod page;
mod rekey;
mod search;
mod size;
#[cfg(test)]
mod tests;
mod trim;

use std::borrow::Cow;

use outboard_sdk::Pair;

use crate::keyspace::{Parts, PartsMut, ReadAhead, copy_with_room};
use balance::Growth;
pub(crate) use deque::{Deque, End};
pub(crate) use finder::{DequeFinder, Finder};
use outboard_lua::codec::{Reader, put_bytes, put_number};
use page::{Cell, Child, Entry, end_of_child, entries};
pub(crate) use rekey::Root;
use search::{child_with_key, child_with_rank, nth_start, place_of_key, starts};
pub(crate) use size::estimate_sum;
pub(crate) use trim::CopyBudget;

/// An insertion writes the pages of up to this many elements at a time, which bounds its memory.
const INSERTED_AT_ONCE_MAX: usize = 4096;

/// Receives the key of an element before it is removed.
pub(crate) type OnRemove<'f> = &'f mut dyn FnMut(&mut PartsMut<'_, '_>, Cow<'_, [u8]>);

/// A counted tree. The methods that change it write its pages; the caller saves the tree itself.
#[derive(Clone, Default, Debug)]
pub(crate) struct Tree {
    len: u64,
    /// The number of levels below the root.
    height: u8,
    root: Vec<u8>,
}

/// What to descend to.
#[derive(Copy, Clone)]
enum Target<'k> {
    /// The first element whose key is not less than this one, or the end of the leaf before it.
    Key(&'k [u8]),
    /// The element with this rank, or the end of the last leaf.
    Rank(u64),
}

/// A page on the way from the root to a leaf.
struct Step<'t> {
    /// 0 for the root.
    number: u64,
    page: Cow<'t, [u8]>,
    /// The start of the entry that leads on, or of the target in the leaf.
    at: usize,
}

/// The way to a target.
struct Path<'t> {
    steps: Vec<Step<'t>>,
    /// The number of elements before the target in its leaf.
    rank_in_leaf: u64,
    /// Whether the element there has the wanted key.
    is_found: bool,
}

impl<'t> Path<'t> {
    #[inline(always)]
    fn leaf(&self) -> &Step<'t> {
        self.steps.last().expect("a path begins at the root")
    }

    fn entry(&self) -> Entry<'_> {
        Entry::at(&self.leaf().page, self.leaf().at)
    }

    fn inner(&self) -> &[Step<'t>] {
        &self.steps[..self.steps.len() - 1]
    }

    /// The number of elements before the target. It walks over the inner pages again.
    fn rank(&self) -> u64 {
        self.inner().iter().fold(self.rank_in_leaf, |rank, step| rank + page::count(&step.page[..step.at], false))
    }

    /// Where the tree grows with an insertion at the target.
    fn growth(&self) -> Growth {
        let is_last = |step: &Step<'_>| end_of_child(&step.page, step.at) == step.page.len();
        if self.leaf().at == self.leaf().page.len() && self.inner().iter().all(is_last) {
            Growth::AtEnd
        } else if self.steps.iter().all(|step| step.at == 0) {
            Growth::AtStart
        } else {
            Growth::Anywhere
        }
    }
}

impl Tree {
    #[inline(always)]
    pub(crate) fn decode(reader: &mut Reader<'_>) -> Tree {
        Tree { len: reader.number(), height: reader.number() as u8, root: copy_with_room(reader.bytes()) }
    }

    /// Appends the tree's root, which has at most 2 KiB.
    #[inline(always)]
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_number(out, self.len);
        put_number(out, self.height.into());
        put_bytes(out, &self.root);
    }

    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the rank of a key or, as an error, the number of smaller keys.
    pub(crate) fn search(&self, parts: &Parts<'_>, key: &[u8]) -> Result<u64, u64> {
        let path = self.descend(parts, Target::Key(key));
        if path.is_found { Ok(path.rank()) } else { Err(path.rank()) }
    }

    /// Returns the number of smaller keys.
    pub(crate) fn rank(&self, parts: &Parts<'_>, key: &[u8]) -> u64 {
        self.descend(parts, Target::Key(key)).rank()
    }

    /// Returns the value of a key.
    pub(crate) fn get(&self, parts: &Parts<'_>, key: &[u8]) -> Option<Vec<u8>> {
        let path = self.descend(parts, Target::Key(key));
        path.is_found.then(|| path.entry().value.load(parts).into_owned())
    }

    /// Returns the element with this rank.
    pub(crate) fn at(&self, parts: &Parts<'_>, rank: u64) -> Option<Pair> {
        (rank < self.len).then(|| load(parts, &self.descend(parts, Target::Rank(rank)).entry()))
    }

    /// Returns the first 8 bytes of the key with this rank, without reading the rest of a long one.
    pub(crate) fn key_start(&self, parts: &Parts<'_>, rank: u64) -> [u8; 8] {
        Reader(self.descend(parts, Target::Rank(rank)).entry().key.inline).array()
    }

    /// Returns the first result that a function has for a key. It reads the keys in their order.
    pub(crate) fn find_map<T>(&self, parts: Parts<'_>, function: impl Fn(&[u8]) -> Option<T>) -> Option<T> {
        if self.height == 0 {
            return entries(&self.root).find_map(|entry| function(&entry.key.load(&parts)));
        }
        let mut elements = self.range(parts, 0..self.len, false);
        loop {
            let start = elements.next_start()?;
            if let Some(found) = function(&Cell::at(&elements.leaf, start).load(&parts)) {
                return Some(found);
            }
        }
    }

    /// Iterates over the elements with these ranks. It holds one leaf in memory.
    pub(crate) fn range<'t>(&'t self, parts: Parts<'t>, ranks: std::ops::Range<u64>, reverse: bool) -> Elements<'t> {
        let ranks = ranks.start..ranks.end.min(self.len);
        Elements {
            tree: self,
            parts,
            ranks,
            reverse,
            leaf: Cow::Borrowed(&[]),
            starts: Vec::new(),
            ahead: ReadAhead::default(),
        }
    }

    /// Passes the number and the length of each of the tree's parts to a function, until it returns
    /// false. Returns whether it never did.
    pub(crate) fn visit_parts(&self, parts: &Parts<'_>, visitor: &mut dyn FnMut(u64, usize) -> bool) -> bool {
        batch::visit_parts_below(parts, &self.root, self.height, visitor)
    }

    /// Sets the value of a key. Returns true if the key is new.
    pub(crate) fn insert(&mut self, parts: &mut PartsMut<'_, '_>, key: &[u8], value: &[u8]) -> bool {
        let path = self.take_path(&parts.read(), Target::Key(key));
        let is_new = !path.is_found;
        if is_new {
            self.insert_into(parts, path, [(key, value)]);
        } else if !path.entry().value.compare(&parts.read(), value).is_eq() {
            self.replace_value(parts, path, value);
        } else {
            self.put_back(path);
        }
        is_new
    }

    /// Inserts elements so that the first gets this rank. In a tree with keys, they must be in
    /// order and go at its end.
    pub(crate) fn insert_at<'e>(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        mut rank: u64,
        elements: impl IntoIterator<Item = (&'e [u8], &'e [u8])>,
    ) {
        assert!(rank <= self.len, "elements are inserted within the tree or at its end");
        let mut elements = elements.into_iter().peekable();
        while elements.peek().is_some() {
            let path = self.take_path(&parts.read(), Target::Rank(rank));
            self.insert_into(parts, path, elements.by_ref().take(INSERTED_AT_ONCE_MAX));
            rank += INSERTED_AT_ONCE_MAX as u64;
        }
    }

    /// Sets the value of the element with this rank.
    pub(crate) fn set_at(&mut self, parts: &mut PartsMut<'_, '_>, rank: u64, value: &[u8]) {
        assert!(rank < self.len, "only an existing element gets a new value");
        let path = self.take_path(&parts.read(), Target::Rank(rank));
        self.replace_value(parts, path, value);
    }

    /// Removes a key. Returns true if it existed.
    pub(crate) fn remove(&mut self, parts: &mut PartsMut<'_, '_>, key: &[u8]) -> bool {
        let path = self.take_path(&parts.read(), Target::Key(key));
        if !path.is_found {
            self.put_back(path);
            return false;
        }
        self.remove_from(parts, path, 1, &mut Removal::default());
        true
    }

    /// Removes the elements with these ranks.
    pub(crate) fn remove_range(&mut self, parts: &mut PartsMut<'_, '_>, ranks: std::ops::Range<u64>) {
        self.drain(parts, ranks, Removal::default());
    }

    /// Removes the elements with these ranks, and passes their keys to a function in their order.
    pub(crate) fn take_keys(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        ranks: std::ops::Range<u64>,
        on_remove: OnRemove<'_>,
    ) {
        self.drain(parts, ranks, Removal { on_remove: Some(on_remove), ahead: ReadAhead::default() });
    }

    fn drain(&mut self, parts: &mut PartsMut<'_, '_>, ranks: std::ops::Range<u64>, mut removal: Removal<'_>) {
        let mut left = ranks.end.min(self.len).saturating_sub(ranks.start);
        while left > 0 {
            let path = self.take_path(&parts.read(), Target::Rank(ranks.start));
            left -= self.remove_from(parts, path, left, &mut removal);
        }
    }

    fn insert_into<'e>(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        path: Path<'static>,
        elements: impl IntoIterator<Item = (&'e [u8], &'e [u8])>,
    ) {
        let (mut encoded, mut added) = (Vec::with_capacity(128), 0);
        for (key, value) in elements {
            Cell::key(parts, key).encode(&mut encoded);
            Cell::value(parts, value).encode(&mut encoded);
            added += 1;
        }
        let (at, growth) = (path.leaf().at, path.growth());
        self.splice(parts, path, at..at, &encoded, added, growth);
    }

    fn replace_value(&mut self, parts: &mut PartsMut<'_, '_>, path: Path<'static>, value: &[u8]) {
        let entry = path.entry();
        let mut encoded = Vec::new();
        entry.value.free(parts);
        entry.key.encode(&mut encoded);
        Cell::value(parts, value).encode(&mut encoded);
        let at = entry.at;
        self.splice(parts, path, at, &encoded, 0, Growth::Anywhere);
    }

    /// Removes up to `limit` elements from the path's target on, and returns how many.
    fn remove_from(
        &mut self,
        parts: &mut PartsMut<'_, '_>,
        mut path: Path<'static>,
        limit: u64,
        removal: &mut Removal<'_>,
    ) -> u64 {
        let Step { page, at, .. } = path.leaf();
        let (mut end, mut removed) = (*at, 0);
        while removed < limit && end < page.len() {
            let entry = Entry::at(page, end);
            removal.free(parts, &entry);
            (end, removed) = (entry.at.end, removed + 1);
        }
        let at = *at..end;
        if at.len() == page.len() {
            removed += batch::remove_next_leaves(parts, &mut path, limit - removed, removal);
        }
        self.splice(parts, path, at, &[], -(removed as i64), Growth::Anywhere);
        removed
    }

    fn descend(&self, parts: &Parts<'_>, target: Target<'_>) -> Path<'_> {
        self.descend_from(parts, 0, Cow::Borrowed(&self.root), self.height, target)
    }

    /// Descends for a change. The path owns the root until [`Tree::splice`] or [`Tree::put_back`].
    fn take_path(&mut self, parts: &Parts<'_>, target: Target<'_>) -> Path<'static> {
        let root = std::mem::take(&mut self.root);
        self.descend_from(parts, 0, Cow::Owned(root), self.height, target)
    }

    fn put_back(&mut self, mut path: Path<'static>) {
        self.root = path.steps.swap_remove(0).page.into_owned();
    }

    /// Descends from the page with this number, which has `height` levels below it. Only a key can
    /// be the target if that page is not the root.
    fn descend_from<'t>(
        &self,
        parts: &Parts<'_>,
        mut number: u64,
        mut page: Cow<'t, [u8]>,
        height: u8,
        target: Target<'_>,
    ) -> Path<'t> {
        let mut steps = Vec::with_capacity(usize::from(height) + 1);
        let mut rank = if let Target::Rank(wanted) = target { wanted } else { 0 };
        for _ in 0..height {
            let at = match target {
                Target::Key(key) => child_with_key(parts, &page, key),
                Target::Rank(_) => child_with_rank(&page, &mut rank),
            };
            let child = Child::ending(&page[..end_of_child(&page, at)]).page;
            steps.push(Step { number, page, at });
            (number, page) = (child, Cow::Owned(parts.numbered(child)));
        }
        let (at, is_found) = match target {
            Target::Key(key) => place_of_key(parts, &page, key, &mut rank),
            Target::Rank(wanted) if wanted == self.len => (page.len(), false),
            Target::Rank(_) => (nth_start(&page, rank), false),
        };
        steps.push(Step { number, at, page });
        Path { steps, rank_in_leaf: rank, is_found }
    }
}

/// What happens to the elements that are removed.
#[derive(Default)]
struct Removal<'f> {
    on_remove: Option<OnRemove<'f>>,
    ahead: ReadAhead,
}

impl Removal<'_> {
    #[inline]
    fn free(&mut self, parts: &mut PartsMut<'_, '_>, entry: &Entry<'_>) {
        if let Some(on_remove) = &mut self.on_remove {
            let key = entry.key.load_next(&parts.read(), &mut self.ahead);
            on_remove(parts, key);
        }
        entry.free(parts);
    }
}

fn load(parts: &Parts<'_>, entry: &Entry<'_>) -> Pair {
    (entry.key.load(parts).into_owned(), entry.value.load(parts).into_owned())
}

/// An iterator over keys and values, created by [`Tree::range`].
pub(crate) struct Elements<'t> {
    tree: &'t Tree,
    parts: Parts<'t>,
    /// The ranks that are in no leaf that was read.
    ranks: std::ops::Range<u64>,
    reverse: bool,
    leaf: Cow<'t, [u8]>,
    /// Where the remaining entries of the leaf begin, the next one last.
    starts: Vec<usize>,
    ahead: ReadAhead,
}

impl Iterator for Elements<'_> {
    type Item = Pair;

    fn next(&mut self) -> Option<Pair> {
        let start = self.next_start()?;
        let Entry { key, value, .. } = Entry::at(&self.leaf, start);
        let key = key.load_next(&self.parts, &mut self.ahead).into_owned();
        Some((key, value.load_next(&self.parts, &mut self.ahead).into_owned()))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        // No reply can hold more, and a caller that stops early must not reserve that much.
        (self.starts.len(), None)
    }
}

impl Elements<'_> {
    fn next_start(&mut self) -> Option<usize> {
        if self.starts.is_empty() && !self.ranks.is_empty() {
            self.fetch();
        }
        self.starts.pop()
    }

    fn fetch(&mut self) {
        let next = if self.reverse { self.ranks.end - 1 } else { self.ranks.start };
        let mut path = self.tree.descend(&self.parts, Target::Rank(next));
        let Step { page, at, .. } = path.steps.pop().expect("a path begins at the root");
        let wanted = usize::try_from(self.ranks.end - self.ranks.start).unwrap_or(usize::MAX);
        if self.reverse {
            self.starts = starts(&page[..Entry::at(&page, at).at.end]);
            self.starts.drain(..self.starts.len().saturating_sub(wanted));
            self.ranks.end -= self.starts.len() as u64;
        } else {
            self.starts = entries(&page[at..]).take(wanted).map(|entry| at + entry.at.start).collect();
            self.starts.reverse();
            self.ranks.start += self.starts.len() as u64;
        }
        self.leaf = page;
    }
}
