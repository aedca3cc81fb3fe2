//! Compares time series with streams whose entries have one field, on the same three nodes. Each
//! client has a series and a stream, with a sample for every second.

use super::checked::{self, Checked};
use super::{Bench, table, words};
use crate::random::{Random, mix};
use crate::redis::CLIENTS;
use crate::redis::peer::{Peer, Servers};
use crate::redis::protocol::Connection;
use crate::usage::settle;
use anyhow::{Result, ensure};

/// The time of the first sample, which begins a minute.
const START_MS: u64 = 1_700_000_040_000;
/// Number of samples in each key at first.
const SAMPLES: u64 = 4_000;
/// Number of samples in a range.
const RANGE: u64 = 1_000;
/// Number of samples of which TS.RANGE returns the average.
const BUCKET: u64 = 60;

#[derive(Copy, Clone)]
enum Kind {
    Series,
    Stream,
}

const KINDS: [Kind; 2] = [Kind::Series, Kind::Stream];

pub(super) fn compare(bench: &Bench) -> Result<String> {
    let servers = bench.start("series", &bench.engine)?;
    fill(&servers)?;
    let mut appends = KINDS.map(|kind| Appends { kind, latest: [SAMPLES - 1; CLIENTS] });
    let mut rows = bench.rows(["TS.ADD, and XADD".to_owned()], |side| {
        Ok([checked::run(bench, &servers, &mut appends[side])?.cpu_us])
    })?;
    let mut ranges = KINDS.map(|kind| Ranges { kind, random: Random::unseeded(), firsts: [0; CLIENTS] });
    rows.extend(bench.rows(["TS.RANGE with averages, and XRANGE, over 1,000 samples".to_owned()], |side| {
        Ok([checked::run(bench, &servers, &mut ranges[side])?.cpu_us])
    })?);
    servers.check(Peer::Outboard)?;
    Ok(table(["CPU time of three nodes, µs", "Time series", "Stream"], rows))
}

fn time_ms(sample: u64) -> u64 {
    START_MS + 1_000 * sample
}

/// A reading of a meter: a whole number that grows by uneven steps.
fn value(sample: u64) -> u64 {
    10 * sample + mix(sample) % 10
}

fn append(kind: Kind, client: usize, sample: u64) -> String {
    match kind {
        Kind::Series => format!("TS.ADD series:{client} {} {}", time_ms(sample), value(sample)),
        Kind::Stream => format!("XADD stream:{client} {}-0 v {}", time_ms(sample), value(sample)),
    }
}

fn fill(servers: &Servers) -> Result<()> {
    let mut connection = Connection::open(servers.port)?;
    for sample in (0..SAMPLES).step_by(10) {
        let of_key = |kind, client| (sample..sample + 10).map(move |sample| words(&append(kind, client, sample)));
        let of_client = |client| KINDS.into_iter().flat_map(move |kind| of_key(kind, client));
        connection.call(&Vec::from_iter((0..CLIENTS).flat_map(of_client)))?;
    }
    settle(servers.processes())
}

/// The strings and numbers of a reply, without its structure.
fn elements(reply: &str) -> impl Iterator<Item = &str> {
    reply.lines().filter(|line| !line.starts_with(['*', '$'])).map(|line| line.trim_start_matches([':', '+']))
}

struct Appends {
    kind: Kind,
    /// The latest sample of each client.
    latest: [u64; CLIENTS],
}

impl Checked for Appends {
    fn commands(&mut self, client: usize) -> Vec<String> {
        self.latest[client] += 1;
        vec![append(self.kind, client, self.latest[client])]
    }

    fn check(&mut self, client: usize, reply: &str) -> Result<()> {
        let expected = time_ms(self.latest[client]).to_string();
        ensure!(elements(reply).map(|id| id.trim_end_matches("-0")).eq([&*expected]), "the time is not {expected}");
        Ok(())
    }
}

/// Reads ranges that begin at random samples.
struct Ranges {
    kind: Kind,
    random: Random,
    /// The first sample in the latest range of each client.
    firsts: [u64; CLIENTS],
}

impl Checked for Ranges {
    fn commands(&mut self, client: usize) -> Vec<String> {
        let first = self.random.number() % (SAMPLES - RANGE);
        self.firsts[client] = first;
        let range = format!("{} {}", time_ms(first), time_ms(first + RANGE - 1));
        vec![match self.kind {
            Kind::Series => format!("TS.RANGE series:{client} {range} AGGREGATION avg {}", 1_000 * BUCKET),
            Kind::Stream => format!("XRANGE stream:{client} {range}"),
        }]
    }

    fn check(&mut self, client: usize, reply: &str) -> Result<()> {
        let samples = Vec::from_iter(self.firsts[client]..self.firsts[client] + RANGE);
        let bucket = if let Kind::Series = self.kind { BUCKET } else { 1 };
        let mut numbers = elements(reply).filter(|element| *element != "v").map(|it| it.trim_end_matches("-0"));
        for samples in samples.chunk_by(|one, other| one / bucket == other / bucket) {
            let average = samples.iter().copied().map(value).sum::<u64>() as f64 / samples.len() as f64;
            for expected in [time_ms(samples[0] / bucket * bucket) as f64, average] {
                let number: f64 = numbers.next().unwrap_or_default().parse()?;
                ensure!((number - expected).abs() < 1e-6, "the range has {number} instead of {expected}");
            }
        }
        ensure!(numbers.next().is_none(), "the range is too long");
        Ok(())
    }
}
