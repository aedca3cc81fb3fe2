//! Works out from a listing whether the newest moment can be restored, and what would heal it.
//!
//! That moment needs intact heads, the newest base and all entries after it, and all of them must be
//! for the writer's present keys. Heads are written again at once. A *hole* in the log is copied again
//! if a node still has its entries. For everything else, the remedy is a later base.

use super::catalog::{Catalog, Extent, extents};
use super::claim::Claim;
use super::head::MISSING;
use super::name::{BaseName, FORMAT_1, Name, SegmentName};
use super::readback::Readings;
use super::tail::Tail;
use super::{ArchiveError, Flaw};
use outboard_wire::archives::{Span, Survey};
use outboard_wire::bulk::LogPoint;

const NO_BASE: &str = "it has no base yet";
const OTHER_KEYS: &str = "it has no base yet since its keys or its format have changed";

/// The files of an archive, and the end of its log before they were listed.
pub struct Listing {
    pub(super) catalog: Catalog,
    pub(super) tail: Tail,
}

impl Listing {
    /// Whether later clusters have folders in the archive.
    pub(crate) fn has_links(&self) -> bool {
        self.catalog.has_links
    }
}

/// Entries that no intact file has.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Hole {
    /// The entry before them.
    pub after: LogPoint,
    /// The index of the last of them.
    pub last: u64,
}

/// The result of a survey.
#[derive(Debug, Default)]
pub struct Verdict {
    /// What the cluster is told.
    pub survey: Survey,
    /// The holes that a node could fill, oldest first.
    pub holes: Vec<Hole>,
    /// A base at this index or a later one would end the flaw.
    pub base_min: u64,
    /// The files and entries that were stored once, and are now lost or damaged.
    pub losses: Vec<Flaw>,
}

/// The entries after one index and up to another, which no intact segment has.
#[derive(Copy, Clone)]
struct Lack {
    after: u64,
    last: u64,
}

/// The files of a listing that retention keeps, by their state.
pub(super) struct Inventory<'a> {
    claim: &'a Claim,
    readings: &'a Readings,
    catalog: &'a Catalog,
    tail: Tail,
    floor: u64,
    /// The intact bases and the intact log, in ascending order.
    bases: Vec<LogPoint>,
    extents: Vec<Extent>,
    damaged_bases: Vec<(BaseName, Flaw)>,
    damaged_segments: Vec<(SegmentName, Flaw)>,
}

impl<'a> Inventory<'a> {
    pub(super) fn of(claim: &'a Claim, readings: &'a Readings, Listing { catalog, tail }: &'a Listing) -> Self {
        let labels = claim.stored().bases.clone();
        // Retention may have advanced during the listing.
        let floor = claim.stored().floor;
        let mut bases = Vec::new();
        let mut damaged_bases = Vec::new();
        for name in catalog.bases.iter().filter(|name| name.index >= floor) {
            match (readings.flaw(catalog, Name::Base(*name)), labels.get(name)) {
                (Some(flaw), _) => damaged_bases.push((*name, flaw)),
                (None, None) => damaged_bases.push((*name, catalog.location.file(name).flaw("it cannot be read"))),
                (None, Some(label)) => bases.push(label.at),
            }
        }
        let mut intact = Vec::new();
        let mut damaged_segments = Vec::new();
        for name in &catalog.names {
            if let Name::Segment(segment) = *name
                && segment.last > floor
            {
                match readings.flaw(catalog, *name) {
                    Some(flaw) => damaged_segments.push((segment, flaw)),
                    None => intact.push((segment, catalog.stamp(*name).bytes)),
                }
            }
        }
        let extents = extents(intact).collect();
        Inventory { claim, readings, catalog, tail: *tail, floor, bases, extents, damaged_bases, damaged_segments }
    }

    /// The damaged segments that no moment needs any more, because other files have their entries.
    pub(super) fn replaced(&self) -> Vec<String> {
        let Some(first) = self.first_intact() else { return Vec::new() };
        let lacks = self.lacks();
        let is_replaced = |segment: &&SegmentName| {
            let overlaps = |lack: &Lack| lack.after < segment.last && segment.after < lack.last;
            // An earlier segment is in nobody's way, and may return from cold storage.
            first < segment.last && segment.last <= self.tail.last.index && !lacks.iter().any(overlaps)
        };
        self.damaged_segments.iter().map(|(segment, _)| segment).filter(is_replaced).map(ToString::to_string).collect()
    }

    /// The index at which the intact files begin.
    fn first_intact(&self) -> Option<u64> {
        let firsts = [self.bases.first().map(|base| base.index), self.extents.first().map(|extent| extent.after)];
        firsts.into_iter().flatten().min()
    }

    /// What the log lacks, in ascending order. A lack ends at a base, from which a copy can begin.
    fn lacks(&self) -> Vec<Lack> {
        let Some(first) = self.first_intact() else { return Vec::new() };
        // The writer's own later segments are left to the next survey. A restore would also try to
        // reach those of others.
        let of_others = self.extents.iter().filter(|extent| Some(extent.segment.epoch) != self.claim.epoch());
        let end = of_others.map(|extent| extent.after).fold(self.tail.last.index, u64::max);
        let mut lacks = Vec::new();
        let mut reached = first.max(self.floor);
        for stored in
            self.extents.iter().map(|extent| extent.after.min(end)..extent.last).chain(std::iter::once(end..end))
        {
            while reached < stored.start {
                let next_base = self.bases.iter().map(|base| base.index).find(|index| *index > reached);
                let last = next_base.map_or(stored.start, |base| base.min(stored.start));
                lacks.push(Lack { after: reached, last });
                reached = last;
            }
            reached = reached.max(stored.end);
        }
        lacks
    }

    /// The moment before a lack.
    fn start_of(&self, lack: Lack) -> Result<Option<LogPoint>, ArchiveError> {
        if let Some(base) = self.bases.iter().find(|base| base.index == lack.after) {
            return Ok(Some(*base));
        }
        let Some(before) = self.extents.iter().find(|extent| extent.last == lack.after) else { return Ok(None) };
        Ok(self.readings.end(self.catalog, Name::Segment(before.segment))?.filter(|end| end.index == lack.after))
    }

    fn flaw_of(&self, Lack { after, last }: Lack) -> Flaw {
        let is_gap = self.tail.run.previous_end <= after && last <= self.tail.run.since;
        if is_gap { Flaw::Gap { first: after + 1, last } } else { Flaw::Missing { first: after + 1, last } }
    }

    /// All that keeps the newest moment from being restored, each with the lowest index of a base that
    /// would not depend on it.
    fn obstacles(&self, lacks: &[Lack]) -> Vec<(String, u64)> {
        let Some(base) = self.catalog.bases.last() else { return vec![(NO_BASE.to_owned(), 0)] };
        let damaged_base = self.damaged_bases.iter().filter(|(name, _)| name == base);
        let mut found = Vec::from_iter(damaged_base.map(|(_, flaw)| (flaw.to_string(), base.index.saturating_add(1))));
        let mut other_keys_end = None;
        for extent in self.catalog.extents.iter().filter(|extent| extent.last > base.index) {
            let Extent { segment, after, last, .. } = *extent;
            // The name of a segment of format 1 does not tell where it ends.
            let stored_last = last.min(self.tail.last.index);
            let is_foreign = segment.epoch == FORMAT_1 || !self.claim.has_keys_of(segment.epoch);
            if let Some(flaw) = self.readings.flaw(self.catalog, Name::Segment(segment)) {
                found.push((flaw.to_string(), last));
            } else if is_foreign && after.max(base.index) < stored_last {
                other_keys_end = Some(stored_last);
            }
        }
        let later = lacks.iter().filter(|lack| lack.last > base.index);
        found.extend(later.map(|lack| (self.flaw_of(*lack).to_string(), lack.last)));
        if self.claim.stored().bases.get(base).is_some_and(|label| label.recipients != self.claim.keys) {
            other_keys_end.get_or_insert(base.index);
        }
        found.extend(other_keys_end.map(|index| (OTHER_KEYS.to_owned(), index)));
        found
    }

    fn losses(&self, lacks: &[Lack]) -> Vec<Flaw> {
        let lost = self.claim.stored().lost.clone();
        let mut losses = Vec::from_iter(lost.iter().map(|name| self.catalog.location.file(name).flaw(MISSING)));
        losses.extend(self.damaged_bases.iter().map(|(_, flaw)| flaw.clone()));
        losses.extend(self.damaged_segments.iter().map(|(_, flaw)| flaw.clone()));
        losses.extend(lacks.iter().filter(|lack| lack.last > self.tail.run.since).map(|lack| self.flaw_of(*lack)));
        losses
    }

    pub(super) fn judge(&self) -> Result<Verdict, ArchiveError> {
        let lacks = self.lacks();
        let obstacles = self.obstacles(&lacks);
        let mut holes = Vec::new();
        for lack in lacks.iter().filter(|lack| lack.last <= self.tail.last.index) {
            holes.extend(self.start_of(*lack)?.map(|after| Hole { after, last: lack.last }));
        }
        let flaw = obstacles.first().map(|(text, _)| text.clone());
        let mut survey = Survey { checked_ms: self.tail.last.time_ms, flaw, ..Survey::default() };
        if let Some(&newest) = self.bases.last() {
            let end = if newest.index > self.tail.last.index { newest } else { self.tail.last };
            let (earlier, later) = lacks.split_at(lacks.partition_point(|lack| lack.last <= newest.index));
            let gap = earlier.last().filter(|lack| lack.last > self.bases[0].index);
            let first = self.bases.iter().find(|base| gap.is_none_or(|gap| base.index >= gap.last));
            let last = match later.first() {
                Some(lack) => self.start_of(*lack)?.unwrap_or(newest),
                None => end,
            };
            survey.checked_ms = end.time_ms;
            survey.span = first.map(|&first| Span { first, last });
            survey.base = newest.index;
            survey.gap = gap.map(|gap| (gap.after + 1, gap.last));
        }
        let base_min = obstacles.iter().map(|(_, index)| *index).max().unwrap_or(0);
        Ok(Verdict { survey, holes, base_min, losses: self.losses(&lacks) })
    }
}
