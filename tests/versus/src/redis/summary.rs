//! The medians of a run, read from its JSON document, and their table.

use super::load::{LOADS, Load};
use super::peer::Peer;
use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// What the page shows of a run.
pub(super) struct Summary {
    /// Name of the measured build of Outboard.
    pub(super) build: String,
    pub(super) machine: String,
    pub(super) rounds: u64,
    pub(super) clients: u64,
    pub(super) keys: u64,
    pub(super) requests: u64,
    /// A remark on the method, which can be added to a saved run.
    pub(super) note: Option<String>,
    pub(super) rows: Vec<Row>,
}

/// The results of one load.
pub(super) struct Row {
    pub(super) load: Load,
    pub(super) medians: Vec<Median>,
}

/// The result of one server for one load.
pub(super) struct Median {
    pub(super) peer: Peer,
    pub(super) per_second: f64,
    /// Processor time for one request, in microseconds, if the system has reported it.
    processor_us: Option<f64>,
}

impl Summary {
    pub(super) fn read(document: &Value) -> Result<Summary> {
        ensure!(document["$type"] == "versus_redis", "this is not a run of the benchmark `redis`");
        Ok(Summary {
            build: field(document, "build", Value::as_str)?.to_owned(),
            machine: field(document, "machine", Value::as_str)?.to_owned(),
            rounds: field(document, "rounds", Value::as_u64)?,
            clients: field(document, "clients", Value::as_u64)?,
            keys: field(document, "keys", Value::as_u64)?,
            requests: field(document, "requests", Value::as_u64)?,
            note: document["note"].as_str().map(str::to_owned),
            rows: field(document, "loads", Value::as_array)?.iter().map(Row::read).collect::<Result<_>>()?,
        })
    }

    /// The servers that have taken part.
    pub(super) fn peers(&self) -> impl Iterator<Item = Peer> {
        Peer::ALL.into_iter().filter(|peer| self.rows.iter().any(|row| row.median(*peer).is_some()))
    }

    /// The medians as a Markdown table.
    pub(super) fn table(&self) -> String {
        let rows = self.rows.iter().map(|row| {
            let cells = self.peers().map(|peer| row.median(peer).map(Median::cell).unwrap_or_default());
            [row.load.title()].into_iter().chain(cells).collect()
        });
        markdown(&["per second"].into_iter().chain(self.peers().map(Peer::title)).collect::<Vec<_>>(), rows)
    }
}

impl Row {
    fn read(row: &Value) -> Result<Row> {
        let load = LOADS.into_iter().find(|load| row["test"] == load.test && row["pipeline"] == load.pipeline);
        Ok(Row {
            load: load
                .with_context(|| format!("there is no test {} with pipeline {}", row["test"], row["pipeline"]))?,
            medians: field(row, "contestants", Value::as_array)?.iter().map(Median::read).collect::<Result<_>>()?,
        })
    }

    fn median(&self, peer: Peer) -> Option<&Median> {
        self.medians.iter().find(|median| median.peer == peer)
    }
}

impl Median {
    fn read(contestant: &Value) -> Result<Median> {
        let name = field(contestant, "name", Value::as_str)?;
        let peer = Peer::ALL.into_iter().find(|peer| peer.title() == name);
        Ok(Median {
            peer: peer.with_context(|| format!("there is no server {name}"))?,
            per_second: field(&contestant["median"], "per_second", Value::as_f64)?,
            processor_us: contestant["median"]["processor_us"].as_f64(),
        })
    }

    fn cell(&self) -> String {
        let rate = rounded(self.per_second);
        match self.processor_us {
            None => rate,
            Some(us) if us < 10.0 => format!("{rate} ({us:.1} µs)"),
            Some(us) => format!("{rate} ({} µs)", rounded(us)),
        }
    }
}

fn field<'a, T>(object: &'a Value, name: &str, read: impl Fn(&'a Value) -> Option<T>) -> Result<T> {
    read(&object[name]).with_context(|| format!("the run has no valid `{name}`"))
}

pub(super) fn markdown(head: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let lines = [head.join(" | "), vec!["---"; head.len()].join(" | ")].into_iter();
    lines.chain(rows.map(|row| row.join(" | "))).map(|line| format!("| {line} |")).collect::<Vec<_>>().join("\n")
}

/// Formats a number with at most three significant digits, and commas between thousands.
pub(super) fn rounded(number: f64) -> String {
    let unit = 10_f64.powf((number.log10().floor() - 2.0).max(0.0));
    let mut digits = format!("{:.0}", (number / unit).round() * unit);
    for at in (1..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert(at, ',');
    }
    digits
}
