//! Writes an archive. One thread appends the log, another adds bases, and a third does the upkeep,
//! so that the log of a node is not compacted away during a long transfer. Each thread waits for the
//! store, so a slow store slows the node's stream and takes no more memory.

use super::base::{self, fingerprint};
use super::claim::Claim;
use super::format::{self, BASE, BATCH_BYTES, BaseHeader, ENTRIES, Entries, PIECE_BYTES_MAX, Run, SegmentHeader};
use super::head::Heads;
use super::location::Location;
use super::name::{BaseName, Name};
use super::segment::NewBatch;
use super::tail::Tail;
use super::upkeep::{LARGE_BYTES, Upkeep, abort_uploads};
use super::{ArchiveError, directory, locked};
use crate::backup::age::Recipient;
use outboard_identity::ClusterId;
use outboard_state::backup::BackupError;
use outboard_state::backup::piece::Pieces;
use outboard_wire::bulk::LogPoint;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::Read;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// How often a writer makes its requests.
#[derive(Copy, Clone)]
pub(super) struct Pace {
    /// Minimum pause between two segments, unless a batch is full.
    pub(super) segment: Duration,
    /// Minimum pause between two heads, and between two searches for a later follower.
    pub(super) head: Duration,
    /// Number of new segments after which they are merged.
    pub(super) merge: usize,
}

const DIRECTORY_PACE: Pace = Pace { segment: Duration::ZERO, head: Duration::ZERO, merge: 256 };
const BUCKET_PACE: Pace = Pace { segment: Duration::from_secs(2), head: Duration::from_secs(30), merge: 64 };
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
    _lock: Option<File>,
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
        let pace = if location.is_directory { DIRECTORY_PACE } else { BUCKET_PACE };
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
        let mut attempts = (0..ATTEMPTS).map(|_| Claim::open(location, cluster.0, !recipients.is_empty(), nonce));
        let claim = attempts.find(|it| !matches!(it, Err(ArchiveError::Gone))).unwrap_or(Err(ArchiveError::Locked))?;
        let (progress, upkeep) = Default::default();
        Ok(ArchiveWriter { claim, recipients, pace, progress, upkeep, _lock: lock })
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
    pub fn is_restorable(&self) -> bool {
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

    /// Whether the newest follower has recorded this entry in its head.
    pub fn is_recorded(&self, index: u64) -> Result<bool, ArchiveError> {
        Ok(Heads::load(&self.claim.location)?.newest.end.is_some_and(|(end, _)| end.index >= index))
    }

    /// Whether a failure of the store has left entries for [`ArchiveWriter::retry`].
    pub fn has_unstored(&self) -> bool {
        locked(&self.progress).unstored.is_some()
    }

    /// Stores the entries that a failure has left, and checks that the store accepts writes.
    pub fn retry(&self) -> Result<(), ArchiveError> {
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
        let mut log = Incoming { pieces: Pieces::new(source, PIECE_BYTES_MAX), last: None };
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
            if has_entries && (batch.plain.len() >= BATCH_BYTES || is_over(stored_at, self.pace.segment)) {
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
    /// this old in the log's time.
    pub fn needs_base(&self, age_ms: u64) -> bool {
        let is_continued = self.is_continued();
        let stored = self.claim.stored();
        let Some(Tail { last, run, .. }) = stored.tail.filter(|_| is_continued) else { return false };
        let newest = stored.bases.values().next_back().filter(|base| base.recipients == fingerprint(&self.recipients));
        newest.map(|base| base.at).is_none_or(|base| {
            base.index < run.since || base.index < last.index && base.time_ms.abs_diff(last.time_ms) >= age_ms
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
        // A full disk must not keep the only writer of a directory from making room.
        let may_write = progress.is_continued || self.claim.location.is_directory && has_old;
        if !may_write || progress.is_clean && progress.segments < self.pace.merge && !has_old {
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
            match if was_clean { Ok(()) } else { abort_uploads(&self.claim, is_running) } {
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
}

/// The entry after which the log from a node begins.
pub fn start_of_log(source: impl Read) -> Option<LogPoint> {
    Some(Incoming { pieces: Pieces::new(source, PIECE_BYTES_MAX), last: None }.read().ok()??.after)
}

/// The log as a node sends it.
struct Incoming<R> {
    pieces: Pieces<R>,
    last: Option<LogPoint>,
}

impl<R: Read> Incoming<R> {
    fn read(&mut self) -> Result<Option<Entries>, ArchiveError> {
        let Some((kind, content)) = self.pieces.read().map_err(|error| unusable(&error))? else { return Ok(None) };
        let fits = |piece: &Entries| kind == ENTRIES && self.last.is_none_or(|last| last == piece.after);
        let piece = Entries::decode(&content).filter(fits).ok_or_else(|| self.unfit())?;
        self.last = Some(piece.last());
        Ok(Some(piece))
    }

    /// Skips the entries up to the tail, and compares the last of them. The result may be empty.
    fn first_after(&mut self, tail: Option<Tail>) -> Result<Option<Entries>, ArchiveError> {
        let Some(mut piece) = self.read()? else { return Ok(None) };
        let Some(tail) = tail.filter(|tail| tail.last.index >= piece.after.index) else { return Ok(Some(piece)) };
        if ![tail.overlap, tail.last].contains(&piece.after) {
            return Err(self.unfit());
        }
        // A node sends an empty piece only when it has confirmed that it has the latest entry.
        while piece.last().index < tail.last.index && !piece.entries.is_empty() {
            let Some(next) = self.read()? else { return Ok(None) };
            piece = next;
        }
        let piece = piece.between(tail.last.index, u64::MAX);
        if piece.after == tail.last { Ok(Some(piece)) } else { Err(ArchiveError::OtherHistory(tail.last.index)) }
    }

    fn unfit(&self) -> ArchiveError {
        unusable(&self.pieces.damaged("it does not continue the log"))
    }
}

fn unusable(error: &BackupError) -> ArchiveError {
    ArchiveError::Received(format::reason(error))
}
