//! What data costs one node: the bytes that it writes, its disk space and memory, a restart, and
//! `FLUSHALL`. With the default size, the disk needs 16 GiB.

use super::load::{Load, SETS};
use super::restart::start_and_write;
use super::{Settings, documents, tables};
use crate::process::{Server, wait_for};
use crate::random::Random;
use crate::redis::protocol::Connection;
use crate::redis::threads::Clocks;
use crate::usage::{peak_mib, settle};
use anyhow::Result;
use rustix::process::Signal;
use std::time::Instant;

pub(super) const DOCUMENTS_PER_MB: u64 = 1_000_000 / documents::VALUE_BYTES as u64;

pub(super) fn document(random: &mut Random) -> String {
    documents::value(|bound| random.number() % bound)
}

/// Loads JSON into a node with each of the values of `--memory`.
pub(super) fn cost(settings: &Settings) -> Result<()> {
    let keys = settings.flags.number("--megabytes")? * DOCUMENTS_PER_MB;
    let data_bytes = keys as f64 * (documents::key(0).len() + documents::VALUE_BYTES) as f64;
    let line = |key, random: &mut _| format!("SET {} {}", documents::key(key), document(random));
    let load = Load { from_key: Some(0), pipeline: 50, line: &line, ..SETS };
    for memory in settings.flags.text("--memory").split(',') {
        let mut cluster = settings.start(1, "redis", memory)?;
        let node = cluster.node(1);
        let written = written_bytes(node)?;
        let before = Clocks::read(node);
        let began = Instant::now();
        let slowest = load.run(cluster.port(1), keys)?.pop().expect("there are keys");
        println!("--memory {memory}: {keys} values in {:.0?}, slowest pipeline {slowest:.0?}", began.elapsed());
        settle(cluster.servers())?;
        let clocks = Clocks::read_since(node, &before);
        let [total, merges] = [clocks.total_us(), clocks.us_of("tables")].map(|us| us / keys as f64);
        println!("  {:.2} bytes written per byte, log included", (written_bytes(node)? - written) as f64 / data_bytes);
        println!("  tables of {:.2} times the data's size", tables(&cluster).bytes() as f64 / data_bytes);
        println!("  {total:.1} µs of CPU time per value, {merges:.1} µs for flushes and merges");
        println!("  {} MiB of memory at the peak", peak_mib(node)?);

        // The node is killed with full write buffers.
        load.run(cluster.port(1), keys.min(100_000))?;
        cluster.stop_node(1, Signal::KILL)?;
        println!("  first write {:.1?} after kill -9", start_and_write(&mut cluster)?);

        let full = tables(&cluster).bytes();
        let began = Instant::now();
        Connection::open(cluster.port(1))?.text("FLUSHALL")?;
        wait_for("the space of the tables", || Ok(tables(&cluster).bytes() <= full / 100))?;
        println!("  99 % of the space is free {:.1?} after FLUSHALL", began.elapsed());
    }
    Ok(())
}

/// Returns how much the threads of a process have written to disks, in bytes.
fn written_bytes(process: &Server) -> Result<u64> {
    let of_thread = |thread: std::fs::DirEntry| {
        let counters = std::fs::read_to_string(thread.path().join("io")).ok()?;
        let counter = |name| counters.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok());
        // `write_bytes` counts a whole folio of the page cache, up to 2 MiB, of which the disk gets
        // only the changed blocks. On average, a call changes one block more than its own size.
        Some(counter("write_bytes: ")?.min(counter("wchar: ")? + 4_096 * counter("syscw: ")?))
    };
    let threads = std::fs::read_dir(format!("/proc/{}/task", process.id()))?;
    Ok(threads.flatten().filter_map(of_thread).sum())
}
