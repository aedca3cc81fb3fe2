//! Encodes a table and a key as one key: the table in eight bytes, big-endian, followed by the key
//! unchanged. The encoded keys therefore sort by (table, key), and the records of different tables
//! never mix.

use std::{
    hash::{BuildHasher, Hasher},
    ops::Bound,
    sync::LazyLock,
};

use bytes::{BufMut, Bytes, BytesMut};
use hashbrown::DefaultHashBuilder;

use crate::{StoreError, Table};

/// Maximum length of a key, in bytes. Together with its table, the key must fit the 65,535 bytes
/// that `lsm-tree` supports. [`crate::MemoryStore`] has the same limit, so that commands behave the
/// same on both stores.
pub const KEY_BYTES_MAX: usize = u16::MAX as usize - PREFIX_BYTES;

/// Length of the table number in front of each key, in bytes.
pub(crate) const PREFIX_BYTES: usize = size_of::<u64>();

/// Maximum length of a key that is encoded on the stack for a lookup, in bytes. Longer keys are
/// encoded on the heap.
const STACK_KEY_BYTES: usize = 256;

/// A table and a key with their hash, which finds them in transactions and in write buffers. The
/// hash differs between processes.
#[derive(Copy, Clone)]
pub struct Hashed<'a> {
    pub(crate) table: Table,
    pub(crate) key: &'a [u8],
    pub(crate) hash: u64,
}

impl Hashed<'_> {
    /// Hashes a key of a table.
    #[inline(always)]
    pub fn new(table: Table, key: &[u8]) -> Hashed<'_> {
        static HASHER: LazyLock<DefaultHashBuilder> = LazyLock::new(DefaultHashBuilder::default);
        let mut hasher = HASHER.build_hasher();
        hasher.write(key);
        hasher.write_u64(table.0);
        hasher.write_usize(key.len());
        Hashed { table, key, hash: hasher.finish() }
    }

    /// Returns what precedes the key in its encoding.
    pub(crate) fn prefix(self) -> [u8; PREFIX_BYTES] {
        self.table.0.to_be_bytes()
    }

    /// Returns whether this is its encoding.
    #[inline]
    pub(crate) fn is(self, encoded: &[u8]) -> bool {
        encoded.split_first_chunk() == Some((&self.prefix(), self.key))
    }
}

/// Returns the encoded key.
pub(crate) fn encode(table: Table, key: &[u8]) -> Bytes {
    let mut encoded = BytesMut::with_capacity(PREFIX_BYTES + key.len());
    encoded.put_u64(table.0);
    encoded.put_slice(key);
    encoded.freeze()
}

/// Calls `look` with the encoded key, and avoids an allocation if the key is short.
pub(crate) fn with_encoded<R>(table: Table, key: &[u8], look: impl FnOnce(&[u8]) -> R) -> R {
    let mut stack = [0; PREFIX_BYTES + STACK_KEY_BYTES];
    match stack.get_mut(..PREFIX_BYTES + key.len()) {
        Some(encoded) => {
            encoded[..PREFIX_BYTES].copy_from_slice(&table.0.to_be_bytes());
            encoded[PREFIX_BYTES..].copy_from_slice(key);
            look(encoded)
        }
        None => look(&encode(table, key)),
    }
}

/// Splits an encoded key into its table and key without copying. Returns `None` if it is too short.
pub(crate) fn decode(encoded: &Bytes) -> Option<(Table, Bytes)> {
    let (table, _) = encoded.split_first_chunk::<PREFIX_BYTES>()?;
    Some((Table(u64::from_be_bytes(*table)), encoded.slice(PREFIX_BYTES..)))
}

/// Splits an encoded key that was created by this crate.
#[inline]
pub(crate) fn split(encoded: &[u8]) -> (Table, &[u8]) {
    let (table, key) = encoded.split_first_chunk::<PREFIX_BYTES>().expect("an encoded key begins with its table");
    (Table(u64::from_be_bytes(*table)), key)
}

/// A range of encoded keys. Its lower bound is not above its upper bound.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Span {
    lower: Bound<Bytes>,
    upper: Bound<Bytes>,
}

impl Span {
    /// Returns the keys of `table` with `start <= key < end`, or `None` if `end` is not greater
    /// than `start`.
    pub(crate) fn of(table: Table, start: &[u8], end: Option<&[u8]>) -> Option<Span> {
        if end.is_some_and(|end| end <= start) {
            return None;
        }
        // A bound may be longer than any stored key. It is then replaced by the position directly
        // after its first `KEY_BYTES_MAX` bytes.
        let lower = match start.get(..KEY_BYTES_MAX) {
            Some(beginning) if start.len() > KEY_BYTES_MAX => Bound::Excluded(encode(table, beginning)),
            Some(_) | None => Bound::Included(encode(table, start)),
        };
        let upper = match end.map(|end| (end, end.get(..KEY_BYTES_MAX))) {
            Some((end, Some(beginning))) if end.len() > KEY_BYTES_MAX => Bound::Included(encode(table, beginning)),
            Some((end, _)) => Bound::Excluded(encode(table, end)),
            None => table.next().map_or(Bound::Unbounded, |next| Bound::Excluded(encode(next, &[]))),
        };
        Some(Span { lower, upper })
    }

    /// Returns the keys from this table and key on, before the table `end`.
    pub(crate) fn between((table, key): (Table, &[u8]), end: Table) -> Span {
        let upper = encode(end, &[]);
        // The range must not end before it starts.
        let lower = encode(table, key.get(..KEY_BYTES_MAX).unwrap_or(key)).min(upper.clone());
        Span { lower: Bound::Included(lower), upper: Bound::Excluded(upper) }
    }

    /// Returns the part of this range after its key `last`.
    pub(crate) fn after(self, last: &Bytes) -> Span {
        Span { lower: Bound::Excluded(last.clone()), upper: self.upper }
    }

    /// Returns the part of this range before its key `last`.
    pub(crate) fn before(self, last: &Bytes) -> Span {
        Span { lower: self.lower, upper: Bound::Excluded(last.clone()) }
    }

    /// Returns the smallest key that can be in this range.
    pub(crate) fn start(&self) -> Bytes {
        match &self.lower {
            Bound::Included(first) => first.clone(),
            Bound::Excluded(before) => successor(before),
            Bound::Unbounded => Bytes::new(),
        }
    }

    /// Returns the smallest key after this range, if there is one.
    pub(crate) fn end(&self) -> Option<Bytes> {
        match &self.upper {
            Bound::Included(last) => Some(successor(last)),
            Bound::Excluded(behind) => Some(behind.clone()),
            Bound::Unbounded => None,
        }
    }

    /// Returns the part of this range from `first` on. `first` must not be before its start.
    pub(crate) fn from(self, first: &Bytes) -> Span {
        Span { lower: Bound::Included(first.clone()), upper: self.upper }
    }

    /// Returns the part of this range before `behind`. `behind` must not be after its end.
    pub(crate) fn until(self, behind: &Bytes) -> Span {
        Span { lower: self.lower, upper: Bound::Excluded(behind.clone()) }
    }

    /// Returns whether no key can be in this range.
    pub(crate) fn is_empty(&self) -> bool {
        self.end().is_some_and(|end| end <= self.start())
    }

    pub(crate) fn into_bounds(self) -> (Bound<Bytes>, Bound<Bytes>) {
        (self.lower, self.upper)
    }

    pub(crate) fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        (self.lower.as_ref().map(|lower| &lower[..]), self.upper.as_ref().map(|upper| &upper[..]))
    }
}

/// Returns the smallest key after this one.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    Bytes::from([key, &[0]].concat())
}

/// Returns an error if the key is too long to be stored.
pub(crate) fn check(key: &[u8]) -> Result<(), StoreError> {
    if key.len() <= KEY_BYTES_MAX { Ok(()) } else { Err(StoreError::KeyTooLong { bytes: key.len() }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_comes_back_from_its_encoding_whatever_its_length() {
        for length in [0, 1, STACK_KEY_BYTES - 1, STACK_KEY_BYTES, STACK_KEY_BYTES + 1, KEY_BYTES_MAX] {
            let key = vec![7; length];
            let encoded = encode(Table::engine(2, 5), &key);
            assert_eq!(decode(&encoded), Some((Table::engine(2, 5), Bytes::from(key.clone()))));
            assert_eq!(split(&encoded), (Table::engine(2, 5), &key[..]));
            with_encoded(Table::engine(2, 5), &key, |lent| assert_eq!(lent, &encoded[..]));
        }
    }

    #[test]
    fn a_span_without_end_stops_where_the_next_table_starts() {
        let span = Span::of(Table(1), b"a", None).expect("not empty");
        assert_eq!(span.bounds().1, Bound::Excluded(&encode(Table(2), b"")[..]));
        assert_eq!(Span::of(Table(u64::MAX), b"a", None).expect("not empty").bounds().1, Bound::Unbounded);
    }

    #[test]
    fn a_bound_over_the_length_limit_is_shortened_to_the_longest_possible_key() {
        let beginning = vec![7; KEY_BYTES_MAX];
        let long = vec![7; KEY_BYTES_MAX + 1];
        let span = Span::of(Table(1), &long, Some(&[8])).expect("not empty");
        assert_eq!(span.bounds().0, Bound::Excluded(&encode(Table(1), &beginning)[..]));
        let span = Span::of(Table(1), &beginning, Some(&long)).expect("not empty");
        assert_eq!(span.bounds().1, Bound::Included(&encode(Table(1), &beginning)[..]));
    }

    #[test]
    fn a_span_that_ends_before_it_starts_is_none() {
        assert!(Span::of(Table(1), b"b", Some(b"a")).is_none());
        assert!(Span::of(Table(1), b"b", Some(b"b")).is_none());
        assert!(Span::of(Table(1), b"b", Some(b"b\0")).is_some());
    }

    #[test]
    fn bytes_shorter_than_a_table_prefix_are_not_a_key() {
        assert_eq!(decode(&Bytes::from_static(&[0; PREFIX_BYTES - 1])), None);
    }
}
