//! A fixed pseudo-random rotation, after which each sign of a vector says equally much about it.
//! Stored codes depend on every detail of it.

use outboard_sdk::Random;

/// The norm of a rotated vector. A transform multiplies it by 64 at most, which fits into `i32`.
pub(super) const NORM: f64 = (1 << 22) as f64;
const ROUNDS: usize = 4;
const SEED: u64 = 0x7365_6172_6368_2f32;

/// Scales a vector from its `norm` to [`NORM`], pads it with zeros, and rotates it. Each round flips
/// random signs, and applies a Hadamard transform to the first or the last numbers.
pub(super) fn rotated(vector: &[f64], norm: f64, length: usize) -> Vec<i32> {
    let scale = NORM / norm;
    let mut numbers: Vec<i32> = vector.iter().map(|number| (number * scale) as i32).collect();
    numbers.resize(length, 0);
    let (mut random, width) = (Random::new(SEED), 1_usize << length.ilog2());
    let shrink = (f64::from(1 << 30) / (width as f64).sqrt()) as i64;
    for round in 0..ROUNDS {
        let window = &mut numbers[round % 2 * (length - width)..][..width];
        for group in window.as_chunks_mut::<64>().0 {
            let signs = random.next_u64();
            group.iter_mut().zip(0..64).for_each(|(it, bit)| *it = it.wrapping_mul(1 - 2 * (signs >> bit & 1) as i32));
        }
        hadamard(window);
        window.iter_mut().for_each(|number| *number = (i64::from(*number).wrapping_mul(shrink) >> 30) as i32);
    }
    numbers
}

fn hadamard(numbers: &mut [i32]) {
    for half in (0..numbers.len().ilog2()).map(|level| 1 << level) {
        for group in numbers.chunks_exact_mut(2 * half) {
            let (lows, highs) = group.split_at_mut(half);
            for (low, high) in lows.iter_mut().zip(highs) {
                (*low, *high) = (low.wrapping_add(*high), low.wrapping_sub(*high));
            }
        }
    }
}
