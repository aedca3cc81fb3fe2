//! The commands for exports and imports, with input that the program would not send.
//! `tests/processes/redis/transfer.rs` has whole round trips.

use outboard_sdk::testing::{continue_script, run_script};
use redis_engine::ENGINE;

use crate::harness;

#[test]
fn an_import_refuses_pieces_that_would_break_a_value() {
    let mut engine = run_script(
        &ENGINE,
        "
        HOUSEKEEPING-IMPORT s stream 5-0 0-0 0 2-0 2 f v                => OK
        HOUSEKEEPING-IMPORT s stream_pending g 2-0 1 1-0 ana 7 3        => OK
        HOUSEKEEPING-IMPORT s stream_pending g 2-0 1 1-0 ben 7 3        => OK
        XGROUP DELCONSUMER s g ana                                      => (integer) 0
        XACK s g 1-0                                                    => (integer) 1
        ",
    );
    for line in [
        "s stream 5-0 0-0 0 2-0 2 f v",
        "s stream 5-0 0-0 0 6-0 2 f v",
        "s stream 5-0 6-0 0",
        "s stream 5-0 0-0 0 3-0 1 f",
        "s stream 5-0 0-0 0 3-0 9223372036854775806 f v",
        "s stream_group g 0-0 -1",
        "s stream_pending g 0-0 1 1-0 ana",
        "s bitmap 10",
        "b bitmap 536870913",
        "b bitmap 2 1 xy",
        "b tree a",
    ] {
        assert!(engine.run(&format!("HOUSEKEEPING-IMPORT {line}")).starts_with("(error)"), "{line}");
    }
    continue_script(&mut engine, "XLEN s => (integer) 1\nDBSIZE => (integer) 1");
    harness::assert_nothing_is_left(&mut engine);
}

#[test]
fn a_draft_is_out_of_sight_until_it_replaces_its_key() {
    let mut engine = run_script(
        &ENGINE,
        "
        SET k old EX 5000               => OK
        IMPORT.ADD k 7 0 list a b       => OK
        IMPORT.ADD new 7 0 hash f v     => OK
        GET k                           => \"old\"
        DBSIZE                          => (integer) 1
        IMPORT.ADD k 7 2 list d         => (error) ERR the key waits for piece 1, not for piece 2
        IMPORT.ADD k 8 1 list d         => (error) ERR another import has begun to replace this key
        IMPORT.ADD k 7 1 zset 1 m       => (error) WRONGTYPE Operation against a key holding the wrong kind of value
        IMPORT.ADD k 7 1 list c         => OK
        IMPORT.COMMIT k 7 3             => (error) ERR the key waits for piece 2, not for piece 3
        IMPORT.ABORT k 8                => (integer) 0
        IMPORT.COMMIT k 7 2             => OK
        LLEN k                          => (integer) 3
        TTL k                           => (integer) -1
        IMPORT.ABORT new 7              => (integer) 1
        IMPORT.ADD k 9 0 set a          => OK
        FLUSHDB                         => OK
        ",
    );
    assert!(engine.run("IMPORT.COMMIT k 9 1").contains("the earlier pieces are gone"));
    harness::assert_nothing_is_left(&mut engine);
}

#[test]
fn the_drafts_of_a_killed_import_are_freed_and_those_that_grow_stay() {
    let mut engine = harness::engine();
    let members: String = (0..500).map(|number| format!(" member-{number}")).collect();
    for key in 0..9 {
        // The second beginning replaces the first.
        for id in [1, 2] {
            assert_eq!(engine.run(&format!("IMPORT.ADD k{key} {id} 0 set{members}")), "OK");
        }
    }
    continue_script(
        &mut engine,
        "
        .sleep 540000
        IMPORT.ADD k5 2 1 set more => OK
        .sleep 540000
        IMPORT.COMMIT k5 2 2       => OK
        SCARD k5                   => (integer) 501
        IMPORT.ABORT k8 2          => (integer) 0
        ",
    );
    harness::assert_nothing_is_left(&mut engine);
}

/// A later engine continues or frees these records.
#[test]
fn the_records_of_a_draft_keep_their_format() {
    let mut engine = harness::engine();
    let now_ms = engine.now_ms();
    assert_eq!(engine.run("IMPORT.ADD k 7 0 bitmap 2 0 ab"), "OK");

    let number = |number: u64| {
        let rests = std::iter::successors(Some(number), |rest| Some(rest >> 7).filter(|rest| *rest > 0));
        rests.map(|rest| if rest < 0x80 { rest as u8 } else { rest as u8 | 0x80 }).collect::<Vec<u8>>()
    };
    let summary = (vec![251], [&[1][..], &number(now_ms + 600_000)].concat());
    let draft = (vec![252, b'k'], [&[7, 1][..], &number(now_ms), b"\0ab"].concat());
    let state = engine.tables().records().filter(|(table, key, _)| *table == 3 && !key.is_empty());
    assert_eq!(state.map(|(_, key, value)| (key.to_vec(), value.to_vec())).collect::<Vec<_>>(), [summary, draft]);
}

#[test]
fn an_export_accepts_a_cursor_from_another_value() {
    let mut engine = harness::engine();
    for line in
        ["RPUSH l a", "SADD s a", "HSET h a b", "ZADD z 1 a", "SETBIT b 9999999 1", "XGROUP CREATE x g $ MKSTREAM"]
    {
        engine.run(line);
    }
    for key in ["l", "s", "h", "z", "b", "x"] {
        for (section, position) in [(0, u64::MAX), (1, u64::MAX), (2, 5), (u64::MAX, 0)] {
            let cursor = [[0, 1, section, position].map(u64::to_be_bytes).as_flattened(), key.as_bytes()].concat();
            for scope in ["KEY", "ALL"] {
                engine.call(&[b"HOUSEKEEPING-EXPORT", scope.as_bytes(), key.as_bytes(), &cursor]).expect("a page");
            }
        }
    }
    continue_script(&mut engine, "HOUSEKEEPING-EXPORT ALL l short => (error) ERR invalid cursor");
}
