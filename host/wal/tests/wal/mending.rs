//! Repair of damaged logs: what is still known about them, which entries are copied, and that a
//! crash during the repair loses neither the damaged files nor the record of the loss.

use crate::support;
use crate::support::{CLUSTER, Op, SMALL, State, TestLog, at, recover, segments};
use outboard_raft::Position;
use outboard_raft::SplitMix64;
use outboard_wal::{
    CrashOutcome, DamagedLog, DataLoss, Disk, Inspection, LockedLog, MemDisk, Options, Recovered, Wal, WalError,
};

/// The time at which losses are discovered.
const AT: u64 = 1_000;

/// Creates a log with several segments, an overwrite, votes, a compaction and more than one epoch.
/// It is closed, so recovery knows that all of it was durable.
fn closed_log() -> (MemDisk, State) {
    let append = |back, count, bytes| Op::Append { back, count, bytes };
    let mut log = TestLog::new(MemDisk::new(), SMALL);
    let ops = [
        Op::Vote,
        append(0, 8, 100),
        Op::Sync,
        append(3, 4, 60),
        Op::Sync,
        Op::Compact { share: 6 },
        append(0, 5, 90),
        Op::Restart,
        Op::VoteLate,
        append(2, 7, 70),
        Op::Vote,
        Op::Sync,
    ];
    log.apply_all(&ops).expect("every operation succeeds");
    let state = log.now().clone();
    log.wal.take().expect("the log is open").close().expect("closing succeeds");
    (log.disk, state)
}

fn inspect(disk: &MemDisk) -> Inspection {
    LockedLog::open(Box::new(disk.clone()), CLUSTER, SMALL).expect("not locked").inspect().expect("readable")
}

fn damaged(disk: &MemDisk) -> Option<DamagedLog> {
    match inspect(disk) {
        Inspection::Intact(_) => None,
        Inspection::Damaged(damaged) => Some(damaged),
    }
}

/// Damages every byte of every segment in turn, and calls `check` if recovery detects the damage.
fn for_each_damage(disk: &MemDisk, mut check: impl FnMut(&MemDisk, DamagedLog)) {
    for name in segments(disk) {
        for offset in 0..SMALL.segment_bytes {
            let disk = disk.fork();
            assert!(disk.flip_bit(&name, offset, (offset % 8) as u8));
            if let Some(found) = damaged(&disk) {
                check(&disk, found);
            }
        }
    }
}

fn entries_after(state: &State, base: Position) -> State {
    let entries = state.entries.iter().filter(|entry| entry.index > base.index).cloned().collect();
    State { hard_state: state.hard_state, base, entries }
}

fn has_quarantined(disk: &MemDisk) -> bool {
    disk.list().expect("an in-memory disk can be listed").iter().any(|name| name.ends_with(".damaged"))
}

#[test]
fn the_end_of_a_damaged_log_is_reported_correctly_or_not_at_all() {
    let (disk, state) = closed_log();
    assert!(segments(&disk).len() >= 3);
    let mut known = 0;
    let mut unknown = 0;
    for_each_damage(&disk, |_, damaged| match damaged.tail() {
        Some(tail) => {
            assert_eq!((tail.last, tail.hard_state), (state.last(), state.hard_state));
            assert!(tail.after.index >= state.base.index);
            assert!(damaged.before().is_none_or(|before| before.index <= tail.last.index));
            known += 1;
        }
        None => unknown += 1,
    });
    assert!(known > 1_000 && unknown < known / 10, "{known} known, {unknown} unknown");
}

#[test]
fn with_damage_in_several_places_the_end_of_the_log_is_reported_correctly_or_not_at_all() {
    let (disk, state) = closed_log();
    let names = segments(&disk);
    let mut random = SplitMix64::new(7);
    for _ in 0..3_000 {
        let disk = disk.fork();
        for _ in 0..2 + random.below(3) {
            let name = &names[random.below(names.len() as u64) as usize];
            disk.flip_bit(name, random.below(SMALL.segment_bytes), random.below(8) as u8);
        }
        if let Some(tail) = damaged(&disk).and_then(|damaged| damaged.tail()) {
            assert_eq!((tail.last, tail.hard_state), (state.last(), state.hard_state));
        }
    }
}

/// When recovery cuts off a tail, old batches remain after the cut. They must not be mistaken for
/// the end of the log, even if everything in the next epoch is damaged.
#[test]
fn old_batches_after_a_truncated_tail_are_not_mistaken_for_the_end_of_the_log() {
    let options = Options { segment_bytes: 4 << 10, sync: true };
    let mut log = TestLog::new(MemDisk::new(), options.clone());
    let append = || Op::Append { back: 0, count: 1, bytes: 10 };
    log.apply_all(&[Op::Vote, append(), Op::Sync]).expect("every operation succeeds");
    for _ in 0..8 {
        log.apply(&append()).expect("the append succeeds");
    }
    log.wal = None;
    // The crash loses the first unsynced write, so the later ones remain after the cut.
    let mut fates = [CrashOutcome::Lost].into_iter();
    log.disk
        .crash_with(|_, bytes| if bytes > 0 { fates.next().unwrap_or(CrashOutcome::Kept) } else { CrashOutcome::Kept });
    let name = segments(&log.disk).pop().expect("a segment");
    let cut = log.disk.bytes_of(&name).expect("the file exists");
    let (mut wal, _) = support::recover_with(&log.disk, &options).expect("a torn tail");
    let hard_state = outboard_raft::HardState { term: outboard_raft::Term(9), vote: None };
    wal.append(Some(&hard_state), &[]).expect("the append succeeds");
    wal.close().expect("closing succeeds");
    let after = log.disk.bytes_of(&name).expect("the file exists");
    // Damage every byte of the three batches in the second epoch, and the end of the batch before
    // them. The zeros ahead of them never reached the disk.
    let first = (0..after.len()).find(|at| cut.get(*at) != after.get(*at)).expect("the second epoch was written");
    let behind = first + 3 * 96;
    let file = log.disk.open(&name).expect("the file exists");
    file.write_at(behind as u64, &cut[behind..]).expect("the write succeeds");
    file.sync().expect("the sync succeeds");
    for offset in first - 100..behind {
        log.disk.flip_bit(&name, offset as u64, 0);
    }
    let damaged = damaged(&log.disk).expect("a later batch shows that the damaged data was durable");
    assert_eq!(damaged.tail(), None);
    assert_eq!(damaged.hard_state().term, outboard_raft::Term(1), "the batches of the first epoch are still readable");
}

/// The missing part of the last segment may have contained more entries, so it is unknown where the
/// log ended. If an earlier segment is truncated, the last one still shows the end.
#[test]
fn a_truncated_last_segment_hides_the_end_of_the_log_and_an_earlier_one_does_not() {
    let (disk, state) = closed_log();
    let names = segments(&disk);
    let (last, earlier) = names.split_last().expect("several segments");
    for size in 0..SMALL.segment_bytes {
        let disk = disk.fork();
        assert!(disk.truncate_file(last, size));
        assert_eq!(damaged(&disk).expect("the file has the wrong size").tail(), None, "cut to {size}");
    }
    for name in earlier {
        for size in (0..SMALL.segment_bytes).step_by(7) {
            let disk = disk.fork();
            assert!(disk.truncate_file(name, size));
            let tail = damaged(&disk).expect("the file has the wrong size").tail().expect("the last segment is intact");
            assert_eq!((tail.last, tail.hard_state), (state.last(), state.hard_state), "{name} cut to {size}");
        }
    }
}

#[test]
fn a_repair_reports_no_loss_if_the_tables_contain_all_unreadable_entries() {
    let (disk, state) = closed_log();
    for_each_damage(&disk, |disk, damaged| {
        let Some(tail) = damaged.tail() else { return };
        let base = tail.after;
        let (mut wal, recovered) = damaged.repair(base, tail.hard_state, AT, false, Some(tail.last)).expect("repaired");
        assert_eq!(State::of(&mut wal), entries_after(&state, base));
        support::check(&entries_after(&state, base), &recovered);
        assert_eq!(recovered.loss, None);
        drop(wal);
        disk.crash();
        let (mut wal, recovered) = recover(disk).expect("a repaired log is intact");
        assert_eq!((State::of(&mut wal), recovered.loss), (entries_after(&state, base), None));
        assert!(!has_quarantined(disk));
        wal.append(None, &[support::command(wal.last().index.0 + 1, wal.last().term.0, 50)]).expect("it is writable");
    });
}

/// REGRESSIONS D2: the damaged files and the record that promises may be broken are kept until the
/// caller reports that the node has recovered.
#[test]
fn d2_every_recovery_reports_a_data_loss_and_keeps_the_damaged_files_until_the_loss_is_cleared() {
    let (disk, state) = closed_log();
    let mut before = None;
    for_each_damage(&disk, |disk, damaged| {
        let base = at(state.base.index.0, state.base.term.0);
        let last_durable = damaged.tail().map(|tail| tail.last);
        let hard_state = damaged.tail().map_or(damaged.hard_state(), |tail| tail.hard_state);
        // The tables are older than everything in the log that is readable, so the node has to get
        // all entries again.
        if damaged.tail().is_some_and(|tail| tail.after == base) {
            return;
        }
        let (wal, recovered) = damaged.repair(base, hard_state, AT, true, last_durable).expect("repaired");
        assert_eq!(recovered.loss, Some(DataLoss { loss_id: AT, last_durable }));
        assert_eq!(recovered.last, base);
        drop(wal);
        for _ in 0..2 {
            disk.crash();
            let (_, recovered) = recover(disk).expect("a repaired log is intact");
            assert_eq!(recovered.loss, Some(DataLoss { loss_id: AT, last_durable }));
            assert!(has_quarantined(disk));
        }
        let (mut wal, _) = recover(disk).expect("a repaired log is intact");
        wal.clear_loss().expect("settled");
        assert!(!has_quarantined(disk));
        let next = wal.record_loss(AT - 1, None).expect("noted");
        assert!(next.loss_id > AT, "every loss has its own number, whatever the clock says");
        drop(wal);
        before.get_or_insert(disk.clone());
    });
    let (mut wal, recovered) = recover(&before.expect("some damage was detected")).expect("the log is intact");
    assert_eq!(recovered.loss.map(|loss| loss.last_durable), Some(None));
    wal.clear_loss().expect("settled");
}

/// Checks the log after the machine has stopped during a repair, and completes the repair.
fn after_a_crash_in_mending(disk: &MemDisk, state: &State, base: Position, lost: bool) {
    match inspect(disk) {
        Inspection::Damaged(damaged) => {
            let tail = damaged.tail().expect("the tail is still readable");
            assert_eq!((tail.last, tail.hard_state), (state.last(), state.hard_state));
            let last_durable = Some(state.last());
            let (mut wal, recovered) =
                damaged.repair(base, tail.hard_state, AT, lost, last_durable).expect("the second repair succeeds");
            assert_eq!(recovered.loss.is_some(), lost);
            assert_eq!(State::of(&mut wal), expected(state, base, lost));
        }
        Inspection::Intact(sound) => {
            let (mut wal, recovered): (Wal, Recovered) = sound.resume().expect("recovery succeeds");
            assert_eq!((wal.base(), wal.hard_state()), (base, state.hard_state));
            match recovered.loss {
                Some(loss) => assert_eq!(loss.last_durable, Some(state.last())),
                None => assert_eq!((State::of(&mut wal), lost), (expected(state, base, lost), false)),
            }
        }
    }
}

fn expected(state: &State, base: Position, lost: bool) -> State {
    let whole = entries_after(state, base);
    if lost { State { entries: Vec::new(), ..whole } } else { whole }
}

#[test]
fn a_crash_at_any_step_of_a_repair_leaves_the_damaged_log_or_the_repaired_one() {
    let (disk, state) = closed_log();
    let first = segments(&disk).remove(0);
    let content = disk.bytes_of(&first).expect("the file exists");
    let place = content.windows(7).position(|bytes| bytes == b"command").expect("an entry") as u64;
    disk.flip_bit(&first, place, 2);
    let tail = damaged(&disk).and_then(|damaged| damaged.tail()).expect("the rest is readable");
    let mut crashes = 0;
    for (base, lost) in [(tail.after, false), (state.base, true)] {
        for others in [CrashOutcome::Kept, CrashOutcome::Lost, CrashOutcome::Torn(9)] {
            for step in 0.. {
                let disk = disk.fork();
                let log = damaged(&disk).expect("the log is damaged");
                disk.stop_at(disk.steps() + step, 11);
                let mended = log.repair(base, tail.hard_state, AT, lost, Some(tail.last));
                let done = mended.is_ok();
                assert!(matches!(mended, Ok(_) | Err(WalError::Io { .. })));
                drop(mended);
                disk.crash_with(|_, _| others);
                after_a_crash_in_mending(&disk, &state, base, lost);
                if done {
                    break;
                }
                crashes += 1;
            }
        }
    }
    assert!(crashes > 60, "{crashes}");
}

/// An intact log is replaced because its tables are to be replaced. The files and the record of the
/// loss are kept until the node has recovered everything.
#[test]
fn a_crash_while_an_intact_log_is_discarded_leaves_that_log_or_an_empty_one_with_the_loss_recorded() {
    let (disk, state) = closed_log();
    let last_durable = Some(state.last());
    let mut crashes = 0;
    for others in [CrashOutcome::Kept, CrashOutcome::Lost, CrashOutcome::Torn(9)] {
        for step in 0.. {
            let disk = disk.fork();
            let Inspection::Intact(log) = inspect(&disk) else { panic!("the log is damaged") };
            disk.stop_at(disk.steps() + step, 11);
            let done = log.discard_entries(AT, last_durable).is_ok();
            disk.crash_with(|_, _| others);
            let (mut wal, recovered) = recover(&disk).expect("the log is intact before and after");
            assert_eq!(recovered.hard_state, state.hard_state);
            let is_empty = recovered.last == Position::ZERO;
            assert!(is_empty || !done && State::of(&mut wal) == state, "the crash leaves the old log or the new one");
            assert!(
                !is_empty || recovered.loss == Some(DataLoss { loss_id: AT, last_durable }) && has_quarantined(&disk)
            );
            if done {
                wal.append(None, &[support::command(1, 1, 50)]).expect("it is writable");
                wal.clear_loss().expect("settled");
                assert!(!has_quarantined(&disk));
                break;
            }
            crashes += 1;
        }
    }
    assert!(crashes > 30, "{crashes}");
}

/// Some ids are derived from the epoch and must never repeat. A log that replaces a completely lost
/// one therefore continues in another range of epochs.
#[test]
fn a_log_that_replaces_a_lost_one_reuses_no_epoch() {
    let life_of = |disk: &MemDisk, at: Option<u64>| {
        let Inspection::Intact(mut log) = inspect(disk) else { panic!("the log is damaged") };
        if let Some(at) = at {
            log.record_loss(at).expect("the loss is recorded");
        }
        log.resume().expect("recovery succeeds").0.epoch()
    };
    let first = MemDisk::new();
    let second = MemDisk::new();
    let third = MemDisk::new();
    let mut epochs: Vec<u64> = (0..20).map(|_| life_of(&first, None)).collect();
    for (disk, at) in [(&second, 1_700_000_000_000), (&third, 1_700_000_001_000)] {
        epochs.push(life_of(disk, Some(at)));
        epochs.extend((0..1).map(|_| life_of(disk, None)));
    }
    let count = epochs.len();
    epochs.sort_unstable();
    epochs.dedup();
    assert_eq!(epochs.len(), count, "{epochs:?}");
    assert!(epochs.iter().all(|epoch| *epoch < 1 << 24), "{epochs:?}");
}

/// If a log is missing that should exist, the loss is recorded before a new log is created, so
/// every later start knows about it. Found by the simulator, seed 600172.
#[test]
fn a_crash_while_a_lost_log_is_replaced_leaves_no_log_or_one_with_the_loss_recorded() {
    let begin = |disk: &MemDisk| -> Result<Recovered, WalError> {
        let Inspection::Intact(mut log) = LockedLog::open(Box::new(disk.clone()), CLUSTER, SMALL)?.inspect()? else {
            panic!("an empty directory must not count as damaged")
        };
        if log.is_new() {
            log.record_loss(AT)?;
        }
        log.resume().map(|(_, recovered)| recovered)
    };
    let mut crashes = 0;
    for others in [CrashOutcome::Kept, CrashOutcome::Lost, CrashOutcome::Torn(9)] {
        for step in 0.. {
            let disk = MemDisk::new();
            disk.stop_at(step, 11);
            let done = begin(&disk).is_ok();
            // Stop once more at the same step, and then complete the start.
            disk.crash_with(|_, _| others);
            disk.stop_at(disk.steps() + step, 11);
            drop(begin(&disk));
            disk.crash_with(|_, _| others);
            let loss = begin(&disk).expect("recovery succeeds").loss.expect("the loss is recorded");
            assert!(loss.loss_id >= AT && loss.last_durable.is_none(), "{loss:?}");
            if done {
                break;
            }
            crashes += 1;
        }
    }
    assert!(crashes > 10, "{crashes}");
}
