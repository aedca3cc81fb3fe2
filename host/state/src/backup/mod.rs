//! Backups: all data of a cluster at one index of its log, in one file.
//!
//! A node writes a backup from an immutable view of its tables, while writes continue.
//! [`BackupReader`] reads and checks one.
//!
//! A backup contains the engine's tables, the component of the active engine, the Redis users with
//! the hashes of their passwords, the chosen limits, the audit trail, the open returns with the exempt
//! keys, and the names and roles of the clients. It contains no private keys, certificates, tokens or sessions: the new cluster has its
//! own certificate authority, so clients have to join again. Their roles are only information for the
//! operator.
//!
//! # Format
//!
//! ```text
//! file     OUTBOARD-BACKUP (15 bytes), version (1 byte), pieces
//! piece    kind (1 byte), length of the content (4 bytes), content,
//!          BLAKE3 hash of kind, length and content (32 bytes)
//!
//! kind 1   BackupInfo, in the encoding of postcard; always the first piece
//! kind 2   part of the engine component; all parts come before the records
//! kind 3   records, sorted by table and key
//! kind 4   number of records (8 bytes), content hash (32 bytes); always the last piece
//! kind 5   the name and the definition of a Redis user, in the encoding of postcard; these pieces
//!          follow the first, sorted by name
//! kind 6   a record of the audit trail, likewise encoded; these follow the users, oldest first
//! kind 7   the number of those records, and the chosen limits, likewise encoded; it follows them
//! kind 8   the key and the value of a record in the table of returns, likewise encoded; these follow
//!          kind 7, sorted by key
//! kind 9   the number of those records, likewise encoded; it follows them
//!
//! record   table (4 bytes), length of the key (4 bytes), length of the value (4 bytes), key, value
//! ```
//!
//! Numbers are little-endian. The content hash is the BLAKE3 hash of all records, one after the
//! other. It depends only on the stored records, and neither on the cluster nor on where pieces
//! end. The same keys and values can have other records after other commands.
//!
//! A complete backup has the tables under their stored numbers, without the generation. It includes
//! their indexes, their description and the map of moved tables (`host/store/FORMAT.md`).
//!
//! Version 4 has the kinds 8 and 9, and is written only if there are such records. Version 3 has the kinds
//! 6 and 7. A backup without them has version 2 if it has Redis users, and otherwise version 1.
//! From version 2 on, the first piece ends with the number of users (4 bytes).
//! A program refuses later versions than it knows.

mod administration;
pub mod piece;
mod read;
pub mod write;

pub use administration::{Administration, Trail, Unread};
pub use read::{BackupReader, BackupSummary};
pub use write::write;

use outboard_wire::access::Role;
use outboard_wire::command::{EngineRecord, Layout};
use outboard_wire::limits::RECORD_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

const MAGIC: &[u8; 15] = b"OUTBOARD-BACKUP";
const VERSION: u8 = 4;
const VERSION_WITH_TRAIL: u8 = 3;
const VERSION_WITH_USERS: u8 = 2;
const VERSION_WITHOUT_USERS: u8 = 1;

const INFO: u8 = 1;
const ENGINE: u8 = 2;
const RECORDS: u8 = 3;
const END: u8 = 4;
const USER: u8 = 5;
const AUDIT_RECORD: u8 = 6;
const LIMITS: u8 = 7;
const RETURN_RECORD: u8 = 8;
const RETURNS_END: u8 = 9;

const RECORD_HEADER_BYTES: usize = 12;
/// A piece ends when its content has reached this size, in bytes. Writing or checking a larger one
/// would occupy a processor for more than a millisecond.
const PIECE_BYTES: usize = 64 << 10;
/// Maximum length of the content of a piece, in bytes. It is part of the format.
const PIECE_BYTES_MAX: usize = (256 << 10) + RECORD_HEADER_BYTES + RECORD_BYTES_MAX;

/// What a backup contains besides the records, and where it comes from. New fields need a new
/// version of the format.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct BackupInfo {
    /// Id of the cluster.
    pub cluster: String,
    /// Index of the last log entry whose writes are in the backup.
    pub index: u64,
    /// Log time of that entry, in milliseconds since 1970.
    pub time_ms: u64,
    /// How far that time was behind real time, in milliseconds.
    pub behind_ms: u64,
    /// The format level of the cluster.
    pub format_level: u8,
    /// The active engine.
    pub engine: EngineRecord,
    /// The layouts of which the tables may have records.
    pub layouts: BTreeSet<Layout>,
    /// The names and roles of the clients that were not revoked, except `admin` and those with the
    /// role `backup`.
    pub clients: Vec<(String, Role)>,
    /// False if the backup has only some of the records, and no component. It cannot be restored.
    pub is_complete: bool,
    /// The definitions of the Redis users, by name. They have pieces of their own.
    #[serde(skip)]
    pub redis_users: BTreeMap<String, String>,
}

/// Why a backup cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is something else.
    #[error("this is not a backup of Outboard")]
    Foreign,
    /// A later release has written the backup.
    #[error("the backup has format {0}, and this program supports formats up to {VERSION}")]
    Newer(u8),
    /// The end of the backup is missing.
    #[error("the backup is cut off after {bytes} bytes and {records} records")]
    Cut {
        /// Number of bytes that could be read.
        bytes: u64,
        /// Number of records before the cut.
        records: u64,
    },
    /// The backup was changed after it was written.
    #[error("the backup is damaged: {what}, in the piece that begins at byte {piece_at}")]
    Damaged {
        /// What does not match.
        what: &'static str,
        /// Position of the damaged piece in the file, in bytes.
        piece_at: u64,
    },
    /// Reading failed.
    #[error("{0}")]
    Io(#[from] io::Error),
}

#[cfg(test)]
mod tests;
