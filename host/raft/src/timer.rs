//! The election timer, and the random numbers that it needs.
//!
//! Each timeout is random, so that nodes do not start their elections at the same time. The random
//! numbers depend only on a seed.

use crate::types::Config;

/// Counts the ticks since a leader was heard, or since an election began.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) struct Timer {
    elapsed: u32,
    timeout: u32,
}

impl Timer {
    /// Creates a timer with a random timeout between one and two election timeouts.
    pub(crate) fn new(random: &mut SplitMix64, config: &Config) -> Timer {
        let base = config.election_timeout_ticks;
        Timer { elapsed: 0, timeout: base + random.below(u64::from(base)) as u32 }
    }

    /// Advances the timer by one tick. Returns true if the timeout has passed.
    pub(crate) fn tick(&mut self) -> bool {
        self.elapsed = self.elapsed.saturating_add(1);
        self.elapsed >= self.timeout
    }

    pub(crate) fn elapsed(&self) -> u32 {
        self.elapsed
    }

    /// Makes the timeout pass within this many ticks, unless the timer is reset before.
    pub(crate) fn shorten_to(&mut self, ticks: u32) {
        self.elapsed = self.elapsed.max(self.timeout.saturating_sub(ticks));
    }

    pub(crate) fn reset(&mut self) {
        self.elapsed = 0;
    }
}

/// A random number generator. Two generators with the same seed return the same numbers. Not for
/// secrets.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub struct SplitMix64(u64);

const INCREMENT: u64 = 0x9e37_79b9_7f4a_7c15;

impl SplitMix64 {
    /// Creates a generator.
    pub fn new(seed: u64) -> SplitMix64 {
        SplitMix64(seed)
    }

    /// Returns the next number, which can be any `u64`.
    pub fn number(&mut self) -> u64 {
        let number = SplitMix64::mix(self.0);
        self.0 = self.0.wrapping_add(INCREMENT);
        number
    }

    /// Returns a number in `0..limit`.
    pub fn below(&mut self, limit: u64) -> u64 {
        ((u128::from(self.number()) * u128::from(limit)) >> 64) as u64
    }

    /// Returns the first number of a generator with this seed, in which every bit depends on every
    /// bit of the seed.
    pub fn mix(seed: u64) -> u64 {
        let mixed = seed.wrapping_add(INCREMENT);
        let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reference implementation returns these numbers for the seed 1234567.
    #[test]
    fn the_random_numbers_match_the_reference_implementation() {
        let mut random = SplitMix64::new(1_234_567);
        assert_eq!(random.number(), 6_457_827_717_110_365_317);
        assert_eq!(random.number(), 3_203_168_211_198_807_973);
    }
}
