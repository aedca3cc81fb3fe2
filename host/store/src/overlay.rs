//! Writes that are not in the store yet: the newest write of each key. Deletions are kept as
//! tombstones.

use std::collections::{BTreeMap, btree_map};
use std::ops::RangeBounds;

use bytes::Bytes;
use hashbrown::HashMap;

use crate::key::Span;

/// The new value of a key, or `None` if the key is deleted.
pub(crate) type Write = Option<Bytes>;

/// Number of bytes that count for each write in addition to its key and value: its approximate
/// overhead in memory.
pub(crate) const WRITE_BYTES: usize = 64;

/// The writes of a command, sorted by encoded key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overlay {
    writes: BTreeMap<Bytes, Write>,
    bytes: usize,
    /// While there is a savepoint: the keys that were written since, with what they had there.
    saved: Option<BTreeMap<Bytes, Option<Write>>>,
}

impl Overlay {
    /// Returns the write of an encoded key, if there is one.
    pub(crate) fn get(&self, encoded: &[u8]) -> Option<&Write> {
        self.writes.get(encoded)
    }

    /// Adds a write and replaces an earlier one of the same key.
    pub(crate) fn set(&mut self, encoded: Bytes, write: Write) {
        if let Some(saved) = &mut self.saved {
            saved.entry(encoded.clone()).or_insert_with(|| self.writes.get(&encoded).cloned());
        }
        let key_bytes = encoded.len();
        self.bytes += size(key_bytes, &write);
        if let Some(old) = self.writes.insert(encoded, write) {
            self.bytes -= size(key_bytes, &old);
        }
    }

    pub(crate) fn set_savepoint(&mut self) {
        self.saved = Some(BTreeMap::new());
    }

    pub(crate) fn rollback_to_savepoint(&mut self) {
        for (encoded, before) in self.saved.take().expect("a savepoint was set") {
            let write = self.writes.remove(&encoded).expect("the key was written since");
            self.bytes -= size(encoded.len(), &write);
            if let Some(before) = before {
                self.set(encoded, before);
            }
        }
    }

    pub(crate) fn clear(&mut self) {
        self.writes.clear();
        self.saved = None;
        self.bytes = 0;
    }

    /// Returns the writes in the order of their keys.
    pub(crate) fn iter(&self) -> btree_map::Iter<'_, Bytes, Write> {
        self.writes.iter()
    }

    pub(crate) fn range(&self, span: &Span) -> btree_map::Range<'_, Bytes, Write> {
        self.writes.range::<[u8], _>(span.bounds())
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

/// Number of scans in a batch that sort only the writes in their range. Each has to look at all
/// unsorted writes, so later scans sort all of them.
const PARTIAL_SORTS_MAX: usize = 16;

/// The writes of a batch. Most commands use single keys, so a write is sorted only when a scan
/// needs it. Invariant: no key is both sorted and unsorted.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchWrites {
    sorted: BTreeMap<Bytes, Write>,
    unsorted: HashMap<Bytes, Write>,
    /// Number of scans so far.
    scans: usize,
    bytes: usize,
}

impl BatchWrites {
    /// Returns the write of an encoded key, if there is one.
    pub(crate) fn get(&self, encoded: &[u8]) -> Option<&Write> {
        self.unsorted.get(encoded).or_else(|| self.sorted.get(encoded))
    }

    /// Adds a write and replaces an earlier one of the same key.
    pub(crate) fn set(&mut self, encoded: Bytes, write: Write) {
        let key_bytes = encoded.len();
        self.bytes += size(key_bytes, &write);
        let old = self.sorted.remove(&encoded).or(self.unsorted.insert(encoded, write));
        self.bytes -= old.map_or(0, |old| size(key_bytes, &old));
    }

    /// Moves all writes of a command into the batch.
    pub(crate) fn absorb(&mut self, command: &mut Overlay) {
        command.bytes = 0;
        command.saved = None;
        // This keeps the memory of the map for the next command.
        while let Some((encoded, write)) = command.writes.pop_first() {
            self.set(encoded, write);
        }
    }

    /// Returns the writes in a range, in the order of their keys.
    pub(crate) fn range(&mut self, span: &Span) -> btree_map::Range<'_, Bytes, Write> {
        self.scans += 1;
        if self.scans > PARTIAL_SORTS_MAX {
            self.sorted.extend(std::mem::take(&mut self.unsorted));
        } else {
            let bounds = span.bounds();
            self.sorted
                .extend(self.unsorted.extract_if(|encoded, _| RangeBounds::<[u8]>::contains(&bounds, &encoded[..])));
        }
        self.sorted_range(span)
    }

    /// Returns the writes in a part of the range that was last passed to [`BatchWrites::range`].
    pub(crate) fn sorted_range(&self, span: &Span) -> btree_map::Range<'_, Bytes, Write> {
        self.sorted.range::<[u8], _>(span.bounds())
    }

    /// Returns the writes in any order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Bytes, &Write)> {
        self.sorted.iter().chain(&self.unsorted)
    }

    /// Returns the writes in any order.
    pub(crate) fn into_writes(self) -> impl Iterator<Item = (Bytes, Write)> {
        self.sorted.into_iter().chain(self.unsorted)
    }

    pub(crate) fn len(&self) -> usize {
        self.sorted.len() + self.unsorted.len()
    }

    /// Returns the accounting size, as for [`Overlay::bytes`].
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
    use crate::{Table, key};

    #[test]
    fn the_size_follows_overwriting_and_absorbing() {
        let mut older = BatchWrites::default();
        older.set(Bytes::from_static(b"a"), Some(Bytes::from_static(b"12345")));
        older.set(Bytes::from_static(b"b"), None);
        assert_eq!(older.bytes(), 2 * WRITE_BYTES + 2 + 5);

        let mut newer = Overlay::default();
        newer.set(Bytes::from_static(b"a"), Some(Bytes::from_static(b"1")));
        older.absorb(&mut newer);
        assert_eq!((older.bytes(), older.len()), (2 * WRITE_BYTES + 2 + 1, 2));
        assert_eq!((newer.bytes(), newer.len()), (0, 0));
    }

    #[test]
    fn scans_and_lookups_see_the_newest_write_whether_or_not_its_key_was_sorted() {
        let table = Table::engine(1, 0);
        let mut batch = BatchWrites::default();
        let mut model = Overlay::default();
        for step in 0..4 * PARTIAL_SORTS_MAX as u8 {
            let encoded = key::encode(table, &[step % 7]);
            let write = (step % 3 > 0).then(|| Bytes::from(vec![0; step.into()]));
            batch.set(encoded.clone(), write.clone());
            model.set(encoded, write);
            let span = Span::of(table, &[step % 5], Some(&[step % 5 + 2])).expect("not empty");
            assert!(batch.range(&span).eq(model.range(&span)));
            assert!(model.iter().all(|(encoded, write)| batch.get(encoded) == Some(write)));
            assert_eq!((batch.bytes(), batch.len()), (model.bytes(), model.len()));
        }
    }
}
