//! What the benchmark needs from a server that stores vectors.

use super::vectors::{Vector, WIDE_TAG, narrow_tag};
use anyhow::Result;
use std::time::Instant;

/// Number of writes that are sent before their replies are read.
pub(super) const PIPELINE: usize = 100;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Algorithm {
    Hnsw,
    Flat,
}

impl Algorithm {
    pub(super) fn name(self) -> &'static str {
        match self {
            Algorithm::Hnsw => "HNSW",
            Algorithm::Flat => "FLAT",
        }
    }
}

/// A kind of query.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Search {
    Approximate,
    /// Among the vectors with a tag that 1 % of them have.
    Filtered,
    /// Like `Filtered`, but PostgreSQL reads a B-tree of the tags instead of its HNSW index.
    FilteredByTree,
    /// Among the vectors with a tag that half of them have.
    FilteredWidely,
    Exact,
}

impl Search {
    /// Returns the tag that the query with this number asks for.
    pub(super) fn tag(self, number: usize) -> Option<usize> {
        match self {
            Search::Filtered | Search::FilteredByTree => Some(narrow_tag(number)),
            Search::FilteredWidely => Some(WIDE_TAG),
            Search::Approximate | Search::Exact => None,
        }
    }

    pub(super) fn has_filter(self) -> bool {
        self.tag(0).is_some()
    }
}

pub(super) trait Index {
    /// Writes these of the vectors in one pipeline, and waits until they are on disk.
    fn write(&mut self, vectors: &[Vector], ids: &[usize]) -> Result<()>;

    /// Prepares the following queries. `ef` is `EF_RUNTIME` or `hnsw.ef_search`, unless the
    /// server's default applies.
    fn prepare(&mut self, search: Search, ef: Option<usize>) -> Result<()>;

    /// Returns the ids of the nearest vectors.
    fn nearest(&mut self, query: &Vector, tag: Option<usize>) -> Result<Vec<usize>>;

    /// Writes any number of vectors in the order of `ids`, and returns the writes per second.
    fn load(&mut self, vectors: &[Vector], ids: &[usize]) -> Result<f64> {
        let began = Instant::now();
        for pipeline in ids.chunks(PIPELINE) {
            self.write(vectors, pipeline)?;
        }
        Ok(ids.len() as f64 / began.elapsed().as_secs_f64())
    }
}
