//! Client requests and responses. An unsuccessful response tells whether the request was executed.
//! After [`Response::NotDone`] and [`Response::Overloaded`] it was not. After [`Response::Unknown`]
//! it may have been. [`Response::Rejected`] is a final result, the same on every node.

use crate::access::{AccessCommand, AccessLists, EnrolRejection, Enrolled, MemberChange, MemberInfo};
use crate::archives::{ArchiveChange, ArchiveList};
use crate::audit::NoteBatch;
use crate::bulk::Readiness;
use crate::changes::{ChangeFilter, Changes};
use crate::codec::{self, Blob, CodecError};
use crate::command::{Digest, EngineReadiness, EngineRecord};
pub use crate::command::{Owner, RequestId};
use crate::condition::Condition;
use crate::conversion_check::{Return, TableName};
use crate::engine_change::{ConversionProgress, EngineChange};
use crate::engine_log::{LogPage, LogRequest};
use crate::entry_limits::{Limit, LimitsReport};
use crate::health::MemberFault;
use crate::housekeeping::HousekeepingFault;
use crate::invocation::{Invocation, OwnedInvocation};
use crate::manifest::ModuleSpec;
use crate::modules::Rebuild;
use crate::pause::PauseChange;
use crate::redis_users::{AclCommand, RedisUsers, UserChange};
use crate::report::{NodeReport, ReportRequest};
use crate::returns::{QueueChange, QueuesReport};
use crate::standby::{StandbyReport, StandbyRequest};
use crate::status::{ClusterStatus, LogTime, NodeStatus};
use crate::subscribers::ListUpdate;
use crate::timers::TimerEdit;
use crate::waiting::{Blocked, WaitRequest};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A client request.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Request {
    /// Time after which the node stops waiting and answers that the outcome is unknown, in
    /// milliseconds.
    pub timeout_ms: u32,
    /// The operation.
    pub body: RequestBody,
}

/// The operations that a client or another node can request, classified by who processes them and
/// how.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum RequestBody {
    /// Runs an engine command. The engine's manifest says whether it reads or writes.
    Command(CommandRequest),
    /// Runs several engine commands in one log entry.
    Transaction(TransactionRequest),
    /// Changes other replicated state with one log entry.
    Update(UpdateRequest),
    /// Manages the cluster. The leader processes it.
    Admin(AdminRequest),
    /// Is processed by the node that receives it.
    Local(LocalRequest),
    /// Lets a client wait after [`Response::Blocked`].
    Wait(WaitRequest),
    /// Like `Command`, for a read that the program chooses by itself, such as SCAN for `outboard
    /// scan` and DBSIZE for INFO. No application depends on it, so it does not stop an upgrade to an
    /// engine that lacks the command. Releases before 0.4.0 answer with [`Response::Invalid`].
    IncidentalRead(CommandRequest),
}

/// An engine command.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct CommandRequest {
    /// The name, then the arguments. A [`crate::context`] word may come first.
    pub arguments: Vec<Bytes>,
    /// Consistency of a read. Writes are always linearizable.
    pub consistency: Consistency,
    /// Makes a write safe to retry: it is applied once, and every attempt gets the same reply.
    /// Reads do not need it.
    pub id: Option<RequestId>,
}

/// Several engine commands, which run in one log entry, in order. Each sees the writes of those
/// before it. If one fails, none has an effect. The response is [`Response::Replies`], the first
/// error, or [`Response::WatchFailed`].
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct TransactionRequest {
    /// At most [`crate::entry_limits::RequestLimits::arguments`] commands, each as in a
    /// [`CommandRequest`]. The list may be empty if there is a watcher; the response then only tells
    /// whether a watched key was written.
    pub commands: Vec<Vec<Bytes>>,
    /// If set, the transaction runs only if this watcher exists and none of its keys was written.
    /// The watcher is consumed in any case.
    pub watcher: Option<u64>,
    /// Makes the transaction safe to retry.
    pub id: Option<RequestId>,
}

/// Returns the end of an error about a command of a transaction. It tells users which command is
/// wrong.
pub fn in_transaction(place: usize) -> String {
    format!(" (command {} of the transaction, which changed nothing)", place + 1)
}

/// A change of replicated state that is not part of the engine's data.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum UpdateRequest {
    /// Starts to watch for writes to these keys. Safe to retry: an unused second watcher expires.
    Watch {
        /// The watcher to add the keys to. If none is given, a new one is created.
        watcher: Option<u64>,
        /// The keys to watch. The engine's manifest tells which arguments of a command are keys.
        keys: Vec<Bytes>,
    },
    /// Deletes a watcher. Safe to retry.
    Unwatch {
        /// The watcher's number.
        watcher: u64,
    },
    /// Opens a session, in which the client numbers its requests ([`RequestId`]). Safe to retry: an
    /// unused second session expires.
    SessionOpen,
    /// Closes a session and discards its replies. Safe to retry.
    SessionClose {
        /// The session's number.
        session: u64,
    },
    /// Changes members, tokens or clients.
    Access(AccessCommand),
    /// Registers a component, which every node then tries to run. Only nodes send this.
    EngineStage(EngineRecord),
    /// Like `Watch`, which is for database 0, in any database.
    WatchIn {
        /// The database of the keys.
        database: u8,
        /// The watcher to add the keys to.
        watcher: Option<u64>,
        /// The keys to watch.
        keys: Vec<Bytes>,
    },
    /// Changes the counts of the subscribers on one node. Only its listener sends this.
    Subscribers {
        /// The node id.
        node: u64,
        /// The change.
        update: ListUpdate,
    },
    /// Cancels or adds timers. The response is a [`Response::Reply`] with their number.
    EditTimers {
        /// Identifies the request, if it must be applied only once.
        id: Option<RequestId>,
        /// The change.
        edit: TimerEdit,
    },
    /// Changes the users of the Redis listeners. Only listeners send this. Safe to retry.
    RedisUsers(Box<UserChange>),
    /// Lets triggers start again from the keys. Safe to retry.
    Rebuild(Box<Rebuild>),
    /// Adds events to the audit trail. Only nodes send this. Safe to retry.
    Audit(Box<NoteBatch>),
    /// Changes the slots of archives. Safe to retry.
    Archive(Box<ArchiveChange>),
    /// Confirms the replies of the entries with these indexes. Only nodes send this. Safe to retry.
    Delivered(Vec<u64>),
    /// Changes how queues are treated. Safe to retry.
    Queues(QueueChange),
    /// Begins or ends a pause. Only listeners send this. The response is a [`Response::Reply`] with the index of
    /// the entry.
    Pause(PauseChange),
}

/// A request to manage the cluster.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum AdminRequest {
    /// Lists the members as the leader knows them.
    MemberList,
    /// Changes the membership. Safe to retry: a change that has already been made is rejected.
    MemberChange {
        /// The change.
        change: MemberChange,
        /// Makes the change even if voters are unreachable or a learner lags behind.
        forced: bool,
        /// Only checks whether the change would be accepted.
        dry_run: bool,
    },
    /// Lists all tokens and clients.
    AccessLists,
    /// Transfers leadership to a node or, if none is given, to the most caught-up voter.
    LeaderTransfer {
        /// The new leader.
        to: Option<u64>,
    },
    /// Switches to a staged engine. If the tables have to be converted first, the request begins
    /// that, and the response is [`Response::EngineConverting`]. The sender repeats the request
    /// until the conversion is complete and checked, and the cluster switches.
    EngineUpgrade {
        /// At least four hexadecimal digits of the engine's digest.
        digest: String,
        /// The change that an earlier request has begun. If it was cancelled meanwhile, the request
        /// fails with the reason.
        change: Option<u64>,
        /// Whether to switch when everything is ready. Otherwise the nodes try the new engine with
        /// commands of clients until a later request switches.
        switches: bool,
    },
    /// Ends the change of the engine that is in progress.
    EngineChangeEnd {
        /// Keeps the new engine for good. Otherwise, the cluster returns to the old engine, or
        /// cancels the change if it has not switched yet.
        keeps_new: bool,
        /// Why, for the history of changes.
        reason: String,
    },
    /// Reports that the new engine has failed to answer a read that the old one can answer. Only
    /// nodes send this.
    EngineFailed {
        /// The change, identified by the index of its first entry.
        change: u64,
        /// How the engine has failed.
        reason: String,
    },
    /// Forgets an engine that is not in use.
    EngineRemove {
        /// At least four hexadecimal digits of the engine's digest.
        digest: String,
    },
    /// Reports whether a node can run a component. Only nodes send this.
    EngineReadiness(EngineReadiness),
    /// Compares log time with the voters' clocks. The response is [`Response::LogTime`].
    LogTime,
    /// Sets log time back to the voters' clocks if it is ahead of them. The response is
    /// [`Response::LogTime`] with the times before the step. A second step finds nothing to do.
    StepTimeBack,
    /// Sets the tables whose records may be lost in the next step of a change. Safe to retry.
    EngineAllowLoss {
        /// The change, identified by the index of its first entry.
        change: u64,
        /// Whether the step is the return to the old engine, and not the switch.
        is_rollback: bool,
        /// The tables.
        tables: Vec<TableName>,
    },
    /// Sets a limit of log entries. Safe to retry.
    SetLimit {
        /// The limit.
        limit: Limit,
        /// Its value; `None` for the default.
        value: Option<u64>,
        /// Only checks whether the value would be accepted.
        dry_run: bool,
    },
    /// Lists the engine's background work that fails or does not advance.
    HousekeepingFaults {
        /// Whether to include the engine's errors, which can contain keys and values.
        with_details: bool,
    },
    /// Like `AccessLists`, but only the tokens and clients with the role `backup`.
    BackupLists,
    /// Returns to the old engine, unless that would lose more than the sender has seen.
    EngineReturn(Box<Return>),
    /// Returns the users of the Redis listeners. Only listeners send this.
    RedisUsers {
        /// The revision that the sender has. The response is [`Response::Done`] if a quorum confirms
        /// that there is no later one.
        known: u64,
    },
    /// Returns the leader's commit index at the arrival of the request, as a [`Response::Reply`]. It covers every
    /// write that was acknowledged before, and none that reaches the leader later. Only listeners send this.
    CommitIndex,
}

/// A request that any node can process.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum LocalRequest {
    /// Returns the status of the cluster, collected by the node that is asked.
    Status,
    /// Returns the status of the node that is asked.
    NodeStatus,
    /// Lists the engines that the cluster knows.
    EngineList,
    /// Lists the latest changes of the engine.
    EngineChanges,
    /// Issues a new certificate to the sender, for the public key in this certificate signing
    /// request (PKCS #10).
    Renew {
        /// The certificate signing request, in DER.
        request: Bytes,
    },
    /// Lists the commands of the active engine.
    EngineCommands,
    /// Like `Status`, with the reasons why an engine has failed, which can contain keys and values.
    StatusWithReasons,
    /// Like `NodeStatus`, with these reasons.
    NodeStatusWithReasons,
    /// Returns the next changes that the filter selects. If there are none yet, the node waits for
    /// them, at most until the timeout of the request. Without `from`, the response is immediate
    /// and tells at which index the future begins.
    Changes {
        /// Index of the first log entry to include.
        from: Option<u64>,
        /// The changes to include.
        filter: ChangeFilter,
    },
    /// Checks whether the sender may make a request, without making it. The response is
    /// [`Response::Done`] or [`Response::Forbidden`].
    CheckPermission {
        /// An encoded [`Request`].
        request: Bytes,
    },
    /// Like `Changes`, for all databases and with the events that the engine has reported.
    Events {
        /// Index of the first log entry to include.
        from: Option<u64>,
        /// The changes to include.
        filter: ChangeFilter,
    },
    /// Returns the reports of all nodes that respond, collected by the node that is asked.
    Reports(ReportRequest),
    /// Returns the report of the node that is asked.
    NodeReport(ReportRequest),
    /// Returns the limits of log entries, as the node that is asked knows them.
    Limits,
    /// Returns the engine's next messages on all nodes that respond, collected by the node that is
    /// asked.
    EngineLogs(LogRequest),
    /// Returns those of the node that is asked.
    NodeEngineLog(LogRequest),
    /// Opens a fresh instance of the active engine. The response is [`Response::Done`], or
    /// [`Response::Failed`] with a reason that quotes no data.
    EngineOpens,
    /// Returns the faults of all members, as the node that is asked knows them.
    MemberFaults,
    /// Lets the Redis listener of the node that is asked run a subcommand of `ACL`.
    RedisAcl(AclCommand),
    /// Lists the modules of the active engine.
    EngineModules,
    /// Lists the archives, as the node that is asked knows them.
    Archives,
    /// Lists the modules of an engine that the node has ready.
    ModulesOf(Digest),
    /// Returns the state of the queues, as the node that is asked knows it.
    Queues,
    /// Returns the conditions of all nodes that respond within a second and know the request.
    Conditions,
    /// Returns the condition of the node that is asked.
    NodeCondition,
    /// Reports on the standbys, or gives the node that is asked another history.
    Standby(StandbyRequest),
}

impl LocalRequest {
    /// Whether the request is about the status of nodes, which they always report.
    pub fn is_status(&self) -> bool {
        use LocalRequest::{NodeReport, NodeStatus, NodeStatusWithReasons, Reports, Status, StatusWithReasons};
        matches!(self, Status | NodeStatus | StatusWithReasons | NodeStatusWithReasons | Reports(_) | NodeReport(_))
            || matches!(self, LocalRequest::Standby(StandbyRequest::Report))
            || matches!(self, LocalRequest::MemberFaults | LocalRequest::Conditions | LocalRequest::NodeCondition)
    }
}

/// The consistency of a read.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub enum Consistency {
    /// Returns every write that was acknowledged before the read began.
    #[default]
    Linearizable,
    /// Returns the local data of the node that is asked, which may be stale.
    Stale,
    /// Like [`Consistency::Linearizable`], but executed by the node that is asked, even if it is a
    /// follower or learner. The leader only tells it which index it must have applied, which
    /// reduces the leader's load. Expiry is based on the clock of the node that is asked, which is
    /// never behind log time.
    Follower,
}

/// A response, with the address of the leader.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct ResponseFrame {
    /// The leader, if the responding node is not the leader but knows it. Sending the next request
    /// there saves a hop.
    pub leader: Option<NodeAddress>,
    /// The response itself.
    pub response: Response,
}

/// A node and its address.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct NodeAddress {
    /// The node id.
    pub node: u64,
    /// The address as `host:port`, from the replicated state.
    pub address: String,
}

/// The responses of a node.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum Response {
    /// The engine's reply: one value in RESP3.
    Reply(Bytes),
    /// The engine or a limit rejected the command, and nothing was changed. This result is final.
    /// The text is that of a Redis error, without the leading `-`.
    Rejected(String),
    /// The engine failed while it ran the command (trap, fuel, memory or malformed reply), and
    /// nothing was changed. This result is final.
    Failed(String),
    /// The request was not executed and is safe to retry. The node has no leader, is starting or is
    /// shutting down.
    NotDone(String),
    /// The request was not executed, because too many requests are pending.
    Overloaded,
    /// The request may have been executed: it was proposed, but its outcome is not known.
    Unknown(String),
    /// The request is invalid. The text says why.
    Invalid(String),
    /// The status of the cluster.
    Status(Box<ClusterStatus>),
    /// The status of one node.
    NodeStatus(Box<NodeStatus>),
    /// The engines that the cluster knows.
    Engines(Vec<EngineInfo>),
    /// The tables are being converted for the new engine, or the nodes are trying it.
    EngineConverting(ConversionProgress),
    /// Changes of the engine, the latest last.
    EngineChanges(Vec<EngineChange>),
    /// The engine switch is committed, and the responding node has applied it.
    Upgraded(Box<Upgraded>),
    /// The engine switch was rejected, and the active engine keeps running. The text says why. If
    /// the log contains an entry for it, that entry has no effect.
    UpgradeRefused(String),
    /// Leadership was transferred to this node, or the transfer was started.
    Transferred {
        /// The new leader.
        to: u64,
        /// The new leader's term.
        term: u64,
    },
    /// A command for the control state was committed and applied.
    Done,
    /// The replies of a transaction, one for each command.
    Replies(Vec<Bytes>),
    /// The transaction had no effect, because a watched key was written or the watcher is unknown
    /// or expired. This result is final.
    WatchFailed,
    /// The keys are watched.
    Watching {
        /// The watcher's number.
        watcher: u64,
    },
    /// The session is open.
    SessionOpened {
        /// The session's number.
        session: u64,
    },
    /// The session is unknown, closed or expired. This attempt had no effect, but an earlier
    /// attempt at the same request may have had one.
    SessionExpired,
    /// The request was executed by an earlier attempt, and its reply has been discarded.
    ReplyEvicted,
    /// The members of the cluster.
    Members(Vec<MemberInfo>),
    /// A node or client was enrolled.
    Enrolled(Enrolled),
    /// The enrolment was rejected. This result is final.
    EnrolRefused(EnrolRejection),
    /// The membership change was rejected, and nothing was changed. Retrying does not help until
    /// the state of the cluster changes.
    ChangeRefused {
        /// The reason, for the operator.
        reason: String,
        /// Whether the change was rejected only because it is risky, and can be forced.
        can_be_forced: bool,
    },
    /// All tokens and clients.
    AccessLists(Box<AccessLists>),
    /// The sender does not have the role that this request needs, and nothing was changed. The text
    /// names the role.
    Forbidden(String),
    /// A new certificate.
    Certificate {
        /// The certificate, in PEM.
        certificate: String,
        /// The certificate of the cluster's authority, in PEM.
        authority: String,
    },
    /// The commands of the active engine.
    EngineCommands(Vec<CommandInfo>),
    /// Changes of the data, and the index at which to continue.
    Changes(Box<Changes>),
    /// The node no longer has all changes from the requested index on. The oldest ones that it has
    /// are those of the entry with this index. If the requested index is not below it, that index
    /// is beyond the end of the cluster's log.
    ChangesGone {
        /// The index from which on the node knows all changes.
        oldest: u64,
    },
    /// Log time and the voters' clocks.
    LogTime(LogTime),
    /// The command has found nothing yet, and its client may wait.
    Blocked(Box<Blocked>),
    /// Whether it is the turn of a waiting client.
    Turn(bool),
    /// The reports of nodes.
    Reports(Vec<NodeReport>),
    /// The limits of log entries.
    Limits(Box<LimitsReport>),
    /// The messages of the engine, by node.
    EngineLogs(Vec<LogPage>),
    /// The background work that does not get done.
    HousekeepingFaults(Vec<HousekeepingFault>),
    /// The faults of the members, ordered by node id.
    MemberFaults(Vec<MemberFault>),
    /// The users of the Redis listeners.
    RedisUsers(Box<RedisUsers>),
    /// The modules of the active engine.
    EngineModules(Vec<ModuleSpec>),
    /// The archives of the cluster.
    Archives(Box<ArchiveList>),
    /// A [`Response::Reply`] of an entry with [`crate::returns`]. Only nodes see it: the one that holds
    /// the client passes the reply on, and confirms it.
    Taken {
        /// The index of the entry.
        entry: u64,
        /// The engine's reply.
        reply: Bytes,
    },
    /// The same for [`Response::Replies`].
    TakenAll {
        /// The index of the entry.
        entry: u64,
        /// The engine's replies.
        replies: Vec<Bytes>,
    },
    /// The state of the queues.
    Queues(Box<QueuesReport>),
    /// The conditions of nodes.
    Conditions(Vec<Condition>),
    /// What a node knows about the standbys.
    Standby(Box<StandbyReport>),
}

/// The first variant of [`Response`], borrowing its bytes. Decoding any other variant fails.
#[derive(Deserialize)]
enum OnlyReply<'a> {
    Reply(#[serde(borrow)] Blob<'a>),
}

/// A command of an engine.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct CommandInfo {
    /// Its name, in uppercase.
    pub name: String,
    /// One line of help text.
    pub summary: String,
    /// Whether the command writes.
    pub writes: bool,
}

/// An engine that the cluster knows.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct EngineInfo {
    /// The engine.
    pub engine: EngineRecord,
    /// Whether the engine is active.
    pub active: bool,
    /// Each voter, and whether it can run the engine.
    pub nodes: Vec<(u64, Readiness)>,
}

/// A completed engine switch, as the responding node applied it.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Upgraded {
    /// The previous engine.
    pub from: EngineRecord,
    /// The new engine.
    pub to: EngineRecord,
    /// The index of the log entry that switched the engine.
    pub index: u64,
    /// Time during which the node applied no commands because of the switch, in microseconds.
    pub pause_us: u64,
}

impl Request {
    /// Encodes the request.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Decodes a request.
    pub fn decode(bytes: &[u8]) -> Result<Request, CodecError> {
        codec::decode_owned(bytes)
    }
}

impl ResponseFrame {
    /// Encodes the response.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Decodes a response.
    pub fn decode(bytes: &[u8]) -> Result<ResponseFrame, CodecError> {
        codec::decode_owned(bytes)
    }

    /// Whether an encoded response is [`Response::ReplyEvicted`]. Others are rarely decoded for this.
    pub fn is_reply_evicted(bytes: &[u8]) -> bool {
        /// The position of the variant, which is all of its encoding.
        const REPLY_EVICTED: u8 = 21;
        bytes.last() == Some(&REPLY_EVICTED)
            && bytes.len() <= 2 * crate::limits::ADDRESS_BYTES_MAX
            && ResponseFrame::decode(bytes).is_ok_and(|frame| frame.response == Response::ReplyEvicted)
    }

    /// Whether an encoded response is [`Response::Taken`] or [`Response::TakenAll`].
    pub fn is_taken(bytes: &[u8]) -> bool {
        /// The positions of these variants.
        const TAKEN: [u8; 2] = [43, 44];
        let start = bytes.get(1..).and_then(|body| postcard::take_from_bytes::<(Option<(u64, &str)>, u8)>(body).ok());
        start.is_some_and(|((_, variant), _)| TAKEN.contains(&variant))
    }

    /// Decodes a response without copying a long reply. The reply shares the frame's memory and
    /// keeps it alive.
    pub fn decode_shared(frame: &Bytes) -> Result<ResponseFrame, CodecError> {
        match codec::decode::<(Option<NodeAddress>, OnlyReply<'_>)>(frame) {
            Ok((leader, OnlyReply::Reply(reply))) => {
                Ok(ResponseFrame { leader, response: Response::Reply(codec::keep(frame, reply.0)) })
            }
            Err(_) => ResponseFrame::decode(frame),
        }
    }
}

impl RequestBody {
    /// Returns the id of the request within its session, if it has one.
    pub fn id(&self) -> Option<RequestId> {
        match self {
            RequestBody::Command(command) | RequestBody::IncidentalRead(command) => command.id,
            RequestBody::Transaction(transaction) => transaction.id,
            RequestBody::Update(UpdateRequest::EditTimers { id, .. }) => *id,
            RequestBody::Update(_) | RequestBody::Admin(_) | RequestBody::Local(_) | RequestBody::Wait(_) => None,
        }
    }

    /// Whether the request is a command, a transaction or an edit of timers.
    pub fn can_have_id(&self) -> bool {
        matches!(self, RequestBody::Command(_) | RequestBody::IncidentalRead(_) | RequestBody::Transaction(_))
            || matches!(self, RequestBody::Update(UpdateRequest::EditTimers { .. }))
    }

    /// Sets or removes the request's id within a session. Has no effect on a request that cannot
    /// have one.
    pub fn set_id(&mut self, id: Option<RequestId>) {
        match self {
            RequestBody::Command(command) | RequestBody::IncidentalRead(command) => command.id = id,
            RequestBody::Transaction(transaction) => transaction.id = id,
            RequestBody::Update(UpdateRequest::EditTimers { id: own, .. }) => *own = id,
            RequestBody::Update(_) | RequestBody::Admin(_) | RequestBody::Local(_) | RequestBody::Wait(_) => {}
        }
    }

    /// Returns the memory that the command arguments or watched keys occupy, in bytes. Other
    /// requests need almost none.
    pub fn argument_bytes(&self) -> usize {
        match self {
            RequestBody::Command(command) | RequestBody::IncidentalRead(command) => argument_bytes(&command.arguments),
            RequestBody::Transaction(transaction) => transaction.argument_bytes(),
            RequestBody::Update(UpdateRequest::EditTimers { edit, .. }) => edit.bytes(),
            RequestBody::Update(UpdateRequest::Watch { keys, .. } | UpdateRequest::WatchIn { keys, .. }) => {
                argument_bytes(keys)
            }
            RequestBody::Update(_) | RequestBody::Admin(_) | RequestBody::Local(_) | RequestBody::Wait(_) => 0,
        }
    }
}

impl CommandRequest {
    /// A request without an id.
    #[inline]
    pub fn new(command: OwnedInvocation, consistency: Consistency) -> CommandRequest {
        CommandRequest { arguments: command.encode(), consistency, id: None }
    }

    /// The command.
    #[inline]
    pub fn command(&self) -> Invocation<'_, Bytes> {
        Invocation::decode(&self.arguments)
    }
}

impl TransactionRequest {
    /// A request without an id.
    pub fn new(commands: Vec<OwnedInvocation>, watcher: Option<u64>) -> TransactionRequest {
        TransactionRequest { commands: commands.into_iter().map(OwnedInvocation::encode).collect(), watcher, id: None }
    }

    /// The commands, in order.
    pub fn commands(&self) -> impl Iterator<Item = Invocation<'_, Bytes>> {
        self.commands.iter().map(|command| Invocation::decode(command))
    }

    /// Returns the memory that the arguments of all commands occupy, in bytes.
    pub fn argument_bytes(&self) -> usize {
        self.commands.iter().map(|command| argument_bytes(command)).sum()
    }
}

/// Returns the memory that these arguments occupy, in bytes. It includes the list that holds them,
/// so that many empty arguments count too.
pub fn argument_bytes(arguments: &[Bytes]) -> usize {
    arguments.iter().map(Bytes::len).sum::<usize>() + size_of_val(arguments)
}

impl Response {
    /// Returns the reply to the only command of a transaction, or the response to that command that is
    /// not a reply.
    pub fn into_only_reply(mut self) -> Result<Bytes, Response> {
        if let Response::Replies(replies) = &mut self
            && let [reply] = &mut replies[..]
        {
            return Ok(std::mem::take(reply));
        }
        if let Response::Rejected(text) | Response::Failed(text) = &mut self
            && let Some(start) = text.strip_suffix(&in_transaction(0)).map(str::len)
        {
            text.truncate(start);
        }
        Err(self)
    }

    /// The reply that tells an index of the log.
    pub fn index(index: u64) -> Response {
        Response::Reply(format!(":{index}\r\n").into())
    }

    /// The opposite of [`Response::index`].
    pub fn as_index(&self) -> Option<u64> {
        let Response::Reply(reply) = self else { return None };
        str::from_utf8(reply).ok()?.strip_prefix(':')?.trim_end().parse().ok()
    }

    /// Total size of the engine's replies in this response, in bytes.
    pub fn reply_bytes(&self) -> usize {
        if let Response::Reply(reply) | Response::Taken { reply, .. } = self {
            reply.len()
        } else if let Response::Replies(replies) | Response::TakenAll { replies, .. } = self {
            argument_bytes(replies)
        } else {
            0
        }
    }

    /// Turns the response into the one for its client. Returns the index of its entry if the delivery
    /// has to be confirmed.
    #[inline]
    pub fn take_open_entry(&mut self) -> Option<u64> {
        let (entry, plain) = if let Response::Taken { entry, reply } = self {
            (*entry, Response::Reply(std::mem::take(reply)))
        } else if let Response::TakenAll { entry, replies } = self {
            (*entry, Response::Replies(std::mem::take(replies)))
        } else {
            return None;
        };
        *self = plain;
        Some(entry)
    }

    /// Whether the request was certainly not executed, so that a retry cannot execute it twice.
    pub fn is_safe_to_retry(&self) -> bool {
        matches!(self, Response::NotDone(_) | Response::Overloaded)
    }
}

/// Formats the name of an engine for messages, for example `kv 0.1.0 (9f2c41d7)`.
pub fn engine_title(engine: &EngineRecord) -> String {
    format!("{} ({})", engine.title(), Digest::short(&engine.digest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_answers_survive_the_round_trip() {
        let request = Request {
            timeout_ms: 1_000,
            body: RequestBody::Command(CommandRequest {
                arguments: vec![Bytes::from_static(b"GET"), Bytes::from_static(b"\0")],
                consistency: Consistency::Stale,
                id: Some(RequestId { session: 7, sequence: 3, acked_below: 2 }),
            }),
        };
        assert_eq!(Request::decode(&request.encode()), Ok(request));
        let answer = ResponseFrame {
            leader: Some(NodeAddress { node: 2, address: "127.0.0.1:1".into() }),
            response: Response::Reply(Bytes::from_static(b"+OK\r\n")),
        };
        assert_eq!(ResponseFrame::decode(&answer.encode()), Ok(answer));
    }

    #[test]
    fn an_evicted_reply_is_recognized_and_a_reply_with_the_same_end_is_not() {
        let encoded = |response| ResponseFrame { leader: None, response }.encode();
        let evicted = encoded(Response::ReplyEvicted);
        assert!(ResponseFrame::is_reply_evicted(&evicted));
        assert!(!ResponseFrame::is_reply_evicted(&encoded(Response::Reply(evicted.into()))));
    }

    #[test]
    fn a_response_that_needs_a_confirmation_is_recognized() {
        let leader = Some(NodeAddress { node: 300, address: "127.0.0.1:1".into() });
        let is_taken = |response| ResponseFrame::is_taken(&ResponseFrame { leader: leader.clone(), response }.encode());
        assert!(is_taken(Response::Taken { entry: 7, reply: "+OK\r\n".into() }));
        assert!(is_taken(Response::TakenAll { entry: 7, replies: Vec::new() }));
        assert!(!is_taken(Response::Reply("+OK\r\n".into())) && !is_taken(Response::Queues(Box::default())));
    }

    #[test]
    fn a_long_reply_is_not_copied_out_of_its_frame() {
        let response = Response::Reply(vec![b'x'; 1 << 20].into());
        let frame = Bytes::from(ResponseFrame { leader: None, response }.encode());
        let decoded = ResponseFrame::decode_shared(&frame).expect("own frame");
        let Response::Reply(reply) = &decoded.response else { panic!("{decoded:?}") };
        assert!(frame.as_ptr_range().contains(&reply.as_ptr()));
        assert_eq!(ResponseFrame::decode(&frame), Ok(decoded));
    }
}
