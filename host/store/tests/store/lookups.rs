//! Repeated lookups, which fill the cache of records, in new and old views and in their parts that
//! are in memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use outboard_raft::SplitMix64;
use outboard_store::{Store, StoreError, Table, View};
use outboard_test_support::temp_dir;

use crate::{Map, commit, contents, open};

const TABLES: [Table; 2] = [Table::engine(1, 0), Table::engine(1, 1)];
const KEYS: u8 = 20;
/// After this many flushes, a write buffer is no longer in memory.
const FLUSHES_IN_MEMORY: u64 = 3;

/// Looks up every key, and returns those that were found without the disk.
fn check(view: &Arc<dyn View>, map: &Map, seed: u64) -> Vec<(Table, u8)> {
    let memory = view.in_memory().expect("a store on disk has such views");
    let is_in_memory = |&(table, key): &(Table, u8)| {
        let expected = map.get(&(table, vec![key])).map(Vec::as_slice);
        let from_memory = memory.get(table, &[key]);
        assert_eq!(view.get(table, &[key]).expect("reads").as_deref(), expected, "seed {seed}, key {key} of {table}");
        match from_memory {
            Ok(found) => assert_eq!(found.as_deref(), expected, "seed {seed}, key {key} of {table} in memory"),
            Err(StoreError::NotInMemory) => return false,
            Err(error) => panic!("{error}"),
        }
        true
    };
    TABLES.into_iter().flat_map(|table| (0..KEYS).map(move |key| (table, key))).filter(is_in_memory).collect()
}

#[test]
fn cached_records_are_right_in_every_view_through_flushes_merges_and_a_discard() {
    for seed in 0..4 {
        let (folder, mut random) = (temp_dir(), SplitMix64::new(seed));
        let (store, mut map, mut held) = (open(folder.path()), Map::new(), Vec::new());
        let discards_at = 60 + random.below(40);
        for applied in 1..=120 {
            let (table, key) = (TABLES[random.below(2) as usize], [random.below(KEYS.into()) as u8]);
            let value = (random.below(4) > 0).then(|| vec![applied as u8; random.below(4).pow(2) as usize * 500]);
            commit(&store, applied, &[(table, &key, value.as_deref())]);
            match value {
                Some(value) => map.insert((table, key.into()), value),
                None => map.remove(&(table, key.into())),
            };
            if applied == discards_at {
                store.discard(&[TABLES[1]..Table::LAST]).expect("discards");
                map.retain(|(table, _), _| *table != TABLES[1]);
                let deadline = Instant::now() + Duration::from_secs(60);
                let has_any =
                    |view: Arc<dyn View>| (0..KEYS).any(|key| view.get(TABLES[1], &[key]).expect("reads").is_some());
                // The written buffers may have the discarded records, too.
                while contents(store.view()) != map || has_any(store.view()) {
                    assert!(Instant::now() < deadline, "seed {seed}: discarded records are still found");
                    commit(&store, applied, &[]);
                    store.persist().expect("persists");
                }
            }
            match random.below(8) {
                0..3 => drop(store.persist().expect("persists")),
                3 => held.push((store.view(), map.clone())),
                4 if held.len() > 3 => drop(held.swap_remove(random.below(3) as usize)),
                _ => {}
            }
            held.iter().chain([&(store.view(), map.clone())]).for_each(|(view, map)| drop(check(view, map, seed)));
        }
    }
}

#[test]
fn a_record_that_was_read_stays_in_memory_through_flushes() {
    let folder = temp_dir();
    let (store, mut map) = (open(folder.path()), Map::new());
    let mut write = |applied, keys: &[u8]| {
        let value = [applied as u8];
        let writes: Vec<_> = keys.chunks(1).map(|key| (TABLES[0], key, Some(&value[..]))).collect();
        map.extend(keys.iter().map(|key| ((TABLES[0], vec![*key]), value.to_vec())));
        for writes in std::iter::once(&writes[..]).chain([&[][..]; FLUSHES_IN_MEMORY as usize + 1]) {
            commit(&store, applied, writes);
            store.persist().expect("persists");
        }
        commit(&store, applied, &[]);
        map.clone()
    };
    let in_memory = |map: &Map| {
        let keys = check(&store.view(), map, 0).into_iter().filter(|(table, key)| *table == TABLES[0] && *key < 3);
        Vec::from_iter(keys.map(|(_, key)| key))
    };
    let map = write(1, &[0, 1, 2]);
    assert_eq!(in_memory(&map), [0_u8; 0]);
    assert_eq!(in_memory(&map), [0, 1, 2]);
    assert_eq!(in_memory(&write(2, &[1])), [0, 1, 2]);
    let scanned = store.view().in_memory().expect("it is on disk").scan(TABLES[0], b"", None, 1, false);
    assert!(matches!(scanned, Err(StoreError::NotInMemory)), "{scanned:?}");
}

#[test]
fn lookups_during_flushes_never_cache_an_outdated_record() {
    let folder = temp_dir();
    let (store, has_ended) = (open(folder.path()), AtomicBool::new(false));
    // Each commit writes its index to the next key, whose last write has left the buffers by then.
    let keys = 2 * FLUSHES_IN_MEMORY;
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !has_ended.load(Ordering::Relaxed) {
                let view = store.view();
                for written in (1..=view.applied()).rev().take(keys as usize) {
                    let found = view.get(TABLES[0], &[(written % keys) as u8]).expect("reads");
                    assert_eq!(found.as_deref(), Some(&written.to_be_bytes()[..]));
                }
            }
        });
        let persisted = (1..=100).try_for_each(|applied| {
            commit(&store, applied, &[(TABLES[0], &[(applied % keys) as u8], Some(&applied.to_be_bytes()))]);
            store.persist().map(drop)
        });
        has_ended.store(true, Ordering::Relaxed);
        persisted.expect("persists");
    });
}
