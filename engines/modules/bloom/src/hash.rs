//! Hashes an item with Austin Appleby's MurmurHash2, with the seeds that RedisBloom uses.

const FACTOR_64: u64 = 0xc6a4_a793_5bd1_e995;
const FACTOR_32: u32 = 0x5bd1_e995;
const SEED_64: u64 = FACTOR_64;
const SEED_32: u32 = 0x9747_b28c;

/// Two hashes of an item, from which all its bits in all layers follow.
#[derive(Copy, Clone)]
pub(crate) struct Hash {
    start: u64,
    step: u64,
}

impl Hash {
    pub(crate) fn of_64_bits(item: &[u8]) -> Hash {
        let start = murmur_64(item, SEED_64);
        Hash { start, step: murmur_64(item, start) }
    }

    /// The hash of filters from early versions of RedisBloom.
    pub(crate) fn of_32_bits(item: &[u8]) -> Hash {
        let start = murmur_32(item, SEED_32);
        Hash { start: start.into(), step: murmur_32(item, start).into() }
    }

    /// Returns `count` positions below `bound`.
    pub(crate) fn positions(self, count: u32, bound: u64) -> impl Iterator<Item = u64> {
        (0..count).map(move |index| self.start.wrapping_add(self.step.wrapping_mul(index.into())) % bound)
    }
}

/// MurmurHash64A.
fn murmur_64(bytes: &[u8], seed: u64) -> u64 {
    let fold = |number: u64| number ^ (number >> 47);
    let (words, tail) = bytes.as_chunks();
    let mut hash = seed ^ (bytes.len() as u64).wrapping_mul(FACTOR_64);
    for word in words {
        let mixed = fold(u64::from_le_bytes(*word).wrapping_mul(FACTOR_64)).wrapping_mul(FACTOR_64);
        hash = (hash ^ mixed).wrapping_mul(FACTOR_64);
    }
    if !tail.is_empty() {
        hash = (hash ^ little_endian(tail)).wrapping_mul(FACTOR_64);
    }
    fold(fold(hash).wrapping_mul(FACTOR_64))
}

/// MurmurHash2.
fn murmur_32(bytes: &[u8], seed: u32) -> u32 {
    let fold = |number: u32, shift: u32| number ^ (number >> shift);
    let (words, tail) = bytes.as_chunks();
    let mut hash = seed ^ bytes.len() as u32;
    for word in words {
        let mixed = fold(u32::from_le_bytes(*word).wrapping_mul(FACTOR_32), 24).wrapping_mul(FACTOR_32);
        hash = hash.wrapping_mul(FACTOR_32) ^ mixed;
    }
    if !tail.is_empty() {
        hash = (hash ^ little_endian(tail) as u32).wrapping_mul(FACTOR_32);
    }
    fold(fold(hash, 13).wrapping_mul(FACTOR_32), 15)
}

fn little_endian(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| (number << 8) | u64::from(*byte))
}
