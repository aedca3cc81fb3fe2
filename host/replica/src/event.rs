//! The input of the core: events, and the time at which they happen.

use crate::offer::{Offer, Reception};
use crate::proposer::Proposer;
use crate::reply::{ClientId, GatewayReply, OwnRequest, ReplyHandle};
use bytes::Bytes;
use outboard_raft::{Index, LogAnswer, NodeId, PersistId, Position, SnapshotMeta, Term};
use outboard_sandbox::Component;
use outboard_state::control::Control;
use outboard_state::control::content::HashedSlice;
use outboard_state::conversion::census::Checked;
use outboard_state::dry_run::Verdict;
use outboard_state::state_machine::{Deferred, Refused, Wake};
use outboard_wire::audit::Actor;
use outboard_wire::client::{Request, Response};
use outboard_wire::command::{Digest, EngineRecord, Owner};
use outboard_wire::peer::PeerMessage;
use outboard_wire::status::{DiskSpace, StateHash};
use std::sync::Arc;

/// The time at which an event happened, on both clocks of this machine.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct Now {
    /// Wall clock, in milliseconds since 1970. It may jump.
    pub wall_ms: u64,
    /// Monotonic clock, in microseconds since an arbitrary start.
    pub mono_us: u64,
}

/// A thread of this node waits for the disk.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct DiskWait {
    /// What the thread does, such as "writing the log".
    pub what: &'static str,
    /// For how long it has made no progress, in milliseconds.
    pub ms: u32,
}

/// A request from a listener on this node, which has checked its user.
pub struct ListenerRequest {
    /// The request and its timeout.
    pub request: Request,
    /// Who has sent it, if the audit trail may need that.
    pub actor: Option<Arc<Actor>>,
    /// Where the response goes.
    pub reply: GatewayReply,
}

/// An event that the core processes.
#[expect(missing_docs, reason = "the comment of each variant describes its fields")]
pub enum Event {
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
    /// Whether any member says that this node was removed.
    Disowned(bool),
    /// A promoted standby has taken the place of this node's cluster.
    Superseded,
    /// A request of `owner`, who has permission to make it. `encoded` is the request as it was
    /// received, if it came over the network, so that it can be forwarded without encoding it
    /// again. `actor` is set if the audit trail may need it.
    Request { request: Request, encoded: Option<Bytes>, owner: Owner, actor: Option<Arc<Actor>>, reply: ReplyHandle },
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
    /// Size of the tables on disk without their dead records, and the `maxmemory` of the Redis listener
    /// or 0. Both are in bytes.
    LiveBytes { bytes: u64, bytes_max: u64 },
    /// Size of the log on disk, in bytes.
    LogBytes(u64),
    /// Free space above the reserve on the disk of the log, in bytes.
    LogRoom(u64),
    /// Free space on this node's disk.
    DiskSpace(DiskSpace),
    /// The longest wait for the disk that is in progress. It precedes each tick that has one.
    DiskWait(DiskWait),
    /// A probe of the disk has failed, as this text says.
    DiskError(String),
    /// A part of the log is damaged. All entries after `upto` are intact.
    LogDamaged { what: String, upto: Index },
    /// `OwnerAction::SaveTables` is done with the tables as of this entry, or has failed.
    TablesSaved(Option<Index>),
    /// The tables are damaged, as this text says.
    TablesDamaged(String),
    /// The content worker has hashed a slice of the tables.
    SliceHashed(HashedSlice),
    /// A snapshot transfer to a peer ended, successfully if `ok`.
    SnapshotSent { to: NodeId, at: Position, ok: bool },
    /// A peer offers a snapshot. The core answers with `OwnerAction::AnswerOffer`.
    SnapshotOffered(Offer),
    /// The transfer of the snapshot that was accepted has advanced or stopped.
    SnapshotArriving(Reception),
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
    /// A worker has tried a write on a view.
    DryRunEnded { ticket: (ClientId, u64), verdict: Box<Verdict> },
    /// The response to a request that the core has made itself.
    Answered { request: OwnRequest, response: Response },
    /// Whether the node's Redis listener admits clients, or has yet to answer some.
    HasClients(bool),
    /// The operator asked the node to stop.
    Stop,
}

/// Result of fetching and testing an engine.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum EngineCheck {
    /// This node can run the engine.
    Ready,
    /// This node cannot run it, for this reason.
    Refused(String),
    /// No node could provide the component. The node tries again later.
    NotFetched(String),
}

/// Describes a batch of applied entries.
pub struct ApplyReport {
    /// Index of the last applied entry.
    pub index: Index,
    /// The wakes of the entries, each with its index.
    pub wakes: Vec<(u64, Wake)>,
    /// New hashes of this node's state.
    pub state_hashes: Vec<StateHash>,
    /// The control state and the active engine's component, if either changed.
    pub control: Option<(Arc<Control>, Option<Arc<Component>>)>,
    /// The log's time at the last applied entry, in milliseconds since 1970.
    pub time_ms: u64,
    /// How far that time was behind real time, in milliseconds.
    pub behind_ms: u64,
    /// Whether the log's time was stepped back, or a snapshot hides whether it was.
    pub may_have_stepped_back: bool,
    /// The engine whose missing component stops this node from applying more entries.
    pub missing_engine: Option<Box<EngineRecord>>,
    /// The deferred writes for which somebody waits on this node, in order.
    pub deferred: Vec<(Deferred, Proposer)>,
    /// The writes that have failed at a limit.
    pub refused: Vec<Refused>,
    /// Whether the batch has left replies that the core awaits.
    pub has_awaited: bool,
}
