//! Conversions of numbers, with the results that C has on x86-64.

mod parse;
mod print;

pub(crate) use parse::parse_prefix;
pub use parse::{parse, short_decimal};
pub(crate) use print::{general, general_with_zeros, scientific, write_general};
pub use print::{write_integer, write_unsigned};

/// The significant digits of a number that Lua turns into a string.
pub(crate) const DIGITS: usize = 14;

/// The longest text of such a number, as in `-1.2345678901234e-100`.
pub const TEXT_BYTES_MAX: usize = DIGITS + 7;

const POWERS_OF_TEN: [u64; 20] = {
    let (mut powers, mut at) = ([1; 20], 1);
    while at < powers.len() {
        powers[at] = 10 * powers[at - 1];
        at += 1;
    }
    powers
};

pub(crate) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

/// Drops the fraction. A number that does not fit becomes `i64::MIN`.
#[inline]
pub fn truncate(number: f64) -> i64 {
    if number.abs() < -(i64::MIN as f64) { number as i64 } else { i64::MIN }
}

/// Drops the fraction, and wraps a negative number around.
pub(crate) fn truncate_unsigned(number: f64) -> u64 {
    let half = -(i64::MIN as f64);
    if number >= half { (truncate(number - half) ^ i64::MIN) as u64 } else { truncate(number) as u64 }
}

/// The integer that equals this number.
#[inline]
pub fn exact(number: f64) -> Option<i64> {
    Some(truncate(number)).filter(|integer| *integer as f64 == number)
}

/// Splits a number into a fraction from 0.5 up to 1 and a power of two, like `frexp`.
pub(crate) fn split_exponent(number: f64) -> (f64, i32) {
    if number.is_subnormal() {
        let (fraction, exponent) = split_exponent(number * (1u64 << 60) as f64);
        return (fraction, exponent - 60);
    } else if !number.is_normal() {
        return (number, 0);
    }
    let bits = number.to_bits();
    (f64::from_bits(bits & !(0x7ff << 52) | 1022 << 52), (bits >> 52 & 0x7ff) as i32 - 1022)
}

/// Multiplies a number by a power of two, like `ldexp`.
pub(crate) fn scale(number: f64, exponent: i32) -> f64 {
    let (fraction, own) = split_exponent(number);
    let exponent = own.saturating_add(exponent).clamp(-2000, 2000);
    let power = |exponent: i32| f64::from_bits(((exponent + 1023) as u64) << 52);
    // The first product is exact, so the result is rounded only once.
    fraction * power(exponent / 2) * power(exponent - exponent / 2)
}
