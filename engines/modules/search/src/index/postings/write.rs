//! Changes a posting list.

use std::collections::VecDeque;

use outboard_sdk::{Pair, ReadAccess, Store};

use super::{Head, Lists, Posting, block_key, bound_of, changed, head_key, merged, patch_key, up_to};

/// A head holds fewer new ids than this, and a block at most twice as many.
const BLOCK_IDS: usize = 64;
/// A head holds between this many changes and twice as many. The limit varies with the term, so that
/// the lists of a document do not all move their changes in the same write.
const HEAD_CHANGES: usize = 16;
/// Maximum number of changes in a patch. It also has no more than half the length of its list.
const PATCH_CHANGES_MAX: u64 = 1024;
/// How many changes leave a full patch together.
const MOVED_CHANGES: usize = 256;

impl Lists {
    /// Changes how often a document has a term.
    pub(in crate::index) fn set(self, store: &mut Store<'_>, term: &[u8], id: u64, old: u32, new: u32) {
        let key = head_key(term);
        let mut head = store.get(self.table, &key).map_or_else(Head::default, |bytes| self.decode_head(&bytes));
        head.len = head.len + u64::from(new > 0) - u64::from(old > 0);
        match head.postings.binary_search_by_key(&id, |(id, _)| *id) {
            Ok(position) if new == 0 && id > head.bound => _ = head.postings.remove(position),
            Ok(position) => head.postings[position].1 = new,
            Err(position) => head.postings.insert(position, (id, new)),
        }
        let changes = up_to(&head.postings, head.bound);
        if head.postings.len() - changes == BLOCK_IDS {
            head.bound = self.put_block(store, term, &head.postings.split_off(changes));
        }
        let changes_max = HEAD_CHANGES + term.last().map_or(0, |byte| usize::from(*byte) % HEAD_CHANGES);
        if !self.has_counts {
            self.change_blocks(store, term, head.bound, head.postings.drain(..changes).as_slice());
        } else if changes > changes_max || head.len == 0 {
            self.move_changes(store, term, &mut head, changes);
        }
        if head.len == 0 {
            store.remove(self.table, &key)
        } else {
            store.put(self.table, &key, &self.encode_head(&head))
        }
    }

    /// Moves the changes of a head into the patch, and the closest ones of a full patch into blocks.
    fn move_changes(self, store: &mut Store<'_>, term: &[u8], head: &mut Head, changes: usize) {
        let mut patch = merged(&self.patch(&store.view(), term, head), head.postings.drain(..changes).as_slice());
        while patch.len() as u64 > PATCH_CHANGES_MAX.min(head.len / 2) {
            let count = patch.len().min(MOVED_CHANGES);
            let start = (0..=patch.len() - count).min_by_key(|at| patch[at + count - 1].0 - patch[*at].0).unwrap_or(0);
            self.change_blocks(store, term, head.bound, patch.drain(start..start + count).as_slice());
        }
        if !patch.is_empty() {
            store.put(self.table, &patch_key(term), &self.encode(&[], &patch));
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
                store.put(self.table, &key, &self.encode(&[], &block));
            } else if !bytes.is_empty() {
                store.remove(self.table, &key);
            }
        }
    }

    /// Stores a new block, and returns its bound.
    fn put_block(self, store: &mut Store<'_>, term: &[u8], postings: &[Posting]) -> u64 {
        let (bound, _) = *postings.last().expect("a block has ids");
        store.put(self.table, &block_key(term, bound), &self.encode(&[], postings));
        bound
    }
}
