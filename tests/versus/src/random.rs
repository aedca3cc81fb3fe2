//! Numbers that look random and are by default the same in every run.

use std::hash::{BuildHasher, RandomState};

/// Maps each number to another one that looks random.
pub(crate) fn mix(number: u64) -> u64 {
    let mixed = (number + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ mixed >> 32).wrapping_mul(0xd6e8_feb8_6659_fd93).rotate_left(32)
}

/// A sequence of such numbers.
#[derive(Default)]
pub(crate) struct Random(u64);

impl Random {
    /// Returns a sequence that differs from all others, also from those of earlier runs.
    pub(crate) fn unseeded() -> Random {
        Random(RandomState::new().hash_one(()) >> 1)
    }

    /// Returns a sequence that is the same in every run, and differs for each seed.
    pub(crate) fn seeded(seed: u64) -> Random {
        Random(mix(seed) >> 1)
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.0 += 1;
        mix(self.0)
    }

    /// Returns a number that is at least 0 and less than 1.
    pub(crate) fn fraction(&mut self) -> f64 {
        f64::from(self.number() as u32) / 2_f64.powi(32)
    }

    pub(crate) fn below(&mut self, bound: usize) -> usize {
        (self.fraction() * bound as f64) as usize
    }
}
