//! Computes an aggregate from samples as they arrive, in constant space.

use outboard_sdk::Field;

use super::Aggregator;
use crate::samples::Sample;

#[derive(Field, Copy, Clone)]
pub(crate) struct Accumulator {
    /// How many samples it has taken. Only `countnan` and `countall` take NaN.
    pub(crate) count: u64,
    pub(crate) total: Total,
}

/// What each aggregator remembers besides the count.
#[derive(Field, Copy, Clone)]
pub(crate) enum Total {
    Min(f64),
    Max(f64),
    Sum(f64),
    Avg(Mean),
    Count,
    First(f64),
    Last(f64),
    Range { min: f64, max: f64 },
    StdP(Moments),
    StdS(Moments),
    VarP(Moments),
    VarS(Moments),
    Twa(Area),
    CountNan,
    CountAll,
}

impl Accumulator {
    pub(crate) fn new(aggregator: Aggregator) -> Accumulator {
        let total = match aggregator {
            Aggregator::Min => Total::Min(f64::INFINITY),
            Aggregator::Max => Total::Max(f64::NEG_INFINITY),
            Aggregator::Sum => Total::Sum(0.0),
            Aggregator::Avg => Total::Avg(Mean::default()),
            Aggregator::Count => Total::Count,
            Aggregator::First => Total::First(f64::NAN),
            Aggregator::Last => Total::Last(f64::NAN),
            Aggregator::Range => Total::Range { min: f64::INFINITY, max: f64::NEG_INFINITY },
            Aggregator::StdP => Total::StdP(Moments::default()),
            Aggregator::StdS => Total::StdS(Moments::default()),
            Aggregator::VarP => Total::VarP(Moments::default()),
            Aggregator::VarS => Total::VarS(Moments::default()),
            Aggregator::Twa => Total::Twa(Area::default()),
            Aggregator::CountNan => Total::CountNan,
            Aggregator::CountAll => Total::CountAll,
        };
        Accumulator { count: 0, total }
    }

    /// Takes samples in ascending or in descending order. `first` and `last` refer to that order.
    pub(crate) fn add(&mut self, samples: &[Sample]) {
        let count = self.count;
        // Each arm has its own loop, so the aggregator is chosen once for all samples.
        self.count = match &mut self.total {
            Total::Min(min) => fold(samples, count, min, |min, sample, _| lesser(min, sample.value)),
            Total::Max(max) => fold(samples, count, max, |max, sample, _| greater(max, sample.value)),
            Total::Sum(sum) => fold(samples, count, sum, |sum, sample, _| sum + sample.value),
            Total::Avg(mean) => fold(samples, count, mean, Mean::with),
            Total::Count => fold(samples, count, &mut (), |(), _, _| ()),
            Total::First(first) => {
                fold(samples, count, first, |first, sample, earlier| if earlier == 0 { sample.value } else { first })
            }
            Total::Last(last) => fold(samples, count, last, |_, sample, _| sample.value),
            Total::Range { min, max } => {
                fold(samples, count, min, |min, sample, _| lesser(min, sample.value));
                fold(samples, count, max, |max, sample, _| greater(max, sample.value))
            }
            Total::StdP(moments) | Total::StdS(moments) | Total::VarP(moments) | Total::VarS(moments) => {
                fold(samples, count, moments, |moments, sample, _| moments.with(sample.value))
            }
            Total::Twa(area) => fold(samples, count, area, Area::with),
            Total::CountNan => count.wrapping_add(samples.iter().filter(|it| it.value.is_nan()).count() as u64),
            Total::CountAll => count.wrapping_add(samples.len() as u64),
        };
    }

    /// The last number that it has taken, if it computes a time-weighted average.
    pub(crate) fn last_weighted(&self) -> Option<Sample> {
        let Total::Twa(area) = self.total else { return None };
        (self.count > 0).then_some(area.last)
    }

    /// The aggregate. Without samples, it is 0 for sums and counts, and otherwise NaN.
    pub(crate) fn result(&self) -> f64 {
        let count = self.count as f64;
        match self.total {
            Total::Count | Total::CountNan | Total::CountAll => count,
            Total::Sum(sum) => sum,
            _ if self.count == 0 => f64::NAN,
            Total::Min(value) | Total::Max(value) | Total::First(value) | Total::Last(value) => value,
            Total::Avg(Mean { value, is_divided: true }) => value,
            Total::Avg(Mean { value, is_divided: false }) => value / count,
            Total::Range { min, max } => max - min,
            Total::StdP(moments) => moments.variance(count).sqrt(),
            Total::StdS(moments) => moments.sample_variance(count).sqrt(),
            Total::VarP(moments) => moments.variance(count),
            Total::VarS(moments) => moments.sample_variance(count),
            Total::Twa(area) => area.mean(),
        }
    }
}

/// Updates a state with each sample that is a number, and returns the new count. `step` also gets
/// the number of earlier samples.
#[inline(always)]
fn fold<S: Copy>(samples: &[Sample], mut count: u64, state: &mut S, step: impl Fn(S, Sample, u64) -> S) -> u64 {
    let mut current = *state;
    for sample in samples {
        if !sample.value.is_nan() {
            current = step(current, *sample, count);
            count = count.wrapping_add(1);
        }
    }
    *state = current;
    count
}

fn lesser(old: f64, new: f64) -> f64 {
    if new < old { new } else { old }
}

fn greater(old: f64, new: f64) -> f64 {
    if new > old { new } else { old }
}

/// The sum of the values, or their mean once the sum would overflow.
#[derive(Field, Copy, Clone, Default)]
pub(crate) struct Mean {
    pub(crate) value: f64,
    pub(crate) is_divided: bool,
}

impl Mean {
    #[inline(always)]
    fn with(self, sample: Sample, earlier: u64) -> Mean {
        let sum = self.value + sample.value;
        if !self.is_divided && sum.abs() <= f64::MAX {
            return Mean { value: sum, is_divided: false };
        }
        let count = earlier as f64 + 1.0;
        let share = if self.is_divided { self.value * (earlier as f64 / count) } else { self.value / count };
        Mean { value: share + sample.value / count, is_divided: true }
    }
}

#[derive(Field, Copy, Clone, Default)]
pub(crate) struct Moments {
    pub(crate) sum: f64,
    pub(crate) squares: f64,
}

impl Moments {
    fn with(self, value: f64) -> Moments {
        Moments { sum: self.sum + value, squares: self.squares + value * value }
    }

    /// It rounds as RedisTimeSeries does, but is never negative.
    fn variance(self, count: f64) -> f64 {
        let mean = self.sum / count;
        let variance = (self.squares - 2.0 * self.sum * self.sum / count + mean * mean * count) / count;
        if variance < 0.0 { 0.0 } else { variance }
    }

    fn sample_variance(self, count: f64) -> f64 {
        if count == 1.0 { 0.0 } else { self.variance(count) * count / (count - 1.0) }
    }
}

/// The area under the straight lines between samples. To reach the edge of a bucket, the caller
/// adds a sample from [`interpolate`].
#[derive(Field, Copy, Clone, Default)]
pub(crate) struct Area {
    pub(crate) sum: f64,
    pub(crate) first_ms: u64,
    pub(crate) last: Sample,
}

impl Area {
    fn with(self, sample: Sample, earlier: u64) -> Area {
        if earlier == 0 {
            return Area { sum: 0.0, first_ms: sample.time_ms, last: sample };
        }
        let width = sample.time_ms.abs_diff(self.last.time_ms) as f64;
        Area { sum: self.sum + (self.last.value + sample.value) * width / 2.0, first_ms: self.first_ms, last: sample }
    }

    fn mean(self) -> f64 {
        match self.last.time_ms.abs_diff(self.first_ms) {
            0 => self.last.value,
            width_ms => self.sum / width_ms as f64,
        }
    }
}

/// The point at a time on the straight line between two samples, which can be in either order.
pub(crate) fn interpolate(one: Sample, other: Sample, time_ms: u64) -> Sample {
    let (early, late) = if one.time_ms < other.time_ms { (one, other) } else { (other, one) };
    let rise = time_ms.saturating_sub(early.time_ms) as f64 * (late.value - early.value);
    Sample { time_ms, value: early.value + rise / (late.time_ms - early.time_ms) as f64 }
}
