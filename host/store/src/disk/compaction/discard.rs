//! Removes the records of tables that are no longer used ([`crate::Store::discard`]). One step drops
//! all files that have nothing else, without reading them. The following steps rewrite the few
//! files at the ends of the ranges.
//!
//! Invariant: no record is removed before all commits up to its discard are durable. After a crash,
//! the node could otherwise apply entries that need the record.

use std::{
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use lsm_tree::{InternalValue, SeqNo};

use super::step::Context;
use crate::{
    Table,
    disk::cursor::{self, Cursor},
    disk::resident,
    disk::runs::Runs,
    disk::sorted_file::SortedFile,
};

/// Minimum time between two flushes for discards, and the pause after a step has found no space.
const PAUSE: Duration = Duration::from_secs(1);

/// The records of some tables that were written before a sequence number.
pub(crate) struct Discarded {
    start: [u8; 8],
    end: [u8; 8],
    before: SeqNo,
}

impl Discarded {
    pub(crate) fn new(tables: &Range<Table>, before: SeqNo) -> Discarded {
        Discarded { start: tables.start.0.to_be_bytes(), end: tables.end.0.to_be_bytes(), before }
    }

    fn tables(&self) -> Range<Table> {
        Table(u64::from_be_bytes(self.start))..Table(u64::from_be_bytes(self.end))
    }

    fn has_key(&self, encoded: &[u8]) -> bool {
        (&self.start[..]..&self.end[..]).contains(&encoded)
    }

    fn has(&self, record: &InternalValue) -> bool {
        record.key.seqno < self.before && self.has_key(&record.key.user_key)
    }

    fn has_all_of(&self, file: &SortedFile) -> bool {
        file.get_highest_seqno() < self.before && self.has_key(file.first_key()) && self.has_key(file.last_key())
    }

    fn overlaps(&self, file: &SortedFile) -> bool {
        file.oldest < self.before && *file.first_key() < self.end[..] && *file.last_key() >= self.start[..]
    }

    fn has_some_of(&self, file: &Arc<SortedFile>) -> lsm_tree::Result<bool> {
        let mut cursor = Cursor::new(std::slice::from_ref(file), &self.start)?;
        cursor.end_before(Some(&self.end));
        let mut records = cursor::merged(vec![cursor]);
        Ok(records.find(|record| record.as_ref().map_or(true, |record| self.has(record))).transpose()?.is_some())
    }
}

/// The discards that are not finished.
#[derive(Default)]
pub(super) struct Discards {
    /// Those that wait for a flush.
    waiting: Vec<Discarded>,
    flushed: Vec<Discarded>,
    flushed_at: Option<Instant>,
    /// When the last step has failed for lack of space, and the size of the affected files in bytes.
    blocked: Option<(Instant, u64)>,
}

impl Discards {
    pub(super) fn add(&mut self, discarded: Vec<Discarded>) {
        for new in discarded {
            self.waiting.retain(|old| old.start < new.start || old.end > new.end);
            self.waiting.push(new);
        }
    }

    /// Returns about how much disk space cannot be freed because the disk is full, in bytes.
    pub(super) fn blocked_bytes(&self) -> u64 {
        self.blocked.map_or(0, |(_, bytes)| bytes)
    }

    /// Does the next step. Returns false if none is due.
    pub(super) fn step(&mut self, context: &Context<'_>) -> lsm_tree::Result<bool> {
        if self.blocked.is_some_and(|(since, _)| since.elapsed() < PAUSE) {
            return Ok(false);
        }
        self.blocked = None;
        if !self.waiting.is_empty() && self.flushed_at.is_none_or(|at| at.elapsed() >= PAUSE) {
            if (context.flush)() {
                self.flushed.append(&mut self.waiting);
                self.flushed_at = Some(Instant::now());
            } else {
                self.on_blocked(context);
            }
        }
        if self.flushed.is_empty() {
            return Ok(false);
        }
        let has_removed = self.remove_some(context, &context.runs()).inspect_err(|_| self.on_blocked(context))?;
        if !has_removed {
            resident::reload(context.tree, &Vec::from_iter(self.flushed.drain(..).map(|one| one.tables())));
        }
        Ok(has_removed)
    }

    fn on_blocked(&mut self, context: &Context<'_>) {
        let is_affected = |file: &&Arc<SortedFile>| {
            let has_an_end = |one: &Discarded| one.has_key(file.first_key()) || one.has_key(file.last_key());
            self.waiting.iter().chain(&self.flushed).any(has_an_end)
        };
        let bytes = context.runs().files().filter(is_affected).map(|file| file.disk_bytes()).sum();
        self.blocked = Some((Instant::now(), bytes));
    }

    /// Drops files or rewrites one. Returns false if no discarded record is left.
    fn remove_some(&self, context: &Context<'_>, runs: &Runs) -> lsm_tree::Result<bool> {
        let is_dropped = |file: &Arc<SortedFile>| self.flushed.iter().any(|discarded| discarded.has_all_of(file));
        if runs.files().any(is_dropped) {
            context.change(runs, |runs| runs.iter_mut().for_each(|run| run.files.retain(|file| !is_dropped(file))))?;
            return Ok(true);
        }
        for (run, files) in runs.runs.iter().map(|run| &run.files).enumerate().rev() {
            for (index, file) in files.iter().enumerate() {
                let overlapping: Vec<_> = self.flushed.iter().filter(|discarded| discarded.overlaps(file)).collect();
                for discarded in &overlapping {
                    if discarded.has_some_of(file)? {
                        let keeps = |record: &InternalValue| !overlapping.iter().any(|one| one.has(record));
                        return context.rewrite(runs, (run, index), &keeps).map(|()| true);
                    }
                }
            }
        }
        Ok(false)
    }
}
