//! The values of NUMERIC fields.

/// A number as bytes that sort like the number: the nearest `f64`, and then what an integer of 64
/// bits differs from that. So such integers compare exactly, with each other and with fractions.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(crate) struct Number([u8; 10]);

impl Number {
    /// Parses a decimal number or an infinity.
    pub(crate) fn parse(text: &[u8]) -> Option<Number> {
        const SIGN: u64 = 1 << 63;
        let text = str::from_utf8(text).ok()?;
        // The sum turns -0 into 0.
        let nearest = text.parse::<f64>().ok().filter(|number| !number.is_nan())? + 0.0;
        let integer = text.parse::<i128>().ok().filter(|integer| integer.unsigned_abs() <= u64::MAX.into());
        let difference = integer.map_or(0, |integer| integer - nearest as i128);
        let bits = nearest.to_bits();
        let mut bytes = [0; 10];
        bytes[..8].copy_from_slice(&(if bits & SIGN == 0 { bits | SIGN } else { !bits }).to_be_bytes());
        bytes[8..].copy_from_slice(&((difference + 0x8000) as u16).to_be_bytes());
        Some(Number(bytes))
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }
}
