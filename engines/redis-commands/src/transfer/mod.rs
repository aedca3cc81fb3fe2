//! The commands behind `outboard export` and `outboard import`, and DUMP and RESTORE.
//!
//! A value travels in *pieces* of bounded size. A piece has a kind and a list of words: first those
//! of its header, then those of each element. A number is decimal, and empty if it is absent.
//!
//! | Kind               | Header                               | Element                          |
//! |--------------------|--------------------------------------|----------------------------------|
//! | `string`           | the value                            |                                  |
//! | `bitmap`           | length                               | offset, bytes                    |
//! | `list`, `set`      |                                      | element                          |
//! | `hash`             |                                      | field, value                     |
//! | `expiring_hash`    |                                      | field, value, expiry             |
//! | `zset`             |                                      | score, member                    |
//! | `stream`           | last id, max deleted id, count added | id, word count, those words      |
//! | `stream_group`     | group, last delivered id, count read | consumer, time seen, time active |
//! | `stream_pending`   | the same                             | id, consumer, time, deliveries   |
//! | `stream_producers` | duration, size, added, duplicates    | producer, message, id            |
//! | `module_value`     | type, encoding, hash, value          |                                  |
//! | `module_parts`     | type, encoding, hash                 | name, bytes                      |
//! | `rdb_value`        | type, version, fields                |                                  |
//!
//! A key has several pieces of the kind `rdb_value` only if the export asks for the form of Redis.
//! Their fields are cut anywhere. An import sends them with the kind `rdb_piece`, which has the word
//! MORE or LAST before the fields.
//!
//! A `bitmap` is a string of more than 1 MiB. It has zeros between its elements. A pending entry
//! that XNACK has released has the form of [`redis_rdb::is_released`].
//!
//! A piece of the kind `library` is a library of functions: its name in the place of the key, and
//! its code as the only word. The scope `ALL` without a prefix has them before the keys. A hash has the
//! kind `expiring_hash` instead of `hash` while one of its fields has an expiry.

mod dump;
mod export;
mod import;
mod modules;
mod replace;
mod restore;

use outboard_sdk::{Command, View, concat_commands};

use crate::output::Output;
pub(crate) use import::{Added, edited, number, optional_number};
pub(crate) use restore::{BAD_DATA, Budget, differ};

pub(crate) const COMMANDS: &[Command] = concat_commands![
    export::COMMANDS,
    import::COMMANDS,
    replace::COMMANDS,
    dump::COMMANDS,
    restore::COMMANDS,
    modules::COMMANDS
];

/// A piece ends after this many elements. Every small hash and set fits into one.
pub(crate) const PIECE_ELEMENTS: usize = 512;
/// A piece ends when it has reached this size, in bytes.
pub(crate) const PIECE_BYTES: usize = 128 << 10;

/// Where a piece begins in its value. Each type gives the numbers a meaning.
#[derive(Copy, Clone, Default)]
pub(crate) struct Place {
    pub(crate) section: u64,
    pub(crate) position: u64,
}

/// A piece that is being written.
pub(crate) struct Piece {
    pub(crate) kind: &'static str,
    /// The number of elements of the whole value, or the bytes of a string.
    pub(crate) length: u64,
    pub(crate) elements: usize,
    words: usize,
    /// The words, as elements of a reply.
    encoded: Output,
    /// If there is this list, it takes the words instead.
    kept: Option<Vec<Vec<u8>>>,
}

impl Piece {
    fn new(view: View<'_>, kind: &'static str) -> Piece {
        Piece { kind, length: 0, elements: 0, words: 0, encoded: Output::new(&view), kept: None }
    }

    /// Counts one more element, unless the piece is full.
    pub(crate) fn admits(&mut self) -> bool {
        let has_room = self.elements == 0 || (self.elements < PIECE_ELEMENTS && self.encoded.len() < PIECE_BYTES);
        self.elements += usize::from(has_room);
        has_room
    }

    pub(crate) fn word(&mut self, word: &[u8]) -> &mut Piece {
        match &mut self.kept {
            Some(kept) => kept.push(word.to_vec()),
            None => _ = self.encoded.bulk(word),
        }
        self.words += 1;
        self
    }

    pub(crate) fn text(&mut self, value: &dyn std::fmt::Display) -> &mut Piece {
        self.word(value.to_string().as_bytes())
    }

    pub(crate) fn optional(&mut self, number: Option<u64>) -> &mut Piece {
        match number {
            Some(number) => self.text(&number),
            None => self.word(b""),
        }
    }

    /// The place after this piece, if positions are ranks and the section has `len` elements.
    pub(crate) fn next_rank(&self, place: Place, len: u64) -> Option<Place> {
        let position = place.position.saturating_add(self.elements as u64);
        (position < len).then_some(Place { position, ..place })
    }
}
