//! Memory, disk space, pauses and elections during many requests. Fails if a node keeps growing.

use super::Settings;
use super::load::{Load, SETS, percentiles};
use crate::files::Files;
use crate::outboard::NODES;
use crate::usage::resident_mib;
use anyhow::{Context, Result, ensure};
use std::time::Instant;

pub(super) fn measure(settings: &Settings) -> Result<()> {
    let requests = settings.flags.number("--requests")?;
    // With the smallest budget, the caches are soon full, and any further growth is a leak.
    let cluster = settings.filled(NODES, "512MiB", SETS.keys)?;
    let port = cluster.leaders_redis_port()?;
    // The log grows until a node deletes its oldest file.
    for round in 0.. {
        if !(1..=NODES).any(|n| cluster.dir(n).join("log/00000001.wal").exists()) {
            break;
        }
        ensure!(round < 40, "the log never stops growing");
        SETS.run(port, 500_000)?;
    }
    let settled_term = || {
        cluster.check()?;
        cluster.document(&["status"])?["term"].as_u64().context("the status has no term")
    };
    let term = settled_term()?;
    let began = Instant::now();
    let (mut all, mut memory, mut disk) = (Vec::new(), Vec::new(), Vec::new());
    for tenth in 1..=10 {
        let latencies = Load { get_share: 0.9, ..SETS }.run(port, requests / 10)?;
        let resident = cluster.servers().iter().map(resident_mib).collect::<Result<Vec<u64>>>()?;
        let stored: Vec<u64> = (1..=NODES).map(|n| Files::below(&cluster.dir(n)).bytes() >> 20).collect();
        let sizes = format!("{resident:?} MiB resident, {stored:?} MiB on disk");
        println!("{tenth}0 % after {:.0?}: {sizes}; {}", began.elapsed(), percentiles(&latencies));
        all.extend(latencies);
        memory.push(resident);
        disk.push(stored);
    }
    all.sort_unstable();
    println!("{requests} requests: {}; {} elections", percentiles(&all), settled_term()? - term);
    check_stops_growing("memory", &memory, 24)?;
    // One file of the log.
    check_stops_growing("disk", &disk, 64)
}

/// Compares the sizes of each node, in MiB, at the start and at the end. They rise and fall with
/// flushes and merges, so growth means that all of the last three exceed all of the first three.
fn check_stops_growing(what: &str, tenths: &[Vec<u64>], slack_mib: u64) -> Result<()> {
    for node in 0..tenths[0].len() {
        let sizes: Vec<u64> = tenths.iter().map(|nodes| nodes[node]).collect();
        let early = sizes.iter().take(3).max().expect("there are sizes");
        let late = sizes.iter().rev().take(3).min().expect("there are sizes");
        ensure!(*late <= early + slack_mib, "the {what} of n{} keeps growing: {sizes:?} MiB", node + 1);
    }
    Ok(())
}
