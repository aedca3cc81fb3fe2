//! The processor time of Outboard's threads, as Linux reports it. A thread that ends during a
//! measurement is not counted.

use crate::figures::median;
use crate::outboard::Cluster;
use crate::process::Server;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

/// Threads with less time for a request are not printed, in microseconds.
const PRINTED_US_MIN: f64 = 0.05;

/// The processor time of all threads so far, by their directories in `/proc`.
pub(super) struct Clocks(BTreeMap<PathBuf, Clock>);

struct Clock {
    purpose: String,
    is_leader: bool,
    ns: u64,
}

/// Processor time for one request, in microseconds.
#[derive(Clone, Default, Debug)]
pub(super) struct ThreadTimes {
    /// Summed over the nodes.
    by_purpose: BTreeMap<String, f64>,
    pub(super) leader_apply_us: f64,
}

impl Clocks {
    pub(super) fn read(cluster: &Cluster, leader_port: u16) -> Clocks {
        let clocks = cluster.servers().iter().zip(cluster.redis_ports()).flat_map(|(server, port)| {
            let tasks = read_dir(format!("/proc/{}/task", server.id())).into_iter().flatten().flatten();
            tasks.filter_map(move |task| Some((task.path(), Clock::read(&task.path(), *port == leader_port)?)))
        });
        Clocks(clocks.collect())
    }

    pub(super) fn since(&self, before: &Clocks, requests: f64) -> ThreadTimes {
        let mut times = ThreadTimes::default();
        for (task, clock) in &self.0 {
            let ns = clock.ns.saturating_sub(before.0.get(task).map_or(0, |before| before.ns));
            let us = ns as f64 / 1_000.0 / requests;
            *times.by_purpose.entry(clock.purpose.clone()).or_default() += us;
            if clock.is_leader && clock.purpose == "apply" {
                times.leader_apply_us += us;
            }
        }
        times
    }
}

impl Clock {
    fn read(task: &Path, is_leader: bool) -> Option<Clock> {
        let name = read_to_string(task.join("comm")).ok()?;
        let ns = read_to_string(task.join("schedstat")).ok()?.split(' ').next()?.parse().ok()?;
        Some(Clock { purpose: purpose(name.trim()).to_owned(), is_leader, ns })
    }
}

/// The processor time so far of the thread that applies a node's writes, in milliseconds.
pub(crate) fn apply_ms(node: &Server) -> f64 {
    let tasks = read_dir(format!("/proc/{}/task", node.id())).into_iter().flatten().flatten();
    let mut clocks = tasks.filter_map(|task| Clock::read(&task.path(), true));
    clocks.find(|clock| clock.purpose == "apply").map_or(f64::NAN, |clock| clock.ns as f64 / 1e6)
}

/// The name of a thread without its node and its number: `redis` for `n1-redis2`.
fn purpose(name: &str) -> &str {
    let name = match name.as_bytes() {
        [b'n', b'0'..=b'9', b'-', ..] => &name[3..],
        _ => name,
    };
    name.trim_end_matches(|last: char| last.is_ascii_digit() || last == '-')
}

impl ThreadTimes {
    pub(super) fn median(rounds: &[&ThreadTimes]) -> Option<ThreadTimes> {
        let of = |purpose: &String| {
            median(rounds.iter().map(|round| round.by_purpose.get(purpose).copied().unwrap_or(0.0)).collect())
        };
        Some(ThreadTimes {
            by_purpose: rounds.last()?.by_purpose.keys().map(|purpose| (purpose.clone(), of(purpose))).collect(),
            leader_apply_us: median(rounds.iter().map(|round| round.leader_apply_us).collect()),
        })
    }
}

impl fmt::Display for ThreadTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut times: Vec<_> = self.by_purpose.iter().filter(|(_, us)| **us >= PRINTED_US_MIN).collect();
        times.sort_by(|a, b| b.1.total_cmp(a.1));
        times.iter().try_for_each(|(purpose, us)| write!(f, "{purpose} {us:.1}  "))?;
        write!(f, "(the leader's apply {:.1})", self.leader_apply_us)
    }
}
