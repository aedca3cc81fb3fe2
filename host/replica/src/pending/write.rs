//! A write at the leader, before it becomes an entry of the log.

use super::request::{PendingRequest, RequestContext};
use bytes::Bytes;
use outboard_state::command_costs::{CommandCosts, CostKey, Estimate};
use outboard_wire::Blob;
use outboard_wire::audit::Action;
use outboard_wire::client::{CommandRequest, Consistency, Owner, RequestBody, RequestId, TransactionRequest};
use outboard_wire::command::{Command, TimestampedCommand};
use outboard_wire::invocation::OwnedInvocation;
use outboard_wire::limits::ENTRY_FUEL_MAX;
use std::sync::Arc;

/// A write of the engine's data, with its estimated cost.
pub(crate) struct Write {
    pub(crate) commands: WriteCommands,
    pub(crate) context: RequestContext,
    /// Estimated fuel; `None` if this node has never applied one of the commands.
    pub(crate) estimate: Option<Estimate>,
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
    pub(crate) fn cost(&self) -> Estimate {
        self.estimate.unwrap_or(Estimate::exactly(ENTRY_FUEL_MAX))
    }
}

/// The commands of a write, which become one log entry.
pub(crate) enum WriteCommands {
    One { command: OwnedInvocation, consistency: Consistency, id: Option<RequestId> },
    Transaction { commands: Vec<OwnedInvocation>, watcher: Option<u64>, id: Option<RequestId> },
}

impl WriteCommands {
    /// Takes a write back from its entry, with its owner. A command without an id belongs to `own`.
    pub(crate) fn of_entry(payload: Arc<[u8]>, own: Owner) -> (Option<WriteCommands>, Owner) {
        let payload = Bytes::from_owner(payload);
        let decode =
            |blobs: &Vec<Blob<'_>>| OwnedInvocation::decode(blobs.iter().map(|it| payload.slice_ref(it.0)).collect());
        let one =
            |blobs, id| Some(WriteCommands::One { command: decode(&blobs), consistency: Consistency::default(), id });
        match TimestampedCommand::decode(&payload).map(|stamped| stamped.command) {
            Ok(Command::Engine(arguments)) => (one(arguments, None), own),
            Ok(Command::SessionCommand { id, owner, arguments }) => (one(arguments, Some(id)), owner),
            Ok(Command::Transaction { commands, watcher, id, owner }) => (
                Some(WriteCommands::Transaction { commands: commands.iter().map(decode).collect(), watcher, id }),
                owner,
            ),
            Ok(_) | Err(_) => (None, own),
        }
    }

    /// Estimates the fuel, if this node has applied each of the commands before.
    pub(crate) fn estimate(&self, costs: &CommandCosts) -> Option<Estimate> {
        self.all().iter().try_fold(Estimate::exactly(0), |sum, command| Some(sum.plus(costs.estimate(command.view())?)))
    }

    /// The content of the log entry.
    pub(crate) fn to_entry<'a>(&'a self, owner: &Owner, with_callers: bool) -> Command<'a> {
        let encode = |command: &'a OwnedInvocation| command.view().to_entry(with_callers);
        match *self {
            WriteCommands::One { ref command, id: None, .. } => Command::Engine(encode(command)),
            WriteCommands::One { ref command, id: Some(id), .. } => {
                Command::SessionCommand { id, owner: owner.clone(), arguments: encode(command) }
            }
            WriteCommands::Transaction { ref commands, watcher, id } => Command::Transaction {
                commands: commands.iter().map(encode).collect(),
                watcher,
                id,
                owner: owner.clone(),
            },
        }
    }

    pub(crate) fn id(&self) -> Option<RequestId> {
        let (WriteCommands::One { id, .. } | WriteCommands::Transaction { id, .. }) = self;
        *id
    }

    pub(crate) fn all(&self) -> &[OwnedInvocation] {
        match self {
            WriteCommands::One { command, .. } => std::slice::from_ref(command),
            WriteCommands::Transaction { commands, .. } => commands,
        }
    }

    pub(crate) fn all_mut(&mut self) -> &mut [OwnedInvocation] {
        match self {
            WriteCommands::One { command, .. } => std::slice::from_mut(command),
            WriteCommands::Transaction { commands, .. } => commands,
        }
    }

    /// The first command that the audit trail records.
    pub(crate) fn audited(&self) -> Option<Action> {
        self.all().iter().find_map(|command| Action::of_command(command.view()))
    }

    pub(crate) fn key(&self) -> CostKey {
        match self {
            WriteCommands::One { command, .. } => CostKey::of(command.view()),
            WriteCommands::Transaction { commands, .. } => CostKey::of_transaction(commands),
        }
    }

    pub(crate) fn argument_bytes(&self) -> usize {
        self.all().iter().map(OwnedInvocation::argument_bytes).sum()
    }
}

impl From<CommandRequest> for WriteCommands {
    fn from(CommandRequest { arguments, consistency, id }: CommandRequest) -> WriteCommands {
        WriteCommands::One { command: OwnedInvocation::decode(arguments), consistency, id }
    }
}

impl From<TransactionRequest> for WriteCommands {
    fn from(TransactionRequest { commands, watcher, id }: TransactionRequest) -> WriteCommands {
        WriteCommands::Transaction {
            commands: commands.into_iter().map(OwnedInvocation::decode).collect(),
            watcher,
            id,
        }
    }
}

impl From<WriteCommands> for RequestBody {
    fn from(commands: WriteCommands) -> RequestBody {
        match commands {
            WriteCommands::One { command, consistency, id } => {
                RequestBody::Command(CommandRequest { id, ..CommandRequest::new(command, consistency) })
            }
            WriteCommands::Transaction { commands, watcher, id } => {
                RequestBody::Transaction(TransactionRequest { id, ..TransactionRequest::new(commands, watcher) })
            }
        }
    }
}

/// Borrows arguments for a log entry.
pub(crate) fn blobs(arguments: &[Bytes]) -> Vec<Blob<'_>> {
    arguments.iter().map(|argument| Blob(argument)).collect()
}
