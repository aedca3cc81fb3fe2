//! `TS.INFO`.

use outboard_sdk::reply::{Encoded, SimpleString};
use outboard_sdk::{Command, Key, Reply, Result, Value, View, command, commands};
use redis_commands::key_types::Parts;

use super::read_pruned;
use crate::labels::Shown;
use crate::output::Output;
use crate::samples::{Chunk, Direction, Span};
use crate::series::Series;
use crate::words;

pub(crate) const COMMANDS: &[Command] = commands![info];

/// What a series takes besides its chunks, its labels, its rules and its key.
const SERIES_BYTES: usize = 96;

/// TS.INFO key [DEBUG] -- the options, labels, rules and size of a series. DEBUG adds its chunks.
#[command(read, name = "TS.INFO")]
fn info(view: &View, key: Key, option: Option<Value>) -> Result<Encoded> {
    let (series, parts) = read_pruned(view, &key)?;
    let Series { options, samples, .. } = &series;
    let wants_chunks = option.is_some_and(|option| words::is(&option, "DEBUG"));
    let hidden = samples.count_before(&parts, series.retained().from_ms)?;
    let first = series.scan(&parts, Span::ALL, Direction::Forward).find(|_| true)?;

    let mut out = Output::new(view);
    out.map(if wants_chunks { 16 } else { 14 });
    field(&mut out, "totalSamples", samples.count().saturating_sub(hidden));
    field(&mut out, "memoryUsage", bytes(&series));
    field(&mut out, "firstTimestamp", first.unwrap_or_default().time_ms);
    field(&mut out, "lastTimestamp", samples.last().unwrap_or_default().time_ms);
    field(&mut out, "retentionTime", options.retention_ms);
    field(&mut out, "chunkCount", samples.chunk_count());
    field(&mut out, "chunkSize", options.chunk_size);
    field(&mut out, "chunkType", SimpleString(if options.is_uncompressed { "uncompressed" } else { "compressed" }));
    field(&mut out, "duplicatePolicy", options.duplicate_policy.map(|policy| SimpleString(policy.name())));
    out.put(SimpleString("labels"));
    out.labels(Shown::All.of(&series.outline.labels));
    field(&mut out, "sourceKey", &series.source);
    out.put(SimpleString("rules"));
    write_rules(&series, &mut out);
    field(&mut out, "ignoreMaxTimeDiff", options.ignore.time_ms);
    field(&mut out, "ignoreMaxValDiff", options.ignore.value);
    if wants_chunks {
        field(&mut out, "keySelfName", &key);
        out.put(SimpleString("Chunks"));
        write_chunks(&series, &parts, &mut out)?;
    }
    out.finish()
}

fn field(out: &mut Output, name: &'static str, value: impl Reply) {
    out.put(SimpleString(name));
    out.put(value);
}

/// About as many bytes as the series takes on disk.
fn bytes(series: &Series) -> u64 {
    let rules: usize = series.rules.iter().map(|rule| SERIES_BYTES + rule.destination.len()).sum();
    let value = SERIES_BYTES + series.name.len() + series.outline.labels.bytes() + rules;
    series.samples.bytes().saturating_add(value as u64)
}

fn write_rules(series: &Series, out: &mut Output) {
    let mark = out.mark();
    for rule in &series.rules {
        out.entry(&rule.destination, 3);
        out.put(rule.buckets.duration_ms);
        out.put(SimpleString(rule.aggregator.name()));
        out.put(rule.buckets.alignment_ms);
    }
    out.end_entries(mark, series.rules.len());
}

fn write_chunks(series: &Series, parts: &Parts, out: &mut Output) -> Result<()> {
    let mark = out.mark();
    let mut count = 0;
    for chunk in series.samples.chunks(parts, Span::ALL, Direction::Forward) {
        write_chunk(&*chunk?, out);
        out.check_length()?;
        count += 1;
    }
    out.end_array(mark, count);
    Ok(())
}

fn write_chunk(chunk: &Chunk, out: &mut Output) {
    let is_empty = chunk.count() == 0;
    out.map(5);
    field(out, "startTimestamp", if is_empty { -1 } else { chunk.first_ms().cast_signed() });
    field(out, "endTimestamp", if is_empty { -1 } else { chunk.last_ms().cast_signed() });
    field(out, "samples", chunk.count());
    field(out, "size", chunk.stored_bytes());
    field(out, "bytesPerSample", if is_empty { 0.0 } else { chunk.stored_bytes() as f64 / chunk.count() as f64 });
}
