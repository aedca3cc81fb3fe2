//! Runs every decoder of untrusted bytes briefly: none may panic or decode a value differently from
//! what was encoded, and the samples must be valid.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use outboard_fuzz::samples::samples;
use outboard_fuzz::short_run::{corpus, run};
use outboard_fuzz::{TARGETS, Target};
use outboard_test_support::{Tier, both_tiers};
use std::collections::BTreeSet;

fn check(name: &str, tier: Tier) {
    let target: &Target = TARGETS.iter().find(|target| target.name == name).unwrap();
    let statistics = run(&Target { tries: tier.pick(target.tries / 4, target.tries), ..*target }).unwrap();
    assert!(statistics.files_read > 0, "{name}: no file of the corpus is valid: {statistics:?}");
    assert!(statistics.read > 0, "{name}: no modified input is valid: {statistics:?}");
}

macro_rules! targets {
    ($($name:ident)*) => {$(
        fn $name(tier: Tier) {
            check(stringify!($name), tier);
        }
        both_tiers!($name);
    )*};
}

targets! {
    peer client protocol_1 entry bulk join redis log snapshot table_files archive component
    json msgpack structs pattern lua compiler hyperloglog restore rdb indexes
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
