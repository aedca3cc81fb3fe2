//! Archives: what a *follower* keeps in a directory or a bucket, for point-in-time recovery. A follower
//! is `backup follow`, or a node with `--archive`.
//!
//! An archive has *bases*, each the whole replicated state at one index, and the log in *segments*.
//! Unlike a backup, a base has the control state and the tables of a standby engine, because the
//! effect of an entry depends on them. A restore replays the log on the newest base before the
//! moment, with the state machine of a node, and makes a backup of the result.
//!
//! | file | job |
//! | --- | --- |
//! | `clusters` | lets a restored cluster continue the archive of a lost one |
//! | `replay` | restores one moment |
//! | `access` | finds the users and clients of the newest moment |
//! | `drain` | reads the replayed tables, and frees their space |
//! | `verify` | checks all files |
//! | `reader` | finds a time, and the files that a moment needs |
//! | `writer` | adds what nodes send |
//! | `incoming` | reads the log as a node sends it |
//! | `survey` | works out from a listing whether the newest moment can be restored |
//! | `readback` | reads the files that this moment needs |
//! | `upkeep` | drops old files, merges small ones, and aborts unfinished uploads |
//! | `claim` | takes an archive over, and keeps the follower's head |
//! | `tail` | finds the end of the log |
//! | `log` | walks through the log |
//! | `catalog` | lists the files, and resolves their overlaps |
//! | `head`, `base`, `segment` | the three kinds of files |
//! | `packing` | compresses and encrypts |
//! | `location`, `directory`, `folder` | reach the files in a bucket or a directory |
//! | `name`, `format` | the names of the files, and the encoding of what nodes send |
//!
//! # Format
//!
//! A file is `OUTBOARD-ARCHIVE` (16 bytes), its version (1 byte), and pieces as in a backup. Structures
//! are in the encoding of postcard. Indexes in names have 20 digits. Version 1 has these files:
//!
//! ```text
//! head        kind 1   the cluster, and the last entry that is synced
//! INDEX.base  kind 2   the cluster, the last applied entry, the founders, the digests of the engines
//!             kind 3   the component of each of these engines
//!             kind 4   the frames of a snapshot
//! INDEX.log   kind 5   the cluster, the entry before INDEX, and the last gap before it
//!             kind 6   consecutive entries, each with its term and time; the component to which
//!                      the last one changes; the hash chain after it, if the node knew it
//! ```
//!
//! Unreadable bytes in its last segment are a torn tail if they are behind the entry of `head`. A node
//! sends a base in version 1, and the log as bare pieces of kind 6. Followers write version 2, also
//! beside files of version 1:
//!
//! ```text
//! head              kind 7    the cluster
//! head-EPOCH        kind 8    the cluster, the last stored entry, the last gap, the bases, the floor,
//!                             and whether the follower encrypts
//!                   kind 14   optional: the time by which a live follower has replaced this head
//! INDEX-EPOCH.base  kind 9    the cluster, the last applied entry, a hash of the recipients
//!                   kind 10   the parts of a packed base of version 1
//!                   kind 11   the hash of these parts
//! LAST-EPOCH-COUNT-TIME.log
//!                   kind 12   as kind 5, and the name of the file
//!                   kind 13   a batch: the entry before it, its last entry, its earliest time, whether
//!                             it is encrypted, and a packed segment of version 1
//! cluster-N-ID      kind 15   the moment that was chosen for the restore of the cluster, if any
//! ID/                         all files of that cluster, as above
//!
//! packed            blocks, which are the content of an age file if there are recipients
//! block             plain and compressed length (4 bytes each, little-endian), a block of LZ4
//! ```
//!
//! `EPOCH` has 16 hexadecimal digits: the number of the follower's start, and a random half. If the
//! follower encrypts, four digits of that half are a hash of its cluster and its recipients, so that a
//! listing shows the segments for other keys. `COUNT` is the number of entries in 10 digits, and `TIME`
//! their earliest time in milliseconds.
//!
//! Invariants:
//! - Only applied, and so committed, entries are stored. A file appears whole or not at all.
//! - A follower writes only `head` and names with its own epoch, so it needs no conditional writes.
//! - Where files overlap, the highest epoch counts. Where two files meet, readers compare the index,
//!   term and time of the entry between them, so they never join two histories.
//! - A head names only what is stored. Whatever it names and the archive lacks is damage.
//! - A file is deleted only when other segments have its entries, or it is below the *floor*: the
//!   index of the oldest base that retention keeps. Readers ignore the files below the floor.

mod access;
mod base;
mod catalog;
mod claim;
mod clusters;
mod directory;
mod drain;
mod folder;
mod format;
mod head;
mod incoming;
mod location;
mod log;
mod name;
mod packing;
mod readback;
mod reader;
mod replay;
mod segment;
mod survey;
mod tail;
#[cfg(test)]
mod tests;
mod upkeep;
mod verify;
mod writer;

pub use access::NewestAccess;
pub use base::Tee;
pub(crate) use clusters::Home;
pub use clusters::{Activity, Clusters};
pub(crate) use format::write_base;
pub use format::{Entries, Logged, check_file};
pub(crate) use head::is_recorded;
pub(crate) use incoming::start_of_log;
pub use location::Location;
pub use log::Log;
pub use outboard_wire::archives::Span;
pub use reader::Archive;
pub use survey::{Hole, Listing, Verdict};
pub use verify::{Depth, Verified};
pub(crate) use writer::Pace;
pub use writer::{ArchiveWriter, Began};

use super::age::DecryptError;
use outboard_identity::ClusterId;
use outboard_objects::ErrorKind;
use outboard_wire::bulk::LogPoint;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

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
    /// The location has no file of an archive.
    #[error("there is no backup and no archive here")]
    Foreign,
    /// A later release has written the archive.
    #[error("the archive has format {0}, and this program supports formats up to {max}", max = format::VERSION)]
    Newer(u8),
    /// Another process writes to the archive.
    #[error("another `backup follow` or a node writes to this archive")]
    Locked,
    /// The archive is not of the cluster that is followed.
    #[error("this archive has the backups of the cluster {0}")]
    OtherCluster(ClusterId),
    /// A later cluster was founded to continue the archive, so a restore prefers that one.
    #[error("the cluster {by} has been restored from this archive, in place of this cluster")]
    Replaced {
        /// The later cluster.
        by: ClusterId,
        /// The name of its link.
        link: String,
    },
    /// The cluster does not have the last entry of the archive, which has this index.
    #[error("the archive has the entry {0}, which the cluster does not have: it has lost committed writes")]
    OtherHistory(u64),
    /// A follower without recipients would continue an encrypted archive.
    #[error("the archive is encrypted, and this writer would add unencrypted data")]
    Encrypted,
    /// No identity decrypts a file.
    #[error("{}: {error}", file.display())]
    Key {
        /// The file.
        file: PathBuf,
        /// Whether the key is missing or wrong.
        error: DecryptError,
    },
    /// A follower has dropped or replaced files since they were listed.
    #[error("`backup follow` has deleted or replaced files while they were read")]
    Gone,
    /// The object store has failed. This says nothing about the files.
    #[error(transparent)]
    Store(outboard_objects::Error),
    /// The moment is before the oldest base.
    #[error("no base is as old as this moment")]
    TooEarly,
    /// The moment is after this last entry.
    #[error("this moment is after the newest one, which has the index {}", .0.index)]
    TooLate(LogPoint),
    /// A part of the archive cannot be used. In a restore, it is the base.
    #[error(transparent)]
    Flaw(#[from] Flaw),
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
    /// An entry of the log cannot be decoded.
    #[error("the entry {index} cannot be read: {why}")]
    Entry {
        /// Its index.
        index: u64,
        /// The reason.
        why: String,
    },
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

impl ArchiveError {
    /// Whether the same attempt may succeed later, with no change by anybody.
    pub fn is_transient(&self) -> bool {
        matches!(self, ArchiveError::Gone) || matches!(self, ArchiveError::Store(error) if error.is_transient())
    }

    /// Whether the location has no archive, or is a directory that does not exist.
    pub fn is_absence(&self) -> bool {
        if let ArchiveError::Io { source, .. } = self {
            return outboard_objects::Error::within(source).is_some_and(|error| error.kind() == ErrorKind::NotFound);
        }
        matches!(self, ArchiveError::Foreign)
    }

    /// Whether the store or the disk may have no room. A full SeaweedFS reports only a server error.
    pub fn may_be_full(&self) -> bool {
        let is_full =
            |error: &outboard_objects::Error| matches!(error.kind(), ErrorKind::Full | ErrorKind::Unavailable);
        if let ArchiveError::Io { source, .. } = self {
            return directory::is_full(source) || outboard_objects::Error::within(source).is_some_and(is_full);
        }
        matches!(self, ArchiveError::Store(error) if is_full(error))
    }

    /// The text for `status`, with the way out.
    pub(super) fn with_help(&self) -> String {
        if let ArchiveError::Replaced { link, .. } = self {
            return format!("{self}; stop one of them, and to keep this one, delete the file {link}");
        }

        let help = if let ArchiveError::Store(error) = self {
            error.help()
        } else if let ArchiveError::OtherCluster(_) | ArchiveError::OtherHistory(_) = self {
            Some("use a new directory or prefix")
        } else {
            matches!(self, ArchiveError::Encrypted).then_some("give every writer the public key")
        };
        help.map_or_else(|| self.to_string(), |help| format!("{self}; {help}"))
    }

    /// Adds to a flaw of the log how far the log could be read.
    fn after(self, reached: u64) -> ArchiveError {
        if let ArchiveError::Flaw(flaw) = self { ArchiveError::Log { flaw, reached } } else { self }
    }
}

/// Separates a flaw, after which other files can still be read, from the errors that end the work.
pub fn flaw_of<T>(result: Result<T, ArchiveError>) -> Result<Result<T, Flaw>, ArchiveError> {
    if let Err(ArchiveError::Flaw(flaw)) = result { Ok(Err(flaw)) } else { result.map(Ok) }
}

/// Locks a value that is valid at every point at which a thread could panic.
pub(super) fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Converts the error of an operation on this path.
fn at(path: &Path) -> impl Fn(io::Error) -> ArchiveError {
    move |source| ArchiveError::Io { path: path.to_owned(), source }
}
