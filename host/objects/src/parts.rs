//! How large the parts of an upload are, and how many of them are in memory.
//!
//! The size of an object is unknown at first, and it has at most 10,000 parts. So the first 2,000
//! parts have 8 MiB, and then the size doubles for each further 1,000. R2 requires parts of one
//! size, so all its parts have 64 MiB. A limit on memory makes the parts smaller.

/// S3's limit for one upload.
pub(crate) const MAX_PARTS: usize = 10_000;
/// S3's limit for each part but the last.
const MIN_PART_BYTES: usize = 5 << 20;
/// Four parts in flight, and one that is being filled.
const DEFAULT_MEMORY_BYTES: usize = 40 << 20;
/// Each part in flight takes a thread and a connection.
const MAX_IN_FLIGHT: usize = 16;

/// The sizes for one upload.
pub(crate) struct Sizing {
    has_equal_parts: bool,
    memory_bytes: Option<usize>,
}

impl Sizing {
    pub(crate) fn new(host: &str, memory_bytes: Option<usize>) -> Sizing {
        Sizing { has_equal_parts: host.ends_with(".r2.cloudflarestorage.com"), memory_bytes }
    }

    /// The size of the part after `sent` others. No part is smaller than an earlier part.
    pub(crate) fn part_bytes(&self, sent: usize) -> usize {
        let limit = self.memory_bytes.unwrap_or(usize::MAX).max(MIN_PART_BYTES);
        if self.has_equal_parts {
            return limit.min(64 << 20);
        }
        let thousands = sent / 1000;
        // After half of the parts, the limit doubles too, or a large object could never be stored.
        let limit = limit.saturating_mul(1 << thousands.saturating_sub(4));
        limit.min((8 << 20) << thousands.saturating_sub(1))
    }

    /// How many parts may be in flight while the part after `sent` others is being filled.
    pub(crate) fn in_flight(&self, sent: usize) -> usize {
        let part_bytes = self.part_bytes(sent);
        let memory_bytes = self.memory_bytes.unwrap_or(DEFAULT_MEMORY_BYTES.max(part_bytes.saturating_mul(2)));
        (memory_bytes / part_bytes).saturating_sub(1).min(MAX_IN_FLIGHT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_hold_terabytes_and_stay_small_beside_the_object() {
        for (memory_bytes, total_gib) in [(None, 4000), (Some(40 << 20), 2523), (Some(8 << 20), 523), (Some(0), 327)] {
            let mut total = 0;
            for sent in 0..MAX_PARTS {
                let bytes = Sizing::new("store", memory_bytes).part_bytes(sent);
                assert!((5 << 20..=5 << 30).contains(&bytes) && bytes <= (total / 1000).max(8 << 20), "part {sent}");
                total += bytes;
            }
            assert_eq!(total >> 30, total_gib);
        }
    }

    #[test]
    fn the_first_half_of_the_parts_stays_within_the_limit() {
        for limit in [5 << 20, 12 << 20, 40 << 20, 1 << 30] {
            let sizing = Sizing::new("store", Some(limit));
            assert!((0..MAX_PARTS / 2).all(|sent| (sizing.in_flight(sent) + 1) * sizing.part_bytes(sent) <= limit));
        }
    }

    #[test]
    fn the_parts_for_r2_have_one_size() {
        for (memory_bytes, bytes) in [(None, 64 << 20), (Some(16 << 20), 16 << 20)] {
            let sizing = Sizing::new("account.r2.cloudflarestorage.com", memory_bytes);
            assert!((0..MAX_PARTS).all(|sent| sizing.part_bytes(sent) == bytes));
        }
    }
}
