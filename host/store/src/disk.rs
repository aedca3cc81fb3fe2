//! The store on disk. One tree (`tree.rs`) contains the records of all tables and a record with the
//! applied index.
//!
//! A commit changes only memory. It reaches the disk as a whole, and after all earlier commits,
//! when its write buffer is full or when [`Store::persist`] is called. Until then it exists in the
//! node's log, and a restart applies it again. An install creates a second database next to the
//! first, and switches to it with a rename when it is complete and durable (see `directory.rs`).
//!
//! Invariants:
//! - The newest view is replaced only after its commit is complete.
//! - Only one commit or install runs at a time.
//! - The first I/O error halts the store, except that it waits for space on a full disk (see
//!   `worker.rs`).
//! - `commit` never syncs.
//!
//! Tests: `tests.rs`, `tests/store`.

mod arena;
mod buffer;
mod compaction;
mod cursor;
mod directory;
mod error;
mod file_list;
mod file_transfer;
mod fjall;
mod gaps;
mod horizon;
mod meta;
mod missing_block;
mod options;
mod read_ahead;
mod replaced;
mod resident;
mod runs;
mod slots;
mod sorted_file;
mod sorted_keys;
mod staging;
mod tables;
#[cfg(test)]
mod tests;
mod throttle;
mod tree;
mod verify;
mod versions;
mod view;
mod worker;

pub use file_transfer::{FilePosition, IncomingFiles, OutgoingFiles};
pub use fjall::{FjallTables, Replacement};
pub use options::Options;
pub use staging::{StagedTables, Staging};

use std::{
    ops::Range,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, OnceLock, RwLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;

use crate::{
    Batch, Store, StoreError, Table, View,
    disk::compaction::Discarded,
    disk::directory::{BuiltDatabase, DatabaseBuilder},
    disk::options::FileLayout,
    disk::tables::{Opened, Tables},
    disk::view::DiskView,
    store::InstallCheck,
};

/// Number of files of the largest size that a step of a merge needs space for on a nearly full disk.
const STEP_FILES_MAX: u64 = 7;

/// A store that keeps its tables in a directory.
pub struct DiskStore {
    /// The view that `view` returns. It is created by each commit, so that its applied index always
    /// matches its snapshot.
    latest: RwLock<Arc<DiskView>>,
    /// Held while a commit or an install is running.
    write_lock: Mutex<()>,
    /// The first failed write, which halted the store.
    halted: OnceLock<HaltCause>,
    /// Accounting size of the commits since the last write buffer was closed, in bytes.
    buffered_bytes: AtomicU64,
    folder: PathBuf,
    options: Options,
}

impl DiskStore {
    /// The name of a directory in the store's folder that the store leaves alone.
    pub const ASIDE: &str = directory::ASIDE;

    /// Opens the tables in `folder`, and creates them if the directory is missing or empty. The
    /// tables stay locked until the store and all its views are dropped.
    pub fn open(folder: impl AsRef<Path>, options: Options) -> Result<DiskStore, StoreError> {
        let folder = folder.as_ref().to_owned();
        let Opened { tables, applied } = directory::open(&folder, &options)?;
        Ok(DiskStore {
            latest: RwLock::new(Arc::new(DiskView::new(tables, applied))),
            write_lock: Mutex::new(()),
            halted: OnceLock::new(),
            buffered_bytes: AtomicU64::new(0),
            folder,
            options,
        })
    }

    /// Whether `folder` contains tables, so that [`DiskStore::open`] would not create any.
    pub fn exists(folder: impl AsRef<Path>) -> Result<bool, StoreError> {
        directory::has_database(folder.as_ref())
    }

    /// The directories in `folder` that belong to a closed store. Moving or deleting them in this
    /// order empties it, and never brings back an older state.
    pub fn parts(folder: impl AsRef<Path>) -> Result<Vec<PathBuf>, StoreError> {
        directory::databases(folder.as_ref())
    }

    /// Begins to build tables with this applied index from a snapshot, or continues if the last call
    /// had the same arguments. There is one place for them, which [`Store::install`] uses as well.
    pub fn stage(&self, snapshot_id: u64, applied: u64) -> Result<Staging, StoreError> {
        Staging::open(&self.folder, self.next_number(), &self.options, (snapshot_id, applied))
    }

    /// Works like [`DiskStore::stage`] for a snapshot that arrives as sorted files.
    pub fn stage_files(&self, snapshot_id: u64, applied: u64) -> Result<IncomingFiles, StoreError> {
        IncomingFiles::open(&self.folder, self.next_number(), snapshot_id, applied)
    }

    /// Returns the directory of the tables that are being built. It may not exist.
    pub fn staging_path(&self) -> PathBuf {
        directory::unfinished(&self.folder, self.next_number())
    }

    /// Removes the tables that were being built. They must be closed.
    pub fn discard_staging(&self) -> Result<(), StoreError> {
        directory::remove(&self.staging_path())
    }

    /// Replaces all tables by staged ones, durably. Their applied index must not be lower than that
    /// of the last commit.
    pub fn switch_to(&self, staged: StagedTables) -> Result<(), StoreError> {
        let _turn = self.write_lock.lock().unwrap_or_else(|turn| turn.into_inner());
        self.check_halted()?;
        self.switch(self.latest(), staged.0, &mut |_| {})
    }

    fn next_number(&self) -> u64 {
        self.latest().tables().number() + 1
    }

    fn latest(&self) -> Arc<DiskView> {
        self.latest.read().expect("no holder of this lock panics").clone()
    }

    /// Replaces the newest view after a commit or an install.
    fn publish(&self, tables: Arc<Tables>, applied: u64) {
        let view = Arc::new(DiskView::new(tables, applied));
        let old = std::mem::replace(&mut *self.latest.write().expect("no holder of this lock panics"), view);
        // Drop the old view after releasing the lock, which every reader takes: the last view of
        // replaced tables closes them and removes their files.
        drop(old);
    }

    fn check_halted(&self) -> Result<(), StoreError> {
        match self.halted.get() {
            Some(HaltCause::Damage(what)) => Err(StoreError::Corrupt { what: what.clone() }),
            Some(HaltCause::Write { cause, full }) => Err(StoreError::Halted { cause: cause.clone(), full: *full }),
            None => Ok(()),
        }
    }

    /// Halts the store after a failed write.
    pub(crate) fn halt(&self, error: StoreError) -> StoreError {
        self.halted.get_or_init(|| {
            // The worker has halted the store before. Keep its cause without a second prefix.
            if let StoreError::Halted { cause, full } = &error {
                return HaltCause::Write { cause: cause.clone(), full: *full };
            }
            if let StoreError::Corrupt { what } = &error {
                return HaltCause::Damage(what.clone());
            }
            HaltCause::Write { cause: error.to_string(), full: matches!(error, StoreError::Full { .. }) }
        });
        error
    }

    /// Closes the write buffer if it is full, and waits while too many closed ones have to be
    /// written to disk, or too many files have to be merged.
    fn bound_write_buffers(&self, tables: &Tables, bytes: u64) -> Result<(), StoreError> {
        tables.worker().await_compaction(bytes)?;
        let buffered = self.buffered_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        // The buffer is at most twice as large, because it has two copies of each key.
        if 2 * buffered < self.options.write_buffer_bytes {
            return Ok(());
        }
        let bytes_max = tables.worker().buffer_bytes();
        if tables.tree().open_bytes() < bytes_max {
            return Ok(());
        }
        self.close_buffer(tables);
        tables.worker().await_buffer_space(bytes_max)
    }

    fn close_buffer(&self, tables: &Tables) {
        self.buffered_bytes.store(0, Ordering::Relaxed);
        tables.tree().close_buffer();
        tables.worker().wake();
    }

    /// Replaces a damaged list of files by the one in memory. The worker writes that with its next
    /// file, so an empty commit is enough.
    fn write_list_again(&self) {
        let _turn = self.write_lock.lock().unwrap_or_else(|turn| turn.into_inner());
        self.close_buffer(&self.commit_nothing());
    }

    /// Makes an empty commit, and returns the tables. The caller holds the write lock.
    fn commit_nothing(&self) -> Arc<Tables> {
        let latest = self.latest();
        latest.tables().write(Batch::new(latest.applied()));
        self.publish(latest.tables().clone(), latest.applied());
        latest.tables().clone()
    }

    /// Returns the size of the write buffers that are not on disk yet, in bytes.
    #[cfg(test)]
    pub(crate) fn unflushed_bytes(&self) -> u64 {
        let latest = self.latest();
        let tree = latest.tables().tree();
        tree.closed_buffers().1 + tree.open_bytes()
    }

    /// Implements `install`. Calls `after` after every step, so that a test can inspect the disk.
    pub(crate) fn install_in_steps(
        &self,
        applied: u64,
        records: &mut dyn Iterator<Item = Result<(Table, Bytes, Bytes), StoreError>>,
        after: &mut dyn FnMut(InstallStep),
    ) -> Result<(), StoreError> {
        let _turn = self.write_lock.lock().unwrap_or_else(|turn| turn.into_inner());
        self.check_halted()?;
        let old = self.latest();
        let mut check = InstallCheck::new(old.applied(), applied)?;

        // The old tables stay unchanged until the switch, so no failure before it halts the store,
        // not even a full disk.
        let builder = DatabaseBuilder::start(&self.folder, old.tables().number() + 1, &self.options)?;
        after(InstallStep::Created);
        let mut records = records.map(|record| {
            let (table, key, value) = record?;
            Ok((check.admit(table, &key)?, value))
        });
        builder.fill(applied, &mut records)?;
        after(InstallStep::Filled);
        let built = builder.finish();
        after(InstallStep::Finished);
        self.switch(old, built, after)
    }

    /// Makes a complete database the store. The caller holds `write_lock`.
    fn switch(
        &self,
        old: Arc<DiskView>,
        built: BuiltDatabase,
        after: &mut dyn FnMut(InstallStep),
    ) -> Result<(), StoreError> {
        let new = built.switch().map_err(|error| self.halt(error))?;
        after(InstallStep::Switched);
        let Opened { tables, applied } =
            directory::open_number(&self.folder, new, &self.options).map_err(|error| self.halt(error))?;
        old.tables().delete_on_drop();
        old.tables().worker().on_replaced();
        self.buffered_bytes.store(0, Ordering::Relaxed);
        self.publish(tables, applied);
        drop(old);
        after(InstallStep::OldDropped);
        Ok(())
    }
}

impl Store for DiskStore {
    fn view(&self) -> Arc<dyn View> {
        self.latest()
    }

    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        let _turn = self.write_lock.lock().unwrap_or_else(|turn| turn.into_inner());
        self.check_halted()?;
        let latest = self.latest();
        let applied = batch.applied;
        let bytes = batch.bytes();
        assert!(applied >= latest.applied(), "the applied index goes back");
        let tables = latest.tables().clone();
        // Release the old view, because it keeps write buffers in memory that are already on disk.
        drop(latest);

        tables.write(batch);
        self.publish(tables.clone(), applied);
        self.bound_write_buffers(&tables, bytes).map_err(|error| self.halt(error))
    }

    fn applied(&self) -> u64 {
        self.latest().applied()
    }

    fn durable(&self) -> u64 {
        self.latest().tables().worker().durable()
    }

    fn persist(&self) -> Result<u64, StoreError> {
        loop {
            let (latest, is_closed) = {
                let _turn = self.write_lock.lock().unwrap_or_else(|turn| turn.into_inner());
                self.check_halted()?;
                let latest = self.latest();
                // On a full disk, every call would add another buffer.
                let is_closed = !latest.tables().worker().has_many_buffers();
                if is_closed {
                    self.close_buffer(latest.tables());
                }
                (latest, is_closed)
            };
            match latest.tables().worker().await_closed_buffers() {
                Ok(()) if is_closed => return Ok(latest.applied()),
                Ok(()) => {}
                // The commits are still in memory and in the node's log.
                Err(error @ StoreError::Full { .. }) => return Err(error),
                Err(error) => return Err(self.halt(error)),
            }
        }
    }

    fn install(
        &self,
        applied: u64,
        records: &mut dyn Iterator<Item = Result<(Table, Bytes, Bytes), StoreError>>,
    ) -> Result<(), StoreError> {
        self.install_in_steps(applied, records, &mut |_| {})
    }

    fn check_files(&self, on_read: &mut dyn FnMut(u64) -> bool) -> Result<(), StoreError> {
        let tables = self.latest().tables().clone();
        if !verify::has_intact_list(tables.tree()) {
            self.write_list_again();
        }
        // Tables that an install has replaced must not stay on the disk for this check.
        let mut on_read = |bytes| on_read(bytes) && self.latest().tables().number() == tables.number();
        verify::open_files(tables.tree(), &mut on_read)
    }

    fn discard(&self, discarded: &[Range<Table>]) -> Result<(), StoreError> {
        let _turn = self.write_lock.lock().unwrap_or_else(|turn| turn.into_inner());
        self.check_halted()?;
        // The newest view moves on to new files, so no earlier view may remain the newest.
        let tables = self.commit_nothing();
        let before = tables.tree().number();
        tables.worker().discard(discarded.iter().map(|range| Discarded::new(range, before)));
        Ok(())
    }

    fn limit_held_bytes(&self, bytes: u64) {
        self.latest().tables().worker().limit_held_bytes(bytes);
    }

    fn save_space(&self, saves_space: bool) {
        self.latest().tables().worker().save_space(saves_space);
    }

    fn merge_bytes(&self) -> u64 {
        let totals = self.latest().tables().tree().runs().totals;
        let largest = FileLayout::of_run(self.options.file_bytes, totals.data_bytes).bytes;
        totals.disk_bytes.min(STEP_FILES_MAX * largest)
    }

    fn blocked_bytes(&self) -> u64 {
        self.latest().tables().worker().blocked_bytes()
    }

    fn records_estimate(&self) -> u64 {
        self.latest().tables().tree().records_estimate()
    }

    fn bytes_on_disk(&self) -> u64 {
        self.latest().tables().tree().bytes_on_disk()
    }

    fn live_bytes(&self, samples: u64) -> Result<u64, StoreError> {
        const OPERATION: &str = "measuring the tables";
        // Tables that an install replaces meanwhile keep their files for as long.
        let tables = self.latest().tables().clone();
        error::catch_panic(|| compaction::live_bytes(&tables.tree().runs(), samples))
            .map_err(|what| error::corrupt(&self.folder, OPERATION, &what))?
            .map_err(|error| error::classify(&self.folder, OPERATION, error))
    }

    fn buffered_bytes(&self) -> u64 {
        let latest = self.latest();
        let tree = latest.tables().tree();
        tree.open_bytes() + tree.closed_buffers().1
    }

    fn reads_ahead(&self) -> bool {
        self.latest.read().expect("no holder of this lock panics").tables().tree().read_ahead.is_wanted()
    }

    fn cold_start_time(&self) -> Duration {
        self.latest().tables().tree().cold_start_time()
    }
}

/// The failure that halted the store.
enum HaltCause {
    Write { cause: String, full: bool },
    Damage(String),
}

/// The completed step of an install.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum InstallStep {
    /// Empty tables exist next to the old ones.
    Created,
    /// The new tables are complete and durable.
    Filled,
    /// The new tables are closed.
    Finished,
    /// The new tables have their final name and are now valid.
    Switched,
    /// The old tables are removed.
    OldDropped,
}
