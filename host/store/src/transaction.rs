//! Collects the writes of commands for a batch. A command reads its own writes first, then those of
//! the batch, then the view. Several commands that are kept or discarded together count as one
//! command here.
//!
//! Invariants:
//! - A read returns the newest write from these layers.
//! - What a command reads and writes depends only on the content of the tables, not on the layer
//!   that holds it, because nodes may divide the log into different batches.
//!
//! Tests: `tests/store/transaction.rs`.

use std::{
    cell::{Cell, RefCell},
    cmp::Ordering,
    collections::btree_map,
    sync::Arc,
};

use bytes::Bytes;

use crate::{
    Batch, StoreError, Table, View,
    key::{self, Span},
    merge::{Merge, Step, live, stored},
    overlay::{BatchWrites, Overlay, Write},
    page,
    scan_cache::{Records, ScanCache, Source},
};

/// Number of bytes that [`Transaction::command_growth`] counts for each record in addition to its
/// key and value: its approximate overhead on disk.
pub const RECORD_BYTES: usize = 32;

/// Collects the writes of the commands in a batch. The writes of the current command are separate
/// until they are kept or discarded.
pub struct Transaction {
    base: Arc<dyn View>,
    /// A scan sorts these writes. They are boxed because the sandbox often moves a transaction.
    batch: Box<RefCell<BatchWrites>>,
    /// Caches scans of the batch and the view together.
    scans: RefCell<ScanCache>,
    command: Overlay,
    changes: u64,
}

/// A change of one record.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Change {
    /// The record's table.
    pub table: Table,
    /// The record's key.
    pub key: Bytes,
    /// The value before the change; `None` if the record is new.
    pub before: Option<Bytes>,
    /// The value after the change; `None` if the record was removed.
    pub after: Option<Bytes>,
}

impl Transaction {
    /// Creates a transaction without writes on top of this view.
    pub fn new(base: Arc<dyn View>) -> Self {
        Transaction { base, batch: Box::default(), scans: RefCell::default(), command: Overlay::default(), changes: 0 }
    }

    /// Returns the value of `key`, including the writes of this transaction.
    pub fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match key::with_encoded(table, key, |encoded| self.written(encoded)) {
            Some(write) => Ok(write),
            None => self.base.get(table, key),
        }
    }

    /// Sets `key` to `value`. Fails only if the key is longer than [`crate::KEY_BYTES_MAX`].
    pub fn put(&mut self, table: Table, key: &[u8], value: impl Into<Bytes>) -> Result<(), StoreError> {
        key::check(key)?;
        self.command.set(key::encode(table, key), Some(value.into()));
        self.changes += 1;
        Ok(())
    }

    /// Removes `key` and returns whether it existed. If it did not exist, this does not count as a
    /// write.
    pub fn delete(&mut self, table: Table, key: &[u8]) -> Result<bool, StoreError> {
        let found = self.get(table, key)?.is_some();
        if found {
            self.remove(table, key)?;
        }
        Ok(found)
    }

    /// Removes `key` without checking whether it exists. This always counts as a write. Fails only
    /// if the key is longer than [`crate::KEY_BYTES_MAX`].
    pub fn remove(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError> {
        key::check(key)?;
        self.command.set(key::encode(table, key), None);
        self.changes += 1;
        Ok(())
    }

    /// Returns whether the current command has put or removed `key`.
    pub fn is_written(&self, table: Table, key: &[u8]) -> bool {
        self.command.len() > 0 && key::with_encoded(table, key, |encoded| self.command.get(encoded).is_some())
    }

    /// Works like [`View::scan`] and includes the writes of this transaction. Also returns how many
    /// keys that the current command has removed were skipped on the way, because skipping a key
    /// costs as much as returning a record.
    pub fn scan(
        &self,
        table: Table,
        start: &[u8],
        end: Option<&[u8]>,
        limit: usize,
        reverse: bool,
    ) -> Result<(Vec<(Bytes, Bytes)>, usize), StoreError> {
        let Some(span) = Span::of(table, start, end) else { return Ok((Vec::new(), 0)) };
        let (mut batch, mut cache) = (self.batch.borrow_mut(), self.scans.borrow_mut());
        let is_in_batch = batch.range(&span).next().is_some();
        let command = self.command.range(&span);
        let kept = Kept { base: &self.base, batch: &batch, table, hidden: Cell::new(0) };
        if cache.is_active() {
            return overlaid(command, cache.scan((table, &kept), start, end, reverse), limit, reverse);
        }
        let skipped = self.base.skipped();
        let (page, passed) = if is_in_batch || command.clone().next().is_some() {
            overlaid(command, kept.range(start, end, reverse), limit, reverse)?
        } else {
            (self.base.scan(table, start, end, limit, reverse)?, 0)
        };
        cache.on_scan(self.base.skipped() - skipped + kept.hidden.get(), page.len());
        Ok((page, passed))
    }

    /// Returns the next records of several tables, including the writes of this transaction: from
    /// this table and key on, before the table `end`. Returns at most `limit` records, and stops
    /// after the record with which they reach `bytes_max`.
    pub fn records_between(
        &self,
        start: (Table, &[u8]),
        end: Table,
        limit: usize,
        bytes_max: usize,
    ) -> Result<Vec<(Table, Bytes, Bytes)>, StoreError> {
        let span = Span::between(start, end);
        let written = |layer: btree_map::Range<'_, Bytes, Write>| {
            let steps = layer.map(|(encoded, write)| Ok((encoded.clone(), write.clone())));
            steps.collect::<Vec<Step>>().into_iter()
        };
        let base = self.base.clone().records_between(start, end);
        let base = base.map(|record| record.map(|(table, key, value)| (key::encode(table, &key), Some(value))));
        let mut hidden = 0;
        let mut removed = 0;
        let batch = written(self.batch.borrow_mut().range(&span));
        let kept = live(Merge::new(batch, base, Ordering::Less), &mut hidden).map(stored);
        let mut records = Vec::new();
        let mut bytes = 0;
        for record in live(Merge::new(written(self.command.range(&span)), kept, Ordering::Less), &mut removed) {
            let (encoded, value) = record?;
            bytes += encoded.len() + value.len();
            let (table, key) = key::decode(&encoded).expect("this crate has encoded the key");
            records.push((table, key, value));
            if records.len() >= limit || bytes >= bytes_max {
                break;
            }
        }
        Ok(records)
    }

    /// Returns the accounting size of the current command's writes in bytes: keys, values and a
    /// constant for each write.
    pub fn command_bytes(&self) -> usize {
        self.command.bytes()
    }

    /// Returns by how many bytes the current command's writes enlarge the tables, or 0 if they do
    /// not. A record counts with its key including the table, its value, and [`RECORD_BYTES`].
    pub fn command_growth(&self) -> Result<u64, StoreError> {
        let size = |encoded: &Bytes, write: &Write| {
            write.as_ref().map_or(0, |value| (RECORD_BYTES + encoded.len() + value.len()) as u64)
        };
        let mut added: u64 = self.command.iter().map(|(encoded, write)| size(encoded, write)).sum();
        for (encoded, _) in self.command.iter() {
            if added == 0 {
                break;
            }
            added = added.saturating_sub(size(encoded, &self.before_command(encoded)?));
        }
        Ok(added)
    }

    /// Returns the current command's writes, sorted by (table, key), with the last write of each
    /// key. `None` stands for a deletion.
    pub fn command_writes(&self) -> impl Iterator<Item = (Table, &[u8], Option<&[u8]>)> {
        self.command.iter().map(|(encoded, write)| {
            let (table, key) = key::split(encoded);
            (table, key, write.as_deref())
        })
    }

    /// Returns the current command's writes like [`Transaction::command_writes`], each with the
    /// value before the command. Leaves out those that change nothing, and those of keys that are
    /// not wanted. Returns `None` if they are larger than `bytes_max`.
    pub fn command_changes(
        &self,
        is_wanted: impl Fn(Table, &[u8]) -> bool,
        bytes_max: usize,
    ) -> Result<Option<Vec<Change>>, StoreError> {
        let size = |write: &Write| write.as_ref().map_or(0, Bytes::len);
        let mut changes = Vec::new();
        let mut bytes = 0;
        for (encoded, after) in self.command.iter() {
            let (table, key) = key::decode(encoded).expect("this crate has encoded the key");
            if !is_wanted(table, &key) {
                continue;
            }
            let before = self.before_command(encoded)?;
            if before != *after {
                bytes += encoded.len() + size(&before) + size(after);
                if bytes > bytes_max {
                    return Ok(None);
                }
                changes.push(Change { table, key, before, after: after.clone() });
            }
        }
        Ok(Some(changes))
    }

    fn before_command(&self, encoded: &Bytes) -> Result<Write, StoreError> {
        match self.batch.borrow().get(encoded) {
            Some(write) => Ok(write.clone()),
            None => {
                let (table, key) = key::split(encoded);
                self.base.get(table, key)
            }
        }
    }

    /// Returns the number of puts and removals in this transaction so far. It increases whenever a
    /// command writes, even if a value stays the same.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Adds the current command's writes to the batch, and starts the next command.
    pub fn commit_command(&mut self) {
        let cache = self.scans.get_mut();
        if cache.is_active() {
            self.command.iter().for_each(|(encoded, write)| cache.on_write(encoded, write));
        }
        self.batch.get_mut().absorb(&mut self.command);
    }

    /// Discards the current command's writes, and starts the next command.
    pub fn rollback_command(&mut self) {
        self.command.clear();
    }

    /// Marks the current command's writes so far, in place of an earlier mark.
    pub fn set_savepoint(&mut self) {
        self.command.set_savepoint();
    }

    /// Discards the current command's writes after the mark, and the mark.
    pub fn rollback_to_savepoint(&mut self) {
        self.command.rollback_to_savepoint();
    }

    /// Returns the accounting size of the kept writes in bytes, computed as in
    /// [`Transaction::command_bytes`].
    pub fn batch_bytes(&self) -> usize {
        self.batch.borrow().bytes()
    }

    /// Returns the number of keys in the kept writes.
    pub fn batch_len(&self) -> usize {
        self.batch.borrow().len()
    }

    /// Returns the view that this transaction is based on.
    pub fn base(&self) -> &Arc<dyn View> {
        &self.base
    }

    /// Returns all kept writes as a batch. Panics if the current command has writes that were
    /// neither kept nor discarded.
    pub fn into_batch(self, applied: u64) -> Batch {
        assert!(self.command.len() == 0, "a command's writes must be kept or discarded before the batch is complete");
        Batch { applied, writes: self.batch.into_inner() }
    }

    fn written(&self, encoded: &[u8]) -> Option<Write> {
        self.command.get(encoded).cloned().or_else(|| self.batch.borrow().get(encoded).cloned())
    }
}

/// The records of a table without the writes of the current command.
struct Kept<'a> {
    base: &'a Arc<dyn View>,
    /// The writes in the scanned range must be sorted.
    batch: &'a BatchWrites,
    table: Table,
    /// Number of deletions in the batch that scans have skipped.
    hidden: Cell<u64>,
}

impl Source for Kept<'_> {
    fn range(&self, start: &[u8], end: Option<&[u8]>, reverse: bool) -> Records<'_> {
        let Some(span) = Span::of(self.table, start, end) else { return Box::new(std::iter::empty()) };
        let base = self.base.clone().range(self.table, start, end, reverse).map(stored);
        let steps = on_top(self.batch.sorted_range(&span), base, reverse);
        Box::new(steps.filter_map(|step| match step {
            Ok((key, Some(value))) => Some(Ok((key, value))),
            Ok((_, None)) => {
                self.hidden.set(self.hidden.get() + 1);
                None
            }
            Err(error) => Some(Err(error)),
        }))
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match key::with_encoded(self.table, key, |encoded| self.batch.get(encoded)) {
            Some(write) => Ok(write.clone()),
            None => self.base.get(self.table, key),
        }
    }
}

/// Returns a page of the records with the writes of a command on top, and how many of its removals
/// were skipped.
fn overlaid(
    command: btree_map::Range<'_, Bytes, Write>,
    kept: impl Iterator<Item = Result<(Bytes, Bytes), StoreError>>,
    limit: usize,
    reverse: bool,
) -> Result<(Vec<(Bytes, Bytes)>, usize), StoreError> {
    let mut passed = 0;
    let page = page::fill(limit, live(on_top(command, kept.map(stored), reverse), &mut passed))?;
    Ok((page, passed))
}

/// Merges writes with the steps of the layer below them.
fn on_top(
    mut writes: btree_map::Range<'_, Bytes, Write>,
    lower: impl Iterator<Item = Step>,
    reverse: bool,
) -> impl Iterator<Item = Step> {
    let upper = std::iter::from_fn(move || if reverse { writes.next_back() } else { writes.next() }).map(own);
    Merge::new(upper, lower, if reverse { Ordering::Greater } else { Ordering::Less })
}

fn own((encoded, write): (&Bytes, &Write)) -> Step {
    Ok((encoded.slice(key::PREFIX_BYTES..), write.clone()))
}
