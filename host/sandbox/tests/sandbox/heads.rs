//! Heads: a command that only replaces or removes a long value does not read it.

use crate::common::{self, admitted, at, reply};
use bytes::Bytes;
use outboard_raft::SplitMix64;
use outboard_sandbox::{Applier, Call, Moment, Outcome, Querier};
use outboard_store::{
    Hashed, MemoryStore, PREFETCHED_KEYS_MAX, RangeIter, RecordIter, Store, StoreError, Table, Transaction, View,
};
use outboard_wire::invocation::Invocation;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Only the values of clients are at least this long, in bytes.
const LONG_BYTES: usize = 100;

/// A view that counts how often it reads a long value, or is asked to read whole values ahead.
struct Counting {
    view: Arc<dyn View>,
    whole_reads: AtomicUsize,
}

impl Counting {
    fn of(store: &MemoryStore) -> Arc<Counting> {
        Arc::new(Counting { view: store.view(), whole_reads: AtomicUsize::new(0) })
    }

    fn count(&self, value: &[u8]) {
        self.whole_reads.fetch_add(usize::from(value.len() >= LONG_BYTES), Ordering::Relaxed);
    }

    fn whole_reads(&self) -> usize {
        self.whole_reads.load(Ordering::Relaxed)
    }
}

impl View for Counting {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Ok(self.view.get(table, key)?.inspect(|value| self.count(value)))
    }

    fn read_head(&self, key: Hashed<'_>, read: &mut dyn FnMut(usize, &[u8])) -> Result<(), StoreError> {
        self.view.read_head(key, read)
    }

    fn prefetch(&self, _: Table, keys: &mut dyn Iterator<Item = &[u8]>) {
        self.whole_reads.fetch_add(keys.count(), Ordering::Relaxed);
    }

    fn prefetch_heads(&self, _: Table, _: &mut dyn Iterator<Item = &[u8]>) {}

    fn scan(
        &self,
        table: Table,
        start: &[u8],
        end: Option<&[u8]>,
        limit: usize,
        reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let page = self.view.scan(table, start, end, limit, reverse)?;
        for (_, value) in &page {
            self.count(value);
        }
        Ok(page)
    }

    fn applied(&self) -> u64 {
        self.view.applied()
    }

    fn range(self: Arc<Self>, table: Table, start: &[u8], end: Option<&[u8]>, reverse: bool) -> RangeIter {
        let records = self.view.clone().range(table, start, end, reverse);
        Box::new(records.inspect(move |record| self.count(&record.as_ref().expect("memory has no errors").1)))
    }

    fn records_between(self: Arc<Self>, _: (Table, &[u8]), _: Table) -> RecordIter {
        panic!("no command reads several tables at once")
    }
}

/// An engine with its tables.
struct Bench {
    applier: Applier,
    store: MemoryStore,
}

impl Bench {
    fn new(engine: &[u8]) -> Bench {
        let sandbox = outboard_test_engines::sandbox();
        Bench { applier: Applier::new(&sandbox, admitted(&sandbox, engine), 1), store: MemoryStore::new() }
    }

    /// Runs a command as a node with a full disk does, which measures the growth. Returns the
    /// outcome, and how many long values were read.
    fn run(&mut self, at: Moment, line: &str) -> (Outcome, usize) {
        let view = Counting::of(&self.store);
        let mut txn = Transaction::new(view.clone());
        let outcome = self.applier.apply(&mut txn, at, &common::words(line)).expect("no fault");
        txn.command_growth().expect("memory has no errors");
        txn.command_shrinkage().expect("memory has no errors");
        txn.commit_command();
        self.store.commit(txn.into_batch(self.store.applied() + 1)).expect("memory takes it");
        (outcome, view.whole_reads())
    }
}

/// The value and the expiry of each key.
type Model = BTreeMap<String, (String, Option<u64>)>;

/// Changes the model by a random command. Returns the command, and its reply unless any will do.
fn draw(random: &mut SplitMix64, model: &mut Model, now_ms: u64) -> (String, Option<String>) {
    let key = format!("key:{}", random.below(6));
    let length = if random.below(4) == 0 { 1 + random.below(30) } else { LONG_BYTES as u64 + random.below(6_000) };
    let value = char::from(b'a' + random.below(26) as u8).to_string().repeat(length as usize);
    let ms = 1 + random.below(20);
    let old = model.get(&key).cloned();
    let old_ms = old.as_ref().and_then(|(_, expires_ms)| *expires_ms);
    let existed = Some(format!(":{}\r\n", u8::from(old.is_some())));
    let (line, expires_ms) = match random.below(11) {
        0 => (format!("SET {key} {value}"), None),
        1 => (format!("SET {key} {value} PX {ms}"), Some(now_ms + ms)),
        2 => (format!("SET {key} {value} KEEPTTL"), old_ms),
        3 => (format!("SETEX {key} {ms} {value}"), Some(now_ms + 1_000 * ms)),
        4 => (format!("PSETEX {key} {ms} {value}"), Some(now_ms + ms)),
        5 => (format!("MSET {key} first other {value} {key} {value}"), None),
        6 if old.is_some() => return (format!("SET {key} {value} NX"), Some("_\r\n".into())),
        6 => (format!("SET {key} {value} NX"), None),
        7 | 8 => {
            model.remove(&key);
            return (format!("{} {key}", ["DEL", "UNLINK"][ms as usize % 2]), existed);
        }
        9 => return ("HOUSEKEEPING".into(), None),
        _ => {
            let value = old.map_or("_\r\n".into(), |(value, _)| format!("${}\r\n{value}\r\n", value.len()));
            return (format!("GET {key}"), Some(value));
        }
    };
    model.insert(key, (value, expires_ms));
    (line, Some("+OK\r\n".into()))
}

#[test]
fn random_writes_and_sweeps_agree_with_a_model_and_read_no_long_value() {
    for engine in [outboard_embedded::REDIS, outboard_embedded::KV] {
        let mut bench = Bench::new(engine);
        let mut model = Model::new();
        let mut random = SplitMix64::new(1);
        for index in 1..3_000 {
            let now_ms = at(index).time_ms;
            model.retain(|_, (_, expires_ms)| expires_ms.is_none_or(|expires_ms| now_ms <= expires_ms));
            let (line, expected) = draw(&mut random, &mut model, now_ms);
            let (outcome, whole_reads) = bench.run(at(index), &line);
            assert!(expected.as_ref().is_none_or(|it| outcome == reply(it)), "the reply to {line:.40} at {index}");
            if !line.starts_with("GET") {
                assert_eq!(whole_reads, 0, "{line:.40} at {index}");
            } else if expected.is_some_and(|expected| expected.len() > LONG_BYTES) {
                assert_eq!(whole_reads, 1, "{line} at {index}");
            }
        }
    }
}

#[test]
fn reads_of_the_type_the_length_or_the_expiry_read_no_long_value() {
    let mut bench = Bench::new(outboard_embedded::REDIS);
    bench.run(at(1), &format!("SET string {} PX 500", "v".repeat(5_000)));
    bench.run(at(1), &format!("HSET hash one {0} two {0} three {0}", "v".repeat(60)));
    let mut querier = Querier::new(&outboard_test_engines::sandbox(), bench.applier.component().clone(), 1);
    for (line, expected, whole_reads) in [
        ("EXISTS string hash none", ":2\r\n", 0),
        ("TYPE string", "+string\r\n", 0),
        ("TYPE hash", "+hash\r\n", 0),
        ("STRLEN string", ":5000\r\n", 0),
        ("PTTL string", ":500\r\n", 0),
        ("HLEN hash", ":3\r\n", 1),
    ] {
        let view = Counting::of(&bench.store);
        let words = common::words(line);
        let outcome = querier.query(view.clone(), Call { at: at(1), command: Invocation::plain(&words) });
        assert_eq!((outcome.expect("no fault"), view.whole_reads()), (reply(expected), whole_reads), "{line}");
    }
}

#[test]
fn whole_values_are_read_ahead_only_while_some_commands_need_them() {
    let mut bench = Bench::new(outboard_embedded::REDIS);
    let mut read_ahead_after = |line: &str, count: usize| {
        for _ in 0..count {
            // With this seed, a write does not sweep.
            bench.run(Moment { seed: 1, ..at(1) }, line);
        }
        let view = Counting::of(&bench.store);
        bench.applier.prefetch(&*view, [&b"key"[..]].into_iter());
        view.whole_reads()
    };
    assert_eq!(read_ahead_after("SET key 1", 2 * PREFETCHED_KEYS_MAX), 0);
    assert_eq!(read_ahead_after("INCR key", 1), 1);
    assert_eq!(read_ahead_after("SET key 1", 2), 1);
}

#[test]
fn the_price_of_a_head_does_not_grow_with_the_value_and_that_of_a_deletion_still_does() {
    let mut bench = Bench::new(outboard_test_engines::CHAOS);
    let mut fuel = |function: &str, length: usize| {
        // The second round runs on a warm instance.
        for _ in 0..2 {
            bench.run(at(1), &format!("CALLS put key {length}"));
            let (outcome, whole_reads) = bench.run(at(1), &format!("CALLS {function} key 0"));
            assert!(matches!(outcome, Outcome::Reply(_)) && whole_reads == 0, "{function}: {outcome:?}");
        }
        bench.applier.fuel_spent()
    };
    // Old entries of the log have paid a unit for four bytes of a deleted value.
    for (function, price) in [("head", 0), ("raw-head", 0), ("delete", 20_000)] {
        let added = fuel(function, 80_100).abs_diff(fuel(function, 100));
        assert!(added.abs_diff(price) < 200, "{function} costs {added} more");
    }
}
