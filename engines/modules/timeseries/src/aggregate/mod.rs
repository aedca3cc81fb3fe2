//! Aggregators and buckets, which queries and compaction rules share.

mod accumulator;

use outboard_sdk::Field;

use crate::samples::Span;
pub(crate) use accumulator::{Accumulator, Area, Mean, Moments, Total, interpolate};

#[derive(Field, Copy, Clone, Eq, PartialEq)]
pub(crate) enum Aggregator {
    Min,
    Max,
    Sum,
    Avg,
    Count,
    First,
    Last,
    Range,
    StdP,
    StdS,
    VarP,
    VarS,
    Twa,
    CountNan,
    CountAll,
}

impl Aggregator {
    /// All aggregators with their names, in the order in which RedisTimeSeries numbers them from 1.
    pub(crate) const ALL: [(Aggregator, &str); 15] = [
        (Self::Min, "MIN"),
        (Self::Max, "MAX"),
        (Self::Sum, "SUM"),
        (Self::Avg, "AVG"),
        (Self::Count, "COUNT"),
        (Self::First, "FIRST"),
        (Self::Last, "LAST"),
        (Self::Range, "RANGE"),
        (Self::StdP, "STD.P"),
        (Self::StdS, "STD.S"),
        (Self::VarP, "VAR.P"),
        (Self::VarS, "VAR.S"),
        (Self::Twa, "TWA"),
        (Self::CountNan, "COUNTNAN"),
        (Self::CountAll, "COUNTALL"),
    ];

    pub(crate) fn parse(word: &[u8]) -> Option<Aggregator> {
        Self::ALL.into_iter().find(|(_, name)| word.eq_ignore_ascii_case(name.as_bytes())).map(|(it, _)| it)
    }

    /// The name in capitals.
    pub(crate) fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    pub(crate) fn lowercase_name(self) -> String {
        self.name().to_ascii_lowercase()
    }
}

/// A division of time into buckets of equal length.
#[derive(Field, Copy, Clone)]
pub(crate) struct Buckets {
    pub(crate) duration_ms: u64,
    /// A time at which a bucket begins.
    pub(crate) alignment_ms: u64,
}

impl Buckets {
    /// The bucket that contains a time. The first bucket is cut off at 0.
    pub(crate) fn around(self, time_ms: u64) -> Span {
        // Only a made-up rule has the duration 0.
        let duration_ms = self.duration_ms.max(1);
        let offset_ms = match time_ms.checked_sub(self.alignment_ms) {
            Some(after_ms) => after_ms % duration_ms,
            None => duration_ms - 1 - (self.alignment_ms - time_ms - 1) % duration_ms,
        };
        Span { from_ms: time_ms.saturating_sub(offset_ms), to_ms: time_ms.saturating_add(duration_ms - 1 - offset_ms) }
    }
}
