//! Generates the load. Each worker sends a request, waits for the response, records the latency and
//! continues. With a fixed rate, a worker sends its next request when it is due.
//!
//! With a fixed rate, latency counts from the time at which a request was due. Otherwise a stalled
//! server would delay later requests and so hide its own delay (coordinated omission). There is one
//! exception: if a worker slept until a request was due and the timer woke it slightly late,
//! latency counts from the time at which the request was sent.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::flags::{BenchArgs, Operation};
use super::keys::{Keys, Random};
use crate::output::progress;
use bytes::Bytes;
use hdrhistogram::Histogram;
use outboard_client::{Client, ClientError};
use tokio::task::JoinSet;

/// Maximum delay of a timer of the runtime.
const TIMER: Duration = Duration::from_millis(2);
/// Size of the random data from which values are taken, in bytes. Random values do not compress.
const VALUE_POOL_BYTES: usize = 4 << 20;
/// Highest latency that is recorded, in microseconds. Higher ones count as this value.
const LATENCY_US_MAX: u64 = 600_000_000;
/// The RESP3 encoding of nil.
const NIL: &[u8] = b"_\r\n";

/// The measurements.
#[derive(Clone, Debug)]
pub(super) struct Tally {
    /// Latencies of puts, in microseconds.
    pub(super) puts: Histogram<u64>,
    /// Latencies of gets, in microseconds.
    pub(super) gets: Histogram<u64>,
    /// Number of gets of keys that do not exist.
    pub(super) missing: u64,
    /// Number of errors of each kind.
    pub(super) errors: BTreeMap<&'static str, u64>,
    pub(super) first_error: Option<ClientError>,
    /// Time from the end of the warm-up to the last response.
    pub(super) elapsed: Duration,
}

struct Shared {
    keys: Keys,
    args: BenchArgs,
    pool: Bytes,
    began: Instant,
    counted_from: Instant,
    ends: Option<Instant>,
    issued: AtomicU64,
    stopped: AtomicBool,
    tally: Mutex<Tally>,
}

/// Runs until the load is complete or the user presses Ctrl-C.
pub(super) async fn run(clients: &[Client], args: &BenchArgs) -> Tally {
    let (keys, pool) = (Keys::new(args.keys, args.distribution), pool(args.value_size as usize));
    let unless_counted = |seconds| args.requests.is_none().then_some(Duration::from_secs(seconds));
    let began = Instant::now();
    let counted_from = began + args.warmup.or(unless_counted(1)).unwrap_or_default();
    let ends = args.duration.or(unless_counted(10)).map(|duration| counted_from + duration);
    let (issued, stopped, tally) = (AtomicU64::new(0), AtomicBool::new(false), Mutex::new(Tally::new()));
    let shared = Arc::new(Shared { keys, args: args.clone(), pool, began, counted_from, ends, issued, stopped, tally });
    let mut workers = JoinSet::new();
    for (number, client) in (0..args.clients * args.pipeline).zip(clients.iter().cycle().cloned()) {
        let shared = shared.clone();
        workers.spawn(async move { shared.work(&client, Random::new(number.into())).await });
    }
    let bar = progress::bar(None);
    let mut tick = tokio::time::interval(Duration::from_secs(1));
    let mut before = 0;
    loop {
        tokio::select! {
            done = workers.join_next() => if done.transpose().expect("a worker doesn't panic").is_none() { break },
            _ = tokio::signal::ctrl_c() => shared.stopped.store(true, Ordering::Relaxed),
            _ = tick.tick() => {
                let answered = shared.lock().answered();
                bar.set_message(format!("{}/s", answered - before));
                bar.tick();
                before = answered;
            }
        }
    }
    bar.finish_and_clear();
    Tally { elapsed: counted_from.elapsed(), ..shared.lock().clone() }
}

impl Shared {
    async fn work(&self, client: &Client, mut random: Random) {
        while let Some(began) = self.next_start().await {
            let is_get = match self.args.operation {
                Operation::Put => false,
                Operation::Get => true,
                Operation::Mixed => random.unit() < self.args.read_ratio,
            };
            let key = self.keys.next(&mut random);
            let command = if is_get {
                vec![Bytes::from_static(b"GET"), key]
            } else {
                vec![Bytes::from_static(b"SET"), key, self.value(&mut random)]
            };
            let is_harmless = is_get || self.args.no_session;
            let result = client.command_bytes(command).idempotent(is_harmless).send_raw().await;
            let ended = Instant::now();
            if ended >= self.counted_from {
                self.lock().count(is_get, ended - began, result);
            }
        }
    }

    /// Waits until the next request is due. Returns the time from which its latency counts, or
    /// `None` when the load is complete.
    async fn next_start(&self) -> Option<Instant> {
        let number = self.issued.fetch_add(1, Ordering::Relaxed);
        let now = Instant::now();
        let over = self.args.requests.is_some_and(|requests| number >= requests)
            || self.ends.is_some_and(|ends| now >= ends)
            || self.stopped.load(Ordering::Relaxed);
        if over {
            return None;
        }
        let Some(rate) = self.args.rate else { return Some(now) };
        let due = self.began + Duration::from_secs_f64(number as f64 / rate as f64);
        if due <= now {
            return Some(due);
        }
        if self.ends.is_some_and(|ends| due >= ends) {
            return None;
        }
        tokio::time::sleep_until(due.into()).await;
        let woke = Instant::now();
        Some(if woke - due < TIMER { woke } else { due })
    }

    fn value(&self, random: &mut Random) -> Bytes {
        let room = self.pool.len() - self.args.value_size as usize + 1;
        let at = random.below(room as u64) as usize;
        self.pool.slice(at..at + self.args.value_size as usize)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Tally> {
        self.tally.lock().expect("nothing panics while it counts")
    }
}

impl Tally {
    pub(super) fn new() -> Tally {
        let histogram =
            || Histogram::new_with_bounds(1, LATENCY_US_MAX, 3).expect("the bounds are constants that it takes");
        Tally {
            puts: histogram(),
            gets: histogram(),
            missing: 0,
            errors: BTreeMap::new(),
            first_error: None,
            elapsed: Duration::ZERO,
        }
    }

    fn count(&mut self, is_get: bool, time: Duration, result: Result<Bytes, ClientError>) {
        match result {
            Ok(reply) => {
                let histogram = if is_get { &mut self.gets } else { &mut self.puts };
                histogram.saturating_record(time.as_micros() as u64);
                self.missing += u64::from(is_get && reply.as_ref() == NIL);
            }
            Err(error) => {
                *self.errors.entry(kind(&error)).or_default() += 1;
                self.first_error.get_or_insert(error);
            }
        }
    }

    pub(super) fn answered(&self) -> u64 {
        self.puts.len() + self.gets.len()
    }
}

fn kind(error: &ClientError) -> &'static str {
    match error {
        ClientError::Unavailable(_) => "unavailable",
        ClientError::Timeout(_) => "timeout",
        ClientError::Unknown(_) => "unknown",
        ClientError::Rejected(_) => "rejected",
        ClientError::Failed(_) => "failed",
        ClientError::WatchFailed => "watch broken",
        ClientError::Invalid(_) => "invalid",
        ClientError::Auth(_) => "auth",
        ClientError::Conflict(_) | ClientError::AtRisk(_) => "conflict",
        ClientError::Forbidden(_) => "forbidden",
        ClientError::Refused(_) => "refused",
        ClientError::ChangesGone { .. } | ClientError::Protocol(_) => "protocol",
    }
}

fn pool(value_bytes: usize) -> Bytes {
    let mut random = Random::new(1);
    let words = VALUE_POOL_BYTES.max(value_bytes).div_ceil(8);
    Bytes::from((0..words).flat_map(|_| random.next().to_le_bytes()).collect::<Vec<u8>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_and_errors_are_counted_apart() {
        let mut tally = Tally::new();
        tally.count(true, Duration::from_micros(100), Ok(Bytes::from_static(NIL)));
        tally.count(false, Duration::from_micros(300), Ok(Bytes::from_static(b"+OK\r\n")));
        tally.count(false, Duration::ZERO, Err(ClientError::Unknown("first".into())));
        tally.count(false, Duration::ZERO, Err(ClientError::Unknown("second".into())));
        assert_eq!((tally.answered(), tally.missing, tally.errors["unknown"]), (2, 1, 2));
        assert_eq!(tally.first_error, Some(ClientError::Unknown("first".into())));
    }
}
