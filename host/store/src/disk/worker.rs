//! The thread that writes closed write buffers to disk as sorted files, merges files, and frees the
//! disk space of deleted records (`reclaim.rs`).
//!
//! A full disk does not halt the store immediately. The worker removes incomplete files, keeps the
//! buffers in memory, and tries again. The store gives up only when so many buffers are waiting
//! that commits are blocked for [`FULL_DISK_TIMEOUT`]. Any other I/O error halts the store.
//!
//! The store does not use `fjall`, which is based on the same library, because `fjall` keeps an
//! extra journal of up to 150 MB besides the node's log, and does not recover from a write that
//! fails on a full disk. Tests: `tests.rs`, `tests/store/space.rs`.

use std::{
    fs,
    io::{self, Read},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use lsm_tree::{AbstractTree, compaction::Leveled};

use crate::{
    StoreError,
    disk::error,
    disk::reclaim::{Reclaimed, Reclaimer},
    disk::tables::Tree,
};

/// Maximum number of closed write buffers that are not on disk yet, while files are merged for
/// example. With more of them, commits wait.
const CLOSED_BUFFERS_MAX: usize = 3;
/// Maximum number of overlapping sorted files. Every read has to search all of them. With more of
/// them, commits wait until some are merged.
const OVERLAPPING_FILES_MAX: usize = 24;
/// Number of overlapping files from which merging has priority over writing buffers. Commits then
/// wait often and briefly instead of once and long.
const OVERLAPPING_FILES_MANY: usize = 8;
/// How long a commit waits for space on a full disk before the store gives up.
const FULL_DISK_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the worker waits before it tries again to write a buffer to a full disk.
const FULL_DISK_RETRY: Duration = Duration::from_secs(1);
/// How long the worker waits before it tries again to merge files on a full disk. This is longer,
/// because a merge needs much space and repeats most of its work.
const MERGE_PAUSE: Duration = Duration::from_secs(10);
/// How long the worker sleeps when there is nothing to do.
const IDLE: Duration = Duration::from_secs(1);

/// The worker of one database. It stops when it is dropped.
pub(crate) struct Worker {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    tree: Arc<Tree>,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    ending: bool,
    /// The applied index up to which everything is in sorted files.
    durable: u64,
    /// Since when the disk has been too full to write a buffer, and the error of the operating
    /// system.
    full: Option<(Instant, String)>,
    /// The first error other than a full disk.
    failed: Option<String>,
    /// What is damaged, if that is the cause of this error.
    damage: Option<String>,
    /// Whether the disk is nearly full, so that the space of deleted records must be freed soon.
    saves_space: bool,
    /// Size of the garbage that cannot be removed because the disk is full, in bytes.
    blocked_bytes: u64,
}

impl Worker {
    /// Starts the worker of an open tree.
    pub(crate) fn start(tree: Arc<Tree>, file_bytes: u64) -> Worker {
        let state = State { durable: tree.written(), ..State::default() };
        let shared = Arc::new(Shared { tree, state: Mutex::new(state), changed: Condvar::new() });
        let now = Instant::now();
        let job = Job {
            shared: shared.clone(),
            file_bytes,
            may_merge: true,
            writes_buffers: false,
            write_after: now,
            merge_after: now,
            reclaimer: Reclaimer::new(file_bytes),
        };
        let thread = thread::Builder::new().name("tables".to_owned()).spawn(move || job.run());
        Worker { shared, thread: Some(thread.expect("the system can start a thread")) }
    }

    /// Returns the applied index up to which the tables are durable.
    pub(crate) fn durable(&self) -> u64 {
        self.shared.state().durable
    }

    /// Tells the worker that a write buffer was closed.
    pub(crate) fn wake(&self) {
        self.shared.changed.notify_all();
    }

    /// Sets whether the space of deleted records must be freed soon.
    pub(crate) fn save_space(&self, saves_space: bool) {
        self.shared.state().saves_space = saves_space;
    }

    /// Returns the size of the garbage that cannot be removed because the disk is full, in bytes.
    pub(crate) fn blocked_bytes(&self) -> u64 {
        self.shared.state().blocked_bytes
    }

    /// Returns the error that halted the store, if there is one.
    pub(crate) fn check(&self) -> Result<(), StoreError> {
        self.shared.state().check()
    }

    /// Returns whether no further buffer should be closed before some are on disk.
    pub(crate) fn has_many_buffers(&self) -> bool {
        self.shared.tree.closed_buffers().0 > CLOSED_BUFFERS_MAX
    }

    /// Waits until all buffers that are closed now are on disk. Returns an error if the disk is
    /// full, which does not halt the store.
    pub(crate) fn await_closed_buffers(&self) -> Result<(), StoreError> {
        let (closed, _) = self.shared.tree.closed_and_written();
        self.shared.wait(|state, tree| {
            if tree.closed_and_written().1 >= closed {
                return Some(Ok(()));
            }
            state.full.as_ref().map(|(_, message)| Err(full(message)))
        })
    }

    /// Waits until there is space for another write buffer of this size.
    pub(crate) fn await_buffer_space(&self, buffer_bytes: u64) -> Result<(), StoreError> {
        self.shared.wait(|state, tree| {
            let (buffers, bytes) = tree.closed_buffers();
            let files = tree.inner.l0_run_count();
            let has_room = buffers <= CLOSED_BUFFERS_MAX && bytes <= (CLOSED_BUFFERS_MAX as u64 + 1) * buffer_bytes;
            if has_room && files <= OVERLAPPING_FILES_MAX {
                return Some(Ok(()));
            }
            let given_up = state.full.as_ref().filter(|(since, _)| since.elapsed() >= FULL_DISK_TIMEOUT);
            given_up.map(|(_, message)| Err(full(message)))
        })
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.shared.state().ending = true;
        self.wake();
        if let Some(thread) = self.thread.take() {
            // Ignore a panic of the thread: the panic hook has reported it, and the tables are
            // closed either way.
            let _ = thread.join();
        }
    }
}

impl State {
    fn check(&self) -> Result<(), StoreError> {
        if let Some(what) = &self.damage {
            return Err(StoreError::Corrupt { what: what.clone() });
        }
        match &self.failed {
            Some(cause) => Err(StoreError::Halted { cause: cause.clone(), full: false }),
            None => Ok(()),
        }
    }
}

fn full(message: &str) -> StoreError {
    StoreError::Full {
        operation: "writing the tables",
        source: io::Error::new(io::ErrorKind::StorageFull, message.to_owned()),
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until `done` returns a result or the store is halted.
    fn wait(&self, done: impl Fn(&State, &Tree) -> Option<Result<(), StoreError>>) -> Result<(), StoreError> {
        let mut state = self.state();
        loop {
            state.check()?;
            if let Some(done) = done(&state, &self.tree) {
                return done;
            }
            state = self.changed.wait_timeout(state, IDLE).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

/// The state of the worker's thread.
struct Job {
    shared: Arc<Shared>,
    file_bytes: u64,
    /// Whether there may be files to merge.
    may_merge: bool,
    /// Whether the worker is writing a buffer, which tells an error in it from an error in a merge.
    writes_buffers: bool,
    /// After a write to a full disk, no buffer is written before this time.
    write_after: Instant,
    merge_after: Instant,
    reclaimer: Reclaimer,
}

type Done = Result<(), lsm_tree::Error>;

impl Job {
    fn run(mut self) {
        let _panicked = Panicked(self.shared.clone());
        while !self.shared.state().ending {
            let files = Files::begin(&self.shared.tree);
            if let Err(error) = self.step() {
                self.on_error(files, error);
            }
        }
    }

    /// Does the most urgent task, or sleeps if there is none.
    fn step(&mut self) -> Done {
        self.shared.tree.drop_old_files();
        let now = Instant::now();
        let may_merge = now >= self.merge_after && self.may_merge;
        let is_merge_urgent = may_merge && self.shared.tree.inner.l0_run_count() >= OVERLAPPING_FILES_MANY;
        if now >= self.write_after && !is_merge_urgent && self.write_next_buffer()? {
            return Ok(());
        }
        // This precedes ordinary merges, which would copy the garbage and may lack the space for it.
        if !is_merge_urgent && self.reclaim()? {
            return Ok(());
        }
        if may_merge {
            self.may_merge = self.shared.tree.merge(Leveled::default().with_table_target_size(self.file_bytes))?;
            // Commits may be waiting for the merge.
            self.shared.changed.notify_all();
            return Ok(());
        }
        let state = self.shared.state();
        // Buffers that were closed before the lock was taken have already sent their signal, so
        // check for them before sleeping.
        if !state.ending && (now < self.write_after || self.shared.tree.closed_buffers().0 == 0) {
            drop(self.shared.changed.wait_timeout(state, IDLE));
        }
        Ok(())
    }

    /// Writes the oldest closed buffer to disk. Returns false if there is no closed buffer.
    fn write_next_buffer(&mut self) -> Result<bool, lsm_tree::Error> {
        let Some(buffer) = self.shared.tree.closed_buffer() else { return Ok(false) };
        self.writes_buffers = true;
        self.shared.tree.add_run(buffer.sorted().map(Ok), &[], u64::MAX)?;
        self.writes_buffers = false;
        self.may_merge = true;
        let mut state = self.shared.state();
        let replaced = self.shared.tree.on_written();
        (state.durable, state.full) = (buffer.applied, None);
        self.shared.changed.notify_all();
        drop(state);
        drop(replaced);
        Ok(true)
    }

    /// Does a step towards freeing the space of deleted records. Returns false if none is due.
    fn reclaim(&mut self) -> Result<bool, lsm_tree::Error> {
        let saves_space = self.shared.state().saves_space;
        let reclaimed = self.reclaimer.step(&self.shared.tree, saves_space)?;
        let mut state = self.shared.state();
        let is_blocked = state.full.is_some() || self.reclaimer.is_blocked();
        state.blocked_bytes = if is_blocked { self.reclaimer.garbage_bytes() } else { 0 };
        match reclaimed {
            Reclaimed::Nothing => return Ok(false),
            Reclaimed::Part => {}
            Reclaimed::Rest => self.merge_after = Instant::now(),
        }
        self.may_merge = true;
        self.shared.changed.notify_all();
        Ok(true)
    }

    /// After an error on a full disk, removes incomplete files and schedules another attempt. Any
    /// other error halts the store.
    fn on_error(&mut self, files: Files, error: lsm_tree::Error) {
        let tree = &self.shared.tree;
        let is_full = matches!(&error, lsm_tree::Error::Io(error) if error::is_full(error));
        let is_clean = is_full && files.remove_new(tree).unwrap_or(false);
        let wrote_buffers = std::mem::take(&mut self.writes_buffers);
        let mut state = self.shared.state();
        if !is_clean {
            state
                .failed
                .get_or_insert_with(|| format!("writing the tables in {} failed: {error}", tree.folder.display()));
            state.damage = error::damage_in_merge(&tree.folder, error);
            state.ending = true;
        } else if wrote_buffers {
            let since = state.full.as_ref().map_or_else(Instant::now, |(since, _)| *since);
            state.full = Some((since, error.to_string()));
            self.write_after = Instant::now() + FULL_DISK_RETRY;
        } else {
            self.merge_after = Instant::now() + MERGE_PAUSE;
        }
        self.shared.changed.notify_all();
    }
}

/// The range of file numbers that one step of the worker uses.
struct Files {
    first: u64,
}

impl Files {
    fn begin(tree: &Tree) -> Files {
        Files { first: tree.inner.next_table_id() }
    }

    /// Removes the files that did not become part of the tree. Returns false if it cannot determine
    /// which ones did.
    fn remove_new(self, tree: &Tree) -> io::Result<bool> {
        let version = tree.inner.current_version();
        let folder = &tree.inner.tree_config().path;
        let mut stored = [0; 8];
        fs::File::open(folder.join("current"))?.read_exact(&mut stored)?;
        if u64::from_le_bytes(stored) != version.id() {
            return Ok(false);
        }
        for number in self.first..tree.inner.next_table_id() {
            if version.iter_tables().all(|table| table.id() != number) {
                match fs::remove_file(folder.join("tables").join(number.to_string())) {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    Ok(()) | Err(_) => {}
                }
            }
        }
        Ok(true)
    }
}

/// Halts the store if the worker's thread panics.
struct Panicked(Arc<Shared>);

impl Drop for Panicked {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0
                .state()
                .failed
                .get_or_insert_with(|| "the worker of the tables panicked; the log contains the message".to_owned());
            self.0.changed.notify_all();
        }
    }
}
