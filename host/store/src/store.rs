//! What both implementations share: the traits of a store and of a view, table numbers, batches,
//! and the check of an incoming snapshot.

use crate::key::{self, Hashed};
use crate::pieces::Lent;
use crate::writes::{Layer, Writes};
use crate::{OutgoingFiles, StoreError};
use bytes::Bytes;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Iterates over records of one table, in order.
pub type RangeIter = Box<dyn Iterator<Item = Result<(Bytes, Bytes), StoreError>> + Send>;

/// Iterates over records of all tables, in order.
pub type RecordIter = Box<dyn Iterator<Item = Result<(Table, Bytes, Bytes), StoreError>> + Send>;

/// Number of keys that [`View::prefetch`] uses at most.
pub const PREFETCHED_KEYS_MAX: usize = 32;

/// Number of bytes at the beginning of a value that [`Transaction::read_head`] provides.
///
/// [`Transaction::read_head`]: crate::Transaction::read_head
pub const HEAD_BYTES: usize = 24;

/// The state of all tables after one commit. Later commits and installs do not change it.
///
/// Creating a view and cloning its `Arc` are cheap. However, a view prevents the store from freeing
/// what has been overwritten since, on disk in the case of [`crate::DiskStore`], so drop it as soon
/// as possible. Keys and values are returned without copying and can keep the surrounding block in
/// memory. Copy what you keep for a long time.
pub trait View: Send + Sync {
    /// Returns the value of `key`, if there is one.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// Works like [`View::get`], but lends the value to `read`, which can save a copy. `read` must
    /// not use the store.
    fn read(&self, table: Table, key: &[u8], read: &mut dyn FnMut(&[u8])) -> Result<(), StoreError> {
        if let Some(value) = self.get(table, key)? {
            read(&value);
        }
        Ok(())
    }

    /// Works like [`View::read`] for a transaction, which has hashed the key already.
    #[doc(hidden)]
    fn read_hashed(&self, key: Hashed<'_>, read: &mut dyn FnMut(&[u8])) -> Result<(), StoreError> {
        self.read(key.table, key.key, read)
    }

    /// Works like [`View::read_hashed`], but passes only the length of the value and its first
    /// [`HEAD_BYTES`]. A store on disk keeps those in memory for many more keys than whole values.
    #[doc(hidden)]
    fn read_head(&self, key: Hashed<'_>, read: &mut dyn FnMut(usize, &[u8])) -> Result<(), StoreError> {
        self.read_hashed(key, &mut |value| read(value.len(), head(value)))
    }

    /// Prepares for lookups of these keys, by loading their records from write buffers into the
    /// processor's cache, or from a slow disk into memory. Both are faster for several keys together
    /// than for each alone. It never waits for a disk.
    fn prefetch(&self, _table: Table, _keys: &mut dyn Iterator<Item = &[u8]>) {}

    /// Works like [`View::prefetch`] for lookups with [`View::read_head`].
    fn prefetch_heads(&self, table: Table, keys: &mut dyn Iterator<Item = &[u8]>) {
        self.prefetch(table, keys);
    }

    /// Returns the records with `start <= key < end`, in the order of their keys, or in reverse
    /// order beginning at the end of the range. Returns at most `limit` records and at most one
    /// page ([`crate::SCAN_PAGE_BYTES_MAX`]), but at least one record if there is one and `limit`
    /// is not 0.
    fn scan(
        &self,
        table: Table,
        start: &[u8],
        end: Option<&[u8]>,
        limit: usize,
        reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError>;

    /// Returns the index of the last log entry whose writes are in this view, or 0 if there is
    /// none.
    fn applied(&self) -> u64;

    /// Iterates over the same records as `scan`, without a limit. Holds only a few of them in
    /// memory at a time.
    fn range(self: Arc<Self>, table: Table, start: &[u8], end: Option<&[u8]>, reverse: bool) -> RangeIter;

    /// Iterates over all records of all tables in the order that [`Store::install`] requires. Holds
    /// only a few of them in memory at a time.
    fn records(self: Arc<Self>) -> RecordIter {
        self.records_between((Table(0), b""), Table::LAST)
    }

    /// Iterates over the records of several tables: from this table and key on, before the table
    /// `end`.
    fn records_between(self: Arc<Self>, start: (Table, &[u8]), end: Table) -> RecordIter;

    /// Returns a view with the same records from this table and key on, which does not keep the
    /// files before them on the disk. Earlier records must not be read from it. `None` if this view
    /// keeps no files.
    fn starting_at(&self, _table: Table, _key: &[u8]) -> Option<Arc<dyn View>> {
        None
    }

    /// Returns sorted files for another store, with the records of the tables in `used` and then
    /// the writes and the applied index of `last`. The ranges must ascend. The other store can get
    /// any records that the remaining tables ever had, and has to [discard](Store::discard) them.
    /// `None` if the records cannot be sent as files.
    fn files(&self, _used: &[Range<Table>], _last: &Batch) -> Option<OutgoingFiles> {
        None
    }

    /// Returns a view with the same records that never waits for a disk. Its scans, and its lookups
    /// of records that are only in files, fail with [`StoreError::NotInMemory`]. `None` if there is
    /// no such view.
    fn in_memory(&self) -> Option<Arc<dyn View>> {
        None
    }

    /// Whether this view is from [`View::in_memory`], so that its user must not wait for a disk.
    fn avoids_disk(&self) -> bool {
        false
    }

    /// Returns how many deleted records the scans of this view and of other views of the same
    /// tables have skipped so far. It measures work and differs between nodes, so no result may
    /// depend on it.
    fn skipped(&self) -> u64 {
        0
    }
}

/// Returns the first [`HEAD_BYTES`] of a value.
#[inline]
pub(crate) fn head(value: &[u8]) -> &[u8] {
    &value[..value.len().min(HEAD_BYTES)]
}

/// All tables of a node. There should be one writer: concurrent commits and installs wait for each
/// other, and the caller is responsible for their order. Other threads can create views and call
/// `persist` at the same time.
pub trait Store: Send + Sync {
    /// Returns a view of the tables after the last commit.
    fn view(&self) -> Arc<dyn View>;

    /// Applies the writes and the applied index atomically. They are not durable yet. Panics if the
    /// applied index decreases.
    fn commit(&self, batch: Batch) -> Result<(), StoreError>;

    /// Returns the applied index of the last commit, which may not be durable yet.
    fn applied(&self) -> u64;

    /// Returns the applied index up to which everything is durable. The log can be compacted up to
    /// there. The index also advances without `persist`, as write buffers fill up.
    fn durable(&self) -> u64;

    /// Makes everything that was committed before this call durable, and returns its applied index.
    /// After [`StoreError::Full`], nothing is lost as long as the log is kept, and the store
    /// continues to try.
    fn persist(&self) -> Result<u64, StoreError>;

    /// Replaces all tables by `records` and sets the applied index, which must not be lower than
    /// that of the last commit. The records must be sorted by (table, key) without duplicates. The
    /// change is durable on return; a crash leaves the old tables or the new ones. If `records`
    /// returns an error, or violates these rules ([`StoreError::Snapshot`]), the old tables remain.
    fn install(
        &self,
        applied: u64,
        records: &mut dyn Iterator<Item = Result<(Table, Bytes, Bytes), StoreError>>,
    ) -> Result<(), StoreError>;

    /// Reads all files of the tables and compares them with their checksums, while the store is in
    /// use. Calls `on_read` with the size of each part that it has read, in bytes, and ends early
    /// if that returns false. A store in memory has nothing to check.
    fn check_files(&self, _on_read: &mut dyn FnMut(u64) -> bool) -> Result<(), StoreError> {
        Ok(())
    }

    /// Removes the records that these tables have now. A store on disk drops whole files for
    /// that. Earlier views and later writes are not affected.
    ///
    /// The tables must be garbage at the applied index, because the removal is neither immediate
    /// nor atomic. Until it ends, later views can have any of the records that the tables ever had.
    /// So can the store after a crash, and the caller then has to discard them again. If a crash
    /// loses a commit from before this call, no record was removed.
    fn discard(&self, tables: &[Range<Table>]) -> Result<(), StoreError> {
        let mut batch = Batch::new(self.applied());
        for range in tables {
            for record in self.view().records_between((range.start, b""), range.end) {
                let (table, key, _) = record?;
                batch.delete(table, &key)?;
            }
        }
        self.commit(batch)
    }

    /// Sets how much disk space the replaced files may take that old views still read, in bytes.
    /// Beyond it, merges of large runs leave the files of those views alone. Commits continue.
    /// It also bounds a merge of more than a few files.
    fn limit_held_bytes(&self, _bytes: u64) {}

    /// Sets whether the disk is nearly full. The store then frees the space of deleted records
    /// sooner, at the cost of more I/O.
    fn save_space(&self, saves_space: bool);

    /// Returns the free disk space that the store temporarily needs to free the space of deleted
    /// records, in bytes. 0 for a store in memory.
    fn merge_bytes(&self) -> u64;

    /// Returns about how much disk space the store would free if the disk were not too full to
    /// write new files, in bytes. 0 while it can write them.
    fn blocked_bytes(&self) -> u64 {
        0
    }

    /// Returns about how many records all tables have. A store on disk counts overwritten records
    /// that it has not removed yet.
    fn records_estimate(&self) -> u64;

    /// Returns the size of the compressed files, in bytes. 0 for a store in memory.
    fn bytes_on_disk(&self) -> u64;

    /// Estimates [`Store::bytes_on_disk`] without the records that newer ones in the files have deleted
    /// or overwritten. It reads a block for each sample. The standard error is at most the size of the
    /// files, divided by twice the square root of `samples`.
    fn live_bytes(&self, _samples: u64) -> Result<u64, StoreError> {
        Ok(self.bytes_on_disk())
    }

    /// Returns the size of the writes that are not in files yet, in bytes.
    fn buffered_bytes(&self) -> u64 {
        0
    }

    /// Whether lookups wait for the disk so often that [`View::prefetch`] starts reads of it. That
    /// helps more the earlier it is called. Otherwise it helps only just before the lookups.
    fn reads_ahead(&self) -> bool {
        false
    }

    /// Returns about how much longer it would take to repeat the latest commits after a crash,
    /// when no record is in memory. It leaves out those that are being made durable.
    fn cold_start_time(&self) -> Duration {
        Duration::ZERO
    }
}

/// The number of a table, which is an ordered map of bytes.
///
/// The high 32 bits are the generation: 0 for the node's control state, and 1 or higher for the
/// engine's data, which gets a new generation when its layout is migrated. The low 32 bits are the
/// number that the engine uses for the table.
///
/// Tables do not have to be created. Every number is valid except the highest one, which the store
/// reserves. Records are sorted by table, so the records of a table are contiguous, and so are
/// those of a generation.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub struct Table(pub u64);

impl Table {
    /// The highest number, which the store reserves.
    pub const LAST: Table = Table(u64::MAX);

    /// Returns a table of the node's control state.
    pub const fn control(number: u32) -> Table {
        Table(number as u64)
    }

    /// Returns a table of the engine in this generation of its data. Generations start at 1.
    #[inline]
    pub const fn engine(generation: u32, table: u32) -> Table {
        assert!(generation > 0, "generation 0 is reserved for the control state");
        Table((generation as u64) << 32 | table as u64)
    }

    /// Returns 0 for control state, and otherwise the generation of the engine's data.
    pub const fn generation(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// Returns the number within the generation.
    pub const fn number(self) -> u32 {
        self.0 as u32
    }

    /// Returns the table after this one in the order of records.
    pub(crate) fn next(self) -> Option<Table> {
        self.0.checked_add(1).map(Table)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.generation() {
            0 => write!(f, "control/{}", self.number()),
            generation => write!(f, "{generation}/{}", self.number()),
        }
    }
}

/// Writes that become visible together with the applied index. Usually created by
/// [`crate::Transaction::into_batch`].
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// Index of the last log entry whose writes are in this batch or in an earlier one.
    pub applied: u64,
    pub(crate) writes: Writes,
}

impl Batch {
    /// Creates a batch without writes.
    pub fn new(applied: u64) -> Batch {
        Batch { applied, writes: Writes::default() }
    }

    /// Sets `key` to `value`. Fails only if the key is longer than [`crate::KEY_BYTES_MAX`].
    pub fn put(&mut self, table: Table, key: &[u8], value: impl Into<Bytes>) -> Result<(), StoreError> {
        self.set(table, key, Some(Lent::Shared(&value.into())))
    }

    /// Removes `key`, whether or not it exists. Fails only if the key is longer than
    /// [`crate::KEY_BYTES_MAX`].
    pub fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError> {
        self.set(table, key, None)
    }

    fn set(&mut self, table: Table, key: &[u8], value: Option<Lent<'_>>) -> Result<(), StoreError> {
        key::check(key)?;
        self.writes.set(Hashed::new(table, key), value);
        self.writes.keep();
        Ok(())
    }

    /// Returns the writes, sorted by (table, key). `None` stands for a deletion.
    pub fn writes(&self) -> impl Iterator<Item = (Table, &[u8], Option<&[u8]>)> {
        self.writes.records(Layer::Kept)
    }

    /// Returns the number of written keys.
    pub fn len(&self) -> usize {
        self.writes.len(Layer::Kept)
    }

    /// Returns the accounting size of the writes, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.writes.bytes(Layer::Kept) as u64
    }

    /// Returns whether the batch has no writes and changes only the applied index.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// Checks the records of an install one by one.
pub(crate) struct InstallCheck {
    last: Option<Bytes>,
}

impl InstallCheck {
    /// Starts an install that changes the applied index from `from` to `to`.
    pub(crate) fn new(from: u64, to: u64) -> Result<InstallCheck, StoreError> {
        if to < from {
            let what = format!("it ends at entry {to}, but the tables are already at entry {from}");
            return Err(StoreError::Snapshot { what });
        }
        Ok(InstallCheck { last: None })
    }

    /// Continues an install after this encoded key.
    pub(crate) fn after(last: Option<Bytes>) -> InstallCheck {
        InstallCheck { last }
    }

    /// Checks the next record and returns its encoded key.
    pub(crate) fn admit(&mut self, table: Table, key: &[u8]) -> Result<Bytes, StoreError> {
        if key::check(key).is_err() {
            let what = format!("table {table} has a key of {} bytes, which is too long", key.len());
            return Err(StoreError::Snapshot { what });
        }
        if table == Table::LAST {
            return Err(StoreError::Snapshot { what: "it has a record in the reserved table".into() });
        }
        let encoded = key::encode(table, key);
        if self.last.as_ref().is_some_and(|last| encoded <= *last) {
            let what = format!("the records of table {table} are not sorted");
            return Err(StoreError::Snapshot { what });
        }
        self.last = Some(encoded.clone());
        Ok(encoded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_table_is_identified_by_generation_and_number() {
        let table = Table::engine(3, 7);
        assert_eq!((table.generation(), table.number()), (3, 7));
        assert_eq!(table.to_string(), "3/7");
        assert_eq!(Table::control(9).to_string(), "control/9");
    }

    #[test]
    fn control_tables_come_before_engine_tables_and_generations_in_turn() {
        assert!(Table::control(u32::MAX) < Table::engine(1, 0));
        assert!(Table::engine(1, u32::MAX) < Table::engine(2, 0));
        assert_eq!(Table::engine(1, u32::MAX).next(), Some(Table::engine(2, 0)));
    }
}
