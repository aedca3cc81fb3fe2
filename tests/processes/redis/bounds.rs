//! What an operator watches and bounds with INFO and CONFIG SET. `host/redis/tests/redis/guards.rs`
//! has the rules of the listener.

use super::engine::{self, fields, run};
use crate::OUTBOARD;
use crate::disks::noise;
use outboard_raft::SplitMix64;
use outboard_tests::{Cluster, Redis, RedisServer, Reply, command, wait_for};
use std::collections::BTreeMap;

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

/// For each command and subcommand of a server, whether it has the flags `write` and `denyoom`.
fn flags_of_commands(client: &mut Redis) -> BTreeMap<String, (bool, bool)> {
    let Reply::Array(mut left) = client.call(["COMMAND"]) else { panic!("COMMAND returns a list") };
    let mut all = BTreeMap::new();
    while let Some(Reply::Array(details)) = left.pop() {
        let [Reply::Bulk(name), _, Reply::Array(flags), .., Reply::Array(subcommands)] = &details[..] else {
            panic!("{details:?}")
        };
        let has = |flag: &str| flags.contains(&Reply::Simple(flag.into()));
        all.insert(String::from_utf8_lossy(name).to_lowercase(), (has("write"), has("denyoom")));
        left.extend(subcommands.iter().cloned());
    }
    all
}

#[test]
#[ignore = "needs outside programs"]
fn outside_maxmemory_refuses_the_writes_that_redis_refuses_but_for_moves() {
    let server = RedisServer::start(&RedisServer::newer_program(), &[]);
    let expected = flags_of_commands(&mut Redis::connect(server.address()).expect("the server is reachable"));
    let moves = ["blmove", "brpoplpush", "lmove", "rpoplpush"];
    for (engine, moves) in [("redis", &moves[..]), ("kv", &[])] {
        let cluster = engine::cluster_of(engine, 1);
        let mut different = Vec::new();
        for (name, (writes, is_denied)) in flags_of_commands(&mut cluster.redis_client(1)) {
            if writes && expected.get(&name).is_some_and(|(_, denied_there)| *denied_there != is_denied) {
                different.push(name);
            }
        }
        assert_eq!(different, moves, "{engine}");
    }
}

#[test]
#[ignore = "slow"]
fn slow_the_commands_of_modules_free_space_above_maxmemory() {
    let cluster = engine::cluster_of(crate::redis_stack(), 1);
    let mut client = cluster.redis_client(1);
    let flags = flags_of_commands(&mut client);
    let freeing = flags.iter().filter(|(name, flags)| name.contains('.') && **flags == (true, false));
    assert_eq!(
        Vec::from_iter(freeing.map(|(name, _)| name.as_str())).join(" "),
        "ft.aliasdel ft.dropindex import.abort import.commit json.arrpop json.arrtrim json.clear json.del json.forget \
         json.numincrby json.nummultby json.numpowby ts.del ts.deleterule"
    );
    for line in [
        "JSON.SET j:1 $ {\"l\":[1,2,3]}",
        "JSON.SET j:2 $ {\"l\":[4]}",
        "FT.CREATE docs ON JSON PREFIX 1 j: SCHEMA $.l[*] AS l NUMERIC",
        "RPUSH jobs a",
        "CONFIG SET maxmemory 1",
    ] {
        assert!(!run(&mut client, line).is_error(), "{line}");
    }
    wait_for("a refused write", || run(&mut client, "JSON.SET new $ 1").is_error_of("OOM").then_some(()));
    assert!(run(&mut client, "EVAL return(redis.call('JSON.SET','new','$',1)) 0").is_error_of("OOM"));
    for line in [
        "JSON.ARRPOP j:1 $.l",
        "EVAL return(redis.call('JSON.ARRPOP','j:1','$.l')) 0",
        "EVAL redis.call('RPOPLPUSH','jobs','active')return(redis.call('SET','lock',1)) 0",
        "MULTI",
        "JSON.DEL j:1",
        "EXEC",
        "FT.DROPINDEX docs DD",
    ] {
        let reply = run(&mut client, line);
        assert!(!reply.is_error(), "{line}: {reply:?}");
    }
    assert_eq!(run(&mut client, "EXISTS j:1 lock"), Reply::Integer(1));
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
