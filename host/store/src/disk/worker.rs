//! The two threads of a database. One writes closed write buffers to disk as sorted files. The other
//! merges files (`compaction.rs`) and loads them (`resident/loader.rs`), so that no flush waits for
//! that. They also free the buffers and the resident records, which takes too long for a commit.
//!
//! A full disk does not halt the store immediately. The worker removes incomplete files, keeps the
//! buffers in memory, and tries again. The store gives up only when so many buffers are waiting
//! that commits are blocked for [`FULL_DISK_TIMEOUT`]. Any other I/O error halts the store.
//!
//! The store does not use `fjall`, which is based on the same library, because `fjall` keeps an
//! extra journal of up to 150 MB besides the node's log, and does not recover from a write that
//! fails on a full disk. Tests: `tests.rs`, `tests/store/space.rs`.

use std::{
    io,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use crate::{
    Activity, StoreError,
    disk::buffer::Buffer,
    disk::compaction::{Compaction, Context, Discarded, Space},
    disk::error,
    disk::resident::Loader,
    disk::throttle::Throttle,
    disk::tree::Tree,
};

/// Maximum number of closed write buffers that are not on disk yet. With more, commits wait.
const CLOSED_BUFFERS_MAX: usize = 3;
/// How long a commit waits for space on a full disk before the store gives up.
const FULL_DISK_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the worker waits before it tries again to write a buffer to a full disk.
const FULL_DISK_RETRY: Duration = Duration::from_secs(1);
/// How long the worker sleeps when there is nothing to do.
const IDLE: Duration = Duration::from_secs(1);
/// How often the worker looks whether a buffer that is on disk can be freed.
const FREEING_PAUSE: Duration = Duration::from_millis(50);
/// Number of runs up to which a load comes before all merges.
const LOADING_RUNS_MAX: usize = 28;
const CLOSING: &str = "the tables are being closed";

/// The worker of one database. It stops when it is dropped.
pub(crate) struct Worker {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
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
    space: Space,
    throttle: Throttle,
    /// The discards that the compaction does not know yet.
    discarded: Vec<Discarded>,
    /// Whether there was a flush or a discard since the compaction began its last step.
    has_news: bool,
    /// Size of the garbage that cannot be removed because the disk is full, in bytes.
    blocked_bytes: u64,
    /// Size of the buffers that are on disk but that old views keep in memory, in bytes.
    held_buffer_bytes: u64,
    /// Whether other tables have taken over, which need the memory of the resident records.
    is_replaced: bool,
}

impl Worker {
    /// Starts the worker of an open tree.
    pub(crate) fn start(tree: Arc<Tree>) -> Worker {
        let state = State { durable: tree.written(), ..State::default() };
        let shared = Arc::new(Shared { tree, state: Mutex::new(state), changed: Condvar::new() });
        let spawn = |name: &str, run: fn(&Shared)| {
            let guard = Panicked(shared.clone());
            let thread = thread::Builder::new().name(name.to_owned()).spawn(move || guard.run(run));
            thread.expect("the system can start a thread")
        };
        let threads = vec![spawn("tables", Shared::run_flushes), spawn("merge-tables", Shared::run_compaction)];
        Worker { shared, threads }
    }

    /// Returns the applied index up to which the tables are durable.
    pub(crate) fn durable(&self) -> u64 {
        self.shared.state().durable
    }

    /// Tells the worker that a write buffer was closed.
    pub(crate) fn wake(&self) {
        self.shared.wake();
    }

    /// Sets whether the space of deleted records must be freed soon.
    pub(crate) fn save_space(&self, saves_space: bool) {
        self.shared.state().space.is_low = saves_space;
    }

    /// Sets the maximum disk space of the replaced files that views keep, in bytes.
    pub(crate) fn limit_held_bytes(&self, bytes: u64) {
        self.shared.state().space.held_bytes_max = Some(bytes);
    }

    /// Has the resident records freed, although old views may still read the tables.
    pub(crate) fn on_replaced(&self) {
        self.shared.state().is_replaced = true;
        self.wake();
    }

    /// Has these records removed.
    pub(crate) fn discard(&self, discarded: impl Iterator<Item = Discarded>) {
        let mut state = self.shared.state();
        state.discarded.extend(discarded);
        state.has_news = true;
        self.shared.changed.notify_all();
    }

    /// Returns the size of the garbage that cannot be removed because the disk is full, in bytes.
    pub(crate) fn blocked_bytes(&self) -> u64 {
        self.shared.state().blocked_bytes
    }

    /// Waits after a commit of this size if the compaction has fallen behind. Returns the error
    /// that halted the store, if there is one.
    pub(crate) fn await_compaction(&self, bytes: u64) -> Result<(), StoreError> {
        let runs = self.shared.tree.runs().runs.len();
        self.shared.state().throttle.on_commit(bytes, runs);
        self.shared
            .wait(|state, tree| (!state.throttle.holds_commits(tree.options.write_buffer_bytes)).then_some(Ok(())))
    }

    /// Returns whether no further buffer should be closed before some are on disk.
    pub(crate) fn has_many_buffers(&self) -> bool {
        self.shared.tree.closed_buffers().0 > CLOSED_BUFFERS_MAX
    }

    /// Waits until all buffers that are closed now are on disk. Returns an error if the disk is
    /// full, which does not halt the store.
    pub(crate) fn await_closed_buffers(&self) -> Result<(), StoreError> {
        self.shared.await_closed_buffers()
    }

    /// Returns the size at which the open write buffer has to be closed, in bytes.
    pub(crate) fn buffer_bytes(&self) -> u64 {
        let (tree, state) = (&self.shared.tree, self.shared.state());
        tree.options.buffer_bytes(tree.resident.spare_bytes().saturating_sub(state.held_buffer_bytes), state.space)
    }

    /// Waits until there is space for another write buffer. The last one was closed at this size.
    pub(crate) fn await_buffer_space(&self, buffer_bytes: u64) -> Result<(), StoreError> {
        self.shared.wait(|state, tree| {
            let (buffers, bytes) = tree.closed_buffers();
            let bytes_max = CLOSED_BUFFERS_MAX as u64 * tree.options.write_buffer_bytes + buffer_bytes;
            if buffers <= CLOSED_BUFFERS_MAX && bytes <= bytes_max {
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
        for thread in self.threads.drain(..) {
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

    fn wake(&self) {
        // With the lock, no thread is between its last check and its sleep.
        let _state = self.state();
        self.changed.notify_all();
    }

    /// Sleeps for this time, or until `is_due` returns true or the worker ends.
    fn sleep(&self, time: Duration, is_due: impl Fn(&State) -> bool) {
        drop(self.changed.wait_timeout_while(self.state(), time, |state| !state.ending && !is_due(state)));
    }

    fn await_closed_buffers(&self) -> Result<(), StoreError> {
        let (closed, _) = self.tree.closed_and_written();
        self.wait(|state, tree| {
            if tree.closed_and_written().1 >= closed {
                return Some(Ok(()));
            }
            if state.ending {
                return Some(Err(StoreError::Halted { cause: CLOSING.to_owned(), full: false }));
            }
            state.full.as_ref().map(|(_, message)| Err(full(message)))
        })
    }

    fn run_flushes(&self) {
        // These handles keep a view from being the one that frees a buffer.
        let mut written: Vec<Arc<Buffer>> = Vec::new();
        while !self.state().ending {
            if !written.is_empty() {
                drop(self.tree.advance_newest_view());
                written.retain(|buffer| Arc::strong_count(buffer) > 1);
                let held_bytes = written.iter().map(|buffer| buffer.bytes()).sum();
                self.state().held_buffer_bytes = held_bytes;
            }
            if std::mem::take(&mut self.state().is_replaced) {
                self.tree.resident.close();
            }
            let Some(buffer) = self.tree.closed_buffer() else {
                let pause = if written.is_empty() { IDLE } else { FREEING_PAUSE };
                self.sleep(pause, |state| state.is_replaced || self.tree.closed_buffer().is_some());
                continue;
            };
            let _writing = Activity::WriteTables.begin();
            match self.tree.flush(&buffer) {
                Ok(()) => {
                    let mut state = self.state();
                    self.tree.on_written();
                    (state.durable, state.full, state.has_news) = (buffer.applied, None, true);
                    self.changed.notify_all();
                    written.push(buffer.records);
                }
                Err(error) if is_full(&error) => {
                    self.state().full.get_or_insert_with(|| (Instant::now(), error.to_string()));
                    self.changed.notify_all();
                    self.sleep(FULL_DISK_RETRY, |_| false);
                }
                Err(error) => self.halt(error),
            }
        }
        self.tree.resident.close();
    }

    fn run_compaction(&self) {
        let (mut compaction, mut loader) = (Compaction::new(), Loader::default());
        loop {
            let (space, discarded) = match &mut *self.state() {
                State { ending: true, .. } => return,
                State { space, discarded, has_news, .. } => {
                    *has_news = false;
                    (*space, std::mem::take(discarded))
                }
            };
            let _writing = Activity::WriteTables.begin();
            compaction.discard(discarded);
            let has_loaded = loader.step(&self.tree);
            if has_loaded && !space.is_low && self.tree.runs().runs.len() <= LOADING_RUNS_MAX {
                // Commits must not wait for merges that do not run.
                self.state().throttle.on_idle();
                self.changed.notify_all();
                continue;
            }
            let (flush, on_merged) = (&|| self.flush_all(), &|bytes| self.on_merged(bytes));
            let is_idle = match compaction.step(&Context { tree: &self.tree, space, flush, on_merged }) {
                Ok(has_worked) => !self.tree.drop_old_files() && !has_worked && !has_loaded,
                Err(error) if is_full(&error) => false,
                Err(error) => return self.halt(error),
            };
            let mut state = self.state();
            state.blocked_bytes = compaction.blocked_bytes(state.full.is_some());
            if is_idle {
                state.throttle.on_idle();
                self.changed.notify_all();
                drop(state);
                self.sleep(IDLE, |state| state.has_news);
            }
        }
    }

    /// Waits until all commits so far are in files. Returns false if they cannot be written.
    fn flush_all(&self) -> bool {
        let _waiting = Activity::suspend();
        // On a full disk, every call would add another buffer.
        if self.await_closed_buffers().is_err() {
            return false;
        }
        self.tree.close_buffer();
        self.wake();
        self.await_closed_buffers().is_ok()
    }

    /// Lets commits continue that have waited for this much work, and ends a merge with the worker.
    fn on_merged(&self, bytes: u64) -> io::Result<()> {
        let holds_commits = |state: &State| state.throttle.holds_commits(self.tree.options.write_buffer_bytes);
        let mut state = self.state();
        let held_commits = holds_commits(&state);
        state.throttle.on_merged(bytes);
        if held_commits && !holds_commits(&state) {
            self.changed.notify_all();
        }
        if state.ending { Err(io::Error::other(CLOSING)) } else { Ok(()) }
    }

    /// Halts the store after an error other than a full disk.
    fn halt(&self, error: lsm_tree::Error) {
        let folder = &self.tree.folder;
        let mut state = self.state();
        if !std::mem::replace(&mut state.ending, true) {
            state.failed = Some(format!("writing the tables in {} failed: {error}", folder.display()));
            state.damage = error::damage_in_merge(folder, error);
        }
        self.changed.notify_all();
    }
}

fn is_full(error: &lsm_tree::Error) -> bool {
    matches!(error, lsm_tree::Error::Io(error) if error::is_full(error))
}

/// Halts the store if a thread of the worker panics.
struct Panicked(Arc<Shared>);

impl Panicked {
    fn run(self, run: fn(&Shared)) {
        run(&self.0);
    }
}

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
