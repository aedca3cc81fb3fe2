//! Engine commands: single ones, and transactions.
//!
//! Invariant: after an entry, the batch's transaction contains the writes of all its commands if
//! all succeeded, and none otherwise.

use super::StateMachine;
use super::batch::{Batch, outcome};
use super::deferral::SKIPPED;
use crate::halt::Halt;
use crate::reuse::emptied;
use bytes::Bytes;
use outboard_raft::{Entry, Payload, SplitMix64};
use outboard_sandbox::{Applier, Call, Done, Moment, TransactionOutcome, count_receivers};
use outboard_store::PREFETCHED_KEYS_MAX;
use outboard_wire::Blob;
use outboard_wire::changes::{Change, Effect};
use outboard_wire::client::{Response, in_transaction};
use outboard_wire::command::{Owner, TimestampedCommand};
use outboard_wire::context::{Context, has_context, name, sender, words};
use outboard_wire::entry_limits::Limit;
use outboard_wire::level::Feature;
use outboard_wire::limits::{LONG_TRANSACTION_COMMANDS_MAX, TRANSACTION_COMMANDS_MAX};
use outboard_wire::sender::SentLimits;
use outboard_wire::subscribers::Publish;
use std::collections::VecDeque;

/// The fuel with which the messages of one entry try patterns to count their receivers.
const PATTERNS_FUEL: u64 = 2_000_000_000;

/// The kind of outcome for the hash chain, and the response.
pub(super) type Decided = (u8, Response);

impl StateMachine {
    pub(super) fn engine_command(
        &mut self,
        at: Moment,
        arguments: &[Blob<'_>],
        batch: &mut Batch,
    ) -> Result<Decided, Halt> {
        if self.applied_state.allowance.is_deferring {
            return Ok(SKIPPED);
        }
        let mut slices: Vec<&[u8]> = std::mem::take(&mut batch.spare.slices);
        slices.extend(arguments.iter().map(|blob| blob.0));
        let decided = self.single_command(at, &slices, batch);
        batch.spare.slices = emptied(slices);
        decided
    }

    fn single_command(&mut self, at: Moment, command: &[&[u8]], batch: &mut Batch) -> Result<Decided, Halt> {
        if has_context(command) && !self.has_contexts() {
            return Ok(unknown_command());
        }
        if let Some(rejected) = self.reject_sender(command) {
            return Ok(rejected);
        }
        if self.is_message(command) {
            let mut fuel = PATTERNS_FUEL;
            return Ok((outcome::REPLY, Response::Reply(self.send_message(at, command, &mut fuel, batch)?)));
        }
        let Some(ended) = self.run(&[Call { at, command }], batch)? else { return Ok(no_engine()) };
        Ok(match ended {
            TransactionOutcome::Done(mut all) => {
                if let Some(refused) = self.refuse_growth(batch)? {
                    return Ok(refused);
                }
                let done = all.first_mut().expect("one command has one reply");
                self.on_done(at, (0, command), done, batch);
                let reply = || Response::Reply(std::mem::take(&mut done.reply).into());
                let response = done.blocked.take().map_or_else(reply, Response::Blocked);
                self.applier.as_mut().expect("an engine ran the command").reuse(all);
                (outcome::REPLY, response)
            }
            TransactionOutcome::Rejected(_, text) => (outcome::REJECTED, Response::Rejected(text)),
            TransactionOutcome::Failed(_, failure) => self.on_failure(at, (failure, ""), command, batch)?,
        })
    }

    /// Prepares the lookups of the single commands among the next entries.
    pub(super) fn prefetch(&self, entries: &VecDeque<Entry>, batch: &Batch) {
        let Some(applier) = self.applier.as_ref().filter(|_| entries.len() > 1) else { return };
        let first_arguments = entries.iter().take(PREFETCHED_KEYS_MAX).filter_map(|entry| {
            let Payload::Command(bytes) = &entry.payload else { return None };
            let mut arguments = TimestampedCommand::engine_arguments(bytes);
            if has_context(&[arguments.next()?]) {
                arguments.next();
            }
            arguments.next().map(|argument| argument.0)
        });
        applier.prefetch(&**batch.txn.base(), first_arguments);
    }

    /// Executes all commands with the same timestamp, or none.
    pub(super) fn transaction(
        &mut self,
        at: Moment,
        commands: &[Vec<Blob<'_>>],
        watcher: Option<u64>,
        owner: &Owner,
        batch: &mut Batch,
    ) -> Result<Decided, Halt> {
        if self.applied_state.allowance.is_deferring {
            return Ok(SKIPPED);
        }
        let commands_max = match self.applied_state.allowance.limits() {
            Some(limits) => limits.size(Limit::Arguments),
            None if self.has_contexts() => LONG_TRANSACTION_COMMANDS_MAX,
            None => TRANSACTION_COMMANDS_MAX,
        };
        if commands.len() > commands_max || commands.is_empty() && watcher.is_none() {
            let text = format!("a transaction has 1 to {commands_max} commands, or a watcher to check");
            return Ok((outcome::REJECTED, Response::Invalid(text)));
        }
        if watcher.is_some_and(|watcher| !self.watchers.is_intact(watcher, owner, at.time_ms)) {
            return Ok((outcome::WATCH_BROKEN, Response::WatchFailed));
        }
        let decided = self.run_transaction(at, commands, batch)?;
        if let Some(watcher) = watcher.filter(|_| decided.0 != outcome::DEFERRED) {
            self.watchers.consume(watcher, owner, at.time_ms);
        }
        Ok(decided)
    }

    fn run_transaction(&mut self, at: Moment, commands: &[Vec<Blob<'_>>], batch: &mut Batch) -> Result<Decided, Halt> {
        let commands: Vec<Vec<&[u8]>> = commands.iter().map(|command| slices(command)).collect();
        if !self.has_contexts() && commands.iter().any(|command| has_context(command)) {
            return Ok(unknown_command());
        }
        if let Some(rejected) = commands.iter().find_map(|command| self.reject_sender(command)) {
            return Ok(rejected);
        }
        let call = |(place, command)| {
            // Each command has its own random seed. The first has the same as a single command.
            let seed = if place == 0 { at.seed } else { SplitMix64::mix(at.seed ^ place as u64) };
            Call { at: Moment { seed, ..at }, command }
        };
        // The engine does not know messages. If it fails, another engine may run the commands, so
        // this is decided only once.
        let are_messages: Vec<bool> = commands.iter().map(|command| self.is_message(command)).collect();
        let calls = commands.iter().map(Vec::as_slice).enumerate();
        let (places, calls): (Vec<usize>, Vec<Call<'_>>) =
            calls.filter(|(place, _)| !are_messages[*place]).map(|numbered| (numbered.0, call(numbered))).unzip();
        let ended = if calls.is_empty() && !commands.is_empty() {
            TransactionOutcome::Done(Vec::new())
        } else {
            let Some(ended) = self.run(&calls, batch)? else { return Ok(no_engine()) };
            self.reject_on_error(ended, &calls, batch)
        };
        let place_of = |place: usize| places.get(place).copied().unwrap_or(place);
        Ok(match ended {
            TransactionOutcome::Done(done) => {
                if let Some(refused) = self.refuse_growth(batch)? {
                    return Ok(refused);
                }
                let mut done = done.into_iter().enumerate();
                let mut replies = Vec::with_capacity(commands.len());
                let mut fuel = PATTERNS_FUEL;
                for (command, is_message) in commands.iter().zip(are_messages) {
                    if is_message {
                        replies.push(self.send_message(at, command, &mut fuel, batch)?);
                        continue;
                    }
                    let (number, done) = done.next().expect("each command of the engine has a reply");
                    self.on_done(at, (number, command), &done, batch);
                    replies.push(done.reply.into());
                }
                (outcome::REPLIES, Response::Replies(replies))
            }
            TransactionOutcome::Rejected(place, text) => {
                (outcome::REJECTED, Response::Rejected(format!("{text}{}", in_transaction(place_of(place)))))
            }
            TransactionOutcome::Failed(place, failure) => {
                let command = calls.get(place).map_or(&[][..], |call| call.command);
                self.on_failure(at, (failure, &in_transaction(place_of(place))), command, batch)?
            }
        })
    }

    /// Discards a transaction in which a command has replied with an error, unless its client
    /// expects the transaction to keep going.
    fn reject_on_error(
        &mut self,
        ended: TransactionOutcome,
        calls: &[Call<'_>],
        batch: &mut Batch,
    ) -> TransactionOutcome {
        let Some(rejection) = rejection_by_reply(&ended, calls) else { return ended };
        self.discard_writes(batch);
        rejection
    }

    /// Discards the writes of commands that have succeeded.
    pub(super) fn discard_writes(&mut self, batch: &mut Batch) {
        batch.txn.rollback_command();
        if let Some(applier) = &mut self.applier {
            applier.on_discarded();
        }
    }

    /// Whether commands can have a context, and transactions can be long. Released programs know
    /// neither, and run no engine that has a context.
    fn has_contexts(&self) -> bool {
        self.applied_state.has(Feature::Contexts)
            || self.applier.as_ref().is_some_and(|applier| applier.component().manifest().has_context)
    }

    /// Rejects a command whose sender has limits that the engine does not check. It also rejects a
    /// sender of a later format level: released programs take such a word for an unknown command.
    #[inline]
    fn reject_sender(&self, command: &[&[u8]]) -> Option<Decided> {
        let (limits, level) = (sender(command)?.limits, self.applied_state.format_level);
        let engine = self.applier.as_ref().map(Applier::component);
        let unchecked = |limits: SentLimits<'_>| {
            let (patterns, rules) = engine.map_or((false, false), |it| (it.checks_patterns(), it.checks_rules()));
            limits.unchecked(name(command), patterns, rules)
        };
        let error = match limits {
            Some(SentLimits::Whole(_)) if !Feature::WholeLimits.is_in(level) => {
                "ERR unknown command: limits need format level 7"
            }
            Some(limits) if let Some(error) = unchecked(limits) => error,
            _ if !Feature::Senders.is_in(level) => "ERR unknown command: a caller needs format level 5",
            Some(_) | None => return None,
        };
        Some((outcome::REJECTED, Response::Rejected(error.to_owned())))
    }

    /// Whether this is a message for subscribers, which changes no data.
    fn is_message(&self, command: &[&[u8]]) -> bool {
        // With an older format level, there may be nodes that run every command on the engine.
        let needed = |message: Publish<'_>| message.except.map_or(Feature::HostPublish, |_| Feature::ClusterCounts);
        Publish::of(words(command)).is_some_and(|message| self.applied_state.has(needed(message)))
            && self.applier.as_ref().is_none_or(|applier| applier.component().engine_command(b"PUBLISH").is_none())
    }

    /// Sends a message, and returns the reply with the number of its receivers. That is 0 at earlier
    /// format levels, where a listener counts only its own subscribers.
    fn send_message(
        &mut self,
        at: Moment,
        command: &[&[u8]],
        fuel: &mut u64,
        batch: &mut Batch,
    ) -> Result<Bytes, Halt> {
        let (message, before) = (Publish::of(words(command)).expect("the command is a message"), *fuel);
        let counts = self.applied_state.has(Feature::ClusterCounts)
            && self.control.subscriber_lists.keys().any(|node| Some(node.0) != message.except);
        let receivers = if counts { count_receivers(&message, &batch.txn, fuel)? } else { 0 };
        self.command_costs.record(command, before - *fuel);
        batch.key_stats.counted_messages += u64::from(receivers > 0);
        let effect = Effect::Message { channel: Blob(message.channel), text: Blob(message.text) };
        batch.add_change(Change { index: at.index, time_ms: at.time_ms, command: Blob(b"PUBLISH"), effect });
        Ok(format!(":{receivers}\r\n").into())
    }
}

/// The rejection of a transaction by its first command that has replied with an error and whose
/// client does not expect it to keep going.
pub(crate) fn rejection_by_reply(ended: &TransactionOutcome, calls: &[Call<'_>]) -> Option<TransactionOutcome> {
    let TransactionOutcome::Done(done) = ended else { return None };
    let fails =
        |(done, call): (&Done, &Call<'_>)| done.reply.starts_with(b"-") && !Context::split(call.command).0.keeps_going;
    let place = done.iter().zip(calls).position(fails)?;
    Some(TransactionOutcome::Rejected(place, String::from_utf8_lossy(done[place].reply[1..].trim_ascii_end()).into()))
}

fn unknown_command() -> Decided {
    (outcome::REJECTED, Response::Rejected("ERR unknown command: a context needs format level 4".to_owned()))
}

fn no_engine() -> Decided {
    (outcome::REJECTED, Response::Rejected("the cluster has no engine yet".to_owned()))
}

fn slices<'a>(blobs: &[Blob<'a>]) -> Vec<&'a [u8]> {
    blobs.iter().map(|blob| blob.0).collect()
}
