//! Checks all files of an archive, and finds the moments that can be restored.

use super::catalog::Catalog;
use super::format::{Logged, OTHER_HISTORY};
use super::head::MISSING;
use super::log::{self, Batches};
use super::name::BaseName;
use super::reader::Archive;
use super::segment::Batch;
use super::{ArchiveError, Flaw, flaw_of};
use crate::backup::age::Identity;
use outboard_wire::archives::Span;
use outboard_wire::bulk::LogPoint;
use std::ops::Range;
use std::sync::Arc;

/// What the check of all files has found.
#[derive(Debug, Default)]
pub struct Verified {
    /// What can be restored, oldest first.
    pub spans: Vec<Span>,
    /// The intact bases, oldest first.
    pub bases: Vec<LogPoint>,
    /// The number of intact entries.
    pub entries: u64,
    /// All gaps and all damage.
    pub flaws: Vec<Flaw>,
    /// Whether some base or entry is not encrypted, although the follower encrypts or a key was given.
    pub has_plaintext: bool,
}

/// How encrypted files are checked.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Depth {
    /// They are decrypted and decoded.
    Content,
    /// They are compared with their hashes and their neighbors, which needs no key.
    Hashes,
}

/// How often a check begins while retention deletes its files.
const ATTEMPTS: usize = 5;

impl Archive {
    /// Checks every piece.
    pub fn verify(&mut self, depth: Depth) -> Result<Verified, ArchiveError> {
        for _ in 0..ATTEMPTS {
            let (verified, floor) = (self.check(depth), self.catalog.floor());
            if verified.as_ref().map_or_else(|error| !matches!(error, ArchiveError::Gone), |it| it.flaws.is_empty()) {
                return verified;
            }
            self.catalog = Arc::new(Catalog::load(&self.catalog.location)?);
            if verified.is_ok() && self.catalog.floor() == floor {
                return verified;
            }
        }
        Err(ArchiveError::Gone)
    }

    fn check(&self, depth: Depth) -> Result<Verified, ArchiveError> {
        let (catalog, identities) = (&self.catalog, (depth == Depth::Content).then_some(&self.identities[..]));
        let mut check = Check { identities, ..Check::default() };
        let (mut flaws, mut base_flaws) = (Vec::new(), Vec::new());
        for name in &catalog.bases {
            let base = catalog.base(*name).inspect(|base| check.has_plaintext |= base.label.recipients.is_none());
            match flaw_of(base.and_then(|base| base.verify(identities)))? {
                Ok(at) => check.bases.push((*name, at)),
                Err(flaw) => base_flaws.push(flaw),
            }
        }
        for batch in Batches::after(catalog, self.first_index()) {
            flaws.extend(flaw_of(batch.and_then(|batch| check.add(batch)))?.err());
        }
        flaws.extend(base_flaws);
        flaws.extend(check.strangers.iter().map(|(name, _)| catalog.location.file(name).flaw(OTHER_HISTORY)));
        for &(index, epoch) in &catalog.heads.newest.bases {
            if index >= catalog.floor() && !catalog.bases.iter().any(|base| base.index == index) {
                flaws.push(catalog.location.file(BaseName { index, epoch }).flaw(MISSING));
            }
        }
        let bases = check.bases.iter().map(|(_, at)| *at).collect();
        let has_plaintext = check.has_plaintext && (catalog.heads.newest.is_encrypted || !self.identities.is_empty());
        Ok(Verified { spans: check.spans(), bases, entries: check.entries, flaws, has_plaintext })
    }
}

#[derive(Default)]
struct Check<'a> {
    identities: Option<&'a [Identity]>,
    bases: Vec<(BaseName, LogPoint)>,
    /// The bases of another history than the log.
    strangers: Vec<(BaseName, LogPoint)>,
    /// The unbroken parts of the log: their indexes, and their last known moment.
    runs: Vec<(Range<u64>, LogPoint)>,
    entries: u64,
    has_plaintext: bool,
}

impl Check<'_> {
    fn add(&mut self, (batch, supplied): (Batch, Range<u64>)) -> Result<(), ArchiveError> {
        self.has_plaintext |= !batch.is_encrypted;
        let bounds = batch.bounds;
        let before = self.runs.last().map(|(_, last)| *last).filter(|last| last.index == supplied.start);
        let points: Vec<LogPoint> = if self.identities.is_some() || !batch.is_encrypted {
            let pieces = log::entries((batch, supplied.clone()), before, self.identities.unwrap_or(&[]))?;
            let logged = pieces.iter().flat_map(|piece| &piece.entries).map(Logged::point);
            pieces.first().map(|piece| piece.after).into_iter().chain(logged).collect()
        } else if before.is_none_or(|before| bounds.admits(before)) {
            [bounds.after, bounds.last].into_iter().filter(|point| point.index <= supplied.end).collect()
        } else {
            return Err(batch.file.damaged(OTHER_HISTORY));
        };
        let fits = |at: LogPoint| bounds.admits(at) && points.iter().all(|it| it.index != at.index || *it == at);
        let is_within = |at: &LogPoint| (supplied.start..=supplied.end).contains(&at.index);
        self.strangers.extend(self.bases.extract_if(.., |(_, at)| is_within(at) && !fits(*at)));
        self.entries += supplied.end - supplied.start;
        let start = self.runs.pop_if(|(run, _)| run.end == supplied.start).map_or(supplied.start, |(run, _)| run.start);
        self.runs.push((start..supplied.end, *points.last().expect("a batch supplies an entry")));
        Ok(())
    }

    fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for &(_, first) in &self.bases {
            if spans.last().is_none_or(|span| span.last.index < first.index) {
                let run = self.runs.iter().find(|(run, last)| (run.start..=last.index).contains(&first.index));
                spans.push(Span { first, last: run.map_or(first, |(_, last)| *last) });
            }
        }
        spans
    }
}
