//! Repair of a damaged log: reports what is still known about it and replaces it with a new log.
//!
//! The caller knows what its tables hold. The log does not need entries that the tables hold
//! durably. If all other entries can be read, nothing is lost. Otherwise the node has lost data
//! that it had acknowledged. This is recorded before anything is given up, and the damaged files
//! are kept until the node has recovered the data.
//!
//! The new log starts with a single segment, whose number is two higher than the last one. The
//! segment and its first batch are durable before it gets its name, so a crash leaves the damaged
//! log or the new one. Tests: `tests/wal/mending.rs`.

use std::collections::{BTreeSet, VecDeque};

use outboard_raft::{Entry, HardState, Index, Position};

use crate::catalog::Catalog;
use crate::data_loss::{DataLoss, LossRecord};
use crate::error::WalError;
use crate::reader::Reader;
use crate::record::{self, BatchHeader, BatchKind, SEGMENT_HEADER_BYTES};
use crate::recover::{Recovered, remove};
use crate::salvage::{BatchRun, Salvage};
use crate::segment::Segments;
use crate::wal::{Wal, next_loss_id};

/// Number of epochs to skip, because the damaged log may have had epochs of which nothing is
/// readable.
const EPOCHS_SKIPPED: u64 = 256;
/// Number of bytes of entries to copy at a time.
const COPY_BYTES: usize = 4 << 20;

/// The intact end of a damaged log.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct IntactTail {
    /// Position before the first entry of the tail.
    pub after: Position,
    /// Position of the last entry in the log.
    pub last: Position,
    /// The last appended hard state.
    pub hard_state: HardState,
}

/// A log in which durable data is damaged or missing. Dropping the value leaves the log unchanged.
pub struct DamagedLog {
    segments: Segments,
    ids: BTreeSet<u32>,
    obsolete_files: Vec<String>,
    loss_record: Option<LossRecord>,
    error: WalError,
    salvage: Salvage,
}

impl DamagedLog {
    pub(crate) fn inspect(
        segments: Segments,
        run: (u32, u32),
        ids: BTreeSet<u32>,
        obsolete_files: Vec<String>,
        loss_record: Option<LossRecord>,
        error: WalError,
    ) -> Result<DamagedLog, WalError> {
        let salvage = Salvage::of(&segments, run.0, run.1)?;
        Ok(DamagedLog { segments, ids, obsolete_files, loss_record, error, salvage })
    }

    /// Returns the error that describes the first damage: the file, the offset and the cause.
    pub fn error(&self) -> &WalError {
        &self.error
    }

    /// Gives up on the log and returns the error that describes the damage.
    pub fn into_error(self) -> WalError {
        self.error
    }

    /// Returns the last readable position before the damage.
    pub fn before(&self) -> Option<Position> {
        self.salvage.before
    }

    /// Returns the end of the log, if it is known for certain.
    pub fn tail(&self) -> Option<IntactTail> {
        self.salvage.proven_tail().map(|BatchRun { catalog, .. }| IntactTail {
            after: catalog.floor(),
            last: catalog.last(),
            hard_state: catalog.hard_state,
        })
    }

    /// Reads the entries after an index. There are none if the first is not in [`DamagedLog::tail`].
    pub fn entries_after(&self, after: Index) -> impl Iterator<Item = Result<Entry, WalError>> {
        let tail = self.salvage.proven_tail();
        let reader = tail.map(|tail| Reader::new(&tail.segments, &tail.catalog, self.segments.disk.as_ref()));
        reader.into_iter().flat_map(move |reader| reader.entries_after(after))
    }

    /// Returns the newest readable hard state. If [`DamagedLog::tail`] returns `None`, a newer one
    /// may have been lost.
    pub fn hard_state(&self) -> HardState {
        self.salvage.hard_state
    }

    /// Returns an earlier recorded loss from which the node has not recovered yet.
    pub fn data_loss(&self) -> Option<DataLoss> {
        self.loss_record.and_then(LossRecord::pending)
    }

    /// Replaces the log by a new one that starts after `base`, a position that the tables hold
    /// durably. Copies the entries after `base` if they are readable.
    ///
    /// Set `lost` if acknowledged data is missing, now or from an earlier loss. The loss is then
    /// recorded with the number `at`, as in [`Wal::record_loss`], and with `last_durable`, the
    /// position where the log ended if that is known.
    ///
    /// The change is durable on return. A crash leaves the damaged log, or the new one together
    /// with the record of the loss.
    pub fn repair(
        self,
        base: Position,
        hard_state: HardState,
        at: u64,
        lost: bool,
        last_durable: Option<Position>,
    ) -> Result<(Wal, Recovered), WalError> {
        let DamagedLog { segments, ids, obsolete_files, loss_record, error: _, salvage } = self;
        let loss = DataLoss { loss_id: next_loss_id(loss_record, at), last_durable };
        remove(&segments, &obsolete_files)?;
        let epoch = (salvage.epoch + EPOCHS_SKIPPED).max(if lost { loss.epoch_min() } else { 0 });
        let mut wal = replace(segments, ids, Catalog::starting_after(base, base, hard_state), epoch, loss)?;
        if let Some(tail) = salvage.into_tail().filter(|tail| tail.catalog.position(base.index) == Some(base)) {
            copy_entries(&mut wal, &tail, base.index)?;
        }
        if !lost {
            wal.clear_loss()?;
        }
        let recovered = Recovered::of(&wal);
        Ok((wal, recovered))
    }
}

/// Replaces these segments by an empty log and quarantines them. The record of the loss is durable
/// before that.
pub(crate) fn replace(
    mut segments: Segments,
    ids: BTreeSet<u32>,
    catalog: Catalog,
    epoch: u64,
    loss: DataLoss,
) -> Result<Wal, WalError> {
    let loss_record = LossRecord::Pending(loss);
    loss_record.write(segments.disk.as_ref(), segments.options.sync)?;
    let base = catalog.base();
    let hard_state = catalog.hard_state;
    let id = ids.last().map_or(Some(1), |last| last.checked_add(2)).expect("segment numbers do not run out");
    let first = segments.create(id, 0, |salt| first_batch(base, hard_state, epoch).encode(salt).to_vec())?;
    for id in ids {
        segments.quarantine(id)?;
    }
    segments.sync_folder()?;
    segments.list = VecDeque::from([first]);
    Wal::begin(segments, catalog, epoch + 1, Some(loss_record))
}

fn first_batch(base: Position, hard_state: HardState, epoch: u64) -> BatchHeader {
    BatchHeader {
        kind: BatchKind::Reset,
        offset: SEGMENT_HEADER_BYTES,
        durable_to: SEGMENT_HEADER_BYTES,
        epoch,
        entries: 0,
        payload_bytes: 0,
        payload_crc: record::crc32c(&[]),
        hard_state,
        base,
        prev: base,
    }
}

/// Copies the entries after index `after` into the new log. The files of the tail have been renamed
/// but are still open.
fn copy_entries(wal: &mut Wal, tail: &BatchRun, after: Index) -> Result<(), WalError> {
    let mut next = after.next();
    let last = tail.catalog.last().index;
    while next <= last {
        let mut entries = Vec::new();
        let mut reader = Reader::new(&tail.segments, &tail.catalog, wal.disk());
        let mut bytes = 0;
        while next <= last && bytes < COPY_BYTES {
            let (entry, length) = reader.entry(next)?;
            entries.push(entry);
            bytes += length;
            next = next.next();
        }
        wal.append(None, &entries)?;
    }
    wal.sync()
}
