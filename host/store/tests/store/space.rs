//! Tests that the disk space of deleted records is freed.

use outboard_test_support::temp_dir;
use std::{
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use outboard_raft::SplitMix64;
use outboard_store::{Batch, DiskStore, MemoryStore, Options, Store, Table};

use crate::{Map, contents};

const TABLE: Table = Table::engine(1, 0);
const MIB: u64 = 1 << 20;
const VALUE_BYTES: usize = 50_000;
const COMMIT_WRITES: usize = 20;

fn options() -> Options {
    Options { cache_bytes: MIB, resident_bytes: MIB, write_buffer_bytes: MIB, file_bytes: MIB }
}

/// Returns bytes that cannot be compressed.
fn noise(seed: u64) -> Vec<u8> {
    noise_of(seed, VALUE_BYTES)
}

fn noise_of(seed: u64, bytes: usize) -> Vec<u8> {
    let mut random = SplitMix64::new(seed);
    let mut noise = Vec::with_capacity(bytes + 8);
    while noise.len() < bytes {
        noise.extend_from_slice(&random.number().to_le_bytes());
    }
    noise.truncate(bytes);
    noise
}

fn fill(store: &DiskStore, keys: std::ops::Range<u64>) {
    for key in keys {
        let mut batch = Batch::new(store.applied() + 1);
        batch.put(TABLE, &key.to_be_bytes(), noise(key)).expect("a short key");
        store.commit(batch).expect("commits");
    }
}

fn delete(store: &DiskStore, keys: impl Iterator<Item = u64>) {
    for key in keys {
        let mut batch = Batch::new(store.applied() + 1);
        batch.delete(TABLE, &key.to_be_bytes()).expect("a short key");
        store.commit(batch).expect("commits");
    }
}

/// Returns the size of all files in a directory, including those that are no longer needed.
fn bytes_in(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().filter_map(Result::ok);
    let size = |path: &Path| if path.is_dir() { bytes_in(path) } else { path.metadata().map_or(0, |file| file.len()) };
    entries.map(|entry| size(&entry.path())).sum()
}

/// Waits until the size of the files is at most `bytes`. Returns the largest size in the meantime.
fn until_below(folder: &Path, bytes: u64) -> u64 {
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut most = 0;
    loop {
        let now = bytes_in(folder);
        most = most.max(now);
        if now <= bytes {
            return most;
        }
        assert!(Instant::now() < deadline, "the files still use {} KiB", now >> 10);
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
#[ignore = "slow"]
fn deletions_all_over_the_tables_give_their_space_back_though_nothing_else_is_written() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path(), options()).expect("opens");
    store.save_space(true);
    fill(&store, 0..600);
    store.persist().expect("persists");
    let full = bytes_in(folder.path());
    assert!(full >= 600 * VALUE_BYTES as u64);
    // The space must be freed although a view of the last commit exists, which the node always
    // holds.
    delete(&store, (0..600).filter(|key| key % 3 != 0));
    let view = store.view();
    until_below(folder.path(), full * 2 / 5);
    let left = contents(view);
    assert_eq!(left.len(), 200);
    assert!(
        left.iter().all(|((_, key), value)| *value == noise(u64::from_be_bytes(key[..].try_into().expect("eight"))))
    );
    delete(&store, 0..600);
    until_below(folder.path(), 2 * MIB);
    assert_eq!(contents(store.view()).len(), 0);
}

#[test]
#[ignore = "slow"]
fn a_few_deletions_all_over_the_tables_are_given_back_without_much_space() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path(), options()).expect("opens");
    fill(&store, 0..600);
    store.persist().expect("persists");
    store.save_space(true);
    // After these deletions, all records are in one run and no merge is running.
    delete(&store, 500..600);
    until_below(folder.path(), 510 * VALUE_BYTES as u64);
    let full = bytes_in(folder.path());
    delete(&store, (0..500).step_by(30));
    let most = until_below(folder.path(), full - 15 * VALUE_BYTES as u64);
    assert!(most <= full + 6 * MIB, "freeing the space temporarily needed {} KiB more", (most - full) >> 10);
    assert_eq!(contents(store.view()).len(), 483);
}

/// With such small files, the records fill more than two runs.
#[test]
#[ignore = "slow"]
fn the_space_of_deleted_records_is_freed_in_all_runs() {
    let folder = temp_dir();
    let options = Options { write_buffer_bytes: 256 << 10, file_bytes: 128 << 10, ..options() };
    let store = DiskStore::open(folder.path(), options).expect("opens");
    fill(&store, 0..400);
    store.save_space(true);
    delete(&store, 0..390);
    until_below(folder.path(), 12 * VALUE_BYTES as u64);
    assert_eq!(contents(store.view()).len(), 10);
}

/// Commits a value of this size for each key, or its deletion, and applies the same to the model.
fn write(store: &impl Store, map: &mut Map, writes: impl Iterator<Item = (u64, Option<usize>)>) {
    for writes in writes.collect::<Vec<_>>().chunks(COMMIT_WRITES) {
        let mut batch = Batch::new(store.applied() + 1);
        for (key, bytes) in writes {
            let key = key.to_be_bytes();
            match bytes.map(|bytes| noise_of(batch.applied ^ u64::from_le_bytes(key), bytes)) {
                Some(value) => {
                    batch.put(TABLE, &key, value.clone()).expect("a short key");
                    map.insert((TABLE, key.to_vec()), value);
                }
                None => {
                    batch.delete(TABLE, &key).expect("a short key");
                    map.remove(&(TABLE, key.to_vec()));
                }
            }
        }
        store.commit(batch).expect("commits");
    }
}

/// Options with which 10 MB of records are many files.
fn small_files() -> Options {
    Options { write_buffer_bytes: 256 << 10, file_bytes: 128 << 10, ..options() }
}

/// Fills a store with values of these sizes, changes some of them, and waits until the files are
/// not much larger than the remaining records: once in the same run, and once after a restart. The
/// disk is not full, and nothing else is written.
fn gives_space_back(keys: u64, before: fn(u64) -> usize, change: fn(u64) -> Option<Option<usize>>) {
    for restarts in [false, true] {
        let folder = temp_dir();
        let mut store = DiskStore::open(folder.path(), small_files()).expect("opens");
        let mut map = Map::new();
        // In this order, every run has keys of the whole range.
        let filling = || (0..keys).map(|key| key * 7_919 % keys).map(|key| (key, Some(before(key))));
        let changes = || (0..keys).filter_map(|key| Some((key, change(key)?)));
        write(&store, &mut map, filling());
        store.persist().expect("persists");
        let full = bytes_in(folder.path());
        write(&store, &mut map, changes());
        if restarts {
            store.persist().expect("persists");
            drop(store);
            store = DiskStore::open(folder.path(), small_files()).expect("opens");
        }
        let left = map.values().map(|value| value.len() as u64 + 16).sum::<u64>() * 5 / 4 + (128 << 10);
        assert!(left < full * 4 / 5, "the test frees too little: {left} of {full} bytes may stay");
        until_below(folder.path(), left);
        assert!(contents(store.view()) == map, "the records have changed");
        drop(store);
        // The last commits are not durable if the pass began before them.
        let store = DiskStore::open(folder.path(), small_files()).expect("opens");
        let mut durable = Map::new();
        let writes = filling().chain(changes()).take(store.applied() as usize * COMMIT_WRITES);
        write(&MemoryStore::default(), &mut durable, writes);
        assert!(contents(store.view()) == durable, "the records are not those of commit {}", store.applied());
    }
}

#[test]
#[ignore = "slow"]
fn a_few_large_values_among_many_small_ones_give_their_space_back() {
    gives_space_back(20_000, |key| if key % 500 == 0 { 200_000 } else { 200 }, |key| (key % 500 == 0).then_some(None));
}

#[test]
#[ignore = "slow"]
fn large_values_that_are_overwritten_by_small_ones_give_their_space_back() {
    gives_space_back(300, |_| 30_000, |key| (key % 5 != 0).then_some(Some(1)));
}

#[test]
#[ignore = "slow"]
fn every_other_record_of_each_block_gives_its_space_back() {
    gives_space_back(4_000, |_| 2_100, |key| (key % 2 == 0).then_some(None));
}

#[test]
#[ignore = "slow"]
fn a_range_of_records_gives_its_space_back() {
    gives_space_back(20_000, |_| 300, |key| (3_000..15_000).contains(&key).then_some(None));
}

#[test]
#[ignore = "slow"]
fn all_records_give_their_space_back() {
    gives_space_back(30_000, |_| 50, |_| Some(None));
}

/// One block of deletions overlaps a hundred files.
#[test]
fn sparse_deletions_in_many_files_are_given_back_a_few_files_at_a_time() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path(), small_files()).expect("opens");
    let record = |key: u64| Ok((TABLE, Bytes::from(key.to_be_bytes().to_vec()), Bytes::from(noise(key))));
    store.install(1, &mut (0..300).map(record)).expect("installs");
    let full = bytes_in(folder.path());
    delete(&store, (0..300).step_by(5));
    let most = until_below(folder.path(), full * 5 / 6);
    assert!(most <= full + 2 * MIB, "freeing the space temporarily needed {} KiB more", (most - full) >> 10);
    assert_eq!(contents(store.view()).len(), 240);
}

#[test]
fn an_old_view_keeps_its_records_but_does_not_keep_deletions_in_the_way_of_new_views() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path(), small_files()).expect("opens");
    let mut map = Map::new();
    write(&store, &mut map, (0..20_000).map(|key| (key, Some(100))));
    store.persist().expect("persists");
    let (view, backup, old) = (store.view(), store.view().records(), map.clone());
    write(&store, &mut map, (0..20_000).filter(|key| key % 400 != 0).map(|key| (key, None)));
    let deadline = Instant::now() + Duration::from_secs(60);
    while store.bytes_on_disk() > 20_000 {
        assert!(Instant::now() < deadline, "the current files still use {} bytes", store.bytes_on_disk());
        std::thread::sleep(Duration::from_millis(10));
    }
    assert!(contents(store.view()) == map && contents(view) == old);
    assert_eq!(backup.collect::<Result<Vec<_>, _>>().expect("readable").len(), old.len());
    until_below(folder.path(), 64 << 10);
}

#[test]
#[ignore = "slow"]
fn writes_during_passes_are_kept() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path(), small_files()).expect("opens");
    store.save_space(true);
    let mut map = Map::new();
    write(&store, &mut map, (0..20_000).map(|key| (key, Some(300))));
    // The deletions make a pass due again and again.
    let began = Instant::now();
    let mut steps = 0_u64..;
    while began.elapsed() < Duration::from_secs(4) {
        let keys = steps.by_ref().take(5_000).map(|step| (step * 7_919 % 20_011, step));
        write(&store, &mut map, keys.map(|(key, step)| (key, (step % 3 == 0).then_some(step as usize % 900))));
        let view = store.view();
        for key in (0..20_011_u64).step_by(97).map(u64::to_be_bytes) {
            assert_eq!(
                view.get(TABLE, &key).expect("reads").as_deref(),
                map.get(&(TABLE, key.to_vec())).map(|v| &v[..])
            );
        }
        assert!(contents(view) == map, "the records have changed");
    }
}
