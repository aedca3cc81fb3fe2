//! Fills a running server with keys, and measures loads on it.

use super::bullmq::Bullmq;
use super::load::{BULLMQ, Load};
use super::peer::{Peer, Processes, Servers};
use super::protocol::{replies, set};
use super::{CLIENTS, KEYS, Measured, Rate};
use crate::process::{Server, output};
use anyhow::{Context, Result, ensure};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Timeout after which a server counts as stuck.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of commands that are sent before their replies are read.
const FILL_PIPELINE: u64 = 200;
/// Kvrocks gets this many times fewer writes, because it would otherwise take most of a round.
const KVROCKS_WRITES_DIVISOR: u64 = 4;
/// Valkey writes for one second for each of this many requests. With a fixed number, the last waits
/// could take up to a second, because idle replicas report their syncs only that often.
const VALKEY_REQUESTS_PER_SECOND: u64 = 15_000;

/// A running server.
pub(super) struct Contestant {
    peer: Peer,
    servers: Servers,
    /// Unlike redis-benchmark, this program can send a sequence of commands.
    valkey_benchmark: Option<PathBuf>,
}

impl Contestant {
    pub(super) fn new(peer: Peer, servers: Servers, valkey_benchmark: Option<PathBuf>) -> Contestant {
        Contestant { peer, servers, valkey_benchmark }
    }

    pub(super) fn peer(&self) -> Peer {
        self.peer
    }

    /// Whether the server takes part in this load.
    pub(super) fn supports(&self, load: Load) -> bool {
        match self.peer {
            Peer::Outboard | Peer::Earlier => {
                load.needs_only_strings() || replies(self.servers.port, "LLEN mylist\r\n", ":").unwrap_or(false)
            }
            // BullMQ does not wait for replicas.
            Peer::Valkey | Peer::Kvrocks => load != BULLMQ,
            Peer::RaftKv | Peer::Redis => load.is_set_or_get(),
            Peer::RedisSynced => true,
        }
    }

    /// Writes a value to every key of the benchmark.
    pub(super) fn fill(&self) -> Result<()> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.servers.port))?;
        stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        for first in (0..KEYS).step_by(FILL_PIPELINE as usize) {
            // The key format of redis-benchmark.
            let keys = (first..KEYS.min(first + FILL_PIPELINE)).map(|key| format!("key:{key:012}"));
            let commands: Vec<String> = match self.peer {
                // It would sync each SET of a pipeline.
                Peer::Kvrocks => vec![format!("MSET{}\r\n", keys.map(|key| format!(" {key} VXK")).collect::<String>())],
                _ => keys.map(|key| set(&key)).collect(),
            };
            stream.write_all(commands.concat().as_bytes())?;
            let mut replies = vec![0; 5 * commands.len()];
            stream.read_exact(&mut replies)?;
            ensure!(replies.chunks(5).all(|reply| reply == b"+OK\r\n"), "{} rejected a SET", self.peer.title());
        }
        Ok(())
    }

    /// Runs the benchmark once.
    pub(super) fn run(&self, load: Load, requests: u64) -> Result<Measured> {
        self.measure(|| match load.write.zip(self.peer.wait()) {
            Some((write, wait)) => self.run_with_waits(load, &format!("{} {write} ; {wait}", load.pipeline), requests),
            None => {
                let (Load { test, pipeline, .. }, requests) = (load, requests * load.times);
                let rate =
                    self.benchmark("redis-benchmark".as_ref(), &format!("-n {requests} -P {pipeline} -t {test}"))?;
                Ok((rate, requests as f64))
            }
        })
    }

    /// Repeats a pipeline of writes that ends with a wait. Returns the rate and the number of the
    /// writes alone, and no latencies, because the benchmark measures only the first reply.
    fn run_with_waits(&self, load: Load, sequence: &str, requests: u64) -> Result<(Rate, f64)> {
        let program = self.valkey_benchmark.as_ref().context("a wait needs valkey-benchmark")?;
        let pipeline = u64::from(load.pipeline);
        let run = |length: String| -> Result<Rate> {
            let commands = self.benchmark(program, &format!("{length} -- {sequence}"))?.per_second;
            let per_second = commands * pipeline as f64 / (pipeline + 1) as f64;
            Ok(Rate { per_second, p50_ms: f64::NAN, p99_ms: f64::NAN })
        };
        if self.peer == Peer::Valkey {
            let seconds = requests.div_ceil(VALKEY_REQUESTS_PER_SECOND);
            let rate = run(format!("--duration {seconds}"))?;
            return Ok((rate, rate.per_second * seconds as f64));
        }
        let pipelines = requests.div_ceil(KVROCKS_WRITES_DIVISOR * pipeline);
        Ok((run(format!("-n {}", pipelines * (pipeline + 1)))?, (pipelines * pipeline) as f64))
    }

    /// Makes sure that RPOP never finds an empty list, even if it runs for a time.
    pub(super) fn prepare(&self, load: Load, requests: u64) -> Result<()> {
        if (self.peer, load.test) == (Peer::Valkey, "rpop") {
            let pushes = requests.div_ceil(VALKEY_REQUESTS_PER_SECOND) * 200;
            let push = format!("-n {pushes} LPUSH mylist{}", " VXK".repeat(1_000));
            self.benchmark("redis-benchmark".as_ref(), &push)?;
        }
        Ok(())
    }

    fn benchmark(&self, program: &Path, load: &str) -> Result<Rate> {
        let arguments = format!("-p {} -c {CLIENTS} -r {KEYS} --csv {load}", self.servers.port);
        parse(&String::from_utf8_lossy(&output(Command::new(program).args(arguments.split(' ')))?))
    }

    /// Adds and completes jobs of BullMQ.
    pub(super) fn run_jobs(&self, bullmq: &Bullmq, jobs: u64) -> Result<Measured> {
        self.measure(|| Ok((bullmq.measure(self.servers.port, jobs)?, jobs as f64)))
    }

    /// Adds the processor time of the servers to what a client returns: a rate and a count.
    fn measure(&self, client: impl FnOnce() -> Result<(Rate, f64)>) -> Result<Measured> {
        let processes = match &self.servers.processes {
            Processes::Outboard(cluster) => cluster.servers(),
            Processes::Others(servers) => servers,
        };
        let processor_us = || processes.iter().map(Server::processor_us).sum::<f64>();
        let before = processor_us();
        let (rate, count) = client().with_context(|| format!("failed to measure {}", self.peer.title()))?;
        Ok(Measured { rate, processor_us: (processor_us() - before) / count })
    }

    /// Checks that the leader has not changed and that the states of all nodes are equal.
    pub(super) fn check(&self) -> Result<()> {
        let Processes::Outboard(cluster) = &self.servers.processes else { return Ok(()) };
        ensure!(cluster.leaders_redis_port()? == self.servers.port, "{}: the leader has changed", self.peer.title());
        cluster.check()
    }
}

/// Reads the last line of the benchmark. Its columns are the test, the requests per second, and the
/// latencies in milliseconds: average, minimum, p50, p95, p99 and maximum.
fn parse(printed: &str) -> Result<Rate> {
    let row = printed.lines().rfind(|line| line.starts_with('"')).unwrap_or_default();
    let columns: Vec<&str> = row.split("\",\"").map(|column| column.trim_matches('"')).collect();
    let number = |index: usize| {
        let number = columns.get(index).and_then(|column| column.parse().ok());
        number.with_context(|| format!("the benchmark printed no result: {printed}"))
    };
    Ok(Rate { per_second: number(1)?, p50_ms: number(4)?, p99_ms: number(6)? })
}
