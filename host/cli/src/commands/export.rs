//! `export`: writes the keys, values and expiries of the cluster to a file or to stdout.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use crate::commands::backup;
use crate::error::{CliError, Code, unwritable};
use crate::hint::hint;
use crate::input::Encoding;
use crate::input::global::Global;
use crate::output::Output;
use crate::output::new_file::{NewFile, is_stdout};
use crate::remote::download::{download, not_begun};
use crate::remote::session;
use crate::units;
use clap::Args;
use outboard_client::ClientError;
use outboard_interchange::export::{self, ExportError, Exported};
use outboard_interchange::types::Types;
use serde_json::json;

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
    let mut target = NewFile::create(file)?;
    let client = session::connect(global).await?;
    let types = match Types::of(&client, global.timeout).await {
        // The node says which role an export needs.
        Err(ClientError::Forbidden(_)) => Types::Strings,
        types => types.map_err(|error| not_begun(error).with_context("nothing was exported"))?,
    };
    if global.database.is_some_and(|database| database != 0) {
        // This fails if the engine has no such database.
        client.command(["EXISTS", ""]).idempotent(true).await?;
    }
    let requested = prefix.clone();
    let request = export::request(&client, types, &requested, global.database);
    let write = move |mut source| export::write(&mut source, types, &prefix, &mut target).map(|done| (done, target));
    let bar = backup::bar(global, "export", Path::new(""));
    let exported = download(request, &bar, write).await;
    bar.finish_and_clear();
    let exported = exported.map_err(|error| error.with_context("nothing was exported"))?;
    let (exported, target) = exported.map_err(|error| not_exported(file, error))?;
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

fn not_exported(file: &Path, error: ExportError) -> CliError {
    match error {
        ExportError::Layout { .. } => CliError::new(Code::EngineFailed, error.to_string())
            .help("outboard scan --values -o jsonl, or: outboard backup save FILE"),
        ExportError::Form(error) => error.into(),
        ExportError::Backup(error) => backup::unusable(file, error),
        // The reader of stdout may need only the first lines.
        ExportError::Write(error) if is_stdout(file) && error.kind() == io::ErrorKind::BrokenPipe => {
            CliError::new(Code::OutputClosed, "the output was closed")
        }
        ExportError::Write(error) => unwritable(file, &error),
    }
}
