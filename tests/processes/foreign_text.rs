//! Text from an engine or a client cannot forge a line in a node's log or in the output of a
//! command, and no terminal executes it.

use crate::OUTBOARD;
use outboard_client::Client;
use outboard_tests::{Cluster, runtime, wait_for, write_file};

/// The message with which `chaos-2` panics for keys that begin with `trap`.
const PANIC: &str = "this engine fails for such keys";
/// A text of the same length.
const FORGERY: &str = "ž\nFORGED x=1\r\x1b[2J\u{9b}\u{2028}\u{202e}.....";

/// Starts a node that runs `kv`, switches it to an engine whose panic message is [`FORGERY`], and
/// lets that engine panic. The cluster then returns to `kv`.
fn after_a_panic(log_format: &str) -> Cluster {
    let cluster = Cluster::create(OUTBOARD, 1).with_arguments(["--log-format", log_format]).started();
    let mut engine = outboard_test_engines::CHAOS_2.to_vec();
    let at = engine.windows(PANIC.len()).position(|part| part == PANIC.as_bytes()).expect("it has this message");
    engine[at..][..PANIC.len()].copy_from_slice(FORGERY.as_bytes());
    let file = cluster.folder().join("forger.wasm").display().to_string();
    write_file(&file, engine);
    cluster.run(["engine", "upgrade", &file, "--trial", "0s"]).ok();
    assert_harmless(&cluster.run(["put", "trap", "v"]).stderr);
    wait_for("the way back", || cluster.run(["engine", "status"]).text().contains("returned to kv").then_some(()));
    cluster
}

#[track_caller]
fn assert_harmless(output: &str) {
    let is_harmful = |it: char| it != '\n' && it.is_control() || matches!(it, '\u{2028}' | '\u{202e}');
    assert!(!output.contains(is_harmful) && !output.contains("\nFORGED"), "{output:?}");
}

/// Asserts that the commands which show the last change of the engine quote the forgery harmlessly.
fn assert_is_quoted_harmlessly(cluster: &Cluster) {
    for command in [&["engine", "status"][..], &["engine", "history"], &["engine", "history", "-o", "json"]] {
        let shown = cluster.run(command).ok();
        assert!(shown.text().contains("FORGED"), "{shown}");
        assert_harmless(shown.text());
    }
    assert_harmless(cluster.run(["status"]).ok().text());
    assert_harmless(cluster.run(["shell", "--exec", ":status"]).ok().text());
}

#[test]
fn a_panic_and_the_reason_of_a_client_forge_nothing_in_the_text_log_and_the_output() {
    let cluster = after_a_panic("text");
    assert_is_quoted_harmlessly(&cluster);
    cluster.run(["engine", "upgrade", "kv-basic", "--trial", "0s"]).ok();
    runtime().block_on(async {
        let client = Client::new(&cluster.client_context(), cluster.client_options()).expect("a valid context");
        client.end_engine_change(false, FORGERY).await.expect("the cluster returns");
    });
    assert_is_quoted_harmlessly(&cluster);
    let log = cluster.log(1);
    assert_harmless(&log);
    let line = log.lines().find(|line| line.contains(" ERROR outboard::engine: \"")).expect("the panic is logged");
    assert!(line.ends_with(r#"ž\nFORGED x=1\r\x1b[2J\u{9b}\u{2028}\u{202e}....." engine="chaos-2""#), "{line}");
}

#[test]
fn the_json_log_has_the_message_of_a_panic_unchanged() {
    let log = after_a_panic("json").log(1);
    let events = log.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {line}")));
    let events: Vec<serde_json::Value> = events.collect();
    assert!(events.iter().any(|event| event["message"].as_str().is_some_and(|text| text.ends_with(FORGERY))), "{log}");
}
