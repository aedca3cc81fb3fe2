//! The format of `BF.SCANDUMP` and `BF.LOADCHUNK`, which is that of RedisBloom.
//!
//! The first chunk is a header, which describes the filter and its layers in little-endian numbers.
//! The other chunks are the bytes of all layers in turn, and none of them spans two layers. The
//! *cursor* of a chunk is 1 plus the number of such bytes up to its end.

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Error, Field, Result};
use redis_commands::key_types::{Parts, PartsMut};

use crate::filter::{Filter, flag};
use crate::sizing::Size;

/// The cursor of the header.
pub(crate) const HEADER_CURSOR: i64 = 1;
/// Maximum size of a chunk that `BF.SCANDUMP` returns, in bytes.
const CHUNK_BYTES_MAX: u64 = 16 << 20;

const BAD_DATA: Error = Error::constant("ERR received bad data");

/// The start of a header. The compact encoding of a struct of numbers is the format of RedisBloom.
#[derive(Field)]
struct FilterHeader {
    items: u64,
    layers: u32,
    flags: u32,
    expansion: u32,
}

/// What follows for each layer.
#[derive(Field)]
struct LayerHeader {
    bytes: u64,
    bits: u64,
    items: u64,
    error_rate: f64,
    bits_per_item: f64,
    hashes: u32,
    capacity: u64,
    exponent: u8,
}

pub(crate) fn header(filter: &Filter) -> Vec<u8> {
    let Filter { items, flags, expansion, ref layers } = *filter;
    let mut out = Vec::new();
    FilterHeader { items, layers: layers.len() as u32, flags, expansion }.write(&mut out, Encoding::Compact);
    for layer in layers {
        let Size { capacity, error_rate, bits_per_item, hashes, bytes, exponent } = layer.size;
        let bits = layer.size.bits();
        LayerHeader { bytes, bits, items: layer.items, error_rate, bits_per_item, hashes, capacity, exponent }
            .write(&mut out, Encoding::Compact);
    }
    out
}

/// Returns the filter that a header describes, with all bits zero.
pub(crate) fn from_header(mut input: &[u8]) -> Result<Filter> {
    let FilterHeader { items, layers, flags, expansion } =
        Field::read(&mut input, Encoding::Compact).ok_or(BAD_DATA)?;
    let mut filter = Filter { items, flags, expansion, layers: Vec::new() };
    let mut uncounted_items = items;
    for _ in 0..layers {
        let LayerHeader { bytes, bits, items, error_rate, bits_per_item, hashes, capacity, exponent } =
            Field::read(&mut input, Encoding::Compact).ok_or(BAD_DATA)?;
        let size = Size { capacity, error_rate, bits_per_item, hashes, bytes, exponent };
        let layer = filter.push_layer(size).filter(|layer| layer.size.bits() == bits).ok_or(BAD_DATA)?;
        layer.items = items;
        uncounted_items = uncounted_items.checked_sub(items).ok_or(BAD_DATA)?;
    }
    let is_valid = layers > 0 && input.is_empty() && uncounted_items == 0 && flags & !flag::ALL == 0;
    if is_valid { Ok(filter) } else { Err(BAD_DATA) }
}

/// Returns the cursor and the bytes of the chunk that follows a cursor, unless the filter ends
/// there.
pub(crate) fn next(filter: &Filter, parts: &Parts<'_>, cursor: i64) -> Option<(i64, Vec<u8>)> {
    let (index, offset) = locate(filter, cursor)?;
    let layer = &filter.layers[index];
    let bytes = layer.bits.read(parts, offset..layer.size.bytes.min(offset + CHUNK_BYTES_MAX));
    Some((cursor + bytes.len() as i64, bytes))
}

/// Writes a chunk into its layer.
pub(crate) fn load(filter: &mut Filter, parts: &mut PartsMut<'_>, cursor: i64, bytes: &[u8]) -> Result<()> {
    let length = bytes.len() as i64;
    if cursor < length.max(HEADER_CURSOR) {
        return Err(BAD_DATA);
    }
    let (index, offset) = locate(filter, cursor - length).ok_or("ERR invalid offset - no link found")?;
    let layer = &mut filter.layers[index];
    if offset + bytes.len() as u64 > layer.size.bytes {
        return Err("ERR invalid chunk - Too big for current filter".into());
    }
    layer.bits.overwrite(parts, offset, bytes);
    Ok(())
}

/// Returns the index of the layer that has the byte after a cursor, and the byte's offset there.
fn locate(filter: &Filter, cursor: i64) -> Option<(usize, u64)> {
    let mut offset = u64::try_from(cursor.checked_sub(HEADER_CURSOR)?).ok()?;
    for (index, layer) in filter.layers.iter().enumerate() {
        if offset < layer.size.bytes {
            return Some((index, offset));
        }
        offset -= layer.size.bytes;
    }
    None
}
