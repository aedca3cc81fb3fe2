//! A module with Bloom filters: sets that take about ten bits for an item, and in return sometimes
//! claim to have an item that was never added.
//!
//! The bits of a filter are divided into blocks, which are parts of its key. All bits of an item
//! lie in one block, so a command reads and writes 1 KiB, however large the filter is.

use std::f64::consts::LN_2;

use outboard_sdk::{Field, Key, Random, Result, Store, Value, View, command, stable_hash};
use redis_commands::{self as redis, KeyType};

outboard_sdk::module! {
    name: "bloom",
    version: "0.1.0",
    extends: redis::ENGINE,
    key_types: [BLOOM],
    reports_keys: true,
    commands: [reserve, add, exists, card],
}

const BLOOM: KeyType<Filter> = KeyType::new("bloom", 1);

const BLOCK_BYTES: usize = 1024;
const BLOCK_BITS: u64 = 8 * BLOCK_BYTES as u64;

#[derive(Field)]
struct Filter {
    capacity: u32,
    items: u32,
    blocks: u32,
    bits_per_item: u8,
}

impl Filter {
    fn new(error_rate: f64, capacity: u32) -> Filter {
        let bits_per_item = (-error_rate.log2()).ceil();
        // Blocks fill unevenly, which a tenth more bits makes up for.
        let bits = 1.1 * f64::from(capacity) * bits_per_item / LN_2;
        Filter {
            capacity,
            items: 0,
            blocks: (bits / BLOCK_BITS as f64).ceil() as u32,
            bits_per_item: bits_per_item as u8,
        }
    }

    /// Returns the name of an item's block, and the positions of its bits there.
    fn locate(&self, item: &[u8]) -> ([u8; 4], Vec<usize>) {
        let mut random = Random::new(stable_hash(item));
        let block = random.below(self.blocks.into()) as u32;
        (block.to_be_bytes(), (0..self.bits_per_item).map(|_| random.below(BLOCK_BITS) as usize).collect())
    }
}

fn has_all(block: &[u8], bits: &[usize]) -> bool {
    bits.iter().all(|bit| block.get(bit / 8).is_some_and(|byte| byte & 1 << (bit % 8) != 0))
}

/// BF.RESERVE key error_rate capacity -- creates an empty filter for that many items.
#[command(write, name = "BF.RESERVE")]
fn reserve(store: &mut Store, key: Key, error_rate: f64, capacity: u32) -> Result<()> {
    if !(1e-9..1.0).contains(&error_rate) || capacity == 0 {
        return Err("ERR the error rate must be at least 1e-9 and below 1, and the capacity at least 1".into());
    }
    if BLOOM.exists(store, &key)? {
        return Err("ERR item exists".into());
    }
    BLOOM.put(store, &key, &Filter::new(error_rate, capacity), "bf.reserve")
}

/// BF.ADD key item -- adds an item; 1 if it is new, else 0. A missing key becomes a filter for
/// 10,000 items with an error rate of 1 %.
#[command(write, name = "BF.ADD")]
fn add(store: &mut Store, key: Key, item: Value) -> Result<u32> {
    let mut entry = BLOOM.edit(store, &key)?;
    let filter = entry.value.get_or_insert_with(|| Filter::new(0.01, 10_000));
    let (name, bits) = filter.locate(&item);
    let mut block = entry.parts.get(&name).unwrap_or_default();
    if has_all(&block, &bits) {
        return Ok(0);
    }
    if filter.items >= filter.capacity {
        return Err("ERR the filter is full; create a larger one with BF.RESERVE".into());
    }
    filter.items += 1;
    block.resize(BLOCK_BYTES, 0);
    bits.iter().for_each(|bit| block[bit / 8] |= 1 << (bit % 8));
    entry.parts.put(&name, block);
    entry.save("bf.add")?;
    Ok(1)
}

/// BF.EXISTS key item -- 1 if the item was probably added, 0 if it certainly was not.
#[command(read, name = "BF.EXISTS")]
fn exists(store: &View, key: Key, item: Value) -> Result<u32> {
    let Some((filter, parts)) = BLOOM.read(store, &key)? else { return Ok(0) };
    let (name, bits) = filter.locate(&item);
    Ok(parts.get(&name).is_some_and(|block| has_all(&block, &bits)).into())
}

/// BF.CARD key -- the number of items that BF.ADD has found to be new.
#[command(read, name = "BF.CARD")]
fn card(store: &View, key: Key) -> Result<u32> {
    Ok(BLOOM.get(store, &key)?.map_or(0, |filter| filter.items))
}
