//! The load generator: one thread with many clients, each of which has one request at a time. A
//! client holds each request for a round trip, which stands for its own distance from the server.
//! A latency includes that time, and ends with the reply to the wait if the server needs one.

use super::group::{Group, ms};
use super::poller::{Poller, sharpen_timers};
use crate::redis::KEYS;
use crate::redis::protocol::Connection;
use anyhow::{Result, ensure};
use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

/// Time at the start of each measurement that is not counted.
const WARMUP: Duration = Duration::from_millis(250);
/// Time after the end of a measurement at which a server counts as stuck.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Operation {
    /// A SET, in one pipeline with its wait if the server needs one.
    Set,
    /// A SET whose wait is sent after its reply.
    SetThenWait,
    Get,
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) struct Load {
    pub(super) operation: Operation,
    pub(super) clients: usize,
}

#[derive(Copy, Clone, Debug)]
pub(super) struct Speed {
    pub(super) per_second: f64,
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
}

/// Runs a load. The measurement begins and ends with a reply, so that the rate is also right for a
/// server that replies rarely.
pub(super) fn run(group: &Group, load: Load, round_trip: Duration, length: Duration) -> Result<Speed> {
    sharpen_timers()?;
    let poller = Poller::new()?;
    let mut connections = Vec::new();
    for index in 0..load.clients {
        connections.push(Connection::open(group.servers.port)?);
        poller.add(connections[index].stream(), index)?;
    }
    let (start, random) = (Instant::now(), RandomState::new());
    let deadline = start + length + TIMEOUT;
    let mut began = vec![start; load.clients];
    let mut held: VecDeque<_> = (0..load.clients).map(|index| (start + round_trip, index)).collect();
    // The wait of each client that is between the reply to a SET and the reply to its wait.
    let mut waits = vec![None; load.clients];
    let mut warm_at = None;
    let mut latencies = Vec::new();
    loop {
        let now = Instant::now();
        ensure!(now < deadline, "the server has stopped replying");
        while let Some((_, index)) = held.pop_front_if(|(due, _)| *due <= now) {
            let key = random.hash_one((index, now)) % KEYS;
            match load.operation {
                Operation::Set => connections[index].send(&format!("SET key:{key:012} VXK"), group.peer.wait())?,
                Operation::SetThenWait => match waits[index] {
                    Some(wait) => connections[index].send(wait, None)?,
                    None => connections[index].send(&format!("SET key:{key:012} VXK"), None)?,
                },
                Operation::Get => connections[index].send(&format!("GET key:{key:012}"), None)?,
            }
        }
        for index in poller.wait(held.front().map_or(deadline, |(due, _)| *due))? {
            connections[index].receive()?;
            if !connections[index].is_answered() {
                continue;
            }
            let now = Instant::now();
            held.push_back((now + round_trip, index));
            if load.operation == Operation::SetThenWait && waits[index].take().is_none() {
                waits[index] = group.peer.wait();
                continue;
            }
            if let Some(warm_at) = warm_at {
                latencies.push(now - began[index]);
                if now - warm_at >= length {
                    return Ok(speed(latencies, now - warm_at));
                }
            } else if now - start >= WARMUP {
                warm_at = Some(now);
            }
            began[index] = now;
        }
    }
}

fn speed(mut latencies: Vec<Duration>, elapsed: Duration) -> Speed {
    latencies.sort_unstable();
    let percentile = |percent: usize| ms(latencies[(latencies.len() * percent).div_ceil(100) - 1]);
    Speed { per_second: latencies.len() as f64 / elapsed.as_secs_f64(), p50_ms: percentile(50), p99_ms: percentile(99) }
}
