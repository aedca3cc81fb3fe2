//! The fields of a large hash, or the members of a large sorted set, with a part for each.
//!
//! | Field       | Name of the part            | Value of the part                              |
//! |-------------|-----------------------------|------------------------------------------------|
//! | up to 2 KiB | 1, position, 0, the field   | the value                                      |
//! | longer      | 1, position, 1, its SHA-256 | the number of a part with the field, the value |
//!
//! The [`position`] has 8 bytes, big-endian. The owner of a dictionary counts its fields.
//!
//! In the layout `redis/2`, a value that does not fit there is a numbered part. Its number then
//! takes the value's place, and the byte after the position is greater by 2. So a field has two
//! possible names, and the owner remembers whether the second one can occur ([`Values`]).
//!
//! The owner can store one more fact about a field under its [`side_name`]: the first of those two
//! names, with 2 as its first byte. Such parts are in the order of the fields' positions.

use outboard_sdk::Pair;
use sha2::{Digest, Sha256};

use super::position;
use crate::keyspace::{Parts, PartsMut, RECORD_BYTES_MAX, prefixed};
use outboard_lua::codec::{Reader, put_number};

const INLINE_BYTES_MAX: usize = 2048;
const FIRST_BYTE: u8 = 1;
const SIDE_BYTE: u8 = 2;
/// Length of the first byte and the position.
const PREFIX_BYTES: usize = 9;
/// The bits of the byte after them.
const LONG_FIELD: u8 = 1;
const LONG_VALUE: u8 = 2;

/// Whether a dictionary has ever had a value with a part of its own.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Values {
    Short,
    MayBeLong,
}

/// The record of a field.
pub(crate) struct Stored {
    name: Vec<u8>,
    bytes: Vec<u8>,
}

impl Stored {
    pub(crate) fn position(&self) -> u64 {
        position_of(&self.name)
    }

    pub(crate) fn side_name(&self) -> Vec<u8> {
        to_side(self.name.clone())
    }

    pub(crate) fn field(&self, parts: &Parts<'_>) -> Vec<u8> {
        self.field_part().map_or_else(|| self.name[PREFIX_BYTES + 1..].to_vec(), |number| parts.numbered(number))
    }

    pub(crate) fn into_value(self, parts: &Parts<'_>) -> Vec<u8> {
        if self.name[PREFIX_BYTES] == 0 {
            return self.bytes;
        }
        self.value_part().map_or_else(|| self.after_field().to_vec(), |number| parts.numbered(number))
    }

    pub(crate) fn into_pair(mut self, parts: &Parts<'_>) -> Pair {
        if self.name[PREFIX_BYTES] == 0 {
            self.name.drain(..=PREFIX_BYTES);
            return (self.name, self.bytes);
        }
        (self.field(parts), self.into_value(parts))
    }

    fn field_part(&self) -> Option<u64> {
        (self.name[PREFIX_BYTES] & LONG_FIELD != 0).then(|| Reader(&self.bytes).number())
    }

    fn value_part(&self) -> Option<u64> {
        (self.name[PREFIX_BYTES] & LONG_VALUE != 0).then(|| Reader(self.after_field()).number())
    }

    fn after_field(&self) -> &[u8] {
        let mut reader = Reader(&self.bytes);
        if self.name[PREFIX_BYTES] & LONG_FIELD != 0 {
            reader.number();
        }
        reader.0
    }
}

/// Estimates the bytes of a dictionary with `len` fields from its first ones, which are as good as
/// random. It takes fewer than `samples` if their records are long.
pub(crate) fn estimated_bytes(parts: Parts<'_>, len: u64, samples: u64) -> u64 {
    const READ_BYTES_MAX: u64 = 16 << 20;
    let (mut count, mut read_bytes, mut long_bytes) = (0, 0, 0);
    for stored in stored_from(parts, 0) {
        let long = [stored.field_part(), stored.value_part()].into_iter().flatten();
        long_bytes += long.map(|number| parts.numbered_len(number)).sum::<u64>();
        read_bytes += (stored.name.len() + stored.bytes.len()) as u64;
        count += 1;
        if count == samples || read_bytes > READ_BYTES_MAX {
            break;
        }
    }
    (u128::from(read_bytes + long_bytes) * u128::from(len) / u128::from(count.max(1))) as u64
}

/// A field and its record, if it has one. Finding the record of a long field is expensive, so a
/// command does it once.
pub(crate) struct Lookup<'f> {
    field: &'f [u8],
    /// The record, or the name for one.
    found: Result<Stored, Vec<u8>>,
}

pub(crate) fn look_up<'f>(parts: &Parts<'_>, field: &'f [u8], values: Values) -> Lookup<'f> {
    let mut name = name(field);
    let mut bytes = parts.get(&name);
    if bytes.is_none() && values == Values::MayBeLong {
        name[PREFIX_BYTES] |= LONG_VALUE;
        bytes = parts.get(&name);
    }
    let found = match bytes {
        Some(bytes) => Ok(Stored { name, bytes }),
        None => Err(name),
    };
    Lookup { field, found }
}

impl Lookup<'_> {
    pub(crate) fn exists(&self) -> bool {
        self.found.is_ok()
    }

    pub(crate) fn into_value(self, parts: &Parts<'_>) -> Option<Vec<u8>> {
        self.found.ok().map(|stored| stored.into_value(parts))
    }

    /// The length of the record that the lookup has read, in bytes.
    pub(crate) fn record_bytes(&self) -> usize {
        self.found.as_ref().map_or(0, |stored| stored.bytes.len())
    }

    /// The value in a dictionary whose values are [`Values::Short`].
    pub(crate) fn short_value(&self) -> Option<&[u8]> {
        self.found.as_ref().ok().map(Stored::after_field)
    }

    /// Sets the value, and returns its kind. Unless the field is new or the value is long, the
    /// owner of the parts does not change.
    pub(crate) fn put(self, parts: &mut PartsMut<'_, '_>, value: &[u8]) -> Values {
        let (name, field_part) = match self.found {
            Err(name) => return put_named(parts, name, self.field, value),
            Ok(old) => {
                old.value_part().into_iter().for_each(|number| parts.remove_numbered(number));
                let field_part = old.field_part();
                (old.name, field_part)
            }
        };
        write(parts, name, field_part, value, Name::Exists)
    }

    /// Removes the field. Returns true if it existed.
    pub(crate) fn remove(self, parts: &mut PartsMut<'_, '_>) -> bool {
        let Ok(old) = self.found else { return false };
        if old.name[PREFIX_BYTES] != 0 {
            old.field_part().into_iter().chain(old.value_part()).for_each(|number| parts.remove_numbered(number));
        }
        parts.remove(&old.name);
        true
    }
}

/// Adds a field that is new, without a lookup. Returns the kind of its value.
pub(crate) fn put_new(parts: &mut PartsMut<'_, '_>, field: &[u8], value: &[u8]) -> Values {
    put_named(parts, name(field), field, value)
}

fn put_named(parts: &mut PartsMut<'_, '_>, name: Vec<u8>, field: &[u8], value: &[u8]) -> Values {
    let field_part = is_long(field).then(|| parts.add_numbered(field));
    write(parts, name, field_part, value, Name::Free)
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Name {
    Exists,
    Free,
}

/// Writes the record of a field. `name` is one of its two names.
fn write(
    parts: &mut PartsMut<'_, '_>,
    mut name: Vec<u8>,
    field_part: Option<u64>,
    value: &[u8],
    state: Name,
) -> Values {
    let mut bytes = Vec::new();
    field_part.into_iter().for_each(|number| put_number(&mut bytes, number));
    let is_long = bytes.len() + value.len() > RECORD_BYTES_MAX;
    if is_long != (name[PREFIX_BYTES] & LONG_VALUE != 0) {
        if state == Name::Exists {
            parts.remove(&name);
        }
        name[PREFIX_BYTES] ^= LONG_VALUE;
    }
    if is_long {
        put_number(&mut bytes, parts.add_pieces(value));
    } else if !bytes.is_empty() {
        bytes.extend_from_slice(value);
    }
    parts.put(&name, if bytes.is_empty() { value } else { &bytes });
    if is_long { Values::MayBeLong } else { Values::Short }
}

/// Whether [`remove_existing`] has to read the record of a field.
pub(crate) fn is_removed_by_lookup(field: &[u8], values: Values) -> bool {
    is_long(field) || values == Values::MayBeLong
}

/// Removes a field that exists, without a lookup if possible.
pub(crate) fn remove_existing(parts: &mut PartsMut<'_, '_>, field: &[u8], values: Values) {
    if is_removed_by_lookup(field, values) {
        look_up(&parts.read(), field, values).remove(parts);
    } else {
        parts.remove(&name(field));
    }
}

/// Iterates over the records of the fields from a position on.
pub(crate) fn stored_from(parts: Parts<'_>, position: u64) -> impl Iterator<Item = Stored> {
    parts.range(&prefix(position), &[FIRST_BYTE + 1]).map(|(name, bytes)| Stored { name, bytes })
}

/// The name of a part that the owner keeps beside a field.
pub(crate) fn side_name(field: &[u8]) -> Vec<u8> {
    to_side(name(field))
}

fn to_side(mut name: Vec<u8>) -> Vec<u8> {
    name[0] = SIDE_BYTE;
    name[PREFIX_BYTES] &= !LONG_VALUE;
    name
}

/// Iterates over the parts beside the fields from a position on.
pub(crate) fn side_parts_from(parts: Parts<'_>, position: u64) -> impl Iterator<Item = Pair> {
    let mut start = prefix(position);
    start[0] = SIDE_BYTE;
    parts.range(&start, &[SIDE_BYTE + 1])
}

/// The position in the name or the side name of a field.
pub(crate) fn position_of(name: &[u8]) -> u64 {
    u64::from_be_bytes(Reader(&name[1..]).array())
}

fn prefix(position: u64) -> [u8; PREFIX_BYTES] {
    let mut prefix = [FIRST_BYTE; PREFIX_BYTES];
    prefix[1..].copy_from_slice(&position.to_be_bytes());
    prefix
}

fn is_long(field: &[u8]) -> bool {
    field.len() > INLINE_BYTES_MAX
}

/// The name of a field whose value is short.
fn name(field: &[u8]) -> Vec<u8> {
    let mut start = [if is_long(field) { LONG_FIELD } else { 0 }; PREFIX_BYTES + 1];
    start[..PREFIX_BYTES].copy_from_slice(&prefix(position(field)));
    if is_long(field) { prefixed(start, &Sha256::digest(field)) } else { prefixed(start, field) }
}
