//! Reads numbers like `strtod`.

use super::{POWERS_OF_TEN, is_space, scale};

/// Parses a number, which may have spaces around it.
pub fn parse(text: &[u8]) -> Option<f64> {
    if let Some((number, length)) = short_decimal(text)
        && length == text.len()
    {
        return Some(number);
    }
    let text = &text[text.iter().position(|byte| !is_space(*byte))?..];
    let (number, length) = parse_prefix(text)?;
    text[length..].iter().take_while(|byte| **byte != 0).all(|byte| is_space(*byte)).then_some(number)
}

/// Parses the longest number at the start like `strtod`, and returns its length too.
pub(crate) fn parse_prefix(text: &[u8]) -> Option<(f64, usize)> {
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
/// rounds it correctly. Returns its length too.
#[inline(always)]
pub fn short_decimal(text: &[u8]) -> Option<(f64, usize)> {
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
