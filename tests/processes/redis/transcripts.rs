//! Runs the examples in the README of raft-kv unchanged, and tests the cases that raft-kv itself
//! handles incorrectly.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Demo, Redis, RedisTools, Reply, wait_for};
use std::net::SocketAddr;

/// More than 600 KB, the size at which raft-kv stopped responding, with every byte value.
fn large_value() -> Vec<u8> {
    (0..700_000u32).map(|index| (index.wrapping_mul(2_654_435_761) >> 24) as u8).collect()
}

/// Returns what redis-cli prints for these lines on stdin.
fn cli_output(tools: &RedisTools, at: SocketAddr, lines: &str) -> String {
    tools.cli_with_input(at, ["--no-raw"], lines.as_bytes()).ok().text().to_owned()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_examples_of_raft_kv_run_unchanged_on_a_cluster_while_a_node_is_killed() {
    let tools = RedisTools::find();
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    cluster.redis_client(1);
    assert_eq!(cli_output(&tools, cluster.redis(1), "set mykey myvalue\nget mykey\n"), "OK\n\"myvalue\"");
    cluster.kill(2);
    // The killed node may have been the leader.
    cluster.leader();
    assert_eq!(cli_output(&tools, cluster.redis(1), "set mykey new-value\n"), "OK");
    cluster.start_node(2);
    cluster.redis_client(2);
    assert_eq!(cli_output(&tools, cluster.redis(2), "KEYS *\nget mykey\n"), "1) \"mykey\"\n\"new-value\"");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_examples_of_raft_kv_run_unchanged_on_the_demo() {
    let tools = RedisTools::find();
    let mut demo = Demo::start(OUTBOARD);
    assert_eq!(cli_output(&tools, demo.redis(1), "set mykey myvalue\nget mykey\n"), "OK\n\"myvalue\"");
    demo.step(":kill n2", "n2 stopped");
    assert_eq!(cli_output(&tools, demo.redis(1), "set mykey new-value\n"), "OK");
    demo.step(":start n2", "n2 started");
    assert_eq!(cli_output(&tools, demo.redis(2), "KEYS *\nget mykey\n"), "1) \"mykey\"\n\"new-value\"");
    let result = tools.benchmark(demo.redis(1), ["-t", "set,get", "-n", "5000"]).ok();
    for heading in ["====== SET ======", "====== GET ======"] {
        assert!(result.text().contains(heading), "{result}");
    }
    assert!(result.text().contains("5000 requests completed") && !result.to_string().contains("rror"), "{result}");
    demo.finish().ok();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_values_over_600_kb_with_nul_bytes_are_read_back_unchanged() {
    let tools = RedisTools::find();
    let cluster = Cluster::start_with_redis(OUTBOARD, 3);
    for n in cluster.all() {
        cluster.redis_client(n);
    }
    let value = large_value();
    assert!(value.contains(&0) && value.len() > 600_000);
    assert_eq!(tools.cli_with_input(cluster.redis(1), ["-x", "set", "large"], &value).ok().text(), "OK");
    for n in cluster.all() {
        let printed = tools.cli(cluster.redis(n), ["get", "large"]).ok().stdout;
        // redis-cli appends a newline to the reply.
        assert!(printed.strip_suffix(b"\n") == Some(&value), "n{n} printed {} bytes", printed.len());
        assert_eq!(tools.cli(cluster.redis(n), ["strlen", "large"]).ok().text(), "700000");
    }
}

#[test]
fn a_del_is_acknowledged_after_its_commit_and_never_without_a_majority() {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let leader = cluster.leader();
    let mut redis = cluster.redis_client(leader);
    for key in ["kept", "gone"] {
        assert_eq!(redis.call(["SET", key, "v"]), Reply::ok());
    }
    assert_eq!(redis.call(["DEL", "gone"]), Reply::Integer(1));
    let others: Vec<usize> = cluster.all().into_iter().filter(|n| *n != leader).collect();
    for n in &others {
        cluster.freeze(*n);
    }
    // The node still considers itself the leader.
    let refused = redis.call(["DEL", "kept"]);
    assert!(refused.is_error_of("CLUSTERDOWN") || refused.is_error_of("UNKNOWN"), "{refused:?}");
    for n in others {
        cluster.thaw(n);
    }
    cluster.settled();
    cluster.crash_and_restart_all();
    for n in cluster.all() {
        let mut redis = cluster.redis_client(n);
        assert_eq!(redis.call(["EXISTS", "gone"]), Reply::Integer(0), "n{n} still has the deleted key");
        let kept = redis.call(["EXISTS", "kept"]);
        // A command that was reported as not applied must not take effect later.
        let is_expected = if refused.is_error_of("CLUSTERDOWN") { kept == Reply::Integer(1) } else { !kept.is_error() };
        assert!(is_expected, "n{n} returned {kept:?} after {refused:?}");
    }
}

#[test]
fn a_read_through_any_node_returns_the_last_acknowledged_write() {
    let cluster = Cluster::create(OUTBOARD, 3).with_default_election_timeout().with_redis().started();
    let mut clients: Vec<Redis> = cluster.all().into_iter().map(|n| cluster.redis_client(n)).collect();
    for round in 0..60 {
        let writer = round % 3;
        let reader = (round / 3 + round + 1) % 3;
        let value = format!("round {round}");
        assert_eq!(clients[writer].call(["SET", "k", &value]), Reply::ok());
        assert_eq!(
            clients[reader].call(["GET", "k"]),
            Reply::bulk(&value),
            "n{} does not see the last write of n{}",
            reader + 1,
            writer + 1
        );
    }
    // A leader that resumes after a pause must not serve stale data.
    let paused = cluster.leader();
    cluster.freeze(paused);
    let running = paused % 3;
    wait_for("a write without the paused node", || {
        let reply = clients[running].call(["SET", "k", "written during the pause"]);
        (reply == Reply::ok()).then_some(())
    });
    cluster.thaw(paused);
    let read = wait_for("a response of the resumed node", || {
        Some(clients[paused - 1].call(["GET", "k"])).filter(|reply| !reply.is_error())
    });
    assert_eq!(read, Reply::bulk("written during the pause"));
}
