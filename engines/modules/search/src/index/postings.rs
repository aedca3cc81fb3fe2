//! Posting lists: for each term, the sorted ids of the documents that have it.
//!
//! A list has a *head* with its length and its highest ids. New documents get rising ids, so adding
//! one usually changes only the head. A full head moves its ids into a *block*. The key of a block
//! ends with an upper bound of its ids, so one scan finds the block for an id.
//!
//! Ids are stored as differences, in groups of seven bits. A head begins with two such numbers: the
//! length of the list, and the bound above which ids belong into the head.

use std::collections::VecDeque;

use outboard_sdk::{Pair, ReadAccess, Store, View};

use super::layout::{BLOCKS, HEADS};
use crate::term::Span;

/// A head holds fewer ids than this, and a block at most twice as many.
const BLOCK_IDS: usize = 64;

#[derive(Clone, Default)]
struct Head {
    len: u64,
    bound: u64,
    ids: Vec<u64>,
}

impl Head {
    fn decode(mut bytes: &[u8]) -> Head {
        let [len, bound] = [(); 2].map(|()| take_number(&mut bytes));
        Head { len, bound, ids: decode_ids(bytes) }
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(16 + 2 * self.ids.len());
        push_number(&mut bytes, self.len);
        push_number(&mut bytes, self.bound);
        encode_ids(bytes, &self.ids)
    }
}

fn push_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn take_number(bytes: &mut &[u8]) -> u64 {
    let (mut number, mut shift) = (0, 0);
    loop {
        let byte = *bytes.split_off_first().expect("a posting list has the layout search/1");
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return number;
        }
        shift += 7;
    }
}

fn encode_ids(mut out: Vec<u8>, ids: &[u64]) -> Vec<u8> {
    let mut previous = 0;
    for id in ids {
        push_number(&mut out, id - std::mem::replace(&mut previous, *id));
    }
    out
}

fn decode_ids(mut bytes: &[u8]) -> Vec<u64> {
    let (mut ids, mut id) = (Vec::with_capacity(bytes.len() + 1), 0);
    while !bytes.is_empty() {
        id += take_number(&mut bytes);
        ids.push(id);
    }
    ids
}

fn head_key(term: &[u8]) -> Vec<u8> {
    [&[HEADS], term].concat()
}

fn block_key(term: &[u8], bound: u64) -> Vec<u8> {
    [&[BLOCKS][..], &(term.len() as u16).to_be_bytes(), term, &bound.to_be_bytes()].concat()
}

/// Returns the first blocks that may have `id` or higher ids.
fn blocks_from(view: &View<'_>, table: u32, term: &[u8], id: u64, limit: u32) -> Vec<Pair> {
    view.scan(table, &block_key(term, id), Some(&block_key(term, u64::MAX)), limit)
}

fn bound_of(block_key: &[u8]) -> u64 {
    u64::from_be_bytes(*block_key.last_chunk().expect("the key of a block ends with its bound"))
}

/// Adds an id to the list of a term if `is_member`, and otherwise removes it.
pub(super) fn set(store: &mut Store<'_>, table: u32, term: &[u8], id: u64, is_member: bool) {
    let change = |ids: &mut Vec<u64>| match (ids.binary_search(&id), is_member) {
        (Err(position), true) => ids.insert(position, id),
        (Ok(position), false) => _ = ids.remove(position),
        (Ok(_), true) | (Err(_), false) => panic!("the lists of an index agree with its entries"),
    };
    let key = head_key(term);
    let mut head = store.get(table, &key).map_or_else(Head::default, |bytes| Head::decode(&bytes));
    if id > head.bound {
        change(&mut head.ids);
        if head.ids.len() == BLOCK_IDS {
            head.bound = put_block(store, table, term, &std::mem::take(&mut head.ids));
        }
    } else {
        let block = blocks_from(&store.view(), table, term, id, 1).pop();
        let (key, bytes) = block.unwrap_or_else(|| (block_key(term, head.bound), Vec::new()));
        let mut ids = decode_ids(&bytes);
        change(&mut ids);
        if ids.len() > 2 * BLOCK_IDS {
            put_block(store, table, term, &ids[..BLOCK_IDS]);
            ids.drain(..BLOCK_IDS);
        }
        if ids.is_empty() { store.remove(table, &key) } else { store.put(table, &key, &encode_ids(Vec::new(), &ids)) }
    }
    head.len = if is_member { head.len + 1 } else { head.len - 1 };
    if head.len == 0 { store.remove(table, &key) } else { store.put(table, &key, &head.encode()) }
}

/// Stores a new block, and returns its bound.
fn put_block(store: &mut Store<'_>, table: u32, term: &[u8], ids: &[u64]) -> u64 {
    let bound = *ids.last().expect("a block has ids");
    store.put(table, &block_key(term, bound), &encode_ids(Vec::new(), ids));
    bound
}

/// A posting list that is read from its lowest id on.
#[derive(Clone)]
pub(crate) struct List<'a> {
    view: View<'a>,
    table: u32,
    pub(crate) term: Vec<u8>,
    head: Head,
    /// The ids of the current block.
    block: Vec<u64>,
    /// The blocks that follow it, as far as they are fetched.
    fetched: VecDeque<Pair>,
    fetches: u32,
    /// No further block has an id below this one.
    unread_from: u64,
}

impl<'a> List<'a> {
    fn new(view: View<'a>, table: u32, term: Vec<u8>, head: Head) -> List<'a> {
        List { view, table, term, head, block: Vec::new(), fetched: VecDeque::new(), fetches: 0, unread_from: 1 }
    }

    pub(super) fn of(view: View<'a>, table: u32, term: &[u8]) -> List<'a> {
        let head = view.get(table, &head_key(term)).map_or_else(Head::default, |bytes| Head::decode(&bytes));
        List::new(view, table, term.to_vec(), head)
    }

    /// Iterates over the lists of the terms in a span.
    pub(super) fn all(
        view: View<'a>,
        table: u32,
        span: &Span,
        is_reverse: bool,
    ) -> impl Iterator<Item = List<'a>> + use<'a> {
        let (mut start, mut end, mut limit) = (head_key(&span.start), head_key(&span.end), 8);
        let pages = std::iter::from_fn(move || {
            limit = (2 * limit).min(256);
            let scan = if is_reverse { View::scan_reverse } else { View::scan };
            let page = (start < end).then(|| scan(&view, table, &start, Some(&end), limit))?;
            let (last, _) = page.last()?;
            match is_reverse {
                // Heads are small, so only the last page is short.
                _ if page.len() < limit as usize => end.clear(),
                true => end.clone_from(last),
                false => start = [last, &[0][..]].concat(),
            }
            Some(page)
        });
        pages.flatten().map(move |(key, head)| List::new(view, table, key[1..].to_vec(), Head::decode(&head)))
    }

    pub(crate) fn len(&self) -> u64 {
        self.head.len
    }

    /// Returns the lowest id from `target` on. The targets must not decrease.
    pub(crate) fn seek(&mut self, target: u64) -> Option<u64> {
        let first_in = |ids: &[u64]| ids.get(ids.partition_point(|id| *id < target)).copied();
        loop {
            if let Some(id) = first_in(&self.block) {
                return Some(id);
            }
            let from = target.max(self.unread_from);
            if from > self.head.bound {
                return first_in(&self.head.ids);
            }
            while self.fetched.pop_front_if(|(key, _)| bound_of(key) < from).is_some() {}
            if self.fetched.is_empty() {
                // A few jumps need one block each. A long walk saves calls.
                self.fetches += 1;
                let limit = if self.fetches < 32 { 1 } else { 8 };
                self.fetched = blocks_from(&self.view, self.table, &self.term, from, limit).into();
            }
            (self.unread_from, self.block) = match self.fetched.pop_front() {
                Some((key, bytes)) => (bound_of(&key) + 1, decode_ids(&bytes)),
                None => (u64::MAX, Vec::new()),
            };
        }
    }

    pub(crate) fn ids(mut self) -> impl Iterator<Item = u64> + use<'a> {
        std::iter::successors(self.seek(0), move |id| self.seek(id + 1))
    }
}
