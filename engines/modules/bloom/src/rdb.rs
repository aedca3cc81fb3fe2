//! Reads and writes filters as RedisBloom saves them, in steps of a bounded size.
//!
//! | of | fields | since version |
//! | --- | --- | --- |
//! | the filter | items, number of layers | 0 |
//! | | flags | 2 |
//! | | expansion | 4 |
//! | each layer | capacity, error rate, hashes, bits per item | 0 |
//! | | number of bits, exponent | 1 |
//! | | all its bytes as one string, items | 0 |

use outboard_sdk::{Error, Field, Result};
use redis_commands::key_types::Parts;
use redis_commands::rdb::{Load, NewParts, Reader, Save, Writer};

use crate::filter::Filter;
use crate::sizing::Size;

pub(crate) const VERSION: u16 = 4;

/// The number of a layer's bytes in one step. It is a multiple of the size of a block.
const STEP_BYTES: u64 = 64 << 10;

const INVALID: Error = Error::constant("ERR Bad data format: the Bloom filter is damaged or larger than 32 GiB");

/// The position of the next byte to save.
#[derive(Field, Default)]
pub(crate) struct Saver {
    layer: u32,
    offset: u64,
}

impl Save<Filter> for Saver {
    fn step(&mut self, filter: &Filter, parts: Parts<'_>, fields: &mut Writer) -> Result<bool> {
        filter.check()?;
        let layer = filter.layers.get(self.layer as usize).filter(|layer| self.offset < layer.size.bytes);
        let layer = layer.ok_or(INVALID)?;
        if self.offset == 0 {
            if self.layer == 0 {
                save_filter(filter, fields);
            }
            save_size(&layer.size, fields);
        }
        let end = layer.size.bytes.min(self.offset + STEP_BYTES);
        fields.bytes(&layer.bits.read(&parts, self.offset..end));
        self.offset = end;
        if end == layer.size.bytes {
            fields.unsigned(layer.items);
            *self = Saver { layer: self.layer + 1, offset: 0 };
        }
        Ok((self.layer as usize) < filter.layers.len())
    }
}

fn save_filter(filter: &Filter, fields: &mut Writer) {
    fields.unsigned(filter.items);
    fields.unsigned(filter.layers.len() as u64);
    fields.unsigned(filter.flags.into());
    fields.unsigned(filter.expansion.into());
}

/// Writes the fields of a layer up to the start of its string.
fn save_size(size: &Size, fields: &mut Writer) {
    fields.unsigned(size.capacity);
    fields.double(size.error_rate);
    fields.unsigned(size.hashes.into());
    fields.double(size.bits_per_item);
    fields.unsigned(size.bits());
    fields.unsigned(size.exponent.into());
    fields.begin_string(size.bytes);
}

/// What has been loaded so far.
#[derive(Field, Default, Clone)]
pub(crate) struct Loader {
    filter: Option<Filter>,
    /// The number of layers that the filter has in the end.
    layers: u64,
    /// The position of the next byte in the newest layer, or 0 before a layer.
    offset: u64,
}

impl Load<Filter> for Loader {
    fn step(&mut self, version: u16, fields: &mut Reader<'_>, parts: &mut NewParts) -> Result<Option<Filter>> {
        let Some(filter) = &mut self.filter else {
            *self = Loader::begin(version, fields)?;
            return Ok(None);
        };
        let layer = match self.offset {
            0 => filter.push_layer(load_size(version, fields)?),
            _ => filter.layers.last_mut(),
        };
        let layer = layer.ok_or(INVALID)?;
        let count = STEP_BYTES.min(layer.size.bytes - self.offset);
        layer.bits.fill(self.offset, fields.bytes(count as usize)?, |name, block| parts.put(name, block));
        self.offset += count;
        if self.offset < layer.size.bytes {
            return Ok(None);
        }
        layer.items = fields.unsigned()?;
        self.offset = 0;
        Ok(self.filter.take_if(|filter| filter.layers.len() as u64 == self.layers))
    }
}

impl Loader {
    /// Reads the fields that precede the layers.
    fn begin(version: u16, fields: &mut Reader<'_>) -> Result<Loader> {
        if version > VERSION {
            return Err(format!("ERR Bad data format: version {version} of Bloom filters is not supported").into());
        }
        let items = fields.unsigned()?;
        let layers = fields.unsigned()?;
        if layers == 0 {
            return Err(INVALID);
        }
        let flags = if version >= 2 { narrow(fields)? } else { 0 };
        let expansion = if version >= 4 { narrow(fields)? } else { 2 };
        Ok(Loader { filter: Some(Filter { items, flags, expansion, layers: Vec::new() }), layers, offset: 0 })
    }
}

/// Reads the fields of a layer up to the start of its string.
fn load_size(version: u16, fields: &mut Reader<'_>) -> Result<Size> {
    let capacity = fields.unsigned()?;
    let error_rate = fields.double()?;
    let hashes = narrow(fields)?;
    let bits_per_item = fields.double()?;
    let bits = if version >= 1 { fields.unsigned()? } else { (capacity as f64 * bits_per_item) as u64 };
    let exponent = if version >= 1 { narrow(fields)? } else { 0 };
    let bytes = fields.begin_string()?;
    if bytes.checked_mul(8) != Some(bits) {
        return Err(INVALID);
    }
    Ok(Size { capacity, error_rate, bits_per_item, hashes, bytes, exponent })
}

/// Reads a number of fewer than 64 bits.
fn narrow<T: TryFrom<u64>>(fields: &mut Reader<'_>) -> Result<T> {
    T::try_from(fields.unsigned()?).map_err(|_| INVALID)
}
