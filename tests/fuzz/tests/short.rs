//! Runs every decoder of untrusted bytes briefly: none may panic or decode a value differently from
//! what was encoded, and the samples must be valid.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use outboard_fuzz::samples::samples;
use outboard_fuzz::short_run::{corpus, run};
use outboard_fuzz::{TARGETS, Target};
use outboard_test_support::by_tier;
use std::collections::BTreeSet;

fn check(name: &str) {
    let target: &Target = TARGETS.iter().find(|target| target.name == name).unwrap();
    let statistics = run(&Target { tries: by_tier(target.tries / 4, target.tries), ..*target }).unwrap();
    assert!(statistics.files_read > 0, "{name}: no file of the corpus is valid: {statistics:?}");
    assert!(statistics.read > 0, "{name}: no modified input is valid: {statistics:?}");
}

#[test]
fn frames_of_peers() {
    check("peer");
}

#[test]
fn requests_and_responses() {
    check("client");
}

#[test]
fn messages_of_protocol_1() {
    check("protocol_1");
}

#[test]
fn commands_in_entries() {
    check("entry");
}

#[test]
fn first_frames_of_streams() {
    check("bulk");
}

#[test]
fn tokens_and_join_messages() {
    check("join");
}

#[test]
fn redis_commands() {
    check("redis");
}

#[test]
fn modified_logs() {
    check("log");
}

#[test]
fn received_snapshots() {
    check("snapshot");
}

#[test]
fn files_of_archives() {
    check("archive");
}

#[test]
fn pushed_components() {
    check("component");
}

#[test]
fn json_in_scripts() {
    check("json");
}

#[test]
fn msgpack_in_scripts() {
    check("msgpack");
}

#[test]
fn structs_in_scripts() {
    check("structs");
}

#[test]
fn patterns_in_scripts() {
    check("pattern");
}

#[test]
fn sources_of_scripts() {
    check("lua");
}

#[test]
fn chunks_of_lua() {
    check("compiler");
}

#[test]
fn strings_as_hyperloglogs() {
    check("hyperloglog");
}

#[test]
fn payloads_of_restore() {
    check("restore");
}

#[test]
fn rdb_files() {
    check("rdb");
}

#[test]
fn every_target_has_a_corpus_with_all_samples() {
    for target in &TARGETS {
        let files: BTreeSet<String> = corpus(target)
            .unwrap()
            .iter()
            .map(|(path, _)| path.file_name().unwrap().to_str().unwrap().to_owned())
            .collect();
        for (name, _) in samples(target.name) {
            assert!(files.contains(name), "{}/{name} is missing; run: cargo run --bin outboard-fuzz", target.name);
        }
    }
}
