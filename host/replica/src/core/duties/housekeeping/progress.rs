//! Tells whether housekeeping advances.
//!
//! The time that it returns does not tell: a backlog of a million keys may have one time. So a step
//! is compared with the one before. It is *in vain* if it has no effect or writes the same again.
//! One that only gives the same records other values may count its own runs, or may have real work
//! in these records, so it is in vain only if the time stands still, and counts less.

use outboard_state::housekeeping::Step;

/// How much a step counts that changes nothing, and one that changes only the same records.
const UNCHANGED: u32 = 5;
const IN_PLACE: u32 = 1;
/// The sum from which work is stuck. Such steps wait for a tick, so that takes at least 1.5 s.
const STUCK: u32 = 150;
/// Number of consecutive steps that have to advance before work is no longer stuck.
const RECOVERY_STEPS: u32 = 30;

/// The comparison of a part's steps.
#[derive(Default)]
pub(super) struct Progress {
    last: Option<Seen>,
    /// The sum for the consecutive steps in vain.
    in_vain: u32,
    /// Number of consecutive steps that have advanced.
    advances: u32,
}

struct Seen {
    places: u64,
    values: u64,
    due_ms: u64,
    /// How long ago that was.
    lag_ms: u64,
}

impl Progress {
    /// Notes a step that has run at `time_ms` and returned `due_ms`. Returns whether it advances.
    pub(super) fn on_step(&mut self, step: &Step, time_ms: u64, due_ms: u64) -> bool {
        let seen = Seen { places: step.places, values: step.values, due_ms, lag_ms: time_ms.saturating_sub(due_ms) };
        let in_vain = match self.last.as_ref().filter(|last| last.places == seen.places && due_ms <= time_ms) {
            _ if !step.has_effects => UNCHANGED,
            Some(last) if last.values == seen.values => UNCHANGED,
            Some(last) if last.due_ms == seen.due_ms || last.lag_ms == seen.lag_ms => IN_PLACE,
            Some(_) | None => 0,
        };
        self.last = Some(seen);
        (self.in_vain, self.advances) = match in_vain {
            0 => (0, self.advances.saturating_add(1)),
            more => (self.in_vain.saturating_add(more), 0),
        };
        in_vain == 0
    }

    pub(super) fn is_stuck(&self) -> bool {
        self.in_vain >= STUCK
    }

    /// A few steps prove nothing: an earlier SDK runs a base and its extension in the same ones.
    pub(super) fn has_recovered(&self) -> bool {
        self.advances >= RECOVERY_STEPS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After how many steps work is stuck. `nth` returns the places, values and due time of a step.
    fn stuck_after(has_effects: bool, nth: impl Fn(u64, u64) -> [u64; 3]) -> Option<u64> {
        let mut progress = Progress::default();
        (1..1_000).find(|&number| {
            let time_ms = 1_000_000 + 50 * number;
            let [places, values, due_ms] = nth(number, time_ms);
            progress.on_step(&Step { has_effects, places, values, ..Step::default() }, time_ms, due_ms);
            progress.is_stuck()
        })
    }

    #[test]
    fn work_that_does_the_same_again_is_stuck() {
        assert_eq!(stuck_after(false, |_, _| [0, 0, 7]), Some(30));
        assert_eq!(stuck_after(false, |number, now| [number, 0, now + 1]), Some(30));
        assert_eq!(stuck_after(true, |_, now| [1, 1, now]), Some(31));
        assert_eq!(stuck_after(true, |number, _| [1, number, 7]), Some(151), "it counts its runs");
        assert_eq!(stuck_after(true, |number, now| [1, number, now - 1]), Some(151));
    }

    #[test]
    fn work_that_is_always_behind_is_not() {
        assert_eq!(stuck_after(true, |number, _| [number, 0, 7]), None, "a backlog with one time");
        assert_eq!(stuck_after(true, |number, _| [1, number, 10 * number]), None, "it falls further behind");
        assert_eq!(stuck_after(true, |number, now| [1, number, now + 10]), None, "it is done each time");
    }
}
