//! What a step of a compaction works with, and the operations that all kinds of steps share.

use std::{io, ops::Range, sync::Arc};

use lsm_tree::InternalValue;

use crate::disk::{
    cursor::{self, Cursor},
    options::{FileLayout, Options},
    runs::{Run, Runs},
    sorted_file::{Record, SortedFile},
    tree::Tree,
};

/// Number of files for which even a nearly full disk is expected to have space.
pub(super) const FEW_FILES: u64 = 4;
/// A step reports its work in portions of this size, in bytes.
const REPORTED_BYTES: u64 = 64 << 10;
/// Merging a record takes about as long as merging this many more bytes.
const RECORD_COST_BYTES: usize = 64;

/// What the store knows about the free space of its disk.
#[derive(Copy, Clone, Default)]
pub(crate) struct Space {
    /// Whether the disk is nearly full, so that the space of deleted records must be freed soon.
    pub(crate) is_low: bool,
    /// Maximum disk space of the replaced files that views keep, in bytes.
    pub(crate) held_bytes_max: Option<u64>,
}

/// The result of a step.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Progress {
    Continues,
    Done,
    /// Nothing was done, because a view would keep the replaced files on the disk.
    Postponed,
}

/// The tree of a step, and its connection to the rest of the store.
pub(crate) struct Context<'a> {
    pub(crate) tree: &'a Tree,
    pub(crate) space: Space,
    /// Waits until all commits so far are in files. Returns false if they cannot be written.
    pub(crate) flush: &'a dyn Fn() -> bool,
    /// Gets the size of the records that were merged, in bytes. Its error ends the step.
    pub(crate) on_merged: &'a dyn Fn(u64) -> io::Result<()>,
}

impl Context<'_> {
    pub(super) fn options(&self) -> &Options {
        &self.tree.options
    }

    /// Returns the current runs, after freeing the space of the files that earlier steps replaced.
    pub(super) fn runs(&self) -> Arc<Runs> {
        self.tree.drop_old_files();
        self.tree.runs()
    }

    /// Returns the size of a few files, in bytes.
    pub(super) fn few_bytes(&self) -> u64 {
        FEW_FILES * self.options().file_bytes
    }

    /// Returns the maximum size of the runs that are merged in one step, in bytes.
    pub(super) fn merged_bytes_max(&self) -> u64 {
        self.options().merged_bytes_max().min(self.spare_bytes())
    }

    /// Returns the disk space that second copies of records may take, in bytes.
    fn spare_bytes(&self) -> u64 {
        if self.space.is_low { 0 } else { self.space.held_bytes_max.unwrap_or(u64::MAX) }.max(self.few_bytes())
    }

    /// Returns the same, but only as far as the free space has been measured.
    pub(super) fn known_spare_bytes(&self) -> u64 {
        self.space.held_bytes_max.map_or(self.few_bytes(), |_| self.spare_bytes())
    }

    /// Returns whether a step must leave these files of the current version alone: an older view
    /// reads one of them, and views keep too many replaced files already.
    pub(super) fn postpones<'a>(&self, files: impl IntoIterator<Item = &'a Arc<SortedFile>>) -> bool {
        // Each version has its own handle.
        files.into_iter().any(|file| Arc::strong_count(file) > 1) && self.tree.replaced_bytes() > self.spare_bytes()
    }

    /// Returns the layout of the files for a merge of these runs.
    pub(super) fn layout(&self, runs: &[Run]) -> FileLayout {
        FileLayout::of_run(self.options().file_bytes, runs.iter().map(Run::data_bytes).sum())
    }

    /// Writes the records for which `keeps` returns true to new files.
    pub(super) fn write(
        &self,
        records: impl Iterator<Item = Record>,
        layout: FileLayout,
        keeps: &dyn Fn(&InternalValue) -> bool,
    ) -> lsm_tree::Result<Vec<Arc<SortedFile>>> {
        let mut bytes = 0;
        let mut kept = |record: InternalValue| {
            bytes += (RECORD_COST_BYTES + record.key.user_key.len() + record.value.len()) as u64;
            if bytes >= REPORTED_BYTES {
                (self.on_merged)(std::mem::take(&mut bytes))?;
            }
            Ok(keeps(&record).then_some(record))
        };
        self.tree.files.write(&mut records.filter_map(|record| record.and_then(&mut kept).transpose()), &|_| layout)
    }

    /// Merges the runs with these indexes into one.
    pub(super) fn merge_runs(&self, runs: &Runs, indexes: Range<usize>) -> lsm_tree::Result<()> {
        let (merged, is_oldest) = (&runs.runs[indexes.clone()], indexes.end == runs.runs.len());
        let cursors = merged.iter().map(|run| Cursor::new(&run.files, &[])).collect::<Result<_, _>>()?;
        let keeps = |record: &InternalValue| !(is_oldest && record.is_tombstone());
        let files = self.write(cursor::merged(cursors), self.layout(merged), &keeps)?;
        self.change(runs, |runs| {
            runs[indexes.clone()].iter_mut().for_each(|run| run.files.clear());
            runs[indexes.start].files = files;
        })
    }

    /// Writes a file again with the records for which `keeps` returns true. `run` and `file` are
    /// indexes.
    pub(super) fn rewrite(
        &self,
        runs: &Runs,
        (run, file): (usize, usize),
        keeps: &dyn Fn(&InternalValue) -> bool,
    ) -> lsm_tree::Result<()> {
        let records = cursor::merged(vec![Cursor::new(&runs.runs[run].files[file..=file], &[])?]);
        let files = self.write(records, self.layout(&runs.runs[run..=run]), keeps)?;
        self.change(runs, |runs| drop(runs[run].files.splice(file..=file, files)))
    }

    /// Changes the runs of the version `seen`, and keeps those that were flushed since.
    pub(super) fn change(&self, seen: &Runs, edit: impl FnOnce(&mut [Run])) -> lsm_tree::Result<()> {
        self.tree.change(|runs| {
            let flushed = runs.len() - seen.runs.len();
            let runs = &mut runs[flushed..];
            assert!(runs.iter().zip(&seen.runs).all(|(now, seen)| now.id == seen.id), "a flush only adds a run");
            edit(runs);
        })
    }
}
