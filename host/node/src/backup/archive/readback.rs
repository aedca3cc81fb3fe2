//! Reads back the files that the newest moment needs, and remembers which of them are intact.
//!
//! A file is read once, and again when a listing shows another size or date. An object store guards
//! its bytes with checksums. A disk may not, so the files of a directory are read again regularly.

use super::catalog::{Catalog, Stamp};
use super::head::MISSING;
use super::name::Name;
use super::{ArchiveError, Flaw, flaw_of, locked};
use outboard_wire::bulk::LogPoint;
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The shortest pause before a file of a directory is read again.
const REREAD_PAUSE: Duration = Duration::from_secs(300);
/// The pause grows with the files, so that they are read at no more than this average rate.
const REREAD_BYTES_PER_SECOND: u64 = 1 << 20;

/// What a writer has found in the files of its archive. It is never locked during a request.
#[derive(Default)]
pub(super) struct Readings(Mutex<HashMap<Name, Reading>>);

#[derive(Clone)]
struct Reading {
    stamp: Stamp,
    at: Instant,
    content: Content,
}

#[derive(Clone)]
enum Content {
    /// With the moment of a base, or the last entry of a segment.
    Intact(LogPoint),
    Damaged(Flaw),
    /// The file was listed and then not found, which a merge can cause once.
    Vanished,
}

impl Readings {
    /// Reads the files that are due.
    pub(super) fn update(&self, catalog: &Catalog) -> Result<(), ArchiveError> {
        self.due(catalog).into_iter().try_for_each(|name| self.read(catalog, name).map(drop))
    }

    fn due(&self, catalog: &Catalog) -> Vec<Name> {
        let base = catalog.bases.last();
        let extents = catalog.extents.iter().filter(|extent| base.is_some_and(|base| extent.last > base.index));
        let mut due: Vec<Name> = extents.map(|extent| Name::Segment(extent.segment)).collect();
        // The base takes longest, so it comes last.
        due.extend(base.copied().map(Name::Base));
        let bytes: u64 = due.iter().map(|name| catalog.stamp(*name).bytes).sum();
        let pause = REREAD_PAUSE + Duration::from_secs(bytes / REREAD_BYTES_PER_SECOND);
        let is_due = |reading: &Reading| {
            matches!(reading.content, Content::Vanished)
                || catalog.location.is_directory && reading.at.elapsed() > pause
        };
        let mut known = locked(&self.0);
        known.retain(|name, _| catalog.stamps.contains_key(name));
        due.retain(|name| known.get(name).is_none_or(is_due));
        due.extend(known.iter().filter(|(name, it)| it.stamp != catalog.stamp(**name)).map(|(name, _)| *name));
        due
    }

    fn read(&self, catalog: &Catalog, name: Name) -> Result<Content, ArchiveError> {
        let content = match (flaw_of(read_to_end(catalog, name)), self.content(catalog, name)) {
            (Ok(Ok(end)), _) => Content::Intact(end),
            (Ok(Err(flaw)), _) => Content::Damaged(flaw),
            (Err(ArchiveError::Gone), Some(Content::Vanished | Content::Damaged(_))) => {
                Content::Damaged(catalog.location.file(name).flaw(MISSING))
            }
            (Err(ArchiveError::Gone), _) => Content::Vanished,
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
        if let Content::Damaged(flaw) = self.content(catalog, name)? { Some(flaw) } else { None }
    }

    /// The last entry of a segment, which is read if necessary. `None` unless the segment is intact.
    pub(super) fn end(&self, catalog: &Catalog, name: Name) -> Result<Option<LogPoint>, ArchiveError> {
        match self.content(catalog, name).map_or_else(|| self.read(catalog, name), Ok)? {
            Content::Intact(end) => Ok(Some(end)),
            Content::Damaged(_) | Content::Vanished => Ok(None),
        }
    }

    /// Forgets a file that was written again, perhaps with the same size and date.
    pub(super) fn forget(&self, name: Name) {
        locked(&self.0).remove(&name);
    }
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
