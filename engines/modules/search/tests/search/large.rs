//! Keys, values, documents and queries near their limits.

use outboard_sdk::testing::TestEngine;

use crate::stored::{hex, own_records};
use crate::vectors::blob;
use crate::{call, flat, resp2_engine};

#[test]
fn long_keys_tags_and_words_are_found_exactly() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA g TAG SORTABLE t TEXT");
    let (key, long) = ("k".repeat(65_280), "x".repeat(100_000));
    call(&mut engine, &["HSET", &key, "g", &format!("{long}a"), "t", &format!("{long}a")]);
    call(&mut engine, &["HSET", "other", "g", &format!("{long}b"), "t", &format!("{long}b")]);
    for query in [format!("@g:{{{long}a}}"), format!("{long}a"), format!("{long}a*"), "@g:{*xa}".to_owned()] {
        assert_eq!(call(&mut engine, &["FT.SEARCH", "i", &query, "NOCONTENT"]), ["1", &key]);
    }
    assert_eq!(call(&mut engine, &["FT.SEARCH", "i", &long]), ["0"]);
}

#[test]
fn a_large_document_is_indexed() {
    let mut engine = resp2_engine();
    engine.run(".limits full");
    engine.run("FT.CREATE i ON JSON SCHEMA $.t AS t TEXT NOSTEM");
    let deep = format!("{}{}", "[".repeat(127), "]".repeat(127));
    let document = format!(r#"{{"t":"needle","deep":{deep},"blob":"{}"}}"#, "x".repeat(15 << 20));
    call(&mut engine, &["JSON.SET", "large", "$", &document]);
    assert_eq!(
        call(&mut engine, &["FT.SEARCH", "i", "needle", "RETURN", "1", "$.deep"]),
        ["1", "large", "$.deep", &deep]
    );
}

#[test]
fn long_values_sort_by_all_their_bytes() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA g TAG s TAG SORTABLE t TEXT u TEXT SORTABLE UNF");
    let value = |number: u32| format!("{}{number:02}", "x".repeat(2_000));
    for number in (0..40).map(|step| step * 7 % 40) {
        let value = value(number);
        call(&mut engine, &["HSET", &number.to_string(), "g", &value, "s", &value, "t", &value, "u", &value]);
    }

    for field in ["g", "s", "t", "u"] {
        let search = ["FT.SEARCH", "i", "*", "NOCONTENT", "SORTBY", field];
        assert_eq!(call(&mut engine, &[&search[..], &["LIMIT", "0", "3"]].concat()), ["40", "0", "1", "2"], "{field}");
        let last = call(&mut engine, &[&search[..], &["DESC", "WITHSORTKEYS", "LIMIT", "0", "1"]].concat());
        assert_eq!(last, ["40", "39", &format!("${}", value(39))], "{field}");
    }
}

/// Returns a document whose vectors have 1,536 dimensions. Each begins with one of these numbers.
fn chunks(numbers: impl Iterator<Item = u32>) -> String {
    let vectors: Vec<String> = numbers.map(|number| format!("[{number}{}]", ",0".repeat(1_535))).collect();
    format!(r#"{{"g":"x","v":[{}]}}"#, vectors.join(","))
}

fn create_for_chunks(engine: &mut TestEngine, algorithm: &str) {
    engine.run(".limits full");
    let field = format!("$.v[*] AS v VECTOR {algorithm} 6 TYPE FLOAT32 DIM 1536 DISTANCE_METRIC L2");
    assert_eq!(engine.run(&format!("FT.CREATE i ON JSON SCHEMA $.g AS g TAG {field}")), "OK");
}

/// Returns the key that is nearest to a vector of [`chunks`], and its distance.
fn nearest(engine: &mut TestEngine, number: u32) -> Vec<String> {
    let mut target = vec![0.0; 1_536];
    target[0] = number.into();
    let target = blob(&target);
    let words = ["FT.SEARCH", "i", "*=>[KNN 1 @v $v AS d]", "RETURN", "1", "d", "DIALECT", "2", "PARAMS", "2", "v"];
    let words: Vec<&[u8]> = words.into_iter().map(str::as_bytes).chain([&target[..]]).collect();
    flat(&engine.call(&words).expect("a reply"))
}

/// A record has room for 170 of these vectors.
#[test]
fn a_document_with_many_vectors_is_found_by_each_of_them() {
    for algorithm in ["FLAT", "HNSW"] {
        let mut engine = resp2_engine();
        create_for_chunks(&mut engine, algorithm);
        call(&mut engine, &["JSON.SET", "other", "$", &chunks(1_000..1_001)]);

        for count in [170, 180, 341, 340, 1] {
            call(&mut engine, &["JSON.SET", "many", "$", &chunks(0..count)]);
            assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "@g:{x}", "LIMIT", "0", "0"]), ["2"], "{count}");
            for (number, distance) in [(0, "0"), (count / 2, "0"), (count - 1, "0"), (count + 1, "4")] {
                assert_eq!(nearest(&mut engine, number), ["1", "many", "d", distance], "{number} of {count}");
            }
        }
    }
}

/// Never change these keys and sizes: a module that writes other records has a new layout.
#[test]
fn vectors_beyond_one_record_have_the_fourth_layout() {
    let mut engine = resp2_engine();
    create_for_chunks(&mut engine, "FLAT");
    let mut parts_of = |count: u32| {
        call(&mut engine, &["JSON.SET", "many", "$", &chunks(0..count)]);
        let parts = own_records(&engine).filter(|(table, key, _)| *table != 0 && key[0] == 9);
        let parts = parts.map(|(_, key, value)| format!("{} {} {}", hex(key), value.len(), hex(&value[..4])));
        let layouts = engine.tables().reported_layouts();
        (parts.collect::<Vec<_>>(), layouts.iter().any(|layout| layout.to_string() == "redis/1+search/4"))
    };

    let first = "0900010000000000000001 1044480 00000000".to_owned();
    let second = "090001000000000000000100000001 61440 00002a43".to_owned();
    assert_eq!(parts_of(170), (vec![first.clone()], false));
    assert_eq!(parts_of(180), (vec![first, second], true));
    assert_eq!(parts_of(0), (vec![], true));
}

#[test]
fn a_query_that_is_too_deep_or_too_long_is_refused() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA g TAG t TEXT");
    engine.run("HSET k g t9999 t cat,dog");
    let tags =
        |count| format!("@g:{{{}}}", (0..count).map(|number| format!("t{number}")).collect::<Vec<_>>().join("|"));
    // Each repetition has two levels, and each level has a weight.
    let nested = |times| {
        let end = ")=>{$weight: 2; $slop: 9})=>{$weight: 0.5}";
        format!("{}dog{}", "(cat (fox | ".repeat(times), end.repeat(times))
    };
    for query in [tags(30_000), nested(128), format!("{}*", "-".repeat(256))] {
        assert_eq!(call(&mut engine, &["FT.SEARCH", "i", &query, "NOCONTENT"]), ["1", "k"]);
    }
    for query in [
        tags(40_000),
        nested(129),
        format!("{}*", "-".repeat(257)),
        "(".repeat(500_000),
        "-".repeat(500_000),
        "@t:".repeat(200_000),
        "a ".repeat(400_000),
        "1 ".repeat(400_000),
    ] {
        let error = engine.call(&["FT.SEARCH", "i", &query]).expect_err("a refusal");
        assert!(error.starts_with("ERR a query has at most"), "{error}");
    }
}

#[test]
fn an_aggregation_that_is_too_deep_or_too_large_is_refused() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA g TAG");
    engine.run(".repeat 60 HSET k{n} g t{n}");
    let mut aggregate = |steps: &str| engine.call(&format!("FT.AGGREGATE i * {steps}").split(' ').collect::<Vec<_>>());
    let doubled = |times| "APPLY format('%s%s',@g,@g) AS g ".repeat(times);
    for steps in [format!("FILTER {}1", "0||".repeat(5_000)), format!("{}SORTBY 1 @g MAX 2", doubled(19))] {
        assert!(aggregate(&steps).is_ok());
    }
    for steps in [format!("FILTER {}", "(".repeat(100_000)), format!("FILTER {}", "1+".repeat(200_000)), doubled(65)] {
        assert!(aggregate(&steps).is_err_and(|error| error.contains("has at most")));
    }
    let holders = ["LIMIT 0 60", "SORTBY 1 @g MAX 60", "GROUPBY 1 @g", "GROUPBY 0 REDUCE TOLIST 1 g"];
    for steps in holders.map(|last| doubled(19) + last).into_iter().chain([doubled(40) + "LIMIT 0 0"]) {
        assert!(aggregate(&steps).is_err_and(|error| error.contains("more than 48 MiB")));
    }
}
