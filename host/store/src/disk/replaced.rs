//! The writes of a write buffer that were replaced, but that a view still sees. Most views live for
//! one commit, so this queue is short.
//!
//! Tests: `arena.rs`.

use std::collections::VecDeque;

use lsm_tree::SeqNo;

use crate::{
    pieces::{Lent, Piece, Pieces},
    writes::WRITE_BYTES,
};

/// Replaced writes, in the order in which they were replaced. Their ids count from 1.
#[derive(Default)]
pub(super) struct ReplacedWrites {
    writes: VecDeque<Replaced>,
    /// Number of writes that have left `writes`.
    forgotten: u64,
    /// The values of the latest writes.
    values: Pieces,
    /// The earlier values, each block after the id of its last write.
    full: VecDeque<(u64, Pieces)>,
    /// Accounting size, in bytes.
    bytes: usize,
}

/// The time for which a write was the newest write of its key.
#[derive(Copy, Clone)]
pub(super) struct Validity {
    /// Number of its commit.
    pub(super) number: SeqNo,
    /// Number of the commit that has replaced it.
    pub(super) until: SeqNo,
}

impl Validity {
    fn is_seen(self, views: &[SeqNo]) -> bool {
        views.iter().any(|view| self.number < *view && *view <= self.until)
    }
}

struct Replaced {
    validity: Validity,
    value: Piece,
    /// The id of the previous write of this key that a view has seen, or 0.
    older: u64,
}

impl ReplacedWrites {
    /// Keeps a write if a view sees it. `older` is the id of the last replaced write of its key, or
    /// 0. Returns the id that takes the place of `older`.
    #[inline]
    pub(super) fn add(&mut self, write: Option<Lent<'_>>, validity: Validity, mut older: u64, views: &[SeqNo]) -> u64 {
        // An old view must not have to search through all writes since it was created.
        while let Some(unseen) = self.by_id(older).filter(|write| !write.validity.is_seen(views)) {
            older = unseen.older;
        }
        if !validity.is_seen(views) {
            return older;
        }
        let last = self.forgotten + self.writes.len() as u64;
        if self.values.is_full() {
            self.full.push_back((last, std::mem::replace(&mut self.values, Pieces::with_whole_block())));
        }
        let value = self.values.add_value(write);
        self.bytes += WRITE_BYTES + value.len();
        self.writes.push_back(Replaced { validity, value, older });
        last + 1
    }

    /// Returns the write that a view with the number `view` sees, searching back from this id.
    pub(super) fn get(&self, mut id: u64, view: SeqNo) -> Option<Option<Lent<'_>>> {
        loop {
            let write = self.by_id(id)?;
            if write.validity.number < view {
                let full = self.full.get(self.full.partition_point(|(last, _)| *last < id));
                return Some(full.map_or(&self.values, |(_, values)| values).value(write.value));
            }
            id = write.older;
        }
    }

    /// Frees the writes before the first one that a view still sees.
    pub(super) fn forget_unseen(&mut self, views: &[SeqNo]) {
        if self.writes.back().is_some_and(|last| views.iter().all(|view| *view > last.validity.until)) {
            self.forgotten += self.writes.len() as u64;
            self.writes.clear();
            self.values.clear();
            self.full.clear();
            self.bytes = 0;
        }
        while let Some(oldest) = self.writes.pop_front_if(|oldest| !oldest.validity.is_seen(views)) {
            self.full.pop_front_if(|(last, _)| *last <= self.forgotten);
            self.full.front_mut().map_or(&mut self.values, |(_, values)| values).release(oldest.value);
            self.bytes -= WRITE_BYTES + oldest.value.len();
            self.forgotten += 1;
        }
    }

    /// Returns the accounting size, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    fn by_id(&self, id: u64) -> Option<&Replaced> {
        self.writes.get(id.checked_sub(self.forgotten + 1)? as usize)
    }
}
