//! The value of a key.

use outboard_sdk::Field;
use redis_commands::key_types::Outlined;

use crate::aggregate::{Accumulator, Aggregator, Buckets};
use crate::labels::Labels;
use crate::options::Options;
use crate::samples::{Direction, Sample, Samples, Scan, Sealed, Span};

#[derive(Field, Clone, Default)]
pub(crate) struct Series {
    pub(crate) outline: Outline,
    pub(crate) options: Options,
    /// The name by which other series know this one. A trigger keeps it equal to that of the key.
    pub(crate) name: Vec<u8>,
    /// The series that is compacted into this one. It counts only if it has a rule for this key.
    pub(crate) source: Option<Vec<u8>>,
    pub(crate) rules: Vec<Rule>,
    /// The longest field comes last, so encoding the value grows its buffer only once.
    pub(crate) samples: Samples,
}

/// What the triggers depend on. They do not run for a write that leaves it unchanged.
#[derive(Field, Clone, Default)]
pub(crate) struct Outline {
    pub(crate) labels: Labels,
    /// When a timer removes expired chunks, if there were too many for one write.
    pub(crate) trim_at_ms: Option<u64>,
}

/// A compaction rule. It counts only if its destination names this series as its source.
#[derive(Field, Clone)]
pub(crate) struct Rule {
    pub(crate) destination: Vec<u8>,
    pub(crate) aggregator: Aggregator,
    pub(crate) buckets: Buckets,
    /// `None` until a sample arrives.
    pub(crate) open: Option<OpenBucket>,
}

/// The newest bucket of a rule. The destination gets its result when a later bucket begins.
#[derive(Field, Clone)]
pub(crate) struct OpenBucket {
    /// A bucket that would begin before 0 has 0 here.
    pub(crate) start_ms: u64,
    pub(crate) accumulator: Accumulator,
    /// For `twa`, the last number before the bucket. It is used when the bucket gets its first
    /// number.
    pub(crate) before: Option<Sample>,
}

impl Outlined for Series {
    type Outline = Outline;

    fn outline(&self) -> &Outline {
        &self.outline
    }
}

impl Series {
    pub(crate) fn has_source(&self, key: &[u8]) -> bool {
        self.source.as_deref() == Some(key)
    }

    pub(crate) fn rule_for(&self, destination: &[u8]) -> Option<&Rule> {
        self.rules.iter().find(|rule| rule.destination == destination)
    }

    /// The times that the retention keeps. No command sees an earlier sample again.
    pub(crate) fn retained(&self) -> Span {
        match (self.options.retention_ms, self.samples.last()) {
            (0, _) | (_, None) => Span::ALL,
            (retention_ms, Some(last)) => Span::since(last.time_ms.saturating_sub(retention_ms)),
        }
    }

    /// Reads the retained samples in a span.
    pub(crate) fn scan<'a>(&'a self, parts: &'a dyn Sealed, span: Span, direction: Direction) -> Scan<'a> {
        self.samples.scan(parts, span.within(self.retained()), direction)
    }
}
