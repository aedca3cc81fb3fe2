//! Yields the samples of a series that pass the filters of a query.

use outboard_sdk::Result;

use super::Query;
use crate::samples::{Direction, Sample, Scan, Sealed, Span};
use crate::series::Series;

/// A series as a query sees it.
#[derive(Copy, Clone)]
pub(super) struct Selection<'a> {
    pub(super) query: &'a Query,
    pub(super) series: &'a Series,
    pub(super) parts: &'a dyn Sealed,
}

impl<'a> Selection<'a> {
    pub(super) fn cursor(self, span: Span, direction: Direction) -> Cursor<'a> {
        // Each time of `FILTER_BY_TS` is looked up, so the samples between them are not read.
        let mut spans: Vec<Span> = match &self.query.times {
            None => vec![span],
            Some(times) => times.iter().copied().filter(|time_ms| span.contains(*time_ms)).map(Span::at).collect(),
        };
        if direction == Direction::Forward {
            spans.reverse();
        }
        Cursor { selection: self, direction, spans, scan: None, latest: None, batch: Vec::new(), taken: 0 }
    }

    /// The first `N` samples in a span that are not NaN. The range of the query does not limit it.
    pub(super) fn numbers<const N: usize>(self, span: Span, direction: Direction) -> Result<[Option<Sample>; N]> {
        let mut cursor = self.cursor(span, direction);
        let mut numbers = [None; N];
        for number in &mut numbers {
            *number = cursor.next()?;
            while number.is_some_and(|sample| sample.value.is_nan()) {
                *number = cursor.next()?;
            }
        }
        Ok(numbers)
    }
}

pub(super) struct Cursor<'a> {
    selection: Selection<'a>,
    direction: Direction,
    /// What remains to be read after `scan`, with the next span last.
    spans: Vec<Span>,
    scan: Option<Scan<'a>>,
    /// A sample that is not stored, and is later than all stored ones.
    latest: Option<Sample>,
    batch: Vec<Sample>,
    taken: usize,
}

impl Cursor<'_> {
    pub(super) fn with_latest(mut self, latest: Option<Sample>) -> Self {
        let last = self.selection.series.samples.last();
        self.latest = latest.filter(|latest| {
            let is_asked_for = self.spans.iter().any(|span| span.contains(latest.time_ms));
            is_asked_for && last.is_none_or(|last| last.time_ms < latest.time_ms)
        });
        self
    }

    /// Returns some of the next samples. It returns none only at the end.
    #[inline]
    pub(super) fn peek(&mut self) -> Result<&[Sample]> {
        if self.taken == self.batch.len() {
            self.refill()?;
        }
        Ok(&self.batch[self.taken..])
    }

    /// Passes samples that `peek` has returned.
    pub(super) fn skip(&mut self, count: usize) {
        self.taken += count;
    }

    pub(super) fn next(&mut self) -> Result<Option<Sample>> {
        let sample = self.peek()?.first().copied();
        self.skip(usize::from(sample.is_some()));
        Ok(sample)
    }

    fn refill(&mut self) -> Result<()> {
        self.taken = 0;
        self.batch.clear();
        while self.batch.is_empty() {
            let is_latest_next = self.direction == Direction::Backward || self.scan.is_none() && self.spans.is_empty();
            if let Some(latest) = self.latest.take_if(|_| is_latest_next) {
                self.batch.push(latest);
            } else if let Some(scan) = &mut self.scan {
                scan.next_batch(&mut self.batch)?;
                if self.batch.is_empty() {
                    self.scan = None;
                }
            } else if let Some(span) = self.spans.pop() {
                self.scan = Some(self.selection.series.scan(self.selection.parts, span, self.direction));
            } else {
                break;
            }
            if let Some(values) = &self.selection.query.values {
                self.batch.retain(|sample| values.contains(&sample.value));
            }
        }
        Ok(())
    }
}
