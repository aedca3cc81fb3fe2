//! Reads a posting list.

use std::collections::VecDeque;

use outboard_sdk::{Pair, View};

use super::{Head, Lists, Posting, bound_of, changed, head_key, merged, up_to};
use crate::term::Span;

/// Maximum number of blocks that one scan fetches.
const FETCHED_MAX: u32 = 64;

/// A posting list that is read from its lowest id on.
#[derive(Clone)]
pub(crate) struct List<'a> {
    view: View<'a>,
    lists: Lists,
    pub(crate) term: Vec<u8>,
    /// It takes in the patch before the first block is read.
    head: Head,
    /// The current block with its changes, and how much of it has been passed.
    block: Vec<Posting>,
    passed: usize,
    /// The blocks that follow it, as far as they are fetched.
    fetched: VecDeque<Pair>,
    /// How many blocks the last scan has asked for.
    limit: u32,
    /// No further block has an id below this one. It is `None` after the last block and the head.
    unread_from: Option<u64>,
}

impl Lists {
    fn list(self, view: View<'_>, term: Vec<u8>, head: Head) -> List<'_> {
        let (block, fetched) = (Vec::new(), VecDeque::new());
        List { view, lists: self, term, head, block, passed: 0, fetched, limit: 1, unread_from: Some(1) }
    }

    pub(in crate::index) fn of<'a>(self, view: View<'a>, term: &[u8]) -> List<'a> {
        let head = view.get(self.table, &head_key(term)).map_or_else(Head::default, |bytes| self.decode_head(&bytes));
        self.list(view, term.to_vec(), head)
    }

    /// Iterates over the lists of the terms in a span.
    pub(in crate::index) fn all<'a>(
        self,
        view: View<'a>,
        span: &Span,
        is_reverse: bool,
    ) -> impl Iterator<Item = List<'a>> + use<'a> {
        let (mut start, mut end, mut limit) = (head_key(&span.start), head_key(&span.end), 8);
        let pages = std::iter::from_fn(move || {
            limit = (2 * limit).min(256);
            let scan = if is_reverse { View::scan_reverse } else { View::scan };
            let page = (start < end).then(|| scan(&view, self.table, &start, Some(&end), limit))?;
            let (last, _) = page.last()?;
            match is_reverse {
                // Heads are small, so only the last page is short.
                _ if page.len() < limit as usize => end.clear(),
                true => end.clone_from(last),
                false => start = [last, &[0][..]].concat(),
            }
            Some(page)
        });
        pages.flatten().map(move |(mut term, head)| {
            term.remove(0);
            self.list(view, term, self.decode_head(&head))
        })
    }
}

impl<'a> List<'a> {
    pub(crate) fn len(&self) -> u64 {
        self.head.len
    }

    /// Returns the lowest id from `target` on. The targets must not decrease.
    pub(crate) fn seek(&mut self, target: u64) -> Option<u64> {
        loop {
            match self.block.get(self.passed) {
                Some((id, _)) if *id >= target => return Some(*id),
                Some(_) => self.passed += 1,
                None => self.read_block(target)?,
            }
        }
    }

    /// Returns how often a document has the term. The ids must not decrease.
    pub(crate) fn count(&mut self, id: u64) -> u32 {
        if self.seek(id) == Some(id) { self.block[self.passed].1 } else { 0 }
    }

    fn read_block(&mut self, target: u64) -> Option<()> {
        let (unread_from, head) = (self.unread_from?, &mut self.head);
        let from = target.max(unread_from);
        while self.fetched.pop_front_if(|(key, _)| bound_of(key) < from).is_some() {}
        if from <= head.bound && head.has_patch {
            head.postings = merged(&self.lists.patch(&self.view, &self.term, head), &head.postings);
            head.has_patch = false;
        }
        if from <= head.bound && self.fetched.is_empty() {
            // A jump needs one block, and a walk saves calls with more.
            let width = self.block.first().map_or(0, |(first, _)| unread_from - first);
            self.limit = if from - unread_from < width { FETCHED_MAX.min(4 * self.limit) } else { 1 };
            self.fetched = self.lists.blocks_from(&self.view, &self.term, from, self.limit).into();
        }
        let passed = up_to(&head.postings, from - 1);
        if let Some((key, bytes)) = self.fetched.pop_front() {
            let changes = &head.postings[passed..up_to(&head.postings, bound_of(&key))];
            (self.block, self.unread_from) = (changed(self.lists.decode(&bytes), changes), Some(bound_of(&key) + 1));
        } else {
            (self.block, self.unread_from) = (std::mem::take(&mut head.postings), None);
            self.block.retain(|(_, count)| *count > 0);
        }
        self.passed = up_to(&self.block, from - 1);
        Some(())
    }

    pub(crate) fn ids(self) -> impl Iterator<Item = u64> + use<'a> {
        self.ids_from(1)
    }

    fn ids_from(mut self, mut target: u64) -> impl Iterator<Item = u64> + use<'a> {
        std::iter::from_fn(move || self.seek(target).inspect(|id| target = id + 1))
    }

    /// Iterates from the highest id down. It reads ever wider ranges of ids forwards.
    pub(crate) fn ids_backwards(self) -> impl Iterator<Item = u64> + use<'a> {
        let mut width = 64 * self.head.bound / self.len().max(1) + 1;
        let ranges = std::iter::successors(Some(self.head.bound + 1..u64::MAX), move |later| {
            width = width.saturating_mul(2);
            (later.start > 1).then(|| later.start.saturating_sub(width)..later.start)
        });
        ranges.flat_map(move |range| {
            Vec::from_iter(self.clone().ids_from(range.start).take_while(|id| *id < range.end)).into_iter().rev()
        })
    }
}
