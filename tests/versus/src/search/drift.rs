//! Finds out whether the past of an index makes its queries slower or less accurate. Each row
//! compares a used index with a clean one, which has got the same final documents once and in a
//! mixed order.

use super::index::{Algorithm, Index, Search};
use super::node::Node;
use super::options::Options;
use super::side::{Load, Side, row};
use super::vectors::{self, DIMENSIONS, Vector, add, noise, normalized};
use crate::figures::{markdown, rounded};
use crate::random::{Random, mix};
use anyhow::{Context, Result};

const PLACEHOLDERS: usize = 128;
/// The length of the common direction that is added to each embedding of length 1.
const SHIFT: f32 = 3.0;

pub(super) fn measure(options: &Options) -> Result<String> {
    let file = options.embeddings.as_ref().context("the part drift needs --embeddings")?;
    let (embeddings, queries) = vectors::read(file, options.vectors)?;
    let mut rows = shifted_rows(options, &embeddings, &queries)?;
    rows.push(deletion_row(options, &embeddings, &queries)?);
    Ok(markdown(&["Ten nearest", "Used index", "Clean index", "Ratio"], rows.into_iter()))
}

/// Searches a fifth of the embeddings in indexes that first had other vectors. The embeddings are
/// shifted, because those of many models lie off the origin, where a wrong center matters.
fn shifted_rows(options: &Options, embeddings: &[Vector], queries: &[Vector]) -> Result<Vec<Vec<String>>> {
    let count = embeddings.len() / 5;
    let mut random = Random::default();
    let direction = normalized(noise(&mut random, DIMENSIONS));
    let earlier_direction = normalized(noise(&mut random, DIMENSIONS));
    let stored = shifted(&embeddings[..count], &direction);
    let earlier = shifted(&embeddings[count..2 * count], &earlier_direction);
    let queries = shifted(queries, &direction);
    let placeholders = vec![vec![1.0; DIMENSIONS]; PLACEHOLDERS];
    let ids = Vec::from_iter(0..count);

    let mut rows = Vec::new();
    for (algorithm, search) in [(Algorithm::Hnsw, Search::Approximate), (Algorithm::Flat, Search::Exact)] {
        let load = Load::new(search, &stored, &queries, options.queries);
        let mut clean = clean_node(options, algorithm, &stored)?;
        let mut compare = |past: &str, mut used: Node| {
            used.load(&stored, &ids)?;
            let name = row_name(past, algorithm, count);
            row(options, &name, &mut [Side::new(&mut used, &load)?, Side::new(&mut clean, &load)?])
        };

        let mut emptied = Node::with_vectors(options, &options.engine, algorithm, &placeholders)?;
        emptied.delete(&Vec::from_iter(0..PLACEHOLDERS))?;
        rows.push(compare("After placeholders", emptied)?);

        // The final vectors overwrite these, because they have the same ids.
        let outdated = Node::with_vectors(options, &options.engine, algorithm, &earlier)?;
        rows.push(compare("After drift", outdated)?);
    }
    Ok(rows)
}

/// Searches a tenth of the embeddings in an index that first had them all.
fn deletion_row(options: &Options, embeddings: &[Vector], queries: &[Vector]) -> Result<Vec<String>> {
    let count = embeddings.len() / 10;
    let stored = &embeddings[..count];
    // The ids below `count` remain. This order gives one of them to every tenth write.
    let mut ids: Vec<usize> = (0..10 * count).map(|write| write % 10 * count + write / 10).collect();
    let mut used = Node::empty(options, &options.engine, Algorithm::Hnsw, DIMENSIONS)?;
    used.load(embeddings, &ids)?;
    ids.retain(|id| *id >= count);
    used.delete(&ids)?;

    let mut clean = clean_node(options, Algorithm::Hnsw, stored)?;
    let load = Load::new(Search::Approximate, stored, queries, options.queries);
    let name = row_name("After deleting nine in ten", Algorithm::Hnsw, count);
    row(options, &name, &mut [Side::new(&mut used, &load)?, Side::new(&mut clean, &load)?])
}

fn clean_node(options: &Options, algorithm: Algorithm, stored: &[Vector]) -> Result<Node> {
    let mut ids = Vec::from_iter(0..stored.len());
    ids.sort_by_key(|id| mix(*id as u64));
    let mut node = Node::empty(options, &options.engine, algorithm, DIMENSIONS)?;
    node.load(stored, &ids)?;
    Ok(node)
}

fn shifted(vectors: &[Vector], direction: &Vector) -> Vec<Vector> {
    let shift = |vector: &Vector| {
        let mut sum = vector.clone();
        add(&mut sum, SHIFT, direction);
        normalized(sum)
    };
    vectors.iter().map(shift).collect()
}

fn row_name(past: &str, algorithm: Algorithm, count: usize) -> String {
    format!("{past}, {} of {}", algorithm.name(), rounded(count as f64))
}
