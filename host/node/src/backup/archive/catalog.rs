//! Lists an archive, and decides which segment supplies each entry.

use super::base::Base;
use super::head::{Heads, MISSING};
use super::location::Location;
use super::name::{BaseName, FORMAT_1, Link, Name, SegmentName};
use super::segment::Segment;
use super::{ArchiveError, flaw_of};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

/// The entries that one segment supplies.
#[derive(Copy, Clone, Debug)]
pub(super) struct Extent {
    pub(super) segment: SegmentName,
    /// The size of the whole segment.
    pub(super) bytes: u64,
    pub(super) after: u64,
    pub(super) last: u64,
}

/// The size and the date of a file, which change when somebody replaces it.
#[derive(Copy, Clone, Eq, PartialEq, Default)]
pub(super) struct Stamp {
    pub(super) bytes: u64,
    modified_ms: u64,
}

/// One listing of an archive.
pub(super) struct Catalog {
    pub(super) location: Location,
    pub(super) heads: Heads,
    /// `None` if no file tells it.
    pub(super) cluster: Option<u128>,
    /// All files of followers, including those that nothing needs.
    pub(super) names: Vec<Name>,
    /// The stamps of these files. A segment of format 1 may have none.
    pub(super) stamps: HashMap<Name, Stamp>,
    /// One base for each index from the floor on, in ascending order.
    pub(super) bases: Vec<BaseName>,
    /// The log after the floor, in ascending order and without overlaps.
    pub(super) extents: Vec<Extent>,
    /// Whether later clusters have folders here.
    pub(super) has_links: bool,
}

impl Catalog {
    pub(super) fn load(location: &Location) -> Result<Catalog, ArchiveError> {
        // The heads are read first, so that the listing has all that they name.
        let mut heads = Heads::load(location)?;
        let (mut names, mut bases, mut segments) = (Vec::new(), BTreeMap::new(), Vec::new());
        let mut stamps = HashMap::new();
        let objects = location.list("")?;
        let has_links = objects.iter().any(|object| Link::parse(&object.name).is_some());
        for object in objects {
            let name = Name::parse(&object.name);
            stamps.extend(name.map(|name| (name, Stamp { bytes: object.bytes, modified_ms: object.modified_ms })));
            match name {
                Some(Name::Segment(name)) => segments.push((name, object.bytes)),
                Some(name @ Name::Base(base)) => {
                    names.push(name);
                    bases.entry(base.index).and_modify(|known| *known = base.max(*known)).or_insert(base);
                }
                other => names.extend(other),
            }
        }
        bound_format_1(&mut segments);
        names.extend(segments.iter().map(|(name, _)| Name::Segment(*name)));
        let epoch = names.iter().map(|name| name.epoch()).max().unwrap_or(FORMAT_1);
        if epoch != FORMAT_1 && !names.contains(&Name::Head(epoch)) && !heads.epochs.contains(&epoch) {
            heads.flaw = Some(location.file(Name::Head(epoch)).flaw(MISSING));
        }
        let (floor, cluster) = (heads.newest.floor, heads.clusters.first().copied());
        let bases = bases.split_off(&floor).into_values().collect();
        let extents = extents(segments).filter(|extent| extent.last > floor).collect();
        let location = location.clone();
        let mut catalog = Catalog { location, heads, cluster, names, stamps, bases, extents, has_links };
        if cluster.is_none() {
            catalog.cluster = catalog.cluster_of_files()?;
        }
        Ok(catalog)
    }

    fn cluster_of_files(&self) -> Result<Option<u128>, ArchiveError> {
        let segments = self.extents.iter().map(|extent| Ok(self.segment(extent.segment)?.reader.header.cluster));
        let mut clusters = segments.chain(self.bases.iter().map(|name| Ok(self.base(*name)?.cluster())));
        clusters.find_map(|cluster| flaw_of(cluster).map(Result::ok).transpose()).transpose()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.heads.is_empty && self.names.is_empty()
    }

    /// The epoch of the newest follower.
    pub(super) fn epoch(&self) -> u64 {
        self.names.iter().map(|name| name.epoch()).chain(self.heads.epochs.last().copied()).max().unwrap_or(FORMAT_1)
    }

    pub(super) fn stamp(&self, name: Name) -> Stamp {
        self.stamps.get(&name).copied().unwrap_or_default()
    }

    pub(super) fn floor(&self) -> u64 {
        self.heads.newest.floor
    }

    /// The first extent that has entries after this index.
    pub(super) fn extent_after(&self, index: u64) -> Option<Extent> {
        self.extents.get(self.extents.partition_point(|extent| extent.last <= index)).copied()
    }

    pub(super) fn base(&self, name: BaseName) -> Result<Base, ArchiveError> {
        Base::open(&self.location, name, self.cluster)
    }

    pub(super) fn segment(&self, name: SegmentName) -> Result<Segment, ArchiveError> {
        Segment::open(&self.location, name, self.cluster)
    }
}

/// Lets each segment of format 1 end where a later segment begins.
fn bound_format_1(segments: &mut [(SegmentName, u64)]) {
    let first_end = |name: &SegmentName| if name.epoch == FORMAT_1 { (name.after, 1) } else { (name.last, 0) };
    segments.sort_by_key(|(name, _)| Reverse(first_end(name)));
    let mut next_begins = u64::MAX;
    for (name, _) in segments {
        if name.epoch == FORMAT_1 {
            name.last = next_begins.max(name.after);
        }
        next_begins = next_begins.min(name.after);
    }
}

/// Gives each entry to the newest follower that has stored it, and there to the longest segment.
pub(super) fn extents(mut segments: Vec<(SegmentName, u64)>) -> impl Iterator<Item = Extent> {
    segments.sort_by_key(|(name, _)| Reverse((name.epoch, name.last - name.after, name.last)));
    let mut by_last = BTreeMap::<u64, Extent>::new();
    for (segment, bytes) in segments {
        let mut after = segment.after;
        while after < segment.last {
            let taken = by_last.range(after + 1..).next().map_or(u64::MAX..u64::MAX, |(_, it)| it.after..it.last);
            let last = taken.start.min(segment.last);
            if after < last {
                by_last.insert(last, Extent { segment, bytes, after, last });
            }
            after = taken.end;
        }
    }
    by_last.into_values()
}
