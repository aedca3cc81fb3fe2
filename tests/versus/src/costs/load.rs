//! The clients of the measurements: pipelines for the generator, and one client at a fixed pace.

use crate::generator::{self, Progress, Requests};
use crate::outboard::Cluster;
use crate::random::Random;
use crate::redis::protocol::Connection;
use crate::redis::threads::Clocks;
use anyhow::Result;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Clients that each send a pipeline of commands and wait for its replies.
#[derive(Copy, Clone)]
pub(super) struct Load<'a> {
    pub(super) clients: usize,
    pub(super) pipeline: u64,
    pub(super) keys: u64,
    /// If set, the keys are used in order from this one on, instead of at random.
    pub(super) from_key: Option<u64>,
    /// Makes the command for a key. Spaces separate its words.
    pub(super) line: &'a dyn Fn(u64, &mut Random) -> String,
    /// Share of the pipelines that have GETs instead of those commands.
    pub(super) get_share: f64,
}

pub(super) const SETS: Load<'static> = Load {
    clients: 8,
    pipeline: 64,
    keys: 100_000,
    from_key: None,
    line: &|key, random| format!("SET key:{key:012} {:016x}", random.number()),
    get_share: 0.0,
};

struct Clients<'a> {
    load: Load<'a>,
    /// Number of commands so far.
    sent: u64,
    random: Random,
}

impl Load<'_> {
    /// Sends this many commands, rounded up to whole pipelines. Returns the sorted latencies.
    pub(super) fn run(self, port: u16, commands: u64) -> Result<Vec<Duration>> {
        let mut clients = Clients { load: self, sent: 0, random: Random::unseeded() };
        generator::run_counted(port, &mut clients, commands.div_ceil(self.pipeline))
    }

    /// Sends commands for this long after a warm-up, and returns how many were answered in all.
    pub(super) fn run_for(self, port: u16, length: Duration) -> Result<u64> {
        let mut clients = Clients { load: self, sent: 0, random: Random::unseeded() };
        Ok(generator::run(port, &mut clients, Duration::ZERO, length)?.requests * self.pipeline)
    }

    /// Runs the load on n1, and returns the CPU time that this node has used meanwhile.
    pub(super) fn cost(self, cluster: &Cluster, commands: u64) -> Result<Clocks> {
        let before = Clocks::read(cluster.node(1));
        self.run(cluster.port(1), commands)?;
        Ok(Clocks::read_since(cluster.node(1), &before))
    }
}

impl Requests for Clients<'_> {
    fn clients(&self) -> usize {
        self.load.clients
    }

    fn send(&mut self, _: usize, connection: &mut Connection) -> Result<()> {
        let Load { pipeline, keys, from_key, line, get_share, .. } = self.load;
        let gets = self.random.fraction() < get_share;
        let mut lines = Vec::new();
        for number in self.sent..self.sent + pipeline {
            let key = from_key.map_or_else(|| self.random.number() % keys, |from| from + number);
            lines.push(if gets { format!("GET key:{key:012}") } else { line(key, &mut self.random) });
        }
        self.sent += pipeline;
        connection.send_words(lines.iter().map(|line| line.split(' ')))
    }

    fn receive(&mut self, _: usize, _: &[u8]) -> Result<Progress> {
        Ok(Progress::Complete)
    }
}

/// Sends a pipeline in each interval until `is_done`, and returns the sorted latencies. `lines`
/// gets the number of earlier pipelines.
pub(super) fn at_pace(
    port: u16,
    interval: Duration,
    is_done: &AtomicBool,
    mut lines: impl FnMut(u64) -> Vec<String>,
) -> Result<Vec<Duration>> {
    let mut connection = Connection::open(port)?;
    let began = Instant::now();
    let mut latencies = Vec::new();
    while !is_done.load(Ordering::Relaxed) {
        let lines = lines(latencies.len() as u64);
        let sent = Instant::now();
        connection.send_words(lines.iter().map(|line| line.split(' ')))?;
        connection.await_replies()?;
        latencies.push(sent.elapsed());
        std::thread::sleep((interval * latencies.len() as u32).saturating_sub(began.elapsed()));
    }
    latencies.sort_unstable();
    Ok(latencies)
}

/// Runs `background` on another thread, and sets its flag when `work` has ended.
pub(super) fn beside<A: Send, B>(
    background: impl FnOnce(&AtomicBool) -> Result<A> + Send,
    work: impl FnOnce() -> Result<B>,
) -> Result<(A, B)> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| background(&is_done));
        let result = work();
        is_done.store(true, Ordering::Relaxed);
        Ok((thread.join().expect("the client does not panic")?, result?))
    })
}

/// Describes the distribution of sorted latencies.
pub(super) fn percentiles(sorted: &[Duration]) -> String {
    let Some(last) = sorted.len().checked_sub(1) else { return "no requests".to_owned() };
    let [p50, p99, p9999, longest] = [5_000, 9_900, 9_999, 10_000].map(|at| sorted[last * at / 10_000]);
    format!("p50 {p50:.1?}, p99 {p99:.1?}, p99.99 {p9999:.1?}, longest {longest:.1?}")
}
