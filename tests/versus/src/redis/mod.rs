//! Benchmarks three Outboard nodes against other servers of the Redis protocol. The same client
//! runs on each of them in turn, round by round, so that changes in the speed of the machine affect
//! all of them. While one is measured, the others are idle.
//!
//! `lineup.rs` chooses the servers and `peer.rs` starts them. `load.rs` lists the loads, and
//! `contestant.rs` runs one for as long as `length.rs` says. `threads.rs` divides the processor
//! time, `goals.rs` has the ratios to reach, and `report.rs` prints the medians.
//! `summary.rs` reads a saved run, `picture.rs` draws it, and `page.rs` puts it into `speed.md`.
//! `modules/` is the benchmark of JSON and search.

mod bullmq;
mod contestant;
mod goals;
mod length;
pub(crate) mod lineup;
mod load;
pub(crate) mod modules;
mod page;
pub(crate) mod peer;
mod picture;
pub(crate) mod protocol;
mod report;
mod summary;
pub(crate) mod threads;

use crate::site::Local;
use crate::{pages, process};
use anyhow::{Context, Result, bail, ensure};
use bullmq::Bullmq;
use contestant::{Clients, Contestant};
use length::Plan;
use lineup::Lineup;
use load::{BULLMQ, LOADS, Load};
use peer::Peer;
use report::Report;
use std::path::PathBuf;
use threads::ThreadTimes;

/// Number of keys. All of them are written before gets are measured.
pub(crate) const KEYS: u64 = 100_000;
const CLIENTS: u32 = 50;

/// What the client reports.
#[derive(Copy, Clone, Debug)]
struct Rate {
    per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
}

/// Result of a measurement.
#[derive(Clone, Debug)]
struct Measured {
    rate: Rate,
    /// Processor time of all processes of the server for one request or job, in microseconds.
    processor_us: f64,
    /// The same by thread, for a build of Outboard.
    threads: Option<ThreadTimes>,
}

/// Runs all measurements and prints the results.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let arguments = Arguments::parse(args)?;
    let programs = arguments.lineup.programs(&[Peer::Leased, Peer::RedisSynced, Peer::Redis])?;
    let valkey_benchmark = arguments.lineup.valkey_benchmark();
    ensure!(
        valkey_benchmark.is_some() || !programs.contains_key(&Peer::Kvrocks),
        "--kvrocks needs --valkey, because only valkey-benchmark can send WAIT after each write"
    );
    let folder = process::folder()?;
    let bullmq = arguments.loads.contains(&BULLMQ).then(|| Bullmq::install(&folder.path().join("bullmq")));
    let clients = Clients { valkey_benchmark, bullmq: bullmq.transpose()? };
    let build = arguments.build.unwrap_or_else(pages::checkout);
    let mut report = Report::new(programs.keys().copied().collect(), arguments.plan, build);
    eprintln!("{}", report.title());
    let mut contestants = Vec::new();
    for (index, (peer, program)) in programs.into_iter().enumerate() {
        let servers = peer.start(&program, &folder.path().join(index.to_string()), &Local)?;
        servers.fill(peer)?;
        contestants.push(Contestant::new(peer, servers, &clients));
    }
    for number in 1..=arguments.rounds {
        for &load in &arguments.loads {
            // The order rotates, so that no server is always first.
            let mut turn: Vec<_> = contestants
                .iter_mut()
                .filter(|contestant| contestant.supports(load))
                .filter_map(|contestant| Some((arguments.plan.length(load, contestant.peer())?, contestant)))
                .collect();
            let Some(first) = (number as usize).checked_rem(turn.len()) else { continue };
            turn.rotate_left(first);
            for (length, contestant) in turn {
                report.push(load, contestant.peer(), contestant.run(load, length)?);
            }
            eprintln!("round {number}  {}", report.last(load));
        }
    }
    if arguments.json {
        println!("{:#}", report.document());
    } else {
        println!("{}", report.text()?);
    }
    for contestant in &contestants {
        contestant.check()?;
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
const USAGE: &str = "[--seconds 10] [--other-seconds N] [--requests N] [--rounds 3] [--tests set,get:16,…] \
                     [--raft-kv PATH] [--json] [--publish] [--build NAME]";

/// Command-line arguments.
#[derive(Debug)]
struct Arguments {
    plan: Plan,
    rounds: u32,
    lineup: Lineup,
    loads: Vec<Load>,
    json: bool,
    /// Whether the results replace those of the page.
    publish: bool,
    /// Name of the measured build; `None` for the commit of the checkout.
    build: Option<String>,
}

impl Arguments {
    fn parse(mut args: impl Iterator<Item = String>) -> Result<Arguments> {
        let (mut requests, mut seconds, mut other_seconds) = (None, None, None);
        let (mut rounds, mut lineup, mut loads) = (3, Lineup::default(), LOADS.to_vec());
        let (mut json, mut publish, mut build) = (false, false, None);
        while let Some(argument) = args.next() {
            let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--requests" => requests = Some(value()?.parse()?),
                "--seconds" => seconds = Some(value()?.parse()?),
                "--other-seconds" => other_seconds = Some(value()?.parse()?),
                "--rounds" => rounds = value()?.parse()?,
                "--tests" => loads = chosen_loads(&value()?)?,
                "--json" => json = true,
                "--publish" => publish = true,
                "--build" => build = Some(value()?),
                flag if lineup::FLAGS.contains(&flag) => lineup.set(flag, &value()?)?,
                _ => bail!("unknown argument {argument}; usage: redis {USAGE} {}", lineup::USAGE),
            }
        }
        ensure!(rounds > 0, "--rounds must not be 0");
        Ok(Arguments {
            plan: Plan::new(requests, seconds, other_seconds)?,
            rounds,
            lineup,
            loads,
            json,
            publish,
            build,
        })
    }
}

/// The loads that the value of `--tests` names.
fn chosen_loads(tests: &str) -> Result<Vec<Load>> {
    if let Some(word) = tests.split(',').find(|word| !LOADS.iter().any(|load| load.is_named(word))) {
        bail!("there is no test {word}; choose from {}", LOADS.map(Load::name).join(", "));
    }
    Ok(LOADS.into_iter().filter(|load| tests.split(',').any(|word| load.is_named(word))).collect())
}
