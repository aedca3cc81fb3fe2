//! Commands on keys of any type, and on whole databases.

use std::collections::BTreeSet;

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use redis_engine::ENGINE;

use crate::harness::{self, Compare, Dice, Step, Value};

const COMMANDS: &[&str] = &[
    "SET <key> 1|text|v<50x> [EXAT,9999999999]",
    "DEL|UNLINK|EXISTS|TOUCH <key>...",
    "TYPE|EXPIRETIME <key>",
    "RENAME|RENAMENX <key> <key>",
    "COPY <key> <key> [DB,<database>] [REPLACE]",
    "COPY <key> <key> [DB,<database>] [REPLACE]",
    "MOVE <key> <database>",
    "SWAPDB <database> <database>",
    "DBSIZE",
    "KEYS *|a*|?|b",
    "SCAN 0 [MATCH,a*|MATCH,*|COUNT,0] [TYPE,string|TYPE,LIST|TYPE,zset|TYPE,other] COUNT 999",
    "OBJECT FREQ|freq <key>",
    "MEMORY USAGE missing [SAMPLES,<-1..1>]",
    "EXPIREAT <key> 9999999998",
];

/// Commands that add an element, and commands that read all elements.
const TYPES: [(&str, &str); 5] = [
    ("RPUSH <key>", "LRANGE <key> 0 -1"),
    ("SADD <key>", "SORT <key> ALPHA"),
    ("ZADD <key>", "ZRANGE <key> 0 -1"),
    ("HSET <key>", "HMGET <key> 0 1 77 299"),
    ("XADD <key> 1-*", "XRANGE <key> - +"),
];

fn same_keys(ours: &Value, theirs: &Value) -> bool {
    let ([our_cursor, ours], [their_cursor, theirs]) = (ours.elements(), theirs.elements()) else { return false };
    our_cursor == their_cursor && ours.sorted(1) == theirs.sorted(1)
}

fn step(dice: &mut Dice) -> Step {
    let names = [("key", "a|ab|b|c"), ("database", "<0..2>|<0..2>|<0..2>|16|-1|4294967296")];
    let (add, read) = dice.pick(&TYPES);
    match dice.below(40) {
        0 => dice.step("FLUSHDB|FLUSHALL [ASYNC|sync|x] [SYNC]", &names),
        1..4 => dice.step("SELECT <0..2>", &names),
        4..10 => {
            let pairs = (0..dice.pick(&[2, 300])).flat_map(|number| [number.to_string(), format!("{number:040}")]);
            dice.step(add, &names).args(pairs)
        }
        10..18 => dice.step(read, &names),
        _ => {
            let step = dice.step_of(COMMANDS, &names);
            match &step.words[0][..] {
                b"SCAN" => step.compare(Compare::Custom(same_keys)),
                b"KEYS" => dice.spoil(step, 8).compare(Compare::Unordered),
                b"SET" | b"MEMORY" => step,
                _ => dice.spoil(step, 8),
            }
        }
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_commands_are_answered_as_by_redis() {
    harness::compare(10, |dice| (0..250).map(|_| step(dice)).collect());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_small_values_have_the_encodings_of_redis() {
    let values = ["SET a 12", "SET a text", &format!("SET a {:045}", 1), "RPUSH a x", "SADD a 1", "SADD a x"];
    let values = values.into_iter().chain(["ZADD a 1 x", "HSET a x y", "XADD a 1-1 x y"]);
    let lines = values.map(|value| format!("{value}\nOBJECT ENCODING a\nDEL a\n"));
    let others = "OBJECT ENCODING a\nOBJECT REFCOUNT a\nOBJECT IDLETIME a\nSET a x\nOBJECT REFCOUNT a\nOBJECT x a";
    harness::compare_lines(&(lines.collect::<String>() + others));
}

#[test]
fn the_idle_time_of_a_key_is_an_error_and_not_a_wrong_number() {
    let mut engine = harness::engine();
    engine.run("SET a x");
    engine.advance_ms(5_000);
    assert!(engine.run("OBJECT IDLETIME a").contains("idle time not tracked"));
}

fn reply(engine: &mut TestEngine, words: &[&str]) -> Value {
    Value::parse(&engine.call(words).expect("the command succeeds"))
}

#[test]
fn scan_returns_each_lasting_key_once() {
    let mut engine = harness::engine();
    (0..200).for_each(|number| drop(engine.run(&format!("MSET lasting{number} 1 brief{number} 1"))));
    let (mut cursor, mut found) = ("0".to_owned(), Vec::new());
    for page in 0.. {
        let reply = reply(&mut engine, &["SCAN", &cursor, "MATCH", "lasting*"]);
        found.extend(reply.elements()[1].elements().iter().map(|key| key.bytes().to_vec()));
        cursor = String::from_utf8_lossy(reply.elements()[0].bytes()).into_owned();
        if cursor == "0" {
            break;
        }
        engine.run(&format!("RENAME brief{page} new{page}"));
    }
    assert_eq!((found.len(), BTreeSet::from_iter(&found).len()), (200, 200));
}

#[test]
fn scan_leaves_out_expired_keys_however_many_are_still_stored() {
    for expired in [1, 30, 1_100] {
        let mut engine = harness::engine();
        (0..50).for_each(|number| drop(engine.run(&format!("SET lasting{number} 1 PX 6"))));
        (0..expired).for_each(|number| drop(engine.run(&format!("SET brief{number} 1 PX {}", 1 + number % 5))));
        engine.advance_ms(6);
        for options in [&[][..], &["COUNT", "2000"], &["TYPE", "string"]] {
            let (mut cursor, mut found) = ("0".to_owned(), Vec::new());
            loop {
                let reply = reply(&mut engine, &[&["SCAN", &cursor], options].concat());
                found.extend(reply.elements()[1].elements().iter().map(|key| key.bytes().to_vec()));
                cursor = String::from_utf8_lossy(reply.elements()[0].bytes()).into_owned();
                if cursor == "0" {
                    break;
                }
            }
            assert!(found.len() == 50 && found.iter().all(|key| key.starts_with(b"lasting")), "{expired} {options:?}");
        }
    }
}

#[test]
fn randomkey_finds_every_live_key_and_no_other() {
    let mut engine = run_script(&ENGINE, "RANDOMKEY => (nil)");
    (0..40).for_each(|number| drop(engine.run(&format!("SET brief{number} 1 PX 1"))));
    continue_script(&mut engine, "MSET a 1 b 2 => OK\n.wait 2");
    let draw = |_| {
        engine.advance_ms(1);
        engine.run("RANDOMKEY")
    };
    assert_eq!((0..100).map(draw).collect::<BTreeSet<_>>(), ["\"a\"", "\"b\""].map(String::from).into());
    continue_script(&mut engine, "DEL a b => (integer) 2\nRANDOMKEY => (nil)");
}

#[test]
fn clients_that_wait_or_watch_learn_of_moved_keys() {
    let mut engine = run_script(&ENGINE, "RPUSH a x => (integer) 1");
    for (command, database, key) in [("RENAME a b", 0, b"b"), ("COPY b c DB 1", 1, b"c"), ("MOVE b 2", 2, b"b")] {
        engine.run(command);
        assert_eq!(engine.tables().effects().wakes, [(database, key.to_vec(), u32::MAX)], "{command}");
    }
    for (command, databases) in [("SWAPDB 1 5", &[1, 5][..]), ("FLUSHDB", &[]), ("FLUSHALL", &[2, 5])] {
        engine.run(command);
        assert_eq!(engine.tables().effects().changed_databases, databases, "{command}");
    }
}

#[test]
fn help_describes_the_subcommands() {
    for (name, subcommand) in [("OBJECT", "OBJECT ENCODING key"), ("MEMORY", "MEMORY USAGE key")] {
        let help = harness::engine().run(&format!("{name} HELP"));
        assert!(help.contains(&format!("{name} <subcommand> ")) && help.contains(subcommand), "{help}");
    }
}
