//! The arguments of the benchmark.

use super::vectors::QUERIES;
use crate::{outboard, process};
use anyhow::{Context, Result, bail, ensure};
use std::path::PathBuf;
use std::process::Command;

const PARTS: &str = "writes,nearest,filter,exact,text,scale";
const USAGE: &str = "[--embeddings FILE] [--postgres BIN_DIR] [--vectors 100000] [--generated 1000000] \
                     [--documents 200000] [--queries 300] [--rounds 5] [--outboard PATH] [--engine FILE]";

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Part {
    Writes,
    Nearest,
    Filter,
    Exact,
    Text,
    Scale,
}

pub(super) struct Options {
    parts: Vec<Part>,
    pub(super) outboard: PathBuf,
    /// The name or the file of the engine with the search module.
    pub(super) engine: String,
    /// The directory with PostgreSQL's programs.
    pub(super) postgres: Option<PathBuf>,
    /// The output of `embeddings/embed.py`.
    pub(super) embeddings: Option<PathBuf>,
    /// Number of embeddings to index.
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
    pub(super) fn parse(mut args: impl Iterator<Item = String>) -> Result<Options> {
        let (mut outboard, mut engine, mut postgres, mut embeddings) = (None, None, None, None);
        let (mut vectors, mut generated, mut documents) = (100_000, 1_000_000, 200_000);
        let (mut parts, mut queries, mut rounds) = (parse_parts(PARTS)?, 300, 5);
        while let Some(argument) = args.next() {
            let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--parts" => parts = parse_parts(&value()?)?,
                "--outboard" => outboard = Some(value()?.into()),
                "--engine" => engine = Some(value()?),
                "--postgres" => postgres = Some(value()?.into()),
                "--embeddings" => embeddings = Some(value()?.into()),
                "--vectors" => vectors = value()?.parse()?,
                "--generated" => generated = value()?.parse()?,
                "--documents" => documents = value()?.parse()?,
                "--queries" => queries = value()?.parse()?,
                "--rounds" => rounds = value()?.parse()?,
                _ => bail!("unknown argument {argument}; usage: search [--parts {PARTS}] {USAGE}"),
            }
        }
        ensure!((1..=50).contains(&rounds), "--rounds must be 1 to 50");
        ensure!((1..=QUERIES).contains(&queries), "--queries must be 1 to {QUERIES}");
        ensure!([vectors, generated, documents].iter().all(|size| *size >= 1_000), "each size must be at least 1000");
        let outboard = outboard.map_or_else(outboard::build, Ok)?;
        if engine.is_none() {
            process::output(Command::new(&outboard).args(["engine", "build", "redis-stack"]))?;
        }
        let engine = engine.unwrap_or_else(|| "redis-stack".into());
        Ok(Options { parts, outboard, engine, postgres, embeddings, vectors, generated, documents, queries, rounds })
    }

    pub(super) fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    pub(super) fn has_any(&self, parts: &[Part]) -> bool {
        parts.iter().any(|part| self.has(*part))
    }
}

fn parse_parts(names: &str) -> Result<Vec<Part>> {
    let part = |name| match name {
        "writes" => Ok(Part::Writes),
        "nearest" => Ok(Part::Nearest),
        "filter" => Ok(Part::Filter),
        "exact" => Ok(Part::Exact),
        "text" => Ok(Part::Text),
        "scale" => Ok(Part::Scale),
        _ => bail!("unknown part {name}; choose from {PARTS}"),
    };
    names.split(',').map(part).collect()
}
