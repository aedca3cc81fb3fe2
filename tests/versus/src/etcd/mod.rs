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

mod baseline;
mod bench;
mod cluster;
mod page;

use crate::outboard;
use crate::process::folder;
use crate::redis::lineup;
use crate::redis::peer::Peer;
use crate::results::ratios::Goal;
use crate::results::{Benchmark, Figures, Options, P50_MS, P99_MS, RATE, figures};
use crate::site::Local;
use anyhow::{Context, Result, ensure};
use std::path::PathBuf;
use std::time::Duration;

pub(crate) const BENCHMARK: Benchmark = Benchmark { name: "etcd", sections: page::sections, goals: &GOALS };
const GOALS: [Goal; 3] = [
    Goal::new(LOADS[0].title, Peer::Etcd, 5.0),
    Goal::new(LOADS[1].title, Peer::Etcd, 5.0),
    Goal::new(LOADS[2].title, Peer::Etcd, 5.0),
];
/// The name under which a run records the lower bounds of the machine.
const BASELINE: &str = "baseline";
/// Size of a value, in bytes.
const VALUE_BYTES: usize = 256;
/// Small enough that every key can be written before gets are measured.
const KEYS: u64 = 10_000;
/// Time at the start of each measurement that is not counted.
const WARMUP: Duration = Duration::from_secs(1);

/// A load that both systems get.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
struct Load {
    title: &'static str,
    is_get: bool,
    clients: usize,
}

/// The last load measures latency.
const LOADS: [Load; 4] = [
    Load { title: "put, 50 clients", is_get: false, clients: 50 },
    Load { title: "put, 256 clients", is_get: false, clients: 256 },
    Load { title: "linearizable get, 50 clients", is_get: true, clients: 50 },
    Load { title: "put, 1 client", is_get: false, clients: 1 },
];

/// Result of a measurement.
#[derive(Copy, Clone, Debug)]
struct Measured {
    per_second: f64,
    p50_us: f64,
    p99_us: f64,
    errors: u64,
}

impl Measured {
    fn figures(self) -> Figures {
        let Measured { per_second, p50_us, p99_us, errors } = self;
        figures([(RATE, per_second), (P50_MS, p50_us / 1e3), (P99_MS, p99_us / 1e3), ("errors", errors as f64)])
    }
}

enum Contestant<'a> {
    Outboard(&'a outboard::Cluster),
    Etcd,
}

/// Runs all measurements and prints the results.
pub(crate) fn run(args: impl Iterator<Item = String>) -> Result<()> {
    let arguments = Arguments::parse(args)?;
    let (options, folder) = (&arguments.options, folder()?);
    let program = arguments.outboard.clone().map_or_else(outboard::build, Ok)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let etcd_folder = folder.path().join("etcd");
    let etcd = runtime.block_on(cluster::Cluster::start(&arguments.etcd, &etcd_folder, arguments.connections))?;
    runtime.block_on(etcd.fill())?;
    let (engine, mut builds) = (["--engine", "kv"].map(str::to_owned), Vec::new());
    for (peer, program) in [(Peer::Outboard, program)].into_iter().chain(arguments.against.clone()) {
        let folder = folder.path().join(builds.len().to_string());
        let cluster = outboard::Cluster::start(&program, &folder, Vec::new(), &Local, &engine)?;
        bench::fill(&cluster)?;
        builds.push((peer, cluster));
    }
    let mut run = options.new_run(&BENCHMARK, &arguments.flags())?;
    run.set_fact("etcd", etcd.version());
    for load in LOADS {
        run.record(BASELINE, Peer::Outboard, baseline::measure(folder.path())?);
        let servers = builds.iter().map(|(peer, cluster)| (*peer, Contestant::Outboard(cluster)));
        run.alternate(load.title, options.rounds, servers.chain([(Peer::Etcd, Contestant::Etcd)]), |server| {
            let measured = match server {
                Contestant::Outboard(cluster) => bench::measure(cluster, load, options.length)?,
                Contestant::Etcd => runtime.block_on(etcd.measure(load, options.length))?,
            };
            Ok(measured.figures())
        })?;
    }
    BENCHMARK.finish(run, options, || builds.iter().try_for_each(|(_, cluster)| cluster.check()))
}

/// Help for the command-line arguments.
const USAGE: &str = "[--outboard PATH] [--against [NAME=]PATH] [--etcd PATH] [--etcd-connections 16]";
const DEFAULT_CONNECTIONS: usize = 16;

/// Command-line arguments.
#[derive(Debug)]
struct Arguments {
    options: Options,
    outboard: Option<PathBuf>,
    /// Another build of Outboard, and its path.
    against: Option<(Peer, PathBuf)>,
    etcd: PathBuf,
    /// Connections of etcd's client; `outboard bench` uses its own default.
    connections: usize,
}

impl Arguments {
    fn parse(mut args: impl Iterator<Item = String>) -> Result<Arguments> {
        let mut arguments = Arguments {
            options: Options::default(),
            outboard: None,
            against: None,
            etcd: "etcd".into(),
            connections: DEFAULT_CONNECTIONS,
        };
        while let Some(argument) = args.next() {
            let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--outboard" => arguments.outboard = Some(value()?.into()),
                "--against" => arguments.against = Some(lineup::other_build(&value()?)?),
                "--etcd" => arguments.etcd = value()?.into(),
                "--etcd-connections" => arguments.connections = value()?.parse()?,
                flag => arguments.options.set(flag, value, USAGE)?,
            }
        }
        ensure!(arguments.connections > 0, "--etcd-connections must not be 0");
        Ok(arguments)
    }

    /// The flags that repeat the run, with placeholders for the paths of its machine.
    fn flags(&self) -> String {
        let mut flags = format!("{} --etcd PATH", self.options.flags());
        if self.connections != DEFAULT_CONNECTIONS {
            flags += &format!(" --etcd-connections {}", self.connections);
        }
        flags.extend(self.against.as_ref().map(|(peer, _)| lineup::path_flag(*peer)));
        flags
    }
}
