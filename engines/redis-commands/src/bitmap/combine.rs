//! BITOP, which works part by part. Except for NOT, it skips the parts that no source has.

use outboard_sdk::{Error, Key, OneOrMore, ReadAccess, Result, Store, Value, View, command};

use crate::keyspace::{Database, Record};
use crate::long_string::{self, Builder, PART_BYTES};

#[derive(Copy, Clone, Eq, PartialEq)]
enum Operation {
    And,
    Or,
    Xor,
    Not,
}

/// BITOP AND|OR|XOR|NOT destination key [key ...] -- combines strings bit by bit, stores the result
/// and returns its length. Shorter strings are filled with zeros.
#[command(write)]
pub(super) fn bitop(store: &mut Store, operation: Value, destination: Key, keys: OneOrMore<Key>) -> Result<u64> {
    let operation = match &operation.to_ascii_uppercase()[..] {
        b"AND" => Operation::And,
        b"OR" => Operation::Or,
        b"XOR" => Operation::Xor,
        b"NOT" if keys.len() == 1 => Operation::Not,
        b"NOT" => return Err(Error::constant("ERR BITOP NOT must be called with a single source key.")),
        _ => return Err(Error::SYNTAX),
    };
    let mut database = Database::open(store);
    let mut sources = Vec::new();
    for key in keys {
        let record = long_string::live(&database, &key)?.unwrap_or_else(|| Record::string(b"", None));
        sources.push(Source { next: long_string::next_part(database.view(), &record, 0), record });
    }
    let mut slot = database.find(&destination)?;
    let length = sources.iter().map(|source| long_string::len(&source.record)).max().unwrap_or(0);
    if length == 0 {
        if database.remove(&mut slot).is_some() {
            database.notify("del", &destination);
        }
        return Ok(0);
    }
    let mut result = Builder::new(length);
    let mut offset = 0;
    loop {
        if operation != Operation::Not {
            offset = sources.iter().filter_map(|source| Some(source.next.as_ref()?.0)).min().unwrap_or(length);
        }
        if offset >= length {
            break;
        }
        let mut part = combine(database.view(), operation, &mut sources, offset);
        part.truncate((length - offset) as usize);
        result.add(&mut database, offset, &part);
        offset += PART_BYTES;
    }
    database.put(&mut slot, result.finish());
    database.notify("set", &destination);
    Ok(length)
}

struct Source {
    record: Record,
    /// The first part that has not been used, and its offset.
    next: Option<(u64, Vec<u8>)>,
}

/// Returns the part of the result at an offset, and advances the sources beyond it.
fn combine(view: View<'_>, operation: Operation, sources: &mut [Source], offset: u64) -> Vec<u8> {
    let mut result = match operation {
        Operation::And | Operation::Not => vec![0xff; PART_BYTES as usize],
        Operation::Or | Operation::Xor => Vec::new(),
    };
    for source in sources {
        let mut part = Vec::new();
        if let Some((_, found)) = source.next.take_if(|(at, _)| *at == offset) {
            part = found;
            source.next = long_string::next_part(view, &source.record, offset + PART_BYTES);
        }
        part.resize(part.len().next_multiple_of(8), 0);
        if operation == Operation::And {
            result.truncate(part.len());
        } else {
            result.resize(result.len().max(part.len()), 0);
        }
        for (word, other) in result.as_chunks_mut().0.iter_mut().zip(part.as_chunks().0) {
            let (one, other) = (u64::from_le_bytes(*word), u64::from_le_bytes(*other));
            let combined = match operation {
                Operation::And => one & other,
                Operation::Or => one | other,
                Operation::Xor | Operation::Not => one ^ other,
            };
            *word = combined.to_le_bytes();
        }
    }
    result
}
