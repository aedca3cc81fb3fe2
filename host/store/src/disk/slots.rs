//! The hash table of a write buffer, which maps the hash of a key to the place of its record.
//!
//! Tests: `arena.rs`.

use hashbrown::HashTable;

/// Number of separate tables. A table moves all its entries when it grows, which must not take
/// long.
const SHARDS: usize = 256;

/// Places, each after the low half of its key's hash. A table therefore grows without reading keys.
pub(super) struct Slots(Box<[HashTable<(u32, u32)>; SHARDS]>);

impl Default for Slots {
    fn default() -> Slots {
        Slots(Box::new([const { HashTable::new() }; SHARDS]))
    }
}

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
}

/// The last table gets twice as many keys as the first. Equal tables would all grow in one commit.
#[inline(always)]
fn shard(hash: u64) -> usize {
    const ONE: u64 = 1 << 16;
    let share = hash >> 48;
    (share * (4 * ONE - share) / (3 * ONE * ONE / SHARDS as u64)) as usize % SHARDS
}

/// `hashbrown` uses both the lowest and the highest bits of a hash.
pub(super) fn spread(low: u32) -> u64 {
    u64::from(low) << 32 | u64::from(low)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_grow_at_different_times() {
        let (mut slots, mut random) = (Slots::default(), outboard_raft::SplitMix64::new(1));
        // Between two checks, one key in fifty is added.
        let (mut len, mut capacities) = (0, [0; SHARDS]);
        while len < 400_000 {
            for _ in 0..1_000.max(len / 50) {
                slots.set(random.number(), None, 0);
                len += 1;
            }
            let before = std::mem::replace(&mut capacities, slots.0.each_ref().map(HashTable::capacity));
            let grown = before.iter().zip(&capacities).filter(|(before, now)| before != now).count();
            assert!(len < 100_000 || grown <= SHARDS / 12, "{grown} tables have grown at {len} keys");
        }
    }
}
