//! The hash table of a write buffer, which maps the hash of a key to the place of its record.
//!
//! A lookup mostly waits for memory. `hashbrown` reads a control byte, then a slot, then the
//! record. Here a slot has both a part of the hash and the place, and collisions go to the next
//! slots, which are usually in the same cache line. That saves one of the three reads. No key is
//! ever removed.
//!
//! Tests: `arena.rs`.

/// Number of separate tables. A table moves all its entries when it grows, which must not take
/// long.
const SHARDS: usize = 32;
/// Number of slots of a table that is not empty, at least.
const SLOTS_MIN: usize = 16;
/// A table grows when more than this many eighths of its slots would be used.
const USED_EIGHTHS_MAX: usize = 5;

/// Numbers of 32 bits, by the hashes of their keys.
#[derive(Default)]
pub(super) struct Slots([Shard; SHARDS]);

#[derive(Default)]
struct Shard {
    /// Each is 0, or a [`tag`] in the high half and a place in the low one. Their number is 0 or a
    /// power of two.
    slots: Vec<u64>,
    used: usize,
}

impl Slots {
    /// Returns the first result of `read` for the places that may belong to this hash.
    #[inline]
    pub(super) fn find<T>(&self, hash: u64, mut read: impl FnMut(u32) -> Option<T>) -> Option<T> {
        let (slots, tag) = (&self.0[shard(hash)].slots, tag(hash));
        let mask = slots.len().checked_sub(1)?;
        let mut at = first_choice(tag) & mask;
        while slots[at] != 0 {
            if slots[at] >> 32 == tag
                && let Some(found) = read(slots[at] as u32)
            {
                return Some(found);
            }
            at = (at + 1) & mask;
        }
        None
    }

    /// Returns the content of the slot at which a lookup of this hash begins.
    #[inline]
    pub(super) fn first(&self, hash: u64) -> u64 {
        let slots = &self.0[shard(hash)].slots;
        slots.get(first_choice(tag(hash)) & slots.len().wrapping_sub(1)).copied().unwrap_or(0)
    }

    /// Stores the place of a key, instead of its place `before` if it had one.
    pub(super) fn set(&mut self, hash: u64, before: Option<u32>, place: u32) {
        let (shard, tag) = (&mut self.0[shard(hash)], tag(hash));
        let slot = |place| tag << 32 | u64::from(place);
        if before.is_none() {
            shard.used += 1;
            if 8 * shard.used > USED_EIGHTHS_MAX * shard.slots.len() {
                shard.grow();
            }
        }
        shard.replace(before.map_or(0, slot), slot(place));
    }

    /// Returns all places.
    pub(super) fn places(&self) -> impl Iterator<Item = u32> {
        self.0.iter().flat_map(|shard| &shard.slots).filter(|slot| **slot != 0).map(|slot| *slot as u32)
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|shard| shard.used).sum()
    }
}

impl Shard {
    /// Puts `new` into the first of its possible slots that has the content `old`.
    fn replace(&mut self, old: u64, new: u64) {
        let mask = self.slots.len() - 1;
        let mut at = first_choice(new >> 32) & mask;
        while self.slots[at] != old {
            assert!(self.slots[at] != 0, "the earlier place of a key is in the table");
            at = (at + 1) & mask;
        }
        self.slots[at] = new;
    }

    #[cold]
    fn grow(&mut self) {
        let larger = vec![0; SLOTS_MIN.max(2 * self.slots.len())];
        for slot in std::mem::replace(&mut self.slots, larger).into_iter().filter(|slot| *slot != 0) {
            self.replace(0, slot);
        }
    }
}

fn shard(hash: u64) -> usize {
    (hash >> 32) as usize % SHARDS
}

/// The part of a hash that a slot keeps. It has 32 bits and is not 0.
fn tag(hash: u64) -> u64 {
    u64::from(hash as u32 | 1)
}

fn first_choice(tag: u64) -> usize {
    (tag >> 1) as usize
}
