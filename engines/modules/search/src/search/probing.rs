//! Finds the nearest documents in the partitions around a query.
//!
//! It reads partitions from the nearest on, until two conditions hold:
//!
//! - It has read a minimum of cells. That grows with the number of results, with the documents that a
//!   filter rejects, and where the centroids say little about their members.
//! - The later half of those partitions has brought few *contenders*, which are the documents that can
//!   be among the results according to their cells.
//!
//! The constants are for the default effort. They give a recall above 0.95 on real embeddings, and on
//! generated ones with any size and tightness of clusters.

use std::cell::RefCell;

use super::nearest::{Contender, Nearest};
use crate::index::Walk;
use crate::number::sorting_bits;
use crate::vector::Hnsw;
use crate::vector::cells::{Conversion, Gauge};

/// The minimum of cells for each result. The more results are wanted, the more lie in far partitions.
const CELLS_PER_RESULT: f64 = 1_000.0;
/// A search for fewer results reads as much as one for this many.
const RESULTS_MIN: usize = 10;
/// If the centroids explain less of the spread of the vectors, the minimum grows with the square.
const EXPLAINED_ENOUGH: f64 = 0.2;
/// The highest share of the contenders that may be from the later half.
const LATE_SHARE_MAX: f64 = 0.08;
/// The breadth of the walk.
const BREADTH: f64 = 16.0;
/// The bounds cover this many more standard deviations than in the column, where nothing else is missed.
const EXTRA_DEVIATIONS: f64 = 0.35;
/// If a filter raises the minimum to a higher share of all cells, the column is faster, because it has
/// the cells in the order of the filter's ids.
const SHARE_MAX: f64 = 1.0 / 3.0;
/// Before a search turns to the column, it may reject one document for this many pages of that,
const PAGES_PER_REJECTION: u64 = 8;
/// or read this many partitions with weak centroids.
const WEAK_PARTITIONS_MAX: usize = 16;
/// It also turns to the column with this many contenders, to limit its memory.
const ACCEPTED_MAX: usize = 1 << 16;
/// The column is faster if more than one in this many documents is a stray.
const DOCUMENTS_PER_STRAY: u64 = 4;

/// What a search has seen.
#[derive(Default)]
struct Progress {
    partitions: usize,
    cells: usize,
    /// The sum of the explained shares of the partitions.
    explained: f64,
    accepted: Vec<Contender>,
    rejected: u64,
}

impl Progress {
    fn judge(&mut self, contender: Contender, is_accepted: bool) -> bool {
        if is_accepted {
            self.accepted.push(contender);
        } else {
            self.rejected += 1;
        }
        is_accepted
    }

    /// By how much the minimum of cells grows because the centroids explain little.
    fn weakness(&self) -> f64 {
        let shortfall = (EXPLAINED_ENOUGH * self.partitions as f64 / self.explained).max(1.0);
        shortfall * shortfall
    }

    /// By how much it grows in all.
    fn difficulty(&self) -> f64 {
        self.weakness() * (1.0 + self.rejected as f64 / (self.accepted.len() + 1) as f64)
    }

    /// Whether the search should give up, if it has to read this share of all cells.
    fn needs_column(&self, share_due: f64, rejected_max: u64) -> bool {
        let has_no_clusters = self.partitions > WEAK_PARTITIONS_MAX && self.weakness() > 2.0;
        (self.rejected > rejected_max && share_due > SHARE_MAX)
            || (has_no_clusters && share_due > 1.0)
            || self.accepted.len() > ACCEPTED_MAX
    }

    /// The share of the contenders for this limit that are from the later half of the partitions.
    fn late_share(&self, limit: f64) -> f64 {
        let contenders = self.accepted.iter().filter(|contender| contender.low <= sorting_bits(limit));
        let late = contenders.clone().filter(|contender| contender.rank >= self.partitions / 2);
        late.count() as f64 / contenders.count().max(1) as f64
    }
}

impl Nearest<'_> {
    /// Searches the documents that `accepts` takes, of which there are at most `len_max`. Returns
    /// false if that is left to the column.
    pub(super) fn probe_partitions(&mut self, len_max: u64, deviations: f64, accepts: &dyn Fn(u64) -> bool) -> bool {
        let (view, vectors, target, documents) = (self.view, self.vectors, &self.probe.target, self.tally.documents);
        let has_all = target.space.has_partitions() && self.tally.is_complete();
        let Some(effort) = self.probe.effort.filter(|_| has_all) else { return false };
        let thoroughness = (f64::from(effort) / f64::from(Hnsw::DEFAULT.ef_runtime)).sqrt();
        let cells_min = CELLS_PER_RESULT * thoroughness * self.count.max(RESULTS_MIN) as f64;
        let is_selective = len_max < documents && cells_min > SHARE_MAX * len_max as f64;
        if is_selective || self.tally.strays > documents / DOCUMENTS_PER_STRAY {
            return false;
        }
        let Some((top, point)) = vectors.top(&view).zip(target.point()) else { return false };
        let (gauge, conversion) = (Gauge::new(target.space, point), Conversion::new(target));
        let center = target.space.center_point(&vectors.centers(&view, &self.tally).current);
        if !gauge.resolves(&center) {
            return false;
        }
        let rejected_max = documents / vectors.codes().page_ids / PAGES_PER_REJECTION;

        let mut walk = Walk::new(view, vectors, top, &gauge, (BREADTH * thoroughness) as usize);
        let (progress, mut next_check, mut found) = (RefCell::new(Progress::default()), 0, Vec::new());
        let judge = &mut |contender: Contender| progress.borrow_mut().judge(contender, accepts(contender.id));
        while let Some(number) = walk.next(0) {
            let (partition, rank) = (vectors.partition(view, number), progress.borrow().partitions);
            let limit = conversion.square(self.limit);
            gauge.scan(&partition.centroid, &partition.cells, deviations + EXTRA_DEVIATIONS, limit, &mut found);
            self.propose(found.drain(..).map(|(id, square)| (id, conversion.distance(square))), rank, judge);

            let mut seen = progress.borrow_mut();
            seen.partitions += 1;
            seen.cells += partition.len();
            seen.explained += partition.explained_share(&center);
            let cells_due = cells_min * seen.difficulty();
            if seen.needs_column(cells_due / documents as f64, rejected_max) {
                self.start_over();
                return false;
            }
            if rank >= next_check && seen.cells as f64 >= cells_due {
                drop(seen);
                self.measure(usize::MAX, judge);
                if self.limit < f64::INFINITY
                    && progress.borrow().late_share(self.limit) <= LATE_SHARE_MAX / thoroughness
                {
                    break;
                }
                next_check = rank + rank / 4;
            }
        }
        self.measure(usize::MAX, judge);
        if self.tally.strays > 0 {
            self.scan_codes(Some(vectors.strays().ids(view, 0)), deviations, judge);
        }
        true
    }
}
