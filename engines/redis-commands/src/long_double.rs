//! The 80-bit floating-point numbers of x86, in software. Redis computes INCRBYFLOAT and
//! HINCRBYFLOAT with them, so that 0.1 plus 0.2 is 0.3.

use std::cmp::Ordering;
use std::fmt::Write;

/// A number that is `mantissa * 2^exponent`, or infinite. It is never NaN.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) struct LongDouble {
    is_negative: bool,
    mantissa: u64,
    exponent: i32,
}

/// The precision and the range of a type of numbers.
#[derive(Copy, Clone)]
struct Format {
    bits: i32,
    /// The smallest positive number is 2 to this power.
    exponent_min: i32,
    /// All finite numbers are below 2 to this power.
    exponent_end: i32,
}

const EXTENDED: Format = Format { bits: 64, exponent_min: -16_445, exponent_end: 16_384 };
const DOUBLE: Format = Format { bits: 53, exponent_min: -1074, exponent_end: 1024 };

/// The exponent of an infinite number.
const INFINITE: i32 = i32::MAX;
/// Redis refuses longer numbers.
const TEXT_BYTES_MAX: usize = 5 * 1024 - 1;
/// The number of digits behind the point that Redis prints.
const DECIMALS: usize = 17;

impl LongDouble {
    /// The largest finite number.
    pub(crate) const MAX: LongDouble =
        LongDouble { is_negative: false, mantissa: u64::MAX, exponent: EXTENDED.exponent_end - EXTENDED.bits };

    /// Parses a number like `strtold`, which must use the whole text. Refuses NaN, and numbers that
    /// are too large or too small.
    pub(crate) fn parse(text: &[u8]) -> Option<LongDouble> {
        parse(text, EXTENDED)
    }

    pub(crate) fn is_finite(self) -> bool {
        self.exponent != INFINITE
    }

    pub(crate) const fn negated(self) -> LongDouble {
        LongDouble { is_negative: !self.is_negative, ..self }
    }

    /// Returns a value that is ordered like the number. Both zeros have the same.
    fn rank(self) -> i128 {
        let Some(top_bit) = self.mantissa.checked_ilog2() else { return 0 };
        let power = i128::from(self.exponent) + i128::from(top_bit) - i128::from(EXTENDED.exponent_min);
        let magnitude = power << 64 | i128::from(self.mantissa << (63 - top_bit));
        if self.is_negative { -magnitude } else { magnitude }
    }

    /// Returns the sum, unless it is infinite or NaN.
    pub(crate) fn checked_add(self, other: LongDouble) -> Option<LongDouble> {
        if !self.is_finite() || !other.is_finite() {
            return None;
        }
        if self.mantissa == 0 || other.mantissa == 0 {
            return Some(if self.mantissa == 0 { other } else { self });
        }
        let widen = |number: LongDouble| {
            let shift = number.mantissa.leading_zeros() + 62;
            (number.exponent - shift as i32, u128::from(number.mantissa) << shift, number.is_negative)
        };
        let (one, other) = (widen(self), widen(other));
        let ((exponent, large, is_negative), (small_exponent, small, _)) = (one.max(other), one.min(other));
        let small = shift_right(small, (exponent - small_exponent) as u32);
        round(is_negative, if one.2 == other.2 { large + small } else { large - small }, exponent, EXTENDED)
    }

    /// Formats the number without an exponent, rounded to 17 digits behind the point.
    pub(crate) fn to_text(self) -> String {
        let sign = if self.is_negative { "-" } else { "" };
        if !self.is_finite() {
            return [sign, "inf"].concat();
        }
        let scaled = u128::from(self.mantissa) * 10u128.pow(DECIMALS as u32);
        let scaled = shift_to_nearest(scaled, (-self.exponent).max(0) as u32);
        if scaled == 0 {
            return "0".to_owned();
        }
        let mut scaled = Natural((0..4).map(|limb| (scaled >> (32 * limb)) as u32).collect());
        scaled.multiply_by_power(2, self.exponent.max(0) as u32);
        let digits = scaled.into_digits();
        let (whole, fraction) = digits.split_at(digits.len() - DECIMALS);
        let (whole, fraction) = (whole.trim_start_matches('0'), fraction.trim_end_matches('0'));
        [sign, if whole.is_empty() { "0" } else { whole }, if fraction.is_empty() { "" } else { "." }, fraction]
            .concat()
    }
}

impl PartialEq for LongDouble {
    fn eq(&self, other: &LongDouble) -> bool {
        self.rank() == other.rank()
    }
}

impl PartialOrd for LongDouble {
    fn partial_cmp(&self, other: &LongDouble) -> Option<Ordering> {
        Some(self.rank().cmp(&other.rank()))
    }
}

/// Parses a number like [`LongDouble::parse`], but rounds it to a double.
pub(crate) fn parse_as_double(text: &[u8]) -> Option<f64> {
    let LongDouble { is_negative, mantissa, exponent } = parse(text, DOUBLE)?;
    let power = |exponent: i32| f64::from_bits(((exponent + 1023) as u64) << 52);
    // In two steps, because the smallest powers are not normal doubles.
    let magnitude = match exponent {
        INFINITE => f64::INFINITY,
        _ => mantissa as f64 * power(exponent / 2) * power(exponent - exponent / 2),
    };
    Some(if is_negative { -magnitude } else { magnitude })
}

fn split_sign(text: &[u8]) -> (bool, &[u8]) {
    match text {
        [sign @ (b'+' | b'-'), rest @ ..] => (*sign == b'-', rest),
        _ => (false, text),
    }
}

/// Splits a text at the first occurrence of a letter, in any case.
fn split_at_letter(text: &[u8], letter: u8) -> (&[u8], Option<&[u8]>) {
    match text.iter().position(|byte| byte.eq_ignore_ascii_case(&letter)) {
        Some(at) => (&text[..at], Some(&text[at + 1..])),
        None => (text, None),
    }
}

fn parse_exponent(text: &[u8]) -> Option<i32> {
    let (is_negative, digits) = split_sign(text);
    let append = |number: i32, digit: &u8| Some((10 * number + char::from(*digit).to_digit(10)? as i32).min(1 << 20));
    let magnitude = digits.iter().try_fold(0, append).filter(|_| !digits.is_empty())?;
    Some(if is_negative { -magnitude } else { magnitude })
}

fn parse(text: &[u8], format: Format) -> Option<LongDouble> {
    if text.len() > TEXT_BYTES_MAX {
        return None;
    }
    let (is_negative, text) = split_sign(text);
    if text.eq_ignore_ascii_case(b"inf") || text.eq_ignore_ascii_case(b"infinity") {
        return Some(LongDouble { is_negative, mantissa: 1, exponent: INFINITE });
    }
    let (radix, (digits, power)) = match text {
        [b'0', b'x' | b'X', rest @ ..] => (16, split_at_letter(rest, b'p')),
        _ => (10, split_at_letter(text, b'e')),
    };
    let power = power.map_or(Some(0), parse_exponent)?;
    let (whole, fraction) = split_at_letter(digits, b'.');
    let fraction = fraction.unwrap_or_default();
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut number = Natural(Vec::new());
    for digit in whole.iter().chain(fraction) {
        number.multiply_add(radix, char::from(*digit).to_digit(radix)?);
    }
    if number.0.is_empty() {
        return Some(LongDouble { is_negative, ..LongDouble::default() });
    }
    let (mantissa, exponent) = match radix {
        16 => number.scale(0, power - 4 * fraction.len() as i32),
        _ => number.scale(power - fraction.len() as i32, 0),
    }?;
    round(is_negative, mantissa, exponent, format).filter(|number| number.mantissa != 0)
}

/// Shifts a number, and sets its lowest bit if others are lost, so that it is still rounded rightly.
fn shift_right(number: u128, bits: u32) -> u128 {
    number.unbounded_shr(bits) | u128::from(number != 0 && number.trailing_zeros() < bits)
}

/// Shifts a number below 2^127 to the nearest integer, and to the even one of two.
fn shift_to_nearest(number: u128, bits: u32) -> u128 {
    match bits {
        0 => number,
        1..128 => (number + (1 << (bits - 1)) - 1 + (number >> bits & 1)) >> bits,
        _ => 0,
    }
}

/// Returns the nearest number of a format, unless it is infinite.
fn round(is_negative: bool, mantissa: u128, exponent: i32, format: Format) -> Option<LongDouble> {
    let bits = |mantissa: u128| 128 - mantissa.leading_zeros() as i32;
    let excess = (bits(mantissa) - format.bits).max(format.exponent_min - exponent).max(0);
    let mantissa = shift_to_nearest(mantissa, excess as u32);
    let carry = i32::from(bits(mantissa) > format.bits);
    let (mantissa, exponent) = (mantissa >> carry, exponent + excess + carry);
    let is_finite = bits(mantissa) + exponent <= format.exponent_end;
    is_finite.then_some(LongDouble { is_negative, mantissa: mantissa as u64, exponent })
}

/// A natural number of any size, in limbs of 32 bits, the lowest first.
struct Natural(Vec<u32>);

impl Natural {
    fn multiply_add(&mut self, factor: u32, mut carry: u32) {
        for limb in &mut self.0 {
            let product = u64::from(*limb) * u64::from(factor) + u64::from(carry);
            (*limb, carry) = (product as u32, (product >> 32) as u32);
        }
        if carry != 0 {
            self.0.push(carry);
        }
    }

    /// Returns the remainder.
    fn divide(&mut self, divisor: u32) -> u32 {
        let mut remainder = 0;
        for limb in self.0.iter_mut().rev() {
            let dividend = remainder << 32 | u64::from(*limb);
            (*limb, remainder) = ((dividend / u64::from(divisor)) as u32, dividend % u64::from(divisor));
        }
        self.0.pop_if(|limb| *limb == 0);
        remainder as u32
    }

    fn multiply_by_power(&mut self, base: u32, power: u32) {
        factors(base, power).for_each(|factor| self.multiply_add(factor, 0));
    }

    /// Returns the number times `10^tens * 2^twos` as an exponent of two and a mantissa that is
    /// precise enough for [`round`], or `None` if it is far out of range.
    fn scale(mut self, tens: i32, twos: i32) -> Option<(u128, i32)> {
        if tens.abs() > 2 * TEXT_BYTES_MAX as i32 {
            return None;
        }
        // Enough limbs are added that four remain after the division.
        let added = 4 + (-tens).max(0) as usize / 13;
        self.multiply_by_power(5, tens.max(0) as u32);
        self.0.splice(..0, std::iter::repeat_n(0, added + 1));
        let remainders = factors(5, (-tens).max(0) as u32).fold(0, |all, factor| all | self.divide(factor));
        let (low, high) = self.0.split_at(self.0.len() - 4);
        let is_inexact = remainders != 0 || low.iter().any(|limb| *limb != 0);
        let mantissa = high.iter().rfold(0, |mantissa, limb| mantissa << 32 | u128::from(*limb));
        let exponent = twos + tens + 32 * (low.len() as i32 - added as i32 - 1);
        Some((shift_right(mantissa | u128::from(is_inexact), 1), exponent + 1))
    }

    /// Returns the decimal digits, with zeros before them; at least nine for each limb.
    fn into_digits(mut self) -> String {
        let groups: Vec<u32> =
            std::iter::from_fn(|| (!self.0.is_empty()).then(|| self.divide(1_000_000_000))).collect();
        let mut digits = String::new();
        for group in groups.iter().rev() {
            _ = write!(digits, "{group:09}");
        }
        digits
    }
}

/// Splits a power into factors of 32 bits.
fn factors(base: u32, power: u32) -> impl Iterator<Item = u32> {
    let step = u32::MAX.ilog(base);
    std::iter::repeat_n(base.pow(step), (power / step) as usize).chain([base.pow(power % step)])
}
