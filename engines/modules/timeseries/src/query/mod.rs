//! Queries over a range of time. A query reads one chunk at a time, and yields one row at a time.
//!
//! | module | job |
//! | --- | --- |
//! | `parse` | reads the arguments |
//! | `selection` | yields the samples that pass the filters |
//! | `buckets` | aggregates them |
//! | `gaps` | gives values to buckets without numbers |

mod buckets;
mod gaps;
mod parse;
mod selection;

use outboard_sdk::{Result, View};
use redis_commands::key_types::Parts;

use crate::aggregate::{Aggregator, Buckets};
use crate::links;
use crate::output::Output;
use crate::samples::{Direction, Span};
use crate::series::Series;
use buckets::Aggregated;
pub(crate) use parse::{aggregators, bucket_duration, span};
use selection::{Cursor, Selection};

pub(crate) struct Query {
    pub(crate) span: Span,
    pub(crate) direction: Direction,
    /// Maximum number of rows.
    pub(crate) count: u64,
    wants_latest: bool,
    /// `FILTER_BY_TS`, in ascending order.
    times: Option<Vec<u64>>,
    /// `FILTER_BY_VALUE`.
    values: Option<std::ops::RangeInclusive<f64>>,
    aggregation: Option<Aggregation>,
}

struct Aggregation {
    /// The aggregators for each key of `TS.NRANGE`. Other commands have one list.
    aggregators: Vec<Vec<Aggregator>>,
    buckets: Buckets,
    /// `BUCKETTIMESTAMP`: how far the time of a row is from the start of its bucket.
    offset_ms: u64,
    wants_empty: bool,
}

impl Query {
    /// A query without options.
    pub(crate) fn new(span: Span, direction: Direction, count: u64) -> Query {
        Query { span, direction, count, wants_latest: false, times: None, values: None, aggregation: None }
    }

    /// The aggregators for the key at a position. Without `AGGREGATION` there are none.
    pub(crate) fn aggregators(&self, position: usize) -> &[Aggregator] {
        self.aggregation.as_ref().map_or(&[], |aggregation| &aggregation.aggregators[position])
    }

    /// Starts the query on a series, with the aggregators for the key at a position.
    pub(crate) fn run<'a>(
        &'a self,
        view: &View,
        (key, series, parts): (&[u8], &'a Series, &'a Parts),
        position: usize,
    ) -> Result<Rows<'a>> {
        let latest = if self.wants_latest { links::latest(view, key, series)? } else { None };
        let selection = Selection { query: self, series, parts };
        let cursor = selection.cursor(self.span, self.direction).with_latest(latest);
        let source = match &self.aggregation {
            None => Source::Samples(cursor),
            Some(aggregation) => Source::Buckets(Aggregated::new(selection, cursor, aggregation, position)),
        };
        Ok(Rows { source, left: self.count, values: vec![f64::NAN; self.aggregators(position).len().max(1)] })
    }
}

/// The result of a query on one series.
pub(crate) struct Rows<'a> {
    source: Source<'a>,
    left: u64,
    /// The values of the current row.
    pub(crate) values: Vec<f64>,
}

#[allow(clippy::large_enum_variant, reason = "a query has one of them for each key")]
enum Source<'a> {
    Samples(Cursor<'a>),
    Buckets(Aggregated<'a>),
}

impl Rows<'_> {
    /// Moves to the next row, and returns its time.
    pub(crate) fn advance(&mut self) -> Result<Option<u64>> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        match &mut self.source {
            Source::Buckets(buckets) => buckets.next(&mut self.values),
            Source::Samples(cursor) => {
                let Some(sample) = cursor.next()? else { return Ok(None) };
                self.values[0] = sample.value;
                Ok(Some(sample.time_ms))
            }
        }
    }

    /// Writes all rows as an array, and returns their number.
    pub(crate) fn write(mut self, out: &mut Output) -> Result<usize> {
        let mark = out.mark();
        let mut rows = 0;
        while let Some(time_ms) = self.advance()? {
            out.row(time_ms, &self.values);
            out.check_length()?;
            rows += 1;
        }
        out.end_array(mark, rows);
        Ok(rows)
    }
}
