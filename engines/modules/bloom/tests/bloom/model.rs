//! A scalable Bloom filter with plain arrays of bits. It shares no code with the module.

use redis_rdb::module::Field;

use crate::client::{Chunk, payload_of};

pub(crate) const EXACT: u32 = 1;
pub(crate) const EXPONENT: u32 = 2;
pub(crate) const WIDE: u32 = 4;
pub(crate) const FIXED: u32 = 8;

#[derive(Clone)]
struct Layer {
    capacity: u64,
    rate: f64,
    bits_per_item: f64,
    hashes: u64,
    exponent: u8,
    items: u64,
    bytes: Vec<u8>,
}

impl Layer {
    #[allow(clippy::approx_constant, reason = "RedisBloom has these digits")]
    fn new(flags: u32, mut capacity: u64, rate: f64) -> Layer {
        let bits_per_item = -rate.ln() / 0.480453013918201;
        let mut bits = capacity as f64 * bits_per_item;
        let mut exponent = 0;
        if flags & EXPONENT != 0 {
            exponent = capacity as u8;
            bits = 2f64.powi(exponent.into());
            capacity = (bits / bits_per_item) as u64;
        } else if flags & EXACT == 0 {
            exponent = bits.log2() as u8 + 1;
            let rounded = 2f64.powi(exponent.into());
            capacity += ((rounded - bits).floor() / bits_per_item) as u64;
            bits = rounded;
        }
        let hashes = (0.693147180559945 * bits_per_item).ceil() as u64;
        let bytes = vec![0; (bits as usize).next_multiple_of(64) / 8];
        Layer { capacity, rate, bits_per_item, hashes, exponent, items: 0, bytes }
    }

    fn bits(&self) -> u64 {
        8 * self.bytes.len() as u64
    }

    /// Returns the index and the mask of each byte that an item changes.
    fn places(&self, (mut position, step): (u64, u64)) -> Vec<(usize, u8)> {
        let mut places = Vec::new();
        for _ in 0..self.hashes {
            let bit = if self.exponent > 0 { position & ((1 << self.exponent) - 1) } else { position % self.bits() };
            places.push((bit as usize >> 3, 1 << (bit & 7)));
            position = position.wrapping_add(step);
        }
        places
    }
}

#[derive(Clone)]
pub(crate) struct Model {
    flags: u32,
    expansion: u32,
    layers: Vec<Layer>,
}

impl Model {
    /// `rate` is that of the first layer.
    pub(crate) fn with_flags(flags: u32, capacity: u64, rate: f64, expansion: u32) -> Model {
        Model { flags, expansion, layers: vec![Layer::new(flags, capacity, rate)] }
    }

    /// The filter that a command creates.
    pub(crate) fn new(rate: f64, capacity: u64, expansion: u32, scales: bool) -> Model {
        match scales {
            true => Model::with_flags(EXACT | WIDE, capacity, rate.min(0.25) * 0.5, expansion),
            false => Model::with_flags(EXACT | WIDE | FIXED, capacity, rate.min(0.25), expansion),
        }
    }

    pub(crate) fn items(&self) -> u64 {
        self.layers.iter().map(|layer| layer.items).sum()
    }

    pub(crate) fn layers(&self) -> usize {
        self.layers.len()
    }

    pub(crate) fn contains(&self, item: &[u8]) -> bool {
        let hash = self.hash(item);
        self.layers.iter().any(|layer| layer.places(hash).iter().all(|(index, mask)| layer.bytes[*index] & mask != 0))
    }

    /// Returns whether the item is new, or `None` if the filter is full.
    pub(crate) fn add(&mut self, item: &[u8]) -> Option<bool> {
        if self.contains(item) {
            return Some(false);
        }
        let hash = self.hash(item);
        let last = self.layers.last().expect("a layer");
        if last.items >= last.capacity {
            if self.flags & FIXED != 0 {
                return None;
            }
            self.layers.push(Layer::new(self.flags, last.capacity * u64::from(self.expansion), last.rate * 0.5));
        }
        let last = self.layers.last_mut().expect("a layer");
        for (index, mask) in last.places(hash) {
            last.bytes[index] |= mask;
        }
        last.items += 1;
        Some(true)
    }

    /// Returns the cursor before a layer, and its bytes.
    pub(crate) fn layer_mut(&mut self, index: usize) -> (usize, &mut [u8]) {
        let before: usize = self.layers[..index].iter().map(|layer| layer.bytes.len()).sum();
        (1 + before, &mut self.layers[index].bytes)
    }

    /// What `BF.SCANDUMP` returns, if no layer needs two chunks.
    pub(crate) fn chunks(&self) -> Vec<Chunk> {
        let mut header = self.items().to_le_bytes().to_vec();
        header.extend([self.layers.len() as u32, self.flags, self.expansion].map(u32::to_le_bytes).concat());
        let mut chunks = Vec::new();
        let mut cursor = 1;
        for layer in &self.layers {
            header.extend([layer.bits() / 8, layer.bits(), layer.items].map(u64::to_le_bytes).concat());
            header.extend([layer.rate, layer.bits_per_item].map(f64::to_le_bytes).concat());
            header.extend((layer.hashes as u32).to_le_bytes());
            header.extend(layer.capacity.to_le_bytes());
            header.push(layer.exponent);
            cursor += layer.bytes.len() as i64;
            chunks.push((cursor, layer.bytes.clone()));
        }
        chunks.insert(0, (1, header));
        chunks
    }

    /// What a version of RedisBloom's format has of the filter.
    pub(crate) fn fields(&self, version: u64) -> Vec<Field<'_>> {
        let mut fields = vec![Field::Integer(self.items()), Field::Integer(self.layers.len() as u64)];
        if version >= 2 {
            fields.push(Field::Integer(self.flags.into()));
        }
        if version >= 4 {
            fields.push(Field::Integer(self.expansion.into()));
        }
        for layer in &self.layers {
            fields.extend([Field::Integer(layer.capacity), Field::Double(layer.rate)]);
            fields.extend([Field::Integer(layer.hashes), Field::Double(layer.bits_per_item)]);
            if version >= 1 {
                fields.extend([Field::Integer(layer.bits()), Field::Integer(layer.exponent.into())]);
            }
            fields.extend([Field::String(&layer.bytes), Field::Integer(layer.items)]);
        }
        fields
    }

    pub(crate) fn payload(&self, version: u64) -> Vec<u8> {
        payload_of(version, &self.fields(version))
    }

    fn hash(&self, item: &[u8]) -> (u64, u64) {
        if self.flags & WIDE != 0 {
            let first = wide_hash(item, 0xc6a4a7935bd1e995);
            (first, wide_hash(item, first))
        } else {
            let first = narrow_hash(item, 0x9747b28c);
            (first.into(), narrow_hash(item, first).into())
        }
    }
}

fn wide_hash(item: &[u8], seed: u64) -> u64 {
    let times = |number: u64| number.wrapping_mul(0xc6a4a7935bd1e995);
    let mut hash = seed ^ times(item.len() as u64);
    for piece in item.chunks(8) {
        let mut word = [0; 8];
        word[..piece.len()].copy_from_slice(piece);
        let mut word = u64::from_le_bytes(word);
        if piece.len() == 8 {
            word = times(word);
            word = times(word ^ (word >> 47));
        }
        hash = times(hash ^ word);
    }
    hash = times(hash ^ (hash >> 47));
    hash ^ (hash >> 47)
}

fn narrow_hash(item: &[u8], seed: u32) -> u32 {
    let times = |number: u32| number.wrapping_mul(0x5bd1e995);
    let mut hash = seed ^ item.len() as u32;
    for piece in item.chunks(4) {
        let mut word = [0; 4];
        word[..piece.len()].copy_from_slice(piece);
        let word = u32::from_le_bytes(word);
        hash = match piece.len() {
            4 => times(hash) ^ times(times(word) ^ (times(word) >> 24)),
            _ => times(hash ^ word),
        };
    }
    hash = times(hash ^ (hash >> 13));
    hash ^ (hash >> 15)
}
