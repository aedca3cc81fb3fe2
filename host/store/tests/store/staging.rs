//! Snapshots in parts: the tables that the receiver builds, and the view from which the sender reads.

use outboard_test_support::{temp_dir, write_file};
use std::{fs, path::Path};

use bytes::Bytes;
use outboard_raft::SplitMix64;
use outboard_store::{DiskStore, Options, Store, StoreError, Table};

use crate::{Map, commit, contents, small};

const TABLE: Table = Table::engine(1, 0);

fn open(path: &Path) -> DiskStore {
    DiskStore::open(path, Options { file_bytes: 16 << 10, ..small() }).expect("opens")
}

fn record(number: u32) -> Result<(Table, Bytes, Bytes), StoreError> {
    let mut random = SplitMix64::new(number.into());
    Ok((TABLE, number.to_be_bytes().to_vec().into(), (0..500).map(|_| random.below(256) as u8).collect()))
}

fn records(count: u32) -> Map {
    (0..count).flat_map(record).map(|(table, key, value)| ((table, key.to_vec()), value.to_vec())).collect()
}

#[test]
fn whole_parts_survive_failures_and_restarts_and_replace_the_tables_only_at_the_switch() {
    for seed in 0..8 {
        let mut random = SplitMix64::new(seed);
        let folder = temp_dir();
        let mut store = open(folder.path());
        commit(&store, 1, &[(TABLE, b"old", Some(b"1"))]);
        store.persist().expect("persists");
        let old = contents(store.view());
        let (mut id, mut stored) = (1, 0_u32);
        for _ in 0..12 {
            let mut staging = store.stage(id, 9).expect("opens");
            let last = stored.checked_sub(1).map(|last| (TABLE, Bytes::copy_from_slice(&last.to_be_bytes())));
            assert_eq!(staging.last(), last, "seed {seed}");
            let end = stored + random.below(120) as u32;
            let mut part = (stored..end).map(record);
            match random.below(8) {
                0 | 1 => {
                    let cut = Err(StoreError::Snapshot { what: "cut".into() });
                    assert!(staging.append(&mut part.chain([cut])).is_err());
                }
                2 if stored > 0 => assert!(staging.append(&mut (stored - 1..end).map(record)).is_err()),
                3 => (id, stored) = (id + 1, 0),
                _ => stored = staging.append(&mut part).map(|()| end).expect("appends"),
            }
            drop(staging);
            if random.below(3) == 0 {
                drop(store);
                store = open(folder.path());
            }
            assert_eq!(contents(store.view()), old, "seed {seed}");
        }
        store.stage(id, 9).and_then(|staging| store.switch_to(staging.finish()?)).expect("switches");
        drop(store);
        let store = open(folder.path());
        assert!(store.applied() == 9 && contents(store.view()) == records(stored), "seed {seed}");
        assert_eq!(fs::read_dir(folder.path()).expect("a directory").count(), 1);
    }
}

#[test]
fn a_transfer_starts_again_if_its_parts_are_damaged() {
    let folder = temp_dir();
    let store = open(folder.path());
    store.stage(1, 9).and_then(|mut staging| staging.append(&mut (0..100).map(record))).expect("appends");
    let file = fs::read_dir(store.staging_path().join("tree/tables")).expect("a directory").flatten().next();
    write_file(file.expect("there is a file").path(), "damage");
    assert_eq!(store.stage(1, 9).expect("opens").last(), None);
    store.discard_staging().expect("removes");
    assert!(!store.staging_path().exists());
}

#[test]
fn a_sender_releases_the_files_that_it_has_passed() {
    let folder = temp_dir();
    let store = open(folder.path());
    store.install(1, &mut (0..2_000).map(record)).expect("installs");
    let bytes = || -> u64 {
        let files = fs::read_dir(folder.path().join("2/tree/tables")).expect("a directory").flatten();
        files.map(|file| file.metadata().map_or(0, |file| file.len())).sum()
    };
    let (before, start) = (bytes(), 1_800_u32.to_be_bytes());
    let rest = store.view().starting_at(TABLE, &start).expect("the view has files");
    for number in 0..2_000_u32 {
        commit(&store, 2, &[(TABLE, &number.to_be_bytes(), None)]);
    }
    store.persist().expect("persists");
    let has_shrunk = |_| {
        std::thread::sleep(std::time::Duration::from_millis(50));
        bytes() < before / 3
    };
    assert!((0..1_200).any(has_shrunk), "{} of {before} bytes are left", bytes());
    assert!(rest.records_between((TABLE, &start), Table::LAST).flatten().eq((1_800..2_000).flat_map(record)));
}
