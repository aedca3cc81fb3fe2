//! The options of a series.

use outboard_sdk::{Field, Result};

use crate::samples::Sample;

/// A chunk is sealed at this length at the latest, because each write stores the whole tail.
const CHUNK_BYTES_MAX: u64 = 512;
/// The least `CHUNK_SIZE`.
pub(crate) const CHUNK_SIZE_MIN: u64 = 48;
/// The greatest `CHUNK_SIZE`.
pub(crate) const CHUNK_SIZE_MAX: u64 = 1 << 20;

#[derive(Field, Copy, Clone, Default)]
pub(crate) struct Options {
    /// How much older than the newest sample a sample may be. 0 keeps all samples.
    pub(crate) retention_ms: u64,
    /// `CHUNK_SIZE` as the client gave it.
    pub(crate) chunk_size: u64,
    /// `ENCODING UNCOMPRESSED`. It is reported and exported, but all chunks are compressed.
    pub(crate) is_uncompressed: bool,
    /// A series without a policy follows the setting.
    pub(crate) duplicate_policy: Option<DuplicatePolicy>,
    pub(crate) ignore: Ignore,
}

impl Options {
    /// The length at which a chunk is sealed.
    pub(crate) fn chunk_bytes(&self) -> usize {
        self.chunk_size.clamp(CHUNK_SIZE_MIN, CHUNK_BYTES_MAX) as usize
    }
}

pub(crate) fn check_chunk_size(size: u64) -> Result<u64> {
    if (CHUNK_SIZE_MIN..=CHUNK_SIZE_MAX).contains(&size) && size.is_multiple_of(8) {
        return Ok(size);
    }
    Err("ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]".into())
}

/// Parses the name of an encoding.
pub(crate) fn is_uncompressed(word: &[u8]) -> Option<bool> {
    match word.to_ascii_lowercase().as_slice() {
        b"uncompressed" => Some(true),
        b"compressed" => Some(false),
        _ => None,
    }
}

/// With the policy `last`, a new sample is dropped if it is this close to the newest sample.
#[derive(Field, Copy, Clone, Default)]
pub(crate) struct Ignore {
    pub(crate) time_ms: u64,
    pub(crate) value: f64,
}

impl Ignore {
    pub(crate) fn drops(self, last: Sample, new: Sample) -> bool {
        let is_soon = new.time_ms.checked_sub(last.time_ms).is_some_and(|time_ms| time_ms <= self.time_ms);
        is_soon && (new.value - last.value).abs() <= self.value
    }
}

/// What happens to a sample whose time is taken.
#[derive(Field, Copy, Clone, Eq, PartialEq)]
pub(crate) enum DuplicatePolicy {
    Block,
    Last,
    First,
    Min,
    Max,
    Sum,
}

impl DuplicatePolicy {
    pub(crate) const ALL: [DuplicatePolicy; 6] =
        [Self::Block, Self::Last, Self::First, Self::Min, Self::Max, Self::Sum];

    pub(crate) fn parse(word: &[u8]) -> Option<DuplicatePolicy> {
        Self::ALL.into_iter().find(|policy| word.eq_ignore_ascii_case(policy.name().as_bytes()))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Block => "block",
            Self::Last => "last",
            Self::First => "first",
            Self::Min => "min",
            Self::Max => "max",
            Self::Sum => "sum",
        }
    }

    /// Returns the value to keep, or `None` if the policy refuses the new one.
    pub(crate) fn resolve(self, old: f64, new: f64) -> Option<f64> {
        match self {
            Self::Block => None,
            Self::Min | Self::Max | Self::Sum if old.is_nan() != new.is_nan() => None,
            _ if new.is_nan() => Some(old),
            _ if old.is_nan() => Some(new),
            Self::Last => Some(new),
            Self::First => Some(old),
            Self::Min => Some(if old < new { old } else { new }),
            Self::Max => Some(if old > new { old } else { new }),
            Self::Sum => Some(old + new),
        }
    }
}
