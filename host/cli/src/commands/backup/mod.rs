//! `backup`: saves all data of a cluster to one file, checks such a file, and creates a new cluster
//! from it. `backup follow` keeps an archive instead, from which any moment can be restored.
//! `outboard_node::backup` describes the formats.
//!
//! | module | job |
//! | --- | --- |
//! | `node` | the flags of `start` for an archive and a restore |
//! | `resume` | restores from the archive that the node then continues |
//! | `save`, `follow`, `log`, `restore`, `slots` | the subcommands |
//! | `plan`, `sources`, `filter` | the settings of an archive; the nodes for `follow`; the selection of `log` |
//! | `revocations` | the users and clients after a restore to an earlier moment |
//! | `stored` | tells a backup from an archive |
//! | `moments` | the moments of an archive that several clusters have kept |
//! | `file`, `archive` | open, verify and describe a backup file and an archive |
//! | `bucket`, `keys` | reach object storage, and read the keys for encryption |
//! | `moment` | parses and prints times |
//! | `date_words`, `zone` | read the output of `date`, and the local time zone |

mod archive;
mod bucket;
mod date_words;
pub(super) mod file;
mod filter;
mod follow;
mod keys;
pub(super) mod log;
pub(super) mod moment;
mod moments;
pub(super) mod node;
mod plan;
mod restore;
pub(crate) mod resume;
mod revocations;
mod save;
mod slots;
mod sources;
mod stored;
mod zone;

use crate::error::CliError;
use crate::input::global::Global;
use crate::output::{Output, progress};
use clap::{Args, Subcommand};
use keys::IdentityArgs;
use outboard_node::backup::archive::Depth;
use std::path::PathBuf;
use std::sync::Arc;
use stored::Stored;

/// Subcommands of `backup`.
#[derive(Subcommand, Debug)]
pub(crate) enum BackupCommand {
    /// Save all data of the cluster to a file or to object storage
    #[command(after_help = "\
Examples:
  outboard backup save nightly.obk
  outboard backup save s3://backups/nightly.obk --encrypt-to age1…
  outboard backup save nightly.obk.gz && rsync nightly.obk.gz vault:

Writes continue while the backup is taken. It contains the data as of one index, the engine, the limits,
the audit trail, and the names and roles of the clients, but no private keys, certificates, tokens or sessions.
It needs the role backup or admin. An existing file is replaced when the new backup is complete, so name the
file instead of redirecting stdout to it.")]
    Save(save::SaveArgs),
    /// Keep an archive of full backups (bases) and the log, for point-in-time recovery
    #[command(after_help = "\
Examples:
  outboard token create --client backup
  outboard backup follow /backups --keep 3d
  outboard backup follow s3://backups/jobs --encrypt-to age1…

Runs until you stop it, and resumes at the next start. It needs the role backup or admin. The
archive holds all data and every write, but no private keys, certificates or tokens.
With `outboard start --archive`, the nodes do this themselves.")]
    Follow(follow::FollowArgs),
    /// List the archives of the cluster, and the moments that each can restore
    List,
    /// Add a new base to an archive now, and wait until it is stored
    Base(slots::BaseArgs),
    /// Stop watching an archive and keeping the log for it; its files stay
    Forget(slots::ForgetArgs),
    /// List the entries around a time in an archive
    #[command(after_help = "\
Examples:
  outboard backup log /backups --around 14:02 --command flushall
  outboard backup log /backups --key user:42 --within 1d
  outboard backup log /backups --around '2026-03-04 13:02:11Z' --limit 50

A time without a zone is in the local time zone, which the variable TZ can set. To get the state before an
entry, restore until its index minus 1.")]
    Log(log::LogArgs),
    /// Check every byte of a backup, or of an archive
    #[command(after_help = "\
Examples:
  outboard backup verify nightly.obk
  zstd -dc nightly.obk.zst | outboard backup verify -
  outboard backup verify /backups
  outboard backup verify s3://backups/jobs --identity key.txt

Two backups of the same stored records have the same content hash, even if they come from different clusters.
For an archive, it prints the spans that can be restored, and names all gaps and damage. It exits with 10
if the archive is intact, but its writer has stopped or lags.")]
    Verify(VerifyArgs),
    /// Create a new one-node cluster from a backup
    #[command(after_help = "\
Examples:
  outboard backup restore nightly.obk --data-dir n1
  outboard backup restore /backups --until '2026-03-04 14:02' --data-dir n1
  outboard backup restore s3://backups/jobs --identity key.txt --data-dir n1
  outboard start --data-dir n1

The new cluster has its own certificate authority and an admin context. Other nodes join it as usual.
Clients of the old cluster have to join again.")]
    Restore(restore::RestoreArgs),
}

impl BackupCommand {
    /// Whether the command goes on after failures, which an operator has to see without `-v`.
    pub(crate) fn logs_warnings(&self) -> bool {
        matches!(self, BackupCommand::Save(_) | BackupCommand::Follow(_))
    }
}

/// Flags of `backup verify`.
#[derive(Args, Debug)]
pub(crate) struct VerifyArgs {
    /// File with the backup, also compressed with gzip; - for stdin; a directory of `backup follow`; or
    /// either of them as s3://BUCKET/PATH
    file: PathBuf,
    #[command(flatten)]
    keys: IdentityArgs,
    /// Check an encrypted archive against its hashes, without decrypting it
    #[arg(long, conflicts_with = "identity")]
    without_key: bool,
    /// Accept an archive that nobody writes any more, such as a copy or that of a lost cluster
    #[arg(long)]
    allow_stale: bool,
}

pub(crate) async fn run(global: &Global, command: BackupCommand, out: &mut Output) -> Result<(), CliError> {
    match command {
        BackupCommand::Save(args) => save::run(global, &args, out).await,
        BackupCommand::Follow(args) => follow::run(global, &args, out).await,
        BackupCommand::List => slots::list(global, out).await,
        BackupCommand::Base(args) => slots::base(global, &args, out).await,
        BackupCommand::Forget(args) => slots::forget(global, &args, out).await,
        BackupCommand::Log(args) => log::run(&args, out),
        BackupCommand::Verify(args) => verify(&args, out),
        BackupCommand::Restore(args) => restore::run(args, out).await,
    }
}

fn verify(VerifyArgs { file, keys, without_key, allow_stale }: &VerifyArgs, out: &mut Output) -> Result<(), CliError> {
    let bar = progress::transfer("verify", Some(file));
    let depth = if *without_key { Depth::Hashes } else { Depth::Content };
    match Stored::open(file, keys, &bar, &Arc::default())? {
        Stored::Backup(source) => file::verify(file, source, &bar, out),
        Stored::Archive(opened) => archive::verify(file, opened, depth, *allow_stale, &bar, out),
    }
}
