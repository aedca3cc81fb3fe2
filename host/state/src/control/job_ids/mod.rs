//! Remembers the jobs that were handed out last, so that a full disk can tell a retry from a new job.
//!
//! A worker may open a new connection for a retry, and send it to a queue that producers flood in the same
//! way. But queue libraries give each job a random id, and the retry repeats it.
//!
//! A job can outlast the moment at which a disk becomes full, a leader and a restart. So all nodes keep the
//! `prints` of jobs at all times. They are numbered from 0, and a record holds a *page* of them:
//!
//! | key | value |
//! | --- | --- |
//! | page (8 bytes, big-endian) | version, and up to 32 prints (8 bytes each, little-endian) |
//!
//! Invariant: the records and the results depend only on the applied entries, and not on where batches end.

mod prints;

use super::{damaged, key_of, known_version, number_of, put_record, read_all};
use outboard_store::{StoreError, Table, Transaction, View};
use prints::prints_of;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;

const TABLE: Table = Table::control(17);
const WHAT: &str = "list of job ids";
const VERSION: u8 = 1;
/// Number of prints in a page.
const PAGE_JOBS: u64 = 32;
/// At least this many prints are remembered. Older ones go page by page.
const REMEMBERED_JOBS: u64 = 100_000;
/// Maximum number of prints that one entry adds, so that a scheduler does not displace all others.
const ENTRY_JOBS_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct JobIds {
    /// The latest is at the back.
    prints: VecDeque<u64>,
    /// The number of the oldest print, which begins a page.
    first: u64,
    /// The numbers of the prints that the tables have.
    saved: Range<u64>,
    /// The latest number of each print. Only a full disk needs it, so the first search builds it.
    numbers: Option<HashMap<u64, u64>>,
}

impl JobIds {
    pub(super) fn load(view: &dyn View) -> Result<JobIds, StoreError> {
        let mut ids = JobIds::default();
        for (key, value) in read_all(view, TABLE)? {
            let start = number_of(&key).and_then(|page| page.checked_mul(PAGE_JOBS)).ok_or_else(|| damaged(WHAT))?;
            if ids.prints.is_empty() {
                ids.first = start;
            }

            let (prints, rest) = known_version(WHAT, &value, VERSION)?.1.as_chunks();
            if start != ids.end() || !rest.is_empty() {
                return Err(damaged(WHAT));
            }
            ids.prints.extend(prints.iter().copied().map(u64::from_le_bytes));
        }
        ids.saved = ids.first..ids.end();
        Ok(ids)
    }

    /// Adds all changes since the last save to the batch that is about to be committed.
    pub(super) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        if self.saved.end == self.end() {
            return Ok(());
        }
        let saved = std::mem::replace(&mut self.saved, self.first..self.first + self.prints.len() as u64);

        for page in pages_of(saved.start..saved.end.min(self.first)) {
            txn.remove(TABLE, &key_of(page))?;
        }
        for page in pages_of(saved.end.max(self.first)..self.end()) {
            let prints = self.prints.range((page * PAGE_JOBS - self.first) as usize..).take(PAGE_JOBS as usize);
            let mut value = Vec::with_capacity(1 + size_of::<u64>() * prints.len());
            value.push(VERSION);
            prints.for_each(|print| value.extend_from_slice(&print.to_le_bytes()));
            put_record(txn, TABLE, &key_of(page), value)?;
        }
        Ok(())
    }

    /// Remembers those of the texts that an entry has handed out which have an id.
    pub(super) fn add<'a>(&mut self, texts: impl Iterator<Item = &'a [u8]>) {
        for print in texts.filter_map(|text| prints_of(text).last()).take(ENTRY_JOBS_MAX) {
            let number = self.end();
            self.prints.push_back(print);
            if let Some(numbers) = &mut self.numbers {
                numbers.insert(print, number);
            }

            if self.prints.len() as u64 == REMEMBERED_JOBS + PAGE_JOBS {
                self.forget_page();
            }
        }
    }

    /// Returns the number of the first job that one of these texts repeats. A retry may have further ids behind
    /// those of its job, as in the text of an error.
    pub(crate) fn find<'a>(&mut self, texts: impl Iterator<Item = &'a [u8]>) -> Option<u64> {
        let numbers = self.numbers.get_or_insert_with(|| self.prints.iter().copied().zip(self.first..).collect());
        texts.filter_map(|text| prints_of(text).filter_map(|print| numbers.get(&print).copied()).last()).next()
    }

    /// Frees the memory that only searches need.
    pub(crate) fn drop_index(&mut self) {
        self.numbers = None;
    }

    /// The number of the next print.
    fn end(&self) -> u64 {
        self.first + self.prints.len() as u64
    }

    fn forget_page(&mut self) {
        for (print, number) in self.prints.drain(..PAGE_JOBS as usize).zip(self.first..) {
            if let Some(numbers) = self.numbers.as_mut().filter(|it| it.get(&print) == Some(&number)) {
                numbers.remove(&print);
            }
        }
        self.first += PAGE_JOBS;
    }
}

/// The pages that hold the prints with these numbers.
fn pages_of(numbers: Range<u64>) -> Range<u64> {
    numbers.start / PAGE_JOBS..numbers.end.div_ceil(PAGE_JOBS)
}

#[cfg(test)]
mod tests;
