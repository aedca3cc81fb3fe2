//! Measures loads on a running server.

use super::bullmq::Bullmq;
use super::length::Length;
use super::load::{BULLMQ, LPUSH, Load, RPOP};
use super::peer::{Peer, Processes, Servers};
use super::protocol::{Connection, replies};
use super::threads::Clocks;
use super::{CLIENTS, Measured, Rate};
use crate::process::{Server, output};
use anyhow::{Context, Result};
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Number of requests that cost about as much as one job of BullMQ.
const REQUESTS_PER_JOB: u64 = 10;
/// Number of requests or jobs in the first run that estimates a rate.
const TRIAL_REQUESTS: u64 = 2_000;
/// Number of elements in an LPUSH that fills the list.
const PUSH_ELEMENTS: usize = 1_000;
/// Kvrocks gets this many times fewer writes, because it would otherwise take most of a round.
const KVROCKS_WRITES_DIVISOR: u64 = 4;
/// Valkey writes for one second for each of this many requests. With a fixed number, the last waits
/// could take up to a second, because idle replicas report their syncs only that often.
const VALKEY_REQUESTS_PER_SECOND: u64 = 15_000;

/// The programs that make the load.
pub(super) struct Clients {
    /// Unlike redis-benchmark, this program can send a sequence of commands and run for a time.
    pub(super) valkey_benchmark: Option<PathBuf>,
    pub(super) bullmq: Option<Bullmq>,
}

/// A running server.
pub(super) struct Contestant<'a> {
    peer: Peer,
    servers: Servers,
    clients: &'a Clients,
    /// The latest rate of each load, per second.
    rates: HashMap<Load, f64>,
}

impl<'a> Contestant<'a> {
    pub(super) fn new(peer: Peer, servers: Servers, clients: &'a Clients) -> Contestant<'a> {
        Contestant { peer, servers, clients, rates: HashMap::new() }
    }

    pub(super) fn peer(&self) -> Peer {
        self.peer
    }

    /// Whether the server takes part in this load.
    pub(super) fn supports(&self, load: Load) -> bool {
        match self.peer {
            Peer::Outboard | Peer::OtherBuild(_) => {
                load.needs_only_strings() || replies(self.servers.port, "LLEN mylist\r\n", ":").unwrap_or(false)
            }
            Peer::Leased => load.is_get(),
            // BullMQ does not wait for replicas.
            Peer::Valkey | Peer::Kvrocks => load != BULLMQ,
            Peer::RaftKv | Peer::Redis => load.is_set_or_get(),
            Peer::RedisSynced => true,
        }
    }

    /// Runs the benchmark once.
    pub(super) fn run(&mut self, load: Load, length: Length) -> Result<Measured> {
        if load == RPOP {
            return self.run_pops(length);
        }
        let length = self.adapt(load, length, load)?;
        self.measure(load, length)
    }

    pub(super) fn check(&self) -> Result<()> {
        self.servers.check(self.peer)
    }

    /// Measures RPOP on a list that never gets empty, because a pop would then write nothing.
    fn run_pops(&mut self, length: Length) -> Result<Measured> {
        let length = self.adapt(RPOP, length, LPUSH)?;
        let mut elements = match length {
            Length::Requests(requests) => requests + 2 * u64::from(CLIENTS),
            Length::Seconds(seconds) => 2 * seconds * self.estimate(LPUSH)?.ceil() as u64,
        };
        let mut connection = Connection::open(self.servers.port)?;
        let push = format!("LPUSH mylist{}", " VXK".repeat(PUSH_ELEMENTS));
        loop {
            while connection.integer("LLEN mylist")? < elements {
                connection.integer(&push)?;
            }
            let measured = self.measure(RPOP, length)?;
            if connection.integer("LLEN mylist")? > 0 {
                return Ok(measured);
            }
            elements *= 2;
        }
    }

    /// Turns the planned length into one that suits the load, the server and the client. A client
    /// that can't run for a time gets a count from the rate of the load `similar`.
    fn adapt(&mut self, load: Load, length: Length, similar: Load) -> Result<Length> {
        Ok(match length {
            Length::Seconds(_) if self.has_timer(load) => length,
            Length::Seconds(seconds) => Length::Requests(seconds * self.estimate(similar)?.ceil() as u64),
            Length::Requests(requests) => match (self.peer, load.write) {
                _ if load == BULLMQ => Length::Requests(requests.div_ceil(REQUESTS_PER_JOB)),
                (Peer::Valkey, Some(_)) => Length::Seconds(requests.div_ceil(VALKEY_REQUESTS_PER_SECOND)),
                (Peer::Kvrocks, Some(_)) => Length::Requests(requests.div_ceil(KVROCKS_WRITES_DIVISOR)),
                _ => Length::Requests(requests * load.times),
            },
        })
    }

    fn has_timer(&self, load: Load) -> bool {
        load != BULLMQ && self.clients.valkey_benchmark.is_some()
    }

    /// Returns the latest rate of a load. If there is none, it runs the load for about a second.
    fn estimate(&mut self, load: Load) -> Result<f64> {
        if let Some(rate) = self.rates.get(&load) {
            return Ok(*rate);
        }
        let length = if self.has_timer(load) {
            Length::Seconds(1)
        } else {
            let trial = self.measure(load, Length::Requests(TRIAL_REQUESTS * load.times))?;
            Length::Requests(trial.rate.per_second.ceil() as u64)
        };
        Ok(self.measure(load, length)?.rate.per_second)
    }

    /// Runs the client, and adds the processor time of the servers to its result.
    fn measure(&mut self, load: Load, length: Length) -> Result<Measured> {
        let cluster = match &self.servers.processes {
            Processes::Outboard(cluster) => Some(cluster),
            Processes::Others(_) => None,
        };
        let processor_us = || self.servers.processes().iter().map(Server::processor_us).sum::<f64>();
        let clocks = || cluster.map(|cluster| Clocks::read(cluster, self.servers.port));
        let (before_us, before) = (processor_us(), clocks());
        let rate = match (&self.clients.bullmq, length) {
            (Some(bullmq), Length::Requests(jobs)) if load == BULLMQ => bullmq.measure(self.servers.port, jobs),
            _ => self.benchmark(load, length),
        };
        let rate = rate.with_context(|| format!("failed to measure {}", self.peer.title()))?;
        let count = match length {
            Length::Requests(requests) => requests as f64,
            Length::Seconds(seconds) => rate.per_second * seconds as f64,
        };
        let threads = clocks().zip(before).map(|(after, before)| after.since(&before, count));
        self.rates.insert(load, rate.per_second);
        Ok(Measured { rate, processor_us: (processor_us() - before_us) / count, threads })
    }

    /// Runs the same client and command for every server. If a pipeline ends with a wait, the rate
    /// is that of the writes alone. It has no latencies, because only the first reply is timed.
    fn benchmark(&self, load: Load, length: Length) -> Result<Rate> {
        let pipeline = u64::from(load.pipeline);
        let (sequence, commands) = match (load.write, self.peer.wait()) {
            (Some(write), Some(wait)) => (format!("-- {pipeline} {write} ; {wait}"), pipeline + 1),
            (Some(write), None) => (format!("-P {pipeline} {write}"), pipeline),
            (None, _) => (format!("-P {pipeline} -t {}", load.test), pipeline),
        };
        let length = match length {
            Length::Requests(requests) => format!("-n {}", requests.div_ceil(pipeline) * commands),
            Length::Seconds(seconds) => format!("--duration {seconds}"),
        };
        let program = self.clients.valkey_benchmark.as_deref().unwrap_or(Path::new("redis-benchmark"));
        let (port, range) = (self.servers.port, load.range);
        let arguments = format!("-p {port} -c {CLIENTS} -r {range} --csv {length} {sequence}");
        let rate = parse(&String::from_utf8_lossy(&output(Command::new(program).args(arguments.split(' ')))?))?;
        if commands == pipeline {
            return Ok(rate);
        }
        Ok(Rate { per_second: rate.per_second * pipeline as f64 / commands as f64, p50_ms: f64::NAN, p99_ms: f64::NAN })
    }
}

/// Reads the last line of the benchmark. Its columns are the test, which may have quotes and commas,
/// the requests per second, and the latencies in milliseconds: average, minimum, p50, p95, p99 and
/// maximum.
pub(super) fn parse(printed: &str) -> Result<Rate> {
    let row = printed.lines().rfind(|line| line.starts_with('"')).unwrap_or_default();
    let columns: Vec<&str> = row.rsplit("\",\"").map(|column| column.trim_matches('"')).collect();
    let from_end = |index: usize| {
        let number = columns.get(index).and_then(|column| column.parse().ok());
        number.with_context(|| format!("the benchmark printed no result: {printed}"))
    };
    Ok(Rate { per_second: from_end(6)?, p50_ms: from_end(3)?, p99_ms: from_end(1)? })
}
