//! The samples of a series. The newest chunk, the *tail*, lies in the key's value, so the usual
//! write touches one record. Every other chunk is *sealed*: a part of the key, named by its first
//! time.
//!
//! Invariants: chunks do not overlap, no sealed chunk is empty, and the tail is empty only if there
//! is no sample at all.

mod change;
mod chunk;
mod scan;

use outboard_sdk::{Error, Field};

pub(crate) use chunk::Chunk;
pub(crate) use scan::{Direction, Scan, Sealed, Span};

/// The latest time of a sample.
pub(crate) const TIME_MAX: u64 = i64::MAX as u64;

/// The error for data that no command has written. `RESTORE` can store such data.
pub(crate) const DAMAGED: Error = Error::constant("ERR TSDB: the series is damaged; delete or restore the key");

#[derive(Field, Copy, Clone, Default, Debug)]
pub(crate) struct Sample {
    pub(crate) time_ms: u64,
    pub(crate) value: f64,
}

/// The tail, and a summary of the sealed chunks. It includes samples that the retention hides.
#[derive(Field, Clone, Default)]
pub(crate) struct Samples {
    sealed_chunks: u64,
    sealed_samples: u64,
    /// The length of their codes.
    sealed_bytes: u64,
    /// No sealed chunk ends before this time. So a write knows without a lookup that none has
    /// expired.
    oldest_end_ms: u64,
    tail: Chunk,
}

impl Samples {
    pub(crate) fn last(&self) -> Option<Sample> {
        self.tail.last()
    }

    /// The number of samples, including hidden ones.
    pub(crate) fn count(&self) -> u64 {
        self.sealed_samples.saturating_add(self.tail.count())
    }

    /// The number of chunks. The tail counts even if it is empty.
    pub(crate) fn chunk_count(&self) -> u64 {
        self.sealed_chunks.saturating_add(1)
    }

    /// About as many bytes as the chunks take when they are stored.
    pub(crate) fn bytes(&self) -> u64 {
        let headers = self.chunk_count().saturating_mul(chunk::HEADER_BYTES as u64);
        headers.saturating_add(self.sealed_bytes).saturating_add(self.tail.bytes() as u64)
    }

    /// Appends a sample that is later than all others. If the tail has `chunk_bytes`, this seals
    /// and returns it, and the caller stores it as a part.
    #[must_use]
    pub(crate) fn append(&mut self, sample: Sample, chunk_bytes: usize) -> Option<Chunk> {
        debug_assert!(self.last().is_none_or(|last| last.time_ms < sample.time_ms), "times ascend");
        let full = (self.tail.bytes() >= chunk_bytes).then(|| std::mem::take(&mut self.tail));
        if let Some(chunk) = &full {
            self.count_sealed(chunk);
        }
        self.tail.push(sample);
        full
    }

    fn count_sealed(&mut self, chunk: &Chunk) {
        if self.sealed_chunks == 0 || chunk.last_ms() < self.oldest_end_ms {
            self.oldest_end_ms = chunk.last_ms();
        }
        self.sealed_chunks = self.sealed_chunks.saturating_add(1);
        self.sealed_samples = self.sealed_samples.saturating_add(chunk.count());
        self.sealed_bytes = self.sealed_bytes.saturating_add(chunk.bytes() as u64);
    }
}
