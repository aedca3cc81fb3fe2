//! Collects the rounds, computes medians, and prints them as text with Markdown tables, or as JSON.

use super::goals::{GOALS, Goal};
use super::length::Plan;
use super::load::{LOADS, Load};
use super::peer::Peer;
use super::summary::Summary;
use super::threads::ThreadTimes;
use super::{CLIENTS, KEYS, Measured, Rate};
use crate::figures::{Ratio, goals_table, median};
use crate::pages::machine;
use anyhow::Result;
use serde_json::{Value, json};

/// All measurements.
pub(super) struct Report {
    peers: Vec<Peer>,
    plan: Plan,
    /// Name of the measured build of Outboard.
    build: String,
    /// In the order of the rounds.
    results: Vec<(Load, Peer, Measured)>,
}

impl Report {
    pub(super) fn new(peers: Vec<Peer>, plan: Plan, build: String) -> Report {
        Report { peers, plan, build, results: Vec::new() }
    }

    pub(super) fn push(&mut self, load: Load, peer: Peer, measured: Measured) {
        self.results.push((load, peer, measured));
    }

    pub(super) fn title(&self) -> String {
        format!(
            "{CLIENTS} clients, {KEYS} keys, {}\n\
             all servers and the client on one machine with {}",
            self.plan.flags(),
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
        let medians = Summary::read(&self.document())?.table();
        Ok([self.details(), self.threads(), medians, goals_table(self.goals())].join("\n\n"))
    }

    pub(super) fn document(&self) -> Value {
        let loads = self.loads().map(|load| {
            let each = self.peers.iter().filter_map(|&peer| {
                Some(json!({
                    "name": peer.title(),
                    "median": to_json(&self.median(load, peer)?),
                    "short": self.plan.is_short(load, peer),
                    "outboard_ratio": self.ratio(load, peer),
                    "rounds": self.rounds(load, peer).map(to_json).collect::<Vec<_>>(),
                }))
            });
            json!({ "test": load.test, "pipeline": load.pipeline, "contestants": each.collect::<Vec<_>>() })
        });
        let claims = self
            .goals()
            .map(|it| json!({ "claim": it.title, "value": it.measured, "limit": it.goal, "met": it.is_met() }));
        let (requests, seconds, other_seconds) = match self.plan {
            Plan::Requests(requests) => (Some(requests), None, None),
            Plan::Timed { seconds, other_seconds } => (None, Some(seconds), Some(other_seconds)),
        };
        json!({
            "$type": "versus_redis",
            "build": self.build,
            "machine": machine(),
            "rounds": self.loads().map(|load| self.rounds(load, Peer::Outboard).count()).max(),
            "clients": CLIENTS,
            "keys": KEYS,
            "requests": requests,
            "seconds": seconds,
            "other_seconds": other_seconds,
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

    /// One line for each load and build of Outboard, with the processor time of its threads.
    fn threads(&self) -> String {
        let line = |load: Load, peer: Peer| {
            let threads = self.median(load, peer)?.threads?;
            Some(format!("{:<11}{:<25}{threads}", load.title(), peer.title()))
        };
        let lines = self.loads().flat_map(|load| self.peers.iter().filter_map(move |peer| line(load, *peer)));
        let head = "µs for one request by thread, summed over the nodes".to_owned();
        [head].into_iter().chain(lines).collect::<Vec<_>>().join("\n")
    }

    /// Returns the ratio of each goal whose load and peer have run.
    fn goals(&self) -> impl Iterator<Item = Ratio> {
        GOALS.into_iter().filter_map(|Goal { load, peer, ratio_min }| {
            let title = format!("{} against {}", load.title(), peer.title());
            Some(Ratio { title, measured: self.ratio(load, peer)?, goal: ratio_min })
        })
    }

    /// The loads that have run.
    fn loads(&self) -> impl Iterator<Item = Load> {
        LOADS.into_iter().filter(|load| self.results.iter().any(|(run, ..)| run == load))
    }

    fn rounds(&self, load: Load, peer: Peer) -> impl Iterator<Item = &Measured> {
        self.results.iter().filter(move |result| (result.0, result.1) == (load, peer)).map(|result| &result.2)
    }

    fn median(&self, load: Load, peer: Peer) -> Option<Measured> {
        self.rounds(load, peer).next()?;
        let of = |pick: fn(&Measured) -> f64| median(self.rounds(load, peer).map(pick).collect());
        let rate = Rate {
            per_second: of(|each| each.rate.per_second),
            p50_ms: of(|each| each.rate.p50_ms),
            p99_ms: of(|each| each.rate.p99_ms),
        };
        let threads: Vec<_> = self.rounds(load, peer).filter_map(|each| each.threads.as_ref()).collect();
        Some(Measured { rate, processor_us: of(|each| each.processor_us), threads: ThreadTimes::median(&threads) })
    }

    /// Outboard's median rate as a multiple of that of a peer.
    fn ratio(&self, load: Load, peer: Peer) -> Option<f64> {
        Some(self.median(load, Peer::Outboard)?.rate.per_second / self.median(load, peer)?.rate.per_second)
    }
}

fn to_json(measured: &Measured) -> Value {
    let Measured { rate: Rate { per_second, p50_ms, p99_ms }, processor_us, threads } = measured;
    let mut object =
        json!({ "per_second": per_second, "p50_ms": p50_ms, "p99_ms": p99_ms, "processor_us": processor_us });
    if let Some(threads) = threads {
        object["leader_apply_us"] = threads.leader_apply_us.into();
    }
    object
}
