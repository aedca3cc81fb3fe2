//! Writes remove expired keys without housekeeping, and rarely search where none expire.

use std::cell::Cell;

use outboard_sdk::testing::MemoryTables;
use outboard_sdk::{Context, Moment, Pair, Random, ReadTables, Tables, indexed};
use redis_engine::ENGINE;

/// Tables that count their scans.
#[derive(Default)]
struct Scanned {
    tables: MemoryTables,
    scans: Cell<u64>,
    index: u64,
}

impl ReadTables for Scanned {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        self.tables.get(table, key)
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        self.scans.set(self.scans.get() + 1);
        self.tables.scan(table, start, end, limit, reverse)
    }

    fn count(&self, table: u32) -> u64 {
        self.tables.count(table)
    }
}

impl Tables for Scanned {
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.tables.put(table, key, value);
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        self.tables.delete(table, key)
    }
}

impl Scanned {
    /// Runs a command as the next log entry, a millisecond after the last one.
    fn run(&mut self, line: &str, seed: u64) {
        self.index += 1;
        let moment = Moment { index: self.index, time_ms: self.index, seed };
        let words = line.split(' ').map(Vec::from).collect();
        ENGINE.apply_in(self, moment, Context::default(), words).expect("the command is valid");
        self.tables.keep();
    }
}

#[test]
fn writes_rarely_search_a_quiet_database_and_keep_up_once_its_keys_expire() {
    for seed in 0..3 {
        let mut random = Random::new(seed);
        let mut tables = Scanned::default();
        for _ in 0..30_000 {
            tables.run("SET plain v", random.next_u64());
        }
        let scans = tables.scans.get();
        assert!(scans < 150, "{scans} scans with seed {seed}");
        for key in 0..30_000 {
            tables.run(&format!("SET {key} v PX 10"), random.next_u64());
            let keys = tables.count(indexed(0));
            assert!(keys < if key < 20_000 { 10_000 } else { 1_000 }, "{keys} keys with seed {seed}");
        }
    }
}

#[test]
fn a_step_of_housekeeping_scans_only_the_databases_in_use() {
    let mut tables = Scanned::default();
    for key in 0..300 {
        tables.run(&format!("SET {key} v PXAT 300"), 1);
    }
    tables.run("HOUSEKEEPING", 1);
    assert_eq!(tables.count(indexed(0)), 0);
    // They find the expired keys, the next expiry, and twice the conversions of modules' keys.
    assert!(tables.scans.get() <= 4, "{} scans", tables.scans.get());
}
