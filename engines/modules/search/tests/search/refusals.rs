//! Documents beyond the limits of an index. Their writes fail, or else the searches do.

use outboard_sdk::testing::TestEngine;

use crate::{call, resp2_engine};

const CREATE: &str = "FT.CREATE i ON JSON SCHEMA $.g AS g TAG $.t AS t TEXT NOSTEM $.n AS n NUMERIC \
                      $.v[*] AS v VECTOR FLAT 6 TYPE FLOAT64 DIM 4096 DISTANCE_METRIC L2";

/// Returns a document for each limit, and a part of its error.
fn documents() -> Vec<(String, &'static str)> {
    let list = |count: u32, item: &dyn Fn(u32) -> String| (0..count).map(item).collect::<Vec<_>>().join(",");
    let vector = format!("[{}]", list(4_096, &|_| "1".into()));
    vec![
        (too_many_words(), "more than 65536 different words"),
        (format!(r#"{{"n":[{}]}}"#, list(66_000, &|it| it.to_string())), "more than 65536 different words"),
        (format!(r#"{{"g":[{}]}}"#, list(1_000, &|it| format!(r#""{it:01000}""#))), "or 900 KiB of them"),
        (format!(r#"{{"n":[{}]}}"#, list(262_145, &|_| "1".into())), "more than 262144 values"),
        (format!(r#"{{"v":[{}]}}"#, list(513, &|_| vector.clone())), "more than 16 MiB of vectors"),
    ]
}

fn too_many_words() -> String {
    format!(r#"{{"t":"{}"}}"#, (0..66_000).map(|number| format!("w{number} ")).collect::<String>())
}

fn engine() -> TestEngine {
    let mut engine = resp2_engine();
    engine.run(".limits full");
    call(&mut engine, &["JSON.SET", "small", "$", r#"{"g":"x"}"#]);
    engine
}

#[test]
fn a_write_that_an_index_cannot_take_fails_and_changes_nothing() {
    let mut engine = engine();
    assert_eq!(engine.run(CREATE), "OK");
    for (document, reason) in documents() {
        let error = engine.call(&["JSON.SET", "small", "$", &document]).expect_err(reason);
        assert!(error.starts_with("ERR the index i cannot take the document: ") && error.contains(reason), "{error}");
        assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "@g:{x}"]), ["1", "small", "$", r#"{"g":"x"}"#]);
    }
}

#[test]
fn searches_fail_while_an_index_cannot_take_an_existing_key() {
    let altered = ["FT.CREATE i ON JSON SCHEMA $.g AS g TAG", "FT.ALTER i SCHEMA ADD $.t AS t TEXT NOSTEM"];
    for commands in [&[CREATE][..], &altered] {
        let mut engine = engine();
        call(&mut engine, &["JSON.SET", "large", "$", &too_many_words()]);
        for command in commands {
            assert_eq!(engine.run(command), "OK");
        }
        engine.sleep_ms(0);

        for command in ["FT.SEARCH i *", "FT.AGGREGATE i *", "FT.DROPINDEX i DD"] {
            let error = engine.run(command);
            assert!(error.contains("the index i lacks 1 keys") && error.contains("key 'large'"), "{error}");
        }
        call(&mut engine, &["JSON.DEL", "large", "$"]);
        assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "*", "NOCONTENT"]), ["1", "small"]);
    }
}

#[test]
fn a_dropped_index_refuses_no_write_and_does_not_return_without_that_key() {
    let mut engine = engine();
    engine.run(".repeat 600 JSON.SET k{n} $ {}");
    assert_eq!(engine.run(CREATE), "OK");
    engine.sleep_ms(0);
    assert_eq!(engine.run("FT.DROPINDEX i"), "OK");
    call(&mut engine, &["JSON.SET", "large", "$", &too_many_words()]);

    assert_eq!(engine.run(CREATE), "OK");
    engine.sleep_ms(0);
    let error = engine.run("FT.SEARCH i *");
    assert!(error.contains("the index i lacks 1 keys"), "{error}");
}
