//! Entries of format level 0, which the first release has written. `control/level_zero.rs` explains
//! why they have rules of their own. Entries about engines, members, tokens and clients need none.
//!
//! No client waits for the response to such an entry, but a session keeps it for a repeated
//! request. The texts of errors are therefore those of the first release.

use super::StateMachine;
use super::batch::Batch;
use crate::halt::Halt;
use crate::keys::keys;
use outboard_raft::SplitMix64;
use outboard_sandbox::{Call, Done, Failure, Moment, Part, TransactionOutcome};
use outboard_wire::Blob;
use outboard_wire::client::Response;
use outboard_wire::command::{Command, RequestId};
use outboard_wire::level::Feature;

const TRANSACTION_COMMANDS_MAX: usize = 1_024;
const TRANSACTION_REPLY_BYTES_MAX: usize = 8 << 20;

/// What an entry asks of the engine.
#[derive(Copy, Clone)]
enum Request<'a, 'b> {
    Command(&'a Vec<Blob<'b>>),
    Transaction { commands: &'a [Vec<Blob<'b>>], watcher: Option<u64> },
}

impl StateMachine {
    /// Selects the rules for an entry of this level, and applies the entry if level 0 has rules of
    /// its own for it. Returns whether it was applied.
    pub(super) fn apply_level_zero(
        &mut self,
        level: u8,
        at: Moment,
        command: &Command<'_>,
        batch: &mut Batch,
    ) -> Result<bool, Halt> {
        if let Some(applier) = &mut self.applier {
            applier.set_level_zero(!Feature::Levels.is_in(level));
        }
        if Feature::Levels.is_in(level) {
            self.level_zero.end(&mut self.sessions);
            return Ok(false);
        }
        // A node without tables learns only here that the log begins at level 0.
        batch.control_changed |= self.control.has(Feature::Levels);
        self.applied_state.format_level = 0;
        self.control.format_level = 0;
        if let Command::Engine(arguments) = command {
            self.run_once(at, None, Request::Command(arguments), batch)?;
        } else if let Command::SessionCommand { id, arguments, .. } = command {
            self.run_once(at, Some(*id), Request::Command(arguments), batch)?;
        } else if let Command::Transaction { commands, watcher, id, .. } = command {
            self.run_once(at, *id, Request::Transaction { commands, watcher: *watcher }, batch)?;
        } else if let Command::Watch { watcher, keys, .. } = command {
            self.level_zero.watchers.watch(at.index, *watcher, keys, at.time_ms);
        } else if let Command::Unwatch { watcher, .. } = command {
            self.level_zero.watchers.remove(*watcher);
        } else if let Command::SessionOpen { .. } = command {
            self.level_zero.sessions.open(at.index, at.time_ms);
        } else if let Command::SessionClose { session, .. } = command {
            self.level_zero.sessions.close(*session);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Runs a request, unless its session knows it already or refuses it.
    fn run_once(
        &mut self,
        at: Moment,
        id: Option<RequestId>,
        request: Request<'_, '_>,
        batch: &mut Batch,
    ) -> Result<(), Halt> {
        if id.is_some_and(|id| !self.level_zero.sessions.admits(id, at.time_ms)) {
            return Ok(());
        }
        let response = match request {
            Request::Command(arguments) => self.run_commands(at, std::slice::from_ref(arguments), false, batch)?,
            Request::Transaction { commands, .. } if !(1..=TRANSACTION_COMMANDS_MAX).contains(&commands.len()) => {
                Response::Invalid(format!("a transaction has 1 to {TRANSACTION_COMMANDS_MAX} commands"))
            }
            Request::Transaction { commands, watcher } => {
                if watcher.is_none_or(|watcher| self.level_zero.watchers.consume(watcher, at.time_ms)) {
                    self.run_commands(at, commands, true, batch)?
                } else {
                    Response::WatchFailed
                }
            }
        };
        if let Some(id) = id {
            self.level_zero.sessions.store_reply(id, &response);
        }
        Ok(())
    }

    /// Runs all commands or none, and breaks the watchers of the keys among their arguments.
    fn run_commands(
        &mut self,
        at: Moment,
        commands: &[Vec<Blob<'_>>],
        is_transaction: bool,
        batch: &mut Batch,
    ) -> Result<Response, Halt> {
        let Some(applier) = &mut self.applier else {
            return Ok(Response::Rejected("the cluster has no engine yet".to_owned()));
        };
        let commands: Vec<Vec<&[u8]>> =
            commands.iter().map(|blobs| blobs.iter().map(|blob| blob.0).collect()).collect();
        let seed = |place: usize| if place == 0 { at.seed } else { SplitMix64::mix(at.seed ^ place as u64) };
        let call = |(place, command)| Call { at: Moment { seed: seed(place), ..at }, command };
        let calls: Vec<Call<'_>> = commands.iter().map(Vec::as_slice).enumerate().map(call).collect();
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
        let component = applier.component().clone();
        for ((number, command), done) in
            commands.iter().map(Vec::as_slice).enumerate().zip(&done).filter(|(_, done)| done.wrote)
        {
            let watchers = &mut self.level_zero.watchers;
            match command.first().and_then(|name| component.engine_command(name)).filter(|spec| spec.keys.first != 0) {
                Some(spec) => keys(&spec.keys, command).for_each(|key| watchers.on_write(key)),
                None => watchers.on_write_anywhere(),
            }
            self.on_done(at, (number, command), &Done { changed: None, ..done.clone() }, batch);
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
