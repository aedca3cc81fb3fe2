//! Commands that read the series whose keys the client names.

use outboard_sdk::reply::Encoded;
use outboard_sdk::{Command, Error, Key, Result, Value, View, command, commands};

use super::{existing, newest};
use crate::SERIES;
use crate::limits::{JOINED_KEYS_MAX, TOO_MANY_KEYS};
use crate::output::Output;
use crate::query::Query;
use crate::samples::Direction;
use crate::words;

pub(crate) const COMMANDS: &[Command] = commands![get, range, reverse_range, join, reverse_join];

/// TS.GET key [LATEST] -- the last sample.
#[command(read, name = "TS.GET")]
fn get(view: &View, key: Key, option: Option<Value>) -> Result<Encoded> {
    let series = existing(SERIES.get(view, &key))?;
    if option.as_ref().is_some_and(|option| !words::is(option, "LATEST")) {
        return Err("ERR TSDB: wrong 3rd argument".into());
    }
    let mut out = Output::new(view);
    out.sample(newest(view, &key, &series, option.is_some())?);
    out.finish()
}

/// TS.RANGE key from to [LATEST] [FILTER_BY_TS timestamp ...] [FILTER_BY_VALUE min max] [COUNT
/// count] [ALIGN alignment] [AGGREGATION aggregators milliseconds] [BUCKETTIMESTAMP start|mid|end]
/// [EMPTY] -- the samples in a range, or their aggregates for each bucket.
#[command(read, name = "TS.RANGE")]
fn range(view: &View, key: Key, from: Value, to: Value, options: Vec<Vec<u8>>) -> Result<Encoded> {
    read_range(view, "TS.RANGE", &key, &words::range(&from, &to, &options), Direction::Forward)
}

/// TS.REVRANGE key from to [option ...] -- like TS.RANGE, with the newest sample first.
#[command(read, name = "TS.REVRANGE")]
fn reverse_range(view: &View, key: Key, from: Value, to: Value, options: Vec<Vec<u8>>) -> Result<Encoded> {
    read_range(view, "TS.REVRANGE", &key, &words::range(&from, &to, &options), Direction::Backward)
}

fn read_range(view: &View, command: &str, key: &[u8], words: &[&[u8]], direction: Direction) -> Result<Encoded> {
    let (series, parts) = existing(SERIES.read(view, key))?;
    let query = Query::parse(command, words, 1, direction)?;
    let mut out = Output::new(view);
    query.run(view, (key, &series, &parts), 0)?.write(&mut out)?;
    out.finish()
}

/// TS.NRANGE numkeys key [key ...] from to [option ...] -- like TS.RANGE, with one row for each
/// timestamp of any of the keys. AGGREGATION takes a list of aggregators for each key.
#[command(read, finds_keys, name = "TS.NRANGE")]
fn join(view: &View, count: Value, first: (Value, Value, Value), rest: Vec<Vec<u8>>) -> Result<Encoded> {
    read_joined(view, "TS.NRANGE", &count, first, &rest, Direction::Forward)
}

/// TS.NREVRANGE numkeys key [key ...] from to [option ...] -- like TS.NRANGE, with the newest row
/// first.
#[command(read, finds_keys, name = "TS.NREVRANGE")]
fn reverse_join(view: &View, count: Value, first: (Value, Value, Value), rest: Vec<Vec<u8>>) -> Result<Encoded> {
    read_joined(view, "TS.NREVRANGE", &count, first, &rest, Direction::Backward)
}

fn read_joined(
    view: &View,
    command: &str,
    count: &[u8],
    first: (Value, Value, Value),
    rest: &[Vec<u8>],
    direction: Direction,
) -> Result<Encoded> {
    let count = words::time(count).filter(|count| *count > 0).ok_or("ERR TSDB: numkeys must be a positive integer")?;
    let words = [&[&*first.0, &*first.1, &*first.2][..], &words::borrowed(rest)].concat();
    if count > words.len() as u64 - 2 {
        return Err(Error::wrong_count(command));
    }
    let (keys, words) = words.split_at(count as usize);
    if keys.len() > JOINED_KEYS_MAX {
        return Err(TOO_MANY_KEYS);
    }
    let query = Query::parse(command, words, keys.len(), direction)?;
    let all = keys.iter().map(|key| existing(SERIES.read(view, key))).collect::<Result<Vec<_>>>()?;

    // Each key has its rows, and the time of its current row.
    let mut columns = Vec::new();
    for (position, (series, parts)) in all.iter().enumerate() {
        let mut rows = query.run(view, (keys[position], series, parts), position)?;
        columns.push((rows.advance()?, rows));
    }
    let width = columns.iter().map(|(_, rows)| rows.values.len()).sum();
    let mut out = Output::new(view);
    let mark = out.mark();
    let mut written = 0;
    while (written as u64) < query.count {
        let times = columns.iter().filter_map(|(time_ms, _)| *time_ms);
        let Some(next_ms) = (if direction == Direction::Forward { times.min() } else { times.max() }) else { break };
        out.array(2);
        out.put(next_ms);
        out.array(width);
        for (time_ms, rows) in &mut columns {
            let is_present = *time_ms == Some(next_ms);
            for value in &rows.values {
                out.value(if is_present { *value } else { f64::NAN });
            }
            if is_present {
                *time_ms = rows.advance()?;
            }
        }
        out.check_length()?;
        written += 1;
    }
    out.end_array(mark, written);
    out.finish()
}
