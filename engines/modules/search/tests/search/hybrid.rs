//! FT.HYBRID: its options, its errors and the form of its reply. `model` checks its rankings.

use outboard_sdk::Protocol;
use outboard_sdk::testing::TestEngine;

use crate::{flat, resp2_engine};

/// The vector of the parameter `$v`, which is 0.
const ZERO: &str = "\0\0";

/// For the word "tea", the order is a, b. For `$v`, it is d, c, b, with the distances 0, 1 and 4.
fn shop() -> TestEngine {
    let mut engine = resp2_engine();
    let vector = "v VECTOR FLAT 6 TYPE FLOAT16 DIM 1 DISTANCE_METRIC L2";
    assert_eq!(engine.run(&format!("FT.CREATE i SCHEMA t TEXT g TAG n NUMERIC {vector}")), "OK");
    let documents: [&[&str]; 4] = [
        &["a", "t", "tea tea", "g", "x", "n", "4"],
        &["b", "t", "tea pot", "g", "y", "n", "3", "v", "\0@"],
        &["c", "t", "old pot", "g", "x", "n", "2", "v", "\0<"],
        &["d", "t", "old rug", "g", "y", "v", ZERO],
    ];
    for document in documents {
        engine.call(&[&["HSET"], document].concat()).expect("a write");
    }
    engine
}

fn hybrid(engine: &mut TestEngine, arguments: &str) -> Result<Vec<u8>, String> {
    let words = ["FT.HYBRID", "i"].into_iter().chain(arguments.split(' ')).chain(["PARAMS", "2", "v", ZERO]);
    engine.call(&words.collect::<Vec<_>>())
}

#[test]
fn the_options_mean_what_they_do_in_redisearch() {
    let mut engine = shop();
    let mut failures = Vec::new();
    for line in include_str!("hybrid.table").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (arguments, expected) = line.rsplit_once(" => ").expect("a case has a result");
        let found = match hybrid(&mut engine, &arguments.replace("...", "SEARCH tea VSIM @v $v")) {
            Ok(reply) => {
                let values = flat(&reply);
                [&values[1..2], &values[3..values.len() - 3]].concat().join(" ").replace("__key ", "")
            }
            Err(error) => error,
        };
        if !expected.strip_suffix("...").map_or(found == expected, |start| found.starts_with(start)) {
            failures.push(format!("{line}\n    but: {found}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_reply_is_a_map_in_both_protocols() {
    let mut engine = shop();
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        engine.context_mut().protocol = protocol;
        let reply = hybrid(&mut engine, "SEARCH rug VSIM @v $v COMBINE RRF 2 CONSTANT 3 LIMIT 0 1").expect("a reply");
        assert_eq!(
            String::from_utf8_lossy(&reply).replace("\r\n", " "),
            "%4 +total_results :3 +results *1 %2 $5 __key $1 d $7 __score $3 0.5 +warnings *0 +execution_time ,0 "
        );
    }
}

#[test]
fn a_hybrid_search_waits_for_its_index() {
    let mut engine = resp2_engine();
    engine.run(".repeat 900 HSET k{n} v aa");
    engine.run("FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE FLOAT16 DIM 1 DISTANCE_METRIC L2");
    let command = "FT.HYBRID i SEARCH * VSIM @v $v COMBINE RRF 2 WINDOW 5000 LIMIT 0 0 PARAMS 2 v aa";
    assert!(engine.run(command).starts_with("(error) TRYAGAIN the index i is catching up"));
    assert_eq!(engine.run(&format!("@ana {command}")), "(waits)");
    engine.sleep_ms(1);
    assert!(engine.run("@ana").contains("(integer) 900"));
}

#[test]
fn a_hybrid_search_holds_no_more_than_an_aggregation() {
    let mut engine = shop();
    engine.run(".repeat 60 HSET k{n} t tea g t{n}");
    let start = "SEARCH tea VSIM @v $v COMBINE RRF 2 WINDOW 99 LOAD 1 @g";
    let doubled = "APPLY format('%s%s',@g,@g) AS g ".repeat(19);
    for end in ["LIMIT 0 60", "FILTER 1 LIMIT 59 1"] {
        let error = hybrid(&mut engine, &format!("{start} {doubled}{end}")).expect_err("a refusal");
        assert!(error.contains("more than 48 MiB"), "{error}");
    }
    assert!(hybrid(&mut engine, &format!("{start} {doubled}FILTER 1 LIMIT 0 2")).is_ok());
    let error = hybrid(&mut engine, &format!("{start}{}", " FILTER 1".repeat(64))).expect_err("a refusal");
    assert!(error.contains("at most 64 steps"), "{error}");
}
