//! The records of one database, as a log-structured merge tree: write buffers in memory above runs
//! of sorted files.
//!
//! The tree has no journal of its own, because the node's log keeps every write until the tables
//! hold it durably. A commit therefore changes only a write buffer (see `buffer.rs`). The worker
//! (see `worker.rs`) later writes each buffer to disk as a new run, and its records stay in memory
//! (see `resident.rs`).
//!
//! Invariants:
//! - All writes of a commit are in the same write buffer, so a run ends with a complete commit.
//! - A view sees a commit completely or not at all.
//!
//! Tests: `tests.rs`, `tests/store`.

use std::{
    cell::Cell,
    cmp,
    collections::VecDeque,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, RwLock, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use lsm_tree::{InternalValue, SeqNo, SequenceNumberCounter, Slice, ValueType};

use crate::{
    Batch, StoreError,
    disk::buffer::{Buffer, Numbered},
    disk::compaction::SCAN_WORK,
    disk::error::{self, OPENING, READING},
    disk::file_list::{self, RUNS_MAX},
    disk::gaps::Gaps,
    disk::horizon::{Buffers, Horizon, Pin, Snapshot},
    disk::meta::{META_KEY, meta, parse_meta},
    disk::options::{FileLayout, Options},
    disk::read_ahead::ReadAhead,
    disk::resident::{Epoch, Found, Part, Resident},
    disk::runs::{Run, Runs},
    disk::sorted_file::FileFolder,
    disk::versions::Versions,
    key::{self, Hashed, Span},
    merge::{Merge, Step},
    pieces::Lent,
    store::PREFETCHED_KEYS_MAX,
};

/// About how long it takes to look up a record in files that are in the page cache.
const LOOKUP_TIME: Duration = Duration::from_micros(15);
/// About how long it takes to load a record, and a kilobyte.
const LOAD_TIME: Duration = Duration::from_nanos(400);
const LOAD_KB_TIME: Duration = Duration::from_micros(1);

thread_local! {
    /// Number of lookups that resident records have answered since this thread's last commit.
    static RESIDENT_LOOKUPS: Cell<u64> = const { Cell::new(0) };
}

/// The sorted files, the write buffers, and the views of both.
pub(crate) struct Tree {
    /// Dropped first, so that its threads end before the files are closed.
    pub(super) read_ahead: ReadAhead,
    pub(super) files: FileFolder,
    versions: Versions,
    pub(super) resident: Resident,
    pub(super) options: Options,
    pub(crate) folder: PathBuf,
    /// Sequence number of the next commit.
    next: SequenceNumberCounter,
    /// Views see the writes below this sequence number.
    visible: SequenceNumberCounter,
    /// Held during a write and while a write buffer is closed.
    writing: Mutex<Writing>,
    gaps: Gaps,
    /// Number of deletions that scans have skipped.
    skipped: AtomicU64,
    /// The work that lookups and scans have spent on each run (`compaction/plan.rs`).
    read_work: AtomicU64,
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
    /// Number of lookups for those commits that resident records have answered.
    resident_lookups: u64,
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

/// A write buffer that is ready to be written to disk.
#[derive(Clone)]
pub(crate) struct ClosedBuffer {
    pub(super) records: Arc<Buffer>,
    /// The applied index that is durable once this buffer is on disk.
    pub(crate) applied: u64,
    /// Sequence number of the record with the applied index. It follows those of all commits.
    number: SeqNo,
}

/// What a lookup may use.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Reach {
    Memory,
    Disk,
}

/// Iterates over records and deletions with their encoded keys.
pub(crate) type Steps = Box<dyn Iterator<Item = Step> + Send>;

impl Tree {
    pub(super) fn open(folder: &Path, options: &Options) -> Result<Tree, StoreError> {
        let files = FileFolder::new(file_list::sorted_files(folder), options.cache_bytes);
        let (versions, runs) = Versions::open(folder, &files)?;
        let after = runs.files().map(|file| file.get_highest_seqno()).max().unwrap_or(0) + 1;
        let (next, visible) = (SequenceNumberCounter::new(after), SequenceNumberCounter::new(after));
        let (open, epoch) = (Arc::new(Buffer::default()), Some(Epoch::default()));
        let writing = Mutex::new(Writing {
            applied: 0,
            has_commits: false,
            resident_lookups: 0,
            buffers: Arc::new(Buffers { open, closed: Vec::new(), runs, epoch }),
            closed: VecDeque::new(),
            written_out: 0,
            newest: None,
            committed_bytes: 0,
        });
        let tree = Tree {
            read_ahead: ReadAhead::default(),
            files,
            versions,
            resident: Resident::new(options.resident_bytes),
            options: options.clone(),
            folder: folder.to_owned(),
            next,
            visible,
            writing,
            gaps: Gaps::default(),
            skipped: AtomicU64::new(0),
            read_work: AtomicU64::new(0),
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
        let found = self.runs().get(&META_KEY);
        let found = found.map_err(|error| error::classify(&self.folder, OPENING, error))?;
        found.map(|meta| parse_meta(&self.folder, &meta.value)).transpose()
    }

    pub(super) fn write(&self, batch: Batch) {
        let mut writing = self.writing();
        writing.newest = None;
        writing.applied = batch.applied;
        writing.has_commits = true;
        writing.resident_lookups += RESIDENT_LOOKUPS.take();
        writing.committed_bytes += batch.bytes();
        let number = self.next.next();
        writing.buffers.open.write(&batch.writes, number, &self.pinned());
        self.visible.fetch_max(number + 1);
        batch.writes.recycle();
    }

    /// Passes the length of a key's value and at least this part of it to `read`, if there is one.
    #[inline(always)]
    pub(crate) fn get<T>(
        &self,
        snapshot: &Snapshot,
        key: Hashed<'_>,
        (reach, part): (Reach, Part),
        mut read: impl FnMut(usize, Lent<'_>) -> T,
    ) -> Result<Option<T>, StoreError> {
        match snapshot.buffers.open.get(key, snapshot.number, |write| write.map(|value| read(value.len(), value))) {
            Some(found) => Ok(found),
            None => self.get_older(snapshot, key, (reach, part), read),
        }
    }

    /// Continues a lookup after the open buffer.
    #[inline(never)]
    fn get_older<T>(
        &self,
        snapshot: &Snapshot,
        key: Hashed<'_>,
        (reach, part): (Reach, Part),
        mut read: impl FnMut(usize, Lent<'_>) -> T,
    ) -> Result<Option<T>, StoreError> {
        if key.key.len() > key::KEY_BYTES_MAX {
            // Such a key cannot exist, and `lsm-tree` panics on it.
            return Ok(None);
        }
        let Buffers { closed, runs, epoch, .. } = &*snapshot.buffers;
        for buffer in closed {
            if let Some(found) = buffer.get(key, snapshot.number, |write| write.map(|value| read(value.len(), value))) {
                return Ok(found);
            }
        }
        let answered = |found| {
            RESIDENT_LOOKUPS.set(RESIDENT_LOOKUPS.get() + 1);
            Ok(found)
        };
        match self.resident.get(key, snapshot.number, part, |length, bytes| read(length, Lent::Slice(bytes))) {
            Found::Value(value) => return answered(Some(value)),
            Found::Nothing => return answered(None),
            Found::Unknown if reach == Reach::Memory => return Err(StoreError::NotInMemory),
            Found::Unknown => {}
        }
        let value = self.read_ahead.look_up(|| runs.value(key)).map_err(|error| self.read_error(error))?;
        if let Some(epoch) = *epoch {
            self.resident.offer((key, value.as_deref()), epoch, part);
        }
        self.read_work.fetch_add(1, Ordering::Relaxed);
        Ok(value.map(|value| read(value.len(), Lent::Shared(&value))))
    }

    /// Prepares lookups of this part of the values of these keys, in their order.
    pub(crate) fn prefetch<'a>(&self, snapshot: &Snapshot, keys: impl Iterator<Item = Hashed<'a>>, part: Part) {
        let keys = keys.take(PREFETCHED_KEYS_MAX);
        if self.read_ahead.is_wanted() {
            let needs_files = |key: &Hashed<'_>| self.get(snapshot, *key, (Reach::Memory, part), |_, _| ()).is_err();
            let encoded = keys.filter(needs_files).map(|key| key::encode(key.table, key.key)).collect();
            self.read_ahead.request(&snapshot.buffers.runs, encoded);
            return;
        }
        let mut hashes = [0; PREFETCHED_KEYS_MAX];
        let count = hashes.iter_mut().zip(keys).map(|(hash, key)| *hash = key.hash).count();
        if count > 1 {
            let older = snapshot.prefetch(&mut hashes[..count]);
            if !older.is_empty() {
                self.resident.prefetch(older);
            }
        }
    }

    /// Iterates over the records and deletions of a range, forward or in reverse.
    pub(crate) fn scan(self: &Arc<Self>, snapshot: &Snapshot, span: &Span, reverse: bool) -> Steps {
        self.read_work.fetch_add(SCAN_WORK, Ordering::Relaxed);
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

    /// Returns the work that reads have spent on a run that has always existed.
    pub(super) fn read_work(&self) -> u64 {
        self.read_work.load(Ordering::Relaxed)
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
        let Buffers { open, closed, .. } = &*writing.buffers;
        let records = open.clone();
        let closed = std::iter::once(&records).chain(closed).cloned().collect();
        let open = Arc::new(Buffer::default());
        #[cfg(test)]
        self.all_buffers.lock().expect("no holder of this lock panics").push(Arc::downgrade(&open));
        writing.buffers = Arc::new(Buffers { open, closed, ..Buffers::clone(&writing.buffers) });
        writing.closed.push_back(ClosedBuffer { records, applied: writing.applied, number });
        (writing.has_commits, writing.resident_lookups) = (false, 0);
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

    /// Returns about how much longer the commits in the open buffer would take without resident
    /// records: until their lookups have read the files, or a load has.
    pub(crate) fn cold_start_time(&self) -> Duration {
        let lookups = LOOKUP_TIME.mul_f64(self.writing().resident_lookups as f64);
        let totals = self.runs().totals;
        let load = LOAD_TIME.mul_f64(totals.records as f64) + LOAD_KB_TIME.mul_f64(totals.data_bytes as f64 / 1e3);
        if self.resident.is_complete() { lookups.min(load) } else { lookups }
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

    /// Removes the oldest closed buffer from the list after it was written to disk.
    pub(crate) fn on_written(&self) {
        let mut writing = self.writing();
        writing.closed.pop_front();
        Arc::make_mut(&mut writing.buffers).closed.pop();
        writing.written_out += 1;
    }

    /// Returns the applied index of the last commit in the write buffer.
    pub(crate) fn written(&self) -> u64 {
        self.writing().applied
    }

    /// Returns the current write buffers and files.
    pub(crate) fn buffers(&self) -> Arc<Buffers> {
        self.writing().buffers.clone()
    }

    /// Returns a number that increases with each commit, and is above the numbers of all writes.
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
        self.runs().totals.disk_bytes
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

    /// Returns the current sorted files.
    pub(crate) fn runs(&self) -> Arc<Runs> {
        self.writing().buffers.runs.clone()
    }

    /// Writes a closed buffer to disk as the newest run.
    pub(crate) fn flush(&self, buffer: &ClosedBuffer) -> lsm_tree::Result<()> {
        if self.runs().runs.len() >= RUNS_MAX {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "too many files are waiting for a merge").into());
        }
        // Filters are worth their memory only if lookups of missing keys reach the files.
        let layout = if self.resident.is_complete() {
            FileLayout::of_run(self.options.file_bytes, 0)
        } else {
            FileLayout::of_buffer(self.options.file_bytes)
        };
        let files = buffer.records.read_sorted(|writes| {
            let applied = meta(buffer.applied).to_vec();
            let first = InternalValue::from_components(META_KEY, applied, buffer.number, ValueType::Value);
            let records = writes.filter_map(|write| self.record_for_file(write));
            self.files.write(&mut std::iter::once(first).chain(records).map(Ok), &|_| layout)
        })?;
        let publish = |runs, epoch| self.edit_buffers(|buffers| (buffers.runs, buffers.epoch) = (runs, Some(epoch)));
        let update = |runs| {
            let records = &buffer.records;
            records.read_all(|writes| self.resident.on_flushed(writes, buffer.number, |epoch| publish(runs, epoch)));
        };
        Ok(self.versions.change(|runs| runs.insert(0, Run::new(files)), update)?)
    }

    /// Returns the record for a write of the oldest closed buffer. A deletion needs none if the
    /// files are known not to have its key, as is usual for the short-lived keys of a queue.
    fn record_for_file(&self, (encoded, number, write): Numbered<'_>) -> Option<InternalValue> {
        let Some(value) = write else {
            let (table, key) = key::split(encoded);
            let is_needed =
                self.resident.get(Hashed::new(table, key), SeqNo::MAX, Part::Head, |_, _| ()) != Found::Nothing;
            return is_needed.then(|| InternalValue::new_tombstone(encoded, number));
        };
        Some(InternalValue::from_components(encoded, value.to_bytes(), number, ValueType::Value))
    }

    /// Changes the runs durably, and lets new views read them. Runs without files are removed. If
    /// that changes what a lookup finds, the caller then calls [`super::resident::reload`].
    pub(super) fn change(&self, edit: impl FnOnce(&mut Vec<Run>)) -> lsm_tree::Result<()> {
        Ok(self.versions.change(edit, |runs| self.edit_buffers(|buffers| buffers.runs = runs))?)
    }

    /// Returns the current sorted files and the epoch of their content.
    pub(super) fn runs_and_epoch(&self) -> (Arc<Runs>, Epoch) {
        let buffers = self.buffers();
        (buffers.runs.clone(), buffers.epoch.expect("the tree has all files"))
    }

    pub(super) fn set_epoch(&self, epoch: Epoch) {
        self.edit_buffers(|buffers| buffers.epoch = Some(epoch));
    }

    fn edit_buffers(&self, edit: impl FnOnce(&mut Buffers)) {
        edit(Arc::make_mut(&mut self.writing().buffers));
    }

    /// Removes files that no view needs. Returns whether there may be more of them.
    pub(crate) fn drop_old_files(&self) -> bool {
        drop(self.advance_newest_view());
        self.versions.remove_unused()
    }

    /// Returns the size of the files that were replaced but that views still use, in bytes.
    pub(crate) fn replaced_bytes(&self) -> u64 {
        self.versions.replaced_bytes()
    }

    /// If nothing was written since the newest view was created, moves its horizon forward, and
    /// returns the previous snapshot. The view sees the same records without the buffers and files
    /// that have been replaced in the meantime.
    pub(super) fn advance_newest_view(&self) -> Option<Snapshot> {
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

    /// Adds records to a database that is being built, bypassing the write buffer and the resident
    /// records. They are sorted by their encoded keys, and follow all records that the database has.
    /// They are added in one durable step, and not at all after an error. `file_bytes` is
    /// [`Options::file_bytes`].
    pub(crate) fn append(
        &self,
        file_bytes: u64,
        records: &mut dyn Iterator<Item = Result<(Bytes, Bytes), StoreError>>,
    ) -> Result<(), StoreError> {
        let failed = |error| error::classify(&self.folder, "writing the tables", error);
        let mut source_error = None;
        let mut records = records.map(|record| match record {
            Ok((encoded, value)) => Ok(InternalValue::from_components(encoded, value, 0, ValueType::Value)),
            Err(error) => {
                source_error = Some(error);
                Err(lsm_tree::Error::Unrecoverable)
            }
        });
        let before = self.runs().totals.data_bytes;
        let files = self.files.write(&mut records, &|bytes| FileLayout::of_run(file_bytes, before + bytes));
        let files = files.map_err(|error| source_error.unwrap_or_else(|| failed(error)))?;
        let add = |runs: &mut Vec<Run>| match runs.last_mut() {
            Some(oldest) => oldest.files.extend(files),
            None => runs.push(Run::new(files)),
        };
        self.change(add).map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Table;
    use outboard_test_support::temp_dir;

    #[test]
    fn a_key_that_is_written_and_deleted_many_times_counts_as_one_deletion() {
        let folder = temp_dir();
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
}
