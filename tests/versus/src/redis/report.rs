//! Collects the rounds, computes medians, and prints them as text with Markdown tables, or as JSON.

use super::goals::GOALS;
use super::load::{LOADS, Load};
use super::peer::Peer;
use super::summary::{Summary, markdown};
use super::{CLIENTS, KEYS, Measured, Rate};
use crate::process::output;
use crate::report::median;
use anyhow::Result;
use serde_json::{Value, json};
use std::process::Command;

/// All measurements.
pub(super) struct Report {
    peers: Vec<Peer>,
    requests: u64,
    /// Name of the measured build of Outboard.
    build: String,
    /// In the order of the rounds.
    results: Vec<(Load, Peer, Measured)>,
}

impl Report {
    pub(super) fn new(peers: Vec<Peer>, requests: u64, build: String) -> Report {
        Report { peers, requests, build, results: Vec::new() }
    }

    pub(super) fn push(&mut self, load: Load, peer: Peer, measured: Measured) {
        self.results.push((load, peer, measured));
    }

    pub(super) fn title(&self) -> String {
        format!(
            "redis-benchmark -c {CLIENTS} -r {KEYS} -n {}, with more requests for GET and for pipelines\n\
             all servers and the client on one machine with {}",
            self.requests,
            machine()
        )
    }

    /// Summarizes the latest measurements of a load.
    pub(super) fn last(&self, load: Load) -> String {
        let each = self.peers.iter().filter_map(|peer| {
            Some(format!("{} {:.0}/s", peer.title(), self.rounds(load, *peer).last()?.rate.per_second))
        });
        format!("{:<9}  {}", load.title(), each.collect::<Vec<_>>().join("   "))
    }

    pub(super) fn text(&self) -> Result<String> {
        Ok([self.details(), Summary::read(&self.document())?.table(), self.goals_table()].join("\n\n"))
    }

    pub(super) fn document(&self) -> Value {
        let loads = self.loads().map(|load| {
            let each = self.peers.iter().filter_map(|&peer| {
                Some(json!({
                    "name": peer.title(),
                    "median": to_json(self.median(load, peer)?),
                    "outboard_ratio": self.ratio(load, peer),
                    "rounds": self.rounds(load, peer).map(to_json).collect::<Vec<_>>(),
                }))
            });
            json!({ "test": load.test, "pipeline": load.pipeline, "contestants": each.collect::<Vec<_>>() })
        });
        let claims = self.goals().map(
            |(text, value, limit)| json!({ "claim": text, "value": value, "limit": limit, "met": value >= limit }),
        );
        json!({
            "$type": "versus_redis",
            "build": self.build,
            "machine": machine(),
            "rounds": self.loads().map(|load| self.rounds(load, Peer::Outboard).count()).max(),
            "clients": CLIENTS,
            "keys": KEYS,
            "requests": self.requests,
            "loads": loads.collect::<Vec<_>>(),
            "claims": claims.collect::<Vec<_>>(),
        })
    }

    /// One line for each load and server, with the range of the rounds and the latencies.
    fn details(&self) -> String {
        let head = format!("{:<36}{:>10}{:>21}  p50 ms  p99 ms  Outboard's ratio", "", "median/s", "rounds");
        let line = |load: Load, peer: Peer| {
            let Rate { per_second, p50_ms, p99_ms } = self.median(load, peer)?.rate;
            let rates = || self.rounds(load, peer).map(|measured| measured.rate.per_second);
            let range = format!("{:.0} to {:.0}", rates().reduce(f64::min)?, rates().reduce(f64::max)?);
            let [p50, p99] = [p50_ms, p99_ms].map(|ms| if ms.is_nan() { "-".to_owned() } else { format!("{ms:.2}") });
            let ratio = self.ratio(load, peer).map_or("-".to_owned(), |ratio| format!("{ratio:.2}"));
            Some(format!(
                "{:<11}{:<25}{per_second:>10.0}{range:>21}{p50:>8}{p99:>8}{ratio:>18}",
                load.title(),
                peer.title()
            ))
        };
        let lines = self.loads().flat_map(|load| self.peers.iter().filter_map(move |peer| line(load, *peer)));
        [head].into_iter().chain(lines).collect::<Vec<_>>().join("\n")
    }

    fn goals_table(&self) -> String {
        let rows = self.goals().map(|(text, ratio, goal)| {
            vec![text, format!("{ratio:.2}"), format!("{goal:.2}"), if ratio >= goal { "yes" } else { "no" }.to_owned()]
        });
        markdown(&["ratio of medians", "measured", "goal", "met"], rows)
    }

    /// Returns each goal whose load and peer have run: its description, the ratio and the goal.
    fn goals(&self) -> impl Iterator<Item = (String, f64, f64)> {
        GOALS.into_iter().filter_map(|(load, peer, goal)| {
            Some((format!("{} against {}", load.title(), peer.title()), self.ratio(load, peer)?, goal))
        })
    }

    /// The loads that have run.
    fn loads(&self) -> impl Iterator<Item = Load> {
        LOADS.into_iter().filter(|load| self.results.iter().any(|(run, ..)| run == load))
    }

    fn rounds(&self, load: Load, peer: Peer) -> impl Iterator<Item = Measured> {
        self.results.iter().filter(move |result| (result.0, result.1) == (load, peer)).map(|result| result.2)
    }

    fn median(&self, load: Load, peer: Peer) -> Option<Measured> {
        self.rounds(load, peer).next()?;
        let of = |pick: fn(Measured) -> f64| median(self.rounds(load, peer).map(pick).collect());
        let rate = Rate {
            per_second: of(|each| each.rate.per_second),
            p50_ms: of(|each| each.rate.p50_ms),
            p99_ms: of(|each| each.rate.p99_ms),
        };
        Some(Measured { rate, processor_us: of(|each| each.processor_us) })
    }

    /// Outboard's median rate as a multiple of that of a peer.
    fn ratio(&self, load: Load, peer: Peer) -> Option<f64> {
        Some(self.median(load, Peer::Outboard)?.rate.per_second / self.median(load, peer)?.rate.per_second)
    }
}

/// Names the commit of this checkout.
pub(super) fn checkout() -> String {
    let mut git = Command::new("git");
    git.args(["describe", "--always", "--dirty= with changes", "--exclude=*"]).current_dir(env!("CARGO_MANIFEST_DIR"));
    match output(&mut git) {
        Ok(commit) => format!("commit {}", String::from_utf8_lossy(&commit).trim()),
        Err(_) => "an unknown commit".to_owned(),
    }
}

/// The number of cores, and the processor if the system names it.
fn machine() -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let processors = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors.lines().find_map(|line| Some(line.strip_prefix("model name")?.split_once(": ")?.1));
    format!("{cores} cores of {}", model.unwrap_or(std::env::consts::ARCH))
}

fn to_json(measured: Measured) -> Value {
    let Measured { rate: Rate { per_second, p50_ms, p99_ms }, processor_us } = measured;
    json!({ "per_second": per_second, "p50_ms": p50_ms, "p99_ms": p99_ms, "processor_us": processor_us })
}
