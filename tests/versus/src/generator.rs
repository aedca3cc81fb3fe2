//! The load generator: one thread with many clients, each of which has one request at a time. A
//! client can hold each message for a round trip, which stands for its distance from the server.
//! A latency includes that time, and ends with the last reply of the request.

use crate::figures::ms;
use crate::poller::{Poller, sharpen_timers};
use crate::redis::protocol::Connection;
use crate::results::{Figures, P50_MS, P99_MS, RATE, figures};
use anyhow::{Result, ensure};
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

/// Time at the start of each measurement that is not counted.
const WARMUP: Duration = Duration::from_millis(250);
/// Time without a complete request after which a server counts as stuck.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Decides what the clients send, and checks what they receive.
pub(crate) trait Requests {
    fn clients(&self) -> usize;
    /// Sends the next message of a client.
    fn send(&mut self, client: usize, connection: &mut Connection) -> Result<()>;
    /// Takes all replies to the latest message of a client.
    fn receive(&mut self, client: usize, replies: &[u8]) -> Result<Progress>;
}

/// The state of a request after the replies to a message.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Progress {
    Complete,
    /// The next message belongs to the same request.
    Continues,
}

#[derive(Copy, Clone, Debug)]
pub(crate) struct Speed {
    pub(crate) per_second: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) p999_ms: f64,
    /// Number of complete requests, including those of the warm-up.
    pub(crate) requests: u64,
}

impl Speed {
    pub(crate) fn figures(self) -> Figures {
        figures([(RATE, self.per_second), (P50_MS, self.p50_ms), (P99_MS, self.p99_ms)])
    }
}

/// Runs a load. The measurement begins and ends with a reply, so that the rate is also right for a
/// server that replies rarely. With a round trip, the calling thread must not start servers
/// afterwards, because they would inherit its precise timers.
pub(crate) fn run(port: u16, load: &mut impl Requests, round_trip: Duration, length: Duration) -> Result<Speed> {
    let mut start = None;
    let mut warm_at: Option<Instant> = None;
    let (mut latencies, mut requests) = (Vec::new(), 0);
    let elapsed = drive(port, load, round_trip, u64::MAX, |began, now| {
        requests += 1;
        if let Some(warm_at) = warm_at {
            latencies.push(now - began);
            if now - warm_at >= length {
                return ControlFlow::Break(now - warm_at);
            }
        } else if now - *start.get_or_insert(began) >= WARMUP {
            warm_at = Some(now);
        }
        ControlFlow::Continue(())
    })?;
    Ok(speed(latencies, elapsed, requests))
}

/// Runs exactly this many requests, without a warm-up, and returns their sorted latencies.
pub(crate) fn run_counted(port: u16, load: &mut impl Requests, requests: u64) -> Result<Vec<Duration>> {
    ensure!(requests > 0, "the load has no requests; choose a larger size");
    let mut latencies = Vec::new();
    drive(port, load, Duration::ZERO, requests, |began, now| {
        latencies.push(now - began);
        if latencies.len() as u64 == requests { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    latencies.sort_unstable();
    Ok(latencies)
}

/// Begins at most `requests_max` requests. Passes the beginning and the end of each to `complete`,
/// until that function ends the load.
fn drive<T>(
    port: u16,
    load: &mut impl Requests,
    round_trip: Duration,
    requests_max: u64,
    mut complete: impl FnMut(Instant, Instant) -> ControlFlow<T>,
) -> Result<T> {
    if !round_trip.is_zero() {
        sharpen_timers()?;
    }
    let clients = requests_max.min(load.clients() as u64) as usize;
    let poller = Poller::new()?;
    let mut connections = Vec::new();
    for index in 0..clients {
        connections.push(Connection::open(port)?);
        poller.add(connections[index].stream(), index)?;
    }
    let start = Instant::now();
    let mut deadline = start + TIMEOUT;
    let mut began = vec![start; clients];
    let mut held: VecDeque<_> = (0..clients).map(|index| (start + round_trip, index)).collect();
    let mut requests_left = requests_max - clients as u64;
    loop {
        let now = Instant::now();
        ensure!(now < deadline, "the server has stopped replying");
        while let Some((_, index)) = held.pop_front_if(|(due, _)| *due <= now) {
            load.send(index, &mut connections[index])?;
        }
        for index in poller.wait(held.front().map_or(deadline, |(due, _)| *due))? {
            connections[index].receive()?;
            if !connections[index].is_answered() {
                continue;
            }
            let now = Instant::now();
            if load.receive(index, connections[index].replies())? == Progress::Complete {
                if let ControlFlow::Break(result) = complete(began[index], now) {
                    return Ok(result);
                }
                deadline = now + TIMEOUT;
                if requests_left == 0 {
                    continue;
                }
                requests_left -= 1;
                began[index] = now;
            }
            held.push_back((now + round_trip, index));
        }
    }
}

fn speed(mut latencies: Vec<Duration>, elapsed: Duration, requests: u64) -> Speed {
    latencies.sort_unstable();
    let percentile = |per_mille: usize| ms(latencies[(latencies.len() * per_mille).div_ceil(1_000) - 1]);
    let per_second = latencies.len() as f64 / elapsed.as_secs_f64();
    Speed { per_second, p50_ms: percentile(500), p99_ms: percentile(990), p999_ms: percentile(999), requests }
}
