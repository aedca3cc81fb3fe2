//! The library `cmsgpack`: MessagePack without its binary and extension types.

use std::ops::Range;

use crate::api::{Lua, NESTING_MAX, Outcome, StringRef, Table, VALUES_MAX, Val, failure};
use crate::machine::Member::{Function, Text};
use crate::machine::Members;
use crate::numbers;

/// The members of the library.
pub const LIBRARY: Members = &[
    ("unpack", Function(|lua| unpack(lua, 0, 0))),
    ("pack", Function(pack)),
    ("unpack_one", Function(|lua| unpack(lua, 1, lua.integer_or(2, 0)?))),
    ("unpack_limit", Function(|lua| unpack(lua, lua.integer_at(2)?, lua.integer_or(3, 0)?))),
    ("_NAME", Text("cmsgpack")),
    ("_VERSION", Text("lua-cmsgpack 0.4.0")),
];

/// A table at this depth is packed as nil, so a table may contain itself.
const PACKED_DEPTH_MAX: u32 = 16;

fn pack(lua: &mut Lua) -> Outcome {
    if lua.argument_count() == 0 {
        return Err(lua.arg_error(0, "MessagePack pack needs input."));
    }
    let mut out = Vec::new();
    for n in 1..=lua.argument_count() {
        lua.load_deeply(lua.argument(n));
        write(lua, lua.argument(n), 0, &mut out);
    }
    lua.give_string(out)
}

fn write(lua: &Lua, value: Val, depth: u32, out: &mut Vec<u8>) {
    if let Val::Table(table) = value
        && depth < PACKED_DEPTH_MAX
    {
        write_table(lua, lua.table(table), depth + 1, out);
    } else if let Some(bytes) = lua.bytes(value) {
        match bytes.len() as i64 {
            length @ ..32 => out.push(0xa0 | length as u8),
            length @ 32..0x100 => write_tagged(0xd9, length, 1, out),
            length @ 0x100..0x1_0000 => write_tagged(0xda, length, 2, out),
            length => write_tagged(0xdb, length, 4, out),
        }
        out.extend_from_slice(bytes);
    } else if let Val::Num(number) = value {
        write_number(number, out);
    } else {
        out.push(value.as_bool().map_or(0xc0, |truth| 0xc2 + u8::from(truth)));
    }
}

fn write_table(lua: &Lua, table: &Table, depth: u32, out: &mut Vec<u8>) {
    let count = table.count() as i64;
    let is_array = (1..count + 1).all(|index| !table.element(index).is_nil());
    let (short, long) = if is_array { (0x90, 0xdc) } else { (0x80, 0xde) };
    match count {
        ..16 => out.push(short | count as u8),
        16..0x1_0000 => write_tagged(long, count, 2, out),
        _ => write_tagged(long + 1, count, 4, out),
    }
    if is_array {
        return (1..count + 1).for_each(|index| write(lua, table.element(index).val(), depth, out));
    }
    for (key, value) in table.entries() {
        write(lua, key, depth, out);
        write(lua, value, depth, out);
    }
}

fn write_number(number: f64, out: &mut Vec<u8>) {
    match numbers::exact(number) {
        Some(small @ -32..128) => out.push(small as u8),
        Some(integer) => {
            let (tag, bits) = match integer {
                0.. => (0xcc, 64 - integer.leading_zeros()),
                _ => (0xd0, 65 - integer.leading_ones()),
            };
            let bytes = bits.div_ceil(8).next_power_of_two();
            write_tagged(tag + bytes.ilog2() as u8, integer, bytes as usize, out);
        }
        None if f64::from(number as f32) == number => write_tagged(0xca, (number as f32).to_bits().into(), 4, out),
        None => write_tagged(0xcb, number.to_bits() as i64, 8, out),
    }
}

fn write_tagged(tag: u8, number: i64, bytes: usize, out: &mut Vec<u8>) {
    out.push(tag);
    out.extend_from_slice(&number.to_be_bytes()[8 - bytes..]);
}

/// Returns the next offset, or -1 at the end, and up to `limit` values. If both numbers are 0, it
/// returns all values and no offset.
fn unpack(lua: &mut Lua, limit: i64, offset: i64) -> Outcome {
    let data = lua.string_at(1)?;
    let length = lua.heap.strings.get(data).len();
    if offset < 0 || limit < 0 {
        return Err(failure(format!("Invalid request to unpack with offset of {offset} and limit of {length}.")));
    }
    if offset > length as i64 {
        return Err(failure(format!("Start offset {offset} greater than input length {length}.")));
    }
    let takes_all = limit == 0 && offset == 0;
    let (mut input, mut values) = (Input { data, rest: offset as usize..length }, Vec::new());
    while !input.rest.is_empty() && (takes_all || (values.len() as i64) < limit) {
        if values.len() + 1 == VALUES_MAX {
            return Err(failure(TOO_MANY));
        }
        values.push(input.value(lua, 0)?);
    }
    if !takes_all {
        values.insert(0, Val::Num(if input.rest.is_empty() { -1.0 } else { input.rest.start as f64 }));
    }
    values.iter().for_each(|value| lua.push(*value));
    Ok(values.len() as u32)
}

const TOO_MANY: &str = "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)";

struct Input {
    data: StringRef,
    /// The bytes that have not been unpacked yet.
    rest: Range<usize>,
}

impl Input {
    #[inline(always)]
    fn take(&mut self, length: u64) -> Outcome<Range<usize>> {
        if length > self.rest.len() as u64 {
            return Err(failure("Missing bytes in input."));
        }
        let start = self.rest.start;
        self.rest.start += length as usize;
        Ok(start..self.rest.start)
    }

    fn unsigned(&mut self, lua: &Lua, bytes: u64) -> Outcome<u64> {
        let bytes = &lua.heap.strings.get(self.data)[self.take(bytes)?];
        Ok(bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    #[inline(always)]
    fn value(&mut self, lua: &mut Lua, depth: u32) -> Outcome<Val> {
        if depth > NESTING_MAX {
            return Err(failure(TOO_MANY));
        }
        let tag = lua.heap.strings.get(self.data)[self.take(1)?.start];
        Ok(match tag {
            0x00..=0x7f | 0xe0..=0xff => Val::Num(f64::from(tag as i8)),
            0xc0 => Val::Nil,
            0xc2 | 0xc3 => Val::Bool(tag == 0xc3),
            0xca => Val::Num(f32::from_bits(self.unsigned(lua, 4)? as u32).into()),
            0xcb => Val::Num(f64::from_bits(self.unsigned(lua, 8)?)),
            // As in lua-cmsgpack, numbers from 2^63 on become negative.
            0xcc..=0xcf => Val::Num(self.unsigned(lua, 1 << (tag - 0xcc))? as i64 as f64),
            0xd0..=0xd3 => {
                let bytes = 1 << (tag - 0xd0);
                let unused = 64 - 8 * bytes;
                Val::Num(((self.unsigned(lua, bytes)? << unused) as i64 >> unused) as f64)
            }
            0xa0..=0xbf | 0xd9..=0xdb => {
                let length = if tag < 0xc0 { u64::from(tag & 31) } else { self.unsigned(lua, 1 << (tag - 0xd9))? };
                lua.substring(self.data, self.take(length)?)
            }
            0x80..=0x9f | 0xdc..=0xdf => {
                let count = if tag < 0xc0 { u64::from(tag & 15) } else { self.unsigned(lua, 2 << (tag & 1))? };
                self.table(lua, count, matches!(tag, 0x80..=0x8f | 0xde | 0xdf), depth + 1)?
            }
            _ => return Err(failure("Bad data format in input.")),
        })
    }

    #[inline(never)]
    fn table(&mut self, lua: &mut Lua, count: u64, is_map: bool, depth: u32) -> Outcome<Val> {
        let table = lua.new_table();
        for index in 1..count as i64 + 1 {
            let key = if is_map { self.value(lua, depth)? } else { Val::Num(index as f64) };
            let value = self.value(lua, depth)?;
            lua.set(table, key, value)?;
        }
        Ok(Val::Table(table))
    }
}
