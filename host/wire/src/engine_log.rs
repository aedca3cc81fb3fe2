//! The messages of engines, as nodes keep them for `outboard engine logs`.
//!
//! Every node runs each write and has the same messages of it, so their [`Position`] identifies
//! them in the whole cluster. All other messages belong to one node, which numbers them.

use crate::command::Digest;
use serde::{Deserialize, Serialize};

/// Memory for the messages of writes on a node, in bytes. The others have as much again.
pub const KEPT_BYTES_MAX: usize = 2 << 20;
/// Size of the messages of each of these two kinds in a [`LogPage`], in bytes.
pub const PAGE_BYTES_MAX: usize = 128 << 10;

/// The severity of a message.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug, Serialize, Deserialize)]
pub enum Level {
    /// Details for debugging the engine.
    Trace,
    /// Information for analyzing a problem.
    Debug,
    /// Information for operators, and the lines of `println!`.
    Info,
    /// Something unexpected.
    Warn,
    /// A failure, such as a panic.
    Error,
}

/// What the engine was doing.
#[derive(Clone, Eq, PartialEq, Hash, Debug, Serialize, Deserialize)]
pub enum Source {
    /// The command with this name, in a log entry.
    Write(String),
    /// The command with this name, on one node.
    Read(String),
    /// Its `open`, which every instance runs.
    Open,
    /// A conversion, which each node may run several times for the same record.
    Conversion,
}

/// A message of an engine.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Message {
    /// The entry of a write, or the last one that a read has seen. Otherwise 0.
    pub index: u64,
    /// The time of the command, or else of the node, in milliseconds since 1970.
    pub time_ms: u64,
    /// The name of the engine.
    pub engine: String,
    /// The digest of the engine.
    pub digest: Digest,
    /// What the engine was doing.
    pub source: Source,
    /// The severity.
    pub level: Level,
    /// The text, which can have several lines and quote keys and values.
    pub text: String,
}

impl Message {
    /// About the memory that the message occupies, in bytes.
    pub fn bytes(&self) -> usize {
        let command = match &self.source {
            Source::Write(command) | Source::Read(command) => command.len(),
            Source::Open | Source::Conversion => 0,
        };
        size_of::<(Position, Message)>() + self.engine.len() + command + self.text.len()
    }
}

/// Identifies the message of a write.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Default, Serialize, Deserialize)]
pub struct Position {
    /// The index of the entry.
    pub index: u64,
    /// The number of the message among those of the entry.
    pub number: u32,
}

/// How far a client has read the messages that only one node has.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Cursor {
    /// The node id.
    pub node: u64,
    /// Differs after each start of the node.
    pub run: u64,
    /// The number of messages of this run that are behind the cursor.
    pub count: u64,
}

/// Asks for the next messages.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct LogRequest {
    /// The last message of a write that the client has.
    pub after: Position,
    /// A node that is not listed begins with its oldest message.
    pub cursors: Vec<Cursor>,
}

/// The next messages of one node.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct LogPage {
    /// The name of the node.
    pub name: String,
    /// The index up to which it has applied the log.
    pub applied: u64,
    /// The messages of writes, in order.
    pub writes: Vec<(Position, Message)>,
    /// Whether more of them did not fit.
    pub has_more_writes: bool,
    /// The last message of a write for which the node has no room any more.
    pub dropped_write: Position,
    /// The other messages, in order.
    pub others: Vec<Message>,
    /// Whether more of them did not fit.
    pub has_more_others: bool,
    /// The number of other messages that were dropped between the request's cursor and this page.
    pub dropped_others: u64,
    /// The cursor for the next request.
    pub cursor: Cursor,
}
