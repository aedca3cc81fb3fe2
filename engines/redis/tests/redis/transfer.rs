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
        "b list a",
    ] {
        assert!(engine.run(&format!("HOUSEKEEPING-IMPORT {line}")).starts_with("(error)"), "{line}");
    }
    continue_script(&mut engine, "XLEN s => (integer) 1\nDBSIZE => (integer) 1");
    harness::assert_nothing_is_left(&mut engine);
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
