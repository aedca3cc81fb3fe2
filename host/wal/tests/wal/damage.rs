//! Distinguishes damage from the effects of a crash: flipped bits, lost files and wrong
//! directories. A damaged log must not be modified.

use crate::support::{CLUSTER, Op, SMALL, State, TestLog, at, check, command, recover, segments};
use outboard_raft::{HardState, Index, Term};
use outboard_wal::{CrashOutcome, Disk, ENTRY_BYTES_MAX, LockedLog, MemDisk, Options, WalError};

fn append(back: usize, count: usize, bytes: usize) -> Op {
    Op::Append { back, count, bytes }
}

fn log_after(ops: &[Op]) -> TestLog {
    let mut log = TestLog::new(MemDisk::new(), SMALL);
    log.apply_all(ops).expect("every operation succeeds");
    log
}

/// A history with several segments, an overwrite, votes and a compaction.
fn several_segments() -> Vec<Op> {
    vec![
        Op::Vote,
        append(0, 8, 100),
        Op::Sync,
        append(3, 4, 60),
        Op::Sync,
        Op::Compact { share: 6 },
        append(0, 5, 90),
        Op::VoteLate,
        Op::Sync,
    ]
}

/// Returns a disk with a synced log that was not closed, and its states at the last two syncs.
fn left_behind(last_ops: &[Op]) -> (MemDisk, Vec<State>) {
    let mut log = log_after(&several_segments());
    let mut states = vec![log.now().clone()];
    log.apply_all(last_ops).expect("every operation succeeds");
    states.push(log.now().clone());
    log.wal = None;
    log.disk.crash();
    (log.disk, states)
}

/// Flips every bit in turn and recovers the log. Recovery must fail with `Corrupt` and modify
/// nothing, or return one of the states.
fn flip_every_bit(disk: &MemDisk, states: &[State]) -> (usize, usize) {
    let mut refused = 0;
    let mut harmless = 0;
    for name in segments(disk) {
        for offset in 0..SMALL.segment_bytes {
            for bit in 0..8 {
                let damaged = disk.fork();
                damaged.flip_bit(&name, offset, bit);
                let steps = damaged.steps();
                match recover(&damaged) {
                    Ok((mut wal, _)) => {
                        assert!(states.contains(&State::of(&mut wal)), "{name} byte {offset} bit {bit}");
                        harmless += 1;
                    }
                    Err(WalError::Corrupt { file, offset: found, .. }) => {
                        assert_eq!(damaged.steps(), steps, "a damaged log is not modified");
                        assert!(file.ends_with(&name) && found <= offset, "{name} byte {offset}: {file} at {found}");
                        refused += 1;
                    }
                    Err(error) => panic!("{name} byte {offset} bit {bit}: {error}"),
                }
            }
        }
    }
    (refused, harmless)
}

#[test]
fn no_flipped_bit_of_a_closed_log_changes_what_it_holds() {
    let mut log = log_after(&several_segments());
    let state = log.now().clone();
    log.wal.take().unwrap().close().unwrap();
    assert!(segments(&log.disk).len() >= 3);
    let (refused, harmless) = flip_every_bit(&log.disk, &[state]);
    // Damage is detected in every header and every batch, except the last batch, which contains
    // nothing new.
    assert!(refused > 8 * 1000, "{refused} refused, {harmless} harmless");
}

/// REGRESSIONS D1: after a failed sync, the system marks the pages as clean. The next process can
/// still read them, and the entries that it reports as recovered must be durable.
#[test]
fn d1_entries_that_recovery_reports_after_a_failed_sync_are_durable() {
    for last in [append(0, 1, 100), append(0, 9, 120)] {
        let mut log = log_after(&several_segments());
        log.apply_all(&[last]).expect("every operation succeeds");
        let wal = log.wal.as_mut().expect("the log is open");
        log.disk.fail_next_sync();
        assert!(matches!(wal.sync(), Err(WalError::Io { .. })));
        log.wal = None;
        let told = State::of(&mut recover(&log.disk).expect("the page cache is readable").0);
        log.disk.crash();
        assert_eq!(State::of(&mut recover(&log.disk).expect("the log is intact").0), told);
    }
}

#[test]
fn d2_a_flipped_bit_never_removes_an_entry_that_is_known_to_be_durable() {
    // Nothing confirms that the last batch was durable, so only this one may be mistaken for a torn
    // tail.
    let (disk, states) = left_behind(&[append(0, 1, 10), Op::Sync]);
    flip_every_bit(&disk, &states);
}

#[test]
fn d3_a_missing_segment_is_detected() {
    let (disk, _) = left_behind(&[append(0, 4, 100), Op::Sync]);
    let names = segments(&disk);
    assert!(names.len() >= 4);
    for name in names {
        let damaged = disk.fork();
        damaged.delete_file(&name);
        let steps = damaged.steps();
        match recover(&damaged) {
            Err(WalError::Corrupt { file, .. }) => assert!(file.ends_with(&name), "{name} is missing, not {file}"),
            other => panic!("{name} is missing: {other:?}"),
        }
        assert_eq!(damaged.steps(), steps, "a damaged log is not modified");
    }
}

/// Found by a fuzzer: a spare was reused under its old number, so its old batches had the correct
/// salt.
#[test]
fn d3_a_new_log_reads_no_entries_from_the_spare_segments_of_the_old_one() {
    let (disk, _) = left_behind(&[append(0, 30, 100), Op::Sync, Op::Compact { share: 16 }]);
    let is_spare = |name: &String| name.ends_with(".spare");
    assert!(disk.list().unwrap().iter().any(is_spare), "the compaction leaves spares, including the first segment");
    segments(&disk).iter().for_each(|name| assert!(disk.delete_file(name)));
    for count in 1..20 {
        let begun = disk.fork();
        let (mut wal, recovered) = recover(&begun).unwrap();
        check(&State::empty(), &recovered);
        for index in 1..=count {
            wal.append(Some(&HardState { term: Term(1), vote: None }), &[command(index, 1, 60)]).unwrap();
            wal.sync().unwrap();
        }
        let state = State::of(&mut wal);
        drop(wal);
        let (mut wal, _) = recover(&begun).unwrap();
        assert_eq!(State::of(&mut wal), state);
    }
}

/// Found by the simulator, seed 28309: such a spare remained until its number was used again, and
/// was counted twice when that segment was freed.
#[test]
fn an_unused_new_segment_is_counted_as_one_spare_when_its_number_is_reused() {
    let busy = [append(0, 12, 100), Op::Sync, Op::Compact { share: 16 }];
    let steps = {
        let mut log = log_after(&several_segments());
        let before = log.disk.steps();
        log.apply_all(&busy).expect("every operation succeeds");
        before..log.disk.steps()
    };
    let mut with_spare = 0;
    for step in steps {
        let mut log = log_after(&several_segments());
        log.disk.stop_at(step, 0);
        log.apply_all(&busy).unwrap_err();
        log.wal = None;
        log.disk.crash_with(|_, _| CrashOutcome::Kept);
        let disk = log.disk;
        let (mut wal, _) = recover(&disk).unwrap();
        with_spare += usize::from(disk.list().unwrap().iter().any(|name| name.ends_with(".spare")));
        for round in 0..120 {
            let next = wal.last().index.next();
            let term = wal.hard_state().term.max(Term(1));
            let hard_state = HardState { term, ..wal.hard_state() };
            wal.append(Some(&hard_state), &[command(next.0, term.0, 100)]).unwrap();
            wal.sync().unwrap();
            // In the first rounds, spares are created and reused one by one. Later, all of them are
            // needed.
            if round < 60 {
                wal.compact(next).unwrap();
            }
        }
    }
    assert!(with_spare > 0, "no crash left a spare");
}

#[test]
fn freed_segments_that_come_back_in_any_order_do_no_harm() {
    let mut log = log_after(&[Op::Vote, append(0, 30, 100), Op::Sync]);
    let before = log.disk.fork();
    log.apply_all(&[Op::Compact { share: 16 }]).unwrap();
    let kept = segments(&log.disk);
    for come_back in 0..1u32 << 5 {
        let disk = before.fork();
        let last = kept.last().unwrap();
        let file = disk.open(last).unwrap();
        file.write_at(0, &log.disk.bytes_of(last).unwrap()).unwrap();
        for (number, name) in segments(&disk).iter().enumerate().filter(|(_, name)| !kept.contains(name)) {
            if come_back & (1 << number) == 0 {
                disk.delete_file(name);
            }
        }
        let (mut wal, _) = recover(&disk).unwrap();
        assert_eq!(State::of(&mut wal), *log.now());
        assert_eq!(segments(&disk).len(), kept.len(), "obsolete segments are freed");
    }
}

#[test]
fn a_log_of_another_cluster_is_refused_and_left_as_it_is() {
    let (disk, _) = left_behind(&[]);
    let steps = disk.steps();
    let error = LockedLog::open(Box::new(disk.clone()), 77, SMALL).unwrap().recover().unwrap_err();
    assert!(matches!(error, WalError::OtherCluster { found: CLUSTER, expected: 77, .. }), "{error}");
    assert_eq!(disk.steps(), steps);
}

#[test]
fn a_file_cut_short_is_damage() {
    for bytes in [0, 10, 64, 1000] {
        let (disk, _) = left_behind(&[]);
        let name = segments(&disk).pop().unwrap();
        let content = disk.bytes_of(&name).unwrap();
        let file = disk.create(&name, bytes).unwrap();
        file.write_at(0, &content[..bytes as usize]).unwrap();
        assert!(matches!(recover(&disk).unwrap_err(), WalError::Corrupt { .. }));
    }
}

#[test]
fn segments_exchanged_are_damage() {
    let (disk, _) = left_behind(&[]);
    let names = segments(&disk);
    disk.rename(&names[0], "other").unwrap();
    disk.rename(&names[1], &names[0]).unwrap();
    disk.rename("other", &names[1]).unwrap();
    assert!(matches!(recover(&disk).unwrap_err(), WalError::Corrupt { .. }));
}

#[test]
fn files_that_do_not_belong_to_the_log_are_ignored_and_kept() {
    let (disk, states) = left_behind(&[]);
    for name in ["notes.txt", "1.wal", "zzzzzzzz.wal", "0000000A.wal"] {
        disk.create(name, 10).unwrap();
    }
    let (mut wal, _) = recover(&disk).unwrap();
    assert_eq!(State::of(&mut wal), states[1]);
    assert_eq!(disk.list().unwrap().iter().filter(|name| disk.open(name).unwrap().size().unwrap() == 10).count(), 4);
}

#[test]
fn after_a_failed_sync_every_call_is_refused_and_what_it_lost_is_gone() {
    let mut log = log_after(&[Op::Vote, append(0, 3, 50), Op::Sync]);
    let synced = log.now().clone();
    log.apply_all(&[append(0, 1, 50)]).unwrap();
    log.disk.fail_next_sync();
    let wal = log.wal();
    assert!(matches!(wal.sync(), Err(WalError::Io { operation: "sync", .. })));
    assert!(matches!(wal.sync(), Err(WalError::Halted)));
    assert!(matches!(wal.append(None, &[]), Err(WalError::Halted)));
    assert!(matches!(wal.read(Index(1), Index(1), 1), Err(WalError::Halted)));
    assert!(matches!(wal.compact(Index(1)), Err(WalError::Halted)));
    assert!(matches!(wal.reset(at(9, 9)), Err(WalError::Halted)));
    let syncs = log.disk.syncs();
    assert!(matches!(log.wal.take().unwrap().close(), Err(WalError::Halted)));
    assert_eq!(log.disk.syncs(), syncs, "nothing is retried");
    log.disk.crash();
    let (mut wal, _) = recover(&log.disk).unwrap();
    assert_eq!(State::of(&mut wal), synced);
}

#[test]
fn a_full_disk_is_reported_and_no_synced_entry_is_lost() {
    let mut log = TestLog::new(MemDisk::new(), SMALL);
    log.disk.limit_bytes(Some(2 * SMALL.segment_bytes));
    log.apply_all(&[Op::Vote, append(0, 5, 100), Op::Sync]).unwrap();
    let error = log.apply_all(&vec![append(0, 1, 100); 20]).unwrap_err();
    assert!(matches!(error, WalError::Full { operation: "create", .. }), "{error}");
    assert!(matches!(log.wal().sync(), Err(WalError::Halted)));
    log.wal = None;
    log.disk.crash();
    log.start().unwrap();
}

#[test]
fn d5_a_read_error_is_not_reported_as_a_damaged_log() {
    let (disk, states) = left_behind(&[]);
    disk.fail_reads(true);
    assert!(matches!(recover(&disk).unwrap_err(), WalError::Io { operation: "read", .. }));
    disk.fail_reads(false);
    let (mut wal, _) = recover(&disk).unwrap();
    assert_eq!(State::of(&mut wal), states[1]);
    disk.fail_reads(true);
    assert!(matches!(wal.read(wal.last().index, wal.last().index, 1), Err(WalError::Io { .. })));
    assert!(matches!(wal.sync(), Err(WalError::Halted)), "the log halts after a read error");
}

#[test]
fn an_entry_damaged_while_the_log_is_open_is_never_served() {
    let mut log = log_after(&[Op::Vote, append(0, 1, 100), Op::Sync]);
    let name = segments(&log.disk).pop().unwrap();
    // Find a place in the payload of the command.
    let content = log.disk.bytes_of(&name).unwrap();
    let text = content.windows(7).position(|bytes| bytes == b"command").unwrap();
    log.disk.flip_bit(&name, text as u64, 3);
    assert!(matches!(log.wal().read(Index(1), Index(1), 1000), Err(WalError::Corrupt { .. })));
}

#[test]
fn two_logs_never_share_a_folder() {
    let disk = MemDisk::new();
    let (wal, _) = recover(&disk).unwrap();
    assert!(matches!(recover(&disk).unwrap_err(), WalError::Locked { .. }));
    drop(wal);
    recover(&disk).unwrap();
}

#[test]
fn an_entry_outside_the_log_is_refused_without_halting_it() {
    let mut log = log_after(&[Op::Vote, append(0, 3, 50), Op::Reset { ahead: 7 }, append(0, 2, 50)]);
    let wal = log.wal();
    for (from, to) in [(0, 11), (10, 11), (13, 13), (12, 11)] {
        assert!(matches!(wal.read(Index(from), Index(to), 1000), Err(WalError::NotInLog { .. })), "{from} to {to}");
    }
    assert_eq!(wal.read(Index(11), Index(99), 1000).unwrap().len(), 2);
    assert_eq!(wal.read(Index(11), Index(12), 0).unwrap().len(), 1, "at least one");
}

#[test]
fn the_largest_entry_gets_a_segment_of_its_own_and_comes_back() {
    let disk = MemDisk::new();
    let options = Options { segment_bytes: 1 << 20, sync: true };
    let (mut wal, _) = LockedLog::open(Box::new(disk.clone()), CLUSTER, options.clone()).unwrap().recover().unwrap();
    let entries = [command(1, 1, 10), command(2, 1, ENTRY_BYTES_MAX), command(3, 1, 10)];
    wal.append(Some(&HardState { term: Term(1), vote: None }), &entries).unwrap();
    wal.sync().unwrap();
    drop(wal);
    disk.crash();
    let (mut wal, recovered) = LockedLog::open(Box::new(disk), CLUSTER, options).unwrap().recover().unwrap();
    assert_eq!(recovered.last, at(3, 1));
    for index in 1..=3 {
        assert!(wal.read(Index(index), Index(index), 1).unwrap()[0] == entries[index as usize - 1]);
    }
    wal.compact(Index(3)).unwrap();
    assert!(wal.bytes_on_disk() <= 3 << 20, "an oversized segment is removed when it is freed");
}

#[test]
#[should_panic(expected = "committed")]
fn what_was_compacted_is_never_overwritten() {
    let mut log = log_after(&[Op::Vote, Op::Reset { ahead: 7 }]);
    let _ = log.wal().append(None, &[command(7, 1, 1)]);
}

#[test]
#[should_panic(expected = "without a gap")]
fn appending_after_a_gap_panics() {
    let mut log = log_after(&[Op::Vote, append(0, 2, 10)]);
    let _ = log.wal().append(None, &[command(4, 1, 1)]);
}

#[test]
#[should_panic(expected = "vote is never changed")]
fn changing_the_vote_within_a_term_panics() {
    let mut log = log_after(&[Op::Vote]);
    let _ = log.wal().append(Some(&HardState { term: Term(1), vote: None }), &[]);
}
