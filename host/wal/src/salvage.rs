//! Salvages a damaged log: reads it batch by batch and continues after each damaged place. The goal
//! is a run of batches that reaches the end of the log without a break. Such a tail reveals what
//! the node had promised: the hard state, and where the log ended.
//!
//! A run can also consist of old batches that an earlier recovery cut off. A run is therefore
//! trusted only if it begins at the start of a segment, continues in another segment, or contains a
//! batch that records that the beginning of the run was durable. (Recovery never cuts below a
//! recorded durable offset.) This module modifies nothing. `FORMAT.md` specifies the rules under
//! "Repair". Tests: `tests/wal/mending.rs`.

use std::collections::VecDeque;

use outboard_raft::{HardState, Position};

use crate::catalog::Catalog;
use crate::error::WalError;
use crate::record::{ALIGN, BATCH_HEADER_BYTES, BatchHeader, BatchKind, SEGMENT_HEADER_BYTES};
use crate::replay::{replay, scan_beyond_end};
use crate::segment::{Segment, Segments};
use crate::window::{SegmentReader, is_truncated, open_damaged};

/// Everything that could be read from a damaged log.
#[derive(Default)]
pub(crate) struct Salvage {
    /// The last position before the first damaged place.
    pub(crate) before: Option<Position>,
    /// The run of batches that reaches the end of the log.
    pub(crate) tail: Option<BatchRun>,
    /// The newest hard state in any batch.
    pub(crate) hard_state: HardState,
    /// The highest epoch in any batch.
    pub(crate) epoch: u64,
}

/// A run of consecutive batches.
pub(crate) struct BatchRun {
    pub(crate) catalog: Catalog,
    /// The segments that contain the run, in ascending order without a gap.
    pub(crate) segments: VecDeque<Segment>,
    /// Segment and offset of the first batch.
    from: (u32, u32),
    /// Whether there is proof that the run does not consist of batches that an earlier recovery cut
    /// off.
    is_proven: bool,
    /// Whether the last batch closes its segment.
    closed: bool,
}

impl Salvage {
    /// Reads the segments `first` to `last`, which are numbered without a gap.
    pub(crate) fn of(segments: &Segments, first: u32, last: u32) -> Result<Salvage, WalError> {
        let mut salvage = Salvage::default();
        let mut broken = false;
        for id in first..=last {
            // If the last segment was created in advance and has no batch, the log ends in the
            // segment before it.
            let unbegun = id == last && id > first && !is_begun(segments, id)?;
            if unbegun {
                return Ok(salvage);
            }
            broken |= salvage.read_segment(segments, id, broken)?;
        }
        if salvage.tail.as_ref().is_some_and(|tail| tail.closed) {
            // The segment after the closed one is missing.
            salvage.tail = None;
        }
        Ok(salvage)
    }

    /// Reads one segment. Returns whether there was a break in the run of batches.
    fn read_segment(&mut self, segments: &Segments, id: u32, broken: bool) -> Result<bool, WalError> {
        let mut damage = FirstDamage { before: if broken { None } else { Some(&mut self.before) }, is_found: false };
        if self.tail.as_ref().is_some_and(|tail| !tail.closed) {
            damage.on_damage(&mut self.tail);
        }
        let Some(mut segment) = open_damaged(segments, id)? else {
            damage.on_damage(&mut self.tail);
            return Ok(true);
        };
        let mut reader = SegmentReader::new(segments, &segment);
        let mut offset = SEGMENT_HEADER_BYTES;
        loop {
            let Some((header, payload)) = reader.batch(offset, self.epoch)? else {
                match reader.next_batch(offset + ALIGN, self.epoch)? {
                    Some(next) => {
                        damage.on_damage(&mut self.tail);
                        offset = next;
                        continue;
                    }
                    None => break,
                }
            };
            self.epoch = header.epoch;
            if header.hard_state.term >= self.hard_state.term {
                self.hard_state = header.hard_state;
            }
            if !extend_run(&mut self.tail, id, &header, payload) {
                damage.on_damage(&mut self.tail);
                extend_run(&mut self.tail, id, &header, payload);
            }
            offset += BATCH_HEADER_BYTES + header.payload_bytes;
            if header.kind == BatchKind::Close {
                break;
            }
        }
        (segment.end, segment.written_to) = (offset, offset);
        let closed = self.tail.as_ref().is_some_and(|tail| tail.closed);
        // The log may have continued after the last valid batch if a later batch records a higher
        // durable offset, or if the file is shorter than it was.
        if !closed
            && (scan_beyond_end(segments, &segment, self.epoch)?.durable_to > segment.end
                || is_truncated(segments, &segment)?)
        {
            damage.on_damage(&mut self.tail);
        }
        let is_damaged = damage.is_found;
        if let Some(tail) = &mut self.tail {
            tail.segments.push_back(segment);
        }
        Ok(is_damaged)
    }

    /// Returns the tail, if it is certain that the log ended there.
    pub(crate) fn into_tail(self) -> Option<BatchRun> {
        self.tail.filter(|tail| tail.is_proven)
    }

    /// Returns a reference to the tail under the same condition as [`Salvage::into_tail`].
    pub(crate) fn proven_tail(&self) -> Option<&BatchRun> {
        self.tail.as_ref().filter(|tail| tail.is_proven)
    }
}

/// Records the breaks in the run of batches.
struct FirstDamage<'a> {
    /// Where to store the last position before the first break. `None` once that is done.
    before: Option<&'a mut Option<Position>>,
    is_found: bool,
}

impl FirstDamage<'_> {
    /// Ends the current run.
    fn on_damage(&mut self, tail: &mut Option<BatchRun>) {
        self.is_found = true;
        let ended = tail.take();
        if let Some(before) = self.before.take() {
            *before = ended.map(|run| run.catalog.last());
        }
    }
}

/// Returns whether a segment contains a batch, or may have contained one.
fn is_begun(segments: &Segments, id: u32) -> Result<bool, WalError> {
    let Some(segment) = open_damaged(segments, id)? else { return Ok(true) };
    Ok(scan_beyond_end(segments, &segment, 0)?.batches > 0 || is_truncated(segments, &segment)?)
}

/// Appends a batch to the run, or starts a run with it. Returns false and discards the run if the
/// batch does not fit.
fn extend_run(tail: &mut Option<BatchRun>, segment: u32, header: &BatchHeader, payload: &[u8]) -> bool {
    let before = tail.take();
    let (catalog, segments, from, is_proven) = match before {
        Some(BatchRun { catalog, segments, from, is_proven, closed: _ }) => (Some(catalog), segments, from, is_proven),
        None => (None, VecDeque::new(), (segment, header.offset), false),
    };
    let Ok(catalog) = replay(catalog, segment, header, payload) else { return false };
    let (begun_in, at) = from;
    let shown = at == SEGMENT_HEADER_BYTES || segment > begun_in || header.durable_to > at;
    let closed = header.kind == BatchKind::Close;
    *tail = Some(BatchRun { catalog, segments, from, is_proven: is_proven || shown, closed });
    true
}
