//! Libraries of functions on real nodes. `engines/redis/tests` compares the replies with Redis's.

use super::callers::{log_in, user_line};
use super::engine::{run, says};
use super::programs::follower_of;
use super::users::start_with_users;
use crate::OUTBOARD;
use crate::releases::built_redis;
use outboard_tests::{Cluster, Redis, Reply, free_addresses, wait_for};

const LIBRARY: &str = "#!lua name=shop
local step = 2
local function call(keys, args) return redis.call(unpack(args)) end
redis.register_function('add', function(keys) return redis.call('incrby', keys[1], step) end)
redis.register_function('call', call)
redis.register_function{function_name = 'read', callback = call, flags = {'no-writes'}}
redis.register_function('endless', function() while true do end end)";

fn load(client: &mut Redis, source: &str) -> Reply {
    client.call(["FUNCTION", "LOAD", "REPLACE", source])
}

/// Repeats a read until a node answers it.
fn read_count(connect: impl Fn() -> Option<Redis>) -> Reply {
    let read = || connect()?.try_call(["FCALL_RO", "read", "0", "GET", "shop:count"]).ok();
    wait_for("a function's reply", || read().filter(|reply| !reply.is_error()))
}

#[test]
fn libraries_are_replicated_and_backed_up_and_bind_limited_users() {
    let cluster = Cluster::create(OUTBOARD, 3).with_engine("redis");
    let users = [
        ("root", &[][..]),
        ("shop", &["--keys", "shop:*"]),
        ("careful", &["--commands", "@scripting,get"]),
        ("viewer", &["--role", "reader", "--keys", "shop:*"]),
        ("other", &["--commands", "-@scripting"]),
    ];
    let users: String = users.iter().map(|(name, flags)| user_line(&cluster, name, flags)).collect();
    let mut cluster = start_with_users(cluster, &users);
    cluster.run(["limits", "set", "fuel", "200000000"]).ok();
    let leader = cluster.leader();
    let follower = follower_of(leader);
    let [mut root, mut shop, mut careful, mut viewer, mut other] =
        ["root", "shop", "careful", "viewer", "other"].map(|name| log_in(&cluster, follower, name));
    assert_eq!(load(&mut root, LIBRARY), Reply::bulk("shop"));
    let replies =
        ["FLUSHALL", "SCRIPT FLUSH", "MULTI", "FCALL add 1 shop:count", "EXEC"].map(|line| run(&mut root, line));
    assert_eq!(replies[4], Reply::Array(vec![Reply::Integer(2)]));
    assert_eq!(run(&mut root, "COMMAND GETKEYS FCALL add 1 a b"), Reply::Array(vec![Reply::bulk("a")]));

    assert_eq!(run(&mut shop, "FCALL add 1 shop:count"), Reply::Integer(4));
    assert!(run(&mut shop, "FCALL add 1 jobs:count").is_error_of("NOPERM"));
    assert!(says(&run(&mut shop, "FCALL call 0 GET jobs:count"), "ACL failure in script"));
    assert!(load(&mut shop, &LIBRARY.replace("step = 2", "step = 3")).is_error_of("NOPERM"));
    for client in [&mut shop, &mut viewer] {
        assert_eq!(run(client, "FCALL_RO read 1 shop:count GET shop:count"), Reply::bulk("4"));
        assert!(run(client, "FCALL_RO read 1 jobs:count PING").is_error_of("NOPERM"));
        assert!(says(&run(client, "FCALL_RO read 0 GET jobs:count"), "ACL failure in script"));
        assert!(says(&run(client, "FCALL_RO read 0 DEL shop:count"), "Write commands are not allowed"));
        assert!(says(&run(client, "FCALL_RO add 1 shop:count"), "with write flag"));
    }
    for line in ["FCALL add 1 shop:count", "FCALL read 0 GET shop:count", "FUNCTION FLUSH", "FUNCTION DELETE shop"] {
        assert!(says(&run(&mut viewer, line), "User viewer has no permissions"), "{line}");
    }
    assert_eq!(run(&mut careful, "FCALL_RO read 0 GET shop:count"), Reply::bulk("4"));
    assert!(says(&run(&mut careful, "FCALL add 1 shop:count"), "ACL failure in script"));
    assert!(
        !run(&mut careful, "FUNCTION LIST").is_error() && run(&mut careful, "FUNCTION FLUSH").is_error_of("NOPERM")
    );
    for line in ["FCALL add 1 a", "FUNCTION LIST", "FUNCTION DELETE shop"] {
        assert!(run(&mut other, line).is_error_of("NOPERM"), "{line}");
    }

    assert!(says(&run(&mut root, "FCALL endless 0"), "limits set fuel"));
    assert!(says(&load(&mut root, "#!lua name=shop\nwhile true do end"), "limits set fuel"));

    cluster.kill(leader);
    assert_eq!(read_count(|| Some(log_in(&cluster, follower, "root"))), Reply::bulk("4"));
    let [file, dir] = ["all.obk", "restored"].map(|name| cluster.folder().join(name).display().to_string());
    cluster.run(["backup", "save", &file]).ok();
    let program = cluster.program();
    let [listen, redis, second_listen, second_redis] = free_addresses(4).try_into().expect("four addresses");
    program.run(["backup", "restore", &file, "--data-dir", &dir, "--listen", &listen.to_string()]).ok();
    let node = program.spawn(["start", "--data-dir", &dir, "--redis", &redis.to_string(), "--http", "off"]);
    assert_eq!(read_count(|| Redis::connect(redis).ok()), Reply::bulk("4"));

    // The log of a restored node begins after the library.
    let token = program.run(["--context", &format!("{dir}/admin.toml"), "token", "create"]).ok();
    let [seed, own, for_redis] = [listen, second_listen, second_redis].map(|address| address.to_string());
    let flags = ["--data-dir", &format!("{dir}2"), "--listen", &own, "--redis", &for_redis, "--http", "off"];
    let _second = program.spawn(["join", &seed, token.text()].into_iter().chain(flags));
    let from_own_tables = || {
        let mut client = Redis::connect(second_redis).ok()?;
        (client.try_call(["READONLY"]).ok()? == Reply::ok()).then_some(client)
    };
    assert_eq!(read_count(from_own_tables), Reply::bulk("4"));
    assert!(node.stderr_text().contains("sending a snapshot"));
}

#[test]
fn a_cluster_gets_functions_in_place_and_keeps_its_way_back_until_it_has_a_library() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let released = cluster.engine_file("redis", &built_redis("e7a8f6e"));
    let mut cluster = cluster.with_engine(&released).started();
    let line = serde_json::json!({ "$type": "library", "code": LIBRARY }).to_string();
    let import = |cluster: &Cluster, input: &[u8]| cluster.run_with_input(["import", "-", "-o", "json"], input);
    let mut client = cluster.redis_client(1);
    assert_eq!(run(&mut client, "FUNCTION FLUSH"), Reply::ok());
    assert!(says(&load(&mut client, LIBRARY), "outboard engine upgrade redis"));
    import(&cluster, line.as_bytes()).assert_exit(1).assert_stderr(["library shop", "outboard engine upgrade redis"]);

    let upgrade = || cluster.run(["engine", "upgrade", "redis", "--trial", "0", "--timeout", "100s"]).ok();
    upgrade();
    assert_eq!(run(&mut client, "FUNCTION FLUSH"), Reply::ok());
    cluster.run(["engine", "rollback", "--timeout", "100s"]).ok();
    upgrade();
    assert_eq!(import(&cluster, line.as_bytes()).ok().document()["libraries"], 1);
    let refused = cluster.run(["engine", "rollback", "--timeout", "100s"]);
    assert!(refused.code != Some(0) && refused.stderr.contains("redis/2"), "{refused}");

    assert_eq!(run(&mut client, "FCALL add 1 shop:count"), Reply::Integer(2));
    let exported = cluster.run(["export", "-"]).ok().assert_stderr(["1 records and 1 function library"]).stdout;
    assert_eq!(cluster.run(["export", "-", "--prefix", "shop"]).ok().text().lines().count(), 1);
    assert_eq!(["FUNCTION FLUSH", "FLUSHALL"].map(|line| run(&mut client, line)), [Reply::ok(), Reply::ok()]);
    import(&cluster, &exported).ok();
    let broken = br##"{"$type": "library", "code": "#!lua name=shop\n+"} {"$type": "library"}"##;
    import(&cluster, broken).assert_exit(1).assert_stderr(["library shop: ", "Error compiling", "\"code\" is missing"]);
    cluster.kill(1);
    cluster.start_node(1);
    assert_eq!(read_count(|| Redis::connect(cluster.redis(1)).ok()), Reply::bulk("2"));
}
