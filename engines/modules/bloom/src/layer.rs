//! One layer of a filter, which is a plain Bloom filter of a fixed size.

use outboard_sdk::Field;
use redis_commands::key_types::PartsMut;

use crate::bits::{Bits, Blocks};
use crate::hash::Hash;
use crate::sizing::Size;

#[derive(Field, Clone)]
pub(crate) struct Layer {
    pub(crate) size: Size,
    /// The number of items that have changed a bit.
    pub(crate) items: u64,
    pub(crate) bits: Bits,
}

impl Layer {
    pub(crate) fn is_valid(&self) -> bool {
        self.size.is_valid() && self.bits.can_hold(self.size.bytes)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.items >= self.size.capacity
    }

    /// Whether all bits of an item are set. It stops at the first one that is not.
    pub(crate) fn contains(&self, blocks: &impl Blocks, hash: Hash) -> bool {
        hash.positions(self.size.hashes, self.size.used_bits()).all(|bit| self.bits.is_set(blocks, bit))
    }

    /// Sets the bits of an item, and returns whether any of them has changed.
    pub(crate) fn add(&mut self, parts: &mut PartsMut<'_>, hash: Hash) -> bool {
        let mut is_new = false;
        for bit in hash.positions(self.size.hashes, self.size.used_bits()) {
            is_new |= self.bits.set(parts, bit);
        }
        self.items += u64::from(is_new);
        is_new
    }
}
