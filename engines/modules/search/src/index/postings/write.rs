//! Changes a posting list.

use std::collections::VecDeque;

use outboard_sdk::{Pair, ReadAccess, Store};

use super::{Head, Lists, Posting, block_key, bound_of, changed, head_key, merged, patch_key, up_to};

/// A head holds fewer new ids than this, and a block at most twice as many.
const BLOCK_IDS: usize = 64;
/// A head holds between this many changes and twice as many. The limit varies with the term, so that
/// the lists of a document do not all move their changes in the same write.
const HEAD_CHANGES: usize = 32;
/// Maximum number of changes in a patch. It also has no more than the length of its list.
const PATCH_CHANGES_MAX: u64 = 1024;
/// How many changes leave a full patch together.
const MOVED_CHANGES: usize = 256;

impl Lists {
    /// Changes how often a document has a term.
    pub(in crate::index) fn set(self, store: &mut Store<'_>, term: &[u8], id: u64, old: u32, new: u32) {
        let key = head_key(term);
        let stored = store.get(self.table, &key);
        let mut postings = stored.as_deref().unwrap_or_default();
        let mut head = if postings.is_empty() { Head::default() } else { self.take_head(&mut postings) };
        head.len = head.len + u64::from(new > 0) - u64::from(old > 0);
        let mut bytes = Vec::with_capacity(postings.len() + 32);
        self.push_head(&mut bytes, &head);
        let is_full = if self.has_counts || id > head.bound {
            let changes_max = HEAD_CHANGES + term.last().map_or(0, |byte| usize::from(*byte) % HEAD_CHANGES);
            self.splice(&mut bytes, postings, head.bound, (id, new))
                >= if id > head.bound { BLOCK_IDS } else { changes_max }
        } else {
            self.change_blocks(store, term, head.bound, &[(id, new)]);
            bytes.extend_from_slice(postings);
            false
        };
        if is_full || head.len == 0 {
            head = self.decode_head(&std::mem::take(&mut bytes));
            let changes = up_to(&head.postings, head.bound);
            if is_full && id > head.bound {
                head.bound = self.put_block(store, term, &head.postings.split_off(changes));
            } else {
                self.move_changes(store, term, &mut head, changes);
            }
            self.push_head(&mut bytes, &head);
        }
        if head.len == 0 { store.remove(self.table, &key) } else { store.put(self.table, &key, &bytes) }
    }

    /// Appends the encoded postings of a head with one of them changed. Most of them are only copied.
    /// Returns how many are then on the same side of the bound as that one.
    fn splice(self, out: &mut Vec<u8>, postings: &[u8], bound: u64, (id, count): Posting) -> usize {
        let is_alike = |other: u64| (other > bound) == (id > bound);
        let (mut rest, mut later, mut previous, mut alike) = (postings, postings, 0, 0);
        let next = loop {
            match self.take(&mut rest, previous) {
                Some((other, _)) if other < id => {
                    (later, previous, alike) = (rest, other, alike + usize::from(is_alike(other)))
                }
                Some((other, _)) if other == id => break self.take(&mut rest, id),
                next => break next,
            }
        };
        let own = (count > 0 || id <= bound).then_some((id, count));
        out.extend_from_slice(&postings[..postings.len() - later.len()]);
        self.push_all(out, previous, own.as_slice());
        self.push_all(out, own.map_or(previous, |_| id), next.as_slice());
        out.extend_from_slice(rest);
        let following = std::iter::successors(next, |(id, _)| self.take(&mut rest, *id));
        alike + usize::from(own.is_some()) + following.take_while(|(other, _)| is_alike(*other)).count()
    }

    /// Moves the changes of a head into the patch, and the closest ones of a full patch into blocks.
    fn move_changes(self, store: &mut Store<'_>, term: &[u8], head: &mut Head, changes: usize) {
        let mut patch = merged(&self.patch(&store.view(), term, head), head.postings.drain(..changes).as_slice());
        while patch.len() as u64 > PATCH_CHANGES_MAX.min(head.len) {
            let count = patch.len().min(MOVED_CHANGES);
            let start = (0..=patch.len() - count).min_by_key(|at| patch[at + count - 1].0 - patch[*at].0).unwrap_or(0);
            self.change_blocks(store, term, head.bound, patch.drain(start..start + count).as_slice());
        }
        if !patch.is_empty() {
            store.put(self.table, &patch_key(term), &self.encode(&patch));
        } else if head.has_patch {
            store.remove(self.table, &patch_key(term));
        }
        head.has_patch = !patch.is_empty();
    }

    fn change_blocks(self, store: &mut Store<'_>, term: &[u8], last_bound: u64, mut changes: &[Posting]) {
        let mut fetched: VecDeque<Pair> = VecDeque::new();
        while let Some(&(id, _)) = changes.first() {
            while fetched.pop_front_if(|(key, _)| bound_of(key) < id).is_some() {}
            if fetched.is_empty() {
                fetched = self.blocks_from(&store.view(), term, id, changes.len().min(32) as u32).into();
            }
            let (key, bytes) = fetched.pop_front().unwrap_or_else(|| (block_key(term, last_bound), Vec::new()));
            let own;
            (own, changes) = changes.split_at(up_to(changes, bound_of(&key)));
            let mut block = changed(self.decode(&bytes), own);
            while block.len() > 2 * BLOCK_IDS {
                self.put_block(store, term, block.drain(..BLOCK_IDS).as_slice());
            }
            if !block.is_empty() {
                store.put(self.table, &key, &self.encode(&block));
            } else if !bytes.is_empty() {
                store.remove(self.table, &key);
            }
        }
    }

    /// Stores a new block, and returns its bound.
    fn put_block(self, store: &mut Store<'_>, term: &[u8], postings: &[Posting]) -> u64 {
        let (bound, _) = *postings.last().expect("a block has ids");
        store.put(self.table, &block_key(term, bound), &self.encode(postings));
        bound
    }
}
