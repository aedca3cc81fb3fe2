//! `backup restore`: creates the data directory of a new one-node cluster from a backup, or from
//! a moment of an archive.

use super::archive;
use super::file::{Source, document, unusable};
use super::keys::IdentityArgs;
use super::moment::{self, Until};
use super::moments::Moments;
use super::revocations::Revocations;
use super::stored::Stored;
use crate::error::node::{not_formed, not_started};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::address;
use crate::node::new_node::{NewNode, check_vacant};
use crate::node::owner::KeepOwner;
use crate::output::{Output, json, progress};
use crate::units;
use clap::Args;
use indicatif::ProgressBar;
use outboard_identity::ClusterId;
use outboard_node::StartError;
use outboard_node::backup::archive::{Archive, ArchiveError};
use outboard_node::backup::{BackupReader, BackupSummary, Restore, RestoreError};
use outboard_node::formation::NodeSpec;
use outboard_wire::bulk::LogPoint;
use serde_json::json;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Maximum number of clients of the old cluster that are listed on stderr.
const CLIENTS_SHOWN_MAX: usize = 20;

/// Flags of `backup restore`.
#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// File with the backup, also compressed with gzip; - for stdin; a directory of `backup follow`; or
    /// either of them as s3://BUCKET/PATH
    file: PathBuf,
    #[command(flatten)]
    keys: IdentityArgs,
    /// Last moment to restore from an archive: an index, or a time such as 14:02,
    /// '2026-03-04 14:02:11.204+01:00', '10m ago' or the output of date [default: the newest]
    #[arg(long, value_name = "TIME|INDEX", value_parser = moment::parse_until)]
    until: Option<Until>,
    /// Also restore the Redis users, passwords and rights that were taken away after that moment
    #[arg(long, requires = "until")]
    restore_revoked_users: bool,
    /// New or empty data directory for the first node of the new cluster
    #[arg(long, env = "OUTBOARD_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,
    /// Address on which the node will listen [default: port 4410 on the address of this machine]
    #[arg(long, env = "OUTBOARD_LISTEN", value_name = "IP:PORT", value_parser = address::listener)]
    listen: Option<SocketAddr>,
    /// Address at which others will reach the node [default: the address that it listens on]
    #[arg(long, env = "OUTBOARD_ADVERTISE", value_name = "HOST:PORT", value_parser = address::node)]
    advertise: Option<String>,
    /// Name of the node [default: n1]
    #[arg(long, env = "OUTBOARD_NAME", value_name = "NAME")]
    name: Option<String>,
    /// Check the whole backup and the directory; create nothing
    #[arg(long)]
    dry_run: bool,
}

/// The help for an archive whose end cannot be decrypted.
const NEWEST_KEY: &str = "the end of the archive may revoke users, so add its key with --identity FILE; or add \
                          --restore-revoked-users";

/// What is restored.
enum Origin {
    File(Source),
    Archive {
        archive: Archive,
        /// The last index, unless that is the newest.
        until: Option<u64>,
        /// The archive of the last cluster, which knows what was revoked since.
        newest: Archive,
    },
}

impl Origin {
    fn new(stored: Stored, path: &Path, until: Option<Until>, bar: &ProgressBar) -> Result<Origin, CliError> {
        let all = match stored {
            Stored::Archive(archives) => bar.suspend(|| Moments::of(archives)),
            Stored::Backup(source) if until.is_none() => return Ok(Origin::File(source)),
            Stored::Backup(_) => {
                return Err(CliError::new(Code::Usage, format!("{} has only one moment", path.display()))
                    .help("leave out --until, or name an archive"));
            }
        };
        let newest = all.newest().clone();
        let Some(until) = until else { return Ok(Origin::Archive { archive: newest.clone(), until: None, newest }) };

        let failed = |error: ArchiveError| not_restored(path, error.into());
        let until = all.with_meaning(until).map_err(failed)?;
        let archive = all.at(until).map_err(failed)?.clone();
        if archive.cluster() != newest.cluster() {
            check_not_after(until, archive.last_until(u64::MAX).map_err(failed)?)?;
        }

        let index = match until {
            Until::Number(index) => index,
            Until::Time(time_ms) => {
                bar.suspend(|| hint!("restoring the state as of {}", moment::show(time_ms)));
                archive.index_at(time_ms).map_err(failed)?
            }
        };
        Ok(Origin::Archive { archive, until: Some(index), newest })
    }

    /// Reads what was revoked after the moment.
    fn revocations(&self, stop: &AtomicBool) -> Result<Revocations, ArchiveError> {
        match self {
            Origin::Archive { until: Some(_), newest, .. } => Revocations::read(newest, stop),
            Origin::Archive { until: None, .. } | Origin::File(_) => Ok(Revocations::default()),
        }
    }

    /// Reads all of it. With a directory, it fills that.
    fn restore(
        self,
        target: Option<(&Path, &NodeSpec)>,
        revocations: &mut Revocations,
        stop: &AtomicBool,
    ) -> Result<(Option<Restore>, BackupSummary), RestoreError> {
        let revise = |info: &mut _| revocations.apply(info);
        match (self, target) {
            (Origin::File(source), None) => Ok((None, BackupReader::open(source)?.verify()?)),
            (Origin::Archive { archive, until, .. }, None) => Ok((None, archive.rehearse(until, revise, stop)?)),
            (Origin::File(source), Some((dir, node))) => {
                // An unusable file is refused before anything is created.
                let backup = BackupReader::open(source)?;
                let restore = Restore::begin(dir, node)?;
                restore.fill(backup).map(|summary| (Some(restore), summary))
            }
            (Origin::Archive { archive, until, .. }, Some((dir, node))) => {
                let restore = Restore::begin(dir, node)?;
                restore.replay(&archive, until, revise, stop).map(|summary| (Some(restore), summary))
            }
        }
    }
}

/// Refuses a moment between the last one of a cluster and the first one of its successor.
fn check_not_after(until: Until, last: Option<LogPoint>) -> Result<(), CliError> {
    let is_before = |last: &LogPoint| match until {
        Until::Number(index) => last.index < index,
        Until::Time(time_ms) => last.time_ms < time_ms,
    };
    let Some(last) = last.filter(is_before) else { return Ok(()) };

    let text = format!("one cluster of the archive ends at {}, and the next begins later", archive::show(last));
    let help = format!("--until {} restores that end; outboard backup verify prints all spans", last.index);
    Err(CliError::new(Code::Input, text).help(help).with_context("nothing was restored"))
}

pub(super) async fn run(args: RestoreArgs, out: &mut Output) -> Result<(), CliError> {
    let RestoreArgs { file, keys, until, restore_revoked_users, data_dir, listen, advertise, name, dry_run } = args;
    let bar = progress::transfer("restore", Some(&file));
    let interrupted = Arc::new(AtomicBool::new(false));
    let origin = Origin::new(Stored::open(&file, &keys, &bar, &interrupted)?, &file, until, &bar)?;
    let is_archive = matches!(origin, Origin::Archive { .. });
    let node = NewNode { dir: &data_dir, listen, advertise, name }.founder();
    if dry_run {
        check_vacant(&data_dir)?;
    }
    let _owner = (!dry_run).then(|| KeepOwner::of(&data_dir));
    let dir = data_dir.clone();
    let address = node.address.clone();
    let stop = interrupted.clone();
    let source = file.clone();
    let explain = if dry_run { not_rehearsed } else { not_restored };
    let mut restoring = tokio::task::spawn_blocking(move || {
        let revocations = if restore_revoked_users { Ok(Revocations::default()) } else { origin.revocations(&stop) };
        let mut revocations = revocations.map_err(|error| {
            let lacks_key = matches!(error, ArchiveError::Key { .. });
            let error = explain(&source, error.into());
            if lacks_key { error.help(NEWEST_KEY) } else { error }
        })?;
        let restored = origin.restore((!dry_run).then_some((&dir, &node)), &mut revocations, &stop);
        restored.map(|done| (done, revocations)).map_err(|error| explain(&source, error))
    });
    let restored = tokio::select! {
        restored = &mut restoring => restored,
        _ = tokio::signal::ctrl_c() => {
            interrupted.store(true, Ordering::Relaxed);
            // The source may not respond. The next restore deletes what this one has left.
            tokio::select! {
                restored = &mut restoring => restored,
                _ = tokio::signal::ctrl_c() => std::process::exit(Code::Other.exit().into()),
            }
        }
    };
    bar.finish_and_clear();
    let ((restore, summary), revocations) = restored.expect("restoring a backup doesn't panic")?;
    if is_archive {
        hint!("the last entry is {} of {}", summary.info.index, moment::show(summary.info.time_ms));
    }
    revocations.tell();
    let (records, dir) = (units::thousands(summary.records), data_dir.display().to_string());
    let what = format!("{records} records from index {}", summary.info.index);
    let mut report = |line: String, cluster: Option<&str>| {
        let more = json!({ "new_cluster": cluster, "data_dir": dir, "dry_run": dry_run });
        let document = json::merged(document("backup_restored", &file, &summary), more);
        out.report([line, format!("content {}", summary.content_hash)], document)
    };
    let Some(restore) = restore else { return report(format!("would restore {what} in {dir}"), None) };
    let cluster = restore.cluster().to_string();
    finish(restore, &data_dir, &address, &summary)?;
    report(format!("cluster {cluster}  {what}  in {dir}"), Some(&cluster))?;
    hint!("next: outboard start --data-dir {}", data_dir.display());
    Ok(())
}

/// Restores for `start`. A signal ends the process, and the next start begins again. `before_start`
/// has the last word on the new cluster.
pub(super) fn for_start(
    file: &Path,
    keys: &IdentityArgs,
    until: Option<Until>,
    node: &NewNode<'_>,
    before_start: impl FnOnce(ClusterId) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let founder = node.founder();
    node.check_port(&founder.address)?;
    hint!("restoring {}", file.display());
    let bar = progress::transfer("restore", Some(file));
    let origin = Origin::new(Stored::open(file, keys, &bar, &Arc::default())?, file, until, &bar)?;
    let stop = AtomicBool::new(false);
    let mut revocations = origin.revocations(&stop).map_err(|error| not_restored(file, error.into()))?;
    let restored = origin.restore(Some((node.dir, &founder)), &mut revocations, &stop);
    bar.finish_and_clear();
    let (restore, summary) = restored.map_err(|error| not_restored(file, error))?;
    let records = units::thousands(summary.records);
    hint!(
        "restored {records} records; the last entry is {} of {}",
        summary.info.index,
        moment::show(summary.info.time_ms)
    );
    revocations.tell();

    let restore = restore.expect("a directory was given");
    before_start(restore.cluster())?;
    finish(restore, node.dir, &founder.address, &summary)
}

/// Makes a node of the filled directory, and describes its cluster.
fn finish(restore: Restore, dir: &Path, address: &str, summary: &BackupSummary) -> Result<(), CliError> {
    let cluster = restore.cluster().to_string();
    let known = NewNode::save_admin(dir, address, restore.admin())?;
    restore.finish().map_err(not_formed)?;
    NewNode::describe_cluster(dir, address, &cluster, known);
    let old = &summary.info.cluster;
    hint!("this is a second cluster beside {old}: if that one still runs, never give a client the addresses of both");
    name_clients(summary);
    Ok(())
}

/// Lists the clients that have to join again, with their roles.
fn name_clients(summary: &BackupSummary) {
    let clients = &summary.info.clients;
    if clients.is_empty() {
        return;
    }
    hint!("these clients of the old cluster need a new token each (outboard token create --client ROLE):");
    for (name, role) in clients.iter().take(CLIENTS_SHOWN_MAX) {
        hint!("  {name}  {role}");
    }
    if clients.len() > CLIENTS_SHOWN_MAX {
        hint!("  and {} more; outboard backup verify -o json lists all", clients.len() - CLIENTS_SHOWN_MAX);
    }
}

/// The error of a dry run, which writes only to the temporary directory.
fn not_rehearsed(file: &Path, error: RestoreError) -> CliError {
    let is_unwritten = matches!(
        error,
        RestoreError::Archive(ArchiveError::Io { .. })
            | RestoreError::Node(StartError::Full(_) | StartError::Storage(_) | StartError::Folder { .. })
    );
    let (error, dir) = (not_restored(file, error), tempfile::env::temp_dir());
    let help = format!("a dry run needs room for the data in {}; set TMPDIR to use another directory", dir.display());
    error.help_if(is_unwritten, help)
}

fn not_restored(file: &Path, error: RestoreError) -> CliError {
    match error {
        RestoreError::Backup(error) => unusable(file, error),
        RestoreError::Archive(error) => archive::unusable(file, error),
        RestoreError::Incomplete => CliError::new(Code::BackupUnusable, format!("{}: {error}", file.display())),
        RestoreError::Form(error) => not_formed(error),
        RestoreError::Node(error) => not_started(error),
    }
    .with_context("nothing was restored")
}

/// Lets the help of an error name the flags of `start` instead of those of `backup restore`.
pub(super) fn with_flags_of_start(mut error: CliError) -> CliError {
    let rename = |help: String| help.replace("--identity", "--restore-identity").replace("--until", "--restore-until");
    error.help = error.help.map(rename);
    error
}
