//! Numbers in arguments and replies, in the notation of Redis.

use outboard_lua::numbers::short_decimal;
use outboard_sdk::{Error, Result};

/// Parses an integer.
pub(crate) fn integer(text: &[u8]) -> Result<i64> {
    outboard_sdk::args::parse_i64(text).ok_or(Error::NOT_AN_INTEGER)
}

/// Parses a number like `strtod`, which must use the whole text. Refuses NaN, and numbers that are
/// too large or too small for a double.
pub(crate) fn parse_double(text: &[u8]) -> Option<f64> {
    if let Some((number, length)) = short_decimal(text)
        && length == text.len()
    {
        return Some(number);
    }
    if let Some(integer) = outboard_sdk::args::parse_i64(text) {
        return Some(integer as f64);
    }
    if let [b'0', b'x' | b'X', ..] | [b'+' | b'-', b'0', b'x' | b'X', ..] = text {
        return crate::long_double::parse_as_double(text);
    }
    let number: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    let mut digits = text.iter().take_while(|byte| !matches!(byte, b'e' | b'E'));
    let is_out_of_range = (number.is_infinite() || number == 0.0) && digits.any(|byte| matches!(byte, b'1'..=b'9'));
    (!number.is_nan() && !is_out_of_range).then_some(number)
}

/// Formats a double with enough digits to identify it, and with an exponent where Redis has one.
pub(crate) fn format_double(number: f64) -> String {
    let sign = if number.is_sign_negative() { "-" } else { "" };
    if number.is_nan() {
        return "nan".to_owned();
    }
    if number.is_infinite() || number == 0.0 {
        return [sign, if number == 0.0 { "0" } else { "inf" }].concat();
    }
    if number.abs() <= (1u64 << 62) as f64 && number as i64 as f64 == number {
        return (number as i64).to_string();
    }
    let (digits, last_power) = crate::grisu::digits(number.abs());
    let digits = digits.to_string();
    let whole_digits = digits.len() as i32 + last_power;
    let first_power = whole_digits - 1;
    let zeros = |count: i32| "0".repeat(count as usize);
    if (0..8).contains(&last_power) {
        [sign, &digits, &zeros(last_power)].concat()
    } else if last_power >= 0 || (last_power <= -7 && first_power.abs() >= 4) {
        let (first, rest) = digits.split_at(1);
        format!("{sign}{first}{}{rest}e{first_power:+}", if rest.is_empty() { "" } else { "." })
    } else if whole_digits <= 0 {
        [sign, "0.", &zeros(-whole_digits), &digits].concat()
    } else {
        let (whole, fraction) = digits.split_at(whole_digits as usize);
        [sign, whole, ".", fraction].concat()
    }
}

/// Parses the timeout of a blocking command, which is in seconds. Returns milliseconds; 0 is
/// forever.
pub(crate) fn timeout_ms(text: &[u8], now_ms: u64) -> Result<u64> {
    let seconds = parse_double(text).ok_or(Error::constant("ERR timeout is not a float or out of range"))?;
    let milliseconds = (seconds * 1000.0).ceil();
    if milliseconds < 0.0 {
        return Err(Error::constant("ERR timeout is negative"));
    }
    if milliseconds >= (i64::MAX as u64).saturating_sub(now_ms) as f64 {
        return Err(Error::constant("ERR timeout is out of range"));
    }
    Ok(milliseconds as u64)
}
