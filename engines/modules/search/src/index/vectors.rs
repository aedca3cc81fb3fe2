//! The records of a VECTOR field: the vectors of each document, a column of codes, and the center.
//!
//! The center is 0 until the field has [`SAMPLE`] documents. It is then computed from those, and
//! stays. Until then, its record is one byte with the number of documents.

use outboard_sdk::{ReadAccess, Store, View};

use super::column::Column;
use super::layout::{CENTERS, VECTORS};
use crate::vector::Space;

const SAMPLE: u8 = 128;

#[derive(Copy, Clone)]
pub(crate) struct Vectors {
    pub(super) table: u32,
    pub(super) attribute: u16,
    pub(super) space: Space,
}

impl Vectors {
    fn key(self, kind: u8, id: &[u8]) -> Vec<u8> {
        [&[kind][..], &self.attribute.to_be_bytes(), id].concat()
    }

    pub(crate) fn codes(self) -> Column {
        Column::new(self.table, self.attribute, self.space.code_bytes())
    }

    /// It has no whole number until it is computed.
    pub(crate) fn center(self, view: &View<'_>) -> Vec<u8> {
        view.get(self.table, &self.key(CENTERS, b"")).unwrap_or_else(|| vec![0])
    }

    /// Returns the vectors of a document, one after the other.
    pub(crate) fn get(self, view: &View<'_>, id: u64) -> Vec<u8> {
        view.get(self.table, &self.key(VECTORS, &id.to_be_bytes())).unwrap_or_default()
    }

    pub(super) fn set(self, store: &mut Store<'_>, id: u64, old: &[u8], new: &[u8]) {
        if old == new {
            return;
        }
        let (key, center) = (self.key(VECTORS, &id.to_be_bytes()), self.center(&store.view()));
        if new.is_empty() {
            store.remove(self.table, &key)
        } else {
            store.put(self.table, &key, new)
        }
        self.codes().set(store, id, (!new.is_empty()).then(|| self.space.code(new, &center)).as_deref());
        if let [count] = center[..] {
            let count = count + u8::from(old.is_empty()) - u8::from(new.is_empty());
            let record = if count == SAMPLE { self.recenter(store) } else { vec![count] };
            store.put(self.table, &self.key(CENTERS, b""), &record);
        }
    }

    /// Computes the center, and the codes with it. Each vector is read by its id, because a scan of
    /// them would also pass all that were deleted.
    fn recenter(self, store: &mut Store<'_>) -> Vec<u8> {
        let (view, bytes) = (store.view(), self.space.vector_bytes());
        let read = |id| {
            let vectors = self.get(&view, id);
            // Two vectors stand for any further ones.
            (id, vectors[..vectors.len().min(2 * bytes)].to_vec())
        };
        let sample: Vec<(u64, Vec<u8>)> = self.codes().ids(view).map(read).collect();
        let center = self.space.center(sample.iter().map(|(_, vectors)| &vectors[..bytes]));
        for (id, vectors) in &sample {
            self.codes().set(store, *id, Some(&self.space.code(vectors, &center)));
        }
        center
    }
}
