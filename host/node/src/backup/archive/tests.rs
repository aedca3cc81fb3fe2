//! Writing and reading archives of made-up entries. `tests/processes/archives.rs` replays real ones.

mod healing;
mod memory;
mod seeded;

use super::format::{FIRST_HEAD, FirstHead, Run, SEGMENT, SegmentHeader};
use super::name::Name;
use super::writer::Pace;
use super::*;
use crate::backup::age::Identity;
use crate::backup::age::tests::identity;
use memory::{Fate, connect};
use outboard_raft::{Entry, Index, Payload, Term};
use outboard_state::backup::piece::{Piece, Pieces};
use outboard_test_support::{files_below, read_bytes, temp_dir, write_file};
use outboard_wire::command::Digest;
use std::fs;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

const CLUSTER: ClusterId = ClusterId(7);

/// Each entry is one second after the one before it.
fn point(index: u64) -> LogPoint {
    LogPoint { index, term: 1, time_ms: index * 1_000 }
}

fn entry(index: u64, time_ms: u64) -> Logged {
    let payload = Payload::Command([&[7][..], &time_ms.to_le_bytes()].concat().into());
    Logged { entry: Entry { index: Index(index), term: Term(1), payload }, time_ms }
}

fn piece(after: LogPoint, times_ms: impl IntoIterator<Item = u64>) -> Vec<u8> {
    let entries = (after.index + 1..).zip(times_ms).map(|(index, time_ms)| entry(index, time_ms));
    Entries { after, entries: entries.collect(), engine: None, chain: None }.to_piece().into()
}

fn entries(after: u64, last: u64) -> Vec<u8> {
    piece(point(after), (after + 1..=last).map(|index| point(index).time_ms))
}

fn append(writer: &ArchiveWriter, after: u64, last: u64) -> Began {
    let mut began = None;
    writer.append_log(&entries(after, last)[..], |it| began = Some(it)).expect("stored");
    began.expect("there was a piece")
}

fn base(index: u64) -> Vec<u8> {
    base_of(CLUSTER, point(index))
}

fn base_of(cluster: ClusterId, at: LogPoint) -> Vec<u8> {
    let mut bytes = Vec::new();
    let engines = (vec![Digest(blake3::hash(b"engine").into())], |_: &Digest| Some(b"engine".to_vec()));
    let record = Ok((outboard_store::Table::engine(1, 0), "key".into(), "value".into()));
    let take = |part: bytes::Bytes| {
        bytes.extend_from_slice(&part);
        true
    };
    write_base((cluster.0, at), &Default::default(), engines, Box::new([record].into_iter()), take).expect("memory");
    bytes
}

/// An archive with bases at 10, 20 and 30, segments after 10, 20 and 30, and entries up to 40.
fn archive() -> TempDir {
    archive_of(CLUSTER, &[])
}

fn archive_of(cluster: ClusterId, keys: &[u8]) -> TempDir {
    let dir = temp_dir();
    let writer = follow(&Location::directory(dir.path()), cluster, keys).expect("free");
    for index in [10, 20, 30] {
        writer.add_base(&base_of(cluster, point(index))[..]).expect("stored");
        append(&writer, index, index + 10);
    }
    dir
}

/// The same archive in format 1, with two pieces in each segment.
fn format_1() -> TempDir {
    let (dir, cluster, run) = (temp_dir(), CLUSTER.0, Run { since: 10, previous_end: 10 });
    for index in [10, 20, 30] {
        write_file(dir.path().join(format!("{index:020}.base")), base(index));
        let header = format::begin(SEGMENT, &SegmentHeader { cluster, after: point(index), run });
        let segment = [header, entries(index, index + 5), entries(index + 5, index + 10)].concat();
        write_file(dir.path().join(format!("{:020}.log", index + 1)), segment);
    }
    write_file(dir.path().join("head"), format::begin(FIRST_HEAD, &FirstHead { cluster, synced: point(40) }));
    dir
}

fn find(dir: &Path, is_wanted: impl Fn(Name) -> bool) -> PathBuf {
    let name = |path: &Path| Name::parse(path.file_name()?.to_str()?);
    files_below(dir).into_iter().find(|path| name(path).is_some_and(&is_wanted)).expect("there is such a file")
}

fn base_path(dir: &Path, index: u64) -> PathBuf {
    find(dir, |name| matches!(name, Name::Base(base) if base.index == index))
}

fn segment_path(dir: &Path, after: u64) -> PathBuf {
    find(dir, |name| matches!(name, Name::Segment(segment) if segment.after == after))
}

fn follow(location: &Location, cluster: ClusterId, keys: &[u8]) -> Result<ArchiveWriter, ArchiveError> {
    ArchiveWriter::open(location, cluster, keys.iter().map(|key| identity(*key).public).collect())
}

fn open(dir: &Path) -> ArchiveWriter {
    follow(&Location::directory(dir), CLUSTER, &[]).expect("free")
}

fn read(dir: &Path) -> Result<Archive, ArchiveError> {
    Archive::open(&Location::directory(dir), vec![identity(1)])
}

fn verify(dir: &Path) -> (Vec<(u64, u64)>, Vec<Flaw>) {
    let Verified { spans, flaws, .. } = read(dir).and_then(|mut it| it.verify(Depth::Content)).expect("an archive");
    (spans.iter().map(|span| (span.first.index, span.last.index)).collect(), flaws)
}

fn change(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = read_bytes(path);
    change(&mut bytes);
    write_file(path, bytes);
}

#[test]
fn every_changed_byte_every_cut_and_every_deleted_segment_is_named() {
    [format_1(), archive_of(CLUSTER, &[1])].iter().for_each(damage_each_file);
}

fn damage_each_file(dir: &TempDir) {
    assert_eq!(verify(dir.path()), (vec![(10, 40)], vec![]));
    let is_flawed =
        || !read(dir.path()).and_then(|mut it| it.verify(Depth::Hashes)).is_ok_and(|it| it.flaws.is_empty());
    let segments = [10, 20, 30].map(|after| segment_path(dir.path(), after));
    let heads = Vec::from_iter(files_below(dir.path()).into_iter().filter(|path| path.extension().is_none()));
    for path in segments.iter().chain(&[base_path(dir.path(), 20)]).chain(&heads) {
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
        let dir = format_1();
        change(&segment_path(dir.path(), 30), |bytes| bytes.extend_from_slice(tail));
        assert_eq!(verify(dir.path()), (vec![(10, 40)], vec![]));
        let writer = open(dir.path());
        assert_eq!(writer.end(), Some(point(40)));
        assert!(!writer.needs_base(0, 0), "no node has continued this log yet");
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
    assert!(writer.needs_base(u64::MAX, 0));
    writer.add_base(&base(52)[..base(52).len() - 1]).expect_err("incomplete");
    writer.add_base(&base(52)[..]).expect("stored");
    assert!(!writer.needs_base(3_001, 0) && writer.needs_base(3_000, 0));
    assert_eq!(verify(dir.path()), (vec![(10, 40), (52, 55)], vec![Flaw::Gap { first: 41, last: 50 }]));
    let archive = read(dir.path()).expect("an archive");
    assert!(matches!(archive.index_at(45_000), Err(ArchiveError::Log { flaw: Flaw::Gap { .. }, reached: 40 })));
}

#[test]
fn a_follower_copies_damaged_entries_again() {
    for (dir, at, end) in
        [(format_1(), 20, 30), (format_1(), 100, 30), (format_1(), 300, 35), (archive(), 20, 30), (archive(), 300, 30)]
    {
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
    for dir in [format_1(), archive()] {
        let (writer, oldest) = (open(dir.path()), segment_path(dir.path(), 10));
        assert_eq!(writer.make_room(19_999).expect("tidied"), None);
        change(&base_path(dir.path(), 30), |bytes| bytes[150] ^= 1);
        assert_eq!(writer.make_room(35_000).expect("tidied"), Some(point(20)), "the newer base is damaged");
        assert_eq!(verify(dir.path()).0, [(20, 40)]);
        assert!(!oldest.exists());
    }
}

#[test]
fn a_time_leads_to_the_last_entry_until_then_also_after_a_step_back() {
    [format_1(), archive()].iter().for_each(find_times);
}

fn find_times(dir: &TempDir) {
    let index_at = |time_ms| read(dir.path()).expect("an archive").index_at(time_ms);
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
    assert!(matches!(read(dir.path()), Err(ArchiveError::Newer(3))));
    assert!(matches!(follow(&Location::directory(dir.path()), CLUSTER, &[]), Err(ArchiveError::Newer(3))));
}

#[test]
fn every_deleted_renamed_swapped_or_foreign_file_is_named() {
    let (dir, other) = (archive(), archive_of(ClusterId(8), &[]));
    let files = |dir: &TempDir| Vec::from_iter(files_below(dir.path()).into_iter().filter(|it| !it.ends_with("lock")));
    let contents = Vec::from_iter([files(&dir), files(&other)].concat().iter().map(read_bytes));
    let is_flawed = || !verify(dir.path()).1.is_empty();
    for path in files(&dir) {
        let intact = read_bytes(&path);
        for content in contents.iter().filter(|content| **content != intact) {
            write_file(&path, content);
            assert!(is_flawed(), "{} replaced", path.display());
        }
        fs::remove_file(&path).expect("deleted");
        assert!(is_flawed(), "{} deleted", path.display());
        write_file(&path, intact);
    }
    assert!(!is_flawed());
    let last = segment_path(dir.path(), 30);
    fs::rename(&last, last.to_string_lossy().replace("-30000.log", "-29000.log")).expect("renamed");
    assert!(is_flawed());
}

#[test]
fn a_label_that_differs_from_the_encrypted_content_is_damage() {
    let dir = archive_of(CLUSTER, &[1]);
    let header = SegmentHeader { cluster: CLUSTER.0, after: point(40), run: Run::default() };
    let mut batch = segment::NewBatch::new(header);
    batch.push(&Entries { after: point(40), entries: vec![entry(41, 41_000)], engine: None, chain: None });
    batch.bounds.last.time_ms += 1;
    batch.store(&Location::directory(dir.path()), 1, &[identity(1).public]).expect("stored");
    let flaw = Flaw::Damaged { file: segment_path(dir.path(), 40), reason: format::OTHER_CONTENT.to_owned() };
    assert_eq!(verify(dir.path()), (vec![(10, 40)], vec![flaw]));
}

#[test]
fn another_history_with_the_same_terms_is_refused_and_does_not_take_over() {
    let location = connect(&Arc::default(), |_| Fate::Served);
    let first = follow(&location, CLUSTER, &[]).expect("new");
    append(&first, 10, 12);
    let second = follow(&location, CLUSTER, &[]).expect("opened");
    for log in [piece(point(10), [11_000, 12_001, 13_000]), [entries(10, 11), entries(11, 11)].concat()] {
        assert!(matches!(second.append_log(&log[..], drop), Err(ArchiveError::OtherHistory(12))));
    }
    append(&first, 12, 13);
    assert_eq!(append(&second, 10, 14), Began { after: point(12), gap_after: None });
    assert!(matches!(first.append_log(&entries(13, 14)[..], drop), Err(ArchiveError::Locked)));
}

#[test]
fn two_clusters_never_both_get_a_new_archive() {
    for request in 0..16 {
        let (content, state) = (Arc::default(), Arc::new(Mutex::new((0, false))));
        let (rival, shared) = (connect(&content, |_| Fate::Served), state.clone());
        let location = connect(&content, move |_| {
            let (requests, has_won) = &mut *locked(&shared);
            *has_won |= *requests == request && follow(&rival, ClusterId(8), &[]).is_ok();
            *requests += 1;
            Fate::Served
        });
        assert_ne!(
            follow(&location, CLUSTER, &[]).and_then(|it| it.retry()).is_ok(),
            locked(&state).1,
            "at request {request}"
        );
    }
}

#[test]
fn segments_are_merged_without_a_key_and_under_a_reader_and_an_idle_follower_makes_no_request() {
    let (content, requests) = (Arc::default(), Arc::new(Mutex::new(0)));
    let counted = requests.clone();
    let location = connect(&content, move |_| {
        *locked(&counted) += 1;
        Fate::Served
    });
    let writer = follow(&location, CLUSTER, &[1]).expect("new");
    writer.add_base(&base(10)[..]).expect("stored");
    (10..330).for_each(|after| assert_eq!(append(&writer, after, after + 1).gap_after, None));
    let mut archive = Archive::open(&location, vec![identity(1)]).expect("an archive");
    writer.tidy(0, drop).expect("merged");
    assert_eq!(locked(&content).objects.len(), 4, "two heads, a base and a segment");
    let verified = archive.verify(Depth::Content).expect("readable");
    assert_eq!((verified.entries, verified.flaws), (320, vec![]));
    writer.append_log(&entries(330, 330).repeat(100)[..], |_| *locked(&requests) = 0).expect("nothing is new");
    writer.tidy(0, drop).expect("nothing is due");
    assert_eq!(*locked(&requests), 0);
}

#[test]
fn changed_content_with_a_correct_hash_never_panics() {
    let content = Arc::default();
    let location = connect(&content, |_| Fate::Served);
    let writer = follow(&location, CLUSTER, &[]).expect("new");
    writer.add_base(&base(10)[..]).expect("stored");
    append(&writer, 10, 12);
    let (objects, mut refused) = (locked(&content).objects.clone(), 0);
    for (name, intact) in objects {
        let (magic, rest) = intact.split_at(17);
        let mut source = Pieces::new(rest, rest.len());
        let pieces = Vec::from_iter(std::iter::from_fn(|| source.read().expect("intact")));
        for (number, (kind, piece)) in pieces.iter().enumerate() {
            for (at, byte) in (0..piece.len()).flat_map(|at| [(at, 0), (at, 0xff)]) {
                let mut parts = Vec::from_iter(pieces.iter().map(|(kind, piece)| Piece::of(*kind, piece)));
                parts[number] = Piece::of(*kind, &[&piece[..at], &[byte], &piece[at + 1..]].concat());
                locked(&content).objects.insert(name.clone(), [magic, &parts.concat()].concat());
                let verified = Archive::open(&location, Vec::new()).and_then(|mut it| it.verify(Depth::Content));
                refused += usize::from(!verified.is_ok_and(|it| it.flaws.is_empty()));
            }
        }
        locked(&content).objects.insert(name, intact);
    }
    assert!(refused > 1_000, "{refused}");
}

#[test]
fn entries_that_the_store_has_refused_are_stored_later_without_a_node() {
    let fate = Arc::new(Mutex::new(Fate::Served));
    let shared = fate.clone();
    let location = connect(&Arc::default(), move |_| *locked(&shared));
    let [writer, waiting] = [(); 2].map(|()| follow(&location, CLUSTER, &[]).expect("opened"));
    writer.append_log(&entries(10, 12)[..], |_| *locked(&fate) = Fate::Refused).expect_err("refused");
    assert!(writer.retry().is_err() && writer.end() == Some(point(10)));
    *locked(&fate) = Fate::Served;
    assert!(!is_recorded(&location, 12).expect("served"));
    writer.retry().expect("served");
    assert!(is_recorded(&location, 12).expect("served") && waiting.has_new_end().expect("served"));
    assert_eq!(waiting.end(), Some(point(12)));
}

#[test]
fn a_running_follower_does_not_hide_the_loss_of_the_oldest_files() {
    let dir = archive();
    let (writer, base) = (open(dir.path()), base_path(dir.path(), 10));
    append(&writer, 40, 41);
    [&base, &segment_path(dir.path(), 10), &dir.path().join("head")]
        .iter()
        .try_for_each(fs::remove_file)
        .expect("deleted");
    writer.tidy(0, drop).expect("tidied");
    assert_eq!(verify(dir.path()).1, [Flaw::Damaged { file: base, reason: head::MISSING.to_owned() }]);
}

#[test]
fn the_files_of_two_histories_are_never_joined() {
    let location = connect(&Arc::default(), |_| Fate::Served);
    let first = follow(&location, CLUSTER, &[]).expect("new");
    first.add_base(&base(10)[..]).expect("stored");
    let second = follow(&location, CLUSTER, &[]).expect("opened");
    append(&first, 10, 15);
    first.add_base(&base(11)[..]).expect("stored");
    second.append_log(&piece(point(10), [11_001, 12_001])[..], drop).expect("stored");
    let mut archive = Archive::open(&location, Vec::new()).expect("an archive");
    let Verified { spans, flaws, .. } = archive.verify(Depth::Content).expect("readable");
    assert_eq!((spans.len(), spans[0].last.time_ms, flaws.len()), (1, 12_001, 2), "{flaws:?}");
    let (_, mut log, _) = archive.plan(Some(12)).expect("the files are intact");
    assert!(matches!(log.next(), Some(Err(ArchiveError::Flaw(_)))));
}
