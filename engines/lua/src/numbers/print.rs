//! Writes numbers like `printf`.

use super::POWERS_OF_TEN;

/// Appends the decimal digits of an integer.
#[inline(always)]
pub fn write_integer(integer: i64, out: &mut Vec<u8>) {
    if integer < 0 {
        out.push(b'-');
    }
    write_digits(integer.unsigned_abs(), 1, out);
}

/// Like [`write_integer`], for a number without a sign.
#[inline(always)]
pub fn write_unsigned(number: u64, out: &mut Vec<u8>) {
    write_digits(number, 1, out);
}

/// Appends a number with zeros before it, so that it has at least `width` digits, which is not 0.
fn write_digits(number: u64, width: usize, out: &mut Vec<u8>) {
    let (high, low) = (number / POWERS_OF_TEN[8], eight_digits(number % POWERS_OF_TEN[8]));
    let mut count = 8;
    if high > 0 || width > 8 {
        write_digits(high, width.saturating_sub(8), out);
    } else {
        count = width.max(8 - low.trailing_zeros() as usize / 8);
    }
    // A copy of a fixed length needs no call.
    let end = out.len() + count;
    out.extend_from_slice(&((low | u64::from_le_bytes([b'0'; 8])) >> (64 - 8 * count)).to_le_bytes());
    out.truncate(end);
}

/// The digits of a number below 10^8, one in each byte, with the first in the lowest byte. Each step
/// divides all parts of the word at once, by a multiplication and a shift.
#[inline(always)]
fn eight_digits(number: u64) -> u64 {
    let fours = (number / 10_000) | (number % 10_000) << 32;
    let hundreds = fours.wrapping_mul(10_486) >> 20 & 0x7f_0000_007f;
    let twos = hundreds | fours.wrapping_sub(hundreds.wrapping_mul(100)) << 16;
    let tens = twos.wrapping_mul(103) >> 10 & 0x000f_000f_000f_000f;
    tens | twos.wrapping_sub(tens.wrapping_mul(10)) << 8
}

/// Formats a number like `%.{digits}g`.
pub(crate) fn general(number: f64, digits: usize) -> String {
    let mut text = Vec::new();
    write_general(number, digits, &mut text);
    String::from_utf8(text).expect("a number is ASCII")
}

/// Appends a number like `%.{digits}g`.
///
/// The sign of NaN is not defined in WebAssembly. It is shown as that of `0/0` on x86.
pub(crate) fn write_general(number: f64, digits: usize, out: &mut Vec<u8>) {
    if number.is_sign_negative() || number.is_nan() {
        out.push(b'-');
    }
    let (magnitude, whole) = (number.abs(), number.abs() as u64);
    if whole as f64 == magnitude && whole < POWERS_OF_TEN[digits.min(19)] {
        write_digits(whole, 1, out);
    } else {
        write_rounded(magnitude, digits, out);
    }
}

#[inline(never)]
fn write_rounded(magnitude: f64, digits: usize, out: &mut Vec<u8>) {
    if let Some((mut mantissa, exponent)) = round(magnitude, digits) {
        let is_scientific = exponent >= digits as i32;
        let mut decimals = (digits as i32 - 1 - if is_scientific { 0 } else { exponent }) as usize;
        for zeros in [8, 8, 4, 2, 1] {
            if decimals >= zeros && mantissa % POWERS_OF_TEN[zeros] == 0 {
                (mantissa, decimals) = (mantissa / POWERS_OF_TEN[zeros], decimals - zeros);
            }
        }
        write_digits(mantissa / POWERS_OF_TEN[decimals], 1, out);
        if decimals > 0 {
            out.push(b'.');
            write_digits(mantissa % POWERS_OF_TEN[decimals], decimals, out);
        }
        if is_scientific {
            out.extend_from_slice(b"e+");
            write_digits(exponent as u64, 2, out);
        }
    } else if magnitude.is_finite() {
        let padded = general_with_zeros(magnitude, digits);
        let (mantissa, exponent) = padded.split_at(padded.find('e').unwrap_or(padded.len()));
        let kept = if mantissa.contains('.') { mantissa.trim_end_matches('0') } else { mantissa };
        out.extend_from_slice([kept.trim_end_matches('.'), exponent].concat().as_bytes());
    } else {
        out.extend_from_slice(if magnitude.is_nan() { b"nan" } else { b"inf" });
    }
}

/// Rounds a common number exactly, with integers, which cost far less than the formatting of std.
/// Returns this many digits, and the power of ten of the first one.
fn round(magnitude: f64, digits: usize) -> Option<(u64, i32)> {
    if !(1e-4..1e19).contains(&magnitude) || digits > 15 {
        return None;
    }
    let whole = magnitude as u64;
    let below_one = || -1 - [0.1, 0.01, 0.001].iter().filter(|power| magnitude < **power).count() as i32;
    let exponent = whole.checked_ilog10().map_or_else(below_one, |exponent| exponent as i32);
    // The digits, and how the rest compares with a half of the last one.
    let (floor, rest) = if let Ok(decimals) = usize::try_from(digits as i32 - 1 - exponent) {
        let bits = magnitude.to_bits();
        let (mantissa, shift) = (bits & ((1 << 52) - 1) | 1 << 52, 1075 - (bits >> 52) as u32);
        let scaled = u128::from(mantissa).wrapping_mul(POWERS_OF_TEN[decimals].into());
        ((scaled >> shift) as u64, (scaled << (128 - shift)).cmp(&(1 << 127)))
    } else {
        let unit = POWERS_OF_TEN[exponent as usize + 1 - digits];
        (whole / unit, (whole % unit, whole as f64 != magnitude).cmp(&(unit / 2, false)))
    };
    let rounded = floor + u64::from(rest.is_gt() || (rest.is_eq() && floor % 2 == 1));
    Some(if rounded == POWERS_OF_TEN[digits] { (rounded / 10, exponent + 1) } else { (rounded, exponent) })
}

/// Formats a finite number like [`general`], but keeps the zeros at the end of its fraction.
pub(crate) fn general_with_zeros(number: f64, digits: usize) -> String {
    let (text, exponent) = scientific(number, digits - 1);
    if exponent < -4 || exponent >= digits as i32 {
        return text;
    }
    format!("{number:.*}", (digits as i32 - 1 - exponent) as usize)
}

/// Formats a finite number like `%.{decimals}e`, and returns its exponent too.
pub(crate) fn scientific(number: f64, decimals: usize) -> (String, i32) {
    let text = format!("{number:.decimals$e}");
    let (mantissa, exponent) = text.split_once('e').expect("a finite number has an exponent");
    let exponent: i32 = exponent.parse().expect("an exponent is an integer");
    (format!("{mantissa}e{exponent:+03}"), exponent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_equal_those_of_std() {
        let fours = (0..10_000).flat_map(|four| [four, four * 10_001, four * 10_000 + 9_999]);
        let powers = POWERS_OF_TEN.into_iter().flat_map(|power| [power - 1, power, u64::MAX / power]);
        for number in fours.chain(powers) {
            for width in [1, 2, 8, 9, 18] {
                let mut text = b"x".to_vec();
                write_digits(number, width, &mut text);
                assert_eq!(text, format!("x{number:0width$}").as_bytes());
            }
        }
    }
}
