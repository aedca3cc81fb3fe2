//! Conditions on the value of a string, and the commands that check one before they write.

use outboard_sdk::{Command, Error, Key, ReadAccess, Result, Store, Value, View, command, commands};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use super::{delete, length, rewrite};
use crate::compare::equal;
use crate::keyspace::{Database, Kind, Record, check_value};
use crate::long_string;
use crate::rest::Rest;

pub(super) const COMMANDS: &[Command] = commands![cas, delex, delifeq, digest];

/// A long string is compared and hashed this many bytes at a time.
const CHUNK_BYTES: usize = 256 << 10;

const DIGEST_DIGITS: usize = 16;

/// How a string is compared with an argument.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Comparison {
    Equal,
    Different,
    EqualDigest,
    DifferentDigest,
}

impl Comparison {
    /// Returns the comparison of an option, whose name is in capitals.
    pub(super) fn named(word: &[u8]) -> Option<Comparison> {
        match word {
            b"IFEQ" => Some(Comparison::Equal),
            b"IFNE" => Some(Comparison::Different),
            b"IFDEQ" => Some(Comparison::EqualDigest),
            b"IFDNE" => Some(Comparison::DifferentDigest),
            _ => None,
        }
    }

    /// Whether the comparison holds. A missing key differs from everything. Fails for another type.
    pub(super) fn holds(self, view: View<'_>, record: Option<&Record>, operand: &[u8]) -> Result<bool> {
        let is_equal = match (self, record) {
            (_, None) => false,
            (Comparison::Equal | Comparison::Different, Some(record)) => equals(view, record, operand)?,
            (Comparison::EqualDigest | Comparison::DifferentDigest, Some(record)) => has_digest(view, record, operand)?,
        };
        Ok(is_equal == matches!(self, Comparison::Equal | Comparison::EqualDigest))
    }
}

/// Whether a string has this value. Fails for another type.
fn equals(view: View<'_>, record: &Record, value: &[u8]) -> Result<bool> {
    if record.kind == Kind::String {
        return Ok(equal(record.body(), value));
    }
    let mut pairs = long_string::chunks(view, record, CHUNK_BYTES).zip(value.chunks(CHUNK_BYTES));
    Ok(length(Some(record))? == value.len() as u64 && pairs.all(|(stored, given)| equal(&stored, given)))
}

/// Whether a string has this digest. As in Redis, any 16 bytes are a valid digest.
fn has_digest(view: View<'_>, record: &Record, digest: &[u8]) -> Result<bool> {
    long_string::expect(record)?;
    if digest.len() != DIGEST_DIGITS {
        return Err(Error::constant("ERR must be exactly 16 hexadecimal characters"));
    }
    Ok(digest_of(view, record).as_bytes().eq_ignore_ascii_case(digest))
}

fn digest_of(view: View<'_>, string: &Record) -> String {
    let hash = if string.kind == Kind::String {
        xxh3_64(string.body())
    } else {
        let mut hasher = Xxh3Default::new();
        long_string::chunks(view, string, CHUNK_BYTES).for_each(|chunk| hasher.update(&chunk));
        hasher.digest()
    };
    format!("{hash:0DIGEST_DIGITS$x}")
}

/// DIGEST key -- the XXH3 hash of the value as 16 hexadecimal digits, or nil.
#[command(read)]
fn digest(store: &View, key: Key) -> Result<Option<String>> {
    Ok(long_string::live(store, &key)?.map(|record| digest_of(*store, &record)))
}

/// CAS key expected new -- replaces the value if it is the expected one; 1 if it was replaced, 0 if
/// it differs, nil if there is none.
///
/// Redis has no such command. It keeps the time to live, like APPEND.
#[command(write)]
fn cas(store: &mut Store, key: Key, expected: Value, new: Value) -> Result<Option<i64>> {
    check_value(&new)?;
    let mut database = Database::open(store);
    let mut slot = database.find_existing(&key);
    let Some(record) = slot.record() else { return Ok(None) };
    if !equals(database.view(), record, &expected)? {
        return Ok(Some(0));
    }
    rewrite(&mut database, &mut slot, &new, "set");
    Ok(Some(1))
}

/// DELEX key [IFEQ value|IFNE value|IFDEQ digest|IFDNE digest] -- removes the key if its value or
/// digest is equal (EQ) or not equal (NE) to the given one; 1 if it was removed, else 0.
#[command(write, frees)]
fn delex(store: &mut Store, key: Key, rest: Rest<0>) -> Result<i64> {
    let Rest(mut args) = rest;
    if ![0, 2].contains(&args.len()) {
        return Err(Error::wrong_count("delex"));
    }
    let mut database = Database::open(store);
    let mut slot = database.find_existing(&key);
    if let (Some(record), Some(name)) = (slot.record(), args.keyword()) {
        long_string::expect(record).map_err(|_| "ERR Key should be of string type if conditions are specified")?;
        let comparison = Comparison::named(&name).ok_or("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")?;
        if !comparison.holds(database.view(), Some(record), &args.take()?)? {
            return Ok(0);
        }
    }
    Ok(delete(&mut database, &mut slot).into())
}

/// DELIFEQ key value -- removes the key if it has this value; 1 if it was removed, else 0.
#[command(write, frees)]
fn delifeq(store: &mut Store, key: Key, value: Value) -> Result<i64> {
    let mut database = Database::open(store);
    let mut slot = database.find_existing(&key);
    let is_equal = Comparison::Equal.holds(database.view(), slot.record(), &value)?;
    Ok((is_equal && delete(&mut database, &mut slot)).into())
}
