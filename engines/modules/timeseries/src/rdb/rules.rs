//! A compaction rule with its open bucket.
//!
//! Redis saves the running state of the aggregator, even if no bucket is open. Most of these states
//! lack the number of samples. For those it matters only whether there is one.

use outboard_sdk::Result;
use redis_commands::rdb::{Reader, Writer};

use super::{checked_ms, invalid, read_flag, read_ms, version};
use crate::aggregate::{Accumulator, Aggregator, Area, Buckets, Mean, Moments, Total};
use crate::samples::Sample;
use crate::series::{OpenBucket, Rule};

/// The start of the bucket of a rule that has not seen a sample.
const NOT_OPEN: u64 = u64::MAX;

/// The oldest version that holds a rule, of those that [`write`] supports.
pub(super) fn version_for(rule: &Rule) -> u16 {
    let counts_nan = matches!(rule.aggregator, Aggregator::CountNan | Aggregator::CountAll);
    let has_only_nan = rule.open.as_ref().is_some_and(|open| open.accumulator.count == 0);
    if counts_nan || has_only_nan { version::NAN } else { version::FEWER_FLAGS }
}

pub(super) fn write(rule: &Rule, version: u16, fields: &mut Writer) {
    let unopened = OpenBucket { start_ms: NOT_OPEN, accumulator: Accumulator::new(rule.aggregator), before: None };
    let open = rule.open.as_ref().unwrap_or(&unopened);
    let count = open.accumulator.count;

    fields.string(&rule.destination);
    fields.unsigned(rule.buckets.duration_ms);
    fields.unsigned(rule.buckets.alignment_ms);
    fields.unsigned(rule.aggregator as u64 + 1);
    fields.unsigned(open.start_ms);
    if version >= version::NAN {
        fields.unsigned((count > 0).into());
    }

    match open.accumulator.total {
        Total::First(first) => {
            fields.double(if count == 0 { 0.0 } else { first });
            fields.unsigned((count == 0).into());
        }
        Total::Sum(value) | Total::Last(value) => fields.double(value),
        Total::Count | Total::CountNan | Total::CountAll => fields.double(count as f64),
        Total::Min(min) => write_extremes(min, f64::MIN, count, fields),
        Total::Max(max) => write_extremes(f64::MAX, max, count, fields),
        Total::Range { min, max } => write_extremes(min, max, count, fields),
        Total::Avg(mean) => {
            fields.double(mean.value);
            fields.double(count as f64);
            fields.unsigned(mean.is_divided.into());
        }
        Total::StdP(moments) | Total::StdS(moments) | Total::VarP(moments) | Total::VarS(moments) => {
            fields.double(moments.sum);
            fields.double(moments.squares);
            fields.unsigned(count);
        }
        Total::Twa(area) => write_area(area, open, rule.buckets, fields),
    }
}

fn write_extremes(min: f64, max: f64, count: u64, fields: &mut Writer) {
    // Redis begins with the greatest finite numbers.
    fields.double(if count == 0 { f64::MIN } else { max });
    fields.double(if count == 0 { f64::MAX } else { min });
}

fn write_area(area: Area, open: &OpenBucket, buckets: Buckets, fields: &mut Writer) {
    let has_begun = open.accumulator.count > 0;
    let previous = if has_begun { Some(area.last) } else { open.before };
    let (start_ms, end_ms) = match open.start_ms {
        NOT_OPEN => (0, 0),
        start_ms => (start_ms, buckets.around(start_ms).to_ms.saturating_add(1)),
    };
    fields.double(area.sum);
    fields.unsigned(previous.unwrap_or_default().time_ms);
    fields.double(previous.unwrap_or_default().value);
    fields.unsigned(start_ms);
    fields.unsigned(end_ms);
    fields.unsigned(area.first_ms);
    fields.unsigned(area.last.time_ms);
    fields.unsigned(previous.is_none().into());
    fields.unsigned(has_begun.into());
    // Only a query can run in reverse.
    fields.unsigned(0);
}

pub(super) fn read(version: u16, fields: &mut Reader<'_>) -> Result<Rule> {
    let destination = fields.string()?.to_vec();
    let duration_ms = read_ms(fields)?;
    if duration_ms == 0 {
        return Err(invalid("a rule whose buckets have no length"));
    }
    let alignment_ms = if version >= version::ALIGNMENT { read_ms(fields)? } else { 0 };
    let number = fields.unsigned()?;
    let known = Aggregator::ALL.into_iter().find(|(aggregator, _)| *aggregator as u64 + 1 == number);
    let (aggregator, _) = known.ok_or_else(|| invalid("a rule with an unknown aggregator"))?;
    let start_ms = fields.unsigned()?;
    let has_samples = version < version::NAN || read_flag(fields)?;

    let mut open = OpenBucket { start_ms, accumulator: Accumulator::new(aggregator), before: None };
    read_state(&mut open, version, fields)?;
    if !has_samples || open.accumulator.count == 0 {
        open.accumulator = Accumulator::new(aggregator);
    }
    let open = if start_ms == NOT_OPEN { None } else { checked_ms(start_ms).map(|_| Some(open))? };
    Ok(Rule { destination, aggregator, buckets: Buckets { duration_ms, alignment_ms }, open })
}

/// Fills in a bucket that has a new accumulator.
fn read_state(open: &mut OpenBucket, version: u16, fields: &mut Reader<'_>) -> Result<()> {
    let Accumulator { count, total } = &mut open.accumulator;
    *count = 1;
    match total {
        Total::First(first) => {
            *first = fields.double()?;
            if version >= version::DUPLICATE_POLICY && read_flag(fields)? {
                *count = 0;
            }
        }
        Total::Sum(value) | Total::Last(value) => *value = read_single(version, fields)?,
        Total::Count | Total::CountNan | Total::CountAll => *count = read_single(version, fields)? as u64,
        Total::Min(min) => (*min, _) = read_extremes(version, fields)?,
        Total::Max(max) => (_, *max) = read_extremes(version, fields)?,
        Total::Range { min, max } => (*min, *max) = read_extremes(version, fields)?,
        Total::Avg(mean) => {
            let value = fields.double()?;
            *count = fields.double()? as u64;
            *mean = Mean { value, is_divided: version >= version::OVERFLOW && read_flag(fields)? };
        }
        Total::StdP(moments) | Total::StdS(moments) | Total::VarP(moments) | Total::VarS(moments) => {
            *moments = Moments { sum: fields.double()?, squares: fields.double()? };
            *count = fields.unsigned()?;
        }
        Total::Twa(area) => {
            let sum = fields.double()?;
            let previous = Sample { time_ms: read_ms(fields)?, value: fields.double()? };
            let _edges_ms = [fields.unsigned()?, fields.unsigned()?];
            let first_ms = read_ms(fields)?;
            let _last_ms = fields.unsigned()?;
            let is_first_bucket = read_flag(fields)?;
            let has_begun = read_flag(fields)?;
            let _is_reverse = read_flag(fields)?;

            *area = Area { sum, first_ms, last: previous };
            *count = has_begun.into();
            open.before = (!has_begun && !is_first_bucket).then_some(previous);
        }
    }
    Ok(())
}

fn read_single(version: u16, fields: &mut Reader<'_>) -> Result<f64> {
    let value = fields.double()?;
    if (version::DUPLICATE_POLICY..version::FEWER_FLAGS).contains(&version) {
        // Redis ignores this flag too.
        read_flag(fields)?;
    }
    Ok(value)
}

/// Returns the minimum and the maximum.
fn read_extremes(version: u16, fields: &mut Reader<'_>) -> Result<(f64, f64)> {
    let max = fields.double()?;
    let min = fields.double()?;
    if version < version::ALIGNMENT {
        // Redis ignores this flag too.
        fields.string()?;
    }
    Ok((min, max))
}
