//! Writes that need far more fuel than their leader has expected defer those behind them.

use super::bench::Bench;
use super::*;
use outboard_wire::entry_limits::{EntryLimits, LimitChange};

const SCRIPT: &str = "for step = 1, tonumber(ARGV[1]) do end";

#[test]
fn all_nodes_defer_the_same_writes_however_warm_their_instances_are() {
    let (mut bench, mut random) = (Bench::with_engine(outboard_embedded::REDIS), SplitMix64::new(1));
    bench.apply(Command::Limits(LimitChange::Fit(EntryLimits::default())));
    let mut deferrals = 0;
    for time_ms in 1_000..1_150 {
        // Some of them are close to an overrun.
        let steps = [random.below(100), random.below(30_000), random.below(400_000)][random.below(3) as usize];
        let steps = steps.to_string();
        let write = stamped(time_ms, engine_command(&["EVAL", SCRIPT, "0", &steps]));
        if bench.apply_stamped(&TimestampedCommand { expected_kilofuel: 100, ..write }) == Response::Overloaded {
            deferrals += 1;
            bench.apply(Command::Resume);
        }
        if random.below(10) == 0 {
            bench.one.reopen();
        }
    }
    assert!((3..50).contains(&deferrals), "{deferrals}");
    bench.assert_same_state();
}
