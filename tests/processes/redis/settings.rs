//! The settings that CONFIG SET stores in the engine, and the order of a hash's fields.

use super::engine::{self, run};
use super::programs::follower_of;
use crate::OUTBOARD;
use crate::releases::built_redis;
use outboard_tests::{Cluster, Redis, Reply, command, wait_for};

const VALUE: &str = "hash-max-listpack-value";

fn setting(name: &str, value: &str) -> Reply {
    Reply::Array(vec![Reply::bulk(name), Reply::bulk(value)])
}

fn fields() -> impl Iterator<Item = String> {
    (0..20).rev().map(|number| format!("f{number}"))
}

/// Writes a hash that is too large to keep its order by default.
pub(crate) fn fill(client: &mut Redis, key: &str) {
    fields().for_each(|field| assert_eq!(client.call(["HSET", key, &field, &field.repeat(1_000)]), Reply::Integer(1)));
}

/// Checks the values of such a hash, and returns whether it has kept its order.
pub(crate) fn is_ordered(client: &mut Redis, key: &str) -> bool {
    fields().for_each(|field| assert!(client.call(["HGET", key, &field]) == Reply::bulk(field.repeat(1_000))));
    client.call(["HKEYS", key]) == Reply::Array(fields().map(Reply::bulk).collect())
}

#[test]
fn a_setting_holds_on_all_nodes_after_a_lost_leader_and_a_restart() {
    let mut cluster = engine::cluster(3);
    let leader = cluster.leader();
    let other = follower_of(leader);
    let mut client = cluster.redis_client(other);
    let repeat = |cluster: &Cluster, n: usize, line: &str, expected: Reply| {
        wait_for(line, || (run(&mut cluster.redis_client(n), line) == expected).then_some(()));
    };
    assert_eq!(client.call(["CONFIG", "GET", VALUE]), setting(VALUE, "64"));
    repeat(&cluster, other, "CONFIG SET hash-max-ziplist-value 5000", Reply::ok());
    let get = format!("CONFIG GET {VALUE}");
    cluster.kill(leader);
    repeat(&cluster, other, "SET elected 1", Reply::ok());
    cluster.crash_and_restart_all();
    cluster.settled();
    cluster.all().into_iter().for_each(|n| repeat(&cluster, n, &get, setting(VALUE, "5000")));
    client = cluster.redis_client(leader);
    fill(&mut client, "h");
    assert!(is_ordered(&mut client, "h"));

    // A node that is cut off answers from its own data, and changes none of the pairs.
    cluster.all().into_iter().filter(|n| *n != leader).for_each(|n| cluster.kill(n));
    let Reply::Array(all) = run(&mut client, "CONFIG GET *") else { panic!("settings are listed in an array") };
    assert!(all.chunks(2).any(|pair| Reply::Array(pair.to_vec()) == setting(VALUE, "5000")), "{all:?}");
    wait_for("the end of the leader", || (engine::fields(&mut client, "outboard")["leader"] == "none").then_some(()));
    assert_eq!(run(&mut client, &get), setting(VALUE, "5000"));
    let refused = run(&mut client, &format!("CONFIG SET slowlog-max-len 7 {VALUE} 9"));
    assert!(refused.is_error_of("CLUSTERDOWN"), "{refused:?}");
    assert_eq!(run(&mut client, "CONFIG GET slowlog-max-len"), setting("slowlog-max-len", "128"));
}

#[test]
fn a_setting_takes_its_place_in_pipelines_and_transactions() {
    let cluster = engine::cluster(1);
    let mut client = cluster.redis_client(1);
    let mut pipeline = |lines: &[&str]| {
        let lines: Vec<String> = lines.iter().map(|line| line.replace("VALUE", VALUE)).collect();
        client.send(&lines.iter().flat_map(|line| command(line.split(' '))).collect::<Vec<u8>>()).expect("it is sent");
        lines.iter().map(|_| client.reply().expect("a reply")).collect::<Vec<_>>()
    };
    let (long, get) = ("x".repeat(5_000), "CONFIG GET VALUE");
    let [set_a, set_b] = ["a", "b"].map(|key| format!("HSET {key} f {long}"));
    let lines = [&set_a, get, "CONFIG SET VALUE 5000", get, &set_b, "OBJECT ENCODING a", "OBJECT ENCODING b"];
    let (one, [large, small]) = (Reply::Integer(1), ["hashtable", "listpack"].map(Reply::bulk));
    let expected = [one.clone(), setting(VALUE, "64"), Reply::ok(), setting(VALUE, "5000"), one, large, small];
    assert_eq!(pipeline(&lines), expected);

    let replies = pipeline(&["CONFIG SET VALUE 1 lua-time-limit x", "CONFIG SET VALUE x", get]);
    assert!(replies[0].is_error() && replies[1].is_error() && replies[2] == setting(VALUE, "5000"), "{replies:?}");
    let replies = pipeline(&["MULTI", "CONFIG SET VALUE 6 lua-time-limit 6", "INCR a", "EXEC", get, "CONFIG GET lua*"]);
    assert!(replies[3].is_error_of("EXECABORT"), "{replies:?}");
    assert_eq!(replies[4..], [setting(VALUE, "5000"), setting("lua-time-limit", "5000")]);
    let replies = pipeline(&["MULTI", get, "CONFIG SET VALUE 7", "INCR n", "CONFIG GET lua*", get, "EXEC"]);
    let expected = [
        setting(VALUE, "5000"),
        Reply::ok(),
        Reply::Integer(1),
        setting("lua-time-limit", "5000"),
        setting(VALUE, "7"),
    ];
    assert_eq!(replies[6], Reply::Array(expected.to_vec()));
}

#[test]
fn a_size_takes_a_unit_and_a_negative_bound_is_refused() {
    let cluster = engine::cluster(1);
    let mut client = cluster.redis_client(1);
    let sizes = [VALUE, "zset-max-ziplist-value", "stream-node-max-bytes"].map(|name| (name, "8kb", "8192"));
    let counts = ["hash-max-listpack-entries", "set-max-listpack-value"].map(|name| (name, "300", "300"));
    for (name, value, shown) in sizes.into_iter().chain(counts) {
        assert_eq!(client.call(["CONFIG", "SET", name, value]), Reply::ok());
        for wrong in ["-1", "9223372036854775808", "1.5kb", ""] {
            assert!(client.call(["CONFIG", "SET", name, wrong]).is_error(), "{name} {wrong}");
        }
        assert_eq!(client.call(["CONFIG", "GET", name]), setting(name, shown));
    }
    assert_eq!(run(&mut client, "CONFIG SET list-max-listpack-size -1"), Reply::ok());
    fill(&mut client, "h");
    assert!(is_ordered(&mut client, "h"));
}

#[test]
fn the_order_survives_exports_and_a_rollback_to_the_released_engine() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let released = cluster.engine_file("redis", &built_redis("e7a8f6e"));
    let cluster = cluster.with_engine(&released).started();
    let mut client = cluster.redis_client(1);
    assert_eq!(client.call(["CONFIG", "SET", VALUE, "5000"]), Reply::ok());
    assert_eq!(client.call(["CONFIG", "GET", VALUE]), setting(VALUE, "5000"), "the node keeps it for that engine");

    cluster.run(["engine", "upgrade", "redis", "--trial", "0", "--timeout", "100s"]).ok();
    fill(&mut client, "before");
    assert!(!is_ordered(&mut client, "before"));
    assert_eq!(client.call(["CONFIG", "SET", VALUE, "5000"]), Reply::ok());
    fill(&mut client, "h");
    for export in [&["export", "-"][..], &["export", "-", "--format", "rdb"]] {
        let file = cluster.run(export).ok().stdout;
        assert_eq!(client.call(["FLUSHALL"]), Reply::ok());
        cluster.run_with_input(["import", "-"], &file).ok();
        assert!(is_ordered(&mut client, "h"), "{export:?}");
    }

    cluster.run(["engine", "rollback", "--timeout", "100s"]).ok();
    assert!(is_ordered(&mut client, "h"));
    assert_eq!(client.call(["HSET", "h", "new", "1"]), Reply::Integer(1));
    assert_eq!(client.call(["HDEL", "h", "new"]), Reply::Integer(1));
    assert!(!is_ordered(&mut client, "h"), "that engine has made it large");
}
