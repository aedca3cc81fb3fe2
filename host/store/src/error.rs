//! The errors of a store, sorted by what the caller has to do next.

use std::{io, path::PathBuf};

/// [`StoreError::KeyTooLong`] depends on the command, [`StoreError::Snapshot`] on the sender of a
/// snapshot, and [`StoreError::NotInMemory`] on the view. All other errors are problems of this node.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process has locked the directory. The caller must stop and report the directory.
    #[error("the tables in {} are in use by another process", path.display())]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// The directory contains other files. The caller must stop and leave them unchanged.
    #[error("{} does not hold Outboard's tables: {what}", path.display())]
    NotAStore {
        /// The directory.
        path: PathBuf,
        /// Why the directory is not a store.
        what: String,
    },
    /// This version does not support the format of the tables. The caller must stop; another
    /// version of outboard can read them.
    #[error("the tables have format {found}, and this version of outboard supports {known}")]
    Format {
        /// Format of the tables.
        found: String,
        /// Format that this version supports.
        known: String,
    },
    /// The data on disk is damaged. The caller must not serve it, and has to get the data from its
    /// peers.
    #[error("the tables are damaged: {what}")]
    Corrupt {
        /// Location and kind of the damage.
        what: String,
    },
    /// The disk is full. After a failed commit, the store is halted: the caller must stop, and a
    /// restart on a disk with free space recovers the data from the log. After any other call,
    /// nothing is lost and the caller can try again later.
    #[error("the disk is full: {operation} failed: {source}")]
    Full {
        /// The operation that failed.
        operation: &'static str,
        /// The error that the operating system returned.
        source: io::Error,
    },
    /// An I/O operation failed. After a failed write, the store is halted. The caller must stop.
    #[error("{operation} failed: {source}")]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The error that the operating system returned.
        source: io::Error,
    },
    /// An earlier write failed and halted the store, because the state of the disk is uncertain.
    /// The caller must stop; a restart recovers the data from the log.
    #[error("the tables are halted after an earlier failure: {cause}")]
    Halted {
        /// The error of the first failed write.
        cause: String,
        /// Whether the cause was a full disk.
        full: bool,
    },
    /// The key is too long to be stored. All nodes return the same result, because it depends only
    /// on the key.
    #[error("the key has {bytes} bytes, and the limit is {max} bytes", max = crate::KEY_BYTES_MAX)]
    KeyTooLong {
        /// Length of the key, in bytes.
        bytes: usize,
    },
    /// A view from [`crate::View::in_memory`] cannot answer. The caller has to use the whole view.
    #[error("the records are not in memory")]
    NotInMemory,
    /// The records passed to [`crate::Store::install`] are invalid. Nothing was changed. The caller
    /// has to fetch the snapshot again.
    #[error("the incoming snapshot is invalid: {what}")]
    Snapshot {
        /// What is wrong with the records.
        what: String,
    },
}
