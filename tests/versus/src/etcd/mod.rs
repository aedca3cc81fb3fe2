//! Benchmarks Outboard against etcd.
//!
//! ```text
//! apt-get install protobuf-compiler        (etcd's client needs it)
//! cargo run --release --manifest-path tests/versus/Cargo.toml -- --etcd PATH
//! ```
//!
//! Each system runs three processes on the loopback, with data directories on the disk that
//! contains this build. etcd runs with its defaults, without TLS; Outboard runs the engine `kv`,
//! with mutual TLS. Both sync to disk before they acknowledge a write, and both serve
//! linearizable gets. Both loads run in one thread and talk to the leader: `outboard bench` for
//! Outboard, and an equivalent load on a current-thread runtime for etcd. While one system is
//! measured, the other is idle.
//!
//! The program prints the measurements next to the targets and does not fail if a target is missed.

mod bench;
mod claims;
mod cluster;
mod page;
mod report;

use crate::baseline::Baseline;
use crate::outboard;
use crate::pages::{self, COMMAND};
use crate::process::folder;
use crate::redis::lineup;
use crate::redis::peer::Peer;
use crate::site::Local;
use anyhow::{Context, Result, bail};
use report::{Report, Round};
use std::path::{Path, PathBuf};
use std::time::Duration;

const PAGE: &str = "../../host/docs/reference/speed.md";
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
    let etcd = cluster::Cluster::start(&arguments.etcd, &folder.join("etcd"), arguments.connections).await?;
    let engine = ["--engine", "kv"].map(str::to_owned);
    let start =
        |program: &Path, name| outboard::Cluster::start(program, &folder.join(name), Vec::new(), &Local, &engine);
    let outboard = start(program, "outboard")?;
    let other = arguments.against.as_ref().map(|(_, program)| start(program, "other")).transpose()?;
    let mut report = Report::new(etcd.version(), &bench::version(program)?, arguments.seconds);
    eprintln!("{}", report.title());
    etcd.fill().await?;
    bench::fill(&outboard)?;
    other.iter().try_for_each(bench::fill)?;
    for number in 1..=arguments.rounds {
        let mut round = Round::new(Baseline::measure(folder)?);
        for load in LOADS {
            let etcd_result = etcd.measure(load, duration).await?;
            let outboard_result = bench::measure(&outboard, load, duration)?;
            eprintln!("{}", report::line(&format!("round {number}"), load, ("etcd", etcd_result), outboard_result));
            let other_result = other.as_ref().map(|other| bench::measure(other, load, duration)).transpose()?;
            round.push(etcd_result, outboard_result, other_result);
        }
        eprintln!("round {number}  {}", round.baseline);
        report.push(round);
    }
    outboard.check()?;
    if arguments.json {
        println!("{:#}", report.document());
    } else {
        println!("{}", report.text());
    }
    if arguments.publish {
        let build = arguments.build.clone().unwrap_or_else(pages::checkout);
        let peer = arguments.against.as_ref().map(|(peer, _)| *peer);
        let results = page::results(&report.medians(), &build, etcd.version(), peer, arguments.rounds);
        pages::publish(PAGE, "etcd", &results, &format!("{COMMAND} {}", arguments.flags()))?;
    }
    Ok(())
}

/// Help for the command-line arguments.
const USAGE: &str = "[--seconds 10] [--rounds 3] [--outboard PATH] [--against [NAME=]PATH] [--etcd PATH] \
                     [--etcd-connections 16] [--json] [--publish] [--build NAME]";
const DEFAULT_CONNECTIONS: usize = 16;

/// Command-line arguments.
#[derive(Debug)]
struct Arguments {
    seconds: u64,
    rounds: u32,
    outboard: Option<PathBuf>,
    /// Another build of Outboard, and its path.
    against: Option<(Peer, PathBuf)>,
    etcd: PathBuf,
    /// Connections of etcd's client; `outboard bench` uses its own default.
    connections: usize,
    json: bool,
    /// Whether the results replace those of the page.
    publish: bool,
    /// Name of the measured build; `None` for the commit of the checkout.
    build: Option<String>,
}

impl Arguments {
    fn parse(mut args: impl Iterator<Item = String>) -> Result<Arguments> {
        let mut arguments = Arguments {
            seconds: 10,
            rounds: 3,
            outboard: None,
            against: None,
            etcd: "etcd".into(),
            connections: DEFAULT_CONNECTIONS,
            json: false,
            publish: false,
            build: None,
        };
        while let Some(argument) = args.next() {
            let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--seconds" => arguments.seconds = value()?.parse()?,
                "--rounds" => arguments.rounds = value()?.parse()?,
                "--outboard" => arguments.outboard = Some(value()?.into()),
                "--against" => arguments.against = Some(lineup::other_build(&value()?)?),
                "--etcd" => arguments.etcd = value()?.into(),
                "--etcd-connections" => arguments.connections = value()?.parse()?,
                "--json" => arguments.json = true,
                "--publish" => arguments.publish = true,
                "--build" => arguments.build = Some(value()?),
                _ => bail!("unknown argument {argument}; usage: {USAGE}"),
            }
        }
        if arguments.seconds == 0 || arguments.rounds == 0 || arguments.connections == 0 {
            bail!("--seconds, --rounds and --etcd-connections must not be 0");
        }
        Ok(arguments)
    }

    /// The flags that repeat the run, with placeholders for the paths of its machine.
    fn flags(&self) -> String {
        let mut flags = format!("--seconds {} --rounds {} --etcd PATH", self.seconds, self.rounds);
        if self.connections != DEFAULT_CONNECTIONS {
            flags += &format!(" --etcd-connections {}", self.connections);
        }
        flags.extend(self.against.as_ref().map(|(peer, _)| lineup::path_flag(*peer)));
        flags
    }
}
