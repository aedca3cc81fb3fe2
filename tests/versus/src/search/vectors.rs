//! Real and generated vectors, and the exact answers to queries. A vector's id is its position.

use crate::random::Random;
use anyhow::{Context, Result, ensure};
use std::array::from_fn;
use std::path::Path;

/// Number of dimensions of the embeddings and of the generated vectors.
pub(super) const DIMENSIONS: usize = 384;
/// Number of vectors that are held out as queries.
pub(super) const QUERIES: usize = 1_000;
/// Number of results of a query.
pub(super) const RESULTS: usize = 10;
/// The tag that half of the vectors have.
pub(super) const WIDE_TAG: usize = 0;
/// Number of separate sums in a dot product.
const LANES: usize = 16;

/// A stored vector or a query has the length 1, and a multiple of [`LANES`] dimensions.
pub(super) type Vector = Vec<f32>;

/// Returns the tag of a vector. Each tag other than [`WIDE_TAG`] is on 1 % of the vectors.
pub(super) fn tag(id: usize) -> usize {
    if id.is_multiple_of(2) { WIDE_TAG } else { id % 100 }
}

/// Cycles through the tags that 1 % of the vectors have.
pub(super) fn narrow_tag(number: usize) -> usize {
    tag(2 * number + 1)
}

/// Returns the first `count` rows of a file, and its last rows as the queries.
pub(super) fn read(path: &Path, count: usize) -> Result<(Vec<Vector>, Vec<Vector>)> {
    let bytes = std::fs::read(path).with_context(|| format!("{} can't be read", path.display()))?;
    let rows = bytes.as_chunks().0.as_chunks::<DIMENSIONS>().0;
    ensure!(rows.len() >= count + QUERIES, "{} has fewer than {} rows", path.display(), count + QUERIES);
    let vector = |row: &[[u8; 4]; DIMENSIONS]| normalized(row.map(f32::from_le_bytes).to_vec());
    Ok((rows[..count].iter().map(vector).collect(), rows[rows.len() - QUERIES..].iter().map(vector).collect()))
}

/// Returns `count` vectors and the queries. Each mixes three of 1,000 topics with noise, because
/// uniform vectors would have no near neighbours.
pub(super) fn generate(count: usize) -> (Vec<Vector>, Vec<Vector>) {
    let mut random = Random::default();
    let topics: Vec<Vector> = (0..1_000).map(|_| noise(&mut random, DIMENSIONS)).collect();
    let mut vectors = std::iter::repeat_with(|| {
        let mut sum = noise(&mut random, DIMENSIONS);
        for _ in 0..3 {
            let (topic, weight) = (&topics[random.below(topics.len())], 2.0 * random.fraction() as f32);
            add(&mut sum, weight, topic);
        }
        normalized(sum)
    });
    (vectors.by_ref().take(count).collect(), vectors.take(QUERIES).collect())
}

/// Returns for each query and its tag the ids of the nearest vectors.
pub(super) fn nearest(stored: &[Vector], queries: &[(&Vector, Option<usize>)]) -> Vec<Vec<usize>> {
    // Each list has similarities and ids, with the greatest similarity first.
    let mut lists: Vec<Vec<(f32, usize)>> = vec![Vec::new(); queries.len()];
    // The queries fit into the CPU's cache, so one pass over the stored vectors serves them all.
    for (id, vector) in stored.iter().enumerate() {
        for ((query, filter), list) in queries.iter().zip(&mut lists) {
            if filter.is_some_and(|wanted| tag(id) != wanted) {
                continue;
            }
            let similarity = dot(vector, query);
            if list.get(RESULTS - 1).is_none_or(|(least, _)| similarity > *least) {
                let rank = list.partition_point(|(other, _)| *other >= similarity);
                list.insert(rank, (similarity, id));
                list.truncate(RESULTS);
            }
        }
    }
    lists.iter().map(|list| list.iter().map(|(_, id)| *id).collect()).collect()
}

/// Returns uniform numbers from -0.5 to 0.5.
pub(super) fn noise(random: &mut Random, dimensions: usize) -> Vector {
    (0..dimensions).map(|_| random.fraction() as f32 - 0.5).collect()
}

/// Adds a multiple of a vector to a sum.
pub(super) fn add(sum: &mut Vector, weight: f32, vector: &Vector) {
    for (total, number) in sum.iter_mut().zip(vector) {
        *total += weight * number;
    }
}

pub(super) fn normalized(vector: Vector) -> Vector {
    let length = dot(&vector, &vector).sqrt();
    vector.into_iter().map(|number| number / length).collect()
}

pub(super) fn dot(one: &Vector, other: &Vector) -> f32 {
    assert!(one.len() == other.len() && one.len().is_multiple_of(LANES), "the vectors fill the same number of lanes");
    // Separate sums let the compiler use SIMD.
    let mut sums = [0.0; LANES];
    for (one, other) in one.as_chunks::<LANES>().0.iter().zip(other.as_chunks::<LANES>().0) {
        sums = from_fn(|lane| sums[lane] + one[lane] * other[lane]);
    }
    sums.iter().sum()
}
