//! Commands that create a series or change its options.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, Error, Key, Result, Store, command, commands};

use super::existing;
use crate::SERIES;
use crate::editor::{self, NO_EVENT};
use crate::labels::Labels;
use crate::limits::{LABELS_BYTES_MAX, LABELS_TOO_LONG, TRIMMED_BY_TIMER};
use crate::options::{self, DuplicatePolicy, Ignore, Options};
use crate::samples::DAMAGED;
use crate::series::{Outline, Rule, Series};
use crate::settings::{self, DefaultRule};
use crate::words::{self, Words};

pub(crate) const COMMANDS: &[Command] = commands![create, alter, trim];

/// TS.CREATE key [RETENTION milliseconds] [ENCODING COMPRESSED|UNCOMPRESSED] [CHUNK_SIZE bytes]
/// [DUPLICATE_POLICY policy] [IGNORE milliseconds difference] [LABELS label value ...] -- creates
/// an empty series.
#[command(write, name = "TS.CREATE")]
fn create(store: &mut Store, key: Key, options: Vec<Vec<u8>>) -> Result<()> {
    let series = Given::parse("TS.CREATE", Words(&words::borrowed(&options)))?.new_series(store, &key);
    if is_taken(store, &key)? {
        return Err("ERR TSDB: key already exists".into());
    }
    SERIES.put(store, &key, &series, "ts.create")
}

/// TS.ALTER key [RETENTION milliseconds] [CHUNK_SIZE bytes] [DUPLICATE_POLICY policy]
/// [IGNORE milliseconds difference] [LABELS label value ...] -- changes the given options.
#[command(write, name = "TS.ALTER")]
fn alter(store: &mut Store, key: Key, options: Vec<Vec<u8>>) -> Result<()> {
    let given = Given::parse("TS.ALTER", Words(&words::borrowed(&options)))?;
    existing(editor::edit(store, &key, "ts.alter", |editor| {
        let old = editor.series.options;
        let new = given.options_over(old);
        editor.set_retention(new.retention_ms)?;
        editor.series.options = Options { is_uncompressed: old.is_uncompressed, ..new };
        if let Some(labels) = given.labels {
            editor.series.outline.labels = labels;
        }
        Ok(())
    }))
}

/// HOUSEKEEPING.TS.TRIM key -- removes some chunks that the retention hides. A timer runs it.
#[command(write, frees, name = "HOUSEKEEPING.TS.TRIM")]
fn trim(store: &mut Store, key: Key) -> Result<()> {
    let now_ms = store.now_ms();
    let trimmed = existing(editor::edit(store, &key, NO_EVENT, |editor| {
        // If chunks remain, the key must derive another timer than the running one.
        let at_ms = &mut editor.series.outline.trim_at_ms;
        *at_ms = Some(if *at_ms == Some(now_ms) { now_ms + 1 } else { now_ms });
        editor.trim(TRIMMED_BY_TIMER)
    }));
    if trimmed != Err(DAMAGED) {
        return trimmed;
    }
    // A timer that fails would be repeated forever.
    let mut series = existing(SERIES.get(store, &key))?;
    series.outline.trim_at_ms = None;
    editor::replace(store, &key, series, NO_EVENT)
}

fn is_taken(store: &Store, key: &[u8]) -> Result<bool> {
    match SERIES.exists(store, key) {
        Err(error) if error == Error::WRONG_TYPE => Ok(true),
        exists => exists,
    }
}

/// Creates a series for its first sample, with the compactions of `ts-compaction-policy`.
pub(super) fn create_implicitly(store: &mut Store, command: &str, key: &[u8], options: Words) -> Result<()> {
    let mut series = Given::parse(command, options)?.new_series(store, key);
    let mut destinations = Vec::new();
    for rule in settings::COMPACTION_POLICY.get(store) {
        let destination = destination(store, &series, &rule);
        if series.rule_for(&destination.name).is_none() && !is_taken(store, &destination.name)? {
            let DefaultRule { aggregator, buckets, .. } = rule;
            series.rules.push(Rule { destination: destination.name.clone(), aggregator, buckets, open: None });
            destinations.push(destination);
        }
    }
    // The destinations come first, because only their longer keys can be refused.
    for series in destinations.iter().chain([&series]) {
        SERIES.put(store, &series.name, series, NO_EVENT)?;
    }
    Ok(())
}

fn destination(store: &Store, source: &Series, rule: &DefaultRule) -> Series {
    let aggregator = rule.aggregator.name();
    let duration = rule.buckets.duration_ms.to_string();
    let suffix = match rule.buckets.alignment_ms {
        0 => format!("_{aggregator}_{duration}"),
        alignment_ms => format!("_{aggregator}_{duration}_{alignment_ms}"),
    };
    let mut labels = source.outline.labels.clone();
    labels.push(b"aggregation", aggregator.as_bytes());
    labels.push(b"time_bucket", duration.as_bytes());
    let defaults = settings::default_options(store);
    Series {
        outline: Outline { labels, trim_at_ms: None },
        options: Options {
            retention_ms: rule.retention_ms,
            duplicate_policy: None,
            ignore: Ignore::default(),
            ..defaults
        },
        name: [&source.name, suffix.as_bytes()].concat(),
        source: Some(source.name.clone()),
        ..Series::default()
    }
}

/// The options that a client has given.
struct Given {
    labels: Option<Labels>,
    retention_ms: Option<u64>,
    chunk_size: Option<u64>,
    is_uncompressed: Option<bool>,
    duplicate_policy: Option<DuplicatePolicy>,
    ignore: Option<Ignore>,
}

impl Given {
    fn parse(command: &str, options: Words) -> Result<Given> {
        Ok(Given {
            labels: options.after("LABELS").map(labels).transpose()?,
            retention_ms: options.value("RETENTION").map(retention).transpose()?,
            chunk_size: options.value("CHUNK_SIZE").map(chunk_size).transpose()?,
            is_uncompressed: is_uncompressed(command, options)?,
            duplicate_policy: options.after("DUPLICATE_POLICY").map(duplicate_policy).transpose()?,
            ignore: options.after("IGNORE").map(ignore).transpose()?,
        })
    }

    fn options_over(&self, old: Options) -> Options {
        Options {
            retention_ms: self.retention_ms.unwrap_or(old.retention_ms),
            chunk_size: self.chunk_size.unwrap_or(old.chunk_size),
            is_uncompressed: self.is_uncompressed.unwrap_or(old.is_uncompressed),
            duplicate_policy: self.duplicate_policy.or(old.duplicate_policy),
            ignore: self.ignore.unwrap_or(old.ignore),
        }
    }

    fn new_series(self, store: &Store, key: &[u8]) -> Series {
        Series {
            options: self.options_over(settings::default_options(store)),
            outline: Outline { labels: self.labels.unwrap_or_default(), trim_at_ms: None },
            name: key.to_vec(),
            ..Series::default()
        }
    }
}

fn labels(words: &[&[u8]]) -> Result<Labels> {
    let mut labels = Labels::default();
    for [name, value] in words.as_chunks().0 {
        // A filter could not ask for such a value.
        if name.is_empty() || value.is_empty() || value.iter().any(|byte| b"(),".contains(byte)) {
            return Err("ERR TSDB: Couldn't parse LABELS".into());
        }
        if labels.bytes() + name.len() + value.len() > LABELS_BYTES_MAX {
            return Err(LABELS_TOO_LONG);
        }
        labels.push(name, value);
    }
    Ok(labels)
}

fn retention(word: &[u8]) -> Result<u64> {
    let retention_ms = parse_i64(word).ok_or("ERR TSDB: Couldn't parse RETENTION")?;
    retention_ms.try_into().map_err(|_| "TSDB: Couldn't parse RETENTION".into())
}

fn chunk_size(word: &[u8]) -> Result<u64> {
    options::check_chunk_size(parse_i64(word).ok_or("ERR TSDB: Couldn't parse CHUNK_SIZE")?.cast_unsigned())
}

fn is_uncompressed(command: &str, options: Words) -> Result<Option<bool>> {
    match options.after("ENCODING") {
        Some([]) => Err(Error::wrong_count(command)),
        Some([word, ..]) => Ok(Some(options::is_uncompressed(word).ok_or("ERR TSDB: unknown ENCODING parameter")?)),
        // Older clients send only the name of the encoding.
        None => Ok(options.0.iter().find_map(|word| options::is_uncompressed(word))),
    }
}

/// Parses the words after `DUPLICATE_POLICY` or `ON_DUPLICATE`.
pub(super) fn duplicate_policy(words: &[&[u8]]) -> Result<DuplicatePolicy> {
    let word = words.first().ok_or("ERR TSDB: Couldn't parse DUPLICATE_POLICY")?;
    Ok(DuplicatePolicy::parse(word).ok_or("ERR TSDB: Unknown DUPLICATE_POLICY")?)
}

fn ignore(words: &[&[u8]]) -> Result<Ignore> {
    let numbers = words.first_chunk().and_then(|[time, value]| Some((parse_i64(time)?, words::number(value)?)));
    let (time_ms, value) = numbers.ok_or("ERR TSDB: Couldn't parse IGNORE")?;
    if time_ms < 0 || value < 0.0 {
        return Err("ERR TSDB: IGNORE arguments cannot be negative".into());
    }
    Ok(Ignore { time_ms: time_ms.cast_unsigned(), value })
}
