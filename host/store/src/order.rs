//! The order of the keys in one layer of a transaction's writes. Most commands use single keys, so
//! a write is sorted only when a scan needs it.
//!
//! Tests: `tests/store/transaction.rs`.

use std::{collections::BTreeMap, ops::RangeBounds};

use bytes::Bytes;

use crate::{
    key::Span,
    pieces::Lent,
    writes::{Layer, Write, Writes},
};

/// Number of scans that sort only the writes in their range. Each has to look at all unsorted
/// writes, so later scans sort all of them.
const PARTIAL_SORTS_MAX: usize = 16;

/// The keys of a layer that are sorted so far.
pub(crate) struct Order {
    layer: Layer,
    /// The numbers of the writes, by their encoded keys.
    sorted: BTreeMap<Bytes, usize>,
    /// All writes with lower numbers are sorted.
    complete: usize,
    /// Number of scans so far.
    scans: usize,
}

impl Order {
    pub(crate) fn new(layer: Layer) -> Order {
        Order { layer, sorted: BTreeMap::new(), complete: 0, scans: 0 }
    }

    /// Sorts the writes in a range, and returns whether there are any.
    pub(crate) fn sort(&mut self, writes: &Writes, span: &Span) -> bool {
        self.scans += 1;
        let sorts_all = self.scans > PARTIAL_SORTS_MAX;
        let (len, bounds) = (writes.len(self.layer), span.bounds());
        for number in self.complete..len {
            let (encoded, _) = writes.at(self.layer, number);
            if sorts_all || RangeBounds::<[u8]>::contains(&bounds, encoded.slice()) {
                self.sorted.insert(encoded.to_bytes(), number);
            }
        }
        if sorts_all {
            self.complete = len;
        }
        self.sorted.range::<[u8], _>(bounds).next().is_some()
    }

    /// Returns the writes with their encoded keys in a part of the range that was sorted last.
    pub(crate) fn range<'a>(
        &'a self,
        writes: &'a Writes,
        span: &Span,
    ) -> impl DoubleEndedIterator<Item = (Bytes, Write)> + use<'a> {
        let write = |number| writes.at(self.layer, number).1.map(Lent::to_bytes);
        self.sorted.range::<[u8], _>(span.bounds()).map(move |(encoded, number)| (encoded.clone(), write(*number)))
    }

    /// Forgets the writes from this number on, before they are discarded.
    pub(crate) fn truncate(&mut self, writes: &Writes, len: usize) {
        for number in len..writes.len(self.layer) {
            self.sorted.remove(writes.at(self.layer, number).0.slice());
        }
        self.complete = self.complete.min(len);
    }

    /// Forgets all writes.
    #[inline]
    pub(crate) fn clear(&mut self) {
        if self.scans > 0 {
            *self = Order::new(self.layer);
        }
    }
}
