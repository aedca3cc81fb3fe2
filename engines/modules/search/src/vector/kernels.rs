//! The inner loops of a vector search. In Wasm they use SIMD, with the same results as elsewhere:
//! sums of integers are exact, and sums of floats have a fixed order.
//!
//! A node compiles for the oldest processors of its architecture, where a general shuffle is a
//! function call. So these loops use none. Each operation on floats takes seven instructions, because
//! a node gives every NaN the same bits.

/// The bytes of a SIMD register.
pub(super) type Lanes = [u8; 16];
/// The factors for the even bytes of a register, and those for the odd ones, as `i16`.
pub(super) type Factors = [Lanes; 2];

/// Sums a function of the numbers of two vectors.
#[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
pub(super) fn sum<T>(own: &[f64], other: &[T], of: impl Fn(f64, &T) -> f64) -> f64 {
    let mut sums = [0.0; 8];
    let ((own, own_rest), (other, other_rest)) = (own.as_chunks::<8>(), other.as_chunks::<8>());
    for (own, other) in own.iter().zip(other) {
        for lane in 0..8 {
            sums[lane] += of(own[lane], &other[lane]);
        }
    }
    sums.into_iter().chain(own_rest.iter().zip(other_rest).map(|(own, other)| of(*own, other))).sum()
}

pub(super) use target::{differing_bits, product, shifted_product};

#[cfg(target_family = "wasm")]
mod target {
    use std::arch::wasm32::*;

    use super::{Factors, Lanes};

    /// It compiles to one load.
    #[inline]
    #[target_feature(enable = "simd128")]
    fn load(it: &Lanes) -> v128 {
        let bits = u128::from_le_bytes(*it);
        u64x2(bits as u64, (bits >> 64) as u64)
    }

    #[inline]
    #[target_feature(enable = "simd128")]
    pub(crate) fn product(factors: &[Factors], bytes: &[Lanes]) -> i32 {
        let mut sums = i32x4_splat(0);
        let mut add = |factors: &[Factors], bytes: &[Lanes]| {
            for ([even, odd], bytes) in factors.iter().zip(bytes) {
                let low = i32x4_dot_i16x8(v128_and(load(bytes), u16x8_splat(0xff)), load(even));
                sums = i32x4_add(sums, i32x4_add(low, i32x4_dot_i16x8(u16x8_shr(load(bytes), 8), load(odd))));
            }
        };
        // Each turn of a loop checks the fuel, so a turn takes eight registers.
        let (factors, bytes) = (factors.as_chunks::<8>(), bytes.as_chunks::<8>());
        factors.0.iter().zip(bytes.0).for_each(|(factors, bytes)| add(factors, bytes));
        add(factors.1, bytes.1);
        total(sums)
    }

    #[inline]
    #[target_feature(enable = "simd128")]
    pub(crate) fn shifted_product<const DIGITS: usize>(weights: &[[Lanes; DIGITS]], code: &[Lanes]) -> i32 {
        // Several sums do not wait for each other.
        let (mut sums, sign) = ([i32x4_splat(0); 4], i16x8_splat(i16::MIN));
        let mut add = |weights: &[[Lanes; DIGITS]], code: &[Lanes]| {
            for (weights, lanes) in weights.iter().zip(code) {
                let mut lanes = v128_xor(load(lanes), sign);
                for (position, weights) in weights.iter().enumerate() {
                    sums[position % 4] = i32x4_add(sums[position % 4], i32x4_dot_i16x8(lanes, load(weights)));
                    lanes = i16x8_shr(lanes, 16 / DIGITS as u32);
                }
            }
        };
        // A turn of the loop takes sixteen weights. More would not fit into the registers.
        let (weights, code) = (weights.chunks_exact(16 / DIGITS), code.chunks_exact(16 / DIGITS));
        add(weights.remainder(), code.remainder());
        weights.zip(code).for_each(|(weights, code)| add(weights, code));
        total(i32x4_add(i32x4_add(sums[0], sums[1]), i32x4_add(sums[2], sums[3])))
    }

    #[inline]
    #[target_feature(enable = "simd128")]
    fn total(sums: v128) -> i32 {
        let halves = [i64x2_extract_lane::<0>(sums), i64x2_extract_lane::<1>(sums)];
        halves.into_iter().fold(0, |sum, half| sum.wrapping_add(half as i32).wrapping_add((half >> 32) as i32))
    }

    #[inline]
    #[target_feature(enable = "simd128")]
    pub(crate) fn differing_bits(own: &[Lanes], other: &[Lanes]) -> usize {
        let mut counts = u8x16_splat(0);
        for (own, other) in own.iter().zip(other) {
            counts = u8x16_add_sat(counts, u8x16_popcnt(v128_xor(load(own), load(other))));
        }
        let pairs = u16x8_add(v128_and(counts, u16x8_splat(0xff)), u16x8_shr(counts, 8));
        let quarters = u64x2_extract_lane::<0>(pairs).wrapping_add(u64x2_extract_lane::<1>(pairs));
        (quarters.wrapping_mul(0x0001_0001_0001_0001) >> 48) as usize
    }
}

#[cfg(not(target_family = "wasm"))]
mod target {
    use super::{Factors, Lanes};

    /// The sum of each byte times its factor. It wraps around.
    pub(crate) fn product(factors: &[Factors], bytes: &[Lanes]) -> i32 {
        let factor = |at: usize| i16::from_le_bytes(factors[at / 16][at % 2].as_chunks().0[at % 16 / 2]);
        let products =
            bytes.as_flattened().iter().enumerate().map(|(at, byte)| i32::from(*byte) * i32::from(factor(at)));
        products.fold(0, i32::wrapping_add)
    }

    /// The sum of each lane of 16 bits, minus 2^15 and shifted by each position of a digit, times its
    /// weight. It wraps around.
    pub(crate) fn shifted_product<const DIGITS: usize>(weights: &[[Lanes; DIGITS]], code: &[Lanes]) -> i32 {
        let mut sum = 0_i32;
        for (weights, lanes) in weights.iter().zip(code) {
            for (position, weights) in weights.iter().enumerate() {
                for (weight, lane) in weights.as_chunks().0.iter().zip(lanes.as_chunks().0) {
                    let shifted = (i16::from_le_bytes(*lane) ^ i16::MIN) >> (position * 16 / DIGITS);
                    sum = sum.wrapping_add(i32::from(shifted) * i32::from(i16::from_le_bytes(*weight)));
                }
            }
        }
        sum
    }

    /// The Hamming distance, with at most 255 bits in each lane.
    pub(crate) fn differing_bits(own: &[Lanes], other: &[Lanes]) -> usize {
        let in_lane =
            |at: usize| own.iter().zip(other).map(|(own, other)| (own[at] ^ other[at]).count_ones()).sum::<u32>();
        (0..16).map(|lane| in_lane(lane).min(255) as usize).sum()
    }
}
