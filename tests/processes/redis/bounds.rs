//! What an operator watches and bounds with INFO and CONFIG SET. `host/redis/tests/redis/guards.rs`
//! has the rules of the listener.

use super::engine::{self, fields, run};
use crate::OUTBOARD;
use crate::disks::noise;
use outboard_raft::SplitMix64;
use outboard_tests::{Cluster, Reply, command, wait_for};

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
    wait_for("a refused write", || run(&mut client, "SET probe 1").is_error_of("OOM").then_some(()));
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
