//! Writes and reads the file of a segment. It consists of batches, each packed on its own, so that
//! a follower can merge segments without a key.

use super::ArchiveError;
use super::format::{self, BATCH, Entries, OTHER_CONTENT, Run, SEGMENT, SEGMENT_LABEL, SegmentHeader, SegmentReader};
use super::location::{File, Location, Source};
use super::name::{FORMAT_1, SegmentName};
use super::packing::{Packer, unpack};
use crate::backup::age::{Identity, Recipient};
use bytes::Bytes;
use outboard_state::backup::BackupError;
use outboard_state::backup::piece::{Piece, Pieces};
use outboard_wire::bulk::LogPoint;
use serde::{Deserialize, Serialize};
use std::io::{self, Cursor, Write};

/// What can be read of a batch without a key.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct Bounds {
    /// The entry before the first one.
    pub(super) after: LogPoint,
    pub(super) last: LogPoint,
    /// The earliest time of the entries from `after` to `last`.
    pub(super) earliest_ms: u64,
}

impl Bounds {
    fn empty(after: LogPoint) -> Bounds {
        Bounds { after, last: after, earliest_ms: after.time_ms }
    }

    fn with(self, piece: &Entries) -> Bounds {
        let earliest_ms = piece.entries.iter().map(|logged| logged.time_ms).fold(self.earliest_ms, u64::min);
        Bounds { last: piece.last(), earliest_ms, ..self }
    }

    /// Whether a moment within these bounds can be of the same history.
    pub(super) fn admits(&self, point: LogPoint) -> bool {
        let is_other = |end: &LogPoint| end.index == point.index && *end != point;
        (self.after.term..=self.last.term).contains(&point.term) && ![self.after, self.last].iter().any(is_other)
    }
}

/// Encodes the beginning of a segment.
pub(super) fn begin(header: SegmentHeader, name: SegmentName) -> Vec<u8> {
    format::begin(SEGMENT_LABEL, &(header, name.to_string()))
}

/// Entries that are not stored yet.
pub(super) struct NewBatch {
    pub(super) header: SegmentHeader,
    pub(super) bounds: Bounds,
    pub(super) plain: Vec<u8>,
}

impl NewBatch {
    pub(super) fn new(header: SegmentHeader) -> NewBatch {
        NewBatch { header, bounds: Bounds::empty(header.after), plain: format::begin(SEGMENT, &header) }
    }

    pub(super) fn push(&mut self, piece: &Entries) {
        assert_eq!(piece.after, self.bounds.last, "the entries of a batch are consecutive");
        self.bounds = self.bounds.with(piece);
        self.plain.extend_from_slice(&piece.to_piece());
    }

    pub(super) fn name(&self, epoch: u64) -> SegmentName {
        let Bounds { after, last, earliest_ms } = self.bounds;
        SegmentName { after: after.index, last: last.index, epoch, earliest_ms }
    }

    /// Stores a segment that has only this batch. Returns its size in bytes.
    pub(super) fn store(&self, location: &Location, epoch: u64, recipients: &[Recipient]) -> Result<u64, ArchiveError> {
        let name = self.name(epoch);
        let pack = || -> io::Result<Vec<u8>> {
            let mut packer = Packer::new(format::encode(&(self.bounds, !recipients.is_empty())), recipients)?;
            packer.write_all(&self.plain)?;
            let piece = Piece::of(BATCH, &packer.finish()?);
            Ok([&begin(self.header, name)[..], &piece].concat())
        };
        let file = location.file(name);
        let bytes = pack().map_err(|error| file.failed(error))?;
        file.put(&bytes).map(|()| bytes.len() as u64)
    }
}

/// Consecutive entries as they are stored. In format 1, each piece counts as a batch.
pub(super) struct Batch {
    pub(super) file: File,
    pub(super) bounds: Bounds,
    pub(super) is_encrypted: bool,
    content: Content,
}

enum Content {
    Plain(Entries),
    /// With the header that the bytes must have inside.
    Packed(SegmentHeader, Bytes),
}

impl Batch {
    /// Decodes the entries, and compares them with what is stored in the clear.
    pub(super) fn unpack(self, identities: &[Identity]) -> Result<Vec<Entries>, ArchiveError> {
        let (header, packed) = match self.content {
            Content::Plain(piece) => return Ok(vec![piece]),
            Content::Packed(header, packed) => (header, packed),
        };
        let read = || -> Result<_, BackupError> {
            let mut inner = SegmentReader::open(unpack(Box::new(Cursor::new(packed)), self.is_encrypted, identities)?)?;
            Ok((inner.header, std::iter::from_fn(|| inner.read().transpose()).collect::<Result<Vec<_>, _>>()?))
        };
        let (found, pieces) = read().map_err(|error| self.file.unreadable(error))?;
        let fits = found == header && pieces.iter().fold(Bounds::empty(found.after), Bounds::with) == self.bounds;
        if fits { Ok(pieces) } else { Err(self.file.damaged(OTHER_CONTENT)) }
    }

    /// Encodes the piece as it was stored.
    pub(super) fn to_piece(&self) -> Bytes {
        match &self.content {
            Content::Plain(piece) => piece.to_piece(),
            Content::Packed(_, packed) => {
                Piece::of(BATCH, &[&format::encode(&(self.bounds, self.is_encrypted))[..], packed].concat())
            }
        }
    }
}

/// A segment that is being read.
pub(super) struct Segment {
    pub(super) file: File,
    name: SegmentName,
    pub(super) reader: SegmentReader<Source>,
}

impl Segment {
    pub(super) fn open(location: &Location, name: SegmentName, cluster: Option<u128>) -> Result<Segment, ArchiveError> {
        let file = location.file(name);
        let opened: Result<((SegmentHeader, String), Pieces<Source>), _> = if name.epoch == FORMAT_1 {
            format::open(file.open()?, SEGMENT).map(|(header, pieces)| ((header, file.name.clone()), pieces))
        } else {
            format::open(file.open()?, SEGMENT_LABEL)
        };
        let ((header, label), pieces) = opened.map_err(|error| file.unreadable(error))?;
        let fits_name = header.after.index == name.after && label == file.name;
        format::check_label(cluster, header.cluster, fits_name).map_err(|why| file.damaged(why))?;
        Ok(Segment { file, name, reader: SegmentReader { header, end: header.after, pieces } })
    }

    pub(super) fn run(&self) -> Run {
        self.reader.header.run
    }

    /// Returns the next batch, or `None` at the end of the file.
    pub(super) fn read(&mut self) -> Result<Option<Batch>, ArchiveError> {
        let batch = if self.name.epoch == FORMAT_1 { self.read_plain() } else { self.read_packed() };
        batch.map_err(|error| self.file.unreadable(error))
    }

    fn read_plain(&mut self) -> Result<Option<Batch>, BackupError> {
        Ok(self.reader.read()?.map(|piece| {
            let bounds = Bounds::empty(piece.after).with(&piece);
            Batch { file: self.file.clone(), bounds, is_encrypted: false, content: Content::Plain(piece) }
        }))
    }

    fn read_packed(&mut self) -> Result<Option<Batch>, BackupError> {
        let (SegmentReader { header, end, pieces }, name) = (&mut self.reader, self.name);
        if end.index == name.last {
            return Ok(None);
        }
        let (kind, piece) = pieces.require()?;
        let fits = |Bounds { after, last, earliest_ms }: Bounds| {
            after == *end && (after.index + 1..=name.last).contains(&last.index) && earliest_ms >= name.earliest_ms
        };
        let decoded = postcard::take_from_bytes(&piece).ok().filter(|((bounds, _), _)| kind == BATCH && fits(*bounds));
        let ((bounds, is_encrypted), packed) = decoded.ok_or_else(|| pieces.damaged("it does not continue the log"))?;
        if bounds.last.index == name.last && pieces.read()?.is_some() {
            return Err(pieces.damaged("there is more data after the end"));
        }
        *end = bounds.last;
        let content = Content::Packed(SegmentHeader { after: bounds.after, ..*header }, piece.slice_ref(packed));
        Ok(Some(Batch { file: self.file.clone(), bounds, is_encrypted, content }))
    }
}
