//! Migrations of data directories that the first release has written (`tests/fixtures`). The
//! workspace's `tests/processes/fixtures` starts whole nodes on them.

use super::*;
use bytes::Bytes;
use outboard_raft::{Entry, Payload};
use outboard_state::state_machine::StateMachine;
use outboard_store::{DiskStore, MemoryStore, Store, Table};
use outboard_test_engines::sandbox;
use outboard_test_support::{read, read_bytes, temp_dir, write_file};
use outboard_wal::{FileDisk, LockedLog};
use outboard_wire::FORMAT_LEVEL;
use outboard_wire::client::Response;
use outboard_wire::command::{Command, Owner, TimestampedCommand};
use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::PathBuf;
use tempfile::TempDir;

/// The hash of every record, so that a failed test does not print megabytes.
type Content = BTreeMap<(Table, Bytes), blake3::Hash>;

fn unpack(name: &str) -> TempDir {
    let folder = temp_dir();
    let archive = format!("{}/../../tests/fixtures/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let tar = std::process::Command::new("tar").args(["-xzf", &archive, "-C"]).arg(folder.path()).status();
    assert!(tar.expect("tar is installed").success());
    folder
}

fn lock_log(folder: &DataFolder) -> LockedLog {
    let disk = Box::new(FileDisk::new(folder.dir.join("log")));
    LockedLog::open(disk, folder.cluster.0, Default::default()).expect("not in use")
}

/// Migrates a data directory, and calls `after` at every step.
fn migrate_dir(dir: &Path, after: &mut dyn FnMut(Step)) -> Result<(), StartError> {
    let folder = DataFolder::open(dir)?;
    let log = lock_log(&folder).inspect().expect("readable");
    migrate_in_steps(&folder, &log, &Options::default(), &sandbox(), after)
}

fn migrated(dir: &Path) -> Arc<dyn Store> {
    migrate_dir(dir, &mut |_| {}).expect("migrated");
    Arc::new(DiskStore::open(dir.join("tables"), Options::default()).expect("the new tables"))
}

fn content(store: &dyn Store) -> Content {
    let records = store.view().records().map(|record| record.expect("readable"));
    records.map(|(table, key, value)| ((table, Bytes::copy_from_slice(&key)), blake3::hash(&value))).collect()
}

#[track_caller]
fn assert_same(one: &dyn Store, other: &Content, what: &str) {
    let one = content(one);
    let differing = one.keys().chain(other.keys()).find(|key| one.get(*key) != other.get(*key));
    assert_eq!(differing, None, "{what}");
}

/// All entries of a node's log.
fn entries(dir: &Path) -> Vec<Entry> {
    let (mut wal, _) = lock_log(&DataFolder::open(dir).expect("a node")).recover().expect("intact");
    let mut entries: Vec<Entry> = Vec::new();
    while entries.len() < wal.last().index.0 as usize {
        entries.extend(wal.read(Index(entries.len() as u64 + 1), wal.last().index, usize::MAX).expect("in the log"));
    }
    entries
}

/// A state machine with the engines of a node, on any tables.
struct Machine {
    machine: StateMachine,
    store: Arc<dyn Store>,
}

impl Machine {
    fn open(dir: &Path, store: Arc<dyn Store>) -> Machine {
        let folder = DataFolder::open(dir).expect("a node");
        let components = ComponentStore::open(dir.join("engines"), sandbox()).expect("a directory");
        let salt = folder.cluster.0 as u64;
        let machine = StateMachine::open(store.clone(), components, folder.initial_members, salt, FORMAT_LEVEL, || 0);
        Machine { machine: machine.expect("valid tables"), store }
    }

    /// Applies those of the entries that are new, and returns the response to the last one.
    fn apply(&mut self, entries: &[Entry]) -> Option<Response> {
        let new = entries.iter().filter(|entry| entry.index.0 > self.store.applied());
        let mut queue: VecDeque<_> = new.cloned().collect();
        let mut last = None;
        while !queue.is_empty() {
            let mut applied = self.machine.apply(&mut queue, 1 << 20).expect("applied");
            assert!(applied.missing_engine.is_none());
            last = applied.responses.pop();
        }
        last
    }
}

/// The paths of all files in a directory, with their hashes.
fn files(dir: &Path) -> BTreeMap<PathBuf, blake3::Hash> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("readable").path()) {
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            let hash = blake3::hash(&read_bytes(&path));
            found.insert(path, hash);
        }
    }
    found
}

/// Copies a data directory as a crash would leave it.
fn copy(dir: &Path, to: &Path) {
    let copied = std::process::Command::new("cp").arg("-RP").args([dir, to]).status();
    assert!(copied.expect("cp is installed").success());
}

/// The first release has applied the entries in the fixture's tables. They include commands that
/// need its prices, failures, sessions, watchers, upgrades, tokens, clients and members.
#[test]
fn applying_the_log_of_the_first_release_gives_the_tables_that_it_had() {
    let fixture = unpack("level-0");
    let dir = fixture.path().join("n1");
    let store = migrated(&dir);
    let mut replayed = Machine::open(&dir, Arc::new(MemoryStore::new()));
    replayed.apply(&entries(&dir)[..store.applied() as usize]);
    let expected = content(&*store);
    assert_same(&*replayed.store, &expected, "the replayed log");
    for table in [0, 1, 2, 5, 6, 7, 103, 104].map(Table::control) {
        assert!(expected.keys().any(|(found, _)| *found == table), "the fixture has records in {table}");
    }
}

#[test]
#[ignore = "slow"]
fn nodes_that_were_killed_at_different_entries_reach_the_same_state() {
    let fixture = unpack("level-0-killed-cluster");
    let dirs = ["n1", "n2", "n3"].map(|name| fixture.path().join(name));
    let stores = dirs.each_ref().map(|dir| migrated(dir));
    let logs = dirs.each_ref().map(|dir| entries(dir));
    assert!(stores.iter().any(|store| store.applied() != stores[0].applied()));
    assert!(logs.iter().any(|log| log.len() != logs[0].len()));
    let (leader, mut log) = dirs.iter().zip(logs).max_by_key(|(_, log)| log.len()).expect("three nodes");
    push(&mut log, Command::FormatLevel(FORMAT_LEVEL));
    let mut replayed = Machine::open(leader, Arc::new(MemoryStore::new()));
    replayed.apply(&log);
    assert_ne!(replayed.machine.applied_state().chain, [0; 32], "the hash chain begins with the first new entry");
    for store in stores {
        Machine::open(leader, store.clone()).apply(&log);
        assert_same(&*store, &content(&*replayed.store), "a node that was migrated");
    }
}

fn decode(entry: &Entry) -> Option<TimestampedCommand<'_>> {
    let Payload::Command(bytes) = &entry.payload else { return None };
    Some(TimestampedCommand::decode(bytes).expect("an entry of the first release"))
}

/// Appends an entry of the current level, with the time of the last one.
fn push(log: &mut Vec<Entry>, command: Command<'_>) {
    let time_ms = log.iter().rev().find_map(decode).expect("the log has commands").time_ms;
    let payload = Payload::Command(
        TimestampedCommand { command, time_ms, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] }
            .to_payload(FORMAT_LEVEL),
    );
    let last = log.last().expect("the log has commands");
    log.push(Entry { index: last.index.next(), term: last.term, payload });
}

#[test]
fn a_request_that_is_repeated_after_the_migration_gets_its_reply_and_is_not_executed_again() {
    let fixture = unpack("level-0");
    let dir = fixture.path().join("n1");
    let mut machine = Machine::open(&dir, migrated(&dir));
    let old = entries(&dir);
    let request = old.iter().rev().filter_map(decode).find_map(|entry| {
        let Command::SessionCommand { id, arguments, .. } = entry.command else { return None };
        (arguments.last()?.0 == b"in-a-session").then_some((id, arguments))
    });
    let (id, arguments) = request.expect("the fixture has an open session");
    let mut log = old.clone();
    let mut repeat = |client: &str| {
        let owner = Owner::Client(client.to_owned());
        push(&mut log, Command::SessionCommand { id, owner, arguments: arguments.clone() });
        machine.apply(&log)
    };
    assert_eq!(repeat("admin"), Some(Response::Reply(Bytes::from_static(b":1\r\n"))));
    assert_eq!(repeat("ana"), Some(Response::SessionExpired), "the session has an owner now");
    let is_of_level_zero = |table: &Table| [103, 104].map(Table::control).contains(table);
    assert!(!content(&*machine.store).keys().any(|(table, _)| is_of_level_zero(table)));
}

#[test]
#[ignore = "slow"]
fn a_migration_survives_a_crash_at_every_step() {
    let fixture = unpack("level-0");
    let dir = fixture.path().join("n1");
    let old_tables = files(&dir.join("tables"));
    let mut crashes = Vec::new();
    let mut crash = |step| {
        if matches!(step, Step::Copying(records) if records != 1 && records != 500) {
            return;
        }
        let now = files(&dir.join("tables/1"));
        assert_eq!(now, old_tables, "the old tables are unchanged at {step:?}");
        let crashed = fixture.path().join(format!("{step:?}"));
        copy(&dir, &crashed);
        crashes.push(crashed);
    };
    migrate_dir(&dir, &mut crash).expect("migrated");
    assert_eq!(crashes.len(), 6);
    // The last step is to delete the old tables, one file after the other.
    let partly_deleted = fixture.path().join("deleting");
    copy(&dir, &partly_deleted);
    fs::remove_dir_all(partly_deleted.join("tables/1/keyspaces")).expect("deleted");
    crashes.push(partly_deleted);

    let expected = content(&*migrated(&dir));
    for crashed in crashes {
        assert_same(&*migrated(&crashed), &expected, &crashed.display().to_string());
        assert_eq!(fs::read_dir(crashed.join("tables")).expect("a directory").count(), 1, "nothing is left over");
        assert!(read(crashed.join("node.toml")).contains("format = 3"));
    }
}

#[test]
#[ignore = "slow"]
fn damage_to_any_file_of_the_old_tables_changes_nothing_or_loses_nothing() {
    let fixture = unpack("level-0");
    let dir = fixture.path().join("n1");
    let log = entries(&dir);
    let mut replayed = Machine::open(&dir, Arc::new(MemoryStore::new()));
    replayed.apply(&log);
    let expected = content(&*replayed.store);
    let folder = DataFolder::open(&dir).expect("a node");
    let inspected = lock_log(&folder).inspect().expect("readable");
    let tables = dir.join("tables");
    let intact = fixture.path().join("intact");
    copy(&tables, &intact);
    let sandbox = sandbox();

    let mut refused = 0;
    let mut repaired = 0;
    // Nothing reads fjall's list of its keyspaces, so one of its files is enough.
    let is_read = |path: &PathBuf| !path.starts_with(tables.join("1/keyspaces/0")) || path.ends_with("current");
    for path in files(&tables).into_keys().filter(is_read) {
        let bytes = read_bytes(&path);
        // A journal ends with reserved space.
        let Some(last) = bytes.iter().rposition(|byte| *byte != 0) else { continue };
        let mut flipped = bytes[..=last].to_vec();
        flipped[last / 2] ^= 4;
        flipped.extend_from_slice(&bytes[last + 1..bytes.len().min(last + 4096)]);
        for damaged in [Some(&flipped[..]), Some(&bytes[..last / 2]), Some(&[][..]), None] {
            let what = format!("{} with {:?} bytes", path.display(), damaged.map(<[u8]>::len));
            damaged.map_or_else(|| fs::remove_file(&path), |damaged| fs::write(&path, damaged)).expect("damaged");
            let before = files(&tables);
            match migrate_in_steps(&folder, &inspected, &Options::default(), &sandbox, &mut |_| {}) {
                Ok(()) => {
                    let store = Arc::new(DiskStore::open(&tables, Options::default()).expect("the new tables"));
                    Machine::open(&dir, store.clone()).apply(&log);
                    assert_same(&*store, &expected, &what);
                    drop(store);
                    fs::remove_dir_all(&tables).expect("deleted");
                    copy(&intact, &tables);
                    repaired += 1;
                }
                Err(error) => {
                    assert!(matches!(error, StartError::Corrupt(_)), "{what}: {error}");
                    assert_eq!(files(&tables), before, "{what}");
                    write_file(&path, &bytes);
                    refused += 1;
                }
            }
        }
    }
    assert!(refused >= 12 && repaired >= 4, "{refused} refused, {repaired} repaired");
}

#[test]
fn tables_that_the_log_does_not_continue_are_not_migrated() {
    let fixture = unpack("level-0");
    let dir = fixture.path().join("n1");
    let (mut wal, _) = lock_log(&DataFolder::open(&dir).expect("a node")).recover().expect("intact");
    wal.reset(wal.last()).expect("emptied");
    wal.close().expect("closed");
    write_file(dir.join("tables/1/0.jnl"), b"");
    let before = files(&dir);
    let error = migrate_dir(&dir, &mut |_| {}).expect_err("entries are missing");
    assert!(matches!(&error, StartError::Corrupt(text) if text.contains("the log begins after")), "{error}");
    assert_eq!(files(&dir), before);
}
