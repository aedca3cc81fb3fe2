//! Round trips, and every kind of damage.

mod samples;

use super::*;
use bytes::Bytes;
use outboard_store::{RangeIter, Store};
use outboard_wire::entry_limits::Limit;
use samples::*;

fn verify(bytes: &[u8]) -> Result<BackupSummary, BackupError> {
    BackupReader::open(bytes)?.verify()
}

#[test]
fn a_backup_has_the_records_and_the_engine_that_were_written() {
    for records in [0, 1, 5_000] {
        let bytes = parts(&info("c-1"), records).concat();
        let mut reader = BackupReader::open(&bytes[..]).expect("a backup");
        assert_eq!((reader.info(), reader.engine()), (&info("c-1"), COMPONENT));
        let read: Vec<_> = reader.by_ref().map(|record| record.expect("whole")).collect();
        let written: Vec<_> = store(records).view().records().map(|record| record.expect("memory")).collect();
        assert!(read == written);
        let summary = reader.summary();
        assert_eq!((summary.records, summary.bytes), (u64::from(records), bytes.len() as u64));
    }
}

fn with_users() -> BackupInfo {
    let redis_users = [("ana", "on ~* +@all"), ("bob", "-@all")].map(|(name, text)| (name.into(), text.into())).into();
    BackupInfo { redis_users, ..info("c-1") }
}

#[test]
fn only_a_backup_with_users_has_version_2() {
    for (info, version) in [(info("c-1"), 1), (with_users(), 2)] {
        let bytes = parts(&info, 10).concat();
        assert_eq!((bytes[MAGIC.len()], verify(&bytes).expect("whole").info), (version, info));
    }
}

/// The pieces of a backup that has these limits, this audit trail, and these records of returns.
fn with_administration(limits: Vec<(Limit, u64)>, trail: Trail, returns: &[(Bytes, Bytes)]) -> Vec<Bytes> {
    let returns: RangeIter = Box::new(Vec::from(returns).into_iter().map(Ok));
    let administration = Some(Administration { limits, trail, returns: returns.peekable() });
    let mut parts = Vec::new();
    let take = |part| {
        parts.push(part);
        true
    };
    write(&with_users(), administration, COMPONENT, store(10).view().records(), take).expect("memory");
    parts
}

#[test]
fn version_3_has_the_limits_and_the_whole_audit_trail() {
    use outboard_wire::audit::{Action, Actor, ActorKind, Outcome, Record};
    let event = Action::login().by(Actor::new(ActorKind::User, "ana"), Outcome::Denied);
    let trail = [3, 4, 9].map(|number| Record { number, index: 5, time_ms: 6, node: None, event: event.clone() });
    let written = |fuel| {
        let trail: Trail = Box::new(trail.clone().into_iter().map(Ok));
        with_administration(vec![(Limit::Fuel, fuel)], trail, &[])
    };
    let parts = written(1 << 30);
    let bytes = parts.concat();
    let expected = Administration { limits: vec![(Limit::Fuel, 1 << 30)], trail: trail.to_vec(), returns: Vec::new() };
    assert_eq!(BackupReader::open(&bytes[..]).expect("a backup").administration(), &expected);
    assert_eq!((bytes[MAGIC.len()], verify(&bytes).expect("whole").info), (3, with_users()));
    for at in 0..parts.len() {
        assert!(verify(&[&parts[..at], &parts[at + 1..]].concat().concat()).is_err(), "without the piece {at}");
    }
    assert!(verify(&written(0).concat()).is_err(), "no cluster has this limit");
}

#[test]
fn version_4_has_every_open_return() {
    let written = |returns: &[(Bytes, Bytes)]| with_administration(Vec::new(), Box::new(std::iter::empty()), returns);
    let part = |entry: u8, part: u8| {
        (Bytes::from([b's', 0, 0, 0, 0, 0, 0, 0, entry, 0, 0, 0, 0, 0, 0, 0, part].to_vec()), "job".into())
    };
    let returns = [part(7, 0), part(7, 1), part(9, 0)];
    let parts = written(&returns);
    let bytes = parts.concat();
    assert_eq!(BackupReader::open(&bytes[..]).expect("a backup").administration().returns, returns);
    assert_eq!((bytes[MAGIC.len()], verify(&bytes).expect("whole").info), (4, with_users()));
    for at in 0..parts.len() {
        assert!(verify(&[&parts[..at], &parts[at + 1..]].concat().concat()).is_err(), "without the piece {at}");
    }
    for malformed in [part(7, 1), ("p".into(), "job".into())] {
        assert!(verify(&written(&[malformed]).concat()).is_err(), "a node could not load it");
    }
}

#[test]
fn the_content_hash_depends_on_the_records_only() {
    let hash = |info: &BackupInfo, records| verify(&parts(info, records).concat()).expect("whole").content_hash;
    let other = BackupInfo { index: 90, clients: Vec::new(), ..info("c-2") };
    assert_eq!(hash(&info("c-1"), 3_000), hash(&other, 3_000));
    assert_ne!(hash(&info("c-1"), 3_000), hash(&info("c-1"), 3_001));
}

#[test]
fn the_format_of_version_1_never_changes() {
    // If this fails, old backups can no longer be read: give the new format a new version.
    let hash = blake3::hash(&parts(&info("c-1"), 10).concat()).to_hex();
    assert_eq!(hash.as_str(), "78f8977791b8858e9b2bf81009f5e71bdd49c4f32e3e7aad9edac36e93e7e866");
}

#[test]
fn a_backup_that_is_cut_anywhere_is_refused() {
    let parts = parts(&info("c-1"), 5_000);
    let bytes = parts.concat();
    assert!(parts.len() >= 7, "{} parts", parts.len());
    let mut ends = vec![0];
    parts.iter().for_each(|part| ends.push(ends[ends.len() - 1] + part.len()));
    let around = ends.iter().flat_map(|end| [end.saturating_sub(1), *end, end + 1, end + 5]);
    for cut in around.chain((0..bytes.len()).step_by(9_973)).filter(|cut| *cut < bytes.len()) {
        match verify(&bytes[..cut]) {
            Err(BackupError::Cut { bytes, .. }) => assert_eq!(bytes, cut as u64),
            Err(BackupError::Foreign) => assert!(cut < MAGIC.len()),
            other => panic!("cut after {cut} bytes: {other:?}"),
        }
    }
}

#[test]
fn a_backup_with_any_byte_changed_is_refused() {
    let bytes = parts(&with_users(), 3_000).concat();
    let ends = (0..400).chain(bytes.len() - 100..bytes.len());
    for at in ends.chain((0..bytes.len()).step_by(9_973)) {
        let mut damaged = bytes.clone();
        damaged[at] ^= 1;
        assert!(verify(&damaged).is_err(), "byte {at}");
    }
}

#[test]
fn a_backup_without_one_of_its_pieces_or_with_others_in_its_place_is_refused() {
    let parts = parts(&with_users(), 5_000);
    for missing in 0..parts.len() {
        let mut rest = parts.clone();
        rest.remove(missing);
        assert!(verify(&rest.concat()).is_err(), "without part {missing}");
        let mut twice = parts.clone();
        twice.insert(missing, parts[missing].clone());
        assert!(verify(&twice.concat()).is_err(), "with part {missing} twice");
        let mut swapped = parts.clone();
        swapped.swap(missing, (missing + 1) % parts.len());
        assert!(verify(&swapped.concat()).is_err(), "with part {missing} later");
    }
}

#[test]
fn other_files_and_later_versions_are_told_apart() {
    let foreign: [&[u8]; 3] = [b"", b"a text\n", &[0x1f; 4_000]];
    assert!(foreign.iter().all(|bytes| matches!(verify(bytes), Err(BackupError::Foreign))));
    let mut newer = parts(&info("c-1"), 10).concat();
    newer[MAGIC.len()] = VERSION + 1;
    assert!(matches!(verify(&newer), Err(BackupError::Newer(version)) if version == VERSION + 1));
}
