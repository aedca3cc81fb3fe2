//! Temporary tables for the records that a check converts back.

use outboard_store::{DiskStore, MemoryStore, Options, Store};
use std::io;
use std::path::{Path, PathBuf};

/// The tables use about 25 MiB of memory with these options, whatever their size.
const CACHE_BYTES: u64 = 2 << 20;
const RESIDENT_BYTES: u64 = 8 << 20;
const WRITE_BUFFER_BYTES: u64 = 4 << 20;

/// Where a node keeps such tables.
pub enum Scratch {
    /// In memory, for tests and the simulator.
    Memory,
    /// On its disk.
    Disk {
        /// The directory of the tables.
        folder: PathBuf,
        /// The sizes of their buffers and files.
        options: Options,
    },
}

impl Scratch {
    /// Uses a folder in the data directory, and deletes what a crash has left there. `options` are
    /// those of the node's tables.
    pub fn in_dir(data_dir: &Path, options: &Options) -> Scratch {
        let folder = data_dir.join("scratch");
        delete(&folder);
        let write_buffer_bytes = options.write_buffer_bytes.min(WRITE_BUFFER_BYTES);
        let options =
            Options { cache_bytes: CACHE_BYTES, resident_bytes: RESIDENT_BYTES, write_buffer_bytes, ..*options };
        Scratch::Disk { folder, options }
    }

    /// Calls a function with empty tables, and deletes them afterwards.
    pub(super) fn with_tables<T>(&self, run: impl FnOnce(&dyn Store) -> T) -> Result<T, String> {
        let Scratch::Disk { folder, options } = self else { return Ok(run(&MemoryStore::new())) };
        delete(folder);
        let result = DiskStore::open(folder, options.clone()).map(|store| run(&store));
        delete(folder);
        result.map_err(|error| error.to_string())
    }
}

fn delete(folder: &Path) {
    if let Err(error) = std::fs::remove_dir_all(folder)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, folder = %folder.display(), "cannot delete temporary tables");
    }
}
