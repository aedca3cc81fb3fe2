//! Collects the turns, and prints their medians and the goals as Markdown or as JSON.

use super::clients::CLIENTS;
use super::contestant::{Footprint, Load, Turn};
use super::records::VALUE_BYTES;
use super::{Arguments, MIB};
use crate::figures::{markdown, median, rounded};
use crate::pages::machine;
use crate::redis::peer::Peer;
use serde_json::{Map, Value, json};

/// A figure: its name in JSON, the head of its column, how to get it, and how to print it.
type Column<T> = (&'static str, &'static str, fn(&T) -> f64, fn(f64) -> String);

const TURN: [Column<Turn>; 6] = [
    ("per_second", "per second", |turn| turn.speed.per_second, rounded),
    ("p50_ms", "median, ms", |turn| turn.speed.p50_ms, |ms| format!("{ms:.2}")),
    ("p99_ms", "p99, ms", |turn| turn.speed.p99_ms, |ms| format!("{ms:.2}")),
    ("processor_us", "CPU, µs", |turn| turn.processor_us, rounded),
    ("read_bytes", "disk reads, KB", |turn| turn.read_bytes, kilobytes),
    ("cached_percent", "tables in the page cache", |turn| turn.cached_percent, |percent| format!("{percent:.0} %")),
];

const FOOTPRINT: [Column<Footprint>; 5] = [
    ("load_seconds", "load, s", |footprint| footprint.load_seconds, rounded),
    ("settled_seconds", "with compactions, s", |footprint| footprint.settled_seconds, rounded),
    ("table_bytes", "tables, MiB", |footprint| footprint.table_bytes, mebibytes),
    ("other_bytes", "other files, MiB", |footprint| footprint.other_bytes, mebibytes),
    ("peak_memory_bytes", "peak memory, MiB", |footprint| footprint.peak_memory_bytes, mebibytes),
];

pub(super) struct Report<'a> {
    pub(super) arguments: &'a Arguments,
    /// Name of the measured build of Outboard.
    pub(super) build: String,
    pub(super) footprints: Vec<(Peer, Footprint)>,
    pub(super) turns: Vec<(Load, Peer, Turn)>,
}

/// Outboard's medians as multiples of those of Kvrocks.
struct Goal {
    load: Load,
    rate: f64,
    p99: f64,
}

impl Goal {
    fn is_met(&self) -> bool {
        self.rate > 1.0 && self.p99 < 1.0
    }
}

impl Report<'_> {
    /// The results as the page shows them.
    pub(super) fn text(&self) -> String {
        let Arguments { memory_mib, rounds, seconds, .. } = self.arguments;
        let (build, machine, records) = (&self.build, machine(), rounded(self.arguments.records() as f64));
        let data_mib = rounded(self.arguments.data_mib() as f64);
        let turns = self.pairs().map(|(load, peer)| {
            let cells = TURN.map(|(_, _, pick, show)| show(self.median(load, peer, pick)));
            [names(load), vec![peer.title().to_owned()], cells.to_vec()].concat()
        });
        let turns = markdown(&[&["mix", "page cache", "server"][..], &TURN.map(|column| column.1)].concat(), turns);
        let footprints = self.footprints.iter().map(|(peer, footprint)| footprint_row(*peer, footprint));
        let footprints = markdown(&[&["server"][..], &FOOTPRINT.map(|column| column.1)].concat(), footprints);
        format!(
            "The build is {build}, on {machine}. Each process has {memory_mib} MiB of memory for {records} records\n\
             with {data_mib} MiB of values. The figures are medians of {rounds} alternating rounds of {seconds} s.\n\n\
             {turns}\n\n{footprints}"
        )
    }

    pub(super) fn goals_table(&self) -> String {
        let rows = self.goals().map(|goal| {
            let met = if goal.is_met() { "yes" } else { "no" };
            [names(goal.load), vec![format!("{:.2}", goal.rate), format!("{:.2}", goal.p99), met.to_owned()]].concat()
        });
        markdown(&["mix", "page cache", "rate against Kvrocks, goal above 1", "p99, goal below 1", "met"], rows)
    }

    pub(super) fn document(&self) -> Value {
        let loads = self.pairs().map(|(load, peer)| {
            let rounds = self.rounds(load, peer).map(|turn| object(&TURN, |pick| pick(turn)));
            json!({
                "mix": load.mix.name,
                "page_cache": load.page_cache.name(),
                "name": peer.title(),
                "median": object(&TURN, |pick| self.median(load, peer, pick)),
                "rounds": rounds.collect::<Vec<_>>(),
            })
        });
        let servers =
            self.footprints.iter().map(|(peer, all)| (peer.title().to_owned(), object(&FOOTPRINT, |pick| pick(all))));
        let claims = self.goals().map(|goal| {
            json!({
                "mix": goal.load.mix.name,
                "page_cache": goal.load.page_cache.name(),
                "rate_ratio": goal.rate,
                "p99_ratio": goal.p99,
                "met": goal.is_met(),
            })
        });
        json!({
            "$type": "versus_large",
            "build": self.build,
            "machine": machine(),
            "rounds": self.arguments.rounds,
            "seconds": self.arguments.seconds,
            "clients": CLIENTS,
            "memory_bytes": self.arguments.memory_mib * MIB,
            "records": self.arguments.records(),
            "value_bytes": VALUE_BYTES,
            "servers": servers.collect::<Map<_, _>>(),
            "loads": loads.collect::<Vec<_>>(),
            "claims": claims.collect::<Vec<_>>(),
        })
    }

    /// Returns the goal of each load, or none if Kvrocks has not taken part.
    fn goals(&self) -> impl Iterator<Item = Goal> {
        self.pairs().filter(|(_, peer)| *peer == Peer::Kvrocks).map(|(load, peer)| {
            let ratio = |pick| self.median(load, Peer::Outboard, pick) / self.median(load, peer, pick);
            Goal { load, rate: ratio(|turn| turn.speed.per_second), p99: ratio(|turn| turn.speed.p99_ms) }
        })
    }

    /// Each load with each server, in the order of the rows.
    fn pairs(&self) -> impl Iterator<Item = (Load, Peer)> {
        let loads = self.arguments.page_caches.iter().flat_map(|page_cache| self.arguments.loads(*page_cache));
        loads.flat_map(|load| self.footprints.iter().map(move |(peer, _)| (load, *peer)))
    }

    fn rounds(&self, load: Load, peer: Peer) -> impl Iterator<Item = &Turn> {
        self.turns.iter().filter(move |turn| (turn.0, turn.1) == (load, peer)).map(|turn| &turn.2)
    }

    fn median(&self, load: Load, peer: Peer, pick: fn(&Turn) -> f64) -> f64 {
        median(self.rounds(load, peer).map(pick).collect())
    }
}

/// The cells of a single turn.
pub(super) fn turn_row(load: Load, peer: Peer, turn: &Turn) -> Vec<String> {
    [names(load), vec![peer.title().to_owned()], TURN.map(|(_, _, pick, show)| show(pick(turn))).to_vec()].concat()
}

pub(super) fn footprint_row(peer: Peer, footprint: &Footprint) -> Vec<String> {
    [peer.title().to_owned()].into_iter().chain(FOOTPRINT.map(|(_, _, pick, show)| show(pick(footprint)))).collect()
}

fn object<T>(columns: &[Column<T>], figure: impl Fn(fn(&T) -> f64) -> f64) -> Value {
    columns.iter().map(|(name, _, pick, _)| (*name, figure(*pick))).collect()
}

fn names(load: Load) -> Vec<String> {
    vec![load.mix.name.to_owned(), load.page_cache.name().to_owned()]
}

fn kilobytes(bytes: f64) -> String {
    format!("{:.1}", bytes / 1e3)
}

fn mebibytes(bytes: f64) -> String {
    rounded(bytes / MIB as f64)
}
