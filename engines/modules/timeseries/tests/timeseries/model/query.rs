//! The options of a range, and its result from a plain list of samples.

use super::aggregate::{Bucket, between, bucket_start, is_number, of_nothing};
use crate::client::Sample;

/// A time, and a value for each aggregator.
pub(crate) type Row = (u64, Vec<f64>);

#[derive(Clone, Default)]
pub(crate) struct Query {
    pub(crate) is_reverse: bool,
    pub(crate) from_ms: Option<u64>,
    pub(crate) to_ms: Option<u64>,
    pub(crate) latest: bool,
    pub(crate) only_times: Option<Vec<u64>>,
    pub(crate) only_values: Option<[f64; 2]>,
    pub(crate) count: Option<usize>,
    pub(crate) aggregation: Option<Aggregation>,
}

#[derive(Clone)]
pub(crate) struct Aggregation {
    pub(crate) aggregators: Vec<&'static str>,
    pub(crate) duration_ms: u64,
    /// The word after `ALIGN`, and the time that it means.
    pub(crate) alignment: Option<(String, u64)>,
    /// 0, 1 or 2 for the start, the middle or the end of a bucket.
    pub(crate) reported_halves: u64,
    pub(crate) reports_empty: bool,
}

impl Query {
    /// The arguments for a command that has `keys` lists of aggregators.
    pub(crate) fn arguments(&self, keys: usize) -> String {
        let bound = |time_ms: Option<u64>, open: &str| time_ms.map_or(open.to_owned(), |time_ms| time_ms.to_string());
        let mut words = vec![bound(self.from_ms, "-"), bound(self.to_ms, "+")];
        if self.latest {
            words.push("LATEST".into());
        }
        if let Some(times) = &self.only_times {
            words.push("FILTER_BY_TS".into());
            words.extend(times.iter().map(u64::to_string));
        }
        words.extend(self.only_values.map(|[min, max]| format!("FILTER_BY_VALUE {min} {max}")));
        words.extend(self.count.map(|count| format!("COUNT {count}")));
        if let Some(aggregation) = &self.aggregation {
            words.extend(aggregation.alignment.as_ref().map(|(word, _)| format!("ALIGN {word}")));
            let lists = vec![aggregation.aggregators.join(","); keys].join(" ");
            words.push(format!("AGGREGATION {lists} {}", aggregation.duration_ms));
            words.push(["", "BUCKETTIMESTAMP mid", "BUCKETTIMESTAMP +"][aggregation.reported_halves as usize].into());
            if aggregation.reports_empty {
                words.push("EMPTY".into());
            }
        }
        words.join(" ")
    }

    /// All rows in ascending order. `latest` is the open bucket of a compaction.
    pub(super) fn rows(&self, stored: &[Sample], latest: Option<Sample>) -> Vec<Row> {
        let passes = |(time_ms, value): &Sample| {
            self.only_times.as_ref().is_none_or(|times| times.contains(time_ms))
                && self.only_values.is_none_or(|[min, max]| (min..=max).contains(value))
        };
        let span = self.from_ms.unwrap_or(0)..=self.to_ms.unwrap_or(u64::MAX);
        let latest = latest.filter(|(time_ms, _)| self.latest && span.contains(time_ms));
        let passing = Vec::from_iter(stored.iter().copied().chain(latest).filter(passes));
        let inside = Vec::from_iter(passing.iter().copied().filter(|(time_ms, _)| span.contains(time_ms)));
        match &self.aggregation {
            None => inside.into_iter().map(|(time_ms, value)| (time_ms, vec![value])).collect(),
            Some(aggregation) => {
                let numbers = Vec::from_iter(stored.iter().copied().filter(passes).filter(is_number));
                self.buckets(aggregation, &inside, &passing, &numbers)
            }
        }
    }

    /// Applies the direction and the count.
    pub(super) fn arrange(&self, mut rows: Vec<Row>) -> Vec<Row> {
        if self.is_reverse {
            rows.reverse();
        }
        rows.truncate(self.count.unwrap_or(usize::MAX));
        rows
    }

    fn buckets(
        &self,
        aggregation: &Aggregation,
        inside: &[Sample],
        passing: &[Sample],
        numbers: &[Sample],
    ) -> Vec<Row> {
        let Aggregation { duration_ms, reports_empty, .. } = *aggregation;
        let alignment_ms = aggregation.alignment.as_ref().map_or(0, |(_, time_ms)| *time_ms);
        let Some(((first_ms, _), (last_ms, _))) = passing.first().zip(passing.last()) else { return Vec::new() };
        let from_ms = self.from_ms.unwrap_or(0);
        let to_ms = self.to_ms.unwrap_or(u64::MAX);

        let mut rows = Vec::new();
        let first_start_ms = bucket_start(from_ms.max(*first_ms), duration_ms, alignment_ms);
        for start_ms in (first_start_ms..=to_ms.min(*last_ms)).step_by(duration_ms as usize) {
            let end_ms = start_ms + duration_ms;
            let [first, end] = [start_ms, end_ms].map(|edge_ms| inside.partition_point(|it| it.0 < edge_ms));
            let earlier = &numbers[..numbers.partition_point(|it| it.0 < start_ms.max(from_ms))];
            let later = &numbers[numbers.partition_point(|it| it.0 < end_ms && it.0 <= to_ms)..];
            // Within the range, a line of `TWA` comes only from the last number of the previous
            // bucket, and leads only to the very next sample.
            let neighbor = |index: Option<usize>, is_behind: bool, outer: Option<&Sample>| {
                let Some(nearest) = index.and_then(|index| inside.get(index)) else { return outer.copied() };
                let start_of = |sample: &Sample| bucket_start(sample.0, duration_ms, alignment_ms);
                let [low, high] =
                    [0, 1].map(|more| inside.partition_point(|it| start_of(it) < start_of(nearest) + more));
                let candidates = if is_behind { &inside[low..high] } else { &[*nearest] };
                candidates.iter().copied().filter(is_number).min_by_key(|it| it.0.abs_diff(start_ms))
            };
            let bucket = Bucket {
                edges_ms: [start_ms.max(from_ms), end_ms.min(to_ms)],
                before: neighbor(first.checked_sub(1), !self.is_reverse, earlier.last()),
                samples: &inside[first..end],
                after: neighbor(Some(end), self.is_reverse, later.first()),
            };

            // Empty buckets are reported only between samples.
            let is_between = (end > 0 && first < inside.len()) || !(earlier.is_empty() || later.is_empty());
            let results = Vec::from_iter(aggregation.aggregators.iter().map(|name| (name, bucket.aggregate(name))));
            if results.iter().any(|(_, result)| result.is_some()) || (reports_empty && is_between) {
                let values =
                    results.iter().map(|(name, it)| it.unwrap_or_else(|| of_gap(name, &bucket, earlier, later)));
                rows.push((start_ms + duration_ms * aggregation.reported_halves / 2, values.collect()));
            }
        }
        rows
    }
}

/// The value of a bucket without numbers.
fn of_gap(aggregator: &str, bucket: &Bucket<'_>, earlier: &[Sample], later: &[Sample]) -> f64 {
    let [start_ms, end_ms] = bucket.edges_ms;
    match (aggregator, earlier, later) {
        ("LAST", [.., before], _) => before.1,
        ("TWA", [.., before], [after, ..]) => {
            (between(*before, *after, start_ms).1 + between(*before, *after, end_ms).1) / 2.0
        }
        // The outermost number reaches half as far as the distance to its neighbor.
        ("TWA", [], [after, next, ..]) if end_ms + (next.0 - after.0) / 2 > after.0 => after.1,
        ("TWA", [.., previous, before], []) if before.0 + (before.0 - previous.0) / 2 > start_ms => before.1,
        _ => of_nothing(aggregator),
    }
}
