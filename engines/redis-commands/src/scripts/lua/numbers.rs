//! Conversions of numbers, with the results that C has on x86-64.

/// The significant digits of a number that Lua turns into a string.
pub(super) const DIGITS: usize = 14;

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
    let begins = |word: &[u8]| rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    let (number, length) = match rest.first()? {
        b'i' | b'I' if begins(b"inf") => (f64::INFINITY, if begins(b"infinity") { 8 } else { 3 }),
        b'n' | b'N' if begins(b"nan") => (f64::NAN, 3),
        b'0' if begins(b"0x") => hexadecimal(&rest[2..]).map_or((0.0, 1), |(number, length)| (number, length + 2)),
        _ => {
            let mantissa = mantissa_length(rest, u8::is_ascii_digit)?;
            let length = mantissa + exponent_length(&rest[mantissa..], b'e');
            (str::from_utf8(&rest[..length]).ok()?.parse().ok()?, length)
        }
    };
    Some((if text[0] == b'-' { -number } else { number }, sign + length))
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
    let exponent = f64::clamp(exponent, -2000.0, 2000.0) as i32;
    Some((mantissa as f64 * 2f64.powi(exponent / 2) * 2f64.powi(exponent - exponent / 2), length + suffix.len()))
}

/// Formats a number like `%.{digits}g`.
///
/// The sign of NaN is not defined in WebAssembly. It is shown as that of `0/0` on x86.
pub(super) fn general(number: f64, digits: usize) -> String {
    match exact(number) {
        Some(integer) if integer != 0 && integer.unsigned_abs().ilog10() < digits as u32 => integer.to_string(),
        Some(0) => (if number.is_sign_negative() { "-0" } else { "0" }).to_owned(),
        _ if number.is_nan() => "-nan".to_owned(),
        _ if number.is_infinite() => number.to_string(),
        _ => {
            let padded = general_with_zeros(number, digits);
            let (mantissa, exponent) = padded.split_at(padded.find('e').unwrap_or(padded.len()));
            let kept = if mantissa.contains('.') { mantissa.trim_end_matches('0') } else { mantissa };
            [kept.trim_end_matches('.'), exponent].concat()
        }
    }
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
