//! Documents and paths at their limits. A native engine limits neither memory nor the fuel of its
//! own instructions.

use outboard_json::{Document, ENGINE};
use outboard_sdk::reply::encode;
use outboard_sdk::testing::{TestEngine, run_script};

fn engine_with(document: &str) -> TestEngine {
    let mut engine = run_script(&ENGINE, ".limits full");
    assert_eq!(engine.call(&["JSON.SET", "doc", "$", document]), Ok(encode(&())));
    engine
}

#[track_caller]
fn assert_refused(engine: &mut TestEngine, command: &[&str], words: &str) {
    let error = engine.call(command).map(drop).expect_err("the command must fail");
    assert!(error.contains(words), "{error}");
}

fn nested(levels: usize) -> String {
    "[".repeat(levels) + &"]".repeat(levels)
}

#[test]
fn no_write_makes_a_document_deeper_than_128_levels() {
    let document = format!(r#"{{"a":{},"b":[],"c":{{}}}}"#, nested(127));
    let engine = &mut engine_with(&document);
    let (fits, too_deep) = (nested(126), nested(127));
    for command in [
        &["JSON.SET", "doc", "$", &nested(129)][..],
        &["JSON.SET", "doc", "$", &nested(1_000_000)],
        &["JSON.SET", "doc", "$.b", &nested(128)],
        &["JSON.SET", "doc", "$.c.d", &too_deep],
        &["JSON.MSET", "doc", "$.b", "1", "doc", "$.c.d", &too_deep],
        &["JSON.MERGE", "doc", "$.c", &format!(r#"{{"d":{too_deep}}}"#)],
        &["JSON.ARRAPPEND", "doc", "$.b", "1", &too_deep, "2"],
        &["JSON.ARRINSERT", "doc", "$..*", "0", "[]"],
    ] {
        assert_refused(engine, command, "at most 128 levels");
    }
    assert_eq!(engine.call(&["JSON.GET", "doc"]), Ok(encode(&document)));
    assert_eq!(engine.call(&["JSON.SET", "doc", "$.c.d", &fits]), Ok(encode(&())));
    assert_eq!(engine.call(&["JSON.ARRAPPEND", "doc", ".b", &fits]), Ok(encode(&1)));
    assert_eq!(engine.run("JSON.DEL doc $..[?@==[]]"), "(integer) 3");
}

#[test]
fn a_reply_is_no_deeper_than_a_node_allows() {
    let engine = &mut engine_with(&nested(32));
    assert!(engine.call(&["JSON.RESP", "doc"]).is_ok());
    assert_refused(engine, &["JSON.RESP", "doc", "$"], "use JSON.GET");
}

#[test]
fn a_document_can_have_20_mib_and_no_write_makes_it_larger_than_256_mib() {
    let document = format!(r#"{{"a":[{}[]],"c":"{}"}}"#, "[],".repeat(300), "x".repeat(20 << 20));
    let engine = &mut engine_with(&format!(" {document} "));
    let long = format!(r#""{}""#, "y".repeat(1 << 20));
    for command in ["JSON.SET", "JSON.ARRAPPEND"] {
        assert_refused(engine, &[command, "doc", "$.a[*]", &long], "larger than 256 MiB");
    }
    assert!(engine.call(&["JSON.GET", "doc"]) == Ok(encode(&document)));
    let indent = " ".repeat(1 << 20);
    assert_refused(engine, &["JSON.GET", "doc", "INDENT", &indent, "$.a"], "larger than 512 MiB");
}

#[test]
fn a_path_that_explodes_is_refused() {
    let engine = &mut engine_with(&format!("{}\"{}\"{}", "[".repeat(128), "x".repeat(100_000), "]".repeat(128)));
    assert_refused(engine, &["JSON.GET", "doc", &format!("${}", "..*".repeat(20))], "too many times");
    let filters = format!("${}{}", "..[?@".repeat(16), "]".repeat(16));
    assert_refused(engine, &["JSON.GET", "doc", &filters], "too many times");
    let repeated = format!("$[{0}0][{0}0]", "0,".repeat(1500));
    assert_refused(&mut engine_with("[[1]]"), &["JSON.DEL", "doc", &repeated], "more than 2097152 values");
    for (path, words) in [
        (format!("${}{}", "[?@".repeat(1000), "]".repeat(1000)), "nested too deeply"),
        (format!("$[?{}@{}]", "(".repeat(1000), ")".repeat(1000)), "nested too deeply"),
        (format!("$[?{}@{}==1]", "length(".repeat(15), ")".repeat(15)), "wrong arguments for `length`"),
        ("$[?@=~'((a{100}){100}){100}']".to_owned(), "regular expression"),
        (".a".repeat(40_000), "longer than 64 KiB"),
    ] {
        assert_refused(engine, &["JSON.GET", "doc", &path], words);
    }
}

/// RedisJSON would match all of these strings.
#[test]
fn a_regular_expression_that_depends_on_unicode_is_refused() {
    for (subject, pattern, words) in [
        ("José", r"^\w+$", r"\w or \b covers only ASCII"),
        ("é", r"\bé", r"\w or \b covers only ASCII"),
        ("٣", r"\d", r"\d covers only ASCII"),
        ("a\u{a0}b", r"a\sb", r"\s covers only ASCII"),
        ("Émile", "(?i)émile", "(?i) covers only ASCII"),
        ("Émile", r"(?si:\xe9)", "(?i) covers only ASCII"),
        ("\u{212a}", "(?i)k", "(?i) covers only ASCII"),
        ("é", r"\p{L}", "not supported"),
        ("a", "a|((a{100}){100})", "not supported"),
    ] {
        let engine = &mut engine_with(&serde_json::json!([{"s": subject, "p": pattern}]).to_string());
        let literal = format!("$[?@.s =~ {}]", serde_json::json!(pattern));
        assert_refused(engine, &["JSON.DEL", "doc", &literal], words);
        assert_refused(engine, &["JSON.GET", "doc", "$[?@.s =~ @.p]"], words);
    }
}

#[test]
fn a_regular_expression_matches_other_characters_where_unicode_changes_nothing() {
    for (subject, pattern) in
        [("Thé 猫", "(?i)^th.*猫"), ("é 12", r"é\s\d+"), (r"é\w", r"é\\w"), ("Émile", "[éÉ](?P<i>m)"), ("Jo", r"\w+")]
    {
        let engine = &mut engine_with(&serde_json::json!([{"s": subject, "p": pattern, "n": 1}]).to_string());
        assert_eq!(engine.run("JSON.GET doc $[?@.s=~@.p].n"), r#""[1]""#, "{pattern}");
    }
}

#[test]
fn a_filter_builds_no_tree_of_a_large_value() {
    let engine = &mut engine_with(&format!(r#"[{{"id":1,"big":["{}"]}},2]"#, "x".repeat(2 << 20)));
    assert_eq!(engine.run("JSON.GET doc $..[?@==2]"), r#""[2]""#);
    assert_eq!(engine.run("JSON.GET doc $[?@.big&&@.id==1].id"), r#""[1]""#);
    assert_refused(engine, &["JSON.GET", "doc", "$[?@.big==[1]]"], "at most 1 MiB");
}

/// Among so many names, some have the same hash.
#[test]
fn a_large_object_loses_only_its_duplicates() {
    let members = |value: u32| Vec::from_iter((0..200_000u32).map(|n| format!(r#""{:x}":{value}"#, n.reverse_bits())));
    let (mut expected, later) = (members(0), members(1));
    let text = format!("{{{},{},{}}}", expected.join(","), later[7], later[0]);
    (expected[0], expected[7]) = (later[0].clone(), later[7].clone());
    assert!(Document::parse(text.as_bytes()).unwrap().text() == format!("{{{}}}", expected.join(",")).as_bytes());
}
