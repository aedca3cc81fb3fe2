//! The rows about vectors. Each compares two indexes, which take turns round by round.

use super::index::{Index, Search};
use super::node::Node;
use super::options::{Options, Part};
use super::pgvector::Pgvector;
use super::vectors::{self, RESULTS, Vector};
use crate::figures::{in_turns, markdown, ms, rounded};
use anyhow::{Context, Result};
use std::time::{Duration, Instant};

const RECALL_GOAL: f64 = 0.95;
/// The greatest `hnsw.ef_search` that pgvector accepts.
const EF_MAX: usize = 1_000;
const ROUND_TIME: Duration = Duration::from_secs(1);
/// Limits the queries for the recall in the slow rows, which search for no setting.
const SLOW_QUERIES: usize = 30;

/// Compares Outboard with pgvector on real embeddings.
pub(super) fn beside_pgvector(options: &Options) -> Result<String> {
    let paths = options.embeddings.as_ref().zip(options.postgres.as_ref());
    let (file, programs) = paths.context("the comparison with pgvector needs --embeddings and --postgres")?;
    let (stored, queries) = vectors::read(file, options.vectors)?;
    let round_writes = if options.has(Part::Writes) { stored.len() / 20 / options.rounds } else { 0 };
    let loaded = &stored[..stored.len() - round_writes * options.rounds];
    let mut pgvector = Pgvector::with_vectors(programs, loaded)?;
    let mut rows = Vec::new();
    if options.has_any(&[Part::Writes, Part::Nearest, Part::Filter]) {
        let mut node = Node::with_vectors(options, "HNSW", loaded)?;
        pgvector.build_index()?;
        if options.has(Part::Writes) {
            let (indexes, mut sizes): ([&mut dyn Index; 2], _) = ([&mut node, &mut pgvector], [loaded.len(); 2]);
            let [[one], [other]] = in_turns("Writes per second", options.rounds, |side| {
                sizes[side] += round_writes;
                Ok([indexes[side].load(&stored, sizes[side] - round_writes..sizes[side])?])
            })?;
            let cell = |per_second: f64| format!("{:.2} ms", 1e3 / per_second);
            rows.push(vec!["Writing a vector".into(), cell(one), cell(other), format!("{:.3}", other / one)]);
        }
        let kinds =
            [(Part::Nearest, Search::Approximate, "Ten nearest"), (Part::Filter, Search::Filtered, "Filter of 1 %")];
        for (_, search, name) in kinds.into_iter().filter(|(part, ..)| options.has(*part)) {
            let load = Load::new(search, &stored, &queries, options.queries);
            let mut sides = [Side::new(&mut node, &load)?, Side::new(&mut pgvector, &load)?];
            rows.push(row(options, &format!("{name}, default setting"), &mut sides)?);
            sides.iter_mut().try_for_each(Side::tune)?;
            rows.push(row(options, &format!("{name}, recall of {RECALL_GOAL}"), &mut sides)?);
            if search.has_filter() {
                sides[1].prepare(Search::FilteredByTree, None)?;
                rows.push(row(options, &format!("{name}, pgvector with a B-tree"), &mut sides)?);
            }
        }
    }
    if options.has(Part::Exact) {
        let mut node = Node::with_vectors(options, "FLAT", &stored)?;
        let load = Load::new(Search::Exact, &stored, &queries, options.queries.min(SLOW_QUERIES));
        rows.push(row(options, "Exact search", &mut [Side::new(&mut node, &load)?, Side::new(&mut pgvector, &load)?])?);
    }
    let title = format!("{} embeddings", rounded(stored.len() as f64));
    Ok(markdown(&[&title, "Outboard", "pgvector", "Ratio"], rows.into_iter()))
}

/// Compares an index of generated vectors with an index of a tenth of them.
pub(super) fn scale(options: &Options) -> Result<String> {
    let (stored, queries) = vectors::generate(options.generated);
    let sets = [&stored[..], &stored[..stored.len() / 10]];
    let mut many = Node::with_vectors(options, "HNSW", sets[0])?;
    let mut few = Node::with_vectors(options, "HNSW", sets[1])?;
    let loads = sets.map(|set| Load::new(Search::Approximate, set, &queries, options.queries.min(SLOW_QUERIES)));
    let mut sides = [Side::new(&mut many, &loads[0])?, Side::new(&mut few, &loads[1])?];
    let row = row(options, "Ten nearest, default setting", &mut sides)?;
    let sizes = sets.map(|set| rounded(set.len() as f64));
    Ok(markdown(&["Generated vectors", &sizes[0], &sizes[1], "Ratio"], [row].into_iter()))
}

fn row(options: &Options, name: &str, sides: &mut [Side; 2]) -> Result<Vec<String>> {
    // This also warms the caches.
    let recalls = [sides[0].recall()?, sides[1].recall()?];
    let times = in_turns(name, options.rounds, |side| Ok([sides[side].query_ms()?]))?.map(|[time]| time);
    let cell = |side: usize| {
        let ef = sides[side].ef.map_or_else(String::new, |ef| format!(", ef {ef}"));
        let short = if sides[side].has_short_reply { ", some replies short" } else { "" };
        format!("{:.2} ms (recall {:.3}{ef}{short})", times[side], recalls[side])
    };
    Ok(vec![name.to_owned(), cell(0), cell(1), format!("{:.2}", times[0] / times[1])])
}

/// Queries with their tags, and the exact answers to the first of them.
struct Load<'a> {
    search: Search,
    queries: Vec<(&'a Vector, Option<usize>)>,
    answers: Vec<Vec<usize>>,
}

impl<'a> Load<'a> {
    fn new(search: Search, stored: &[Vector], queries: &'a [Vector], answers: usize) -> Load<'a> {
        let tags = (0..).map(|number| search.has_filter().then(|| vectors::tag(number)));
        let queries: Vec<_> = queries.iter().zip(tags).collect();
        let answers = queries[..answers].iter().map(|(query, tag)| vectors::nearest(stored, query, *tag)).collect();
        Load { search, queries, answers }
    }
}

/// An index under a load.
struct Side<'a> {
    index: &'a mut dyn Index,
    load: &'a Load<'a>,
    ef: Option<usize>,
    /// The number of the query to time next.
    next: usize,
    /// Whether a query has had fewer than ten results with this setting.
    has_short_reply: bool,
}

impl<'a> Side<'a> {
    fn new(index: &'a mut dyn Index, load: &'a Load<'a>) -> Result<Side<'a>> {
        index.prepare(load.search, None)?;
        Ok(Side { index, load, ef: None, next: load.answers.len(), has_short_reply: false })
    }

    fn prepare(&mut self, search: Search, ef: Option<usize>) -> Result<()> {
        (self.ef, self.has_short_reply) = (ef, false);
        self.index.prepare(search, ef)
    }

    /// Chooses the lowest setting that reaches the recall, or else the highest setting.
    fn tune(&mut self) -> Result<()> {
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

    fn query(&mut self, number: usize) -> Result<Vec<usize>> {
        let (query, tag) = self.load.queries[number];
        let found = self.index.nearest(query, tag)?;
        self.has_short_reply |= found.len() < RESULTS;
        Ok(found)
    }
}
