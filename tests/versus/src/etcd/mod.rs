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

use crate::flags::Flags;
use crate::outboard;
use crate::process::folder;
use crate::redis::lineup;
use crate::redis::peer::Peer;
use crate::results::ratios::Goal;
use crate::results::{Benchmark, Figures, Options, P50_MS, P99_MS, RATE, figures};
use crate::site::Local;
use anyhow::Result;
use std::path::Path;
use std::time::Duration;

pub(crate) const BENCHMARK: Benchmark =
    Benchmark { name: "etcd", sections: page::sections, goals: &GOALS, appendix: |_| None };
const GOALS: [Goal; 3] = [
    Goal::new(LOADS[0].title, Peer::Etcd, 5.0),
    Goal::new(LOADS[1].title, Peer::Etcd, 5.0),
    Goal::new(LOADS[2].title, Peer::Etcd, 5.0),
];
const USAGE: &str = "--outboard <path> --against <[name=]path> --etcd etcd";
/// Connections of etcd's client; `outboard bench` uses its own default.
const DEFAULT_CONNECTIONS: usize = 16;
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
    let connections_usage = format!("--etcd-connections {DEFAULT_CONNECTIONS}");
    let flags = Flags::parse(args, &[USAGE, connections_usage.as_str(), Options::USAGE])?;
    let options = Options::new(&flags)?;
    let connections = flags.number("--etcd-connections")? as usize;
    let against = flags.get("--against").map(lineup::other_build).transpose()?;
    let arguments = repeating_flags(&options, connections, against.as_ref().map(|(peer, _)| *peer));
    let program = outboard::program(&flags)?;
    let folder = folder()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let etcd_folder = folder.path().join("etcd");
    let etcd = runtime.block_on(cluster::Cluster::start(Path::new(flags.text("--etcd")), &etcd_folder, connections))?;
    runtime.block_on(etcd.fill())?;
    let (engine, mut builds) = (["--engine", "kv"].map(str::to_owned), Vec::new());
    for (peer, program) in [(Peer::Outboard, program)].into_iter().chain(against) {
        let folder = folder.path().join(builds.len().to_string());
        let cluster = outboard::Cluster::start(&program, &folder, Vec::new(), &Local, &engine)?;
        bench::fill(&cluster)?;
        builds.push((peer, cluster));
    }
    let mut run = options.new_run(&BENCHMARK, &arguments)?;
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
    BENCHMARK.finish(run, &options, || builds.iter().try_for_each(|(_, cluster)| cluster.check()))
}

/// The flags that repeat the run, with placeholders for the paths of its machine.
fn repeating_flags(options: &Options, connections: usize, against: Option<Peer>) -> String {
    let mut flags = format!("{} --etcd PATH", options.flags());
    if connections != DEFAULT_CONNECTIONS {
        flags += &format!(" --etcd-connections {connections}");
    }
    flags.extend(against.map(lineup::path_flag));
    flags
}
