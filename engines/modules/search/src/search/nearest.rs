//! Finds the documents whose vectors are nearest to that of a query, or within a radius of it.
//!
//! A document is dropped only if its lower bound exceeds distances that were measured. Estimates would
//! not do: the lowest of many is far too low. The bounds come from `probing` or from `scanning`.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use outboard_sdk::View;

use super::cursor::Cursor;
use super::plan::HELD_IDS_MAX;
use super::scanning::SecondLook;
use crate::index::{Index, Tally, Vectors};
use crate::number::{from_sorting_bits, sorting_bits};
use crate::query::Probe;

/// After this many further candidates, the best ones are measured, which narrows the rest of the scan.
const PENDING_STEP: usize = 256;
/// Beyond this many candidates, all are measured.
const PENDING_MAX: usize = 1 << 16;
/// A filter with more posting lists is read once, instead of being asked for each contender.
const LISTS_MAX: usize = 4;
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
    /// The ids that were among those when the search started over.
    known: BTreeSet<u64>,
    /// It checks contenders whose bounds are from coarse codes.
    pub(super) second_look: Option<SecondLook<'a>>,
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
            known: BTreeSet::new(),
            second_look: None,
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
        let listed = LazyCell::new(|| match ids.clone()? {
            ids if ids.lists() > LISTS_MAX && len_max <= HELD_IDS_MAX => Some(Cursor::of(ids.ids().collect())),
            ids => Some(ids),
        });
        let is_listed = |id| listed.as_ref().is_none_or(|ids| ids.contains(id));
        if !self.probe_partitions(len_max, deviations, &|id| is_listed(id) && accepts(id)) {
            let judge = &mut |contender: Contender| accepts(contender.id);
            if ids.is_some() || !self.scan_coarse_codes(len_max, judge) {
                self.scan_codes(ids.clone().map(Cursor::ids), deviations, judge);
            }
        }
        let mut all = Vec::from_iter(self.measured.into_iter().map(|(bits, id)| (id, from_sorting_bits(bits))));
        all.sort_unstable_by_key(|(id, _)| *id);
        all
    }

    /// Forgets the contenders, because another method will go through all documents.
    pub(super) fn start_over(&mut self) {
        self.pending.clear();
        (self.pending_max, self.second_look) = (PENDING_STEP, None);
        self.known = self.measured.iter().map(|(_, id)| *id).collect();
    }

    pub(super) fn pending_len(&self) -> usize {
        self.pending.len()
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
            if self.known.contains(&contender.id) || !judge(contender) {
                continue;
            }
            count -= 1;
            if self.second_look.as_mut().is_none_or(|look| look.is_within(contender.id, self.limit)) {
                self.offer(self.vectors.distance(&self.view, contender.id, &self.probe.target), contender.id);
            }
        }
        let limit = sorting_bits(self.limit);
        self.pending.retain(|Reverse(contender)| contender.low <= limit);
    }
}
