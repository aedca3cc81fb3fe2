//! Keeps the first results of a search, in bounded memory.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use outboard_sdk::{Error, Result};

/// Maximum size of the kept results, in bytes.
const BYTES_MAX: usize = 48 << 20;
/// What a result takes besides its value, in bytes.
const RESULT_BYTES: usize = 32;

const TOO_MANY: Error = Error::constant(
    "ERR the search would sort more than 48 MiB of values; lower the offset and count of LIMIT, \
     and get further pages with a condition on the field of SORTBY",
);

/// Where a result stands. Results of the same rank are in the order of their ids.
#[derive(Eq, PartialEq, Ord, PartialOrd)]
pub(super) enum Rank {
    Ascending(Box<[u8]>),
    Descending(Reverse<Box<[u8]>>),
    /// The search is not sorted, or the document has no value to sort by.
    Last,
}

impl Rank {
    fn bytes(&self) -> usize {
        match self {
            Rank::Ascending(value) | Rank::Descending(Reverse(value)) => RESULT_BYTES + value.len(),
            Rank::Last => RESULT_BYTES,
        }
    }
}

pub(super) struct Best {
    wanted: usize,
    /// The worst result is on top.
    heap: BinaryHeap<(Rank, u64)>,
    bytes: usize,
}

impl Best {
    pub(super) fn new(wanted: usize) -> Best {
        Best { wanted, heap: BinaryHeap::new(), bytes: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.heap.len()
    }

    pub(super) fn offer(&mut self, rank: Rank, id: u64) -> Result<()> {
        self.bytes += rank.bytes();
        self.heap.push((rank, id));
        if self.heap.len() > self.wanted {
            self.bytes -= self.heap.pop().map_or(0, |(rank, _)| rank.bytes());
        }
        if self.bytes > BYTES_MAX { Err(TOO_MANY) } else { Ok(()) }
    }

    pub(super) fn into_ids(self) -> Vec<u64> {
        self.heap.into_sorted_vec().into_iter().map(|(_, id)| id).collect()
    }
}
