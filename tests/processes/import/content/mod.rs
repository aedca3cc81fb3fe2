//! `import --follow` ends with the content of its source.
//!
//! - `consumers.rs`: changes of consumer groups that no replica learns of.
//! - `expiries.rs`: keys and fields that expire in the cluster while it lags.
//! - `large.rs`: large keys that are written during the comparison, and streams that are consumed.
//! - `libraries.rs`: the libraries of functions of other applications.
//! - `random.rs`: random writes.
//! - `view.rs`: what clients can read, which is compared apart from the import's own comparison.

mod consumers;
mod expiries;
mod large;
mod libraries;
mod random;
mod view;

use super::redis_server::Source;
use outboard_tests::{RedisServer, Running, wait_for};
use std::time::{SystemTime, UNIX_EPOCH};

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_millis() as u64
}

fn wait_until(time_ms: u64) {
    wait_for("the time", || (now_ms() > time_ms).then_some(()));
}

/// The servers on which fields can expire.
fn newer_programs() -> [String; 2] {
    [RedisServer::newer_program(), RedisServer::valkey_program()]
}

/// Runs a script whose statements are separated by spaces.
#[track_caller]
fn eval(server: &mut Source, script: &str) {
    let reply = server.client.call(["EVAL", &format!("local call = redis.call {script}"), "0"]);
    assert!(!reply.is_error(), "{script}: {reply:?}");
}

/// Lets the cluster learn of some writes only when a time has passed.
fn lagging(import: &Running, until_ms: u64, writes: impl FnOnce()) {
    import.signal("STOP");
    writes();
    wait_until(until_ms);
    import.signal("CONT");
}
