//! The records of the commands, in a table of redb.
//!
//! An error of redb is a panic. The node then discards the command.

use crate::blocks::{self, Blocks};
use outboard_sdk::{Pair, ReadRecords, ReadTables, Record, Tables, WriteRecords};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use redb::{Builder, Database, Durability, ReadableDatabase, ReadableTable, TableDefinition};

/// Number of a table (4 bytes, big-endian) and key -> value.
const RECORDS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("records");

/// The database is open only for one command, so that a large cache would be of no use.
const CACHE_BYTES: usize = 1 << 20;
/// Maximum size of a page of a scan, in bytes.
const PAGE_BYTES_MAX: usize = 4 << 20;
/// Maximum size of a list of records, in bytes. Only its last record can exceed it.
const LIST_BYTES_MAX: usize = 256 << 10;

const WORKS: &str = "the database works";

pub(crate) fn read(run: ReadRecords<'_>) {
    if blocks::is_empty() {
        return run(&Empty);
    }
    let database = Builder::new().set_cache_size(CACHE_BYTES).open_read_only_with_backend(Blocks::new(Arc::default()));
    let database = database.expect(WORKS);
    let transaction = database.begin_read().expect(WORKS);
    run(&Records(transaction.open_table(RECORDS).expect(WORKS)));
}

pub(crate) fn write(run: WriteRecords<'_>) {
    let is_discarded = Arc::new(AtomicBool::new(false));
    let blocks = Blocks::new(is_discarded.clone());
    let database: Database = Builder::new().set_cache_size(CACHE_BYTES).create_with_backend(blocks).expect(WORKS);
    let mut transaction = database.begin_write().expect(WORKS);
    // Closing the database saves the changes, together with a list of the free blocks.
    transaction.set_durability(Durability::None).expect(WORKS);
    let is_kept = run(&mut Records(transaction.open_table(RECORDS).expect(WORKS)));
    if is_kept {
        transaction.commit().expect(WORKS);
        database.close().expect(WORKS);
    } else {
        // Closing the database would write some blocks even so.
        is_discarded.store(true, Ordering::Relaxed);
    }
}

pub(crate) fn list(after: Option<(u32, &[u8])>, limit: usize) -> Vec<Record> {
    let mut listed = Vec::new();
    read(&mut |records| {
        let (mut table, mut start) = match after {
            Some((table, key)) => (table, [key, &[0]].concat()),
            None => (0, Vec::new()),
        };
        let mut bytes = 0;
        while listed.len() < limit && bytes < LIST_BYTES_MAX {
            let missing = (limit - listed.len()).min(PAGE_RECORDS) as u32;
            let page = records.scan(table, &start, None, missing, false);
            match page.last() {
                Some((key, _)) => start = [key, &[0][..]].concat(),
                None if table == TABLE_MAX => return,
                None => (table, start) = (table + 1, Vec::new()),
            }
            bytes += page.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
            listed.extend(page.into_iter().map(|(key, value)| Record { table, key, value }));
        }
    });
    listed
}

/// The highest number of a table in the layout `kv/1`.
const TABLE_MAX: u32 = 4;
/// Maximum number of records that `list` reads at once. They have up to 1 MiB each.
const PAGE_RECORDS: usize = 4;

/// A table of redb, as tables of the commands.
struct Records<T>(T);

impl<T: ReadableTable<&'static [u8], &'static [u8]>> ReadTables for Records<T> {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        let found = self.0.get(&*place(table, key)).expect(WORKS);
        found.map(|value| value.value().to_vec())
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        let start = place(table, start);
        let end = end.map_or_else(|| place(table + 1, b""), |end| place(table, end));
        if start >= end {
            return Vec::new();
        }
        let mut found = self.0.range(&*start..&*end).expect(WORKS);
        let mut page = Vec::new();
        let mut bytes = 0;
        while page.len() < limit as usize && bytes < PAGE_BYTES_MAX {
            let Some(record) = (if reverse { found.next_back() } else { found.next() }) else { break };
            let (key, value) = record.expect(WORKS);
            let key = key.value()[TABLE_BYTES..].to_vec();
            let value = value.value().to_vec();
            bytes += key.len() + value.len();
            page.push((key, value));
        }
        page
    }

    fn count(&self, _: u32) -> u64 {
        unreachable!("the layout kv/1 has no indexed tables")
    }

    fn list_keys(&self, _: u32, _: u64, _: u32) -> (Vec<Vec<u8>>, Option<u64>) {
        unreachable!("the layout kv/1 has no indexed tables")
    }
}

impl Tables for Records<redb::Table<'_, &'static [u8], &'static [u8]>> {
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.0.insert(&*place(table, key), value).expect(WORKS);
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        self.0.remove(&*place(table, key)).expect(WORKS).is_some()
    }

    fn remove(&mut self, table: u32, key: &[u8]) {
        self.delete(table, key);
    }

    fn changed(&mut self, _: &[u8]) {}
}

const TABLE_BYTES: usize = size_of::<u32>();

fn place(table: u32, key: &[u8]) -> Vec<u8> {
    [&table.to_be_bytes(), key].concat()
}

/// The tables before the first write.
struct Empty;

impl ReadTables for Empty {
    fn get(&self, _: u32, _: &[u8]) -> Option<Vec<u8>> {
        None
    }

    fn scan(&self, _: u32, _: &[u8], _: Option<&[u8]>, _: u32, _: bool) -> Vec<Pair> {
        Vec::new()
    }

    fn count(&self, _: u32) -> u64 {
        0
    }

    fn list_keys(&self, _: u32, _: u64, _: u32) -> (Vec<Vec<u8>>, Option<u64>) {
        (Vec::new(), None)
    }
}
