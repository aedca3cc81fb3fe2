//! A timer has the limits of the user who has caused it.

use super::acl::ok;
use super::callers::{log_in, user_line};
use super::engine::{run, says};
use super::users::start_with_users;
use crate::OUTBOARD;
use outboard_raft::SplitMix64;
use outboard_test_engines::{CHORES, CHORES_KV, NOTARY_REDIS};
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

fn await_reply(client: &mut Redis, line: &str, expected: &Reply) {
    wait_for(&format!("{line} to return {expected:?}"), || (run(client, line) == *expected).then_some(()));
}

/// Waits until `status` reports failed timers with this text.
pub(crate) fn await_failure(cluster: &Cluster, text: &str) {
    wait_for(text, || cluster.try_status()?.0["housekeeping_faults"].to_string().contains(text).then_some(()));
}

#[test]
fn an_engine_with_timers_needs_only_the_callers_that_have_limits() {
    let sandbox = outboard_test_engines::sandbox();
    let wanted = [CHORES, NOTARY_REDIS].map(|engine| sandbox.admit(engine).expect("an engine").wanted_callers());
    assert_eq!(wanted, [WantedCallers::Limited, WantedCallers::All]);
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
