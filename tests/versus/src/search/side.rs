//! Times the queries of an index and finds their recall. A row compares two such sides, which take
//! turns round by round.

use super::index::{Index, Search};
use super::options::Options;
use super::vectors::{self, RESULTS, Vector};
use crate::figures::{in_turns, median, ms};
use anyhow::Result;
use std::time::{Duration, Instant};

pub(super) const RECALL_GOAL: f64 = 0.95;
/// Limits the queries for the recall of an exact search, which is slow.
pub(super) const EXACT_QUERIES: usize = 30;
/// The greatest `hnsw.ef_search` that pgvector accepts.
const EF_MAX: usize = 1_000;
const ROUND_TIME: Duration = Duration::from_secs(1);

/// Returns the name, the time and the recall of each side, and the ratio of the times.
pub(super) fn row(options: &Options, name: &str, sides: &mut [Side; 2]) -> Result<Vec<String>> {
    // This also warms the caches.
    let recalls = [sides[0].recall()?, sides[1].recall()?];
    let times = in_turns(name, options.rounds, |side| Ok([sides[side].query_ms()?]))?.map(|[time]| time);
    let cell = |side: usize| sides[side].cell(times[side], recalls[side]);
    Ok(vec![name.to_owned(), cell(0), cell(1), format!("{:.2}", times[0] / times[1])])
}

/// Returns the name, and the time and the recall of one side that is compared with nothing.
pub(super) fn row_alone(options: &Options, name: &str, side: &mut Side) -> Result<Vec<String>> {
    let recall = side.recall()?;
    let times = (0..options.rounds).map(|_| side.query_ms()).collect::<Result<_>>()?;
    Ok(vec![name.to_owned(), side.cell(median(times), recall)])
}

/// Queries with their tags, and the exact answers to the first of them.
pub(super) struct Load<'a> {
    search: Search,
    queries: Vec<(&'a Vector, Option<usize>)>,
    answers: Vec<Vec<usize>>,
}

impl<'a> Load<'a> {
    pub(super) fn new(search: Search, stored: &[Vector], queries: &'a [Vector], answers: usize) -> Load<'a> {
        let tags = (0..).map(|number| search.tag(number));
        let queries: Vec<_> = queries.iter().zip(tags).collect();
        let answers = vectors::nearest(stored, &queries[..answers]);
        Load { search, queries, answers }
    }
}

/// An index under a load.
pub(super) struct Side<'a> {
    index: &'a mut dyn Index,
    load: &'a Load<'a>,
    ef: Option<usize>,
    /// The number of the query to time next.
    next: usize,
    /// Whether a query has had fewer than ten results with this setting.
    has_short_reply: bool,
}

impl<'a> Side<'a> {
    pub(super) fn new(index: &'a mut dyn Index, load: &'a Load<'a>) -> Result<Side<'a>> {
        index.prepare(load.search, None)?;
        Ok(Side { index, load, ef: None, next: load.answers.len(), has_short_reply: false })
    }

    pub(super) fn prepare(&mut self, search: Search, ef: Option<usize>) -> Result<()> {
        (self.ef, self.has_short_reply) = (ef, false);
        self.index.prepare(search, ef)
    }

    /// Chooses the lowest setting that reaches the recall, or else the highest setting.
    pub(super) fn tune(&mut self) -> Result<()> {
        let (mut too_low, mut enough) = (0, EF_MAX);
        while too_low + 1 < enough {
            // High settings are slow, so the search doubles its way up before it bisects.
            let ef = too_low.midpoint(enough).min(RESULTS.max(2 * too_low));
            self.prepare(self.load.search, Some(ef))?;
            if self.recall()? >= RECALL_GOAL { enough = ef } else { too_low = ef }
        }
        self.prepare(self.load.search, Some(enough))
    }

    fn recall(&mut self) -> Result<f64> {
        let mut hits = 0;
        for (number, answer) in self.load.answers.iter().enumerate() {
            let found = self.query(number)?;
            hits += answer.iter().filter(|id| found.contains(id)).count();
        }
        Ok(hits as f64 / (RESULTS * self.load.answers.len()) as f64)
    }

    /// Runs one round, and returns the mean time of a query.
    fn query_ms(&mut self) -> Result<f64> {
        let (began, first) = (Instant::now(), self.next);
        while began.elapsed() < ROUND_TIME {
            self.query(self.next % self.load.queries.len())?;
            self.next += 1;
        }
        Ok(ms(began.elapsed()) / (self.next - first) as f64)
    }

    fn cell(&self, time_ms: f64, recall: f64) -> String {
        let ef = self.ef.map_or_else(String::new, |ef| format!(", ef {ef}"));
        let short = if self.has_short_reply { ", some replies short" } else { "" };
        format!("{time_ms:.2} ms (recall {recall:.3}{ef}{short})")
    }

    fn query(&mut self, number: usize) -> Result<Vec<usize>> {
        let (query, tag) = self.load.queries[number];
        let found = self.index.nearest(query, tag)?;
        self.has_short_reply |= found.len() < RESULTS;
        Ok(found)
    }
}
