//! Reads back the files that the newest moment needs, and remembers which of them are intact.
//!
//! A file is read once, and again when a listing shows another size or date. The bytes on a disk can
//! rot, so the files of a directory are also read again regularly. An object store guards its bytes
//! with checksums, but may list an object that it no longer delivers: one in cold storage, or under a
//! disabled KMS key. So each survey *probes* some objects by asking for their last byte.

use super::catalog::{Catalog, Stamp};
use super::head::{Heads, MISSING};
use super::name::Name;
use super::{ArchiveError, Flaw, flaw_of, locked};
use outboard_wire::bulk::LogPoint;
use std::collections::{HashMap, HashSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The shortest pause before a file of a directory is read again.
const REREAD_PAUSE: Duration = Duration::from_secs(300);
/// The pause grows with the files, so that they are read at no more than this average rate.
const REREAD_BYTES_PER_SECOND: u64 = 1 << 20;
/// The number of objects that one survey probes in turn, besides the newest base.
pub(super) const PROBES: usize = 8;

/// What a writer has found in the files of its archive. It is never locked during a request.
#[derive(Default)]
pub(super) struct Readings(Mutex<HashMap<Name, Reading>>);

#[derive(Clone)]
struct Reading {
    stamp: Stamp,
    /// When the file was last read or probed.
    at: Instant,
    content: Content,
}

#[derive(Clone)]
enum Content {
    /// With the moment of a base, or the last entry of a segment.
    Intact(LogPoint),
    Damaged(Flaw),
    /// The store delivers other files, but not this one. That may pass.
    Withheld(Flaw),
    /// The file was listed and then not found, which a merge can cause once.
    Vanished,
}

impl Readings {
    /// Reads the files that are due, and probes others.
    pub(super) fn update(&self, catalog: &Catalog) -> Result<(), ArchiveError> {
        let began = Instant::now();
        let needed = needed(catalog);
        for name in self.due(catalog, &needed) {
            self.read(catalog, name)?;
        }
        for name in self.to_probe(catalog, &needed, began) {
            self.probe(catalog, name)?;
        }
        Ok(())
    }

    fn due(&self, catalog: &Catalog, needed: &[Name]) -> Vec<Name> {
        let bytes: u64 = needed.iter().map(|name| catalog.stamp(*name).bytes).sum();
        let pause = REREAD_PAUSE + Duration::from_secs(bytes / REREAD_BYTES_PER_SECOND);
        let is_due = |reading: &Reading| {
            matches!(reading.content, Content::Vanished)
                || catalog.location.is_directory && reading.at.elapsed() > pause
        };
        let mut known = locked(&self.0);
        known.retain(|name, _| catalog.stamps.contains_key(name));
        let mut due = Vec::from_iter(needed.iter().copied().filter(|name| known.get(name).is_none_or(is_due)));
        due.extend(known.iter().filter(|(name, it)| it.stamp != catalog.stamp(**name)).map(|(name, _)| *name));
        due
    }

    /// The newest base, and the files that have waited longest. None was read after `began`.
    fn to_probe(&self, catalog: &Catalog, needed: &[Name], began: Instant) -> Vec<Name> {
        let needed: HashSet<&Name> = needed.iter().collect();
        let is_wanted = |name: &Name, reading: &Reading| match reading.content {
            Content::Intact(_) => !catalog.location.is_directory && needed.contains(name),
            Content::Withheld(_) => true,
            Content::Damaged(_) | Content::Vanished => false,
        };
        let known = locked(&self.0);
        let mut waiting = Vec::from_iter(known.iter().filter(|(name, it)| it.at < began && is_wanted(name, it)));
        // The newest base sorts first, because a lifecycle rule reaches the oldest needed file first.
        let newest_base = catalog.bases.last().copied().map(Name::Base);
        waiting.sort_by_key(|(name, reading)| (Some(**name) != newest_base, reading.at));
        waiting.into_iter().map(|(name, _)| *name).take(1 + PROBES).collect()
    }

    fn probe(&self, catalog: &Catalog, name: Name) -> Result<(), ArchiveError> {
        let was_intact = matches!(self.content(catalog, name), Some(Content::Intact(_)));
        if was_intact && catalog.location.file(name).delivers(catalog.stamp(name).bytes.saturating_sub(1)) {
            locked(&self.0).entry(name).and_modify(|reading| reading.at = Instant::now());
            return Ok(());
        }
        self.read(catalog, name).map(drop)
    }

    fn read(&self, catalog: &Catalog, name: Name) -> Result<Content, ArchiveError> {
        let mut read = flaw_of(read_to_end(catalog, name));
        if let Err(ArchiveError::Store(_) | ArchiveError::Io { .. }) = read {
            // The file is to blame only if it fails again after other requests have succeeded.
            Heads::load(&catalog.location)?;
            read = flaw_of(read_to_end(catalog, name));
        }
        let file = catalog.location.file(name);
        let content = match (read, self.content(catalog, name)) {
            (Ok(Ok(end)), _) => Content::Intact(end),
            (Ok(Err(flaw)), _) => Content::Damaged(flaw),
            (Err(ArchiveError::Gone), Some(Content::Vanished | Content::Damaged(_))) => {
                Content::Damaged(file.flaw(MISSING))
            }
            (Err(ArchiveError::Gone), _) => Content::Vanished,
            (Err(error @ (ArchiveError::Store(_) | ArchiveError::Io { .. })), _) => {
                Content::Withheld(file.flaw(error.with_help()))
            }
            (Err(error), _) => return Err(error),
        };
        let reading = Reading { stamp: catalog.stamp(name), at: Instant::now(), content: content.clone() };
        locked(&self.0).insert(name, reading);
        Ok(content)
    }

    fn content(&self, catalog: &Catalog, name: Name) -> Option<Content> {
        locked(&self.0).get(&name).filter(|it| it.stamp == catalog.stamp(name)).map(|it| it.content.clone())
    }

    /// What is known to be wrong with a file.
    pub(super) fn flaw(&self, catalog: &Catalog, name: Name) -> Option<Flaw> {
        match self.content(catalog, name)? {
            Content::Damaged(flaw) | Content::Withheld(flaw) => Some(flaw),
            Content::Intact(_) | Content::Vanished => None,
        }
    }

    /// The last entry of a segment, which is read if necessary. `None` unless the segment is intact.
    pub(super) fn end(&self, catalog: &Catalog, name: Name) -> Result<Option<LogPoint>, ArchiveError> {
        match self.content(catalog, name).map_or_else(|| self.read(catalog, name), Ok)? {
            Content::Intact(end) => Ok(Some(end)),
            Content::Damaged(_) | Content::Withheld(_) | Content::Vanished => Ok(None),
        }
    }

    /// Forgets a file that was written again, perhaps with the same size and date.
    pub(super) fn forget(&self, name: Name) {
        locked(&self.0).remove(&name);
    }
}

/// The files that the newest moment needs. The base takes longest to read, so it comes last.
fn needed(catalog: &Catalog) -> Vec<Name> {
    let Some(base) = catalog.bases.last() else { return Vec::new() };
    let extents = catalog.extents.iter().filter(|extent| extent.last > base.index);
    extents.map(|extent| Name::Segment(extent.segment)).chain([Name::Base(*base)]).collect()
}

/// Compares a file with its hashes, which needs no key.
fn read_to_end(catalog: &Catalog, name: Name) -> Result<LogPoint, ArchiveError> {
    match name {
        Name::Base(base) => catalog.base(base)?.verify(None),
        Name::Segment(segment) => {
            let mut segment = catalog.segment(segment)?;
            while segment.read()?.is_some() {}
            Ok(segment.reader.end)
        }
        Name::Head(_) => unreachable!("every listing reads the heads"),
    }
}
