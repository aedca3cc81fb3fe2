//! Tests of opening different kinds of directories, and of valid and invalid installs.

use outboard_test_support::{read, temp_dir, write_file};
use std::{fs, os::unix::fs::PermissionsExt};

use bytes::Bytes;
use outboard_store::{DiskStore, KEY_BYTES_MAX, MemoryStore, Store, StoreError, Table};

use crate::{commit, contents, open, small};

const TABLE: Table = Table::engine(1, 0);

#[test]
fn an_open_store_is_locked_until_its_last_view_is_dropped() {
    let folder = temp_dir();
    let store = open(folder.path());
    let view = store.view();
    drop(store);
    match DiskStore::open(folder.path(), small()) {
        Err(StoreError::Locked { path }) => assert!(path.starts_with(folder.path())),
        other => panic!("not locked: {:?}", other.map(drop)),
    }
    drop(view);
    open(folder.path());
}

#[test]
fn a_folder_with_other_files_is_left_alone() {
    let folder = temp_dir();
    for (name, others) in [("notes.txt", 1), ("01", 2), ("1.new.bak", 3)] {
        write_file(folder.path().join(name), "mine");
        match DiskStore::open(folder.path(), small()) {
            Err(StoreError::NotAStore { .. }) => {}
            other => panic!("opened: {:?}", other.map(drop)),
        }
        assert_eq!(fs::read_dir(folder.path()).expect("a directory").count(), others);
    }
}

#[test]
fn a_file_at_the_path_of_the_tables_is_reported() {
    let folder = temp_dir();
    let file = folder.path().join("tables");
    write_file(&file, "mine");
    let error = DiskStore::open(&file, small()).map(drop).expect_err("it is a file");
    assert_eq!(error.to_string(), format!("{} does not hold Outboard's tables: it is a file", file.display()));
}

#[test]
fn a_directory_that_cannot_be_written_is_reported() {
    let folder = temp_dir();
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o500)).expect("sets");
    let writable = fs::write(folder.path().join("probe"), "").is_ok();
    if writable {
        // This user may write everywhere. Creating a directory below a file fails for every user.
        fs::remove_file(folder.path().join("probe")).expect("removes");
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o700)).expect("sets");
        write_file(folder.path().join("file"), "");
        let error = DiskStore::open(folder.path().join("file/tables"), small()).map(drop).expect_err("no directory");
        assert!(matches!(error, StoreError::NotAStore { .. } | StoreError::Io { .. }), "{error}");
    } else {
        let error = DiskStore::open(folder.path().join("tables"), small()).map(drop).expect_err("no permission");
        assert!(matches!(error, StoreError::Io { .. }), "{error}");
    }
}

#[test]
fn a_store_whose_creation_was_interrupted_is_created_again() {
    let folder = temp_dir();
    fs::create_dir_all(folder.path().join("1.new/tree/tables")).expect("makes");
    write_file(folder.path().join("1.new/tree/v0"), "half a vers");
    let store = open(folder.path());
    commit(&store, 1, &[(TABLE, b"a", Some(b"1"))]);
    assert_eq!(store.applied(), 1);
}

#[test]
fn what_was_persisted_is_there_when_the_store_is_opened_again() {
    let folder = temp_dir();
    let store = open(folder.path());
    commit(&store, 7, &[(TABLE, b"a", Some(b"1"))]);
    assert_eq!(store.persist().expect("persists"), 7);
    let before = contents(store.view());
    drop(store);
    let store = open(folder.path());
    assert_eq!((store.applied(), contents(store.view())), (7, before));
}

#[test]
fn a_snapshot_that_breaks_the_rules_is_refused_and_changes_nothing() {
    let folder = temp_dir();
    let disk = open(folder.path());
    let memory = MemoryStore::new();
    let record = |table: Table, key: &[u8]| Ok((table, Bytes::copy_from_slice(key), Bytes::from_static(b"2")));
    let long = vec![1; KEY_BYTES_MAX + 1];
    for store in [&disk as &dyn Store, &memory] {
        commit(store, 5, &[(TABLE, b"old", Some(b"1"))]);
        let before = contents(store.view());
        let broken = [
            (6, vec![record(TABLE, b"b"), record(TABLE, b"a")]),
            (6, vec![record(TABLE, b"a"), record(TABLE, b"a")]),
            (6, vec![record(TABLE, b"a"), record(Table::control(0), b"b")]),
            (6, vec![record(TABLE, &long)]),
            (4, vec![record(TABLE, b"a")]),
        ];
        for (applied, records) in broken {
            let result = store.install(applied, &mut records.into_iter());
            assert!(matches!(result, Err(StoreError::Snapshot { .. })), "{result:?}");
            assert_eq!((store.applied(), contents(store.view())), (5, before.clone()));
        }
        commit(store, 6, &[(TABLE, b"new", Some(b"1"))]);
        assert_eq!(store.persist().expect("persists"), 6);
    }
    drop(disk);
    assert_eq!(fs::read_dir(folder.path()).expect("a directory").count(), 1);
    assert_eq!(open(folder.path()).applied(), 6);
}

#[test]
fn installs_follow_one_another_and_last() {
    let folder = temp_dir();
    for round in 1..=4u8 {
        let store = open(folder.path());
        assert_eq!(store.applied(), u64::from(round - 1) * 10);
        let records = (0..200u8).map(|n| Ok((TABLE, Bytes::from(vec![n]), Bytes::from(vec![round; 3_000]))));
        store.install(u64::from(round) * 10, &mut records.into_iter()).expect("installs");
        assert_eq!(store.view().get(TABLE, &[199]).expect("gets").as_deref(), Some(&[round; 3_000][..]));
        assert!(store.bytes_on_disk() > 0);
    }
    let store = open(folder.path());
    assert_eq!((store.applied(), contents(store.view()).len()), (40, 200));
}

/// The filter of this file has 125 KB, and its index 20 KB.
#[test]
#[cfg(target_os = "linux")]
fn a_lookup_reads_only_a_few_small_blocks_if_the_filter_of_its_file_does_not_fit_the_cache() {
    let bytes_read = || -> u64 {
        let counters = read("/proc/thread-self/io");
        counters.split_whitespace().nth(1).and_then(|bytes| bytes.parse().ok()).expect("the first counter")
    };
    let key = |number: u32| Bytes::from(format!("key:{number:012}"));
    let folder = temp_dir();
    let options = outboard_store::Options { cache_bytes: 64 << 10, ..small() };
    let store = DiskStore::open(folder.path(), options.clone()).expect("opens");
    store.install(1, &mut (0..100_000).map(|number| Ok((TABLE, key(number), key(number))))).expect("installs");
    // Enough files to be merged with the installed one.
    for applied in 2..8 {
        commit(&store, applied, &[(TABLE, &key(0), Some(&key(0)))]);
        store.persist().expect("persists");
    }
    drop(store);
    let view = DiskStore::open(folder.path(), options).expect("opens").view();

    let before = bytes_read();
    for number in (0..100_000).step_by(1_000) {
        assert_eq!(view.get(TABLE, &key(number)).expect("reads"), Some(key(number)));
    }
    let per_lookup = (bytes_read() - before) / 100;
    assert!(per_lookup < 16 << 10, "a lookup reads {per_lookup} bytes");

    // Scans cross the borders between the parts of the index.
    for start in (0..99_000).step_by(61) {
        let range = |reverse| view.clone().range(TABLE, &key(start), Some(&key(start + 100)), reverse);
        let keys = |reverse| range(reverse).map(|record| record.expect("reads").0);
        assert!(keys(false).eq((start..start + 100).map(key)));
        assert!(keys(true).eq((start..start + 100).rev().map(key)));
    }
}
