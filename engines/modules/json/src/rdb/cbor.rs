//! Turns the CBOR (RFC 8949) that RedisJSON 8.8 saves into text. Its lengths are always definite,
//! and an array of numbers can be a typed array (RFC 8746).

use outboard_sdk::Result;

use super::{DAMAGED, push_container, push_float, push_integer, push_string};

/// The tag of a typed array of `bfloat16`, which RedisJSON has made up.
const BFLOAT_ARRAY: u64 = 0x10000;
/// The number of bits of the fraction in the two kinds of floats with 16 bits.
const HALF: u32 = 10;
const BFLOAT: u32 = 7;

/// Appends the text of the one item that the input must hold.
pub(crate) fn push_all(mut input: &[u8], out: &mut Vec<u8>) -> Result<()> {
    push_item(&mut input, 0, out)?;
    if input.is_empty() { Ok(()) } else { Err(DAMAGED) }
}

fn take<'a>(input: &mut &'a [u8], length: u64) -> Result<&'a [u8]> {
    usize::try_from(length).ok().and_then(|length| input.split_off(..length)).ok_or(DAMAGED)
}

/// Takes the first byte of an item, and the number that it holds or announces.
fn take_head(input: &mut &[u8]) -> Result<(u8, u64)> {
    let first = take(input, 1)?[0];
    let argument = match first & 31 {
        small @ ..24 => small.into(),
        size @ 24..28 => take(input, 1 << (size - 24))?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)),
        _ => return Err(DAMAGED),
    };
    Ok((first, argument))
}

fn push_item(input: &mut &[u8], depth: usize, out: &mut Vec<u8>) -> Result<()> {
    let (first, argument) = take_head(input)?;
    match first {
        ..0x20 => push_integer(argument.into(), out),
        0x20..0x40 => push_integer(-1 - i128::from(argument), out),
        0x60..0x80 => push_string(take(input, argument)?, out),
        0x80..0xa0 => push_container(*b"[]", argument, depth, out, &mut |out| push_item(input, depth + 1, out)),
        // The caller parses the text, and so refuses a name that is no string.
        0xa0..0xc0 => push_container(*b"{}", argument, depth, out, &mut |out| {
            push_item(input, depth + 1, out)?;
            out.push(b':');
            push_item(input, depth + 1, out)
        }),
        0xc0..0xe0 => {
            let (0x40..0x60, length) = take_head(input)? else { return Err(DAMAGED) };
            push_typed_array(argument, take(input, length)?, depth, out)
        }
        0xf4..=0xf6 => {
            out.extend_from_slice(["false", "true", "null"][usize::from(first - 0xf4)].as_bytes());
            Ok(())
        }
        // These are short forms of a float of 64 bits, so all of their digits count.
        0xf9 => push_float(widen(argument as u16, HALF), out),
        0xfa => push_float(f32::from_bits(argument as u32).into(), out),
        0xfb => push_float(f64::from_bits(argument), out),
        _ => Err(DAMAGED),
    }
}

/// Each float gets the fewest digits that identify it in its own type, as in RedisJSON's replies.
fn push_typed_array(tag: u64, bytes: &[u8], depth: usize, out: &mut Vec<u8>) -> Result<()> {
    let width: usize = match tag {
        64 | 72 => 1,
        69 | 77 | 84 | BFLOAT_ARRAY => 2,
        70 | 78 | 85 => 4,
        71 | 79 | 86 => 8,
        _ => return Err(DAMAGED),
    };
    let (mut elements, unused_bits) = (bytes.chunks_exact(width), 64 - 8 * width);
    if !elements.remainder().is_empty() {
        return Err(DAMAGED);
    }
    push_container(*b"[]", elements.len() as u64, depth, out, &mut |out| {
        let bits = elements.next().ok_or(DAMAGED)?.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        match tag {
            ..72 => push_integer(bits.into(), out),
            72..80 => push_integer(((bits << unused_bits).cast_signed() >> unused_bits).into(), out),
            84 => push_float(shortest(bits as u16, HALF), out),
            85 => push_float(format!("{:e}", f32::from_bits(bits as u32)).parse().or(Err(DAMAGED))?, out),
            86 => push_float(f64::from_bits(bits), out),
            _ => push_float(shortest(bits as u16, BFLOAT), out),
        }
    })
}

/// The value of a float of 16 bits. It is NaN if the float is not finite.
fn widen(bits: u16, fraction_bits: u32) -> f64 {
    let exponent_max = (1 << (15 - fraction_bits)) - 1;
    let (exponent, fraction) = (u64::from(bits >> fraction_bits) & exponent_max, bits % (1 << fraction_bits));
    let unit = f64::from_bits((1023 + exponent.max(1) - exponent_max / 2 - u64::from(fraction_bits)) << 52);
    let size = f64::from(fraction + (u16::from(exponent > 0) << fraction_bits)) * unit;
    match (exponent == exponent_max, bits >> 15) {
        (true, _) => f64::NAN,
        (false, 0) => size,
        (false, _) => -size,
    }
}

/// The number with the fewest digits that is nearer to a float of 16 bits than to its neighbors.
/// A whole number keeps all its digits.
fn shortest(bits: u16, fraction_bits: u32) -> f64 {
    let exact = widen(bits, fraction_bits);
    if !exact.is_finite() || exact.fract() == 0.0 {
        return exact;
    }
    let neighbors = [bits - 1, bits + 1].map(|bits| widen(bits, fraction_bits));
    let is_nearest = |number: &f64| neighbors.iter().all(|other| (number - exact).abs() < (number - other).abs());
    (0..5).filter_map(|decimals| format!("{exact:.decimals$e}").parse().ok()).find(is_nearest).unwrap_or(exact)
}
