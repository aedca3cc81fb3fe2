//! Long reads at the same time as short ones, and the housekeeping of the engine.

use super::harness::{TestCluster, command};
use super::reply;
use crate::harness::until;
use outboard_wire::client::Response;
use std::time::Duration;

#[tokio::test]
async fn a_short_read_does_not_wait_for_long_ones() {
    let mut cluster = TestCluster::start(3, outboard_test_engines::CHAOS).await;
    assert_eq!(cluster.ask(1, &["SET", "k", "v"]).await, reply("+OK\r\n"));
    for number in 1..=3 {
        let mut endless = Vec::new();
        for _ in 0..5 {
            endless.push(tokio::spawn(cluster.once(number, command(&["SPINQ"])).await));
        }
        for other in 1..=3 {
            assert_eq!(cluster.ask(other, &["GET", "k"]).await, reply("$1\r\nv\r\n"));
        }
        assert!(endless.iter().all(|read| !read.is_finished()), "they would run for 2 s of processor time");
        endless.iter().for_each(|read| read.abort());
    }
}

/// A node runs the long reads of its own clients, after the leader has told it which index its
/// tables must have reached.
#[tokio::test]
async fn a_long_read_on_any_node_sees_what_was_acknowledged_before() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let keys: Vec<String> = (0..10_000).map(|key| format!("key:{key:05}")).collect();
    let fill: Vec<&str> = std::iter::once("MSET").chain(keys.iter().flat_map(|key| [&**key, "v"])).collect();
    assert_eq!(cluster.ask(1, &fill).await, reply("+OK\r\n"));
    let get_all: Vec<&str> = ["MGET", "n"].into_iter().chain(keys.iter().map(|key| &**key)).collect();
    for number in 0..10 {
        let written = number.to_string();
        assert_eq!(cluster.ask(1 + number % 3, &["SET", "n", &written]).await, reply("+OK\r\n"));
        for node in 1..=3 {
            let Response::Reply(values) = cluster.ask(node, &get_all).await else { panic!("no values") };
            assert!(values.starts_with(format!("*10001\r\n$1\r\n{written}\r\n").as_bytes()), "node {node}: {number}");
        }
    }
    for node in 1..=3 {
        let Response::Reply(found) = cluster.ask(node, &["KEYS", "key:*"]).await else { panic!("no keys") };
        assert!(found.starts_with(b"*10000\r\n$9\r\nkey:00000\r\n") && found.ends_with(b"$9\r\nkey:09999\r\n"));
    }
}

#[tokio::test]
async fn a_long_value_is_read_on_any_node() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let value = "v".repeat(1 << 20);
    assert_eq!(cluster.ask(1, &["SET", "long", &value]).await, reply("+OK\r\n"));
    for node in 1..=3 {
        assert!(cluster.ask(node, &["GET", "long"]).await == reply(&format!("${}\r\n{value}\r\n", value.len())));
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn expired_keys_are_removed_without_client_writes_and_an_idle_cluster_writes_nothing() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    for key in ["a", "b", "c"] {
        assert_eq!(cluster.ask(1, &["SET", key, "v", "PX", "200"]).await, reply("+OK\r\n"));
    }
    assert_eq!(cluster.ask(1, &["SET", "stays", "v", "EX", "1000"]).await, reply("+OK\r\n"));
    until("the removal of expired keys", async || cluster.ask(1, &["DBSIZE"]).await == reply(":1\r\n")).await;
    cluster.until_engines_are_ready(1).await;
    cluster.assert_equal_states().await;
    let before = cluster.status(1).await;
    // This is long enough for the leader to call the engine's housekeeping twice.
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    let after = cluster.status(1).await;
    assert!(after.log_last - before.log_last <= after.term - before.term, "only a new leader appends an entry");
}
