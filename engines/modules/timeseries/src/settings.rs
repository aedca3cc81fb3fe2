//! The settings of the module. Most are read only when a series is created.

use outboard_sdk::{Error, ReadAccess, Result, Setting};

use crate::aggregate::{Aggregator, Buckets};
use crate::options::{self, CHUNK_SIZE_MAX, CHUNK_SIZE_MIN, DuplicatePolicy, Ignore, Options};
use crate::samples::TIME_MAX;

pub(crate) const RETENTION: Setting<u64> = Setting::new("ts-retention-policy", "0", |text| integer(text, 0, TIME_MAX));

pub(crate) const CHUNK_SIZE: Setting<u64> = Setting::new("ts-chunk-size-bytes", "4096", |text| {
    options::check_chunk_size(integer(text, CHUNK_SIZE_MIN, CHUNK_SIZE_MAX)?)
});

pub(crate) const IS_UNCOMPRESSED: Setting<bool> = Setting::new("ts-encoding", "compressed", |text| {
    options::is_uncompressed(text.as_bytes()).ok_or_else(|| invalid("encoding", text))
});

pub(crate) const DUPLICATE_POLICY: Setting<DuplicatePolicy> = Setting::new("ts-duplicate-policy", "block", |text| {
    DuplicatePolicy::parse(text.as_bytes()).ok_or_else(|| invalid("duplicate policy", text))
});

pub(crate) const IGNORED_TIME: Setting<u64> =
    Setting::new("ts-ignore-max-time-diff", "0", |text| integer(text, 0, TIME_MAX));

pub(crate) const IGNORED_VALUE: Setting<f64> = Setting::new("ts-ignore-max-val-diff", "0.000000", |text| {
    let value = text.parse().ok().filter(|value| (0.0..=f64::MAX).contains(value));
    value.ok_or(Error::constant("ERR Invalid value for `ts-ignore-max-val-diff`"))
});

/// Rules such as `avg:1M:30d;max:1h:0`.
pub(crate) const COMPACTION_POLICY: Setting<Vec<DefaultRule>> = Setting::new("ts-compaction-policy", "", |text| {
    let rules = text.split(';').filter(|rule| !rule.is_empty()).map(DefaultRule::parse);
    rules.collect::<Option<_>>().ok_or_else(|| invalid("compaction policy", text))
});

/// The options of a new series for which the client gives none.
pub(crate) fn default_options(store: &impl ReadAccess) -> Options {
    Options {
        retention_ms: RETENTION.get(store),
        chunk_size: CHUNK_SIZE.get(store),
        is_uncompressed: IS_UNCOMPRESSED.get(store),
        duplicate_policy: Some(DUPLICATE_POLICY.get(store)),
        ignore: Ignore { time_ms: IGNORED_TIME.get(store), value: IGNORED_VALUE.get(store) },
    }
}

/// A rule that each series gets which is created by its first sample.
pub(crate) struct DefaultRule {
    pub(crate) aggregator: Aggregator,
    pub(crate) buckets: Buckets,
    /// The retention of the destination.
    pub(crate) retention_ms: u64,
}

impl DefaultRule {
    /// Parses `aggregator:bucket:retention[:alignment]`.
    fn parse(text: &str) -> Option<DefaultRule> {
        let mut fields = text.split(':');
        let aggregator = Aggregator::parse(fields.next()?.as_bytes())?;
        let duration_ms = milliseconds(fields.next()?).filter(|duration_ms| *duration_ms > 0)?;
        let retention_ms = milliseconds(fields.next()?)?;
        let alignment_ms = fields.next().map_or(Some(0), milliseconds)?;
        let rule = DefaultRule { aggregator, buckets: Buckets { duration_ms, alignment_ms }, retention_ms };
        fields.next().is_none().then_some(rule)
    }
}

/// Parses a number with a unit. Only 0 needs none.
fn milliseconds(text: &str) -> Option<u64> {
    let (digits, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let number: u64 = digits.parse().ok()?;
    let unit_ms = match unit {
        "" if number == 0 => 1,
        "m" => 1,
        "s" => 1_000,
        "M" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    number.checked_mul(unit_ms).filter(|time_ms| *time_ms <= TIME_MAX)
}

fn integer(text: &str, min: u64, max: u64) -> Result<u64> {
    let number: i64 = text.parse().map_err(|_| "ERR argument couldn't be parsed into an integer")?;
    let number = u64::try_from(number).ok().filter(|number| (min..=max).contains(number));
    number.ok_or_else(|| format!("ERR argument must be between {min} and {max} inclusive").into())
}

fn invalid(what: &str, text: &str) -> Error {
    Error::new(format!("ERR Invalid {what}: {text}"))
}
