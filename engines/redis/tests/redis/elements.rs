//! What holds for hashes, sets and sorted sets alike, and what their comparisons share.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use outboard_sdk::testing::{MemoryTables, TestEngine};
use outboard_sdk::{Context, Moment, Pair, Protocol, ReadTables, Tables};
use redis_engine::ENGINE;

use crate::harness::{self, Compare, Value};

/// Compares the replies of a scan that is complete in one step, in groups of `N` and in any order.
pub(crate) fn whole_scan<const N: usize>() -> Compare {
    Compare::Custom(|ours, theirs| {
        let sorted = |reply: &Value| reply.elements().iter().map(|part| part.sorted(N)).collect::<Vec<_>>();
        sorted(ours) == sorted(theirs)
    })
}

/// Compares only the types and sizes of replies with random elements.
pub(crate) const SAME_SHAPE: Compare = Compare::Custom(same_shape);

fn same_shape(ours: &Value, theirs: &Value) -> bool {
    match (ours, theirs) {
        (Value::Bulk(_), Value::Bulk(_)) | (Value::Line(',', _), Value::Line(',', _)) => true,
        (Value::Many(sign, ours), Value::Many(other, theirs)) => {
            sign == other && ours.len() == theirs.len() && ours.iter().zip(theirs).all(|(a, b)| same_shape(a, b))
        }
        _ => ours == theirs,
    }
}

/// The first letter of the commands of each type, and the command that adds to it.
const TYPES: [(char, &str); 3] = [('H', "HSET"), ('S', "SADD"), ('Z', "ZADD")];

/// Runs a command that must succeed.
pub(crate) fn ask(engine: &mut TestEngine, line: &str) -> Value {
    Value::parse(&engine.call(&line.split(' ').collect::<Vec<_>>()).expect("the command succeeds"))
}

/// Adds elements to the key `k`. Each has its number as its value or score.
fn add(engine: &mut TestEngine, command: &str, numbers: std::ops::Range<u32>, suffix: &str) {
    let element = |number| match command {
        "HSET" => format!(" e{number}{suffix} {number}"),
        "SADD" => format!(" e{number}{suffix}"),
        _ => format!(" {number} e{number}{suffix}"),
    };
    ask(engine, &format!("{command} k{}", numbers.map(element).collect::<String>()));
}

fn filled(command: &str, len: u32) -> TestEngine {
    let mut engine = harness::engine();
    engine.context_mut().protocol = Protocol::Resp2;
    add(&mut engine, command, 0..len, "");
    engine
}

fn remove_command(letter: char) -> String {
    if letter == 'H' { "HDEL".to_owned() } else { format!("{letter}REM") }
}

#[test]
fn a_scan_returns_each_lasting_element_once_while_others_come_and_go() {
    for (letter, command) in TYPES {
        let mut engine = filled(command, 600);
        let (mut cursor, mut steps, mut seen) = ("0".to_owned(), 0, BTreeMap::new());
        while steps == 0 || cursor != "0" {
            let reply = ask(&mut engine, &format!("{letter}SCAN k {cursor} COUNT 7"));
            cursor = String::from_utf8_lossy(reply.elements()[0].bytes()).into_owned();
            for element in reply.elements()[1].elements().chunks(if letter == 'S' { 1 } else { 2 }) {
                assert!(element.get(1).is_none_or(|value| *value.bytes() == element[0].bytes()[1..]));
                *seen.entry(element[0].bytes().to_vec()).or_insert(0) += 1;
            }
            ask(&mut engine, &format!("{} k e{}", remove_command(letter), 400 + steps));
            add(&mut engine, command, 1000 + steps..1001 + steps, "");
            steps += 1;
        }
        assert!(steps > 50, "{command}: COUNT limits a step");
        assert!((0..400).all(|number| seen.get(format!("e{number}").as_bytes()) == Some(&1)), "{command}");
    }
}

#[test]
fn random_elements_exist_differ_if_asked_and_cover_the_collection() {
    for ((_, command), random) in TYPES.into_iter().zip(["HRANDFIELD", "SRANDMEMBER", "ZRANDMEMBER"]) {
        for len in [10, 200] {
            let mut engine = filled(command, len);
            let all: BTreeSet<_> = (0..len).map(|number| Value::Bulk(format!("e{number}").into())).collect();
            for count in [3i64, -3, 150, -150] {
                let mut seen = BTreeSet::new();
                for _ in 0..i64::from(len) * 15 / count.abs() + 1 {
                    // A write gives the test engine its next seed.
                    ask(&mut engine, "SET other 1");
                    let reply = ask(&mut engine, &format!("{random} k {count}"));
                    let distinct: BTreeSet<_> = reply.elements().iter().cloned().collect();
                    assert_eq!(reply.elements().len() as i64, count.min(len.into()).abs());
                    assert!(count < 0 || distinct.len() == reply.elements().len(), "{random} {count} repeats");
                    seen.extend(distinct);
                }
                assert_eq!(seen, all, "{random} {count} of {len}");
            }
            let error = engine.run(&format!("{random} k -4000000000"));
            assert_eq!(error, "(error) ERR count is too large for one reply; ask for fewer elements");
        }
    }
}

#[test]
fn elements_of_a_mebibyte_are_stored_and_leave_nothing_when_removed() {
    let suffix = "x".repeat((1 << 20) - 2);
    for (letter, command) in TYPES {
        let mut engine = filled(command, 1);
        add(&mut engine, command, 1..3, &suffix);
        if letter == 'H' {
            assert_eq!(engine.run(&format!("HSET k e1{suffix} {suffix}xx")), "(integer) 0");
            assert_eq!(engine.run(&format!("HSTRLEN k e1{suffix}")), "(integer) 1048576");
        }
        let removed = ask(&mut engine, &format!("{} k e0 e1{suffix} e2{suffix} e3{suffix}", remove_command(letter)));
        assert_eq!(removed.number(), Some(3.0));
        harness::assert_nothing_is_left(&mut engine);
    }
}

/// Tables that count the records that a command reads and writes.
struct Counting {
    tables: MemoryTables,
    reads: Cell<usize>,
    writes: usize,
}

impl ReadTables for Counting {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        self.reads.update(|reads| reads + 1);
        self.tables.get(table, key)
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        let records = self.tables.scan(table, start, end, limit, reverse);
        self.reads.update(|reads| reads + records.len());
        records
    }
}

impl Tables for Counting {
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.writes += 1;
        self.tables.put(table, key, value);
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        self.writes += 1;
        self.tables.delete(table, key)
    }
}

#[test]
fn commands_on_large_collections_touch_few_records() {
    // A command, and how many records it may read and write. These trees have two levels of pages
    // below their roots, and an insertion may split a page of each.
    let hash: &[(&str, usize, usize)] = &[
        ("HGET k e7", 2, 0),
        ("HSET k e7 new", 2, 1),
        ("HSET k new 1", 2, 2),
        ("HDEL k e8", 2, 2),
        ("HLEN k", 1, 0),
        ("HRANDFIELD k", 17, 0),
        ("HSCAN k 4000000000000000", 17, 0),
    ];
    let set: &[_] = &[
        ("SISMEMBER k e7", 3, 0),
        ("SADD k new", 3, 5),
        ("SPOP k", 3, 3),
        ("SRANDMEMBER k", 3, 0),
        ("SADD small e1 e2", 1, 1),
        ("SINTER k small", 6, 0),
        ("SINTERCARD 2 k k LIMIT 3", 6, 0),
    ];
    let sorted_set: &[_] = &[
        ("ZSCORE k e7", 2, 0),
        ("ZRANK k e9000", 4, 0),
        ("ZCOUNT k 10 19000", 5, 0),
        ("ZRANGE k 5 19000 BYSCORE LIMIT 15000 1", 7, 0),
        ("ZADD k 30000 new", 4, 6),
        ("ZPOPMIN k", 3, 4),
        ("ZREMRANGEBYSCORE k -inf +inf", 3, 3),
    ];
    for ((_, command), bounds) in TYPES.into_iter().zip([hash, set, sorted_set]) {
        let engine = filled(command, 20_000);
        let mut tables = Counting { tables: engine.tables().clone(), reads: Cell::new(0), writes: 0 };
        // With this seed, no command sweeps.
        let moment = Moment { index: 0, time_ms: engine.now_ms(), seed: 1 };
        for (line, reads_max, writes_max) in bounds {
            let words = outboard_sdk::testing::words(line);
            if *writes_max > 0 {
                ENGINE.apply_in(&mut tables, moment, Context::default(), words)
            } else {
                ENGINE.query_in(&tables, moment, Context::default(), words)
            }
            .expect("the command succeeds");
            let (reads, writes) = (tables.reads.take(), std::mem::take(&mut tables.writes));
            assert!(reads <= *reads_max && writes <= *writes_max, "{line} reads {reads} and writes {writes}");
        }
    }
}
