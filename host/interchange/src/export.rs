//! Writes the keys, values and expiries of a cluster as JSON lines or as an RDB file, sorted by
//! database and key, and all as of one index. An import reads them back unchanged.
//!
//! An engine that has the command for exports lists its values itself, and the node runs that
//! command on one view of the tables. From any other engine, the node sends the stored records.
//! This works if it uses or publishes the layout `kv/1`, which `engines/kv-commands/src/record.rs`
//! describes. The layout never changes: another one would have another name or number.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, Read, Write};

use crate::encoding::show;
use crate::loss::{LeftOut, Loss, Losses, NotAllowed};
use crate::piece::{LIBRARY, Page, Piece, RDB_VALUE, UnknownForm};
use crate::spool::spool;
use crate::types::Types;
use bytes::Bytes;
use outboard_client::{BackupStream, Client, ClientError, KeyPrefix, Reply, TablesView};
use outboard_state::backup::{BackupError, BackupInfo, BackupReader};
use outboard_wire::command::EngineRecord;
use outboard_wire::limits::RAISED_VALUE_BYTES_MAX;
use outboard_wire::tables::TablesRequest;
pub use redis_rdb::Version as RdbVersion;
use redis_rdb::write::File as RdbFile;

/// The layouts that this module can read. The second is an older name of the first.
const LAYOUTS: [&str; 2] = ["kv/1", "kv-basic/1"];
/// The table with the clients' keys and values.
const RECORDS: u32 = 0;
/// Maximum length of the prefix that the node checks, in bytes. A request must be short.
const SENT_PREFIX_BYTES_MAX: usize = 512;
/// Maximum size of a page that an engine lists, in bytes. It may end with a field and a value that
/// both have the greatest length.
const PAGE_BYTES_MAX: usize = 3 * RAISED_VALUE_BYTES_MAX;
const FILE_BUFFER_BYTES: usize = 256 << 10;

/// The format of an export.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Format {
    /// A line of JSON for each piece.
    Jsonl,
    /// A snapshot for Redis or Valkey.
    Rdb(RdbVersion, Readers),
}

/// The servers that may load an RDB file.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Readers {
    /// Only those that encode streams as its version does.
    Known,
    /// Also later ones, which would crash on streams with values of certain lengths.
    AlsoLater,
}

/// What an export has written.
#[derive(Clone, Debug)]
pub struct Exported {
    /// The number of keys.
    pub records: u64,
    /// The number of libraries of functions.
    pub libraries: u64,
    /// The index of the last entry that the export includes.
    pub index: u64,
    /// The log's time at that entry, in milliseconds since 1970.
    pub time_ms: u64,
    /// The extensions that have, or have left, tables. These lines have nothing of them.
    pub extensions: BTreeSet<String>,
    /// What the keys have, and an RDB file cannot hold.
    pub left_out: Vec<LeftOut>,
}

/// Why an export has failed.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The engine has no command for exports, and its records cannot be read.
    #[error("the engine {engine} keeps its data in the layout {layout}, and export reads only {}", LAYOUTS[0])]
    Layout {
        /// The name of the engine.
        engine: String,
        /// The layout of its tables.
        layout: String,
    },
    /// The version of an RDB file cannot hold the hash with this key.
    #[error("fields of the hash {0} expire, which Redis 7.2 does not know and later servers store differently")]
    FieldExpiries(String),
    /// The stream with this key would crash some of the servers that may load the file.
    #[error("the stream {0} has a value of a length that Redis 7 and Redis 8.8 store differently, so one would crash")]
    DisputedLength(String),
    /// The file would lack something that the user has not allowed. It has no end.
    #[error(transparent)]
    NotAllowed(#[from] NotAllowed),
    /// The engine lists something unknown.
    #[error(transparent)]
    Form(#[from] UnknownForm),
    /// The bytes from the node are cut short, damaged, or of a newer format.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The file cannot be written.
    #[error(transparent)]
    Write(io::Error),
}

/// Asks a node for the keys with this prefix, in one database or in all. The response may have
/// further keys, which [`write()`] drops. With a view, they are as of its index.
pub async fn request(
    client: &Client,
    view: Option<TablesView>,
    types: Types,
    prefix: &[u8],
    database: Option<u8>,
) -> Result<BackupStream, ClientError> {
    let prefix = prefix[..prefix.len().min(SENT_PREFIX_BYTES_MAX)].to_vec();
    match (types, view) {
        (Types::Strings, None) => client.backup(Some(KeyPrefix { table: RECORDS, prefix })).await,
        (Types::All, None) => client.export(prefix, database).await,
        (Types::Strings, Some(view)) => {
            view.into_download(&TablesRequest::Backup(KeyPrefix { table: RECORDS, prefix })).await
        }
        (Types::All, Some(view)) => view.into_download(&TablesRequest::Export { prefix, database }).await,
    }
}

/// Whether the keys of this engine can be exported.
pub fn has_keys(engine: &EngineRecord, types: Types) -> bool {
    types == Types::All || LAYOUTS.contains(&engine.published_layout().base().to_string().as_str())
}

/// Turns the response to a [`request`] with the same types and prefix into a file.
pub fn write(
    source: &mut dyn Read,
    types: Types,
    prefix: &[u8],
    format: Format,
    allowed: Losses,
    target: &mut dyn Write,
) -> Result<Exported, ExportError> {
    let reader = BackupReader::open(source)?;
    if types == Types::Strings {
        check_layout(reader.info())?;
    }
    let mut target = BufWriter::with_capacity(FILE_BUFFER_BYTES, target);
    let exported = match format {
        Format::Jsonl => read_pieces(reader, types, prefix, &mut |piece, _| {
            writeln!(target, "{}", piece.to_json()).map_err(ExportError::Write)
        })?,
        Format::Rdb(version, readers) => {
            let mut file = RdbFile::begin(&mut target, version, &spool).map_err(ExportError::Write)?;
            let (mut incomplete_streams, mut is_incomplete) = (0, false);
            let mut foreign_keys = BTreeMap::new();
            let exported = read_pieces(reader, types, prefix, &mut |piece, length| {
                if let Some(name) = piece.module_type().filter(|_| piece.kind != RDB_VALUE) {
                    *foreign_keys.entry(name.to_owned()).or_default() += u64::from(piece.part == 0);
                    return Ok(());
                }
                let needs_producers = add(&mut file, piece, length, readers)?;
                is_incomplete |= needs_producers && !version.has_producers();
                incomplete_streams += u64::from(!piece.more && std::mem::take(&mut is_incomplete));
                Ok(())
            })?;
            // Without its end, no server loads what a pipe has received.
            let left_out = not_in_rdb(incomplete_streams, &foreign_keys);
            allowed.admit(&left_out)?;
            file.finish().map_err(ExportError::Write)?;
            let records = exported.records - foreign_keys.values().sum::<u64>();
            Exported { records, left_out, ..exported }
        }
    };
    target.into_inner().map(|_| exported).map_err(|error| ExportError::Write(error.into_error()))
}

/// Words what an RDB file lacks. `foreign_keys` has the number of keys for each type of a module.
fn not_in_rdb(incomplete_streams: u64, foreign_keys: &BTreeMap<String, u64>) -> Vec<LeftOut> {
    let mut left_out = Vec::new();
    if incomplete_streams > 0 {
        left_out.push(Loss::Streams.of(format!(
            "what XADD IDMP and XNACK have stored in {incomplete_streams} of the streams, because it needs --target \
             redis-8.8"
        )));
    }
    for (name, count) in foreign_keys {
        let keys = if *count == 1 { "key" } else { "keys" };
        let what = format!("{count} {keys} of type {name}, which the engine cannot write as Redis does");
        left_out.push(Loss::Types.of(what));
    }
    left_out
}

/// Adds a piece of a value with this length. Returns whether it has producers or released entries.
fn add(file: &mut RdbFile<'_>, piece: &Piece, length: u64, readers: Readers) -> Result<bool, ExportError> {
    let words: Vec<&[u8]> = piece.words().map(AsRef::as_ref).collect();
    let part = redis_rdb::write::Piece { kind: piece.kind.name.as_bytes(), length, words: &words, more: piece.more };
    if readers == Readers::AlsoLater && part.has_disputed_length() {
        return Err(ExportError::DisputedLength(show(&piece.key)));
    }
    file.add(piece.database.unwrap_or(0).into(), &piece.key, piece.expires_ms, part).map_err(|error| {
        match (error.raw_os_error(), error.kind()) {
            (None, io::ErrorKind::Unsupported) => ExportError::FieldExpiries(show(&piece.key)),
            (None, io::ErrorKind::InvalidData) => UnknownForm.into(),
            _ => ExportError::Write(error),
        }
    })?;
    Ok(part.needs_producers())
}

/// Passes each piece with the prefix to a function, with the length of its whole value.
fn read_pieces(
    mut reader: BackupReader<&mut dyn Read>,
    types: Types,
    prefix: &[u8],
    take: &mut dyn FnMut(&Piece, u64) -> Result<(), ExportError>,
) -> Result<Exported, ExportError> {
    let index = reader.info().index;
    let time_ms = reader.info().time_ms;
    let extensions = reader.info().layouts.iter().flat_map(|layout| layout.parts().skip(1));
    let extensions = extensions.map(|extension| extension.name).collect();
    let (mut records, mut libraries, mut page) = (0, 0, Vec::new());
    let mut write = |(piece, length): (Piece, u64)| {
        if !piece.key.starts_with(prefix) {
            return Ok(());
        }
        *(if piece.kind == LIBRARY { &mut libraries } else { &mut records }) += u64::from(piece.part == 0);
        take(&piece, length)
    };
    for record in reader.by_ref() {
        let (_, key, value) = record?;
        match types {
            Types::Strings => stored_string(key, &value, time_ms).map_or(Ok(()), |piece| write((piece, 0)))?,
            Types::All if !value.is_empty() && page.len() <= PAGE_BYTES_MAX => page.extend_from_slice(&value),
            Types::All => {
                let reply = Reply::parse(&std::mem::take(&mut page).into()).unwrap_or(Reply::Nil);
                Page::parse(reply)?.pieces.into_iter().try_for_each(&mut write)?;
            }
        }
    }
    Ok(Exported { records, libraries, index, time_ms, extensions, left_out: Vec::new() })
}

fn check_layout(info: &BackupInfo) -> Result<(), ExportError> {
    let mut layouts = info.layouts.iter().map(|layout| layout.base().to_string());
    let Some(layout) = layouts.find(|layout| !LAYOUTS.contains(&layout.as_str())) else { return Ok(()) };
    Err(ExportError::Layout { engine: info.engine.name.clone(), layout })
}

/// Reads a record of the layout `kv/1`, unless it has expired.
fn stored_string(key: Bytes, stored: &Bytes, now_ms: u64) -> Option<Piece> {
    let (value, expires_ms) = match stored.split_first()? {
        (1, rest) => {
            let (time, value) = rest.split_first_chunk()?;
            (value, Some(u64::from_le_bytes(*time)))
        }
        (_, value) => (value, None),
    };
    let is_live = expires_ms.is_none_or(|expires_ms| now_ms <= expires_ms);
    is_live.then(|| Piece::string(key, stored.slice_ref(value), expires_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn line(key: &'static [u8], stored: &[u8], now_ms: u64) -> Option<serde_json::Value> {
        stored_string(key.into(), &Bytes::copy_from_slice(stored), now_ms).map(|piece| piece.to_json())
    }

    #[test]
    fn a_line_has_the_expiry_and_any_bytes() {
        assert_eq!(
            line(b"a\n", b"\0\xff", 0),
            Some(json!({ "$type": "record", "key": { "utf8": "a\n" }, "value": { "base64": "/w==" } }))
        );
        let expiring = [&[1][..], &258u64.to_le_bytes(), b"v"].concat();
        assert_eq!(line(b"", &expiring, 258).expect("live")["expires_ms"], 258);
        assert_eq!(line(b"", &expiring, 259), None);
    }
}
