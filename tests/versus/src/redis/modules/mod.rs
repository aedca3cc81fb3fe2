//! Benchmarks the engine `redis-stack` on three nodes with `--memory 1GiB`. Each part compares two
//! groups of servers, which take turns round by round.
//!
//! `queries.rs` compares a large index with a small one. `rates.rs` compares JSON with Kvrocks, and
//! SET with the engine `redis`.

mod queries;
mod rates;

use super::lineup::{self, Lineup};
use super::peer::{Peer, Servers};
use super::protocol::words;
use crate::figures::{in_turns, markdown, rounded};
use crate::site::{Local, Site};
use crate::{pages, process};
use anyhow::{Context, Result, bail, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

const USAGE: &str = "[--parts queries,json,set] [--documents 1000000] [--seconds 3] [--rounds 5] [--engine FILE] \
                     [--outboard PATH] [--valkey DIR] [--kvrocks PATH]";
const PARTS: [&str; 3] = ["queries", "json", "set"];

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
pub(crate) fn compare(mut args: impl Iterator<Item = String>) -> Result<()> {
    let (mut parts, mut lineup, mut engine) = (PARTS.join(","), Lineup::default(), None);
    let (mut documents, mut seconds, mut rounds) = (1_000_000, 3, 5);
    while let Some(argument) = args.next() {
        let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
        match argument.as_str() {
            "--parts" => parts = value()?,
            "--documents" => documents = value()?.parse()?,
            "--seconds" => seconds = value()?.parse()?,
            "--rounds" => rounds = value()?.parse()?,
            "--engine" => engine = Some(value()?),
            flag if lineup::FLAGS.contains(&flag) => lineup.set(flag, &value()?)?,
            _ => bail!("unknown argument {argument}; usage: modules {USAGE}"),
        }
    }
    ensure!(rounds > 0 && seconds > 0, "--rounds and --seconds must not be 0");
    ensure!(documents >= queries::FEW, "--documents must be at least {}", queries::FEW);
    ensure!(parts.split(',').all(|part| PARTS.contains(&part)), "choose --parts from {}", PARTS.join(", "));
    let mut programs = lineup.programs(&[])?;
    let outboard = programs.remove(&Peer::Outboard).expect("Outboard always takes part");
    let (kvrocks, valkey_benchmark) = (programs.remove(&Peer::Kvrocks), lineup.valkey_benchmark());
    ensure!(kvrocks.is_some() || !parts.contains("json"), "the part json needs --kvrocks");
    ensure!(valkey_benchmark.is_some() || parts == "queries", "the parts json and set need --valkey for their client");
    if engine.is_none() {
        process::output(Command::new(&outboard).args(["engine", "build", "redis-stack"]))?;
    }
    let (engine, folder) = (engine.unwrap_or_else(|| "redis-stack".into()), process::folder()?);
    let bench = Bench { outboard, kvrocks, valkey_benchmark, engine, documents, seconds, rounds, folder };
    println!("{}, {}; medians of {rounds} rounds of {seconds} s", pages::checkout(), pages::machine());
    for part in parts.split(',') {
        let table = match part {
            "queries" => queries::compare(&bench)?,
            "json" => rates::json(&bench)?,
            _ => rates::set(&bench)?,
        };
        println!("\n{table}");
    }
    Ok(())
}

impl Bench {
    /// Starts three nodes in a directory of this name.
    fn start(&self, name: &str, engine: &str) -> Result<Servers> {
        Peer::Outboard.start(&self.outboard, &self.folder.path().join(name), &WithEngine(engine))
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

/// Gives local nodes their first engine and their memory.
struct WithEngine<'a>(&'a str);

impl Site for WithEngine<'_> {
    fn command(&self, program: &Path) -> Command {
        let mut command = Local.command(program);
        command.env("OUTBOARD_ENGINE", self.0).env("OUTBOARD_MEMORY", "1GiB");
        command
    }

    fn udp_route(&self, port: u16) -> Result<u16> {
        Local.udp_route(port)
    }

    fn tcp_route(&self, port: u16) -> Result<u16> {
        Local.tcp_route(port)
    }
}
