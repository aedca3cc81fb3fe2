//! Writes a series in steps.
//!
//! The numbers of samples and chunks precede the samples. So the first steps count the samples that
//! the retention hides, and each chunk but the last one has the same number of samples.

use outboard_sdk::{Field, Result};
use redis_commands::key_types::Parts;
use redis_commands::rdb::{Save, Writer};

use super::{canonical, chunks, head, rules, version};
use crate::options::{Ignore, Options};
use crate::samples::{DAMAGED, Direction, Sample, Scan, Span};
use crate::series::{Rule, Series};

/// The most samples in a step. They take about 64 KiB at most.
const STEP_SAMPLES: u64 = 4096;
/// The size that is assumed for a compressed sample. Redis accepts chunks of any size.
const COMPRESSED_SAMPLE_BYTES: u64 = 4;

#[derive(Field, Default)]
pub(crate) struct Saver {
    /// All earlier samples are counted or written.
    next_ms: u64,
    hidden_samples: u64,
    /// `None` until the head is written.
    samples_left: Option<u64>,
}

impl Save<Series> for Saver {
    fn step(&mut self, series: &Series, parts: Parts<'_>, fields: &mut Writer) -> Result<bool> {
        if let Some(samples_left) = self.samples_left {
            return self.write_chunks(series, parts, samples_left, fields);
        }

        let hidden = Span::before(series.retained().from_ms).within(Span::since(self.next_ms));
        let count = self.take(series.samples.scan(&parts, hidden, Direction::Forward), STEP_SAMPLES)?.len() as u64;
        self.hidden_samples = self.hidden_samples.saturating_add(count);
        if count == STEP_SAMPLES {
            return Ok(true);
        }

        let sample_count = series.samples.count().checked_sub(self.hidden_samples).ok_or(DAMAGED)?;
        let version = oldest_version(series, fields);
        head::write(series, sample_count, version, fields);
        let rules = saved_rules(series, fields);
        fields.unsigned(rules.len() as u64);
        for rule in rules {
            rules::write(rule, version, fields);
        }
        // Redis needs a chunk even if there is no sample.
        fields.unsigned(sample_count.div_ceil(samples_per_chunk(&series.options)).max(1));
        self.samples_left = Some(sample_count);
        Ok(true)
    }

    fn version(series: &Series, fields: &Writer) -> Option<u16> {
        Some(oldest_version(series, fields))
    }
}

impl Saver {
    /// Returns whether more chunks follow.
    fn write_chunks(&mut self, series: &Series, parts: Parts<'_>, left: u64, fields: &mut Writer) -> Result<bool> {
        let per_chunk = samples_per_chunk(&series.options);
        let wanted = STEP_SAMPLES / per_chunk * per_chunk;
        let samples = self.take(series.scan(&parts, Span::since(self.next_ms), Direction::Forward), wanted)?;
        if samples.len() as u64 != wanted.min(left) {
            return Err(DAMAGED);
        }

        let write = if series.options.is_uncompressed { chunks::write_uncompressed } else { chunks::write_compressed };
        if samples.is_empty() {
            write(&[], fields);
        }
        for chunk in samples.chunks(per_chunk as usize) {
            write(chunk, fields);
        }
        self.samples_left = Some(left.saturating_sub(wanted));
        Ok(left > wanted)
    }

    /// Takes up to `count` samples, and remembers where they end.
    fn take(&mut self, mut scan: Scan<'_>, count: u64) -> Result<Vec<Sample>> {
        let mut samples = Vec::new();
        let mut batch = Vec::new();
        while samples.len() < count as usize {
            scan.next_batch(&mut batch)?;
            if batch.is_empty() {
                break;
            }
            samples.extend(batch.iter().map(|sample| Sample { value: canonical(sample.value), ..*sample }));
        }
        samples.truncate(count as usize);
        if let Some(last) = samples.last() {
            self.next_ms = last.time_ms + 1;
        }
        Ok(samples)
    }
}

/// As in Redis, only an RDB file has the links between series.
fn saved_rules<'a>(series: &'a Series, fields: &Writer) -> &'a [Rule] {
    if fields.is_snapshot() { &series.rules } else { &[] }
}

/// The oldest version that holds the series, but at least that of RedisTimeSeries 1.8.
fn oldest_version(series: &Series, fields: &Writer) -> u16 {
    let Ignore { time_ms, value } = series.options.ignore;
    let for_options = if time_ms > 0 || value > 0.0 { version::IGNORE } else { version::FEWER_FLAGS };
    saved_rules(series, fields).iter().map(rules::version_for).fold(for_options, u16::max)
}

/// How many samples fill about the `CHUNK_SIZE`.
fn samples_per_chunk(options: &Options) -> u64 {
    let sample_bytes = if options.is_uncompressed { chunks::SAMPLE_BYTES } else { COMPRESSED_SAMPLE_BYTES };
    (options.chunk_size / sample_bytes).clamp(1, STEP_SAMPLES)
}
