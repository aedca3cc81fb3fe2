//! Benchmarks the engine `redis-stack` on three nodes with `--memory 1GiB`. Each part compares two
//! groups of servers, which take turns round by round.
//!
//! `queries.rs` compares a large index with a small one. `rates.rs` compares JSON with Kvrocks, and
//! SET with the engine `redis`. `bloom.rs` compares a Bloom filter with Kvrocks, and `series.rs` time
//! series with streams; `checked.rs` runs their loads.

mod bloom;
mod checked;
mod queries;
mod rates;
mod series;

use super::peer::{Peer, Servers};
use super::protocol::words;
use crate::figures::{in_turns, markdown, rounded};
use crate::flags::Flags;
use crate::site::Local;
use crate::{outboard, pages, process};
use anyhow::{Context, Result, ensure};
use std::path::PathBuf;

/// Measures, and returns a table.
type Part = fn(&Bench) -> Result<String>;

const USAGE: &str = "--parts queries,json,set,bloom,series --documents 1000000 --seconds 3 --rounds 5 \
                     --engine <file> --outboard <path> --valkey <dir> --kvrocks <path>";
const PARTS: [(&str, Part); 5] = [
    ("queries", queries::compare),
    ("json", rates::json),
    ("set", rates::set),
    ("bloom", bloom::compare),
    ("series", series::compare),
];

/// The programs and the length of a run.
struct Bench {
    outboard: PathBuf,
    kvrocks: Option<PathBuf>,
    valkey_benchmark: Option<PathBuf>,
    /// The name or the file of the engine with the modules.
    engine: String,
    /// The size of the large index.
    documents: u64,
    seconds: u64,
    rounds: usize,
    folder: tempfile::TempDir,
}

/// Runs the chosen parts, and prints a table for each.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let flags = Flags::parse(args, &[USAGE])?;
    let parts = flags.chosen("--parts", &PARTS)?;
    let documents = flags.number("--documents")?;
    let seconds = flags.number("--seconds")?;
    let rounds = flags.number("--rounds")? as usize;
    let kvrocks = flags.path("--kvrocks");
    let valkey_benchmark = flags.path("--valkey").map(|folder| folder.join("valkey-benchmark"));
    let has_any = |names: [&str; 2]| flags.text("--parts").split(',').any(|name| names.contains(&name));
    ensure!(documents >= queries::FEW, "--documents must be at least {}", queries::FEW);
    ensure!(kvrocks.is_some() || !has_any(["json", "bloom"]), "the parts json and bloom need --kvrocks");
    ensure!(
        valkey_benchmark.is_some() || !has_any(["json", "set"]),
        "the parts json and set need --valkey for their client"
    );
    let outboard = outboard::program(&flags)?;
    let engine = outboard::engine_with_modules(&outboard, &flags)?;
    let folder = process::folder()?;
    let bench = Bench { outboard, kvrocks, valkey_benchmark, engine, documents, seconds, rounds, folder };
    println!("{}, {}; medians of {rounds} rounds of {seconds} s", pages::checkout(), pages::machine());
    for part in parts {
        println!("\n{}", part(&bench)?);
    }
    Ok(())
}

impl Bench {
    /// Starts three nodes in a directory of this name.
    fn start(&self, name: &str, engine: &str) -> Result<Servers> {
        let flags = ["--engine", engine, "--memory", "1GiB"].map(str::to_owned);
        Peer::Outboard.start_with(&self.outboard, &self.folder.path().join(name), &Local, &flags)
    }

    /// Starts three nodes with the modules, and Kvrocks with two replicas.
    fn start_beside_kvrocks(&self, name: &str) -> Result<[(Peer, Servers); 2]> {
        let program = self.kvrocks.as_ref().context("Kvrocks is missing")?;
        let kvrocks = Peer::Kvrocks.start(program, &self.folder.path().join(format!("{name}-kvrocks")), &Local)?;
        Ok([(Peer::Outboard, self.start(name, &self.engine)?), (Peer::Kvrocks, kvrocks)])
    }

    /// Measures the sides 0 and 1 in turns. Returns a row for each of the figures that `measure`
    /// returns, with its name, both medians and their ratio.
    fn rows<const N: usize>(
        &self,
        names: [String; N],
        measure: impl FnMut(usize) -> Result<[f64; N]>,
    ) -> Result<Vec<Vec<String>>> {
        let medians = in_turns(&names.join(", "), self.rounds, measure)?;
        let row = |(figure, name): (usize, String)| {
            let [one, other] = medians.map(|side| side[figure]);
            let shown = |number: f64| if number < 100.0 { format!("{number:.1}") } else { rounded(number) };
            vec![name, shown(one), shown(other), format!("{:.2}", one / other)]
        };
        Ok(names.into_iter().enumerate().map(row).collect())
    }
}

fn table(head: [&str; 3], rows: Vec<Vec<String>>) -> String {
    markdown(&[head[0], head[1], head[2], "Ratio"], rows.into_iter())
}
