//! The ids and the records of cursors.

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Field, Random, ReadAccess, Result, Store, View};

use crate::index::Index;
use crate::index::layout::{self, CURSOR_CHUNKS, CURSOR_HEADS, CURSOR_MARK, CURSOR_REQUESTS};

/// Maximum number of cursors of an index, as in RediSearch.
pub(crate) const CURSORS_MAX: usize = 128;
/// The number of pages that ids tell apart.
const SEQUENCES: u64 = 1 << 16;
/// Ids stay below 2^53, so that a double holds them.
const BASES: u64 = (1 << 53) / SEQUENCES;

/// What a client knows of a cursor.
#[derive(Copy, Clone)]
pub(super) struct Id {
    /// It is random, and names the records.
    pub(super) base: u64,
    /// It changes with each page, so that a client that has missed a page gets an error.
    sequence: u64,
}

impl Id {
    pub(super) fn first(mut random: Random) -> Id {
        Id { base: 1 + random.below(BASES - 1), sequence: 0 }
    }

    /// The id of a cursor that has moved at least once.
    pub(super) fn after(base: u64, moves: u64) -> Id {
        Id { base, sequence: 1 + moves % (SEQUENCES - 1) }
    }

    pub(super) fn of(number: i64) -> Id {
        let number = number.cast_unsigned();
        Id { base: number / SEQUENCES, sequence: number % SEQUENCES }
    }

    pub(super) fn number(self) -> u64 {
        self.base * SEQUENCES + self.sequence
    }

    /// Whether it asks for the next page. The first id always does, because the id of a cursor never
    /// changes in RediSearch, and clients may rely on that.
    pub(super) fn continues(self, head: &Head) -> bool {
        self.sequence == 0 || head.moves > 0 && self.sequence == Id::after(self.base, head.moves).sequence
    }
}

/// The state of a cursor.
#[derive(Field, Copy, Clone, Default)]
pub(super) struct Head {
    /// The number of pages after the first one.
    pub(super) moves: u64,
    /// The number of rows that have reached LIMIT.
    pub(super) passed: u64,
    /// The number of rows of a page.
    pub(super) count: u64,
    pub(super) idle_ms: u64,
    /// The first time at which it no longer exists.
    pub(super) expires_ms: u64,
    /// The number of chunks of its buffer.
    pub(super) chunks: u32,
    pub(super) next: Offset,
}

/// Where an element of a buffer begins.
#[derive(Field, Copy, Clone, Default)]
pub(super) struct Offset {
    pub(super) chunk: u32,
    pub(super) byte: u32,
}

/// The cursors of an index.
#[derive(Copy, Clone)]
pub(super) struct Cursors {
    table: u32,
}

pub(super) fn encode(record: &impl Field) -> Vec<u8> {
    let mut bytes = Vec::new();
    record.write(&mut bytes, Encoding::Compact);
    bytes
}

fn decode<T: Field>(bytes: &[u8]) -> T {
    T::read(&mut &*bytes, Encoding::Compact).expect("a record of a cursor has the layout search/3")
}

fn key(kind: u8, base: u64) -> Vec<u8> {
    [&[kind][..], &base.to_be_bytes()].concat()
}

fn chunk_key(base: u64, chunk: u32) -> Vec<u8> {
    [&key(CURSOR_CHUNKS, base)[..], &chunk.to_be_bytes()].concat()
}

impl Cursors {
    pub(super) fn of(index: &Index) -> Cursors {
        Cursors { table: index.table }
    }

    /// Returns a number that stays the same only as long as the documents keep their ids.
    pub(super) fn mark(self, view: &View<'_>) -> Option<u64> {
        view.get(self.table, &[CURSOR_MARK]).map(|bytes| decode(&bytes))
    }

    /// Every other record of cursors comes after this one.
    pub(super) fn put_mark(self, store: &mut Store<'_>) {
        store.report_layout(layout::THIRD);
        store.put(self.table, &[CURSOR_MARK], &encode(&store.view().moment().index));
    }

    pub(super) fn remove_mark(self, store: &mut Store<'_>) {
        store.remove(self.table, &[CURSOR_MARK]);
    }

    /// Returns the bases and heads of all cursors, with the expired ones.
    pub(super) fn heads(self, view: &View<'_>) -> Vec<(u64, Head)> {
        let base = |key: &[u8]| u64::from_be_bytes(*key.last_chunk().expect("a base has 8 bytes"));
        view.prefixed(self.table, &[CURSOR_HEADS]).map(|(key, head)| (base(&key), decode(&head))).collect()
    }

    pub(super) fn count(self, view: &View<'_>) -> usize {
        self.heads(view).iter().filter(|(_, head)| head.expires_ms > view.now_ms()).count()
    }

    pub(super) fn check_room(self, view: &View<'_>) -> Result<()> {
        if self.count(view) < CURSORS_MAX {
            return Ok(());
        }
        let advice = "read them to their end, or remove them with FT.CURSOR DEL";
        Err(format!("ERR the index has {CURSORS_MAX} open cursors, which is the limit; {advice}").into())
    }

    /// Returns the head of a cursor, also if that has expired.
    pub(super) fn head(self, view: &View<'_>, base: u64) -> Option<Head> {
        view.get(self.table, &key(CURSOR_HEADS, base)).map(|bytes| decode(&bytes))
    }

    pub(super) fn open_head(self, view: &View<'_>, base: u64) -> Option<Head> {
        self.head(view, base).filter(|head| head.expires_ms > view.now_ms())
    }

    pub(super) fn put_head(self, store: &mut Store<'_>, base: u64, head: &Head) {
        store.put(self.table, &key(CURSOR_HEADS, base), &encode(head));
    }

    /// Returns the query of a cursor, and the arguments after it.
    pub(super) fn request(self, view: &View<'_>, base: u64) -> (Vec<u8>, Vec<Vec<u8>>) {
        decode(&view.get(self.table, &key(CURSOR_REQUESTS, base)).expect("a cursor has a request"))
    }

    pub(super) fn put_request(self, store: &mut Store<'_>, base: u64, encoded: &[u8]) {
        store.put(self.table, &key(CURSOR_REQUESTS, base), encoded);
    }

    pub(super) fn chunk(self, view: &View<'_>, base: u64, chunk: u32) -> Option<Vec<u8>> {
        view.get(self.table, &chunk_key(base, chunk))
    }

    /// Replaces the buffer of a cursor, and lets its head point to the beginning.
    pub(super) fn replace_buffer(self, store: &mut Store<'_>, base: u64, head: &mut Head, chunks: &[Vec<u8>]) {
        for (number, chunk) in (0..).zip(chunks) {
            store.put(self.table, &chunk_key(base, number), chunk);
        }
        for number in chunks.len() as u32..head.chunks {
            store.remove(self.table, &chunk_key(base, number));
        }
        head.chunks = chunks.len() as u32;
        head.next = Offset::default();
    }

    pub(super) fn remove(self, store: &mut Store<'_>, base: u64, head: &Head) {
        for number in 0..head.chunks {
            store.remove(self.table, &chunk_key(base, number));
        }
        store.remove(self.table, &key(CURSOR_REQUESTS, base));
        store.remove(self.table, &key(CURSOR_HEADS, base));
    }
}
