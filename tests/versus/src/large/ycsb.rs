//! The mixes of the Yahoo! Cloud Serving Benchmark (YCSB), and its choice of records.

/// The exponent of the Zipfian distribution.
const THETA: f64 = 0.99;
/// YCSB draws from this many ranks, whatever the number of records.
const RANKS: f64 = 1e10;
/// The sum of `1 / rank^THETA` over all ranks.
const ZETA: f64 = 26.469_028_201_783_02;

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) struct Mix {
    pub(super) name: &'static str,
    /// The other requests are reads.
    pub(super) updates_percent: u64,
}

pub(super) const READS_ONLY: Mix = Mix { name: "C", updates_percent: 0 };
pub(super) const MIXES: [Mix; 3] =
    [Mix { name: "A", updates_percent: 50 }, Mix { name: "B", updates_percent: 5 }, READS_ONLY];

/// A seeded random number generator (SplitMix64).
pub(super) struct Random(u64);

impl Random {
    pub(super) fn new(seed: u64) -> Random {
        Random(seed)
    }

    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Chooses a record by the scrambled Zipfian distribution: a hash spreads the ranks over the
    /// records.
    pub(super) fn record(&mut self, records: u64) -> u64 {
        fnv(self.rank()) % records
    }

    /// Draws a rank by the method of Gray and others, as YCSB does. Rank 0 is the most frequent.
    fn rank(&mut self) -> u64 {
        let uniform = (self.next() >> 11) as f64 / (1_u64 << 53) as f64;
        let zeta_of_two = 1.0 + 0.5_f64.powf(THETA);
        if uniform * ZETA < zeta_of_two {
            return u64::from(uniform * ZETA >= 1.0);
        }
        let eta = (1.0 - (2.0 / RANKS).powf(1.0 - THETA)) / (1.0 - zeta_of_two / ZETA);
        (RANKS * (eta * uniform - eta + 1.0).powf(1.0 / (1.0 - THETA))) as u64
    }
}

/// YCSB's hash of a number: the absolute value of FNV-1a.
pub(super) fn fnv(number: u64) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    number.to_le_bytes().into_iter().fold(0xcbf2_9ce4_8422_2325, step).cast_signed().unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_gives_the_first_key_of_ycsb() {
        assert_eq!(fnv(0), 6_284_781_860_667_377_211);
    }

    #[test]
    fn the_first_ranks_have_their_zipfian_share() {
        let mut random = Random::new(1);
        let ranks: Vec<u64> = (0..200_000).map(|_| random.rank()).collect();
        for end in [1, 2, 1_000, 100_000] {
            let share = ranks.iter().filter(|rank| **rank < end).count() as f64 / ranks.len() as f64;
            let expected = (1..=end).map(|rank| (rank as f64).powf(-THETA)).sum::<f64>() / ZETA;
            assert!((share / expected - 1.0).abs() < 0.05, "{end} ranks get {share}, not {expected}");
        }
    }
}
