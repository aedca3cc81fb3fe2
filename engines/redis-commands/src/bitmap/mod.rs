//! Strings as arrays of bits. Bit 0 is the highest bit of the first byte, and the bits after the
//! end of a string count as zeros. `long_string.rs` describes how large bitmaps are stored.

mod combine;
mod fields;

use std::ops::Range;

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, Error, Key, ReadAccess, Result, Store, Value, View, command, commands};

use crate::keyspace::{Database, Record};
use crate::long_string::{self, BYTES_MAX};
use crate::numbers::integer;

pub(crate) const COMMANDS: &[Command] =
    commands![setbit, getbit, fields::bitfield, fields::bitfield_ro, bitcount, bitpos, combine::bitop];

/// SETBIT key offset 0|1 -- sets a bit and returns its previous value. The string grows as needed.
#[command(write)]
fn setbit(store: &mut Store, key: Key, offset: Value, bit: Value) -> Result<u64> {
    let offset = parse_offset(&offset, 1)?;
    let bit = parse_bit(&bit).ok_or(Error::constant("ERR bit is not an integer or out of range"))?;
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    slot.record().map(long_string::expect).transpose()?;
    let (old, mask) = (byte_of(database.view(), slot.record(), offset), 0x80 >> (offset % 8));
    let before = old.unwrap_or(0);
    let after = if bit { before | mask } else { before & !mask };
    if old != Some(after) {
        long_string::write(&mut database, &mut slot, offset / 8, &[after]);
        database.notify("setbit", &key);
    }
    Ok((before & mask != 0).into())
}

/// GETBIT key offset -- the bit at an offset; 0 after the end of the string.
#[command(read)]
fn getbit(store: &View, key: Key, offset: Value) -> Result<u64> {
    let offset = parse_offset(&offset, 1)?;
    let byte = byte_of(*store, long_string::live(store, &key)?.as_ref(), offset).unwrap_or(0);
    Ok((byte >> (7 - offset % 8) & 1).into())
}

/// BITCOUNT key [start end [BYTE|BIT]] -- how many bits are 1. Negative positions count from the
/// end.
#[command(read)]
fn bitcount(store: &View, key: Key, options: Vec<Value>) -> Result<u64> {
    let Some(record) = long_string::live(store, &key)? else { return Ok(0) };
    let (start, end) = match &options[..] {
        [] => (0, -1),
        [start, end] | [start, end, _] => (integer(start)?, integer(end)?),
        _ => return Err(Error::SYNTAX),
    };
    if end < start && start < 0 {
        return Ok(0);
    }
    let bits = bit_range(&record, start, end, parse_unit(options.get(2))?);
    Ok(pieces_within(*store, &record, &bits).map(|(_, piece)| count_ones(&piece)).sum())
}

/// BITPOS key 0|1 [start [end [BYTE|BIT]]] -- the offset of the first bit with this value, or -1.
/// Without an end, zeros follow the string.
#[command(read)]
fn bitpos(store: &View, key: Key, bit: Value, options: Vec<Value>) -> Result<i64> {
    integer(&bit)?;
    let bit = parse_bit(&bit).ok_or(Error::constant("ERR The bit argument must be 1 or 0."))?;
    let Some(record) = long_string::live(store, &key)? else { return Ok(if bit { -1 } else { 0 }) };
    if options.len() > 3 {
        return Err(Error::SYNTAX);
    }
    let start = options.first().map_or(Ok(0), |start| integer(start))?;
    let unit = parse_unit(options.get(2))?;
    let end = options.get(1).map(|end| integer(end)).transpose()?;
    let bits = bit_range(&record, start, end.unwrap_or(-1), unit);
    let found = if bits.is_empty() {
        None
    } else if bit {
        pieces_within(*store, &record, &bits).find_map(|(offset, piece)| Some(8 * offset + first_other(&piece, 0)?))
    } else {
        Some(first_zero(*store, &record, &bits)).filter(|found| end.is_none() || *found < bits.end)
    };
    Ok(found.map_or(-1, |found| found as i64))
}

/// Parses an offset in units of `unit_bits`, and returns it in bits.
fn parse_offset(text: &[u8], unit_bits: u64) -> Result<u64> {
    let offset = parse_i64(text).and_then(|offset| u64::try_from(offset).ok()?.checked_mul(unit_bits));
    offset
        .filter(|offset| offset / 8 < BYTES_MAX)
        .ok_or(Error::constant("ERR bit offset is not an integer or out of range"))
}

fn parse_bit(text: &[u8]) -> Option<bool> {
    matches!(text, b"0" | b"1").then(|| text == b"1")
}

/// Returns the number of bits in the unit of a range.
fn parse_unit(word: Option<&Value>) -> Result<u64> {
    match word.map(|word| word.to_ascii_uppercase()).as_deref() {
        None | Some(b"BYTE") => Ok(8),
        Some(b"BIT") => Ok(1),
        Some(_) => Err(Error::SYNTAX),
    }
}

/// Returns the byte that holds a bit, if the string is long enough.
fn byte_of(view: View<'_>, record: Option<&Record>, bit: u64) -> Option<u8> {
    long_string::read(view, record?, bit / 8..bit / 8 + 1).pop()
}

/// Returns the bits from unit `start` to unit `end`, as far as the string has them.
fn bit_range(record: &Record, start: i64, end: i64, unit_bits: u64) -> Range<u64> {
    let units = long_string::len(record) * 8 / unit_bits;
    let place = |at: i64| u64::try_from(at).unwrap_or(units.saturating_add_signed(at));
    let (start, end) = (place(start), units.min(place(end) + 1));
    if start < end { start * unit_bits..end * unit_bits } else { 0..0 }
}

/// Iterates over the stored bytes that hold a range of bits. The bits outside of it are cleared.
fn pieces_within<'a>(
    view: View<'a>,
    record: &'a Record,
    bits: &Range<u64>,
) -> impl Iterator<Item = (u64, Vec<u8>)> + use<'a> {
    let Range { start, end } = *bits;
    long_string::pieces(view, record, start / 8..end.div_ceil(8)).map(move |(offset, mut piece)| {
        if offset == start / 8 {
            piece[0] &= 0xff >> (start % 8);
        }
        if let Some(last) = piece.get_mut((end / 8 - offset) as usize) {
            *last &= !(0xff >> (end % 8));
        }
        (offset, piece)
    })
}

/// Returns the offset of the first zero in a range, or the end of the range.
fn first_zero(view: View<'_>, record: &Record, bits: &Range<u64>) -> u64 {
    let mut ones_end = bits.start;
    for (offset, mut piece) in pieces_within(view, record, bits) {
        if 8 * offset > ones_end {
            break;
        }
        piece[0] |= !(0xff >> (ones_end % 8));
        if let Some(found) = first_other(&piece, 0xff) {
            return 8 * offset + found;
        }
        ones_end = 8 * (offset + piece.len() as u64);
    }
    ones_end
}

/// Returns the offset of the first bit that differs from bytes that are all `filler`.
fn first_other(bytes: &[u8], filler: u8) -> Option<u64> {
    let skipped = 8 * bytes.as_chunks::<8>().0.iter().take_while(|word| **word == [filler; 8]).count();
    let at = skipped + bytes[skipped..].iter().position(|byte| *byte != filler)?;
    Some(8 * at as u64 + u64::from((bytes[at] ^ filler).leading_zeros()))
}

fn count_ones(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let in_words: u32 = words.iter().map(|word| u64::from_le_bytes(*word).count_ones()).sum();
    (in_words + rest.iter().map(|byte| byte.count_ones()).sum::<u32>()).into()
}
