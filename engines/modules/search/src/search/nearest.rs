//! Finds the documents whose vectors are nearest to that of a query, or within a radius of it.
//!
//! A document is dropped only if its lower bound exceeds distances that were measured. Estimates would
//! not do: the lowest of many is far too low.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use outboard_sdk::View;

use super::cursor::Cursor;
use crate::index::{Index, Tally, Vectors};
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

/// A document whose distance is not measured yet.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(super) struct Contender {
    /// The sorting bits of a lower bound of its distance.
    pub(super) low: u64,
    pub(super) id: u64,
    /// How many partitions were read before its own.
    pub(super) rank: usize,
}

/// Says whether a contender may be among the results.
pub(super) type Judge<'j> = &'j mut dyn FnMut(Contender) -> bool;

pub(super) struct Nearest<'a> {
    pub(super) view: View<'a>,
    pub(super) vectors: Vectors,
    pub(super) tally: Tally,
    pub(super) probe: &'a Probe,
    pub(super) count: usize,
    pending: BinaryHeap<Reverse<Contender>>,
    /// The length at which the best of them are measured.
    pending_max: usize,
    /// The sorting bits of the lowest distances so far, each with an id.
    measured: BinaryHeap<(u64, u64)>,
    /// No higher distance can get in.
    pub(super) limit: f64,
}

impl<'a> Nearest<'a> {
    pub(super) fn new(view: View<'a>, index: &Index, probe: &'a Probe, count: usize) -> Nearest<'a> {
        let vectors = index.vectors(probe.attribute, probe.target.space);
        Nearest {
            view,
            vectors,
            tally: vectors.tally(&view),
            probe,
            count,
            pending: BinaryHeap::new(),
            pending_max: PENDING_STEP,
            measured: BinaryHeap::new(),
            limit: probe.radius,
        }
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
        let is_listed = |id| ids.as_ref().is_none_or(|ids| ids.contains(id));
        if let Err(judged) = self.probe_partitions(len_max, deviations, &|id| is_listed(id) && accepts(id)) {
            self.pending.clear();
            let ids = ids.map(Cursor::ids);
            self.scan_codes(ids, deviations, &mut |it| !judged.contains(&it.id) && accepts(it.id));
        }
        let mut all = Vec::from_iter(self.measured.into_iter().map(|(bits, id)| (id, from_sorting_bits(bits))));
        all.sort_unstable_by_key(|(id, _)| *id);
        all
    }

    /// Measures the documents that can get in according to the column, of these ids or of all.
    pub(super) fn scan_codes(&mut self, ids: Option<impl Iterator<Item = u64>>, deviations: f64, judge: Judge<'_>) {
        let (view, codes, centers) = (self.view, self.vectors.codes(), self.vectors.centers(&self.view, &self.tally));
        let prepare = |center| Estimator::new(&self.probe.target, center, deviations);
        let (current, previous) =
            (prepare(&centers.current), centers.previous.as_ref().map(|(id, it)| (*id, prepare(it))));
        let mut found = Vec::new();
        let mut scan = |first_id: u64, mut cells: &[u8]| {
            if let Some((outdated_from, previous)) = &previous {
                let outdated;
                (cells, outdated) = codes.split(first_id, cells, *outdated_from);
                previous.scan(outdated, self.limit, &mut found);
            }
            current.scan(cells, self.limit, &mut found);
            let contenders = found.drain(..).map(|(remainder, low)| (first_id + u64::from(remainder), low));
            self.propose(contenders, 0, judge);
        };
        if let Some(ids) = ids {
            let mut reader = codes.reader(view);
            for id in ids {
                if let cell @ [remainder, ..] = reader.cell(id) {
                    scan(id - u64::from(*remainder), cell);
                }
            }
        } else {
            codes.pages(view, 0).for_each(|(first_id, page)| scan(first_id, &page));
        }
        self.measure(usize::MAX, judge);
    }

    /// Adds ids with the lower bounds of their distances.
    pub(super) fn propose(&mut self, bounds: impl Iterator<Item = (u64, f64)>, rank: usize, judge: Judge<'_>) {
        self.pending.extend(bounds.map(|(id, low)| Reverse(Contender { low: sorting_bits(low), id, rank })));
        if self.pending.len() >= self.pending_max {
            self.measure(if self.pending_max > PENDING_MAX { usize::MAX } else { self.count }, judge);
            self.pending_max = 2 * self.pending.len() + PENDING_STEP;
        }
    }

    /// Reads up to this many of the most promising vectors, and drops those that cannot be nearer.
    pub(super) fn measure(&mut self, mut count: usize, judge: Judge<'_>) {
        while count > 0
            && let Some(Reverse(contender)) = self.pending.pop()
            && contender.low <= sorting_bits(self.limit)
        {
            if judge(contender) {
                self.offer(self.probe.target.distance(&self.vectors.get(&self.view, contender.id)), contender.id);
                count -= 1;
            }
        }
        let limit = sorting_bits(self.limit);
        self.pending.retain(|Reverse(contender)| contender.low <= limit);
    }
}
