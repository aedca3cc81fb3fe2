//! The stored form of one field of a spilled table: its key and then its value.
//!
//! Each is a byte for its kind, and then:
//!
//! | kind | contents |
//! | --- | --- |
//! | 0, any value but a string or an object | its [`Word`] in 8 bytes, little-endian |
//! | 1, a string | its length and its bytes |
//! | 2, an object or a long string of the image | its position among the table's shared values |
//! | 3, a table | its metatable or nil, its array, its nodes, and the end of its free nodes |
//!
//! A node is a key, a value, and the position of the next node plus 1. `codec.rs` encodes numbers.

use crate::codec::{Reader, put_bytes, put_number};
use crate::machine::heap::Heap;
use crate::machine::strings::Strings;
use crate::machine::table::{Node, Table};
use crate::machine::value::{Val, Word};

const SCALAR: u8 = 0;
const STRING: u8 = 1;
const SHARED: u8 = 2;
const TABLE: u8 = 3;

/// Maximum length of a record in bytes.
const RECORD_BYTES_MAX: usize = 1 << 20;
/// A table that needs more bytes than this is not part of a record, so it can spill itself.
const TABLE_BYTES_MAX: usize = 16 << 10;
/// A string with more bytes than this is not copied into any number of records.
const SHORT_BYTES_MAX: usize = 256;
/// The deepest nesting of tables in a record.
const DEPTH_MAX: u32 = 32;

/// Returns the bytes with which the record of a key begins, unless such a key never spills.
pub(super) fn key(key: Word, strings: &Strings) -> Option<Vec<u8>> {
    // The interpreter looks for metamethods without loading.
    if key.is_object() || key.string().is_some_and(|string| strings.get(string).starts_with(b"__")) {
        return None;
    }
    let mut out = Vec::new();
    put_plain(&mut out, if key.float() == 0.0 { Word::of_number(0.0) } else { key }, strings);
    Some(out)
}

/// Returns the [`key`] with which a record begins.
pub(super) fn key_of(record: &[u8]) -> &[u8] {
    let mut reader = Reader(record);
    match reader.array() {
        [STRING] => reader.bytes(),
        _ => reader.take(size_of::<u64>()),
    };
    &record[..record.len() - reader.0.len()]
}

/// Appends a value that is no object.
fn put_plain(out: &mut Vec<u8>, word: Word, strings: &Strings) {
    if let Some(string) = word.string() {
        out.push(STRING);
        put_bytes(out, strings.get(string));
    } else {
        out.push(SCALAR);
        out.extend(word.bits().to_le_bytes());
    }
}

/// How a record can hold an object or a long string.
pub(super) enum Holding {
    /// As this position among the shared values.
    Shared(usize),
    /// As a copy, which is possible for a string or a table.
    Copy,
    Impossible,
}

/// Returns the record of a field, unless its value cannot stand alone.
pub(super) fn encode(key: &[u8], value: Word, heap: &Heap, hold: &mut dyn FnMut(Word) -> Holding) -> Option<Vec<u8>> {
    let end = if value.is_object() { key.len() + TABLE_BYTES_MAX } else { usize::MAX };
    let mut encoder = Encoder { heap, hold, out: key.to_vec(), end: end.min(RECORD_BYTES_MAX) };
    encoder.value(value, 0)?;
    Some(encoder.out)
}

struct Encoder<'a> {
    heap: &'a Heap,
    hold: &'a mut dyn FnMut(Word) -> Holding,
    out: Vec<u8>,
    /// Maximum length of `out`.
    end: usize,
}

impl Encoder<'_> {
    fn value(&mut self, word: Word, depth: u32) -> Option<()> {
        let is_long = word.string().is_some_and(|string| self.heap.strings.get(string).len() > SHORT_BYTES_MAX);
        let holding = if word.is_object() || is_long { (self.hold)(word) } else { Holding::Copy };
        match (holding, word.table()) {
            (Holding::Shared(position), _) => {
                self.out.push(SHARED);
                put_number(&mut self.out, position as u64);
            }
            (Holding::Copy, None) => put_plain(&mut self.out, word, &self.heap.strings),
            (Holding::Copy, Some(table)) if depth < DEPTH_MAX => self.table(&self.heap.tables[table], depth + 1)?,
            (Holding::Copy | Holding::Impossible, _) => return None,
        }
        (self.out.len() <= self.end).then_some(())
    }

    fn table(&mut self, table: &Table, depth: u32) -> Option<()> {
        self.out.push(TABLE);
        self.value(table.metatable.map_or(Val::Nil, Val::Table).into(), depth)?;

        put_number(&mut self.out, table.array.len() as u64);
        table.array.iter().try_for_each(|element| self.value(*element, depth))?;

        put_number(&mut self.out, table.nodes.len() as u64);
        for node in &table.nodes {
            // The position of such a key depends on the index that its object gets.
            if node.key.is_object() {
                return None;
            }
            self.value(node.key, depth)?;
            self.value(node.value, depth)?;
            put_number(&mut self.out, node.next.wrapping_add(1).into());
        }
        put_number(&mut self.out, table.free_end.into());
        Some(())
    }
}

/// Creates the key and the value of a record. It never collects.
pub(super) fn decode(record: &[u8], shared: &[Word], heap: &mut Heap) -> (Word, Word) {
    let mut decoder = Decoder { reader: Reader(record), shared, heap };
    (decoder.value(), decoder.value())
}

struct Decoder<'a> {
    reader: Reader<'a>,
    shared: &'a [Word],
    heap: &'a mut Heap,
}

impl Decoder<'_> {
    fn value(&mut self) -> Word {
        match self.reader.array() {
            [SCALAR] => Word::from_bits(u64::from_le_bytes(self.reader.array())),
            [STRING] => Val::Str(self.heap.strings.intern(self.reader.bytes())).into(),
            [SHARED] => self.shared[self.reader.number() as usize],
            [TABLE] => {
                let table = self.table();
                Val::Table(self.heap.add_table(table)).into()
            }
            [kind] => unreachable!("a record has no value of the kind {kind}"),
        }
    }

    fn table(&mut self) -> Table {
        let metatable = self.value().table();
        let array = (0..self.reader.number()).map(|_| self.value()).collect();
        let nodes = (0..self.reader.number()).map(|_| self.node()).collect();
        Table { array, nodes, free_end: self.reader.number() as u32, metatable, ..Table::default() }
    }

    fn node(&mut self) -> Node {
        Node { key: self.value(), value: self.value(), next: (self.reader.number() as u32).wrapping_sub(1) }
    }
}
