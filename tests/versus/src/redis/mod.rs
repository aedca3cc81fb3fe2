//! Benchmarks three Outboard nodes against other servers of the Redis protocol. While one server is
//! measured, the others are idle.
//!
//! `lineup.rs` chooses the servers and `peer.rs` starts them. `load.rs` lists the loads, and
//! `data.rs` what is written before them. `clients.rs` sends a load, and `contestant.rs` measures a
//! turn. `threads.rs` divides the CPU time, and `goals.rs` has the ratios to reach. `page.rs` makes
//! the tables and `picture.rs` the picture. `modules/` is the benchmark of the modules.

mod bullmq;
pub(crate) mod clients;
mod contestant;
pub(crate) mod data;
mod goals;
pub(crate) mod lineup;
pub(crate) mod load;
pub(crate) mod modules;
mod page;
pub(crate) mod peer;
mod picture;
pub(crate) mod protocol;
pub(crate) mod threads;

use crate::flags::Flags;
use crate::process;
use crate::results::{Benchmark, Options, Run};
use crate::site::Local;
use anyhow::{Context, Result, bail};
use bullmq::Bullmq;
use contestant::Contestant;
use goals::{GOALS, has_goal};
use load::{BULLMQ, LOADS, Load};
use peer::Peer;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

pub(crate) const BENCHMARK: Benchmark =
    Benchmark { name: "redis", sections: page::sections, goals: &GOALS, appendix: goals::cpu_table };
/// The memory of each node of Outboard. Every data set fits into it.
const MEMORY: &str = "4GiB";
const CLIENTS: usize = 50;
const USAGE: &str = "--tests <set,get:16,…> --other-seconds <number> --valkey <dir> --raft-kv <path>";

/// Runs all measurements and prints the results.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let flags = Flags::parse(args, &[USAGE, lineup::USAGE, Options::USAGE])?;
    let arguments = Arguments::new(&flags)?;
    let Arguments { options, loads, .. } = &arguments;
    let implied = [Peer::Leased, Peer::ValkeyThreaded, Peer::ValkeySeparateWait, Peer::RedisSynced, Peer::Redis];
    let programs = lineup::programs(&flags, &implied)?;
    let mut run = options.new_run(&BENCHMARK, &format!("redis {} {}", arguments.flags(), lineup::flags(&programs)))?;
    run.set_fact("other_seconds", arguments.other_length.unwrap_or(options.length).as_secs());
    let loads: Vec<Load> = loads.iter().copied().filter(|load| !arguments.length(*load).is_zero()).collect();
    let mut health = Ok(());
    for loads in loads.chunk_by(|one, other| one.data == other.data) {
        health = health.and(measure(&mut run, &arguments, &programs, loads)?);
    }
    BENCHMARK.finish(run, options, || health)
}

/// Measures loads of one data set on new servers, so that no other data set affects them. The inner
/// result says whether the servers are still sound, which decides only about publishing.
fn measure(
    run: &mut Run,
    arguments: &Arguments,
    programs: &BTreeMap<Peer, PathBuf>,
    loads: &[Load],
) -> Result<Result<()>> {
    let folder = process::folder()?;
    let bullmq = loads.contains(&BULLMQ).then(|| Bullmq::install(&folder.path().join("bullmq"))).transpose()?;
    let mut contestants = Vec::new();
    let programs = programs.iter().filter(|(peer, _)| loads.iter().any(|load| load.suits(**peer)));
    for (index, (&peer, program)) in programs.enumerate() {
        let flags = if peer.is_outboard() { vec!["--memory".to_owned(), MEMORY.to_owned()] } else { Vec::new() };
        let servers = peer.start_with(program, &folder.path().join(index.to_string()), &Local, &flags)?;
        let began = Instant::now();
        servers.fill(peer, loads[0].data)?;
        eprintln!("filled {} with {} keys in {:.0?}", peer.title(), loads[0].data.keys(), began.elapsed());
        contestants.push(Contestant::new(peer, servers, bullmq.as_ref()));
    }
    for &load in loads {
        let mut servers: Vec<_> = contestants.iter_mut().filter(|it| load.suits(it.peer)).collect();
        servers.iter_mut().try_for_each(|it| it.prepare(load))?;
        let servers = servers.into_iter().map(|it| (it.peer, it));
        run.alternate(load.title, arguments.options.rounds, servers, |it| it.take_turn(load, arguments.length(load)))?;
    }
    Ok(contestants.iter().try_for_each(|it| it.servers.check(it.peer)))
}

/// Command-line arguments.
struct Arguments {
    options: Options,
    loads: Vec<Load>,
    /// The length of a turn for the loads without a goal; zero leaves them out.
    other_length: Option<Duration>,
}

impl Arguments {
    fn new(flags: &Flags) -> Result<Arguments> {
        let other_seconds = flags.get("--other-seconds").map(str::parse::<u64>).transpose();
        Ok(Arguments {
            options: Options::new(flags)?,
            loads: flags.get("--tests").map_or_else(|| Ok(LOADS.to_vec()), chosen_loads)?,
            other_length: other_seconds.context("--other-seconds needs a whole number")?.map(Duration::from_secs),
        })
    }

    fn length(&self, load: Load) -> Duration {
        self.other_length.filter(|_| !has_goal(load.title)).unwrap_or(self.options.length)
    }

    /// The flags that repeat the run, except for those of the lineup.
    fn flags(&self) -> String {
        let mut flags = self.options.flags();
        flags.extend(self.other_length.map(|length| format!(" --other-seconds {}", length.as_secs())));
        if self.loads != LOADS {
            flags += &format!(" --tests {}", self.loads.iter().map(|load| load.name()).collect::<Vec<_>>().join(","));
        }
        flags
    }
}

/// The loads that the value of `--tests` names.
fn chosen_loads(tests: &str) -> Result<Vec<Load>> {
    if let Some(word) = tests.split(',').find(|word| !LOADS.iter().any(|load| load.is_named(word))) {
        bail!("there is no test {word}; choose from {}", LOADS.map(Load::name).join(", "));
    }
    Ok(LOADS.into_iter().filter(|load| tests.split(',').any(|word| load.is_named(word))).collect())
}
