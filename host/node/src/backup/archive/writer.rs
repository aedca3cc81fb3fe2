//! Writes an archive. The log, the bases, the upkeep and the surveys each have their own thread, so
//! that the log keeps advancing during a long transfer. Each thread waits for the store, so a slow
//! store slows the node's stream and takes no more memory.

use super::base::{self, fingerprint};
use super::claim::Claim;
use super::format::{self, BASE, BATCH_BYTES, BaseHeader, Entries, Run, SegmentHeader};
use super::incoming::{Incoming, unusable};
use super::location::Location;
use super::name::{BaseName, Name};
use super::readback::Readings;
use super::segment::NewBatch;
use super::survey::{Hole, Inventory, Listing, Verdict};
use super::tail::Tail;
use super::upkeep::{LARGE_BYTES, Upkeep, abort_uploads};
use super::{ArchiveError, directory, locked};
use crate::backup::age::Recipient;
use outboard_identity::ClusterId;
use outboard_wire::bulk::LogPoint;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::Read;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// How often a writer makes its requests.
#[derive(Copy, Clone)]
pub(crate) struct Pace {
    /// Minimum pause between two segments, unless a batch is full.
    pub(crate) segment: Duration,
    /// Minimum pause between two heads, and between two searches for a later follower.
    pub(crate) head: Duration,
    /// Number of new segments after which they are merged.
    pub(crate) merge: usize,
    /// The size at which a batch is full, in bytes. It is at most [`BATCH_BYTES`].
    pub(crate) batch_bytes: usize,
}

impl Pace {
    pub(crate) fn of(location: &Location) -> Pace {
        let batch_bytes = BATCH_BYTES;
        if location.is_directory {
            Pace { segment: Duration::ZERO, head: Duration::ZERO, merge: 256, batch_bytes }
        } else {
            Pace { segment: Duration::from_secs(2), head: Duration::from_secs(30), merge: 64, batch_bytes }
        }
    }
}

/// How often an archive is opened while its present follower replaces the last segments.
const ATTEMPTS: usize = 5;

/// The writer of an archive. It takes over from earlier ones when a node has continued the log.
pub struct ArchiveWriter {
    claim: Claim,
    recipients: Vec<Recipient>,
    pace: Pace,
    /// It is never locked for long.
    progress: Mutex<Progress>,
    upkeep: Mutex<Upkeep>,
    readings: Readings,
    lock: Option<Mutex<File>>,
}

#[derive(Default)]
struct Progress {
    /// Whether a node has continued the log since the start. Until then, the cluster may have
    /// another history than the archive.
    is_continued: bool,
    /// Entries that the store has not accepted. They may be the only copy by now.
    unstored: Option<NewBatch>,
    /// The base that is being uploaded.
    uploading: Option<Name>,
    /// Number of small segments since the last upkeep.
    segments: usize,
    /// Whether unfinished uploads were aborted since the start, and since the last failure.
    is_clean: bool,
}

/// Where the log from a node begins.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Began {
    /// The entry before its first new one.
    pub after: LogPoint,
    /// The last entry of the archive, if there is a gap between the two.
    pub gap_after: Option<LogPoint>,
}

impl ArchiveWriter {
    /// Opens the archive of a cluster, or creates it. New files are encrypted to the recipients, if any.
    pub fn open(location: &Location, cluster: ClusterId, recipients: Vec<Recipient>) -> Result<Self, ArchiveError> {
        ArchiveWriter::open_paced(location, cluster, recipients, Pace::of(location))
    }

    pub(crate) fn open_paced(
        location: &Location,
        cluster: ClusterId,
        recipients: Vec<Recipient>,
        pace: Pace,
    ) -> Result<Self, ArchiveError> {
        ArchiveWriter::open_with(location, cluster, recipients, pace, RandomState::new().hash_one(0) as u32)
    }

    pub(super) fn open_with(
        location: &Location,
        cluster: ClusterId,
        recipients: Vec<Recipient>,
        pace: Pace,
        nonce: u32,
    ) -> Result<Self, ArchiveError> {
        let lock = location.is_directory.then(|| directory::lock(&location.path)).transpose()?;
        let mut attempts = (0..ATTEMPTS).map(|_| Claim::open(location, cluster.0, fingerprint(&recipients), nonce));
        let claim = attempts.find(|it| !matches!(it, Err(ArchiveError::Gone))).unwrap_or(Err(ArchiveError::Locked))?;
        let (progress, upkeep, readings) = Default::default();
        Ok(ArchiveWriter { claim, recipients, pace, progress, upkeep, readings, lock: lock.map(Mutex::new) })
    }

    /// The last entry that is stored.
    pub fn end(&self) -> Option<LogPoint> {
        self.claim.stored().tail.map(|tail| tail.last)
    }

    /// An entry shortly before the end. A log from there shows whether a node has the same history,
    /// even if two histories have used the same term.
    pub fn overlap(&self) -> Option<LogPoint> {
        self.claim.stored().tail.map(|tail| tail.overlap)
    }

    /// Whether a node has continued the log since the start.
    pub fn is_continued(&self) -> bool {
        locked(&self.progress).is_continued
    }

    /// Whether the end is of the cluster's history, and a base is stored since the last gap.
    pub fn has_base_since_gap(&self) -> bool {
        let (is_continued, stored) = (self.is_continued(), self.claim.stored());
        is_continued && stored.tail.is_some_and(|tail| stored.bases.keys().any(|base| base.index >= tail.run.since))
    }

    /// Looks for the end again, which an earlier follower may have moved. Returns whether it has.
    pub fn has_new_end(&self) -> Result<bool, ArchiveError> {
        let known = self.end();
        if !self.is_continued() {
            self.claim.find_tail(&self.claim.list()?)?;
        }
        Ok(self.end() != known)
    }

    /// The epoch of this follower, once it has taken the archive.
    pub fn epoch(&self) -> Option<u64> {
        self.claim.epoch()
    }

    /// The epoch of the follower before this one. `None` if the archive was empty.
    pub fn earlier_epoch(&self) -> Option<u64> {
        self.claim.stored().earlier_epoch
    }

    /// Lets the next head say that the archive is stale from this time on, in milliseconds since 1970.
    pub fn set_deadline(&self, time_ms: u64) {
        self.claim.stored().deadline_ms = Some(time_ms);
    }

    fn keep_locked(&self) -> Result<(), ArchiveError> {
        self.lock.iter().try_for_each(|lock| directory::keep_locked(&self.claim.location.path, &mut locked(lock)))
    }

    /// Whether a failure of the store has left entries for [`ArchiveWriter::retry`].
    pub fn has_unstored(&self) -> bool {
        locked(&self.progress).unstored.is_some()
    }

    /// Stores the entries that a failure has left, and checks that the store accepts writes.
    pub fn retry(&self) -> Result<(), ArchiveError> {
        self.keep_locked()?;
        self.claim.check()?;
        let unstored = locked(&self.progress).unstored.take();
        if let Some(mut batch) = unstored.filter(|batch| Some(batch.bounds.after) == self.end()) {
            self.store(&mut batch).inspect_err(|_| locked(&self.progress).unstored = Some(batch))?;
        }
        self.claim.rewrite_head()
    }

    /// Stores the log that a node sends, until the source ends. The log begins at the overlap, at
    /// the end, or after a gap. `on_begin` is called when the archive has recorded that.
    pub fn append_log(&self, source: impl Read, on_begin: impl FnOnce(Began)) -> Result<(), ArchiveError> {
        let mut log = Incoming::new(source, None);
        let known = self.claim.stored().tail;
        let Some(piece) = log.first_after(known)? else { return Ok(()) };
        let mut batch = NewBatch::new(self.begin(known, piece.after)?);
        on_begin(Began { after: piece.after, gap_after: known.map(|it| it.last).filter(|end| *end != piece.after) });
        let copied = self.copy(piece, log, &mut batch);
        locked(&self.progress).unstored = Some(batch).filter(|batch| batch.bounds.last != batch.bounds.after);
        copied
    }

    fn copy(&self, mut piece: Entries, mut log: Incoming<impl Read>, batch: &mut NewBatch) -> Result<(), ArchiveError> {
        // Unlike `Instant`, this clock also counts the time for which the machine was suspended.
        let is_over = |since: SystemTime, pause| !since.elapsed().is_ok_and(|time| time < pause);
        let (mut stored_at, mut checked_at) = (SystemTime::UNIX_EPOCH, SystemTime::now());
        let mut checked = piece.after;
        let ended = loop {
            if !piece.entries.is_empty() {
                batch.push(&piece);
            }
            let is_head_due = batch.bounds.last != checked && is_over(checked_at, self.pace.head);
            if is_head_due {
                self.claim.check()?;
            }
            let has_entries = batch.bounds.last != batch.bounds.after;
            if has_entries && (batch.plain.len() >= self.pace.batch_bytes || is_over(stored_at, self.pace.segment)) {
                self.store(batch)?;
                stored_at = SystemTime::now();
            }
            if is_head_due {
                self.claim.write_head()?;
                (checked, checked_at) = (batch.bounds.after, SystemTime::now());
            }
            match log.read() {
                Ok(Some(next)) => piece = next,
                ended => break ended.map(drop),
            }
        };
        if batch.bounds.last != batch.bounds.after {
            self.claim.check()?;
            self.store(batch)?;
        }
        self.claim.write_head().and(ended)
    }

    /// Takes the archive over, and records a new run unless the log continues its tail.
    fn begin(&self, known: Option<Tail>, after: LogPoint) -> Result<SegmentHeader, ArchiveError> {
        self.claim.check()?;
        let tail = known.filter(|tail| tail.last == after).unwrap_or_else(|| {
            // A run without entries is part of the gap.
            let end = |Tail { last, run, .. }| if last.index == run.since { run.previous_end } else { last.index };
            Tail::at(after, Run { since: after.index, previous_end: known.map_or(0, end) })
        });
        self.claim.stored().tail = Some(tail);
        self.claim.write_head().inspect_err(|_| self.claim.stored().tail = known)?;
        locked(&self.progress).is_continued = true;
        Ok(SegmentHeader { cluster: self.claim.cluster, after, run: tail.run })
    }

    /// Stores a batch, and replaces it by the empty one that follows.
    fn store(&self, batch: &mut NewBatch) -> Result<(), ArchiveError> {
        let bytes = batch.store(&self.claim.location, self.claim.take()?, &self.recipients)?;
        let (header, last) = (batch.header, batch.bounds.last);
        self.claim.stored().tail = Some(Tail { last, overlap: header.after, run: header.run });
        locked(&self.progress).segments += usize::from(bytes < LARGE_BYTES);
        *batch = NewBatch::new(SegmentHeader { after: last, ..header });
        Ok(())
    }

    /// Whether the newest moments have no base for the present recipients, or one that is at least
    /// this old in the log's time, or one below `index_min` although the log has reached that.
    pub fn needs_base(&self, age_ms: u64, index_min: u64) -> bool {
        let is_continued = self.is_continued();
        let stored = self.claim.stored();
        let Some(Tail { last, run, .. }) = stored.tail.filter(|_| is_continued) else { return false };
        let newest = stored.bases.values().next_back().filter(|base| base.recipients == self.claim.keys);
        newest.map(|base| base.at).is_none_or(|base| {
            base.index < run.since
                || base.index < index_min && index_min <= last.index
                || base.index < last.index && base.time_ms.abs_diff(last.time_ms) >= age_ms
        })
    }

    /// Checks and stores a base that a node sends. Returns its moment and its stored size in bytes.
    pub fn add_base(&self, mut source: impl Read) -> Result<(LogPoint, u64), ArchiveError> {
        let (header, _): (BaseHeader, _) = format::open(&mut source, BASE).map_err(|error| unusable(&error))?;
        if header.cluster != self.claim.cluster {
            return Err(ArchiveError::Received("the base is of another cluster".to_owned()));
        }
        self.claim.check()?;
        let name = BaseName { index: header.at.index, epoch: self.claim.take()? };
        locked(&self.progress).uploading = Some(Name::Base(name));
        let stored =
            base::store(&self.claim.location.file(name), &header, source, &self.recipients, || self.claim.check());
        locked(&self.progress).uploading = None;
        // A lost answer can leave a second upload behind, even if this one has succeeded.
        locked(&self.progress).is_clean = false;
        let (label, bytes) = stored?;
        self.readings.forget(Name::Base(name));
        self.claim.stored().bases.insert(name, label);
        if let Err(error) = self.claim.write_head() {
            tracing::warn!("cannot record the new base in the head yet: {error}");
        }
        Ok((label.at, bytes))
    }

    /// Deletes the files that no moment from this time on needs, merges small segments, and aborts
    /// unfinished uploads. It makes no request unless some of that is due. If files were too old,
    /// `on_dropped` gets the oldest moment that remains.
    pub fn tidy(&self, time_ms: u64, on_dropped: impl FnOnce(LogPoint)) -> Result<(), ArchiveError> {
        let mut upkeep = locked(&self.upkeep);
        let has_old = !upkeep.old_bases(&self.claim, time_ms).is_empty();
        let mut progress = locked(&self.progress);
        if !progress.is_continued || progress.is_clean && progress.segments < self.pace.merge && !has_old {
            return Ok(());
        }
        progress.segments = 0;
        let was_clean = std::mem::replace(&mut progress.is_clean, true);
        drop(progress);
        let tidy = || {
            let catalog = Arc::new(self.claim.list()?);
            let dropped = upkeep.drop_before(&self.claim, &catalog, time_ms).map(|first| first.map(on_dropped));
            let merged = upkeep.merge(&self.claim, &catalog);
            let is_running = |name| locked(&self.progress).uploading == Some(name);
            match if was_clean { Ok(()) } else { abort_uploads(&self.claim, self.claim.take()?, is_running) } {
                Err(ArchiveError::Store(error)) if !error.is_transient() => {
                    tracing::warn!("cannot clean up unfinished uploads: {error}");
                }
                aborted => aborted?,
            }
            self.claim.write_head()?;
            dropped.and(merged).and_then(|()| self.claim.mark(&catalog.heads))
        };
        tidy().inspect_err(|_| locked(&self.progress).is_clean = false)
    }

    /// The part of [`ArchiveWriter::tidy`] that frees space, for a store that is too full even for a
    /// head. If files were too old, it returns the oldest moment that remains.
    pub fn make_room(&self, time_ms: u64) -> Result<Option<LogPoint>, ArchiveError> {
        let mut upkeep = locked(&self.upkeep);
        let catalog = Arc::new(self.claim.list()?);
        let first = upkeep.drop_before(&self.claim, &catalog, time_ms)?;
        abort_uploads(&self.claim, catalog.epoch(), |name| locked(&self.progress).uploading == Some(name))?;
        Ok(first)
    }

    /// Begins a survey. Like its other steps, it fails with [`ArchiveError::Gone`] if files have changed,
    /// so that the survey has to begin again.
    pub fn list(&self) -> Result<Listing, ArchiveError> {
        self.keep_locked()?;
        let tail = self.claim.stored().tail.ok_or(ArchiveError::Gone)?;
        let catalog = self.claim.list()?;
        if self.claim.repair_heads(&catalog.heads)? { Err(ArchiveError::Gone) } else { Ok(Listing { catalog, tail }) }
    }

    /// Reads the files of a listing that the newest moment needs, unless they are known to be intact.
    pub fn read_back(&self, listing: &Listing) -> Result<(), ArchiveError> {
        self.readings.update(&listing.catalog)
    }

    /// Ends a survey, with what is known of the files by now.
    pub fn judge(&self, listing: &Listing) -> Result<Verdict, ArchiveError> {
        let inventory = Inventory::of(&self.claim, &self.readings, listing);
        let replaced = inventory.replaced();
        // Readers would prefer a damaged segment to its shorter copies. If the store keeps the segment
        // all the same, the remedy is a base.
        if !replaced.is_empty() && self.claim.location.delete(&replaced).is_ok() {
            return Err(ArchiveError::Gone);
        }
        inventory.judge()
    }

    /// Stores the entries of a hole from a log that begins with them.
    pub fn mend(&self, hole: &Hole, source: impl Read) -> Result<(), ArchiveError> {
        self.claim.check()?;
        let epoch = self.claim.take()?;
        let present_run = self.claim.stored().tail.map(|tail| tail.run).filter(|run| run.since <= hole.after.index);
        let mut header =
            SegmentHeader { cluster: self.claim.cluster, after: hole.after, run: present_run.unwrap_or_default() };
        let mut log = Incoming::new(source, Some(hole.after));
        while header.after.index < hole.last {
            let mut batch = NewBatch::new(header);
            while batch.bounds.last.index < hole.last && batch.plain.len() < self.pace.batch_bytes {
                let piece = log.read()?.filter(|piece| !piece.entries.is_empty()).ok_or_else(|| log.unfit())?;
                batch.push(&piece.between(0, hole.last));
            }
            batch.store(&self.claim.location, epoch, &self.recipients)?;
            self.readings.forget(Name::Segment(batch.name(epoch)));
            header.after = batch.bounds.last;
        }
        Ok(())
    }

    /// Stops naming the bases that others have deleted, once their loss is reported and healed.
    pub fn forget_lost_bases(&self) -> Result<(), ArchiveError> {
        let lost = std::mem::take(&mut self.claim.stored().lost);
        if lost.is_empty() { Ok(()) } else { self.claim.write_head() }
    }
}
