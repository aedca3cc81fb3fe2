//! `import --follow` at a source as teams run it, on every installed version of Redis and Valkey.
//!
//! - `sentinels.rs`: the way from a source with Sentinels, and the switches that are refused.
//! - `failover.rs`: FAILOVER, WAIT and SHUTDOWN at the source, and a source that is demoted.
//! - `findings.rs`: other databases, and commands that the cluster lacks.
//! - `rights.rs`: the ACL rules of the manual.
//! - `servers.rs`: replicas and Sentinels.

mod failover;
mod findings;
mod rights;
mod sentinels;
mod servers;

use super::follow::wait_for_text;
use crate::OUTBOARD;
use outboard_tests::{Cluster, CommandResult, Program, RedisServer, Running};
use serde_json::Value;

/// Every installed version, from the oldest Redis to Valkey.
fn programs() -> Vec<String> {
    [RedisServer::programs(), vec![RedisServer::newer_program(), RedisServer::valkey_program()]].concat()
}

/// Starts a move that replaces the cluster's keys. A user in the address must accept any password.
fn start(cluster: &Cluster, url: &str, flags: &[&str]) -> Running {
    let password = if url.contains('@') { "REDISCLI_AUTH=any" } else { "REDISCLI_AUTH=" };
    let context = cluster.context().display().to_string();
    let words = [password, OUTBOARD, "-c", &context, "import", "--from", url, "--follow", "--replace"];
    Program::new("env", cluster.folder()).spawn(words.iter().chain(flags))
}

/// Starts a move with JSON output, and waits until it has caught up.
#[track_caller]
fn follow(cluster: &Cluster, url: &str, flags: &[&str]) -> Running {
    let mut import = start(cluster, url, &[flags, &["-o", "jsonl"]].concat());
    wait_for_text(&mut import, "import_following", 1);
    import
}

fn switch(import: Running) -> CommandResult {
    import.signal("USR1");
    import.finish()
}

#[track_caller]
fn summary(result: &CommandResult) -> Value {
    result.documents().pop().expect("there is a summary")
}
