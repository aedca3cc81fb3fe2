//! Reads and writes of the native client are linearizable. That client follows the leader and
//! repeats requests in a session, so the check also finds a command that was applied twice.
//!
//! The clients use a few keys, which change every few seconds. Each key is read once more after the
//! last fault.

use super::registers::check;
use super::run::{Run, Violations, Workload, on_threads};
use outboard_client::{Client, ClientError, Consistency, Options};
use outboard_sim::history::{Kind, Operation};
use outboard_sim::random::Random;
use outboard_tests::{TEST_TIMEOUT, runtime};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

pub(super) const WORKLOAD: Workload = Workload { name: "native", run, progress: "replies", required: &[ENOUGH] };

/// Counts the replies after the first [`REPLIES_MIN`].
const ENOUGH: &str = "further replies";
const REPLIES_MIN: u64 = 200;
const CLIENTS: usize = 10;
/// Number of keys that are in use at the same time.
const KEYS: u64 = 4;
/// Time for which a key is in use. It is short because the checker can handle hundreds of
/// operations for a key, not thousands.
const ERA: Duration = Duration::from_secs(4);
/// Timeout of one operation. Its outcome is then unknown, and the client continues with the next.
const TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE_MS_MAX: u64 = 20;

fn run(run: &Run) -> Violations {
    let values = AtomicI64::new(1);
    let mut history = on_threads(CLIENTS, |index| runtime().block_on(work(run, index as u64 + 1, &values)));
    let keys: BTreeSet<u64> = history.iter().map(|operation| operation.key).collect();
    runtime().block_on(async {
        let client = connect(run, TEST_TIMEOUT);
        for key in keys {
            let read = execute(run, &client, 0, key, Kind::Get).await;
            history.push(read.unwrap_or_else(|| panic!("the last read of key {key} has failed")));
        }
    });
    check(&history)
}

fn connect(run: &Run, timeout: Duration) -> Client {
    let options = Options { timeout, consistency: Consistency::Linearizable, pinned: false, sessions: true };
    Client::new(&run.shared.context, options).expect("the context is valid")
}

async fn work(run: &Run, number: u64, values: &AtomicI64) -> Vec<Operation> {
    let client = connect(run, TIMEOUT);
    let mut random = Random::of(run.shared.seed, &format!("native {number}"));
    let mut history = Vec::new();
    while !run.is_over() {
        let era = run.now().as_secs() / ERA.as_secs();
        let key = era * KEYS + random.below(KEYS);
        // Values are unique, so a read identifies its write. CAS expects a recent value.
        let value = values.fetch_add(1, Ordering::Relaxed) * 1_000;
        let kind = match random.below(10) {
            0..4 => Kind::Get,
            4..6 => Kind::Set(value),
            6..8 => Kind::Add(1),
            8 => Kind::Cas(value - 1_000 * random.between(1, 20) as i64, value),
            _ => Kind::Del,
        };
        history.extend(execute(run, &client, number, key, kind).await);
        tokio::time::sleep(Duration::from_millis(random.below(PAUSE_MS_MAX))).await;
    }
    client.close().await;
    history
}

/// Returns the operation, with times in nanoseconds, unless it has neither a result nor an effect.
async fn execute(run: &Run, client: &Client, number: u64, key: u64, kind: Kind) -> Option<Operation> {
    let asked = run.now().as_nanos() as u64;
    let call = client.command(kind.arguments(&format!("native:{key}"))).idempotent(!kind.writes());
    let answered = match call.send_raw().await {
        Ok(reply) => {
            let seen = kind.seen(&reply).unwrap_or_else(|| panic!("{kind:?} returned {reply:?}"));
            let ended = run.now().as_nanos() as u64;
            if run.counted("replies") >= REPLIES_MIN {
                run.count(ENOUGH);
            }
            run.count("replies");
            Some((ended, seen))
        }
        Err(ClientError::Unknown(_) | ClientError::Timeout(_)) if kind.writes() => {
            run.count("unknown outcomes");
            None
        }
        // If a refused write has taken effect, the history is not linearizable without it.
        Err(ClientError::Unknown(_) | ClientError::Timeout(_) | ClientError::Unavailable(_)) => return None,
        Err(error) => panic!("{kind:?} failed: {error}"),
    };
    Some(Operation { client: number, key, kind, asked, answered, node: 0, without_effect: false })
}
