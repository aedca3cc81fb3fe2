//! Writes one value, piece by piece.

use std::io::{self, Read, Write};

use super::stream::Stream;
use super::{Piece, elements, length, number, optional_number, string, unknown_form};
use crate::module::{self, Checker, TypeId};
use crate::{Dialect, NewSpool, Version, code, parse};

/// The kind of the pieces of a hash in which fields expire.
pub const EXPIRING_HASH: &[u8] = b"expiring_hash";
/// The kind of a piece with the name of a module's type, a version, and all or some bytes of
/// its [fields](crate::module).
pub const RDB_VALUE: &[u8] = b"rdb_value";

/// A value that is being written.
pub struct Value {
    code: u8,
    state: State,
}

enum State {
    /// Nothing follows the code yet.
    String,
    /// The value of a module.
    Module(Checker),
    /// A string in ranges, of which this many bytes are written.
    LongString {
        length: u64,
        written: u64,
    },
    /// A collection that lacks this many elements.
    Elements {
        left: u64,
    },
    Stream(Box<Stream>),
}

impl Value {
    /// Writes what precedes the first piece: the type, the key if this is a file, and the length.
    /// Fails with `Unsupported` if the version has no expiries of hash fields and the value does.
    pub fn begin(
        out: &mut dyn Write,
        key: Option<&[u8]>,
        first: Piece,
        version: Version,
        spool: NewSpool,
    ) -> io::Result<Value> {
        let counted = State::Elements { left: first.length };
        let (code, state) = match first.kind {
            b"string" => (code::STRING, State::String),
            b"bitmap" => (code::STRING, State::LongString { length: first.length, written: 0 }),
            RDB_VALUE => (code::MODULE_VALUE, State::Module(Checker::default())),
            b"list" => (code::LIST, counted),
            b"set" => (code::SET, counted),
            b"zset" => (code::SORTED_SET, counted),
            b"hash" => (code::HASH, counted),
            EXPIRING_HASH if version.dialect == Dialect::Valkey => (code::VALKEY_EXPIRING_HASH, counted),
            EXPIRING_HASH if version.number >= Version::REDIS_7_4.number => (code::REDIS_EXPIRING_HASH, counted),
            EXPIRING_HASH => return Err(io::ErrorKind::Unsupported.into()),
            b"stream" => {
                let code = if version.has_producers() { code::REDIS_STREAM_WITH_PRODUCERS } else { code::STREAM };
                (code, State::Stream(Box::new(Stream::new(version, spool))))
            }
            _ => return Err(unknown_form()),
        };
        out.write_all(&[code])?;
        key.map_or(Ok(()), |key| string(out, key))?;
        if code == code::REDIS_EXPIRING_HASH {
            // No field expires before this time. The others count from it, starting at 1.
            out.write_all(&1u64.to_le_bytes())?;
        }
        if matches!(state, State::LongString { .. } | State::Elements { .. }) {
            length(out, first.length)?;
        }
        if let (State::Module(_), [name, version, _]) = (&state, first.words) {
            module::begin(out, TypeId::new(name, number(version)?).ok_or_else(unknown_form)?)?;
        }
        Ok(Value { code, state })
    }

    /// Adds a piece, also the first one. Returns the value unless it is complete.
    pub fn add(mut self, out: &mut dyn Write, piece: Piece, spool: NewSpool) -> io::Result<Option<Value>> {
        match (&mut self.state, piece.words) {
            (State::String, [value]) if !piece.more => string(out, value)?,
            (State::Module(checker), [_, _, fields]) if piece.kind == RDB_VALUE => {
                checker.add(fields);
                out.write_all(fields)?;
            }
            (State::LongString { written, .. }, [_, ranges @ ..]) => {
                for [offset, bytes] in elements(ranges)? {
                    let offset = number(offset)?;
                    zeros(out, *written, offset).and_then(|()| out.write_all(bytes))?;
                    *written = offset + bytes.len() as u64;
                }
            }
            (State::Elements { left }, words) => {
                *left = left.checked_sub(write_elements(out, self.code, words)? as u64).ok_or_else(unknown_form)?;
            }
            (State::Stream(stream), _) => stream.add(piece, spool)?,
            (State::String | State::Module(_) | State::LongString { .. }, _) => return Err(unknown_form()),
        }
        match self.state {
            _ if piece.more => return Ok(Some(self)),
            State::String | State::Elements { left: 0 } => {}
            State::Module(checker) if checker.is_whole() => module::end(out)?,
            State::LongString { length, written } => zeros(out, written, length)?,
            State::Module(_) | State::Elements { .. } => return Err(unknown_form()),
            State::Stream(stream) => stream.finish(out)?,
        }
        Ok(None)
    }
}

/// Writes the zeros between two offsets of a string.
fn zeros(out: &mut dyn Write, start: u64, end: u64) -> io::Result<()> {
    match end.checked_sub(start).ok_or_else(unknown_form)? {
        0 => Ok(()),
        count => io::copy(&mut io::repeat(0).take(count), out).map(drop),
    }
}

/// Returns the number of the elements.
fn write_elements(out: &mut dyn Write, code: u8, words: &[&[u8]]) -> io::Result<usize> {
    match code {
        code::SORTED_SET => each(words, |[score, member]| {
            string(out, member)?;
            out.write_all(&parse::<f64>(score).ok_or_else(unknown_form)?.to_le_bytes())
        }),
        code::HASH => each(words, |[field, value]| string(out, field).and_then(|()| string(out, value))),
        code::REDIS_EXPIRING_HASH => each(words, |[field, value, expires_ms]| {
            length(out, if expires_ms.is_empty() { 0 } else { number(expires_ms)? })?;
            string(out, field).and_then(|()| string(out, value))
        }),
        code::VALKEY_EXPIRING_HASH => each(words, |[field, value, expires_ms]| {
            string(out, field).and_then(|()| string(out, value))?;
            out.write_all(&optional_number(expires_ms)?.to_le_bytes())
        }),
        _ => each(words, |[element]| string(out, element)),
    }
}

fn each<const N: usize>(words: &[&[u8]], write: impl FnMut([&[u8]; N]) -> io::Result<()>) -> io::Result<usize> {
    elements(words)?.iter().copied().try_for_each(write).map(|()| words.len() / N)
}
