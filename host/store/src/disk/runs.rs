//! The sorted files of one version of the tree, and lookups and scans in them.
//!
//! A view reads its own list of files. Merges can therefore drop every deleted or overwritten
//! record, however old the oldest view is, and that view keeps only its own files on disk. Scans
//! also see the deletions, so they can count them.
//!
//! Invariant: if a key is in several runs, the first of them has its newest record.

use std::{
    ops::Bound,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use lsm_tree::{
    BoxedIterator, InternalValue, SeqNo, Slice, merge::Merger, mvcc_stream::MvccStream, table::filter::standard_bloom,
};

use crate::{
    disk::sorted_file::SortedFile,
    key::{self, Hashed},
};

/// All sorted files of a version.
pub(crate) struct Runs {
    /// Number of the version.
    pub(crate) version: u64,
    /// The runs, newest first.
    pub(crate) runs: Vec<Run>,
    pub(crate) totals: Totals,
}

/// Sums over all files of a version.
#[derive(Copy, Clone, Default)]
pub(crate) struct Totals {
    /// Size of the files, in bytes.
    pub(crate) disk_bytes: u64,
    /// Size of the compressed records, without indexes and filters, in bytes.
    pub(crate) block_bytes: u64,
    /// Size of the records before compression, in bytes.
    pub(crate) data_bytes: u64,
    /// Number of records, including deletions.
    pub(crate) records: u64,
    pub(crate) deletions: u64,
}

/// Files that do not overlap, in the order of their keys.
#[derive(Clone)]
pub(crate) struct Run {
    pub(crate) id: RunId,
    /// A file stays on the disk as long as a version has it.
    pub(crate) files: Vec<Arc<SortedFile>>,
}

/// Identifies a run in all versions, until the process ends.
#[derive(Copy, Clone, Eq, PartialEq, Hash)]
pub(crate) struct RunId(u64);

impl Run {
    pub(crate) fn new(files: Vec<Arc<SortedFile>>) -> Run {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Run { id: RunId(NEXT.fetch_add(1, Ordering::Relaxed)), files }
    }

    /// Returns the file in whose range an encoded key is.
    pub(super) fn file_for(&self, encoded: &[u8]) -> Option<&Arc<SortedFile>> {
        self.files_from(encoded).first().filter(|file| file.first_key() <= encoded)
    }

    /// Returns the files that can have records from this encoded key on.
    pub(super) fn files_from(&self, encoded: &[u8]) -> &[Arc<SortedFile>] {
        &self.files[self.files.partition_point(|file| file.last_key() < encoded)..]
    }

    /// Returns the size of its files, in bytes.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.files.iter().map(|file| file.disk_bytes()).sum()
    }

    /// Returns the size of its records before compression, in bytes.
    pub(crate) fn data_bytes(&self) -> u64 {
        self.files.iter().map(|file| file.data_bytes).sum()
    }
}

impl Runs {
    /// Creates a version of the runs that have files.
    pub(crate) fn new(version: u64, mut runs: Vec<Run>) -> Runs {
        runs.retain(|run| !run.files.is_empty());
        let mut totals = Totals::default();
        for file in runs.iter().flat_map(|run| &run.files) {
            totals.disk_bytes += file.disk_bytes();
            totals.block_bytes += file.metadata.file_size;
            totals.data_bytes += file.data_bytes;
            totals.records += file.metadata.item_count;
            totals.deletions += file.tombstone_count();
        }
        Runs { version, runs, totals }
    }

    /// Returns the files that can have records from this encoded key on.
    pub(crate) fn starting_at(&self, encoded: &[u8]) -> Runs {
        let rest = |run: &Run| Run { id: run.id, files: run.files_from(encoded).to_vec() };
        Runs::new(self.version, self.runs.iter().map(rest).collect())
    }

    /// Iterates over all files.
    pub(crate) fn files(&self) -> impl Iterator<Item = &Arc<SortedFile>> {
        self.runs.iter().flat_map(|run| &run.files)
    }

    /// Returns the value of a key.
    pub(crate) fn value(&self, key: Hashed<'_>) -> lsm_tree::Result<Option<Bytes>> {
        let record = key::with_encoded(key.table, key.key, |encoded| self.get(encoded))?;
        Ok(record.filter(|record| !record.is_tombstone()).map(|record| record.value.into()))
    }

    /// Returns the newest record of a key, which can be a deletion.
    pub(crate) fn get(&self, encoded: &[u8]) -> lsm_tree::Result<Option<InternalValue>> {
        self.get_above(self.runs.len(), encoded)
    }

    /// Works like [`Runs::get`], but searches only the runs before the one with this index.
    pub(crate) fn get_above(&self, run: usize, encoded: &[u8]) -> lsm_tree::Result<Option<InternalValue>> {
        let hash = standard_bloom::Builder::get_hash(encoded);
        for file in self.runs[..run].iter().filter_map(|run| run.file_for(encoded)).filter(|file| !file.excludes(hash))
        {
            if let Some(record) = file.get(encoded, SeqNo::MAX, hash)? {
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
        let is_before = |file: &Arc<SortedFile>| match &lower {
            Bound::Included(first) => file.last_key() < &first[..],
            Bound::Excluded(before) => file.last_key() <= &before[..],
            Bound::Unbounded => false,
        };
        let is_not_after = |file: &Arc<SortedFile>| match &upper {
            Bound::Included(last) => file.first_key() <= &last[..],
            Bound::Excluded(after) => file.first_key() < &after[..],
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
