//! Archives: the directories of `backup follow`, from which any moment of a span can be restored.
//!
//! An archive has *bases*, each the whole replicated state at one index, and the log in *segments*.
//! Unlike a backup, a base has the control state and the tables of a standby engine, because the
//! effect of an entry depends on them. A restore replays the log on the newest base before the
//! moment, with the state machine of a node, and makes a backup of the result.
//!
//! | file | job |
//! | --- | --- |
//! | `replay` | restores one moment |
//! | `writer` | adds what nodes send, and drops what is old |
//! | `reader` | walks through the log, finds a time, and checks all files |
//! | `format` | encodes and decodes the files |
//!
//! # Format
//!
//! ```text
//! file        OUTBOARD-ARCHIVE (16 bytes), version (1 byte), pieces as in a backup
//!
//! head        kind 1   the cluster, and the last entry that is synced
//! INDEX.base  kind 2   the cluster, the last applied entry, the founders, the digests of the engines
//!             kind 3   the component of each of these engines
//!             kind 4   the frames of a snapshot
//! INDEX.log   kind 5   the cluster, the entry before INDEX, and the last gap before it
//!             kind 6   consecutive entries, each with its term and time; the component to which
//!                      the last one changes; the hash chain after it, if the node knew it
//! ```
//!
//! `INDEX` has 20 digits. Kinds 1, 2, 5 and 6 are in the encoding of postcard. A node sends a base
//! as it is stored, and the log as bare pieces of kind 6. The current version is 1.
//!
//! Invariants: only applied, and so committed, entries are stored. A file appears under its name
//! when it is synced, and only the last segment grows. `head` is replaced after each sync, so
//! unreadable bytes behind its entry are a torn tail, and all others are damage.

mod format;
mod reader;
mod replay;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use format::write_base;
pub use format::{Entries, Logged, check_file};
pub use reader::{Archive, Log, Span, Verified};
pub use writer::{ArchiveWriter, Began};

use outboard_identity::ClusterId;
use outboard_wire::bulk::LogPoint;
use std::io;
use std::path::{Path, PathBuf};

/// A part of an archive that cannot be used.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum Flaw {
    /// No node had these entries any more when the follower asked for them.
    #[error("there is a gap: the cluster had dropped the entries {first} to {last} before they were copied")]
    Gap {
        /// The first absent entry.
        first: u64,
        /// The last absent entry.
        last: u64,
    },
    /// These entries were stored once, and no file has them now.
    #[error("the entries {first} to {last} are missing")]
    Missing {
        /// The first absent entry.
        first: u64,
        /// The last absent entry.
        last: u64,
    },
    /// A file cannot be read to its end.
    #[error("{} is damaged: {reason}", file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// What is wrong, and where.
        reason: String,
    },
}

/// Why an archive cannot be written or restored.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The directory has no file of an archive.
    #[error("this is not a directory of `backup follow`")]
    Foreign,
    /// A later release has written the archive.
    #[error("the archive has format {0}, and this program supports formats up to {max}", max = format::VERSION)]
    Newer(u8),
    /// Another process writes to the archive.
    #[error("another `backup follow` writes to this directory")]
    Locked,
    /// The archive is not of the cluster that is followed.
    #[error("this directory has the backups of the cluster {0}")]
    OtherCluster(ClusterId),
    /// The moment is before the oldest base.
    #[error("no base is as old as this moment")]
    TooEarly,
    /// The moment is after this last entry.
    #[error("this moment is after the newest one, which has the index {}", .0.index)]
    TooLate(LogPoint),
    /// The base of the moment cannot be read.
    #[error(transparent)]
    Base(Flaw),
    /// The log cannot be read up to the moment.
    #[error("{flaw}")]
    Log {
        /// What is in the way.
        flaw: Flaw,
        /// The last index before it.
        reached: u64,
    },
    /// Replaying has not led to the state that the cluster had.
    #[error("the replayed state at index {index} differs from the one that the cluster had")]
    Differs {
        /// The first index at which the difference showed.
        index: u64,
        /// The last index at which both were equal.
        equal_at: u64,
    },
    /// The archive lacks an engine, or this machine cannot run it.
    #[error("the log needs the engine {0}, which cannot be loaded")]
    Engine(String),
    /// A node has sent something unusable, or has stopped in the middle.
    #[error("the data from the node is unusable: {0}")]
    Received(String),
    /// The user has stopped the restore.
    #[error("interrupted")]
    Interrupted,
    /// A file cannot be read or written.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// Converts the error of an operation on this path.
fn at(path: &Path) -> impl Fn(io::Error) -> ArchiveError {
    move |source| ArchiveError::Io { path: path.to_owned(), source }
}
