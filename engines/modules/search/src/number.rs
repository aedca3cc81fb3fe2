//! The values of NUMERIC fields, and the other numbers of commands and replies.

const SIGN: u64 = 1 << 63;
/// Maximum value of a weight.
const FACTOR_MAX: f64 = 1e9;

/// A number as bytes that sort like the number: the nearest `f64`, and then what an integer of 64
/// bits differs from that. So such integers compare exactly, with each other and with fractions.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(crate) struct Number([u8; 10]);

impl Number {
    /// Parses a decimal number, an infinity, or a hexadecimal integer such as `0x1f`.
    pub(crate) fn parse(text: &[u8]) -> Option<Number> {
        let text = str::from_utf8(text).ok()?;
        let integer = text.parse::<i128>().ok().or_else(|| hexadecimal(text));
        let nearest = match integer {
            Some(integer) => integer as f64,
            None => text.parse::<f64>().ok().filter(|number| !number.is_nan())?,
        };

        let integer = integer.filter(|integer| integer.unsigned_abs() <= u64::MAX.into());
        let difference = integer.map_or(0, |integer| integer - nearest as i128);
        let mut bytes = [0; 10];
        bytes[..8].copy_from_slice(&sorting_bits(nearest).to_be_bytes());
        bytes[8..].copy_from_slice(&((difference + 0x8000) as u16).to_be_bytes());
        Some(Number(bytes))
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

fn hexadecimal(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let digits = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X"))?;
    let magnitude = i128::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with(['+', '-']))?;
    Some(if text.starts_with('-') { -magnitude } else { magnitude })
}

/// Returns an integer that sorts like a number.
pub(crate) fn sorting_bits(number: f64) -> u64 {
    // The sum turns -0 into 0.
    let bits = (number + 0.0).to_bits();
    if bits & SIGN == 0 { bits | SIGN } else { !bits }
}

/// The inverse of [`sorting_bits`].
pub(crate) fn from_sorting_bits(bits: u64) -> f64 {
    f64::from_bits(if bits & SIGN == 0 { !bits } else { bits ^ SIGN })
}

/// Returns the nearest `f64` to the bytes of a [`Number`].
pub(crate) fn nearest(bytes: &[u8]) -> f64 {
    from_sorting_bits(u64::from_be_bytes(*bytes.first_chunk().expect("a number has ten bytes")))
}

pub(crate) fn float(text: &[u8]) -> Option<f64> {
    str::from_utf8(text.trim_ascii_start()).ok()?.parse().ok()
}

/// Parses a weight.
pub(crate) fn factor(text: &[u8]) -> Option<f64> {
    float(text).filter(|factor| (0.0..=FACTOR_MAX).contains(factor))
}

/// Writes a computed number as RediSearch does: an integer whole, and others with 12 digits.
pub(crate) fn text(number: f64) -> String {
    let is_integer = number.fract() == 0.0 && (-(SIGN as f64)..SIGN as f64).contains(&number);
    if is_integer { (number as i64).to_string() } else { rounded(number, 12) }
}

/// Writes a number like `%g` in C, with this many significant digits.
pub(crate) fn rounded(number: f64, digits: usize) -> String {
    let scientific = format!("{number:.*e}", digits - 1);
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return scientific.to_ascii_lowercase() };
    let trimmed = |text: &str| match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text.to_owned(),
    };
    match exponent.parse::<isize>().unwrap_or_default() {
        exponent if (-4..digits as isize).contains(&exponent) => {
            trimmed(&format!("{number:.*}", (digits as isize - 1 - exponent) as usize))
        }
        exponent => format!("{}e{exponent:+03}", trimmed(mantissa)),
    }
}
