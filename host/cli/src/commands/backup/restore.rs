//! `backup restore`: creates the data directory of a new one-node cluster from a backup.

use super::source::open;
use super::{bar, document, unusable};
use crate::error::node::{not_formed, not_started};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::address;
use crate::input::global::Global;
use crate::node::new_node::{NewNode, check_vacant};
use crate::node::owner::KeepOwner;
use crate::output::Output;
use crate::units;
use clap::Args;
use outboard_node::backup::{BackupReader, BackupSummary, Restore, RestoreError};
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
    /// File with the backup, also compressed with gzip, or - for stdin
    file: PathBuf,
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

pub(super) async fn run(global: &Global, args: RestoreArgs, out: &mut Output) -> Result<(), CliError> {
    let RestoreArgs { file, data_dir, listen, advertise, name, dry_run } = args;
    let bar = bar(global, "restore", &file);
    let interrupted = Arc::new(AtomicBool::new(false));
    let source = open(&file, &bar, &interrupted)?;
    let node = NewNode { dir: &data_dir, listen, advertise, name }.founder();
    if dry_run {
        check_vacant(&data_dir)?;
        let summary = BackupReader::open(source).and_then(BackupReader::verify);
        bar.finish_and_clear();
        return report(&file, &data_dir, &summary.map_err(|error| unusable(&file, error))?, None, out);
    }
    let _owner = KeepOwner::of(&data_dir);
    let dir = data_dir.clone();
    let address = node.address.clone();
    let mut restoring = tokio::task::spawn_blocking(move || {
        // An unusable file is refused before anything is created.
        let backup = BackupReader::open(source)?;
        let restore = Restore::begin(&dir, &node)?;
        restore.fill(backup).map(|summary| (restore, summary))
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
    let (restore, summary) =
        restored.expect("restoring a backup doesn't panic").map_err(|error| not_restored(&file, error))?;
    let cluster = restore.cluster().to_string();
    let known = NewNode::save_admin(&data_dir, &address, restore.admin())?;
    restore.finish().map_err(not_formed)?;
    report(&file, &data_dir, &summary, Some(&cluster), out)?;
    out.flush()?;
    NewNode::describe_cluster(&data_dir, &address, &cluster, known);
    hint!("next: outboard start --data-dir {}", data_dir.display());
    let old = &summary.info.cluster;
    hint!("this is a second cluster beside {old}: if that one still runs, never give a client the addresses of both");
    name_clients(&summary);
    Ok(())
}

/// Prints the result. Without the id of a new cluster, nothing was created.
fn report(
    file: &Path,
    dir: &Path,
    summary: &BackupSummary,
    cluster: Option<&str>,
    out: &mut Output,
) -> Result<(), CliError> {
    if out.format().is_json() {
        let mut document = document("backup_restored", file, summary);
        document["new_cluster"] = json!(cluster);
        document["data_dir"] = json!(dir.display().to_string());
        document["dry_run"] = json!(cluster.is_none());
        return out.document(&document);
    }
    let records = units::thousands(summary.records);
    let index = summary.info.index;
    let dir = dir.display();
    match cluster {
        Some(cluster) => out.line(format!("cluster {cluster}  {records} records from index {index}  in {dir}"))?,
        None => out.line(format!("would restore {records} records from index {index} in {dir}"))?,
    }
    out.line(format!("content {}", summary.content_hash))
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

fn not_restored(file: &Path, error: RestoreError) -> CliError {
    match error {
        RestoreError::Backup(error) => unusable(file, error),
        RestoreError::Incomplete => CliError::new(Code::BackupUnusable, format!("{}: {error}", file.display())),
        RestoreError::Form(error) => not_formed(error),
        RestoreError::Node(error) => not_started(error),
    }
    .with_context("nothing was restored")
}
