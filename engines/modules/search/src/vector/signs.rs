//! A vector as a sign for each of its rotated numbers, as in RaBitQ (Gao and Long, 2024).
//!
//! The product of another vector with the signs, times a scale, estimates that with the vector. The
//! error is about normally distributed, and grows with both norms.

use super::kernels::Lanes;
use super::rotation::NORM;
use super::weights::Weights;

/// The standard deviation of an estimated cosine, times the root of the number of signs.
pub(super) const DEVIATION: f64 = 0.76;

pub(super) fn signs(numbers: &[i32]) -> Vec<u8> {
    numbers.as_chunks::<8>().0.iter().map(|it| it.iter().rfold(0, |byte, it| byte << 1 | u8::from(*it > 0))).collect()
}

/// Returns the scale of the signs of some rotated numbers, whose vector has this norm.
#[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
pub(super) fn scale(numbers: &[i32], norm: f64) -> f64 {
    let magnitudes = numbers.iter().map(|number| number.unsigned_abs()).fold(0, u32::wrapping_add);
    if magnitudes == 0 { 0.0 } else { norm * NORM / f64::from(magnitudes) }
}

/// A vector that is prepared for products with signs.
pub(super) struct Products {
    weights: Weights<16>,
    /// The sum of the factors.
    sum: i32,
    /// The value of 1 in a factor.
    pub(super) step: f64,
}

impl Products {
    /// Takes the rotated numbers of a vector with this norm.
    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    pub(super) fn new(numbers: &[i32], norm: f64) -> Products {
        let largest = numbers.iter().map(|number| number.unsigned_abs()).max().unwrap_or_default();
        let shift = (largest / (Weights::<16>::FACTOR_MAX as u32 - 1) + 1).next_power_of_two().ilog2();
        let factors: Vec<i16> =
            numbers.iter().map(|number| (number.wrapping_add(1 << shift >> 1) >> shift) as i16).collect();
        let sum = factors.iter().map(|factor| i32::from(*factor)).fold(0, i32::wrapping_add);
        Products { weights: Weights::new(&factors), sum, step: norm / NORM * f64::from(1 << shift) }
    }

    /// Returns the product in steps.
    #[inline]
    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    pub(super) fn with(&self, signs: &[Lanes]) -> i32 {
        self.weights.with(signs).wrapping_mul(2).wrapping_sub(self.sum)
    }
}
