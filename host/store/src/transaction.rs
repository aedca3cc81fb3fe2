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
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use bytes::Bytes;

use crate::{
    Batch, StoreError, Table, View,
    key::{self, Hashed, Span},
    merge::{Merge, Step, live, stored},
    order::Order,
    page,
    pieces::Lent,
    scan_cache::{Records, ScanCache, Source},
    store::head,
    writes::{Layer, Write, Writes},
};

/// Number of bytes that [`Transaction::command_growth`] counts for each record in addition to its
/// key and value: its approximate overhead on disk.
pub const RECORD_BYTES: usize = 32;

fn record_size(key: &[u8], value_bytes: Option<usize>) -> u64 {
    value_bytes.map_or(0, |value_bytes| (RECORD_BYTES + key::PREFIX_BYTES + key.len() + value_bytes) as u64)
}

/// Collects the writes of the commands in a batch. The writes of the current command are separate
/// until they are kept or discarded.
pub struct Transaction {
    /// Boxed, because the sandbox moves a transaction for each write.
    state: Box<State>,
}

struct State {
    base: Arc<dyn View>,
    writes: Writes,
    scans: RefCell<Scans>,
    changes: u64,
    /// The sum of the hashes of the keys that were read, while somebody wants to know it.
    reads: Cell<Option<u64>>,
}

/// What scans have found out.
struct Scans {
    kept: Order,
    command: Order,
    /// Caches scans of the batch and the view together.
    cache: ScanCache,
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
        Transaction::with_capacity(base, 0)
    }

    /// Works like [`Transaction::new`], and reserves memory for this many short writes.
    pub fn with_capacity(base: Arc<dyn View>, writes: usize) -> Self {
        let (kept, command) = (Order::new(Layer::Kept), Order::new(Layer::Command));
        let scans = RefCell::new(Scans { kept, command, cache: ScanCache::default() });
        let state = State { base, writes: Writes::with_capacity(writes), scans, changes: 0, reads: Cell::new(None) };
        Transaction { state: Box::new(state) }
    }

    /// Begins to hash the keys that are read, and those at which scans begin.
    pub fn begin_hashing_reads(&mut self) {
        self.state.reads.set(Some(0));
    }

    /// Ends that, and returns the hash.
    pub fn end_hashing_reads(&mut self) -> u64 {
        self.state.reads.take().unwrap_or(0)
    }

    #[inline]
    fn on_read(&self, table: Table, key: &[u8]) {
        if let Some(sum) = self.state.reads.get() {
            self.state.reads.set(Some(sum.wrapping_add(stable_hash(table, key))));
        }
    }

    /// Returns the value of `key`, including the writes of this transaction.
    pub fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.on_read(table, key);
        match self.state.writes.get(Hashed::new(table, key)) {
            Some((value, _)) => Ok(value.map(Lent::to_bytes)),
            None => self.state.base.get(table, key),
        }
    }

    /// Works like [`View::read`] and includes the writes of this transaction. Returns the same as
    /// [`Transaction::is_written`].
    pub fn read(&self, table: Table, key: &[u8], read: &mut dyn FnMut(&[u8])) -> Result<bool, StoreError> {
        self.on_read(table, key);
        let key = Hashed::new(table, key);
        let Some((value, layer)) = self.state.writes.get(key) else {
            return self.state.base.read_hashed(key, read).map(|()| false);
        };
        if let Some(value) = value {
            read(&value);
        }
        Ok(layer == Layer::Command)
    }

    /// Works like [`Transaction::read`], but passes only the length of the value and its first
    /// [`crate::HEAD_BYTES`], for which a long value need not be read from the disk.
    pub fn read_head(&self, table: Table, key: &[u8], read: &mut dyn FnMut(usize, &[u8])) -> Result<bool, StoreError> {
        self.on_read(table, key);
        let key = Hashed::new(table, key);
        let Some((value, layer)) = self.state.writes.get(key) else {
            return self.state.base.read_head(key, read).map(|()| false);
        };
        if let Some(value) = value {
            read(value.len(), head(&value));
        }
        Ok(layer == Layer::Command)
    }

    /// Sets `key` to `value`. Fails only if the key is longer than [`crate::KEY_BYTES_MAX`].
    pub fn put(&mut self, table: Table, key: &[u8], value: impl Into<Bytes>) -> Result<(), StoreError> {
        self.set(table, key, Some(Lent::Shared(&value.into()))).map(drop)
    }

    /// Works like [`Transaction::put`] with a borrowed value, or like [`Transaction::remove`]
    /// without one. Returns whether the current command had written the key before.
    pub fn write(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) -> Result<bool, StoreError> {
        self.set(table, key, value.map(Lent::Slice))
    }

    #[inline(always)]
    fn set(&mut self, table: Table, key: &[u8], value: Option<Lent<'_>>) -> Result<bool, StoreError> {
        key::check(key)?;
        self.state.changes += 1;
        Ok(self.state.writes.set(Hashed::new(table, key), value))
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
        self.set(table, key, None).map(drop)
    }

    /// Returns whether the current command has put or removed `key`.
    pub fn is_written(&self, table: Table, key: &[u8]) -> bool {
        let writes = &self.state.writes;
        writes.may_have(table) && matches!(writes.get(Hashed::new(table, key)), Some((_, Layer::Command)))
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
        self.on_read(table, end.filter(|_| reverse).unwrap_or(start));
        let Some(span) = Span::of(table, start, end) else { return Ok((Vec::new(), 0)) };
        let writes = &self.state.writes;
        let Scans { kept, command, cache } = &mut *self.state.scans.borrow_mut();
        let has_writes = writes.may_have(table) && (kept.sort(writes, &span) | command.sort(writes, &span));
        let command = command.range(writes, &span);
        let kept = Kept { base: &self.state.base, writes, order: kept, table, hidden: Cell::new(0) };
        if cache.is_active() {
            return overlaid(command, cache.scan((table, &kept), start, end, reverse), limit, reverse);
        }
        let skipped = self.state.base.skipped();
        let (page, passed) = if has_writes {
            overlaid(command, kept.range(start, end, reverse), limit, reverse)?
        } else {
            (self.state.base.scan(table, start, end, limit, reverse)?, 0)
        };
        cache.on_scan(self.state.base.skipped() - skipped + kept.hidden.get(), page.len());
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
        let writes = &self.state.writes;
        let Scans { kept, command, .. } = &mut *self.state.scans.borrow_mut();
        kept.sort(writes, &span);
        command.sort(writes, &span);
        let base = self.state.base.clone().records_between(start, end);
        let base = base.map(|record| record.map(|(table, key, value)| (key::encode(table, &key), Some(value))));
        let mut hidden = 0;
        let mut removed = 0;
        let batch = kept.range(writes, &span).map(Ok);
        let kept = live(Merge::new(batch, base, Ordering::Less), &mut hidden).map(stored);
        let mut records = Vec::new();
        let mut bytes = 0;
        for record in live(Merge::new(command.range(writes, &span).map(Ok), kept, Ordering::Less), &mut removed) {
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
        self.state.writes.bytes(Layer::Command)
    }

    /// Returns by how many bytes the current command's writes enlarge the tables, or 0 if they do
    /// not. A record counts with its key including the table, its value, and [`RECORD_BYTES`].
    pub fn command_growth(&self) -> Result<u64, StoreError> {
        let mut added: u64 =
            self.command_writes().map(|(_, key, value)| record_size(key, value.map(<[u8]>::len))).sum();
        for (table, key, _) in self.command_writes() {
            if added == 0 {
                break;
            }
            added = added.saturating_sub(record_size(key, self.length_before_command(table, key)?));
        }
        Ok(added)
    }

    /// Works like [`Transaction::command_growth`] for writes that make the tables smaller.
    pub fn command_shrinkage(&self) -> Result<u64, StoreError> {
        let mut added = 0;
        let mut removed = 0;
        for (table, key, value) in self.command_writes() {
            added += record_size(key, value.map(<[u8]>::len));
            removed += record_size(key, self.length_before_command(table, key)?);
        }
        Ok(removed.saturating_sub(added))
    }

    /// Returns the current command's writes, sorted by (table, key), with the last write of each
    /// key. `None` stands for a deletion.
    #[inline]
    pub fn command_writes(&self) -> impl Iterator<Item = (Table, &[u8], Option<&[u8]>)> {
        self.state.writes.records(Layer::Command)
    }

    /// Returns the current command's writes like [`Transaction::command_writes`], each with the
    /// value before the command. Leaves out those that change nothing, and those of keys that are
    /// not wanted. Returns `None` if they are larger than `bytes_max`.
    pub fn command_changes(
        &self,
        is_wanted: impl Fn(Table, &[u8]) -> bool,
        bytes_max: usize,
    ) -> Result<Option<Vec<Change>>, StoreError> {
        let mut changes = Vec::new();
        let mut bytes = 0;
        for (encoded, after) in self.state.writes.sorted(Layer::Command) {
            let (table, key) = key::split(&encoded);
            if !is_wanted(table, key) {
                continue;
            }
            let before = self.before_command(table, key)?;
            if before.as_deref() != after.as_deref() {
                bytes += encoded.len() + before.as_ref().map_or(0, Bytes::len) + after.map_or(0, |after| after.len());
                if bytes > bytes_max {
                    return Ok(None);
                }
                let key = encoded.to_bytes().slice(key::PREFIX_BYTES..);
                changes.push(Change { table, key, before, after: after.map(Lent::to_bytes) });
            }
        }
        Ok(Some(changes))
    }

    /// Returns the value of `key` without the writes of the current command.
    pub fn before_command(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        kept_value(&*self.state.base, &self.state.writes, table, key)
    }

    /// Returns the length of that value, without reading the value.
    pub fn length_before_command(&self, table: Table, key: &[u8]) -> Result<Option<usize>, StoreError> {
        let key = Hashed::new(table, key);
        if let Some(value) = self.state.writes.get_kept(key) {
            return Ok(value.map(|value| value.len()));
        }
        let mut found = None;
        self.state.base.read_head(key, &mut |length, _| found = Some(length))?;
        Ok(found)
    }

    /// Returns the number of puts and removals in this transaction so far. It increases whenever a
    /// command writes, even if a value stays the same.
    pub fn changes(&self) -> u64 {
        self.state.changes
    }

    /// Adds the current command's writes to the batch, and starts the next command.
    pub fn commit_command(&mut self) {
        let State { writes, scans, .. } = &mut *self.state;
        let Scans { command, cache, .. } = scans.get_mut();
        if cache.is_active() {
            writes.sorted(Layer::Command).for_each(|(encoded, value)| cache.on_write(&encoded, value.as_deref()));
        }
        command.clear();
        writes.keep();
    }

    /// Discards the current command's writes, and starts the next command.
    pub fn rollback_command(&mut self) {
        self.state.scans.get_mut().command.clear();
        self.state.writes.rollback();
    }

    /// Marks the current command's writes so far, in place of an earlier mark.
    pub fn set_savepoint(&mut self) {
        self.state.writes.set_savepoint();
    }

    /// Discards the current command's writes after the mark, and the mark.
    pub fn rollback_to_savepoint(&mut self) {
        let State { writes, scans, .. } = &mut *self.state;
        scans.get_mut().command.truncate(writes, writes.len_at_savepoint());
        writes.rollback_to_savepoint();
    }

    /// Returns the accounting size of the kept writes in bytes, computed as in
    /// [`Transaction::command_bytes`].
    pub fn batch_bytes(&self) -> usize {
        self.state.writes.bytes(Layer::Kept)
    }

    /// Returns the number of keys in the kept writes.
    pub fn batch_len(&self) -> usize {
        self.state.writes.len(Layer::Kept)
    }

    /// Returns the view that this transaction is based on.
    pub fn base(&self) -> &Arc<dyn View> {
        &self.state.base
    }

    /// Returns all kept writes as a batch. Panics if the current command has writes that were
    /// neither kept nor discarded.
    pub fn into_batch(self, applied: u64) -> Batch {
        assert!(self.command_bytes() == 0, "a command's writes must be kept or discarded before the batch is complete");
        Batch { applied, writes: self.state.writes }
    }
}

/// Returns a hash that is the same in all processes.
#[cold]
fn stable_hash(table: Table, key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (table, key).hash(&mut hasher);
    hasher.finish()
}

/// Returns the value of a key without the writes of the current command.
fn kept_value(base: &dyn View, writes: &Writes, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
    match writes.get_kept(Hashed::new(table, key)) {
        Some(value) => Ok(value.map(Lent::to_bytes)),
        None => base.get(table, key),
    }
}

/// The records of a table without the writes of the current command.
struct Kept<'a> {
    base: &'a Arc<dyn View>,
    writes: &'a Writes,
    /// The writes in the scanned range must be sorted.
    order: &'a Order,
    table: Table,
    /// Number of deletions in the batch that scans have skipped.
    hidden: Cell<u64>,
}

impl Source for Kept<'_> {
    fn range(&self, start: &[u8], end: Option<&[u8]>, reverse: bool) -> Records<'_> {
        let Some(span) = Span::of(self.table, start, end) else { return Box::new(std::iter::empty()) };
        let base = self.base.clone().range(self.table, start, end, reverse).map(stored);
        let steps = on_top(self.order.range(self.writes, &span), base, reverse);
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
        kept_value(&**self.base, self.writes, self.table, key)
    }
}

/// Returns a page of the records with the writes of a command on top, and how many of its removals
/// were skipped.
fn overlaid(
    command: impl DoubleEndedIterator<Item = (Bytes, Write)>,
    kept: impl Iterator<Item = Result<(Bytes, Bytes), StoreError>>,
    limit: usize,
    reverse: bool,
) -> Result<(Vec<(Bytes, Bytes)>, usize), StoreError> {
    let mut passed = 0;
    let page = page::fill(limit, live(on_top(command, kept.map(stored), reverse), &mut passed))?;
    Ok((page, passed))
}

/// Merges writes that have encoded keys with the steps of the layer below them.
fn on_top(
    mut writes: impl DoubleEndedIterator<Item = (Bytes, Write)>,
    lower: impl Iterator<Item = Step>,
    reverse: bool,
) -> impl Iterator<Item = Step> {
    let upper = std::iter::from_fn(move || if reverse { writes.next_back() } else { writes.next() });
    let upper = upper.map(|(encoded, write)| Ok((encoded.slice(key::PREFIX_BYTES..), write)));
    Merge::new(upper, lower, if reverse { Ordering::Greater } else { Ordering::Less })
}
