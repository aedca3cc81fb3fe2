use super::*;
use outboard_raft::{HardState, Term};
use outboard_wal::{Disk, LockedLog, MemDisk};
use outboard_wire::FORMAT_LEVEL;
use outboard_wire::command::{Command, Owner};
use outboard_wire::context::Context;
use outboard_wire::sender::Sender;
use std::time::{Duration, SystemTime};

const FIXTURE: &str = include_str!("../../../../../tests/fixtures/level-9-replaced.jsonl");

fn words<'a>(words: &[&'a [u8]]) -> Vec<Blob<'a>> {
    words.iter().copied().map(Blob).collect()
}

/// A log with these commands in term 1, from index 1 on.
fn log(commands: Vec<Command<'_>>) -> Wal {
    log_on(&MemDisk::new(), commands)
}

fn log_on(disk: &MemDisk, commands: Vec<Command<'_>>) -> Wal {
    let locked = LockedLog::open(Box::new(disk.clone()), 7, Default::default()).expect("free");
    let (mut wal, _) = locked.recover().expect("sound");
    for (index, command) in (1..).zip(commands) {
        let time_ms = 1_800_000_000_000 + index;
        let stamped =
            TimestampedCommand { command, time_ms, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] };
        let payload = Payload::Command(stamped.to_payload(FORMAT_LEVEL));
        let state = HardState { term: Term(2), vote: None };
        wal.append(Some(&state), &[Entry { index: Index(index), term: Term(1), payload }]).expect("memory");
    }
    wal
}

fn entry(index: u64, term: u64) -> Entry {
    Entry { index: Index(index), term: Term(term), payload: Payload::Noop }
}

fn names(dir: &Path) -> Vec<String> {
    let files = fs::read_dir(dir.join(FOLDER)).into_iter().flatten();
    let mut names = Vec::from_iter(files.map(|file| file.expect("readable").file_name().display().to_string()));
    names.sort();
    names
}

#[test]
fn the_replaced_writes_are_saved_whole_and_nothing_else_is() {
    let dir = tempfile::tempdir().expect("a directory");
    let replaced = ReplacedWrites::in_dir(Some(dir.path()));
    let context = Context { database: 3, ..Context::default() }.word(Sender::default());
    let commands = vec![words(&[&context, b"LPUSH", b"jobs", b"\xff\x00"]), words(&[b"SET", b"", b"\0\0\0"])];
    let wal = log(vec![
        Command::Engine(words(&[b"SET", b"stays", b"1"])),
        Command::Engine(words(&[b"SET", "Žluť".as_bytes(), b"two\n\"lines\""])),
        Command::Transaction { commands, watcher: None, id: None, owner: Owner::Node(1) },
        Command::SessionOpen { owner: Owner::Node(1) },
    ]);

    for entries in [&[][..], &[entry(5, 2)], &[entry(4, 2)], &[entry(3, 1), entry(4, 2)]] {
        assert_eq!(replaced.before_append(&wal, entries).expect("writable"), None);
    }
    assert!(!dir.path().join(FOLDER).exists());

    let text = replaced.before_append(&wal, &[entry(2, 2)]).expect("writable").expect("there are writes");
    assert_eq!(names(dir.path()), ["2-4-1.jsonl"]);
    assert!(text.contains("(2)") && text.contains("replaced/2-4-1.jsonl"), "{text}");
    assert_eq!(fs::read_to_string(dir.path().join("replaced/2-4-1.jsonl")).expect("written"), FIXTURE);
}

#[test]
fn a_damaged_entry_costs_no_other_one() {
    let (dir, disk) = (tempfile::tempdir().expect("a directory"), MemDisk::new());
    let keys = [&b"first"[..], b"second", b"third"];
    let wal = log_on(&disk, keys.map(|key| Command::Engine(words(&[b"DEL", key]))).into());
    for name in disk.list().expect("memory") {
        let file = disk.open(&name).expect("memory");
        let mut bytes = vec![0; file.size().expect("memory").min(4_096) as usize];
        file.read_at(0, &mut bytes).expect("memory");
        if let Some(offset) = bytes.windows(6).position(|part| part == b"second") {
            file.write_at(offset as u64, b"x").expect("memory");
        }
    }

    ReplacedWrites::in_dir(Some(dir.path())).before_append(&wal, &[entry(1, 2)]).expect("writable");
    let text = fs::read_to_string(dir.path().join("replaced/1-3-1.jsonl")).expect("written");
    assert_eq!(["first", "econd", "third"].map(|key| text.contains(key)), [true, false, true]);
}

#[test]
fn a_file_that_cannot_be_written_is_an_error_with_its_name() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join(FOLDER), "").expect("writable");
    let wal = log(vec![Command::Engine(words(&[b"DEL", b"key"]))]);
    let error = ReplacedWrites::in_dir(Some(dir.path())).before_append(&wal, &[entry(1, 2)]).expect_err("a file");
    assert!(error.to_string().contains("replaced/1-1-1.jsonl"), "{error}");
}

#[test]
fn a_file_stays_until_enough_later_ones_exist() {
    const LARGE: [&str; 4] = ["b.jsonl", "c.jsonl", "d.jsonl", "e.jsonl"];
    let dir = tempfile::tempdir().expect("a directory");
    let folder = dir.path().join(FOLDER);
    fs::create_dir(&folder).expect("writable");
    // The clock has stepped back since.
    let later = |seconds: u64| SystemTime::now() + Duration::from_secs(1_000 + seconds);
    let sizes = [("notes", 1), ("a.jsonl", 1)].into_iter().chain(LARGE.map(|name| (name, LATER_BYTES_MAX)));
    for (seconds, (name, bytes)) in (0..).zip(sizes) {
        let file = File::create(folder.join(name)).expect("writable");
        file.set_len(bytes).and_then(|()| file.set_modified(later(seconds))).expect("writable");
    }

    let wal = log(vec![Command::Engine(words(&[b"DEL", b"key"]))]);
    ReplacedWrites::in_dir(Some(dir.path())).before_append(&wal, &[entry(1, 2)]).expect("writable");
    assert_eq!(names(dir.path()), [&["1-1-1.jsonl"][..], &LARGE, &["notes"]].concat());
}
