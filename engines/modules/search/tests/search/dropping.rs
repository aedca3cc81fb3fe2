//! What a dropped index and its deleted documents mean for costs, other modules, users and upgrades.

use outboard_sdk::testing::TestEngine;
use outboard_sdk::triggers::{Change, KeyView, Output, Sums};
use outboard_sdk::{Protocol, Result, Store, View, command};
use redis_commands as redis;

use crate::stored::{hex, records};
use crate::{call, resp2_engine};

const CREATE: &str = "FT.CREATE i PREFIX 1 k SCHEMA g TAG";
/// The table in which `redis` lists the deletions, and the first byte of a record that spares a key.
const DELETIONS_OF_REDIS: u32 = 72;
const SPARED: u8 = 253;

mod totals {
    use super::*;

    outboard_sdk::engine! {
        name: "totals", version: "0.1.0", extends: redis::ENGINE, modules: [outboard_search::MODULE],
        derives: { count: { keys: ["k*"], tables: { TOTALS: Sums<String> } } },
        on_write: { "k*" => refuse_removal },
        commands: [total],
    }

    fn count(key: &KeyView, out: &mut Output) -> Result<()> {
        if let Some(tag) = key.read::<Option<String>>(("HGET", "g"))? {
            TOTALS.add(out, &tag, 1);
        }
        Ok(())
    }

    fn refuse_removal(store: &mut Store, change: &Change) -> Result<()> {
        let is_refused = change.key == b"k7" && redis::expiries(store, change.key).is_none();
        if is_refused { Err("ERR k7 must stay".into()) } else { Ok(()) }
    }

    /// TOTAL tag -- the number of hashes with this tag.
    #[command(read)]
    fn total(store: &View, tag: String) -> Result<i64> {
        Ok(TOTALS.current(store)?.get(store, &tag))
    }
}

fn fill(engine: &mut TestEngine, documents: u32) {
    engine.run(CREATE);
    engine.run(&format!(".repeat {documents} HSET k{{n}} g a"));
}

fn filled(documents: u32) -> TestEngine {
    let mut engine = resp2_engine();
    fill(&mut engine, documents);
    engine
}

fn has_layout(engine: &TestEngine, layout: &str) -> bool {
    engine.tables().reported_layouts().iter().any(|it| it.to_string() == layout)
}

#[test]
fn a_dropped_index_is_removed_after_two_minutes() {
    let mut engine = filled(600);
    engine.run("FT.ALIASADD alias i");
    engine.run("FT.DROPINDEX i");
    assert_eq!(engine.run("FT.DROPINDEX i"), "(error) Unknown Index name");
    engine.sleep_ms(119_000);
    engine.run(CREATE);
    assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "*", "LIMIT", "0", "0"]), ["600"]);
    assert_eq!(engine.run("FT.SEARCH alias *"), "(error) No such index alias");

    engine.run("FT.DROPINDEX i");
    engine.sleep_ms(121_000);
    assert_eq!(records(&engine), [""; 0]);
}

#[test]
fn a_small_index_is_removed_at_once_and_leaves_the_way_back_open() {
    for option in ["", "DD"] {
        let mut engine = filled(500);
        engine.run("FT.ALTER i SCHEMA ADD h TAG");
        engine.sleep_ms(1);
        assert_eq!(engine.run(&format!("FT.DROPINDEX i {option}")), "OK");
        assert_eq!(records(&engine), [""; 0]);
        assert!(!has_layout(&engine, "redis/1+search/3") && !has_layout(&engine, "redis/4"));
    }
}

#[test]
fn an_index_with_few_documents_among_many_keys_comes_back_too() {
    let mut engine = filled(1);
    engine.run(".repeat 2000 SET key{n} text");
    engine.run("FT.DROPINDEX i");
    engine.run(CREATE);
    assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "*", "NOCONTENT"]), ["1", "k1"]);
}

#[test]
fn an_index_that_has_hardly_begun_is_not_kept() {
    let mut engine = resp2_engine();
    engine.run(".repeat 2000 HSET k{n} g a");
    engine.run(CREATE);
    engine.run("FT.DROPINDEX i");
    assert_eq!(records(&engine), [""; 0]);
}

#[test]
fn dropped_indexes_make_room_for_new_ones() {
    let mut engine = resp2_engine();
    engine.run(".repeat 513 SET k{n} text");
    engine.run(".repeat 20 FT.CREATE old{n} PREFIX 1 k SCHEMA g TAG");
    engine.sleep_ms(1);
    engine.run(".repeat 20 FT.DROPINDEX old{n}");
    // Each has its definition and its counters.
    assert_eq!(records(&engine).len(), 2 * 16);
    engine.run(".repeat 1024 FT.CREATE new{n} PREFIX 1 none SCHEMA g TAG");
    assert_eq!(call(&mut engine, &["FT._LIST"]).len(), 1024);
    assert!(engine.run(CREATE).contains("at most 1024"));
}

#[test]
fn a_dropped_index_of_json_does_not_need_that_module() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i ON JSON SCHEMA $.g TAG");
    engine.run(".repeat 600 JSON.SET k{n} $ {}");
    engine.upgrade(&outboard_search::ENGINE);
    engine.run("FT.DROPINDEX i");
    assert_eq!(engine.run("RENAME k1 other"), "OK");
    assert_eq!(records(&engine), [""; 0]);
}

#[test]
fn deleting_documents_costs_the_same_for_any_number_and_leaves_nothing() {
    let cost = |documents| {
        let mut engine = filled(documents);
        assert_eq!(engine.run("FT.DROPINDEX i DD"), "OK");
        let command = engine.least_fuel();
        assert!(has_layout(&engine, "redis/4"));
        // The definition is ready at once, as LlamaIndex needs it for `overwrite=True`.
        engine.run(CREATE);
        engine.run("HSET k2000 g new");
        assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "*"]), ["1", "k2000", "g", "new"]);
        engine.run("HOUSEKEEPING");
        let step = engine.least_fuel();

        engine.sleep_ms(1);
        assert_eq!(call(&mut engine, &["KEYS", "*"]), ["k2000"]);
        engine.run("FT.DROPINDEX i DD");
        // Only the records of triggers stay.
        assert!(engine.tables().records().all(|(table, ..)| table % 10_000 >= 9_900));
        [command, step]
    };
    for (few, many) in cost(2_100).into_iter().zip(cost(10_000)) {
        assert!(many <= few + few / 10, "{few} and {many}");
    }
}

#[test]
fn a_second_deletion_of_the_same_keys_does_not_check_them_all() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE second SCHEMA g TAG");
    fill(&mut engine, 9_000);
    engine.run("HSET other g a");
    engine.run("FT.DROPINDEX i DD");
    let first = engine.least_fuel();
    engine.run("HSET k5 g between");

    assert_eq!(engine.run("FT.DROPINDEX second DD"), "OK");
    assert!(engine.least_fuel() < 2 * first, "{first} and {}", engine.least_fuel());
    engine.run("HSET k6 g after");
    for _ in 0..2 {
        assert_eq!(call(&mut engine, &["KEYS", "*"]), ["k6"]);
        assert_eq!(engine.run("DBSIZE"), "(integer) 1");
        engine.sleep_ms(1);
    }
}

#[test]
fn the_number_of_keys_is_exact_while_deletions_of_partly_the_same_keys_are_unfinished() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE first PREFIX 2 k1 other SCHEMA g TAG");
    fill(&mut engine, 9_000);
    (0..2_100).for_each(|number| drop(engine.run(&format!("HSET other{number} g a"))));
    engine.run("SET kept text");
    engine.run("FT.DROPINDEX first DD");
    engine.run("FT.DROPINDEX i DD");

    for step in 0.. {
        assert_eq!(engine.run("DBSIZE"), "(integer) 1", "step {step}");
        if engine.tables().len(DELETIONS_OF_REDIS) == 0 {
            break;
        }
        (0..8).for_each(|_| drop(engine.run("HOUSEKEEPING")));
    }
    assert_eq!(call(&mut engine, &["KEYS", "*"]), ["kept"]);
}

#[test]
fn deleted_documents_are_gone_for_exports_and_for_users_with_patterns() {
    let mut engine = filled(2_100);
    engine.run("SET kept text");
    engine.run("FT.DROPINDEX i DD");
    let limited = |engine: &mut TestEngine, words: &[&str]| {
        call(engine, &[&["HOUSEKEEPING-PATTERNS_RO", "k*"], words].concat()).join(" ")
    };
    assert_eq!(limited(&mut engine, &["KEYS", "*"]), "kept");
    assert_eq!(limited(&mut engine, &["SCAN", "0", "COUNT", "10000"]), "0 kept");
    assert_eq!(limited(&mut engine, &["RANDOMKEY"]), "kept");
    assert_eq!(limited(&mut engine, &["DBSIZE"]), "1");
    engine.context_mut().protocol = Protocol::Resp3;
    let exported = call(&mut engine, &["HOUSEKEEPING-EXPORT", "ALL", "", ""]);
    assert!(exported.contains(&"kept".to_owned()) && !exported.contains(&"hash".to_owned()), "{exported:?}");
}

#[test]
fn other_modules_neither_count_deleted_documents_nor_hold_them_up() {
    let mut engine = TestEngine::new(&totals::ENGINE);
    fill(&mut engine, 2_100);
    engine.sleep_ms(1);
    assert_eq!(engine.run("TOTAL a"), "(integer) 2100");
    engine.run("FT.DROPINDEX i DD");
    engine.run("HSET k2000 g a");
    let mut answers = 0;
    for _ in 0..40 {
        let total = engine.run("TOTAL a");
        assert!(total == "(integer) 1" || total.contains("TRYAGAIN"), "{total}");
        answers += u32::from(total == "(integer) 1");
        engine.run("HOUSEKEEPING");
    }
    assert!(answers > 0);
    assert_eq!(engine.tables().len(outboard_sdk::indexed(0)), 1);
}

#[test]
#[should_panic(expected = "still deleting keys in the background")]
fn an_engine_without_the_module_is_refused_during_a_deletion() {
    let mut engine = filled(2_100);
    engine.run("FT.DROPINDEX i DD");
    engine.upgrade(&redis::ENGINE);
}

#[test]
fn an_engine_without_the_module_can_follow_a_deletion() {
    let mut engine = filled(2_100);
    engine.run("FT.DROPINDEX i DD");
    engine.sleep_ms(1);
    engine.upgrade(&redis::ENGINE);
    assert_eq!(engine.run("DBSIZE"), "(integer) 0");
}

/// Never change these records: an engine that writes others has a new layout.
#[test]
fn a_deletion_and_a_retired_index_have_their_stored_form() {
    let mut engine = filled(2_100);
    engine.run("FT.CREATE other PREFIX 1 k SCHEMA g TAG");
    engine.sleep_ms(1);
    engine.run("FT.DROPINDEX i DD");
    engine.run("HOUSEKEEPING");
    engine.run("HSET k999 g spared");

    let is_own = |record: &String| record.starts_with("0 ") || record.starts_with("1 ");
    let mut found: Vec<String> = records(&engine).into_iter().filter(is_own).collect();
    for (table, key, value) in engine.tables().records() {
        if table == DELETIONS_OF_REDIS || key.starts_with(&[SPARED]) {
            found.push(format!("redis {table} {} ={}", hex(key), hex(value)));
        }
    }
    assert_eq!(found.join("\n"), include_str!("search-3-dropping.txt").trim_end());
}
