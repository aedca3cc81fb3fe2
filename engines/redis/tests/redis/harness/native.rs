//! Runs commands on the engine, and checks the rules that hold for all of them.

use std::time::SystemTime;

use outboard_sdk::testing::{MemoryTables, TestEngine};
use outboard_sdk::{Moment, Pair, Protocol, ReadTables, Tables};
use redis_commands::DATABASES;
use redis_engine::ENGINE;

use super::{Outcome, Runner, Value};

/// Returns an engine with empty tables.
pub(crate) fn engine() -> TestEngine {
    TestEngine::new(&ENGINE)
}

pub(super) fn engine_at_present<R: Runner>(protocol: Protocol) -> R {
    let mut engine = R::at(SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis() as u64);
    engine.context_mut().protocol = protocol;
    engine.context_mut().may_wait = false;
    engine.context_mut().keeps_going = true;
    engine
}

pub(super) fn run(engine: &mut impl Runner, words: &[Vec<u8>]) -> Outcome {
    if words[0] == b"SELECT" {
        engine.context_mut().database = String::from_utf8_lossy(&words[1]).parse().expect("SELECT has a number");
        return Outcome { reply: Value::parse(b"+OK\r\n"), events: Vec::new(), messages: Vec::new() };
    }
    let result = engine.apply(words);
    if result.is_err() {
        assert_fails_before_it_writes(engine, words);
    }
    outcome(engine, result)
}

/// Runs a command on any engine, and returns the reply as a client gets it.
pub(crate) fn ask(engine: &mut TestEngine, words: &[impl AsRef<[u8]>]) -> Value {
    let result = engine.call(words);
    outcome(engine, result).reply
}

/// Collects what the last command has caused.
pub(super) fn outcome(engine: &mut impl Runner, result: Result<Vec<u8>, String>) -> Outcome {
    let reply = match result {
        Ok(reply) => decode(&reply, engine.context_mut().protocol),
        Err(text) => Value::Line('-', text),
    };
    let effects = engine.tables().effects();
    let message = |channel: &[u8], text: &[u8]| (Value::Bulk(channel.to_vec()), Value::Bulk(text.to_vec()));
    let events = effects.events.iter().filter(|(_, event, _)| !matches!(event.as_str(), "" | "expired" | "flushed"));
    let events =
        events.map(|(database, event, key)| message(format!("__keyevent@{database}__:{event}").as_bytes(), key));
    let messages = effects.messages.iter().map(|(channel, text)| message(channel, text));
    Outcome { reply, events: events.collect(), messages: messages.collect() }
}

fn decode(reply: &[u8], protocol: Protocol) -> Value {
    assert!(outboard_resp::is_one_reply(reply), "the reply is not one value: {}", reply.escape_ascii());
    if protocol == Protocol::Resp3 {
        return Value::parse(reply);
    }
    let mut converted = Vec::new();
    outboard_resp::convert(reply, &mut converted);
    Value::parse(&converted)
}

/// Runs a failed command again, on tables that count what it changes.
fn assert_fails_before_it_writes(engine: &mut impl Runner, words: &[Vec<u8>]) {
    let name = words[0].to_ascii_uppercase();
    if name.starts_with(b"EVAL") || name.starts_with(b"FCALL") {
        return;
    }
    // With this seed, the command does not sweep.
    let moment = Moment { index: 0, time_ms: engine.now_ms(), seed: 1 };
    let context = *engine.context_mut();
    let mut tables = Unchanging { tables: engine.tables(), changes: 0 };
    _ = ENGINE.apply_in(&mut tables, moment, context, words.to_vec());
    assert_eq!(tables.changes, 0, "the command writes or reports something before it fails");
}

struct Unchanging<'a> {
    tables: &'a MemoryTables,
    changes: usize,
}

impl ReadTables for Unchanging<'_> {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        self.tables.get(table, key)
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        self.tables.scan(table, start, end, limit, reverse)
    }
}

impl Tables for Unchanging<'_> {
    fn put(&mut self, _: u32, _: &[u8], _: &[u8]) {
        self.changes += 1;
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        self.changes += 1;
        self.get(table, key).is_some()
    }

    /// Any command may remove a key that has expired.
    fn notify(&mut self, _: u32, event: &str, _: &[u8]) {
        self.changes = if event == "expired" { 0 } else { self.changes + 1 };
    }
}

/// Deletes all keys, runs HOUSEKEEPING while it is due, and checks that only counters are left.
pub(crate) fn assert_nothing_is_left(engine: &mut impl Runner) {
    let keys = engine.tables().records().filter(|(table, ..)| table >> 31 == 1).map(|(table, key, _)| {
        let database = (table & !(1 << 31)) / 4;
        (database, key.to_vec())
    });
    for (database, key) in keys.filter(|(database, _)| *database < DATABASES).collect::<Vec<_>>() {
        engine.context_mut().database = database;
        engine.apply(&[b"DEL".to_vec(), key]).expect("DEL works for every key");
    }
    let is_done = (0..10_000).any(|_| engine.apply(&[b"HOUSEKEEPING".to_vec()]).expect("it works") == b"_\r\n");
    assert!(is_done, "HOUSEKEEPING stays due without keys");
    for (table, key, _) in engine.tables().records() {
        let is_shared = table & !(1 << 31) >= 4 * DATABASES;
        assert!(is_shared || (table % 4 == 3 && key.is_empty()), "table {table} still has {}", key.escape_ascii());
    }
}
