//! The writes of a write buffer that were replaced, but that a view still sees. Most views live for
//! one commit, so this queue is short. Behind an old view it can get as large as the buffer, so it
//! grows and shrinks by chunks.
//!
//! Tests: `arena.rs`.

use std::collections::VecDeque;

use lsm_tree::SeqNo;

use crate::{
    pieces::{Lent, PACKED_BYTES_MAX, Piece, Pieces},
    writes::WRITE_BYTES,
};

/// Maximum number of chunks that are freed at a time.
const FREED_CHUNKS_MAX: usize = 16;

/// Replaced writes, in the order in which they were replaced. Their ids count from 1.
#[derive(Default)]
pub(super) struct ReplacedWrites {
    /// The earlier writes.
    full: VecDeque<Chunk>,
    latest: Chunk,
    /// Accounting size, in bytes.
    bytes: usize,
}

#[derive(Default)]
struct Chunk {
    /// Number of writes before this chunk.
    before: u64,
    writes: Vec<Replaced>,
    values: Pieces,
    /// Spans the validity of all its writes.
    validity: Option<Validity>,
    /// Accounting size, in bytes.
    bytes: usize,
}

impl Chunk {
    fn is_seen(&self, views: &[SeqNo]) -> bool {
        self.validity.is_some_and(|validity| validity.is_seen(views))
    }

    /// Returns the id of its last write.
    fn last(&self) -> u64 {
        self.before + self.writes.len() as u64
    }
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
        while let Some((unseen, _)) = self.by_id(older).filter(|(write, _)| !write.validity.is_seen(views)) {
            older = unseen.older;
        }
        if !validity.is_seen(views) {
            return older;
        }
        if self.latest.values.is_full() || self.latest.bytes >= PACKED_BYTES_MAX {
            let next = Chunk { before: self.latest.last(), ..Chunk::default() };
            self.full.push_back(std::mem::replace(&mut self.latest, next));
        }
        let chunk = &mut self.latest;
        let value = chunk.values.add_value(write);
        let number = chunk.validity.map_or(validity.number, |all| all.number.min(validity.number));
        chunk.validity = Some(Validity { number, until: validity.until });
        chunk.writes.push(Replaced { validity, value, older });
        chunk.bytes += WRITE_BYTES + value.len();
        self.bytes += WRITE_BYTES + value.len();
        chunk.last()
    }

    /// Returns the write that a view with the number `view` sees, searching back from this id.
    pub(super) fn get(&self, mut id: u64, view: SeqNo) -> Option<Option<Lent<'_>>> {
        loop {
            let (write, values) = self.by_id(id)?;
            if write.validity.number < view {
                return Some(values.value(write.value));
            }
            id = write.older;
        }
    }

    /// Frees some of the chunks before the first one that a view may still see.
    pub(super) fn forget_unseen(&mut self, views: &[SeqNo]) {
        for _ in 0..FREED_CHUNKS_MAX {
            let Some(oldest) = self.full.pop_front_if(|oldest| !oldest.is_seen(views)) else { break };
            self.bytes -= oldest.bytes;
        }
        if self.full.is_empty() && !self.latest.is_seen(views) {
            let chunk = &mut self.latest;
            (chunk.before, chunk.validity, chunk.bytes, self.bytes) = (chunk.last(), None, 0, 0);
            chunk.writes.clear();
            chunk.values.clear();
        }
    }

    /// Returns the accounting size, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    #[inline]
    fn by_id(&self, id: u64) -> Option<(&Replaced, &Pieces)> {
        let full = self.full.get(self.full.partition_point(|chunk| chunk.last() < id));
        let chunk = full.unwrap_or(&self.latest);
        Some((chunk.writes.get(id.checked_sub(chunk.before + 1)? as usize)?, &chunk.values))
    }
}
