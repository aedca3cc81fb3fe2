//! Builds a series from fields that any client can have made up.

use outboard_sdk::{Field, Result};
use redis_commands::rdb::{Load, NewParts, Reader};

use super::chunks::ChunkReader;
use super::{canonical, checked_ms, head, invalid, rules, version};
use crate::limits::{RULES_MAX, TOO_MANY_RULES};
use crate::samples::Sample;
use crate::series::Series;

/// How many samples one step takes from the list of the first versions.
const STEP_SAMPLES: u64 = 1024;

#[derive(Field, Clone, Default)]
pub(crate) struct Loader {
    /// `None` until the head and the rules are read.
    series: Option<Series>,
    /// Redis keeps earlier samples until their whole chunk has expired, but hides them.
    retained_from_ms: u64,
    /// The number of chunks that have not begun. In the first versions, the number of samples.
    items_left: u64,
    chunk: Option<ChunkReader>,
}

impl Load<Series> for Loader {
    fn step(&mut self, version: u16, fields: &mut Reader<'_>, parts: &mut NewParts) -> Result<Option<Series>> {
        let series = match self.series.take() {
            None => self.begin(version, fields)?,
            Some(mut series) => {
                for sample in self.read_samples(&series, version, fields)? {
                    self.append(&mut series, sample, parts)?;
                }
                series
            }
        };
        if self.items_left == 0 && self.chunk.is_none() {
            return Ok(Some(series));
        }
        self.series = Some(series);
        Ok(None)
    }
}

impl Loader {
    /// Reads all that precedes the samples.
    fn begin(&mut self, version: u16, fields: &mut Reader<'_>) -> Result<Series> {
        if version > version::LATEST {
            let known = version::LATEST;
            return Err(invalid(&format!("the version {version}, and this engine reads those up to {known}")));
        }
        let mut series = Series::default();
        let last_ms = head::read(&mut series, version, fields)?;
        if series.options.retention_ms > 0 {
            self.retained_from_ms = last_ms.saturating_sub(series.options.retention_ms);
        }
        let rule_count = fields.unsigned()?;
        if rule_count > RULES_MAX as u64 {
            return Err(TOO_MANY_RULES);
        }
        for _ in 0..rule_count {
            series.rules.push(rules::read(version, fields)?);
        }
        self.items_left = fields.unsigned()?;
        Ok(series)
    }

    fn read_samples(&mut self, series: &Series, version: u16, fields: &mut Reader<'_>) -> Result<Vec<Sample>> {
        let mut samples = Vec::new();
        if version < version::CHUNKS {
            for _ in 0..self.items_left.min(STEP_SAMPLES) {
                samples.push(Sample { time_ms: fields.unsigned()?, value: fields.double()? });
                self.items_left -= 1;
            }
            return Ok(samples);
        }

        let mut chunk = match self.chunk.take() {
            Some(chunk) => chunk,
            None => {
                self.items_left = self.items_left.saturating_sub(1);
                if series.options.is_uncompressed {
                    ChunkReader::begin_uncompressed(fields)?
                } else {
                    ChunkReader::begin_compressed(fields, &mut samples)?
                }
            }
        };
        chunk.step(fields, &mut samples)?;
        self.chunk = (!chunk.is_finished()).then_some(chunk);
        Ok(samples)
    }

    fn append(&self, series: &mut Series, sample: Sample, parts: &mut NewParts) -> Result<()> {
        let sample = Sample { time_ms: checked_ms(sample.time_ms)?, value: canonical(sample.value) };
        if series.samples.last().is_some_and(|last| sample.time_ms <= last.time_ms) {
            return Err(invalid(&format!("a sample at {} that is out of order", sample.time_ms)));
        }
        if sample.time_ms < self.retained_from_ms {
            return Ok(());
        }
        if let Some(sealed) = series.samples.append(sample, series.options.chunk_bytes()) {
            parts.put(&sealed.name(), sealed.to_part());
        }
        Ok(())
    }
}
