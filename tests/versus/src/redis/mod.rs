//! Benchmarks three Outboard nodes against Debian's redis-server and, optionally, an earlier
//! version of Outboard. `redis-benchmark` runs on each of them in turn, round by round, so that
//! changes in the speed of the machine affect all of them.
//!
//! The loads are those of redis-benchmark, with keys spread over 100,000. Every Outboard node syncs
//! each batch, and the requests go to the leader. redis-server runs alone: once without writing to
//! disk, as Debian's configuration does between two snapshots, and once with `appendfsync always`.
//! While one server is measured, the others are idle. With `--raft-kv`, three nodes of
//! github.com/jinyyu/raft-kv take part, which speak the Redis protocol and never sync.
//!
//! With `--valkey`, Valkey takes part in the writes without pipelines, with guarantees like
//! Outboard's: a primary and two replicas sync every write, and after each write the client waits
//! until the primary and one replica have it on disk. The last load is BullMQ.

mod bullmq;
mod contestant;
mod report;

use crate::outboard;
use anyhow::{Context, Result, bail};
use bullmq::Bullmq;
use contestant::{Contestant, Setting};
use report::Report;
use std::path::PathBuf;

/// Number of keys. All of them are written before gets are measured.
const KEYS: u64 = 100_000;
const CLIENTS: u32 = 50;

/// Number of requests that cost about as much as one job of BullMQ.
const REQUESTS_PER_JOB: u64 = 10;

/// Parameters of redis-benchmark.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
struct Load {
    /// Name of the test in redis-benchmark, or `bullmq`.
    test: &'static str,
    pipeline: u32,
    /// Factor for the number of requests, so that all measurements take about the same time.
    times: u64,
    /// The command of the test, if Valkey takes part in it.
    write: Option<&'static str>,
}

const fn load(test: &'static str, write: Option<&'static str>) -> Load {
    Load { test, pipeline: 1, times: 1, write }
}

/// The measurements of a round. RPOP takes what LPUSH has added.
const LOADS: [Load; 12] = [
    load("set", Some("SET key:__rand_int__ VXK")),
    load("get", None),
    Load { pipeline: 16, times: 5, ..load("set", None) },
    Load { pipeline: 16, times: 5, ..load("get", None) },
    load("incr", None),
    load("mset", None),
    load("lpush", Some("LPUSH mylist VXK")),
    load("rpop", Some("RPOP mylist")),
    load("hset", Some("HSET myhash element:__rand_int__ VXK")),
    load("sadd", Some("SADD myset element:__rand_int__")),
    load("zadd", Some("ZADD myzset __rand_int__ element:__rand_int__")),
    load("bullmq", None),
];

impl Load {
    fn needs_only_strings(self) -> bool {
        ["set", "get", "incr", "mset"].contains(&self.test)
    }

    fn title(self) -> String {
        let Load { test, pipeline, .. } = self;
        let name = test.to_uppercase();
        if pipeline == 1 { name } else { format!("{name} -P {pipeline}") }
    }
}

/// Result of a measurement.
#[derive(Copy, Clone, Debug)]
struct Measured {
    per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
}

/// Runs all measurements and prints the results.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let arguments = Arguments::parse(args)?;
    let program = arguments.outboard.clone().map_or_else(outboard::build, Ok)?;
    let folder = crate::folder()?;
    let mut settings = vec![Setting::Redis, Setting::RedisSynced, Setting::Outboard("outboard", program)];
    settings.extend(arguments.against.clone().map(|earlier| Setting::Outboard("earlier", earlier)));
    settings.extend(arguments.raft_kv.clone().map(Setting::RaftKv));
    settings.extend(arguments.valkey.clone().map(Setting::Valkey));
    let is_chosen =
        |load: &Load| arguments.tests.as_ref().is_none_or(|tests| tests.iter().any(|test| test == load.test));
    let needs_bullmq = LOADS.iter().any(|load| load.test == "bullmq" && is_chosen(load));
    let bullmq = needs_bullmq.then(|| Bullmq::install(&folder.path().join("bullmq"))).transpose()?;
    let start = |(index, setting): (usize, Setting)| setting.start(&folder.path().join(index.to_string()));
    let contestants: Vec<Contestant> = settings.into_iter().enumerate().map(start).collect::<Result<_>>()?;
    let mut report = Report::new(contestants.iter().map(Contestant::title).collect(), arguments.requests);
    eprintln!("{}", report.title());
    for contestant in &contestants {
        contestant.fill()?;
    }
    for number in 1..=arguments.rounds {
        for (load_index, load) in LOADS.into_iter().enumerate().filter(|(_, load)| is_chosen(load)) {
            // The order rotates, so that no server is always first.
            let mut turn: Vec<usize> = (0..contestants.len()).collect();
            turn.rotate_left(number as usize % contestants.len());
            turn.retain(|index| contestants[*index].supports(load));
            for index in turn {
                let contestant = &contestants[index];
                let measured = match bullmq.as_ref().filter(|_| load.test == "bullmq") {
                    Some(bullmq) => bullmq.measure(contestant.port(), arguments.requests.div_ceil(REQUESTS_PER_JOB))?,
                    None => contestant.measure(load, arguments.requests)?,
                };
                report.push(load_index, index, measured);
            }
            eprintln!("round {number}  {}", report.last(load_index));
        }
    }
    for contestant in &contestants {
        contestant.check()?;
    }
    if arguments.json {
        println!("{:#}", report.document());
    } else {
        println!("{}", report.text());
    }
    Ok(())
}

/// Help for the command-line arguments.
const USAGE: &str = "[--requests 100000] [--rounds 3] [--tests set,get,…] [--outboard PATH] [--against PATH] \
                     [--raft-kv PATH] [--valkey DIR] [--json]";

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
    /// The tests to run; `None` for all.
    tests: Option<Vec<String>>,
    json: bool,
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
                "--tests" => arguments.tests = Some(value()?.split(',').map(str::to_owned).collect()),
                "--json" => arguments.json = true,
                _ => bail!("unknown argument {argument}; usage: redis {USAGE}"),
            }
        }
        if arguments.requests == 0 || arguments.rounds == 0 {
            bail!("--requests and --rounds must not be 0");
        }
        if let Some(test) = arguments.tests.iter().flatten().find(|test| LOADS.iter().all(|load| load.test != *test)) {
            bail!("there is no test {test}");
        }
        Ok(arguments)
    }
}
