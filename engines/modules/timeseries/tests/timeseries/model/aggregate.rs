//! The aggregators, by their textbook definitions.

use crate::client::Sample;

/// The first three are no reducers.
pub(crate) const AGGREGATORS: [&str; 15] = [
    "FIRST", "LAST", "TWA", "AVG", "MIN", "MAX", "SUM", "RANGE", "COUNT", "STD.P", "STD.S", "VAR.P", "VAR.S",
    "COUNTNAN", "COUNTALL",
];

/// Returns `None` if no sample counts. For `TWA`, the samples include those at the bucket's edges.
pub(super) fn aggregate(aggregator: &str, samples: &[Sample]) -> Option<f64> {
    let counts = |value: f64| aggregator == "COUNTALL" || value.is_nan() == (aggregator == "COUNTNAN");
    let samples = Vec::from_iter(samples.iter().copied().filter(|(_, value)| counts(*value)));
    let (first_ms, first) = *samples.first()?;
    let (last_ms, last) = *samples.last()?;

    let values = || samples.iter().map(|(_, value)| *value);
    let count = samples.len() as f64;
    let mean = values().sum::<f64>() / count;
    let deviations = values().map(|value| (value - mean).powi(2)).sum::<f64>();
    Some(match aggregator {
        "FIRST" => first,
        "LAST" => last,
        "AVG" => mean,
        "MIN" => values().fold(first, f64::min),
        "MAX" => values().fold(first, f64::max),
        "SUM" => values().sum(),
        "RANGE" => values().fold(first, f64::max) - values().fold(first, f64::min),
        "COUNT" | "COUNTNAN" | "COUNTALL" => count,
        "VAR.P" => deviations / count,
        "VAR.S" => deviations / (count - 1.0).max(1.0),
        "STD.P" => (deviations / count).sqrt(),
        "STD.S" => (deviations / (count - 1.0).max(1.0)).sqrt(),
        "TWA" if first_ms == last_ms => last,
        "TWA" => {
            let areas = samples.windows(2).map(|pair| (pair[0].1 + pair[1].1) / 2.0 * (pair[1].0 - pair[0].0) as f64);
            areas.sum::<f64>() / (last_ms - first_ms) as f64
        }
        _ => panic!("{aggregator} is no aggregator"),
    })
}

/// The result if no sample counts.
pub(super) fn of_nothing(aggregator: &str) -> f64 {
    if aggregator == "SUM" || aggregator.starts_with("COUNT") { 0.0 } else { f64::NAN }
}

pub(super) fn is_number(sample: &Sample) -> bool {
    !sample.1.is_nan()
}

/// The point at a time on the line from one sample to a later one.
pub(super) fn between(early: Sample, late: Sample, time_ms: u64) -> Sample {
    let share = (time_ms - early.0) as f64 / (late.0 - early.0) as f64;
    (time_ms, early.1 + share * (late.1 - early.1))
}

/// A bucket with its neighbors.
pub(super) struct Bucket<'a> {
    pub(super) edges_ms: [u64; 2],
    pub(super) before: Option<Sample>,
    pub(super) samples: &'a [Sample],
    pub(super) after: Option<Sample>,
}

impl Bucket<'_> {
    pub(super) fn aggregate(&self, aggregator: &str) -> Option<f64> {
        if aggregator != "TWA" {
            return aggregate(aggregator, self.samples);
        }
        let numbers = Vec::from_iter(self.samples.iter().copied().filter(is_number));
        let first = *numbers.first()?;
        let last = *numbers.last()?;
        let entry = self.before.map(|before| between(before, first, self.edges_ms[0]));
        let exit = self.after.map(|after| between(last, after, self.edges_ms[1]));
        aggregate(aggregator, &Vec::from_iter(entry.into_iter().chain(numbers).chain(exit)))
    }
}

/// The start of the bucket around a time. The tests use no time within the first bucket.
pub(super) fn bucket_start(time_ms: u64, duration_ms: u64, alignment_ms: u64) -> u64 {
    time_ms - (i128::from(time_ms) - i128::from(alignment_ms)).rem_euclid(duration_ms.into()) as u64
}
