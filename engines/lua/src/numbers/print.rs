//! Writes numbers like `printf`.

use super::POWERS_OF_TEN;

/// Appends the decimal digits of an integer.
/// Appends the decimal digits of an integer.
pub fn write_integer(integer: i64, out: &mut Vec<u8>) {
    if integer < 0 {
        out.push(b'-');
    }
    write_digits(integer.unsigned_abs(), 1, out);
}

/// Appends a number with zeros before it, so that it has at least `width` digits, 20 at most.
#[inline(always)]
fn write_digits(mut number: u64, width: usize, out: &mut Vec<u8>) {
    let mut digits = [b'0'; 20];
    let mut start = digits.len();
    while number > 0 {
        start = start.wrapping_sub(1);
        digits[start] = b'0' | (number % 10) as u8;
        number /= 10;
    }
    out.extend_from_slice(&digits[start.min(digits.len() - width)..]);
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
