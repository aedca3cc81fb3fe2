//! The cost of a SET by the number of keys. A node with 10,000 keys is measured in turn with one
//! that grows, because machines drift. The costs are means over all rounds, so that they include
//! the occasional flushes and merges.

use super::load::{Load, SETS};
use super::{Settings, tables};
use crate::outboard::Cluster;
use crate::redis::threads::Clocks;
use crate::usage::{peak_mib, resident_mib, settle};
use anyhow::{Result, ensure};
use std::time::Duration;

const FEW: u64 = 10_000;
/// The ends of the names of threads, and their work.
const THREADS: [(&str, &str); 2] = [("apply", "the engine and its lookups"), ("tables", "the threads of the store")];

/// `--keys` has ascending sizes, and `--seconds` is the length of one node's turn.
pub(super) fn measure(settings: &Settings) -> Result<()> {
    let sizes = settings.flags.numbers("--keys")?;
    ensure!(sizes[0] > FEW && sizes.is_sorted_by(|a, b| a < b), "--keys needs ascending sizes above {FEW}");
    let pipelines = settings.flags.numbers("--pipelines")?;
    let rounds = settings.flags.number("--rounds")?;
    let length = Duration::from_secs(settings.flags.number("--seconds")?);
    let memory = settings.flags.text("--memory");
    let small = settings.filled(1, memory, FEW)?;
    let large = settings.filled(1, memory, FEW)?;
    let mut present = FEW;
    for keys in sizes {
        let added = keys - present;
        let new = Load { from_key: Some(present), ..SETS }.cost(&large, added)?.total_us() / added as f64;
        present = keys;
        println!("{keys} keys: {new:.1} µs for a new key, {} MiB resident", resident_mib(large.node(1))?);
        // This displaces the new keys from the write buffers and the top level.
        Load { keys, ..SETS }.run(large.port(1), keys.min(1_000_000))?;
        settle(large.servers())?;
        for &pipeline in &pipelines {
            compare([(&small, FEW), (&large, keys)], pipeline, rounds, length)?;
        }
        println!("  {} MiB of memory at the peak, with --memory {memory}", peak_mib(large.node(1))?);
    }
    Ok(())
}

/// Lets two nodes take turns, each with its number of keys, and prints their costs.
fn compare(nodes: [(&Cluster, u64); 2], pipeline: u64, rounds: u64, length: Duration) -> Result<()> {
    let before = nodes.map(|(cluster, _)| Clocks::read(cluster.node(1)));
    let mut sets = [0.0; 2];
    for _ in 0..rounds {
        for ((cluster, keys), sets) in nodes.into_iter().zip(&mut sets) {
            // Some systems evict unused pages even if memory is free.
            tables(cluster).prefetch()?;
            *sets += Load { clients: 50, pipeline, keys, ..SETS }.run_for(cluster.port(1), length)? as f64;
            settle(cluster.servers())?;
        }
    }
    let clocks = [0, 1].map(|side| Clocks::read_since(nodes[side].0.node(1), &before[side]));
    let [few, many] = [0, 1].map(|side| clocks[side].total_us() / sets[side]);
    let (ratio, count) = (many / few, sets[1]);
    println!("  pipelines of {pipeline}, {count} SETs: {many:.1} µs, {ratio:.2} times the cost with {FEW} keys");
    for (thread, work) in THREADS {
        let [few, many] = [0, 1].map(|side| clocks[side].us_of(thread) / sets[side]);
        println!("    {work} take {many:.1} µs instead of {few:.1} µs");
    }
    Ok(())
}
