//! What a connection remembers about a command in progress, to turn its response into the reply.

use super::consult::Consultation;
use super::info::Sections;
use super::login::Hello;
use super::transaction::TransactionPlan;
use crate::features::command_stats::CommandName;
use crate::protocol::input;
use bytes::Bytes;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody};
use std::time::Instant;

/// A command in progress.
#[derive(Debug)]
pub(crate) struct Expected {
    pub(crate) kind: ReplyKind,
    /// Set if the node runs the command.
    pub(crate) timed: Option<Timed>,
}

/// A command whose duration is measured.
#[derive(Debug)]
pub(crate) struct Timed {
    /// The command as it was received.
    pub(crate) command: Bytes,
    pub(crate) name: CommandName,
    pub(crate) began: Instant,
}

/// How to handle a response.
#[derive(Debug)]
pub(crate) enum ReplyKind {
    /// The reply to a command that writes.
    Write,
    /// The reply to a command that reads, which is repeated with this context word if there was no
    /// memory for its reply, or if it has overtaken an earlier one.
    Read(Option<Bytes>, Consistency),
    /// The reply to PUBLISH, which has this many receivers on this node.
    Publish(usize),
    /// A list of channels that the listener has created.
    Channels,
    /// The response to a request that the client has not made.
    Ignored,
    /// The reply to a command that reads, from a transaction with only this command.
    ReadInLog,
    /// The replies to a transaction.
    Transaction(TransactionPlan),
    /// The reply to WATCH.
    Watch,
    /// The engine's reply to what a command of the listener has asked it.
    Consulted(Box<Consultation>),
    /// The number of keys from the engine, for INFO.
    Info(Sections),
    /// The same for MEMORY STATS.
    MemoryStats,
    /// The result of a login as this user, for AUTH, or for HELLO with its other options.
    Login(Bytes, Option<Hello>),
    /// A text that the listener has created.
    Text,
    /// The end of SYNC: an empty text after its file, or else its error.
    RdbFile,
    /// The end of a command that may have let its client wait.
    Blocking { writes: bool },
    /// Like the inner kind, but the client does not want the reply.
    Muted(Box<ReplyKind>),
}

impl ReplyKind {
    /// Returns whether the reply may describe the engine, and so needs the current command table.
    pub(crate) fn describes_engine(&self) -> bool {
        matches!(
            self,
            ReplyKind::Transaction(_)
                | ReplyKind::Consulted(_)
                | ReplyKind::Info(_)
                | ReplyKind::Login(..)
                | ReplyKind::Muted(_)
        )
    }
}

impl Expected {
    /// Returns the request that repeats this read.
    pub(crate) fn repeated_read(&self) -> RequestBody {
        let Expected { kind: ReplyKind::Read(word, consistency), timed: Some(timed) } = self else {
            unreachable!("only reads are asked again")
        };
        let arguments = with_word(word.clone(), input::parse(timed.command.clone()));
        RequestBody::Command(CommandRequest { arguments, consistency: *consistency, id: None })
    }
}

/// Puts a context word, if there is one, before a command.
#[inline]
pub(super) fn with_word(word: Option<Bytes>, mut command: Vec<Bytes>) -> Vec<Bytes> {
    if let Some(word) = word {
        command.insert(0, word);
    }
    command
}
