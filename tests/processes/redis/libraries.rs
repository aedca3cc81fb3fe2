//! Tests three Redis client libraries in their usual configuration while the leader fails. The
//! programs are in `tests/clients/`, and the README.md there describes them.

use super::installation::{self, Client};
use super::programs::wait_for_count;
use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Running};

/// Number of writes that must be acknowledged before the leader is killed, and again afterwards.
const ACKNOWLEDGED: u64 = 400;

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_py_loses_no_acknowledged_write_when_the_leader_fails() {
    let program = installation::python();
    test_leader_failure(&program, &["round.py"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_ioredis_loses_no_acknowledged_write_when_the_leader_fails() {
    let program = installation::node();
    test_leader_failure(&program, &["round.mjs"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_redis_crate_loses_no_acknowledged_write_when_the_leader_fails() {
    let program = installation::rust();
    test_leader_failure(&program, &[]);
}

/// Runs the test that all libraries share.
fn test_leader_failure(client: &Client, script: &[&str]) {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    for n in cluster.all() {
        cluster.redis_client(n);
    }
    let scripts = script.iter().map(|name| client.folder.join(name).into_os_string());
    let addresses = cluster.all().into_iter().map(|n| cluster.redis(n).to_string().into());
    let mut load = Program::new(&client.program, cluster.folder()).spawn(scripts.chain(addresses));
    wait_for_count(&mut load, "acknowledged", ACKNOWLEDGED);
    let leader = cluster.leader();
    cluster.kill(leader);
    wait_for_further(&mut load, ACKNOWLEDGED);
    load.type_line("stop");
    let result = load.finish().ok();
    assert!(result.text().lines().any(|line| line.starts_with("verified ")), "{result}");
    cluster.start_node(leader);
    cluster.settled();
}

/// Waits for `count` commands that are acknowledged from now on. The last report lags, so the next
/// one still adds earlier commands.
fn wait_for_further(load: &mut Running, count: u64) {
    let last = wait_for_count(load, "acknowledged", 1);
    let next = wait_for_count(load, "acknowledged", last + 1);
    wait_for_count(load, "acknowledged", next + count);
}
