//! The cost of clients that wait for the elements of lists.

use super::{Settings, wait_for};
use crate::figures::{in_turns, median};
use crate::outboard::NODES;
use crate::redis::protocol::Connection;
use crate::redis::threads::Clocks;
use crate::usage::resident_mib;
use anyhow::{Context, Result};
use std::time::{Duration, Instant};

/// The CPU time of three nodes without clients, and while many clients wait at a follower.
pub(super) fn idle(settings: &Settings) -> Result<()> {
    const INTERVAL: Duration = Duration::from_secs(3);
    let count = settings.number("--clients")?;
    let clusters = [settings.start(NODES, "redis", "512MiB")?, settings.start(NODES, "redis", "512MiB")?];
    let follower = clusters[1].leader()? % NODES + 1;
    let mut observer = Connection::open(clusters[1].port(follower))?;
    let mut clients = Vec::new();
    for number in 0..count {
        let mut client = Connection::open(clusters[1].port(follower))?;
        client.send(&format!("BLPOP queue:{} 0", number % 1_000), None)?;
        clients.push(client);
    }
    let all_wait = format!("blocked_clients:{count}\r");
    wait_for("all clients to wait", || Ok(observer.text("INFO clients")?.contains(&all_wait)))?;
    let [[idle], [waiting]] = in_turns("% of a core", settings.number("--rounds")? as usize, |side| {
        let used_us = || clusters[side].servers().iter().map(|node| Clocks::read(node).total_us()).sum::<f64>();
        let before = used_us();
        std::thread::sleep(INTERVAL);
        Ok([100.0 * (used_us() - before) / INTERVAL.as_micros() as f64])
    })?;
    let resident = resident_mib(clusters[1].node(follower))?;
    println!("{waiting:.2} % of a core with {count} waiters, {idle:.2} % without; the follower has {resident} MiB");
    Ok(())
}

/// The time from a push until a waiting worker has the element. One client pushes the next element
/// when a worker has got the last one.
pub(super) fn handover(settings: &Settings) -> Result<()> {
    const WORKERS: usize = 10;
    let cluster = settings.start(NODES, "redis", "512MiB")?;
    let port = cluster.leaders_redis_port()?;
    let (taken, arrivals) = std::sync::mpsc::channel();
    for _ in 0..WORKERS {
        let mut worker = Connection::open(port)?;
        let taken = taken.clone();
        // It ends with its connection, or with the measurement.
        std::thread::spawn(move || while worker.text("BLPOP jobs 0").is_ok() && taken.send(Instant::now()).is_ok() {});
    }
    drop(taken);
    let mut producer = Connection::open(port)?;
    let (mut alone, mut handed) = (Vec::new(), Vec::new());
    for _ in 0..settings.number("--elements")? {
        let began = Instant::now();
        producer.integer("RPUSH unwatched job")?;
        alone.push(began.elapsed().as_secs_f64() * 1e6);
        let began = Instant::now();
        producer.integer("RPUSH jobs job")?;
        handed.push((arrivals.recv().context("all workers have ended")? - began).as_secs_f64() * 1e6);
    }
    let [alone, handed] = [alone, handed].map(median);
    println!("a worker has the element after {handed:.0} µs, {:.1} times the {alone:.0} µs of a push", handed / alone);
    Ok(())
}
