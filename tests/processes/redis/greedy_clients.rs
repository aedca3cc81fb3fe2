//! Connections that pipeline expensive writes cannot make another client wait for all of them.
//!
//! A wait is counted in the expensive writes that run meanwhile, so the speed of the machine does not matter.

#![allow(clippy::print_stdout, reason = "the tests print the longest wait")]

use super::engine::{self, run};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, TEST_TIMEOUT, command};
use std::time::Instant;

const CONNECTIONS: usize = 5;
const PIPELINED: usize = 256;
/// The test ends after this many expensive writes.
const WATCHED: i64 = 60;
/// An expensive write takes 25 ms, and a client waits for at most 250 ms and one command.
const WAIT_MAX: i64 = 11;
/// An engine that declares `caches` can have this many writes in the log beyond that.
const WRITES_WITH_CACHES: i64 = 32;

/// Lets each connection send its cheap command often, and then a pipeline of its expensive one. `commands`
/// gives both for the number of a connection. `count` is a write that returns how many of the latter have run.
fn assert_turns<'a>(
    cluster: &Cluster,
    wait_max: i64,
    commands: impl Fn(usize) -> [Vec<&'a str>; 2],
    mut count: impl FnMut(&mut Redis) -> i64,
) {
    let mut greedy =
        Vec::from_iter((0..CONNECTIONS).map(|number| (cluster.redis_client(1 + number % 2), commands(number))));
    for (client, [cheap, _]) in &mut greedy {
        (0..PIPELINED).for_each(|_| assert!(!client.call(&*cheap).is_error()));
    }
    let mut other = cluster.redis_client(2);
    let first = count(&mut other);
    for (client, [_, expensive]) in &mut greedy {
        client.send(&command(&*expensive).repeat(PIPELINED)).expect("the node reads");
    }
    let (mut seen, mut longest) = (first, 0);
    let began = Instant::now();
    while seen < first + WATCHED {
        assert!(began.elapsed() < TEST_TIMEOUT, "only {} expensive writes have run", seen - first);
        let now = count(&mut other);
        (seen, longest) = (now, longest.max(now - seen));
    }
    println!("the other client has waited for at most {longest} expensive writes");
    assert!(longest <= wait_max, "the other client has waited for {longest} expensive writes");
}

#[track_caller]
fn number(reply: Reply) -> i64 {
    let Reply::Integer(number) = reply else { panic!("{reply:?}") };
    number
}

#[test]
fn another_client_gets_its_turn_beside_pipelines_of_scripts_that_were_cheap_before() {
    let script = "for step = 1, tonumber(ARGV[1]) do end return redis.call('INCR', 'calls')";
    // First all connections have the same script, and then each has its own.
    for count in [1, CONNECTIONS] {
        let scripts = Vec::from_iter((0..count).map(|number| format!("{script} -- {number} of {count}")));
        let commands = |number: usize| ["1", "2500000"].map(|steps| vec!["EVAL", &scripts[number % count], "0", steps]);
        assert_turns(&engine::cluster(2), WAIT_MAX, commands, |other| number(run(other, "INCRBY calls 0")));
    }
}

#[test]
fn another_client_gets_its_turn_beside_pipelines_of_lrem() {
    let cluster = engine::cluster(2);
    let mut client = cluster.redis_client(1);
    for _ in 0..12 {
        number(client.call(["RPUSH", "long"].into_iter().chain(std::iter::repeat_n("kept", 50_000))));
    }
    number(client.call(["RPUSH", "long"].into_iter().chain(std::iter::repeat_n("last", CONNECTIONS * PIPELINED))));
    let mut pushed = 0;
    assert_turns(
        &cluster,
        WAIT_MAX,
        |_| ["short", "long"].map(|key| vec!["LREM", key, "1", "last"]),
        |other| {
            pushed += 1;
            pushed - number(run(other, "RPUSH long kept"))
        },
    );
}

#[test]
fn an_engine_with_caches_has_few_writes_in_its_log() {
    let cluster = Cluster::create(OUTBOARD, 2).with_redis();
    let file = cluster.engine_file("chaos-cache", outboard_test_engines::CHAOS_CACHE);
    let cluster = cluster.with_engine(&file).started();

    let commands = |_| ["0", "10000000"].map(|rounds| vec!["CHURN", rounds]);
    assert_turns(&cluster, WRITES_WITH_CACHES + WAIT_MAX, commands, |other| number(run(other, "CHURN 0")));
}

#[test]
#[ignore = "slow"]
fn slow_a_pipeline_that_takes_longer_than_the_timeout_of_a_command_succeeds_through_every_node() {
    let cluster = engine::cluster(2);
    let mut clients = [1, 2].map(|n| cluster.redis_client(n));
    let pipeline = command(["EVAL", "for step = 1, 2500000 do end return 1", "0"]).repeat(PIPELINED);
    clients.iter_mut().for_each(|client| client.send(&pipeline).expect("the node reads"));
    for client in &mut clients {
        (0..PIPELINED).for_each(|_| assert_eq!(client.reply().expect("a reply"), Reply::Integer(1)));
    }
}
