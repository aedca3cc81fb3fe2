//! The arguments of the benchmark.

use super::vectors::QUERIES;
use crate::flags::Flags;
use crate::outboard;
use anyhow::{Result, ensure};
use std::path::PathBuf;

const USAGE: &str = "--parts writes,nearest,filter,exact,wide,drift,text,scale --embeddings <file> \
                     --postgres <bin_dir> --vectors 100000 --generated 1000000 --documents 200000 --queries 300 \
                     --rounds 5 --memory 1GiB --outboard <path> --engine <file> --baseline <file>";
const PARTS: [(&str, Part); 8] = [
    ("writes", Part::Writes),
    ("nearest", Part::Nearest),
    ("filter", Part::Filter),
    ("exact", Part::Exact),
    ("wide", Part::Wide),
    ("drift", Part::Drift),
    ("text", Part::Text),
    ("scale", Part::Scale),
];

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Part {
    Writes,
    Nearest,
    Filter,
    Exact,
    Wide,
    Drift,
    Text,
    Scale,
}

pub(super) struct Options {
    parts: Vec<Part>,
    pub(super) outboard: PathBuf,
    /// The name or the file of the engine with the search module.
    pub(super) engine: String,
    /// The name or the file of another engine to compare with, on the same program.
    pub(super) baseline: Option<String>,
    /// The `--memory` of each node.
    pub(super) memory: String,
    /// The directory with PostgreSQL's programs.
    pub(super) postgres: Option<PathBuf>,
    /// The output of `embeddings/embed.py`.
    pub(super) embeddings: Option<PathBuf>,
    /// Number of embeddings to index. The parts `wide` and `drift` search a fraction of them.
    pub(super) vectors: usize,
    /// Number of vectors in the larger index of the part `scale`.
    pub(super) generated: usize,
    /// Number of documents in the part `text`.
    pub(super) documents: usize,
    /// Number of queries from which a recall is computed.
    pub(super) queries: usize,
    pub(super) rounds: usize,
}

impl Options {
    /// Reads the arguments, and builds the program and the engine unless they are given.
    pub(super) fn parse(args: impl Iterator<Item = String>) -> Result<Options> {
        let flags = Flags::parse(args, &[USAGE])?;
        let parts = flags.chosen("--parts", &PARTS)?;
        let vectors = flags.number("--vectors")? as usize;
        let generated = flags.number("--generated")? as usize;
        let documents = flags.number("--documents")? as usize;
        let queries = flags.number("--queries")? as usize;
        let rounds = flags.number("--rounds")? as usize;
        ensure!(rounds <= 50, "--rounds must be 1 to 50");
        ensure!(queries <= QUERIES, "--queries must be 1 to {QUERIES}");
        ensure!([vectors, generated, documents].iter().all(|size| *size >= 1_000), "each size must be at least 1000");
        let outboard = outboard::program(&flags)?;
        let engine = outboard::engine_with_modules(&outboard, &flags)?;
        let baseline = flags.get("--baseline").map(str::to_owned);
        let memory = flags.text("--memory").to_owned();
        let postgres = flags.path("--postgres");
        let embeddings = flags.path("--embeddings");
        Ok(Options {
            parts,
            outboard,
            engine,
            baseline,
            memory,
            postgres,
            embeddings,
            vectors,
            generated,
            documents,
            queries,
            rounds,
        })
    }

    pub(super) fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    pub(super) fn has_any(&self, parts: &[Part]) -> bool {
        parts.iter().any(|part| self.has(*part))
    }
}
