//! Measures the rate and the latency of each load in alternating rounds, and tabulates the medians.

use super::group::{Achieved, Delays, Group};
use super::load::{Clients, Load, Operation};
use crate::figures::{Ratio, markdown, median, ms, rounded};
use crate::generator::{self, Speed};
use crate::redis::peer::Peer;
use anyhow::{Result, ensure};
use std::time::Duration;

const DELAYS: Delays = Delays { round_trip: Duration::from_millis(1), sync: Duration::from_millis(1) };
const CLIENTS: [usize; 3] = [1, 50, 500];
const HEAD: [&str; 8] =
    ["load", "clients", "server", "per second", "median, ms", "p99, ms", "round trip, ms", "sync, ms"];
/// The load of the goal.
const SINGLE_GET: Load = Load { operation: Operation::Get, clients: 1 };
/// The goal for Outboard's rate with a lease, as a multiple of that of Valkey.
const LEASE_RATIO_MIN: f64 = 0.9;

/// Returns the results as Markdown, and the goal if both of its servers have run.
pub(super) fn measure(groups: &[Group], rounds: usize, seconds: u64) -> Result<(String, Option<Ratio>)> {
    let writes =
        CLIENTS.map(|clients| [Operation::Set, Operation::SetThenWait].map(|operation| Load { operation, clients }));
    let loads = [writes.as_flattened(), &CLIENTS.map(|clients| Load { operation: Operation::Get, clients })].concat();
    for group in groups {
        group.observe(Delays::default(), || group.servers.fill(group.peer))?;
    }
    let mut results = vec![vec![Vec::new(); groups.len()]; loads.len()];
    for round in 1..=rounds {
        for (&load, results) in loads.iter().zip(&mut results) {
            // The order rotates, so that no server is always first.
            for (index, group) in groups.iter().enumerate().cycle().skip(round).take(groups.len()) {
                if !takes_part(group, load) {
                    continue;
                }
                let result = measure_once(group, load, Duration::from_secs(seconds))?;
                eprintln!("round {round}  {}", row(load, group.peer, &[result]).join(" | "));
                results[index].push(result);
            }
        }
    }
    let rows = loads.iter().zip(&results).flat_map(|(load, results)| {
        groups
            .iter()
            .zip(results)
            .filter(|(_, rounds)| !rounds.is_empty())
            .map(|(group, rounds)| row(*load, group.peer, rounds))
    });
    let table = markdown(&HEAD, rows);
    let rate = |peer: Peer| {
        let results = &results[loads.iter().position(|load| *load == SINGLE_GET)?];
        let rounds = &results[groups.iter().position(|group| group.peer == peer)?];
        Some(median(rounds.iter().map(|(speed, _)| speed.per_second).collect()))
    };
    let goal = rate(Peer::Leased).zip(rate(Peer::Valkey)).map(|(leased, valkey)| Ratio {
        title: "GET with a lease against Valkey, one client".to_owned(),
        measured: leased / valkey,
        goal: LEASE_RATIO_MIN,
    });
    Ok((format!("The figures are medians of {rounds} alternating rounds of {seconds} s.\n\n{table}"), goal))
}

fn takes_part(group: &Group, load: Load) -> bool {
    match load.operation {
        Operation::Set => group.peer != Peer::Leased,
        Operation::SetThenWait => group.stalls_pipelined_waits(),
        Operation::Get => true,
    }
}

fn measure_once(group: &Group, load: Load, length: Duration) -> Result<(Speed, Achieved)> {
    let (port, mut clients) = (group.servers.port, Clients::new(load, group.peer));
    let (speed, achieved) = group.observe(DELAYS, || generator::run(port, &mut clients, DELAYS.round_trip, length))?;
    if load.operation != Operation::Get {
        let round_trips = if group.peer == Peer::RedisSynced { 1 } else { 2 };
        let is_delayed =
            achieved.sync_ms.is_finite() && speed.p50_ms >= ms(DELAYS.round_trip * round_trips + DELAYS.sync);
        ensure!(is_delayed, "the writes of {} bypass a delay: {speed:?}, {achieved:?}", group.peer.title());
    }
    Ok((speed, achieved))
}

fn row(load: Load, peer: Peer, rounds: &[(Speed, Achieved)]) -> Vec<String> {
    let of = |pick: fn(&(Speed, Achieved)) -> f64| median(rounds.iter().map(pick).collect());
    let time = |ms: f64| if ms < 100.0 { format!("{ms:.2}") } else { rounded(ms) };
    let (name, sync) = match load.operation {
        Operation::Set => ("SET", time(of(|(_, achieved)| achieved.sync_ms))),
        Operation::SetThenWait => ("SET, then wait", time(of(|(_, achieved)| achieved.sync_ms))),
        Operation::Get => ("GET", String::new()),
    };
    vec![
        name.to_owned(),
        load.clients.to_string(),
        peer.title().to_owned(),
        rounded(of(|(speed, _)| speed.per_second)),
        time(of(|(speed, _)| speed.p50_ms)),
        time(of(|(speed, _)| speed.p99_ms)),
        time(of(|(_, achieved)| achieved.round_trip_ms)),
        sync,
    ]
}
