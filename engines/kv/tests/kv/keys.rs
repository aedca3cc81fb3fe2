//! Tests of the commands on keys.

use std::collections::BTreeMap;

use kv::ENGINE;
use outboard_sdk::testing::{TestEngine, run_script};

#[test]
fn keys_are_counted_found_and_removed() {
    run_script(
        &ENGINE,
        r#"
        DBSIZE             => (integer) 0
        MSET a 1 b 2       => OK
        DBSIZE             => (integer) 2
        EXISTS a b c a     => (integer) 3
        TYPE a             => string
        TYPE c             => none
        DEL a c a          => (integer) 1
        DBSIZE             => (integer) 1
        SET b 3            => OK
        DBSIZE             => (integer) 1
        DBSIZE now         => (error) ERR wrong number of arguments for 'dbsize' command
        "#,
    );
}

#[test]
fn keys_fit_patterns() {
    run_script(
        &ENGINE,
        r#"
        MSET user/1 a user/2 b userx c x/1 d => OK
        KEYS user/*  =>
            | 1) "user/1"
            | 2) "user/2"
        KEYS *1      =>
            | 1) "user/1"
            | 2) "x/1"
        KEYS user[^/] => 1) "userx"
        KEYS nobody* => (empty array)
        KEYS         => (error) ERR wrong number of arguments for 'keys' command
        "#,
    );
}

/// Runs a whole scan. Returns how often each key was returned, and the number of pages.
fn walk(
    engine: &mut TestEngine,
    options: &str,
    mut between: impl FnMut(&mut TestEngine, u32),
) -> (BTreeMap<String, u32>, u32) {
    let mut seen = BTreeMap::new();
    let mut cursor = "0".to_owned();
    let mut pages = 0;
    loop {
        let page = engine.run(&format!("SCAN {cursor} {options}"));
        pages += 1;
        let mut quoted = page.split('"').skip(1).step_by(2);
        cursor = quoted.next().expect("a page begins with its cursor").to_owned();
        for key in quoted {
            *seen.entry(key.to_owned()).or_default() += 1;
        }
        if cursor == "0" {
            return (seen, pages);
        }
        assert!(cursor.parse::<u64>().is_ok_and(|cursor| cursor < 1 << 53), "{cursor} is too long for some clients");
        between(engine, pages);
    }
}

#[test]
fn a_scan_brings_every_key_once_in_pages() {
    let mut engine = TestEngine::new(&ENGINE);
    for key in 0..500 {
        engine.run(&format!("SET user/{key:03} v"));
    }
    for (options, pages_expected) in [("", 50), ("COUNT 1", 500), ("COUNT 100", 5), ("COUNT 1000", 1)] {
        let (seen, pages) = walk(&mut engine, options, |_, _| ());
        assert_eq!(seen.len(), 500, "{options}");
        assert!(seen.values().all(|times| *times == 1), "{options}");
        assert_eq!(pages, pages_expected, "{options}");
    }
}

#[test]
fn a_scan_leaves_out_expired_keys_however_many_are_still_stored() {
    for expired in [1, 39, 40, 41, 1_100] {
        let mut engine = TestEngine::new(&ENGINE);
        (0..50).for_each(|key| drop(engine.run(&format!("SET stays/{key} v PX 6"))));
        (0..expired).for_each(|key| drop(engine.run(&format!("SET goes/{key} v PX {}", 1 + key % 5))));
        engine.advance_ms(6);
        for options in ["", "COUNT 1", "COUNT 1000"] {
            let (seen, _) = walk(&mut engine, options, |_, _| ());
            assert!(seen.len() == 50 && seen.keys().all(|key| key.starts_with("stays/")), "{expired} {options}");
        }
    }
}

#[test]
fn a_scan_misses_nothing_while_other_keys_come_and_go() {
    let mut engine = TestEngine::new(&ENGINE);
    for key in 0..300 {
        engine.run(&format!("SET stays/{key} v"));
        engine.run(&format!("SET goes/{key} v"));
    }
    let (seen, _) = walk(&mut engine, "COUNT 7 MATCH stays/*", |engine, page| {
        engine.run(&format!("DEL goes/{page} goes/{}", 300 - page));
        engine.run(&format!("SET comes/{page} v"));
    });
    assert_eq!(seen.len(), 300);
    assert!(seen.iter().all(|(key, times)| key.starts_with("stays/") && *times == 1));
}

#[test]
fn a_scan_takes_redis_options_and_refuses_others() {
    run_script(
        &ENGINE,
        r#"
        SCAN 0               =>
            | 1) "0"
            | 2) (empty array)
        SET k v              => OK
        SCAN 0 TYPE STRING MATCH ? COUNT 5 =>
            | 1) "0"
            | 2) 1) "k"
        SCAN 0 TYPE hash     =>
            | 1) "0"
            | 2) (empty array)
        SCAN 18446744073709551615 =>
            | 1) "0"
            | 2) (empty array)
        SCAN 0 COUNT 0       => (error) ERR syntax error
        SCAN 0 COUNT x       => (error) ERR value is not an integer or out of range
        SCAN 0 COUNT         => (error) ERR syntax error
        SCAN 0 LIMIT 5       => (error) ERR syntax error
        SCAN zero            => (error) ERR invalid cursor
        SCAN 18446744073709551616 => (error) ERR invalid cursor
        "#,
    );
}

#[test]
fn the_manifest_names_every_command_with_its_keys() {
    let keys = |name: &str| {
        let command = ENGINE.command(name.as_bytes()).unwrap_or_else(|| panic!("{name} is missing"));
        assert!(command.summary.starts_with(name) && command.summary.contains(" -- "), "{}", command.summary);
        (command.writes(), command.arguments.keys.first, command.arguments.keys.last, command.arguments.keys.step)
    };
    for writing in ENGINE.commands.iter().filter(|command| command.writes()).map(|command| command.name) {
        let positions = match writing {
            // These commands change keys that are not among their arguments.
            "FLUSHALL" | "FLUSHDB" | "HOUSEKEEPING" => (true, 0, 0, 0),
            "COPY" | "RENAME" | "RENAMENX" => (true, 1, 2, 1),
            "DEL" | "UNLINK" | "HOUSEKEEPING-WATCH" => (true, 1, -1, 1),
            "MSET" | "MSETNX" => (true, 1, -1, 2),
            _ => (true, 1, 1, 1),
        };
        assert_eq!(keys(writing), positions, "{writing}");
    }
    for reading in ENGINE.commands.iter().filter(|command| !command.writes()).map(|command| command.name) {
        let positions = match reading {
            "DBSIZE" | "HOUSEKEEPING-DUE" | "HOUSEKEEPING-EXPIRES" | "KEYS" | "RANDOMKEY" | "SCAN" => (false, 0, 0, 0),
            "EXISTS" | "MGET" | "TOUCH" => (false, 1, -1, 1),
            _ => (false, 1, 1, 1),
        };
        assert_eq!(keys(reading), positions, "{reading}");
    }
    let writing = ENGINE.commands.iter().filter(|command| command.writes()).count();
    assert_eq!((writing, ENGINE.commands.len() - writing), (30, 17));
}

#[test]
fn values_move_to_other_keys_with_their_time() {
    run_script(
        &ENGINE,
        r#"
        RENAME a b          => (error) ERR no such key
        RENAMENX a b        => (error) ERR no such key
        SET a 1 PX 1500     => OK
        SET b 2             => OK
        RENAMENX a b        => (integer) 0
        RENAME a b          => OK
        MGET a b            =>
            | 1) (nil)
            | 2) "1"
        PTTL b              => (integer) 1500
        RENAME b b          => OK
        RENAMENX b b        => (integer) 0
        COPY b a            => (integer) 1
        PTTL a              => (integer) 1500
        COPY b a            => (integer) 0
        SET b 3             => OK
        COPY b a REPLACE    => (integer) 1
        GET a               => "3"
        TTL a               => (integer) -1
        COPY none a REPLACE => (integer) 0
        COPY a a            => (error) ERR source and destination objects are the same
        COPY a c DB 0       => (integer) 1
        COPY a c DB 1       => (error) ERR DB index is out of range
        COPY a c DB 1x      => (error) ERR value is not an integer or out of range
        COPY a c DB         => (error) ERR syntax error
        DBSIZE              => (integer) 3
        RENAMENX c d        => (integer) 1
        UNLINK a b c d      => (integer) 3
        # An expired key can't be renamed, and does not prevent a copy.
        SET a 1 PX 10       => OK
        SET b 2             => OK
        .wait 11
        RENAME a b          => (error) ERR no such key
        COPY b a            => (integer) 1
        TTL a               => (integer) -1
        TOUCH a b c a       => (integer) 3
        "#,
    );
}

#[test]
fn randomkey_returns_every_live_key_but_no_expired_one() {
    let mut engine = TestEngine::new(&ENGINE);
    assert_eq!(engine.run("RANDOMKEY"), "(nil)");
    let mut drawn = BTreeMap::new();
    engine.run("MSET a 1 b 1 c 1 d 1");
    engine.run("SET over 1 PX 1");
    for _ in 0..200 {
        // Advance the time, because the seed of a read changes only when something is written.
        engine.advance_ms(2);
        *drawn.entry(engine.run("RANDOMKEY")).or_insert(0) += 1;
    }
    assert_eq!(drawn.into_keys().collect::<Vec<_>>(), [r#""a""#, r#""b""#, r#""c""#, r#""d""#]);
    engine.run("DEL a b c d");
    assert_eq!(engine.run("RANDOMKEY"), "(nil)");
}

#[test]
fn a_flush_removes_all_records_but_the_key_count() {
    for flush in ["FLUSHALL", "FLUSHDB ASYNC", "flushall sync"] {
        let mut engine = TestEngine::new(&ENGINE);
        for key in 0..100 {
            engine.run(&format!("SET plain/{key} v"));
            engine.run(&format!("SET session/{key} v PX {}", 1 + key));
        }
        engine.advance_ms(50);
        assert_eq!(engine.run(flush), "OK");
        assert_eq!(engine.run("DBSIZE"), "(integer) 0");
        assert_eq!([0, 1, 2, 3].map(|table| engine.tables().len(table)), [0, 1, 0, 0], "only the count is left");
        assert_eq!(engine.run("SET k v"), "OK");
        assert_eq!(engine.run("DBSIZE"), "(integer) 1");
    }
    run_script(&ENGINE, "FLUSHALL now => (error) ERR syntax error\nFLUSHDB ASYNC SYNC => (error) ERR syntax error");
}

#[test]
fn a_flush_reports_the_keys_that_it_removes_and_writes_nothing_where_there_are_none() {
    let mut engine = TestEngine::new(&ENGINE);
    engine.run("MSET a 1 b 2");
    engine.run("SET c 3 PX 5");
    engine.advance_ms(10);
    assert_eq!(engine.run("FLUSHALL"), "OK");
    let mut changed = engine.tables().changed().to_vec();
    changed.sort_unstable();
    assert_eq!(changed, [b"a", b"b", b"c"]);
    let records = engine.tables().records().count();
    assert_eq!(engine.run("FLUSHALL"), "OK");
    assert_eq!((engine.tables().changed().len(), engine.tables().records().count()), (0, records));
}

#[test]
fn a_flush_that_is_too_much_for_one_command_removes_nothing() {
    let refused =
        Err("ERR too many keys to remove with one command; remove them in pages, with SCAN and UNLINK".to_owned());
    // The limits apply to the total length of the keys as well as to their number.
    let mut engine = TestEngine::new(&ENGINE);
    for key in 0..130 {
        let key = format!("{key:064000}");
        assert!(engine.call(&["SET", &key, "v"]).is_ok());
    }
    assert_eq!(engine.run("FLUSHALL"), "OK");
    for key in 0..135 {
        let key = format!("{key:064000}");
        assert!(engine.call(&["SET", &key, "v"]).is_ok());
    }
    assert_eq!(engine.call(&["FLUSHALL"]), refused);
    assert_eq!(engine.run("DBSIZE"), "(integer) 135");
}
