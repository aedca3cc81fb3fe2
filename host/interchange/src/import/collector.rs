//! Gathers the elements of one Redis key into pieces of bounded size, for files and servers alike.

use std::io::{self, Read};
use std::time::{SystemTime, UNIX_EPOCH};

use super::sink::{Event, Sink, weight};
use crate::encoding::show;
use crate::piece::{BITMAP, EXPIRING_HASH, Kind, Piece, STREAM_PENDING, STREAM_PRODUCERS};
use crate::types::Types;
use bytes::Bytes;
use outboard_wire::limits::{KEY_BYTES_MAX, RAISED_VALUE_BYTES_MAX};
use redis_rdb::Producers;
pub(super) use redis_rdb::read::TooLong;

const _: () = assert!(redis_rdb::read::WORD_BYTES_MAX == RAISED_VALUE_BYTES_MAX);

/// A piece ends after this many elements.
const PIECE_ELEMENTS: usize = 512;
/// A piece ends when its elements take this much memory, in bytes.
const PIECE_BYTES: usize = 256 << 10;
/// Maximum total length of the words of an element, in bytes: a field of a hash and its value.
pub(super) const ELEMENT_BYTES_MAX: usize = 2 * RAISED_VALUE_BYTES_MAX;
/// Maximum number of names and values in an entry of a stream.
pub(super) const ENTRY_WORDS_MAX: usize = 1 << 16;
/// Size of a range of a long string, in bytes.
pub(super) const RANGE_BYTES: u64 = 512 << 10;

/// A key, a value, or a part of an element.
pub(super) type Word = Result<Bytes, TooLong>;

/// Reads a word of this length, or skips it if it is too long for any argument.
pub(super) fn read_word(source: &mut impl Read, length: u64) -> io::Result<Word> {
    redis_rdb::read::read_word(source, length).map(|word| word.map(Bytes::from))
}

pub(super) fn word(number: impl ToString) -> Bytes {
    number.to_string().into()
}

pub(super) fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// Returns a key, or why the cluster cannot hold it.
pub(super) fn check_key(key: Word) -> Result<Bytes, String> {
    match key {
        Ok(key) if key.len() <= KEY_BYTES_MAX => Ok(key),
        Ok(key) => Err(format!("{}: a key is longer than {KEY_BYTES_MAX} bytes", show(&key))),
        Err(TooLong) => Err(format!("a key is longer than {KEY_BYTES_MAX} bytes")),
    }
}

/// Whether a piece with this many elements, which take this many bytes of memory, must end.
pub(super) fn is_full(elements: usize, bytes: usize) -> bool {
    elements >= PIECE_ELEMENTS || bytes >= PIECE_BYTES
}

/// Which keys of a Redis are imported.
#[derive(Copy, Clone)]
pub(super) struct Scope {
    pub(super) types: Types,
    /// Whether the target names the one database to write.
    pub(super) has_one_database: bool,
    /// The one database that the user wants. The others are not read, and not missed.
    pub(super) only: Option<u64>,
}

impl Scope {
    pub(super) fn ignores(self, number: u64) -> bool {
        self.only.is_some_and(|only| only != number)
    }

    /// Returns the `database` of the pieces from a database, or `None` if it is left out.
    pub(super) fn database(self, number: u64) -> Option<Option<u8>> {
        if let Some(only) = self.only {
            return (number == only).then_some(None);
        }
        match u8::try_from(number).ok()? {
            0 => Some(None),
            number => (self.types == Types::All && !self.has_one_database).then_some(Some(number)),
        }
    }
}

/// The names and values of a stream's entry. It stops growing when no command could hold it.
#[derive(Default)]
pub(super) struct Fields {
    words: Vec<Bytes>,
    bytes: usize,
    is_too_long: bool,
}

impl Fields {
    pub(super) fn push(&mut self, word: Word) {
        match word {
            Ok(word) if self.bytes + word.len() <= ELEMENT_BYTES_MAX && self.words.len() < ENTRY_WORDS_MAX => {
                self.bytes += word.len();
                self.words.push(word);
            }
            Ok(_) | Err(TooLong) => self.is_too_long = true,
        }
    }

    /// The words of an element of a stream.
    pub(super) fn into_element(self, id: Bytes) -> impl Iterator<Item = Word> {
        let count = if self.is_too_long { Err(TooLong) } else { Ok(word(self.words.len())) };
        [Ok(id), count].into_iter().chain(self.words.into_iter().map(Ok))
    }
}

/// A key that is being read. After it was refused, it ignores everything.
pub(super) struct Collector {
    sink: Sink,
    at: u64,
    piece: Piece,
    bytes: usize,
    /// Whether the header says something that no piece has carried yet.
    has_news: bool,
}

impl Collector {
    /// Begins with an empty first piece.
    pub(super) fn new(sink: &Sink, at: u64, piece: Piece) -> Collector {
        Collector { sink: sink.clone(), at, piece, bytes: 0, has_news: false }
    }

    pub(super) fn key(&self) -> &Bytes {
        &self.piece.key
    }

    pub(super) fn kind(&self) -> &'static Kind {
        self.piece.kind
    }

    /// Where to report something about this key.
    pub(super) fn sink(&self) -> &Sink {
        &self.sink
    }

    /// Replaces the header of the current piece and of the following ones.
    pub(super) fn set_header(&mut self, header: Vec<Bytes>) {
        (self.piece.header, self.has_news) = (header, true);
    }

    /// Continues with pieces of another kind, or with another header.
    pub(super) fn section(&mut self, kind: &'static Kind, header: &[Bytes]) {
        if self.piece.kind == kind && self.piece.header == header {
            return;
        }
        self.flush();
        (self.piece.kind, self.piece.header, self.has_news) = (kind, header.to_vec(), kind != STREAM_PENDING);
    }

    /// Continues with the messages that a stream remembers for `XADD IDMP`.
    pub(super) fn begin_producers(&mut self, Producers { duration_s, size_max, added, duplicates }: Producers) {
        self.section(STREAM_PRODUCERS, &[duration_s, size_max, added, duplicates].map(word));
    }

    /// Sends what was gathered so far.
    pub(super) fn flush(&mut self) {
        if self.has_news || !self.piece.elements.is_empty() {
            self.send_part();
        }
    }

    pub(super) fn push(&mut self, element: impl IntoIterator<Item = Word>) {
        let Ok(element) = element.into_iter().collect::<Result<Vec<Bytes>, TooLong>>() else {
            return self.refuse(&format!("an element is longer than {RAISED_VALUE_BYTES_MAX} bytes"));
        };
        self.bytes += weight(&element);
        self.piece.elements.push(element);
        if is_full(self.piece.elements.len(), self.bytes) {
            self.send_part();
        }
    }

    /// Adds a field of a hash. From the first expiry on, the pieces have the kind that carries them.
    pub(super) fn push_field(&mut self, field: Word, value: Word, expires_ms: Option<u64>) {
        if expires_ms.is_some() && self.piece.kind != EXPIRING_HASH {
            self.piece.kind = EXPIRING_HASH;
            self.piece.elements.iter_mut().for_each(|element| element.push(Bytes::new()));
        }
        let expiry = (self.piece.kind == EXPIRING_HASH).then(|| Ok(expires_ms.map(word).unwrap_or_default()));
        self.push([field, value].into_iter().chain(expiry));
    }

    /// Skips a field of a hash that has expired.
    pub(super) fn skip_field(&self, field: &[u8], expires_ms: u64) {
        self.sink.expired((self.piece.database, self.piece.key.clone()), Some(field), expires_ms);
    }

    /// Turns the key into a string of more than 1 MiB, which is written in ranges, or refuses it.
    pub(super) fn begin_long_string(&mut self, length: u64, types: Types) {
        self.piece.kind = BITMAP;
        self.set_header(vec![word(length)]);
        if types == Types::Strings {
            self.refuse(&format!("its value of {length} bytes is too long"));
        }
    }

    /// Adds a range of a long string.
    pub(super) fn push_range(&mut self, offset: u64, bytes: Bytes) {
        if bytes.iter().any(|byte| *byte != 0) {
            self.push([Ok(word(offset)), Ok(bytes)]);
        }
    }

    pub(super) fn refuse(&mut self, why: &str) {
        let (key, is_begun) = (&self.piece.key, self.piece.part > 0);
        let what = format!("{}: {why}", show(key));
        let abandoned = is_begun.then(|| (self.piece.database, key.clone()));
        std::mem::replace(&mut self.sink, Sink::discarding()).send(Event::Refused { at: self.at, what, abandoned });
    }

    pub(super) fn is_ignored(&self) -> bool {
        self.sink.is_discarding()
    }

    /// Sends the last piece. A collection without elements does not exist.
    pub(super) fn finish(self) {
        if self.piece.part > 0 || !self.piece.elements.is_empty() || !self.piece.header.is_empty() {
            self.sink.piece(self.at, self.piece);
        } else {
            self.sink.empty(&self.piece.key);
        }
    }

    fn send_part(&mut self) {
        let elements = std::mem::take(&mut self.piece.elements);
        self.sink.piece(self.at, Piece { elements, more: true, ..self.piece.clone() });
        self.piece.part += 1;
        (self.bytes, self.has_news) = (0, false);
    }
}
