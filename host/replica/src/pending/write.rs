//! A write at the leader, before it becomes an entry of the log.

use super::request::{PendingRequest, RequestContext};
use bytes::Bytes;
use outboard_state::command_costs::{CommandCosts, CostKey};
use outboard_wire::Blob;
use outboard_wire::client::{
    CommandRequest, Consistency, Owner, RequestBody, RequestId, TransactionRequest, argument_bytes,
};
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::context::without_caller;
use outboard_wire::limits::ENTRY_FUEL_MAX;
use std::sync::Arc;

/// A write of the engine's data, with its estimated cost.
pub(crate) struct Write {
    pub(crate) commands: WriteCommands,
    pub(crate) context: RequestContext,
    /// Estimated fuel; `None` if this node has never applied one of the commands.
    pub(crate) estimate: Option<u64>,
    pub(crate) length: Length,
}

/// What an earlier run has shown about a write.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Length {
    Unknown,
    /// It has ended soon on a view, or its session will answer it.
    Short,
    /// Its entry has exceeded a limit without a grant.
    Long,
}

impl Write {
    pub(crate) fn new(commands: WriteCommands, context: RequestContext, costs: &CommandCosts) -> Write {
        Write { estimate: commands.estimate(costs), commands, context, length: Length::Unknown }
    }

    pub(crate) fn into_request(self) -> PendingRequest {
        PendingRequest { body: self.commands.into(), context: self.context }
    }

    /// The fuel that the write counts for. Without an estimate, that is the limit for an entry.
    pub(crate) fn fuel(&self) -> u64 {
        self.estimate.unwrap_or(ENTRY_FUEL_MAX)
    }
}

/// The commands of a write, which become one log entry.
pub(crate) enum WriteCommands {
    One(CommandRequest),
    Transaction(TransactionRequest),
}

impl WriteCommands {
    /// Takes a write back from its entry, with its owner. A command without an id belongs to `own`.
    pub(crate) fn of_entry(payload: Arc<[u8]>, own: Owner) -> (Option<WriteCommands>, Owner) {
        let payload = Bytes::from_owner(payload);
        let words = |blobs: &[Blob<'_>]| blobs.iter().map(|blob| payload.slice_ref(blob.0)).collect();
        let one = |arguments, id| {
            Some(WriteCommands::One(CommandRequest { arguments, consistency: Consistency::default(), id }))
        };
        match TimestampedCommand::decode(&payload).map(|stamped| stamped.command) {
            Ok(Command::Engine(arguments)) => (one(words(&arguments), None), own),
            Ok(Command::SessionCommand { id, owner, arguments }) => (one(words(&arguments), Some(id)), owner),
            Ok(Command::Transaction { commands, watcher, id, owner }) => {
                let commands = commands.iter().map(|command| words(command)).collect();
                (Some(WriteCommands::Transaction(TransactionRequest { commands, watcher, id })), owner)
            }
            Ok(_) | Err(_) => (None, own),
        }
    }

    /// Estimates the fuel, if this node has applied each of the commands before.
    pub(crate) fn estimate(&self, costs: &CommandCosts) -> Option<u64> {
        match self {
            WriteCommands::One(command) => costs.expected(&command.arguments),
            WriteCommands::Transaction(transaction) => {
                let fuel: Option<u64> = transaction.commands.iter().map(|command| costs.expected(command)).sum();
                Some(fuel?.min(ENTRY_FUEL_MAX))
            }
        }
    }

    /// The content of the log entry.
    pub(crate) fn to_entry<'a>(&'a self, owner: &Owner, with_callers: bool) -> Command<'a> {
        let blobs = |command: &'a [Bytes]| -> Vec<Blob<'a>> {
            let (word, others) = if with_callers { (None, command) } else { without_caller(command) };
            word.into_iter().chain(others.iter().map(|word| &word[..])).map(Blob).collect()
        };
        match self {
            WriteCommands::One(CommandRequest { arguments, id: None, .. }) => Command::Engine(blobs(arguments)),
            WriteCommands::One(CommandRequest { arguments, id: Some(id), .. }) => {
                Command::SessionCommand { id: *id, owner: owner.clone(), arguments: blobs(arguments) }
            }
            WriteCommands::Transaction(TransactionRequest { commands, watcher, id }) => {
                let commands = commands.iter().map(|command| blobs(command)).collect();
                Command::Transaction { commands, watcher: *watcher, id: *id, owner: owner.clone() }
            }
        }
    }

    pub(crate) fn id(&self) -> Option<RequestId> {
        match self {
            WriteCommands::One(command) => command.id,
            WriteCommands::Transaction(transaction) => transaction.id,
        }
    }

    pub(crate) fn all(&self) -> &[Vec<Bytes>] {
        match self {
            WriteCommands::One(command) => std::slice::from_ref(&command.arguments),
            WriteCommands::Transaction(transaction) => &transaction.commands,
        }
    }

    pub(crate) fn all_mut(&mut self) -> &mut [Vec<Bytes>] {
        match self {
            WriteCommands::One(command) => std::slice::from_mut(&mut command.arguments),
            WriteCommands::Transaction(transaction) => &mut transaction.commands,
        }
    }

    pub(crate) fn key(&self) -> CostKey {
        match self {
            WriteCommands::One(command) => CostKey::of(&command.arguments),
            WriteCommands::Transaction(transaction) => CostKey::of_transaction(&transaction.commands),
        }
    }

    pub(crate) fn argument_bytes(&self) -> usize {
        match self {
            WriteCommands::One(command) => argument_bytes(&command.arguments),
            WriteCommands::Transaction(transaction) => transaction.argument_bytes(),
        }
    }
}

impl From<WriteCommands> for RequestBody {
    fn from(commands: WriteCommands) -> RequestBody {
        match commands {
            WriteCommands::One(command) => RequestBody::Command(command),
            WriteCommands::Transaction(transaction) => RequestBody::Transaction(transaction),
        }
    }
}

/// Borrows arguments for a log entry.
pub(crate) fn blobs(arguments: &[Bytes]) -> Vec<Blob<'_>> {
    arguments.iter().map(|argument| Blob(argument)).collect()
}
