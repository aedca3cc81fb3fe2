//! Simulates a crash at every step of a history, and after every byte of a write.

use crate::support;
use crate::support::{Op, SMALL, State, TestLog, recover};
use outboard_wal::{CrashOutcome, MemDisk, Options, WalError};

/// A history with every kind of operation and several segments, which are freed, reused,
/// overwritten and reset.
fn history() -> Vec<Op> {
    let append = |back, count, bytes| Op::Append { back, count, bytes };
    vec![
        Op::Vote,
        append(0, 2, 40),
        Op::Sync,
        append(0, 1, 0),
        append(1, 3, 60),
        Op::Sync,
        append(0, 9, 100),
        append(5, 2, 30),
        Op::Sync,
        append(0, 1, 1500),
        Op::VoteLate,
        Op::Sync,
        Op::Compact { share: 15 },
        append(0, 6, 90),
        Op::Restart,
        append(2, 8, 80),
        Op::Sync,
        Op::Compact { share: 16 },
        append(0, 2, 50),
        Op::Reset { ahead: 10 },
        append(0, 3, 70),
        Op::Sync,
        append(0, 10, 110),
        Op::Reset { ahead: -4 },
        append(0, 1, 20),
        Op::Close,
        append(1, 1, 20),
    ]
}

/// Plays the history until the machine stops at this step. Returns `None` if the history ends
/// before.
fn stopped_at(step: u64) -> Option<TestLog> {
    let mut log = TestLog::new(MemDisk::new(), SMALL);
    log.disk.stop_at(step, usize::MAX);
    match log.apply_all(&history()) {
        Ok(()) => None,
        Err(WalError::Io { .. }) => Some(log),
        Err(error) => panic!("the machine stopped at step {step}, and the log returned another error: {error}"),
    }
}

/// Recovers the log twice after a crash, and continues to write to it.
fn recovers(crashed: &MemDisk, log: &TestLog) {
    let mut after = TestLog::new(crashed.clone(), SMALL);
    after.possible = log.possible.clone();
    after.start().expect("recovery succeeds after a crash");
    let recovered = after.now().clone();

    // A second crash that loses everything unsynced must change nothing, because the recovery made
    // its result durable.
    let again = crashed.fork();
    again.crash();
    let (mut wal, told) = recover(&again).expect("a recovered log can be recovered again");
    assert_eq!(State::of(&mut wal), recovered);
    assert_eq!(told.torn_bytes, 0, "the first recovery has cut off the torn tail");

    after.apply_all(&[Op::Append { back: 1, count: 3, bytes: 90 }, Op::Sync]).expect("the log accepts new entries");
    after.wal = None;
    crashed.crash();
    after.start().expect("entries written after a recovery are durable, too");
}

#[test]
fn a_crash_at_every_step_and_byte_keeps_what_was_synced() {
    let mut crashes = 0;
    for step in 0.. {
        let Some(mut log) = stopped_at(step) else { break };
        log.wal = None;
        for others in [CrashOutcome::Kept, CrashOutcome::Lost] {
            let mut longest = None;
            let mut last_bytes = Vec::new();
            for torn in 0.. {
                let crashed = log.disk.fork();
                crashed.crash_with(|at, bytes| {
                    if at != step {
                        return others;
                    }
                    longest = Some(bytes);
                    if torn < bytes { CrashOutcome::Torn(torn) } else { CrashOutcome::Kept }
                });
                // Skip the crash if it leaves the same bytes as the previous one.
                let bytes: Vec<_> = support::segments(&crashed).iter().map(|name| crashed.bytes_of(name)).collect();
                if bytes != last_bytes {
                    recovers(&crashed, &log);
                    crashes += 1;
                }
                last_bytes = bytes;
                if longest.is_none_or(|longest| torn >= longest) {
                    break;
                }
            }
        }
    }
    assert!(crashes > 1000, "the history covers too few different crashes: {crashes}");
}

#[test]
fn the_end_of_the_process_alone_loses_nothing() {
    for step in 0.. {
        let Some(mut log) = stopped_at(step) else { break };
        log.wal = None;
        let written = log.disk.fork();
        recovers(&written, &log);
    }
}

#[test]
fn unsynced_entries_that_a_recovery_has_reported_survive_the_next_crash() {
    let mut log = TestLog::new(MemDisk::new(), SMALL);
    log.apply_all(&[Op::Vote, Op::Append { back: 0, count: 30, bytes: 60 }]).unwrap();
    let written = log.now().clone();
    log.wal = None;
    let (wal, recovered) = recover(&log.disk).unwrap();
    assert_eq!(recovered.last, written.last());
    drop(wal);
    log.disk.crash();
    let (mut wal, _) = recover(&log.disk).unwrap();
    assert_eq!(State::of(&mut wal), written);
}

#[test]
fn a_batch_after_a_truncated_one_does_not_reappear_when_the_gap_is_filled() {
    let append = |bytes| Op::Append { back: 0, count: 1, bytes };
    let mut log = TestLog::new(MemDisk::new(), Options { segment_bytes: 4 << 20, sync: true });
    log.apply_all(&[Op::Vote, append(10), Op::Sync]).unwrap();

    // Write two batches. The disk loses the first one, which is long. Recovery cuts the log there,
    // and the second one remains in the file.
    let long = log.disk.steps();
    log.apply_all(&[append(300_005), append(20)]).unwrap();
    log.wal = None;
    log.disk.crash_with(|step, _| if step == long { CrashOutcome::Lost } else { CrashOutcome::Kept });
    log.start().unwrap();
    assert_eq!(log.now().entries.len(), 1);

    // Together with the first batch of the new epoch, this batch ends exactly where the lost one
    // ended. The crash tears off the zeros after it.
    let filling = log.disk.steps();
    log.apply_all(&[append(300_005 - 96)]).unwrap();
    log.wal = None;
    log.disk.crash_with(
        |step, _| if step == filling { CrashOutcome::Torn(96 + 300_005 - 96 + 35) } else { CrashOutcome::Lost },
    );
    log.start().unwrap();
    assert_eq!(log.now().entries.len(), 2);
}

#[test]
fn d2_recovery_reports_the_size_of_a_torn_tail() {
    let mut log = TestLog::new(MemDisk::new(), SMALL);
    log.apply_all(&[Op::Vote, Op::Sync, Op::Append { back: 0, count: 1, bytes: 90 }]).unwrap();
    log.wal = None;
    log.disk.crash_with(|_, bytes| CrashOutcome::Torn(bytes.min(150)));
    let (_, recovered) = recover(&log.disk).unwrap();
    // A batch header, the header and payload of an entry, and padding to a multiple of eight bytes.
    assert_eq!(recovered.torn_bytes, 96 + 25 + 100 + 3);
}
