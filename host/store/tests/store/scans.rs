//! Scans among many deleted records: their work is bounded, and their results are right.

use outboard_test_support::temp_dir;
use std::sync::Arc;

use outboard_store::{Batch, DiskStore, MemoryStore, Options, Store, Table, Transaction, View};
use proptest::{collection::vec, option, prelude::*};

use crate::{Map, expected_scan};

const TABLE: Table = Table::engine(1, 0);
const KEYS: u32 = 40_000;
const LIVE: usize = 100;

/// Where the deletions are.
#[derive(Copy, Clone, Debug)]
enum Place {
    Buffers,
    Files,
    FilesAfterRestart,
}

/// Returns a view of a store in which all other keys were written and deleted. The view is not the
/// newest one, so it keeps the deletions while the store removes them, unless `is_newest` is set.
fn among_deleted(folder: &tempfile::TempDir, is_live: fn(u32) -> bool, place: Place, is_newest: bool) -> Arc<dyn View> {
    let mut store = DiskStore::open(folder.path(), Options::default()).expect("opens");
    let mut batches = [Batch::new(1), Batch::new(2)];
    for key in 0..KEYS {
        batches[0].put(TABLE, &key.to_be_bytes(), "value").expect("a short key");
        if !is_live(key) {
            batches[1].delete(TABLE, &key.to_be_bytes()).expect("a short key");
        }
    }
    for batch in batches {
        store.commit(batch).expect("commits");
        if !matches!(place, Place::Buffers) {
            store.persist().expect("persists");
        }
    }
    if matches!(place, Place::FilesAfterRestart) {
        drop(store);
        store = DiskStore::open(folder.path(), Options::default()).expect("opens");
    }
    let view = store.view();
    if !is_newest {
        store.commit(Batch::new(3)).expect("commits");
    }
    view
}

/// Counts the records of the table in pages of 16, as an engine reads them.
fn count(reverse: bool, scan: impl Fn(&[u8], Option<&[u8]>) -> Vec<(bytes::Bytes, bytes::Bytes)>) -> usize {
    let (mut start, mut end, mut found) = (Vec::<u8>::new(), None::<Vec<u8>>, 0);
    loop {
        let page = scan(&start, end.as_deref());
        found += page.len();
        match page.last() {
            Some((last, _)) if reverse => end = Some(last.to_vec()),
            Some((last, _)) => start = [&last[..], &[0]].concat(),
            None => return found,
        }
    }
}

#[test]
fn a_transaction_skips_each_deletion_at_most_twice_however_often_it_scans() {
    let shapes: [fn(u32) -> bool; 3] = [
        |key| key % 400 == 0,
        |key| !(50..KEYS - 50).contains(&key),
        |key| {
            // Short gaps, which the store does not remember, and a long one.
            key < 4_000 && key % 40 == 0
        },
    ];
    for (shape, is_live) in shapes.into_iter().enumerate() {
        for place in [Place::Buffers, Place::Files, Place::FilesAfterRestart] {
            let folder = temp_dir();
            let view = among_deleted(&folder, is_live, place, false);
            for reverse in [false, true] {
                let before = view.skipped();
                let mut transaction = Transaction::new(view.clone());
                for round in 0..100_u32 {
                    let scan = |start: &[u8], end: Option<&[u8]>| {
                        transaction.scan(TABLE, start, end, 16, reverse).expect("scans").0
                    };
                    assert_eq!(count(reverse, scan), LIVE);
                    transaction.put(TABLE, &0_u32.to_be_bytes(), round.to_string()).expect("a short key");
                    transaction.commit_command();
                }
                let skipped = view.skipped() - before;
                assert!(skipped <= 2 * u64::from(KEYS), "{skipped} skipped: shape {shape}, {place:?}, {reverse}");
            }
        }
    }
}

#[test]
fn later_scans_jump_over_the_gaps_that_one_has_found() {
    for reverse in [false, true] {
        let folder = temp_dir();
        let view = among_deleted(&folder, |key| key % 400 == 0, Place::Buffers, true);
        let skipped = [0, 1].map(|_| {
            let before = view.skipped();
            assert_eq!(count(reverse, |start, end| view.scan(TABLE, start, end, 16, reverse).expect("scans")), LIVE);
            view.skipped() - before
        });
        // A jump counts as 64 deletions, and follows at most 16.
        assert!(skipped[1] <= 80 * LIVE as u64, "{skipped:?}");
    }
}

#[test]
fn scans_are_right_when_their_records_exceed_the_cache() {
    let mut map = Map::new();
    let mut batch = Batch::new(1);
    for key in 0..600_u32 {
        // Some values are too large to be cached, and the keys alone fill the cache.
        let value = vec![key as u8; if key % 2 == 0 { 10_000 } else { 20_000 }];
        let key = [&key.to_be_bytes()[..], &[0xff; 20_000]].concat();
        batch.put(TABLE, &key, value.clone()).expect("a short key");
        map.insert((TABLE, key), value);
    }
    let store = MemoryStore::new();
    store.commit(batch).expect("commits");
    let transaction = caching(&store);
    for reverse in [false, false, true, true, false] {
        let found = count(reverse, |start, end| {
            let (page, _) = transaction.scan(TABLE, start, end, 50, reverse).expect("scans");
            assert!(page == expected_scan(&map, TABLE, start, end, 50, reverse));
            page
        });
        assert_eq!(found, map.len());
    }
}

/// Returns a transaction that has skipped so many deletions that it caches its scans.
fn caching(store: &MemoryStore) -> Transaction {
    let other = Table::engine(2, 0);
    let mut transaction = Transaction::new(store.view());
    (0..2_000_u32).for_each(|key| transaction.remove(other, &key.to_be_bytes()).expect("a short key"));
    transaction.commit_command();
    assert_eq!(transaction.scan(other, b"", None, 1, false).expect("scans"), (Vec::new(), 0));
    transaction
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    vec(prop_oneof![Just(0), Just(1), Just(0xff)], 0..4)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn cached_scans_see_every_write_that_is_kept_and_none_that_is_discarded(
        stored in vec(key(), 0..20),
        steps in vec(((key(), option::of(any::<u8>())), 0..3, (key(), option::of(key()), 0..6_usize, any::<bool>())), 1..40),
    ) {
        let store = MemoryStore::new();
        let mut kept: Map = stored.into_iter().map(|key| ((TABLE, key.clone()), key)).collect();
        let mut batch = Batch::new(1);
        kept.iter().for_each(|((_, key), value)| batch.put(TABLE, key, value.clone()).expect("a short key"));
        store.commit(batch).expect("commits");
        let mut transaction = caching(&store);
        let mut map = kept.clone();
        for ((key, value), ending, (start, end, limit, reverse)) in steps {
            match value {
                Some(value) => {
                    transaction.put(TABLE, &key, vec![value]).expect("a short key");
                    map.insert((TABLE, key), vec![value]);
                }
                None => {
                    transaction.remove(TABLE, &key).expect("a short key");
                    map.remove(&(TABLE, key));
                }
            }
            if ending == 0 {
                transaction.commit_command();
                kept = map.clone();
            } else if ending == 1 {
                transaction.rollback_command();
                map = kept.clone();
            }
            let (found, _) = transaction.scan(TABLE, &start, end.as_deref(), limit, reverse).expect("scans");
            prop_assert_eq!(found, expected_scan(&map, TABLE, &start, end.as_deref(), limit, reverse));
        }
    }
}
