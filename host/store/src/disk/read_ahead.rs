//! Looks up the keys of the next commands on several threads at once, while the files are not in
//! the page cache. A thread that runs commands waits for one block after the other, and a disk
//! delivers many in the same time.
//!
//! The results are dropped: the command finds its blocks in a cache, and meets any error itself.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::{Activity, PREFETCHED_KEYS_MAX, disk::runs::Runs};

const THREADS: usize = 8;
/// A lookup that takes this long has probably waited for the disk.
const SLOW: Duration = Duration::from_micros(100);
/// A slow lookup adds this to the score, and a fast one subtracts 1. Keys are read ahead from half
/// of the maximum on, and so while more than a quarter of the lookups are slow.
const SLOW_SCORE: u32 = 3;
const SCORE_MAX: u32 = 128;

/// The threads of one database. They start when they are first needed, and end when this is dropped.
#[derive(Default)]
pub(super) struct ReadAhead {
    score: Arc<Score>,
    pool: OnceLock<Pool>,
}

struct Pool {
    /// Has room for the keys of one reading and one writing thread. Further ones are not read ahead.
    jobs: SyncSender<Job>,
    threads: Vec<JoinHandle<()>>,
}

/// Files, and the encoded key to look up in them.
type Job = (Arc<Runs>, Bytes);

/// How many of the recent lookups in files were slow.
#[derive(Default)]
struct Score(AtomicU32);

impl Score {
    fn look_up<T>(&self, lookup: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let found = Activity::ReadTables.run(lookup);
        self.count(began.elapsed() >= SLOW);
        found
    }

    /// An update that another thread overwrites does not matter.
    fn count(&self, is_slow: bool) {
        let before = self.0.load(Ordering::Relaxed);
        let after = if is_slow { SCORE_MAX.min(before + SLOW_SCORE) } else { before.saturating_sub(1) };
        if after != before {
            self.0.store(after, Ordering::Relaxed);
        }
    }
}

impl ReadAhead {
    /// Runs a lookup in files on this thread, and learns from its duration.
    pub(super) fn look_up<T>(&self, lookup: impl FnOnce() -> T) -> T {
        self.score.look_up(lookup)
    }

    /// Whether lookups wait so long that waking a thread for each is worth it.
    pub(super) fn is_wanted(&self) -> bool {
        self.score.0.load(Ordering::Relaxed) >= SCORE_MAX / 2
    }

    /// The next commands need no files, which counts as a fast lookup.
    pub(super) fn on_unneeded(&self) {
        self.score.count(false);
    }

    /// Has an encoded key looked up soon, unless the threads are busy. This never waits.
    pub(super) fn request(&self, runs: &Arc<Runs>, encoded: Bytes) {
        let pool = self.pool.get_or_init(|| {
            let (jobs, queue) = sync_channel(2 * PREFETCHED_KEYS_MAX);
            let queue = Arc::new(Mutex::new(queue));
            let start = |_| {
                let (queue, score) = (queue.clone(), self.score.clone());
                thread::Builder::new().name("read-ahead".into()).spawn(move || run(&queue, &score)).ok()
            };
            Pool { jobs, threads: (0..THREADS).filter_map(start).collect() }
        });
        pool.jobs.try_send((runs.clone(), encoded)).ok();
    }
}

fn run(queue: &Mutex<Receiver<Job>>, score: &Score) {
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).recv().ok();
    while let Some((runs, encoded)) = next() {
        drop(score.look_up(|| runs.get(&encoded)));
    }
}

impl Drop for ReadAhead {
    fn drop(&mut self) {
        if let Some(Pool { jobs, threads }) = self.pool.take() {
            drop(jobs);
            // The panic hook has reported a panic.
            threads.into_iter().for_each(|thread| drop(thread.join()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Batch, DiskStore, Options, Store, Table, View};

    #[test]
    fn blocks_are_read_ahead_only_while_lookups_are_slow() {
        const BLOCK_BYTES: usize = 20_000;
        let (folder, table) = (outboard_test_support::temp_dir(), Table::engine(1, 0));
        let open = || DiskStore::open(folder.path(), Options::default()).expect("opens");
        let (store, mut batch) = (open(), Batch::new(1));
        (0..20).for_each(|key| batch.put(table, &[key], vec![key; BLOCK_BYTES]).expect("a short key"));
        store.commit(batch).and_then(|()| store.persist()).expect("writes");
        drop(store);

        let view = open().latest();
        let (tree, file) = (view.tables().tree(), view.tables().tree().runs().runs[0].files[0].clone());
        let before = file.cache.size();
        let blocks = || (file.cache.size() - before) as usize / BLOCK_BYTES;
        view.prefetch(table, &mut [1, 2, 3].chunks(1));
        assert!(tree.read_ahead.pool.get().is_none());

        (0..SCORE_MAX).for_each(|_| tree.read_ahead.look_up(|| thread::sleep(SLOW)));
        view.prefetch(table, &mut [4, 5, 6, 7].chunks(1));
        let deadline = Instant::now() + Duration::from_secs(60);
        while blocks() < 3 {
            assert!(Instant::now() < deadline, "only {} blocks were read", blocks());
            thread::yield_now();
        }
        assert_eq!(view.get(table, &[6]).expect("reads"), Some(vec![6; BLOCK_BYTES].into()));
        assert_eq!(blocks(), 3, "the caller reads the first key itself");
        // The second lookup puts the missing key into the cache of records.
        (0..2).for_each(|_| assert_eq!(view.get(table, &[99]).expect("reads"), None));
        while tree.read_ahead.is_wanted() {
            assert!(Instant::now() < deadline, "keys that need no files do not end it");
            view.prefetch(table, &mut [99].chunks(1));
        }
    }
}
