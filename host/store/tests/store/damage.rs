//! Tests of damaged files.

use outboard_test_support::{read_bytes, temp_dir, write_file};
use std::{
    fs,
    path::{Path, PathBuf},
};

use outboard_store::{Batch, DiskStore, Store, StoreError, Table};

use crate::{commit, contents, open, small};

const TABLE: Table = Table::engine(1, 0);
const COMMITS: u64 = 12;

/// Commits three records of different sizes.
fn write_commit(store: &dyn Store, applied: u64) {
    let value = vec![applied as u8; 20 * applied as usize];
    let keys = [b"same".to_vec(), format!("a{applied:02}").into_bytes(), format!("z{applied:02}").into_bytes()];
    let writes: Vec<_> = keys.iter().map(|key| (TABLE, &key[..], Some(&value[..]))).collect();
    commit(store, applied, &writes);
}

/// Writes a store whose records are distributed over several files, and overwrite each other.
fn filled(path: &Path) -> DiskStore {
    let store = open(path);
    (1..=COMMITS).for_each(|applied| write_commit(&store, applied));
    store.install(COMMITS, &mut store.view().records()).expect("installs");
    commit(&store, COMMITS + 1, &[(TABLE, b"same", Some(b"in another file"))]);
    store.persist().expect("persists");
    store
}

/// The names and the bytes of all files of a store.
fn files_of(path: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut files = Vec::new();
    list(path, &mut files);
    files.into_iter().map(|file| (file.clone(), read_bytes(file))).collect()
}

/// A file with single bits flipped, truncated, emptied and deleted.
fn damaged_forms(good: &[u8]) -> Vec<Option<Vec<u8>>> {
    // Every byte of the small files, which are the lists of the others.
    let step = if good.len() < 600 { 1 } else { good.len() / 40 };
    let flipped = (0..good.len()).step_by(step).map(|position| {
        let mut bytes = good.to_vec();
        bytes[position] ^= 1 << (position % 8);
        bytes
    });
    let cut = [good.len() - 1, good.len() / 2, 0].map(|bytes| good[..bytes].to_vec());
    flipped.chain(cut).map(Some).chain([None]).collect()
}

fn write_or_delete(file: &Path, bytes: Option<&[u8]>) {
    bytes.map_or_else(|| fs::remove_file(file), |bytes| fs::write(file, bytes)).expect("the file can be changed");
}

#[test]
fn damage_in_any_file_is_found_before_the_store_opens_and_nothing_is_changed() {
    let folder = temp_dir();
    let path = folder.path().join("tables");
    let latest = contents(filled(&path).view());
    // This removes the files that are no longer valid.
    drop(open(&path));
    let files = files_of(&path);
    assert!(files.len() >= 4, "there are `current`, the list and several sorted files");
    for (file, good) in &files {
        for form in damaged_forms(good) {
            write_or_delete(file, form.as_deref());
            let before = files_of(&path);
            let error = DiskStore::open(&path, small()).err().unwrap_or_else(|| panic!("{} opens", file.display()));
            assert!(matches!(error, StoreError::Corrupt { .. }), "{}: {error}", file.display());
            let is_named = error.to_string().contains(file.to_str().expect("text"));
            assert!(is_named || file.ends_with("current"), "{}: {error}", file.display());
            assert!(files_of(&path) == before, "the files have changed after damage in {}", file.display());
        }
        write_or_delete(file, Some(good));
    }
    assert_eq!(contents(open(&path).view()), latest);
}

#[test]
fn a_check_of_an_open_store_finds_damage_in_each_sorted_file_although_no_read_needs_it() {
    let folder = temp_dir();
    let path = folder.path().join("tables");
    drop(filled(&path));
    let store = open(&path);
    let mut files = files_of(&path);
    files.retain(|(file, _)| file.parent().is_some_and(|parent| parent.ends_with("tree/tables")));
    let mut read = 0;
    let checked = store.check_files(&mut |bytes| {
        read += bytes;
        true
    });
    checked.expect("the files are intact");
    assert_eq!(read, files.iter().map(|(_, bytes)| bytes.len() as u64).sum());
    for (file, good) in &files {
        for form in damaged_forms(good).into_iter().rev().take(6) {
            write_or_delete(file, form.as_deref());
            let error = store.check_files(&mut |_| true).expect_err("the file is damaged");
            let is_named = error.to_string().contains(file.to_str().expect("text"));
            assert!(matches!(error, StoreError::Corrupt { .. }) && is_named, "{error}");
        }
        write_or_delete(file, Some(good));
    }
}

#[test]
fn a_list_of_files_that_is_damaged_while_the_store_is_open_is_written_again() {
    let folder = temp_dir();
    let path = folder.path().join("tables");
    drop(filled(&path));
    let store = open(&path);
    let latest = contents(store.view());
    write_file(path.join("2/tree/current"), "damaged");
    store.check_files(&mut |_| true).expect("no record is lost");
    store.persist().expect("persists");
    drop(store);
    assert_eq!(contents(open(&path).view()), latest);
}

#[test]
fn a_merge_that_meets_a_damaged_block_reports_damage_and_not_a_failed_write() {
    let folder = temp_dir();
    let path = folder.path().join("tables");
    drop(filled(&path));
    let store = open(&path);
    for (file, mut bytes) in files_of(&path) {
        if let Some(position) = bytes.windows(7).position(|value| value == b"another") {
            bytes[position] ^= 1;
            write_file(file, bytes);
        }
    }
    let failed = (COMMITS + 2..COMMITS + 200).find_map(|applied| {
        let mut batch = Batch::new(applied);
        batch.put(TABLE, b"z", "new").expect("the key is short");
        store.commit(batch).and_then(|()| store.persist()).err()
    });
    assert!(matches!(failed, Some(StoreError::Corrupt { .. })), "{failed:?}");
    assert!(matches!(store.persist(), Err(StoreError::Corrupt { .. })));
}

fn list(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            list(&path, files);
        } else if path.file_name().is_some_and(|name| name != "lock") {
            files.push(path);
        }
    }
    files.sort();
}
