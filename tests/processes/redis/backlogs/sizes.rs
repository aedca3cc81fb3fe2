//! Measures how many elements one entry handles on a node with the default limits, and which limit
//! ends it. `host/docs/reference/limits.md` shows the result. `ROWS` selects rows by the beginning
//! of their names.
//!
//! ```text
//! cargo test --release -p outboard --test processes -- --ignored --nocapture backlogs::sizes
//! ```

use super::commands::{self, Outcome, Scenario};
use super::{selected, start_cluster};
use std::time::Duration;

/// The name of a scenario, the size at which the search begins, and the largest that it tries.
const SEARCHES: &[(&str, Scenario, usize, usize)] = &[
    ("script: redis.call('set') in a loop, keys", commands::script_of_sets, 200_000, 3_200_000),
    ("multi: SET, commands", commands::multi_of_sets, 100_000, 800_000),
    ("del: keys", commands::del, 200_000, 1_600_000),
    ("zremrangebyscore: half of a set, removed members", commands::zremrangebyscore, 1_000_000, 2_000_000),
    ("zunionstore: stored members", commands::zunionstore, 200_000, 1_600_000),
    ("lrem: searched elements of 1 KB", commands::lrem, 500_000, 1_000_000),
    ("xreadgroup: entries", commands::xreadgroup, 400_000, 800_000),
    ("cjson: decoded and encoded bytes", commands::cjson, 8_000_000, 32_000_000),
];

/// These rows of the manual's table depend on the fuel and the memory that the engine needs.
#[test]
fn the_sizes_in_the_manual_succeed() {
    let rows: [(&str, Scenario, usize); 4] = [
        ("XREADGROUP", commands::xreadgroup, 600_000),
        ("DEL", commands::del, 600_000),
        ("ZUNIONSTORE", commands::zunionstore, 800_000),
        ("cjson", commands::cjson, 16_000_000),
    ];
    for (name, scenario, size) in rows {
        assert_eq!(scenario(&mut start_cluster(1).redis_client(1), size).err(), None, "{name} with {size}");
    }
}

/// What a search has found so far.
#[derive(Default, PartialEq, Debug)]
struct Bounds {
    /// The largest size that has worked, and its time.
    works: Option<(usize, Duration)>,
    /// The smallest size that has failed, and its error.
    fails: Option<(usize, String)>,
}

/// Doubles or halves the size until one works and one fails, and then tries the one between them.
fn search(first: usize, cap: usize, mut attempt: impl FnMut(usize) -> Outcome) -> Bounds {
    let mut bounds = Bounds::default();
    let mut size = first;
    loop {
        match attempt(size) {
            Ok(took) => bounds.works = Some((size, took)),
            Err(error) => bounds.fails = Some((size, error)),
        }
        size = match (&bounds.works, &bounds.fails) {
            (Some((works, _)), Some((fails, _))) if 2 * fails > 3 * works + 1 => works.midpoint(*fails),
            (Some(_), None) if size < cap => cap.min(2 * size),
            (None, Some(_)) if size > 100 => size / 2,
            _ => return bounds,
        };
    }
}

#[test]
fn a_search_ends_within_a_factor_of_one_and_a_half_or_at_its_cap() {
    let sizes = |limit: usize| {
        let found = search(1_000, 8_000, |size| if size <= limit { Ok(Duration::ZERO) } else { Err(String::new()) });
        (found.works.map(|(size, _)| size), found.fails.map(|(size, _)| size))
    };
    assert_eq!([2_500, 3_500].map(sizes), [(Some(2_000), Some(3_000)), (Some(3_000), Some(4_000))]);
    assert_eq!([0, 300, 9_000].map(sizes), [(None, Some(62)), (Some(250), Some(375)), (Some(8_000), None)]);
}

#[test]
#[ignore = "a benchmark that takes minutes and writes gigabytes"]
fn of_one_entry_manually() {
    println!("\n| scenario | works | seconds | fails | error |\n| --- | --- | --- | --- | --- |");
    for &(name, scenario, first, cap) in selected(SEARCHES, |search| search.0) {
        // On a new node, no earlier attempt has left garbage or caused a command to be held back.
        let found = search(first, cap, |size| scenario(&mut start_cluster(1).redis_client(1), size));
        let Some((works, took)) = found.works else { panic!("{name} fails at every size: {:?}", found.fails) };
        let seconds = took.as_secs_f64();
        match found.fails {
            Some((fails, error)) => println!("| {name} | {works} | {seconds:.1} | {fails} | {error} |"),
            None => println!("| {name} | more than {works} | {seconds:.1} | | |"),
        }
    }
}
