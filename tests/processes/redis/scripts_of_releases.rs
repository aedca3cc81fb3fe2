//! What scripts for earlier releases expect of `watch`, INFO and `engine upgrade`.

use super::engine::{cluster, fields, run};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, wait_for};
use serde_json::{Value, json};

/// Returns the first documents of `watch`, which has these further arguments.
fn watched(cluster: &Cluster, arguments: &[&str], count: usize) -> Vec<Value> {
    let watch = cluster.spawn(["watch", "-o", "json", "--from", "1"].iter().chain(arguments));
    wait_for("the changes", || {
        let text = watch.stdout_text();
        let documents = serde_json::Deserializer::from_str(&text).into_iter().map_while(Result::ok);
        Some(documents.take(count).collect::<Vec<Value>>()).filter(|documents| documents.len() == count)
    })
}

fn key_stats(client: &mut Redis) -> [u64; 3] {
    let stats = fields(client, "stats");
    ["keyspace_hits", "keyspace_misses", "expired_keys"].map(|name| stats[name].parse().expect("a number"))
}

fn info_counts_lookups_and_expired_keys(client: &mut Redis) {
    run(client, "CONFIG RESETSTAT");
    assert_eq!(key_stats(client), [0, 0, 0]);
    for line in ["SET a 1", "INCR a", "SET gone x PXAT 1", "MSETNX a 1 b 2", "SCAN 0", "RANDOMKEY", "DEL none"] {
        run(client, line);
    }
    assert_eq!(key_stats(client)[..2], [0, 0], "writes and iterations are no lookups");
    for line in ["GET a", "GET gone", "MGET a none a", "GETEX a", "GETDEL none", "MULTI", "TTL a", "EXEC"] {
        run(client, line);
    }
    assert_eq!(wait_for("the removal", || Some(key_stats(client)).filter(|stats| stats[2] > 0)), [5, 3, 1]);
}

#[test]
fn watch_lists_each_written_or_flushed_key_once_and_info_counts_with_redis() {
    let cluster = cluster(1);
    let client = &mut cluster.redis_client(1);
    for line in ["SET user/1 x EX 100", "SET other x", "FLUSHALL", "SET other x", "FLUSHDB", "SET user/2 x"] {
        assert_eq!(run(client, line), Reply::ok());
    }
    let all = watched(&cluster, &["--values"], 3);
    assert_eq!([&all[0]["keys"], &all[0]["events"]], [&json!([{ "utf8": "user/1" }]), &json!(["set"])]);
    assert_eq!((&all[0]["all_events"][1]["event"], &all[0]["values"]), (&json!("expire"), &json!([null])));
    assert_eq!((&all[2]["command"], all[2]["keys"].as_array().map(Vec::len)), (&json!("FLUSHALL"), Some(2)));
    let keys: Vec<Value> = watched(&cluster, &["--prefix", "user/"], 3).iter().map(|it| it["keys"].clone()).collect();
    assert_eq!(keys, ["user/1", "user/1", "user/2"].map(|key| json!([{ "utf8": key }])));

    info_counts_lookups_and_expired_keys(client);
    client.call(["EVAL", "redis.call('hget', 'none', 'f') return redis.call('get', 'a')", "0"]);
    assert_eq!(key_stats(client), [6, 4, 1]);

    // Too many keys to name them.
    client.call(["MSET".to_owned()].into_iter().chain((0..2 * 15_001).map(|word| word.to_string())));
    run(client, "FLUSHALL");
    let flush = watched(&cluster, &["--prefix", "user/"], 4).remove(3);
    assert_eq!([&flush["command"], &flush["keys"]], [&json!("FLUSHALL"), &Value::Null]);
}

#[test]
fn the_reads_of_the_program_itself_do_not_stop_an_upgrade_and_info_counts_with_kv() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let client = &mut cluster.redis_client(1);
    cluster.run(["put", "a", "1"]).ok();
    assert_eq!(cluster.run(["scan", "--values"]).ok().text(), "a\t1");
    assert_eq!(fields(client, "keyspace")["db0"], "keys=1,expires=0,avg_ttl=0");
    let upgrade = ["engine", "upgrade", "kv-basic", "--dry-run"];
    cluster.run(upgrade).ok();
    run(client, "scan 0");
    cluster.run(upgrade).assert_exit(7).assert_stderr(["clients use: SCAN (called"]);
    info_counts_lookups_and_expired_keys(client);
}
