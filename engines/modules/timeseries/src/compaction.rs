//! Works out what compaction rules write to their destinations.
//!
//! A new sample only updates the open bucket of each rule. Any other change computes the buckets
//! that it touches again, from the retained samples. Both ways feed an [`OpenBucket`], so they
//! agree.

use outboard_sdk::Result;

use crate::aggregate::{Accumulator, Aggregator, interpolate};
use crate::samples::{Direction, Sample, Sealed, Span};
use crate::series::{OpenBucket, Rule, Series};

/// A change of a destination.
#[derive(Copy, Clone)]
pub(crate) enum Update {
    /// The result of a bucket that has just ended.
    Close(Sample),
    /// The new result of an earlier bucket.
    Put(Sample),
    /// Like `Put`, but only if the destination has this bucket.
    Correct(Sample),
    Delete(Span),
}

type Updates = Vec<(Vec<u8>, Update)>;

impl OpenBucket {
    fn new(aggregator: Aggregator, start_ms: u64, before: Option<Sample>) -> OpenBucket {
        OpenBucket { start_ms, accumulator: Accumulator::new(aggregator), before }
    }

    /// The sample that the destination would get now.
    pub(crate) fn result(&self) -> Option<Sample> {
        (self.accumulator.count > 0).then(|| Sample { time_ms: self.start_ms, value: self.accumulator.result() })
    }

    fn add(&mut self, samples: &[Sample]) {
        if let Some(before) = self.before
            && let Some(first) = samples.iter().find(|sample| !sample.value.is_nan())
        {
            self.accumulator.add(&[interpolate(before, *first, self.start_ms)]);
            self.before = None;
        }
        self.accumulator.add(samples);
    }

    /// The result of a bucket that ends before `end_ms`, and is followed by the sample `next`.
    fn close(mut self, end_ms: u64, next: Option<Sample>) -> Option<Sample> {
        if let (Some(last), Some(next)) = (self.accumulator.last_weighted(), next) {
            self.accumulator.add(&[interpolate(last, next, end_ms)]);
        }
        self.result()
    }
}

/// Follows a sample that is later than all others.
pub(crate) fn on_append(rules: &mut [Rule], sample: Sample, updates: &mut Updates) {
    for rule in rules {
        let start_ms = rule.buckets.around(sample.time_ms).from_ms;
        let mut before = None;
        if let Some(ended) = rule.open.take_if(|open| open.start_ms < start_ms) {
            before = ended.accumulator.last_weighted();
            let end_ms = rule.buckets.around(ended.start_ms).to_ms.saturating_add(1);
            let result = ended.close(end_ms, Some(sample));
            updates.extend(result.map(|result| (rule.destination.clone(), Update::Close(result))));
        }
        rule.open.get_or_insert_with(|| OpenBucket::new(rule.aggregator, start_ms, before)).add(&[sample]);
    }
}

/// Follows a sample that was late, or has replaced another sample.
pub(crate) fn on_insert(series: &mut Series, parts: &dyn Sealed, time_ms: u64, updates: &mut Updates) -> Result<()> {
    repair(series, parts, updates, |repair| {
        repair.rewrite(repair.rule.buckets.around(time_ms))?;
        repair.correct_neighbors(Span::at(time_ms))
    })
}

/// Follows the deletion of a span from a series whose last sample was at `old_last_ms`.
pub(crate) fn on_delete(
    series: &mut Series,
    parts: &dyn Sealed,
    span: Span,
    old_last_ms: u64,
    updates: &mut Updates,
) -> Result<()> {
    if span.is_empty() || span.from_ms > old_last_ms {
        return Ok(());
    }
    repair(series, parts, updates, |repair| {
        let buckets = repair.rule.buckets;
        let first = buckets.around(span.from_ms);
        let last = buckets.around(span.to_ms.min(old_last_ms));
        let between = Span::after(first.to_ms).within(Span::before(last.from_ms));
        if !between.is_empty() {
            repair.push(Update::Delete(between));
        }
        repair.rewrite(first)?;
        if last.from_ms != first.from_ms {
            repair.rewrite(last)?;
        }
        // If the newest bucket is gone, the bucket before it is open again.
        match repair.newest {
            None => repair.open = None,
            Some(newest) if newest.to_ms < old_last_ms => {
                repair.push(Update::Delete(Span::at(newest.from_ms)));
                repair.rewrite(newest)?;
            }
            Some(_) => {}
        }
        repair.correct_neighbors(span)
    })
}

/// Runs a function for each rule, and stores the open bucket that it leaves.
fn repair(
    series: &mut Series,
    parts: &dyn Sealed,
    updates: &mut Updates,
    run: impl Fn(&mut Repair) -> Result<()>,
) -> Result<()> {
    for index in 0..series.rules.len() {
        let rule = &series.rules[index];
        let newest = series.samples.last().map(|last| rule.buckets.around(last.time_ms));
        let mut repair = Repair { series, parts, rule, newest, open: rule.open.clone(), updates };
        run(&mut repair)?;
        series.rules[index].open = repair.open;
    }
    Ok(())
}

/// Computes buckets of one rule again, after the samples have changed.
struct Repair<'a> {
    series: &'a Series,
    parts: &'a dyn Sealed,
    rule: &'a Rule,
    /// The bucket of the last sample.
    newest: Option<Span>,
    open: Option<OpenBucket>,
    updates: &'a mut Updates,
}

impl Repair<'_> {
    fn push(&mut self, update: Update) {
        self.updates.push((self.rule.destination.clone(), update));
    }

    fn is_newest(&self, bucket: Span) -> bool {
        self.newest.is_some_and(|newest| newest.from_ms == bucket.from_ms)
    }

    fn rewrite(&mut self, bucket: Span) -> Result<()> {
        if self.is_newest(bucket) {
            self.open = Some(self.fill(bucket)?);
        } else {
            let result = self.result(bucket)?;
            self.push(result.map_or(Update::Delete(Span::at(bucket.from_ms)), Update::Put));
        }
        Ok(())
    }

    /// A time-weighted average also depends on the samples next to its bucket.
    fn correct_neighbors(&mut self, changed: Span) -> Result<()> {
        if self.rule.aggregator != Aggregator::Twa {
            return Ok(());
        }
        let buckets = self.rule.buckets;
        let earlier = self.next_to(changed.from_ms, Direction::Backward)?;
        let earlier = earlier.filter(|sample| sample.time_ms < buckets.around(changed.from_ms).from_ms);
        // The next bucket begins with a line from the last number, which NaN may follow.
        let later = self.next_to(buckets.around(changed.to_ms).to_ms, Direction::Forward)?;
        for sample in [earlier, later].into_iter().flatten() {
            let bucket = buckets.around(sample.time_ms);
            // The old result is better than one that lacks the expired samples.
            if !self.series.retained().contains(bucket.from_ms) {
                continue;
            }
            if !self.is_newest(bucket) {
                if let Some(result) = self.result(bucket)? {
                    self.push(Update::Correct(result));
                }
            } else if self.open.is_some() {
                self.rewrite(bucket)?;
            }
        }
        Ok(())
    }

    fn result(&self, bucket: Span) -> Result<Option<Sample>> {
        let filled = self.fill(bucket)?;
        let next = match filled.accumulator.last_weighted() {
            Some(_) => self.next_to(bucket.to_ms, Direction::Forward)?,
            None => None,
        };
        Ok(filled.close(bucket.to_ms.saturating_add(1), next))
    }

    fn fill(&self, bucket: Span) -> Result<OpenBucket> {
        let mut filled = OpenBucket::new(self.rule.aggregator, bucket.from_ms, self.weighted_before(bucket)?);
        let mut scan = self.series.scan(self.parts, bucket, Direction::Forward);
        let mut batch = Vec::new();
        loop {
            scan.next_batch(&mut batch)?;
            if batch.is_empty() {
                return Ok(filled);
            }
            filled.add(&batch);
        }
    }

    /// For a time-weighted average, the last number in the previous bucket that has samples.
    fn weighted_before(&self, bucket: Span) -> Result<Option<Sample>> {
        if self.rule.aggregator != Aggregator::Twa {
            return Ok(None);
        }
        let Some(previous) = self.next_to(bucket.from_ms, Direction::Backward)? else { return Ok(None) };
        let scan = self.series.scan(self.parts, self.rule.buckets.around(previous.time_ms), Direction::Backward);
        scan.find(|sample| !sample.value.is_nan())
    }

    fn next_to(&self, time_ms: u64, direction: Direction) -> Result<Option<Sample>> {
        self.series.scan(self.parts, Span::beyond(time_ms, direction), direction).find(|_| true)
    }
}
