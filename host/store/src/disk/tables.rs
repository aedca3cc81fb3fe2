//! One database: an `lsm-tree` tree with the records of all tables and a record with the applied
//! index.
//!
//! The tree has no journal of its own, because the node's log keeps every write until the tables
//! hold it durably. A commit therefore changes only a write buffer in memory (see `buffer.rs`). The
//! worker (see `worker.rs`) later writes the buffers to disk as sorted files. The tree's own write
//! buffer is always empty.
//!
//! Records are not compressed. `lsm-tree` limits the size of a file by its size on disk, so a file
//! of large values that compress well could contain gigabytes, and a merge keeps everything in
//! memory that it writes to one file.
//!
//! Invariants:
//! - All writes of a commit are in the same write buffer, so a file written from a buffer ends with
//!   a complete commit.
//! - A view sees a commit completely or not at all.
//!
//! Tests: `tests.rs`, `tests/store`.

use std::{
    cmp,
    collections::{BTreeMap, VecDeque},
    fs::{self, File, OpenOptions, TryLockError},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, RwLock, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use lsm_tree::{
    AbstractTree, AnyTree, Cache, Config, DescriptorTable, InternalValue, SeqNo, SequenceNumberCounter, Slice,
    ValueType, compaction::CompactionStrategy, config::PinningPolicy,
};

use crate::{
    Batch, StoreError, Table,
    disk::buffer::Buffer,
    disk::error::{self, OPENING, READING},
    disk::gaps::Gaps,
    disk::pass::Shadows,
    disk::runs::Runs,
    disk::worker::Worker,
    key::{Hashed, Span},
    merge::{Merge, Step},
    writes::Lent,
};

/// Key of the record with the format and the applied index. It is shorter than a table number, so
/// it belongs to no table and sorts before all of them.
const META_KEY: [u8; 1] = [0];

/// Key of a permanent, empty record in the highest table, after all others. Together with the first
/// record, it makes the lowest level span all keys. `lsm-tree` needs this to merge files of higher
/// levels into it, whatever keys they contain.
pub(crate) const LAST_KEY: [u8; 8] = [0xff; 8];

/// Format of the records. It is the first byte of the value of [`META_KEY`].
const FORMAT: u8 = 2;

const LOCK: &str = "lock";
/// Name of the directory that `lsm-tree` uses.
pub(crate) const TREE: &str = "tree";

/// Maximum number of write buffers that stay in memory although they are on disk. A buffer that is
/// closed early is small, so one alone would hold few of the recent keys.
const WRITTEN_BUFFERS_MAX: usize = 3;

/// Maximum number of files to keep open for reading.
const OPEN_FILES_MAX: usize = 256;

/// Limits on the memory and disk space that a store uses.
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of the cache for blocks that were read from disk, in bytes.
    pub cache_bytes: u64,
    /// Size of a write buffer in bytes: its keys, the space for its values, and a constant for
    /// each. The open buffer, the closed ones that are not on disk yet and the current commit
    /// together are about five times as large, unless that commit alone is larger. The buffers that
    /// were written last stay in memory, up to one and a half times this size.
    pub write_buffer_bytes: u64,
    /// Size of a sorted file, in bytes. Merging processes about ten of them at a time, and
    /// temporarily needs their space a second time.
    pub file_bytes: u64,
}

impl Default for Options {
    fn default() -> Options {
        // Measured with 2 million values of 256 bytes: buffers of 8, 16 and 32 MiB load equally
        // fast, but 32 MiB needs 40 MB more memory. With files of 64 MiB, the default of
        // `lsm-tree`, a merge takes seconds.
        Options { cache_bytes: 64 << 20, write_buffer_bytes: 16 << 20, file_bytes: 16 << 20 }
    }
}

/// Open tables and their applied index.
pub(crate) struct Opened {
    pub(crate) tables: Arc<Tables>,
    pub(crate) applied: u64,
}

/// An open database, shared by the store and all its views. The fields are dropped in this order:
/// the worker stops first, and the files are removed after they have been closed.
pub(crate) struct Tables {
    worker: Worker,
    tree: Arc<Tree>,
    number: u64,
    _lock: Lock,
    files: Files,
}

impl Tables {
    /// Opens the database in `folder`, and creates it if the directory is empty.
    pub(crate) fn open(folder: &Path, number: u64, options: &Options) -> Result<Tables, StoreError> {
        let lock = lock(folder)?;
        let tree = Arc::new(Tree::open(folder, options)?);
        let worker = Worker::start(tree.clone(), options.file_bytes);
        let files = Files { folder: folder.to_owned(), deletes_on_drop: AtomicBool::new(false) };
        Ok(Tables { worker, tree, number, _lock: lock, files })
    }

    pub(crate) fn worker(&self) -> &Worker {
        &self.worker
    }

    pub(crate) fn tree(&self) -> &Arc<Tree> {
        &self.tree
    }

    /// Returns the number of this database in the store's directory.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Marks the files for removal as soon as nothing uses them.
    pub(crate) fn delete_on_drop(&self) {
        self.files.deletes_on_drop.store(true, Ordering::Relaxed);
    }

    /// Reverts [`Tables::delete_on_drop`].
    pub(crate) fn keep_on_drop(&self) {
        self.files.deletes_on_drop.store(false, Ordering::Relaxed);
    }

    /// Writes a batch into the write buffer. The caller runs one commit at a time.
    pub(crate) fn write(&self, batch: Batch) {
        self.tree.gaps.on_commit(&batch.writes);
        self.tree.write(batch);
    }
}

/// The `lsm-tree` tree, the write buffers, and the views of both.
pub(crate) struct Tree {
    pub(crate) inner: AnyTree,
    pub(crate) folder: PathBuf,
    /// Maximum size of the buffers that stay in memory although they are on disk, in bytes.
    written_bytes_max: u64,
    /// Sequence number of the next commit, or of the next change of the sorted files.
    next: SequenceNumberCounter,
    /// Views see the writes below this sequence number.
    visible: SequenceNumberCounter,
    /// Held during a write and while a write buffer is closed.
    writing: Mutex<Writing>,
    /// Earlier lists of files. The worker drops each when no view uses it any more, because removing
    /// files takes time.
    replaced: Mutex<Vec<Arc<Runs>>>,
    gaps: Gaps,
    shadows: Arc<Shadows>,
    /// Number of deletions that scans have skipped.
    skipped: AtomicU64,
    pins: Mutex<Vec<Weak<Pin>>>,
    /// All write buffers since the tree was opened.
    #[cfg(test)]
    all_buffers: Mutex<Vec<Weak<Buffer>>>,
}

struct Writing {
    /// The applied index of the last commit.
    applied: u64,
    /// Whether the open buffer contains a commit.
    has_commits: bool,
    buffers: Arc<Buffers>,
    /// Closed buffers that are not on disk yet, oldest first.
    closed: VecDeque<ClosedBuffer>,
    /// Number of buffers that have been written to disk.
    written_out: u64,
    /// Horizon of the newest view, if nothing has been written since it was created.
    newest: Option<Weak<Horizon>>,
    /// Accounting size of all commits since the tree was opened, in bytes.
    committed_bytes: u64,
}

/// The write buffers that a view reads, and the sorted files below them.
#[derive(Clone)]
pub(crate) struct Buffers {
    /// The buffer that receives the next commit.
    open: Arc<Buffer>,
    /// The closed buffers that are not on disk yet, newest first.
    closed: Vec<Arc<Buffer>>,
    /// The buffers that were written to disk last, newest first and without a gap. A lookup there
    /// is faster than one in the files, and keys that were written recently are often needed again.
    written: Vec<Arc<Buffer>>,
    runs: Arc<Runs>,
}

impl Buffers {
    /// Returns the buffers with writes that are not on disk yet, newest first.
    fn unwritten(&self) -> impl DoubleEndedIterator<Item = &Arc<Buffer>> {
        std::iter::once(&self.open).chain(&self.closed)
    }

    /// Returns the buffers that a lookup searches, newest first.
    fn in_memory(&self) -> impl Iterator<Item = &Arc<Buffer>> {
        self.unwritten().chain(&self.written)
    }

    /// Returns whether there is a write of a key from a sorted file that is not on disk yet.
    pub(crate) fn has_unwritten(&self, encoded: &[u8]) -> bool {
        let Some((table, key)) = encoded.split_first_chunk() else { return false };
        let key = Hashed::new(Table(u64::from_be_bytes(*table)), key);
        self.unwritten().any(|buffer| buffer.get(key, SeqNo::MAX, |_| ()).is_some())
    }

    pub(crate) fn runs(&self) -> &Runs {
        &self.runs
    }

    /// Returns the number of records, including deletions and what they or newer values replace.
    pub(crate) fn records(&self) -> u64 {
        let in_files: u64 = self.runs.files(..).map(|file| file.metadata.item_count).sum();
        in_files + self.unwritten().map(|buffer| buffer.len() as u64).sum::<u64>()
    }

    /// Returns the number of deletions that have not been removed yet.
    pub(crate) fn deletions(&self) -> u64 {
        let in_files: u64 = self.runs.files(..).map(|file| file.tombstone_count()).sum();
        in_files + self.unwritten().map(|buffer| buffer.deletions()).sum::<u64>()
    }
}

/// A write buffer that is ready to be written to disk.
#[derive(Clone)]
pub(crate) struct ClosedBuffer {
    records: Arc<Buffer>,
    /// The applied index that is durable once this buffer is on disk.
    pub(crate) applied: u64,
    /// Sequence number of the record with the applied index.
    number: SeqNo,
}

impl ClosedBuffer {
    /// Returns the records for a sorted file, in their order.
    pub(crate) fn sorted(&self) -> impl Iterator<Item = InternalValue> + use<> {
        let applied = meta(self.applied).to_vec();
        let first = InternalValue::from_components(META_KEY, applied, self.number, ValueType::Value);
        let records = self.records.sorted().map(|(encoded, number, write)| match write {
            Some(value) => InternalValue::from_components(encoded, value, number, ValueType::Value),
            None => InternalValue::new_tombstone(encoded, number),
        });
        std::iter::once(first).chain(records)
    }
}

/// What a view sees: the writes below a sequence number, in some write buffers and sorted files.
pub(crate) struct Snapshot {
    number: SeqNo,
    buffers: Arc<Buffers>,
}

impl Snapshot {
    /// Loads the buffered records with these hashes into the processor's cache.
    pub(crate) fn prefetch(&self, mut hashes: &mut [u64]) {
        for buffer in self.buffers.in_memory() {
            hashes = buffer.prefetch(hashes);
            if hashes.is_empty() {
                break;
            }
        }
    }
}

/// Keeps the snapshot of a view available.
pub(crate) struct Horizon {
    snapshot: RwLock<Snapshot>,
    pin: Arc<Pin>,
}

/// Keeps the writes below a sequence number in the buffers even if they are overwritten.
pub(crate) struct Pin(SeqNo);

impl Horizon {
    /// Calls `read` with the snapshot, and keeps it from changing during the call.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Snapshot) -> T) -> T {
        read(&self.snapshot.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the part of the horizon that an iterator needs, which has its own references to the
    /// buffers and files.
    pub(crate) fn pin(&self) -> Arc<Pin> {
        self.pin.clone()
    }
}

/// Iterates over records and deletions with their encoded keys.
pub(crate) type Steps = Box<dyn Iterator<Item = Step> + Send>;

impl Tree {
    fn open(folder: &Path, options: &Options) -> Result<Tree, StoreError> {
        let next = SequenceNumberCounter::default();
        let visible = SequenceNumberCounter::default();
        // The filter and the index of a file have hundreds of kilobytes. They are divided into
        // blocks, so that a lookup does not read them whole when they are not in the cache. Those
        // of the few newest files stay in memory.
        let below_top_level = || PinningPolicy::new([false, true]);
        let shadows = Arc::new(Shadows::default());
        let config = Config::new(folder.join(TREE), next.clone(), visible.clone())
            .data_block_compression_policy(lsm_tree::config::CompressionPolicy::disabled())
            .with_compaction_filter_factory(Some(shadows.clone()))
            .filter_block_partitioning_policy(below_top_level())
            .index_block_partitioning_policy(below_top_level())
            .use_cache(Arc::new(Cache::with_capacity_bytes(options.cache_bytes)))
            .use_descriptor_table(Some(Arc::new(DescriptorTable::new(OPEN_FILES_MAX))));
        // The library panics on some kinds of damage. That must be an error, because the files are
        // untrusted input.
        let inner = match error::catch_panic(|| config.open()) {
            Ok(Ok(inner)) => inner,
            Ok(Err(error)) => return Err(error::classify(folder, OPENING, error)),
            Err(said) => return Err(error::corrupt(folder, OPENING, &format!("lsm-tree panicked: {said}"))),
        };
        let after = inner.get_highest_seqno().map_or(1, |highest| highest + 1);
        next.fetch_max(after);
        visible.fetch_max(after);
        let open = Arc::new(Buffer::default());
        let writing = Mutex::new(Writing {
            applied: 0,
            has_commits: false,
            buffers: Arc::new(Buffers {
                open,
                closed: Vec::new(),
                written: Vec::new(),
                runs: Arc::new(Runs::of(&inner)),
            }),
            closed: VecDeque::new(),
            written_out: 0,
            newest: None,
            committed_bytes: 0,
        });
        let tree = Tree {
            inner,
            folder: folder.to_owned(),
            written_bytes_max: options.write_buffer_bytes * 3 / 2,
            next,
            visible,
            writing,
            replaced: Mutex::default(),
            gaps: Gaps::default(),
            shadows,
            skipped: AtomicU64::new(0),
            pins: Mutex::default(),
            #[cfg(test)]
            all_buffers: Mutex::default(),
        };
        tree.writing().applied = tree.stored_index()?.unwrap_or(0);
        Ok(tree)
    }

    /// Returns the applied index, or an error if there is none.
    pub(crate) fn applied(&self) -> Result<u64, StoreError> {
        let missing = || error::corrupt(&self.folder, OPENING, "the record of the applied index is missing");
        self.stored_index()?.ok_or_else(missing)
    }

    fn stored_index(&self) -> Result<Option<u64>, StoreError> {
        let found = self.inner.get(META_KEY, SeqNo::MAX);
        let found = found.map_err(|error| error::classify(&self.folder, OPENING, error))?;
        found.map(|meta| parse_meta(&self.folder, &meta)).transpose()
    }

    fn write(&self, batch: Batch) {
        let mut writing = self.writing();
        writing.newest = None;
        writing.applied = batch.applied;
        writing.has_commits = true;
        writing.committed_bytes += batch.bytes();
        let number = self.next.next();
        writing.buffers.open.write(&batch.writes, number, &self.pinned());
        self.visible.fetch_max(number + 1);
    }

    /// Passes the value of a key to `read`, if there is one.
    pub(crate) fn get<T>(
        &self,
        snapshot: &Snapshot,
        key: Hashed<'_>,
        mut read: impl FnMut(Lent<'_>) -> T,
    ) -> Result<Option<T>, StoreError> {
        let found = |buffer: &Arc<Buffer>| buffer.get(key, snapshot.number, |write| write.map(&mut read));
        if let Some(found) = snapshot.buffers.in_memory().find_map(found) {
            return Ok(found);
        }
        let value = snapshot.buffers.runs.value(key).map_err(|error| self.read_error(error))?;
        Ok(value.map(|value| read(Lent::Shared(&value))))
    }

    /// Iterates over the records and deletions of a range, forward or in reverse.
    pub(crate) fn scan(self: &Arc<Self>, snapshot: &Snapshot, span: &Span, reverse: bool) -> Steps {
        let (lower, upper) = span.clone().into_bounds();
        let range = snapshot.buffers.runs.scan((lower.map(Slice::from), upper.map(Slice::from)));
        let tree = self.clone();
        let step = move |record: lsm_tree::Result<InternalValue>| {
            let record = record.map_err(|error| tree.read_error(error))?;
            let write = (!record.is_tombstone()).then(|| Bytes::from(record.value));
            Ok((Bytes::from(record.key.user_key), write))
        };
        let files: Steps = if reverse { Box::new(range.rev().map(step)) } else { Box::new(range.map(step)) };
        let ahead = if reverse { cmp::Ordering::Greater } else { cmp::Ordering::Less };
        let oldest_first = snapshot.buffers.unwritten().rev();
        let scans = oldest_first.filter_map(|buffer| buffer.scan(span, reverse, snapshot.number));
        scans.fold(files, |older, newer| Box::new(Merge::new(newer, older, ahead)))
    }

    pub(crate) fn gaps(&self) -> &Gaps {
        &self.gaps
    }

    /// Returns the number of deletions that scans have skipped.
    pub(crate) fn skipped(&self) -> u64 {
        self.skipped.load(Ordering::Relaxed)
    }

    pub(crate) fn on_skipped(&self, deletions: u64) {
        self.skipped.fetch_add(deletions, Ordering::Relaxed);
    }

    fn read_error(&self, error: lsm_tree::Error) -> StoreError {
        error::classify(&self.folder, READING, error)
    }

    /// Closes the write buffer if it is not empty, so that the worker writes it to disk.
    pub(crate) fn close_buffer(&self) {
        let mut writing = self.writing();
        if writing.has_commits {
            self.close(&mut writing);
        }
    }

    fn close(&self, writing: &mut Writing) {
        let number = self.next.next();
        self.visible.fetch_max(number + 1);
        let Buffers { open, closed, written, runs } = &*writing.buffers;
        let records = open.clone();
        let closed = std::iter::once(&records).chain(closed).cloned().collect();
        let open = Arc::new(Buffer::default());
        #[cfg(test)]
        self.all_buffers.lock().expect("no holder of this lock panics").push(Arc::downgrade(&open));
        let buffers = Buffers { open, closed, written: written.clone(), runs: runs.clone() };
        writing.buffers = Arc::new(buffers);
        writing.closed.push_back(ClosedBuffer { records, applied: writing.applied, number });
        writing.has_commits = false;
    }

    /// Returns the oldest closed buffer that is not on disk yet.
    pub(crate) fn closed_buffer(&self) -> Option<ClosedBuffer> {
        self.writing().closed.front().cloned()
    }

    /// Returns the number of closed buffers that are not on disk yet, and their size in bytes.
    pub(crate) fn closed_buffers(&self) -> (usize, u64) {
        let writing = self.writing();
        (writing.closed.len(), writing.closed.iter().map(|buffer| buffer.records.bytes()).sum())
    }

    /// Returns the size of the open buffer, in bytes.
    pub(crate) fn open_bytes(&self) -> u64 {
        self.writing().buffers.open.bytes()
    }

    /// Returns the size of all write buffers in memory, in bytes, including those on disk.
    #[cfg(test)]
    pub(crate) fn held_in_buffers(&self) -> u64 {
        let all = self.all_buffers.lock().expect("no holder of this lock panics");
        all.iter().filter_map(Weak::upgrade).map(|buffer| buffer.bytes()).sum()
    }

    /// Returns how many buffers have ever been closed, and how many of them are on disk.
    pub(crate) fn closed_and_written(&self) -> (u64, u64) {
        let writing = self.writing();
        (writing.written_out + writing.closed.len() as u64, writing.written_out)
    }

    /// Removes the oldest closed buffer from the list after it was written to disk. Returns what
    /// the caller has to drop after releasing its locks, because freeing a buffer takes time.
    pub(crate) fn on_written(&self) -> Arc<Buffers> {
        let runs = Arc::new(Runs::of(&self.inner));
        let mut writing = self.writing();
        let mut written = Vec::from_iter(writing.closed.pop_front().map(|buffer| buffer.records));
        let Buffers { open, closed, written: older, runs: replaced } = &*writing.buffers;
        self.replaced().push(replaced.clone());
        written.extend(older.iter().take(WRITTEN_BUFFERS_MAX - 1).cloned());
        while written.len() > 1 && written.iter().map(|buffer| buffer.bytes()).sum::<u64>() > self.written_bytes_max {
            written.pop();
        }
        let closed = closed[..closed.len() - 1].to_vec();
        let buffers = Arc::new(Buffers { open: open.clone(), closed, written, runs });
        writing.written_out += 1;
        std::mem::replace(&mut writing.buffers, buffers)
    }

    /// Returns the applied index of the last commit in the write buffer.
    pub(crate) fn written(&self) -> u64 {
        self.writing().applied
    }

    /// Returns the current write buffers and files.
    pub(crate) fn buffers(&self) -> Arc<Buffers> {
        self.writing().buffers.clone()
    }

    /// Returns a number that increases with each commit and each change of the files.
    pub(crate) fn number(&self) -> SeqNo {
        self.visible.get()
    }

    /// Returns the accounting size of all commits since the tree was opened, in bytes.
    pub(crate) fn committed_bytes(&self) -> u64 {
        self.writing().committed_bytes
    }

    /// Returns about how many records exist. A deletion is stored like a record.
    pub(crate) fn records_estimate(&self) -> u64 {
        let buffers = self.buffers();
        buffers.records().saturating_sub(2 * buffers.deletions())
    }

    /// Returns the size of the sorted files, in bytes.
    pub(crate) fn bytes_on_disk(&self) -> u64 {
        self.inner.disk_space()
    }

    /// Creates the horizon for a view of the last commit.
    pub(crate) fn horizon(&self) -> Arc<Horizon> {
        let mut writing = self.writing();
        let pin = Arc::new(Pin(self.visible.get()));
        self.pins().push(Arc::downgrade(&pin));
        let snapshot = Snapshot { number: pin.0, buffers: writing.buffers.clone() };
        let horizon = Arc::new(Horizon { snapshot: RwLock::new(snapshot), pin });
        writing.newest = Some(Arc::downgrade(&horizon));
        horizon
    }

    /// Writes sorted records as new files of the top level. A file ends before each key in `starts`
    /// and after `file_bytes`. Returns false if there are no records.
    pub(crate) fn add_run(
        &self,
        records: impl Iterator<Item = lsm_tree::Result<InternalValue>>,
        starts: &[Slice],
        file_bytes: u64,
    ) -> lsm_tree::Result<bool> {
        let mut records = records.peekable();
        let mut files = Vec::new();
        while let Some(first) = records.next().transpose()? {
            let end = starts.get(starts.partition_point(|start| *start <= first.key.user_key));
            let mut bytes = 0;
            let mut fits = |record: &InternalValue| {
                bytes += (record.key.user_key.len() + record.value.len()) as u64;
                bytes <= file_bytes && end.is_none_or(|end| record.key.user_key < *end)
            };
            let rest = std::iter::from_fn(|| records.next_if(|record| record.as_ref().map_or(true, &mut fits)));
            let written = self.inner.flush_to_tables(std::iter::once(Ok(first)).chain(rest))?;
            files.extend(written.into_iter().flat_map(|(files, _)| files));
        }
        if !files.is_empty() {
            self.inner.register_tables(&files, None, None, &[], SeqNo::MAX)?;
        }
        Ok(!files.is_empty())
    }

    /// Merges, moves or drops the files that the strategy selects. Returns false if it selects none.
    /// Views have their own lists of files, so the library keeps nothing for them.
    pub(crate) fn merge(&self, strategy: impl CompactionStrategy + 'static) -> lsm_tree::Result<bool> {
        let before = self.inner.current_version().id();
        self.inner.compact(Arc::new(strategy), SeqNo::MAX)?;
        Ok(self.inner.current_version().id() != before)
    }

    pub(crate) fn shadows(&self) -> &Shadows {
        &self.shadows
    }

    /// Lets new views read the current files, and removes the files that no view needs. Only the
    /// worker calls this.
    pub(crate) fn drop_old_files(&self) {
        if self.buffers().runs.version != self.inner.current_version().id() {
            let runs = Arc::new(Runs::of(&self.inner));
            let mut writing = self.writing();
            self.replaced().push(writing.buffers.runs.clone());
            writing.buffers = Arc::new(Buffers { runs, ..Buffers::clone(&writing.buffers) });
        }
        // Freeing a buffer takes time, so it is dropped after the locks are released.
        drop(self.advance_newest_view());
        let unused: Vec<_> = self.replaced().extract_if(.., |runs| Arc::strong_count(runs) == 1).collect();
        drop(unused);
    }

    /// Returns the size of the files that were replaced but that views still use, in bytes.
    pub(crate) fn replaced_bytes(&self) -> u64 {
        let replaced = self.replaced();
        let files = replaced.iter().flat_map(|runs| runs.files(..));
        let files = files.filter(|file| file.is_deleted.load(Ordering::Acquire));
        files.map(|file| (file.id(), file.metadata.file_size)).collect::<BTreeMap<_, _>>().values().sum()
    }

    /// If nothing was written since the newest view was created, moves its horizon forward, and
    /// returns the previous snapshot. The view sees the same records without the buffers and files
    /// that have been replaced in the meantime.
    fn advance_newest_view(&self) -> Option<Snapshot> {
        let writing = self.writing();
        let newest = writing.newest.as_ref().and_then(Weak::upgrade)?;
        let mut snapshot = newest.snapshot.try_write().ok()?;
        let next = Snapshot { number: self.visible.get(), buffers: writing.buffers.clone() };
        Some(std::mem::replace(&mut *snapshot, next))
    }

    fn writing(&self) -> MutexGuard<'_, Writing> {
        self.writing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the sequence numbers up to which views and iterators read the write buffers.
    fn pinned(&self) -> Vec<SeqNo> {
        let mut pins = self.pins();
        pins.retain(|pin| pin.strong_count() > 0);
        pins.iter().filter_map(|pin| Some(pin.upgrade()?.0)).collect()
    }

    fn pins(&self) -> MutexGuard<'_, Vec<Weak<Pin>>> {
        self.pins.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn replaced(&self) -> MutexGuard<'_, Vec<Arc<Runs>>> {
        self.replaced.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds records to a database that is being built, bypassing the write buffer. They are sorted
    /// by their encoded keys, and follow all records that the database has. Durable on return.
    pub(crate) fn append(
        &self,
        file_bytes: u64,
        records: &mut dyn Iterator<Item = Result<(Bytes, Bytes), StoreError>>,
    ) -> Result<(), StoreError> {
        let failed = |error| error::classify(&self.folder, "writing the tables", error);
        let mut records = records.peekable();
        while records.peek().is_some() {
            let mut ingestion = self.inner.ingestion().map_err(failed)?;
            let mut bytes = 0;
            while bytes < file_bytes
                && let Some(record) = records.next()
            {
                let (encoded, value) = record?;
                bytes += (encoded.len() + value.len()) as u64;
                ingestion.write(encoded, value).map_err(failed)?;
            }
            ingestion.finish().map_err(failed)?;
        }
        Ok(())
    }
}

/// The lock of a directory.
pub(crate) struct Lock(File);

impl Drop for Lock {
    /// Closing the file is not enough: a child process that is just starting has it open, too.
    fn drop(&mut self) {
        self.0.unlock().unwrap_or_default();
    }
}

/// Locks the directory for this process.
pub(crate) fn lock(folder: &Path) -> Result<Lock, StoreError> {
    let io = |source| error::classify_io(OPENING, source);
    let file = OpenOptions::new().create(true).truncate(false).write(true).open(folder.join(LOCK)).map_err(io)?;
    match file.try_lock() {
        Ok(()) => Ok(Lock(file)),
        Err(TryLockError::WouldBlock) => Err(StoreError::Locked { path: folder.into() }),
        Err(TryLockError::Error(error)) => Err(io(error)),
    }
}

/// The directory of a database. It is removed on drop if it is marked for removal.
struct Files {
    folder: PathBuf,
    deletes_on_drop: AtomicBool,
}

impl Drop for Files {
    fn drop(&mut self) {
        if *self.deletes_on_drop.get_mut() {
            // Ignore errors: what remains is removed when the store is opened again.
            let _: io::Result<()> = fs::remove_dir_all(&self.folder);
        }
    }
}

/// Returns the first record of a database, with its encoded key.
pub(crate) fn first_record(applied: u64) -> (Bytes, Bytes) {
    (Bytes::copy_from_slice(&META_KEY), Bytes::copy_from_slice(&meta(applied)))
}

/// Returns the last record of a database, with its encoded key.
pub(crate) fn last_record() -> (Bytes, Bytes) {
    (Bytes::copy_from_slice(&LAST_KEY), Bytes::new())
}

fn meta(applied: u64) -> [u8; 9] {
    let mut value = [FORMAT; 9];
    value[1..].copy_from_slice(&applied.to_le_bytes());
    value
}

fn parse_meta(folder: &Path, value: &[u8]) -> Result<u64, StoreError> {
    let damaged = |what: &str| error::corrupt(folder, OPENING, what);
    match value.split_first() {
        Some((&FORMAT, applied)) => match applied.try_into() {
            Ok(applied) => Ok(u64::from_le_bytes(applied)),
            Err(_) => Err(damaged(&format!("the applied index has {} bytes", applied.len()))),
        },
        Some((found, _)) => Err(StoreError::Format { found: found.to_string(), known: FORMAT.to_string() }),
        None => Err(damaged("the record of the applied index is empty")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_written_and_deleted_many_times_counts_as_one_deletion() {
        let folder = tempfile::tempdir().expect("a directory");
        let tree = Tree::open(folder.path(), &Options::default()).expect("a new tree");
        let table = Table::engine(1, 0);
        for applied in 1..10 {
            let mut batch = Batch::new(applied);
            let written =
                if applied % 2 == 0 { batch.put(table, b"lock", "held") } else { batch.delete(table, b"lock") };
            written.expect("the key is short");
            tree.write(batch);
            assert_eq!(tree.buffers().deletions(), applied % 2);
        }
    }

    /// No file is written here, so a lookup finds only what is still in memory.
    #[test]
    fn a_full_buffer_stays_in_memory_after_a_small_one_but_not_after_another_full_one() {
        let folder = tempfile::tempdir().expect("a directory");
        let options = Options { write_buffer_bytes: 10_000, ..Options::default() };
        let tree = Tree::open(folder.path(), &options).expect("a new tree");
        let table = Table::engine(1, 0);
        for (key, bytes, has_first) in [(1, 10_000, true), (2, 10, true), (3, 10_000, false)] {
            let mut batch = Batch::new(key.into());
            batch.put(table, &[key], vec![0; bytes]).expect("the key is short");
            tree.write(batch);
            tree.close_buffer();
            tree.on_written();
            let first = tree.horizon().read(|snapshot| tree.get(snapshot, Hashed::new(table, &[1]), |_| ()));
            assert_eq!(first.expect("reads").is_some(), has_first);
        }
    }

    #[test]
    fn a_lock_is_released_although_a_child_process_has_inherited_its_file() {
        let folder = tempfile::tempdir().expect("a directory");
        let first = lock(folder.path()).expect("not locked");
        let _inherited = first.0.try_clone().expect("a second descriptor");
        assert!(lock(folder.path()).is_err());
        drop(first);
        assert!(lock(folder.path()).is_ok());
    }

    #[test]
    fn the_applied_index_is_read_back_and_invalid_metadata_is_rejected() {
        let parse_meta = |value: &[u8]| super::parse_meta(Path::new("tables/1"), value);
        assert_eq!(parse_meta(&meta(0x0102_0304)).expect("parses"), 0x0102_0304);
        assert!(matches!(parse_meta(&[FORMAT + 1, 0]), Err(StoreError::Format { .. })));
        assert!(matches!(parse_meta(&[FORMAT, 0]), Err(StoreError::Corrupt { .. })));
        assert!(matches!(parse_meta(&[]), Err(StoreError::Corrupt { .. })));
    }
}
