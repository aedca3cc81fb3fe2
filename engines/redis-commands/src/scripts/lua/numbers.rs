//! Conversions of numbers, with the results that C has on x86-64.

/// The significant digits of a number that Lua turns into a string.
pub(super) const DIGITS: usize = 14;

/// The longest text of such a number, as in `-1.2345678901234e-100`.
pub(super) const TEXT_BYTES_MAX: usize = DIGITS + 7;

const POWERS_OF_TEN: [u64; 20] = {
    let (mut powers, mut at) = ([1; 20], 1);
    while at < powers.len() {
        powers[at] = 10 * powers[at - 1];
        at += 1;
    }
    powers
};

pub(super) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

/// Drops the fraction. A number that does not fit becomes `i64::MIN`.
pub(super) fn truncate(number: f64) -> i64 {
    if number.abs() < -(i64::MIN as f64) { number as i64 } else { i64::MIN }
}

/// Drops the fraction, and wraps a negative number around.
pub(super) fn truncate_unsigned(number: f64) -> u64 {
    let half = -(i64::MIN as f64);
    if number >= half { (truncate(number - half) ^ i64::MIN) as u64 } else { truncate(number) as u64 }
}

/// The integer that equals this number.
pub(super) fn exact(number: f64) -> Option<i64> {
    Some(truncate(number)).filter(|integer| *integer as f64 == number)
}

/// Splits a number into a fraction from 0.5 up to 1 and a power of two, like `frexp`.
pub(super) fn split_exponent(number: f64) -> (f64, i32) {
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
pub(super) fn scale(number: f64, exponent: i32) -> f64 {
    let (fraction, own) = split_exponent(number);
    let exponent = own.saturating_add(exponent).clamp(-2000, 2000);
    let power = |exponent: i32| f64::from_bits(((exponent + 1023) as u64) << 52);
    // The first product is exact, so the result is rounded only once.
    fraction * power(exponent / 2) * power(exponent - exponent / 2)
}

/// Parses a number, which may have spaces around it.
pub(super) fn parse(text: &[u8]) -> Option<f64> {
    if let Some(integer) = outboard_sdk::args::parse_i64(text) {
        return Some(integer as f64);
    }
    let text = &text[text.iter().position(|byte| !is_space(*byte))?..];
    let (number, length) = parse_prefix(text)?;
    text[length..].iter().take_while(|byte| **byte != 0).all(|byte| is_space(*byte)).then_some(number)
}

/// Parses the longest number at the start like `strtod`, and returns its length too.
pub(super) fn parse_prefix(text: &[u8]) -> Option<(f64, usize)> {
    let sign = usize::from(matches!(text.first()?, b'-' | b'+'));
    let rest = &text[sign..];
    if let Some((number, length)) = short_decimal(rest) {
        return Some((if text[0] == b'-' { -number } else { number }, sign + length));
    }
    let begins = |word: &[u8]| rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    let (number, length) = match rest.first()? {
        b'i' | b'I' if begins(b"inf") => (f64::INFINITY, if begins(b"infinity") { 8 } else { 3 }),
        b'n' | b'N' if begins(b"nan") => (f64::NAN, 3 + payload_length(&rest[3..])),
        b'0' if begins(b"0x") => hexadecimal(&rest[2..]).map_or((0.0, 1), |(number, length)| (number, length + 2)),
        _ => {
            let mantissa = mantissa_length(rest, u8::is_ascii_digit)?;
            let length = mantissa + exponent_length(&rest[mantissa..], b'e');
            (str::from_utf8(&rest[..length]).ok()?.parse().ok()?, length)
        }
    };
    Some((if text[0] == b'-' { -number } else { number }, sign + length))
}

/// Parses a number without an exponent whose digits fit a double exactly, so that one division
/// rounds it correctly.
#[inline(always)]
pub(super) fn short_decimal(text: &[u8]) -> Option<(f64, usize)> {
    let (mut mantissa, mut length) = (0u64, 0);
    let mut read_digits = |length: &mut usize| {
        let start = *length;
        while let Some(digit @ 0..10) = text.get(*length).map(|byte| byte.wrapping_sub(b'0')) {
            mantissa = mantissa.wrapping_mul(10).wrapping_add(digit.into());
            *length = length.wrapping_add(1);
        }
        length.wrapping_sub(start)
    };
    let (whole, mut decimals) = (read_digits(&mut length), 0);
    if text.get(length) == Some(&b'.') {
        length += 1;
        decimals = read_digits(&mut length);
    }
    let goes_on = text.get(length).is_some_and(|byte| matches!(byte | 0x20, b'e' | b'x'));
    (whole > 0 && whole + decimals <= 15 && !goes_on)
        .then(|| (mantissa as f64 / POWERS_OF_TEN[decimals] as f64, length))
}

/// The length of what may follow `nan`, such as `(0x1)`.
fn payload_length(text: &[u8]) -> usize {
    let Some(inner) = text.strip_prefix(b"(") else { return 0 };
    let length = inner.iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_').count();
    if inner.get(length) == Some(&b')') { length + 2 } else { 0 }
}

fn mantissa_length(text: &[u8], is_digit: fn(&u8) -> bool) -> Option<usize> {
    let digits = |text: &[u8]| text.iter().take_while(|byte| is_digit(byte)).count();
    let whole = digits(text);
    let fraction = text[whole..].strip_prefix(b".").map(digits);
    (whole > 0 || fraction > Some(0)).then(|| whole + fraction.map_or(0, |digits| 1 + digits))
}

fn exponent_length(text: &[u8], letter: u8) -> usize {
    if text.first().map(u8::to_ascii_lowercase) != Some(letter) {
        return 0;
    }
    let start = 1 + usize::from(matches!(text.get(1), Some(b'-' | b'+')));
    match text[start..].iter().take_while(|byte| byte.is_ascii_digit()).count() {
        0 => 0,
        digits => start + digits,
    }
}

fn hexadecimal(text: &[u8]) -> Option<(f64, usize)> {
    let length = mantissa_length(text, u8::is_ascii_hexdigit)?;
    let (mut mantissa, mut exponent, mut is_fraction) = (0u64, 0.0, false);
    for byte in &text[..length] {
        match char::from(*byte).to_digit(16) {
            None => is_fraction = true,
            Some(digit) => {
                if mantissa >> 60 == 0 {
                    mantissa = mantissa << 4 | u64::from(digit);
                } else {
                    // The lowest bit remembers dropped digits, for the rounding.
                    (mantissa, exponent) = (mantissa | u64::from(digit != 0), exponent + 4.0);
                }
                exponent -= if is_fraction { 4.0 } else { 0.0 };
            }
        }
    }
    let suffix = &text[length..][..exponent_length(&text[length..], b'p')];
    if let [_, power @ ..] = suffix {
        exponent += str::from_utf8(power).ok()?.parse::<f64>().ok()?;
    }
    Some((scale(mantissa as f64, exponent as i32), length + suffix.len()))
}

/// Appends the decimal digits of an integer.
pub(super) fn write_integer(integer: i64, out: &mut Vec<u8>) {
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
pub(super) fn general(number: f64, digits: usize) -> String {
    let mut text = Vec::new();
    write_general(number, digits, &mut text);
    String::from_utf8(text).expect("a number is ASCII")
}

/// Appends a number like `%.{digits}g`.
///
/// The sign of NaN is not defined in WebAssembly. It is shown as that of `0/0` on x86.
pub(super) fn write_general(number: f64, digits: usize, out: &mut Vec<u8>) {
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
pub(super) fn general_with_zeros(number: f64, digits: usize) -> String {
    let (text, exponent) = scientific(number, digits - 1);
    if exponent < -4 || exponent >= digits as i32 {
        return text;
    }
    format!("{number:.*}", (digits as i32 - 1 - exponent) as usize)
}

/// Formats a finite number like `%.{decimals}e`, and returns its exponent too.
pub(super) fn scientific(number: f64, decimals: usize) -> (String, i32) {
    let text = format!("{number:.decimals$e}");
    let (mantissa, exponent) = text.split_once('e').expect("a finite number has an exponent");
    let exponent: i32 = exponent.parse().expect("an exponent is an integer");
    (format!("{mantissa}e{exponent:+03}"), exponent)
}
