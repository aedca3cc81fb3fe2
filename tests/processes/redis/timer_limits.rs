//! A timer has the limits of the user who has caused it.

use super::callers::{log_in, user_line};
use super::engine::{run, says};
use super::programs::follower_of;
use super::users::start_with_users;
use crate::OUTBOARD;
use outboard_raft::SplitMix64;
use outboard_test_engines::{CHORES, CHORES_KV, NOTARY_REDIS, RELAY};
use outboard_tests::{Cluster, Redis, Reply, wait_for};
use outboard_wire::sender::WantedCallers;

/// Calls the command in its arguments.
const CALL: &str = "EVAL return(redis.call(unpack(ARGV))) 0";

const USERS: [(&str, &[&str]); 3] =
    [("ana", &["--keys", "a:*", "--keys", "[x]?"]), ("app", &["--commands", "after,incr,@scripting"]), ("root", &[])];

pub(crate) fn start(program: &str, nodes: usize, engine: &[u8]) -> Cluster {
    let cluster = Cluster::create(program, nodes);
    let file = cluster.engine_file("first", engine);
    let users: String = USERS.iter().map(|(name, flags)| user_line(&cluster, name, flags)).collect();
    let cluster = start_with_users(cluster.with_engine(&file), &users);
    cluster.settled();
    cluster
}

/// Returns a client for each of the [`USERS`].
pub(crate) fn clients(cluster: &Cluster, n: usize) -> [Redis; 3] {
    let mut clients = USERS.map(|(name, _)| log_in(cluster, n, name));
    wait_for("the engine", || says(&run(&mut clients[2], "AFTER"), "wrong number").then_some(()));
    clients
}

#[track_caller]
fn ok(client: &mut Redis, line: &str) {
    assert_eq!(run(client, line), Reply::ok(), "{line}");
}

#[track_caller]
fn assert_refused(client: &mut Redis, line: &str) {
    let (alone, [.., together]) = (run(client, line), ["MULTI", line, "EXEC"].map(|line| run(client, line)));
    for reply in [alone, together] {
        assert!(format!("{reply:?}").contains("NOPERM cannot schedule the timer"), "{line}: {reply:?}");
    }
}

fn await_reply(client: &mut Redis, line: &str, expected: &Reply) {
    wait_for(&format!("{line} to return {expected:?}"), || (run(client, line) == *expected).then_some(()));
}

/// Waits until `status` reports failed timers with this text.
pub(crate) fn await_failure(cluster: &Cluster, text: &str) {
    wait_for(text, || cluster.try_status()?.0["housekeeping_faults"].to_string().contains(text).then_some(()));
}

#[test]
fn a_timer_for_another_key_is_refused_in_every_kind_of_engine() {
    for (engine, write) in [(RELAY, "DEL"), (NOTARY_REDIS, "DEL"), (CHORES_KV, "DEL"), (CHORES, "NOTE")] {
        let cluster = start(OUTBOARD, 1, engine);
        let [mut ana, mut app, mut root] = clients(&cluster, 1);
        assert_refused(&mut ana, &format!("AFTER a:t 0 {write} b:1"));
        assert_refused(&mut ana, "AFTER a:t 0 HOUSEKEEPING");
        ok(&mut ana, &format!("AFTER a:t 0 {write} x1"));
        ok(&mut root, &format!("AFTER a:u 0 {write} b:1"));
        // An allowed command can do what it likes, now or later.
        ok(&mut app, &format!("AFTER t 0 {write} b:1"));
        ok(&mut ana, &format!("AFTER a:v 0 AFTER a:v 0 AFTER a:v 0 {write} b:1"));
        await_failure(&cluster, &format!("the timer AFTER has failed: NOPERM cannot schedule the timer {write}"));
    }
}

#[test]
fn an_engine_with_timers_needs_only_the_callers_that_have_limits() {
    let sandbox = outboard_test_engines::sandbox();
    let wanted = [CHORES, NOTARY_REDIS].map(|engine| sandbox.admit(engine).expect("an engine").wanted_callers());
    assert_eq!(wanted, [WantedCallers::Limited, WantedCallers::All]);
}

#[test]
fn a_timer_without_keys_must_belong_to_the_engine_that_schedules_it() {
    for engine in [CHORES, CHORES_KV] {
        let cluster = start(OUTBOARD, 1, engine);
        let [mut ana, _, mut root] = clients(&cluster, 1);
        if engine == CHORES_KV {
            assert_refused(&mut ana, "AFTER a:t 0 FLUSHALL");
            assert_refused(&mut ana, "AFTER a:t 0 LITTER");
        }
        ok(&mut ana, "AFTER a:t 0 TICK 0");
        await_reply(&mut root, "TICKS", &Reply::Integer(1));
        ok(&mut ana, "AFTER a:t 0 LATER t 0 NOTE b:1");
        await_failure(&cluster, "the timer LATER has failed: NOPERM");
    }
}

#[test]
fn redis_checks_the_keys_channels_and_calls_that_only_the_running_timer_finds() {
    let cluster = start(OUTBOARD, 1, NOTARY_REDIS);
    let [mut ana, mut app, mut root] = clients(&cluster, 1);
    ok(&mut root, "MSET a:1 x b:1 x swept x");
    ok(&mut ana, "SWEEP a:1");
    await_reply(&mut root, "GET swept", &Reply::Nil);
    assert_refused(&mut ana, "AFTER a:t 0 SWAPDB 0 1");
    assert_refused(&mut ana, &format!("{CALL} AFTER a:t 0 DEL b:1"));
    assert_refused(&mut app, &format!("AFTER t 0 HOUSEKEEPING-RULES +@all {CALL} DEL b:1"));
    ok(&mut ana, "AFTER a:t 0 FLUSHALL");
    await_reply(&mut root, "GET a:1", &Reply::Nil);

    for (timer, failure) in [
        ("RELAY DEL b:1".to_owned(), "RELAY has failed: NOPERM No permissions to access a key"),
        (format!("{CALL} PUBLISH b:news x"), "No permissions to access a channel"),
        (format!("{CALL} DEL b:1"), "in script: No permissions to access a key"),
        (format!("{CALL} AFTER a:t 0 DEL b:1"), "cannot schedule the timer DEL"),
    ] {
        ok(&mut ana, &format!("AFTER a:t 0 {timer}"));
        await_failure(&cluster, failure);
    }
    for (way, command) in [("", "del"), ("AFTER a:t 0 ", "unlink"), (&format!("{CALL} "), "getdel")] {
        ok(&mut app, &format!("{way}AFTER a:t 0 {CALL} {command} b:1"));
        await_failure(&cluster, &format!("no permissions to run the '{command}' command"));
    }

    ok(&mut ana, "AFTER a:t 0 RELAY INCR a:n");
    ok(&mut app, &format!("AFTER 1 0 {CALL} INCR a:n"));
    ok(&mut app, &format!("AFTER 2 0 RELAY {CALL} INCRBY a:n 1"));
    await_reply(&mut root, "GET a:n", &Reply::bulk("3"));
    assert_eq!(run(&mut root, "GET b:1"), Reply::bulk("x"));
}

#[test]
fn the_limits_outlast_retries_a_restart_and_a_rollback() {
    let mut cluster = start(OUTBOARD, 3, CHORES_KV);
    // A custom section makes another component of it.
    let next = cluster.engine_file("next", &[CHORES_KV, b"\0\x02\x01x"].concat());
    cluster.run(["engine", "upgrade", &next, "--trial", "0s", "--timeout", "120s"]).ok();
    let [mut ana, _, mut root] = clients(&cluster, follower_of(cluster.leader()));
    ok(&mut root, "SET b:1 x");
    ok(&mut ana, "AFTER a:t 0 AFTER a:t 0 DEL b:1");
    ok(&mut ana, "AFTER a:u 0 RENAME a:from a:to");
    await_failure(&cluster, "2 timers have failed");
    cluster.run(["engine", "rollback", "--timeout", "120s"]).ok();
    cluster.crash_and_restart_all();
    cluster.settled();
    let [.., mut root] = clients(&cluster, 1);
    ok(&mut root, "SET a:from y");
    // The other timer has been tried just before this one.
    await_reply(&mut root, "GET a:to", &Reply::bulk("y"));
    await_failure(&cluster, "the timer AFTER has failed: NOPERM");
    assert_eq!(run(&mut root, "GET b:1"), Reply::bulk("x"));
    cluster.settled();
}

#[test]
fn an_export_carries_the_limits_to_another_cluster() {
    let [from, to] = [(); 2].map(|()| start(OUTBOARD, 1, CHORES_KV));
    let [mut ana, ..] = clients(&from, 1);
    ok(&mut ana, "AFTER a:t 0 AFTER a:t 0 DEL b:1");
    let file = from.folder().join("export.jsonl").display().to_string();
    from.run(["export", &file]).ok();
    to.run(["import", &file]).ok();
    await_failure(&to, "the timer AFTER has failed: NOPERM");
}

/// The timers of several users run in the same entries, so limits that stay behind show too.
#[test]
fn generated_chains_of_timers_write_exactly_the_keys_of_their_users() {
    for (seed, engine) in [(1 << 32, NOTARY_REDIS), (2 << 32, CHORES_KV)] {
        let cluster = start(OUTBOARD, 1, engine);
        let (mut clients, mut draws) = (clients(&cluster, 1), (seed..).map(SplitMix64::mix));
        let mut below = |count: u64| (draws.next().expect("there is no end") % count) as usize;
        let mut expected = Vec::new();
        for number in 0..200 {
            let (user, key) = (below(3), format!("{}:{number}", ["a", "b"][below(2)]));
            let last = if engine == NOTARY_REDIS { ["", "RELAY", CALL][below(3)] } else { "" };
            let mut line = format!("{last} SET {key} x").trim().to_owned();
            for _ in 0..=below(3) {
                line = format!("AFTER a:timer{number} 0 {line}");
                if engine == NOTARY_REDIS && below(3) == 0 {
                    line = format!("{CALL} {line}");
                }
            }
            let lines = if below(2) == 0 { vec![&line[..]] } else { vec!["MULTI", &line, "EXEC"] };
            lines.iter().for_each(|line| drop(run(&mut clients[user], line)));
            expected.push(([key.starts_with('a'), last != CALL, true][user], key, line));
        }
        let root = &mut clients[2];
        // This chain is the last and the longest.
        ok(root, &format!("{}SET end x", "AFTER end 1 ".repeat(5)));
        await_reply(root, "GET end", &Reply::bulk("x"));
        for (is_allowed, key, line) in expected {
            assert_eq!(root.call(["EXISTS", &key]), Reply::Integer(is_allowed.into()), "seed {seed}: {line}");
        }
    }
}
