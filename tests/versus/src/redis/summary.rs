//! The medians of a run, read from its JSON document, and their table.

use super::length::Plan;
use super::load::{LOADS, Load};
use super::peer::Peer;
use crate::figures::{markdown, rounded};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;

/// What the page shows of a run.
pub(super) struct Summary {
    /// Name of the measured build of Outboard.
    pub(super) build: String,
    pub(super) machine: String,
    pub(super) rounds: u64,
    pub(super) clients: u64,
    pub(super) keys: u64,
    pub(super) plan: Plan,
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
    /// Whether the measurements have lasted `--other-seconds` instead of `--seconds`.
    pub(super) is_short: bool,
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
            plan: match document["seconds"].as_u64() {
                Some(seconds) => {
                    Plan::Timed { seconds, other_seconds: field(document, "other_seconds", Value::as_u64)? }
                }
                None => Plan::Requests(field(document, "requests", Value::as_u64)?),
            },
            note: document["note"].as_str().map(str::to_owned),
            rows: field(document, "loads", Value::as_array)?.iter().map(Row::read).collect::<Result<_>>()?,
        })
    }

    /// The servers that have taken part.
    pub(super) fn peers(&self) -> impl Iterator<Item = Peer> {
        self.rows.iter().flat_map(|row| &row.medians).map(|median| median.peer).collect::<BTreeSet<_>>().into_iter()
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
        let peer = Peer::from_title(name);
        Ok(Median {
            peer: peer.with_context(|| format!("there is no server {name}"))?,
            per_second: field(&contestant["median"], "per_second", Value::as_f64)?,
            processor_us: contestant["median"]["processor_us"].as_f64(),
            is_short: contestant["short"] == true,
        })
    }

    fn cell(&self) -> String {
        let rate = rounded(self.per_second) + if self.is_short { "†" } else { "" };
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
