//! Writes that are not in the store yet: the newest write of each key. Deletions are kept as
//! tombstones.

use std::collections::{BTreeMap, btree_map};

use bytes::Bytes;

use crate::key::Span;

/// The new value of a key, or `None` if the key is deleted.
pub(crate) type Write = Option<Bytes>;

/// Number of bytes that count for each write in addition to its key and value: its approximate
/// overhead in memory.
pub(crate) const WRITE_BYTES: usize = 64;

/// Writes, sorted by encoded key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overlay {
    writes: BTreeMap<Bytes, Write>,
    bytes: usize,
}

impl Overlay {
    /// Returns the write of an encoded key, if there is one.
    pub(crate) fn get(&self, encoded: &[u8]) -> Option<&Write> {
        self.writes.get(encoded)
    }

    /// Adds a write and replaces an earlier one of the same key.
    pub(crate) fn set(&mut self, encoded: Bytes, write: Write) {
        let key_bytes = encoded.len();
        self.bytes += size(key_bytes, &write);
        if let Some(old) = self.writes.insert(encoded, write) {
            self.bytes -= size(key_bytes, &old);
        }
    }

    /// Moves all writes from `newer` into this overlay.
    pub(crate) fn absorb(&mut self, newer: &mut Overlay) {
        if self.writes.is_empty() {
            return std::mem::swap(self, newer);
        }
        newer.bytes = 0;
        // This keeps the memory of the map for the next command.
        while let Some((encoded, write)) = newer.writes.pop_first() {
            self.set(encoded, write);
        }
    }

    pub(crate) fn clear(&mut self) {
        self.writes.clear();
        self.bytes = 0;
    }

    /// Returns the writes in the order of their keys.
    pub(crate) fn iter(&self) -> btree_map::Iter<'_, Bytes, Write> {
        self.writes.iter()
    }

    pub(crate) fn range(&self, span: &Span) -> btree_map::Range<'_, Bytes, Write> {
        self.writes.range::<[u8], _>(span.bounds())
    }

    pub(crate) fn into_writes(self) -> BTreeMap<Bytes, Write> {
        self.writes
    }

    pub(crate) fn len(&self) -> usize {
        self.writes.len()
    }

    /// Returns the accounting size in bytes: keys with their tables, values, and a constant for
    /// each write.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

fn size(key_bytes: usize, write: &Write) -> usize {
    WRITE_BYTES + key_bytes + write.as_ref().map_or(0, Bytes::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_follows_overwriting_absorbing_and_clearing() {
        let mut older = Overlay::default();
        older.set(Bytes::from_static(b"a"), Some(Bytes::from_static(b"12345")));
        older.set(Bytes::from_static(b"b"), None);
        assert_eq!(older.bytes(), 2 * WRITE_BYTES + 2 + 5);

        let mut newer = Overlay::default();
        newer.set(Bytes::from_static(b"a"), Some(Bytes::from_static(b"1")));
        older.absorb(&mut newer);
        assert_eq!((older.bytes(), older.len()), (2 * WRITE_BYTES + 2 + 1, 2));
        assert_eq!((newer.bytes(), newer.len()), (0, 0));

        older.clear();
        assert_eq!((older.bytes(), older.len()), (0, 0));
    }
}
