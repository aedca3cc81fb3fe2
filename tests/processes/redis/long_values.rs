//! Values, elements and messages of 16 MiB, and how a cluster of the last release gets them.

use super::engine::run;
use super::programs::follower_of;
use crate::OUTBOARD;
use crate::releases::built_redis;
use outboard_tests::{Cluster, Redis, Reply, free_addresses, wait_for};

const TOO_LONG: &str = "ERR a value is longer than 17825792 bytes; this limit is fixed, so divide the value";

/// Returns 16 MiB that differ at every position from those of another seed.
fn long(seed: u8) -> Vec<u8> {
    (0..16_u32 << 20).map(|at| (at % 251) as u8 ^ (at >> 16) as u8 ^ seed).collect()
}

/// Runs a line in which `$` stands for the value.
fn with(client: &mut Redis, line: &str, value: &[u8]) -> Reply {
    client.call(line.split(' ').map(|word| if word == "$" { value } else { word.as_bytes() }))
}

/// Whether a reply is the value or has it as a part. An assertion could not print it.
fn has(reply: &Reply, value: &[u8]) -> bool {
    match reply {
        Reply::Bulk(bytes) => bytes == value,
        Reply::Array(parts) | Reply::Push(parts) => parts.iter().any(|part| has(part, value)),
        Reply::Error(text) => panic!("{text}"),
        Reply::Simple(_) | Reply::Integer(_) | Reply::Nil => false,
    }
}

#[test]
fn what_is_pushed_or_published_is_moved_popped_and_received_on_every_node() {
    let cluster = Cluster::create(OUTBOARD, 3).with_redis().with_engine("redis");
    let mut cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
    let leader = cluster.leader();
    let (node, value) = (follower_of(leader), long(0));
    let (mut client, mut subscriber) = (cluster.redis_client(node), cluster.redis_client(follower_of(node)));

    run(&mut subscriber, "SUBSCRIBE news");
    (0..3).for_each(|_| assert!(!with(&mut client, "PUBLISH news $", &value).is_error()));
    (0..3).for_each(|_| assert!(has(&subscriber.reply().expect("a message"), &value)));

    assert_eq!(with(&mut client, "LPUSH jobs $", &value), Reply::Integer(1));
    assert!(has(&run(&mut client, "BLMOVE jobs taken LEFT LEFT 1"), &value));
    let hold = "return redis.call('hset', 'unacked', 'tag', '[' .. redis.call('lindex', 'taken', 0) .. ']')";
    assert_eq!(client.call(["EVAL", hold, "0"]), Reply::Integer(1));
    cluster.kill(leader);
    cluster.start_node(leader);
    cluster.settled();
    let mut client = cluster.redis_client(leader);
    assert!(has(&run(&mut client, "HGET unacked tag"), &[b"[", &value[..], b"]"].concat()));
    assert!(has(&run(&mut client, "BRPOP taken 1"), &value));

    assert_eq!(with(&mut client, "SADD seen $", &value), Reply::Integer(1));
    assert_eq!(with(&mut client, "SISMEMBER seen $", &value), Reply::Integer(1));

    let refusal = with(&mut client, "SET too-long $", &vec![0; (17 << 20) + 1]);
    assert!(refusal == Reply::Error(TOO_LONG.into()), "{refusal:?}");
}

#[test]
fn a_cluster_gets_long_values_in_place_and_keeps_its_way_back_until_it_stores_one() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let released = cluster.engine_file("redis", &built_redis("e7a8f6e"));
    let cluster = cluster.with_engine(&released).started();
    let (mut client, value) = (cluster.redis_client(1), long(1));
    let upgrade = || cluster.run(["engine", "upgrade", "redis", "--trial", "0", "--timeout", "100s"]).ok();
    let Reply::Error(refusal) = with(&mut client, "RPUSH jobs $", &value) else { panic!("it takes 1 MiB") };
    assert!(refusal.contains("1048576 bytes") && refusal.contains("outboard engine upgrade redis"), "{refusal}");
    let many = "for i = 1, 20000 do redis.call('rpush', 'many', i) end return redis.call('llen', 'many')";
    assert_eq!(client.call(["EVAL", many, "0"]), Reply::Integer(20_000), "a built engine gets the new fuel");

    assert!(!upgrade().to_string().contains("convert"));
    assert_eq!(run(&mut client, "LTRIM many -2 -1"), Reply::ok());
    cluster.run(["engine", "rollback", "--timeout", "100s"]).ok();
    assert_eq!(run(&mut client, "LRANGE many 0 -1"), Reply::Array(["19999", "20000"].map(Reply::bulk).to_vec()));

    upgrade();
    assert_eq!(with(&mut client, "RPUSH jobs $", &value), Reply::Integer(1));
    let refused = cluster.run(["engine", "rollback", "--timeout", "100s"]);
    assert!(refused.code != Some(0) && refused.stderr.contains("redis/2"), "{refused}");

    // A restored cluster knows the layout too.
    let [file, dir] = ["all.obk", "restored"].map(|name| cluster.folder().join(name).display().to_string());
    cluster.run(["backup", "save", &file]).ok();
    let (program, [listen, redis]) = (cluster.program(), free_addresses(2).try_into().expect("two addresses"));
    program.run(["backup", "restore", &file, "--data-dir", &dir, "--listen", &listen.to_string()]).ok();
    let _node = program.spawn(["start", "--data-dir", &dir, "--redis", &redis.to_string(), "--http", "off"]);
    let popped = || Redis::connect(redis).ok()?.try_call(["RPOP", "jobs"]).ok().filter(|reply| !reply.is_error());
    assert!(has(&wait_for("the restored node", popped), &value));
    let context = format!("{dir}/admin.toml");
    let refused = program.run(["--context", &context, "engine", "upgrade", &released, "--trial", "0"]);
    assert!(refused.code != Some(0) && refused.stderr.contains("redis/2"), "{refused}");
}
