//! Products of a query with codes that have a few bits for each number.
//!
//! A lane of 16 bits has several such *digits*. A digit is the lane shifted by its position, minus a
//! multiple of the lane shifted by the next position. So a product is a sum of shifted lanes, each
//! times a *weight*, and no digit has to be cut out.

use super::kernels::{self, Lanes};

/// The factors of a query, prepared for digits of `16 / DIGITS` bits.
pub(super) struct Weights<const DIGITS: usize> {
    /// For each register of a code, and each position in a lane, eight `i16`.
    weights: Vec<[Lanes; DIGITS]>,
    of_zeros: i32,
}

impl<const DIGITS: usize> Weights<DIGITS> {
    const BASE: i16 = 1 << (16 / DIGITS);
    /// The highest factor whose weights fit into `i16`.
    pub(super) const FACTOR_MAX: i16 = i16::MAX / (Self::BASE + 1);

    /// The factors have to fill whole registers.
    pub(super) fn new(factors: &[i16]) -> Weights<DIGITS> {
        let register = |lanes: &[[i16; DIGITS]; 8]| {
            let mut weights = [[0; 16]; DIGITS];
            for (lane, factors) in lanes.iter().enumerate() {
                let mut lower = 0;
                for (weights, factor) in weights.iter_mut().zip(factors) {
                    weights.as_chunks_mut().0[lane] = factor.wrapping_sub(Self::BASE.wrapping_mul(lower)).to_le_bytes();
                    lower = *factor;
                }
            }
            weights
        };
        let weights: Vec<_> = factors.as_chunks().0.as_chunks().0.iter().map(register).collect();
        let of_zeros = kernels::shifted_product(&weights, &vec![[0; 16]; weights.len()]);
        Weights { weights, of_zeros }
    }

    pub(super) fn registers(&self) -> usize {
        self.weights.len()
    }

    /// The sum of each digit times its factor. The first digit is in the lowest bits of a code.
    #[inline]
    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    pub(super) fn with(&self, code: &[Lanes]) -> i32 {
        kernels::shifted_product(&self.weights, code).wrapping_sub(self.of_zeros)
    }
}
