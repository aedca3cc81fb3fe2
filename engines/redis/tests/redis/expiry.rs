//! The expiry of keys.

use outboard_sdk::testing::{continue_script, run_script};
use redis_engine::ENGINE;

use crate::harness;

/// Only absolute times give the same replies on both sides, so relative ones are past or invalid.
const COMMANDS: &[&str] = &[
    "SET <key> 1 [KEEPTTL|PXAT,999999999<1000..2999>]",
    "SADD <key> 1",
    "INCR|PERSIST|EXPIRETIME|PEXPIRETIME <key>",
    "EXPIRETIME|PEXPIRETIME <key>",
    "EXPIREAT <key> 999999999<0..3>|<past>|<edge> [<condition>] [<condition>]",
    "PEXPIREAT <key> 999999999<1000..2999>|<past>|<edge> [<condition>] [<condition>]",
    "EXPIRE|PEXPIRE <key> 0|-5|<edge>|1.5 [<condition>]",
    "TTL|PTTL missing",
];

#[test]
#[ignore = "needs outside programs"]
fn outside_random_commands_are_answered_as_by_redis() {
    let names = [
        ("key", "a|b"),
        ("past", "1|0|-1"),
        ("edge", "9223372036854775807|-9223372036854775808"),
        ("condition", "NX|XX|GT|LT|gt|lt|Other"),
    ];
    harness::compare(10, |dice| (0..200).map(|_| dice.step_of(COMMANDS, &names)).collect());
}

#[test]
fn a_key_exists_until_its_expiry_has_passed() {
    run_script(
        &ENGINE,
        r#"
        SETEX a 10 1      => OK
        .wait 1499
        TTL a             => (integer) 9
        .wait 2
        TTL a             => (integer) 8
        PTTL a            => (integer) 8499
        GETEX a PX 100    => "1"
        APPEND a 0        => (integer) 2
        RENAME a b        => OK
        .wait 100
        PTTL b            => (integer) 0
        GET b             => "10"
        .wait 1
        GET b             => (nil)
        TTL b             => (integer) -2
        TYPE b            => none
        KEYS *            => (empty array)
        COPY b c          => (integer) 0
        RENAME b c        => (error) ERR no such key
        PERSIST b         => (integer) 0
        INCR b            => (integer) 1
        TTL b             => (integer) -1
        SET b 1 PXAT 1    => OK
        EXISTS b          => (integer) 0
        "#,
    );
}

#[test]
fn the_keys_with_an_expiry_are_counted_in_pages() {
    let mut engine = harness::engine();
    (0..5_002).for_each(|number| drop(engine.run(&format!("SET {number} x PXAT 9999999999999"))));
    ["SET forever x", "PERSIST 0", "SET 1 y PX 5"].iter().for_each(|line| drop(engine.run(line)));
    let first = engine.call(&["HOUSEKEEPING-EXPIRES"]).unwrap();
    let cursor = first.strip_prefix(b"*2\r\n:5000\r\n$12\r\n").unwrap().strip_suffix(b"\r\n").unwrap();
    assert_eq!(engine.call(&[b"HOUSEKEEPING-EXPIRES", cursor]).unwrap(), b"*2\r\n:1\r\n_\r\n");
}

#[test]
fn housekeeping_removes_expired_keys_that_have_changed_their_database() {
    let mut engine = harness::engine();
    (0..300).for_each(|number| drop(engine.run(&format!("RPUSH list {number:040}"))));
    continue_script(
        &mut engine,
        "
        PEXPIRE list 100     => (integer) 1
        COPY list copy DB 1  => (integer) 1
        MOVE list 2          => (integer) 1
        SWAPDB 2 3           => OK
        .select 3
        LLEN list            => (integer) 300
        .wait 101
        DBSIZE               => (integer) 1
        HOUSEKEEPING         => (nil)
        ",
    );
    let mut events = engine.tables().effects().events.clone();
    events.sort();
    assert_eq!(events, [(1, "expired".to_owned(), b"copy".to_vec()), (3, "expired".to_owned(), b"list".to_vec())]);
    assert!(engine.tables().records().all(|(_, key, _)| key.is_empty()), "only the databases' counters are left");
}
