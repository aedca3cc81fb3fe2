//! Posting lists: for each term, the sorted ids of the documents that have it, and how often.
//!
//! A list has a *head* with its length and its highest ids. New documents get rising ids, so adding
//! one usually changes only the head. A full head moves its ids into a *block*. The key of a block
//! ends with an upper bound of its ids, so one scan finds the block for an id.
//!
//! That scan is dear. So changes of lower ids wait too: first in the head, and then in the list's
//! *patch*, until many of them belong into few blocks. The head overrides the patch, and both
//! override the blocks. The layout `search/1` has no counts, and lets no change wait.
//!
//! Records consist of numbers in groups of seven bits. An id is the difference to the one before.
//! In `search/2`, it has a further lowest bit, which is set if a count other than 1 follows.

mod list;
mod write;

use outboard_sdk::{Pair, View};

use super::layout::{BLOCKS, HEADS, PATCHES};
pub(crate) use list::List;

/// An id and a count. The count 0 removes the id.
type Posting = (u64, u32);

/// The lists of an index.
#[derive(Copy, Clone)]
pub(super) struct Lists {
    pub(super) table: u32,
    pub(super) has_counts: bool,
}

/// It is stored in this order.
#[derive(Clone, Default)]
struct Head {
    len: u64,
    /// The blocks have no higher id.
    bound: u64,
    /// Only `search/2` stores this.
    has_patch: bool,
    postings: Vec<Posting>,
}

impl Lists {
    /// Takes a head without its postings.
    fn take_head(self, bytes: &mut &[u8]) -> Head {
        let [len, bound] = [(); 2].map(|()| take_number(bytes));
        Head { len, bound, has_patch: self.has_counts && take_number(bytes) == 1, postings: Vec::new() }
    }

    fn decode_head(self, mut bytes: &[u8]) -> Head {
        let head = self.take_head(&mut bytes);
        Head { postings: self.decode(bytes), ..head }
    }

    fn push_head(self, out: &mut Vec<u8>, head: &Head) {
        let numbers = [head.len, head.bound, head.has_patch.into()];
        numbers[..2 + usize::from(self.has_counts)].iter().for_each(|number| push_number(out, *number));
        self.push_all(out, 0, &head.postings);
    }

    /// Appends postings that follow the id `previous`.
    fn push_all(self, out: &mut Vec<u8>, mut previous: u64, postings: &[Posting]) {
        for &(id, count) in postings {
            let difference = id - std::mem::replace(&mut previous, id);
            push_number(out, difference << u32::from(self.has_counts) | u64::from(count != 1));
            if count != 1 {
                push_number(out, count.into());
            }
        }
    }

    fn encode(self, postings: &[Posting]) -> Vec<u8> {
        let mut out = Vec::with_capacity(3 * postings.len());
        self.push_all(&mut out, 0, postings);
        out
    }

    /// Takes the posting that follows the id `previous`.
    #[inline(always)]
    fn take(self, bytes: &mut &[u8], previous: u64) -> Option<Posting> {
        let (number, flag) = ((!bytes.is_empty()).then(|| take_number(bytes))?, u64::from(self.has_counts));
        Some((previous + (number >> flag), if number & flag == 0 { 1 } else { take_number(bytes) as u32 }))
    }

    fn decode(self, mut bytes: &[u8]) -> Vec<Posting> {
        let (mut postings, mut previous) = (Vec::with_capacity(bytes.len()), 0);
        while let Some(posting) = self.take(&mut bytes, previous) {
            postings.push(posting);
            previous = posting.0;
        }
        postings
    }

    fn patch(self, view: &View<'_>, term: &[u8], head: &Head) -> Vec<Posting> {
        let bytes = head.has_patch.then(|| view.get(self.table, &patch_key(term)).expect("a head knows its patch"));
        bytes.map_or_else(Vec::new, |bytes| self.decode(&bytes))
    }

    /// Returns the first blocks that may have `id` or higher ids.
    fn blocks_from(self, view: &View<'_>, term: &[u8], id: u64, limit: u32) -> Vec<Pair> {
        view.scan(self.table, &block_key(term, id), Some(&block_key(term, u64::MAX)), limit)
    }
}

#[inline(always)]
fn push_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline(always)]
fn take_number(bytes: &mut &[u8]) -> u64 {
    let (mut number, mut shift) = (0, 0);
    loop {
        let byte = *bytes.split_off_first().expect("a posting list ends with a whole number");
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return number;
        }
        shift += 7;
    }
}

/// The number of postings whose ids are at most `bound`.
fn up_to(postings: &[Posting], bound: u64) -> usize {
    postings.partition_point(|(id, _)| *id <= bound)
}

/// Merges postings. Of two with the same id, the newer one remains.
fn merged(mut older: &[Posting], newer: &[Posting]) -> Vec<Posting> {
    let mut all = Vec::with_capacity(older.len() + newer.len());
    for posting in newer {
        let before;
        (before, older) = older.split_at(up_to(older, posting.0));
        all.extend_from_slice(before);
        all.pop_if(|last| last.0 == posting.0);
        all.push(*posting);
    }
    all.extend_from_slice(older);
    all
}

/// Returns the postings of a block after some changes.
fn changed(mut block: Vec<Posting>, changes: &[Posting]) -> Vec<Posting> {
    if !changes.is_empty() {
        block = merged(&block, changes);
        block.retain(|(_, count)| *count > 0);
    }
    block
}

fn head_key(term: &[u8]) -> Vec<u8> {
    [&[HEADS], term].concat()
}

fn patch_key(term: &[u8]) -> Vec<u8> {
    [&[PATCHES], term].concat()
}

fn block_key(term: &[u8], bound: u64) -> Vec<u8> {
    [&[BLOCKS][..], &(term.len() as u16).to_be_bytes(), term, &bound.to_be_bytes()].concat()
}

fn bound_of(block_key: &[u8]) -> u64 {
    u64::from_be_bytes(*block_key.last_chunk().expect("the key of a block ends with its bound"))
}
