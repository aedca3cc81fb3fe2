//! Entries of format level 0, which the first release has written. `control/level_zero.rs` explains
//! why they have rules of their own. Entries about engines, members, tokens and clients need none.
//!
//! No client waits for the response to such an entry, but a session keeps it for a repeated
//! request. The texts of errors are therefore those of the first release.

use super::batch::Batch;
use super::clients::Clients;
use super::commands::{NO_ENGINE, calls_of};
use super::effects::on_done;
use crate::halt::Halt;
use crate::keys::keys;
use outboard_sandbox::{Applier, Done, Failure, Moment, Part, TransactionOutcome};
use outboard_wire::Blob;
use outboard_wire::client::Response;
use outboard_wire::command::{Command, RequestId};

const TRANSACTION_COMMANDS_MAX: usize = 1_024;
const TRANSACTION_REPLY_BYTES_MAX: usize = 8 << 20;

/// What an entry asks of the engine.
#[derive(Copy, Clone)]
enum Request<'a, 'b> {
    Command(&'a Vec<Blob<'b>>),
    Transaction { commands: &'a [Vec<Blob<'b>>], watcher: Option<u64> },
}

/// An entry of level 0, with what it may change.
pub(super) struct FirstReleaseEntry<'a> {
    pub(super) at: Moment,
    pub(super) clients: &'a mut Clients,
    pub(super) applier: Option<&'a mut Applier>,
    pub(super) batch: &'a mut Batch,
}

impl FirstReleaseEntry<'_> {
    /// Applies the entry if level 0 has rules of its own for it. Returns whether it was applied.
    pub(super) fn apply(&mut self, command: &Command<'_>) -> Result<bool, Halt> {
        let (at, first) = (self.at, &mut self.clients.level_zero);
        if let Command::Engine(arguments) = command {
            self.run_once(None, Request::Command(arguments))?;
        } else if let Command::SessionCommand { id, arguments, .. } = command {
            self.run_once(Some(*id), Request::Command(arguments))?;
        } else if let Command::Transaction { commands, watcher, id, .. } = command {
            self.run_once(*id, Request::Transaction { commands, watcher: *watcher })?;
        } else if let Command::Watch { watcher, keys, .. } = command {
            first.watchers.watch(at.index, *watcher, keys, at.time_ms);
        } else if let Command::Unwatch { watcher, .. } = command {
            first.watchers.remove(*watcher);
        } else if let Command::SessionOpen { .. } = command {
            first.sessions.open(at.index, at.time_ms);
        } else if let Command::SessionClose { session, .. } = command {
            first.sessions.close(*session);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Runs a request, unless its session knows it already or refuses it.
    fn run_once(&mut self, id: Option<RequestId>, request: Request<'_, '_>) -> Result<(), Halt> {
        if id.is_some_and(|id| !self.clients.level_zero.sessions.admits(id, self.at.time_ms)) {
            return Ok(());
        }
        let response = match request {
            Request::Command(arguments) => self.run_commands(std::slice::from_ref(arguments), false)?,
            Request::Transaction { commands, .. } if !(1..=TRANSACTION_COMMANDS_MAX).contains(&commands.len()) => {
                Response::Invalid(format!("a transaction has 1 to {TRANSACTION_COMMANDS_MAX} commands"))
            }
            Request::Transaction { commands, watcher } => {
                if watcher.is_none_or(|watcher| self.clients.level_zero.watchers.consume(watcher, self.at.time_ms)) {
                    self.run_commands(commands, true)?
                } else {
                    Response::WatchFailed
                }
            }
        };
        if let Some(id) = id {
            self.clients.level_zero.sessions.store_reply(id, &response);
        }
        Ok(())
    }

    /// Runs all commands or none, and breaks the watchers of the keys among their arguments.
    fn run_commands(&mut self, commands: &[Vec<Blob<'_>>], is_transaction: bool) -> Result<Response, Halt> {
        let FirstReleaseEntry { at, clients, applier, batch } = self;
        let Some(applier) = applier else { return Ok(Response::Rejected(NO_ENGINE.to_owned())) };
        let mut slices = Vec::new();
        let calls = calls_of(*at, commands, &mut slices);
        let ended = applier.transaction(&mut batch.txn, &calls)?;
        batch.fuel += applier.fuel_spent();
        let located = |text: &str, place: usize| match is_transaction {
            true => format!("{text} (command {} of the transaction, of which nothing was done)", place + 1),
            false => text.to_owned(),
        };
        let done = match ended {
            TransactionOutcome::Done(done) => done,
            TransactionOutcome::Rejected(place, text) => return Ok(Response::Rejected(located(&text, place))),
            TransactionOutcome::Failed(place, failure) => return Ok(Response::Failed(located(text(failure), place))),
        };
        let mut reply_bytes = 0;
        let too_large = done.iter().position(|done| {
            reply_bytes += done.reply.len();
            is_transaction && reply_bytes > TRANSACTION_REPLY_BYTES_MAX
        });
        if let Some(place) = too_large {
            batch.txn.rollback_command();
            applier.on_discarded();
            return Ok(Response::Failed(located(text(Failure::TooLarge(Part::Replies)), place)));
        }
        batch.bytes += reply_bytes;
        for ((number, call), done) in calls.iter().enumerate().zip(&done).filter(|(_, done)| done.wrote) {
            let (watchers, command) = (&mut clients.level_zero.watchers, call.command);
            match applier
                .component()
                .engine_command(command.name())
                .filter(|it| it.keys.first != 0 && !command.has_context())
            {
                Some(spec) => keys(&spec.keys, command.words).for_each(|key| watchers.on_write(key)),
                None => watchers.on_write_anywhere(),
            }
            on_done(applier, &mut clients.watchers, number, call, &Done { changed: None, ..done.clone() }, batch);
        }
        let mut replies: Vec<_> = done.into_iter().map(|done| done.reply.into()).collect();
        Ok(if is_transaction { Response::Replies(replies) } else { Response::Reply(replies.remove(0)) })
    }
}

fn text(failure: Failure) -> &'static str {
    match failure {
        Failure::Trapped => "ENGINE trapped",
        Failure::OutOfFuel => "ENGINE ran out of fuel",
        Failure::OutOfMemory => "ENGINE ran out of memory",
        Failure::TooLarge(_) => "ENGINE wrote a key, a value, a transaction or a reply over the limit",
        Failure::MalformedReply => "ENGINE gave a malformed reply",
        Failure::ReadOnly => "ENGINE tried to write where it may only read",
        Failure::Open => "ENGINE could not open",
        Failure::TimedOut => "ENGINE took too long to answer",
    }
}
