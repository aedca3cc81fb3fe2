//! Commands that create or delete compaction rules.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, Error, Key, Result, Store, Value, command, commands};

use super::read_pruned;
use crate::aggregate::Buckets;
use crate::limits::{RULES_MAX, TOO_MANY_RULES};
use crate::series::Rule;
use crate::{editor, query, words};

pub(crate) const COMMANDS: &[Command] = commands![create_rule, delete_rule];

/// TS.CREATERULE source destination AGGREGATION aggregator milliseconds [alignment] -- adds the
/// aggregate of each further bucket of the source to the destination.
#[command(write, name = "TS.CREATERULE")]
fn create_rule(
    store: &mut Store,
    source_key: Key,
    destination_key: Key,
    aggregation: (Value, Value, Value),
    alignment: Option<Value>,
) -> Result<()> {
    let (keyword, list, duration) = aggregation;
    if !words::is(&keyword, "AGGREGATION") {
        return Err(Error::wrong_count("TS.CREATERULE"));
    }
    parse_i64(&duration).ok_or("ERR TSDB: Couldn't parse AGGREGATION")?;
    let aggregators = query::aggregators(&list)?;
    let duration_ms = query::bucket_duration(&duration)?;
    let alignment_ms = alignment.map_or(Some(0), |word| words::time(&word));
    let buckets = Buckets { duration_ms, alignment_ms: alignment_ms.ok_or("ERR TSDB: Couldn't parse alignTimestamp")? };
    let [aggregator] = aggregators[..] else {
        return Err("ERR TSDB: CREATERULE requires exactly one aggregation type".into());
    };
    if source_key == destination_key {
        return Err("ERR TSDB: the source key and destination key should be different".into());
    }

    let (mut source, _) = read_pruned(store, &source_key)?;
    if source.source.is_some() {
        return Err("ERR TSDB: the source key already has a source rule".into());
    }
    let (mut destination, _) = read_pruned(store, &destination_key)?;
    if !destination.rules.is_empty() {
        return Err("ERR TSDB: the destination key already has a dst rule".into());
    }
    if destination.source.is_some() {
        return Err("ERR TSDB: the destination key already has a src rule".into());
    }
    if source.rules.len() >= RULES_MAX {
        return Err(TOO_MANY_RULES);
    }

    source.rules.push(Rule { destination: destination_key.to_vec(), aggregator, buckets, open: None });
    destination.source = Some(source_key.to_vec());
    editor::replace(store, &source_key, source, "ts.createrule:src")?;
    editor::replace(store, &destination_key, destination, "ts.createrule:dest")
}

/// TS.DELETERULE source destination -- ends a compaction. The destination keeps its samples.
#[command(write, frees, name = "TS.DELETERULE")]
fn delete_rule(store: &mut Store, source_key: Key, destination_key: Key) -> Result<()> {
    let (mut source, _) = read_pruned(store, &source_key)?;
    if source.rule_for(&destination_key).is_none() {
        return Err("ERR TSDB: compaction rule does not exist".into());
    }
    let (mut destination, _) = read_pruned(store, &destination_key)?;
    source.rules.retain(|rule| rule.destination != *destination_key);
    destination.source = None;
    editor::replace(store, &source_key, source, "ts.deleterule:src")?;
    editor::replace(store, &destination_key, destination, "ts.deleterule:dest")
}
