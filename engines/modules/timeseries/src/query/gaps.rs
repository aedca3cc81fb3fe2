//! The values of buckets that have no numbers. `last` and `twa` take them from the numbers around.

use outboard_sdk::Result;

use super::selection::Selection;
use crate::aggregate::interpolate;
use crate::samples::{Direction, Sample, Span};

/// A stretch of time without numbers, and the two nearest numbers on each side of it.
#[derive(Copy, Clone)]
pub(super) struct Gap {
    before: [Option<Sample>; 2],
    after: [Option<Sample>; 2],
}

impl Gap {
    /// Finds the gap that contains a time.
    pub(super) fn around(selection: Selection, time_ms: u64) -> Result<Gap> {
        Ok(Gap {
            before: selection.numbers(Span::before(time_ms), Direction::Backward)?,
            after: selection.numbers(Span::since(time_ms), Direction::Forward)?,
        })
    }

    pub(super) fn contains(&self, time_ms: u64) -> bool {
        self.before[0].is_none_or(|before| before.time_ms < time_ms)
            && self.after[0].is_none_or(|after| time_ms <= after.time_ms)
    }

    pub(super) fn has_both_ends(&self) -> bool {
        self.before[0].is_some() && self.after[0].is_some()
    }

    pub(super) fn last(&self) -> f64 {
        self.before[0].map_or(f64::NAN, |before| before.value)
    }

    /// The time-weighted average from `start_ms` to `end_ms`. The first and the last number of a
    /// series reach half of their usual distance beyond themselves.
    pub(super) fn weighted_average(&self, start_ms: u64, end_ms: u64) -> f64 {
        let reach_ms = |near: Sample, far: Sample| near.time_ms.abs_diff(far.time_ms) / 2;
        match (self.before, self.after) {
            ([Some(before), _], [Some(after), _]) => {
                (interpolate(before, after, start_ms).value + interpolate(before, after, end_ms).value) / 2.0
            }
            (_, [Some(near), Some(far)]) if near.time_ms.saturating_sub(end_ms) < reach_ms(near, far) => near.value,
            ([Some(near), Some(far)], _) if start_ms.saturating_sub(near.time_ms) < reach_ms(near, far) => near.value,
            _ => f64::NAN,
        }
    }
}
