//! A fixed pseudo-random rotation, after which each sign of a vector says equally much about it.
//! Stored codes depend on every detail of it.

use std::array::from_fn;

use outboard_sdk::Random;

/// The norm of a rotated vector. A transform multiplies it by 64 at most, which fits into `i32`.
pub(super) const NORM: f64 = (1 << 22) as f64;
const ROUNDS: usize = 4;
const SEED: u64 = 0x7365_6172_6368_2f32;

/// Scales a vector from its `norm` to [`NORM`], pads it with zeros, and rotates it.
pub(super) fn rotated(vector: &[f64], norm: f64, length: usize) -> Vec<i32> {
    let scale = NORM / norm;
    rotate(vector.iter().map(|number| (number * scale) as i32).collect(), length)
}

/// Pads numbers with zeros, and rotates them. Each round flips random signs, and applies a Hadamard
/// transform to the first or the last numbers.
pub(super) fn rotate(mut numbers: Vec<i32>, length: usize) -> Vec<i32> {
    numbers.resize(length, 0);
    let (mut random, width) = (Random::new(SEED), 1_usize << length.ilog2());
    for round in 0..ROUNDS {
        let window = &mut numbers[round % 2 * (length - width)..][..width];
        for group in window.as_chunks_mut::<64>().0 {
            let signs = random.next_u64().to_le_bytes();
            group.as_chunks_mut().0.iter_mut().zip(signs).for_each(|(eight, signs)| flip_and_begin(eight, signs));
        }
        complete(window.as_chunks_mut().0);
        if width.ilog2() % 2 == 0 {
            shift(window.as_chunks_mut().0, width.ilog2() / 2);
        } else {
            let shrink = (f64::from(1 << 30) / (width as f64).sqrt()) as i64;
            window.iter_mut().for_each(|number| *number = (i64::from(*number).wrapping_mul(shrink) >> 30) as i32);
        }
    }
    numbers
}

/// Flips the signs whose bits are set, and transforms each four numbers. SIMD would need shuffles.
#[inline(always)]
fn flip_and_begin(numbers: &mut [i32; 8], signs: u8) {
    for (four, signs) in numbers.as_chunks_mut::<4>().0.iter_mut().zip([signs, signs >> 4]) {
        let [a, b, c, d] = from_fn(|at| [four[at].wrapping_mul(1 - 2 * i32::from(signs >> at & 1))]);
        let ((a, b), (c, d)) = (butterfly(a, b), butterfly(c, d));
        let (([a], [c]), ([b], [d])) = (butterfly(a, c), butterfly(b, d));
        *four = [a, b, c, d];
    }
}

/// Completes a transform in which each four numbers have had theirs.
#[inline(never)]
#[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
fn complete(blocks: &mut [[i32; 16]]) {
    for block in blocks.iter_mut() {
        let [a, b, c, d]: [[i32; 4]; 4] = from_fn(|at| block.as_chunks().0[at]);
        let ((a, b), (c, d)) = (butterfly(a, b), butterfly(c, d));
        let ((a, c), (b, d)) = (butterfly(a, c), butterfly(b, d));
        block.copy_from_slice([a, b, c, d].as_flattened());
    }
    for half in (0..blocks.len().ilog2()).map(|level| 1 << level) {
        for group in blocks.chunks_exact_mut(2 * half) {
            let (lows, highs) = group.split_at_mut(half);
            lows.iter_mut().zip(highs).for_each(|(low, high)| (*low, *high) = butterfly(*low, *high));
        }
    }
}

#[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
fn shift(blocks: &mut [[i32; 16]], bits: u32) {
    blocks.iter_mut().for_each(|block| *block = block.map(|number| number >> bits));
}

/// Returns the sum and the difference.
#[inline(always)]
fn butterfly<const N: usize>(one: [i32; N], other: [i32; N]) -> ([i32; N], [i32; N]) {
    (from_fn(|at| one[at].wrapping_add(other[at])), from_fn(|at| one[at].wrapping_sub(other[at])))
}
