//! Keys, values, documents and queries near their limits.

use crate::{call, resp2_engine};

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
fn a_large_document_is_indexed_unless_it_has_too_many_words() {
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

    let words: String = (0..70_000).map(|number| format!("w{number} ")).collect();
    call(&mut engine, &["JSON.SET", "wordy", "$", &format!(r#"{{"t":"{words}"}}"#)]);
    let info = call(&mut engine, &["FT.INFO", "i"]).join(" ");
    assert!(info.contains("num_docs 1 ") && info.contains("more than 65536 different words"), "{info}");

    call(&mut engine, &["JSON.SET", "long", "$", &format!(r#"{{"t":[{}""]}}"#, r#""","#.repeat(1 << 18))]);
    let info = call(&mut engine, &["FT.INFO", "i"]).join(" ");
    assert!(info.contains("num_docs 1 ") && info.contains("more than 262144 values"), "{info}");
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
