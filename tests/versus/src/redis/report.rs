//! Collects the rounds, computes medians, and compares them with the targets.

use super::{CLIENTS, KEYS, LOADS, Load, Measured};
use crate::report::median;
use serde_json::{Value, json};

/// Targets with a pipeline of 16 in requests per second, on two cores where redis-server reaches
/// 293,700 and 805,400.
const PIPELINED_SETS_MIN: f64 = 110_000.0;
const PIPELINED_GETS_MIN: f64 = 450_000.0;
/// Indexes of the servers.
const REDIS_SYNCED: usize = 1;
const OUTBOARD: usize = 2;

/// All measurements.
pub(super) struct Report {
    titles: Vec<String>,
    requests: u64,
    /// By load and server, one measurement for each round.
    results: Vec<Vec<Vec<Measured>>>,
}

impl Report {
    pub(super) fn new(titles: Vec<String>, requests: u64) -> Report {
        let results = vec![vec![Vec::new(); titles.len()]; LOADS.len()];
        Report { titles, requests, results }
    }

    pub(super) fn push(&mut self, load: usize, contestant: usize, measured: Measured) {
        self.results[load][contestant].push(measured);
    }

    pub(super) fn title(&self) -> String {
        let cores = std::thread::available_parallelism().map_or(0, usize::from);
        format!(
            "redis-benchmark -c {CLIENTS} -r {KEYS} -n {}, with 5 times as many requests for -P 16\n\
             one redis-server or three outboard nodes that sync every batch, on one machine with {cores} cores",
            self.requests
        )
    }

    /// Summarizes the latest measurements of a load.
    pub(super) fn last(&self, load: usize) -> String {
        let all = self.titles.iter().zip(&self.results[load]);
        let each = all.filter_map(|(title, rounds)| Some(format!("{title} {:.0}/s", rounds.last()?.per_second)));
        format!("{:<9}  {}", LOADS[load].title(), each.collect::<Vec<_>>().join("   "))
    }

    pub(super) fn text(&self) -> String {
        let mut lines = vec![format!("medians{:39}p50 ms   p99 ms   outboard ratio", "")];
        lines.extend((0..LOADS.len()).flat_map(|load| self.lines(load)));
        for (text, value, limit) in self.claims() {
            let result = if value >= limit { "met" } else { "NOT met" };
            lines.push(format!("target   {text}: {value:.2} (limit {limit}): {result}"));
        }
        lines.join("\n")
    }

    pub(super) fn document(&self) -> Value {
        let loads = LOADS.into_iter().enumerate().map(|(index, load)| {
            let medians = self.medians(index);
            let each = self.titles.iter().zip(&self.results[index]).zip(&medians).map(|((title, rounds), median)| {
                let rounds = rounds.iter().map(|measured| to_json(*measured)).collect::<Vec<_>>();
                json!({
                    "name": title,
                    "median": to_json(*median),
                    "outboard_ratio": medians[OUTBOARD].per_second / median.per_second,
                    "rounds": rounds,
                })
            });
            json!({ "test": load.test, "pipeline": load.pipeline, "contestants": each.collect::<Vec<_>>() })
        });
        let claims = self.claims().into_iter();
        let claims = claims.map(
            |(text, value, limit)| json!({ "claim": text, "value": value, "limit": limit, "met": value >= limit }),
        );
        json!({
            "$type": "versus_redis",
            "clients": CLIENTS,
            "keys": KEYS,
            "requests": self.requests,
            "loads": loads.collect::<Vec<_>>(),
            "claims": claims.collect::<Vec<_>>(),
        })
    }

    /// Formats the medians of a load, one line for each server, with Outboard's throughput as a
    /// multiple of it.
    fn lines(&self, load: usize) -> Vec<String> {
        let measured = self.medians(load);
        let outboard = measured[OUTBOARD].per_second;
        let line = |(title, measured): (&String, &Measured)| {
            let Measured { per_second, p50_ms, p99_ms } = measured;
            let is_outboard = *title == self.titles[OUTBOARD];
            let ratio = if is_outboard { "-".to_owned() } else { format!("{:.2}x", outboard / per_second) };
            let name = LOADS[load].title();
            let [p50, p99] = [p50_ms, p99_ms].map(|ms| if ms.is_nan() { "-".to_owned() } else { format!("{ms:.2}") });
            format!("{name:<9}  {title:<19}  {per_second:>8.0}/s  {p50:>7}  {p99:>7}   {ratio:>14}")
        };
        self.titles.iter().zip(&measured).filter(|(_, measured)| !measured.per_second.is_nan()).map(line).collect()
    }

    fn medians(&self, load: usize) -> Vec<Measured> {
        let middle = |rounds: &Vec<Measured>| {
            let of = |pick: fn(&Measured) -> f64| median(rounds.iter().map(pick).collect());
            Measured {
                per_second: of(|each| each.per_second),
                p50_ms: of(|each| each.p50_ms),
                p99_ms: of(|each| each.p99_ms),
            }
        };
        self.results[load].iter().map(middle).collect()
    }

    /// Returns each target: its description, the measured value and the limit.
    fn claims(&self) -> Vec<(String, f64, f64)> {
        let index_of = |test: &str, pipeline: u32| {
            let found = LOADS.iter().position(|load| load.test == test && load.pipeline == pipeline);
            found.expect("the load exists")
        };
        let per_second = |load: usize, contestant: usize| self.medians(load)[contestant].per_second;
        let relative = |load: usize, other: usize, limit: f64| {
            let text = format!("{} as a multiple of {}", LOADS[load].title(), self.titles[other]);
            (text, per_second(load, OUTBOARD) / per_second(load, other), limit)
        };
        let pipelined = |test: &str, limit: f64| {
            let load = index_of(test, 16);
            (format!("{} per second", LOADS[load].title()), per_second(load, OUTBOARD), limit)
        };
        let mut claims = Vec::new();
        for (other, title) in self.titles.iter().enumerate() {
            let (limit, is_target): (f64, fn(Load) -> bool) = match title.split([',', ' ']).next() {
                Some("raft-kv") => (1.0, |load| load.test == "set" && load.pipeline == 1),
                Some("valkey") => (1.0, |load| load.write.is_some()),
                Some("earlier") => (0.9, |load| ["set", "get"].contains(&load.test)),
                _ => continue,
            };
            let loads = (0..LOADS.len()).filter(|load| is_target(LOADS[*load]));
            claims.extend(loads.map(|load| relative(load, other, limit)));
        }
        claims.push(relative(index_of("get", 1), REDIS_SYNCED, 1.0));
        claims.push(relative(index_of("bullmq", 1), REDIS_SYNCED, 0.5));
        claims.push(pipelined("set", PIPELINED_SETS_MIN));
        claims.push(pipelined("get", PIPELINED_GETS_MIN));
        // Those of tests that were not run.
        claims.retain(|(_, value, _)| !value.is_nan());
        claims
    }
}

fn to_json(measured: Measured) -> Value {
    let Measured { per_second, p50_ms, p99_ms } = measured;
    json!({ "per_second": per_second, "p50_ms": p50_ms, "p99_ms": p99_ms })
}
