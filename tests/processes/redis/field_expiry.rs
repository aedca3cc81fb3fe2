//! The expiry of hash fields in a cluster, and in exports and imports.

use super::engine::{self, run};
use super::programs::follower_of;
use outboard_tests::{Cluster, Redis, RedisServer, Reply, wait_for};

/// A time in the year 2100, in milliseconds since 1970.
const LATER_MS: usize = 4_102_444_800_000;

/// Names a hash and its fields. The fields of `long` are too many bytes for one page of an import.
fn hashes() -> [(&'static str, Vec<String>); 3] {
    let fields = |count: usize, bytes: usize| (0..count).map(|number| format!("{number:0bytes$}")).collect();
    [("small", fields(3, 1)), ("large", fields(1_500, 1)), ("long", fields(90, 3_000))]
}

/// Writes the hashes. Every third field stays, and each other has its own expiry.
fn fill(client: &mut Redis) {
    for (key, fields) in hashes() {
        let script = "for i = 2, #ARGV do
            redis.call('HSET', KEYS[1], ARGV[i], i)
            if i % 3 > 0 then redis.call('HPEXPIREAT', KEYS[1], ARGV[1] + i, 'FIELDS', 1, ARGV[i]) end
        end";
        let start = ["EVAL", script, "1", key, &LATER_MS.to_string()].map(str::to_owned);
        assert_eq!(client.call(start.iter().chain(&fields)), Reply::Nil);
    }
}

fn assert_is_filled(client: &mut Redis) {
    for (key, fields) in hashes() {
        let (count, names) = (fields.len(), fields.join(" "));
        let each = |reply: fn(usize) -> Reply| Reply::Array((2..count + 2).map(reply).collect());
        let times = each(|at| Reply::Integer(if at % 3 > 0 { (LATER_MS + at) as i64 } else { -1 }));
        assert!(run(client, &format!("HPEXPIRETIME {key} FIELDS {count} {names}")) == times, "the times of {key}");
        let values = each(|at| Reply::bulk(at.to_string()));
        assert!(run(client, &format!("HMGET {key} {names}")) == values, "the values of {key}");
        assert_eq!(client.call(["HLEN", key]), Reply::Integer(count as i64));
    }
}

#[test]
fn fields_expire_by_themselves_and_are_exported_and_imported() {
    let cluster = engine::cluster(1);
    let (mut client, mut subscriber) = (cluster.redis_client(1), cluster.redis_client(1));
    assert_eq!(run(&mut client, "CONFIG SET notify-keyspace-events Eh"), Reply::ok());
    run(&mut subscriber, "SUBSCRIBE __keyevent@0__:hexpired");
    assert_eq!(run(&mut client, "HSETEX session PX 20 FIELDS 1 token x"), Reply::Integer(1));
    let message = ["message", "__keyevent@0__:hexpired", "session"].map(Reply::bulk);
    assert_eq!(subscriber.reply().expect("a message"), Reply::Array(message.to_vec()));
    wait_for("the end of the hash", || (client.call(["DBSIZE"]) == Reply::Integer(0)).then_some(()));

    fill(&mut client);
    assert!(cluster.run(["get", "small"]).ok().to_string().contains("hash, 3 elements"));
    let library =
        "#!lua name=l\nredis.register_function('count', function(keys) return redis.call('HLEN', keys[1]) end)";
    assert_eq!(client.call(["FUNCTION", "LOAD", library]), Reply::bulk("l"));
    cluster.run(["export", "-", "--format", "rdb"]).assert_exit(2).assert_stderr(["--target"]);
    let rdb = |target| cluster.run(["export", "-", "--format", "rdb", "--target", target]).ok().stdout;
    for file in [cluster.run(["export", "-"]).ok().stdout, rdb("redis-7.4"), rdb("redis-8.8"), rdb("valkey-9")] {
        assert_eq!(["FLUSHALL", "FUNCTION FLUSH"].map(|line| run(&mut client, line)), [Reply::ok(), Reply::ok()]);
        cluster.run_with_input(["import", "-"], &file).ok();
        assert_is_filled(&mut client);
        assert_eq!(run(&mut client, "FCALL count 1 large"), Reply::Integer(1_500));
    }
    for (key, _) in hashes() {
        let Reply::Bulk(payload) = client.call(["DUMP", key]) else { panic!("{key} exists") };
        assert_eq!(client.call([b"RESTORE", key.as_bytes(), b"0", &payload, b"REPLACE"]), Reply::ok());
    }
    assert_is_filled(&mut client);
}

#[test]
fn fields_keep_their_expiries_and_are_removed_after_a_lost_leader_and_a_restart() {
    let mut cluster = engine::cluster(3);
    let leader = cluster.leader();
    let other = follower_of(leader);
    fill(&mut cluster.redis_client(other));
    let add_brief_fields = |cluster: &Cluster| {
        for line in ["HSETEX small PX 700 FIELDS 1 brief x", "HSETEX session PX 700 FIELDS 1 brief x"] {
            wait_for("a write", || (run(&mut cluster.redis_client(other), line) == Reply::Integer(1)).then_some(()));
        }
    };
    // DBSIZE counts the hash `session` until a leader has removed its field.
    let await_removal = |cluster: &Cluster| {
        let mut client = cluster.redis_client(other);
        wait_for("the end of the hash", || (client.call(["DBSIZE"]) == Reply::Integer(3)).then_some(()));
        assert_is_filled(&mut client);
    };
    add_brief_fields(&cluster);
    cluster.kill(leader);
    await_removal(&cluster);
    add_brief_fields(&cluster);
    cluster.terminate(other);
    cluster.kill(follower_of(other));
    cluster.start_all();
    await_removal(&cluster);
    cluster.settled();
    cluster.run(["status"]).ok();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_expiries_of_fields_are_imported_from_a_server_and_from_its_file() {
    let cluster = engine::cluster(1);
    let server = RedisServer::start(&RedisServer::newer_program(), &["--repl-diskless-sync-delay", "0"]);
    let (mut source, mut client) = (Redis::connect(server.address()).expect("it listens"), cluster.redis_client(1));
    fill(&mut source);
    let (url, file) = (format!("redis://{}", server.address()), server.folder().join("dump.rdb").display().to_string());
    let from_server = ["import", "--from", &url];
    for (line, import) in
        [("SAVE", &["import", &file][..]), ("PING", &from_server), ("ACL SETUSER default -psync -sync", &from_server)]
    {
        assert!(!run(&mut source, line).is_error(), "{line}");
        cluster.run(import).ok();
        assert_is_filled(&mut client);
        assert_eq!(client.call(["FLUSHALL"]), Reply::ok());
    }
    assert_eq!(run(&mut source, "ACL SETUSER default -hpexpiretime"), Reply::ok());
    cluster.run(from_server).assert_exit(1).assert_stderr(["the expiries of fields in 3 hashes"]);
    assert_eq!(client.call(["HLEN", "large"]), Reply::Integer(1_500));
}
