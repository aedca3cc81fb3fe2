//! Tests of the events that commands report.

use kv::ENGINE;
use outboard_sdk::testing::TestEngine;

/// Returns the events of the last command, such as `set a, expire a`.
fn events(engine: &TestEngine) -> String {
    let events = engine.tables().effects().events.iter();
    events.map(|(_, event, key)| format!("{event} {}", key.escape_ascii())).collect::<Vec<_>>().join(", ")
}

#[test]
fn commands_report_the_events_of_redis_and_nothing_if_they_change_nothing() {
    let mut engine = TestEngine::new(&ENGINE);
    for (command, expected) in [
        ("SET a 1", "set a"),
        ("SET a 1 NX", ""),
        ("SET a 1 EX 9", "set a, expire a"),
        ("SET a 1 KEEPTTL", "set a"),
        ("SETEX a 9 1", "set a, expire a"),
        ("PSETEX a 9 1", "set a, expire a"),
        ("PERSIST a", "persist a"),
        ("PERSIST a", ""),
        ("GETEX a PERSIST", ""),
        ("GETEX a EX 9", "expire a"),
        ("GETEX a", ""),
        ("GETEX a PERSIST", "persist a"),
        ("GETEX a EXAT 1", "del a"),
        ("SETNX a 1", "set a"),
        ("SETNX a 1", ""),
        ("GETSET a 2", "set a"),
        ("CAS a 1 3", ""),
        ("CAS a 2 3", "set a"),
        ("INCR a", "incrby a"),
        ("DECRBY a 2", "incrby a"),
        ("APPEND a x", "append a"),
        ("INCR a", ""),
        ("SETRANGE a 0 y", "setrange a"),
        ("SETRANGE a 0 \"\"", ""),
        ("COPY a b", "copy_to b"),
        ("COPY a b", ""),
        ("RENAMENX a b", ""),
        ("RENAME a a", ""),
        ("RENAME a b", "rename_from a, rename_to b"),
        ("MSETNX a 1 b 2", ""),
        ("MSET c 1 a 2 d 3", "set c, set a, set d"),
        ("EXPIRE a 9 XX", ""),
        ("EXPIRE a 9", "expire a"),
        ("EXPIRE a 0", "del a"),
        ("GETDEL d", "del d"),
        ("DEL c a b", "del c, del b"),
    ] {
        engine.run(command);
        assert_eq!(events(&engine), expected, "{command}");
    }
}

#[test]
fn a_key_is_reported_once_as_expired_by_whatever_removes_it() {
    for (command, expected) in [
        ("HOUSEKEEPING", "expired a"),
        ("HOUSEKEEPING-WATCH a", "expired a"),
        ("DEL a", "expired a"),
        ("INCR a", "expired a, incrby a"),
    ] {
        let mut engine = TestEngine::new(&ENGINE);
        engine.run("SET a 1 PX 5");
        engine.advance_ms(6);
        engine.run(command);
        assert_eq!(events(&engine), expected, "{command}");
        engine.run("HOUSEKEEPING");
        assert_eq!(events(&engine), "", "after {command}");
    }
}

#[test]
fn watching_returns_the_first_expiry_of_the_keys_that_are_left() {
    let mut engine = TestEngine::new(&ENGINE);
    let start_ms = engine.now_ms();
    for command in ["SET gone 1 PX 5", "SET soon 1 PX 50", "SET late 1 PX 90", "SET stays 1"] {
        engine.run(command);
    }
    engine.advance_ms(6);
    assert_eq!(engine.run("HOUSEKEEPING-WATCH late gone stays soon"), format!("(integer) {}", start_ms + 50));
    assert_eq!(engine.run("HOUSEKEEPING-WATCH stays missing"), "(nil)");
    assert_eq!(engine.run("DBSIZE"), "(integer) 3");
}
