//! The intended differences, which the header of `engines/kv-commands/src/lib.rs` lists.
//! [`explain`] recognizes those that occur in random sequences, and the tests show the others.

use std::collections::BTreeSet;

use kv::ENGINE;
use outboard_sdk::ReadTables;
use outboard_sdk::testing::TestEngine;
use outboard_test_support::{Connection, RedisServer, Value};

use crate::harness::{Mismatch, ask};

/// The commands on keys and strings that Redis 7.0 has and `kv` lacks. All except INCRBYFLOAT are
/// rarely used. INCRBYFLOAT computes with the machine's `long double`, so that even two builds of
/// Redis differ.
const MISSING: [&str; 10] =
    ["DUMP", "INCRBYFLOAT", "LCS", "MIGRATE", "MOVE", "OBJECT", "RESTORE", "RESTORE-ASKING", "SUBSTR", "SWAPDB"];

/// The commands that `kv` has and Redis does not.
pub(super) const OWN_COMMANDS: [&str; 5] =
    ["CAS", "HOUSEKEEPING", "HOUSEKEEPING-DUE", "HOUSEKEEPING-EXPIRES", "HOUSEKEEPING-WATCH"];

pub(super) const OTHER_RANDOM_KEY: &str = "RANDOMKEY returns other random keys";
pub(super) const FOREIGN_CURSOR: &str = "SCAN continues elsewhere from a cursor that it never returned";

/// The table of expiries (see `engines/kv-commands/src/record.rs`).
const EXPIRY: u32 = 2;

pub(super) fn explain(Mismatch { step, ours, theirs, engine, has_removed_expired }: Mismatch) -> Option<&'static str> {
    let now = engine.now_ms().to_be_bytes();
    let some_expired = has_removed_expired || !engine.tables().scan(EXPIRY, b"", Some(&now), 1, false).is_empty();
    let live = ask(engine, &["KEYS", "*"]);
    let is_live = |key: &Value| live.elements().contains(key);
    let are_live = |reply: &Value| matches!(reply, Value::Many('*', keys) if keys.iter().all(is_live));
    let counts_live =
        |reply: &Value| matches!(reply, Value::Line(':', _)) && reply.number() >= Some(live.elements().len() as f64);
    let is_foreign = |cursor: &Vec<u8>| !matches!(&cursor[..], b"" | b"0" | b"00" | b"+0" | b"-0");
    let scans_for_none = step.is("SCAN") && step.words.iter().any(|word| word.eq_ignore_ascii_case(b"none"));
    if step.is("RANDOMKEY") && is_live(ours) && is_live(theirs) {
        Some(OTHER_RANDOM_KEY)
    } else if step.is("SCAN") && step.words.get(1).is_some_and(is_foreign) && are_live(ours) && are_live(theirs) {
        // Redis iterates over its hash table, and `kv` in the order of its own hashes.
        Some(FOREIGN_CURSOR)
    } else if step.is("DBSIZE") && some_expired && counts_live(ours) && counts_live(theirs) {
        // Redis removes them in the background, and `kv` while it writes.
        Some("DBSIZE counts expired keys until they are removed")
    } else if scans_for_none && some_expired && !theirs.is_error() && *ours == Value::Many('*', Vec::new()) {
        // Redis checks the expiry only when it looks up the type, which then is "none".
        Some("SCAN TYPE none returns no expired keys")
    } else {
        None
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_commands_on_keys_and_strings_that_kv_lacks_are_these() {
    let (_server, mut redis, mut engine) = sides();
    let mut lacking = BTreeSet::new();
    for category in ["keyspace", "string"] {
        let Value::Many('*', names) = redis.ask(&["COMMAND", "LIST", "FILTERBY", "ACLCAT", category]) else {
            panic!("Redis lists its commands");
        };
        for name in names {
            let Value::Bulk(name) = name else { panic!("a name is text, not {name:?}") };
            let name = String::from_utf8(name).expect("names are ASCII").to_ascii_uppercase();
            // `OBJECT|FREQ` is a subcommand of OBJECT.
            lacking.insert(name.split('|').next().unwrap_or_default().to_owned());
        }
    }
    lacking.retain(|name| ENGINE.command(name.as_bytes()).is_none());
    assert_eq!(lacking, MISSING.map(str::to_owned).into());
    for name in MISSING {
        let unknown = error(&format!("ERR unknown command '{name}', with args beginning with: 'k' "));
        assert_eq!(ask(&mut engine, &[name, "k"]), unknown);
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_lacks_the_commands_that_are_kvs_own() {
    let (_server, mut redis, mut engine) = sides();
    for name in OWN_COMMANDS {
        assert_eq!(redis.ask(&[name]), error(&format!("ERR unknown command '{name}', with args beginning with: ")));
    }
    assert_eq!(ask(&mut engine, &["SET", "k", "old"]), ok());
    assert_eq!(ask(&mut engine, &["CAS", "k", "old", "new"]), integer(1));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_keys_are_shorter_than_64_kib() {
    let (_server, mut redis, mut engine) = sides();
    for (bytes, answer) in [(65_280, ok()), (65_281, error("ERR key is too long"))] {
        let set = ["SET".to_owned(), "k".repeat(bytes), "v".to_owned()];
        assert_eq!((redis.ask(&set), ask(&mut engine, &set)), (ok(), answer), "{bytes} bytes");
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_values_are_no_longer_than_1_mib() {
    let (_server, mut redis, mut engine) = sides();
    for (offset, answer) in [
        ("1048575", integer(1 << 20)),
        ("1048576", error("ERR string exceeds maximum allowed size (proto-max-bulk-len)")),
    ] {
        let set = ["SETRANGE", "k", offset, "v"];
        assert_eq!(ask(&mut engine, &set), answer);
        assert!(!redis.ask(&set).is_error());
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_flush_removes_15_000_keys_at_most_and_else_none() {
    const LIMIT: usize = 15_000;
    let (_server, mut redis, mut engine) = sides();
    for (keys, flush) in [(LIMIT, "FLUSHALL"), (LIMIT, "FLUSHDB"), (LIMIT + 1, "FLUSHALL"), (LIMIT + 1, "FLUSHDB")] {
        let pairs = (0..keys).flat_map(|key| [format!("key:{key}"), String::new()]);
        let fill: Vec<String> = std::iter::once("MSET".to_owned()).chain(pairs).collect();
        let (answer, left) = if keys > LIMIT {
            (error("ERR too many keys to remove with one command; remove them in pages, with SCAN and UNLINK"), keys)
        } else {
            (ok(), 0)
        };
        assert_eq!((redis.ask(&fill), ask(&mut engine, &fill)), (ok(), ok()));
        assert_eq!((redis.ask(&[flush]), ask(&mut engine, &[flush])), (ok(), answer), "{flush} of {keys}");
        assert_eq!((redis.ask(&["DBSIZE"]), ask(&mut engine, &["DBSIZE"])), (integer(0), integer(left as i64)));
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_there_is_one_database() {
    let (_server, mut redis, mut engine) = sides();
    assert_eq!((redis.ask(&["SET", "k", "v"]), ask(&mut engine, &["SET", "k", "v"])), (ok(), ok()));
    let copy = ["COPY", "k", "l", "DB", "1"];
    assert_eq!((redis.ask(&copy), ask(&mut engine, &copy)), (integer(1), error("ERR DB index is out of range")));
}

#[test]
fn keys_come_in_the_order_of_their_bytes() {
    let mut engine = TestEngine::new(&ENGINE);
    assert_eq!(ask(&mut engine, &["MSET", "c", "", "a", "", "b", ""]), ok());
    let bulk = |text: &str| Value::Bulk(text.as_bytes().to_vec());
    assert_eq!(ask(&mut engine, &["KEYS", "*"]), Value::Many('*', ["a", "b", "c"].map(bulk).into()));
}

fn sides() -> (RedisServer, Connection, TestEngine) {
    let server = RedisServer::of_version(super::VERSION, &[]);
    let redis = server.connect();
    (server, redis, TestEngine::new(&ENGINE))
}

fn ok() -> Value {
    Value::Line('+', "OK".to_owned())
}

fn integer(number: i64) -> Value {
    Value::Line(':', number.to_string())
}

fn error(text: &str) -> Value {
    Value::Line('-', text.to_owned())
}
