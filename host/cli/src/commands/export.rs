//! `export`: writes the keys, values and expiries of the cluster as JSON lines, sorted by key and
//! all as of one index. `import` reads them back unchanged.
//!
//! The records come directly from the engine's tables, because commands cannot return them all as
//! of one index. This works for engines that use or publish the layout `kv/1`, which
//! `engines/kv-commands/src/record.rs` describes. The layout never changes: another one would have
//! another name or number.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use crate::code::Code;
use crate::commands::backup;
use crate::download::{Download, download};
use crate::error::{CliError, unwritable};
use crate::global::Global;
use crate::hint::hint;
use crate::input::Encoding;
use crate::new_file::{NewFile, is_stdout};
use crate::output::Output;
use crate::{json, session, units};
use clap::Args;
use outboard_client::KeyPrefix;
use outboard_node::backup::{BackupError, BackupInfo, BackupReader};
use serde_json::{Value, json};
use std::ffi::OsString;

/// The layouts that this module can read. The second is an older name of the first.
const LAYOUTS: [&str; 2] = ["kv/1", "kv-basic/1"];
/// The table with the clients' keys and values.
const RECORDS: u32 = 0;
/// Maximum length of the prefix that the node checks, in bytes. A request must be short.
const SENT_PREFIX_BYTES_MAX: usize = 512;
const FILE_BUFFER_BYTES: usize = 256 << 10;

/// Flags of `export`.
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  outboard export users.jsonl --prefix user/
  outboard export - | jq -r .key.utf8
  outboard import users.jsonl

Each line is a document such as {\"key\":{\"utf8\":\"user/42\"},\"value\":{\"base64\":\"/wA=\"},\"expires_ms\":…}.")]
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
    let only = KeyPrefix { table: RECORDS, prefix: sent };
    let bar = backup::bar(global, "export", Path::new(""));
    let exported = download(&client, Some(only), &bar, move |source| export(source, &prefix, target)).await;
    bar.finish_and_clear();
    let exported = exported.map_err(|error| error.with_context("nothing was exported"))?;
    let (exported, target) = exported.map_err(|error| match error {
        ExportError::Layout(message) => CliError::new(Code::EngineFailed, message)
            .help("outboard scan --values -o jsonl, or: outboard backup save FILE"),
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
    records: u64,
    index: u64,
    time_ms: u64,
}

enum ExportError {
    /// The engine has another layout.
    Layout(String),
    Backup(BackupError),
    Write(io::Error),
}

impl From<BackupError> for ExportError {
    fn from(error: BackupError) -> ExportError {
        ExportError::Backup(error)
    }
}

fn export(source: Download, prefix: &[u8], target: NewFile) -> Result<(Exported, NewFile), ExportError> {
    let mut reader = BackupReader::open(source)?;
    check_layout(reader.info())?;
    let index = reader.info().index;
    let time_ms = reader.info().time_ms;
    let mut lines = BufWriter::with_capacity(FILE_BUFFER_BYTES, target);
    let mut records = 0;
    for record in reader.by_ref() {
        let (_, key, value) = record?;
        let Some(line) = key.starts_with(prefix).then(|| line(&key, &value, time_ms)).flatten() else { continue };
        writeln!(lines, "{line}").map_err(ExportError::Write)?;
        records += 1;
    }
    let target = lines.into_inner().map_err(|error| ExportError::Write(error.into_error()))?;
    Ok((Exported { records, index, time_ms }, target))
}

fn check_layout(info: &BackupInfo) -> Result<(), ExportError> {
    let other = info.layouts.iter().map(ToString::to_string).find(|layout| !LAYOUTS.contains(&layout.as_str()));
    match other {
        None => Ok(()),
        Some(other) => Err(ExportError::Layout(format!(
            "the engine {} keeps its data in the layout {other}, and export reads only {}",
            info.engine.name, LAYOUTS[0]
        ))),
    }
}

/// The line for a record of the engine, unless it has expired.
fn line(key: &[u8], stored: &[u8], now_ms: u64) -> Option<Value> {
    let (value, expires_ms) = match stored.split_first() {
        Some((1, rest)) => {
            let (time, value) = rest.split_first_chunk()?;
            (value, Some(u64::from_le_bytes(*time)))
        }
        Some((_, value)) => (value, None),
        None => return None,
    };
    let mut line = json!({ "$type": "record", "key": json::bytes(key), "value": json::bytes(value) });
    if let Some(expires_ms) = expires_ms {
        line["expires_ms"] = json::id(expires_ms);
    }
    expires_ms.is_none_or(|expires_ms| now_ms <= expires_ms).then_some(line)
}

#[cfg(test)]
mod tests {
    use super::*;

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
