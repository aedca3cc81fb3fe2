//! Finds the documents whose vectors are nearest to that of a query, or within a radius of it.
//!
//! A document is dropped only if its lower bound exceeds distances that were measured. Estimates would
//! not do: the lowest of many is far too low.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use outboard_sdk::View;

use super::cursor::Cursor;
use crate::index::{Index, Vectors};
use crate::number::{from_sorting_bits, sorting_bits};
use crate::query::Probe;
use crate::vector::codes::Estimator;

/// After this many further candidates, the best ones are measured, which narrows the rest of the scan.
const PENDING_STEP: usize = 256;
/// Beyond this many candidates, all are measured.
const PENDING_MAX: usize = 1 << 16;
/// Among this many documents, an approximate search takes no noticeable risk.
const FEW_DOCUMENTS: u64 = 256;
/// The standard deviations that the bounds cover then, and for a radius.
const SAFE_DEVIATIONS: f64 = 4.0;

pub(super) struct Nearest<'a> {
    view: View<'a>,
    vectors: Vectors,
    probe: &'a Probe,
    count: usize,
    /// The lower bounds and ids of the documents whose distances are not measured yet.
    pending: BinaryHeap<Reverse<(u64, u64)>>,
    /// The lowest distances so far, each with an id. Both heaps have numbers as their sorting bits.
    measured: BinaryHeap<(u64, u64)>,
    /// No higher distance can get in.
    limit: f64,
}

impl<'a> Nearest<'a> {
    pub(super) fn new(view: View<'a>, index: &Index, probe: &'a Probe, count: usize) -> Nearest<'a> {
        let (vectors, limit) = (index.vectors(probe.attribute, probe.target.space), probe.radius);
        Nearest { view, vectors, probe, count, pending: BinaryHeap::new(), measured: BinaryHeap::new(), limit }
    }

    /// Adds a document whose distance is known.
    pub(super) fn offer(&mut self, distance: Option<f64>, id: u64) {
        let Some(distance) = distance.filter(|distance| *distance <= self.limit) else { return };
        self.measured.push((sorting_bits(distance), id));
        if self.measured.len() > self.count {
            self.measured.pop();
        }
        if self.measured.len() == self.count {
            self.limit = self.measured.peek().map_or(f64::NEG_INFINITY, |(bits, _)| from_sorting_bits(*bits));
        }
    }

    /// Searches those of the ids, or of all ids, that `accepts` takes. There are at most `len_max`.
    /// Returns ids and distances, sorted by id.
    pub(super) fn among(
        mut self,
        ids: Option<Cursor<'_>>,
        len_max: u64,
        accepts: impl Fn(u64) -> bool,
    ) -> Vec<(u64, f64)> {
        let deviations = match self.probe.effort.filter(|_| len_max > FEW_DOCUMENTS) {
            Some(effort) => 0.5 + 0.5 * f64::from(effort).ln(),
            None => SAFE_DEVIATIONS,
        };
        let (view, codes) = (self.view, self.vectors.codes());
        let estimator = Estimator::new(&self.probe.target, &self.vectors.center(&view), deviations);
        let (mut found, mut pending_max) = (Vec::new(), PENDING_STEP);
        let mut scan = |first_id: u64, cells: &[u8]| {
            estimator.scan(cells, self.limit, &mut found);
            for (remainder, low) in found.drain(..) {
                self.pending.push(Reverse((sorting_bits(low), first_id + u64::from(remainder))));
            }
            if self.pending.len() >= pending_max {
                self.measure(if pending_max > PENDING_MAX { usize::MAX } else { self.count }, &accepts);
                pending_max = 2 * self.pending.len() + PENDING_STEP;
            }
        };
        if let Some(ids) = ids {
            let mut reader = codes.reader(view);
            for id in ids.ids() {
                if let cell @ [remainder, ..] = reader.cell(id) {
                    scan(id - u64::from(*remainder), cell);
                }
            }
        } else {
            codes.pages(view).for_each(|(first_id, page)| scan(first_id, &page));
        }
        self.measure(usize::MAX, &accepts);
        let mut all = Vec::from_iter(self.measured.into_iter().map(|(bits, id)| (id, from_sorting_bits(bits))));
        all.sort_unstable_by_key(|(id, _)| *id);
        all
    }

    /// Reads up to this many of the most promising vectors, and drops those that cannot be nearer.
    fn measure(&mut self, mut count: usize, accepts: &impl Fn(u64) -> bool) {
        while count > 0
            && let Some(Reverse((low, id))) = self.pending.pop()
            && low <= sorting_bits(self.limit)
        {
            if accepts(id) {
                self.offer(self.probe.target.distance(&self.vectors.get(&self.view, id)), id);
                count -= 1;
            }
        }
        let limit = sorting_bits(self.limit);
        self.pending.retain(|Reverse((low, _))| *low <= limit);
    }
}
