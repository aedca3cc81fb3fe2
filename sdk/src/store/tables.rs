//! The traits through which commands reach their tables and their clients. The host (`host.rs`) and
//! the tables in memory for tests (`testing/memory.rs`) implement them.

use super::{Head, PAGE_RECORDS_MAX, Pair};
use crate::conversion::Change;
use crate::engine::Layout;
use crate::hash::stable_hash;
use crate::returns::Undo;
use crate::waiting::Wait;

/// Tables that can be read.
pub trait ReadTables {
    /// Returns the value of `key`.
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>>;
    /// Returns up to `limit` records with `start <= key < end` in order, and at least one if the
    /// range has any. With `reverse`, begins at the end of the range.
    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair>;
    /// The number of records of an indexed table. The default scans the whole table.
    fn count(&self, table: u32) -> u64 {
        all_keys(self, table).count() as u64
    }
    /// Keys of an indexed table: see [`View::list_keys`](super::View::list_keys). The default scans the whole table.
    fn list_keys(&self, table: u32, position: u64, limit: u32) -> (Vec<Vec<u8>>, Option<u64>) {
        keys_by_position(all_keys(self, table), position, limit)
    }
    /// Lets the client wait: see [`Wait`]. The default does not.
    fn wait(&self, _: Wait) {}
    /// Like [`ReadTables::get`], and counts a hit or a miss.
    fn get_counted(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        let value = self.get(table, key);
        self.count_lookups(value.is_some().into(), value.is_none().into());
        value
    }
    /// Changes the counts of hits and misses. The default counts nothing.
    fn count_lookups(&self, _hits: i8, _misses: i8) {}
    /// Returns the length and the first bytes of the value of `key`. The default reads the value.
    fn get_head(&self, table: u32, key: &[u8]) -> Option<Head> {
        self.get(table, key).map(|value| Head::of(&value))
    }
}

fn all_keys(tables: &(impl ReadTables + ?Sized), table: u32) -> impl Iterator<Item = Vec<u8>> {
    all_records(tables, table).map(|(key, _)| key)
}

fn all_records(tables: &(impl ReadTables + ?Sized), table: u32) -> impl Iterator<Item = Pair> {
    let mut start = Vec::new();
    let pages = std::iter::from_fn(move || {
        let page = tables.scan(table, &start, None, PAGE_RECORDS_MAX, false);
        start = [&page.last()?.0[..], &[0]].concat();
        Some(page)
    });
    pages.flatten()
}

/// Computes the result of [`ReadTables::list_keys`] from all keys of a table.
pub(crate) fn keys_by_position<K: AsRef<[u8]> + Ord>(
    keys: impl Iterator<Item = K>,
    position: u64,
    limit: u32,
) -> (Vec<Vec<u8>>, Option<u64>) {
    let keys = keys.map(|key| (stable_hash(key.as_ref()) >> 11, key));
    let mut keys: Vec<(u64, K)> = keys.filter(|(found, _)| *found >= position).collect();
    keys.sort();
    let mut listed = Vec::new();
    let mut last = None;
    for (position, key) in keys {
        if listed.len() >= limit as usize && last != Some(position) {
            return (listed, Some(position));
        }
        last = Some(position);
        listed.push(key.as_ref().to_vec());
    }
    (listed, None)
}

/// Tables that can be written.
pub trait Tables: ReadTables {
    /// Sets `key` to `value`.
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]);
    /// Removes `key`. Returns true if it existed.
    fn delete(&mut self, table: u32, key: &[u8]) -> bool;
    /// Removes `key`, which must exist.
    fn remove(&mut self, table: u32, key: &[u8]) {
        self.delete(table, key);
    }
    /// Removes all records of a table. The default removes them one by one.
    fn clear(&mut self, table: u32) {
        for key in all_keys(self, table).collect::<Vec<_>>() {
            self.remove(table, &key);
        }
    }
    /// Exchanges the records of two tables. The default moves them one by one.
    fn swap(&mut self, one: u32, other: u32) {
        let moves = [(one, other), (other, one)].map(|(from, to)| (to, all_records(self, from).collect::<Vec<_>>()));
        for (to, records) in moves {
            self.clear(to);
            records.iter().for_each(|(key, value)| self.put(to, key, value));
        }
    }
    /// Reports a key that the command has changed. The default tells nobody, like those of the
    /// following methods.
    fn changed(&mut self, _key: &[u8]) {}
    /// Reports what has happened to a key.
    fn notify(&mut self, _database: u32, _event: &str, _key: &[u8]) {}
    /// Reports that any key of a database may have changed.
    fn notify_all(&mut self, _database: u32) {}
    /// Adds an action to the audit trail.
    fn audit(&mut self, _database: u32, _words: &[Vec<u8>]) {}
    /// Sends a message to the subscribers of a channel.
    fn publish(&mut self, _channel: &[u8], _text: &[u8]) {}
    /// The number of subscriptions that get a message to a channel. The default knows none.
    fn subscribers(&self, _channel: &[u8]) -> u64 {
        0
    }
    /// Gives turns to clients that wait at a key.
    fn wake(&mut self, _database: u32, _key: &[u8], _count: u32) {}
    /// Declares the write that runs if the reply does not arrive.
    fn declare_return(&mut self, _database: u32, _key: &[u8], _command: &Undo) {}
    /// Drops the returns of earlier commands for a key, or for all keys of a database.
    fn cancel_returns(&mut self, _database: u32, _key: Option<&[u8]>) {}
    /// Reports that the command stores a record of a later layout.
    fn report_layout(&mut self, _: Layout) {}
    /// Reports a change of a record in a [`Storage`](crate::Storage).
    fn record_changed(&mut self, _: Change) {}
}
