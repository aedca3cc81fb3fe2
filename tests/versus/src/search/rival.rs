//! The servers that Outboard's engine is compared with. Each gets a table of its own.

use super::index::{Algorithm, Index};
use super::node::Node;
use super::options::Options;
use super::pgvector::Pgvector;
use super::vectors::Vector;
use crate::figures::markdown;
use anyhow::Result;
use std::path::Path;

#[derive(Clone, Copy)]
pub(super) enum Rival<'a> {
    /// Has the directory with PostgreSQL's programs.
    Pgvector(&'a Path),
    /// Has another engine, which runs on the same program.
    Baseline(&'a str),
}

impl Rival<'_> {
    /// Returns the rivals that the arguments name.
    pub(super) fn all(options: &Options) -> Vec<Rival<'_>> {
        let pgvector = options.postgres.as_deref().map(Rival::Pgvector);
        let baseline = options.baseline.as_deref().map(Rival::Baseline);
        pgvector.into_iter().chain(baseline).collect()
    }

    /// Starts the server with these vectors. For `FLAT`, pgvector scans its table.
    pub(super) fn start(self, options: &Options, algorithm: Algorithm, vectors: &[Vector]) -> Result<Box<dyn Index>> {
        match self {
            Rival::Pgvector(programs) => {
                let mut pgvector = Pgvector::with_vectors(programs, vectors)?;
                if algorithm == Algorithm::Hnsw {
                    pgvector.build_index()?;
                }
                Ok(Box::new(pgvector))
            }
            Rival::Baseline(engine) => Ok(Box::new(Node::with_vectors(options, engine, algorithm, vectors)?)),
        }
    }

    pub(super) fn table(self, title: &str, rows: Vec<Vec<String>>) -> String {
        let name = match self {
            Rival::Pgvector(_) => "pgvector",
            Rival::Baseline(_) => "Baseline",
        };
        markdown(&[title, "Outboard", name, "Ratio"], rows.into_iter())
    }
}
