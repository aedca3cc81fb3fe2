//! Calls the optional interface `key-export` of an engine on one view, page after page, so
//! that all pages show the same moment. `BulkHeader::Export` describes the records that carry them.

use super::reader::{Reader, failed};
use bytes::Bytes;
use outboard_resp::Reply;
use outboard_sandbox::Sandbox;
use outboard_state::state_machine::Published;
use outboard_store::{RecordIter, StoreError, Table};
use outboard_wire::hooks::{ExportScope, FIRST_CURSOR_FOR_RDB, Hook, HookCall};

/// Makes the keys and values of records from a page.
type Convert = fn(Page) -> Result<Vec<(Bytes, Bytes)>, StoreError>;

/// Maximum size of the part of a page in one record, in bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// The replies of an engine to its command for exports.
pub(super) struct Pages {
    reader: Reader,
    database: u8,
    scope: ExportScope,
    prefix: Vec<u8>,
    /// `None` after the last page.
    cursor: Option<Bytes>,
    /// Whether the engine knows [`FIRST_CURSOR_FOR_RDB`].
    has_rdb_steps: bool,
}

/// A reply, and the pieces of values in it.
struct Page {
    reply: Bytes,
    pieces: Vec<Reply>,
}

impl Pages {
    /// Returns `None` if the active engine does not have the interface.
    pub(super) fn new(sandbox: &Sandbox, published: &Published, prefix: &[u8], database: Option<u8>) -> Option<Pages> {
        let component = published.component.as_ref()?;
        component.hook(Hook::ExportKeys).filter(|command| !command.writes)?;
        Some(Pages {
            has_rdb_steps: component.command(b"RDB.LOAD").is_some(),
            reader: Reader::new(sandbox, published)?,
            database: database.unwrap_or(0),
            scope: if database.is_some() { ExportScope::Database } else { ExportScope::All },
            prefix: prefix.to_vec(),
            cursor: Some(Bytes::new()),
        })
    }

    /// Asks for keys with parts as Redis saves them, if the engine can list that.
    pub(super) fn for_rdb(self) -> Pages {
        if self.has_rdb_steps { Pages { cursor: Some(FIRST_CURSOR_FOR_RDB.into()), ..self } } else { self }
    }

    /// The pages in numbered records.
    pub(super) fn into_chunks(self) -> RecordIter {
        let chunks = self.records(|Page { reply, .. }| {
            let chunks = reply.chunks(CHUNK_BYTES).map(|chunk| reply.slice_ref(chunk)).chain([Bytes::new()]);
            Ok(chunks.map(|chunk| (Bytes::new(), chunk)).collect())
        });
        Box::new(chunks.zip(0u64..).map(|(record, number)| {
            record.map(|(table, _, chunk)| (table, Bytes::copy_from_slice(&number.to_be_bytes()), chunk))
        }))
    }

    /// The keys as records of the layout `kv/1`, for programs that know no other export. They end
    /// with an error at the first key that this layout cannot hold.
    pub(super) fn into_strings(self) -> RecordIter {
        const REASON: &str = "a key is not a string of database 0, and the client's version exports only those";
        self.records(|page| {
            page.pieces.into_iter().map(string_record).collect::<Option<_>>().ok_or_else(|| failed(REASON))
        })
    }

    /// The pieces of the next page, unless the last one was read.
    pub(super) fn next_pieces(&mut self) -> Option<Result<Vec<Reply>, StoreError>> {
        self.cursor.take().map(|cursor| self.read(&cursor).map(|page| page.pieces))
    }

    fn records(mut self, convert: Convert) -> RecordIter {
        let pages = std::iter::from_fn(move || self.cursor.take().map(|cursor| self.read(&cursor).and_then(convert)));
        Box::new(pages.flat_map(|page| match page {
            Ok(records) => records.into_iter().map(|(key, value)| Ok((Table::engine(1, 0), key, value))).collect(),
            Err(error) => vec![Err(error)],
        }))
    }

    fn read(&mut self, cursor: &[u8]) -> Result<Page, StoreError> {
        let call = HookCall::ExportKeys { scope: self.scope, prefix: &self.prefix, cursor };
        let reply = self.reader.read(self.database, call.words())?;
        let parts = Reply::parse(&reply).ok().and_then(Reply::into_array).unwrap_or_default();
        let Ok([next, Reply::Array(pieces)]) = <[Reply; 2]>::try_from(parts) else {
            return Err(failed("the reply is not a cursor and a list"));
        };
        if next.as_bytes() == Some(cursor) {
            return Err(failed("the cursor does not advance"));
        }
        self.cursor = next.into_bytes();
        Ok(Page { reply, pieces })
    }
}

fn string_record(piece: Reply) -> Option<(Bytes, Bytes)> {
    let [database, key, kind, expires_ms, _, _, _, words] = <[Reply; 8]>::try_from(piece.into_array()?).ok()?;
    let value = words.into_array()?.pop()?.into_bytes()?;
    let record = match expires_ms.as_integer() {
        Some(expires_ms) => [&[1][..], &expires_ms.to_le_bytes(), &value].concat(),
        None => [&[0][..], &value].concat(),
    };
    (database.as_integer()? == 0 && kind.as_bytes()? == b"string").then_some((key.into_bytes()?, record.into()))
}
