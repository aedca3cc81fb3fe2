//! What the benchmark needs from a server that stores vectors.

use super::vectors::Vector;
use anyhow::Result;
use std::ops::Range;
use std::time::Instant;

/// Number of writes that are sent before their replies are read.
pub(super) const PIPELINE: usize = 100;

/// A kind of query.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Search {
    Approximate,
    /// Among the vectors with one tag.
    Filtered,
    /// Like `Filtered`, but PostgreSQL reads a B-tree of the tags instead of its HNSW index.
    FilteredByTree,
    Exact,
}

impl Search {
    pub(super) fn has_filter(self) -> bool {
        matches!(self, Search::Filtered | Search::FilteredByTree)
    }
}

pub(super) trait Index {
    /// Writes these of the vectors in one pipeline, and waits until they are on disk.
    fn write(&mut self, vectors: &[Vector], ids: Range<usize>) -> Result<()>;

    /// Prepares the following queries. `ef` is `EF_RUNTIME` or `hnsw.ef_search`, unless the
    /// server's default applies.
    fn prepare(&mut self, search: Search, ef: Option<usize>) -> Result<()>;

    /// Returns the ids of the nearest vectors.
    fn nearest(&mut self, query: &Vector, tag: Option<usize>) -> Result<Vec<usize>>;

    /// Writes any number of vectors, and returns the writes per second.
    fn load(&mut self, vectors: &[Vector], ids: Range<usize>) -> Result<f64> {
        let began = Instant::now();
        for first in ids.clone().step_by(PIPELINE) {
            self.write(vectors, first..ids.end.min(first + PIPELINE))?;
        }
        Ok(ids.len() as f64 / began.elapsed().as_secs_f64())
    }
}
