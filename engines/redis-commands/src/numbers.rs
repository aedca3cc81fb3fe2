//! Numbers in arguments and replies, in the notation of Redis.

use outboard_sdk::{Error, Result};

/// Parses an integer.
pub(crate) fn integer(text: &[u8]) -> Result<i64> {
    outboard_sdk::args::parse_i64(text).ok_or(Error::NOT_AN_INTEGER)
}

/// Parses a number like `strtod`, which must use the whole text. Refuses NaN, and numbers that are
/// too large or too small for a double.
pub(crate) fn parse_double(text: &[u8]) -> Option<f64> {
    let number: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    let mut digits = text.iter().take_while(|byte| !matches!(byte, b'e' | b'E'));
    let is_out_of_range = (number.is_infinite() || number == 0.0) && digits.any(|byte| matches!(byte, b'1'..=b'9'));
    (!number.is_nan() && !is_out_of_range).then_some(number)
}

/// Formats a double with the fewest digits that identify it.
pub(crate) fn format_double(number: f64) -> String {
    format!("{number}")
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
