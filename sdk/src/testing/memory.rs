//! Tables in memory that can undo the writes of the running command.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::Effects;
use crate::conversion::Change;
use crate::engine::Layout;
use crate::store::{Head, Pair, ReadTables, Tables, keys_by_position};
use crate::waiting::Wait;

/// The host's limits, in bytes (see `wit/engine.wit`).
pub(super) const KEY_BYTES_MAX: usize = (64 << 10) - 9;
pub(super) const VALUE_BYTES_MAX: usize = (1 << 20) + 256;
const COMMAND_BYTES_MAX: usize = 32 << 20;
const PAGE_BYTES_MAX: usize = 4 << 20;
pub(super) const WAIT_KEYS_MAX: usize = 100_000;

/// Ordered tables in memory, with an undo log for the running command.
#[derive(Clone, Default)]
pub struct MemoryTables {
    tables: BTreeMap<u32, BTreeMap<Vec<u8>, Vec<u8>>>,
    /// The previous value for each write of the running command, oldest first.
    undo: Vec<(u32, Vec<u8>, Option<Vec<u8>>)>,
    command_bytes: usize,
    /// The keys that the running command, or the last one, has reported as changed.
    changed: Vec<Vec<u8>>,
    pub(super) effects: Effects,
    reported_layouts: Vec<Layout>,
}

/// The changed keys and the effects of the last command, and the layouts of all.
pub(super) struct Reports(Vec<Vec<u8>>, Effects, Vec<Layout>);

impl MemoryTables {
    /// Prepares for the next command: forgets what the last one has reported.
    pub fn begin(&mut self) {
        self.changed.clear();
        self.effects = Effects::default();
    }

    /// Takes what commands have reported, until [`MemoryTables::restore_reports`] puts it back.
    pub(super) fn take_reports(&mut self) -> Reports {
        Reports(std::mem::take(&mut self.changed), std::mem::take(&mut self.effects), self.reported_layouts.clone())
    }

    pub(super) fn restore_reports(&mut self, Reports(changed, effects, layouts): Reports) {
        (self.changed, self.effects, self.reported_layouts) = (changed, effects, layouts);
    }

    /// The events, messages, wakes and the wait of the last command.
    pub fn effects(&self) -> &Effects {
        &self.effects
    }

    /// The layouts that any command has reported with [`crate::Store::report_layout`].
    pub fn reported_layouts(&self) -> &[Layout] {
        &self.reported_layouts
    }

    /// The keys that the last command reported with [`crate::Store::changed`], in that order.
    pub fn changed(&self) -> &[Vec<u8>] {
        &self.changed
    }

    /// The changes that the running command has made so far, ordered by table and key.
    pub fn changes(&self) -> Vec<Change> {
        let mut first = BTreeMap::new();
        for (table, key, before) in &self.undo {
            first.entry((*table, key)).or_insert(before);
        }
        let change = |((table, key), before): ((u32, &Vec<u8>), &Option<Vec<u8>>)| {
            let after = self.tables.get(&table).and_then(|records| records.get(key)).cloned();
            Change { table, key: key.clone(), before: before.clone(), after }
        };
        first.into_iter().map(change).filter(|change| change.before != change.after).collect()
    }

    /// Keeps the writes of a successful command.
    pub fn keep(&mut self) {
        self.undo.clear();
        self.command_bytes = 0;
    }

    /// Undoes the writes of a rejected command.
    pub fn discard(&mut self) {
        self.undo_to(0);
        self.command_bytes = 0;
        self.effects = Effects::default();
    }

    /// Marks the writes so far, for [`MemoryTables::undo_to`].
    pub(super) fn savepoint(&self) -> usize {
        self.undo.len()
    }

    pub(super) fn undo_to(&mut self, savepoint: usize) {
        for (table, key, before) in self.undo.drain(savepoint..).rev() {
            let records = self.tables.entry(table).or_default();
            match before {
                Some(value) => records.insert(key, value),
                None => records.remove(&key),
            };
        }
    }

    /// Replaces all records of a table without counting them as writes, and returns the old ones.
    fn replace(&mut self, table: u32, records: BTreeMap<Vec<u8>, Vec<u8>>) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let old = self.tables.remove(&table).unwrap_or_default();
        self.undo.extend(old.iter().map(|(key, value)| (table, key.clone(), Some(value.clone()))));
        self.undo.extend(records.keys().map(|key| (table, key.clone(), None)));
        self.tables.insert(table, records);
        old
    }

    /// Iterates over all records, ordered by table and key. The result is equal for engines in the
    /// same state.
    pub fn records(&self) -> impl Iterator<Item = (u32, &[u8], &[u8])> {
        self.tables
            .iter()
            .flat_map(|(table, records)| records.iter().map(|(key, value)| (*table, key.as_slice(), value.as_slice())))
    }

    /// Number of records in a table.
    pub fn len(&self, table: u32) -> usize {
        self.tables.get(&table).map_or(0, BTreeMap::len)
    }

    /// Whether all tables are empty.
    pub fn is_empty(&self) -> bool {
        self.tables.values().all(BTreeMap::is_empty)
    }

    fn count(&mut self, key: &[u8], value: &[u8]) {
        assert!(key.len() <= KEY_BYTES_MAX, "the host would trap: a key of {} bytes", key.len());
        assert!(value.len() <= VALUE_BYTES_MAX, "the host would trap: a value of {} bytes", value.len());
        self.command_bytes += key.len() + value.len();
        assert!(
            self.command_bytes <= COMMAND_BYTES_MAX,
            "the host would trap: a command that writes {} bytes",
            self.command_bytes
        );
    }
}

impl ReadTables for MemoryTables {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        self.tables.get(&table)?.get(key).cloned()
    }

    fn get_head(&self, table: u32, key: &[u8]) -> Option<Head> {
        self.tables.get(&table)?.get(key).map(|value| Head::of(value))
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        let Some(records) = self.tables.get(&table) else { return Vec::new() };
        if end.is_some_and(|end| end <= start) {
            return Vec::new();
        }
        let range = records.range::<[u8], _>((Bound::Included(start), end.map_or(Bound::Unbounded, Bound::Excluded)));
        let mut walk: Box<dyn Iterator<Item = _>> = if reverse { Box::new(range.rev()) } else { Box::new(range) };
        let mut page = Vec::new();
        let mut page_bytes = 0;
        while page.len() < limit as usize && page_bytes < PAGE_BYTES_MAX {
            let Some((key, value)) = walk.next() else { break };
            page_bytes += key.len() + value.len();
            page.push((key.clone(), value.clone()));
        }
        page
    }

    fn count(&self, table: u32) -> u64 {
        assert_indexed(table);
        self.len(table) as u64
    }

    fn list_keys(&self, table: u32, position: u64, limit: u32) -> (Vec<Vec<u8>>, Option<u64>) {
        assert_indexed(table);
        keys_by_position(self.tables.get(&table).into_iter().flat_map(BTreeMap::keys), position, limit)
    }

    fn wait(&self, wait: Wait) {
        assert!(wait.keys.len() <= WAIT_KEYS_MAX, "the host would trap: a wait for {} keys", wait.keys.len());
        self.effects.wait.get_or_init(|| wait);
    }
}

fn assert_indexed(table: u32) {
    assert!(table & 1 << 31 != 0, "the host would trap: table {table} is not indexed");
}

impl Tables for MemoryTables {
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.count(key, value);
        let before = self.tables.entry(table).or_default().insert(key.to_vec(), value.to_vec());
        self.undo.push((table, key.to_vec(), before));
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        self.count(key, b"");
        let before = self.tables.get_mut(&table).and_then(|records| records.remove(key));
        let was_there = before.is_some();
        if was_there {
            self.undo.push((table, key.to_vec(), before));
        }
        was_there
    }

    /// Panics if the key does not exist. The host does not check this.
    fn remove(&mut self, table: u32, key: &[u8]) {
        assert!(self.delete(table, key), "the engine calls `remove` for a key that table {table} does not have");
    }

    fn changed(&mut self, key: &[u8]) {
        self.changed.push(key.to_vec());
    }

    fn clear(&mut self, table: u32) {
        self.replace(table, BTreeMap::new());
    }

    fn swap(&mut self, one: u32, other: u32) {
        assert!((one ^ other) & 1 << 31 == 0, "the host would trap: only one of the swapped tables is indexed");
        let records = self.replace(one, BTreeMap::new());
        let others = self.replace(other, records);
        if one != other {
            self.replace(one, others);
        }
    }

    fn notify(&mut self, database: u32, event: &str, key: &[u8]) {
        self.effects.events.push((database, event.to_owned(), key.to_vec()));
    }

    fn notify_all(&mut self, database: u32) {
        self.effects.changed_databases.push(database);
    }

    fn audit(&mut self, database: u32, words: &[Vec<u8>]) {
        self.effects.audited.push((database, words.to_vec()));
    }

    fn publish(&mut self, channel: &[u8], text: &[u8]) {
        self.effects.messages.push((channel.to_vec(), text.to_vec()));
    }

    fn wake(&mut self, database: u32, key: &[u8], count: u32) {
        self.effects.wakes.push((database, key.to_vec(), count));
    }

    fn declare_return(&mut self, database: u32, _: &[u8], command: &crate::Undo) {
        self.effects.returns.push((database, command.clone()));
    }

    fn report_layout(&mut self, layout: Layout) {
        if !self.reported_layouts.contains(&layout) {
            self.reported_layouts.push(layout);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(tables: &MemoryTables) -> Vec<(u32, Vec<u8>, Vec<u8>)> {
        tables.records().map(|(table, key, value)| (table, key.to_vec(), value.to_vec())).collect()
    }

    #[test]
    fn a_rejected_command_leaves_the_tables_as_they_were() {
        let mut tables = MemoryTables::default();
        tables.put(0, b"a", b"1");
        tables.put(1, b"b", b"2");
        tables.keep();
        let before = all(&tables);
        tables.put(0, b"a", b"3");
        tables.put(0, b"a", b"4");
        tables.put(0, b"new", b"5");
        assert!(tables.delete(1, b"b"));
        assert!(!tables.delete(1, b"b"));
        tables.put(1, b"b", b"6");
        tables.discard();
        assert_eq!(all(&tables), before);
    }

    #[test]
    fn scans_walk_a_half_open_range_either_way() {
        let mut tables = MemoryTables::default();
        for key in ["a", "b", "c", "d"] {
            tables.put(7, key.as_bytes(), b"");
        }
        let keys = |start: &str, end: Option<&str>, limit, reverse| {
            let page = tables.scan(7, start.as_bytes(), end.map(str::as_bytes), limit, reverse);
            page.into_iter().map(|(key, _)| String::from_utf8(key).expect("text")).collect::<String>()
        };
        assert_eq!(keys("b", Some("d"), 10, false), "bc");
        assert_eq!(keys("b", None, 2, false), "bc");
        assert_eq!(keys("b", None, 2, true), "dc");
        assert_eq!(keys("c", Some("b"), 10, false), "");
        assert!(tables.scan(8, b"", None, 10, false).is_empty());
    }

    #[test]
    fn a_listing_has_every_key_once_whatever_its_pages_are() {
        let table = crate::indexed(3);
        let mut tables = MemoryTables::default();
        for number in 0..100 {
            tables.put(table, format!("key {number}").as_bytes(), b"");
        }
        assert_eq!(tables.count(table), 100);
        let mut listed = Vec::new();
        let mut position = Some(0);
        while let Some(start) = position {
            let (keys, next) = tables.list_keys(table, start, 7);
            assert!(keys.len() >= 7 || next.is_none());
            listed.extend(keys);
            position = next;
        }
        let all: std::collections::BTreeSet<_> = listed.iter().collect();
        assert_eq!((all.len(), listed.len()), (100, 100));
    }

    #[test]
    #[should_panic(expected = "the host would trap: a key of 65528 bytes")]
    fn the_host_limits_hold_here_too() {
        MemoryTables::default().put(0, &[0; KEY_BYTES_MAX + 1], b"");
    }
}
