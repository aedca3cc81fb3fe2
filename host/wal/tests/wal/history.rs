//! Compares the log with a model in random histories. Crashes keep, lose or tear random writes.

use crate::support;
use crate::support::{Op, TestLog};
use outboard_raft::SplitMix64;
use outboard_wal::{CrashOutcome, MemDisk, Options};
use proptest::prelude::*;

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        6 => (0..3usize, 1..4usize, 0..120usize).prop_map(|(back, count, bytes)| Op::Append { back, count, bytes }),
        2 => (0..12usize, 1..14usize, 0..300usize).prop_map(|(back, count, bytes)| Op::Append { back, count, bytes }),
        1 => (0..2usize, 1..3usize, 800..3000usize).prop_map(|(back, count, bytes)| Op::Append { back, count, bytes }),
        1 => Just(Op::Vote),
        1 => Just(Op::VoteLate),
        4 => Just(Op::Sync),
        1 => (0..17usize).prop_map(|share| Op::Compact { share }),
        1 => (-5..20i64).prop_map(|ahead| Op::Reset { ahead }),
        1 => Just(Op::Restart),
        1 => Just(Op::Close),
    ]
}

/// A part of a history, a seed that decides what happens to each unsynced step, and the number of
/// disk steps after which the machine stops.
fn part() -> impl Strategy<Value = (Vec<Op>, u64, u64)> {
    (prop::collection::vec(op(), 1..25), any::<u64>(), 0..60u64)
}

fn crash_outcome(random: &mut SplitMix64, bytes: usize) -> CrashOutcome {
    match random.below(4) {
        0 => CrashOutcome::Lost,
        1 | 2 => CrashOutcome::Kept,
        _ => CrashOutcome::Torn(random.below(bytes as u64 + 1) as usize),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn after_any_crash_the_log_is_one_that_was_written_and_holds_what_was_synced(
        parts in prop::collection::vec(part(), 1..6),
        segment_bytes in 1024..5000u64,
    ) {
        let mut log = TestLog::new(MemDisk::new(), Options { segment_bytes, sync: true });
        for (ops, seed, steps) in parts {
            log.start().expect("recovery succeeds after a crash");
            log.disk.stop_at(log.disk.steps() + steps, usize::MAX);
            // The machine stops during most parts, and after the last operation of some.
            let _ = log.apply_all(&ops);
            log.wal = None;
            let mut random = SplitMix64::new(seed);
            log.disk.crash_with(|_, bytes| crash_outcome(&mut random, bytes));
        }
        log.start().expect("recovery succeeds after a crash");
    }

    #[test]
    fn without_a_crash_the_log_is_the_model(
        ops in prop::collection::vec(op(), 1..80),
        segment_bytes in 1024..5000u64,
        sync in any::<bool>(),
    ) {
        let mut log = TestLog::new(MemDisk::new(), Options { segment_bytes, sync });
        log.apply_all(&ops).expect("every operation succeeds");
        let now = log.now().clone();
        prop_assert_eq!(support::State::of(log.wal()), now);
    }
}
