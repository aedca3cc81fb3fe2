//! Tests the intended differences that do not occur in random sequences, on both sides. The header
//! of `engines/kv-commands/src/lib.rs` lists them.

use std::collections::BTreeSet;

use kv::ENGINE;
use outboard_sdk::Protocol;
use outboard_test_support::{Connection, RedisServer, Value};

use crate::redis::native::Native;
use crate::redis::real;

/// The commands on keys and strings that Redis 7.0 has and `kv` lacks. All except INCRBYFLOAT are
/// rarely used. INCRBYFLOAT computes with the machine's `long double`, so that even two builds of
/// Redis differ.
const MISSING: [&str; 10] =
    ["DUMP", "INCRBYFLOAT", "LCS", "MIGRATE", "MOVE", "OBJECT", "RESTORE", "RESTORE-ASKING", "SUBSTR", "SWAPDB"];

/// The commands that `kv` has and Redis does not.
pub(crate) const OWN_COMMANDS: [&str; 5] =
    ["CAS", "HOUSEKEEPING", "HOUSEKEEPING-DUE", "HOUSEKEEPING-EXPIRES", "HOUSEKEEPING-WATCH"];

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
        assert_eq!(engine.answer(&[name, "k"]), unknown);
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_lacks_the_commands_that_are_kvs_own() {
    let (_server, mut redis, mut engine) = sides();
    for name in OWN_COMMANDS {
        assert_eq!(redis.ask(&[name]), error(&format!("ERR unknown command '{name}', with args beginning with: ")));
    }
    assert_eq!(engine.answer(&["SET", "k", "old"]), ok());
    assert_eq!(engine.answer(&["CAS", "k", "old", "new"]), integer(1));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_keys_are_shorter_than_64_kib() {
    let (_server, mut redis, mut engine) = sides();
    for (bytes, answer) in [(65_280, ok()), (65_281, error("ERR key is too long"))] {
        let set = ["SET".to_owned(), "k".repeat(bytes), "v".to_owned()];
        assert_eq!((redis.ask(&set), engine.answer(&set)), (ok(), answer), "{bytes} bytes");
    }
}

/// The other tests set the limit of Redis to that of the engine.
#[test]
#[ignore = "needs outside programs"]
fn outside_values_are_no_longer_than_1_mib() {
    let (_server, mut redis, mut engine) = sides();
    assert_eq!(redis.ask(&["CONFIG", "SET", "proto-max-bulk-len", "512mb"]), ok());
    for (offset, answer) in [
        ("1048575", integer(1 << 20)),
        ("1048576", error("ERR string exceeds maximum allowed size (proto-max-bulk-len)")),
    ] {
        let set = ["SETRANGE", "k", offset, "v"];
        assert_eq!(engine.answer(&set), answer);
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
        assert_eq!((redis.ask(&fill), engine.answer(&fill)), (ok(), ok()));
        assert_eq!((redis.ask(&[flush]), engine.answer(&[flush])), (ok(), answer), "{flush} of {keys}");
        assert_eq!((redis.ask(&["DBSIZE"]), engine.answer(&["DBSIZE"])), (integer(0), integer(left as i64)));
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_there_is_one_database() {
    let (_server, mut redis, mut engine) = sides();
    assert_eq!((redis.ask(&["SET", "k", "v"]), engine.answer(&["SET", "k", "v"])), (ok(), ok()));
    let copy = ["COPY", "k", "l", "DB", "1"];
    assert_eq!((redis.ask(&copy), engine.answer(&copy)), (integer(1), error("ERR DB index is out of range")));
}

#[test]
fn keys_come_in_the_order_of_their_bytes() {
    let mut engine = Native::new(Protocol::Resp3);
    assert_eq!(engine.answer(&["MSET", "c", "", "a", "", "b", ""]), ok());
    let bulk = |text: &str| Value::Bulk(text.as_bytes().to_vec());
    assert_eq!(engine.answer(&["KEYS", "*"]), Value::Many('*', ["a", "b", "c"].map(bulk).into()));
}

fn sides() -> (RedisServer, Connection, Native) {
    let server = real::start();
    let redis = server.connect();
    (server, redis, Native::new(Protocol::Resp3))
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
