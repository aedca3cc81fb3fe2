//! Libraries of functions: what they keep, their sizes, key patterns, and the way back.

mod large_tables;
mod redis;
mod variables;

use std::panic::{AssertUnwindSafe, catch_unwind};

use outboard_sdk::testing::{continue_script, run_script};
use outboard_sdk::{Result, Store, command};

use crate::harness::{self, Runner, Unlimited, Value};

/// A library with one function, which has the same name.
fn library(name: &str, body: &str) -> String {
    format!("#!lua name={name}\nredis.register_function('{name}', function(keys, args) {body} end)")
}

fn listed_names(reply: &[u8]) -> Vec<String> {
    let name = |library: &Value| String::from_utf8_lossy(library.elements()[1].bytes()).into_owned();
    Value::parse(reply).elements().iter().map(name).collect()
}

fn apply(engine: &mut impl Runner, words: &[&str]) -> std::result::Result<Vec<u8>, String> {
    engine.apply(&words.iter().map(|word| word.as_bytes().to_vec()).collect::<Vec<_>>())
}

#[test]
fn a_failed_function_keeps_its_writes_only_if_the_client_expects_that() {
    let mut engine = harness::engine();
    engine.call(&["FUNCTION", "LOAD", &library("fails", "redis.call('set', 'k', 1) error('no')")]).unwrap();
    let error = "(error) ERR user_function:2: no script: fails, on @user_function:2.";
    continue_script(&mut engine, &format!("FCALL fails 0 => {error}\nGET k => (nil)"));
    engine.context_mut().keeps_going = true;
    continue_script(&mut engine, &format!("FCALL fails 0 => {error}\nGET k => \"1\""));
}

#[test]
fn large_libraries_work_and_leave_nothing_behind() {
    let mut engine = Unlimited::at(0);
    let many: String =
        (0..3_000).map(|at| format!("redis.register_function('f{at}', function() return add({at}) end)\n")).collect();
    let shared = "local text = ('x'):rep(2^21) for i = 1, 20 do redis.register_function('g' .. i, function() return #text + i end) end";
    // Its source fills one record exactly.
    let exact = library("exact", "return 1");
    let exact = format!("{exact}{}", " ".repeat((1 << 20) - exact.len()));
    for source in [
        &format!("#!lua name=many\nlocal function add(n) return n + 1 end {many}"),
        &format!("#!lua name=shared\n{shared}"),
        &exact,
    ] {
        apply(&mut engine, &["FUNCTION", "LOAD", source]).unwrap();
    }
    for (function, result) in [("f0", 1), ("f2999", 3_000), ("g7", (1 << 21) + 7), ("exact", 1)] {
        assert_eq!(apply(&mut engine, &["FCALL", function, "0"]).unwrap(), format!(":{result}\r\n").as_bytes());
    }
    let stored_bytes: usize = engine.tables().records().map(|(_, _, value)| value.len()).sum();
    assert!(stored_bytes < 5 << 20, "functions that share much are stored together: {stored_bytes}");
    let listed = apply(&mut engine, &["FUNCTION", "LIST", "LIBRARYNAME", "exact", "WITHCODE"]).unwrap();
    assert!(Value::parse(&listed).elements()[0].elements()[7].bytes() == exact.as_bytes());

    let (mut cursor, mut exported, mut pages) = (Vec::new(), Vec::new(), 0);
    apply(&mut engine, &["SET", "key", "value"]).unwrap();
    while pages == 0 || !cursor.is_empty() {
        let page =
            Value::parse(&engine.apply(&[b"HOUSEKEEPING-EXPORT".into(), b"ALL".into(), Vec::new(), cursor]).unwrap());
        let name = |piece: &Value| String::from_utf8_lossy(piece.elements()[1].bytes()).into_owned();
        exported.extend(page.elements()[1].elements().iter().map(name));
        (cursor, pages) = (page.elements()[0].bytes().to_vec(), pages + 1);
    }
    assert_eq!((exported.join(" ").as_str(), pages), ("exact many shared key", 2));

    for name in ["many", "shared", "exact"] {
        apply(&mut engine, &["FUNCTION", "DELETE", name]).unwrap();
    }
    assert!(engine.tables().records().all(|(table, ..)| table & !(1 << 31) < 4));
}

#[test]
fn what_exceeds_a_limit_is_refused() {
    let mut engine = Unlimited::at(0);
    for (code, expected) in [
        (
            "local text = ('x'):rep(2^24) redis.register_function('f', function() return text end)",
            "keep the data in keys",
        ),
        (
            "redis.register_function{function_name = 'f', callback = redis.log, description = ('x'):rep(2^24)}",
            "divide the library",
        ),
        ("redis.register_function(('f'):rep(1025), redis.log)", "at most 1024 characters"),
        ("local function f() return 1 + f() end f()", "stack overflow"),
    ] {
        let error = apply(&mut engine, &["FUNCTION", "LOAD", &format!("#!lua name=large\n{code}")]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let long = "f".repeat(100_000);
    assert_eq!(apply(&mut engine, &["FCALL", &long, "0"]).unwrap_err(), "ERR Function not found");
    assert_eq!(apply(&mut engine, &["FUNCTION", "DELETE", &long]).unwrap_err(), "ERR Library not found");
    assert_eq!(engine.tables().records().count(), 0);
}

#[test]
fn a_user_with_key_patterns_changes_and_sees_only_libraries_whose_names_match() {
    let mut engine = harness::engine();
    let theirs = library("jobs_get", "return redis.call('get', args[1])");
    engine.call(&["FUNCTION", "LOAD", &theirs]).unwrap();
    let mut shop = |words: &[&str]| engine.call(&[&["HOUSEKEEPING-PATTERNS", "shop:* shop_*"], words].concat());
    let squatter = library("shop_a", "").replace("('shop_a'", "('jobs_put'");
    for source in [library("jobs_get", "return 1"), library("jobs_new", ""), squatter] {
        assert!(shop(&["FUNCTION", "LOAD", "REPLACE", &source]).unwrap_err().starts_with("NOPERM the name 'jobs_"));
    }
    assert!(shop(&["FUNCTION", "DELETE", "jobs_get"]).unwrap_err().starts_with("NOPERM"));
    assert!(shop(&["FUNCTION", "LOAD", "REPLACE", &theirs]).is_ok(), "the same code changes nothing");
    assert_eq!(shop(&["FCALL", "jobs_get", "0", "shop:1"]).unwrap(), b"_\r\n");
    assert!(shop(&["FCALL", "jobs_get", "0", "jobs:1"]).unwrap_err().contains("ACL failure in script"));

    shop(&["FUNCTION", "LOAD", &library("shop_a", "return 1")]).unwrap();
    assert_eq!(listed_names(&shop(&["FUNCTION", "LIST"]).unwrap()), ["shop_a"]);
    let own = Value::parse(&shop(&["FUNCTION", "DUMP"]).unwrap());
    let all = Value::parse(&engine.call(&["FUNCTION", "DUMP"]).unwrap());
    let mut restore = |dump: &Value| {
        engine.call(&[&b"HOUSEKEEPING-PATTERNS"[..], b"shop_*", b"FUNCTION", b"RESTORE", dump.bytes(), b"FLUSH"])
    };
    assert!(restore(&all).unwrap_err().starts_with("NOPERM") && restore(&own).is_ok());
    assert_eq!(listed_names(&engine.call(&["FUNCTION", "LIST"]).unwrap()), ["jobs_get", "shop_a"]);
    engine.call(&["HOUSEKEEPING-PATTERNS", "shop_*", "FUNCTION", "FLUSH"]).unwrap();
    assert_eq!(listed_names(&engine.call(&["FUNCTION", "LIST"]).unwrap()), ["jobs_get"]);
}

#[test]
fn the_way_back_ends_with_the_first_library() {
    let mut engine = run_script(&kv::ENGINE, "SET a 1 => OK");
    engine.upgrade(&redis_engine::ENGINE);
    continue_script(
        &mut engine,
        "FUNCTION FLUSH => OK\nFUNCTION LOAD \"#!lua name=a\\n\" => (error) ERR No functions registered",
    );
    assert_eq!(engine.tables().reported_layouts(), []);
    engine.call(&["FUNCTION", "LOAD", &library("shop", "")]).unwrap();
    assert_eq!(engine.tables().reported_layouts().iter().map(ToString::to_string).collect::<Vec<_>>(), ["redis/2"]);
    let refusal = catch_unwind(AssertUnwindSafe(|| engine.rollback())).unwrap_err();
    let refusal = refusal.downcast_ref::<String>().unwrap();
    assert!(refusal.contains("the function library \"shop\""), "{refusal}");
}

outboard_sdk::engine! { name: "later", version: "0.3.0", layout: "redis/1", reads: ["redis/2"], commands: [age], library: true }

/// AGE -- gives the function `shop` another version of the bytecode, and makes its program invalid.
#[command(write)]
fn age(store: &mut Store) -> Result<()> {
    let functions = 4 * redis_commands::DATABASES + 4;
    let mut record = store.get(functions, b"shop").expect("it is loaded");
    record[0] += 1;
    store.put(functions, b"shop", &record);
    store.put(functions + 1, b"shop\0\0\0\0\x02\0", b"unknown");
    Ok(())
}

#[test]
fn a_function_with_bytecode_of_another_version_runs_from_its_source() {
    let mut engine = harness::engine();
    engine.call(&["FUNCTION", "LOAD", &library("shop", "return 7")]).unwrap();
    engine.upgrade(&ENGINE);
    engine.run("AGE");
    engine.upgrade(&redis_engine::ENGINE);
    assert_eq!(engine.run("FCALL shop 0"), "(integer) 7");
}
