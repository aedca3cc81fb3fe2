//! The errors of the log, sorted by what the caller has to do next.
//!
//! Every error except [`WalError::NotInLog`] and [`WalError::Corrupt`] halts a running
//! [`crate::Wal`]. The node must then stop acknowledging.

use std::io;

use outboard_raft::{Index, Position};

/// Why an operation on the log failed.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// Another process, or another `Wal` of this process, has locked the directory. Nothing was
    /// changed.
    #[error("the log in {path} is in use by another process")]
    Locked {
        /// The directory.
        path: String,
    },
    /// The directory holds the log of another cluster. Nothing was changed.
    #[error("{file} belongs to cluster {found:032x}, not to {expected:032x}")]
    OtherCluster {
        /// The first file that belongs to the other cluster.
        file: String,
        /// The cluster in the file's header.
        found: u128,
        /// The cluster that this log was opened for.
        expected: u128,
    },
    /// The log was written in a format that this version does not support. Nothing was changed.
    #[error("{file} has log format {found}, but this version of outboard supports {known}")]
    Version {
        /// The first file with the unsupported format.
        file: String,
        /// Its format number.
        found: u32,
        /// The format number that this version supports.
        known: u32,
    },
    /// Data that was durable is damaged or missing. The node must not vote or acknowledge on the
    /// basis of this log; it can get the data from its peers.
    #[error("the log is damaged: {file} at byte {offset}: {what}")]
    Corrupt {
        /// Path of the damaged or missing file.
        file: String,
        /// Offset of the damage in the file, in bytes.
        offset: u64,
        /// What is wrong there.
        what: String,
    },
    /// The disk is full. The log is halted; everything that was synced is safe. Only the creation
    /// of a segment normally fails in this way, because it reserves the blocks.
    #[error("the disk is full: cannot {operation} {file}")]
    Full {
        /// The operation that failed, as a verb.
        operation: &'static str,
        /// Path of the file that does not fit on the disk.
        file: String,
    },
    /// An I/O operation failed. The log is halted and nothing is retried, because a second sync can
    /// succeed although the data of the first one is lost.
    #[error("cannot {operation} {file}: {source}")]
    Io {
        /// The operation that failed, as a verb.
        operation: &'static str,
        /// Path of the file or directory.
        file: String,
        /// The error that the operating system returned.
        source: io::Error,
    },
    /// The requested entry was compacted away or never existed. The log remains usable.
    #[error("entry {index} is not in the log, which holds the entries after {base} up to {last}")]
    NotInLog {
        /// Index of the requested entry.
        index: Index,
        /// Position of the last entry that was compacted away.
        base: Position,
        /// Position of the last entry in the log.
        last: Position,
    },
    /// An earlier call failed and halted the log; the cause is in the error that it returned.
    #[error("the log is halted after an earlier error")]
    Halted,
}

impl WalError {
    /// The error for an operation on a file that has failed.
    pub fn of_io(operation: &'static str, file: String, source: io::Error) -> WalError {
        let full = matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        if full { WalError::Full { operation, file } } else { WalError::Io { operation, file, source } }
    }

    pub(crate) fn corrupt(file: String, offset: u64, what: impl Into<String>) -> WalError {
        WalError::Corrupt { file, offset, what: what.into() }
    }
}

/// Adds the operation and the file to an I/O error.
pub(crate) trait IoContext<T> {
    fn context(self, operation: &'static str, file: &str) -> Result<T, WalError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn context(self, operation: &'static str, file: &str) -> Result<T, WalError> {
        self.map_err(|source| WalError::of_io(operation, file.to_owned(), source))
    }
}
