//! Finds entries from the marks of the catalog, reads them, and verifies the checksum of each. It
//! reads no batch headers. Tests: `tests/wal/damage.rs`, `tests/wal/history.rs`.

use std::collections::VecDeque;

use outboard_raft::{Entry, Index};

use crate::catalog::{Catalog, Location, Mark};
use crate::disk::Disk;
use crate::error::{IoContext, WalError};
use crate::record::{self, ENTRY_HEADER_BYTES, EntryHeader};
use crate::segment::{Segment, display_path, segment_name, segment_of};

/// Number of bytes to read at a time, unless an entry is larger.
const READ_BYTES: usize = 128 << 10;

/// Reads entries through a buffer, so that consecutive entries need only one read.
pub(crate) struct Reader<'a> {
    segments: &'a VecDeque<Segment>,
    catalog: &'a Catalog,
    disk: &'a dyn Disk,
    bytes: Vec<u8>,
    /// Location of the first byte in `bytes`.
    at: Location,
    /// The entry that was found last.
    found: Option<Mark>,
}

impl<'a> Reader<'a> {
    /// The segments must be numbered without a gap. The disk provides the path for error messages.
    pub(crate) fn new(segments: &'a VecDeque<Segment>, catalog: &'a Catalog, disk: &'a dyn Disk) -> Reader<'a> {
        Reader { segments, catalog, disk, bytes: Vec::new(), at: Location { segment: 0, offset: 0 }, found: None }
    }

    /// Returns an entry of the catalog and its size on disk, in bytes.
    pub(crate) fn entry(&mut self, index: Index) -> Result<(Entry, usize), WalError> {
        let (location, header) = self.find(index)?;
        if self.catalog.position(index) != Some(header.position) {
            return Err(self.damaged(location, "the entry is missing"));
        }
        let bytes = header.entry_bytes();
        let entry =
            self.read(location, bytes)?.ok_or("the length of the entry is invalid").and_then(record::decode_entry);
        Ok((entry.map_err(|what| self.damaged(location, what))?, bytes))
    }

    /// Reads the entries after an index, also past a damaged one. There are none if the first is not in the log.
    pub(crate) fn entries_after(mut self, after: Index) -> impl Iterator<Item = Result<Entry, WalError>> {
        let catalog = self.catalog;
        let indexes = (after.next().0..).map(Index).take_while(|index| catalog.mark(*index).is_some());
        indexes.map(move |index| self.entry(index).map(|(entry, _)| entry))
    }

    /// Returns the location and the header of an entry of the catalog.
    pub(crate) fn find(&mut self, index: Index) -> Result<(Location, EntryHeader), WalError> {
        let mark = self.catalog.mark(index).expect("the catalog knows every entry in the log");
        let mut at = self.found.filter(|found| (mark.index..=index).contains(&found.index)).unwrap_or(mark);
        let mut next = self.header(at)?;
        loop {
            let header = next.ok_or_else(|| self.damaged(at.location, "the entry is missing"))?;
            if at.index == index {
                self.found = Some(at);
                return Ok((at.location, header));
            }
            at = Mark { index: at.index.next(), location: at.location.after(header.entry_bytes()) };
            next = self.header(at)?;
            // A batch header has its salt and checksums where an entry has its index.
            if next.is_none() {
                let in_next_batch = Mark { location: at.location.in_next_batch(), ..at };
                next = self.header(in_next_batch)?;
                at = next.map_or(at, |_| in_next_batch);
            }
        }
    }

    /// Returns the header at this location, if it has this index.
    fn header(&mut self, Mark { index, location }: Mark) -> Result<Option<EntryHeader>, WalError> {
        let header = self.read(location, ENTRY_HEADER_BYTES)?.and_then(EntryHeader::decode);
        Ok(header.filter(|header| header.position.index == index))
    }

    fn damaged(&self, location: Location, what: &str) -> WalError {
        WalError::corrupt(display_path(self.disk, &segment_name(location.segment)), u64::from(location.offset), what)
    }

    /// Returns `None` if the batches of the segment end before that many bytes.
    fn read(&mut self, location: Location, bytes: usize) -> Result<Option<&[u8]>, WalError> {
        let segment = segment_of(self.segments, location.segment);
        if self.held(location, bytes).is_none() && location.after(bytes).offset <= segment.end {
            self.fill(segment, location, bytes.max(READ_BYTES))?;
        }
        Ok(self.held(location, bytes))
    }

    fn held(&self, location: Location, bytes: usize) -> Option<&[u8]> {
        if location.segment != self.at.segment {
            return None;
        }
        let start = location.offset.checked_sub(self.at.offset)? as usize;
        self.bytes.get(start..start + bytes)
    }

    fn fill(&mut self, segment: &Segment, location: Location, bytes: usize) -> Result<(), WalError> {
        let left = segment.end.saturating_sub(location.offset) as usize;
        self.bytes.resize(bytes.min(left), 0);
        self.at = location;
        let result = segment.file.read_at(u64::from(location.offset), &mut self.bytes);
        result.context("read", &display_path(self.disk, &segment.name()))
    }
}
