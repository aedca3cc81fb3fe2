//! Collects the rounds, computes medians, and prints them as text with Markdown tables, or as JSON.

use super::goals::GOALS;
use super::load::{LOADS, Load};
use super::peer::Peer;
use super::{CLIENTS, KEYS, Measured, Rate};
use crate::report::median;
use serde_json::{Value, json};

/// All measurements.
pub(super) struct Report {
    peers: Vec<Peer>,
    requests: u64,
    /// In the order of the rounds.
    results: Vec<(Load, Peer, Measured)>,
}

impl Report {
    pub(super) fn new(peers: Vec<Peer>, requests: u64) -> Report {
        Report { peers, requests, results: Vec::new() }
    }

    pub(super) fn push(&mut self, load: Load, peer: Peer, measured: Measured) {
        self.results.push((load, peer, measured));
    }

    pub(super) fn title(&self) -> String {
        let cores = std::thread::available_parallelism().map_or(0, usize::from);
        format!(
            "redis-benchmark -c {CLIENTS} -r {KEYS} -n {}, with more requests for GET and for pipelines\n\
             all servers and the client on one machine with {cores} cores",
            self.requests
        )
    }

    /// Summarizes the latest measurements of a load.
    pub(super) fn last(&self, load: Load) -> String {
        let each = self.peers.iter().filter_map(|peer| {
            Some(format!("{} {:.0}/s", peer.title(), self.rounds(load, *peer).last()?.rate.per_second))
        });
        format!("{:<9}  {}", load.title(), each.collect::<Vec<_>>().join("   "))
    }

    pub(super) fn text(&self) -> String {
        [self.details(), self.table(), self.goals_table()].join("\n\n")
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

    /// The medians as a Markdown table.
    fn table(&self) -> String {
        let cell = |measured: Measured| match (rounded(measured.rate.per_second), measured.processor_us) {
            (rate, us) if us.is_nan() => rate,
            (rate, us) if us < 10.0 => format!("{rate} ({us:.1} µs)"),
            (rate, us) => format!("{rate} ({} µs)", rounded(us)),
        };
        let head = ["per second (processor time of the servers for one)"].into_iter();
        let rows = self.loads().map(|load| {
            let cells = self.peers.iter().map(|peer| self.median(load, *peer).map(cell).unwrap_or_default());
            [load.title()].into_iter().chain(cells).collect()
        });
        markdown(&head.chain(self.peers.iter().map(|peer| peer.title())).collect::<Vec<_>>(), rows)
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

fn markdown(head: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let lines = [head.join(" | "), vec!["---"; head.len()].join(" | ")].into_iter();
    lines.chain(rows.map(|row| row.join(" | "))).map(|line| format!("| {line} |")).collect::<Vec<_>>().join("\n")
}

/// Formats a number with at most three significant digits, and commas between thousands.
fn rounded(number: f64) -> String {
    let unit = 10_f64.powf((number.log10().floor() - 2.0).max(0.0));
    let mut digits = format!("{:.0}", (number / unit).round() * unit);
    for at in (1..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert(at, ',');
    }
    digits
}

fn to_json(measured: Measured) -> Value {
    let Measured { rate: Rate { per_second, p50_ms, p99_ms }, processor_us } = measured;
    json!({ "per_second": per_second, "p50_ms": p50_ms, "p99_ms": p99_ms, "processor_us": processor_us })
}
