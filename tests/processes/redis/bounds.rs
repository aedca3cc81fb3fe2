//! What an operator watches and bounds with INFO and CONFIG SET. `host/redis/tests/redis/guards.rs`
//! has the rules of the listener.

use super::callers::{log_in, user_line};
use super::engine::{self, fields, run};
use super::programs::follower_of;
use super::users::start_with_users;
use crate::OUTBOARD;
use crate::disks::noise;
use outboard_raft::SplitMix64;
use outboard_tests::{Cluster, Redis, Reply, command, wait_for};

/// Repeats a write until the code of its error is this one, or until it succeeds if that is empty.
fn await_outcome(client: &mut Redis, code: &str) {
    let is_it = |reply: &Reply| if code.is_empty() { !reply.is_error() } else { reply.is_error_of(code) };
    wait_for("another outcome of a write", || Some(run(client, "SET probe 1")).filter(is_it));
}

#[test]
fn a_node_refuses_writes_above_maxmemory_and_without_enough_replicas_until_that_is_over() {
    let flags = ["--redis-maxmemory", "1MiB", "--redis-min-replicas-to-write", "2"];
    let cluster = Cluster::create(OUTBOARD, 3).with_engine("redis").with_arguments(flags);
    let users = [("root", &[][..]), ("shop", &["--keys", "*p*"]), ("app", &["--commands", "-@admin"])];
    let users: String = users.iter().map(|(name, flags)| user_line(&cluster, name, flags)).collect();
    let mut cluster = start_with_users(cluster, &users);
    let leader = cluster.leader();
    let [mut root, mut shop, mut app] = ["root", "shop", "app"].map(|name| log_in(&cluster, leader, name));
    await_outcome(&mut root, "");
    assert_eq!(run(&mut root, "RPUSH pending a b"), Reply::Integer(2));
    let mut random = SplitMix64::new(1);
    let value: Vec<u8> = (0..200_000).flat_map(|_| random.number().to_le_bytes()).collect();
    assert_eq!(root.call([b"SET", &b"large"[..], &value]), Reply::ok());
    await_outcome(&mut root, "OOM");
    let take = ["EVAL", "return redis.call('set', 'popped', redis.call('lpop', 'pending'))", "0"];
    let add = ["EVAL", "return redis.call('set', 'probe', 2)", "0"];
    for client in [&mut shop, &mut app] {
        for line in ["CONFIG SET maxmemory 0", "CONFIG SET min-replicas-to-write 0"] {
            assert!(run(client, line).is_error_of("NOPERM"), "{line}");
        }
        assert!(client.call(add).is_error_of("OOM") && client.call(take) == Reply::ok());
    }
    assert_eq!(run(&mut root, "DEL large"), Reply::Integer(1));
    await_outcome(&mut root, "");
    assert_eq!(app.call(add), Reply::ok());

    cluster.kill(follower_of(leader));
    await_outcome(&mut root, "NOREPLICAS");
    assert!(app.call(add).is_error_of("NOREPLICAS") && run(&mut app, "GET popped") == Reply::bulk("b"));
    cluster.start_node(follower_of(leader));
    await_outcome(&mut root, "");
    cluster.settled();
    cluster.run(["status"]).ok();
}

#[test]
fn overwritten_values_do_not_count_towards_maxmemory() {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis").with_redis();
    let cluster = cluster.with_arguments(["--redis-maxmemory", "14mb"]).started();
    let (mut client, mut random) = (cluster.redis_client(1), SplitMix64::new(1));
    let mut set = |key: u64, seed| client.call([&b"SET"[..], key.to_string().as_bytes(), &noise(seed, 20 << 10)]);
    for write in 0..5_000 {
        assert_eq!(set(random.number() % 512, write), Reply::ok(), "write {write}");
    }
    // Values that are alive do count.
    (512..800).for_each(|key| drop(set(key, key)));
    await_outcome(&mut client, "OOM");
}

#[test]
fn info_counts_the_stored_scripts_however_many_there_are() {
    let cluster = engine::cluster(1);
    let (mut client, mut watcher) = (cluster.redis_client(1), cluster.redis_client(1));
    let mut await_count = |count: &str| {
        let mut shown = || fields(&mut watcher, "memory").remove("number_of_cached_scripts");
        wait_for("the number of scripts", || shown().filter(|shown| shown == count));
    };
    for words in [["EVAL", "return 1", "0"], ["SCRIPT", "LOAD", "return 1"], ["SCRIPT", "LOAD", "return 2"]] {
        assert!(!client.call(words).is_error());
    }
    await_count("2");
    let loads = (1..=600).flat_map(|number| command(["SCRIPT", "LOAD", &format!("return {number}")]));
    client.send(&loads.collect::<Vec<u8>>()).expect("it is sent");
    (0..600).for_each(|_| assert!(!client.reply().expect("a reply").is_error()));
    await_count("600");
    assert_eq!(run(&mut client, "SCRIPT FLUSH"), Reply::ok());
    await_count("0");
}
