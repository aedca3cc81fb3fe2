//! What a connection remembers about a command in progress, to turn its response into the reply.

use crate::features::command_stats::CommandName;
use crate::features::tracking::TrackingOptions;
use crate::protocol::input;
use bytes::Bytes;
use outboard_resp::Protocol;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody};
use outboard_wire::invocation::{OwnedInvocation, Preamble};
use outboard_wire::script_writes;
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
    /// The reply to a command that reads, which is repeated with this preamble if there was no
    /// memory for its reply, or if it has overtaken an earlier one.
    Read(Preamble, Consistency),
    /// The reply to PUBLISH.
    Publish(Receivers),
    /// The reply to PUBSUB, which the listener has created.
    Survey,
    /// The same for the transaction whose EXEC is next. It has no reply yet.
    Surveys,
    /// The response to a request that the client has not made.
    Ignored,
    /// The reply to a command that reads, from a transaction with only this command.
    ReadInLog,
    /// The same for a read that has asked for that, because it changes something.
    WriteOfRead,
    /// The replies to a transaction.
    Transaction(Vec<Step>),
    /// The reply to WATCH.
    Watch,
    /// The engine's reply to what a command of the listener has asked it.
    Consulted(Box<Deferred>, Need),
    /// The number of keys from the engine, for INFO with these sections.
    Info(Vec<&'static str>),
    /// The same for MEMORY STATS.
    MemoryStats,
    /// The result of a login, for AUTH, or for HELLO with its other options. It has the name of the
    /// user, if the client has given one.
    Login(Option<Bytes>, Option<Hello>),
    /// The result of the login with the name in the client's certificate. It has no reply.
    CertificateLogin(Bytes),
    /// The node of the connection to which CLIENT TRACKING redirects, with the options and the prefixes.
    Redirect(Box<(TrackingOptions, Vec<Bytes>)>),
    /// The end of the wait for a leader to confirm the users. It has no reply.
    Confirmation,
    /// A text that the listener has created.
    Text,
    /// The end of SYNC: an empty text after its file, or else its error.
    RdbFile,
    /// The end of a command that may have let its client wait.
    Blocking { writes: bool },
    /// Like the inner kind, but the client does not want the reply.
    Muted(Box<ReplyKind>),
}

/// What the listener knows about the receivers of a PUBLISH.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Receivers {
    /// Those on this node.
    pub(crate) own: usize,
    /// Whether the node's reply counts those on the other nodes.
    pub(crate) has_others: bool,
}

/// A command of the listener that is answered when the node has responded.
#[derive(Debug)]
pub(crate) struct Deferred {
    /// The name of its row in the table.
    pub(crate) name: &'static str,
    pub(crate) arguments: Vec<Bytes>,
}

/// What a question to the engine needs from the cluster.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Need {
    Write,
    /// A read like any other, or one of the node's own data while it has no leader.
    Read,
    /// A read of the node's own data. If it fails, the listener says what it knows itself.
    Glance,
}

/// One command of a transaction.
#[derive(Debug)]
pub(crate) enum Step {
    /// The next reply of the engine.
    Engine,
    /// The next reply of the engine, which is to a PUBLISH.
    Publish(Receivers),
    /// A command that the listener answers with the next reply of the engine.
    Consulted(Deferred),
    /// The reply to PUBSUB.
    Surveyed(Bytes),
    /// A command that the listener answers.
    Builtin(Deferred),
}

/// The options of HELLO, except for the login.
#[derive(Clone, Debug, Default)]
pub(crate) struct Hello {
    pub(crate) protocol: Option<Protocol>,
    pub(crate) name: Option<String>,
}

impl ReplyKind {
    /// Returns whether the reply may describe the engine, and so needs the current command table.
    pub(crate) fn describes_engine(&self) -> bool {
        matches!(
            self,
            ReplyKind::Transaction(_)
                | ReplyKind::Consulted(..)
                | ReplyKind::Info(_)
                | ReplyKind::Login(..)
                | ReplyKind::Muted(_)
        )
    }
}

impl Expected {
    /// Returns the request that repeats this read.
    pub(crate) fn repeated_read(&self) -> RequestBody {
        let (command, consistency) = self.read().expect("only reads are asked again");
        RequestBody::Command(CommandRequest::new(command, consistency))
    }

    /// Returns whether this is a read that asks for a write with its error.
    pub(crate) fn asks_for_write(&self, error: &str) -> bool {
        script_writes::asks_for_write(error)
            && self.read().is_some_and(|(command, _)| script_writes::may_need_write(&command.words[0]))
    }

    /// Turns such a read into that write, and returns its request.
    pub(crate) fn become_write(&mut self) -> RequestBody {
        let (command, _) = self.read().expect("only a read asks for a write");
        self.kind = ReplyKind::WriteOfRead;
        script_writes::in_log(command)
    }

    fn read(&self) -> Option<(OwnedInvocation, Consistency)> {
        let Expected { kind: ReplyKind::Read(preamble, consistency), timed: Some(timed) } = self else { return None };
        Some((OwnedInvocation { preamble: preamble.clone(), words: input::parse(timed.command.clone()) }, *consistency))
    }
}
