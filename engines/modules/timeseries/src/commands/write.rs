//! Commands that add or delete samples.

use outboard_sdk::args::parse_i64;
use outboard_sdk::reply::{Encoded, KeptError, write_array_header};
use outboard_sdk::{Command, Error, Key, OneOrMore, Reply, Result, Store, Value, command, commands};

use super::create::{create_implicitly, duplicate_policy};
use super::{WRONG_TYPE, existing, read_pruned};
use crate::editor::{self, Editor, NO_EVENT};
use crate::options::DuplicatePolicy;
use crate::query;
use crate::samples::Sample;
use crate::words::{self, Words};

pub(crate) const COMMANDS: &[Command] = commands![add, add_many, increment, decrement, delete];

const NOT_A_SERIES: Error = Error::constant("ERR TSDB: the key is not a TSDB key");

/// TS.ADD key timestamp|* value [ON_DUPLICATE policy] [option ...] -- adds a sample, and returns
/// its timestamp. A missing series is created with the options of TS.CREATE.
#[command(write, name = "TS.ADD")]
fn add(store: &mut Store, key: Key, time: Value, value: Value, options: Vec<Vec<u8>>) -> Result<u64> {
    let sample = parse_sample(&time, &value, store.now_ms())?;
    let options = words::borrowed(&options);
    let policy = Words(&options).after("ON_DUPLICATE").map(duplicate_policy).transpose()?;
    let added = edit_or_create(store, ("TS.ADD", "ts.add"), &key, Words(&options), |editor| editor.add(sample, policy));
    added.map_err(|error| if error == WRONG_TYPE { NOT_A_SERIES } else { error })
}

/// TS.MADD key timestamp|* value [key timestamp|* value ...] -- adds samples to existing series,
/// and returns the timestamp or the error of each.
#[command(write, name = "TS.MADD")]
fn add_many(store: &mut Store, samples: OneOrMore<(Key, Value, Value)>) -> Result<Encoded> {
    let now_ms = store.now_ms();
    let mut out = Vec::new();
    write_array_header(&mut out, samples.len());
    // A series is opened once for all its consecutive samples.
    for run in samples.chunk_by(|one, other| one.0 == other.0) {
        let key = &run[0].0;
        let parsed = run.iter().map(|(_, time, value)| parse_sample(time, value, now_ms));
        let added = editor::edit(store, key, NO_EVENT, |editor| {
            Ok(Vec::from_iter(parsed.clone().map(|sample| editor.add(sample?, None))))
        });
        let results = match added {
            Ok(Some(results)) => results,
            Err(error) if error != Error::WRONG_TYPE => return Err(error),
            Ok(None) | Err(_) => parsed.map(|sample| sample.and(Err(NOT_A_SERIES))).collect(),
        };
        for result in results {
            match result {
                Ok(time_ms) => {
                    store.notify("ts.add", key);
                    time_ms.write(&mut out);
                }
                Err(error) => KeptError(error).write(&mut out),
            }
        }
    }
    Ok(Encoded(out))
}

/// TS.INCRBY key number [TIMESTAMP timestamp|*] [option ...] -- adds a sample whose value is that
/// much greater than the last one. A missing series is created with the options of TS.CREATE.
#[command(write, name = "TS.INCRBY")]
fn increment(store: &mut Store, key: Key, number: Value, options: Vec<Vec<u8>>) -> Result<u64> {
    change_by(store, ("TS.INCRBY", "ts.incrby"), &key, parse_change(&number)?, &options)
}

/// TS.DECRBY key number [TIMESTAMP timestamp|*] [option ...] -- like TS.INCRBY, but subtracts.
#[command(write, name = "TS.DECRBY")]
fn decrement(store: &mut Store, key: Key, number: Value, options: Vec<Vec<u8>>) -> Result<u64> {
    change_by(store, ("TS.DECRBY", "ts.decrby"), &key, -parse_change(&number)?, &options)
}

/// TS.DEL key from to -- deletes the samples in a range, including both ends, and returns their
/// number.
#[command(write, frees, name = "TS.DEL")]
fn delete(store: &mut Store, key: Key, from: Value, to: Value) -> Result<u64> {
    let span = query::span(&from, &to)?;
    let (series, _) = read_pruned(store, &key)?;
    // A bucket that has lost samples to the retention cannot be computed again.
    if series.rules.iter().any(|rule| !series.retained().contains(rule.buckets.around(span.from_ms).from_ms)) {
        return Err(Error::constant(
            "ERR TSDB: When a series has compactions, deleting samples or compaction buckets beyond the series \
             retention period is not possible",
        ));
    }
    existing(editor::edit(store, &key, "ts.del", |editor| editor.delete(span)))
}

fn change_by(store: &mut Store, names: (&str, &str), key: &[u8], change: f64, options: &[Vec<u8>]) -> Result<u64> {
    let options = words::borrowed(options);
    let time_ms = parse_time(Words(&options).value("TIMESTAMP").unwrap_or(b"*"), store.now_ms())?;
    edit_or_create(store, names, key, Words(&options), |editor| {
        let last = editor.series.samples.last().unwrap_or_default();
        if time_ms < last.time_ms {
            return Err("TSDB: timestamp must be equal to or higher than the maximum existing timestamp".into());
        }
        if last.value.is_nan() {
            return Err("ERR TSDB: cannot increment/decrement NaN value".into());
        }
        editor.add(Sample { time_ms, value: last.value + change }, Some(DuplicatePolicy::Last))
    })
}

/// `add` must succeed on an empty series.
fn edit_or_create(
    store: &mut Store,
    (command, event): (&str, &str),
    key: &[u8],
    options: Words,
    add: impl Fn(&mut Editor) -> Result<u64>,
) -> Result<u64> {
    let mut added = editor::edit(store, key, event, &add);
    if added == Ok(None) {
        create_implicitly(store, command, key, options)?;
        added = editor::edit(store, key, event, &add);
    }
    existing(added)
}

fn parse_sample(time: &[u8], value: &[u8], now_ms: u64) -> Result<Sample> {
    let value = words::sample_value(value).ok_or("ERR TSDB: invalid value")?;
    Ok(Sample { time_ms: parse_time(time, now_ms)?, value })
}

fn parse_time(word: &[u8], now_ms: u64) -> Result<u64> {
    if word == b"*" {
        return Ok(now_ms);
    }
    let time_ms = parse_i64(word).ok_or("ERR TSDB: invalid timestamp")?;
    time_ms.try_into().map_err(|_| "ERR TSDB: invalid timestamp, must be a nonnegative integer".into())
}

fn parse_change(word: &[u8]) -> Result<f64> {
    Ok(words::number(word).ok_or("ERR TSDB: invalid increase/decrease value")?)
}
