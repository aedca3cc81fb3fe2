//! Reads the log from its first batch to its last and determines where it ends.
//!
//! An invalid batch in the last segment is a torn tail, unless a later batch shows that the log was
//! durable beyond it; then it is damage. An invalid batch in any other segment is always damage.
//! This module modifies nothing. `FORMAT.md` specifies the rules under "Recovery". Tests:
//! `tests/wal/crash.rs`, `tests/wal/damage.rs`, `tests/wal/history.rs`.

use std::collections::VecDeque;

use crate::catalog::{Catalog, Location};
use crate::error::WalError;
use crate::record::{self, ALIGN, BATCH_HEADER_BYTES, BatchHeader, BatchKind, EntryHeader};
use crate::segment::{Segment, Segments, segment_name};
use crate::window::{SegmentReader, open_segment};

/// Maximum index. It leaves enough distance to the end of the number range that later arithmetic
/// cannot overflow.
const INDEX_MAX: u64 = u64::MAX >> 1;

/// The result of the replay: a log that can be opened.
pub(crate) struct ReplayedLog {
    pub(crate) segments: VecDeque<Segment>,
    pub(crate) catalog: Catalog,
    pub(crate) epoch: u64,
    pub(crate) torn_bytes: u64,
}

/// The state of the replay.
pub(crate) struct Replay<'a> {
    segments: &'a Segments,
    /// `None` before the first batch.
    catalog: Option<Catalog>,
    epoch: u64,
}

/// Where the valid part of a segment ends.
enum End {
    /// At a closing batch.
    Closed,
    /// At a missing or invalid batch.
    Open,
}

impl Replay<'_> {
    /// Reads the segments `first` to `last`, which are numbered without a gap. Returns an error if
    /// the log is damaged.
    pub(crate) fn replay_segments(segments: &Segments, first: u32, last: u32) -> Result<ReplayedLog, WalError> {
        let mut replay = Replay { segments, catalog: None, epoch: 0 };
        let mut found = VecDeque::new();
        let mut torn_bytes = 0;
        for id in first..=last {
            let mut segment = open_segment(segments, id)?;
            let end = replay.read_segment(&mut segment)?;
            match end {
                End::Closed if id < last => {}
                End::Closed => {
                    let file = segments.display_path(&segment_name(id + 1));
                    return Err(WalError::corrupt(
                        file,
                        0,
                        "the segment is missing, although the one before it is closed",
                    ));
                }
                End::Open => {
                    torn_bytes = replay.check_tail(&segment, last)?;
                    found.push_back(segment);
                    break;
                }
            }
            found.push_back(segment);
        }
        let catalog = replay.catalog.expect("the first segment begins with a batch");
        if catalog.floor().index.0 > catalog.base().index.0 {
            let what = format!("the segment is missing; it held the entries after {}", catalog.base());
            return Err(WalError::corrupt(segments.display_path(&segment_name(first.saturating_sub(1))), 0, what));
        }
        Ok(ReplayedLog { segments: found, catalog, epoch: replay.epoch, torn_bytes })
    }

    /// Reads a segment up to its closing batch or to the first invalid one.
    fn read_segment(&mut self, segment: &mut Segment) -> Result<End, WalError> {
        let mut reader = SegmentReader::new(self.segments, segment);
        let mut offset = segment.end;
        let mut durable = segment.durable;
        let mut end = End::Open;
        while let Some((header, payload)) = reader.batch(offset, self.epoch)? {
            let damaged =
                |what| WalError::corrupt(self.segments.display_path(&segment.name()), u64::from(offset), what);
            self.catalog = Some(replay(self.catalog.take(), segment.id, &header, payload).map_err(damaged)?);
            self.epoch = header.epoch;
            durable = header.durable_to;
            offset += BATCH_HEADER_BYTES + header.payload_bytes;
            if header.kind == BatchKind::Close {
                end = End::Closed;
                break;
            }
        }
        (segment.end, segment.written_to, segment.durable) = (offset, offset, durable);
        if self.catalog.is_none() {
            let file = self.segments.display_path(&segment.name());
            return Err(WalError::corrupt(
                file,
                u64::from(segment.end),
                "the first segment does not begin with a valid batch",
            ));
        }
        Ok(end)
    }

    /// Decides about a segment that ends without a closing batch. Returns how many bytes of a torn
    /// tail to cut off, or an error if later data shows that the invalid batch had been durable.
    fn check_tail(&self, segment: &Segment, last: u32) -> Result<u64, WalError> {
        let damaged = |what: &str| {
            Err(WalError::corrupt(self.segments.display_path(&segment.name()), u64::from(segment.end), what))
        };
        if segment.id + 1 < last {
            return damaged("the batch is damaged, but later segments exist");
        }
        if segment.id + 1 == last {
            // The next segment was created in advance and the crash came before this one was
            // closed. In that case it has no batch.
            let next = open_segment(self.segments, last)?;
            if scan_beyond_end(self.segments, &next, self.epoch)?.batches > 0 {
                return damaged("the batch is damaged, but the next segment has batches");
            }
        }
        let trailing = scan_beyond_end(self.segments, segment, self.epoch)?;
        if trailing.durable_to > segment.end {
            return damaged("the batch is damaged, although it had been synced to disk");
        }
        Ok(u64::from(trailing.end.saturating_sub(segment.end)))
    }
}

/// Searches for batch headers after the valid part of a segment. It checks every aligned offset,
/// because the length of a damaged batch is unreliable.
pub(crate) fn scan_beyond_end(segments: &Segments, segment: &Segment, epoch: u64) -> Result<TrailingBatches, WalError> {
    let mut trailing = TrailingBatches { batches: 0, durable_to: 0, end: 0 };
    let mut reader = SegmentReader::new(segments, segment);
    let mut offset = segment.end;
    while let Some(found) = reader.next_salt(offset)? {
        if let Some(header) = reader.header(found)? {
            trailing.batches += 1;
            trailing.durable_to = trailing.durable_to.max(header.durable_to);
            if header.epoch >= epoch {
                let end = found.saturating_add(BATCH_HEADER_BYTES).saturating_add(header.payload_bytes);
                trailing.end = trailing.end.max(end.min(segment.capacity));
            }
        } else if found == segment.end {
            trailing.end = trailing.end.max((found + BATCH_HEADER_BYTES).min(segment.capacity));
        }
        offset = found + ALIGN;
    }
    Ok(trailing)
}

/// What was found after the valid part of a segment.
pub(crate) struct TrailingBatches {
    /// Number of valid batch headers.
    pub(crate) batches: usize,
    /// The highest durable offset in these headers.
    pub(crate) durable_to: u32,
    /// End offset of the last batch that does not belong to an earlier epoch.
    end: u32,
}

/// Applies one batch to the catalog. Returns an error if a batch with valid checksums contradicts
/// the batches before it.
pub(crate) fn replay(
    catalog: Option<Catalog>,
    segment: u32,
    header: &BatchHeader,
    payload: &[u8],
) -> Result<Catalog, String> {
    let known = catalog.is_some();
    let mut catalog = catalog.unwrap_or_else(|| Catalog::starting_after(header.prev, header.base, header.hard_state));
    if header.prev.index.0.max(header.base.index.0) > INDEX_MAX {
        return Err("the log index is out of range".to_owned());
    }
    let sane = header.hard_state.term.0 >= catalog.hard_state.term.0
        && header.base.index.0 >= catalog.base().index.0
        && header.prev.index.0 <= catalog.last().index.0.max(header.base.index.0)
        && header.prev.index.0 >= header.base.index.0;
    if known && !sane {
        return Err("the batch contradicts the batches before it".to_owned());
    }
    catalog.hard_state = header.hard_state;
    match header.kind {
        BatchKind::Reset => catalog.reset(header.base),
        BatchKind::Append | BatchKind::Close => apply_header(&mut catalog, header)?,
    }
    let mut at = 0;
    for _ in 0..header.entries {
        let entry = EntryHeader::decode(payload.get(at..).unwrap_or(&[])).ok_or("an entry header is invalid")?;
        let last = catalog.last();
        let follows = entry.position.index.0 == last.index.0 + 1
            && (last.term.0..=header.hard_state.term.0).contains(&entry.position.term.0);
        if !follows {
            return Err(format!("entry {} does not follow entry {last}", entry.position));
        }
        // Segments are smaller than 4 GiB, so the offset fits into 32 bits.
        let offset = header.offset + BATCH_HEADER_BYTES + at as u32;
        catalog.append(entry.position, Location { segment, offset }, entry.entry_bytes());
        at += entry.entry_bytes();
    }
    let whole = record::padded(at) == payload.len();
    if whole { Ok(catalog) } else { Err("the length of the batch does not match its entries".to_owned()) }
}

/// Truncates the log after the batch's `prev` and moves its start to the batch's base.
fn apply_header(catalog: &mut Catalog, header: &BatchHeader) -> Result<(), String> {
    let prev = header.prev;
    let base = header.base;
    if prev.index.0 < catalog.floor().index.0 {
        // The batch overwrites entries whose segments have been freed. They must have been
        // compacted, which a later batch records.
        *catalog = Catalog::starting_after(prev, catalog.base(), catalog.hard_state);
    }
    if catalog.position(prev.index) != Some(prev) {
        return Err(format!("the batch follows entry {prev}, which is not in the log"));
    }
    catalog.truncate(prev.index);
    if base.index.0 >= catalog.floor().index.0 && catalog.position(base.index) != Some(base) {
        return Err(format!("the base {base} is not in the log"));
    }
    catalog.compact(base);
    Ok(())
}

#[cfg(test)]
mod tests {
    use outboard_raft::{Entry, HardState, Index, NodeId, Payload, Position, Term};
    use proptest::prelude::*;

    use super::*;

    fn number() -> impl Strategy<Value = u64> {
        prop_oneof![6 => 0..6u64, 1 => u64::MAX - 3..=u64::MAX]
    }

    fn position() -> impl Strategy<Value = Position> {
        (number(), number()).prop_map(|(index, term)| Position { index: Index(index), term: Term(term) })
    }

    fn batch() -> impl Strategy<Value = (BatchHeader, Vec<u8>)> {
        let kind = prop_oneof![4 => Just(BatchKind::Append), 1 => Just(BatchKind::Reset), 1 => Just(BatchKind::Close)];
        let entries = prop::collection::vec(position(), 0..3);
        let parts = (kind, entries, 0..3u32, position(), position(), number(), 0..3usize);
        parts.prop_map(|(kind, entries, more, base, prev, term, cut)| {
            let mut payload = Vec::new();
            for Position { index, term } in &entries {
                let payload_of = Payload::Command([1, 2, 3].as_slice().into());
                record::encode_entry(&mut payload, &Entry { index: *index, term: *term, payload: payload_of });
            }
            payload.truncate(payload.len() - cut.min(payload.len()));
            payload.resize(record::padded(payload.len()), 0);
            let hard_state = HardState { term: Term(term), vote: Some(NodeId(1)) };
            let entries = entries.len() as u32 + more / 2;
            let offset = 64;
            let payload_bytes = payload.len() as u32;
            let header = BatchHeader {
                kind,
                offset,
                durable_to: 0,
                epoch: 1,
                entries,
                payload_bytes,
                payload_crc: 0,
                hard_state,
                base,
                prev,
            };
            (header, payload)
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn batches_with_right_checksums_and_any_content_are_followed_or_refused(
            batches in prop::collection::vec(batch(), 1..8),
        ) {
            let mut catalog = None;
            for (header, payload) in &batches {
                match replay(catalog.take(), 1, header, payload) {
                    Ok(next) => catalog = Some(next),
                    Err(_) => break,
                }
            }
            if let Some(catalog) = catalog {
                prop_assert!(catalog.base().index.0 <= catalog.last().index.0);
            }
        }
    }
}
