//! Snapshots as sorted files, between two stores and over a connection that fails in every way.

use outboard_test_support::{copy_files, files_below, read_bytes, temp_dir, write_file};
use std::{fs, ops::Range, path::Path, time::Duration};

use bytes::Bytes;
use outboard_raft::SplitMix64;
use outboard_store::{Batch, DiskStore, FilePosition, Options, OutgoingFiles, Store, StoreError, Table};

use crate::{Map, commit, contents, small};

const TABLES: [Table; 3] = [Table::engine(1, 0), Table::engine(2, 0), Table::engine(3, 0)];
const USED: [Range<Table>; 2] = [Table(0)..TABLES[1], TABLES[2]..Table::engine(4, 0)];
const UNUSED: Range<Table> = TABLES[1]..TABLES[2];
const KEYS: u64 = 400;
/// The first byte of a frame with data.
const DATA: u8 = 5;

fn open(path: &Path) -> DiskStore {
    DiskStore::open(path, Options { file_bytes: 16 << 10, ..small() }).expect("opens")
}

fn noise(random: &mut SplitMix64, bytes: u64) -> Vec<u8> {
    (0..bytes).map(|_| random.below(256) as u8).collect()
}

/// Commits random values and deletions, and flushes some of them. `map` gets the used tables.
fn write(store: &DiskStore, map: &mut Map, random: &mut SplitMix64, commits: u64) {
    for _ in 0..commits {
        let mut batch = Batch::new(store.applied() + 1);
        for _ in 0..random.below(200) {
            let table = TABLES[random.below(3) as usize];
            let key = random.below(KEYS).to_be_bytes().to_vec();
            if random.below(4) == 0 {
                batch.delete(table, &key).expect("a short key");
                map.remove(&(table, key));
            } else {
                let bytes = random.below(300);
                let value = noise(random, bytes);
                batch.put(table, &key, value.clone()).expect("a short key");
                map.insert((table, key), value);
            }
        }
        store.commit(batch).expect("commits");
        if random.below(3) == 0 {
            store.persist().expect("persists");
        }
    }
    map.retain(|(table, _), _| !UNUSED.contains(table));
}

fn assert_has(store: &DiskStore, map: &Map, seed: u64) {
    let view = store.view();
    let mut found = contents(view.clone());
    found.retain(|(table, _), _| !UNUSED.contains(table));
    assert!(found == *map, "seed {seed}");
    for table in [TABLES[0], TABLES[2]] {
        for key in (0..KEYS).map(|key| key.to_be_bytes().to_vec()) {
            let value = view.get(table, &key).expect("reads").map(Vec::from);
            assert!(value.as_ref() == map.get(&(table, key)), "seed {seed}");
        }
    }
}

/// Returns the frames of the next part, with the data in small pieces.
fn read_part(files: &mut OutgoingFiles, bytes_max: u64) -> Result<Vec<Bytes>, StoreError> {
    let mut frames = Vec::new();
    files.read_part(bytes_max, &mut |frame| {
        match frame.split_first() {
            Some((&DATA, data)) => frames.extend(data.chunks(3_000).map(|data| [&[DATA], data].concat().into())),
            Some(_) | None => frames.push(frame),
        }
        true
    })?;
    Ok(frames)
}

fn wait_until(what: &str, is_done: impl Fn() -> bool) {
    let after_pause = |_| {
        std::thread::sleep(Duration::from_millis(20));
        is_done()
    };
    assert!((0..3_000).any(after_pause), "{what}");
}

#[test]
fn a_copy_equals_its_view_despite_cuts_damage_crashes_and_later_writes_on_both_sides() {
    for seed in 0..16 {
        let mut random = SplitMix64::new(seed);
        let from = temp_dir();
        let sender = open(from.path());
        let mut map = Map::new();
        let commits = 1 + random.below(24);
        write(&sender, &mut map, &mut random, commits);
        let applied = sender.applied();
        let mut last = Batch::new(applied);
        last.put(Table::control(0), b"origin", "sender").expect("a short key");
        map.insert((Table::control(0), b"origin".to_vec()), b"sender".to_vec());
        let mut files = sender.view().files(&USED, &last).expect("the view has files");

        let mut to = temp_dir();
        let mut receiver = open(to.path());
        commit(&receiver, 1, &[(TABLES[0], b"old", Some(b"1"))]);
        receiver.persist().expect("persists");
        let old = contents(receiver.view());
        let complete = loop {
            write(&sender, &mut Map::new(), &mut random, 1);
            let incoming = receiver.stage_files(seed, applied).expect("opens");
            assert!(files.continue_at(incoming.position()), "seed {seed}");
            let mut frames = read_part(&mut files, random.below(60_000)).expect("reads");
            let at = random.below(frames.len() as u64) as usize;
            let mut crashed = None;
            match random.below(10) {
                0 | 1 => frames.truncate(at),
                2 => drop(frames.remove(at)),
                3 => frames.insert(at, frames[at].clone()),
                4 | 5 => {
                    let mut damaged = frames[at].to_vec();
                    damaged[random.below(frames[at].len() as u64) as usize] ^= 1 << random.below(8);
                    frames[at] = damaged.into();
                }
                6 => crashed = Some(temp_dir()),
                _ => {}
            }
            let staging = receiver.staging_path();
            let mut frames = frames.into_iter().enumerate().map(|(number, frame)| {
                if let Some(image) = crashed.as_ref().filter(|_| number == at) {
                    copy_files(to.path(), image.path());
                    let files = staging.strip_prefix(to.path()).expect("inside").join("tree/tables");
                    fs::create_dir_all(image.path().join(files)).expect("an empty directory is copied too");
                }
                frame
            });
            match incoming.append(&mut frames) {
                Ok(incoming) if incoming.is_complete() && crashed.is_none() => break incoming,
                Ok(_) | Err(StoreError::Snapshot { .. }) => {}
                Err(error) => panic!("seed {seed}: {error}"),
            }
            // An error can end the part before the crash.
            if let Some(image) = crashed.filter(|image| image.path().join("1").exists()) {
                receiver = open(image.path());
                to = image;
            }
            assert!(receiver.applied() == 1 && contents(receiver.view()) == old, "seed {seed}");
        };
        receiver.switch_to(complete.finish().expect("finishes")).expect("switches");
        assert_eq!(receiver.applied(), applied, "seed {seed}");
        assert_has(&receiver, &map, seed);

        // Flushes, merges and discards need numbers above those in the files.
        write(&receiver, &mut map, &mut random, 10);
        receiver.discard(&[UNUSED]).expect("discards");
        if seed % 4 == 0 {
            wait_until("unused tables are left", || contents(receiver.view()) == map);
        }
        receiver.persist().and_then(|_| receiver.check_files(&mut |_| true)).expect("the files are intact");
        drop(receiver);
        assert_has(&open(to.path()), &map, seed);
        assert_eq!(fs::read_dir(to.path()).expect("a directory").count(), 1);
    }
}

/// Returns a store with about 1 MB in this table, in one run.
fn filled(path: &Path, table: Table) -> DiskStore {
    let store = open(path);
    let mut random = SplitMix64::new(1);
    let record = |key: u32| Ok((table, key.to_be_bytes().to_vec().into(), noise(&mut random, 500).into()));
    store.install(1, &mut (0..2_000).map(record)).expect("installs");
    store
}

#[test]
fn a_transfer_continues_within_a_file() {
    let (from, to) = (temp_dir(), temp_dir());
    let mut files = filled(from.path(), TABLES[0]).view().files(&USED, &Batch::new(1)).expect("the view has files");
    let receiver = open(to.path());
    let stage = || receiver.stage_files(1, 1).expect("opens");
    // The file with the applied index, and two pieces of the next one.
    let frames = read_part(&mut files, u64::MAX).expect("reads");
    assert!(stage().append(&mut frames.iter().take(5).cloned()).is_err());
    assert_eq!(stage().position(), FilePosition { files: 1, bytes: 6_000 });
    assert!(files.continue_at(stage().position()));
    let rest = read_part(&mut files, u64::MAX).expect("reads");
    assert_eq!(rest[1..], frames[5..]);
    assert!(stage().append(&mut rest.into_iter()).expect("appends").is_complete());
    assert!(!files.continue_at(FilePosition::default()), "the first file is released");
    assert_eq!(receiver.stage_files(2, 1).expect("opens").position(), FilePosition::default(), "another snapshot");
}

#[test]
fn a_sender_finds_its_damaged_file_and_does_not_send_the_end_of_it() {
    let (from, to) = (temp_dir(), temp_dir());
    let mut files = filled(from.path(), TABLES[0]).view().files(&USED, &Batch::new(1)).expect("the view has files");
    let path = from.path().join("2/tree/tables/3");
    let mut bytes = read_bytes(&path);
    bytes[1_000] ^= 1;
    write_file(&path, bytes);
    let mut frames = Vec::new();
    let read = files.read_part(u64::MAX, &mut |frame| {
        frames.push(frame);
        true
    });
    assert!(matches!(read, Err(StoreError::Corrupt { what }) if what.contains("tables/3")));
    let receiver = open(to.path());
    assert!(receiver.stage_files(1, 1).expect("opens").append(&mut frames.into_iter()).is_err());
    assert_eq!(receiver.stage_files(1, 1).expect("opens").position(), FilePosition { files: 4, bytes: 0 });
}

#[test]
fn every_byte_of_the_frames_around_a_file_is_checked() {
    let (from, to) = (temp_dir(), temp_dir());
    let mut files = open(from.path()).view().files(&USED, &Batch::new(1)).expect("the view has files");
    let frames = read_part(&mut files, 0).expect("reads");
    let receiver = open(to.path());
    let passes = |frames: Vec<Bytes>| {
        receiver.discard_staging().expect("removes");
        receiver.stage_files(1, 1).expect("opens").append(&mut frames.into_iter()).is_ok()
    };
    assert!(passes(frames.clone()));
    for at in [0, frames.len() - 1] {
        for byte in 0..frames[at].len() {
            let mut damaged = frames[at].to_vec();
            damaged[byte] ^= 1;
            let mut frames = frames.clone();
            frames[at] = damaged.into();
            assert!(!passes(frames), "byte {byte} of frame {at}");
        }
    }
}

#[test]
fn files_with_only_unused_tables_are_not_sent() {
    let from = temp_dir();
    let mut files = filled(from.path(), UNUSED.start).view().files(&USED, &Batch::new(1)).expect("the view has files");
    let sent: usize = read_part(&mut files, u64::MAX).expect("reads").iter().map(Bytes::len).sum();
    assert!(sent < 50_000 && files.bytes() < 50_000, "{sent} bytes");
}

#[test]
fn a_sender_releases_the_files_that_the_receiver_has() {
    let (from, to) = (temp_dir(), temp_dir());
    let sender = filled(from.path(), TABLES[0]);
    let mut files = sender.view().files(&USED, &Batch::new(1)).expect("the view has files");
    for key in 0..2_000_u32 {
        commit(&sender, 2, &[(TABLES[0], &key.to_be_bytes(), None)]);
    }
    sender.persist().expect("persists");
    let receiver = open(to.path());
    let mut incoming = receiver.stage_files(1, 1).expect("opens");
    incoming = incoming.append(&mut read_part(&mut files, 900_000).expect("reads").into_iter()).expect("appends");
    assert!(files.continue_at(incoming.position()));
    let size = |path| fs::metadata(path).map_or(0, |file| file.len());
    wait_until("the files are kept", || files_below(from.path()).into_iter().map(size).sum::<u64>() < 400_000);

    incoming = incoming.append(&mut read_part(&mut files, u64::MAX).expect("reads").into_iter()).expect("appends");
    receiver.switch_to(incoming.finish().expect("finishes")).expect("switches");
    assert_eq!(contents(receiver.view()).len(), 2_000);
}
