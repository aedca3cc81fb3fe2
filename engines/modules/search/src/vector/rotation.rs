//! A fixed pseudo-random rotation, after which each sign of a vector says equally much about it.
//! Stored codes depend on every detail of it.

use outboard_sdk::Random;

/// The norm of a rotated vector. A transform multiplies it by 64 at most, which fits into `i32`.
pub(super) const NORM: f64 = (1 << 22) as f64;
const ROUNDS: usize = 4;
const SEED: u64 = 0x7365_6172_6368_2f32;

/// Scales a vector from its `norm` to [`NORM`], pads it with zeros, and rotates it. Each round flips
/// random signs, and applies a Hadamard transform to the first or the last numbers.
pub(super) fn rotated(vector: &[impl Copy + Into<f64>], norm: f64, length: usize) -> Vec<i32> {
    let scale = NORM / norm;
    let mut numbers: Vec<i32> = vector.iter().map(|number| ((*number).into() * scale) as i32).collect();
    numbers.resize(length, 0);
    let (mut random, width) = (Random::new(SEED), 1_usize << length.ilog2());
    let shrink = (f64::from(1 << 30) / (width as f64).sqrt()) as i64;
    for round in 0..ROUNDS {
        let window = numbers[round % 2 * (length - width)..][..width].as_chunks_mut::<8>().0;
        for group in window.as_chunks_mut::<8>().0 {
            let signs = random.next_u64().to_le_bytes();
            group.iter_mut().zip(signs).for_each(|(eight, signs)| flip_and_transform(eight, signs));
        }
        transform_across(window);
        for eight in window {
            eight.iter_mut().for_each(|number| *number = (i64::from(*number).wrapping_mul(shrink) >> 30) as i32);
        }
    }
    numbers
}

/// Flips the signs whose bits are set, and applies the transform of eight numbers.
#[inline(always)]
fn flip_and_transform(numbers: &mut [i32; 8], signs: u8) {
    numbers.iter_mut().zip(0..8).for_each(|(it, bit)| *it = it.wrapping_mul(1 - 2 * i32::from(signs >> bit & 1)));
    for half in [1, 2, 4] {
        for low in (0..4).map(|pair| pair / half * 2 * half + pair % half) {
            let (one, other) = (numbers[low], numbers[low + half]);
            (numbers[low], numbers[low + half]) = (one.wrapping_add(other), one.wrapping_sub(other));
        }
    }
}

/// Completes the transform, if each eight numbers have had theirs.
#[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
fn transform_across(eights: &mut [[i32; 8]]) {
    for half in (0..eights.len().ilog2()).map(|level| 1 << level) {
        for group in eights.chunks_exact_mut(2 * half) {
            let (lows, highs) = group.split_at_mut(half);
            for (lows, highs) in lows.iter_mut().zip(highs) {
                let (one, other) = (*lows, *highs);
                *lows = std::array::from_fn(|at| one[at].wrapping_add(other[at]));
                *highs = std::array::from_fn(|at| one[at].wrapping_sub(other[at]));
            }
        }
    }
}
