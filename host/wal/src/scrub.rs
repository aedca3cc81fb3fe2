//! Re-reads closed segments, to find damage before the data is needed. Closed segments are not
//! accessed until they are freed, so damage to them would otherwise stay unnoticed.
//!
//! A [`Scrubber`] runs beside the log, in small steps and at the pace of its caller. It knows only
//! the names of the files, so it can only report a suspicion: the file may have been freed and
//! reused in the meantime. [`crate::Wal::check_segment`] confirms it. The scrubber never writes and
//! never locks the directory. Tests: `tests/wal/scrubbing.rs`.

use std::collections::{BTreeSet, VecDeque};

use crate::disk::Disk;
use crate::error::{IoContext, WalError};
use crate::record::{BATCH_HEADER_BYTES, BatchKind, SEGMENT_HEADER_BYTES};
use crate::segment::{FileKind, Options, Segment, Segments, file_kind, segment_name};
use crate::window::{SegmentReader, open_segment};

/// Reads the closed segments of a log, again and again.
pub struct Scrubber {
    /// Only its disk and cluster are used.
    segments: Segments,
    at: Option<ScrubPosition>,
    /// The last segment that was started in this round.
    done: Option<u32>,
}

/// The position of the scrubber in a segment.
struct ScrubPosition {
    segment: Segment,
    epoch: u64,
}

/// A segment that is damaged, or that was freed while it was read.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct SuspectSegment {
    /// Number of the segment.
    pub segment: u32,
}

/// The result of one step.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum ScrubStep {
    /// This many bytes were read and are intact.
    Read(u64),
    /// A segment seems to be damaged; [`crate::Wal::check_segment`] can confirm it. The next step
    /// continues with the segment after it.
    Suspect(SuspectSegment),
    /// All closed segments have been read. The next step starts a new round.
    Round,
}

/// Number of bytes after which a step ends.
const STEP_BYTES: u32 = 4 << 20;

impl Scrubber {
    /// Creates a scrubber for the log in this directory. The handle to the disk does not need to
    /// hold the lock.
    pub fn new(disk: Box<dyn Disk>, cluster: u128) -> Scrubber {
        let options = Options::default();
        let list = VecDeque::new();
        let spares = Vec::new();
        Scrubber { segments: Segments { disk, cluster, options, list, spares }, at: None, done: None }
    }

    /// Reads the next 4 MiB, or one batch if that is larger. Returns an error if the disk cannot be
    /// read.
    pub fn step(&mut self) -> Result<ScrubStep, WalError> {
        let Some(ScrubPosition { mut segment, epoch }) = self.at.take() else { return self.next_segment() };
        let id = segment.id;
        let walked = match walk(&self.segments, &mut segment, epoch) {
            // The segment may have been freed and removed.
            Err(WalError::Io { .. }) if !self.closed()?.contains(&id) => return Ok(ScrubStep::Read(0)),
            other => other?,
        };
        match walked {
            Walked::On { bytes, epoch } => {
                self.at = Some(ScrubPosition { segment, epoch });
                Ok(ScrubStep::Read(bytes))
            }
            Walked::Closed { bytes } => Ok(ScrubStep::Read(bytes)),
            Walked::Broken => Ok(ScrubStep::Suspect(SuspectSegment { segment: id })),
        }
    }

    fn next_segment(&mut self) -> Result<ScrubStep, WalError> {
        let next = self.closed()?.into_iter().find(|id| self.done.is_none_or(|done| *id > done));
        let Some(id) = next else {
            self.done = None;
            return Ok(ScrubStep::Round);
        };
        self.done = Some(id);
        match open_segment(&self.segments, id) {
            Ok(segment) => {
                segment.file.forget_cached();
                self.at = Some(ScrubPosition { segment, epoch: 0 });
                Ok(ScrubStep::Read(u64::from(SEGMENT_HEADER_BYTES)))
            }
            Err(WalError::Corrupt { .. }) => Ok(ScrubStep::Suspect(SuspectSegment { segment: id })),
            // The segment was freed after the directory was listed.
            Err(WalError::Io { .. }) if !self.closed()?.contains(&id) => Ok(ScrubStep::Read(0)),
            Err(error) => Err(error),
        }
    }

    /// Returns the numbers of all segments except the last one.
    fn closed(&self) -> Result<BTreeSet<u32>, WalError> {
        let disk = self.segments.disk.as_ref();
        let names = disk.list().context("list", &disk.path())?;
        let id = |name: &String| match file_kind(name) {
            FileKind::Segment(id) => Some(id),
            FileKind::Spare | FileKind::Fresh | FileKind::Damaged | FileKind::Other => None,
        };
        let mut ids: BTreeSet<u32> = names.iter().filter_map(id).collect();
        ids.pop_last();
        Ok(ids)
    }
}

/// The result of reading a part of a closed segment.
enum Walked {
    /// The part is intact and more batches follow.
    On {
        bytes: u64,
        epoch: u64,
    },
    Closed {
        bytes: u64,
    },
    /// The batch at the segment's `end` is damaged.
    Broken,
}

/// Verifies the batches from the segment's `end` on, and moves `end` forward.
fn walk(segments: &Segments, segment: &mut Segment, mut epoch: u64) -> Result<Walked, WalError> {
    let from = segment.end;
    let mut end = from;
    let mut reader = SegmentReader::new(segments, segment);
    let walked = loop {
        let Some((header, _)) = reader.batch(end, epoch)? else { break Walked::Broken };
        epoch = header.epoch;
        end += BATCH_HEADER_BYTES + header.payload_bytes;
        let bytes = u64::from(end - from);
        if header.kind == BatchKind::Close {
            break Walked::Closed { bytes };
        }
        if end - from >= STEP_BYTES {
            break Walked::On { bytes, epoch };
        }
    };
    segment.end = end;
    Ok(walked)
}

/// Verifies a whole closed segment. Returns what is wrong with it, if anything.
pub(crate) fn check(segments: &Segments, id: u32) -> Result<Option<WalError>, WalError> {
    let mut segment = match open_segment(segments, id) {
        Err(error @ WalError::Corrupt { .. }) => return Ok(Some(error)),
        other => other?,
    };
    segment.file.forget_cached();
    let mut epoch = 0;
    loop {
        match walk(segments, &mut segment, epoch)? {
            Walked::On { epoch: newest, .. } => epoch = newest,
            Walked::Closed { .. } => return Ok(None),
            Walked::Broken => {
                let file = segments.display_path(&segment_name(id));
                return Ok(Some(WalError::corrupt(file, u64::from(segment.end), "the batch is damaged")));
            }
        }
    }
}
