//! The engine `redis` on real nodes: scripts, databases, large commands, and upgrades from and to
//! `kv`. `engines/redis/tests` compares its replies with those of Redis.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, command as encode, utf8, wait_for};
use std::collections::BTreeMap;

pub(crate) fn cluster(nodes: usize) -> Cluster {
    cluster_of("redis", nodes)
}

pub(crate) fn cluster_of(engine: &str, nodes: usize) -> Cluster {
    Cluster::create(OUTBOARD, nodes).with_redis().with_engine(engine).with_arguments(super::THREADS).started()
}

pub(crate) fn run(client: &mut Redis, line: &str) -> Reply {
    client.call(line.split(' '))
}

/// Whether a reply is an error with this text in it.
pub(super) fn says(reply: &Reply, part: &str) -> bool {
    matches!(reply, Reply::Error(text) if text.contains(part))
}

/// The fields of a section of INFO.
pub(crate) fn fields(client: &mut Redis, section: &str) -> BTreeMap<String, String> {
    let Reply::Bulk(text) = client.call(["INFO", section]) else { panic!("INFO returns a text") };
    let text = String::from_utf8(text).expect("a text");
    text.lines().filter_map(|line| line.split_once(':')).map(|(name, value)| (name.into(), value.into())).collect()
}

/// Runs commands in one transaction, and returns the reply to EXEC.
fn transaction(client: &mut Redis, lines: &[String]) -> Reply {
    assert_eq!(run(client, "MULTI"), Reply::ok());
    for part in lines.chunks(500) {
        client.send(&part.iter().flat_map(|line| encode(line.split(' '))).collect::<Vec<u8>>()).expect("it is sent");
        part.iter().for_each(|line| assert!(!client.reply().expect("a reply").is_error(), "{line}"));
    }
    run(client, "EXEC")
}

/// Repeats a write that can be repeated while it times out, as a long one may on a busy machine.
fn decided(mut write: impl FnMut() -> Reply) -> Reply {
    let is_open = |reply: &Reply| ["UNKNOWN", "TRYAGAIN", "CLUSTERDOWN"].iter().any(|code| reply.is_error_of(code));
    wait_for("an outcome", || Some(write()).filter(|reply| !is_open(reply)))
}

fn sets(keys: std::ops::Range<usize>) -> Vec<String> {
    keys.map(|key| format!("SET key:{key} value")).collect()
}

#[test]
fn scripts_and_databases_survive_a_flush_of_many_keys_a_restart_and_a_backup() {
    let mut cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    let Reply::Bulk(sha) = client.call(["SCRIPT", "LOAD", "return redis.call('incr', KEYS[1])"]) else { panic!() };
    let count = format!("EVALSHA {} 1 n", String::from_utf8(sha).expect("digits"));
    assert_eq!(run(&mut client, &count), Reply::Integer(1));
    cluster.run(["limits", "set", "fuel", "1s"]).ok();
    let endless = decided(|| client.call(["EVAL", "redis.call('set', 'n', 100) while true do end", "0"]));
    assert!(
        matches!(&endless, Reply::Error(text) if text.starts_with("ERR ENGINE ran out of fuel and changed nothing")),
        "{endless:?}"
    );

    run(&mut client, "SELECT 5");
    for keys in [0..10_000, 10_000..20_000] {
        let lines = sets(keys);
        assert_eq!(decided(|| transaction(&mut client, &lines)), Reply::Array(vec![Reply::ok(); 10_000]));
    }
    assert_eq!(decided(|| run(&mut client, "FLUSHDB")), Reply::ok());
    assert_eq!(run(&mut client, "GET key:7"), Reply::Nil);
    run(&mut client, "HSET user name Ana");
    assert_eq!(run(&mut client, "SWAPDB 5 6"), Reply::ok());

    cluster.kill(1);
    cluster.start_all();
    let mut client = cluster.redis_client(1);
    assert_eq!(run(&mut client, &count), Reply::Integer(2));
    run(&mut client, "SELECT 6");
    assert_eq!(run(&mut client, "KEYS *"), Reply::Array(vec![Reply::bulk("user")]));

    let backup = cluster.folder().join("all.obk");
    cluster.run(["backup", "save", utf8(&backup)]).ok();
    let restored = crate::fixtures::restore(&backup);
    let name = restored.run(["--database", "6", "call", "HGET", "user", "name"]).ok();
    assert!(name.text().contains("Ana"), "{name}");
}

#[test]
fn a_cluster_changes_from_kv_and_can_go_back_until_it_holds_a_list() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let mut client = cluster.redis_client(1);
    let upgrade = |engine| cluster.run(["engine", "upgrade", engine, "--trial", "0s", "--timeout", "120s"]);
    run(&mut client, "SET a 1 EX 1000");
    let refused = run(&mut client, "LPUSH q job");
    assert!(matches!(&refused, Reply::Error(text) if text.contains("engine upgrade redis")), "{refused:?}");
    upgrade("redis").ok();
    run(&mut client, "INCR a");
    cluster.run(["engine", "rollback"]).ok();
    assert_eq!(run(&mut client, "GET a"), Reply::bulk("2"));
    assert!(matches!(run(&mut client, "TTL a"), Reply::Integer(1..)));

    // A conversion reads tables that a flush has moved.
    upgrade("redis").ok();
    decided(|| transaction(&mut client, &sets(0..10_000)));
    assert_eq!(decided(|| run(&mut client, "FLUSHALL")), Reply::ok());
    run(&mut client, "MSET b 1 c 2");
    upgrade("kv").ok();
    run(&mut client, "DEL c");
    assert_eq!(run(&mut client, "KEYS *"), Reply::Array(vec![Reply::bulk("b")]));
    cluster.run(["engine", "rollback"]).ok();
    assert_eq!(run(&mut client, "KEYS *"), Reply::Array(vec![Reply::bulk("b")]));

    wait_for("the new commands", || (run(&mut client, "LPUSH q job") == Reply::Integer(1)).then_some(()));
    assert_ne!(upgrade("kv").code, Some(0));
    assert_eq!(run(&mut client, "RPOP q"), Reply::bulk("job"));
}
