//! Compares Outboard with each rival on real embeddings.

use super::index::{Algorithm, Search};
use super::node::Node;
use super::options::{Options, Part};
use super::rival::Rival;
use super::side::{EXACT_QUERIES, Load, RECALL_GOAL, Side, row};
use super::vectors::{self, Vector};
use super::writes;
use crate::figures::rounded;
use anyhow::{Context, Result, ensure};

/// The queries of an HNSW index, with their parts and the names of their rows.
const SEARCHES: [(Part, Search, &str); 3] = [
    (Part::Nearest, Search::Approximate, "Ten nearest"),
    (Part::Filter, Search::Filtered, "Filter of 1 %"),
    (Part::Filter, Search::FilteredWidely, "Filter of 50 %"),
];

/// Runs the parts `writes`, `nearest`, `filter` and `exact`, and returns a table for each rival.
pub(super) fn measure(options: &Options) -> Result<String> {
    const PARTS: &str = "the parts writes, nearest, filter and exact";
    let file = options.embeddings.as_ref().with_context(|| format!("{PARTS} need --embeddings"))?;
    let rivals = Rival::all(options);
    ensure!(!rivals.is_empty(), "{PARTS} need --postgres or --baseline");
    let (stored, queries) = vectors::read(file, options.vectors)?;
    let title = format!("{} embeddings", rounded(stored.len() as f64));
    let mut tables = Vec::new();
    // Each rival meets a new node, because the part `writes` changes both indexes.
    for rival in rivals {
        let mut rows = Vec::new();
        if options.has_any(&[Part::Writes, Part::Nearest, Part::Filter]) {
            rows.extend(hnsw_rows(options, rival, &stored, &queries)?);
        }
        if options.has(Part::Exact) {
            rows.push(exact_row(options, rival, &stored, &queries)?);
        }
        tables.push(rival.table(&title, rows));
    }
    Ok(tables.join("\n\n"))
}

fn hnsw_rows(options: &Options, rival: Rival, stored: &[Vector], queries: &[Vector]) -> Result<Vec<Vec<String>>> {
    let held_back = if options.has(Part::Writes) { writes::count(options) } else { 0 };
    let loaded = &stored[..stored.len() - held_back];
    let mut node = Node::with_vectors(options, &options.engine, Algorithm::Hnsw, loaded)?;
    let mut other = rival.start(options, Algorithm::Hnsw, loaded)?;
    let mut rows = Vec::new();
    if options.has(Part::Writes) {
        rows.extend(writes::rows(options, [&mut node, &mut *other], stored)?);
    }
    for (_, search, name) in SEARCHES.into_iter().filter(|(part, ..)| options.has(*part)) {
        let load = Load::new(search, stored, queries, options.queries);
        let mut sides = [Side::new(&mut node, &load)?, Side::new(&mut *other, &load)?];
        rows.push(row(options, &format!("{name}, default setting"), &mut sides)?);
        // The baseline and the wide filter are compared only at the default setting.
        if matches!(rival, Rival::Baseline(_)) || search == Search::FilteredWidely {
            continue;
        }
        sides.iter_mut().try_for_each(Side::tune)?;
        rows.push(row(options, &format!("{name}, recall of {RECALL_GOAL}"), &mut sides)?);
        if search.has_filter() {
            sides[1].prepare(Search::FilteredByTree, None)?;
            rows.push(row(options, &format!("{name}, pgvector with a B-tree"), &mut sides)?);
        }
    }
    Ok(rows)
}

fn exact_row(options: &Options, rival: Rival, stored: &[Vector], queries: &[Vector]) -> Result<Vec<String>> {
    let mut node = Node::with_vectors(options, &options.engine, Algorithm::Flat, stored)?;
    let mut other = rival.start(options, Algorithm::Flat, stored)?;
    let load = Load::new(Search::Exact, stored, queries, options.queries.min(EXACT_QUERIES));
    row(options, "Exact search", &mut [Side::new(&mut node, &load)?, Side::new(&mut *other, &load)?])
}
