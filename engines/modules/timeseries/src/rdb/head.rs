//! The first fields of a series: its name, options, newest sample, source and labels.

use outboard_sdk::Result;
use redis_commands::rdb::{Reader, Writer};

use super::chunks::SAMPLE_BYTES;
use super::{canonical, invalid, read_flag, read_ms, version};
use crate::labels::Labels;
use crate::limits::{LABELS_BYTES_MAX, LABELS_TOO_LONG};
use crate::options::{DuplicatePolicy, Ignore};
use crate::series::Series;

/// The bits of the encoding.
const UNCOMPRESSED: u64 = 1;
const COMPRESSED: u64 = 2;

/// Room for the labels that `ts-compaction-policy` adds beyond the limit.
const LABELS_SLACK_BYTES: usize = 128;

pub(super) fn write(series: &Series, sample_count: u64, version: u16, fields: &mut Writer) {
    let options = &series.options;
    let key = fields.key().to_vec();
    fields.string(&key);
    fields.unsigned(options.retention_ms);
    fields.unsigned(options.chunk_size);
    fields.unsigned(if options.is_uncompressed { UNCOMPRESSED } else { COMPRESSED });

    let last = series.samples.last().unwrap_or_default();
    fields.unsigned(last.time_ms);
    fields.double(canonical(last.value));
    fields.unsigned(sample_count);
    fields.unsigned(options.duplicate_policy.map_or(0, |policy| policy as u64 + 1));

    let source = series.source.as_ref().filter(|_| fields.is_snapshot());
    fields.unsigned(source.is_some().into());
    if let Some(source) = source {
        fields.string(source);
    }
    if version >= version::IGNORE {
        fields.unsigned(options.ignore.time_ms);
        fields.double(options.ignore.value);
    }

    fields.unsigned(series.outline.labels.iter().count() as u64);
    for (name, value) in series.outline.labels.iter() {
        fields.string(name);
        fields.string(value);
    }
}

/// Fills in a new series. Returns the time of its newest sample, or 0 if the version lacks it.
pub(super) fn read(series: &mut Series, version: u16, fields: &mut Reader<'_>) -> Result<u64> {
    let options = &mut series.options;
    series.name = fields.string()?.to_vec();
    options.retention_ms = read_ms(fields)?;
    options.chunk_size = read_chunk_size(version, fields)?;
    options.is_uncompressed = version < version::COMPRESSION || fields.unsigned()? & UNCOMPRESSED != 0;

    let mut last_ms = 0;
    if version >= version::CHUNKS {
        last_ms = read_ms(fields)?;
        // The chunks have these two again.
        let _last_value = fields.double()?;
        let _sample_count = fields.unsigned()?;
        if version >= version::DUPLICATE_POLICY {
            options.duplicate_policy = read_duplicate_policy(fields)?;
        }
        if read_flag(fields)? {
            series.source = Some(fields.string()?.to_vec());
        }
    }
    if version >= version::IGNORE {
        options.ignore = read_ignore(fields)?;
    }
    series.outline.labels = read_labels(fields)?;
    Ok(last_ms)
}

fn read_chunk_size(version: u16, fields: &mut Reader<'_>) -> Result<u64> {
    let unit_bytes = if version < version::CHUNKS { SAMPLE_BYTES } else { 1 };
    let bytes = fields.unsigned()?.saturating_mul(unit_bytes);
    let is_valid = bytes > 0 && bytes.is_multiple_of(8) && i64::try_from(bytes).is_ok();
    if is_valid { Ok(bytes) } else { Err(invalid("an invalid chunk size")) }
}

fn read_duplicate_policy(fields: &mut Reader<'_>) -> Result<Option<DuplicatePolicy>> {
    let Some(index) = fields.unsigned()?.checked_sub(1) else { return Ok(None) };
    let policy = DuplicatePolicy::ALL.into_iter().find(|policy| *policy as u64 == index);
    policy.map(Some).ok_or_else(|| invalid("an unknown policy for duplicates"))
}

fn read_ignore(fields: &mut Reader<'_>) -> Result<Ignore> {
    let ignore = Ignore { time_ms: read_ms(fields)?, value: fields.double()? };
    if ignore.value >= 0.0 { Ok(ignore) } else { Err(invalid("an invalid value for IGNORE")) }
}

fn read_labels(fields: &mut Reader<'_>) -> Result<Labels> {
    let mut labels = Labels::default();
    for _ in 0..fields.unsigned()? {
        let name = fields.string()?;
        labels.push(name, fields.string()?);
        if labels.bytes() > LABELS_BYTES_MAX + LABELS_SLACK_BYTES {
            return Err(LABELS_TOO_LONG);
        }
    }
    Ok(labels)
}
