//! Writes that need far more fuel than their leader has expected defer those behind them.

use super::bench::Bench;
use super::*;
use outboard_wire::entry_limits::{EntryLimits, LimitChange};
use outboard_wire::limits::FUEL_PER_SECOND;
use outboard_wire::limits::writes::{
    CHEAP_FUEL_MAX, OVERRUN_FACTOR, OVERRUN_FUEL_MIN, UNAPPLIED_FUEL_MAX, UNAPPLIED_TOTAL_FUEL_MAX,
};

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

/// Returns a call of the script that needs about this fuel.
fn call_with(machine: &mut TestMachine, fuel: u64) -> [String; 4] {
    let call = |steps: u64| ["EVAL", SCRIPT, "0", &steps.to_string()].map(String::from);
    let [_, base, longer] = [0, 0, 10_000].map(|steps| {
        drop(machine.push_stamped(&stamped(1_000, engine_command(&call(steps).each_ref().map(String::as_str)))));
        machine.drain().fuel
    });
    call(fuel.saturating_sub(base) * 10_000 / (longer - base))
}

/// Fills the `room` of a lane with calls that count for the `expected` fuel.
fn fill_lane(machine: &mut TestMachine, time_ms: u64, room: u64, expected: u64, call: &[String; 4]) {
    let words = call.each_ref().map(String::as_str);
    let write = stamped(time_ms, engine_command(&words));
    let write = TimestampedCommand { expected_kilofuel: (expected / 1_000) as u32, ..write };
    (0..room / expected).for_each(|_| drop(machine.push_stamped(&write)));
}

#[test]
fn a_log_whose_lanes_are_both_full_lasts_a_quarter_of_a_second_whatever_the_writes_cost() {
    let (mut machine, mut random) = (TestMachine::with_engine(outboard_embedded::REDIS), SplitMix64::new(1));
    machine.apply(Command::Limits(LimitChange::Fit(EntryLimits::default())));
    let rooms = [UNAPPLIED_FUEL_MAX, UNAPPLIED_TOTAL_FUEL_MAX - UNAPPLIED_FUEL_MAX];

    for round in 0..16 {
        let expected = [CHEAP_FUEL_MAX + 1_000, 1_000_000, 5_000_000, 10_000_000][round as usize / 2 % 4];
        let expected = [CHEAP_FUEL_MAX, expected];
        // The first rounds stay just below an overrun, which is the worst.
        let calls = expected.map(|expected| {
            let allowed = (expected * OVERRUN_FACTOR).max(OVERRUN_FUEL_MIN);
            let fuel =
                if round < 8 { allowed / 100 * 98 } else { (allowed + random.below(allowed)) << random.below(3) };
            call_with(&mut machine, fuel)
        });
        for lane in 0..2 {
            fill_lane(
                &mut machine,
                1_000 * (round + 1),
                rooms[(round as usize + lane) % 2],
                expected[lane],
                &calls[lane],
            );
        }

        let mut fuel = 0;
        while !machine.queue.is_empty() {
            fuel += machine.drain().fuel;
        }
        assert!(fuel <= FUEL_PER_SECOND / 4, "round {round} has used {fuel} fuel");
        machine.apply(Command::Resume);
    }
}
