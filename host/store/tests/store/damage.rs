//! Tests of damaged files.

use std::{
    fs,
    path::{Path, PathBuf},
};

use outboard_store::{DiskStore, Store, StoreError, Table};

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

#[test]
fn a_flipped_bit_gives_an_error_or_an_earlier_commit_and_never_a_panic() {
    let folder = tempfile::tempdir().expect("a directory");
    let path = folder.path().join("tables");
    // Distribute the records over several files.
    let store = open(&path);
    (1..=COMMITS).for_each(|applied| write_commit(&store, applied));
    store.install(COMMITS, &mut store.view().records()).expect("installs");
    commit(&store, COMMITS + 1, &[(TABLE, b"in another file", Some(b"1"))]);
    store.persist().expect("persists");
    let latest = contents(store.view());
    drop(store);

    let mut files = Vec::new();
    list(&path, &mut files);
    let files: Vec<_> = files.into_iter().map(|file| (fs::read(&file).expect("reads"), file)).collect();
    let mut refused = 0;
    let mut served = 0;
    for (damaged, (good, _)) in files.iter().enumerate() {
        for position in (0..good.len()).step_by(1.max(good.len() / 12)) {
            // An open store writes to its files, so restore them before each attempt.
            fs::remove_dir_all(&path).expect("removes");
            for (number, (bytes, file)) in files.iter().enumerate() {
                let mut bytes = bytes.clone();
                if number == damaged {
                    bytes[position] ^= 0x10;
                }
                fs::create_dir_all(file.parent().expect("it is in a directory")).expect("makes");
                fs::write(file, bytes).expect("writes");
            }
            let opened = DiskStore::open(&path, small());
            let read = opened.and_then(|store| store.view().records().collect::<Result<Vec<_>, _>>());
            let file = files[damaged].1.display();
            match read {
                Err(StoreError::Locked { .. } | StoreError::KeyTooLong { .. } | StoreError::Halted { .. }) => {
                    panic!("{file}: a flipped bit must not cause this error")
                }
                Err(error) => {
                    refused += 1;
                    let text = error.to_string();
                    let is_damage = matches!(error, StoreError::Corrupt { .. });
                    let names_place = text.contains(path.to_str().expect("text"));
                    assert!(!is_damage || names_place && !text.contains(" { "), "{file}: {text}");
                }
                Ok(records) => {
                    served += 1;
                    for (table, key, value) in records {
                        assert_eq!(latest.get(&(table, key.to_vec())).map(Vec::as_slice), Some(&value[..]));
                    }
                }
            }
        }
    }
    assert!(refused > 0 && served > 0, "{refused} refused, {served} served");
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
