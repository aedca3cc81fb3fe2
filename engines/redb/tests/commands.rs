//! The engine in native tests, compared with `kv`, which has the same commands.

use outboard_sdk::Random;
use outboard_sdk::testing::{TestEngine, run_script};
use outboard_test_support::{Tier, both_tiers};
use redb_engine::ENGINE;

#[test]
fn every_command_finds_what_earlier_ones_have_written() {
    run_script(
        &ENGINE,
        "GET a => (nil)
         DBSIZE => (integer) 0
         SET a 1 => OK
         INCR a => (integer) 2
         SET b x PX 100 => OK
         KEYS * => 1) \"a\"
         | 2) \"b\"
         .wait 200
         EXISTS a b => (integer) 1
         GETRANGE a => (error) ERR wrong number of arguments for 'getrange' command
         DEL a => (integer) 1
         GET a => (nil)",
    );
}

fn replies_and_events_are_the_same_as_those_of_kv(tier: Tier) {
    let mut random = Random::new(7);
    let mut redb = TestEngine::new(&ENGINE);
    let mut kv = TestEngine::new(&kv::ENGINE);
    for round in 0..tier.pick(400, 3_000) {
        let key = format!("key {}", random.below(200));
        let value = "v".repeat(random.below(20) as usize * if round % 100 == 0 { 1_000 } else { 1 });
        let command: Vec<&str> = match random.below(12) {
            0 => vec!["DEL", &key],
            1 => vec!["GET", &key],
            2 => vec!["APPEND", &key, &value],
            3 => vec!["SCAN", "0", "COUNT", "50"],
            4 => vec!["DBSIZE"],
            5 => vec!["PEXPIRE", &key, "40"],
            6 => vec!["RENAME", &key, "key 7"],
            7 if round % 10 == 0 => vec!["FLUSHALL"],
            _ => vec!["SET", &key, &value],
        };
        assert_eq!(redb.call(&command), kv.call(&command), "{command:?}");
        let [ours, theirs] = [&redb, &kv].map(|engine| engine.tables().effects());
        assert_eq!(ours.events, theirs.events, "{command:?}");
        assert_eq!(redb.tables().changed(), kv.tables().changed(), "{command:?}");
        redb.advance_ms(1);
        kv.advance_ms(1);
    }
}
both_tiers!(replies_and_events_are_the_same_as_those_of_kv);

#[test]
fn the_blocks_do_not_depend_on_when_an_instance_has_started() {
    // Each command opens the database, so there is no state between two commands. Two engines with
    // the same commands have equal blocks.
    let run = || {
        let mut engine = TestEngine::new(&ENGINE);
        for number in 0..200 {
            engine.run(&format!("SET key{} {number}", number % 50));
        }
        engine.tables().records().map(|(table, key, value)| (table, key.to_vec(), value.to_vec())).collect::<Vec<_>>()
    };
    assert_eq!(run(), run());
}

#[test]
fn a_command_that_changes_no_record_writes_nothing() {
    let mut engine = run_script(&ENGINE, "SET k v => OK");
    let blocks = |engine: &TestEngine| engine.tables().records().map(|(.., value)| value.to_vec()).collect::<Vec<_>>();
    let before = blocks(&engine);
    for (command, reply) in [("SET k new NX", "(nil)"), ("PERSIST k", "(integer) 0"), ("DEL none", "(integer) 0")] {
        assert_eq!(engine.run(command), reply);
        assert!(blocks(&engine) == before, "{command}");
    }
}

#[test]
#[ignore = "slow"]
fn the_space_of_deleted_values_is_freed_step_by_step() {
    let mut engine = TestEngine::new(&ENGINE);
    let value = "v".repeat(1 << 20);
    for number in 0..8 {
        assert_eq!(engine.run(&format!("SET large{number} {value}")), "OK");
    }
    let full = engine.tables().len(0);
    assert!(full > 8 * 256, "{full} blocks");
    for number in 0..8 {
        assert_eq!(engine.run(&format!("DEL large{number}")), "(integer) 1");
    }
    for number in 0..100 {
        assert_eq!(engine.run(&format!("SET small{} {number}", number % 10)), "OK");
    }
    let left = engine.tables().len(0);
    assert!(left < full / 4, "{left} of {full} blocks are left");
    assert_eq!(engine.run("GET small7"), "\"97\"");
}
