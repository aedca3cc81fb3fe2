//! Compares the engine `kv` with redis-server 7.0, whose error texts it has.
//!
//! - `generate.rs` makes random sequences from the syntax in the engine's manifest.
//! - `stories.txt` has corner cases that random sequences rarely reach. A story is a title and
//!   commands as for `redis-cli`. The line `...` waits for the keys that expire soon.
//! - `intended.rs` has the intended differences.

mod generate;
mod intended;

use std::time::SystemTime;

use kv::ENGINE;
use outboard_sdk::Protocol;

use crate::harness::{self, Dice, Server, Step, Timed};

const VERSION: &str = "7.0";
const SEEDS: u64 = 6000;

#[test]
#[ignore = "needs outside programs"]
fn outside_random_sequences_are_answered_as_by_redis() {
    compare_seeds(Protocol::Resp2);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_sequences_are_answered_as_by_redis_in_resp3() {
    compare_seeds(Protocol::Resp3);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_stories_are_answered_as_by_redis() {
    let stories = include_str!("stories.txt")
        .replace("now-5000ms", &(now_ms() - 5000).to_string())
        .replace("now-5s", &(now_ms() / 1000 - 5).to_string());
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        let mut comparison = Timed::new(&ENGINE, server(), protocol, intended::explain);
        for story in stories.split("\n\n") {
            let (title, lines) = story.split_once('\n').expect("a story has a title");
            comparison.compare(title, lines.lines().map(Step::line).collect());
        }
        let fill = Step::line("MSET").args((0..300).flat_map(|key| [format!("key:{key:03}"), key.to_string()]));
        let scans = ["", "COUNT 1", "COUNT 7 MATCH key:*1*", "COUNT 100000", "MATCH nobody"];
        let steps = [fill].into_iter().chain(scans.map(|options| Step::line(&format!("SCAN 0 {options}"))));
        comparison.compare("a scan returns every key, whatever the page size", steps.collect());
    }
}

fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis() as u64
}

/// Gives Redis the limits of the engine, so that both fail with the same errors.
fn server() -> Server {
    Server::of_version(VERSION, &["--databases", "1", "--proto-max-bulk-len", "1mb"])
}

fn compare_seeds(protocol: Protocol) {
    let mut comparison = Timed::new(&ENGINE, server().replies_only(), protocol, intended::explain);
    for (seed, _) in harness::seeds(SEEDS).filter(|(_, of_seed)| *of_seed == protocol) {
        comparison.compare(&format!("seed {seed}"), generate::sequence(Dice::new(seed), now_ms()));
    }
    if harness::seeds(SEEDS).map(|(seed, _)| seed).eq(0..SEEDS) {
        assert_all_was_reached(&comparison);
    }
}

/// Checks that the sequences covered all commands and errors. Otherwise they prove little.
fn assert_all_was_reached(Timed { seen, .. }: &Timed) {
    for name in ENGINE.commands.iter().map(|command| command.name).filter(|it| !intended::OWN_COMMANDS.contains(it)) {
        assert!(seen.succeeded.contains(name), "{name} never succeeded");
        assert!(seen.failed.contains(name), "{name} never failed");
    }
    let texts = [
        "ERR DB index is out of range",
        "ERR GT and LT options at the same time are not compatible",
        "ERR NX and XX, GT or LT options at the same time are not compatible",
        "ERR Unsupported option ",
        "ERR decrement would overflow",
        "ERR increment or decrement would overflow",
        "ERR invalid cursor",
        "ERR invalid expire time in 'expire' command",
        "ERR invalid expire time in 'getex' command",
        "ERR invalid expire time in 'psetex' command",
        "ERR invalid expire time in 'set' command",
        "ERR no such key",
        "ERR offset is out of range",
        "ERR source and destination objects are the same",
        "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
        "ERR syntax error",
        "ERR unknown command '",
        "ERR value is not an integer or out of range",
        "ERR value is out of range, value must between -2147483648 and 2147483647",
        "ERR wrong number of arguments for 'get' command",
        "ERR wrong number of arguments for 'mset' command",
    ];
    for text in texts {
        assert!(seen.errors.iter().any(|seen| seen.starts_with(text)), "no sequence caused the error {text:?}");
    }
    // The contract between host and engine defines errors as text, while Redis quotes any bytes.
    // `Value` replaces invalid UTF-8 as the engine must.
    assert!(seen.errors.iter().any(|seen| seen.contains('\u{fffd}')), "no error quoted invalid UTF-8");
    // The other differences depend on when Redis removes expired keys.
    for name in [intended::OTHER_RANDOM_KEY, intended::FOREIGN_CURSOR] {
        assert!(seen.intended.contains(name), "no sequence showed the intended difference: {name}");
    }
}
