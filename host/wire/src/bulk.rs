//! Messages that begin and end a bulk transfer: the header of the stream, and the replies. The data
//! between them is sent in raw chunks by `outboard-net`.

use crate::audit::{Outcome, Page};
use crate::backup_times::BackupTimes;
use crate::catch_up::{SnapshotOffer, SnapshotReply};
use crate::codec::{self, CodecError};
use crate::command::{Digest, EngineRecord};
use crate::modules::{ModuleReport, TriggerCheck};
use crate::peer::WireSnapshotMeta;
use crate::table_change::TablePlan;
use crate::tables::TablesInfo;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;

/// The first message on a bulk stream: the operation.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum BulkHeader {
    /// A client pushes a component, whose bytes follow. The response is [`BulkReply::Pushed`].
    Push {
        /// The size of the component, in bytes.
        bytes: u64,
        /// Time for which the node may wait for the other nodes, in milliseconds.
        timeout_ms: u32,
    },
    /// A node requests a component. The response is [`BulkReply::Component`], followed by the
    /// bytes.
    Fetch {
        /// Digest of the requested component.
        digest: Digest,
    },
    /// A leader sends a snapshot, and one of the two nodes does not know
    /// [`BulkHeader::SnapshotOffer`]. The list of its chunks follows. The receiver responds with
    /// [`BulkReply::Wanted`], gets the chunks that it lacks, and responds with [`BulkReply::Done`]
    /// when the snapshot is staged.
    Snapshot {
        /// The leader's term.
        term: u64,
        /// The position and the membership of the snapshot.
        meta: WireSnapshotMeta,
    },
    /// A node that does not have the authority's key requests a signature from one that may have
    /// it. The response is [`BulkReply::Certified`].
    Certify(SigningRequest),
    /// A voter requests the authority's key, to be able to sign certificates itself. The response
    /// is [`BulkReply::Authority`].
    Authority,
    /// A client requests a backup. The response is [`BulkReply::Backup`], followed by the bytes.
    Backup {
        /// Whether the node may send its own data without asking the leader whether it is the
        /// latest.
        may_be_stale: bool,
        /// If set, the backup has only these records, and no engine component.
        only: Option<KeyPrefix>,
    },
    /// A client requests all replies of [`crate::hooks::Hook::ExportKeys`], as of one index. The
    /// response is [`BulkReply::Backup`], followed by a backup without a component. The keys of its
    /// records count up. Their values are the replies in parts, and an empty one ends each reply.
    Export {
        /// As for a backup.
        may_be_stale: bool,
        /// The beginning of the keys.
        prefix: Vec<u8>,
        /// If set, only the keys of this database are exported.
        database: Option<u8>,
    },
    /// A client asks what an upgrade would do with the tables. A frame with a
    /// [`TablePlanRequest`](crate::table_change::TablePlanRequest) follows. The response is
    /// [`BulkReply::TablePlan`].
    TablePlan,
    /// A client requests a view of the declared tables: see [`crate::tables`]. The response is
    /// [`BulkReply::Tables`]. [`BulkReply::Refused`] means that the node does not know this header.
    Tables {
        /// As for a backup.
        may_be_stale: bool,
    },
    /// A client requests the whole replicated state, on which the log can be replayed. The response
    /// is [`BulkReply::Backup`], followed by a base as `outboard_node::backup::archive` describes it.
    Base,
    /// A client requests the committed entries of the log. The response is [`BulkReply::Backup`],
    /// followed by pieces of entries without an end, or [`BulkReply::Compacted`] or
    /// [`BulkReply::OtherHistory`].
    Log {
        /// The last entry that the client has; `None` to begin at the present.
        after: Option<LogPoint>,
    },
    /// A node offers a snapshot. The response is [`BulkReply::Snapshot`]. [`BulkReply::Refused`]
    /// means that the receiver does not know this header.
    SnapshotOffer(SnapshotOffer),
    /// A node asks where the receiver reaches its peers. The response is [`BulkReply::Addresses`].
    Addresses,
    /// A client asks about triggers and key types. The response is [`BulkReply::Modules`].
    /// [`BulkReply::Refused`] means that the node does not know this header.
    Modules {
        /// As for a backup.
        may_be_stale: bool,
    },
    /// A client requests a part of the audit trail. The response is [`BulkReply::Audit`].
    /// [`BulkReply::Refused`] means that the node does not know this header.
    Audit {
        /// As for a backup.
        may_be_stale: bool,
        /// The number of the last record that the client has.
        after: u64,
    },
    /// A node tells the times that it knows. The response is [`BulkReply::BackupTimes`].
    /// [`BulkReply::Refused`] means that the receiver does not know this header.
    BackupTimes(BackupTimes),
    /// A client that follows the log reports what it has stored. The response is
    /// [`BulkReply::Done`]. [`BulkReply::Refused`] means that the node does not know this header.
    Archived {
        /// The last entry that is safely in the archive, if there is one.
        upto: Option<LogPoint>,
    },
    /// A client requests a whole copy that it stores, perhaps slowly. The response is
    /// [`BulkReply::Backup`], followed by the bytes, or [`BulkReply::Unavailable`].
    /// [`BulkReply::Refused`] means that the node does not know this header.
    Copy {
        /// What is copied.
        kind: CopyKind,
        /// Time for which the client may accept nothing, in milliseconds.
        patience_ms: u32,
    },
    /// The listener of a node asks that of the receiver. A frame with the request follows. The response
    /// is [`BulkReply::Done`] at once, and later the bytes of the reply. [`BulkReply::Refused`] means
    /// that the receiver has no listener, or does not know this header.
    Listener,
    /// A client reports a step of an import, for the audit trail. The response is [`BulkReply::Done`].
    /// [`BulkReply::Refused`] means that the node does not know this header.
    Import {
        /// The file or the server from which the data comes.
        source: String,
        /// Whether the import has started, or how it has ended.
        outcome: Outcome,
    },
    /// A client asks how far the triggers have checked their tables. The response is
    /// [`BulkReply::TriggerChecks`]. [`BulkReply::Refused`] means that the node does not know this header.
    TriggerChecks {
        /// Whether the node may answer from its own state, without asking the leader.
        may_be_stale: bool,
    },
    /// As [`BulkHeader::SnapshotOffer`], but the parts have the sender's sorted files.
    /// [`BulkReply::Refused`] means that the receiver wants records, or does not know this header.
    SnapshotFiles(SnapshotOffer),
}

/// What a [`BulkHeader::Copy`] asks for.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum CopyKind {
    /// As [`BulkHeader::Backup`], but with the cluster's limits and its audit trail.
    Backup {
        /// As there.
        may_be_stale: bool,
    },
    /// As [`BulkHeader::Base`].
    Base,
}

/// A committed entry of the log, and with it the state after that entry. Archives store it.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct LogPoint {
    /// The index of the entry.
    pub index: u64,
    /// The term of the entry.
    pub term: u64,
    /// The log's time after the entry, in milliseconds since 1970.
    pub time_ms: u64,
}

/// The records of one of the engine's tables whose keys begin with a prefix.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct KeyPrefix {
    /// The number of the table.
    pub table: u32,
    /// The beginning of the keys.
    pub prefix: Vec<u8>,
}

/// A request for a certificate. The signing node relies only on its own replicated state and on the
/// certificate of the requesting node.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct SigningRequest {
    /// The certificate signing request (PKCS #10), in DER.
    pub request: Vec<u8>,
    /// The subject of the certificate.
    pub subject: CertificateSubject,
}

/// The subject of a requested certificate.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum CertificateSubject {
    /// The requesting node itself, which renews its certificate.
    Requester,
    /// A client that the requesting node has authenticated by its current certificate.
    Client {
        /// The client's name.
        name: String,
    },
    /// The node or client that joined with this token and this key.
    ByToken {
        /// The token's number.
        token: u64,
    },
}

/// A response on a bulk stream.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum BulkReply {
    /// The bytes of the component follow.
    Component {
        /// The size of the component, in bytes.
        bytes: u64,
    },
    /// The component is staged.
    Pushed(Pushed),
    /// The transfer is complete.
    Done,
    /// The operation was rejected, or the requested component does not exist. The text says why.
    Refused(String),
    /// The sender does not have the role that this operation needs. The text names the role.
    Forbidden(String),
    /// The signed certificate.
    Certified {
        /// The certificate, in PEM.
        certificate: String,
        /// The certificate of the cluster's authority, in PEM.
        authority: String,
    },
    /// The cluster's certificate authority. Only voters get it.
    Authority {
        /// The certificate, in PEM.
        certificate: String,
        /// The private key, in PEM.
        key: SecretPem,
    },
    /// The chunks of the snapshot that the receiver lacks.
    Wanted {
        /// A bit for each listed chunk, lowest bit first, in as many bytes as needed.
        chunks: Vec<u8>,
    },
    /// The node does not have the authority's key, so it can neither sign nor send it.
    NoAuthority,
    /// The node has the authority's key but sends it only to voters, and the requesting node is not
    /// one.
    NoVoter,
    /// The bytes of the backup follow.
    Backup,
    /// What an upgrade would do with the tables.
    TablePlan(Box<TablePlan>),
    /// The view of the tables, or why the node has none.
    Tables(Result<Box<TablesInfo>, String>),
    /// The node no longer has the requested entries.
    Compacted,
    /// The log of the cluster does not contain the client's last entry.
    OtherHistory,
    /// The answer to the offer of a snapshot, or to one of its parts.
    Snapshot(SnapshotReply),
    /// The nodes to which the sender is connected, each with the address of that connection.
    Addresses(Vec<(u64, SocketAddr)>),
    /// The report, or why the node has none.
    Modules(Result<ModuleReport, String>),
    /// The next records, or why the node cannot send them. `None` if the format level has no trail.
    Audit(Result<Option<Page>, String>),
    /// The times that the sender knows.
    BackupTimes(BackupTimes),
    /// The node cannot send the copy now. The text says why.
    Unavailable(String),
    /// One for each trigger with derived tables, or why the node cannot tell.
    TriggerChecks(Result<Vec<TriggerCheck>, String>),
}

/// A private key in PEM. Its `Debug` output does not contain the key.
#[derive(Clone, Eq, PartialEq, Serialize, Deserialize)]
pub struct SecretPem(pub String);

impl fmt::Debug for SecretPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a private key")
    }
}

/// The result of a push.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Pushed {
    /// The component that was pushed.
    pub engine: EngineRecord,
    /// Each voter, and whether it can run the engine.
    pub nodes: Vec<(u64, Readiness)>,
}

/// Whether a node can run a component.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum Readiness {
    /// The component is on disk, compiled, and has been instantiated.
    Ready,
    /// The node cannot run the component. The text says why.
    Refused(String),
    /// The node has not reported yet.
    Waiting,
}

impl BulkHeader {
    /// Encodes the header.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Decodes a header.
    pub fn decode(bytes: &[u8]) -> Result<BulkHeader, CodecError> {
        codec::decode_owned(bytes)
    }
}

impl BulkReply {
    /// Encodes the response.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Decodes a response.
    pub fn decode(bytes: &[u8]) -> Result<BulkReply, CodecError> {
        codec::decode_owned(bytes)
    }

    /// Returns the reason why this response is not the expected one: the reason that the peer gave,
    /// or that the response is of the wrong type.
    pub fn into_refusal(self) -> String {
        match self {
            BulkReply::Refused(reason) | BulkReply::Forbidden(reason) | BulkReply::Unavailable(reason) => reason,
            BulkReply::NoAuthority => "it does not have the certificate authority's key".to_owned(),
            BulkReply::NoVoter => "it sends the certificate authority's key only to voters".to_owned(),
            BulkReply::Component { .. }
            | BulkReply::Pushed(_)
            | BulkReply::Done
            | BulkReply::Certified { .. }
            | BulkReply::Authority { .. }
            | BulkReply::Wanted { .. }
            | BulkReply::TablePlan(_)
            | BulkReply::Tables(_)
            | BulkReply::Compacted
            | BulkReply::OtherHistory
            | BulkReply::Snapshot(_)
            | BulkReply::Addresses(_)
            | BulkReply::Modules(_)
            | BulkReply::TriggerChecks(_)
            | BulkReply::Audit(_)
            | BulkReply::BackupTimes(_)
            | BulkReply::Backup => "it sent an unexpected response".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_authoritys_key_is_not_shown_by_debug() {
        let authority = BulkReply::Authority { certificate: "public".to_owned(), key: SecretPem("hidden".to_owned()) };
        let shown = format!("{authority:?}");
        assert!(shown.contains("public") && !shown.contains("hidden"), "{shown}");
        assert_eq!(BulkReply::decode(&authority.encode()), Ok(authority));
    }
}
