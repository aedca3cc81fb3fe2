//! Turns the samples of a query into one row for each bucket.

use outboard_sdk::Result;

use super::Aggregation;
use super::gaps::Gap;
use super::selection::{Cursor, Selection};
use crate::aggregate::{Accumulator, Aggregator, Total, interpolate};
use crate::limits::{EMPTY_BUCKETS_MAX, REPLY_TOO_LARGE};
use crate::samples::{Direction, Sample, Span, TIME_MAX};

pub(super) struct Aggregated<'a> {
    selection: Selection<'a>,
    cursor: Cursor<'a>,
    aggregation: &'a Aggregation,
    aggregators: &'a [Aggregator],
    accumulators: Vec<Accumulator>,
    /// The part of the range that no row has covered yet.
    rest: Span,
    /// Whether a bucket with samples has been read.
    has_begun: bool,
    /// For `twa`, the number from which a line leads into the next bucket.
    previous: Option<Sample>,
    /// The gap that was last needed.
    gap: Option<Gap>,
}

impl<'a> Aggregated<'a> {
    pub(super) fn new(
        selection: Selection<'a>,
        cursor: Cursor<'a>,
        aggregation: &'a Aggregation,
        position: usize,
    ) -> Aggregated<'a> {
        let aggregators = &aggregation.aggregators[position];
        Aggregated {
            selection,
            cursor,
            aggregation,
            aggregators,
            accumulators: Vec::with_capacity(aggregators.len()),
            rest: selection.query.span,
            has_begun: false,
            previous: None,
            gap: None,
        }
    }

    /// Fills in the values of the next row, and returns its time.
    pub(super) fn next(&mut self, values: &mut [f64]) -> Result<Option<u64>> {
        loop {
            let first = self.cursor.peek()?.first().copied();
            let filled = first.map(|first| self.aggregation.buckets.around(first.time_ms));
            let empty = if self.aggregation.wants_empty { self.empty_bucket_before(filled)? } else { None };
            self.reset();
            let bucket = match (empty, filled.zip(first)) {
                (Some(empty), _) => empty,
                (None, Some((filled, first))) => {
                    self.fill(filled, first)?;
                    filled
                }
                (None, None) => return Ok(None),
            };
            let (_, exit_ms) = self.in_order(bucket.from_ms, bucket.to_ms);
            self.rest = self.rest.within(Span::beyond(exit_ms, self.direction()));
            if self.aggregation.wants_empty || self.accumulators.iter().any(|accumulator| accumulator.count > 0) {
                self.results(bucket, values)?;
                return Ok(Some(bucket.from_ms.saturating_add(self.aggregation.offset_ms).min(TIME_MAX)));
            }
        }
    }

    fn direction(&self) -> Direction {
        self.selection.query.direction
    }

    /// Puts an earlier and a later time in the order in which the query reaches them.
    fn in_order(&self, early_ms: u64, late_ms: u64) -> (u64, u64) {
        if self.direction() == Direction::Forward { (early_ms, late_ms) } else { (late_ms, early_ms) }
    }

    /// The times between which `twa` averages a bucket.
    fn edges(&self, bucket: Span) -> (u64, u64) {
        let range = self.selection.query.span;
        (bucket.from_ms.max(range.from_ms), bucket.to_ms.saturating_add(1).min(range.to_ms))
    }

    /// For `EMPTY`: the next bucket, if it comes before the next bucket with samples. At either end
    /// of the range, empty buckets count only if the series has numbers on both sides of them.
    fn empty_bucket_before(&mut self, filled: Option<Span>) -> Result<Option<Span>> {
        let (next_ms, end_ms) = self.in_order(self.rest.from_ms, self.rest.to_ms);
        if self.rest.is_empty() || filled.is_some_and(|filled| filled.contains(next_ms)) {
            return Ok(None);
        }
        let bucket = self.aggregation.buckets.around(next_ms);
        let is_inner = self.has_begun && filled.is_some();
        if !is_inner && !self.gap_at(bucket)?.has_both_ends() {
            return Ok(None);
        }
        if self.has_too_many_buckets(next_ms, filled.map_or(end_ms, |filled| filled.from_ms)) {
            return Err(REPLY_TOO_LARGE);
        }
        Ok(Some(bucket))
    }

    /// For `EMPTY`: fails at once if the buckets from the first to the last sample are too many.
    fn check_extent(&self, first: Sample) -> Result<()> {
        let range = self.selection.query.span;
        if !self.has_too_many_buckets(range.from_ms, range.to_ms) {
            return Ok(());
        }
        let last = self.selection.cursor(range, self.direction().reversed()).next()?.unwrap_or(first);
        if self.has_too_many_buckets(first.time_ms, last.time_ms) { Err(REPLY_TOO_LARGE) } else { Ok(()) }
    }

    fn has_too_many_buckets(&self, one_ms: u64, other_ms: u64) -> bool {
        let buckets = one_ms.abs_diff(other_ms) / self.aggregation.buckets.duration_ms;
        buckets.min(self.selection.query.count) > EMPTY_BUCKETS_MAX
    }

    fn gap_at(&mut self, bucket: Span) -> Result<Gap> {
        let (start_ms, _) = self.edges(bucket);
        let gap = match self.gap.filter(|gap| gap.contains(start_ms)) {
            Some(gap) => gap,
            None => Gap::around(self.selection, start_ms)?,
        };
        Ok(*self.gap.insert(gap))
    }

    fn reset(&mut self) {
        self.accumulators.clear();
        for aggregator in self.aggregators {
            self.accumulators.push(Accumulator::new(match (self.direction(), *aggregator) {
                (Direction::Backward, Aggregator::First) => Aggregator::Last,
                (Direction::Backward, Aggregator::Last) => Aggregator::First,
                (_, aggregator) => aggregator,
            }));
        }
    }

    /// Passes the samples of a bucket to the accumulators. `first` is the first of these samples.
    fn fill(&mut self, bucket: Span, first: Sample) -> Result<()> {
        let (start_ms, end_ms) = self.edges(bucket);
        let (entry_ms, exit_ms) = self.in_order(start_ms, end_ms);
        let is_weighted = self.aggregators.contains(&Aggregator::Twa);
        if is_weighted && !self.has_begun {
            self.previous = self.number_beyond(first, self.direction().reversed())?;
        }
        if self.aggregation.wants_empty && !self.has_begun {
            self.check_extent(first)?;
        }
        self.has_begun = true;
        let next = loop {
            let batch = self.cursor.peek()?;
            let samples = &batch[..batch.partition_point(|sample| bucket.contains(sample.time_ms))];
            if let Some(previous) = self.previous
                && let Some(number) = samples.iter().find(|sample| !sample.value.is_nan())
            {
                add_weighted(&mut self.accumulators, interpolate(previous, *number, entry_ms));
                self.previous = None;
            }
            for accumulator in &mut self.accumulators {
                accumulator.add(samples);
            }
            let next = batch.get(samples.len()).copied();
            let count = samples.len();
            self.cursor.skip(count);
            if next.is_some() || count == 0 {
                break next;
            }
        };
        self.previous = self.accumulators.iter().find_map(Accumulator::last_weighted);
        if let Some(last) = self.previous {
            let next = if next.is_some() { next } else { self.number_beyond(last, self.direction())? };
            if let Some(next) = next {
                add_weighted(&mut self.accumulators, interpolate(last, next, exit_ms));
            }
        }
        Ok(())
    }

    fn number_beyond(&self, sample: Sample, direction: Direction) -> Result<Option<Sample>> {
        let [number] = self.selection.numbers(Span::beyond(sample.time_ms, direction), direction)?;
        Ok(number)
    }

    fn results(&mut self, bucket: Span, values: &mut [f64]) -> Result<()> {
        for (index, value) in values.iter_mut().enumerate() {
            let accumulator = self.accumulators[index];
            let is_empty = |aggregator| accumulator.count == 0 && self.aggregators[index] == aggregator;
            *value = if is_empty(Aggregator::Last) {
                self.gap_at(bucket)?.last()
            } else if is_empty(Aggregator::Twa) {
                let (start_ms, end_ms) = self.edges(bucket);
                self.gap_at(bucket)?.weighted_average(start_ms, end_ms)
            } else {
                accumulator.result()
            };
        }
        Ok(())
    }
}

/// Passes a point at the edge of a bucket to the time-weighted averages.
fn add_weighted(accumulators: &mut [Accumulator], edge: Sample) {
    for accumulator in accumulators {
        if matches!(accumulator.total, Total::Twa(_)) {
            accumulator.add(&[edge]);
        }
    }
}
