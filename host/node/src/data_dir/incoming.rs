//! A snapshot on the disk of its receiver. The records become sorted files as they arrive, so a node
//! needs room for one copy, and the installation is a rename (`store/FORMAT.md`).
//!
//! Invariants: there is one snapshot at a time. It never fills the disk. A crash at any point leaves
//! the node in its previous state.

use super::damaged_tables::DamagedTables;
use super::disk_space::{NodeDisk, bytes_in};
use bytes::Bytes;
use outboard_raft::SnapshotMeta;
use outboard_replica::offer::{OfferAnswer, Reception, Room};
use outboard_state::Halt;
use outboard_state::snapshot::StagedFrames;
use outboard_state::state_machine::{Applied, StateMachine};
use outboard_store::{DiskStore, StagedTables, Staging, Store, StoreError};
use outboard_wire::status::DiskSpace;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedMutexGuard, oneshot};

/// Minimum time between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// The right to use the place for a snapshot. If an interrupted transfer may have left parts there,
/// it holds the time of the interruption.
pub(crate) type Turn = OwnedMutexGuard<Option<Instant>>;

/// The place for a snapshot, which the task that receives it shares with the event loop.
pub(crate) struct Incoming {
    pub(crate) store: Arc<DiskStore>,
    pub(crate) set_aside: DamagedTables,
    disk: NodeDisk,
    turn: Arc<tokio::sync::Mutex<Option<Instant>>>,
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

    fn space(&self) -> io::Result<DiskSpace> {
        self.disk.elsewhere("tables").map_or_else(|| self.disk.measure(0), Ok)
    }

    fn bytes(&self) -> u64 {
        bytes_in(&self.store.staging_path())
    }

    /// Adds one part of a snapshot. After a failure, the earlier parts stay unless the disk is full.
    pub(crate) fn write_part(
        &self,
        mut staging: Staging,
        frames: impl Iterator<Item = Bytes>,
        report: impl Fn(Reception),
    ) -> Result<Staging, String> {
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
        match staging.append(&mut StagedFrames::new(frames)) {
            Ok(()) => Ok(staging),
            Err(error) if is_full || matches!(error, StoreError::Full { .. }) => {
                drop(staging);
                self.discard();
                report(Reception::Outgrown(bytes));
                Err("the disk has no room for the rest of the snapshot".into())
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Deletes what was received. The caller has the turn.
    pub(crate) fn discard(&self) {
        if let Err(error) = self.store.discard_staging() {
            tracing::warn!(%error, "cannot delete a snapshot that is not needed");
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
        drop(incoming.write_part(store.stage(1, 7).expect("opens"), frames.into_iter(), report));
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
}
