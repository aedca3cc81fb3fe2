//! Computes the size of a layer from its capacity and its error rate.
//!
//! The results are saved with a filter, so they must equal those of RedisBloom to the last bit.

use outboard_sdk::Field;

use crate::limits::{FILTER_BYTES_MAX, HASHES_MAX};

/// ln 2 and its square, cut off where RedisBloom does that.
#[allow(clippy::approx_constant, reason = "the exact value would give other sizes")]
const LN_2: f64 = 0.693_147_180_559_945;
const LN_2_SQUARED: f64 = 0.480_453_013_918_201;

/// How the number of bits follows from a capacity. Only loaded filters have another than `Exact`.
#[derive(Copy, Clone)]
pub(crate) enum Rule {
    /// A layer has the bits that its capacity needs.
    Exact,
    /// The number of bits is rounded up to a power of two, and the capacity grows with it.
    PowerOfTwo,
    /// The requested capacity is the binary logarithm of the number of bits.
    Exponent,
}

/// The facts about a layer that never change.
#[derive(Field, Copy, Clone)]
pub(crate) struct Size {
    /// The number of items that the layer takes.
    pub(crate) capacity: u64,
    /// The rate of false positives when the layer is full.
    pub(crate) error_rate: f64,
    pub(crate) bits_per_item: f64,
    /// The number of bits that an item sets.
    pub(crate) hashes: u32,
    pub(crate) bytes: u64,
    /// If this is not 0, items use only the first `2^exponent` bits.
    pub(crate) exponent: u8,
}

impl Size {
    /// Returns `None` if the capacity or the rate is 0, or if the layer alone would be too large.
    pub(crate) fn new(rule: Rule, capacity: u64, error_rate: f64) -> Option<Size> {
        if capacity == 0 || error_rate == 0.0 {
            return None;
        }
        let bits_per_item = negative_ln(error_rate) / LN_2_SQUARED;
        let needed_bits = capacity as f64 * bits_per_item;
        let (bits, exponent, capacity) = match rule {
            Rule::Exact => (needed_bits as u64, 0, capacity),
            Rule::PowerOfTwo => {
                let exponent = (needed_bits as u64).checked_ilog2()? + 1;
                let bits = 1u64.checked_shl(exponent)?;
                let spare_bits = (bits as f64 - needed_bits).trunc();
                (bits, exponent, capacity + (spare_bits / bits_per_item) as u64)
            }
            Rule::Exponent => {
                let exponent = u32::try_from(capacity).ok()?;
                let bits = 1u64.checked_shl(exponent)?;
                (bits, exponent, (bits as f64 / bits_per_item) as u64)
            }
        };
        let hashes = hashes_for(bits_per_item) as u32;
        // A layer consists of whole words of 64 bits.
        let bytes = bits.div_ceil(64) * 8;
        let size = Size { capacity, error_rate, bits_per_item, hashes, bytes, exponent: exponent as u8 };
        size.is_valid().then_some(size)
    }

    /// Whether the fields agree with each other and are within the limits.
    pub(crate) fn is_valid(&self) -> bool {
        (1..=FILTER_BYTES_MAX).contains(&self.bytes)
            && u32::from(self.exponent) <= self.bits().ilog2()
            && self.error_rate > 0.0
            && self.error_rate < 1.0
            && self.hashes <= HASHES_MAX
            && f64::from(self.hashes) == hashes_for(self.bits_per_item)
    }

    pub(crate) fn bits(&self) -> u64 {
        self.bytes * 8
    }

    /// The number of bits that items use.
    pub(crate) fn used_bits(&self) -> u64 {
        if self.exponent == 0 { self.bits() } else { 1 << self.exponent }
    }
}

fn hashes_for(bits_per_item: f64) -> f64 {
    (LN_2 * bits_per_item).ceil()
}

/// The number of bits after the point in the fixed-point numbers of [`negative_ln`].
const FRACTION_BITS: u32 = 100;

/// Returns the nearest `f64` to -ln(rate), for a rate between 0 and 1. In WebAssembly, `f64::ln` is
/// less precise than the C library that Redis uses, so its last bit would differ for some rates.
fn negative_ln(rate: f64) -> f64 {
    const OF_HALF: u128 = series(0.5);
    let mut scaled = rate;
    let mut doublings = 0;
    while scaled < 0.5 {
        scaled *= 2.0;
        doublings += 1;
    }
    (doublings * OF_HALF + series(1.0 - scaled)) as f64 / (1u128 << FRACTION_BITS) as f64
}

/// Returns -ln(1 - x) = x + x²/2 + x³/3 + … as a fixed-point number. `x` is at most 0.5, and has at
/// most 53 bits after the point.
const fn series(x: f64) -> u128 {
    const X_BITS: u32 = f64::MANTISSA_DIGITS;
    let x = (x * (1u64 << X_BITS) as f64) as u128;
    let mut power = x << (FRACTION_BITS - X_BITS);
    let mut divisor = 1;
    let mut sum = 0;
    while power > 0 {
        sum += power / divisor;
        divisor += 1;
        // The whole product would not fit, so each half is multiplied separately.
        let high = power >> X_BITS;
        let low = power % (1 << X_BITS);
        power = high * x + ((low * x) >> X_BITS);
    }
    sum
}
