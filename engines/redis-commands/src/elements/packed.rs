//! The elements of a small collection, in the order of their insertion.
//!
//! The stored form is their number, and then each name and value after its length.

use std::collections::BTreeSet;
use std::ops::Range;

use outboard_lua::codec::{Reader, put_bytes, put_number};

use crate::compare::equal;
use crate::keyspace::copy_with_room;

const ELEMENTS_MAX: u64 = 128;
const BYTES_MAX: usize = 4096;
const FIRST_CAPACITY_BYTES: usize = 256;

/// Names, which are unique, and their values.
#[derive(Clone, Default)]
pub(crate) struct Packed {
    len: u64,
    bytes: Vec<u8>,
}

impl Packed {
    /// Takes the rest of a record.
    pub(crate) fn decode(reader: &mut Reader<'_>) -> Packed {
        Packed { len: reader.number(), bytes: copy_with_room(reader.take(reader.0.len())) }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_number(out, self.len);
        out.extend_from_slice(&self.bytes);
    }

    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// The size of the stored elements.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Whether the collection must move its elements to parts, unless Redis would keep their order.
    pub(crate) fn is_too_large(&self) -> bool {
        self.len > ELEMENTS_MAX || self.bytes.len() > BYTES_MAX
    }

    /// Whether an element with this many bytes can be part of a small collection.
    pub(crate) fn can_hold(bytes: usize) -> bool {
        bytes <= BYTES_MAX
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut reader = Reader(&self.bytes);
        std::iter::from_fn(move || (!reader.is_empty()).then(|| (reader.bytes(), reader.bytes())))
    }

    pub(crate) fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.find(name).map(|(_, value)| value)
    }

    /// Sets the value of a name. Returns true if the name is new.
    #[inline(always)]
    pub(crate) fn insert(&mut self, name: &[u8], value: &[u8]) -> bool {
        let Some((at, _)) = self.find(name) else {
            self.push(name, value);
            return true;
        };
        let after = self.bytes.split_off(at.end);
        self.bytes.truncate(at.start);
        put_bytes(&mut self.bytes, name);
        put_bytes(&mut self.bytes, value);
        self.bytes.extend_from_slice(&after);
        false
    }

    /// Appends a name that is new.
    pub(crate) fn push(&mut self, name: &[u8], value: &[u8]) {
        if self.bytes.capacity() == 0 {
            self.bytes = Vec::with_capacity(FIRST_CAPACITY_BYTES);
        }
        put_bytes(&mut self.bytes, name);
        put_bytes(&mut self.bytes, value);
        self.len += 1;
    }

    /// Removes a name. Returns true if it existed.
    pub(crate) fn remove(&mut self, name: &[u8]) -> bool {
        let Some((at, _)) = self.find(name) else { return false };
        self.bytes.drain(at);
        self.len -= 1;
        true
    }

    /// Returns the elements that have none of these names. Removing each would move all behind it.
    pub(crate) fn without(&self, names: impl Iterator<Item = Vec<u8>>) -> Packed {
        let names: BTreeSet<Vec<u8>> = names.collect();
        let mut rest = Packed { len: 0, bytes: Vec::with_capacity(self.bytes.len()) };
        self.iter().filter(|(name, _)| !names.contains(*name)).for_each(|(name, value)| rest.push(name, value));
        rest
    }

    /// Returns the bytes that an element occupies, and its value.
    fn find(&self, wanted: &[u8]) -> Option<(Range<usize>, &[u8])> {
        let mut reader = Reader(&self.bytes);
        while !reader.is_empty() {
            let left = reader.0.len();
            let (name, value) = (reader.bytes(), reader.bytes());
            if equal(name, wanted) {
                return Some((self.bytes.len() - left..self.bytes.len() - reader.0.len(), value));
            }
        }
        None
    }
}
