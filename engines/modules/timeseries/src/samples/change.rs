//! Changes samples that are already stored. Each change rewrites only the chunks at its edges.

use outboard_sdk::Result;
use redis_commands::key_types::PartsMut;

use super::scan::{beginning_in, sealed_at};
use super::{Chunk, Direction, Sample, Samples, Span};

/// How far a chunk may grow beyond its usual length before it is split. One code is shorter.
const SLACK_BYTES: usize = 32;

/// Where a chunk is stored, and what the summary counts for it.
#[derive(Copy, Clone)]
struct Stored {
    first_ms: u64,
    count: u64,
    bytes: u64,
}

impl Stored {
    fn of(chunk: &Chunk) -> Stored {
        Stored { first_ms: chunk.first_ms(), count: chunk.count(), bytes: chunk.bytes() as u64 }
    }
}

impl Samples {
    /// Adds a sample that is not later than the last one. If its time is taken, `resolve` gets the
    /// old value and returns the value to keep. If `resolve` fails, nothing has changed.
    pub(crate) fn insert(
        &mut self,
        parts: &mut PartsMut,
        sample: Sample,
        chunk_bytes: usize,
        resolve: impl FnOnce(f64) -> Result<f64>,
    ) -> Result<()> {
        if let Some(last) = self.last().filter(|last| last.time_ms == sample.time_ms) {
            self.tail.set_last_value(resolve(last.value)?);
            return Ok(());
        }
        let sealed = self.sealed_for(parts, sample.time_ms)?;
        let chunk = sealed.as_ref().unwrap_or(&self.tail);
        let mut samples = Vec::new();
        chunk.decode(Span::ALL, &mut samples)?;
        match samples.binary_search_by_key(&sample.time_ms, |sample| sample.time_ms) {
            Ok(index) => samples[index].value = resolve(samples[index].value)?,
            Err(index) => samples.insert(index, sample),
        }
        self.replace(parts, Stored::of(chunk), &samples, chunk_bytes);
        Ok(())
    }

    /// The sealed chunk to which a time belongs, or `None` for the tail.
    fn sealed_for(&self, parts: &PartsMut, time_ms: u64) -> Result<Option<Chunk>> {
        if time_ms >= self.tail.first_ms() || self.sealed_chunks == 0 {
            return Ok(None);
        }
        match sealed_at(parts, time_ms)? {
            None => beginning_in(parts, Span::ALL, Direction::Forward).next().transpose(),
            found => Ok(found),
        }
    }

    /// Deletes the samples in a span, and returns their number.
    pub(crate) fn delete(&mut self, parts: &mut PartsMut, span: Span, chunk_bytes: usize) -> Result<u64> {
        let mut changes = Vec::new();
        for chunk in self.chunks(parts, span, Direction::Forward) {
            let chunk = chunk?;
            let mut kept = Vec::new();
            if !span.contains(chunk.first_ms()) || !span.contains(chunk.last_ms()) {
                chunk.decode(Span::ALL, &mut kept)?;
                kept.retain(|sample| !span.contains(sample.time_ms));
            }
            if (kept.len() as u64) < chunk.count() {
                changes.push((Stored::of(&chunk), kept));
            }
        }
        let mut deleted = 0;
        for (old, kept) in changes {
            deleted += old.count - kept.len() as u64;
            self.replace(parts, old, &kept, chunk_bytes);
        }
        if self.tail.count() == 0 && self.sealed_chunks > 0 {
            let newest = beginning_in(parts, Span::ALL, Direction::Backward).next().transpose()?;
            if let Some(chunk) = newest {
                self.remove_sealed(parts, Stored::of(&chunk));
                self.tail = chunk;
            }
        }
        Ok(deleted)
    }

    /// Whether a sealed chunk may end before a time.
    pub(crate) fn has_chunks_before(&self, time_ms: u64) -> bool {
        self.sealed_chunks > 0 && self.oldest_end_ms < time_ms
    }

    /// Removes up to `chunks_max` sealed chunks that end before a time.
    pub(crate) fn trim(&mut self, parts: &mut PartsMut, time_ms: u64, chunks_max: usize) -> Result<()> {
        let mut expired = Vec::new();
        let mut oldest_end_ms = u64::MAX;
        for chunk in beginning_in(parts, Span::ALL, Direction::Forward) {
            let chunk = chunk?;
            if chunk.last_ms() >= time_ms || expired.len() == chunks_max {
                oldest_end_ms = chunk.last_ms();
                break;
            }
            expired.push(Stored::of(&chunk));
        }
        for chunk in expired {
            self.remove_sealed(parts, chunk);
        }
        self.oldest_end_ms = oldest_end_ms;
        Ok(())
    }

    /// Replaces a chunk with as many as the samples need.
    fn replace(&mut self, parts: &mut PartsMut, old: Stored, samples: &[Sample], chunk_bytes: usize) {
        let mut chunks = Vec::new();
        encode(samples, chunk_bytes + SLACK_BYTES, &mut chunks);
        if old.first_ms == self.tail.first_ms() {
            self.tail = chunks.pop().unwrap_or_default();
        } else {
            self.remove_sealed(parts, old);
        }
        for chunk in chunks {
            self.count_sealed(&chunk);
            parts.put(&chunk.name(), chunk.to_part());
        }
    }

    fn remove_sealed(&mut self, parts: &mut PartsMut, chunk: Stored) {
        parts.remove(&chunk.first_ms.to_be_bytes());
        self.sealed_chunks = self.sealed_chunks.saturating_sub(1);
        self.sealed_samples = self.sealed_samples.saturating_sub(chunk.count);
        self.sealed_bytes = self.sealed_bytes.saturating_sub(chunk.bytes);
    }
}

/// Appends chunks of at most `bytes_max`. It splits in the middle, so both halves have room for
/// more.
fn encode(samples: &[Sample], bytes_max: usize, chunks: &mut Vec<Chunk>) {
    let mut chunk = Chunk::default();
    for sample in samples {
        chunk.push(*sample);
    }
    if chunk.bytes() > bytes_max {
        let (early, late) = samples.split_at(samples.len() / 2);
        encode(early, bytes_max, chunks);
        encode(late, bytes_max, chunks);
    } else if !samples.is_empty() {
        chunks.push(chunk);
    }
}
