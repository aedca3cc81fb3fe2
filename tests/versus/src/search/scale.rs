//! Compares an index of generated vectors with an index of a tenth of them.

use super::index::{Algorithm, Search};
use super::node::Node;
use super::options::Options;
use super::side::{Load, Side, row};
use super::vectors;
use crate::figures::{markdown, rounded};
use anyhow::Result;

/// Limits the queries for the recall, because each exact answer takes a scan of all vectors.
const RECALL_QUERIES: usize = 100;

pub(super) fn measure(options: &Options) -> Result<String> {
    let (stored, queries) = vectors::generate(options.generated);
    let sets = [&stored[..], &stored[..stored.len() / 10]];
    let mut many = Node::with_vectors(options, &options.engine, Algorithm::Hnsw, sets[0])?;
    let mut few = Node::with_vectors(options, &options.engine, Algorithm::Hnsw, sets[1])?;
    let loads = sets.map(|set| Load::new(Search::Approximate, set, &queries, options.queries.min(RECALL_QUERIES)));
    let mut sides = [Side::new(&mut many, &loads[0])?, Side::new(&mut few, &loads[1])?];
    let row = row(options, "Ten nearest, default setting", &mut sides)?;
    let sizes = sets.map(|set| rounded(set.len() as f64));
    Ok(markdown(&["Generated vectors", &sizes[0], &sizes[1], "Ratio"], [row].into_iter()))
}
