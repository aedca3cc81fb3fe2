//! Tests of the store on disk that need access to its internals: an install that is interrupted at
//! each step, and failed writes.

use outboard_test_support::{temp_dir, write_file};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::mpsc::{Sender, channel},
    time::Duration,
};

use bytes::Bytes;

use crate::{Batch, DiskStore, Options, Store, StoreError, Table, disk::InstallStep, disk::error};

const TABLE: Table = Table::engine(1, 0);

type Record = (Table, Bytes, Bytes);

/// Options with small write buffers, so that they are written to disk often.
fn options() -> Options {
    Options { cache_bytes: 1 << 20, resident_bytes: 128 << 10, write_buffer_bytes: 64 << 10, ..Options::default() }
}

fn put(store: &DiskStore, applied: u64, key: &str, value: &str) -> Result<(), StoreError> {
    let mut batch = Batch::new(applied);
    batch.put(TABLE, key.as_bytes(), value.to_owned())?;
    store.commit(batch)
}

fn records(store: &DiskStore) -> Vec<Record> {
    store.view().records().collect::<Result<_, _>>().expect("the tables can be read")
}

fn record(key: &str, value: &str) -> Record {
    (TABLE, Bytes::from(key.to_owned()), Bytes::from(value.to_owned()))
}

/// Copies what a process killed at this moment would leave. The worker may be writing at the same
/// time, so the directory is read until two results are equal.
fn copy(from: &Path, to: &Path) {
    let mut files = read(from);
    loop {
        let again = read(from);
        if again == files {
            break;
        }
        files = again;
    }
    for (file, bytes) in files {
        let target = to.join(file);
        fs::create_dir_all(target.parent().expect("it is in a directory")).expect("a directory can be made");
        write_file(target, bytes);
    }
}

/// Returns the content of all files by their path in the directory.
fn read(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut folders = vec![folder.to_owned()];
    let mut files = BTreeMap::new();
    while let Some(next) = folders.pop() {
        // Ignore files that are removed at the same time.
        let Ok(entries) = fs::read_dir(next) else { continue };
        for path in entries.filter_map(|entry| Some(entry.ok()?.path())) {
            if path.is_dir() {
                folders.push(path);
            } else if let Ok(bytes) = fs::read(&path) {
                files.insert(path.strip_prefix(folder).expect("it is in there").to_owned(), bytes);
            }
        }
    }
    files
}

#[test]
fn an_install_cut_short_at_any_step_leaves_the_old_or_the_new() {
    let folder = temp_dir();
    let path = folder.path().join("tables");
    let store = DiskStore::open(&path, options()).expect("opens");
    put(&store, 1, "old", "1").expect("commits");
    put(&store, 2, "both", "1").expect("commits");
    store.persist().expect("persists");
    let old = records(&store);
    let new = vec![record("both", "2"), record("new", "2")];

    let mut steps = Vec::new();
    let mut incoming = new.clone().into_iter().map(Ok);
    store
        .install_in_steps(9, &mut incoming, &mut |step| {
            copy(&path, &folder.path().join(format!("{step:?}")));
            steps.push(step);
        })
        .expect("installs");
    assert_eq!((store.applied(), records(&store)), (9, new.clone()));

    let all = [
        InstallStep::Created,
        InstallStep::Filled,
        InstallStep::Finished,
        InstallStep::Switched,
        InstallStep::OldDropped,
    ];
    assert_eq!(steps, all);
    for step in steps {
        let expected = match step {
            InstallStep::Created | InstallStep::Filled | InstallStep::Finished => (2, old.clone()),
            InstallStep::Switched | InstallStep::OldDropped => (9, new.clone()),
        };
        let path = folder.path().join(format!("{step:?}"));
        for opening in 1..=2 {
            let store = DiskStore::open(&path, options()).expect("opens");
            assert_eq!((store.applied(), records(&store)), expected, "after {step:?}, opening {opening}");
        }
        // Leftovers are removed, and do not disturb the next install.
        assert_eq!(fs::read_dir(&path).expect("a directory").count(), 1, "after {step:?}");
        let store = DiskStore::open(&path, options()).expect("opens");
        store.install(10, &mut [Ok(record("next", "3"))].into_iter()).expect("installs");
        drop(store);
        let store = DiskStore::open(&path, options()).expect("opens");
        assert_eq!((store.applied(), records(&store)), (10, vec![record("next", "3")]));
    }
}

#[test]
fn after_a_failed_write_the_store_is_halted_and_still_read() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path().join("tables"), options()).expect("opens");
    put(&store, 1, "a", "1").expect("commits");

    let error = store.halt(error::classify_io("writing the tables", io::ErrorKind::StorageFull.into()));
    assert!(matches!(error, StoreError::Full { .. }), "{error}");
    let halted = [
        put(&store, 2, "a", "2"),
        store.persist().map(drop),
        store.install(2, &mut std::iter::empty::<Result<Record, StoreError>>()),
    ];
    for result in halted {
        match result {
            Err(StoreError::Halted { cause, full }) => assert!(full && cause.contains("disk is full"), "{cause}"),
            other => panic!("not halted: {other:?}"),
        }
    }
    assert_eq!((store.applied(), records(&store)), (1, vec![record("a", "1")]));
}

#[test]
fn a_halted_store_reports_its_first_failure() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path().join("tables"), options()).expect("opens");
    store.halt(error::classify_io("first", io::ErrorKind::PermissionDenied.into()));
    store.halt(error::classify_io("second", io::ErrorKind::StorageFull.into()));
    match store.persist() {
        Err(StoreError::Halted { cause, full }) => assert!(!full && cause.starts_with("first"), "{cause}"),
        other => panic!("not halted: {other:?}"),
    }
}

const COMMITS: u64 = 12;

#[test]
fn a_kill_leaves_what_was_persisted_or_a_later_commit_whole() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path().join("tables"), options()).expect("opens");
    let mut persisted = 0;
    let mut before = BTreeMap::from([(0, records(&store))]);
    for applied in 1..=COMMITS {
        let mut batch = Batch::new(applied);
        // Some commits fill a write buffer.
        let value = vec![applied as u8; 6_000 * applied as usize];
        for key in [&b"same"[..], &applied.to_be_bytes()] {
            batch.put(TABLE, key, value.clone()).expect("a short key");
        }
        batch.delete(TABLE, &(applied / 2).to_be_bytes()).expect("a short key");
        store.commit(batch).expect("commits");
        before.insert(applied, records(&store));
        if applied % 4 == 0 {
            persisted = store.persist().expect("persists");
            assert_eq!((persisted, store.durable()), (applied, applied));
        }
        let killed = folder.path().join(format!("killed-{applied}"));
        copy(&folder.path().join("tables"), &killed);
        let left = DiskStore::open(&killed, options()).expect("opens");
        assert!((persisted..=applied).contains(&left.applied()), "{} of {persisted} to {applied}", left.applied());
        assert_eq!(records(&left), before[&left.applied()]);
    }
}

#[test]
fn write_buffers_stay_within_their_bound_whatever_the_size_of_a_commit() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path().join("tables"), options()).expect("opens");
    let bound = 5 * options().write_buffer_bytes;
    let mut applied = 0;
    for value_bytes in [100, 10_000, 200_000, 1_000_000] {
        for key in 0..50 {
            applied += 1;
            put(&store, applied, &format!("{key}"), &"v".repeat(value_bytes)).expect("commits");
            let unflushed = store.unflushed_bytes();
            let alone = options().write_buffer_bytes + value_bytes as u64 + 1_000;
            // `lsm-tree` still counts a buffer for a short time after it was written to disk.
            assert!(unflushed <= 2 * bound.max(alone), "{unflushed} bytes after a commit of {value_bytes}");
        }
    }
}

#[test]
fn a_long_walk_over_all_records_sees_its_state_and_keeps_no_write_buffer_from_being_freed() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path().join("tables"), options()).expect("opens");
    put(&store, 1, "a", "1").expect("commits");
    put(&store, 2, "b", "1").expect("commits");
    let mut walk = store.view().records();
    for applied in 3..300 {
        put(&store, applied, "b", &applied.to_string().repeat(10_000)).expect("commits");
    }
    let held = store.latest().tables().tree().held_in_buffers();
    assert!(held <= 10 * options().write_buffer_bytes, "{held} bytes are held");
    for expected in [record("a", "1"), record("b", "1")] {
        assert_eq!(walk.next().expect("a record").expect("the tables can be read"), expected);
    }
    assert!(walk.next().is_none());
}

/// A value that reports the thread that frees it.
struct Traced(Sender<Option<String>>, Vec<u8>);

impl AsRef<[u8]> for Traced {
    fn as_ref(&self) -> &[u8] {
        &self.1
    }
}

impl Drop for Traced {
    fn drop(&mut self) {
        self.0.send(std::thread::current().name().map(str::to_owned)).ok();
    }
}

#[test]
fn the_worker_frees_a_write_buffer_even_if_a_view_has_used_it_last() {
    let folder = temp_dir();
    let store = DiskStore::open(folder.path(), options()).expect("opens");
    let (reports, freed) = channel();
    let mut batch = Batch::new(1);
    batch.put(TABLE, b"key", Bytes::from_owner(Traced(reports, vec![0; 5_000]))).expect("a short key");
    store.commit(batch).expect("commits");
    let view = store.view();
    for applied in 2..8 {
        put(&store, applied, "other", "1").and_then(|()| store.persist()).expect("writes");
    }
    assert!(freed.try_recv().is_err());
    drop(view);
    assert_eq!(freed.recv_timeout(Duration::from_secs(60)), Ok(Some("tables".to_owned())));
}
