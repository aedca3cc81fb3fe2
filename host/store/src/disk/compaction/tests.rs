//! Tests that run flushes and the steps of a compaction themselves, without threads. So they can
//! count the work, and look at every version of the files.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    fs, io,
    ops::{Bound, Range},
    panic::AssertUnwindSafe,
    sync::Arc,
};

use bytes::Bytes;
use lsm_tree::{AbstractTree, Config, Guard, SeqNo, compaction::Leveled};
use outboard_raft::SplitMix64;

use super::{Compaction, Context, Discarded, Space, discard::Discards, step::Progress, sweep::Sweep};
use crate::{
    Batch, Options, StoreError, Table,
    disk::{file_list, meta, runs::Runs, tree::Tree},
    key,
};

const TABLE: Table = Table::engine(1, 0);
const FILE_BYTES: u64 = 2 << 10;
const OPTIONS: Options =
    Options { cache_bytes: 1 << 20, resident_bytes: 128 << 10, write_buffer_bytes: FILE_BYTES, file_bytes: FILE_BYTES };
/// Ten such values fill a file.
const VALUE: [u8; 200] = [7; 200];

/// The values by their encoded keys.
type Map = BTreeMap<Bytes, Bytes>;

struct Stepped {
    tree: Tree,
    compaction: Compaction,
    space: Space,
    /// Whether flushes and large merges fail.
    is_full: bool,
    map: Map,
    folder: tempfile::TempDir,
}

fn encoded(table: Table, key: u64) -> Bytes {
    key::encode(table, &key.to_be_bytes())
}

/// Returns the records of all tables.
fn contents(runs: &Arc<Runs>) -> Map {
    let records = runs.scan((Bound::Unbounded, Bound::Unbounded)).map(|record| record.expect("reads"));
    let values = records.filter(|record| !record.is_tombstone() && record.key.user_key.len() > 8);
    values.map(|record| (record.key.user_key.into(), record.value.into())).collect()
}

fn flush(tree: &Tree) {
    tree.close_buffer();
    while let Some(buffer) = tree.closed_buffer() {
        tree.flush(&buffer).expect("writes");
        tree.on_written();
    }
}

impl Stepped {
    /// Installs this many records, with the keys 0, 1000, 2000 and so on.
    fn installed(records: u64) -> Stepped {
        // Thousands of syncs would take most of the time.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a directory");
        let tree = Tree::open(folder.path(), &OPTIONS).expect("a new tree");
        let map: Map = (0..records).map(|key| (encoded(TABLE, key * 1_000), Bytes::from_static(&VALUE))).collect();
        let records = [meta::first_record(0)].into_iter().chain(map.clone()).chain([meta::last_record()]);
        tree.append(FILE_BYTES, &mut records.map(Ok)).expect("writes");
        let mut stepped =
            Stepped { tree, compaction: Compaction::new(), space: Space::default(), is_full: false, map, folder };
        stepped.reopen();
        stepped
    }

    fn reopen(&mut self) {
        self.tree = Tree::open(self.folder.path(), &OPTIONS).expect("opens");
        self.compaction = Compaction::new();
    }

    fn commit(&mut self, table: Table, writes: impl IntoIterator<Item = (u64, Option<Bytes>)>) {
        let mut batch = Batch::new(self.tree.written() + 1);
        for (key, value) in writes {
            let written = match &value {
                Some(value) => batch.put(table, &key.to_be_bytes(), value.clone()),
                None => batch.delete(table, &key.to_be_bytes()),
            };
            written.expect("a short key");
            self.map.remove(&encoded(table, key));
            self.map.extend(value.map(|value| (encoded(table, key), value)));
        }
        self.tree.write(batch);
    }

    /// Writes a buffer with ten of these keys.
    fn flush_keys(&mut self, mut key: impl FnMut() -> u64) {
        self.commit(TABLE, (0..10).map(|_| (key(), Some(Bytes::from_static(&VALUE)))));
        flush(&self.tree);
    }

    fn with_context<T>(&mut self, run: impl FnOnce(&mut Compaction, &Context<'_>) -> T) -> T {
        let flush = &|| (!self.is_full).then(|| flush(&self.tree)).is_some();
        let on_merged = &|_| if self.is_full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) };
        // No result may depend on the clock.
        self.compaction.reclaimer.postpone_check();
        self.compaction.merge_after = std::time::Instant::now();
        run(&mut self.compaction, &Context { tree: &self.tree, space: self.space, flush, on_merged })
    }

    fn begin_pass(&mut self) {
        self.compaction.sweeps.clear();
        self.with_context(|compaction, context| {
            (context.flush)();
            compaction.reclaimer.begin_pass(context);
        });
        // A pass takes its first step at once.
        self.step();
    }

    fn discard(&mut self, tables: Range<Table>) {
        self.compaction.discards = Discards::default();
        self.compaction.discard(vec![Discarded::new(&tables, self.tree.number())]);
        self.map.retain(|key, _| !tables.contains(&key::split(key).0));
    }

    /// Returns the size of the records in the files that the step has added, or `None` if it is idle.
    fn step(&mut self) -> Option<u64> {
        let before: BTreeSet<u64> = self.tree.runs().files().map(|file| file.id()).collect();
        let result = self.with_context(Compaction::step);
        assert!(result.is_ok() || self.is_full, "{result:?}");
        while self.tree.drop_old_files() {}
        let runs = self.tree.runs();
        result.ok()?.then(|| runs.files().filter(|file| !before.contains(&file.id())).map(|file| file.data_bytes).sum())
    }

    /// Returns the result of each step until there is nothing to do.
    fn settle(&mut self) -> Vec<u64> {
        std::iter::from_fn(|| self.step()).collect()
    }

    fn files_on_disk(&self) -> usize {
        fs::read_dir(file_list::sorted_files(self.folder.path())).expect("a directory").count()
    }

    fn check(&self) {
        let runs = self.tree.runs();
        assert!(contents(&runs) == self.map, "the records have changed");
        // A lookup depends on the order of the runs, and a scan on sequence numbers.
        for record in runs.scan((Bound::Unbounded, Bound::Unbounded)).map(|record| record.expect("reads")) {
            let found = runs.get(&record.key.user_key).expect("reads").expect("a record");
            assert!(found.value == record.value && found.is_tombstone() == record.is_tombstone());
        }
    }

    /// Reads and merges the files with the tree of the library, as earlier releases do.
    fn use_with_library(&mut self) {
        self.reopen();
        let tree = Config::new(self.folder.path().join("tree"), Default::default(), Default::default());
        let tree = tree.open().expect("the library opens the files");
        let records = tree.iter(SeqNo::MAX, None).map(|record| record.into_inner().expect("reads"));
        let found: Map =
            records.filter(|(key, _)| key.len() > 8).map(|(key, value)| (key.into(), value.into())).collect();
        assert!(found == self.map, "the library reads other records");
        for _ in 0..3 {
            // With this threshold it keeps replaced values, as the oldest releases did.
            tree.compact(Arc::new(Leveled::default().with_table_target_size(FILE_BYTES)), 0).expect("merges");
        }
        drop(tree);
        self.reopen();
    }
}

fn run_history(seed: u64) {
    let mut random = SplitMix64::new(seed);
    let mut below = |end: u64| random.number() % end;
    let mut stepped = Stepped::installed(below(3) * 300);
    let mut views = Vec::new();
    for step in 0..150 {
        let table = Table::engine(1, below(3) as u32);
        match below(40) {
            0..16 => {
                let (start, width, deleted) = (below(600), 1 << below(11), below(4));
                let writes = (0..1 << below(8)).map(|_| {
                    let bytes = if below(1_500) == 0 { 1 << 20 } else { below(400) as usize };
                    ((start + below(width)) * 500, (below(3) >= deleted).then(|| vec![step; bytes].into()))
                });
                stepped.commit(table, writes);
                flush(&stepped.tree);
            }
            16 => stepped.begin_pass(),
            17 => stepped.space = Space { is_low: below(3) == 0, held_bytes_max: Some(1 << (10 + below(20))) },
            18 => views.push((stepped.tree.runs(), stepped.map.clone())),
            kind @ (19 | 20) => {
                assert!(views.drain(..).all(|(runs, map)| contents(&runs) == map), "a view has changed");
                if kind == 19 { stepped.reopen() } else { stepped.use_with_library() }
            }
            21 => {
                stepped.commit(table, [(1, Some("before".into()))]);
                stepped.discard(table..Table(table.0 + 1 + below(2)));
                stepped.commit(table, [(below(3), Some("after".into()))]);
                stepped.step();
                while stepped.with_context(|compaction, context| compaction.discards.step(context)).expect("writes") {}
            }
            kind => {
                stepped.is_full = kind < 25;
                (0..=below(4)).for_each(|_| _ = stepped.step());
                stepped.is_full = false;
            }
        }
        stepped.check();
    }
    assert!(views.into_iter().all(|(runs, map)| contents(&runs) == map), "a view has changed");
    stepped.begin_pass();
    stepped.settle();
    stepped.check();
    let runs = stepped.tree.runs();
    assert_eq!((runs.runs.len(), runs.totals.deletions, runs.files().count()), (1, 0, stepped.files_on_disk()));
}

fn run_histories(seeds: Range<u64>) {
    for seed in seeds {
        assert!(std::panic::catch_unwind(|| run_history(seed)).is_ok(), "seed {seed}");
    }
}

#[test]
fn every_version_has_the_records_of_a_plain_map() {
    run_histories(0..1);
}

#[test]
#[ignore = "slow"]
fn every_version_has_the_records_of_a_plain_map_with_many_seeds() {
    run_histories(1..30);
}

/// The runs are dense or sparse, so their files span very different ranges of keys.
#[test]
fn a_sweep_of_many_runs_has_the_records_of_a_plain_map_after_every_step_and_restart() {
    for seed in 0..24 {
        let mut random = SplitMix64::new(seed);
        let mut stepped = Stepped::installed(random.below(3) * 20);
        for run in 0..3 + random.below(4) {
            let (start, width, deleted) = (random.below(30), 128 << random.below(2), random.below(4));
            let writes = (0..8 << (2 * random.below(4))).map(|_| {
                let value = (random.below(3) >= deleted).then(|| vec![run as u8; 200].into());
                ((start + random.below(width)) * 500, value)
            });
            stepped.commit(TABLE, Vec::from_iter(writes));
            flush(&stepped.tree);
            // Only the files of a merge can be moved.
            stepped.with_context(|_, context| context.merge_runs(&context.runs(), 0..1)).expect("writes");
        }
        let mut sweep = None;
        while stepped.tree.runs().runs.len() > 1 {
            stepped.space = Space { is_low: false, held_bytes_max: Some(u64::MAX) };
            let new = || stepped.with_context(|_, context| Sweep::new(context, &context.runs().runs));
            let mut running = sweep.take().unwrap_or_else(new);
            // That makes a step as small as a file, and ends a sweep with large upper runs.
            stepped.space.is_low = random.below(4) > 0;
            let progress = stepped.with_context(|_, context| running.step(context)).expect("writes");
            sweep = (progress == Progress::Continues).then_some(running);
            assert!(std::panic::catch_unwind(AssertUnwindSafe(|| stepped.check())).is_ok(), "seed {seed}");
            if random.below(20) == 0 {
                stepped.reopen();
                sweep = None;
            }
        }
    }
}

#[test]
fn a_sweep_takes_many_runs_only_while_the_disk_is_known_to_have_room() {
    let mut stepped = Stepped::installed(1_000);
    for run in 0..4 {
        stepped.commit(TABLE, (0..400).map(|key| (key * 2_500 + run, Some(Bytes::from_static(&VALUE)))));
        flush(&stepped.tree);
    }
    let [_, _, mut wide] = [(None, 2), (Some(0), 2), (Some(u64::MAX), 5)].map(|(held_bytes_max, count)| {
        stepped.space.held_bytes_max = held_bytes_max;
        let sweep = stepped.with_context(|_, context| Sweep::new(context, &context.runs().runs));
        assert_eq!(stepped.tree.runs().runs.iter().filter(|run| sweep.has(run)).count(), count);
        sweep
    });
    for (is_low, progress) in [(false, Progress::Continues), (true, Progress::Done)] {
        stepped.space.is_low = is_low;
        assert!(stepped.with_context(|_, context| wide.step(context)).expect("writes") == progress);
    }
    stepped.check();
}

#[test]
fn a_load_writes_each_record_a_few_times_and_leaves_few_runs_of_full_files() {
    let mut stepped = Stepped::installed(0);
    stepped.space.held_bytes_max = Some(u64::MAX);
    let mut random = SplitMix64::new(1);
    let mut merged = 0;
    // As many buffers as 3 GB fill in a node with the least memory.
    for _ in 0..400 {
        stepped.flush_keys(|| random.number());
        merged += stepped.settle().iter().sum::<u64>();
        assert!(stepped.tree.runs().runs.len() <= 14);
    }
    let runs = stepped.tree.runs();
    assert!(merged <= 4 * runs.totals.data_bytes, "{merged} bytes were merged for {}", runs.totals.data_bytes);
    assert!(runs.files().count() <= 600, "{} files", runs.files().count());
    stepped.check();
}

#[test]
fn an_install_makes_one_version_whose_files_grow_and_no_later_step_grows_with_it() {
    let mut stepped = Stepped::installed(60_000);
    let runs = stepped.tree.runs();
    assert_eq!((runs.version, runs.runs.len()), (1, 1));
    assert!(runs.files().count() < 1_200 && runs.files().all(|file| file.has_parts()));
    let mut random = SplitMix64::new(1);
    for _ in 0..10 {
        stepped.flush_keys(|| random.number() % 60_000_000);
        stepped.settle();
    }
    assert!(runs.files().all(|file| file.is_listed()), "the first writes have caused a merge with the installed files");
    stepped.begin_pass();
    let steps = stepped.settle();
    assert!(steps.iter().all(|bytes| *bytes <= 50 * FILE_BYTES), "{steps:?}");
    assert!(steps.iter().sum::<u64>() < runs.totals.data_bytes / 3, "files without a new record were written again");
    assert_eq!(stepped.tree.runs().runs.len(), 1);
}

#[test]
fn an_append_continues_after_reopening_and_adds_nothing_if_its_source_fails() {
    let folder = tempfile::tempdir().expect("a directory");
    for part in 0..3 {
        let tree = Tree::open(folder.path(), &OPTIONS).expect("opens");
        let records = || (part * 25..part * 25 + 25).map(|key| Ok((encoded(TABLE, key), Bytes::from_static(&VALUE))));
        let failed = tree.append(FILE_BYTES, &mut records().chain([Err(StoreError::Snapshot { what: "cut".into() })]));
        assert!(matches!(failed, Err(StoreError::Snapshot { .. })));
        tree.append(FILE_BYTES, &mut records()).expect("writes");
        let runs = tree.runs();
        assert_eq!((runs.version, runs.runs.len(), runs.totals.records), (part + 1, 1, part * 25 + 25));
        let on_disk = fs::read_dir(file_list::sorted_files(folder.path())).expect("a directory").count();
        assert_eq!(on_disk, runs.files().count());
    }
}

#[test]
fn a_flush_in_the_middle_of_a_merge_does_not_wait_and_is_kept() {
    let stepped = Stepped::installed(1_000);
    let (tree, flushes) = (&stepped.tree, Cell::new(0));
    let on_merged = &|_| {
        flushes.set(flushes.get() + 1);
        tree.write(Batch::new(flushes.get()));
        flush(tree);
        Ok(())
    };
    let context = Context { tree, space: Space::default(), flush: &|| true, on_merged };
    context.merge_runs(&tree.runs(), 0..1).expect("writes");
    assert!(flushes.get() > 0 && tree.applied().expect("reads") == flushes.get());
    stepped.check();
}

#[test]
fn a_discard_drops_whole_files_but_not_before_its_commit_is_durable() {
    let mut stepped = Stepped::installed(2_000);
    let installed = stepped.map.clone();
    stepped.commit(Table::control(0), [(0, Some("cleared".into()))]);
    stepped.is_full = true;
    stepped.discard(TABLE..Table::engine(2, 0));
    assert!(stepped.settle().is_empty() && contents(&stepped.tree.runs()) == installed);
    assert!(stepped.compaction.blocked_bytes(true) > stepped.tree.bytes_on_disk() * 9 / 10);

    stepped.is_full = false;
    stepped.discard(TABLE..Table::engine(2, 0));
    let steps = stepped.settle();
    assert!(steps.len() <= 3 && steps.iter().sum::<u64>() < FILE_BYTES, "{steps:?}");
    assert!(stepped.files_on_disk() <= 3);
    stepped.reopen();
    stepped.check();
}

#[test]
fn merges_leave_the_files_of_an_old_view_alone_when_space_is_short_and_keep_the_runs_few() {
    for is_limited in [false, true] {
        let mut stepped = Stepped::installed(1_000);
        let view = stepped.tree.runs();
        let bytes = view.totals.disk_bytes;
        stepped.space.held_bytes_max = is_limited.then_some(bytes / 10);
        let mut random = SplitMix64::new(1);
        for buffer in 0..150 {
            stepped.flush_keys(|| random.number() % 1_000_000);
            if buffer == 120 {
                stepped.begin_pass();
            }
            stepped.settle();
            assert!(stepped.tree.runs().runs.len() <= 14, "{buffer} buffers, limited: {is_limited}");
        }
        let held = stepped.tree.replaced_bytes();
        assert!(if is_limited { held < bytes / 5 } else { held > bytes * 9 / 10 }, "{held} of {bytes} bytes are held");
        drop(view);
        assert_eq!(stepped.settle().is_empty(), !is_limited, "postponed merges continue without the view");
        assert_eq!(stepped.tree.replaced_bytes(), 0);
        stepped.check();
    }
}
