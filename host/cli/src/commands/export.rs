//! `export`: writes the keys, values and expiries of the cluster as JSON lines, sorted by database
//! and key, and all as of one index. `import` reads them back unchanged.
//!
//! An engine that has the command for exports lists its values itself, and the node runs that
//! command on one view of the tables. From any other engine, the node sends the stored records.
//! This works if it uses or publishes the layout `kv/1`, which `engines/kv-commands/src/record.rs`
//! describes. The layout never changes: another one would have another name or number.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use crate::code::Code;
use crate::commands::backup;
use crate::download::{Download, download, not_begun};
use crate::error::{CliError, unwritable};
use crate::global::Global;
use crate::hint::hint;
use crate::input::Encoding;
use crate::new_file::{NewFile, is_stdout};
use crate::output::Output;
use crate::piece::{Page, Piece};
use crate::value::Types;
use crate::{session, units};
use bytes::Bytes;
use clap::Args;
use outboard_client::{ClientError, KeyPrefix, Reply};
use outboard_node::backup::{BackupError, BackupInfo, BackupReader};
use outboard_wire::limits::LONG_VALUE_BYTES_MAX;
use serde_json::json;
use std::ffi::OsString;

/// The layouts that this module can read. The second is an older name of the first.
const LAYOUTS: [&str; 2] = ["kv/1", "kv-basic/1"];
/// The table with the clients' keys and values.
const RECORDS: u32 = 0;
/// Maximum length of the prefix that the node checks, in bytes. A request must be short.
const SENT_PREFIX_BYTES_MAX: usize = 512;
/// Maximum size of a page that an engine lists, in bytes. It may end with a field and a value that
/// both have the greatest length.
const PAGE_BYTES_MAX: usize = 3 * LONG_VALUE_BYTES_MAX;
const FILE_BUFFER_BYTES: usize = 256 << 10;

/// Flags of `export`.
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  outboard export users.jsonl --prefix user/
  outboard export - | jq -r .key.utf8
  outboard import users.jsonl

Each line is a document such as {\"key\":{\"utf8\":\"user/42\"},\"value\":{\"base64\":\"/wA=\"},\"expires_ms\":…}.
A collection has \"elements\" instead of a value, and may take several lines.")]
pub(crate) struct ExportArgs {
    /// File for the records, or - for stdout
    file: PathBuf,
    /// Export only keys that start with this prefix
    #[arg(long, default_value = "")]
    prefix: OsString,
    #[command(flatten)]
    encoding: Encoding,
}

pub(crate) async fn run(global: &Global, args: &ExportArgs, out: &mut Output) -> Result<(), CliError> {
    let file = &args.file;
    let prefix = if args.prefix.is_empty() { Vec::new() } else { args.encoding.read(&args.prefix)? };
    let target = NewFile::create(file)?;
    let client = session::connect(global).await?;
    let sent = prefix[..prefix.len().min(SENT_PREFIX_BYTES_MAX)].to_vec();
    let types = match Types::of(&client, global.timeout).await {
        // The node says which role an export needs.
        Err(ClientError::Forbidden(_)) => Types::Strings,
        types => types.map_err(|error| not_begun(error).with_context("nothing was exported"))?,
    };
    if global.database.is_some_and(|database| database != 0) {
        // This fails if the engine has no such database.
        client.command(["EXISTS", ""]).idempotent(true).await?;
    }
    let request = async {
        match types {
            Types::Strings => client.backup(Some(KeyPrefix { table: RECORDS, prefix: sent })).await,
            Types::All => client.export(sent, global.database).await,
        }
    };
    let bar = backup::bar(global, "export", Path::new(""));
    let exported = download(request, &bar, move |source| export(source, types, &prefix, target)).await;
    bar.finish_and_clear();
    let exported = exported.map_err(|error| error.with_context("nothing was exported"))?;
    let (exported, target) = exported.map_err(|error| match error {
        ExportError::Engine(error) => error,
        ExportError::Backup(error) => backup::unusable(file, error),
        // The reader of stdout may need only the first lines.
        ExportError::Write(error) if is_stdout(file) && error.kind() == io::ErrorKind::BrokenPipe => {
            CliError::new(Code::OutputClosed, "the output was closed")
        }
        ExportError::Write(error) => unwritable(file, &error),
    })?;
    target.finish()?;
    let Exported { records, index, time_ms } = exported;
    let text = format!("{}  {} records at index {index}", file.display(), units::thousands(records));
    let document = || {
        let file = file.display().to_string();
        json!({ "$type": "exported", "file": file, "records": records, "index": index, "time_ms": time_ms })
    };
    match (is_stdout(file), out.format().is_json()) {
        (true, true) => hint!("{}", document()),
        (true, false) => hint!("{text}"),
        (false, true) => out.document(&document())?,
        (false, false) => out.line(text)?,
    }
    Ok(())
}

struct Exported {
    /// The number of keys.
    records: u64,
    index: u64,
    time_ms: u64,
}

enum ExportError {
    /// The engine has another layout, or lists something unknown.
    Engine(CliError),
    Backup(BackupError),
    Write(io::Error),
}

impl From<BackupError> for ExportError {
    fn from(error: BackupError) -> ExportError {
        ExportError::Backup(error)
    }
}

fn export(source: Download, types: Types, prefix: &[u8], target: NewFile) -> Result<(Exported, NewFile), ExportError> {
    let mut reader = BackupReader::open(source)?;
    if types == Types::Strings {
        check_layout(reader.info())?;
    }
    let index = reader.info().index;
    let time_ms = reader.info().time_ms;
    let mut lines = BufWriter::with_capacity(FILE_BUFFER_BYTES, target);
    let (mut records, mut page) = (0, Vec::new());
    let mut write = |piece: Piece| {
        if !piece.key.starts_with(prefix) {
            return Ok(());
        }
        records += u64::from(piece.part == 0);
        writeln!(lines, "{}", piece.to_json()).map_err(ExportError::Write)
    };
    for record in reader.by_ref() {
        let (_, key, value) = record?;
        match types {
            Types::Strings => stored_string(key, &value, time_ms).map_or(Ok(()), &mut write)?,
            Types::All if !value.is_empty() && page.len() <= PAGE_BYTES_MAX => page.extend_from_slice(&value),
            Types::All => {
                let reply = Reply::parse(&std::mem::take(&mut page).into()).unwrap_or(Reply::Nil);
                let pieces = Page::parse(reply).map_err(ExportError::Engine)?.pieces;
                pieces.into_iter().try_for_each(|(piece, _)| write(piece))?;
            }
        }
    }
    let target = lines.into_inner().map_err(|error| ExportError::Write(error.into_error()))?;
    Ok((Exported { records, index, time_ms }, target))
}

fn check_layout(info: &BackupInfo) -> Result<(), ExportError> {
    let mut layouts = info.layouts.iter().map(|layout| layout.base().to_string());
    let Some(other) = layouts.find(|layout| !LAYOUTS.contains(&layout.as_str())) else { return Ok(()) };
    let name = &info.engine.name;
    let message =
        format!("the engine {name} keeps its data in the layout {other}, and export reads only {}", LAYOUTS[0]);
    let help = "outboard scan --values -o jsonl, or: outboard backup save FILE";
    Err(ExportError::Engine(CliError::new(Code::EngineFailed, message).help(help)))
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
