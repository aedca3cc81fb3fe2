//! The sorted files of one version of the tree, and lookups and scans in them.
//!
//! A view reads its own list of files and does not use the snapshots of `lsm-tree`. Merges can
//! therefore drop every deleted or overwritten record, however old the oldest view is, and that
//! view keeps only its own files on disk. Scans also see the deletions, so they can count them.
//!
//! Invariant: if a key is in several runs, the first of them has its newest record.

use std::{
    ops::{Bound, RangeBounds},
    sync::Arc,
};

use bytes::Bytes;
use lsm_tree::{
    AbstractTree, AnyTree, BoxedIterator, InternalValue, SeqNo, Slice, merge::Merger, mvcc_stream::MvccStream,
    table::filter::standard_bloom,
};

use crate::{
    disk::hot_records::HotRecords,
    key::{self, Hashed},
};

/// A sorted file. It stays on disk as long as a clone exists.
pub(crate) type SortedFile = lsm_tree::Table;

/// The lowest level of the tree. No older records are below it, so deletions can be removed there.
pub(crate) const LOWEST_LEVEL: u8 = 6;

/// All sorted files of a version.
pub(crate) struct Runs {
    /// Number of the version.
    pub(crate) version: u64,
    /// The runs, newest first.
    pub(crate) runs: Vec<Run>,
    hot: HotRecords,
}

/// Files that do not overlap, in the order of their keys.
pub(crate) struct Run {
    pub(crate) level: u8,
    pub(crate) files: Vec<SortedFile>,
}

impl Runs {
    pub(crate) fn new(version: u64, runs: Vec<Run>) -> Runs {
        Runs { version, runs, hot: HotRecords::default() }
    }

    /// Returns the files of the current version.
    pub(crate) fn of(tree: &AnyTree) -> Runs {
        let version = tree.current_version();
        let mut runs = Vec::new();
        for (level, of_level) in (0..).zip(version.iter_levels()) {
            runs.extend(of_level.iter().map(|run| Run { level, files: run.to_vec() }));
        }
        Runs::new(version.id(), runs)
    }

    /// Iterates over the files of these levels.
    pub(crate) fn files(&self, levels: impl RangeBounds<u8>) -> impl Iterator<Item = &SortedFile> {
        self.runs.iter().filter(move |run| levels.contains(&run.level)).flat_map(|run| &run.files)
    }

    /// Returns the size of the records in these levels, in bytes.
    pub(crate) fn bytes(&self, levels: impl RangeBounds<u8>) -> u64 {
        self.files(levels).map(|file| file.metadata.file_size).sum()
    }

    /// Returns whether the level has a file.
    pub(crate) fn has_level(&self, level: u8) -> bool {
        self.runs.iter().any(|run| run.level == level)
    }

    /// Returns the value of a key.
    pub(crate) fn value(&self, key: Hashed<'_>) -> lsm_tree::Result<Option<Bytes>> {
        self.hot.get_or_load(key, || {
            let record = key::with_encoded(key.table, key.key, |encoded| self.get(encoded))?;
            Ok(record.filter(|record| !record.is_tombstone()).map(|record| record.value.into()))
        })
    }

    /// Returns the newest record of a key, which can be a deletion.
    pub(crate) fn get(&self, encoded: &[u8]) -> lsm_tree::Result<Option<InternalValue>> {
        self.get_above(self.runs.len(), encoded)
    }

    /// Works like [`Runs::get`], but searches only the runs before the one with this index.
    pub(crate) fn get_above(&self, run: usize, encoded: &[u8]) -> lsm_tree::Result<Option<InternalValue>> {
        let hash = standard_bloom::Builder::get_hash(encoded);
        for Run { files, .. } in &self.runs[..run] {
            let file = files.get(files.partition_point(|file| last_key(file) < encoded));
            if let Some(file) = file.filter(|file| first_key(file) <= encoded)
                && let Some(record) = file.get(encoded, SeqNo::MAX, hash)?
            {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    /// Iterates over the newest record of each key in a range, including deletions.
    pub(crate) fn scan(
        self: &Arc<Self>,
        (lower, upper): (Bound<Slice>, Bound<Slice>),
    ) -> impl DoubleEndedIterator<Item = lsm_tree::Result<InternalValue>> + Send + use<> {
        let is_before = |file: &SortedFile| match &lower {
            Bound::Included(first) => last_key(file) < &first[..],
            Bound::Excluded(before) => last_key(file) <= &before[..],
            Bound::Unbounded => false,
        };
        let is_not_after = |file: &SortedFile| match &upper {
            Bound::Included(last) => first_key(file) <= &last[..],
            Bound::Excluded(after) => first_key(file) < &after[..],
            Bound::Unbounded => true,
        };
        let mut scans: Vec<BoxedIterator<'static>> = Vec::with_capacity(self.runs.len());
        for (run, Run { files, .. }) in self.runs.iter().enumerate() {
            let overlapping = files.partition_point(is_before)..files.partition_point(is_not_after);
            if !overlapping.is_empty() {
                let (runs, bounds) = (self.clone(), (lower.clone(), upper.clone()));
                scans
                    .push(Box::new(overlapping.flat_map(move |file| runs.runs[run].files[file].range(bounds.clone()))));
            }
        }
        MvccStream::new(Merger::new(scans))
    }
}

/// Returns the first encoded key of a file.
pub(crate) fn first_key(file: &SortedFile) -> &[u8] {
    file.metadata.key_range.min()
}

fn last_key(file: &SortedFile) -> &[u8] {
    file.metadata.key_range.max()
}
