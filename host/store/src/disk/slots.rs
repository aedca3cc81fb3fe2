//! The hash table of a write buffer, which maps the hash of a key to the place of its record.
//!
//! Tests: `arena.rs`.

use hashbrown::HashTable;

/// Number of separate tables. A table moves all its entries when it grows, which must not take
/// long.
const SHARDS: usize = 32;

/// Places, each after the low half of its key's hash. A table therefore grows without reading keys.
#[derive(Default)]
pub(super) struct Slots([HashTable<(u32, u32)>; SHARDS]);

impl Slots {
    /// Returns the first of [`Slots::candidates`], which is nearly always the only one.
    #[inline(always)]
    pub(super) fn first(&self, hash: u64) -> Option<u32> {
        self.0[shard(hash)].find(spread(hash as u32), |(low, _)| *low == hash as u32).map(|(_, place)| *place)
    }

    /// Returns the places that may belong to this hash.
    pub(super) fn candidates(&self, hash: u64) -> impl Iterator<Item = u32> {
        let slots = self.0[shard(hash)].iter_hash(spread(hash as u32));
        slots.filter(move |(low, _)| *low == hash as u32).map(|(_, place)| *place)
    }

    /// Stores the place of a key, instead of its place `before` if it had one.
    pub(super) fn set(&mut self, hash: u64, before: Option<u32>, place: u32) {
        let (table, low) = (&mut self.0[shard(hash)], hash as u32);
        if let Some(before) = before {
            let slot = table.find_mut(spread(low), |slot| *slot == (low, before));
            slot.expect("the earlier place of a key is in the table").1 = place;
        } else {
            table.insert_unique(spread(low), (low, place), |(low, _)| spread(*low));
        }
    }

    /// Returns all places.
    pub(super) fn places(&self) -> impl Iterator<Item = u32> {
        self.0.iter().flatten().map(|(_, place)| *place)
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(HashTable::len).sum()
    }
}

fn shard(hash: u64) -> usize {
    (hash >> 32) as usize % SHARDS
}

/// `hashbrown` uses both the lowest and the highest bits of a hash.
fn spread(low: u32) -> u64 {
    u64::from(low) << 32 | u64::from(low)
}
