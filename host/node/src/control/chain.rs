//! The hash chain over the applied entries. The hash after an entry covers the previous hash and
//! the entry's index, outcome, reply and writes. Two nodes with the same hash at the same index
//! have therefore gone through the same states.

use super::engine_changes::CHANGES;
use outboard_store::Transaction;

/// The hash of one entry while it is being computed. It has 2 KB, so it is not moved.
#[derive(Default)]
pub(crate) struct Chain(blake3::Hasher);

impl Chain {
    /// Starts the hash of an entry. `outcome` is the kind of its outcome, and `reply` is the
    /// response to the client.
    pub(crate) fn begin(&mut self, before: &[u8; 32], index: u64, outcome: u8, reply: &[u8]) {
        let mut head = [0; 49];
        head[..32].copy_from_slice(before);
        head[32..40].copy_from_slice(&index.to_le_bytes());
        head[40] = outcome;
        head[41..].copy_from_slice(&(reply.len() as u64).to_le_bytes());
        self.0.reset().update(&head).update(reply);
    }

    /// Adds the messages and the wakes of the command. Engines before contract 0.3 have none.
    pub(crate) fn announced(&mut self, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.0.update(&(bytes.len() as u64).to_le_bytes()).update(bytes);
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
            self.0.update(&head).update(key).update(value.unwrap_or_default());
        }
    }

    /// Returns the hash after the entry.
    pub(crate) fn end(&self) -> [u8; 32] {
        self.0.finalize().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chain_depends_on_every_part_of_an_entry() {
        let plain = |before: u8, index, outcome, reply: &[u8]| {
            let mut chain = Chain::default();
            chain.begin(&[before; 32], index, outcome, reply);
            chain.end()
        };
        let base = plain(0, 1, 0, b"+OK\r\n");
        for other in [plain(1, 1, 0, b"+OK\r\n"), plain(0, 2, 0, b"+OK\r\n"), plain(0, 1, 1, b"+OK\r\n")] {
            assert_ne!(base, other);
        }
        assert_ne!(base, plain(0, 1, 0, b"+KO\r\n"));
    }
}
