//! Creates a new one-node cluster from a backup.
//!
//! The tables get the records of the backup and a fresh control state, as if the node had installed
//! a snapshot, and the log begins far beyond the index of the backup
//! ([`crate::history`]). Members that join later get everything in a snapshot, because
//! the log does not have it.
//!
//! Invariants: `node.toml` is written last, so the directory contains the whole data or no node.
//! Dropping an unfinished [`Restore`] deletes everything that it has written. If the process was
//! killed, the file `restoring` remains: no node starts in the directory, and the next restore
//! deletes what is there and begins again.

use super::archive::{Archive, ArchiveError};
use super::{BackupError, BackupInfo, BackupReader, BackupSummary};
use crate::data_dir::create::{DISKS, FirstNodeSetup, NodeSpec};
use crate::data_dir::fence::FOUNDED;
use crate::data_dir::folder::{AUTHORITY, FormError, IDENTITY, RESTORING, holds_node};
use crate::data_dir::private_folder::LOST_AND_FOUND;
use crate::error::StartError;
use crate::files::remove_leftover;
use outboard_identity::{ClusterId, Credentials};
use outboard_raft::{HardState, Membership, NodeId, Position, Term};
use outboard_replica::settings::RELEASED_LEVEL_MIN;
use outboard_state::component_store;
use outboard_state::control::{Allowance, AppliedState, Control, FullDisks, redis_users, returns};
use outboard_store::{DiskStore, Store, StoreError, Transaction};
use outboard_wal::{FileDisk, LockedLog, WalError};
use outboard_wire::FORMAT_LEVEL;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

const TABLES: &str = "tables";
const LOG: &str = "log";
const ENGINES: &str = "engines";
/// The tables on which the log of an archive is replayed.
const REPLAY: &str = "replay";
/// Everything that a restore writes, except [`RESTORING`].
const PARTS: [&str; 10] =
    [TABLES, LOG, ENGINES, REPLAY, IDENTITY, AUTHORITY, FOUNDED, "admin.toml", "admin.toml.new", "node.toml.new"];
/// The term of the last entry before the log begins. The first election begins the next term.
const TERM: Term = Term(1);

/// The highest index and time that a backup may have: 2^53, and the year 3000.
const INDEX_MAX: u64 = 1 << 53;
const TIME_MS_MAX: u64 = 32_503_680_000_000;

/// Whether a directory has what a restore has left, or is still writing.
pub fn has_begun_restore(dir: &Path) -> bool {
    dir.join(RESTORING).exists()
}

/// Why a backup could not be restored. Nothing is left of the attempt.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup cannot be used.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The moment of an archive cannot be restored.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The backup has only a part of the data.
    #[error("this file has only some of the records of its cluster")]
    Incomplete,
    /// The directory cannot be used, or the new cluster could not be created in it.
    #[error(transparent)]
    Form(#[from] FormError),
    /// The data could not be written.
    #[error(transparent)]
    Node(#[from] StartError),
}

/// A new one-node cluster that is being created from a backup.
#[derive(Debug)]
pub struct Restore {
    dir: PathBuf,
    /// Whether the directory existed before.
    existed: bool,
    /// `None` once the node is complete.
    setup: Option<FirstNodeSetup>,
    /// Holds the lock of [`RESTORING`].
    _marker: File,
}

impl Restore {
    /// Prepares a new or empty directory. It gets a new certificate authority, and credentials for
    /// the administrator.
    pub fn begin(dir: &Path, node: &NodeSpec) -> Result<Restore, FormError> {
        let existed = dir.exists();
        let marker = dir.join(RESTORING);
        let lock = |file: &File| file.try_lock().map_err(|_| FormError::NotEmpty(dir.to_owned()));
        if !holds_node(dir)
            && let Ok(left) = File::open(&marker)
        {
            // Another process may still be restoring.
            lock(&left)?;
            delete_parts(dir).map_err(|source| FormError::Io { path: dir.to_owned(), source })?;
        }
        let setup = FirstNodeSetup::begin(dir, node)?;
        let file = File::create(&marker).map_err(|source| FormError::Io { path: marker, source })?;
        lock(&file)?;
        Ok(Restore { dir: dir.to_owned(), existed, setup: Some(setup), _marker: file })
    }

    /// The id of the new cluster.
    pub fn cluster(&self) -> ClusterId {
        self.setup().cluster
    }

    /// Credentials for the operator's client. Save them before calling [`Restore::finish`].
    pub fn admin(&self) -> &Credentials {
        &self.setup().admin
    }

    fn setup(&self) -> &FirstNodeSetup {
        self.setup.as_ref().expect("only `finish` takes the setup, and it consumes the restore")
    }

    /// Writes all data of the backup to the directory.
    pub fn fill<R: Read>(&self, backup: BackupReader<R>) -> Result<BackupSummary, RestoreError> {
        let info = backup.info();
        if !info.is_complete {
            return Err(RestoreError::Incomplete);
        }
        if info.format_level > FORMAT_LEVEL {
            let text =
                format!("the backup needs format level {}, and this program has {FORMAT_LEVEL}", info.format_level);
            return Err(StartError::NewerFormat(text).into());
        }
        // The hashes protect against damage, but anyone can compute them.
        let is_possible = (1..=INDEX_MAX).contains(&info.index) && info.time_ms.max(info.behind_ms) <= TIME_MS_MAX;
        if !is_possible {
            return Err(BackupError::Damaged { what: "its index or time is impossible", piece_at: 0 }.into());
        }
        let position = Position { index: crate::history::first_index(outboard_raft::Index(info.index)), term: TERM };
        let engines = self.dir.join(ENGINES);
        component_store::save(&engines, &info.engine.digest, backup.engine())
            .map_err(|source| StartError::Folder { path: engines, source })?;
        let summary = self.install(backup, position)?;
        self.begin_log(position).map_err(|error| StartError::wal(error, &self.dir))?;
        Ok(summary)
    }

    /// Writes the data that an archive has at an index, or at its end, to the directory. `revise`
    /// can change the users and clients of that moment.
    pub fn replay(
        &self,
        archive: &Archive,
        until: Option<u64>,
        revise: impl FnOnce(&mut BackupInfo),
        is_stopped: &AtomicBool,
    ) -> Result<BackupSummary, RestoreError> {
        let path = self.dir.join(REPLAY);
        let failed = |source| StartError::Folder { path: path.clone(), source };
        std::fs::create_dir(&path).map_err(failed)?;
        let summary = archive.replay(until, revise, &path, is_stopped, |backup| self.fill(backup))?;
        std::fs::remove_dir_all(&path).map_err(failed)?;
        Ok(summary)
    }

    /// Writes the tables. They are durable on return.
    fn install<R: Read>(&self, mut backup: BackupReader<R>, position: Position) -> Result<BackupSummary, RestoreError> {
        let failed = |error| StartError::store(error, &self.dir);
        let store = DiskStore::open(self.dir.join(TABLES), outboard_store::Options::default()).map_err(failed)?;
        let control = control_records(&backup, position, &store).map_err(failed)?;
        let mut unusable = None;
        let mut records = control.into_iter().map(Ok).chain(backup.by_ref().map(|record| {
            record.map_err(|error| {
                let what = error.to_string();
                unusable = Some(error);
                StoreError::Snapshot { what }
            })
        }));
        let installed = store.install(position.index.0, &mut records);
        drop(records);
        match (installed, unusable) {
            (Ok(()), _) => Ok(backup.summary()),
            (Err(_), Some(error)) => Err(error.into()),
            (Err(error), None) => Err(failed(error).into()),
        }
    }

    /// Creates a log that begins after the data.
    fn begin_log(&self, position: Position) -> Result<(), WalError> {
        let disk = Box::new(FileDisk::new(self.dir.join(LOG)));
        let (mut wal, _) = LockedLog::open(disk, self.cluster().0, outboard_wal::Options::default())?.recover()?;
        wal.append(Some(&HardState { term: position.term, vote: None }), &[])?;
        wal.reset(position)?;
        wal.close()
    }

    /// Writes `node.toml`. From now on the directory contains a node.
    pub fn finish(mut self) -> Result<(), FormError> {
        let setup = self.setup.take().expect("only `finish` takes the setup, and it consumes the restore");
        if let Err(error) = setup.finish() {
            delete(&self.dir, self.existed);
            return Err(error);
        }
        // The file has no meaning beside node.toml.
        remove_leftover(&self.dir.join(RESTORING));
        Ok(())
    }
}

impl Drop for Restore {
    fn drop(&mut self) {
        if self.setup.is_some() {
            delete(&self.dir, self.existed);
        }
    }
}

/// The control state of the new cluster: its only member, the engine, the Redis users, the limits, the
/// returns and the audit trail.
fn control_records<R: Read>(
    backup: &BackupReader<R>,
    position: Position,
    store: &dyn Store,
) -> Result<Vec<(outboard_store::Table, bytes::Bytes, bytes::Bytes)>, StoreError> {
    let info = backup.info();
    let state = AppliedState {
        position,
        time_ms: info.time_ms,
        behind_ms: info.behind_ms,
        membership: Membership::of_voters([NodeId(1)]),
        active: Some(outboard_state::control::ActiveEngine {
            engine: info.engine.clone(),
            since: position.index.0,
            layouts: info.layouts.clone(),
        }),
        full_disks: FullDisks::default(),
        // The level rises as soon as the node runs. Until then, any release can start it.
        format_level: info.format_level.max(RELEASED_LEVEL_MIN),
        ..AppliedState::genesis(Membership::default())
    };
    let mut txn = Transaction::new(store.view());
    Control::default().stage(&info.engine, &mut txn)?;
    redis_users::restore(&info.redis_users, &mut txn)?;
    Allowance::restore(&backup.administration().limits, &mut txn)?;
    returns::restore(&backup.administration().returns, &mut txn)?;
    crate::audit::record_restore(info, &backup.administration().trail, position.index.0, &mut txn)?;
    state.save(&mut txn)?;
    let batch = txn.into_batch(position.index.0);
    let written = batch.writes().filter_map(|(table, key, value)| Some((table, key, value?)));
    let copy = bytes::Bytes::copy_from_slice;
    Ok(written.map(|(table, key, value)| (table, copy(key), copy(value))).collect())
}

/// Deletes what a restore has written, as far as possible.
fn delete(dir: &Path, existed: bool) {
    if let Err(error) = delete_parts(dir) {
        tracing::warn!(dir = %dir.display(), %error, "cannot delete the files of an incomplete restore");
        return;
    }
    if !existed {
        // The directory stays if it has other files by now.
        std::fs::remove_dir(dir).ok();
    }
}

fn delete_parts(dir: &Path) -> io::Result<()> {
    for name in PARTS.into_iter().chain([RESTORING]) {
        let path = dir.join(name);
        match if DISKS.contains(&name) { empty_disk(&path) } else { delete_entry(&path) } {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

fn delete_entry(path: &Path) -> io::Result<()> {
    if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) }
}

/// Deletes a directory. Of a link or a mount point, deletes only the content.
fn empty_disk(path: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_name() != LOST_AND_FOUND {
            delete_entry(&entry.path())?;
        }
    }
    std::fs::remove_dir(path).ok();
    Ok(())
}
