//! Finds the nearest documents through the columns of codes.

use super::nearest::{Judge, Nearest};
use crate::index::{Centers, Column, Reader};
use crate::vector::Target;
use crate::vector::codes::Grain;
use crate::vector::estimator::Estimator;

/// The coarse codes are on trial for a quarter of the documents, and for at least this many.
const TRIAL_MIN: u64 = 1_024;

/// A query that is prepared for a column, whose center may be changing.
struct Bounds {
    column: Column,
    current: Estimator,
    /// The first id that has a code for the previous center, and the estimator for those.
    previous: Option<(u64, Estimator)>,
    found: Vec<(u8, f64)>,
}

impl Bounds {
    fn new(target: &Target, (column, grain): (Column, Grain), centers: &Centers, deviations: f64) -> Bounds {
        let prepare = |center| Estimator::new(target, grain, center, deviations);
        let previous = centers.previous.as_ref().map(|(first, center)| (*first, prepare(center)));
        Bounds { column, current: prepare(&centers.current), previous, found: Vec::new() }
    }

    /// Returns the ids in some cells of a page that can be within `limit`, each with a lower bound.
    fn of_cells(&mut self, first_id: u64, mut cells: &[u8], limit: f64) -> impl Iterator<Item = (u64, f64)> {
        if let Some((outdated_from, previous)) = &self.previous {
            let outdated;
            (cells, outdated) = self.column.split(first_id, cells, *outdated_from);
            previous.scan(outdated, limit, &mut self.found);
        }
        self.current.scan(cells, limit, &mut self.found);
        self.found.drain(..).map(move |(remainder, low)| (first_id + u64::from(remainder), low))
    }

    fn of_id(&mut self, reader: &mut Reader<'_>, id: u64, limit: f64) -> Option<(u64, f64)> {
        let cell = reader.cell(id);
        self.of_cells(id - u64::from(*cell.first()?), cell, limit).next()
    }
}

/// The finer codes of documents that the coarse ones have left.
pub(super) struct SecondLook<'a> {
    bounds: Bounds,
    reader: Reader<'a>,
    taken: usize,
}

impl SecondLook<'_> {
    pub(super) fn is_within(&mut self, id: u64, limit: f64) -> bool {
        self.taken += 1;
        self.bounds.of_id(&mut self.reader, id, limit).is_some()
    }
}

impl Nearest<'_> {
    /// Measures the documents that can get in, of these ids or of all.
    pub(super) fn scan_codes(&mut self, ids: Option<impl Iterator<Item = u64>>, deviations: f64, judge: Judge<'_>) {
        let (target, codes) = (&self.probe.target, self.vectors.codes());
        let centers = self.vectors.centers(&self.view, &self.tally);
        let mut bounds = Bounds::new(target, (codes, target.space.grain()), &centers, deviations);
        if let Some(ids) = ids {
            let mut reader = codes.reader(self.view);
            for id in ids {
                self.propose(bounds.of_id(&mut reader, id, self.limit).into_iter(), 0, judge);
            }
        } else {
            for (first_id, page) in codes.pages(self.view, 0) {
                self.propose(bounds.of_cells(first_id, &page, self.limit), 0, judge);
            }
        }
        self.measure(usize::MAX, judge);
    }

    /// Does the same for all of so many documents. Returns false if that is left to the finer codes.
    pub(super) fn scan_coarse_codes(&mut self, documents: u64, judge: Judge<'_>) -> bool {
        let trial = TRIAL_MIN.max(documents / 4);
        let is_useful = documents > trial && self.tally.is_complete();
        let Some((coarse, grain)) = self.vectors.coarse_codes().filter(|_| is_useful) else { return false };
        let (target, codes) = (&self.probe.target, self.vectors.codes());
        let centers = self.vectors.centers(&self.view, &self.tally);
        let fine = Bounds::new(target, (codes, target.space.grain()), &centers, 0.0);
        self.second_look = Some(SecondLook { bounds: fine, reader: codes.reader(self.view), taken: 0 });
        let (mut bounds, mut read) = (Bounds::new(target, (coarse, grain), &centers, 0.0), 0);
        for (first_id, page) in coarse.pages(self.view, 0) {
            self.propose(bounds.of_cells(first_id, &page, self.limit), 0, judge);
            read += coarse.len_of(&page);
            let left = self.pending_len() + self.second_look.as_ref().map_or(0, |look| look.taken);
            // Each second look reads a page. They pile up among vectors that are about equally far.
            if read as u64 >= trial && left as u64 > read as u64 / codes.page_ids.max(2) {
                self.start_over();
                return false;
            }
        }
        self.measure(usize::MAX, judge);
        true
    }
}
