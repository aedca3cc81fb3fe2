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
    /// The bits of the first source that no other has.
    Diff,
    /// The bits of the other sources that the first lacks.
    Diff1,
    /// The bits of the first source that another has too.
    AndOr,
    /// The bits that exactly one source has.
    One,
}

/// BITOP AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE destination key [key ...] -- combines strings bit by
/// bit, stores the result and returns its length. Shorter strings are filled with zeros.
#[command(write)]
pub(super) fn bitop(store: &mut Store, operation: Value, destination: Key, keys: OneOrMore<Key>) -> Result<u64> {
    let name = operation.to_ascii_uppercase();
    let operation = match &name[..] {
        b"AND" => Operation::And,
        b"OR" => Operation::Or,
        b"XOR" => Operation::Xor,
        b"NOT" if keys.len() == 1 => Operation::Not,
        b"NOT" => return Err(Error::constant("ERR BITOP NOT must be called with a single source key.")),
        b"DIFF" | b"DIFF1" | b"ANDOR" if keys.len() == 1 => {
            let name = name.escape_ascii();
            return Err(format!("ERR BITOP {name} must be called with at least two source keys.").into());
        }
        b"DIFF" => Operation::Diff,
        b"DIFF1" => Operation::Diff1,
        b"ANDOR" => Operation::AndOr,
        b"ONE" => Operation::One,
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

impl Source {
    /// Returns the part at an offset in whole words, and advances beyond it.
    fn take(&mut self, view: View<'_>, offset: u64) -> Vec<u8> {
        let Some((_, mut part)) = self.next.take_if(|(at, _)| *at == offset) else { return Vec::new() };
        self.next = long_string::next_part(view, &self.record, offset + PART_BYTES);
        part.resize(part.len().next_multiple_of(8), 0);
        part
    }
}

/// Returns the part of the result at an offset, and advances the sources beyond it.
fn combine(view: View<'_>, operation: Operation, sources: &mut [Source], offset: u64) -> Vec<u8> {
    let mut others = sources.iter_mut().map(|source| source.take(view, offset));
    let first = others.next().expect("BITOP has a source");
    match operation {
        Operation::And => others.fold(first, and),
        Operation::Or => others.fold(first, or),
        Operation::Xor => others.fold(first, xor),
        Operation::Not => xor(vec![0xff; PART_BYTES as usize], first),
        Operation::Diff => others.fold(first, without),
        Operation::Diff1 => without(others.fold(Vec::new(), or), first),
        Operation::AndOr => and(first, others.fold(Vec::new(), or)),
        Operation::One => {
            let (any, several) = others.fold((first, Vec::new()), |(any, several), part| {
                let several = or(several, and(part.clone(), &any));
                (or(any, part), several)
            });
            without(any, several)
        }
    }
}

fn and(mut one: Vec<u8>, other: impl AsRef<[u8]>) -> Vec<u8> {
    let length = one.len().min(other.as_ref().len());
    one.truncate(length);
    merge(one, &other.as_ref()[..length], |one, other| one & other)
}

fn or(one: Vec<u8>, other: Vec<u8>) -> Vec<u8> {
    merge(one, &other, |one, other| one | other)
}

fn xor(one: Vec<u8>, other: Vec<u8>) -> Vec<u8> {
    merge(one, &other, |one, other| one ^ other)
}

fn without(one: Vec<u8>, other: Vec<u8>) -> Vec<u8> {
    merge(one, &other, |one, other| one & !other)
}

/// Combines two parts word by word. The words of `one` beyond the end of `other` stay as they are.
fn merge(mut one: Vec<u8>, other: &[u8], operator: impl Fn(u64, u64) -> u64) -> Vec<u8> {
    one.resize(one.len().max(other.len()), 0);
    for (word, other) in one.as_chunks_mut().0.iter_mut().zip(other.as_chunks().0) {
        *word = operator(u64::from_le_bytes(*word), u64::from_le_bytes(*other)).to_le_bytes();
    }
    one
}
