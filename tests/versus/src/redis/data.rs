//! The data sets that are written before the loads.

use crate::documents::{self, VALUE_BYTES};
use crate::random::Random;
use std::sync::LazyLock;

/// Number of documents in the text from which values are cut. The text is so much larger than a
/// block of a table that the values of a block hardly ever overlap.
const TEXT_DOCUMENTS: usize = 8_192;

/// The keys have the format of redis-benchmark, and each set gets servers of its own.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Data {
    /// Values of 3 bytes.
    FewKeys,
    /// Values of 3 bytes.
    ManyKeys,
    /// Values from [`long_value`].
    LongValues,
}

impl Data {
    pub(super) const fn keys(self) -> u64 {
        match self {
            Data::FewKeys => 100_000,
            Data::ManyKeys => 3_000_000,
            Data::LongValues => 200_000,
        }
    }

    /// What follows the command in the name of a load.
    pub(super) fn suffix(self) -> &'static str {
        match self {
            Data::FewKeys => "",
            Data::ManyKeys => "-3m",
            Data::LongValues => "-1kb",
        }
    }

    pub(super) fn value(self, random: &mut Random) -> &'static str {
        if self == Data::LongValues { long_value(random) } else { "VXK" }
    }
}

/// Returns [`VALUE_BYTES`] of JSON without spaces, which LZ4 compresses to about half. It is cut
/// from a prepared text, because the clients share the CPUs with the servers.
pub(super) fn long_value(random: &mut Random) -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let mut random = Random::default();
        (0..TEXT_DOCUMENTS).map(|_| documents::value(|bound| random.number() % bound)).collect()
    });
    &TEXT[random.below(TEXT.len() - VALUE_BYTES)..][..VALUE_BYTES]
}
