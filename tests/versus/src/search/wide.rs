//! Times a FLAT index of vectors with as many dimensions as the embeddings of large models have.

use super::index::{Algorithm, Search};
use super::node::Node;
use super::options::Options;
use super::rival::Rival;
use super::side::{EXACT_QUERIES, Load, Side, row, row_alone};
use super::vectors::{self, DIMENSIONS, Vector, add, dot, noise, normalized};
use crate::figures::{markdown, rounded};
use crate::random::Random;
use anyhow::Result;

const WIDE_DIMENSIONS: usize = 1_536;
/// The length of the noise that is added to a vector of length 1.
const NOISE: f32 = 0.1;
const ROW: &str = "Exact search";

/// Returns a table for each rival, or else a table with Outboard alone.
pub(super) fn measure(options: &Options) -> Result<String> {
    let (stored, queries) = wide_vectors(options)?;
    let title = format!("{} vectors of {WIDE_DIMENSIONS} dimensions", rounded(stored.len() as f64));
    let load = Load::new(Search::Exact, &stored, &queries, options.queries.min(EXACT_QUERIES));
    let mut node = Node::with_vectors(options, &options.engine, Algorithm::Flat, &stored)?;
    let rivals = Rival::all(options);
    if rivals.is_empty() {
        let row = row_alone(options, ROW, &mut Side::new(&mut node, &load)?)?;
        return Ok(markdown(&[&title, "Outboard"], [row].into_iter()));
    }
    let mut tables = Vec::new();
    for rival in rivals {
        let mut other = rival.start(options, Algorithm::Flat, &stored)?;
        let row = row(options, ROW, &mut [Side::new(&mut node, &load)?, Side::new(&mut *other, &load)?])?;
        tables.push(rival.table(&title, vec![row]));
    }
    Ok(tables.join("\n\n"))
}

/// Returns the vectors and the queries. They come from the embeddings, or else from generated
/// vectors, through a random linear map. Such a map roughly keeps the distances.
fn wide_vectors(options: &Options) -> Result<(Vec<Vector>, Vec<Vector>)> {
    let count = options.vectors / 5;
    let (stored, queries) = match &options.embeddings {
        Some(file) => vectors::read(file, count)?,
        None => vectors::generate(count),
    };
    let mut random = Random::seeded(1);
    let matrix: Vec<Vector> = (0..WIDE_DIMENSIONS).map(|_| noise(&mut random, DIMENSIONS)).collect();
    let mut widen = |vector: &Vector| {
        let mut wide = normalized(matrix.iter().map(|weights| dot(weights, vector)).collect());
        // Without noise, all vectors would lie in a subspace of the original dimensions.
        add(&mut wide, NOISE, &normalized(noise(&mut random, WIDE_DIMENSIONS)));
        normalized(wide)
    };
    Ok((stored.iter().map(&mut widen).collect(), queries.iter().map(&mut widen).collect()))
}
