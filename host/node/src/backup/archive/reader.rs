//! Opens an archive for reading, and finds the moment of a time.

use super::base::Base;
use super::catalog::{Catalog, Extent};
use super::format::Logged;
use super::location::Location;
use super::log::{self, Batches, Log};
use super::name::FORMAT_1;
use super::{ArchiveError, flaw_of};
use crate::backup::age::Identity;
use outboard_identity::ClusterId;
use outboard_wire::bulk::LogPoint;
use std::sync::Arc;

/// The moments that an archive had when it was opened.
#[derive(Clone)]
pub struct Archive {
    pub(super) catalog: Arc<Catalog>,
    pub(super) identities: Vec<Identity>,
}

impl Archive {
    /// Lists the files of an archive. The identities are needed only for encrypted content.
    pub fn open(location: &Location, identities: Vec<Identity>) -> Result<Archive, ArchiveError> {
        let catalog = Arc::new(Catalog::load(location)?);
        if catalog.is_empty() { Err(ArchiveError::Foreign) } else { Ok(Archive { catalog, identities }) }
    }

    /// The cluster whose backups these are, unless all files are damaged.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.catalog.cluster.map(ClusterId)
    }

    /// The time from which the archive is stale, in milliseconds since 1970. `None` if its writer did
    /// not report to the cluster, so that the archive stood still whenever the cluster was idle.
    pub fn deadline_ms(&self) -> Option<u64> {
        self.catalog.heads.newest.deadline_ms
    }

    /// Whether its last writer has encrypted it.
    pub fn is_encrypted(&self) -> bool {
        self.catalog.heads.newest.is_encrypted
    }

    /// Whether a first base was ever stored. A base that is lost since counts too.
    pub fn has_had_base(&self) -> bool {
        let Catalog { bases, heads, .. } = &*self.catalog;
        !bases.is_empty() || !heads.newest.bases.is_empty() || self.catalog.floor() > 0
    }

    /// The moment of the oldest base whose label is intact.
    pub fn first_base(&self) -> Result<Option<LogPoint>, ArchiveError> {
        for name in &self.catalog.bases {
            if let Ok(base) = flaw_of(self.catalog.base(*name))? {
                return Ok(Some(base.label.at));
            }
        }
        Ok(None)
    }

    /// The component of the engine that was active at the last base up to this index, or else at the
    /// oldest base.
    pub fn engine_near(&self, index: u64) -> Result<Option<bytes::Bytes>, ArchiveError> {
        let bases = &self.catalog.bases;
        let Some(name) = bases.iter().rfind(|base| base.index <= index).or(bases.first()) else { return Ok(None) };
        let (file, mut base) = self.catalog.base(*name)?.unpack(&self.identities)?;
        base.engine().map_err(|error| file.unreadable(error))
    }

    /// The index before the oldest entry that the archive has or needs.
    pub fn first_index(&self) -> u64 {
        let Catalog { bases, extents, heads, .. } = &*self.catalog;
        let firsts = [bases.first().map(|base| base.index), extents.first().map(|extent| extent.after)];
        let begun = heads.newest.end.map_or(0, |(_, run)| run.since);
        firsts.into_iter().flatten().min().unwrap_or(begun).max(self.catalog.floor())
    }

    /// Reads the entries after an index.
    pub fn log_after(&self, index: u64) -> Log<'_> {
        let batches = Batches::after(&self.catalog, index);
        Log { batches, identities: &self.identities, pieces: Default::default(), last: None }
    }

    /// The last readable moment that is not after this time. If the log's time was stepped back, a
    /// time can occur twice, and the later moment counts.
    pub fn last_until(&self, time_ms: u64) -> Result<Option<LogPoint>, ArchiveError> {
        let logged = self.last_logged_until(time_ms)?;
        for name in self.catalog.bases.iter().rev().take_while(|base| Some(base.index) > logged.map(|it| it.index)) {
            if let Ok(Base { label, .. }) = flaw_of(self.catalog.base(*name))?
                && label.at.time_ms <= time_ms
            {
                return Ok(Some(label.at));
            }
        }
        Ok(logged)
    }

    fn last_logged_until(&self, time_ms: u64) -> Result<Option<LogPoint>, ArchiveError> {
        let mut next_begins = None;
        for extent in self.catalog.extents.iter().rev().filter(|extent| extent.segment.earliest_ms <= time_ms) {
            if extent.segment.epoch == FORMAT_1 {
                // Its name has no time. It is skipped if it begins too late, and does not step back.
                let ends = next_begins.take();
                let Ok(segment) = flaw_of(self.catalog.segment(extent.segment))? else { continue };
                next_begins = Some(segment.reader.header.after.time_ms);
                if next_begins > Some(time_ms) && ends >= next_begins {
                    continue;
                }
            }
            if let Some(found) = self.search(extent, time_ms)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Searches one extent. It decodes only the batches whose bounds do not tell the answer.
    fn search(&self, extent: &Extent, time_ms: u64) -> Result<Option<LogPoint>, ArchiveError> {
        let mut found = None;
        for batch in Batches::after(&self.catalog, extent.after.max(self.catalog.floor())) {
            let Ok((batch, supplied)) = flaw_of(batch)? else { break };
            let (bounds, last) = (batch.bounds, supplied.end);
            if bounds.last.index == last && bounds.last.time_ms <= time_ms {
                found = Some(bounds.last);
            } else if bounds.earliest_ms <= time_ms {
                let Ok(pieces) = flaw_of(log::entries((batch, supplied), None, &self.identities))? else { break };
                let logged = pieces.iter().flat_map(|piece| &piece.entries).map(Logged::point);
                let mut points = pieces.first().map(|piece| piece.after).into_iter().chain(logged);
                found = points.rfind(|point| point.time_ms <= time_ms).or(found);
            }
            if last >= extent.last {
                break;
            }
        }
        Ok(found)
    }

    /// The index of the state that the cluster had at this time.
    pub fn index_at(&self, time_ms: u64) -> Result<u64, ArchiveError> {
        let point = self.last_until(time_ms)?.ok_or(ArchiveError::TooEarly)?;
        // Only the next entry shows that nothing else happened until then.
        match self.log_after(point.index).next().transpose().map_err(|error| error.after(point.index))? {
            None if point.time_ms < time_ms => Err(ArchiveError::TooLate(point)),
            // The listing has missed a segment that was written meanwhile.
            Some(next) if next.entries.first().is_some_and(|next| next.time_ms <= time_ms) => Err(ArchiveError::Gone),
            Some(_) | None => Ok(point.index),
        }
    }

    /// Returns the base of a moment, the log after that base, and the index of the moment. It checks
    /// the hashes of that log first, so that a flaw shows before the long work begins.
    pub(super) fn plan(&self, until: Option<u64>) -> Result<(Base, Log<'_>, u64), ArchiveError> {
        let name = self.catalog.bases.iter().rfind(|base| until.is_none_or(|until| base.index <= until));
        let name = *name.ok_or(ArchiveError::TooEarly)?;
        let at = self.catalog.base(name)?.unpack(&self.identities)?.1.header.at;
        let (mut end, mut reached, mut batches) = (at, at.index, Batches::after(&self.catalog, at.index));
        while until.is_none_or(|until| reached < until) {
            match batches.next().transpose().map_err(|error| error.after(reached))? {
                Some((batch, supplied)) => (end, reached) = (batch.bounds.last, supplied.end),
                None if until.is_none() => break,
                None => return Err(ArchiveError::TooLate(end)),
            }
        }
        let log = Log { batches: batches.again_after(at.index), last: Some(at), ..self.log_after(at.index) };
        Ok((self.catalog.base(name)?, log, until.unwrap_or(reached)))
    }
}
