//! The library `struct`: packs values as C lays them out on x86-64.

use crate::api::{Lua, Outcome, VALUES_MAX, Val, failure, until_zero};
use crate::machine::Member::Function;
use crate::machine::Members;
use crate::numbers;

/// The members of the library.
pub const LIBRARY: Members = &[("pack", Function(pack)), ("unpack", Function(unpack)), ("size", Function(size))];

const INTEGER_BYTES_MAX: u64 = 32;

#[derive(Copy, Clone, Eq, PartialEq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Padding,
    /// A string of the field's size. With size 0, a string of any length.
    Chars,
    /// A string that ends with a zero byte.
    Terminated,
}

struct Field {
    kind: Kind,
    size: u64,
    /// The offset of the field is a multiple of this power of two.
    alignment: u64,
    is_big_endian: bool,
}

impl Field {
    /// The first offset from `offset` on at which the field can begin.
    fn start(&self, offset: u64) -> u64 {
        offset + (self.alignment.wrapping_sub(offset) & (self.alignment - 1))
    }

    /// Converts between little-endian bytes and the order of the field.
    fn ordered(&self, bytes: &[u8]) -> Vec<u8> {
        if self.is_big_endian { bytes.iter().rev().copied().collect() } else { bytes.to_vec() }
    }
}

/// The format in the first argument.
struct Format {
    letters: std::iter::Peekable<std::vec::IntoIter<u8>>,
    alignment: u64,
    is_big_endian: bool,
}

impl Format {
    fn new(lua: &Lua) -> Outcome<Format> {
        let letters = Vec::from(until_zero(&lua.text_at(1)?)).into_iter().peekable();
        Ok(Format { letters, alignment: 1, is_big_endian: false })
    }

    fn next(&mut self, lua: &Lua) -> Outcome<Option<Field>> {
        while let Some(letter) = self.letters.next() {
            let integer = if letter.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            let (kind, size) = match letter {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => match self.number(4)? {
                    size @ ..=INTEGER_BYTES_MAX => (integer, size),
                    size => {
                        return Err(failure(format!(
                            "integral size {size} is larger than limit of {INTEGER_BYTES_MAX}"
                        )));
                    }
                },
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Chars, self.number(1)?),
                b's' => (Kind::Terminated, 0),
                _ => {
                    self.set_option(lua, letter)?;
                    continue;
                }
            };
            let alignment = if kind == Kind::Chars { 1 } else { size.clamp(1, self.alignment) };
            return Ok(Some(Field { kind, size, alignment, is_big_endian: self.is_big_endian }));
        }
        Ok(None)
    }

    fn set_option(&mut self, lua: &Lua, letter: u8) -> Outcome<()> {
        match letter {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = letter == b'>',
            b'!' => match self.number(8)? {
                alignment if alignment.is_power_of_two() => self.alignment = alignment,
                alignment => return Err(failure(format!("alignment {alignment} is not a power of 2"))),
            },
            _ => return Err(lua.arg_error(1, &format!("invalid format option '{}'", char::from(letter)))),
        }
        Ok(())
    }

    fn number(&mut self, default: u64) -> Outcome<u64> {
        let mut number = None;
        while let Some(digit) = self.letters.next_if(u8::is_ascii_digit) {
            number = Some(10 * number.unwrap_or(0) + u64::from(digit - b'0'));
            if number > Some(i32::MAX as u64) {
                return Err(failure("integral size overflow"));
            }
        }
        Ok(number.unwrap_or(default))
    }
}

fn pack(lua: &mut Lua) -> Outcome {
    let (mut format, mut out, mut n) = (Format::new(lua)?, Vec::new(), 1);
    // The library in C reports a missing value as nil.
    lua.push(Val::Nil);
    while let Some(field) = format.next(lua)? {
        out.resize(field.start(out.len() as u64) as usize, 0);
        n += usize::from(field.kind != Kind::Padding);
        match field.kind {
            Kind::Padding => out.push(0),
            Kind::Signed | Kind::Unsigned => {
                let mut bytes = numbers::truncate_unsigned(lua.number_at(n)?).to_le_bytes().to_vec();
                bytes.resize(field.size as usize, 0);
                out.extend(field.ordered(&bytes));
            }
            Kind::Float if field.size == 4 => out.extend(field.ordered(&(lua.number_at(n)? as f32).to_le_bytes())),
            Kind::Float => out.extend(field.ordered(&lua.number_at(n)?.to_le_bytes())),
            Kind::Chars | Kind::Terminated => {
                let text = lua.text_at(n)?;
                let length = if field.size == 0 { text.len() } else { field.size as usize };
                out.extend_from_slice(text.get(..length).ok_or_else(|| lua.arg_error(n + 1, "string too short"))?);
                out.extend((field.kind == Kind::Terminated).then_some(0));
            }
        }
    }
    lua.give_string(out)
}

fn unpack(lua: &mut Lua) -> Outcome {
    let (mut format, data) = (Format::new(lua)?, lua.string_at(2)?);
    let length = lua.heap.strings.get(data).len();
    let mut offset = match lua.integer_or(3, 1)? {
        0 => return Err(lua.arg_error(3, "offset must be 1 or greater")),
        // Anything beyond the data is as good as this, which leaves room for the alignment.
        position => (position as u64 - 1).min(1 << 62),
    };
    let mut values = Vec::new();
    while let Some(field) = format.next(lua)? {
        offset = field.start(offset);
        let part = |lua: &Lua, size: u64| match offset.checked_add(size) {
            Some(end) if end <= length as u64 => Ok(offset as usize..end as usize),
            _ => Err(lua.arg_error(2, "data string too short")),
        };
        let mut range = part(lua, field.size)?;
        if values.len() >= VALUES_MAX {
            return Err(failure("stack overflow (too many results)"));
        }
        match field.kind {
            Kind::Padding => {}
            Kind::Signed | Kind::Unsigned | Kind::Float => {
                values.push(Val::Num(number(&field, &lua.heap.strings.get(data)[range.clone()])));
            }
            Kind::Chars => {
                if field.size == 0 {
                    let size = values.pop().and_then(|size| lua.number(size));
                    let size = size.ok_or_else(|| failure("format 'c0' needs a previous size"))?;
                    range = part(lua, numbers::truncate_unsigned(size))?;
                }
                values.push(lua.substring(data, range.clone()));
            }
            Kind::Terminated => {
                let text = until_zero(&lua.heap.strings.get(data)[range.start..]);
                range = part(lua, text.len() as u64 + 1).map_err(|_| failure("unfinished string in data"))?;
                values.push(lua.substring(data, range.start..range.end - 1));
            }
        }
        offset += range.len() as u64;
    }
    values.push(Val::Num((offset + 1) as f64));
    values.iter().for_each(|value| lua.push(*value));
    Ok(values.len() as u32)
}

fn number(field: &Field, bytes: &[u8]) -> f64 {
    let bits = field.ordered(bytes).iter().rev().fold(0, |bits: u64, byte| bits << 8 | u64::from(*byte));
    let unused = 64 - 8 * field.size.clamp(1, 8);
    match (field.kind, field.size) {
        (Kind::Float, 4) => f32::from_bits(bits as u32).into(),
        (Kind::Float, _) => f64::from_bits(bits),
        (Kind::Signed, _) => ((bits << unused) as i64 >> unused) as f64,
        _ => bits as f64,
    }
}

fn size(lua: &mut Lua) -> Outcome {
    let (mut format, mut offset) = (Format::new(lua)?, 0);
    while let Some(field) = format.next(lua)? {
        match (field.kind, field.size) {
            (Kind::Terminated, _) => return Err(lua.arg_error(1, "option 's' has no fixed size")),
            (Kind::Chars, 0) => return Err(lua.arg_error(1, "option 'c0' has no fixed size")),
            _ => offset = field.start(offset) + field.size,
        }
    }
    lua.give(Val::Num(offset as f64))
}
