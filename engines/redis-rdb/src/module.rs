//! What a module of Redis saves: a sequence of fields, each of which begins with its kind. So a
//! value can be carried without its module.
//!
//! Outside of files and payloads, a value is the bytes of its fields. They are not compressed, and
//! lack the code that ends them, so equal fields have equal bytes. The bytes of a long value travel
//! in pieces, which can end anywhere, also within a field.

use std::io::{self, Write};

use crate::encode;

pub(crate) const END: u64 = 0;
/// Servers read this code, but they save signed numbers as [`UNSIGNED`] ones.
pub(crate) const SIGNED: u64 = 1;
pub(crate) const UNSIGNED: u64 = 2;
pub(crate) const FLOAT: u64 = 3;
pub(crate) const DOUBLE: u64 = 4;
pub(crate) const STRING: u64 = 5;

const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const NAME_LETTERS: usize = 9;
const VERSION_BITS: u32 = 10;
/// Maximum length of a field without the bytes of its string: a code, and a number of nine bytes.
const HEAD_BYTES_MAX: usize = 10;

/// The name of a type and the version of its fields: nine letters of six bits, and ten bits.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct TypeId(pub(crate) u64);

impl TypeId {
    /// Returns `None` unless the name has nine letters, digits, `-` or `_`, and the version is
    /// below 1,024.
    pub const fn new(name: &[u8], version: u64) -> Option<TypeId> {
        if name.len() != NAME_LETTERS || version >> VERSION_BITS != 0 {
            return None;
        }
        let (mut id, mut at) = (0, 0);
        while at < name.len() {
            let letter = match name[at] {
                letter @ b'A'..=b'Z' => letter - b'A',
                letter @ b'a'..=b'z' => letter - b'a' + 26,
                digit @ b'0'..=b'9' => digit - b'0' + 52,
                b'-' => 62,
                b'_' => 63,
                _ => return None,
            };
            (id, at) = (id << 6 | letter as u64, at + 1);
        }
        Some(TypeId(id << VERSION_BITS | version))
    }

    /// The name that TYPE returns.
    pub fn name(self) -> String {
        (1..=NAME_LETTERS).map(|place| char::from(LETTERS[(self.0 >> (64 - 6 * place)) as usize & 63])).collect()
    }

    /// The version of the fields.
    pub fn version(self) -> u16 {
        (self.0 % (1 << VERSION_BITS)) as u16
    }
}

/// One thing that a module has saved.
#[derive(Copy, Clone, PartialEq, Debug)]
pub enum Field<'a> {
    /// A number. A signed one has its two's complement.
    Integer(u64),
    /// A number of 32 bits.
    Float(f32),
    /// A number of 64 bits.
    Double(f64),
    /// Any bytes.
    String(&'a [u8]),
}

impl<'a> Field<'a> {
    /// Appends the field to others.
    pub fn append(self, fields: &mut Vec<u8>) {
        let code = match self {
            Field::Integer(_) => UNSIGNED,
            Field::Float(_) => FLOAT,
            Field::Double(_) => DOUBLE,
            Field::String(_) => STRING,
        };
        fields.push(code as u8);
        match self {
            Field::Integer(number) => encode::length(fields, number).expect("a vector takes all bytes"),
            Field::Float(number) => fields.extend(number.to_le_bytes()),
            Field::Double(number) => fields.extend(number.to_le_bytes()),
            Field::String(bytes) => encode::string(fields, bytes).expect("a vector takes all bytes"),
        }
    }

    /// Takes the first field. Returns `None` if there is none, or if it is damaged.
    pub fn take(fields: &mut &'a [u8]) -> Option<Field<'a>> {
        Some(match u64::from(*fields.split_off_first()?) {
            UNSIGNED => Field::Integer(take_length(fields)?),
            FLOAT => Field::Float(f32::from_le_bytes(take(fields)?)),
            DOUBLE => Field::Double(f64::from_le_bytes(take(fields)?)),
            STRING => {
                let length = usize::try_from(take_length(fields)?).ok()?;
                Field::String(fields.split_off(..length)?)
            }
            _ => return None,
        })
    }

    /// Returns the string if it is the only field.
    pub fn only_string(mut fields: &'a [u8]) -> Option<&'a [u8]> {
        let Field::String(bytes) = Field::take(&mut fields)? else { return None };
        fields.is_empty().then_some(bytes)
    }
}

/// Appends what precedes the bytes of a string of this length.
pub fn begin_string(fields: &mut Vec<u8>, length: u64) {
    fields.push(STRING as u8);
    encode::length(fields, length).expect("a vector takes all bytes");
}

/// Takes what precedes the bytes of a string, and returns their number. Returns `None` if the first
/// field is no string, or if its length is incomplete.
pub fn take_string_length(fields: &mut &[u8]) -> Option<u64> {
    let mut rest = fields.strip_prefix(&[STRING as u8])?;
    let length = take_length(&mut rest)?;
    *fields = rest;
    Some(length)
}

/// Checks that the pieces of a value add up to whole fields.
#[derive(Default)]
pub struct Checker {
    /// The beginning of a field that the last piece has cut. It only grows if the field is damaged.
    head: Vec<u8>,
    /// The number of bytes that the current string lacks.
    string_left: u64,
}

impl Checker {
    /// Adds a piece.
    pub fn add(&mut self, mut piece: &[u8]) {
        while !piece.is_empty() && self.head.len() < HEAD_BYTES_MAX {
            if self.string_left > 0 {
                let count = self.string_left.min(piece.len() as u64);
                self.string_left -= count;
                piece = &piece[count as usize..];
                continue;
            }
            let known = self.head.len();
            self.head.extend_from_slice(&piece[..piece.len().min(HEAD_BYTES_MAX - known)]);
            let mut rest = &self.head[..];
            let length = take_string_length(&mut rest).or_else(|| Field::take(&mut rest).map(|_| 0));
            let Some(length) = length else { return };
            piece = &piece[self.head.len() - rest.len() - known..];
            self.string_left = length;
            self.head.clear();
        }
    }

    /// Whether the pieces so far are whole fields.
    pub fn is_whole(&self) -> bool {
        self.head.is_empty() && self.string_left == 0
    }
}

/// Writes what precedes the fields of a value in a file or a payload.
pub(crate) fn begin(out: &mut dyn Write, id: TypeId) -> io::Result<()> {
    encode::length(out, id.0)
}

/// Writes what follows them.
pub(crate) fn end(out: &mut dyn Write) -> io::Result<()> {
    encode::length(out, END)
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn take_length(bytes: &mut &[u8]) -> Option<u64> {
    Some(match *bytes.split_off_first()? {
        first @ ..0x40 => first.into(),
        first @ 0x40..0x80 => u16::from_be_bytes([first & 0x3f, *bytes.split_off_first()?]).into(),
        0x80 => u32::from_be_bytes(take(bytes)?).into(),
        0x81 => u64::from_be_bytes(take(bytes)?),
        _ => return None,
    })
}
