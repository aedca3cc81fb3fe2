//! The types of the numbers in a vector. Only this file knows their bytes.

/// The bits of a FLOAT16 without its sign that stand for an infinity.
const HALF_INFINITY: u16 = 0x7c00;
/// The exponent of the smallest FLOAT16 with full precision.
const HALF_EXPONENT_MIN: i32 = -14;

/// The TYPE of a VECTOR field. All are little-endian. Definitions store the discriminant.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Element {
    Float32 = 0,
    Float64 = 1,
    Float16 = 2,
    /// The upper half of a FLOAT32.
    BFloat16 = 3,
}

impl Element {
    pub(crate) const ALL: [Element; 4] = [Element::Float32, Element::Float64, Element::Float16, Element::BFloat16];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Element::Float32 => "FLOAT32",
            Element::Float64 => "FLOAT64",
            Element::Float16 => "FLOAT16",
            Element::BFloat16 => "BFLOAT16",
        }
    }

    /// The size of one number, in bytes.
    pub(super) fn bytes(self) -> usize {
        match self {
            Element::Float32 => 4,
            Element::Float64 => 8,
            Element::Float16 | Element::BFloat16 => 2,
        }
    }

    /// Returns the exact numbers of a vector.
    pub(super) fn numbers(self, vector: &[u8]) -> Vec<f64> {
        match self {
            Element::Float32 => vector.as_chunks().0.iter().map(from_float32).collect(),
            Element::Float64 => vector.as_chunks().0.iter().map(|bytes| f64::from_le_bytes(*bytes)).collect(),
            Element::Float16 => vector.as_chunks().0.iter().map(from_float16).collect(),
            Element::BFloat16 => vector.as_chunks().0.iter().map(from_bfloat16).collect(),
        }
    }

    /// Rounds a number of a JSON document, and appends it to a vector. One that is too large
    /// becomes an infinity. As in RediSearch, the short types are rounded to FLOAT32 first.
    pub(crate) fn append(self, number: f64, vector: &mut Vec<u8>) {
        match self {
            Element::Float32 => vector.extend((number as f32).to_le_bytes()),
            Element::Float64 => vector.extend(number.to_le_bytes()),
            Element::Float16 => vector.extend(to_float16(number as f32).to_le_bytes()),
            Element::BFloat16 => vector.extend(to_bfloat16(number as f32).to_le_bytes()),
        }
    }

    /// Rounds a distance or a radius to the precision that RediSearch has for this type.
    pub(crate) fn round_distance(self, distance: f64) -> f64 {
        if self == Element::Float64 { distance } else { f64::from(distance as f32) }
    }
}

#[inline(always)]
pub(super) fn from_float32(bytes: &[u8; 4]) -> f64 {
    f32::from_le_bytes(*bytes).into()
}

fn from_bfloat16(&[low, high]: &[u8; 2]) -> f64 {
    from_float32(&[0, 0, low, high])
}

/// Returns an infinity also for NaN. Neither fits a field.
fn from_float16(bytes: &[u8; 2]) -> f64 {
    let bits = u16::from_le_bytes(*bytes);
    let fraction = bits & 0x3ff;
    let magnitude = match bits >> 10 & 0x1f {
        0 => f64::from(fraction) * half_step(HALF_EXPONENT_MIN),
        0x1f => f64::INFINITY,
        biased => f64::from(0x400 + fraction) * half_step(i32::from(biased) - 15),
    };
    if bits >> 15 == 0 { magnitude } else { -magnitude }
}

/// The gap between two FLOAT16 numbers with this exponent.
fn half_step(exponent: i32) -> f64 {
    f64::from_bits(((1023 + exponent - 10) as u64) << 52)
}

/// A tie is rounded away from zero, as in RediSearch.
fn to_float16(number: f32) -> u16 {
    let exponent = ((number.abs().to_bits() >> 23) as i32 - 127).clamp(HALF_EXPONENT_MIN, 16);
    let steps = (f64::from(number.abs()) / half_step(exponent)).round();
    // The steps include the leading one, which raises the exponent to its stored value.
    let bits = f64::from((exponent - HALF_EXPONENT_MIN) << 10) + steps;
    let sign = u16::from(number.is_sign_negative()) << 15;
    sign | (bits as u16).min(HALF_INFINITY)
}

/// A tie is rounded to the even neighbor, as in RediSearch.
fn to_bfloat16(number: f32) -> u16 {
    let upper = (number.to_bits() >> 16) as u16;
    let lower = number.to_bits() as u16;
    let rounds_up = lower > 0x8000 || (lower == 0x8000 && upper % 2 == 1);
    upper + u16::from(rounds_up)
}
