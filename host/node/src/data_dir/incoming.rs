//! A snapshot on the disk of its receiver. It arrives as sorted files, or as records that become
//! sorted files at once. So a node needs room for one copy, and the installation is a rename
//! (`store/FORMAT.md`).
//!
//! Invariants: there is one snapshot at a time. It never fills the disk. A crash at any point leaves
//! the node in its previous state.

use super::damaged_tables::DamagedTables;
use super::disk_space::{NodeDisk, bytes_in};
use bytes::Bytes;
use outboard_raft::SnapshotMeta;
use outboard_replica::offer::{OfferAnswer, Reception, Room};
use outboard_state::Halt;
use outboard_state::snapshot::{END, StagedFrames};
use outboard_state::state_machine::{Applied, StateMachine};
use outboard_store::{DiskStore, FilePosition, IncomingFiles, StagedTables, Staging, Store, StoreError};
use outboard_wire::catch_up::SnapshotReply;
use outboard_wire::status::DiskSpace;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedMutexGuard, oneshot};

/// Minimum time between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

const _: () = assert!(END == IncomingFiles::END, "the parts of both forms end with the same byte");

/// How a snapshot is sent.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Form {
    /// The sender's sorted files, with their garbage.
    Files,
    /// Only the current records. That takes several times the CPU time.
    Records,
}

/// The right to use the place for a snapshot. If an interrupted transfer may have left parts there,
/// it holds the time of the interruption.
pub(crate) type Turn = OwnedMutexGuard<Option<Instant>>;

/// The place for a snapshot, which the task that receives it shares with the event loop.
pub(crate) struct Incoming {
    pub(crate) store: Arc<DiskStore>,
    pub(crate) set_aside: DamagedTables,
    disk: NodeDisk,
    turn: Arc<tokio::sync::Mutex<Option<Instant>>>,
    /// Whether files from another node were invalid, and no snapshot has arrived since.
    has_rejected_files: AtomicBool,
    /// Where the core's answer to an offer goes.
    pub(crate) answer: Slot<oneshot::Sender<OfferAnswer>>,
    /// A complete snapshot, until the core has decided about it.
    pub(crate) staged: Slot<Staged>,
}

/// Passes one value between a task and the event loop.
pub(crate) struct Slot<T>(Mutex<Option<T>>);

impl<T> Slot<T> {
    pub(crate) fn put(&self, value: T) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(value);
    }

    pub(crate) fn take(&self) -> Option<T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl Incoming {
    /// The place in this data directory. Deletes the chunks that earlier releases kept in `incoming`.
    pub(crate) fn open(dir: &Path, store: Arc<DiskStore>, disk: NodeDisk) -> Incoming {
        if let Err(error) = std::fs::remove_dir_all(dir.join("incoming"))
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot delete the directory `incoming`, which is no longer used");
        }
        Incoming {
            set_aside: DamagedTables::in_dir(dir),
            disk,
            turn: Arc::new(store.staging_path().exists().then(Instant::now).into()),
            store,
            has_rejected_files: AtomicBool::new(false),
            answer: Slot(Mutex::new(None)),
            staged: Slot(Mutex::new(None)),
        }
    }

    /// Returns `None` while a snapshot is being received or installed.
    pub(crate) fn try_turn(&self) -> Option<Turn> {
        self.turn.clone().try_lock_owned().ok()
    }

    /// Measures the space for a snapshot. It may use an eighth of the reserve, so that a node of a
    /// full cluster can be replaced by one with the same disk. With less, the node would take no
    /// entries afterwards (`replica/src/core/duties/health/own.rs`).
    pub(crate) fn room(&self) -> io::Result<Room> {
        let DiskSpace { free, reserve, .. } = self.space()?;
        let (tables, set_aside) = (self.store.bytes_on_disk(), self.set_aside.bytes());
        Ok(Room { free: free + self.bytes(), margin: reserve / 8 * 7, tables, set_aside })
    }

    /// Whether a new snapshot should come as files of this size, in bytes. They must leave room
    /// for the merges that remove their garbage.
    pub(crate) fn wants_files(&self, bytes: u64) -> bool {
        let fits = |room: Room| bytes.saturating_add(bytes / 4) <= room.free.saturating_sub(room.margin);
        !self.has_rejected_files.load(Ordering::Relaxed) && self.room().is_ok_and(fits)
    }

    fn space(&self) -> io::Result<DiskSpace> {
        self.disk.elsewhere("tables").map_or_else(|| self.disk.measure(0), Ok)
    }

    fn bytes(&self) -> u64 {
        bytes_in(&self.store.staging_path())
    }

    /// Opens the tables for a snapshot with this applied index, with what has arrived of it before.
    pub(crate) fn begin(&self, form: Form, id: u64, applied: u64) -> Result<Arriving, StoreError> {
        Ok(match form {
            Form::Files => Arriving::Files(self.store.stage_files(id, applied)?),
            Form::Records => Arriving::Records { staging: self.store.stage(id, applied)?, is_complete: false },
        })
    }

    /// Completes the tables after the last part.
    pub(crate) fn finish(&self, arriving: Arriving) -> Result<StagedTables, StoreError> {
        self.has_rejected_files.store(false, Ordering::Relaxed);
        match arriving {
            Arriving::Files(files) => files.finish(),
            Arriving::Records { staging, .. } => staging.finish(),
        }
    }

    /// Adds one part of a snapshot. After a failure, the earlier parts stay unless the disk is full.
    pub(crate) fn write_part(
        &self,
        arriving: Arriving,
        frames: impl Iterator<Item = Bytes>,
        report: impl Fn(Reception),
    ) -> Result<Arriving, String> {
        let mut reported: Option<Instant> = None;
        let (mut bytes, mut is_full) = (0, false);
        let frames = frames.map(|frame| {
            let DiskSpace { free, reserve, .. } = self.space()?;
            is_full = free < reserve / 4 * 3 + frame.len() as u64;
            if is_full || reported.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
                (bytes, reported) = (self.bytes(), Some(Instant::now()));
                report(Reception::Advanced(bytes));
            }
            if is_full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(frame) }
        });
        match self.append(arriving, frames) {
            Ok(arriving) => Ok(arriving),
            Err(error) if is_full || matches!(error, StoreError::Full { .. }) => {
                self.discard();
                report(Reception::Outgrown(bytes));
                Err("the disk has no room for the rest of the snapshot".into())
            }
            Err(error) => Err(error.to_string()),
        }
    }

    fn append(
        &self,
        arriving: Arriving,
        mut frames: impl Iterator<Item = io::Result<Bytes>>,
    ) -> Result<Arriving, StoreError> {
        match arriving {
            Arriving::Files(files) => {
                let mut is_cut = false;
                let appended = files.append(&mut std::iter::from_fn(|| {
                    let frame = frames.next().and_then(Result::ok);
                    is_cut = frame.is_none();
                    frame
                }));
                if !is_cut && matches!(appended, Err(StoreError::Snapshot { .. })) {
                    self.has_rejected_files.store(true, Ordering::Relaxed);
                }
                appended.map(Arriving::Files)
            }
            Arriving::Records { mut staging, .. } => {
                let before = staging.last();
                staging.append(&mut StagedFrames::new(frames))?;
                Ok(Arriving::Records { is_complete: staging.last() == before, staging })
            }
        }
    }

    /// Deletes what was received. The caller has the turn.
    pub(crate) fn discard(&self) {
        if let Err(error) = self.store.discard_staging() {
            tracing::warn!(%error, "cannot delete a snapshot that is not needed");
        }
    }
}

/// The tables of a snapshot while its parts arrive.
pub(crate) enum Arriving {
    Files(IncomingFiles),
    /// A part without records completes them.
    Records {
        staging: Staging,
        is_complete: bool,
    },
}

impl Arriving {
    /// Whether the last part has arrived.
    pub(crate) fn is_complete(&self) -> bool {
        match self {
            Arriving::Files(files) => files.is_complete(),
            Arriving::Records { is_complete, .. } => *is_complete,
        }
    }

    /// Whether anything has arrived.
    pub(crate) fn has_begun(&self) -> bool {
        match self {
            Arriving::Files(files) => files.position() != FilePosition::default(),
            Arriving::Records { staging, .. } => staging.last().is_some(),
        }
    }

    /// The reply that asks for the next part.
    pub(crate) fn request(&self) -> SnapshotReply {
        match self {
            Arriving::Files(files) => {
                let FilePosition { files, bytes } = files.position();
                SnapshotReply::ContinueFiles { files, bytes }
            }
            Arriving::Records { staging, .. } => {
                SnapshotReply::Continue { after: staging.last().map(|(table, key)| (table.0, key.to_vec())) }
            }
        }
    }
}

/// A complete snapshot that is ready to be installed.
pub(crate) enum Staged {
    /// On this node's disk.
    Tables { store: Arc<DiskStore>, tables: StagedTables, _turn: Turn },
    /// In memory, for the simulator.
    Frames(Vec<Bytes>),
}

impl Staged {
    /// Replaces the tables and the state of `machine`.
    pub(crate) fn install(self, machine: &mut StateMachine, meta: &SnapshotMeta) -> Result<Applied, Halt> {
        match self {
            Staged::Tables { store, tables, _turn } => {
                store.switch_to(tables)?;
                machine.on_installed(meta)
            }
            Staged::Frames(frames) => machine.install(meta, StagedFrames::records(frames.into_iter().map(Ok))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_state::snapshot::read_out;
    use outboard_store::{Options, Table};
    use std::cell::Cell;

    /// Receives a part with one record. Returns whether it was stored, whether the snapshot has
    /// outgrown the disk, and whether its directory is left.
    fn receive(reserve: u64, change: impl FnOnce(&mut Vec<Bytes>)) -> (bool, bool, bool) {
        let dir = tempfile::tempdir().expect("a directory");
        let store = Arc::new(DiskStore::open(dir.path().join("tables"), Options::default()).expect("opens"));
        let incoming = Incoming::open(dir.path(), store.clone(), NodeDisk::new(dir.path(), Some(reserve)));
        let mut frames = Vec::new();
        let take = |frame| {
            frames.push(frame);
            true
        };
        read_out([Ok((Table::engine(1, 0), "key".into(), "value".into()))].into_iter(), take).expect("memory");
        change(&mut frames);
        let is_outgrown = Cell::new(false);
        let report = |reception| is_outgrown.set(matches!(reception, Reception::Outgrown(_)));
        drop(incoming.write_part(incoming.begin(Form::Records, 1, 7).expect("opens"), frames.into_iter(), report));
        let is_left = store.staging_path().exists();
        (store.stage(1, 7).expect("opens").last().is_some(), is_outgrown.get(), is_left)
    }

    #[test]
    fn a_part_is_stored_only_if_it_is_whole_and_intact_and_leaves_most_of_the_reserve() {
        assert_eq!(receive(0, |_| ()), (true, false, true));
        assert_eq!(receive(0, |frames| frames.truncate(1)), (false, false, true));
        assert_eq!(receive(0, |frames| frames[0] = frames[0].to_ascii_uppercase().into()), (false, false, true));
        assert_eq!(receive(1 << 60, |_| ()), (false, true, false));
    }

    #[test]
    fn records_are_wanted_if_files_would_not_fit_or_were_invalid_but_not_after_an_interruption() {
        let dir = tempfile::tempdir().expect("a directory");
        let store = Arc::new(DiskStore::open(dir.path().join("tables"), Options::default()).expect("opens"));
        let incoming = Incoming::open(dir.path(), store, NodeDisk::new(dir.path(), Some(0)));
        let begin = |form| incoming.begin(form, 1, 7).expect("opens");
        assert!(incoming.wants_files(1_000) && !incoming.wants_files(u64::MAX));
        assert!(incoming.write_part(begin(Form::Files), std::iter::empty(), drop).is_err());
        assert!(incoming.wants_files(1_000));
        assert!(incoming.write_part(begin(Form::Files), std::iter::once("invalid".into()), drop).is_err());
        assert!(!incoming.wants_files(1_000));
        incoming.finish(begin(Form::Records)).expect("finishes");
        assert!(incoming.wants_files(1_000));
    }
}
