//! PING fails while a node loads its own engine or log, but not while it waits for its peers.

use super::finding::text;
use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, free_addresses, wait_for};
use std::net::SocketAddr;

const SCRIPT: &str = "for i = 1, 2000 do redis.call('INCR', KEYS[1]) end";
const SCRIPTS: i64 = 20;

/// Connects once, and sends PING until it succeeds. Also returns whether it has failed before.
fn until_pong(address: SocketAddr) -> (Redis, bool) {
    let mut redis = wait_for("the Redis listener", || Redis::connect(address).ok());
    let mut was_loading = false;
    wait_for("PONG", || {
        let reply = redis.call(["PING"]);
        was_loading |= reply.is_error();
        assert!(reply.is_error_of("LOADING") || text(&reply) == "PONG", "{reply:?}");
        (!reply.is_error()).then_some(())
    });
    (redis, was_loading)
}

#[test]
fn a_single_node_answers_pong_only_when_it_has_its_engine_and_has_applied_its_log() {
    let mut cluster = Cluster::create(OUTBOARD, 1).with_engine("redis").with_redis();
    cluster.start_all();
    let (mut redis, _) = until_pong(cluster.redis(1));
    assert_eq!(redis.call(["SET", "count", "0"]), Reply::ok());
    let mut count = 0;
    wait_for("a start during which PING fails", || {
        (0..SCRIPTS).for_each(|_| assert_eq!(redis.call(["EVAL", SCRIPT, "1", "count"]), Reply::Nil));
        count += SCRIPTS * 2_000;
        cluster.kill(1);
        cluster.start_node(1);
        let was_loading;
        (redis, was_loading) = until_pong(cluster.redis(1));
        assert!(text(&redis.call(["INFO", "persistence"])).contains("\nloading:0\r\n"));
        // A stale read does not wait for the log.
        assert_eq!(redis.call(["READONLY"]), Reply::ok());
        assert_eq!(redis.call(["GET", "count"]), Reply::bulk(count.to_string()));
        was_loading.then_some(())
    });
}

#[test]
fn a_node_that_waits_for_its_peers_answers_pong() {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_redis();
    cluster.start_node(1);
    let (mut redis, _) = until_pong(cluster.redis(1));
    assert!(redis.call(["GET", "k"]).is_error_of("LOADING"), "the cluster has no engine yet");
    cluster.start_all();
    assert_eq!(cluster.redis_client(1).call(["SET", "k", "v"]), Reply::ok());
    cluster.kill_all();
    cluster.start_node(1);
    let (mut redis, _) = until_pong(cluster.redis(1));
    assert!(text(&redis.call(["INFO", "outboard"])).contains("\nleader:none\r\n"));
    cluster.start_all();
    assert_eq!(cluster.redis_client(1).call(["GET", "k"]), Reply::bulk("v"));
    until_pong(cluster.redis(1));
}

#[test]
fn a_node_that_waits_to_join_answers_pong() {
    let mut cluster = Cluster::start(OUTBOARD, 1);
    let token = cluster.run(["token", "create"]).ok().text().to_owned();
    cluster.kill(1);
    let addresses = free_addresses(2);
    let [seed, listen, redis] = [cluster.address(1), addresses[0], addresses[1]].map(|address| address.to_string());
    let dir = cluster.folder().join("joining").display().to_string();
    let flags = ["--data-dir", &dir, "--listen", &listen, "--redis", &redis, "--http", "off", "--timeout", "10m"];
    let _joining = cluster.program().spawn(["join", &seed, &token].into_iter().chain(flags));
    until_pong(addresses[1]);
}
