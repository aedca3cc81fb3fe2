//! Writes files and values from the pieces in which the engine `redis` lists them
//! (`engines/redis-commands/src/transfer/mod.rs`).
//!
//! Values have the plain encodings that every server reads, and are not compressed. A server picks
//! its own encoding when it loads them.

mod file;
mod listpack;
mod stream;
mod value;

use std::io;

use crate::encode::length;
pub use crate::encode::string;
use crate::{StreamId, damaged, is_released, parse};
pub use file::File;
pub use value::{EXPIRING_HASH, RDB_VALUE, Value};

/// A value, or a part of it.
#[derive(Copy, Clone, Debug)]
pub struct Piece<'a> {
    /// What the words mean, such as `list` or `stream_group`.
    pub kind: &'a [u8],
    /// The number of the elements of the whole value.
    pub length: u64,
    /// The words of the header, and then those of each element.
    pub words: &'a [&'a [u8]],
    /// Whether the value has further pieces.
    pub more: bool,
}

impl Piece<'_> {
    /// Whether it belongs to a key of a module's type that has no form in this format.
    pub fn is_foreign(&self) -> bool {
        matches!(self.kind, b"module_value" | b"module_parts")
    }

    /// Whether it has producers or released entries, which need [`crate::Version::has_producers`].
    pub fn needs_producers(&self) -> bool {
        let is_released = |[_, consumer, time, _]: &[&[u8]; 4]| number(time).is_ok_and(|ms| is_released(consumer, ms));
        match (self.kind, self.words) {
            (b"stream_pending", [_, _, _, pending @ ..]) => pending.as_chunks().0.iter().any(is_released),
            (kind, _) => kind == b"stream_producers",
        }
    }

    /// Whether it has a name or a value of a stream for which no encoding suits all servers. A server
    /// loads the encoding of another one without an error, and crashes when it reads the entry.
    pub fn has_disputed_length(&self) -> bool {
        self.kind == b"stream" && self.words.iter().any(|word| listpack::DISPUTED_LENGTHS.contains(&word.len()))
    }
}

fn unknown_form() -> io::Error {
    damaged("the engine lists a value in a form that this program does not know")
}

/// Splits words into elements of `N` words.
fn elements<'a, const N: usize>(words: &'a [&'a [u8]]) -> io::Result<&'a [[&'a [u8]; N]]> {
    let (elements, rest) = words.as_chunks();
    if rest.is_empty() { Ok(elements) } else { Err(unknown_form()) }
}

fn number(word: &[u8]) -> io::Result<u64> {
    parse(word).ok_or_else(unknown_form)
}

/// An empty word becomes -1.
fn optional_number(word: &[u8]) -> io::Result<u64> {
    if word.is_empty() { Ok(u64::MAX) } else { number(word) }
}

fn id(word: &[u8]) -> io::Result<StreamId> {
    let dash = word.iter().position(|byte| *byte == b'-').ok_or_else(unknown_form)?;
    Ok(StreamId::new(number(&word[..dash])?, number(&word[dash + 1..])?))
}
