//! The payload of log entries: a command for the engine or for the control state, which is
//! replicated beside the engine's tables.
//!
//! An entry begins with one byte for its format level and one for the number of its command. A
//! cluster uses the highest level among its applied entries. All stored enums have explicit numbers
//! ([`numbered!`](crate::numbered)). `tests/wire/formats.rs` compares every kind of entry with
//! fixed bytes.

use crate::access::AccessCommand;
use crate::archives::ArchiveChange;
use crate::audit::NoteBatch;
use crate::codec::{self, Blob, CodecError};
use crate::conversion_check::{Census, Losses, Return, TableName};
use crate::entry_limits::{Limit, LimitChange};
use crate::level::Feature;
use crate::modules::Rebuild;
use crate::pause::PauseChange;
use crate::pipeline::WriteOrder;
use crate::redis_users::UserChange;
use crate::returns::QueueChange;
use crate::subscribers::ListUpdate;
use crate::timers::TimerEdit;
use crate::{level_zero, numbered};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// Identifies a component: the BLAKE3 hash of its bytes.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Serialize, Deserialize)]
pub struct Digest(pub [u8; 32]);

pub use crate::level::FORMAT_LEVEL;

crate::deprecated::level!(ENTRY_LIMITS_LEVEL = EntryLimits);
crate::deprecated::level!(HOOKS_LEVEL = Hooks);
crate::deprecated::level!(SENDER_LEVEL = Senders);
crate::deprecated::level!(CONTENT_CHECK_LEVEL = ContentCheck);
crate::deprecated::level!(CONTEXT_LEVEL = Contexts);

/// A command with the time at which the leader proposed it: the payload of one log entry.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct TimestampedCommand<'a> {
    /// The command. It is the first field, so that the second byte of an entry is the command's
    /// number.
    #[serde(borrow)]
    pub command: Command<'a>,
    /// Log time, in milliseconds since 1970. The state machine ensures that it never goes back,
    /// except with [`Command::StepTimeBack`].
    pub time_ms: u64,
    /// How far log time was behind real time, in milliseconds. After the whole cluster was down for
    /// long, it catches up slowly.
    pub behind_ms: u64,
    /// The position of a write among those of its connection. Entries have this field from format
    /// level 6 on.
    #[serde(skip)]
    pub order: Option<WriteOrder>,
    /// The fuel that the leader expects a write to need, in thousands; 0 if it expects nothing. Entries
    /// have this field from format level 9 on.
    #[serde(skip)]
    pub expected_kilofuel: u32,
    /// An encoded [`Claim`](crate::audit::Claim), or nothing. From format level 7 on, an entry that
    /// has one ends with its length and its bytes.
    #[serde(skip)]
    pub claim: &'a [u8],
}

/// The commands that a log entry can contain.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Command<'a> {
    /// Runs an engine command: the name, then the arguments.
    Engine(Vec<Blob<'a>>),
    /// Sets the first engine of the cluster. Only the first such entry has an effect.
    InitEngine(EngineRecord),
    /// Registers a component. Other nodes can fetch it from the node that received it.
    EngineStage(EngineRecord),
    /// Records that a node has prepared a component, or cannot run it.
    EngineReadiness(EngineReadiness),
    /// Switches every node from one engine to another at the index of this entry. If the tables
    /// have to be converted first, this has the effect of `EngineConvert`.
    Upgrade(Upgrade),
    /// Like `Engine`, but within a session: applied once, even if the log contains it several
    /// times.
    SessionCommand {
        /// Identifies the request.
        id: RequestId,
        /// The owner that the session must have.
        owner: Owner,
        /// The name, then the arguments.
        arguments: Vec<Blob<'a>>,
    },
    /// Runs several engine commands in order. If one fails, none has an effect.
    Transaction {
        /// The commands, each with its name first.
        commands: Vec<Vec<Blob<'a>>>,
        /// If set, the transaction runs only if this watcher exists and none of its keys was
        /// written. The watcher is consumed in any case.
        watcher: Option<u64>,
        /// Identifies the request, if it must be applied only once.
        id: Option<RequestId>,
        /// The owner that the watcher and the session must have.
        owner: Owner,
    },
    /// Starts to watch for writes to these keys. The index of this entry is the number of the new
    /// watcher.
    Watch {
        /// If set, the keys are added to this watcher.
        watcher: Option<u64>,
        /// The owner of the watcher.
        owner: Owner,
        /// The keys to watch.
        keys: Vec<Blob<'a>>,
    },
    /// Deletes a watcher.
    Unwatch {
        /// The watcher's number.
        watcher: u64,
        /// The owner that the watcher must have.
        owner: Owner,
    },
    /// Opens a session. The index of this entry is the session's number.
    SessionOpen {
        /// The owner of the session.
        owner: Owner,
    },
    /// Deletes a session and its replies.
    SessionClose {
        /// The session's number.
        session: u64,
        /// The owner that the session must have.
        owner: Owner,
    },
    /// Changes members, tokens or clients.
    Access(AccessCommand),
    /// Sets the voters whose free disk space is below their reserve. While there are any, commands
    /// that make the tables larger are rejected.
    FullDisks {
        /// The numbers of these voters, in ascending order.
        nodes: Vec<u64>,
    },
    /// Sets the format level that the cluster uses from this entry on. All members support it.
    FormatLevel(u8),
    /// Begins a change to another engine without switching to it. The old engine stays active while
    /// the tables are converted, if that is necessary, and while the nodes try the new engine.
    EngineConvert(Upgrade),
    /// Converts the next records.
    EngineConvertStep {
        /// The change, identified by the index of its first entry.
        change: u64,
    },
    /// Ends a change of the engine: cancels it, returns to the old engine, or keeps the new one for
    /// good.
    EngineChangeEnd {
        /// The change, identified by the index of its first entry.
        change: u64,
        /// Whether to keep the new engine.
        keeps_new: bool,
        /// The reason, for the operator.
        reason: String,
    },
    /// Forgets an engine that is not in use.
    EngineRemove(Digest),
    /// Lets each node hash a slice of its tables as of this entry. It changes nothing.
    CheckContent {
        /// The table in which the slice begins.
        table: u64,
        /// The key at which the slice begins.
        key: Blob<'a>,
    },
    /// Sets log time back. Sessions, watchers and tokens keep the time that they have left.
    StepTimeBack {
        /// The new log time, in milliseconds since 1970.
        to_ms: u64,
    },
    /// Like `Watch`, which is for database 0, in any database.
    WatchIn {
        /// The database of the keys.
        database: u8,
        /// If set, the keys are added to this watcher.
        watcher: Option<u64>,
        /// The owner of the watcher.
        owner: Owner,
        /// The keys to watch.
        keys: Vec<Blob<'a>>,
    },
    /// Records that a leader has checked the conversion of all records. The switch waits for it.
    EngineChecked {
        /// The change, identified by the index of its first entry.
        change: u64,
        /// The records that were checked.
        census: Box<Census>,
        /// Those that the switch would lose.
        losses: Box<Losses>,
    },
    /// Sets the tables whose records may be lost in the next step of a change: the switch, or the
    /// return to the old engine.
    EngineAllowLoss {
        /// The change, identified by the index of its first entry.
        change: u64,
        /// Whether the step is the return.
        is_rollback: bool,
        /// The tables.
        tables: Vec<TableName>,
    },
    /// Changes the limits of the following entries.
    Limits(LimitChange),
    /// Grants the next entry the whole fuel. Other writes get a small part of it. One that exceeds
    /// that or another limit is *deferred*: it has no effect, and neither has any write behind it,
    /// until a `Resume`. The leader proposes them again.
    Grant,
    /// Lets writes take effect again after a deferred one.
    Resume,
    /// Takes the place of a write that has exceeded a limit on the leader's view of the tables. It
    /// fails without running, unless its session already has a reply.
    Refusal {
        /// Identifies the request, if it must be applied only once.
        id: Option<RequestId>,
        /// The watcher of a transaction, which is consumed.
        watcher: Option<u64>,
        /// The owner that the watcher and the session must have.
        owner: Owner,
        /// The limit, and what the client is told.
        exceeded: Exceeded,
    },
    /// Cancels or adds timers.
    EditTimers {
        /// Identifies the request, if it must be applied only once.
        id: Option<RequestId>,
        /// The owner that the session must have.
        owner: Owner,
        /// The change.
        edit: TimerEdit,
    },
    /// Changes the counts of the subscribers on one node.
    Subscribers {
        /// The node id.
        node: u64,
        /// The change.
        update: ListUpdate,
    },
    /// Returns to the old engine, unless that would lose something else than what is accepted.
    EngineReturn(Box<Return>),
    /// Changes the users of the Redis listeners.
    RedisUsers(Box<UserChange>),
    /// Lets triggers start again from the keys.
    Rebuild(Box<Rebuild>),
    /// Adds events of one node to the audit trail.
    Audit(Box<NoteBatch>),
    /// Changes the slots of archives.
    Archive(Box<ArchiveChange>),
    /// Sets by how much writes may still make the tables larger, until no disk is full any more.
    ConsumerReserve {
        /// The size of the reserve, in bytes.
        bytes: u64,
    },
    /// Drops the [`crate::returns`] of entries whose replies have reached their clients.
    Delivered {
        /// The indexes of these entries.
        entries: Vec<u64>,
    },
    /// Runs a return, if it is still open. It stays open if it fails.
    Return {
        /// The index of the entry that has declared it.
        entry: u64,
        /// Its position among the returns of that entry.
        number: u32,
    },
    /// Changes how queues are treated.
    Queues(QueueChange),
    /// Begins or ends a pause of all clients.
    Pause(PauseChange),
}

/// A command has exceeded a limit that an admin can raise.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Exceeded {
    /// The limit.
    pub limit: Limit,
    /// The name of the command, with the SHA of its script.
    pub command: String,
    /// The error for the client.
    pub error: String,
}

numbered!(Command<'a> {
    0 => Engine(arguments),
    1 => InitEngine(engine),
    2 => EngineStage(engine),
    3 => EngineReadiness(readiness),
    4 => Upgrade(upgrade),
    5 => SessionCommand { id, owner, arguments },
    6 => Transaction { commands, watcher, id, owner },
    7 => Watch { watcher, owner, keys },
    8 => Unwatch { watcher, owner },
    9 => SessionOpen { owner },
    10 => SessionClose { session, owner },
    11 => Access(command),
    12 => FullDisks { nodes },
    13 => FormatLevel(level),
    14 => EngineConvert(upgrade),
    15 => EngineConvertStep { change },
    16 => EngineChangeEnd { change, keeps_new, reason },
    17 => EngineRemove(digest),
    18 => CheckContent { table, key },
    19 => StepTimeBack { to_ms },
    20 => WatchIn { database, watcher, owner, keys },
    21 => EngineChecked { change, census, losses },
    22 => EngineAllowLoss { change, is_rollback, tables },
    23 => Limits(change),
    24 => Grant,
    25 => Resume,
    26 => Refusal { id, watcher, owner, exceeded },
    27 => Subscribers { node, update },
    28 => EditTimers { id, owner, edit },
    29 => EngineReturn(request),
    30 => RedisUsers(change),
    31 => Rebuild(selection),
    32 => Audit(notes),
    33 => Archive(change),
    34 => ConsumerReserve { bytes },
    35 => Delivered { entries },
    36 => Return { entry, number },
    37 => Queues(change),
    38 => Pause(change),
});

/// Command numbers that are recognized in an entry without decoding it.
pub(crate) mod number {
    pub(crate) const ENGINE: u8 = 0;
    pub(super) const INIT_ENGINE: u8 = 1;
    pub(super) const ENGINE_STAGE: u8 = 2;
    pub(super) const UPGRADE: u8 = 4;
    pub(super) const FORMAT_LEVEL: u8 = 13;
    pub(super) const ENGINE_CONVERT: u8 = 14;
    pub(super) const GRANT: u8 = 24;
    pub(super) const REDIS_USERS: u8 = 30;
    pub(super) const PAUSE: u8 = 38;
}

impl<'a> Command<'a> {
    /// The commands that a client has sent to the engine, and their owner if the entry has it.
    pub fn for_engine(&self) -> (&[Vec<Blob<'a>>], Option<&Owner>) {
        if let Command::Engine(arguments) | Command::SessionCommand { arguments, .. } = self {
            (std::slice::from_ref(arguments), self.request_id().map(|(_, owner)| owner))
        } else if let Command::Transaction { commands, owner, .. } = self {
            (commands, Some(owner))
        } else {
            (&[], None)
        }
    }

    /// Returns the request's id and the owner of its session, if the command must be applied only
    /// once.
    pub fn request_id(&self) -> Option<(RequestId, &Owner)> {
        match self {
            Command::SessionCommand { id, owner, .. } => Some((*id, owner)),
            Command::Transaction { id, owner, .. }
            | Command::Refusal { id, owner, .. }
            | Command::EditTimers { id, owner, .. } => id.map(|id| (id, owner)),
            Command::Engine(_)
            | Command::InitEngine(_)
            | Command::EngineStage(_)
            | Command::EngineReadiness(_)
            | Command::Upgrade(_)
            | Command::Watch { .. }
            | Command::Unwatch { .. }
            | Command::SessionOpen { .. }
            | Command::SessionClose { .. }
            | Command::Access(_)
            | Command::FullDisks { .. }
            | Command::FormatLevel(_)
            | Command::EngineConvert(_)
            | Command::EngineConvertStep { .. }
            | Command::EngineChangeEnd { .. }
            | Command::EngineRemove(_)
            | Command::CheckContent { .. }
            | Command::WatchIn { .. }
            | Command::EngineChecked { .. }
            | Command::EngineAllowLoss { .. }
            | Command::EngineReturn(_)
            | Command::Limits(_)
            | Command::Grant
            | Command::Resume
            | Command::Delivered { .. }
            | Command::Return { .. }
            | Command::Queues(_)
            | Command::Pause(_)
            | Command::Subscribers { .. }
            | Command::RedisUsers(_)
            | Command::Rebuild(_)
            | Command::Audit(_)
            | Command::Archive(_)
            | Command::ConsumerReserve { .. }
            | Command::StepTimeBack { .. } => None,
        }
    }

    /// The lowest format level in which the command can be written.
    pub fn format_level(&self) -> u8 {
        let feature = match self {
            Command::InitEngine(engine) | Command::EngineStage(engine) if engine.to_v1().is_none() => {
                Feature::NamedLayouts
            }
            Command::EngineConvert(_)
            | Command::EngineConvertStep { .. }
            | Command::EngineChangeEnd { .. }
            | Command::EngineRemove(_) => Feature::EngineChanges,
            Command::Access(AccessCommand::MemberAddress { .. }) => Feature::MemberAddresses,
            Command::Access(AccessCommand::BackupToken(_) | AccessCommand::BackupRole { .. }) => Feature::BackupRole,
            Command::Access(AccessCommand::TokenCreate(token)) if token.is_for_standbys() => Feature::Standbys,
            Command::CheckContent { .. } => Feature::ContentCheck,
            Command::StepTimeBack { .. } => Feature::TimeStep,
            Command::Limits(change) => change.feature(),
            Command::Grant | Command::Resume | Command::Refusal { .. } => Feature::EntryLimits,
            Command::EditTimers { .. } => Feature::TimerEdits,
            Command::WatchIn { .. } => Feature::Contexts,
            Command::Subscribers { update, .. } => return update.format_level(),
            Command::RedisUsers(_) => Feature::StoredUsers,
            Command::Rebuild(_) => Feature::ModuleData,
            Command::Audit(_) => Feature::Audit,
            Command::Archive(_) => Feature::Archives,
            Command::ConsumerReserve { .. } => Feature::ConsumerReserve,
            Command::Delivered { .. } | Command::Return { .. } | Command::Queues(_) => Feature::Returns,
            Command::Pause(_) => Feature::Pauses,
            Command::EngineReturn(_) => Feature::NamedLoss,
            Command::EngineChecked { .. } | Command::EngineAllowLoss { .. } => Feature::ConversionCheck,
            Command::Engine(_)
            | Command::InitEngine(_)
            | Command::EngineStage(_)
            | Command::EngineReadiness(_)
            | Command::Upgrade(_)
            | Command::SessionCommand { .. }
            | Command::Transaction { .. }
            | Command::Watch { .. }
            | Command::Unwatch { .. }
            | Command::SessionOpen { .. }
            | Command::SessionClose { .. }
            | Command::Access(_)
            | Command::FullDisks { .. }
            | Command::FormatLevel(_) => Feature::Levels,
        };
        feature.level()
    }
}

/// The owner of a session or watcher. No one else can use, change or delete it.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum Owner {
    /// A client, identified by the name in its certificate.
    Client(String),
    /// A node, on behalf of the clients of its own listeners.
    Node(u64),
}

numbered!(Owner {
    0 => Client(name),
    1 => Node(node),
});

/// Identifies a request within a session (Ongaro's thesis, section 6.3). All attempts at a request
/// have the same id, so it is applied once and every attempt gets the same reply.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct RequestId {
    /// The session's number, from [`crate::client::Response::SessionOpened`].
    pub session: u64,
    /// The client's number for the request. Requests of a session can be in flight at the same
    /// time, and can overtake one another.
    pub sequence: u64,
    /// The client has received the replies to all requests with a smaller sequence, so these can be
    /// discarded. It is at most `sequence`, and less than
    /// [`crate::limits::SESSION_OUTSTANDING_MAX`] below it.
    pub acked_below: u64,
}

impl RequestId {
    /// For a command that may only read, from a client that may not open sessions. No session has
    /// this number, so a write with this id is never applied.
    pub const READ_ONLY: RequestId = RequestId { session: 0, sequence: 0, acked_below: 0 };
}

/// The layout of an engine's tables: which tables there are, and the meaning of their keys and
/// values. It is displayed as `kv/1`, and as `kv/1+visits/2` for an engine that extends another.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug, Serialize, Deserialize)]
pub struct Layout {
    /// The name, which is usually that of the engine.
    pub name: String,
    /// Distinguishes successive layouts with the same name.
    pub number: u32,
}

impl Layout {
    /// Returns the layout with this name and number.
    pub fn new(name: &str, number: u32) -> Layout {
        Layout { name: name.to_owned(), number }
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.name, self.number)
    }
}

/// A conversion of tables from one layout to another.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Conversion {
    /// The layout of the existing records.
    pub source: Layout,
    /// The layout of the new records.
    pub target: Layout,
}

/// What the control state records about a component. Each node stores the component's bytes in its
/// own library.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct EngineRecord {
    /// The component's digest.
    pub digest: Digest,
    /// The engine's name, from its manifest.
    pub name: String,
    /// The engine's version, from its manifest.
    pub version: String,
    /// The layout of the records that the engine writes.
    pub layout: Layout,
    /// Other layouts that the engine can use as they are.
    pub reads: Vec<Layout>,
    /// The conversions that the engine supports.
    pub converts: Vec<Conversion>,
    /// The layout in which the engine describes its data, if its tables cannot be converted.
    pub publishes: Option<Layout>,
    /// The size of the component, in bytes.
    pub bytes: u64,
}

/// An [`EngineRecord`] as it was stored before format level 2. Layouts had no names.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct EngineRecordV1 {
    digest: Digest,
    name: String,
    version: String,
    schema: u32,
    reads_schemas: Vec<u32>,
    bytes: u64,
}

impl From<EngineRecordV1> for EngineRecord {
    /// The layouts of such an engine are named after it.
    fn from(record: EngineRecordV1) -> EngineRecord {
        let EngineRecordV1 { digest, name, version, schema, reads_schemas, bytes } = record;
        let layout = |number| Layout { name: name.clone(), number };
        let reads = reads_schemas.into_iter().map(layout).collect();
        let layout = layout(schema);
        EngineRecord { digest, name, version, layout, reads, converts: Vec::new(), publishes: None, bytes }
    }
}

/// A node's report on whether it can run a component.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct EngineReadiness {
    /// The reporting node.
    pub node: u64,
    /// The component's digest.
    pub digest: Digest,
    /// Version of the execution environment in which the node tried the component. All nodes must
    /// have the same one before a switch.
    pub environment: u32,
    /// Why the node cannot run the component. None if it is on disk, compiled and instantiated.
    pub refusal: Option<String>,
}

/// A switch to another engine. It is valid only while `from` is active.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Upgrade {
    /// The engine that is active as far as the operator knows.
    pub from: Digest,
    /// The new engine.
    pub to: Digest,
}

impl TimestampedCommand<'_> {
    /// Encodes the entry for a cluster that uses this format level. A long entry is written
    /// directly to its final buffer, because each copy of it takes milliseconds.
    pub fn to_payload(&self, level: u8) -> Arc<[u8]> {
        if !Feature::NamedLayouts.is_in(level)
            && let Command::InitEngine(engine) | Command::EngineStage(engine) = &self.command
            && let Some(engine) = engine.to_v1()
        {
            let is_first = matches!(self.command, Command::InitEngine(_));
            let number = if is_first { number::INIT_ENGINE } else { number::ENGINE_STAGE };
            let entry = EngineEntryV1 { number, engine, time_ms: self.time_ms, behind_ms: self.behind_ms };
            return codec::encode_version(level, &entry, Vec::new()).into();
        }
        let room = self.size_hint() + size_of::<WriteOrder>() + self.claim.len();
        if Feature::Overruns.is_in(level) {
            let fields = (self, self.order, self.expected_kilofuel);
            return match self.claim {
                [] => encode_entry(level, &fields, room),
                claim => encode_entry(level, &(fields, Blob(claim)), room),
            };
        }
        if !self.claim.is_empty() {
            assert!(Feature::Audit.is_in(level), "an entry has the format level that it needs");
            return encode_entry(level, &(self, self.order, Blob(self.claim)), room);
        }
        if Feature::Pipelines.is_in(level) {
            return encode_entry(level, &(self, self.order), room);
        }
        assert!(self.order.is_none(), "an entry has the format level that it needs");
        encode_entry(level, self, self.size_hint())
    }

    /// The lowest format level in which the entry can be written.
    pub fn format_level(&self) -> u8 {
        let of_claim = if self.claim.is_empty() { 0 } else { Feature::Audit.level() };
        self.command.format_level().max(of_claim).max(self.order.map_or(0, |_| Feature::Pipelines.level()))
    }

    /// Returns the format level that a node must support to apply an entry: the level that the
    /// entry was written with or, if that is higher, the level that it sets.
    pub fn level_of(payload: &[u8]) -> u8 {
        match payload {
            _ if level_zero::is_entry(payload) => 0,
            [written, number::FORMAT_LEVEL, begun, ..] => *written.max(begun),
            [written, ..] => *written,
            [] => 0,
        }
    }

    /// Whether an entry may need another engine than those in use: the first engine, an upgrade, or
    /// the beginning of a conversion.
    pub fn is_engine_change(payload: &[u8]) -> bool {
        if level_zero::is_entry(payload) {
            return level_zero::is_engine_change(payload);
        }
        matches!(payload, [_, number::INIT_ENGINE | number::UPGRADE | number::ENGINE_CONVERT, ..])
    }

    /// Whether an entry is a [`Command::Grant`].
    pub fn is_grant(payload: &[u8]) -> bool {
        matches!(payload, [level, number::GRANT, ..] if Feature::EntryLimits.is_in(*level))
            && !level_zero::is_entry(payload)
    }

    /// Whether an entry changes which writes may be proposed: a [`Command::RedisUsers`] or a [`Command::Pause`].
    pub fn changes_admission(payload: &[u8]) -> bool {
        matches!(payload, [level, number::REDIS_USERS | number::PAUSE, ..] if Feature::StoredUsers.is_in(*level))
            && !level_zero::is_entry(payload)
    }

    /// Estimates the encoded size, in bytes.
    #[expect(clippy::wildcard_enum_match_arm, reason = "a wrong estimate only costs an allocation")]
    fn size_hint(&self) -> usize {
        let bytes = |blobs: &[Blob<'_>]| blobs.iter().map(|blob| blob.0.len() + 4).sum::<usize>();
        match &self.command {
            Command::Engine(arguments) => bytes(arguments) + 24,
            Command::SessionCommand { arguments, .. } => bytes(arguments) + 48,
            Command::Transaction { commands, .. } => commands.iter().map(|c| bytes(c) + 4).sum::<usize>() + 64,
            Command::Watch { keys, .. } | Command::WatchIn { keys, .. } => bytes(keys) + 32,
            Command::EditTimers { edit, .. } => edit.bytes() + 96,
            Command::Rebuild(it) => it.module.len() + it.name.as_ref().map_or(0, |name| name.len()) + 16,
            Command::CheckContent { key, .. } => key.0.len() + 32,
            Command::Delivered { entries } => 5 * entries.len() + 24,
            Command::Unwatch { .. } | Command::SessionOpen { .. } | Command::SessionClose { .. } => 32,
            _ => 128,
        }
    }

    /// Decodes an entry without copying its arguments. Do not use the result if the entry needs a
    /// higher format level than this program supports: see [`TimestampedCommand::level_of`].
    pub fn decode(payload: &[u8]) -> Result<TimestampedCommand<'_>, CodecError> {
        if level_zero::is_entry(payload) {
            return level_zero::decode(payload);
        }
        if let [1, body @ ..] = payload
            && let [number::INIT_ENGINE | number::ENGINE_STAGE, ..] = body
        {
            let EngineEntryV1 { number, engine, time_ms, behind_ms } = codec::decode_body(body)?;
            let command = if number == number::INIT_ENGINE { Command::InitEngine } else { Command::EngineStage };
            return Ok(TimestampedCommand {
                command: command(engine.into()),
                time_ms,
                behind_ms,
                order: None,
                expected_kilofuel: 0,
                claim: &[],
            });
        }
        let (level, body) = payload.split_first().ok_or(CodecError::Empty)?;
        if !Feature::Pipelines.is_in(*level) {
            return codec::decode_body(body);
        }
        let ((stamped, order), rest) =
            postcard::take_from_bytes(body).map_err(|error| CodecError::Malformed(error.to_string()))?;
        let (expected_kilofuel, claim) = last_fields(*level, rest)?;
        Ok(TimestampedCommand { order, expected_kilofuel, claim, ..stamped })
    }
}

/// Returns the expected fuel and the claim, given the bytes of an entry after its other fields.
#[inline(always)]
pub(crate) fn last_fields(level: u8, rest: &[u8]) -> Result<(u32, &[u8]), CodecError> {
    let (expected_kilofuel, rest) = match rest {
        _ if !Feature::Overruns.is_in(level) => (0, rest),
        [short @ 0..0x80, rest @ ..] => (u32::from(*short), rest),
        _ => postcard::take_from_bytes(rest).map_err(|error| CodecError::Malformed(error.to_string()))?,
    };
    let claim = match rest {
        [] => rest,
        [1..=u8::MAX, ..] if Feature::Audit.is_in(level) => codec::decode_body(rest).map(|Blob(claim)| claim)?,
        _ => return Err(CodecError::Trailing(rest.len())),
    };
    Ok((expected_kilofuel, claim))
}

/// Encodes an entry of about `room` bytes.
fn encode_entry(level: u8, entry: &impl Serialize, room: usize) -> Arc<[u8]> {
    if room < codec::LONG_BYTES_MIN {
        codec::encode_version(level, entry, Vec::with_capacity(room)).into()
    } else {
        codec::encode_shared(level, entry)
    }
}

/// An entry of format level 1 with an engine.
#[derive(Serialize, Deserialize)]
struct EngineEntryV1 {
    number: u8,
    engine: EngineRecordV1,
    time_ms: u64,
    behind_ms: u64,
}

impl EngineRecord {
    /// The record for format level 1, unless the engine needs a higher level.
    pub fn to_v1(&self) -> Option<EngineRecordV1> {
        let EngineRecord { digest, name, version, layout, reads, converts, publishes, bytes } = self.clone();
        let is_old = converts.is_empty() && publishes.is_none();
        let has_numbers = [&layout].into_iter().chain(&reads).all(|layout| layout.name == name);
        let reads_schemas = reads.iter().map(|layout| layout.number).collect();
        let record = EngineRecordV1 { digest, name, version, schema: layout.number, reads_schemas, bytes };
        (is_old && has_numbers).then_some(record)
    }

    /// The name and version, for example `kv 0.1.0`.
    pub fn title(&self) -> String {
        format!("{} {}", self.name, self.own_version())
    }

    /// The layout in which other engines receive the records of this one.
    pub fn published_layout(&self) -> &Layout {
        self.publishes.as_ref().unwrap_or(&self.layout)
    }

    /// Whether the records that the engine publishes can be copied to tables with this layout. Its
    /// tables can have records of other layouts that it reads, so it must publish the layout.
    pub fn publishes_as(&self, layout: &Layout) -> bool {
        self.publishes.as_ref() == Some(layout)
    }
}

impl Digest {
    /// The first eight hexadecimal digits, for messages.
    pub fn short(&self) -> String {
        self.to_string()[..8].to_owned()
    }

    /// Whether `prefix` has at least four characters and the digest in hexadecimal begins with it.
    pub fn starts_with(&self, prefix: &str) -> bool {
        prefix.len() >= 4 && self.to_string().starts_with(&prefix.to_ascii_lowercase())
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_command_survives_and_borrows() {
        let command = Command::Engine(vec![Blob(b"SET"), Blob(b"k"), Blob(b"\0")]);
        let stamped =
            TimestampedCommand { command, time_ms: 7, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] };
        let bytes = stamped.to_payload(FORMAT_LEVEL);
        assert_eq!(TimestampedCommand::decode(&bytes).expect("own bytes"), stamped);
    }

    #[test]
    fn a_transaction_survives_and_every_truncation_is_an_error() {
        let commands = vec![vec![Blob(b"INCR"), Blob(b"k")], vec![Blob(b"GET"), Blob(b"k")]];
        let id = Some(RequestId { session: 300, sequence: 9, acked_below: 4 });
        let owner = Owner::Client("ana".into());
        let command = Command::Transaction { commands, watcher: Some(5), id, owner };
        let stamped =
            TimestampedCommand { command, time_ms: 7, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] };
        let bytes = stamped.to_payload(FORMAT_LEVEL);
        assert_eq!(TimestampedCommand::decode(&bytes).expect("own bytes"), stamped);
        for cut in 0..bytes.len() {
            assert!(TimestampedCommand::decode(&bytes[..cut]).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn a_digest_is_named_by_a_prefix_of_at_least_four_digits() {
        let digest = Digest([0xab; 32]);
        assert_eq!(digest.short(), "abababab");
        assert!(digest.starts_with("ABAB") && !digest.starts_with("aba") && !digest.starts_with("abac"));
    }
}
