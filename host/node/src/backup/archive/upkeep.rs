//! Keeps an archive small: drops old files, merges small segments, and aborts unfinished uploads.

use super::catalog::{Catalog, Extent};
use super::claim::Claim;
use super::format::OTHER_HISTORY;
use super::log::Batches;
use super::name::{BaseName, FORMAT_1, Name, SegmentName};
use super::{ArchiveError, Flaw, flaw_of, segment};
use outboard_wire::bulk::LogPoint;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;

/// A segment of this size is not merged any more, in bytes.
pub(super) const LARGE_BYTES: u64 = 4 << 20;
/// Maximum size of a merged segment, in bytes, and the maximum number of its inputs.
const MERGED_BYTES_MAX: u64 = 64 << 20;
const MERGED_SEGMENTS_MAX: usize = 1_000;
/// A merged segment is this many times as large as its first input, so entries are rarely copied.
const GROWTH: u64 = 4;

/// What the upkeep remembers between its rounds.
#[derive(Default)]
pub(super) struct Upkeep {
    /// The files that are damaged, or do not fit their neighbors. They stay as they are.
    skipped: BTreeSet<PathBuf>,
    /// Merged segments that are not deleted yet.
    merged: Vec<String>,
}

impl Upkeep {
    /// The bases that could become the oldest one if no moment before this time is needed.
    pub(super) fn old_bases(&self, claim: &Claim, time_ms: u64) -> Vec<(BaseName, LogPoint)> {
        let stored = claim.stored();
        let indexes = stored.floor.saturating_add(1)..=stored.tail.map_or(0, |tail| tail.last.index);
        let bases = stored.bases.iter().map(|(name, label)| (*name, label.at));
        let old = bases.filter(|(_, at)| at.time_ms <= time_ms && indexes.contains(&at.index));
        old.filter(|(name, _)| !self.skipped.contains(&claim.location.file(name).path())).collect()
    }

    /// Deletes the files that no moment from this time on needs. If there were any, returns the
    /// oldest moment that remains.
    pub(super) fn drop_before(
        &mut self,
        claim: &Claim,
        catalog: &Arc<Catalog>,
        time_ms: u64,
    ) -> Result<Option<LogPoint>, ArchiveError> {
        for (name, at) in self.old_bases(claim, time_ms).into_iter().rev() {
            let Err(flaw) = flaw_of(check_base(catalog, name, at))? else {
                claim.stored().raise_floor(at.index);
                break;
            };
            tracing::warn!("{flaw}; the base before it is kept");
            self.skipped.insert(claim.location.file(name).path());
        }
        let floor = claim.stored().floor;
        let old = Vec::from_iter(catalog.names.iter().filter(|name| match name {
            Name::Head(epoch) => Some(*epoch) < claim.epoch(),
            Name::Base(base) => base.index < floor,
            Name::Segment(segment) => segment.last <= floor,
        }));
        if !old.is_empty() {
            // Readers and later followers learn the floor before anything below it disappears.
            match claim.write_head().and_then(|()| claim.check()) {
                Ok(()) => {}
                // Only the deletion makes room for the head.
                Err(error) if error.may_be_full() => {}
                Err(error) => return Err(error),
            }
            claim.location.delete(&Vec::from_iter(old.iter().map(|name| name.to_string())))?;
        }
        let has_dropped = old.iter().any(|name| !matches!(name, Name::Head(_)));
        Ok(claim.stored().bases.values().next().map(|base| base.at).filter(|_| has_dropped))
    }

    /// Merges small neighbors. No merge continues past a base, where retention will cut the log.
    pub(super) fn merge(&mut self, claim: &Claim, catalog: &Catalog) -> Result<(), ArchiveError> {
        self.delete_merged(claim)?;
        let floor = claim.stored().floor;
        let end = claim.stored().tail.map_or(0, |tail| tail.last.index);
        let is_input = |&Extent { segment, bytes, after, last }: &Extent| {
            let is_whole = segment.epoch != FORMAT_1 && (after, last) == (segment.after, segment.last);
            let is_skipped = || self.skipped.contains(&claim.location.file(segment).path());
            // The name of a merged segment claims the keys of this follower.
            is_whole
                && claim.has_keys_of(segment.epoch)
                && bytes < LARGE_BYTES
                && floor < last
                && last <= end
                && !is_skipped()
        };
        let has_base =
            |extent: &Extent| catalog.bases.iter().any(|it| extent.after < it.index && it.index <= extent.last);
        let inputs: Vec<Extent> = catalog.extents.iter().copied().filter(is_input).collect();
        for mut rest in inputs.chunk_by(|one, next| one.last == next.after && !has_base(one)) {
            while let Some(first) = rest.first() {
                let totals = rest.iter().take(MERGED_SEGMENTS_MAX).scan(0, |total, extent| {
                    *total += extent.bytes;
                    (*total <= MERGED_BYTES_MAX).then_some(*total)
                });
                let count = (1..).zip(totals).last().filter(|(_, total)| *total >= GROWTH * first.bytes);
                let (group, later) = rest.split_at(count.map_or(1, |(count, _)| count));
                rest = later;
                if group.len() > 1 {
                    self.merge_group(claim, catalog, group)?;
                }
            }
        }
        Ok(())
    }

    fn merge_group(&mut self, claim: &Claim, catalog: &Catalog, group: &[Extent]) -> Result<(), ArchiveError> {
        match flaw_of(concatenate(catalog, group, claim.take()?))? {
            Ok(None) => self.merged.extend(group.iter().map(|extent| extent.segment.to_string())),
            Ok(Some(other_run)) => drop(self.skipped.insert(other_run)),
            Err(flaw) => {
                tracing::warn!("{flaw}; it is not merged");
                if let Flaw::Damaged { file, .. } = flaw {
                    self.skipped.insert(file);
                }
            }
        }
        self.delete_merged(claim)
    }

    fn delete_merged(&mut self, claim: &Claim) -> Result<(), ArchiveError> {
        claim.location.delete(&self.merged).map(|()| self.merged.clear())
    }
}

/// Reads a base before an older one is dropped, which could stand in for it.
fn check_base(catalog: &Arc<Catalog>, name: BaseName, at: LogPoint) -> Result<(), ArchiveError> {
    if catalog.bases.first() == Some(&name) {
        return Ok(());
    }
    let logged = flaw_of(Batches::after(catalog, at.index - 1).next().transpose())?;
    if matches!(logged, Ok(Some((batch, _))) if !batch.bounds.admits(at)) {
        return Err(catalog.location.file(name).damaged(OTHER_HISTORY));
    }
    catalog.base(name)?.verify(None).map(drop)
}

/// Stores the batches of adjacent segments as one segment. If one of them is of another run, it
/// stores nothing, and returns that one.
fn concatenate(catalog: &Catalog, group: &[Extent], epoch: u64) -> Result<Option<PathBuf>, ArchiveError> {
    let name = group.iter().fold(SegmentName { epoch, ..group[0].segment }, |name, Extent { segment, .. }| {
        SegmentName { last: segment.last, earliest_ms: name.earliest_ms.min(segment.earliest_ms), ..name }
    });
    let file = catalog.location.file(name);
    let mut upload = file.upload()?;
    let mut write = |bytes: &[u8]| upload.write_all(bytes).map_err(|error| file.failed(error));
    let mut before = None;
    for extent in group {
        let mut input = catalog.segment(extent.segment)?;
        match before {
            None => write(&segment::begin(input.reader.header, name))?,
            Some((end, _)) if end != input.reader.end => return Err(input.file.damaged(OTHER_HISTORY)),
            Some((_, run)) if run != input.run() => return Ok(Some(input.file.path())),
            Some(_) => {}
        }
        while let Some(batch) = input.read()? {
            write(&batch.to_piece())?;
        }
        before = Some((input.reader.end, input.run()));
    }
    upload.finish().map(|()| None).map_err(|error| file.failed(error))
}

/// Aborts the uploads of the followers up to an epoch, except those that are still running.
pub(super) fn abort_uploads(claim: &Claim, epoch: u64, is_running: impl Fn(Name) -> bool) -> Result<(), ArchiveError> {
    let store = &claim.location.store;
    for upload in store.unfinished().map_err(ArchiveError::Store)? {
        if Name::parse(&upload.name).is_some_and(|name| name.epoch() <= epoch && !is_running(name)) {
            store.abort(&upload).map_err(ArchiveError::Store)?;
        }
    }
    Ok(())
}
