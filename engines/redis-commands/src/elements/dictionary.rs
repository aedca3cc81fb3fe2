//! The fields of a large hash, or the members of a large sorted set, with a part for each.
//!
//! | Field       | Name of the part            | Value of the part                              |
//! |-------------|-----------------------------|------------------------------------------------|
//! | up to 2 KiB | 1, position, 0, the field   | the value                                      |
//! | longer      | 1, position, 1, its SHA-256 | the number of a part with the field, the value |
//!
//! The [`position`] has 8 bytes, big-endian. The owner of a dictionary counts its fields.

use outboard_sdk::Pair;
use sha2::{Digest, Sha256};

use super::position;
use crate::codec::{Reader, put_number};
use crate::keyspace::{Parts, PartsMut};

const INLINE_BYTES_MAX: usize = 2048;
const FIRST_BYTE: u8 = 1;
/// Length of the first byte and the position.
const PREFIX_BYTES: usize = 9;

pub(crate) fn get(parts: &Parts<'_>, field: &[u8]) -> Option<Vec<u8>> {
    let stored = parts.get(&name(field))?;
    Some(if is_long(field) { split_long(&stored).1.to_vec() } else { stored })
}

/// Sets the value of a field. Returns true if the field is new; only then can the owner of the
/// parts change.
pub(crate) fn insert(parts: &mut PartsMut<'_, '_>, field: &[u8], value: &[u8]) -> bool {
    let name = name(field);
    let old = parts.read().get(&name);
    if is_long(field) {
        let mut stored = Vec::with_capacity(value.len() + 8);
        put_number(&mut stored, old.as_ref().map_or_else(|| parts.add_numbered(field), |old| split_long(old).0));
        stored.extend_from_slice(value);
        parts.put(&name, &stored);
    } else {
        parts.put(&name, value);
    }
    old.is_none()
}

/// Sets the value of a field, without a lookup if possible.
pub(crate) fn put(parts: &mut PartsMut<'_, '_>, field: &[u8], value: &[u8]) {
    if is_long(field) {
        insert(parts, field, value);
    } else {
        parts.put(&name(field), value);
    }
}

/// Removes a field. Returns true if it existed.
pub(crate) fn remove(parts: &mut PartsMut<'_, '_>, field: &[u8]) -> bool {
    let name = name(field);
    let Some(old) = parts.read().get(&name) else { return false };
    if is_long(field) {
        parts.remove_numbered(split_long(&old).0);
    }
    parts.remove(&name);
    true
}

/// Removes a field that exists, without a lookup if possible.
pub(crate) fn remove_existing(parts: &mut PartsMut<'_, '_>, field: &[u8]) {
    if is_long(field) {
        remove(parts, field);
    } else {
        parts.remove(&name(field));
    }
}

/// Iterates over the fields and values from a position on.
pub(crate) fn iter_from(parts: Parts<'_>, position: u64) -> impl Iterator<Item = Pair> {
    parts.range(&prefix(position), &[FIRST_BYTE + 1]).map(move |(mut name, stored)| {
        if name[PREFIX_BYTES] == 0 {
            name.drain(..=PREFIX_BYTES);
            return (name, stored);
        }
        let (number, value) = split_long(&stored);
        (parts.numbered(number), value.to_vec())
    })
}

fn prefix(position: u64) -> [u8; PREFIX_BYTES] {
    let mut prefix = [FIRST_BYTE; PREFIX_BYTES];
    prefix[1..].copy_from_slice(&position.to_be_bytes());
    prefix
}

fn is_long(field: &[u8]) -> bool {
    field.len() > INLINE_BYTES_MAX
}

fn name(field: &[u8]) -> Vec<u8> {
    let prefix = &prefix(position(field))[..];
    if is_long(field) { [prefix, &[1], &Sha256::digest(field)].concat() } else { [prefix, &[0], field].concat() }
}

/// Splits what is stored for a long field into the number of the field's part and the value.
fn split_long(stored: &[u8]) -> (u64, &[u8]) {
    let mut reader = Reader(stored);
    (reader.number(), reader.0)
}
