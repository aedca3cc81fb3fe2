//! Entries that run the engine for a client: single commands, transactions, and WATCH.
//!
//! Invariant: after an entry, the batch's transaction contains the writes of all its commands if
//! all succeeded, and none otherwise.

use super::batch::{Batch, Decided, Executed, SKIPPED, outcome};
use super::deferral::Refused;
use super::effects::{on_done, watched_hashes};
use super::engines::{Engines, Runner};
use super::full_disks::refuse_growth;
use super::replicated::Replicated;
use crate::command_costs::title;
use crate::control::returns::{Returns, Undo};
use crate::control::{Watchers, overruns};
use crate::halt::Halt;
use crate::reuse::emptied;
use bytes::Bytes;
use outboard_raft::SplitMix64;
use outboard_sandbox::{Call, Done, Failure, Moment, Report, TransactionOutcome, count_receivers};
use outboard_wire::Blob;
use outboard_wire::changes::{Change, Effect};
use outboard_wire::client::{Response, in_transaction};
use outboard_wire::command::{Exceeded, Owner};
use outboard_wire::context::Context;
use outboard_wire::entry_limits::Limit;
use outboard_wire::hooks::{Hook, HookCall};
use outboard_wire::invocation::{Invocation, OwnedInvocation};
use outboard_wire::level::Feature;
use outboard_wire::limits::{FEW_KEYS_MAX, LONG_TRANSACTION_COMMANDS_MAX, TRANSACTION_COMMANDS_MAX};
use outboard_wire::sender::SentLimits;
use outboard_wire::subscribers::Publish;

/// The fuel with which the messages of one entry try patterns to count their receivers.
const PATTERNS_FUEL: u64 = 2_000_000_000;

const NO_CONTEXTS: &str = "ERR unknown command: a context needs format level 4";
pub(super) const NO_ENGINE: &str = "the cluster has no engine yet";
const TOO_MANY_RETURNS: &str = "TRYAGAIN too many clients have not received what they have popped; nothing was changed (see: outboard queues show)";

/// An entry of a client, with what it may change.
pub(super) struct CommandEntry<'a> {
    pub(super) at: Moment,
    pub(super) state: &'a mut Replicated,
    pub(super) engines: &'a mut Engines,
    pub(super) runner: &'a mut Runner,
    pub(super) watchers: &'a mut Watchers,
    pub(super) returns: &'a mut Returns,
    pub(super) batch: &'a mut Batch,
    /// Identifies the connection, or is 0 if the entry does not.
    pub(super) writer: u64,
    /// The fuel that the leader has expected, or 0.
    pub(super) expected_fuel: u64,
}

impl CommandEntry<'_> {
    pub(super) fn command(&mut self, encoded: &[Blob<'_>]) -> Result<Decided, Halt> {
        if self.state.applied.allowance.is_deferring {
            return Ok(SKIPPED);
        }
        let mut slices: Vec<&[u8]> = std::mem::take(&mut self.batch.spare.slices);
        let decided =
            self.run_single(Call { at: self.at, command: Invocation::decode(encoded).as_slices(&mut slices) });
        self.batch.spare.slices = emptied(slices);
        decided
    }

    fn run_single(&mut self, call: Call<'_>) -> Result<Decided, Halt> {
        if call.command.has_context() && !self.has_contexts() {
            return Ok(rejected(NO_CONTEXTS));
        }
        if let Some(error) = self.reject_sender(call.command) {
            return Ok(rejected(error));
        }
        if self.is_message(call.command) {
            let mut fuel = PATTERNS_FUEL;
            return Ok((outcome::REPLY, Response::Reply(self.send_message(call.command, &mut fuel)?)));
        }
        let calls = std::slice::from_ref(&call);
        let Some(ended) = self.run(calls)? else { return Ok(rejected(NO_ENGINE)) };
        Ok(match ended {
            TransactionOutcome::Done(mut all) => {
                let is_open = match self.accept(calls, &all, false)? {
                    Ok(is_open) => is_open,
                    Err(refused) => return Ok(refused),
                };
                let done = all.first_mut().expect("one command has one reply");
                self.on_done(0, &call, done);
                let response = match done.blocked.take() {
                    _ if is_open => {
                        Response::Taken { entry: self.at.index, reply: std::mem::take(&mut done.reply).into() }
                    }
                    Some(blocked) => Response::Blocked(blocked),
                    None => Response::Reply(std::mem::take(&mut done.reply).into()),
                };
                self.engines.active().expect("an engine ran the command").reuse(all);
                (outcome::REPLY, response)
            }
            TransactionOutcome::Rejected(_, text) => rejected(text),
            TransactionOutcome::Failed(_, failure) => self.on_failure(failure, call.command, "")?,
        })
    }

    /// Executes all commands with the same timestamp, or none.
    pub(super) fn transaction(
        &mut self,
        commands: &[Vec<Blob<'_>>],
        watcher: Option<u64>,
        owner: &Owner,
    ) -> Result<Decided, Halt> {
        if self.state.applied.allowance.is_deferring {
            return Ok(SKIPPED);
        }
        let commands_max = match self.state.applied.allowance.limits() {
            Some(limits) => limits.size(Limit::Arguments),
            None if self.has_contexts() => LONG_TRANSACTION_COMMANDS_MAX,
            None => TRANSACTION_COMMANDS_MAX,
        };
        if commands.len() > commands_max || commands.is_empty() && watcher.is_none() {
            let text = format!("a transaction has 1 to {commands_max} commands, or a watcher to check");
            return Ok((outcome::REJECTED, Response::Invalid(text)));
        }
        if watcher.is_some_and(|watcher| !self.watchers.is_intact(watcher, owner, self.at.time_ms)) {
            return Ok((outcome::WATCH_BROKEN, Response::WatchFailed));
        }
        let decided = self.run_transaction(&calls_of(self.at, commands, &mut Vec::new()))?;
        if let Some(watcher) = watcher.filter(|_| decided.0 != outcome::DEFERRED) {
            self.watchers.consume(watcher, owner, self.at.time_ms);
        }
        Ok(decided)
    }

    fn run_transaction(&mut self, all: &[Call<'_>]) -> Result<Decided, Halt> {
        if !self.has_contexts() && all.iter().any(|call| call.command.has_context()) {
            return Ok(rejected(NO_CONTEXTS));
        }
        if let Some(error) = all.iter().find_map(|call| self.reject_sender(call.command)) {
            return Ok(rejected(error));
        }
        // The engine does not know messages. If it fails, another engine may run the commands, so
        // this is decided only once.
        let are_messages: Vec<bool> = all.iter().map(|call| self.is_message(call.command)).collect();
        let (places, calls): (Vec<usize>, Vec<Call<'_>>) =
            all.iter().copied().enumerate().filter(|(place, _)| !are_messages[*place]).unzip();
        let mut ended = TransactionOutcome::Done(Vec::new());
        if !calls.is_empty() || all.is_empty() {
            let Some(ran) = self.run(&calls)? else { return Ok(rejected(NO_ENGINE)) };
            ended = rejection_by_reply(&ran, &calls)
                .inspect(|_| self.engines.discard_writes(&mut self.batch.txn))
                .unwrap_or(ran);
        }
        let location = |place: usize| in_transaction(places.get(place).copied().unwrap_or(place));
        Ok(match ended {
            TransactionOutcome::Done(done) => {
                let is_open = match self.accept(&calls, &done, true)? {
                    Ok(is_open) => is_open,
                    Err(refused) => return Ok(refused),
                };
                let mut done = done.into_iter().enumerate();
                let mut replies = Vec::with_capacity(all.len());
                let mut fuel = PATTERNS_FUEL;
                for (call, is_message) in all.iter().zip(are_messages) {
                    if is_message {
                        replies.push(self.send_message(call.command, &mut fuel)?);
                        continue;
                    }
                    let (number, done) = done.next().expect("each command of the engine has a reply");
                    self.on_done(number, call, &done);
                    replies.push(done.reply.into());
                }
                let entry = self.at.index;
                (
                    outcome::REPLIES,
                    if is_open { Response::TakenAll { entry, replies } } else { Response::Replies(replies) },
                )
            }
            TransactionOutcome::Rejected(place, text) => rejected(text + &location(place)),
            TransactionOutcome::Failed(place, failure) => {
                let command = calls.get(place).map_or(Invocation::plain(&[]), |call| call.command);
                self.on_failure(failure, command, &location(place))?
            }
        })
    }

    /// Keeps the returns of successful commands, and says whether there are any. If the commands are
    /// refused instead, their writes are discarded.
    #[inline(always)]
    fn accept(
        &mut self,
        calls: &[Call<'_>],
        done: &[Done],
        is_transaction: bool,
    ) -> Result<Result<bool, Decided>, Halt> {
        let hands_out = done.iter().any(|done| done.effects.has_returns) && self.is_for_client(calls);
        if hands_out && !self.returns.has_room() {
            self.engines.discard_writes(&mut self.batch.txn);
            return Ok(Err(rejected(TOO_MANY_RETURNS)));
        }
        let job = if self.state.applied.full_disks.is_empty() { None } else { self.repeated_job(calls) };
        let executed = Executed { calls, done, is_transaction, writer: self.writer, hands_out, job };
        if let Some(refused) = refuse_growth(self.state, self.engines, self.batch, executed)? {
            return Ok(Err(refused));
        }
        if hands_out || done.iter().any(|done| done.effects.has_cancels) {
            self.keep_returns(done, hands_out)?;
        }
        Ok(Ok(hands_out))
    }

    /// The number of the job whose id these commands repeat behind their names and keys.
    #[cold]
    fn repeated_job(&mut self, calls: &[Call<'_>]) -> Option<u64> {
        self.returns.job_ids.find(calls.iter().flat_map(|call| call.command.words.iter().skip(2).copied()))
    }

    /// Whether a client gets the replies to these commands, and not a hook of the engine.
    fn is_for_client(&mut self, calls: &[Call<'_>]) -> bool {
        let applier = self.engines.active().expect("an engine ran the command");
        (0..calls.len()).any(|number| applier.spec_of(number).is_some_and(|spec| !spec.is_hook()))
    }

    fn keep_returns(&mut self, done: &[Done], hands_out: bool) -> Result<(), Halt> {
        let cancelling = done.iter().filter(|done| done.effects.has_cancels);
        let cancelled = cancelling.flat_map(|done| done.effects.reports()).filter_map(|report| {
            if let Report::Cancel { database, key } = report { Some((database, key)) } else { None }
        });
        self.returns.cancel(cancelled, &mut self.batch.txn)?;
        let declaring = done.iter().filter(|done| hands_out && done.effects.has_returns);
        let undos = declaring.flat_map(|done| done.effects.reports()).filter_map(|report| {
            if let Report::Return { database, key, command } = report {
                Some(Undo { database, key, command })
            } else {
                None
            }
        });
        Ok(self.returns.declare(self.at.index, undos, &mut self.batch.txn)?)
    }

    /// Counts the overrun of the entry, if it had one. It has taken effect, but those behind it may not.
    #[inline(always)]
    pub(super) fn count_overrun(&mut self) -> Result<(), Halt> {
        self.runner.take_overrun().map_or(Ok(()), |fuel| self.on_overrun(fuel))
    }

    #[cold]
    fn on_overrun(&mut self, fuel: u64) -> Result<(), Halt> {
        if overruns::add(fuel, self.at.time_ms, &mut self.batch.txn)?
            && self.state.applied.allowance.defers_at(self.at.index)
        {
            self.state.change_allowance(self.batch, |allowance| allowance.is_deferring = true)?;
        }
        Ok(())
    }

    /// Takes the place of a write that the leader has refused.
    pub(super) fn refusal(&mut self, watcher: Option<u64>, owner: &Owner, exceeded: &Exceeded) -> Decided {
        if let Some(watcher) = watcher {
            self.watchers.consume(watcher, owner, self.at.time_ms);
        }
        let Exceeded { limit, command, error } = exceeded.clone();
        self.batch.refused.push(Refused { index: self.at.index, limit, command });
        (outcome::FAILED, Response::Failed(error))
    }

    /// Begins to watch keys. If the engine can tell when one of them expires, the watcher ends
    /// then.
    pub(super) fn watch(
        &mut self,
        watcher: Option<u64>,
        owner: &Owner,
        database: u8,
        keys: &[Blob<'_>],
    ) -> Result<Decided, Halt> {
        let mut until_ms = None;
        if self.engines.component().is_some_and(|it| it.manifest().has_context && it.hook(Hook::BeforeWatch).is_some())
        {
            let words = HookCall::BeforeWatch { keys: &Vec::from_iter(keys.iter().map(|key| key.0)) }.words();
            let (command, mut slices) =
                (OwnedInvocation::new(Context { database, ..Context::default() }, words), Vec::new());
            let call = Call { at: self.at, command: command.view().as_slices(&mut slices) };
            // If the engine can't tell, the transaction must not succeed.
            until_ms = Some(0);
            let ended = if keys.len() > FEW_KEYS_MAX { self.run_with_whole_fuel(call) } else { self.run(&[call]) };
            if let Some(TransactionOutcome::Done(done)) = ended? {
                let reply = str::from_utf8(&done[0].reply).ok().and_then(|reply| reply.strip_prefix(':'));
                until_ms = Some(reply.and_then(|number| number.trim_end().parse().ok()).unwrap_or(u64::MAX));
                self.on_done(0, &call, &done[0]);
            }
        }
        let (Moment { index, time_ms, .. }, hashes) = (self.at, watched_hashes(self.watchers, watcher, database, keys));
        Ok((outcome::CONTROL, self.watchers.watch_until(index, watcher, owner, hashes.into_iter(), time_ms, until_ms)))
    }

    fn run(&mut self, calls: &[Call<'_>]) -> Result<Option<TransactionOutcome>, Halt> {
        self.runner.run(self.engines, self.state, calls, self.expected_fuel, self.batch)
    }

    /// Runs a command that cannot be deferred to get a grant: the hook for many watched keys, whose
    /// number bounds the work, or a return.
    pub(super) fn run_with_whole_fuel(&mut self, call: Call<'_>) -> Result<Option<TransactionOutcome>, Halt> {
        let granted = std::mem::replace(&mut self.state.applied.allowance.granted, self.at.index);
        let ended = self.run(&[call]);
        self.state.applied.allowance.granted = granted;
        ended
    }

    pub(super) fn on_done(&mut self, number: usize, call: &Call<'_>, done: &Done) {
        on_done(
            self.engines.active().expect("an engine ran the command"),
            self.watchers,
            number,
            call,
            done,
            self.batch,
        );
    }

    /// The outcome of an entry in which the engine has failed to run `command`. `location` is the
    /// end of the error.
    fn on_failure(&mut self, failure: Failure, command: Invocation<'_>, location: &str) -> Result<Decided, Halt> {
        if self.state.defers(failure) {
            self.state.change_allowance(self.batch, |allowance| allowance.is_deferring = true)?;
            return Ok((outcome::DEFERRED, Response::Overloaded));
        }
        let index = self.at.index;
        self.batch.refused.extend(failure.limit().map(|limit| Refused { index, limit, command: title(command) }));
        let error = failure.error_at(self.state.applied.allowance.limits(), self.state.applied.format_level);
        Ok((outcome::FAILED, Response::Failed(error + location)))
    }

    /// Whether commands can have a context, and transactions can be long. Released programs know
    /// neither, and run no engine that has a context.
    fn has_contexts(&self) -> bool {
        self.state.applied.has(Feature::Contexts)
            || self.engines.component().is_some_and(|it| it.manifest().has_context)
    }

    /// Returns the error for a sender with limits that the engine does not check, or for a sender
    /// of a later format level: released programs take its word for an unknown command.
    #[inline]
    fn reject_sender(&self, command: Invocation<'_>) -> Option<&'static str> {
        let unchecked = |limits: SentLimits<'_>| {
            let engine = self.engines.component();
            let (patterns, rules) = engine.map_or((false, false), |it| (it.checks_patterns(), it.checks_rules()));
            limits.unchecked(command.name(), patterns, rules)
        };
        match command.sender()?.limits {
            Some(SentLimits::Whole(_)) if !self.state.applied.has(Feature::WholeLimits) => {
                Some("ERR unknown command: limits need format level 7")
            }
            Some(limits) if let Some(error) = unchecked(limits) => Some(error),
            _ if !self.state.applied.has(Feature::Senders) => {
                Some("ERR unknown command: a caller needs format level 5")
            }
            Some(_) | None => None,
        }
    }

    /// Whether this is a message for subscribers, which changes no data.
    fn is_message(&self, command: Invocation<'_>) -> bool {
        // With an older format level, there may be nodes that run every command on the engine.
        let needed = |message: Publish<'_>| message.except.map_or(Feature::HostPublish, |_| Feature::ClusterCounts);
        Publish::of(command.words).is_some_and(|message| self.state.applied.has(needed(message)))
            && self.engines.component().is_none_or(|engine| engine.engine_command(b"PUBLISH").is_none())
    }

    /// Sends a message, and returns the reply with the number of its receivers. That is 0 at earlier
    /// format levels, where a listener counts only its own subscribers.
    fn send_message(&mut self, command: Invocation<'_>, fuel: &mut u64) -> Result<Bytes, Halt> {
        let (message, before) = (Publish::of(command.words).expect("the command is a message"), *fuel);
        let counts = self.state.applied.has(Feature::ClusterCounts)
            && self.state.control.subscriber_lists.keys().any(|node| Some(node.0) != message.except);
        let receivers = if counts { count_receivers(&message, &self.batch.txn, fuel)? } else { 0 };
        self.runner.costs.record(command, before - *fuel);
        let effect = Effect::Message { channel: Blob(message.channel), text: Blob(message.text) };
        self.batch.add_change(Change {
            index: self.at.index,
            time_ms: self.at.time_ms,
            command: Blob(b"PUBLISH"),
            effect,
        });
        Ok(format!(":{receivers}\r\n").into())
    }
}

/// Decodes the commands of a transaction. `slices` stores their words.
pub(super) fn calls_of<'a, 'b>(
    at: Moment,
    commands: &'a [Vec<Blob<'_>>],
    slices: &'b mut Vec<Vec<&'a [u8]>>,
) -> Vec<Call<'b>> {
    slices.resize(commands.len(), Vec::new());
    let call = |((place, encoded), slices): ((u64, &'a Vec<Blob<'_>>), &'b mut Vec<&'a [u8]>)| {
        // Each command has its own random seed. The first has the same as a single command.
        let seed = if place == 0 { at.seed } else { SplitMix64::mix(at.seed ^ place) };
        Call { at: Moment { seed, ..at }, command: Invocation::decode(encoded).as_slices(slices) }
    };
    (0..).zip(commands).zip(slices).map(call).collect()
}

/// The rejection of a transaction by its first command that has replied with an error and whose
/// client does not expect it to keep going.
pub(crate) fn rejection_by_reply(ended: &TransactionOutcome, calls: &[Call<'_>]) -> Option<TransactionOutcome> {
    let TransactionOutcome::Done(done) = ended else { return None };
    let fails = |(done, call): (&Done, &Call<'_>)| done.reply.starts_with(b"-") && !call.command.context().keeps_going;
    let place = done.iter().zip(calls).position(fails)?;
    Some(TransactionOutcome::Rejected(place, String::from_utf8_lossy(done[place].reply[1..].trim_ascii_end()).into()))
}

fn rejected(error: impl Into<String>) -> Decided {
    (outcome::REJECTED, Response::Rejected(error.into()))
}
