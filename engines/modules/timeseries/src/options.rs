//! The options of a series.

use outboard_sdk::Field;

/// A chunk is sealed at this length at the latest, because each write stores the whole tail.
const CHUNK_BYTES_MAX: u64 = 512;
/// The least `CHUNK_SIZE`.
pub(crate) const CHUNK_SIZE_MIN: u64 = 48;

#[derive(Field, Copy, Clone, Default)]
pub(crate) struct Options {
    /// How much older than the newest sample a sample may be. 0 keeps all samples.
    pub(crate) retention_ms: u64,
    /// `CHUNK_SIZE` as the client gave it.
    pub(crate) chunk_size: u64,
    /// `ENCODING UNCOMPRESSED`. It is reported and exported, but all chunks are compressed.
    pub(crate) is_uncompressed: bool,
    /// Only a series from an old version of Redis has none. It follows the setting.
    pub(crate) duplicate_policy: Option<DuplicatePolicy>,
    pub(crate) ignore: Ignore,
}

impl Options {
    /// The length at which a chunk is sealed.
    pub(crate) fn chunk_bytes(&self) -> usize {
        self.chunk_size.clamp(CHUNK_SIZE_MIN, CHUNK_BYTES_MAX) as usize
    }
}

/// With the policy `last`, a new sample is dropped if it is this close to the newest sample.
#[derive(Field, Copy, Clone, Default)]
pub(crate) struct Ignore {
    pub(crate) time_ms: u64,
    pub(crate) value: f64,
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
