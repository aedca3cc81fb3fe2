//! Access to ranges of a string, whether it is a [`Kind::String`] or a [`Kind::LongString`].
//!
//! The body of a long string is its length. Its bytes are in parts of [`PART_BYTES`], whose name is
//! the byte 1 and their index (4 bytes, big-endian). A part lacks the zeros at its end, and one
//! that has only zeros is absent. So a sparse bitmap takes little space, and changing a bit writes
//! one part. A string that is written at once is a long one only if it exceeds one record.

use std::ops::Range;

use outboard_sdk::{Error, ReadAccess, Result, View};

use crate::keyspace::{self, Database, Kind, Owner, Parts, PartsMut, Record, Slot};
use crate::tree::estimate_sum;
use outboard_lua::codec::{Reader, put_number};

/// Maximum length of a string, in bytes.
pub(crate) const BYTES_MAX: u64 = 512 << 20;

/// A string that is changed in place becomes a long one if it has more bytes than this.
const SHORT_BYTES_MAX: u64 = 16 << 10;

/// A string that is written at once becomes a long one if it has more bytes than this.
pub(crate) const WHOLE_BYTES_MAX: u64 = 1 << 20;

pub(crate) const PART_BYTES: u64 = 4 << 10;

/// Fails if a string cannot have this many bytes.
pub(crate) fn check_length(length: u64) -> Result<()> {
    const TOO_LONG: Error = Error::constant("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    if length > BYTES_MAX { Err(TOO_LONG) } else { Ok(()) }
}

/// Returns an error unless the record is a string of either kind.
pub(crate) fn expect(record: &Record) -> Result<()> {
    if matches!(record.kind, Kind::String | Kind::LongString) { Ok(()) } else { Err(Error::WRONG_TYPE) }
}

/// Returns the record of a key, or an error if it is not a string.
pub(crate) fn live(store: &impl ReadAccess, key: &[u8]) -> Result<Option<Record>> {
    keyspace::live(store, key).map(|record| expect(&record).map(|()| record)).transpose()
}

/// The length of a string, in bytes.
pub(crate) fn len(record: &Record) -> u64 {
    if record.kind == Kind::String { record.body_len() as u64 } else { Reader(record.body()).number() }
}

/// Estimates the stored bytes of a long string from this many of its parts.
pub(crate) fn estimated_bytes(parts: Parts<'_>, record: &Record, samples: u64) -> u64 {
    estimate_sum(len(record).div_ceil(PART_BYTES), samples, |index| parts.len_of(&part_name(index)))
}

/// Returns the bytes of a range, as far as the string has them.
pub(crate) fn read(view: View<'_>, record: &Record, range: Range<u64>) -> Vec<u8> {
    let end = range.end.min(len(record));
    let start = range.start.min(end);
    if record.kind == Kind::String {
        return record.body()[start as usize..end as usize].to_vec();
    }
    let mut bytes = Vec::with_capacity((end - start) as usize);
    append(view, record, start..end, &mut bytes);
    bytes
}

/// Iterates over all bytes of a string, `chunk_bytes` at a time.
pub(crate) fn chunks(view: View<'_>, record: &Record, chunk_bytes: usize) -> impl Iterator<Item = Vec<u8>> {
    (0..len(record)).step_by(chunk_bytes).map(move |start| read(view, record, start..start + chunk_bytes as u64))
}

/// Returns a long string as the record of a short one, which must not be stored.
pub(crate) fn gathered(view: View<'_>, record: &Record) -> Record {
    let length = len(record);
    Record::new(Kind::String, None, Owner::default(), length as usize, |out| append(view, record, 0..length, out))
}

/// Appends the bytes of a range within the string.
fn append(view: View<'_>, record: &Record, range: Range<u64>, out: &mut Vec<u8>) {
    let first = out.len();
    for (offset, piece) in pieces(view, record, range.clone()) {
        out.resize(first + (offset - range.start) as usize, 0);
        out.extend_from_slice(&piece);
    }
    out.resize(first + (range.end - range.start) as usize, 0);
}

/// Returns the record of a new string of any length, which must be stored.
pub(crate) fn whole(database: &mut Database<'_, '_>, value: &[u8], expires_ms: Option<u64>) -> Record {
    if value.len() as u64 <= WHOLE_BYTES_MAX {
        return Record::string(value, expires_ms);
    }
    database.make_room(value.len());
    let mut owner = Owner::default();
    write_parts(&mut database.parts(&mut owner), 0, value, true);
    long_record(value.len() as u64, expires_ms, owner)
}

/// Pieces of a string with their offsets, in order. The bytes between them are zeros.
pub(crate) type Pieces<'a> = Box<dyn Iterator<Item = (u64, Vec<u8>)> + 'a>;

/// Iterates over the stored bytes in a range. No piece is empty or crosses the border of a part.
pub(crate) fn pieces<'a>(view: View<'a>, record: &'a Record, range: Range<u64>) -> Pieces<'a> {
    let (start, end) = (range.start, range.end.min(len(record)));
    if start >= end {
        return Box::new(std::iter::empty());
    }
    let indexes = start / PART_BYTES..end.div_ceil(PART_BYTES);
    let parts = Parts::new(view, record.owner);
    let whole: Pieces<'a> = if record.kind == Kind::String {
        let chunks = record.body().chunks(PART_BYTES as usize).skip(indexes.start as usize);
        Box::new(indexes.zip(chunks.map(<[u8]>::to_vec)))
    } else if indexes.end - indexes.start == 1 {
        Box::new(parts.get(&part_name(indexes.start)).map(|part| (indexes.start, part)).into_iter())
    } else {
        let found = parts.range(&part_name(indexes.start), &part_name(indexes.end));
        Box::new(found.map(|(name, part)| (u32::from_be_bytes(Reader(&name[1..]).array()).into(), part)))
    };
    Box::new(whole.filter_map(move |(index, mut part)| {
        let offset = index * PART_BYTES;
        part.truncate((end - offset) as usize);
        part.drain(..part.len().min(start.saturating_sub(offset) as usize));
        (!part.is_empty()).then(|| (offset.max(start), part))
    }))
}

/// Returns the first stored part from an offset on, which is a multiple of [`PART_BYTES`].
pub(crate) fn next_part(view: View<'_>, record: &Record, offset: u64) -> Option<(u64, Vec<u8>)> {
    // A lookup is cheaper than a scan, and finds the part unless the string has a gap here.
    let next = offset + PART_BYTES;
    pieces(view, record, offset..next).next().or_else(|| pieces(view, record, next..u64::MAX).next())
}

/// Overwrites the string in a slot from `offset` on, and keeps its expiry. The string is created or
/// extended with zeros as needed. The caller checks the new length.
pub(crate) fn write(database: &mut Database<'_, '_>, slot: &mut Slot<'_>, offset: u64, bytes: &[u8]) {
    if let Some(record) = overwritten(database, slot.record(), offset, bytes) {
        database.put(slot, record);
    }
}

/// Like [`write()`], but returns the record that must replace the `old` one, unless that stays.
#[inline(always)]
pub(crate) fn overwritten(
    database: &mut Database<'_, '_>,
    old: Option<&Record>,
    offset: u64,
    bytes: &[u8],
) -> Option<Record> {
    let expires_ms = old.and_then(|old| old.expires_ms);
    let length = old.map_or(0, len).max(offset + bytes.len() as u64);
    let short = old.filter(|old| old.kind == Kind::String).map_or(&[][..], Record::body);
    let long = old.filter(|old| old.kind == Kind::LongString);
    if long.is_none() && length <= SHORT_BYTES_MAX {
        let mut value = short.to_vec();
        overwrite(&mut value, offset as usize, bytes);
        return Some(Record::string(&value, expires_ms));
    }
    let mut owner = long.map_or(Owner::default(), |long| long.owner);
    let mut parts = database.parts(&mut owner);
    write_parts(&mut parts, 0, short, true);
    write_parts(&mut parts, offset, bytes, false);
    let has_changed = long.is_none_or(|long| long.owner != owner || len(long) != length);
    has_changed.then(|| long_record(length, expires_ms, owner))
}

/// Builds a new string from pieces. Until it is finished, other strings can still be read.
pub(crate) struct Builder {
    length: u64,
    short: Vec<u8>,
    owner: Owner,
}

impl Builder {
    pub(crate) fn new(length: u64) -> Builder {
        let short_bytes = if length <= SHORT_BYTES_MAX { length as usize } else { 0 };
        Builder { length, short: vec![0; short_bytes], owner: Owner::default() }
    }

    /// Adds bytes, which must be in parts that have none yet.
    pub(crate) fn add(&mut self, database: &mut Database<'_, '_>, offset: u64, bytes: &[u8]) {
        if self.length <= SHORT_BYTES_MAX {
            overwrite(&mut self.short, offset as usize, bytes);
        } else {
            write_parts(&mut database.parts(&mut self.owner), offset, bytes, true);
        }
    }

    /// Returns the record, which has no expiry and must be stored.
    pub(crate) fn finish(self) -> Record {
        if self.length <= SHORT_BYTES_MAX {
            Record::string(&self.short, None)
        } else {
            long_record(self.length, None, self.owner)
        }
    }
}

fn long_record(length: u64, expires_ms: Option<u64>, owner: Owner) -> Record {
    Record::new(Kind::LongString, expires_ms, owner, 5, |out| put_number(out, length))
}

fn part_name(index: u64) -> [u8; 5] {
    let [a, b, c, d] = (index as u32).to_be_bytes();
    [1, a, b, c, d]
}

fn overwrite(value: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    value.resize(value.len().max(offset + bytes.len()), 0);
    value[offset..][..bytes.len()].copy_from_slice(bytes);
}

/// Writes bytes into their parts. If these are known to be absent, they are not looked up.
fn write_parts(parts: &mut PartsMut<'_, '_>, mut offset: u64, mut bytes: &[u8], are_absent: bool) {
    while !bytes.is_empty() {
        let (name, within) = (part_name(offset / PART_BYTES), (offset % PART_BYTES) as usize);
        let (piece, rest) = bytes.split_at(bytes.len().min(PART_BYTES as usize - within));
        let is_whole = piece.len() == PART_BYTES as usize && piece.last() != Some(&0);
        if is_whole {
            parts.put(&name, piece);
        } else {
            let mut part = if are_absent { None } else { parts.read().get(&name) }.unwrap_or_default();
            let existed = !part.is_empty();
            overwrite(&mut part, within, piece);
            let zeros = 8 * part.as_rchunks::<8>().1.iter().rev().take_while(|word| **word == [0; 8]).count();
            match part[..part.len() - zeros].iter().rposition(|byte| *byte != 0) {
                Some(last) => parts.put(&name, &part[..=last]),
                None if existed => parts.remove(&name),
                None => {}
            }
        }
        (offset, bytes) = (offset + piece.len() as u64, rest);
    }
}
