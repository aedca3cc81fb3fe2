//! Has the operating system read the blocks for the next commands, all at once, while the files are
//! not in the page cache. A thread that runs commands waits for one block after the other, and a
//! disk delivers many in the same time.
//!
//! A data block goes only into the page cache. The block cache would count the command's lookup as a
//! second use, and keep the block in place of indexes and filters.
//!
//! Errors are dropped, because the command meets them itself.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::{Activity, disk::missing_block::MissingBlock, disk::runs::Runs};

/// A thread works on one group of keys, and waits only for indexes and filters.
const THREADS: usize = 4;
/// Maximum number of groups that wait for a thread. Further groups are not read ahead.
const WAITING_GROUPS_MAX: usize = 16;
/// Maximum number of blocks that are requested for a key. A small cache can lose one part of an
/// index while it loads the next one.
const ROUNDS_MAX: usize = 16;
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
    jobs: SyncSender<Job>,
    threads: Vec<JoinHandle<()>>,
}

/// Files, and the encoded keys that will be looked up in them.
type Job = (Arc<Runs>, Vec<Bytes>);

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

    /// Whether lookups wait so long that waking a thread is worth it.
    pub(super) fn is_wanted(&self) -> bool {
        self.score.0.load(Ordering::Relaxed) >= SCORE_MAX / 2
    }

    /// Has the blocks of these encoded keys read, unless the threads are busy. This never waits.
    pub(super) fn request(&self, runs: &Arc<Runs>, encoded: Vec<Bytes>) {
        if encoded.is_empty() {
            // Commands that need no files count as a fast lookup.
            self.score.count(false);
        }
        // A single key is not worth waking a thread.
        if encoded.len() <= 1 {
            return;
        }
        let pool = self.pool.get_or_init(|| {
            let (jobs, queue) = sync_channel(WAITING_GROUPS_MAX);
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
        request_blocks(&runs, &encoded, score);
    }
}

/// Each round requests the next missing block of all keys before it waits for any block.
fn request_blocks(runs: &Runs, encoded: &[Bytes], score: &Score) {
    let (mut keys, mut others) = (Vec::from_iter(encoded), Vec::new());
    for _ in 0..ROUNDS_MAX {
        let mut parts = Vec::new();
        for key in keys.drain(..) {
            let Some(block) = MissingBlock::of(runs, key) else { continue };
            let Some(needs_disk) = Activity::ReadTables.run(|| block.request()) else {
                others.push(key);
                continue;
            };
            // A block in the page cache counts when the command reads it. If each part of an index
            // or a filter counted too, many runs would end the reading ahead.
            if needs_disk {
                score.count(true);
            }
            parts.extend(block.leads_on().then_some((key, block)));
        }
        let loaded = parts.into_iter().filter(|(_, part)| Activity::ReadTables.run(|| part.load()).is_ok());
        keys.extend(loaded.map(|(key, _)| key));
    }
    // The commands begin at the other end.
    others.into_iter().rev().for_each(|key| drop(score.look_up(|| runs.get(key))));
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
    use crate::disk::{options::FileLayout, runs::Run, sorted_file::FileFolder};
    use crate::{Batch, DiskStore, Options, Store, Table, View, key};
    use lsm_tree::{InternalValue, ValueType};
    use outboard_raft::SplitMix64;

    /// The library's own lookup is the model: it must find all its blocks in the cache.
    #[test]
    fn the_requested_block_is_the_only_one_that_the_lookup_still_needs() {
        for seed in 0..8 {
            let (folder, mut random) = (outboard_test_support::temp_dir(), SplitMix64::new(seed));
            let files = FileFolder::new(folder.path().to_owned(), 1 << 30);
            let mut keys = Vec::new();
            let runs = (0..3).map(|_| {
                let mut own = Vec::from_iter((0..1_000).map(|_| Bytes::from(random.number().to_string())));
                keys.extend_from_slice(&own[..20]);
                own.sort();
                let layout = FileLayout { bytes: 400_000, part_bytes: (random.below(3) > 0).then_some(200) };
                let record = |key| Ok(InternalValue::from_components(key, vec![0; 1_000], 0, ValueType::Value));
                Run::new(files.write(&mut own.into_iter().map(record), &|_| layout).expect("writes"))
            });
            let runs = Runs::new(1, runs.collect());
            // Not every file system can.
            let can_request = MissingBlock::of(&runs, &keys[0]).expect("an empty cache").request().is_some();
            request_blocks(&runs, &keys, &Score::default());
            let blocks = Vec::from_iter(keys.iter().filter_map(|key| MissingBlock::of(&runs, key)));
            assert!(blocks.len() == keys.len() || !can_request, "no data is cached");
            assert!(
                blocks.iter().all(|block| !(can_request && block.leads_on()) && block.load().is_ok()),
                "seed {seed}"
            );
            let cache = &runs.runs[0].files[0].cache;
            let needs_more = |key: &&Bytes| {
                let before = cache.size();
                assert!(runs.get(key).expect("reads").is_some());
                cache.size() > before
            };
            // A filter is wrong for a few keys.
            assert!(keys.iter().filter(needs_more).count() <= 4, "seed {seed}");
        }
    }

    #[test]
    fn blocks_are_read_ahead_only_while_lookups_are_slow() {
        let (folder, table) = (outboard_test_support::temp_dir(), Table::engine(1, 0));
        let open = || DiskStore::open(folder.path(), Options::default()).expect("opens");
        let (store, mut batch) = (open(), Batch::new(1));
        (0..20).for_each(|key| batch.put(table, &[key], vec![key; 20_000]).expect("a short key"));
        store.commit(batch).and_then(|()| store.persist()).expect("writes");
        drop(store);

        let view = open().latest();
        let (tree, runs) = (view.tables().tree(), view.tables().tree().runs());
        let lacks_index = || MissingBlock::of(&runs, &key::encode(table, &[6])).is_some_and(|block| block.leads_on());
        view.prefetch(table, &mut [1, 2, 3].chunks(1));
        (0..SCORE_MAX).for_each(|_| tree.read_ahead.look_up(|| thread::sleep(SLOW)));
        // The caller reads a single key itself.
        view.prefetch(table, &mut [4].chunks(1));
        assert!(tree.read_ahead.pool.get().is_none() && lacks_index());

        view.prefetch(table, &mut [4, 5, 6, 7].chunks(1));
        let deadline = Instant::now() + Duration::from_secs(60);
        while lacks_index() {
            assert!(Instant::now() < deadline, "the index was not read");
            thread::yield_now();
        }
        // The second lookup puts the missing key into the cache of records.
        (0..2).for_each(|_| assert_eq!(view.get(table, &[99]).expect("reads"), None));
        while tree.read_ahead.is_wanted() {
            assert!(Instant::now() < deadline, "keys that need no files do not end it");
            view.prefetch(table, &mut [99].chunks(1));
        }
    }
}
