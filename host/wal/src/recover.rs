//! Recovery: locks the directory, reads and checks the log, cleans up, and opens the log in a new
//! epoch.
//!
//! Nothing is modified before the whole log has been checked. A damaged log is not modified until
//! the caller has decided what happens to it (see `repair`). Payloads are verified but not kept, so
//! recovery needs memory for one batch and the small catalog. `FORMAT.md` specifies the rules
//! under "Recovery". Tests: `tests/wal/crash.rs`, `tests/wal/damage.rs`, `tests/wal/history.rs`.

use std::collections::{BTreeSet, VecDeque};
use std::io;

use outboard_raft::{Entry, HardState, Index, Membership, Payload, Position, Term};

use crate::catalog::Catalog;
use crate::data_loss::{DataLoss, LossRecord};
use crate::disk::Disk;
use crate::error::{IoContext, WalError};
use crate::reader::Reader;
use crate::record::{self, BatchHeader, BatchKind, SEGMENT_HEADER_BYTES};
use crate::repair::{self, DamagedLog};
use crate::replay::{Replay, ReplayedLog};
use crate::segment::{
    FileKind, Options, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, Segment, Segments, display_path, file_kind, segment_name,
};
use crate::wal::{Wal, next_loss_id};

/// Number of bytes to rewrite at a time.
const REWRITE_BYTES: u32 = 1 << 20;

/// A log whose directory is locked and whose files have not been read yet.
pub struct LockedLog {
    disk: Box<dyn Disk>,
    cluster: u128,
    options: Options,
}

/// The state of the log after recovery.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Recovered {
    /// The last appended hard state.
    pub hard_state: HardState,
    /// Position of the last entry that was compacted away or replaced by a snapshot.
    pub base: Position,
    /// Position of the last entry, or the base if the log is empty.
    pub last: Position,
    /// Number of bytes that were cut off the tail, as far as they can be counted. 0 after an
    /// orderly shutdown.
    pub torn_bytes: u64,
    /// A loss of durable data from which the node has not recovered yet. See [`Wal::clear_loss`].
    pub loss: Option<DataLoss>,
}

impl Recovered {
    /// Describes a log that has just replaced another one.
    pub(crate) fn of(wal: &Wal) -> Recovered {
        let hard_state = wal.hard_state();
        let loss = wal.data_loss();
        Recovered { hard_state, base: wal.base(), last: wal.last(), torn_bytes: 0, loss }
    }
}

/// The result of checking the log. Nothing has been modified yet.
pub enum Inspection {
    /// The log is intact, apart from a possible torn tail.
    Intact(IntactLog),
    /// Durable data is damaged or missing.
    Damaged(DamagedLog),
}

/// A log that has been read to its end and is intact, apart from a possible torn tail.
pub struct IntactLog {
    segments: Segments,
    replayed: ReplayedLog,
    obsolete_files: Vec<String>,
    leftovers: Vec<u32>,
    loss_record: Option<LossRecord>,
}

impl LockedLog {
    /// Locks the directory. `cluster` is the cluster that the log belongs to; a new log is created
    /// for it.
    ///
    /// # Panics
    /// Panics if [`Options::segment_bytes`] is outside its limits.
    pub fn open(mut disk: Box<dyn Disk>, cluster: u128, options: Options) -> Result<LockedLog, WalError> {
        let limits = SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX;
        assert!(limits.contains(&options.segment_bytes), "the segment size must be within its limits");
        let path = disk.path();
        match disk.lock() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(WalError::Locked { path }),
            other => other.context("lock", &path).map(|()| LockedLog { disk, cluster, options }),
        }
    }

    /// Checks the log and opens it. Returns an error if the log is damaged, and leaves it
    /// unchanged.
    pub fn recover(self) -> Result<(Wal, Recovered), WalError> {
        match self.inspect()? {
            Inspection::Intact(sound) => sound.resume(),
            Inspection::Damaged(damaged) => Err(damaged.into_error()),
        }
    }

    /// Reads and checks the whole log without modifying it.
    pub fn inspect(self) -> Result<Inspection, WalError> {
        let folder = Folder::read(self.disk.as_ref(), &self.options)?;
        let loss_record = LossRecord::read(self.disk.as_ref())?;
        let Folder { segments: ids, spares, obsolete_files } = folder;
        let segments = Segments {
            disk: self.disk,
            cluster: self.cluster,
            options: self.options,
            list: Default::default(),
            spares,
        };
        let replayed = match ids.last() {
            None => ReplayedLog::empty(),
            Some(last) => {
                let first = first_of_run(&ids, *last);
                match Replay::replay_segments(&segments, first, *last) {
                    Ok(replayed) => replayed,
                    Err(error @ WalError::Corrupt { .. }) => {
                        let damaged =
                            DamagedLog::inspect(segments, (first, *last), ids, obsolete_files, loss_record, error)?;
                        return Ok(Inspection::Damaged(damaged));
                    }
                    Err(error) => return Err(error),
                }
            }
        };
        let leftover = |id: &u32| !replayed.segments.iter().any(|segment| segment.id == *id);
        let leftovers = ids.into_iter().filter(leftover).collect();
        Ok(Inspection::Intact(IntactLog { segments, replayed, obsolete_files, leftovers, loss_record }))
    }
}

impl IntactLog {
    /// Returns a recorded loss of durable data from which the node has not recovered yet.
    pub fn data_loss(&self) -> Option<DataLoss> {
        self.loss_record.and_then(LossRecord::pending)
    }

    /// Returns whether the directory contained no log, so that a new one will be created.
    pub fn is_new(&self) -> bool {
        self.replayed.segments.is_empty()
    }

    /// Records that the directory should have contained a log, and that all of it is lost. Durable
    /// on return, and so before the new log is created. See [`Wal::record_loss`].
    pub fn record_loss(&mut self, at: u64) -> Result<(), WalError> {
        assert!(self.is_new(), "an existing log records its own losses");
        // An earlier attempt may have left a temporary file with the name that the record needs.
        remove(&self.segments, &std::mem::take(&mut self.obsolete_files))?;
        let loss_record =
            LossRecord::Pending(DataLoss { loss_id: next_loss_id(self.loss_record, at), last_durable: None });
        loss_record.write(self.segments.disk.as_ref(), self.segments.options.sync)?;
        self.loss_record = Some(loss_record);
        Ok(())
    }

    /// Returns the last appended hard state.
    pub fn hard_state(&self) -> HardState {
        self.replayed.catalog.hard_state
    }

    /// Returns the last position in the log.
    pub fn last(&self) -> Position {
        self.replayed.catalog.last()
    }

    /// Returns the position of the last entry that was compacted away. The log starts after it.
    pub fn base(&self) -> Position {
        self.replayed.catalog.base()
    }

    /// Returns the position at this index, if it is in the log or directly before its first entry.
    pub fn position(&self, index: Index) -> Option<Position> {
        self.replayed.catalog.position(index)
    }

    /// Reads the entries after an index. There are none if the first is not in the log.
    pub fn entries_after(&self, after: Index) -> impl Iterator<Item = Result<Entry, WalError>> {
        Reader::new(&self.replayed.segments, &self.replayed.catalog, self.segments.disk.as_ref()).entries_after(after)
    }

    /// Returns the last membership in the entries after index `after`.
    pub fn newest_membership(&self, after: Index) -> Result<Option<Membership>, WalError> {
        let mut newest = None;
        for entry in self.entries_after(after.max(self.base().index)) {
            if let Payload::Membership(membership) = entry?.payload {
                newest = Some(*membership);
            }
        }
        Ok(newest)
    }

    /// Replaces this intact log by an empty one with the same hard state. Use it when the tables
    /// that belong to the log are to be replaced. The loss is recorded with the number `at`, as in
    /// [`Wal::record_loss`], and with `last_durable`, the position where the log ended if that is
    /// known. The old files are kept until the node has recovered the data. The change is durable
    /// on return; a crash leaves the old log or the new one.
    pub fn discard_entries(self, at: u64, last_durable: Option<Position>) -> Result<(Wal, Recovered), WalError> {
        let hard_state = self.hard_state();
        self.discard(hard_state, at, last_durable)
    }

    /// Like [`IntactLog::discard_entries`], for a log of another history, whose term and vote go too.
    pub fn discard_all(self, at: u64, last_durable: Option<Position>) -> Result<(Wal, Recovered), WalError> {
        self.discard(HardState::default(), at, last_durable)
    }

    fn discard(self, kept: HardState, at: u64, last_durable: Option<Position>) -> Result<(Wal, Recovered), WalError> {
        let IntactLog { segments, replayed, obsolete_files, leftovers, loss_record } = self;
        remove(&segments, &obsolete_files)?;
        let loss = DataLoss { loss_id: next_loss_id(loss_record, at), last_durable };
        let ids = replayed.segments.iter().map(|segment| segment.id).chain(leftovers).collect();
        let catalog = Catalog::starting_after(Position::ZERO, Position::ZERO, kept);
        let wal = repair::replace(segments, ids, catalog, (replayed.epoch + 1).max(loss.epoch_min()), loss)?;
        let recovered = Recovered::of(&wal);
        Ok((wal, recovered))
    }

    /// Cuts off a torn tail, removes obsolete files and starts a new epoch. Everything that
    /// [`Recovered`] reports is durable on return.
    pub fn resume(mut self) -> Result<(Wal, Recovered), WalError> {
        remove(&self.segments, &self.obsolete_files)?;
        let pending = matches!(self.loss_record, Some(LossRecord::Pending(_)));
        for id in self.leftovers {
            if pending {
                // A crash interrupted the replacement of a damaged log before this segment was
                // quarantined.
                self.segments.quarantine(id)?;
                continue;
            }
            let bytes = self.segments.disk.open(&segment_name(id)).and_then(|file| file.size());
            let bytes = bytes.context("open", &self.segments.display_path(&segment_name(id)))?;
            self.segments.free_file(id, bytes)?;
        }
        if pending {
            self.segments.sync_folder()?
        } else {
            self.segments.delete_quarantined()?
        }
        self.replayed.resume(self.segments, self.loss_record)
    }
}

/// Removes obsolete files.
pub(crate) fn remove(segments: &Segments, obsolete_files: &[String]) -> Result<(), WalError> {
    obsolete_files
        .iter()
        .try_for_each(|name| segments.disk.remove(name).context("remove", &segments.display_path(name)))
}

/// The files in the directory, by purpose.
struct Folder {
    segments: BTreeSet<u32>,
    spares: Vec<String>,
    /// Obsolete files, to be removed.
    obsolete_files: Vec<String>,
}

impl Folder {
    fn read(disk: &dyn Disk, options: &Options) -> Result<Folder, WalError> {
        let mut folder = Folder { segments: BTreeSet::new(), spares: Vec::new(), obsolete_files: Vec::new() };
        let mut names = disk.list().context("list", &disk.path())?;
        names.sort();
        for name in names {
            match file_kind(&name) {
                FileKind::Segment(id) => drop(folder.segments.insert(id)),
                FileKind::Fresh => folder.obsolete_files.push(name),
                FileKind::Spare => {
                    let bytes =
                        disk.open(&name).and_then(|file| file.size()).context("open", &display_path(disk, &name))?;
                    let usable = bytes == options.segment_bytes;
                    if usable { folder.spares.push(name) } else { folder.obsolete_files.push(name) }
                }
                FileKind::Damaged | FileKind::Other => {}
            }
        }
        Ok(folder)
    }
}

/// Returns the first segment of the gapless run that ends with `last`. Freeing several segments is
/// not atomic, so segments before a gap are normally leftovers. If they are not, the batches reveal
/// that segments are missing.
fn first_of_run(segments: &BTreeSet<u32>, last: u32) -> u32 {
    let mut first = last;
    while first > 0 && segments.contains(&(first - 1)) {
        first -= 1;
    }
    first
}

impl ReplayedLog {
    fn empty() -> ReplayedLog {
        let catalog = Catalog::starting_after(Position::ZERO, Position::ZERO, HardState { term: Term(0), vote: None });
        ReplayedLog { segments: VecDeque::new(), catalog, epoch: 0, torn_bytes: 0 }
    }

    /// Makes everything that was read durable, because it may have come from the page cache after
    /// only the process had died. Then starts a new epoch.
    fn resume(mut self, mut segments: Segments, loss_record: Option<LossRecord>) -> Result<(Wal, Recovered), WalError> {
        if self.segments.is_empty() {
            self.segments.push_back(first_segment(&mut segments)?);
        }
        segments.list = self.segments;
        if segments.options.sync {
            rewrite_tail(&segments)?;
            // Sync all segments. The second to last may have been closed but not synced, and
            // earlier ones may have been written without syncs.
            for segment in &segments.list {
                segment.file.sync().context("sync", &segments.display_path(&segment.name()))?;
            }
            let active = segments.active();
            active.durable = active.end;
        }
        let recovered = Recovered {
            hard_state: self.catalog.hard_state,
            base: self.catalog.base(),
            last: self.catalog.last(),
            torn_bytes: self.torn_bytes,
            loss: loss_record.and_then(LossRecord::pending),
        };
        let epoch = (self.epoch + 1).max(recovered.loss.map_or(0, DataLoss::epoch_min));
        Ok((Wal::begin(segments, self.catalog, epoch, loss_record)?, recovered))
    }
}

/// Rewrites the data after the last known durable offset. It may exist only in the page cache:
/// after a failed sync in an earlier epoch, the system may consider the pages clean and never write
/// them again. Only a new write guarantees that the data reaches the disk.
fn rewrite_tail(segments: &Segments) -> Result<(), WalError> {
    let with_batches = segments.list.iter().rev().find(|segment| segment.end > SEGMENT_HEADER_BYTES);
    let Some(segment) = with_batches else { return Ok(()) };
    let name = segments.display_path(&segment.name());
    let mut bytes = Vec::new();
    let mut offset = segment.durable;
    while offset < segment.end {
        bytes.resize((segment.end - offset).min(REWRITE_BYTES) as usize, 0);
        segment.file.read_at(u64::from(offset), &mut bytes).context("read", &name)?;
        segment.file.write_at(u64::from(offset), &bytes).context("write", &name)?;
        offset += bytes.len() as u32;
    }
    Ok(())
}

/// Creates the first segment of a new log. It contains a batch before it gets its name, so that the
/// log always begins with a batch.
fn first_segment(segments: &mut Segments) -> Result<Segment, WalError> {
    segments.create(1, 0, |salt| {
        let header = BatchHeader {
            kind: BatchKind::Append,
            offset: SEGMENT_HEADER_BYTES,
            durable_to: SEGMENT_HEADER_BYTES,
            epoch: 0,
            entries: 0,
            payload_bytes: 0,
            payload_crc: record::crc32c(&[]),
            hard_state: HardState { term: Term(0), vote: None },
            base: Position::ZERO,
            prev: Position::ZERO,
        };
        header.encode(salt).to_vec()
    })
}
