//! The sizes that the user of a store chooses, and those that follow from them and from the size of
//! the data. All sizes of records and files here are those before compression, because time and
//! memory depend on them.

use crate::disk::compaction::Space;

/// How many times larger than [`Options::write_buffer_bytes`] a write buffer can get. This bounds the
/// time of a flush, for which a node waits when it stops.
const BUFFER_GROWTH_MAX: u64 = 6;
/// The files of a run grow when it would have more than this many.
const RUN_FILES: u64 = 256;
/// How many times larger than [`Options::file_bytes`] a file can get. This bounds the time and the
/// disk space of one step of a merge.
const FILE_GROWTH_MAX: u64 = 16;
/// Maximum size of the runs that are merged in one step, in write buffers and in files.
const MERGED_BUFFERS_MAX: u64 = 16;
pub(super) const MERGED_FILES_MAX: u64 = 50;
/// Size of a part of the index or the filter of a file, in bytes. The key of each part stays in
/// memory, so the parts grow with the files.
const PART_BYTES_MIN: u64 = 4 << 10;
const PART_BYTES_MAX: u64 = 32 << 10;

/// Limits on the memory and disk space that a store uses.
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of the cache for blocks of the files, in bytes.
    pub cache_bytes: u64,
    /// Memory for records that stay resident although they are in files, in bytes.
    pub resident_bytes: u64,
    /// Size of a write buffer in bytes: its keys, the space for its values, and a constant for
    /// each. The open buffer, the closed ones that are not on disk yet and the current commit
    /// together are about five times as large, unless that commit alone is larger. While all records
    /// are resident, the buffers also use what those leave of their memory.
    pub write_buffer_bytes: u64,
    /// Size of the records in a sorted file before compression, in bytes. With much data, files
    /// get up to 16 times as large.
    pub file_bytes: u64,
}

impl Default for Options {
    fn default() -> Options {
        Options { cache_bytes: 32 << 20, resident_bytes: 48 << 20, write_buffer_bytes: 16 << 20, file_bytes: 16 << 20 }
    }
}

impl Options {
    /// Returns the options for a database that nothing reads yet.
    pub(super) fn without_caches(&self) -> Options {
        Options { cache_bytes: 1 << 20, resident_bytes: 0, ..*self }
    }

    /// Returns the size at which a write buffer is closed, in bytes. `spare_bytes` is the memory
    /// that the resident records do not need.
    pub(super) fn buffer_bytes(&self, spare_bytes: u64, space: Space) -> u64 {
        // Two closed buffers, the open one and the records that a flush adds all have to fit.
        let in_memory = (self.write_buffer_bytes + spare_bytes / 4).min(BUFFER_GROWTH_MAX * self.write_buffer_bytes);
        let on_disk = if space.is_low { 0 } else { space.held_bytes_max.unwrap_or(u64::MAX) / 4 };
        in_memory.min(on_disk).max(self.write_buffer_bytes)
    }

    /// Returns the maximum size of the runs that are merged in one step, in bytes.
    pub(super) fn merged_bytes_max(&self) -> u64 {
        (MERGED_BUFFERS_MAX * self.write_buffer_bytes).min(MERGED_FILES_MAX * self.file_bytes)
    }
}

/// How a sorted file is written.
#[derive(Copy, Clone)]
pub(super) struct FileLayout {
    /// The file ends when its records have this size, in bytes.
    pub(super) bytes: u64,
    /// Size of the parts of its index and its filter, in bytes. Without parts, both stay in memory.
    pub(super) part_bytes: Option<u32>,
}

impl FileLayout {
    /// Returns the layout for the files of a write buffer, which are few and are searched first.
    pub(super) fn of_buffer(file_bytes: u64) -> FileLayout {
        FileLayout { bytes: file_bytes, part_bytes: None }
    }

    /// Returns the layout for a run of `run_bytes`. `file_bytes` is [`Options::file_bytes`].
    pub(super) fn of_run(file_bytes: u64, run_bytes: u64) -> FileLayout {
        let bytes = (run_bytes / RUN_FILES).clamp(file_bytes, FILE_GROWTH_MAX.saturating_mul(file_bytes));
        let part_bytes = (bytes / file_bytes * PART_BYTES_MIN / 2).clamp(PART_BYTES_MIN, PART_BYTES_MAX);
        FileLayout { bytes, part_bytes: Some(part_bytes as u32) }
    }
}
