//! Benchmarks three Outboard nodes against other servers of the Redis protocol. `redis-benchmark`
//! runs on each of them in turn, round by round, so that changes in the speed of the machine affect
//! all of them. While one is measured, the others are idle.
//!
//! `peer.rs` describes and starts the servers, `load.rs` lists the loads, `contestant.rs` runs one
//! on a server, `goals.rs` has the ratios to reach, and `report.rs` prints the medians.
//! `summary.rs` reads a saved run, `picture.rs` draws it, and `page.rs` puts it into `README.md`.

mod bullmq;
mod contestant;
mod goals;
mod load;
mod page;
mod peer;
mod picture;
mod protocol;
mod report;
mod summary;

use crate::outboard;
use anyhow::{Context, Result, bail, ensure};
use bullmq::Bullmq;
use contestant::Contestant;
use load::{LOADS, Load};
use peer::Peer;
use report::Report;
use std::path::PathBuf;

/// Number of keys. All of them are written before gets are measured.
const KEYS: u64 = 100_000;
const CLIENTS: u32 = 50;

/// Number of requests that cost about as much as one job of BullMQ.
const REQUESTS_PER_JOB: u64 = 10;

/// What the client reports.
#[derive(Copy, Clone, Debug)]
struct Rate {
    per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
}

/// Result of a measurement.
#[derive(Copy, Clone, Debug)]
struct Measured {
    rate: Rate,
    /// Processor time of all processes of the server for one request or job, in microseconds.
    processor_us: f64,
}

/// Runs all measurements and prints the results.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let arguments = Arguments::parse(args)?;
    let programs = [
        (Peer::Outboard, Some(arguments.outboard.clone().map_or_else(outboard::build, Ok)?)),
        (Peer::Earlier, arguments.against.clone()),
        (Peer::Valkey, arguments.valkey.as_ref().map(|folder| folder.join("valkey-server"))),
        (Peer::Kvrocks, arguments.kvrocks.clone()),
        (Peer::RaftKv, arguments.raft_kv.clone()),
        (Peer::RedisSynced, Some("redis-server".into())),
        (Peer::Redis, Some("redis-server".into())),
    ];
    let valkey_benchmark = arguments.valkey.as_ref().map(|folder| folder.join("valkey-benchmark"));
    let folder = crate::folder()?;
    let is_chosen =
        |load: &Load| arguments.tests.as_ref().is_none_or(|tests| tests.iter().any(|test| test == load.test));
    let needs_bullmq = LOADS.iter().any(|load| load.test == "bullmq" && is_chosen(load));
    let bullmq = needs_bullmq.then(|| Bullmq::install(&folder.path().join("bullmq"))).transpose()?;
    let start = |(peer, program): (Peer, Option<PathBuf>)| {
        let started = peer.start(&program?, &folder.path().join(format!("{peer:?}")));
        Some(started.map(|servers| Contestant::new(peer, servers, valkey_benchmark.clone())))
    };
    let contestants: Vec<Contestant> = programs.into_iter().filter_map(start).collect::<Result<_>>()?;
    let build = arguments.build.clone().unwrap_or_else(report::checkout);
    let mut report = Report::new(contestants.iter().map(Contestant::peer).collect(), arguments.requests, build);
    eprintln!("{}", report.title());
    for contestant in &contestants {
        contestant.fill()?;
    }
    for number in 1..=arguments.rounds {
        for load in LOADS.into_iter().filter(is_chosen) {
            // The order rotates, so that no server is always first.
            let mut turn: Vec<usize> = (0..contestants.len()).collect();
            turn.rotate_left(number as usize % contestants.len());
            turn.retain(|index| contestants[*index].supports(load));
            for index in turn {
                let contestant = &contestants[index];
                contestant.prepare(load, arguments.requests)?;
                let measured = match bullmq.as_ref().filter(|_| load.test == "bullmq") {
                    Some(bullmq) => contestant.run_jobs(bullmq, arguments.requests.div_ceil(REQUESTS_PER_JOB))?,
                    None => contestant.run(load, arguments.requests)?,
                };
                report.push(load, contestant.peer(), measured);
            }
            eprintln!("round {number}  {}", report.last(load));
        }
    }
    for contestant in &contestants {
        contestant.check()?;
    }
    if arguments.json {
        println!("{:#}", report.document());
    } else {
        println!("{}", report.text()?);
    }
    if arguments.publish {
        page::publish(&report.document())?;
    }
    Ok(())
}

/// Makes the table and the picture of the page from a saved run.
pub(crate) fn draw(mut args: impl Iterator<Item = String>) -> Result<()> {
    let file = args.next().map_or_else(page::results_file, PathBuf::from);
    ensure!(args.next().is_none(), "too many arguments; usage: draw [FILE]");
    page::publish(&page::read_run(&file)?)
}

/// Help for the command-line arguments.
const USAGE: &str = "[--requests 100000] [--rounds 3] [--tests set,get,…] [--outboard PATH] [--against PATH] \
                     [--valkey DIR] [--kvrocks PATH] [--raft-kv PATH] [--json] [--publish] [--build NAME]";

/// Command-line arguments.
#[derive(Default, Debug)]
struct Arguments {
    requests: u64,
    rounds: u32,
    outboard: Option<PathBuf>,
    /// Path of an earlier version of Outboard.
    against: Option<PathBuf>,
    /// Path of the program of raft-kv.
    raft_kv: Option<PathBuf>,
    /// Directory with valkey-server and valkey-benchmark, of version 9 or later.
    valkey: Option<PathBuf>,
    /// Path of the program of Kvrocks, of version 2.14 or later.
    kvrocks: Option<PathBuf>,
    /// The tests to run; `None` for all.
    tests: Option<Vec<String>>,
    json: bool,
    /// Whether the results replace those of the page.
    publish: bool,
    /// Name of the measured build; `None` for the commit of the checkout.
    build: Option<String>,
}

impl Arguments {
    fn parse(mut args: impl Iterator<Item = String>) -> Result<Arguments> {
        let mut arguments = Arguments { requests: 100_000, rounds: 3, ..Arguments::default() };
        while let Some(argument) = args.next() {
            let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--requests" => arguments.requests = value()?.parse()?,
                "--rounds" => arguments.rounds = value()?.parse()?,
                "--outboard" => arguments.outboard = Some(value()?.into()),
                "--against" => arguments.against = Some(value()?.into()),
                "--raft-kv" => arguments.raft_kv = Some(value()?.into()),
                "--valkey" => arguments.valkey = Some(value()?.into()),
                "--kvrocks" => arguments.kvrocks = Some(value()?.into()),
                "--tests" => arguments.tests = Some(value()?.split(',').map(str::to_owned).collect()),
                "--json" => arguments.json = true,
                "--publish" => arguments.publish = true,
                "--build" => arguments.build = Some(value()?),
                _ => bail!("unknown argument {argument}; usage: redis {USAGE}"),
            }
        }
        if arguments.requests == 0 || arguments.rounds == 0 {
            bail!("--requests and --rounds must not be 0");
        }
        ensure!(
            arguments.kvrocks.is_none() || arguments.valkey.is_some(),
            "--kvrocks needs --valkey, because only valkey-benchmark can send WAIT after each write"
        );
        let runs = |name: &str| arguments.tests.as_ref().is_none_or(|tests| tests.iter().any(|test| test == name));
        ensure!(runs("lpush") || !runs("rpop"), "the test rpop needs lpush, which fills its list");
        if let Some(test) = arguments.tests.iter().flatten().find(|test| LOADS.iter().all(|load| load.test != *test)) {
            bail!("there is no test {test}");
        }
        Ok(arguments)
    }
}
