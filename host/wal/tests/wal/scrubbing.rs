//! Scrubbing of closed segments: every flipped bit is found, and an intact log causes no confirmed
//! suspicion.

use crate::support::{CLUSTER, Op, SMALL, TestLog, recover, segments};
use outboard_raft::Index;
use outboard_wal::{MemDisk, ScrubStep, Scrubber, SuspectSegment, Wal, WalError};

fn running_log() -> TestLog {
    let mut log = TestLog::new(MemDisk::new(), SMALL);
    let append = |back, count| Op::Append { back, count, bytes: 90 };
    log.apply_all(&[Op::Vote, append(0, 12), Op::Restart, append(4, 9), Op::Sync]).expect("every operation succeeds");
    assert!(segments(&log.disk).len() >= 4);
    log
}

/// Reads all closed segments once and returns the suspects.
fn round(scrubber: &mut Scrubber) -> Vec<SuspectSegment> {
    let mut found = Vec::new();
    loop {
        match scrubber.step().expect("the disk is readable") {
            ScrubStep::Read(_) => {}
            ScrubStep::Suspect(suspect) => found.push(suspect),
            ScrubStep::Round => return found,
        }
    }
}

fn confirmed(wal: &mut Wal, found: &[SuspectSegment]) -> Vec<(WalError, Index)> {
    found.iter().filter_map(|suspect| wal.check_segment(suspect.segment).expect("the disk is readable")).collect()
}

#[test]
fn a_sound_log_is_never_suspected_while_it_is_written_and_compacted() {
    let mut log = running_log();
    let mut scrubber = Scrubber::new(Box::new(log.disk.clone()), CLUSTER);
    for _ in 0..20 {
        for _ in 0..7 {
            if let ScrubStep::Suspect(suspect) = scrubber.step().expect("the disk is readable") {
                // The segment was freed while it was read, so the log does not confirm the
                // suspicion.
                assert!(confirmed(log.wal(), &[suspect]).is_empty());
            }
        }
        log.apply_all(&[Op::Append { back: 0, count: 9, bytes: 100 }, Op::Sync, Op::Compact { share: 8 }])
            .expect("played");
    }
    assert!(confirmed(log.wal(), &round(&mut scrubber)).is_empty());
    assert_eq!(round(&mut scrubber), []);
}

#[test]
fn every_flipped_bit_of_a_closed_segment_is_found_and_the_log_goes_on_without_it() {
    let log = running_log();
    let names = segments(&log.disk);
    let (last, closed) = names.split_last().expect("the log has several segments");
    for (number, name) in (1..).zip(closed) {
        let written = log.disk.bytes_of(name).expect("the file exists");
        let end = written.iter().rposition(|byte| *byte != 0).expect("the segment has batches");
        for offset in (0..=end as u64).filter(|offset| written[*offset as usize] != 0) {
            let mut log = running_log();
            log.disk.flip_bit(name, offset, 0);
            let found = round(&mut Scrubber::new(Box::new(log.disk.clone()), CLUSTER));
            assert_eq!(found, [SuspectSegment { segment: number }], "{name} byte {offset}");
            let confirmed = confirmed(log.wal(), &found);
            let [(WalError::Corrupt { file, offset: at, .. }, upto)] = confirmed.as_slice() else {
                panic!("{name} byte {offset}: {confirmed:?}");
            };
            assert!(file.ends_with(name) && *at <= offset);
            // A compaction removes the damaged segment.
            log.wal().compact(*upto).expect("compacted");
            assert!(!segments(&log.disk).contains(name));
            let last = log.wal().last();
            log.wal = None;
            let (_, recovered) = recover(&log.disk).expect("the log is intact");
            assert_eq!((recovered.base.index, recovered.last), (*upto, last));
        }
    }
    // The scrubber does not read the active segment.
    log.disk.flip_bit(last, 70, 0);
    assert_eq!(round(&mut Scrubber::new(Box::new(log.disk.clone()), CLUSTER)), []);
}
