//! The records of a VECTOR field: the vectors of each document, and columns with their codes.
//! `center` keeps the codes exact enough, and an HNSW field also has `partitions`.

use outboard_sdk::{Field, ReadAccess, Store, View};

use super::column::Column;
use super::layout::{self, COARSE, STRAYS, TALLIES, VECTORS};
use crate::vector::codes::Grain;
use crate::vector::{Space, Target};

/// Maximum size of a record with vectors, in bytes.
const PART_BYTES_MAX: usize = 1 << 20;

#[derive(Copy, Clone)]
pub(crate) struct Vectors {
    pub(super) table: u32,
    pub(super) attribute: u16,
    pub(super) space: Space,
}

/// The counters of an adaptive field. A field without documents has no record of them.
#[derive(Field, Default)]
pub(crate) struct Tally {
    pub(crate) documents: u64,
    /// How many of them have no point, if the field has partitions.
    pub(crate) strays: u64,
    /// The number of writes until the center is checked.
    pub(super) countdown: u64,
    /// The codes from this id on are still relative to the previous center.
    pub(super) outdated_from: Option<u64>,
    /// The documents from this id on still have the form of `search/2`, and are not counted.
    pub(super) unconverted_from: Option<u64>,
}

impl Tally {
    /// Whether the partitions or the coarse codes have all documents.
    pub(crate) fn is_complete(&self) -> bool {
        self.unconverted_from.is_none()
    }
}

impl Vectors {
    pub(super) fn key(self, kind: u8, rest: &[u8]) -> Vec<u8> {
        [&[kind][..], &self.attribute.to_be_bytes(), rest].concat()
    }

    pub(super) fn put_or_remove(self, store: &mut Store<'_>, key: &[u8], value: Option<&[u8]>) {
        match value {
            Some(value) => store.put(self.table, key, value),
            None => store.remove(self.table, key),
        }
    }

    pub(crate) fn codes(self) -> Column {
        Column::new(self.table, self.attribute, self.space.code_bytes(self.space.grain()))
    }

    pub(crate) fn coarse_codes(self) -> Option<(Column, Grain)> {
        let grain = self.space.coarse_grain()?;
        Some((Column::new(self.table, COARSE + self.attribute, self.space.code_bytes(grain)), grain))
    }

    /// Sets or removes the codes of a document.
    pub(super) fn put_codes(self, store: &mut Store<'_>, id: u64, vectors: Option<&[u8]>, center: &[u8]) {
        for (column, grain) in [(self.codes(), self.space.grain())].into_iter().chain(self.coarse_codes()) {
            column.set(store, id, vectors.map(|vectors| self.space.code(grain, vectors, center)).as_deref());
        }
    }

    /// The documents that are in no partition. The cells have no value.
    pub(crate) fn strays(self) -> Column {
        Column::new(self.table, STRAYS + self.attribute, 0)
    }

    pub(crate) fn tally(self, view: &View<'_>) -> Tally {
        let record = self.space.is_adaptive.then(|| view.get(self.table, &self.key(TALLIES, b""))).flatten();
        record.map(layout::decode).unwrap_or_default()
    }

    pub(super) fn put_tally(self, store: &mut Store<'_>, tally: &Tally) {
        let record = (tally.documents > 0 || !tally.is_complete()).then(|| layout::encode_whole(tally));
        self.put_or_remove(store, &self.key(TALLIES, b""), record.as_deref());
    }

    /// The size of each part of a document's vectors but the last, in bytes. No vector is divided.
    fn part_bytes(self) -> usize {
        PART_BYTES_MAX - PART_BYTES_MAX % self.space.vector_bytes()
    }

    fn part_key(self, id: u64, number: u32) -> Vec<u8> {
        let mut key = self.key(VECTORS, &id.to_be_bytes());
        if number > 0 {
            key.extend(number.to_be_bytes());
        }
        key
    }

    /// Returns the first part of a document's vectors. That is enough for its codes and its point,
    /// which depend only on the first vector and on whether there are more.
    pub(super) fn first_part(self, view: &View<'_>, id: u64) -> Vec<u8> {
        view.get(self.table, &self.part_key(id, 0)).unwrap_or_default()
    }

    /// Iterates over the parts of a document's vectors. Only a full part can have a successor.
    fn parts(self, view: View<'_>, id: u64) -> impl Iterator<Item = Vec<u8>> {
        let mut next = Some(0);
        std::iter::from_fn(move || {
            let number = next?;
            let part = view.get(self.table, &self.part_key(id, number))?;
            next = (part.len() == self.part_bytes()).then_some(number + 1);
            Some(part)
        })
    }

    /// Returns all vectors of a document, one after the other.
    pub(super) fn get(self, view: &View<'_>, id: u64) -> Vec<u8> {
        let mut parts = self.parts(*view, id);
        let mut vectors = parts.next().unwrap_or_default();
        for part in parts {
            vectors.extend(part);
        }
        vectors
    }

    /// Returns the distance of the nearest vector of a document.
    pub(crate) fn distance(self, view: &View<'_>, id: u64, target: &Target) -> Option<f64> {
        self.parts(*view, id).filter_map(|part| target.distance(&part)).reduce(f64::min)
    }

    /// Writes the parts that differ.
    fn put_parts(self, store: &mut Store<'_>, id: u64, old: &[u8], new: &[u8]) {
        if new.len() > self.part_bytes() {
            store.report_layout(layout::FOURTH);
        }

        let mut old_parts = old.chunks(self.part_bytes());
        let mut new_parts = new.chunks(self.part_bytes());
        for number in 0.. {
            match (old_parts.next(), new_parts.next()) {
                (None, None) => break,
                (old, new) if old == new => {}
                (_, new) => self.put_or_remove(store, &self.part_key(id, number), new),
            }
        }
    }

    pub(super) fn set(self, store: &mut Store<'_>, id: u64, old: &[u8], new: &[u8]) {
        if old == new {
            return;
        }
        let mut tally = self.tally(&store.view());
        let centers = self.centers(&store.view(), &tally);
        let present = Some(new).filter(|new| !new.is_empty());
        self.put_parts(store, id, old, new);
        let is_adaptive = self.space.is_adaptive && tally.unconverted_from.is_none_or(|first| id < first);
        Vectors { space: Space { is_adaptive, ..self.space }, ..self }.put_codes(store, id, present, centers.of(id));
        if !self.space.is_adaptive {
            return self.fix_center(store, &centers, growth(old, new));
        }
        if is_adaptive {
            self.enroll(store, id, [old, new], &mut tally);
        }
        self.convert_some(store, &centers.current, &mut tally);
        if tally.is_complete() {
            self.adapt_center(store, &centers, &mut tally);
        }
        self.put_tally(store, &tally);
    }

    /// Counts a document, and moves it to the partition for its new vector or among the strays.
    pub(super) fn enroll(self, store: &mut Store<'_>, id: u64, [old, new]: [&[u8]; 2], tally: &mut Tally) {
        tally.documents = tally.documents.strict_add_signed(growth(old, new).into());
        if !self.space.has_partitions() {
            return;
        }
        if self.space.point(old).is_some() {
            self.remove_point(store, id);
        } else if !old.is_empty() {
            self.strays().set(store, id, None);
            tally.strays -= 1;
        }
        if let Some(point) = self.space.point(new) {
            self.add_point(store, id, point);
        } else if !new.is_empty() {
            self.strays().set(store, id, Some(&[]));
            tally.strays += 1;
        }
    }
}

/// By how much a write changes the number of documents with vectors.
fn growth(old: &[u8], new: &[u8]) -> i8 {
    i8::from(old.is_empty()) - i8::from(new.is_empty())
}
