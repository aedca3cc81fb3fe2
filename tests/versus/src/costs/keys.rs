//! What many keys cost: a full scan, and their removal when they expire at once.

use super::load::{Load, SETS, beside, percentiles};
use super::{Settings, tables};
use crate::figures::in_turns;
use crate::outboard::Cluster;
use crate::process::POLL_INTERVAL;
use crate::redis::protocol::Connection;
use crate::redis::threads::Clocks;
use crate::usage::settle;
use anyhow::{Context, Result, bail, ensure};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The cost of a full SCAN. The node with ten times the keys has them in files, the other one in
/// write buffers. A third of the keys has an expiry.
pub(super) fn scan(settings: &Settings) -> Result<()> {
    let many = settings.flags.number("--keys")?;
    let rounds = settings.flags.number("--rounds")? as usize;
    let sizes = [many / 10, many];
    let line = |key, _: &mut _| format!("SET key:{key:012} {key:016x}{}", if key % 3 == 0 { " EX 86400" } else { "" });
    for engine in ["redis", "kv"] {
        let mut nodes = Vec::new();
        for keys in sizes {
            let cluster = settings.start(1, engine, "1GiB")?;
            Load { from_key: Some(0), pipeline: 50, line: &line, ..SETS }.run(cluster.port(1), keys)?;
            settle(cluster.servers())?;
            nodes.push(cluster);
        }
        for (name, options) in [("default COUNT", ""), ("COUNT 1000", " COUNT 1000")] {
            let medians = in_turns(name, rounds, |side| full_scan(&nodes[side], sizes[side], options))?;
            for (kind, what) in ["elapsed", "CPU time"].into_iter().enumerate() {
                let [few, many] = medians.map(|seconds| seconds[kind]);
                println!("{engine}, {name}, {what}: {few:.3} s and {many:.3} s, {:.1} times as much", many / few);
            }
        }
    }
    Ok(())
}

/// Returns the elapsed time and the CPU time of the node, in seconds.
fn full_scan(cluster: &Cluster, keys: u64, options: &str) -> Result<[f64; 2]> {
    tables(cluster).prefetch()?;
    let mut connection = Connection::open(cluster.port(1))?;
    let before = Clocks::read(cluster.node(1));
    let began = Instant::now();
    let mut cursor = "0".to_owned();
    let mut found = 0;
    loop {
        let reply = connection.text(&format!("SCAN {cursor}{options}"))?;
        let head: Vec<&str> = reply.lines().take(4).collect();
        let ["*2", _, next, page] = head[..] else { bail!("SCAN has replied {reply}") };
        found += page.trim_start_matches('*').parse::<u64>()?;
        cursor = next.to_owned();
        if cursor == "0" {
            break;
        }
    }
    ensure!(found >= keys, "the scan has returned {found} of {keys} keys");
    Ok([began.elapsed().as_secs_f64(), Clocks::read_since(cluster.node(1), &before).total_us() / 1e6])
}

/// How long keys stay that have expired at once, without and with other clients.
pub(super) fn expiry(settings: &Settings) -> Result<()> {
    let keys = settings.flags.number("--keys")?;
    for engine in ["redis", "kv"] {
        let cluster = settings.start(settings.flags.number("--nodes")? as usize, engine, "1GiB")?;
        let port = cluster.leaders_redis_port()?;
        Connection::open(port)?.text("SET stays x")?;
        expire_together(port, keys)?;
        println!("{engine}, alone: {keys} keys are gone after {:.1?}", await_removal(port)?);

        expire_together(port, keys)?;
        let write = |is_done: &_| repeat(port, "SET stays x", Duration::ZERO, is_done);
        let pick = |is_done: &_| repeat(port, "RANDOMKEY", Duration::from_secs(1), is_done);
        let ((), ((), time)) = beside(write, || beside(pick, || await_removal(port)))?;
        println!("{engine}, beside two clients: {keys} keys are gone after {time:.1?}");
    }
    Ok(())
}

/// Stores keys that expire in the same millisecond, and waits for it.
fn expire_together(port: u16, keys: u64) -> Result<()> {
    let load = Load { from_key: Some(0), pipeline: 50, ..SETS };
    let began = Instant::now();
    load.run(port, keys)?;
    let deadline = SystemTime::now() + 3 * began.elapsed();
    let deadline_ms = deadline.duration_since(UNIX_EPOCH)?.as_millis();
    Load { line: &|key, _| format!("PEXPIREAT key:{key:012} {deadline_ms}"), ..load }.run(port, keys)?;
    sleep(deadline.duration_since(SystemTime::now()).context("the keys got their expiry after it had passed")?);
    Ok(())
}

/// Returns the time until only one key is left.
fn await_removal(port: u16) -> Result<Duration> {
    let began = Instant::now();
    let mut connection = Connection::open(port)?;
    while connection.integer("DBSIZE")? != 1 {
        sleep(POLL_INTERVAL);
    }
    Ok(began.elapsed())
}

/// Repeats a command until `is_done`, and prints its errors and its latencies.
fn repeat(port: u16, command: &str, pause: Duration, is_done: &AtomicBool) -> Result<()> {
    let mut connection = Connection::open(port)?;
    let mut latencies = Vec::new();
    while !is_done.load(Ordering::Relaxed) {
        let sent = Instant::now();
        let result = connection.text(command).map(drop);
        latencies.push(sent.elapsed());
        if let Err(error) = result {
            println!("{command}: {error}");
            connection = Connection::open(port)?;
        }
        sleep(pause);
    }
    latencies.sort_unstable();
    println!("  {} times {command}: {}", latencies.len(), percentiles(&latencies));
    Ok(())
}
