//! Writing and reading archives of made-up entries. `tests/processes/archives.rs` replays real ones.

use super::reader::{base_path, segment_path};
use super::*;
use outboard_raft::{Entry, Index, Payload, Term};
use outboard_test_support::{read_bytes, temp_dir, write_file};
use outboard_wire::command::Digest;
use std::fs;
use tempfile::TempDir;

const CLUSTER: ClusterId = ClusterId(7);

/// Each entry is one second after the one before it.
fn point(index: u64) -> LogPoint {
    LogPoint { index, term: 1, time_ms: index * 1_000 }
}

fn piece(after: LogPoint, times_ms: impl IntoIterator<Item = u64>) -> Vec<u8> {
    let entry = |index| Entry { index: Index(index), term: Term(1), payload: Payload::Command([7; 9].into()) };
    let entries = (after.index + 1..).zip(times_ms).map(|(index, time_ms)| Logged { entry: entry(index), time_ms });
    Entries { after, entries: entries.collect(), engine: None, chain: None }.to_piece().into()
}

fn append(writer: &ArchiveWriter, after: u64, last: u64) -> Began {
    let mut began = None;
    let piece = piece(point(after), (after + 1..=last).map(|index| point(index).time_ms));
    writer.append_log(&piece[..], |it| began = Some(it)).expect("stored");
    began.expect("there was a piece")
}

fn base(index: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    let engines = (vec![Digest(blake3::hash(b"engine").into())], |_: &Digest| Some(b"engine".to_vec()));
    let record = Ok((outboard_store::Table::engine(1, 0), "key".into(), "value".into()));
    let take = |part: bytes::Bytes| {
        bytes.extend_from_slice(&part);
        true
    };
    write_base((CLUSTER.0, point(index)), &Default::default(), engines, Box::new([record].into_iter()), take)
        .expect("memory");
    bytes
}

/// An archive with bases at 10, 20 and 30, segments after 10, 20 and 30, and entries up to 40.
fn archive() -> TempDir {
    let dir = temp_dir();
    let writer = open(dir.path());
    for index in [10, 20, 30] {
        writer.add_base(&base(index)[..]).expect("stored");
        append(&writer, index, index + 5);
        append(&writer, index + 5, index + 10);
    }
    dir
}

fn open(dir: &Path) -> ArchiveWriter {
    ArchiveWriter::open(dir, CLUSTER).expect("free")
}

fn verify(dir: &Path) -> (Vec<(u64, u64)>, Vec<Flaw>) {
    let Verified { spans, flaws, .. } = Archive::open(dir).expect("an archive").verify();
    (spans.iter().map(|span| (span.first.index, span.last.index)).collect(), flaws)
}

fn change(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = read_bytes(path);
    change(&mut bytes);
    write_file(path, bytes);
}

#[test]
fn every_changed_byte_every_cut_and_every_deleted_segment_is_named() {
    let dir = archive();
    assert_eq!(verify(dir.path()), (vec![(10, 40)], vec![]));
    let is_flawed = || !Archive::open(dir.path()).is_ok_and(|archive| archive.verify().flaws.is_empty());
    let segments = [10, 20, 30].map(|after| segment_path(dir.path(), after));
    for path in segments.iter().chain(&[base_path(dir.path(), 20), dir.path().join("head")]) {
        let intact = read_bytes(path);
        for at in 0..intact.len() {
            change(path, |bytes| bytes[at] ^= 1);
            assert!(is_flawed(), "{} with byte {at} changed", path.display());
            change(path, |bytes| bytes.truncate(at));
            assert!(is_flawed(), "{} cut at {at}", path.display());
            write_file(path, &intact);
        }
    }
    fs::remove_file(&segments[1]).expect("deleted");
    assert_eq!(verify(dir.path()), (vec![(10, 20), (30, 40)], vec![Flaw::Missing { first: 21, last: 30 }]));
    fs::remove_file(&segments[2]).expect("deleted");
    assert_eq!(verify(dir.path()), (vec![(10, 20), (30, 30)], vec![Flaw::Missing { first: 21, last: 40 }]));
}

#[test]
fn a_torn_tail_is_no_damage_and_the_next_follower_cuts_it_off() {
    let next = piece(point(40), [41_000]);
    for tail in [&next[..1], &next[..5], &next[..next.len() - 1], &[0; 300]] {
        let dir = archive();
        change(&segment_path(dir.path(), 30), |bytes| bytes.extend_from_slice(tail));
        assert_eq!(verify(dir.path()), (vec![(10, 40)], vec![]));
        let writer = open(dir.path());
        assert_eq!(writer.end(), Some(point(40)));
        assert!(!writer.needs_base(0), "no node has continued this log yet");
        assert_eq!(append(&writer, 50, 55), Began { after: point(50), gap_after: Some(point(40)) });
        assert_eq!(verify(dir.path()), (vec![(10, 40)], vec![Flaw::Gap { first: 41, last: 50 }]));
    }
}

#[test]
fn a_gap_needs_a_new_base_also_after_a_restart() {
    let dir = archive();
    append(&open(dir.path()), 50, 50);
    let writer = open(dir.path());
    append(&writer, 50, 55);
    assert!(writer.needs_base(u64::MAX));
    writer.add_base(&base(52)[..base(52).len() - 1]).expect_err("incomplete");
    writer.add_base(&base(52)[..]).expect("stored");
    assert!(!writer.needs_base(3_001) && writer.needs_base(3_000));
    assert_eq!(verify(dir.path()), (vec![(10, 40), (52, 55)], vec![Flaw::Gap { first: 41, last: 50 }]));
    let archive = Archive::open(dir.path()).expect("an archive");
    assert!(matches!(archive.index_at(45_000), Err(ArchiveError::Log { flaw: Flaw::Gap { .. }, reached: 40 })));
}

#[test]
fn a_follower_copies_damaged_entries_again() {
    for (at, end) in [(20, 30), (100, 30), (300, 35)] {
        let dir = archive();
        change(&segment_path(dir.path(), 30), |bytes| bytes[at] ^= 1);
        let writer = open(dir.path());
        assert_eq!(writer.end(), Some(point(end)), "byte {at}");
        append(&writer, end, 45);
        assert_eq!(verify(dir.path()), (vec![(10, 45)], vec![]), "byte {at}");
    }
}

#[test]
fn entries_that_do_not_continue_the_log_are_not_stored() {
    let dir = archive();
    let writer = open(dir.path());
    let other_term = piece(LogPoint { term: 2, ..point(40) }, [41_000]);
    let with_hole = [piece(point(40), []), piece(point(41), [42_000])].concat();
    for log in [piece(point(39), [40_000]), other_term, with_hole] {
        assert!(matches!(writer.append_log(&log[..], drop), Err(ArchiveError::Received(_))));
    }
    assert_eq!(writer.end(), Some(point(40)));
}

#[test]
fn only_what_no_later_moment_needs_is_dropped() {
    let dir = archive();
    let drop_before = |time_ms| open(dir.path()).drop_before(time_ms).expect("deleted");
    assert_eq!(drop_before(19_999), None);
    change(&base_path(dir.path(), 30), |bytes| bytes[150] ^= 1);
    assert_eq!(drop_before(35_000), Some(point(20)), "the newer base is damaged");
    assert_eq!(verify(dir.path()).0, [(20, 40)]);
    assert!(!segment_path(dir.path(), 10).exists());
}

#[test]
fn a_time_leads_to_the_last_entry_until_then_also_after_a_step_back() {
    let dir = archive();
    let index_at = |time_ms| Archive::open(dir.path()).expect("an archive").index_at(time_ms);
    for (time_ms, index) in [(10_000, 10), (19_999, 19), (20_500, 20), (27_000, 27), (40_000, 40)] {
        assert_eq!(index_at(time_ms).expect("in the span"), index);
    }
    assert!(matches!(index_at(9_999), Err(ArchiveError::TooEarly)));
    assert!(matches!(index_at(40_001), Err(ArchiveError::TooLate(_))));
    // Each start begins a segment.
    let mut after = point(40);
    for times_ms in [[41_000, 900_000], [43_000, 44_000], [45_000, 46_000]] {
        open(dir.path()).append_log(&piece(after, times_ms)[..], drop).expect("stored");
        after = LogPoint { time_ms: times_ms[1], ..point(after.index + 2) };
    }
    assert_eq!([41_500, 43_500, 45_500].map(|time_ms| index_at(time_ms).expect("in the span")), [41, 43, 45]);
}

#[test]
fn a_later_version_is_refused() {
    let dir = archive();
    change(&dir.path().join("head"), |bytes| bytes[16] += 1);
    assert!(matches!(Archive::open(dir.path()), Err(ArchiveError::Newer(2))));
    assert!(matches!(ArchiveWriter::open(dir.path(), CLUSTER), Err(ArchiveError::Newer(2))));
}
