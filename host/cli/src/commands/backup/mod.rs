//! `backup`: saves all data of a cluster to one file, checks such a file, and creates a new cluster
//! from it. `backup follow` keeps an archive instead, a directory from which any moment can be
//! restored. `outboard_node::backup` describes the formats.

mod archive;
mod follow;
mod log;
mod moment;
mod restore;
mod save;
mod source;

pub(super) use log::show_words;
pub(super) use moment::show as show_time;

use crate::error::{CliError, Code, unreadable};
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::units;
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use outboard_node::backup::{BackupError, BackupReader, BackupSummary};
use outboard_wire::client::engine_title;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const OTHER_COPY: &str = "use another copy of the backup, or an older one";

/// Subcommands of `backup`.
#[derive(Subcommand, Debug)]
pub(crate) enum BackupCommand {
    /// Save all data of the cluster to a file
    #[command(after_help = "\
Examples:
  outboard backup save nightly.obk
  outboard backup save - | zstd | ssh vault 'cat > nightly.obk.zst'

Writes continue while the backup is taken. It contains the data as of one index, the engine, and the
names and roles of the clients, but no keys, certificates, tokens or sessions. An existing file is
replaced when the new backup is complete.")]
    Save(save::SaveArgs),
    /// Keep a base backup and the log since then, so that any moment can be restored
    #[command(after_help = "\
Examples:
  outboard token create --client backup
  outboard backup follow /backups --keep 3d

Runs until it is stopped, and continues where it has stopped. It takes the role backup, or admin. The
directory holds all data and every write, but no private keys, certificates or tokens.")]
    Follow(follow::FollowArgs),
    /// List the entries around a time in a directory of `backup follow`
    #[command(after_help = "\
Examples:
  outboard backup log /backups --around 14:02 --command flushall
  outboard backup log /backups --around '2026-03-04 13:02:11Z' --limit 50

A time without a zone is in that of this machine, or of the variable TZ. To get the state before an
entry, restore until its index minus 1.")]
    Log(log::LogArgs),
    /// Check every byte of a backup, or of a directory of `backup follow`
    #[command(after_help = "\
Examples:
  outboard backup verify nightly.obk
  zstd -dc nightly.obk.zst | outboard backup verify -
  outboard backup verify /backups

Two backups of the same stored records have the same content hash, even if they come from different clusters.
For a directory, it prints the spans that can be restored, and names all gaps and damage.")]
    Verify(VerifyArgs),
    /// Create a new one-node cluster from a backup
    #[command(after_help = "\
Examples:
  outboard backup restore nightly.obk --data-dir n1
  outboard backup restore /backups --until '2026-03-04 14:02' --data-dir n1
  outboard start --data-dir n1

The new cluster has its own certificate authority and an admin context. Other nodes join it as usual.
Clients of the old cluster have to join again.")]
    Restore(restore::RestoreArgs),
}

/// Flags of `backup verify`.
#[derive(Args, Debug)]
pub(crate) struct VerifyArgs {
    /// File with the backup, also compressed with gzip; - for stdin; or a directory of `backup follow`
    file: PathBuf,
}

pub(crate) async fn run(global: &Global, command: BackupCommand, out: &mut Output) -> Result<(), CliError> {
    match command {
        BackupCommand::Save(args) => save::run(global, &args, out).await,
        BackupCommand::Follow(args) => follow::run(global, &args, out).await,
        BackupCommand::Log(args) => log::run(&args, out),
        BackupCommand::Verify(args) if args.file.is_dir() => archive::verify(&args.file, out),
        BackupCommand::Verify(args) => verify(global, &args.file, out),
        BackupCommand::Restore(args) => restore::run(global, args, out).await,
    }
}

fn verify(global: &Global, file: &Path, out: &mut Output) -> Result<(), CliError> {
    let bar = bar(global, "verify", file);
    let source = source::open(file, &bar, &Arc::default())?;
    let summary = BackupReader::open(source).and_then(BackupReader::verify);
    bar.finish_and_clear();
    report("backup_verified", file, &summary.map_err(|error| unusable(file, error))?, out)
}

/// Creates the progress bar. It is hidden if stderr is not a terminal.
pub(crate) fn bar(global: &Global, what: &str, file: &Path) -> ProgressBar {
    if global.quiet {
        return ProgressBar::hidden();
    }
    let length = std::fs::metadata(file).ok().filter(|metadata| metadata.is_file()).map(|metadata| metadata.len());
    let (bar, template) = match length {
        Some(length) => (ProgressBar::new(length), "{wide_bar} {bytes}/{total_bytes} {binary_bytes_per_sec} {eta}"),
        None => (ProgressBar::new_spinner(), "{spinner} {bytes} {binary_bytes_per_sec} {elapsed}"),
    };
    let style = ProgressStyle::with_template(&format!("{what} {template}"));
    bar.with_style(style.expect("the template is a constant that indicatif knows"))
}

/// Prints what a backup contains.
fn report(kind: &str, file: &Path, summary: &BackupSummary, out: &mut Output) -> Result<(), CliError> {
    if out.format().is_json() {
        return out.document(&document(kind, file, summary));
    }
    text(file, summary).into_iter().try_for_each(|line| out.line(line))
}

fn text(file: &Path, summary: &BackupSummary) -> [String; 2] {
    let BackupSummary { info, records, bytes, content_hash } = summary;
    let records = units::thousands(*records);
    let bytes = units::size(*bytes);
    let engine = engine_title(&info.engine);
    [
        format!("{}  {records} records at index {}, {bytes}, {engine}", file.display(), info.index),
        format!("content {content_hash}"),
    ]
}

fn document(kind: &str, file: &Path, summary: &BackupSummary) -> Value {
    let BackupSummary { info, records, bytes, content_hash } = summary;
    let clients = info.clients.iter().map(|(name, role)| json!({ "name": name, "role": role.name() }));
    json!({
        "$type": kind,
        "file": file.display().to_string(),
        "cluster": info.cluster,
        "index": json::id(info.index),
        "time_ms": json::id(info.time_ms),
        "records": json::id(*records),
        "bytes": json::id(*bytes),
        "content": content_hash,
        "engine": json::engine(&info.engine),
        "clients": clients.collect::<Vec<_>>(),
    })
}

/// Converts the error of a backup that cannot be read.
pub(crate) fn unusable(file: &Path, error: BackupError) -> CliError {
    let message = format!("{}: {error}", file.display());
    match error {
        BackupError::Io(error) if error.kind() == std::io::ErrorKind::InvalidData => {
            CliError::new(Code::BackupUnusable, format!("{}: {error}", file.display())).help(OTHER_COPY)
        }
        BackupError::Io(error) => unreadable(file, &error),
        BackupError::Newer(_) => crate::error::node::unknown_format(message, "use a newer version of outboard"),
        BackupError::Foreign => {
            CliError::new(Code::BackupUnusable, message).help("to make a backup, run: outboard backup save FILE")
        }
        BackupError::Cut { .. } | BackupError::Damaged { .. } => {
            CliError::new(Code::BackupUnusable, message).help(OTHER_COPY)
        }
    }
}
