//! Upgrades from `kv` and `kv-basic`, and the way back.

use std::panic::{AssertUnwindSafe, catch_unwind};

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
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
        let pattern = dice.pick(COMMANDS);
        let step = dice.step(pattern, &[("key", "a|b|c|d|\"\"")]);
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
