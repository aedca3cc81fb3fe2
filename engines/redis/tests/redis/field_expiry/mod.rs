//! The expiry of hash fields.

mod model;
mod redis;

use std::ops::Range;

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use redis_engine::ENGINE;

use crate::elements::ask;
use crate::harness::{self, Runner, Unlimited, Value};

/// The text of a string or a number. That of nil is empty.
fn text(value: &Value) -> String {
    String::from_utf8_lossy(value.bytes()).into()
}

/// Adds fields that expire after this time.
fn add(engine: &mut TestEngine, key: &str, numbers: Range<u32>, ms: u64) {
    let pairs: String = numbers.clone().map(|number| format!(" f{number} v")).collect();
    ask(engine, &format!("HSETEX {key} PX {ms} FIELDS {}{pairs}", numbers.len()));
}

/// Runs a command, and returns its events as `database event key`.
fn events(engine: &mut TestEngine, line: &str) -> Vec<String> {
    ask(engine, line);
    let show = |(database, event, key): &(u32, String, Vec<u8>)| format!("{database} {event} {}", key.escape_ascii());
    engine.tables().effects().events.iter().map(show).collect()
}

#[test]
fn a_field_exists_until_its_expiry_has_passed() {
    let mut engine = run_script(
        &ENGINE,
        r#"
        HSET h a 1 b 2                  => (integer) 2
        RPUSH l h                       => (integer) 1
        HEXPIRE h 10 FIELDS 1 a         => 1) (integer) 1
        .wait 1999
        HTTL h FIELDS 1 a               => 1) (integer) 9
        HPTTL h FIELDS 1 a              => 1) (integer) 8001
        HGETEX h PX 100 FIELDS 1 a      => 1) "1"
        HINCRBY h a 1                   => (integer) 2
        .wait 100
        HPTTL h FIELDS 1 a              => 1) (integer) 0
        SORT l BY nosort GET *->a       => 1) "2"
        .wait 1
        SORT l BY nosort GET *->a       => 1) (nil)
        HEXISTS h a                     => (integer) 0
        HSTRLEN h a                     => (integer) 0
        HPERSIST h FIELDS 1 a           => 1) (integer) -2
        HGETEX h EX 1 FIELDS 1 b        => 1) "2"
        OBJECT ENCODING h               => "listpackex"
        DEL l                           => (integer) 1
        .wait 1001
        TYPE h                          => none
        KEYS *                          => (empty array)
        RANDOMKEY                       => (nil)
        SCAN 0                          =>
            | 1) "0"
            | 2) (empty array)
        "#,
    );
    assert_eq!(events(&mut engine, "SADD h x"), ["0 hexpired h", "0 del h", "0 sadd h"]);
    harness::assert_nothing_is_left(&mut engine);
}

#[test]
fn housekeeping_removes_the_fields_of_hashes_that_have_moved() {
    for count in [2, 150] {
        let mut engine = harness::engine();
        for key in ["renamed", "moved", "replaced", "expires"] {
            add(&mut engine, key, 0..count, 100);
        }
        let due = format!("HOUSEKEEPING-DUE => (integer) {}", engine.now_ms() + 101);
        continue_script(&mut engine, &due);
        continue_script(
            &mut engine,
            "
            COPY renamed flushed DB 5  => (integer) 1
            COPY renamed copy DB 1     => (integer) 1
            RENAME renamed new         => OK
            HSET new stays 1           => (integer) 1
            MOVE moved 2               => (integer) 1
            SWAPDB 2 3                 => OK
            SET replaced 1             => OK
            PEXPIRE expires 50         => (integer) 1
            .select 5
            FLUSHDB                    => OK
            .select 0
            ",
        );
        engine.advance_ms(101);
        let mut all: Vec<String> = (0..5).flat_map(|_| events(&mut engine, "HOUSEKEEPING")).collect();
        all.sort();
        let expected =
            ["0 expired expires", "0 hexpired new", "1 del copy", "1 hexpired copy", "3 del moved", "3 hexpired moved"];
        assert_eq!(all, expected);
        continue_script(&mut engine, "HOUSEKEEPING-DUE => (nil)\nDBSIZE => (integer) 2\nHKEYS new => 1) \"stays\"");
        harness::assert_nothing_is_left(&mut engine);
    }
}

#[test]
fn many_expired_fields_are_gone_at_once_and_removed_in_bounded_steps() {
    let mut engine = harness::engine();
    add(&mut engine, "h", 0..3_000, 100);
    add(&mut engine, "h", 3_000..3_100, 1_000);
    engine.advance_ms(101);
    let mut stored = engine.tables().records().count();
    for steps in 1.. {
        continue_script(&mut engine, "HLEN h => (integer) 100");
        assert!(text(&ask(&mut engine, "HRANDFIELD h"))[1..].parse::<u32>().expect("a number") >= 3_000);
        let due_ms: u64 = text(&ask(&mut engine, "HOUSEKEEPING")).parse().expect("more is due");
        let left = engine.tables().records().count();
        assert!((1..1_000).contains(&(stored - left)), "a step removes {} records", stored - left);
        stored = left;
        if due_ms > engine.now_ms() {
            assert!(steps <= 10 && left < 210, "{left} records are left after {steps} steps");
            break;
        }
    }
    engine.advance_ms(900);
    assert_eq!(events(&mut engine, "HOUSEKEEPING"), ["0 hexpired h", "0 del h"]);
    harness::assert_nothing_is_left(&mut engine);
}

#[test]
fn commands_that_set_expiries_also_remove_fields() {
    let mut engine = harness::engine();
    for number in 0..2_000 {
        add(&mut engine, "h", number..number + 1, 5);
        engine.advance_ms(1);
    }
    let stored = engine.tables().records().count();
    assert!(stored < 1_000, "{stored} records");
}

#[test]
fn a_watch_ends_with_the_first_field() {
    let mut engine = harness::engine();
    let start_ms = engine.now_ms();
    add(&mut engine, "h", 0..1, 10);
    add(&mut engine, "h", 1..2, 30);
    ask(&mut engine, "PEXPIRE h 50");
    assert_eq!(text(&ask(&mut engine, "HOUSEKEEPING-WATCH h")), (start_ms + 10).to_string());
    engine.advance_ms(11);
    assert_eq!(text(&ask(&mut engine, "HOUSEKEEPING-WATCH h")), (start_ms + 30).to_string());
    ask(&mut engine, "PEXPIRE h 5");
    assert_eq!(text(&ask(&mut engine, "HOUSEKEEPING-WATCH h")), (start_ms + 16).to_string());
}

#[test]
fn a_user_with_key_patterns_is_not_hindered_by_the_expired_fields_of_others() {
    let mut engine = harness::engine();
    add(&mut engine, "other", 0..1, 10);
    engine.advance_ms(11);
    for _ in 0..1_000 {
        ask(&mut engine, "HOUSEKEEPING-PATTERNS own HSETEX own EX 10 FIELDS 1 f v");
    }
    continue_script(&mut engine, "DBSIZE => (integer) 1");
    assert!(engine.run("HOUSEKEEPING-PATTERNS own HTTL other FIELDS 1 f0").starts_with("(error) NOPERM"));
}

#[test]
fn long_fields_and_values_expire_and_leave_nothing() {
    let mut engine = Unlimited::at(1_000);
    let (long, words) = (vec![7; 3 << 20], |line: &str| outboard_sdk::testing::words(line));
    let pairs = vec![long.clone(), b"v".to_vec(), b"f".to_vec(), long];
    engine.apply(&[words("HSETEX h PX 10 FIELDS 2"), pairs].concat()).expect("they fit");
    engine.apply(&words("HSET h stays 1")).expect("it fits");
    engine.advance_ms(11);
    assert_eq!(engine.apply(&words("HKEYS h")), Ok(b"*1\r\n$5\r\nstays\r\n".to_vec()));
    (0..2).for_each(|_| drop(engine.apply(&words("HOUSEKEEPING"))));
    assert_eq!(engine.tables().records().count(), 3, "the key, its field and the counters are left");
}

#[test]
fn the_layout_changes_only_with_the_first_expiry_of_a_field() {
    let mut engine = run_script(
        &ENGINE,
        r#"
        HSETEX h FIELDS 3 a 1 b 2 c 3             => (integer) 1
        HSETEX h FNX EX 10 FIELDS 1 a 1           => (integer) 0
        HEXPIRE h 10 XX FIELDS 1 a                => 1) (integer) 0
        HEXPIRE h 0 FIELDS 1 b                    => 1) (integer) 2
        HGETEX h PERSIST FIELDS 1 a               => 1) "1"
        HGETDEL h FIELDS 1 c                      => 1) "3"
        HOUSEKEEPING-IMPORT h expiring_hash d 4 1 => OK
        "#,
    );
    assert_eq!(engine.tables().reported_layouts(), []);
    let record =
        |engine: &TestEngine| engine.tables().records().find(|(_, key, _)| key == b"h").map(|it| it.2.to_vec());
    let before = record(&engine);
    assert_eq!(before.as_deref(), Some(&b"\x0a\0\0\0\x01\x01a\x011"[..]), "the bytes of redis/1");
    continue_script(&mut engine, "HEXPIRE h 10 FIELDS 1 a => 1) (integer) 1\nHPERSIST h FIELDS 1 a => 1) (integer) 1");
    assert_eq!(engine.tables().reported_layouts().len(), 1);
    assert_eq!(record(&engine), before);
}

#[test]
fn an_import_checks_all_words_before_it_writes() {
    let mut engine = run_script(&ENGINE, "SET s 1 => OK\nHOUSEKEEPING-IMPORT h expiring_hash => OK");
    for line in ["h expiring_hash a 1 \"\" b", "h expiring_hash a 1 -1", "h expiring_hash a 1 x", "s expiring_hash"] {
        assert!(engine.run(&format!("HOUSEKEEPING-IMPORT {line}")).starts_with("(error)"), "{line}");
    }
    continue_script(&mut engine, "EXISTS h => (integer) 0");
    harness::assert_nothing_is_left(&mut engine);
}

#[test]
fn an_imported_expiry_is_at_most_the_latest_that_redis_loads() {
    let mut engine = run_script(
        &ENGINE,
        r#"
        HOUSEKEEPING-IMPORT h expiring_hash a 1 "" b 2 9223372036854775807   => OK
        HPEXPIRETIME h FIELDS 2 a b                                          =>
            | 1) (integer) -1
            | 2) (integer) 70368744177663
        "#,
    );
    harness::assert_nothing_is_left(&mut engine);
}
