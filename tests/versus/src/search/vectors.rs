//! Real and generated vectors, and the exact answers to queries. A vector's id is its position.

use crate::random::Random;
use anyhow::{Context, Result, ensure};
use std::array::from_fn;
use std::path::Path;

pub(super) const DIMENSIONS: usize = 384;
/// Number of vectors that are held out as queries.
pub(super) const QUERIES: usize = 1_000;
/// Number of results of a query.
pub(super) const RESULTS: usize = 10;

/// A vector of length 1.
pub(super) type Vector = [f32; DIMENSIONS];

/// Returns the tag of a vector or a query. Each tag is on 1 % of them.
pub(super) fn tag(id: usize) -> usize {
    id % 100
}

/// Returns the first `count` rows of a file, and its last rows as the queries.
pub(super) fn read(path: &Path, count: usize) -> Result<(Vec<Vector>, Vec<Vector>)> {
    let bytes = std::fs::read(path).with_context(|| format!("{} can't be read", path.display()))?;
    let rows = bytes.as_chunks().0.as_chunks::<DIMENSIONS>().0;
    ensure!(rows.len() >= count + QUERIES, "{} has fewer than {} rows", path.display(), count + QUERIES);
    let mut stored: Vec<Vector> = rows.iter().map(|row| normalized(row.map(f32::from_le_bytes))).collect();
    let queries = stored.split_off(rows.len() - QUERIES);
    stored.truncate(count);
    Ok((stored, queries))
}

/// Returns `count` vectors and the queries. Each mixes three of 1,000 topics with noise, because
/// uniform vectors would have no near neighbours.
pub(super) fn generate(count: usize) -> (Vec<Vector>, Vec<Vector>) {
    let noise = |random: &mut Random| -> Vector { from_fn(|_| random.fraction() as f32 - 0.5) };
    let mut random = Random::default();
    let topics: Vec<Vector> = (0..1_000).map(|_| noise(&mut random)).collect();
    let mut vectors = std::iter::repeat_with(|| {
        let mut sum = noise(&mut random);
        for _ in 0..3 {
            let (topic, weight) = (&topics[random.below(topics.len())], 2.0 * random.fraction() as f32);
            sum = from_fn(|at| sum[at] + weight * topic[at]);
        }
        normalized(sum)
    });
    (vectors.by_ref().take(count).collect(), vectors.take(QUERIES).collect())
}

/// Returns the ids of the vectors that are nearest to a query, in any order.
pub(super) fn nearest(stored: &[Vector], query: &Vector, filter: Option<usize>) -> Vec<usize> {
    let ids = (0..stored.len()).filter(|id| filter.is_none_or(|wanted| tag(*id) == wanted));
    let mut scored: Vec<_> = ids.map(|id| (dot(&stored[id], query), id)).collect();
    scored.select_nth_unstable_by(RESULTS - 1, |one, other| other.0.total_cmp(&one.0));
    scored[..RESULTS].iter().map(|(_, id)| *id).collect()
}

fn normalized(vector: Vector) -> Vector {
    let length = dot(&vector, &vector).sqrt();
    vector.map(|number| number / length)
}

fn dot(one: &Vector, other: &Vector) -> f32 {
    // Separate sums let the compiler use SIMD.
    let mut sums = [0.0; 16];
    for (one, other) in one.as_chunks::<16>().0.iter().zip(other.as_chunks::<16>().0) {
        sums = from_fn(|lane| sums[lane] + one[lane] * other[lane]);
    }
    sums.iter().sum()
}
