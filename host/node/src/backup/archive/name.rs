//! The names of the files of an archive.

use outboard_identity::ClusterId;
use std::fmt;

/// The file that names the cluster and the format. The name of each follower's head begins alike.
pub(super) const HEAD_FILE: &str = "head";
/// The epoch of the files of format 1. Each start of a follower has a higher epoch than all before.
pub(super) const FORMAT_1: u64 = 0;

/// The beginning of the name of every [`Link`].
pub(super) const LINK_PREFIX: &str = "cluster-";

/// The name of the file that gives a cluster its position among the [clusters](super::clusters) of an archive.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) struct Link {
    pub(super) number: u32,
    pub(super) cluster: ClusterId,
}

impl Link {
    /// Returns `None` for the name of any other file.
    pub(super) fn parse(text: &str) -> Option<Link> {
        let (number, cluster) = text.strip_prefix(LINK_PREFIX)?.split_once('-')?;
        let link = Link { number: number.parse().ok()?, cluster: cluster.parse().ok()? };
        (link.to_string() == text).then_some(link)
    }
}

impl fmt::Display for Link {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{LINK_PREFIX}{:04}-{}", self.number, self.cluster)
    }
}

/// The name of a base.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub(super) struct BaseName {
    pub(super) index: u64,
    pub(super) epoch: u64,
}

/// The name of a segment. It sorts after the names of the segments that were merged into it, so a
/// paged listing that misses those has this one.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub(super) struct SegmentName {
    /// The index before the first entry.
    pub(super) after: u64,
    /// The last index. For format 1, it is only an upper bound.
    pub(super) last: u64,
    pub(super) epoch: u64,
    /// The earliest time of the entries from `after` to `last`; 0 for format 1.
    pub(super) earliest_ms: u64,
}

/// The name of a file that one follower has written.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub(super) enum Name {
    Head(u64),
    Base(BaseName),
    Segment(SegmentName),
}

impl Name {
    /// Returns `None` for the name of somebody else's file.
    pub(super) fn parse(text: &str) -> Option<Name> {
        let number = |digits: &str| digits.parse::<u64>().ok();
        let hex = |digits: &str| u64::from_str_radix(digits, 16).ok();
        let segment = |after, last, epoch, earliest_ms| Name::Segment(SegmentName { after, last, epoch, earliest_ms });
        let name = match text.split(['-', '.']).collect::<Vec<_>>()[..] {
            [HEAD_FILE, epoch] => Name::Head(hex(epoch)?),
            [index, "base"] => Name::Base(BaseName { index: number(index)?, epoch: FORMAT_1 }),
            [index, epoch, "base"] => Name::Base(BaseName { index: number(index)?, epoch: hex(epoch)? }),
            [first, "log"] => segment(number(first)?.checked_sub(1)?, u64::MAX, FORMAT_1, 0),
            [last, epoch, count, time, "log"] => {
                let after = number(last)?.checked_sub(number(count).filter(|count| *count > 0)?)?;
                segment(after, number(last)?, hex(epoch)?, number(time)?)
            }
            _ => return None,
        };
        (name.to_string() == text).then_some(name)
    }

    pub(super) fn epoch(self) -> u64 {
        let (Name::Head(epoch) | Name::Base(BaseName { epoch, .. }) | Name::Segment(SegmentName { epoch, .. })) = self;
        epoch
    }
}

impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Head(epoch) => write!(out, "{HEAD_FILE}-{epoch:016x}"),
            Name::Base(name) => name.fmt(out),
            Name::Segment(name) => name.fmt(out),
        }
    }
}

impl fmt::Display for BaseName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            BaseName { index, epoch: FORMAT_1 } => write!(out, "{index:020}.base"),
            BaseName { index, epoch } => write!(out, "{index:020}-{epoch:016x}.base"),
        }
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SegmentName { after, last, epoch, earliest_ms } = *self;
        match epoch {
            FORMAT_1 => write!(out, "{:020}.log", after + 1),
            _ => write!(out, "{last:020}-{epoch:016x}-{:010}-{earliest_ms}.log", last - after),
        }
    }
}
