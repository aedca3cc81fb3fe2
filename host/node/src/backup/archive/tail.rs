//! Finds the entry after which a new follower continues the log.

use super::catalog::{Catalog, Extent};
use super::format::Run;
use super::name::FORMAT_1;
use super::segment::Segment;
use super::{ArchiveError, flaw_of};
use outboard_wire::bulk::LogPoint;
use std::fs::File;
use std::io::{self, Read};

/// The end of the stored log.
#[derive(Copy, Clone, Debug)]
pub(super) struct Tail {
    pub(super) last: LogPoint,
    /// The entry before the last batch, or `last` if the run has no batch.
    pub(super) overlap: LogPoint,
    pub(super) run: Run,
}

impl Tail {
    pub(super) fn at(last: LogPoint, run: Run) -> Tail {
        Tail { last, overlap: last, run }
    }

    /// Finds the last readable entry. The follower copies damaged and missing entries behind it again.
    pub(super) fn find(catalog: &Catalog, oldest_base: Option<LogPoint>) -> Result<Option<Tail>, ArchiveError> {
        let logged = catalog.extents.iter().rev().find_map(|it| Tail::of(catalog, it).transpose()).transpose()?;
        // Only the head knows of a run without entries.
        let begun = catalog.heads.newest.end.filter(|(last, run)| last.index == run.since);
        let tails = begun.map(|(last, run)| Tail::at(last, run)).into_iter().chain(logged);
        let tail = tails.max_by_key(|tail| tail.last.index).filter(|tail| tail.last.index >= catalog.floor());
        Ok(tail.or(oldest_base.map(|at| Tail::at(at, Run { since: at.index, previous_end: 0 }))))
    }

    fn of(catalog: &Catalog, extent: &Extent) -> Result<Option<Tail>, ArchiveError> {
        let warn = |flaw| tracing::warn!("{flaw}; its entries are copied again if a node has them");
        let Ok(mut segment) = flaw_of(catalog.segment(extent.segment))?.map_err(warn) else { return Ok(None) };
        let is_format_1 = extent.segment.epoch == FORMAT_1;
        let mut tail = Tail::at(segment.reader.end, segment.run());
        let flaw = loop {
            match flaw_of(segment.read())? {
                Ok(Some(batch)) if batch.bounds.last.index <= extent.last => {
                    (tail.overlap, tail.last) = (batch.bounds.after, batch.bounds.last);
                }
                other => break other.err(),
            }
        };
        match flaw.filter(|_| !(is_format_1 && catalog.heads.is_torn_after(tail.last))) {
            Some(flaw) => warn(flaw),
            None if is_format_1 => close(&segment, catalog.location.is_directory)?,
            None => {}
        }
        Ok(Some(tail).filter(|tail| tail.last.index >= extent.after))
    }
}

/// Cuts the torn tail off a segment of format 1, and syncs its last piece.
fn close(Segment { file, reader, .. }: &Segment, is_in_directory: bool) -> Result<(), ArchiveError> {
    if is_in_directory {
        // A copy would not fit on a full disk.
        let cut = |file: File| file.set_len(reader.pieces.piece_at()).and_then(|()| file.sync_all());
        return File::options().write(true).open(file.path()).and_then(cut).map_err(|error| file.failed(error));
    }
    let mut upload = file.upload()?;
    io::copy(&mut file.open()?.take(reader.pieces.piece_at()), &mut upload).map_err(|error| file.failed(error))?;
    upload.finish().map_err(|error| file.failed(error))
}
