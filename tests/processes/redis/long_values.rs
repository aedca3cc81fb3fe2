//! Values as long as the cluster's limits allow: of every type, through every node and client, and
//! through everything that copies the data.

#![allow(clippy::print_stdout, reason = "the tests print the times and the memory that the manual states")]

use crate::OUTBOARD;
use crate::archives::{Archive, path_in, present};
use outboard_client::{Client, ClientError};
use outboard_tests::{Cluster, Redis, Reply, command, free_addresses, resident_kib, runtime, wait_for, write_file};
use std::path::Path;
use std::time::{Duration, Instant};

const MIB: usize = 1 << 20;
/// In a command, this word stands for the long value.
const VALUE: &str = "VALUE";

/// For each type, a command that stores the value and one whose reply contains it.
const TYPES: [(&str, &str); 6] = [
    ("HSETNX hash field VALUE", "HGET hash field"),
    ("SET string VALUE", "GET string"),
    ("RPUSH list VALUE", "LINDEX list 0"),
    ("SADD set VALUE", "SMEMBERS set"),
    ("ZADD zset 1 VALUE", "ZRANGE zset 0 -1"),
    ("XADD stream 1-1 field VALUE", "XRANGE stream - +"),
];

/// Returns bytes that do not compress, and are not text.
fn noise(bytes: usize) -> Vec<u8> {
    let mut block = Vec::new();
    let mut state = 1u64;
    // The block is longer than the window of a compressor, and no multiple of a record.
    while block.len() < MIB + 4_321 {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        block.extend_from_slice(&state.to_be_bytes()[..3]);
    }
    let mut all = block.repeat(bytes.div_ceil(block.len()));
    all.truncate(bytes);
    all
}

fn call(client: &mut Redis, line: &str, value: &[u8]) -> Reply {
    let began = Instant::now();
    let reply = client.call(line.split(' ').map(|word| if word == VALUE { value } else { word.as_bytes() }));
    println!("{line}: {:.2?}", began.elapsed());
    reply
}

#[track_caller]
fn succeed(client: &mut Redis, line: &str, value: &[u8]) -> Reply {
    let reply = call(client, line, value);
    assert!(!reply.is_error(), "{line}: {reply:?}");
    reply
}

fn contains(reply: &Reply, value: &[u8]) -> bool {
    match reply {
        Reply::Bulk(bytes) => bytes == value,
        Reply::Array(items) | Reply::Push(items) => items.iter().any(|item| contains(item, value)),
        Reply::Simple(_) | Reply::Error(_) | Reply::Integer(_) | Reply::Nil => false,
    }
}

#[track_caller]
fn assert_returns(client: &mut Redis, line: &str, value: &[u8]) {
    assert!(contains(&succeed(client, line, value), value), "{line} returns something else");
}

#[track_caller]
fn assert_has(client: &mut Redis, types: &[(&str, &str)], value: &[u8]) {
    for (_, read) in types {
        assert_returns(client, read, value);
    }
}

/// Checks the peak of each node's memory since its start.
fn assert_within_budget(cluster: &Cluster, budget_mib: u64) {
    for n in cluster.all() {
        let peak_mib = resident_kib(cluster.pid(n), "VmHWM") >> 10;
        println!("n{n} has used {peak_mib} of {budget_mib} MiB");
        assert!(peak_mib <= budget_mib, "n{n} has used {peak_mib} MiB");
    }
}

/// Runs the command that a refusal names.
fn follow_advice(cluster: &Cluster, refusal: &str) {
    let (_, way_out) = refusal.split_once("raise it with: outboard ").expect(refusal);
    cluster.run(way_out.split_whitespace().take(4)).ok();
    cluster.caught_up();
}

/// Passes the value through a transaction, a script, a message and a payload. Leaves no key.
fn pass_through_commands(cluster: &Cluster, value: &[u8]) {
    let (mut client, mut subscriber) = (cluster.redis_client(2), cluster.redis_client(3));
    for line in ["MULTI", "RPUSH queue VALUE", "LPOP queue"] {
        succeed(&mut client, line, value);
    }
    assert_returns(&mut client, "EXEC", value);
    let script = "redis.call('hset',KEYS[1],'f',ARGV[1])return{redis.call('hget',KEYS[1],'f'),1}";
    assert_returns(&mut client, &format!("EVAL {script} 1 copy VALUE"), value);

    let Reply::Bulk(payload) = succeed(&mut client, "DUMP copy", value) else { panic!("a payload") };
    // The longest value has no room for what a payload adds.
    if value.len() < 256 * MIB {
        succeed(&mut client, "RESTORE copy 0 VALUE REPLACE", &payload);
    }
    assert_returns(&mut client, "HGET copy f", value);
    succeed(&mut client, "DEL copy", value);

    succeed(&mut subscriber, "SUBSCRIBE news", value);
    succeed(&mut client, "PUBLISH news VALUE", value);
    assert!(contains(&subscriber.reply().expect("a message"), value));
}

/// Passes the value through the command line, and so through the Rust client. Leaves no key.
fn pass_through_program(cluster: &Cluster, value: &[u8]) {
    let (file, follower) = (path_in(cluster, "value"), cluster.address(2).to_string());
    write_file(&file, value);
    let flags = ["--endpoint", &follower, "--timeout", "120s"];
    cluster.run(["put", "file", &format!("@{file}")].iter().chain(&flags)).ok();
    assert!(cluster.run(["get", "file", "-o", "raw"].iter().chain(&flags)).ok().stdout == value);
    cluster.run(["del", "file"]).ok();
}

/// Restores a backup or an archive as a new cluster, and reads the values there.
fn assert_restores(cluster: &Cluster, source: &str, memory: &str, types: &[(&str, &str)], value: &[u8]) {
    let (dir, addresses) = (path_in(cluster, "restored"), free_addresses(2));
    cluster
        .program()
        .run(["backup", "restore", source, "--data-dir", &dir, "--listen", &addresses[0].to_string()])
        .ok();
    outboard_test_engines::add_compiled(Path::new(&dir), outboard_embedded::REDIS);
    let redis = addresses[1].to_string();
    let node =
        cluster.program().spawn(["start", "--data-dir", &dir, "--redis", &redis, "--http", "off", "--memory", memory]);
    let mut client = wait_for("the restored node", || {
        let mut client = Redis::connect(addresses[1]).ok()?;
        client.try_call(["DBSIZE"]).is_ok_and(|reply| !reply.is_error()).then_some(client)
    });
    assert_has(&mut client, types, value);
    node.signal("KILL");
    node.finish();
    std::fs::remove_dir_all(&dir).expect("the node has ended");
}

/// Exports the keys with the lowest limits, and imports them again after the advice of the refusal.
fn export_and_import(cluster: &Cluster, types: &[(&str, &str)], value: &[u8]) {
    cluster.run(["limits", "fit", "512MiB"]).ok();
    let files = ["jsonl", "rdb"].map(|format| {
        let file = path_in(cluster, &format!("export.{format}"));
        cluster.run(["export", &file, "--format", format]).ok();
        file
    });
    let mut client = cluster.redis_client(2);
    succeed(&mut client, "FLUSHALL", value);
    let refused = cluster.run(["import", &files[1]]).assert_exit(1).assert_stderr(["a value is longer than 17825792"]);
    follow_advice(cluster, &refused.stderr);
    for file in files {
        succeed(&mut client, "FLUSHALL", value);
        assert_eq!(cluster.run(["import", &file, "-o", "json"]).ok().document()["records"], types.len());
        assert_has(&mut client, types, value);
    }
}

#[test]
fn a_value_of_20_mib_needs_no_setting() {
    let cluster = Cluster::create(OUTBOARD, 3).with_redis().with_engine("redis");
    let mut cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
    cluster.make_leader(1);
    wait_for("the default limits", || {
        (cluster.run(["limits", "-o", "json"]).ok().document()["memory_needed_bytes"] == 1 << 30).then_some(())
    });
    cluster.caught_up();
    let value = noise(20 * MIB);
    for (write, _) in TYPES {
        succeed(&mut cluster.redis_client(2), write, &value);
    }
    pass_through_commands(&cluster, &value);
    pass_through_program(&cluster, &value);
    assert_within_budget(&cluster, 1_024);
    cluster.crash_and_restart_all();
    cluster.settled();
    assert_has(&mut cluster.redis_client(3), &TYPES, &value);
}

const LARGE_SCRIPT: &str = "local all = {} for n = 1, 100 do all[n] = string.rep('x', 1000000) .. n end";

fn with_512_mib() -> Cluster {
    Cluster::create(OUTBOARD, 1).with_redis().with_engine("redis").with_arguments(["--memory", "512MiB"]).started()
}

#[test]
fn scripts_with_much_memory_beside_a_writer_of_long_values_stay_within_the_budget() {
    let (cluster, script) = (with_512_mib(), format!("{LARGE_SCRIPT} return #all"));
    let (mut client, value) = (cluster.redis_client(1), noise(16 * MIB));
    std::thread::scope(|threads| {
        let writer = threads.spawn(move || {
            (0..24).for_each(|n| drop(succeed(&mut client, &format!("SET k{} VALUE", n % 8), &value)));
        });
        let mut others = ["EVAL_RO", "EVAL_RO", "EVAL"].map(|name| (name, cluster.redis_client(1)));
        while !writer.is_finished() {
            others.iter_mut().for_each(|(name, it)| it.send(&command([*name, &script, "0"])).expect("the node reads"));
            others.iter_mut().for_each(|(_, it)| assert_eq!(it.reply().expect("a reply"), Reply::Integer(100)));
        }
    });
    assert_within_budget(&cluster, 512);
}

#[test]
fn a_long_value_is_exported_after_the_limits_were_lowered_and_an_import_says_how_to_raise_them() {
    let cluster = Cluster::create(OUTBOARD, 2).with_redis().with_engine("redis");
    let cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
    // The lowest limits allow a reply of 32 MiB.
    let value = noise(33 * MIB);
    wait_for("the limits", || (!call(&mut cluster.redis_client(1), TYPES[0].0, &value).is_error()).then_some(()));
    export_and_import(&cluster, &TYPES[..1], &value);
}

#[test]
fn the_client_and_the_program_name_the_way_out_for_a_request_that_no_node_would_read() {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis").with_arguments(["--memory", "512MiB"]).started();
    let value = vec![b'v'; 40 * MIB];
    let advice = "with --memory 1280MiB on every node, an admin can raise it with: outboard limits set value 41MiB";
    runtime().block_on(async {
        let client = Client::connect_with(&cluster.client_context(), cluster.client_options()).await.expect("a client");
        assert_eq!(client.argument_bytes_max().await.expect("the limits"), 17 * MIB);
        let set = [&b"SET"[..], b"k", &value];
        for error in [client.command(set).await.err(), client.transaction().command(set).await.err()] {
            assert!(matches!(&error, Some(ClientError::Rejected(text)) if text.ends_with(advice)), "{error:?}");
        }
    });
    let file = path_in(&cluster, "value");
    write_file(&file, value);
    cluster.run(["put", "k", &format!("@{file}")]).assert_exit(2).assert_stderr([advice]);
    cluster.run(["limits", "set", "value", "41MiB"]).assert_exit(4).assert_stderr(["needs --memory 1280MiB"]);
}

#[test]
fn a_leader_may_pause_as_long_as_a_long_value_takes_and_is_replaced_if_it_hangs() {
    let cluster = Cluster::create(OUTBOARD, 3).with_redis().with_default_election_timeout();
    let cluster = cluster.with_arguments(["--memory", "8GiB"]).started();
    wait_for("the limit", || (cluster.run(["limits", "set", "command", "257MiB"]).code == Some(0)).then_some(()));
    cluster.make_leader(1);
    let term = cluster.settled().term();
    cluster.freeze(1);
    // This is longer than the longest usual election timeout.
    std::thread::sleep(Duration::from_millis(1_500));
    cluster.thaw(1);
    assert_eq!(cluster.settled().term(), term);

    let (mut client, began) = (cluster.redis_client(2), Instant::now());
    cluster.freeze(1);
    wait_for("a new leader", || (client.call(["SET", "k", "v"]) == Reply::ok()).then_some(()));
    println!("the leader was replaced after {:.2?}", began.elapsed());
    assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());
    cluster.thaw(1);
}

/// Takes a value through all of its life, on nodes with the least memory that allows it.
fn store_and_copy(value_mib: usize, budget_mib: u64) {
    let memory = format!("{budget_mib}MiB");
    let cluster = Cluster::create(OUTBOARD, 3).with_redis().with_engine("redis").with_default_election_timeout();
    let mut cluster = cluster.with_arguments(["--memory", &memory]).started();
    cluster.make_leader(1);
    let value = noise(value_mib * MIB);
    let Reply::Error(refusal) = call(&mut cluster.redis_client(2), TYPES[0].0, &value) else { panic!("a refusal") };
    assert!(refusal.contains(&format!("with --memory {memory} on every node")), "{refusal}");
    follow_advice(&cluster, &refusal);

    let (archive, term) = (Archive::new(&cluster), cluster.status().term());
    let follower = archive.follow(&cluster, &[], "base");
    // The leader and a follower take turns.
    for (n, (write, read)) in [1, 2].into_iter().cycle().zip(TYPES) {
        succeed(&mut cluster.redis_client(n), write, &value);
        assert_returns(&mut cluster.redis_client(3 - n), read, &value);
    }
    pass_through_commands(&cluster, &value);
    pass_through_program(&cluster, &value);
    assert_eq!(cluster.settled().term(), term, "there was an election");
    assert_within_budget(&cluster, budget_mib);

    archive.wait_for(&cluster, present(&cluster).0);
    follower.signal("TERM");
    follower.finish().ok();
    // An archive without a writer would make the cluster unhealthy.
    cluster.run(["backup", "forget", &archive.dir]).ok();
    for source in [path_in(&cluster, "present.obk"), archive.dir] {
        assert_restores(&cluster, &source, &memory, &TYPES, &value);
    }

    // A new node gets a snapshot, and a node that was killed reads its log.
    let new = cluster.add_learner();
    cluster.set_redis(new, Some(free_addresses(1)[0]));
    cluster.kill(3);
    succeed(&mut cluster.redis_client(2), "HSET hash field VALUE", &value);
    cluster.start_all();
    cluster.settled();
    cluster.wait_for_log(new, "receiving a snapshot");
    for n in [3, new] {
        let mut client = cluster.redis_client(n);
        succeed(&mut client, "READONLY", &value);
        assert_has(&mut client, &TYPES, &value);
    }
    // The other types are exported as a hash is, and each would take half a minute.
    succeed(&mut cluster.redis_client(1), "DEL list set zset", &value);
    export_and_import(&cluster, &[TYPES[0], TYPES[1], TYPES[5]], &value);
    assert_within_budget(&cluster, budget_mib);
}

#[test]
fn a_value_of_128_mib_is_stored_without_an_election_and_survives_every_copy() {
    store_and_copy(128, 3_712);
}

#[test]
#[ignore = "takes minutes and 16 GiB of memory"]
fn the_longest_value_is_stored_without_an_election_and_survives_every_copy_manually() {
    store_and_copy(256, 7_424);
}
