//! Reads a segment for recovery: its header, its batches in order, and the batches after a damaged
//! place.
//!
//! It verifies the checksum of a length before relying on it, and holds at most one batch or one
//! window in memory. Tests: `tests/wal/damage.rs`.

use std::io;

use crate::disk::DiskFile;
use crate::error::{IoContext, WalError};
use crate::record::{
    self, ALIGN, BATCH_HEADER_BYTES, BadHeader, BatchHeader, FORMAT, SEGMENT_HEADER_BYTES, SegmentHeader,
};
use crate::segment::{Segment, Segments, segment_name};

/// Number of bytes to read at a time.
const WINDOW_BYTES: u32 = 4 << 20;
/// Number of bytes to search at a time for the next batch. A multiple of [`ALIGN`].
const SEARCH_BYTES: u32 = 64 << 10;

/// Opens a segment and checks its header. The `end` of the returned segment is the offset of its
/// first batch.
pub(crate) fn open_segment(segments: &Segments, id: u32) -> Result<Segment, WalError> {
    let file_name = segments.display_path(&segment_name(id));
    let file = segments.disk.open(&segment_name(id)).context("open", &file_name)?;
    let size = file.size().context("open", &file_name)?;
    let corrupt = |what: &str| Err(WalError::corrupt(file_name.clone(), 0, what));
    let mut bytes = [0; SEGMENT_HEADER_BYTES as usize];
    if size < bytes.len() as u64 {
        return corrupt("the file is too short for a segment");
    }
    file.read_at(0, &mut bytes).context("read", &file_name)?;
    let header = match SegmentHeader::decode(&bytes) {
        Ok(header) => header,
        Err(BadHeader::Damaged) => return corrupt("the segment header is damaged"),
        Err(BadHeader::Version(found)) => return Err(WalError::Version { file: file_name, found, known: FORMAT }),
    };
    if header.cluster != segments.cluster {
        let found = header.cluster;
        let expected = segments.cluster;
        return Err(WalError::OtherCluster { file: file_name, found, expected });
    }
    if header.segment != id {
        return corrupt("the number in the segment header differs from the file name");
    }
    if u64::from(header.capacity) != size {
        return corrupt("the size in the segment header differs from the file size");
    }
    let end = SEGMENT_HEADER_BYTES;
    Ok(Segment { id, salt: header.salt(), capacity: header.capacity, end, durable: end, written_to: end, file })
}

/// Opens a segment without relying on its header, whose fields follow from the name and the size of
/// the file. Returns `None` if the file is missing or cannot be a segment.
pub(crate) fn open_damaged(segments: &Segments, id: u32) -> Result<Option<Segment>, WalError> {
    let file_name = segments.display_path(&segment_name(id));
    let file = match segments.disk.open(&segment_name(id)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.context("open", &file_name)?,
    };
    let capacity = u32::try_from(file.size().context("open", &file_name)?).ok();
    let end = SEGMENT_HEADER_BYTES;
    let segment = |capacity| {
        let salt = SegmentHeader { cluster: segments.cluster, segment: id, capacity }.salt();
        Segment { id, salt, capacity, end, durable: end, written_to: end, file }
    };
    Ok(capacity.filter(|capacity| *capacity >= end).map(segment))
}

/// Returns whether the file is shorter than the segment was created, according to its header, or to
/// the options if the header is damaged.
pub(crate) fn is_truncated(segments: &Segments, segment: &Segment) -> Result<bool, WalError> {
    let mut bytes = [0; SEGMENT_HEADER_BYTES as usize];
    segment.file.read_at(0, &mut bytes).context("read", &segments.display_path(&segment.name()))?;
    let made = SegmentHeader::decode(&bytes).map_or(segments.options.segment_bytes, |header| header.capacity.into());
    Ok(u64::from(segment.capacity) < made)
}

/// Buffered access to a segment.
pub(crate) struct SegmentReader<'a> {
    file: &'a dyn DiskFile,
    display_path: String,
    salt: u64,
    capacity: u32,
    start: u32,
    bytes: Vec<u8>,
}

impl<'a> SegmentReader<'a> {
    pub(crate) fn new(segments: &Segments, segment: &'a Segment) -> SegmentReader<'a> {
        let display_path = segments.display_path(&segment.name());
        let salt = segment.salt;
        let capacity = segment.capacity;
        SegmentReader { file: segment.file.as_ref(), display_path, salt, capacity, start: 0, bytes: Vec::new() }
    }

    /// Returns the batch at this offset, if it is valid and its epoch is at least `epoch`.
    pub(crate) fn batch(&mut self, offset: u32, epoch: u64) -> Result<Option<(BatchHeader, &[u8])>, WalError> {
        let Some(header) = self.header(offset)?.filter(|header| header.epoch >= epoch) else { return Ok(None) };
        let payload = self.bytes(offset + BATCH_HEADER_BYTES, header.payload_bytes)?;
        let payload = payload.filter(|payload| record::crc32c(payload) == header.payload_crc);
        Ok(payload.map(|payload| (header, payload)))
    }

    pub(crate) fn header(&mut self, offset: u32) -> Result<Option<BatchHeader>, WalError> {
        let salt = self.salt;
        let bytes = self.bytes(offset, BATCH_HEADER_BYTES)?;
        let header = bytes.and_then(|bytes| BatchHeader::decode(salt, offset, bytes.try_into().ok()?));
        Ok(header.filter(|header| header.durable_to <= offset && header.payload_bytes.is_multiple_of(ALIGN)))
    }

    /// Returns the offset of the next valid batch at or after `offset` whose epoch is at least
    /// `epoch`.
    pub(crate) fn next_batch(&mut self, mut offset: u32, epoch: u64) -> Result<Option<u32>, WalError> {
        while let Some(found) = self.next_salt(offset)? {
            if self.batch(found, epoch)?.is_some() {
                return Ok(Some(found));
            }
            offset = found + ALIGN;
        }
        Ok(None)
    }

    /// Returns the next aligned offset, at or after `offset`, that holds the salt of this segment.
    pub(crate) fn next_salt(&mut self, mut offset: u32) -> Result<Option<u32>, WalError> {
        let salt = self.salt.to_le_bytes();
        while offset < self.capacity {
            let piece = (self.capacity - offset).min(SEARCH_BYTES);
            let bytes = self.bytes(offset, piece)?.unwrap_or(&[]);
            if let Some(word) = bytes.as_chunks::<{ ALIGN as usize }>().0.iter().position(|word| *word == salt) {
                return Ok(Some(offset + word as u32 * ALIGN));
            }
            offset += piece;
        }
        Ok(None)
    }

    /// Returns `None` if the segment ends before that many bytes.
    fn bytes(&mut self, offset: u32, count: u32) -> Result<Option<&[u8]>, WalError> {
        let left = self.capacity.saturating_sub(offset);
        if count > left {
            return Ok(None);
        }
        let held = offset.checked_sub(self.start).is_some_and(|at| at as usize + count as usize <= self.bytes.len());
        if !held {
            let read = left.min(count.max(WINDOW_BYTES)) as usize;
            self.bytes.resize(read, 0);
            self.start = offset;
            self.file.read_at(u64::from(offset), &mut self.bytes).context("read", &self.display_path)?;
        }
        let at = (offset - self.start) as usize;
        Ok(Some(&self.bytes[at..at + count as usize]))
    }
}
