//! The input and output of the core: events that it processes, and actions that its owner carries
//! out.

use crate::reply::{OwnRequest, Replies, ReplyHandle};
use crate::workers::append::AppendJob;
use crate::workers::apply::ApplyJob;
use crate::workers::changes::ChangesRequest;
use bytes::Bytes;
use outboard_raft::{Envelope, Index, LogAnswer, NodeId, PersistId, Position, SnapshotMeta, SnapshotRequest, Term};
use outboard_sandbox::Component;
use outboard_state::control::Control;
use outboard_state::control::content::HashedSlice;
use outboard_state::conversion::census::Checked;
use outboard_state::state_machine::Wake;
use outboard_wire::client::{Request, Response};
use outboard_wire::command::{Digest, EngineRecord, Owner};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::peer::PeerMessage;
use outboard_wire::status::{DiskSpace, Divergence, StateHash};
use std::sync::Arc;

/// The time at which an event happened, on both clocks of this machine.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct Now {
    /// Wall clock, in milliseconds since 1970. It may jump.
    pub wall_ms: u64,
    /// Monotonic clock, in microseconds since an arbitrary start.
    pub mono_us: u64,
}

/// An event that the core processes.
pub(crate) enum Event {
    /// One tick of the clock has passed. `refused` counts the connections and messages rejected so
    /// far.
    Tick { refused: u64 },
    /// A peer sent a message. The connection has authenticated the sender.
    Peer { from: NodeId, message: PeerMessage },
    /// A connection to this peer was established.
    PeerUp(NodeId),
    /// The connection to this peer was lost.
    PeerDown(NodeId),
    /// The process of this peer has ended, according to its machine.
    PeerStopped(NodeId),
    /// A request of `owner`, who has permission to make it. `encoded` is the request as it was
    /// received, if it came over the network, so that it can be forwarded without encoding it
    /// again.
    Request { request: Request, encoded: Option<Bytes>, owner: Owner, reply: ReplyHandle },
    /// A task of this node waits until its tables have every write that was acknowledged before.
    /// The answer is `Done`, or `NotDone` if that cannot be confirmed now.
    ReadBarrier { timeout_ms: u32, reply: ReplyHandle },
    /// The append worker made this batch of the log durable.
    Persisted(PersistId),
    /// The append worker read entries from the log.
    LogRead(LogAnswer),
    /// The apply worker applied a batch of entries to the tables.
    Applied(ApplyReport),
    /// The tables are durable up to `index`. They take `bytes` on disk.
    TablesDurable { index: Index, bytes: u64 },
    /// Size of the log on disk, in bytes.
    LogBytes(u64),
    /// Free space on this node's disk.
    DiskSpace(DiskSpace),
    /// A part of the log is damaged. All entries after `upto` are intact.
    LogDamaged { what: String, upto: Index },
    /// The tables are damaged, as this text says.
    TablesDamaged(String),
    /// The content worker has hashed a slice of the tables.
    SliceHashed(HashedSlice),
    /// A snapshot transfer to a peer ended, successfully if `ok`.
    SnapshotSent { to: NodeId, at: Position, ok: bool },
    /// A snapshot from a peer was received completely and staged on this node's disk.
    SnapshotStaged { from: NodeId, term: Term, meta: SnapshotMeta },
    /// A staged snapshot has replaced the tables and the log.
    SnapshotInstalled { meta: SnapshotMeta, report: ApplyReport },
    /// An engine was fetched and tested, or could not be fetched.
    EnginePrepared { digest: Digest, check: EngineCheck },
    /// The query worker has finished some reads, and others were waiting for that.
    ReadsFinished,
    /// The new engine of this change has failed to answer a read that the old one has answered.
    ReadFailed { change: u64, reason: String },
    /// The census worker has ended its check of this change.
    ConversionChecked { change: u64, result: Box<Checked> },
    /// The response to a request that the core has made itself.
    Answered { request: OwnRequest, response: Response },
    /// The operator asked the node to stop.
    Stop,
}

/// Result of fetching and testing an engine.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum EngineCheck {
    Ready,
    Refused(String),
    /// No node could provide the component. The node tries again later.
    NotFetched(String),
}

/// Describes a batch of applied entries.
pub(crate) struct ApplyReport {
    /// Index of the last applied entry.
    pub(crate) index: Index,
    /// The wakes of the entries, each with its index.
    pub(crate) wakes: Vec<(u64, Wake)>,
    /// New hashes of this node's state.
    pub(crate) state_hashes: Vec<StateHash>,
    /// The control state and the active engine's component, if either changed.
    pub(crate) control: Option<(Arc<Control>, Option<Arc<Component>>)>,
    /// The log's time at the last applied entry, in milliseconds since 1970.
    pub(crate) time_ms: u64,
    /// How far that time was behind real time, in milliseconds.
    pub(crate) behind_ms: u64,
    /// Whether the log's time was stepped back, or a snapshot hides whether it was.
    pub(crate) may_have_stepped_back: bool,
    /// The engine whose missing component stops this node from applying more entries.
    pub(crate) missing_engine: Option<Box<EngineRecord>>,
}

/// An action that must be carried out.
pub(crate) enum Action {
    /// Send a Raft message to a peer immediately.
    Send(Envelope),
    /// Send any other message to a peer immediately.
    SendPeer { to: NodeId, message: PeerMessage },
    /// Deliver these answers.
    Replies(Replies),
    /// A job for the append worker, which owns the log.
    Log(AppendJob),
    /// A job for the apply worker, which owns the tables.
    Tables(ApplyJob),
    /// Run reads. The tables are recent enough for them.
    Query(Vec<Query>),
    /// Send changes of the data to a client, when there are any.
    Changes(ChangesRequest),
    /// Check all records of this change, and report `Event::ConversionChecked`.
    Census(Arc<EngineChange>),
    /// Make the tables durable soon.
    PersistTables,
    /// An action that the owner of the core carries out itself.
    Owner(OwnerAction),
}

/// An action for the owner of the core: the event loop, or the simulator.
pub(crate) enum OwnerAction {
    /// Send a snapshot of the tables to a peer, and report `Event::SnapshotSent`.
    SendSnapshot(SnapshotRequest),
    /// Fetch an engine if necessary, check and compile it, and report `Event::EnginePrepared`.
    PrepareEngine(EngineRecord),
    /// Find out whether the process of this peer has ended. If so, report `Event::PeerStopped`.
    ProbePeer(NodeId),
    /// Delete the tables that were set aside: this node has all data again.
    DeleteDamagedTables,
    /// End the node. No further actions follow.
    End(StopReason),
}

/// How a node ends.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum StopReason {
    /// The operator has stopped it.
    Stopped,
    /// It was removed from the cluster at this log index.
    Removed(Index),
    /// Its tables differ from a majority's. Record that in the data directory, then restart the
    /// node without them.
    Diverged(Divergence),
    /// Its tables are damaged, as this text says. Record that in the data directory, then restart
    /// the node without them.
    Damaged(String),
    /// Its tables are damaged, and it is the only voter.
    LastCopyDamaged(String),
}

/// A read that the query worker runs on the tables.
pub(crate) struct Query {
    /// The command. If it is empty, nothing runs, and the answer is `Done` (`Event::ReadBarrier`).
    pub(crate) arguments: Vec<Bytes>,
    /// The log's time for this read, in milliseconds since 1970. If the node does not know it, this
    /// is `None`, and the time of the last applied entry is used.
    pub(crate) time_ms: Option<u64>,
    pub(crate) reply: ReplyHandle,
    /// When the node received the request, on the core's monotonic clock, in microseconds.
    pub(crate) received_us: u64,
    /// Deadline on the core's monotonic clock, in microseconds. After it, the read is answered with
    /// `NotDone`.
    pub(crate) deadline_us: u64,
}
