//! Walks through the log of an archive, also while a follower merges and drops its segments.

use super::catalog::{Catalog, Extent};
use super::format::{Entries, OTHER_HISTORY, Run};
use super::head::MISSING;
use super::name::{FORMAT_1, Name};
use super::segment::{Batch, Segment};
use super::{ArchiveError, Flaw};
use crate::backup::age::Identity;
use outboard_wire::bulk::LogPoint;
use std::ops::Range;
use std::sync::Arc;

/// The batches of the log in their order. Each comes with the index before the first entry that it
/// supplies, and the last index. After [`ArchiveError::Flaw`], the later batches follow.
pub(super) struct Batches {
    /// The listing from the start of the walk, which determines its end.
    first: Arc<Catalog>,
    catalog: Arc<Catalog>,
    current: Option<(Extent, Segment)>,
    /// The last index that was returned or named as absent.
    reached: u64,
    /// The end of the last extent that was read or has failed.
    passed: u64,
    /// The index at which a hole has led to a new listing.
    listed_at: Option<u64>,
    has_ended: bool,
}

impl Batches {
    pub(super) fn after(catalog: &Arc<Catalog>, index: u64) -> Batches {
        let (first, catalog) = (catalog.clone(), catalog.clone());
        Batches { first, catalog, current: None, reached: index, passed: index, listed_at: None, has_ended: false }
    }

    /// Begins another walk with the newest listing of this one.
    pub(super) fn again_after(&self, index: u64) -> Batches {
        Batches::after(&self.catalog, index)
    }

    fn read(&mut self) -> Result<Option<(Batch, Range<u64>)>, ArchiveError> {
        while !self.has_ended {
            let Some((extent, mut segment)) = self.current.take() else {
                self.open_next()?;
                continue;
            };
            let is_open_ended = extent.segment.epoch == FORMAT_1 && extent.last == u64::MAX;
            match segment.read() {
                Ok(Some(batch)) => {
                    let supplied = self.reached..batch.bounds.last.index.min(extent.last);
                    self.current = (supplied.end < extent.last).then_some((extent, segment));
                    if !supplied.is_empty() {
                        self.reached = supplied.end;
                        return Ok(Some((batch, supplied)));
                    }
                }
                Ok(None) => self.passed = extent.last,
                Err(ArchiveError::Flaw(_)) if is_open_ended && self.first.heads.is_torn_after(segment.reader.end) => {
                    self.passed = extent.last;
                }
                Err(error) => self.on_failed(extent, error)?,
            }
        }
        Ok(None)
    }

    fn open_next(&mut self) -> Result<(), ArchiveError> {
        if self.reached < self.catalog.floor() {
            return Err(ArchiveError::Gone);
        }
        let (position, head) = (self.passed.max(self.reached), self.first.heads.newest.end);
        let end = self.first.extents.last().map(|extent| extent.last).max(head.map(|(synced, _)| synced.index));
        let Some(extent) = self.catalog.extent_after(position).filter(|_| Some(position) < end) else {
            if let Some((synced, run)) = head.filter(|(synced, _)| synced.index > self.reached) {
                return self.on_hole(synced.index, run);
            }
            self.has_ended = true;
            return self.first.heads.flaw.clone().map_or(Ok(()), |flaw| Err(flaw.into()));
        };
        match self.catalog.segment(extent.segment) {
            Ok(segment) if extent.after > self.reached => return self.on_hole(extent.after, segment.run()),
            Ok(segment) => self.current = Some((extent, segment)),
            Err(error) => self.on_failed(extent, error)?,
        }
        Ok(())
    }

    /// Names the absent entries up to `last`, unless the listing may have missed them.
    fn on_hole(&mut self, last: u64, next: Run) -> Result<(), ArchiveError> {
        let (first, is_gap) = (self.reached + 1, next.previous_end <= self.reached && last <= next.since);
        if self.listed_at.replace(self.reached) != Some(self.reached) {
            return self.list_again();
        }
        self.reached = last;
        Err(if is_gap { Flaw::Gap { first, last } } else { Flaw::Missing { first, last } }.into())
    }

    /// Looks for the merged segment that has replaced this one, or else passes it.
    fn on_failed(&mut self, extent: Extent, mut error: ArchiveError) -> Result<(), ArchiveError> {
        if matches!(error, ArchiveError::Gone) {
            self.list_again()?;
            let is_listed = self.catalog.names.contains(&Name::Segment(extent.segment));
            if !is_listed || self.listed_at.replace(self.reached) != Some(self.reached) {
                return Ok(());
            }
            error = self.catalog.location.file(extent.segment).damaged(MISSING);
        }
        self.passed = extent.last;
        Err(error)
    }

    fn list_again(&mut self) -> Result<(), ArchiveError> {
        self.catalog = Arc::new(Catalog::load(&self.catalog.location)?);
        Ok(())
    }
}

impl Iterator for Batches {
    type Item = Result<(Batch, Range<u64>), ArchiveError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().inspect_err(|error| self.has_ended |= !matches!(error, ArchiveError::Flaw(_))).transpose()
    }
}

/// Decodes the entries that a batch supplies. They must continue `before`, if that is adjacent.
pub(super) fn entries(
    (batch, supplied): (Batch, Range<u64>),
    before: Option<LogPoint>,
    identities: &[Identity],
) -> Result<Vec<Entries>, ArchiveError> {
    let file = batch.file.clone();
    let pieces = batch.unpack(identities)?.into_iter().map(|piece| piece.between(supplied.start, supplied.end));
    let pieces: Vec<Entries> = pieces.filter(|piece| !piece.entries.is_empty()).collect();
    let junction = before.filter(|before| before.index == supplied.start).zip(pieces.first());
    if junction.is_some_and(|(before, first)| before != first.after) {
        return Err(file.damaged(OTHER_HISTORY));
    }
    Ok(pieces)
}

/// The entries of an archive in their order, each once. Where some are absent, an item names the
/// flaw, and the later ones follow.
pub struct Log<'a> {
    pub(super) batches: Batches,
    pub(super) identities: &'a [Identity],
    pub(super) pieces: std::vec::IntoIter<Entries>,
    /// The entry that the next one has to continue.
    pub(super) last: Option<LogPoint>,
}

impl Iterator for Log<'_> {
    type Item = Result<Entries, ArchiveError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(piece) = self.pieces.next() {
                self.last = Some(piece.last());
                return Some(Ok(piece));
            }
            match self.batches.next()?.and_then(|batch| entries(batch, self.last, self.identities)) {
                Ok(pieces) => self.pieces = pieces.into_iter(),
                Err(error) => return Some(Err(error)),
            }
        }
    }
}
