//! Benchmarks Outboard against etcd.
//!
//! ```text
//! apt-get install etcd-server protobuf-compiler        (etcd's client needs protobuf-compiler)
//! cargo run --release --manifest-path tests/versus/Cargo.toml -- \
//!     [--seconds 10] [--rounds 3] [--outboard PATH] [--against PATH] [--etcd-connections 16] [--json]
//! ```
//!
//! Each system runs three processes on the loopback, with data directories on the disk that
//! contains this build. etcd runs with its defaults, without TLS; Outboard runs with its defaults,
//! so with mutual TLS. Both sync to disk before they acknowledge a write, and both serve
//! linearizable gets. Both loads run in one thread and talk to the leader: `outboard bench` for
//! Outboard, and an equivalent load on a current-thread runtime for etcd. While one system is
//! measured, the other is idle.
//!
//! The program prints the measurements next to the targets and does not fail if a target is missed.

mod bench;
mod claims;
mod cluster;
mod report;

use crate::process::folder;
use crate::site::Local;
use crate::{baseline, outboard};
use anyhow::{Context, Result, bail};
use report::{Report, Round};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Size of a value, in bytes.
const VALUE_BYTES: usize = 256;
/// Small enough that every key can be written before gets are measured.
const KEYS: u64 = 10_000;
/// Time at the start of each measurement that is not counted.
const WARMUP: Duration = Duration::from_secs(1);

/// A load that both systems get.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
struct Load {
    is_get: bool,
    clients: usize,
}

/// The measurements of a round. The last one measures latency.
const LOADS: [Load; 4] = [
    Load { is_get: false, clients: 50 },
    Load { is_get: false, clients: 256 },
    Load { is_get: true, clients: 50 },
    Load { is_get: false, clients: 1 },
];

/// Result of a measurement.
#[derive(Copy, Clone, Debug)]
struct Measured {
    per_second: f64,
    p50_us: f64,
    p99_us: f64,
    errors: u64,
}

/// Runs all measurements and prints the results.
pub(crate) fn run(args: impl Iterator<Item = String>) -> Result<()> {
    let arguments = Arguments::parse(args)?;
    let program = match &arguments.outboard {
        Some(path) => path.clone(),
        None => outboard::build()?,
    };
    let folder = folder()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(compare(&arguments, &program, folder.path()))
}

async fn compare(arguments: &Arguments, program: &Path, folder: &Path) -> Result<()> {
    let duration = Duration::from_secs(arguments.seconds);
    let etcd = cluster::Cluster::start(&folder.join("etcd"), arguments.connections).await?;
    let outboard = outboard::Cluster::start(program, &folder.join("outboard"), Vec::new(), &Local, &[])?;
    let earlier = arguments
        .against
        .as_ref()
        .map(|program| outboard::Cluster::start(program, &folder.join("earlier"), Vec::new(), &Local, &[]));
    let earlier = earlier.transpose()?;
    let mut report = Report::new(etcd.version(), &bench::version(program)?, arguments.seconds);
    eprintln!("{}", report.title());
    etcd.fill().await?;
    bench::fill(&outboard)?;
    earlier.iter().try_for_each(bench::fill)?;
    for number in 1..=arguments.rounds {
        let mut round = Round::new(baseline::sync_us(folder)?, baseline::round_trip_us()?);
        for load in LOADS {
            let etcd_result = etcd.measure(load, duration).await?;
            let outboard_result = bench::measure(&outboard, load, duration)?;
            eprintln!("{}", report::line(&format!("round {number}"), load, ("etcd", etcd_result), outboard_result));
            let earlier_result = earlier.as_ref().map(|earlier| bench::measure(earlier, load, duration)).transpose()?;
            round.push(etcd_result, outboard_result, earlier_result);
        }
        let bare_us = baseline::bare_write_us(folder)?;
        eprintln!("round {number}  {}, a bare write on two nodes {bare_us:.0} µs", round.baseline());
        report.push(round);
    }
    outboard.check()?;
    if arguments.json {
        println!("{:#}", report.document());
    } else {
        println!("{}", report.text());
    }
    Ok(())
}

/// Help for the command-line arguments.
const USAGE: &str = "[--seconds 10] [--rounds 3] [--outboard PATH] [--against PATH] [--etcd-connections 16] [--json]";

/// Command-line arguments.
#[derive(Debug)]
struct Arguments {
    seconds: u64,
    rounds: u32,
    outboard: Option<PathBuf>,
    /// Path of an earlier version of Outboard.
    against: Option<PathBuf>,
    /// Connections of etcd's client; `outboard bench` uses its own default.
    connections: usize,
    json: bool,
}

impl Arguments {
    fn parse(mut args: impl Iterator<Item = String>) -> Result<Arguments> {
        let mut arguments =
            Arguments { seconds: 10, rounds: 3, outboard: None, against: None, connections: 16, json: false };
        while let Some(argument) = args.next() {
            let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--seconds" => arguments.seconds = value()?.parse()?,
                "--rounds" => arguments.rounds = value()?.parse()?,
                "--outboard" => arguments.outboard = Some(value()?.into()),
                "--against" => arguments.against = Some(value()?.into()),
                "--etcd-connections" => arguments.connections = value()?.parse()?,
                "--json" => arguments.json = true,
                _ => bail!("unknown argument {argument}; usage: {USAGE}"),
            }
        }
        if arguments.seconds == 0 || arguments.rounds == 0 || arguments.connections == 0 {
            bail!("--seconds, --rounds and --etcd-connections must not be 0");
        }
        Ok(arguments)
    }
}
