//! Writes that need far more fuel than their leader has expected defer those behind them.

use super::bench::Bench;
use super::*;
use outboard_wire::entry_limits::{EntryLimits, LimitChange};
use outboard_wire::limits::FUEL_PER_SECOND;
use outboard_wire::limits::writes::{CHEAP_FUEL_MAX, UNAPPLIED_CHEAP_FUEL_MAX};

const SCRIPT: &str = "for step = 1, tonumber(ARGV[1]) do end";

#[test]
fn all_nodes_defer_the_same_writes_however_warm_their_instances_are() {
    let (mut bench, mut random) = (Bench::with_engine(outboard_embedded::REDIS), SplitMix64::new(1));
    bench.apply(Command::Limits(LimitChange::Fit(EntryLimits::default())));
    let mut deferrals = 0;
    for time_ms in 1_000..1_150 {
        // Some of them are close to an overrun.
        let steps = [random.below(100), random.below(100_000), random.below(400_000)][random.below(3) as usize];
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

#[test]
fn a_log_full_of_writes_that_were_taken_for_cheap_lasts_a_quarter_of_a_second_whatever_they_cost() {
    let (mut machine, mut random) = (TestMachine::with_engine(outboard_embedded::REDIS), SplitMix64::new(1));
    machine.apply(Command::Limits(LimitChange::Fit(EntryLimits::default())));
    for power in 11..20 {
        let steps = ((1 << power) + random.below(1 << power)).to_string();
        let write = stamped(1_000 * power, engine_command(&["EVAL", SCRIPT, "0", &steps]));
        let write = TimestampedCommand { expected_kilofuel: 100, ..write };
        (0..UNAPPLIED_CHEAP_FUEL_MAX / CHEAP_FUEL_MAX).for_each(|_| drop(machine.push_stamped(&write)));
        let mut fuel = 0;
        while !machine.queue.is_empty() {
            fuel += machine.drain().fuel;
        }
        assert!(fuel <= FUEL_PER_SECOND / 4, "writes of {steps} steps have used {fuel} fuel");
        machine.apply(Command::Resume);
    }
}
