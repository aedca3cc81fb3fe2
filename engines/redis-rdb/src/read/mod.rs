//! Reads files and values, with bounded memory. A [`File`] returns its [`Record`]s, and the value
//! of a key passes its [`Item`]s to a function.

mod file;
mod foreign;
mod input;
mod module;
mod packed;
mod stream;
mod value;

use std::io;

use crate::module::TypeId;
use crate::{Producers, StreamId};
pub use file::{File, Record, is_file};
pub use input::{Fixed, Input, read_word};
pub use module::module_payload;
pub(crate) use stream::HAS_NAMES_OF_NODE;
pub use value::{Kind, Type};

/// Maximum length of a [`Word`], in bytes.
pub const WORD_BYTES_MAX: usize = 256 << 20;

/// Bytes that were too long to be kept.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct TooLong;

/// A key, an element, or a part of one.
pub type Word = Result<Vec<u8>, TooLong>;

/// Takes the items of a value. Its error ends the reading.
pub type Visitor<'a> = &'a mut dyn FnMut(Item) -> io::Result<()>;

/// A part of a value. Items are as their source has them: they may repeat or be out of order.
#[derive(Clone, PartialEq, Debug)]
pub enum Item {
    /// A whole string of at most 1 MiB.
    String(Vec<u8>),
    /// The length of a longer string, in bytes. Its ranges follow.
    LongString(u64),
    /// The offset and the bytes of a range of a long string. Between the ranges are zeros.
    Range(u64, Vec<u8>),
    /// An element of a list or a set.
    Element(Word),
    /// A field of a hash, its value, and its expiry in milliseconds since 1970.
    Field(Word, Word, Option<u64>),
    /// A member of a sorted set and its score, which is not NaN.
    Scored(Word, f64),
    /// An entry of a stream, with its names and values.
    Entry(StreamId, Result<Vec<Vec<u8>>, TooLong>),
    /// What a stream has counted. It follows the entries.
    Counters {
        /// The number of entries that the stream claims to have.
        length: u64,
        /// The id after which the next entry must come.
        last_id: StreamId,
        /// The greatest id that XDEL has removed.
        max_deleted_id: StreamId,
        /// The number of entries that the stream has ever had.
        added: u64,
    },
    /// A group of a stream. Its consumers follow.
    Group {
        /// Its name.
        name: Word,
        /// The last id that was delivered.
        last_id: StreamId,
        /// The number of entries up to that id, if it is known.
        entries_read: Option<u64>,
    },
    /// A consumer of the last group. Its pending entries follow.
    Consumer {
        /// Its name.
        name: Word,
        /// When it last tried to read, in milliseconds since 1970.
        seen_ms: u64,
        /// When it last got an entry.
        active_ms: Option<u64>,
    },
    /// The further pending entries of the last group have no consumer: XNACK has released them.
    /// In place of their times, they are numbered from 1.
    Released,
    /// A pending entry. No id is pending twice in a group.
    Pending {
        /// The id of the entry, which the stream may no longer have.
        id: StreamId,
        /// When it was last delivered, in milliseconds since 1970.
        delivered_ms: u64,
        /// How often it was delivered.
        deliveries: u64,
    },
    /// The settings of a stream that uses `XADD IDMP`. They precede its messages, and come again
    /// after them, only then with the counters.
    Producers(Producers),
    /// A message that a stream remembers. Those of a producer follow each other, the oldest first.
    Message {
        /// Who has sent it.
        producer: Word,
        /// What identifies it among the messages of the producer.
        name: Word,
        /// The id of its entry, which the stream may no longer have.
        id: StreamId,
    },
    /// A piece of the value of a module's type.
    Module {
        /// The type.
        id: TypeId,
        /// About 256 KiB of its [fields](crate::module), or their rest.
        fields: Vec<u8>,
        /// Whether further pieces follow.
        more: bool,
    },
}
