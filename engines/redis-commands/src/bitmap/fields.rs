//! BITFIELD: integers of any width at any offset of a string, with their highest bit first.

use std::ops::Range;

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Error, Key, ReadAccess, Result, Store, Value, View, command};

use super::parse_offset;
use crate::keyspace::{Database, Record};
use crate::long_string;
use crate::numbers::integer;

/// BITFIELD key [GET type offset | SET type offset value | INCRBY type offset increment | OVERFLOW
/// WRAP|SAT|FAIL] ... -- reads and changes integers in a string. A type is i1 to i64 or u1 to u63.
/// The offset #n means n times its width. SET returns the old value, INCRBY the new one.
#[command(write)]
pub(super) fn bitfield(store: &mut Store, key: Key, words: Vec<Value>) -> Result<Vec<Option<i64>>> {
    let operations = parse(&words)?;
    let Some(needed) = bytes_needed(&operations) else { return get_all(store.view(), &key, &operations) };
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    slot.record().map(long_string::expect).transpose()?;
    let has_grown = slot.record().map_or(0, long_string::len) < needed;
    if has_grown {
        long_string::write(&mut database, &mut slot, needed, b"");
    }
    let mut has_changed = false;
    let mut replies = Vec::new();
    for Operation { field, action, overflow } in operations {
        let window = field.window(database.view(), slot.record());
        let old = field.value(window);
        let wanted = match action {
            Action::Get => old.into(),
            Action::Set(value) if field.is_signed => value.into(),
            Action::Set(value) => value.cast_unsigned().into(),
            Action::Add(increment) => i128::from(old) + i128::from(increment),
        };
        let new = field.fit(wanted, overflow);
        if let Some(new) = new.filter(|new| *new != old) {
            long_string::write(&mut database, &mut slot, field.bytes().start, &field.replaced(window, new));
        }
        has_changed |= action != Action::Get && new.is_some_and(|new| has_grown || new != old);
        replies.push(if let Action::Set(_) = action { new.and(Some(old)) } else { new });
    }
    if has_changed || has_grown {
        database.notify(if has_changed { "setbit" } else { "" }, &key);
    }
    Ok(replies)
}

/// BITFIELD_RO key [GET type offset] ... -- reads integers in a string, like BITFIELD.
#[command(read, name = "BITFIELD_RO")]
pub(super) fn bitfield_ro(store: &View, key: Key, words: Vec<Value>) -> Result<Vec<Option<i64>>> {
    let operations = parse(&words)?;
    if bytes_needed(&operations).is_some() {
        return Err(Error::constant("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    get_all(*store, &key, &operations)
}

fn get_all(view: View<'_>, key: &[u8], operations: &[Operation]) -> Result<Vec<Option<i64>>> {
    let record = long_string::live(&view, key)?;
    Ok(operations
        .iter()
        .map(|Operation { field, .. }| Some(field.value(field.window(view, record.as_ref()))))
        .collect())
}

/// Returns the length that the string needs for all writes, if there are any.
fn bytes_needed(operations: &[Operation]) -> Option<u64> {
    let writes = operations.iter().filter(|operation| operation.action != Action::Get);
    writes.map(|operation| operation.field.bytes().end).max()
}

struct Operation {
    field: Field,
    action: Action,
    overflow: Overflow,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Action {
    Get,
    Set(i64),
    Add(i64),
}

#[derive(Copy, Clone)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

fn parse(mut words: &[Value]) -> Result<Vec<Operation>> {
    let mut operations = Vec::new();
    let mut overflow = Overflow::Wrap;
    while let [name, arguments @ ..] = words {
        let (field, action, rest) = match (&name.to_ascii_uppercase()[..], arguments) {
            (b"GET", [kind, offset, rest @ ..]) => (Field::parse(kind, offset)?, Action::Get, rest),
            (b"SET", [kind, offset, value, rest @ ..]) => {
                (Field::parse(kind, offset)?, Action::Set(integer(value)?), rest)
            }
            (b"INCRBY", [kind, offset, by, rest @ ..]) => {
                (Field::parse(kind, offset)?, Action::Add(integer(by)?), rest)
            }
            (b"OVERFLOW", [mode, rest @ ..]) => {
                overflow = match &mode.to_ascii_uppercase()[..] {
                    b"WRAP" => Overflow::Wrap,
                    b"SAT" => Overflow::Saturate,
                    b"FAIL" => Overflow::Fail,
                    _ => return Err(Error::constant("ERR Invalid OVERFLOW type specified")),
                };
                words = rest;
                continue;
            }
            _ => return Err(Error::SYNTAX),
        };
        operations.push(Operation { field, action, overflow });
        words = rest;
    }
    Ok(operations)
}

/// The place and the type of an integer. Its window is the 16 bytes from its first byte on.
#[derive(Copy, Clone)]
struct Field {
    offset: u64,
    width: u64,
    is_signed: bool,
}

impl Field {
    fn parse(kind: &[u8], offset: &[u8]) -> Result<Field> {
        let (is_signed, width) = match kind.split_first().map(|(letter, width)| (letter, parse_i64(width))) {
            Some((b'i', Some(width @ 1..=64))) => (true, width as u64),
            Some((b'u', Some(width @ 1..=63))) => (false, width as u64),
            _ => {
                return Err(Error::constant(
                    "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
                ));
            }
        };
        let offset =
            offset.strip_prefix(b"#").map_or_else(|| parse_offset(offset, 1), |index| parse_offset(index, width))?;
        Ok(Field { offset, width, is_signed })
    }

    fn bytes(self) -> Range<u64> {
        self.offset / 8..(self.offset + self.width).div_ceil(8)
    }

    /// The number of bits of the window after the field.
    fn shift(self) -> u64 {
        128 - self.offset % 8 - self.width
    }

    fn window(self, view: View<'_>, record: Option<&Record>) -> u128 {
        let bytes = record.map_or(Vec::new(), |record| long_string::read(view, record, self.bytes()));
        let mut window = [0; 16];
        window[..bytes.len()].copy_from_slice(&bytes);
        u128::from_be_bytes(window)
    }

    fn value(self, window: u128) -> i64 {
        self.wrap((window >> self.shift()) as u64)
    }

    /// Returns the field's bytes with another value.
    fn replaced(self, window: u128, value: i64) -> Vec<u8> {
        let mask = ((1 << self.width) - 1) << self.shift();
        let window = window & !mask | (value as u128) << self.shift() & mask;
        window.to_be_bytes()[..self.bytes().count()].to_vec()
    }

    /// Returns the value that the lowest bits of a number have in this type.
    fn wrap(self, bits: u64) -> i64 {
        let unused = 64 - self.width;
        if self.is_signed { (bits << unused) as i64 >> unused } else { (bits << unused >> unused) as i64 }
    }

    /// Returns what is stored in place of a number, if anything.
    fn fit(self, number: i128, overflow: Overflow) -> Option<i64> {
        let min = if self.is_signed { -1 << (self.width - 1) } else { 0 };
        let nearest = number.clamp(min, min + (1 << self.width) - 1);
        match overflow {
            Overflow::Wrap => Some(self.wrap(number as u64)),
            Overflow::Saturate => Some(nearest as i64),
            Overflow::Fail => (nearest == number).then_some(nearest as i64),
        }
    }
}
