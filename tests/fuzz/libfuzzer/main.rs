//! Runs the target that `FUZZ_TARGET` names under libFuzzer. `../src/lib.rs` has the command.

#![no_main]

use std::sync::LazyLock;

type Read = fn(&[u8]) -> bool;

/// The targets of the modules, whose own tests run them briefly.
const OF_MODULES: [(&str, Read); 8] = [
    ("json_text", outboard_json::fuzz::json_text),
    ("json_path", outboard_json::fuzz::json_path),
    ("json_stored", outboard_json::fuzz::json_stored),
    ("json_cbor", outboard_json::fuzz::json_cbor),
    ("search_aggregate", outboard_search::fuzz::aggregate),
    ("search_hybrid", outboard_search::fuzz::hybrid),
    ("search_query", outboard_search::fuzz::query),
    ("search_schema", outboard_search::fuzz::schema),
];

static CHOSEN: LazyLock<Read> = LazyLock::new(|| {
    let targets = || outboard_fuzz::TARGETS.iter().map(|target| (target.name, target.read)).chain(OF_MODULES);
    let name = std::env::var("FUZZ_TARGET").unwrap_or_default();
    let names: Vec<&str> = targets().map(|(name, _)| name).collect();
    targets().find(|target| target.0 == name).unwrap_or_else(|| panic!("set FUZZ_TARGET to one of {names:?}")).1
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    CHOSEN(bytes);
});
