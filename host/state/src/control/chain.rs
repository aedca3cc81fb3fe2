//! The hash chain over the applied entries. The hash after an entry covers the previous hash and
//! the entry's index, outcome, reply and writes. Two nodes with the same hash at the same index
//! have therefore gone through the same states.
//!
//! The chain finds faults of nodes and of engines, and authenticates nothing. So it uses XXH3-128,
//! which takes a fraction of the time of BLAKE3. Format level 6 does so only for long values, and
//! earlier levels not at all.

use super::engine_changes::CHANGES;
use outboard_store::Transaction;
use outboard_wire::level::Feature;
use xxhash_rust::xxh3::xxh3_128;

/// The input is hashed in pieces of this size, in bytes. BLAKE3 works on the KiB of one piece in
/// parallel, which is several times as fast. With XXH3, the digest of a piece begins the next one.
const PIECE_BYTES: usize = 16 << 10;
/// With [`Feature::ValueDigests`], a value of at least this many bytes enters as its digest.
const DIGESTED_BYTES_MIN: usize = 256;

/// The hash of one entry while it is being computed. It has 2 KB, so it is not moved.
pub(crate) struct Chain {
    hasher: blake3::Hasher,
    /// What follows the hasher's input. It is less than a piece.
    rest: Vec<u8>,
    format_level: u8,
}

impl Default for Chain {
    fn default() -> Chain {
        Chain { hasher: blake3::Hasher::new(), rest: Vec::with_capacity(blake3::CHUNK_LEN), format_level: 0 }
    }
}

impl Chain {
    /// Starts the hash of an entry. `outcome` is the kind of its outcome, and `reply` is the
    /// response to the client.
    pub(crate) fn begin(&mut self, format_level: u8, before: &[u8; 32], index: u64, outcome: u8, reply: &[u8]) {
        self.format_level = format_level;
        let mut head = [0; 49];
        head[..32].copy_from_slice(before);
        head[32..40].copy_from_slice(&index.to_le_bytes());
        head[40] = outcome;
        head[41..].copy_from_slice(&(reply.len() as u64).to_le_bytes());
        self.hasher.reset();
        self.rest.clear();
        self.add(&head).add(reply);
    }

    /// Adds the messages and the wakes of the command. Engines before contract 0.3 have none.
    pub(crate) fn announced(&mut self, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.add(&(bytes.len() as u64).to_le_bytes()).add(bytes);
        }
    }

    /// Adds the writes of the command, ordered by key. Leaves out the records of engine changes,
    /// which contain the texts of errors: another version of this program may word them
    /// differently.
    pub(crate) fn writes(&mut self, txn: &Transaction) {
        for (table, key, value) in txn.command_writes().filter(|(table, ..)| *table != CHANGES) {
            let mut head = [0; 25];
            head[..8].copy_from_slice(&table.0.to_le_bytes());
            head[8..16].copy_from_slice(&(key.len() as u64).to_le_bytes());
            head[16] = u8::from(value.is_some());
            head[17..].copy_from_slice(&(value.map_or(0, <[u8]>::len) as u64).to_le_bytes());
            let value = value.unwrap_or_default();
            if Feature::ValueDigests.is_in(self.format_level) && value.len() >= DIGESTED_BYTES_MIN {
                self.add(&head).add(key).add(&xxh3_128(value).to_le_bytes());
            } else {
                self.add(&head).add(key).add(value);
            }
        }
    }

    /// Returns the hash after the entry.
    pub(crate) fn end(&mut self) -> [u8; 32] {
        if Feature::Xxh3Chain.is_in(self.format_level) {
            // The digest of the digest fills the size that state hashes have in all formats.
            let digest = xxh3_128(&self.rest).to_le_bytes();
            return *[digest, xxh3_128(&digest).to_le_bytes()].as_flattened().first_chunk().expect("32 bytes");
        }
        if self.hasher.count() == 0 { blake3::hash(&self.rest) } else { self.hasher.update(&self.rest).finalize() }
            .into()
    }

    #[inline(always)]
    fn add(&mut self, bytes: &[u8]) -> &mut Chain {
        if self.rest.len() + bytes.len() < PIECE_BYTES {
            self.rest.extend_from_slice(bytes);
        } else {
            self.add_pieces(bytes);
        }
        self
    }

    fn add_pieces(&mut self, mut bytes: &[u8]) {
        while let Some(part) = bytes.split_off(..PIECE_BYTES - self.rest.len()) {
            self.rest.extend_from_slice(part);
            if Feature::Xxh3Chain.is_in(self.format_level) {
                // `splice` would drop the piece byte by byte in a build without optimization.
                let digest = xxh3_128(&self.rest).to_le_bytes();
                self.rest.clear();
                self.rest.extend_from_slice(&digest);
            } else {
                self.hasher.update(&self.rest);
                self.rest.clear();
            }
        }
        self.rest.extend_from_slice(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{MemoryStore, Store, Table};

    #[test]
    fn the_pieces_do_not_change_the_hash() {
        let mut chain = Chain::default();
        for length in [0, 1, PIECE_BYTES - 50, PIECE_BYTES - 49, PIECE_BYTES, 5 * PIECE_BYTES + 7, 3] {
            let reply: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            chain.begin(1, &[0; 32], 0, 0, &reply);
            let whole = [&[0; 41][..], &(length as u64).to_le_bytes(), &reply].concat();
            assert_eq!(chain.end(), *blake3::hash(&whole).as_bytes(), "{length}");
        }
    }

    #[test]
    fn from_level_7_on_each_piece_is_replaced_by_its_xxh3_digest() {
        let mut chain = Chain::default();
        for length in [0, 1, PIECE_BYTES - 50, PIECE_BYTES - 49, PIECE_BYTES, 5 * PIECE_BYTES + 7, 3] {
            let reply: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            chain.begin(7, &[9; 32], 0, 0, &reply);
            let mut input = [&[9; 32][..], &[0; 9], &(length as u64).to_le_bytes(), &reply].concat();
            while let Some((piece, rest)) = input.split_at_checked(16_384) {
                input = [&xxh3_128(piece).to_le_bytes(), rest].concat();
            }
            let digest = xxh3_128(&input).to_le_bytes();
            assert_eq!(chain.end()[..], [digest, xxh3_128(&digest).to_le_bytes()].concat(), "{length}");
        }
    }

    #[test]
    fn a_long_value_enters_as_its_digest_only_from_level_6_on() {
        let value: Vec<u8> = (0..=255).collect();
        let digest = xxh3_128(&value).to_le_bytes();
        for (level, value, hashed) in [(5, &value[..], &value[..]), (6, &value[1..], &value[1..]), (6, &value, &digest)]
        {
            let (mut chain, mut txn) = (Chain::default(), Transaction::new(MemoryStore::new().view()));
            txn.put(Table(9), b"k", value.to_vec()).expect("a short key");
            chain.begin(level, &[0; 32], 0, 0, b"");
            chain.writes(&txn);
            let [table, key_bytes, value_bytes] = [9, 1, value.len() as u64].map(u64::to_le_bytes);
            let whole = [&[0; 49][..], &table, &key_bytes, &[1], &value_bytes, b"k", hashed].concat();
            assert_eq!(chain.end(), *blake3::hash(&whole).as_bytes(), "{} bytes at level {level}", value.len());
        }
    }

    #[test]
    fn the_chain_depends_on_every_part_of_an_entry() {
        let plain = |before: u8, index, outcome, reply: &[u8]| {
            let mut chain = Chain::default();
            chain.begin(1, &[before; 32], index, outcome, reply);
            chain.end()
        };
        let base = plain(0, 1, 0, b"+OK\r\n");
        for other in [plain(1, 1, 0, b"+OK\r\n"), plain(0, 2, 0, b"+OK\r\n"), plain(0, 1, 1, b"+OK\r\n")] {
            assert_ne!(base, other);
        }
        assert_ne!(base, plain(0, 1, 0, b"+KO\r\n"));
    }
}
