//! Upgrades from `kv` and `kv-basic`, and the way back.

use outboard_test_support::{Tier, both_tiers};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use redis_commands::{SETTINGS_TABLE, TABLES_THAT_KV_LACKS};
use redis_engine::ENGINE;

use crate::harness::{self, Dice};

#[test]
fn every_command_of_kv_exists_with_the_same_arguments() {
    for old in kv::ENGINE.commands {
        let new = ENGINE.commands.iter().find(|new| new.name == old.name);
        assert_eq!(new.map(|new| new.arguments), Some(old.arguments), "{}", old.name);
    }
}

#[test]
fn keys_and_expiries_survive_an_upgrade_and_a_rollback() {
    let mut engine = run_script(&kv::ENGINE, "SET a 1 => OK\nSET b 2 EX 10 => OK\nSET c 3 EX 20 => OK");
    engine.upgrade(&ENGINE);
    continue_script(
        &mut engine,
        "
        DBSIZE          => (integer) 3
        INCR a          => (integer) 2
        TTL b           => (integer) 10
        .wait 10001
        SET d 4 EX 30   => OK
        ",
    );
    engine.run("HOUSEKEEPING");
    continue_script(&mut engine, "DBSIZE => (integer) 3\nRENAME c e => OK");
    engine.rollback();
    continue_script(
        &mut engine,
        r#"
        DBSIZE          => (integer) 3
        TTL e           => (integer) 10
        .wait 30001
        HOUSEKEEPING    => (nil)
        DBSIZE          => (integer) 1
        GET a           => "2"
        SCAN 0          =>
            | 1) "0"
            | 2) 1) "a"
        "#,
    );
}

#[test]
fn kv_basic_can_be_upgraded_and_restored() {
    let mut engine = run_script(&kv_basic::ENGINE, "SET a 1 => OK");
    engine.upgrade(&ENGINE);
    continue_script(&mut engine, "RENAME a b => OK");
    engine.rollback();
    continue_script(&mut engine, "KEYS * => 1) \"b\"\nGET b => \"1\"");
}

#[test]
fn clients_of_kv_notice_neither_an_upgrade_nor_a_rollback() {
    const COMMANDS: &[&str] = &[
        "SET <key> <0..2> [NX|XX] [GET] [PX,<1..40>|KEEPTTL]",
        "GET|GETDEL|INCR|PTTL|PERSIST|DEL|TYPE|STRLEN <key>",
        "APPEND|GETSET|SETNX|PEXPIRE <key> <0..20>",
        "CAS|SETRANGE|GETRANGE <key> <0..2> <0..2>",
        "RENAME|RENAMENX|COPY|MGET <key> <key>",
        "GETEX <key> PERSIST|PX,<1..40>",
        "KEYS *",
    ];
    let (mut plain, mut changing) = (TestEngine::new(&kv::ENGINE), TestEngine::new(&kv::ENGINE));
    let mut dice = Dice::new(0);
    for number in 0..2000 {
        match number % 200 {
            50 => changing.upgrade(&ENGINE),
            150 => changing.rollback(),
            _ => {}
        }
        let step = dice.step_of(COMMANDS, &[("key", "a|b|c|d|\"\"")]);
        let step = dice.spoil(step, 10);
        assert_eq!(changing.call(&step.words), plain.call(&step.words), "step {number}: {step}");
        plain.advance_ms(1);
        changing.advance_ms(1);
    }
    changing.upgrade(&ENGINE);
    harness::assert_nothing_is_left(&mut changing);
}

#[test]
fn the_way_back_ends_with_a_key_that_kv_cannot_hold() {
    for (command, reason) in [
        ("HSET b x y", "the key \"b\", which has the type hash"),
        ("COPY a b DB 3", "the key \"b\", which is in database 3"),
    ] {
        let mut engine = run_script(&kv::ENGINE, "SET a 1 => OK");
        engine.upgrade(&ENGINE);
        assert_eq!(engine.run(command), "(integer) 1");
        let panic = catch_unwind(AssertUnwindSafe(|| engine.rollback())).expect_err("there is no way back");
        let message = panic.downcast_ref::<String>().expect("the panic has a message");
        assert!(message.ends_with(reason), "{message}");
    }
}

/// Commands that `kv` and `redis` both have.
const STRINGS: &[&str] = &[
    "SET <key> <0..9> [PX,<1..40>|KEEPTTL]",
    "SET <key> <0..9> PX <1..4000>",
    "MSET <key> <0..9> <key> <0..9>",
    "DEL|INCR|PERSIST <key>",
    "PEXPIRE <key> <0..20>",
    "RENAME <key> <key>",
    "HOUSEKEEPING",
];

/// Commands of `redis` that write what `kv` lacks, but no key that it cannot hold.
const SCRIPTS: &[&str] = &[
    "SCRIPT LOAD return-<0..9>",
    "EVAL return-<10..19> 0",
    "SWAPDB <1..15> <1..15>",
    "HOUSEKEEPING-CONFIG hash-max-listpack-value <0..9>",
];

fn run_some(engine: &mut TestEngine, dice: &mut Dice, patterns: &[&[&str]]) {
    for _ in 0..dice.below(100) {
        let pattern = if dice.one_in(40) { "FLUSHALL" } else { dice.pick(&patterns.concat()) };
        let step = dice.step(pattern, &[("key", "a|b|c|d|e|\"\"")]);
        if let Err(error) = engine.call(&step.words) {
            assert_eq!(error, "ERR no such key", "{step}");
        }
        engine.advance_ms(dice.below(4));
    }
}

/// Creates large values in any database and deletes them again, which leaves garbage.
fn leave_garbage(engine: &mut TestEngine, dice: &mut Dice) {
    for _ in 0..dice.below(12) {
        engine.context_mut().database = dice.below(16) as u32;
        let create = dice.pick(&["RPUSH big", "SADD big", "HSET big"]);
        let words: String = (0..300).map(|number| format!(" {number:0100}")).collect();
        for line in [&format!("{create}{words}"), "SETBIT bits 80000000 1", "PEXPIRE big 5000", "DEL big bits"] {
            assert!(engine.run(line).starts_with("(integer)"), "{line}");
        }
        if dice.one_in(4) {
            assert_eq!(engine.run(&format!("SWAPDB {} {}", 1 + dice.below(15), 1 + dice.below(15))), "OK");
        }
    }
    engine.context_mut().database = 0;
}

fn strings(engine: &mut TestEngine) -> [String; 6] {
    ["a", "b", "c", "d", "e", "\"\""].map(|key| engine.run(&format!("GET {key}")) + &engine.run(&format!("PTTL {key}")))
}

fn assert_keeps_strings(engine: &mut TestEngine, change: impl FnOnce(&mut TestEngine)) {
    let before = strings(engine);
    change(engine);
    assert_eq!(strings(engine), before);
}

#[test]
fn kv_passes_the_checks_of_an_upgrade_to_redis_after_any_use() {
    for seed in 0..40 {
        let (mut engine, dice) = (TestEngine::new(&kv::ENGINE), &mut Dice::new(seed));
        for _ in 0..2 {
            run_some(&mut engine, dice, &[STRINGS]);
            assert_keeps_strings(&mut engine, |engine| engine.upgrade(&ENGINE));
            run_some(&mut engine, dice, &[STRINGS, SCRIPTS]);
            assert_keeps_strings(&mut engine, TestEngine::rollback);
        }
    }
}

fn redis_passes_the_checks_of_an_upgrade_to_kv_after_any_use(tier: Tier) {
    let mut left_behind = BTreeSet::new();
    for seed in 0..tier.pick(8, 40) {
        let (mut engine, dice) = (TestEngine::new(&ENGINE), &mut Dice::new(seed));
        for _ in 0..2 {
            run_some(&mut engine, dice, &[STRINGS, SCRIPTS]);
            leave_garbage(&mut engine, dice);
            left_behind.extend(engine.tables().records().map(|(table, ..)| table));
            assert_keeps_strings(&mut engine, |engine| engine.upgrade(&kv::ENGINE));
            run_some(&mut engine, dice, &[STRINGS]);
            assert_keeps_strings(&mut engine, TestEngine::rollback);
        }
    }
    let unused: Vec<_> =
        TABLES_THAT_KV_LACKS.iter().chain(&[SETTINGS_TABLE]).filter(|table| !left_behind.contains(table)).collect();
    // A few seeds need not reach every table.
    assert!(tier.pick(true, unused.is_empty()), "no upgrade has found records in the tables {unused:?}");
}
both_tiers!(redis_passes_the_checks_of_an_upgrade_to_kv_after_any_use);

#[test]
fn an_upgrade_to_kv_is_refused_for_a_key_that_it_cannot_hold() {
    for (command, reason) in [
        ("RPUSH b x => (integer) 1", "has the type list"),
        ("MOVE a 15 => (integer) 1", "is in database 15"),
        ("SETRANGE b 1048576 x => (integer) 1048577", "the key \"b\", which is a string of more than 1 MiB"),
    ] {
        let mut engine = run_script(&ENGINE, &format!("SET a 1 => OK\n{command}"));
        let panic = catch_unwind(AssertUnwindSafe(|| engine.upgrade(&kv::ENGINE))).expect_err("it is refused");
        let message = panic.downcast_ref::<String>().expect("the panic has a message");
        assert!(message.ends_with(reason), "{message}");
    }
}
