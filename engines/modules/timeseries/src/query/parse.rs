//! Reads the range and the options of a query.

use std::ops::RangeInclusive;

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Error, Result};

use super::{Aggregation, Query};
use crate::aggregate::{Aggregator, Buckets};
use crate::samples::{Direction, Span, TIME_MAX};
use crate::words::{self, Words, is};

/// Maximum number of aggregators for one key.
const AGGREGATORS_MAX: usize = 16;
/// Maximum number of times of `FILTER_BY_TS`. As in Redis, further times are ignored.
const TIMES_MAX: usize = 128;

const BAD_AGGREGATION: Error = Error::constant("ERR TSDB: Couldn't parse AGGREGATION");
const UNKNOWN_AGGREGATOR: Error = Error::constant("ERR TSDB: Unknown aggregation type");
const NOT_ONE_FOR_EACH_KEY: Error =
    Error::constant("ERR TSDB: the number of AGGREGATION arguments must be equal to numkeys");

impl Query {
    /// Parses `from to [option ...]`, which has at least two words. `AGGREGATION` takes a list of
    /// aggregators for each of `keys` keys.
    pub(crate) fn parse(command: &str, words: &[&[u8]], keys: usize, direction: Direction) -> Result<Query> {
        let (from, to) = (words[0], words[1]);
        let span = span(from, to)?;
        // An aggregator can be named like an option, so the lists are taken out first.
        let mut options = words[2..].to_vec();
        let lists = Words(&options).position("AGGREGATION").map(|at| {
            let end = options.len().min(at + 1 + keys);
            Vec::from_iter(options.drain(at + 1..end))
        });
        let options = Words(&options);
        let count = count(options)?;
        let mut aggregation = lists.map(|lists| aggregation(command, options, &lists, keys)).transpose()?;
        if let Some(rest) = options.after("ALIGN") {
            let word = rest.first().ok_or_else(|| Error::wrong_count(command))?;
            let is_start = is(word, "start") || is(word, "-");
            let is_end = is(word, "end") || is(word, "+");
            let alignment_ms = match words::time(word) {
                Some(time_ms) => time_ms,
                None if is_start => span.from_ms,
                None if is_end => span.to_ms,
                None => return Err("ERR TSDB: unknown ALIGN parameter".into()),
            };
            let Some(aggregation) = &mut aggregation else {
                return Err("ERR TSDB: ALIGN parameter can only be used with AGGREGATION".into());
            };
            if is_start && from == b"-" {
                return Err("ERR TSDB: start alignment can only be used with explicit start timestamp".into());
            }
            if is_end && to == b"+" {
                return Err("ERR TSDB: end alignment can only be used with explicit end timestamp".into());
            }
            aggregation.buckets.alignment_ms = alignment_ms;
        }
        let values = options.after("FILTER_BY_VALUE").map(values).transpose()?;
        let times = options.after("FILTER_BY_TS").map(times).transpose()?;
        Ok(Query { span, direction, count, wants_latest: options.has("LATEST"), times, values, aggregation })
    }
}

pub(crate) fn span(from: &[u8], to: &[u8]) -> Result<Span> {
    let from_ms = if from == b"-" { 0 } else { words::time(from).ok_or("ERR TSDB: wrong fromTimestamp")? };
    let to_ms = if to == b"+" { TIME_MAX } else { words::time(to).ok_or("ERR TSDB: wrong toTimestamp")? };
    Ok(Span { from_ms, to_ms })
}

fn count(options: Words) -> Result<u64> {
    let Some(rest) = options.after("COUNT") else { return Ok(u64::MAX) };
    let word = rest.first().ok_or("ERR TSDB: COUNT argument is missing")?;
    let count = parse_i64(word).ok_or("ERR TSDB: Couldn't parse COUNT")?;
    if count < 1 { Err("ERR TSDB: Invalid COUNT value".into()) } else { Ok(count.cast_unsigned()) }
}

/// In `options`, the duration directly follows `AGGREGATION`.
fn aggregation(command: &str, options: Words, lists: &[&[u8]], keys: usize) -> Result<Aggregation> {
    let rest = options.after("AGGREGATION").unwrap_or_default();
    let has_extra_list = rest.first().is_some_and(|word| Aggregator::parse(word).is_some());
    if keys > 1 && (lists.len() < keys || has_extra_list || lists.iter().any(|list| parse_i64(list).is_some())) {
        return Err(NOT_ONE_FOR_EACH_KEY);
    }
    if keys > 1 && lists.iter().any(|list| list.is_empty()) {
        return Err(UNKNOWN_AGGREGATOR);
    }
    let duration = rest.first().filter(|word| parse_i64(word).is_some()).ok_or(BAD_AGGREGATION)?;
    let aggregators = lists.iter().map(|list| aggregators(list)).collect::<Result<_>>()?;
    let duration_ms = bucket_duration(duration)?;

    let is_at = |index: usize, keyword| Words(rest).position(keyword) == Some(index);
    let wants_empty = options.has("EMPTY");
    if wants_empty && !is_at(1, "EMPTY") && !is_at(3, "EMPTY") {
        return Err("ERR TSDB: EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag".into());
    }
    let offset_ms = match options.after("BUCKETTIMESTAMP") {
        None => 0,
        Some(_) if !is_at(1, "BUCKETTIMESTAMP") && !is_at(2, "BUCKETTIMESTAMP") => {
            return Err("ERR TSDB: BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag".into());
        }
        Some([]) => return Err(Error::wrong_count(command)),
        Some([word, ..]) if is(word, "start") || is(word, "-") => 0,
        Some([word, ..]) if is(word, "mid") || is(word, "~") => duration_ms / 2,
        Some([word, ..]) if is(word, "end") || is(word, "+") => duration_ms,
        Some(_) => return Err("ERR TSDB: unknown BUCKETTIMESTAMP parameter".into()),
    };
    Ok(Aggregation { aggregators, buckets: Buckets { duration_ms, alignment_ms: 0 }, offset_ms, wants_empty })
}

/// Parses a list such as `min,max`.
pub(crate) fn aggregators(list: &[u8]) -> Result<Vec<Aggregator>> {
    let mut aggregators = Vec::new();
    for name in list.split(|byte| *byte == b',') {
        if name.is_empty() {
            return Err("ERR TSDB: Empty aggregation type in list".into());
        }
        if aggregators.len() == AGGREGATORS_MAX {
            return Err("ERR TSDB: Too many aggregation types".into());
        }
        aggregators.push(Aggregator::parse(name).ok_or(UNKNOWN_AGGREGATOR)?);
    }
    Ok(aggregators)
}

pub(crate) fn bucket_duration(word: &[u8]) -> Result<u64> {
    match parse_i64(word).ok_or(BAD_AGGREGATION)? {
        ..=0 => Err("ERR TSDB: bucketDuration must be greater than zero".into()),
        duration_ms => Ok(duration_ms.cast_unsigned()),
    }
}

fn values(words: &[&[u8]]) -> Result<RangeInclusive<f64>> {
    let [min, max, ..] = words else {
        return Err("ERR TSDB: FILTER_BY_VALUE one or more arguments are missing".into());
    };
    let min = words::number(min).ok_or("ERR TSDB: Couldn't parse MIN")?;
    let max = words::number(max).ok_or("ERR TSDB: Couldn't parse MAX")?;
    Ok(min..=max)
}

fn times(words: &[&[u8]]) -> Result<Vec<u64>> {
    let mut times = Vec::from_iter(words.iter().map_while(|word| words::time(word)).take(TIMES_MAX));
    if times.is_empty() {
        return Err("ERR TSDB: FILTER_BY_TS one or more arguments are missing".into());
    }
    times.sort_unstable();
    times.dedup();
    Ok(times)
}
