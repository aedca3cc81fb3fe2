//! A vector as a sign for each of its rotated numbers, as in RaBitQ (Gao and Long, 2024).
//!
//! The product of another vector with the signs, times a scale, estimates that with the vector. The
//! error is about normally distributed, and grows with both norms.

use super::kernels::{self, Lanes};
use super::rotation::{NORM, rotated};

/// The standard deviation of an estimated cosine, times the root of the number of signs.
pub(super) const DEVIATION: f64 = 0.76;

pub(super) fn signs(numbers: &[i32]) -> Vec<u8> {
    numbers.as_chunks::<8>().0.iter().map(|it| it.iter().rfold(0, |byte, it| byte << 1 | u8::from(*it > 0))).collect()
}

/// Returns the rotated numbers of a vector with this norm, and the scale of their signs.
pub(super) fn scaled(vector: &[impl Copy + Into<f64>], norm: f64, count: usize) -> (Vec<i32>, f64) {
    let numbers = rotated(vector, norm, count);
    let magnitudes: u32 = numbers.iter().map(|number| number.unsigned_abs()).sum();
    (numbers, norm * NORM / f64::from(magnitudes.max(1)))
}

/// For each byte of signs, the product of rotated numbers with each of its values.
pub(super) struct Products(Vec<[i32; 256]>);

impl Products {
    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    pub(super) fn new(numbers: &[i32]) -> Products {
        let mut tables = vec![[0; 256]; numbers.len() / 8];
        for (table, [low, high]) in tables.iter_mut().zip(numbers.as_chunks::<4>().0.as_chunks().0) {
            let lows = of_four(low);
            for (row, high) in table.as_chunks_mut::<16>().0.iter_mut().zip(of_four(high)) {
                row.iter_mut().zip(lows).for_each(|(product, low)| *product = low.wrapping_add(high));
            }
        }
        Products(tables)
    }

    #[inline]
    pub(super) fn with(&self, signs: &[Lanes]) -> i32 {
        kernels::looked_up(&self.0, signs)
    }
}

/// The products of four numbers with each combination of signs.
fn of_four(numbers: &[i32; 4]) -> [i32; 16] {
    let mut products = [-numbers.iter().sum::<i32>(); 16];
    for (bit, number) in numbers.iter().enumerate() {
        (0..1 << bit).for_each(|lower| products[1 << bit | lower] = products[lower] + 2 * number);
    }
    products
}
