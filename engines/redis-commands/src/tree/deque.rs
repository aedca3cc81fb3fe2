//! A sequence that is cheap to change at both ends.
//!
//! It consists of three trees. The first and the last one are buffers: a small leaf each, in the
//! owner's record. The root of the one between them is the part `m`, and the record has only its
//! length. Elements move between them in batches, so most changes at an end read and write one
//! small record, however long the sequence is. An owner can have one deque.

use std::ops::Range;

use outboard_sdk::Pair;

use super::page::{Cell, Entry, INLINE_BYTES_MAX};
use super::search::nth_start;
use super::{Target, Tree};
use crate::keyspace::{Parts, PartsMut};
use outboard_lua::codec::{Reader, put_number};

const MIDDLE: &[u8] = b"m";

/// A buffer above this size, in bytes, moves elements to the middle.
const BUFFER_BYTES_MAX: usize = 768;
/// It keeps about this many bytes, so that alternating pushes and pops stay in the buffer.
const KEPT_BYTES: usize = 128;
/// An empty buffer gets up to this many bytes from the middle.
const REFILL_BYTES: usize = 512;
/// A push of more bytes bypasses the buffer, which must remain a single page.
const PUSH_BYTES_MAX: usize = 1024;
/// Upper bound of what an element needs in a page beyond its inline bytes.
const ENTRY_OVERHEAD_BYTES: usize = 4;

/// An end of a sequence.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum End {
    Front,
    Back,
}

impl End {
    fn opposite(self) -> End {
        if self == End::Front { End::Back } else { End::Front }
    }
}

/// A sequence of elements as in a [`Tree`]. The caller saves it after a change.
#[derive(Default, Debug)]
pub(crate) struct Deque {
    pub(super) front: Tree,
    pub(super) middle_len: u64,
    pub(super) back: Tree,
}

/// Receives a key and its value, and returns whether to continue.
type Visitor<'v> = &'v mut dyn FnMut(&[u8], &[u8]) -> bool;

impl Deque {
    pub(crate) fn decode(reader: &mut Reader<'_>) -> Deque {
        Deque { front: Tree::decode(reader), middle_len: reader.number(), back: Tree::decode(reader) }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.front.encode(out);
        put_number(out, self.middle_len);
        self.back.encode(out);
    }

    #[inline(always)]
    pub(crate) fn len(&self) -> u64 {
        self.front.len + self.middle_len + self.back.len
    }

    /// The ranks of up to `count` elements at an end.
    pub(crate) fn ranks_at(&self, end: End, count: u64) -> Range<u64> {
        let len = self.len();
        if end == End::Front { 0..count.min(len) } else { len.saturating_sub(count)..len }
    }

    /// Passes the elements with these ranks to a function, beginning at one of their ends.
    pub(crate) fn visit(&self, parts: Parts<'_>, ranks: Range<u64>, from: End, visitor: Visitor<'_>) {
        self.each_tree(parts, ranks, from, &mut |tree, ranks, _| {
            let mut elements = tree.range(parts, ranks, from == End::Back);
            while let Some(start) = elements.next_start() {
                let entry = Entry::at(&elements.leaf, start);
                if !visitor(&entry.key.load(&parts), &entry.value.load_next(&parts, &mut elements.ahead)) {
                    return false;
                }
            }
            true
        });
    }

    /// Passes each tree that has some of these ranks to a function, with its own ranks of them and
    /// the number of elements before it, until the function returns false.
    #[inline]
    pub(super) fn each_tree(
        &self,
        parts: Parts<'_>,
        ranks: Range<u64>,
        from: End,
        each: &mut impl FnMut(&Tree, Range<u64>, u64) -> bool,
    ) {
        let spans = self.spans();
        for place in if from == End::Front { [0, 1, 2] } else { [2, 1, 0] } {
            let ranks = within(&ranks, &spans[place]);
            if ranks.is_empty() {
                continue;
            }
            let tree = match place {
                0 => &self.front,
                1 => &self.middle(&parts),
                _ => &self.back,
            };
            if !each(tree, ranks, spans[place].start) {
                return;
            }
        }
    }

    /// Returns the key of the element with this rank, without reading its value.
    pub(crate) fn key_at(&self, parts: Parts<'_>, rank: u64) -> Option<Vec<u8>> {
        let [front, middle, back] = self.spans();
        let (tree, span) = match rank {
            rank if rank < front.end => (&self.front, front),
            rank if rank < middle.end => (&self.middle(&parts), middle),
            rank if rank < back.end => (&self.back, back),
            _ => return None,
        };
        Some(tree.descend(&parts, Target::Rank(rank - span.start)).entry().key.load(&parts).into_owned())
    }

    /// Returns the keys of the elements with these ranks, without reading their values.
    pub(crate) fn keys(&self, parts: Parts<'_>, ranks: Range<u64>) -> Vec<Vec<u8>> {
        let mut keys = Vec::new();
        self.each_tree(parts, ranks, End::Front, &mut |tree, ranks, _| {
            let mut elements = tree.range(parts, ranks, false);
            while let Some(start) = elements.next_start() {
                keys.push(Cell::at(&elements.leaf, start).load(&parts).into_owned());
            }
            true
        });
        keys
    }

    /// Returns the element with this rank.
    pub(crate) fn at(&self, parts: Parts<'_>, rank: u64) -> Option<Pair> {
        let mut found = None;
        self.visit(parts, rank..rank.saturating_add(1), End::Front, &mut |key, value| {
            found = Some((key.to_vec(), value.to_vec()));
            false
        });
        found
    }

    /// Returns the rank of a key or, as an error, the number of smaller keys.
    pub(crate) fn search(&self, parts: Parts<'_>, key: &[u8]) -> Result<u64, u64> {
        let after = |skipped, found: Result<u64, u64>| found.map(|rank| skipped + rank).map_err(|rank| skipped + rank);
        let in_back = self.back.search(&parts, key);
        if in_back != Err(0) {
            return after(self.front.len + self.middle_len, in_back);
        }
        let in_front = self.front.search(&parts, key);
        if in_front != Err(self.front.len) {
            return in_front;
        }
        after(self.front.len, self.middle(&parts).search(&parts, key))
    }

    /// Adds elements at an end. They are in the order that they have afterwards.
    pub(crate) fn push(&mut self, parts: &mut PartsMut<'_, '_>, end: End, elements: &[(&[u8], &[u8])]) {
        let size = |(key, value): &(&[u8], &[u8])| key.len() + value.len().min(INLINE_BYTES_MAX) + ENTRY_OVERHEAD_BYTES;
        let bytes = elements.iter().map(size).sum::<usize>();
        if bytes <= PUSH_BYTES_MAX {
            self.buffer(end).push_to_root(parts, end, elements, bytes);
            return self.spill(parts, end);
        }
        let mut middle = self.middle(&parts.read());
        if !self.buffer(end).is_empty() {
            self.buffer(end).hand_over(parts, end.opposite(), usize::MAX, &mut middle);
        }
        middle.insert_at(parts, if end == End::Front { 0 } else { middle.len }, elements.iter().copied());
        self.set_middle(parts, &middle);
    }

    /// Removes up to `count` elements at an end, and passes them to a function if there is one.
    pub(crate) fn pop(&mut self, parts: &mut PartsMut<'_, '_>, end: End, count: u64, visitor: Option<Visitor<'_>>) {
        if count > 0 && self.buffer(end).is_empty() && self.middle_len > 0 {
            let mut middle = self.middle(&parts.read());
            middle.hand_over(parts, end, REFILL_BYTES, self.buffer(end));
            self.set_middle(parts, &middle);
        }
        if count == 1 && self.len() > 0 {
            // A buffer is still empty only if the middle is empty too.
            let nearest = if self.buffer(end).is_empty() { end.opposite() } else { end };
            return self.buffer(nearest).pop_from_root(parts, end, visitor);
        }
        let ranks = self.ranks_at(end, count);
        if let Some(visitor) = visitor {
            self.visit(parts.read(), ranks.clone(), end, visitor);
        }
        self.change(parts, &ranks, &mut |tree, parts, span| tree.remove_range(parts, within(&ranks, span)));
    }

    /// Sets the value of an existing element.
    pub(crate) fn set_at(&mut self, parts: &mut PartsMut<'_, '_>, rank: u64, value: &[u8]) {
        self.change(parts, &(rank..rank + 1), &mut |tree, parts, span| tree.set_at(parts, rank - span.start, value));
    }

    /// Inserts an element without a key at one side of an existing one.
    pub(crate) fn insert_beside(&mut self, parts: &mut PartsMut<'_, '_>, rank: u64, side: End, value: &[u8]) {
        let elements: &[(&[u8], &[u8])] = &[(b"", value)];
        self.change(parts, &(rank..rank + 1), &mut |tree, parts, span| {
            tree.insert_at(parts, rank - span.start + u64::from(side == End::Back), elements.iter().copied());
        });
    }

    /// Removes the elements with these ranks, which must ascend.
    pub(crate) fn remove_ranks(&mut self, parts: &mut PartsMut<'_, '_>, ranks: &[u64]) {
        let (Some(&first), Some(&last)) = (ranks.first(), ranks.last()) else { return };
        self.change(parts, &(first..last + 1), &mut |tree, parts, span| {
            let own: Vec<u64> = ranks.iter().filter(|rank| span.contains(rank)).map(|rank| rank - span.start).collect();
            tree.remove_ranks(parts, &own);
        });
    }

    /// Changes each tree that has some of these ranks. The function also gets all ranks that the
    /// tree had before the first change.
    fn change(&mut self, parts: &mut PartsMut<'_, '_>, ranks: &Range<u64>, change: Change<'_>) {
        let [front, middle, back] = self.spans();
        if !within(ranks, &front).is_empty() {
            change(&mut self.front, parts, &front);
        }
        if !within(ranks, &middle).is_empty() {
            let mut tree = self.middle(&parts.read());
            change(&mut tree, parts, &middle);
            self.set_middle(parts, &tree);
        }
        if !within(ranks, &back).is_empty() {
            change(&mut self.back, parts, &back);
        }
        self.spill(parts, End::Front);
        self.spill(parts, End::Back);
    }

    #[inline(always)]
    fn spill(&mut self, parts: &mut PartsMut<'_, '_>, end: End) {
        let bytes = self.buffer(end).root.len();
        if bytes > BUFFER_BYTES_MAX {
            self.move_to_middle(parts, end, bytes - KEPT_BYTES);
        }
    }

    fn move_to_middle(&mut self, parts: &mut PartsMut<'_, '_>, end: End, bytes_max: usize) {
        assert_eq!(self.buffer(end).height, 0, "a buffer is a single page");
        let mut middle = self.middle(&parts.read());
        self.buffer(end).hand_over(parts, end.opposite(), bytes_max, &mut middle);
        self.set_middle(parts, &middle);
    }

    /// The ranks of the three trees.
    fn spans(&self) -> [Range<u64>; 3] {
        let back_start = self.front.len + self.middle_len;
        [0..self.front.len, self.front.len..back_start, back_start..self.len()]
    }

    fn buffer(&mut self, end: End) -> &mut Tree {
        if end == End::Front { &mut self.front } else { &mut self.back }
    }

    pub(super) fn middle(&self, parts: &Parts<'_>) -> Tree {
        if self.middle_len == 0 {
            return Tree::default();
        }
        Tree::decode(&mut Reader(&parts.get(MIDDLE).expect("a middle with elements has a part")))
    }

    fn set_middle(&mut self, parts: &mut PartsMut<'_, '_>, middle: &Tree) {
        self.middle_len = middle.len;
        if middle.is_empty() {
            return parts.remove(MIDDLE);
        }
        let mut bytes = Vec::with_capacity(middle.root.len() + 16);
        middle.encode(&mut bytes);
        parts.put(MIDDLE, &bytes);
    }
}

/// Shortcuts for a buffer, whose root is its only page.
impl Tree {
    /// Adds elements that need about this many bytes.
    fn push_to_root(&mut self, parts: &mut PartsMut<'_, '_>, end: End, elements: &[(&[u8], &[u8])], bytes: usize) {
        let mut after = Vec::new();
        if end == End::Front {
            after = std::mem::take(&mut self.root);
        }
        self.root.reserve_exact(bytes + after.len());
        for (key, value) in elements {
            Cell::key(parts, key).encode(&mut self.root);
            Cell::value(parts, value).encode(&mut self.root);
        }
        self.root.extend_from_slice(&after);
        self.len += elements.len() as u64;
    }

    /// Removes one element, which exists.
    fn pop_from_root(&mut self, parts: &mut PartsMut<'_, '_>, end: End, visitor: Option<Visitor<'_>>) {
        self.len -= 1;
        let entry = Entry::at(&self.root, if end == End::Front { 0 } else { nth_start(&self.root, self.len) });
        if let Some(visitor) = visitor {
            visitor(&entry.key.load(&parts.read()), &entry.value.load(&parts.read()));
        }
        entry.free(parts);
        let at = entry.at;
        self.root.drain(at);
    }
}

type Change<'c> = &'c mut dyn FnMut(&mut Tree, &mut PartsMut<'_, '_>, &Range<u64>);

/// The ranks that lie in a span, counted from its start.
fn within(ranks: &Range<u64>, span: &Range<u64>) -> Range<u64> {
    let place = |rank: u64| rank.min(span.end).saturating_sub(span.start);
    place(ranks.start)..place(ranks.end)
}
