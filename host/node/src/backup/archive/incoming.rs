//! Reads the log that a node sends, and checks that it continues the archive.

use super::ArchiveError;
use super::format::{self, ENTRIES, Entries, PIECE_BYTES_MAX};
use super::tail::Tail;
use outboard_state::backup::BackupError;
use outboard_state::backup::piece::Pieces;
use outboard_wire::bulk::LogPoint;
use std::io::Read;

/// The entry after which the log from a node begins.
pub(crate) fn start_of_log(source: impl Read) -> Option<LogPoint> {
    Some(Incoming::new(source, None).read().ok()??.after)
}

/// The log as a node sends it.
pub(super) struct Incoming<R> {
    pieces: Pieces<R>,
    last: Option<LogPoint>,
}

impl<R: Read> Incoming<R> {
    /// With `last`, the log has to continue that entry.
    pub(super) fn new(source: R, last: Option<LogPoint>) -> Incoming<R> {
        Incoming { pieces: Pieces::new(source, PIECE_BYTES_MAX), last }
    }

    pub(super) fn read(&mut self) -> Result<Option<Entries>, ArchiveError> {
        let Some((kind, content)) = self.pieces.read().map_err(|error| unusable(&error))? else { return Ok(None) };
        let fits = |piece: &Entries| kind == ENTRIES && self.last.is_none_or(|last| last == piece.after);
        let piece = Entries::decode(&content).filter(fits).ok_or_else(|| self.unfit())?;
        self.last = Some(piece.last());
        Ok(Some(piece))
    }

    /// Skips the entries up to the tail, and compares the last of them. The result may be empty.
    pub(super) fn first_after(&mut self, tail: Option<Tail>) -> Result<Option<Entries>, ArchiveError> {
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

    pub(super) fn unfit(&self) -> ArchiveError {
        unusable(&self.pieces.damaged("it does not continue the log"))
    }
}

pub(super) fn unusable(error: &BackupError) -> ArchiveError {
    ArchiveError::Received(format::reason(error))
}
