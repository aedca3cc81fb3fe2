//! Compares a Bloom filter with that of Kvrocks, whose writes wait for a replica that syncs.

use super::checked::{self, Checked};
use super::{Bench, table, words};
use crate::random::Random;
use crate::redis::peer::{Peer, Servers};
use crate::redis::protocol::Connection;
use crate::usage::settle;
use anyhow::{Result, ensure};

const CAPACITY: u64 = 1_000_000;
const ERROR_RATE: f64 = 0.01;
/// Number of items in a BF.MADD that fills the filter.
const BATCH: u64 = 10_000;
const PIPELINE: usize = 16;

pub(super) fn compare(bench: &Bench) -> Result<String> {
    let sides = bench.start_beside_kvrocks("bloom")?;
    let mut rows = bench.rows(["BF.ADD".to_owned()], |side| {
        let (peer, servers) = &sides[side];
        peer.repeating("BF.ADD", || add(bench, *peer, servers))
    })?;
    sides.iter().try_for_each(|(_, servers)| fill(servers))?;
    rows.extend(bench.rows([format!("BF.EXISTS in pipelines of {PIPELINE}")], |side| {
        let mut load = Lookups { random: Random::unseeded(), errors: FalsePositives::default() };
        Ok([checked::run(bench, &sides[side].1, &mut load)?.per_second * PIPELINE as f64])
    })?);
    sides[0].1.check(Peer::Outboard)?;
    Ok(table(["Commands per second", Peer::Outboard.title(), Peer::Kvrocks.title()], rows))
}

/// Each turn gets a new filter, so that no filter scales.
fn add(bench: &Bench, peer: Peer, servers: &Servers) -> Result<[f64; 1]> {
    let key = format!("turn:{}", Random::unseeded().number());
    reserve(servers, &key)?;
    let mut load = Additions { key, wait: peer.wait(), added: 0, errors: FalsePositives::default() };
    Ok([checked::run(bench, servers, &mut load)?.per_second])
}

fn reserve(servers: &Servers, key: &str) -> Result<Connection> {
    let mut connection = Connection::open(servers.port)?;
    connection.call(&[words(&format!("BF.RESERVE {key} {ERROR_RATE} {CAPACITY}"))])?;
    Ok(connection)
}

/// Adds the items below [`CAPACITY`] to a new filter.
fn fill(servers: &Servers) -> Result<()> {
    let mut connection = reserve(servers, "seen")?;
    for first in (0..CAPACITY).step_by(BATCH as usize) {
        let items: String = (first..first + BATCH).map(|item| format!(" item:{item}")).collect();
        connection.call(&[words(&format!("BF.MADD seen{items}"))])?;
    }
    settle(servers.processes())
}

/// Counts the new items that a filter claims to have.
#[derive(Default)]
struct FalsePositives {
    items: u32,
    claimed: u32,
}

impl FalsePositives {
    /// Fails far above the promised rate, which chance does not explain.
    fn count(&mut self, is_claimed: bool) -> Result<()> {
        self.items += 1;
        self.claimed += u32::from(is_claimed);
        let allowed = 20.0 + 2.0 * ERROR_RATE * f64::from(self.items);
        ensure!(f64::from(self.claimed) < allowed, "the filter has {} of {} new items", self.claimed, self.items);
        Ok(())
    }
}

/// Adds new items.
struct Additions {
    key: String,
    wait: Option<&'static str>,
    added: u64,
    errors: FalsePositives,
}

impl Checked for Additions {
    fn commands(&mut self, _: usize) -> Vec<String> {
        self.added += 1;
        let add = format!("BF.ADD {} item:{}", self.key, self.added);
        std::iter::once(add).chain(self.wait.map(str::to_owned)).collect()
    }

    fn check(&mut self, _: usize, replies: &str) -> Result<()> {
        // A write also counts if its wait has timed out, which favours Kvrocks.
        self.errors.count(replies.lines().next() != Some(":1"))
    }
}

/// Asks alternately for an item that the filter has, and for one that it lacks.
struct Lookups {
    random: Random,
    errors: FalsePositives,
}

impl Checked for Lookups {
    fn commands(&mut self, _: usize) -> Vec<String> {
        let item = |position: u64| position % 2 * CAPACITY + self.random.number() % CAPACITY;
        (0..PIPELINE as u64).map(item).map(|item| format!("BF.EXISTS seen item:{item}")).collect()
    }

    fn check(&mut self, _: usize, replies: &str) -> Result<()> {
        ensure!(replies.lines().step_by(2).all(|reply| reply == ":1"), "the filter has lost an item");
        replies.lines().skip(1).step_by(2).try_for_each(|reply| self.errors.count(reply != ":0"))
    }
}
