//! A snapshot that arrives as sorted files. The first byte selects the meaning of the input:
//!
//! - Even: a list of frames, each after its length (2 bytes).
//! - Odd: one sorted file. Frames with a matching checksum are generated, so that the file is
//!   parsed and not only hashed. Its number is half of the first byte.

use bytes::Bytes;
use outboard_store::{Batch, DiskStore, Options, Store, StoreError, Table};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

const APPLIED: u64 = 9;

thread_local! {
    static STORE: (DiskStore, tempfile::TempDir) = store();
}

/// Receives a snapshot, and reads all its records if the store accepts it.
pub fn receive(bytes: &[u8]) -> bool {
    let Some((kind, rest)) = bytes.split_first() else { return false };
    let frames = if kind % 2 == 0 { crate::snapshot::split(rest) } else { frames_of_file(u64::from(kind / 2), rest) };
    STORE.with(|(store, _)| {
        store.discard_staging().expect("the disk works");
        let incoming = store.stage_files(1, APPLIED).expect("the disk works");
        match incoming.append(&mut frames.into_iter()).and_then(|incoming| incoming.finish()) {
            Ok(tables) => store.switch_to(tables).expect("accepted tables can be opened"),
            Err(StoreError::Snapshot { .. }) => return false,
            Err(error) => panic!("the receiver takes the blame: {error}"),
        }
        for record in store.view().records() {
            let (table, key, value) = record.expect("accepted tables can be read");
            assert_eq!(store.view().get(table, &key).expect("accepted tables can be read"), Some(value));
        }
        true
    })
}

fn frames_of_file(number: u64, file: &[u8]) -> Vec<Bytes> {
    let with_hash = |frame: Vec<u8>| [&frame[..], &xxh3_64(&frame).to_le_bytes()].concat().into();
    let numbers = [0, 0, file.len() as u64, number, 0].map(u64::to_le_bytes).concat();
    let header = [&[4, 1], &numbers[..], &xxh3_128(file).to_le_bytes()].concat();
    let end = [&[2, 1], &1_u64.to_le_bytes()[..]].concat();
    vec![with_hash(header), [&[5], file].concat().into(), with_hash(end)]
}

/// Returns the frames of a store with one record: its write buffer as file 1, and then file 0.
pub fn sample_frames() -> Vec<Bytes> {
    let (store, _folder) = &store();
    let mut batch = Batch::new(APPLIED);
    batch.put(Table::engine(1, 0), b"user/42", "Ana").expect("the key is short");
    let mut files = store.view().files(&[Table(0)..Table::LAST], &batch).expect("the view has files");
    let mut frames = Vec::new();
    let mut take = |frame| {
        frames.push(frame);
        true
    };
    files.read_part(u64::MAX, &mut take).expect("the disk works");
    frames
}

fn store() -> (DiskStore, tempfile::TempDir) {
    let folder = tempfile::tempdir().expect("a directory can be created");
    (DiskStore::open(folder.path(), Options::default()).expect("the disk works"), folder)
}
