//! Finds the documents whose vectors are nearest to that of a query, or within a radius of it.

use std::collections::BinaryHeap;

use outboard_sdk::View;

use super::cursor::Cursor;
use crate::index::{Index, Vectors};
use crate::number::{from_sorting_bits, sorting_bits};
use crate::query::Probe;
use crate::vector::codes::Estimator;

/// The distances of this many candidates are measured before the scan goes on.
const PENDING_MAX: usize = 1 << 16;
/// Among this many documents, an approximate search takes no noticeable risk.
const FEW_DOCUMENTS: u64 = 256;
/// The standard deviations that the bounds cover then, and for a radius.
const SAFE_DEVIATIONS: f64 = 4.0;

/// The lowest distances so far, each with an id.
struct Lowest {
    count: usize,
    heap: BinaryHeap<(u64, u64)>,
    /// No higher distance can get in.
    limit: f64,
}

impl Lowest {
    fn offer(&mut self, distance: f64, id: u64) {
        if distance <= self.limit {
            self.heap.push((sorting_bits(distance), id));
            if self.heap.len() > self.count {
                self.heap.pop();
            }
            if self.heap.len() == self.count {
                self.limit = self.heap.peek().map_or(f64::NEG_INFINITY, |(bits, _)| from_sorting_bits(*bits));
            }
        }
    }
}

pub(super) struct Nearest<'a> {
    view: View<'a>,
    vectors: Vectors,
    probe: &'a Probe,
    /// The lower bounds and ids of the documents whose distances are not measured yet.
    pending: Vec<(f64, u64)>,
    upper_bounds: Lowest,
    measured: Lowest,
}

impl<'a> Nearest<'a> {
    pub(super) fn new(view: View<'a>, index: &Index, probe: &'a Probe, count: usize) -> Nearest<'a> {
        let lowest = || Lowest { count, heap: BinaryHeap::new(), limit: probe.radius.into() };
        let vectors = index.vectors(probe.attribute, probe.target.space);
        Nearest { view, vectors, probe, pending: Vec::new(), upper_bounds: lowest(), measured: lowest() }
    }

    /// Adds a document whose distance is known.
    pub(super) fn offer(&mut self, distance: Option<f32>, id: u64) {
        distance.into_iter().for_each(|distance| self.measured.offer(distance.into(), id));
    }

    /// Searches those of the ids, or of all ids, that `accepts` takes. There are at most `len_max`.
    /// Returns ids and distances, sorted by id.
    pub(super) fn among(
        mut self,
        ids: Option<Cursor<'_>>,
        len_max: u64,
        accepts: impl Fn(u64) -> bool,
    ) -> Vec<(u64, f32)> {
        let deviations = match self.probe.effort.filter(|_| len_max > FEW_DOCUMENTS) {
            Some(effort) => 0.5 + 0.5 * f64::from(effort).ln(),
            None => SAFE_DEVIATIONS,
        };
        let (view, codes) = (self.view, self.vectors.codes());
        let estimator = Estimator::new(&self.probe.target, &self.vectors.center(&view), deviations);
        let mut found = Vec::new();
        let mut scan = |first_id: u64, cells: &[u8]| {
            estimator.scan(cells, self.limit(), &mut found);
            for (remainder, bounds) in found.drain(..) {
                let id = first_id + u64::from(remainder);
                if bounds.low <= self.limit() && accepts(id) {
                    self.upper_bounds.offer(bounds.high, id);
                    self.pending.push((bounds.low, id));
                }
            }
            if self.pending.len() >= PENDING_MAX {
                self.measure();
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
        self.measure();
        let mut all =
            Vec::from_iter(self.measured.heap.into_iter().map(|(bits, id)| (id, from_sorting_bits(bits) as f32)));
        all.sort_unstable_by_key(|(id, _)| *id);
        all
    }

    fn limit(&self) -> f64 {
        if self.upper_bounds.limit < self.measured.limit { self.upper_bounds.limit } else { self.measured.limit }
    }

    /// Reads the most promising vectors, until the others cannot be nearer.
    fn measure(&mut self) {
        self.pending.sort_unstable_by_key(|(low, id)| (sorting_bits(*low), *id));
        for (low, id) in std::mem::take(&mut self.pending) {
            if low > self.measured.limit {
                break;
            }
            self.offer(self.probe.target.distance(&self.vectors.get(&self.view, id)), id);
        }
    }
}
