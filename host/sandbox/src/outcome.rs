//! The results of a call: an [`Outcome`], which is the same on every node and can be recorded, or a
//! [`NodeFault`], a problem of this node that is never the result of an entry.

use crate::diagnosis::Diagnosis;
use crate::effects::Effects;
use bytes::Bytes;
use outboard_store::StoreError;
use outboard_wire::invocation::Invocation;
use outboard_wire::waiting::Blocked;

/// The context of a command in the replicated log.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Moment {
    /// Index of the command's entry.
    pub index: u64,
    /// Timestamp that the leader has assigned, in milliseconds since 1970.
    pub time_ms: u64,
    /// Random seed derived from the index. It is the same on every node.
    pub seed: u64,
}

/// A command, and the moment at which it runs.
#[derive(Copy, Clone, Debug)]
pub struct Call<'a> {
    /// Index, timestamp and random seed for the engine.
    pub at: Moment,
    /// The command.
    pub command: Invocation<'a>,
}

/// The outcome of a command.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Outcome {
    /// Success: one valid RESP3 value.
    Reply(Vec<u8>),
    /// The command has found nothing yet, and its client may wait.
    Blocked(Box<Blocked>),
    /// The engine rejected the command with this text, a Redis error without the leading minus
    /// sign. Its writes are discarded.
    Rejected(String),
    /// The engine failed or exceeded a limit. Its writes are discarded.
    Failed(Failure),
}

/// The outcome of several commands that run atomically. The first command has the index 0.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum TransactionOutcome {
    /// All commands succeeded.
    Done(Vec<Done>),
    /// The engine rejected the command at this index, as in [`Outcome::Rejected`]. All writes are
    /// discarded.
    Rejected(usize, String),
    /// The engine failed or exceeded a limit in the command at this index. All writes are
    /// discarded.
    Failed(usize, Failure),
}

/// A successful command of a transaction.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Done {
    /// The reply: one valid RESP3 value.
    pub reply: Vec<u8>,
    /// Whether the command has written or removed anything.
    pub wrote: bool,
    /// The keys that the command has reported as changed. They do not include the keys among its
    /// arguments. `None` if there are so many that any key may have changed.
    pub changed: Option<Vec<Bytes>>,
    /// Its events, messages and wakes.
    pub effects: Effects,
    /// What its client waits for, if it has found nothing yet.
    pub blocked: Option<Box<Blocked>>,
}

impl Done {
    /// A rejected command of a transaction that keeps going.
    pub(crate) fn error(text: &str) -> Done {
        let reply = format!("-{text}\r\n").into_bytes();
        Done { reply, wrote: false, changed: Some(Vec::new()), effects: Effects::default(), blocked: None }
    }
}

/// The reason why an engine failed. It is part of the replicated history. Its texts must therefore
/// never change, and never contain details that can differ between machines, such as an address,
/// the depth of a stack or a message of the compiler. Such details go to the node's log.
///
/// It is displayed as the text of a Redis error before format level 5: `ENGINE ran out of fuel`.
/// [`Failure::error`] has the text from then on.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug, thiserror::Error)]
#[error("ENGINE {}", self.short())]
pub enum Failure {
    /// The guest trapped, for example because of a panic, an access out of bounds, a stack overflow
    /// or a division by zero.
    Trapped,
    /// The command, or the transaction that it belongs to, has used all its fuel.
    OutOfFuel,
    /// The guest needed more memory than an instance can have.
    OutOfMemory,
    /// Something that the guest has passed to the host exceeds its limit.
    TooLarge(Part),
    /// The reply is not exactly one RESP3 value, or the rejection is not one line of text.
    MalformedReply,
    /// The guest tried to write in `open`, `query` or `describe`.
    ReadOnly,
    /// `open` trapped, exceeded a limit, or tried to write.
    Open,
    /// A query exceeded its time limit. This is never the outcome of an applied command.
    TimedOut,
}

/// What was too large.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum Part {
    /// The key of a record.
    Key,
    /// The value of a record.
    Value,
    /// The keys, the class or the next command of a waiting client.
    Wait,
    /// The same before format level 8, which has lower limits.
    FewKeysWait,
    /// The text of a rejection.
    Rejection,
    /// The number of tables that were cleared or swapped.
    Tables,
    /// All writes of the entry.
    Writes,
    /// One reply, or all of the entry.
    Replies,
    /// All messages and wakes of the entry.
    Messages,
}

impl Failure {
    /// The text without the prefix `ENGINE`.
    pub fn short(self) -> &'static str {
        match self {
            Failure::Trapped => "trapped",
            Failure::OutOfFuel => "ran out of fuel",
            Failure::OutOfMemory => "ran out of memory",
            Failure::TooLarge(_) => "wrote a key, a value, a transaction or a reply over the limit",
            Failure::MalformedReply => "gave a malformed reply",
            Failure::ReadOnly => "tried to write where it may only read",
            Failure::Open => "could not open",
            Failure::TimedOut => "took too long to answer",
        }
    }

    /// The text with a detail, such as the message of a panic.
    pub(crate) fn with(self, detail: Option<&str>) -> String {
        detail.map_or_else(|| self.to_string(), |detail| format!("{self} ({detail})"))
    }

    /// The same, with the reason in place of any detail but the message of a panic.
    pub(crate) fn explained(self, detail: Option<&str>, diagnosis: Option<&Diagnosis>) -> String {
        // That failure already says all that its reason does.
        let diagnosis = diagnosis.filter(|_| self != Failure::OutOfFuel);
        self.with(diagnosis.filter(|it| !it.is_panic).map(|it| it.reason.as_str()).or(detail))
    }
}

/// This node can't run the command. The caller must stop or wait, and never record this as the
/// result of a command.
#[derive(Debug, thiserror::Error)]
pub enum NodeFault {
    /// The table store returned an error.
    #[error("the table store failed during a call of an engine: {0}")]
    Store(#[from] StoreError),
    /// The operating system refused memory that is within the limits.
    #[error("this machine has too little free memory for an instance of the engine: {0}")]
    Memory(String),
}

/// The reason why a call into the guest has ended without a reply.
#[derive(Debug)]
pub(crate) enum CallError {
    Failure(Failure),
    Fault(NodeFault),
}

impl From<NodeFault> for CallError {
    fn from(fault: NodeFault) -> CallError {
        CallError::Fault(fault)
    }
}
