//! Engine commands: single ones, those that a session deduplicates, and transactions.
//!
//! Invariants: after an entry, the batch's transaction contains the writes of all its commands if
//! all succeeded, and none otherwise. If the session already knows a request, neither the engine
//! nor the tables are used.

use super::StateMachine;
use super::batch::{Batch, outcome};
use crate::control::Lookup;
use crate::error::Halt;
use crate::keys::keys;
use bytes::Bytes;
use outboard_raft::{Index, SplitMix64};
use outboard_sandbox::{Call, Done, Moment, TransactionOutcome, key_hash};
use outboard_wire::Blob;
use outboard_wire::changes::{Change, Effect};
use outboard_wire::client::{Response, in_transaction};
use outboard_wire::command::{Owner, RequestId};
use outboard_wire::limits::TRANSACTION_COMMANDS_MAX;

/// The kind of outcome for the hash chain, and the response.
pub(super) type Decided = (u8, Response);

impl StateMachine {
    pub(super) fn engine_command(
        &mut self,
        at: Moment,
        arguments: &[Blob<'_>],
        batch: &mut Batch,
    ) -> Result<Decided, Halt> {
        let arguments = slices(arguments);
        if self.is_message(&arguments) {
            self.command_costs.record(&arguments, 0);
            batch.add_change(message(at, &arguments));
            return Ok((outcome::REPLY, Response::Reply(NO_SUBSCRIBERS)));
        }
        let Some(ended) = self.run(&[Call { at, command: &arguments }], batch)? else { return Ok(no_engine()) };
        Ok(match ended {
            TransactionOutcome::Done(done) => {
                if let Some(refused) = self.refuse_growth(batch)? {
                    return Ok(refused);
                }
                let Done { reply, wrote, changed } = done.into_iter().next().expect("one command has one reply");
                if wrote {
                    self.on_written(at, &arguments, changed, batch);
                }
                (outcome::REPLY, Response::Reply(reply.into()))
            }
            TransactionOutcome::Rejected(_, text) => (outcome::REJECTED, Response::Rejected(text)),
            TransactionOutcome::Failed(_, failure) => (outcome::FAILED, Response::Failed(failure.to_string())),
        })
    }

    /// Executes a request if its session does not know it yet, and stores the outcome in the
    /// session.
    pub(super) fn once(
        &mut self,
        id: RequestId,
        owner: &Owner,
        run: impl FnOnce(&mut StateMachine) -> Result<Decided, Halt>,
    ) -> Result<Decided, Halt> {
        match self.sessions.on_request(id, owner, self.applied_state.time_ms) {
            Lookup::Answered(response) => Ok((outcome::ANSWERED, response)),
            Lookup::First => {
                let (kind, response) = run(self)?;
                self.sessions.store_reply(id, owner, self.applied_state.time_ms, &response);
                Ok((kind, response))
            }
        }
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
        if commands.len() > TRANSACTION_COMMANDS_MAX || commands.is_empty() && watcher.is_none() {
            let text = format!("a transaction has 1 to {TRANSACTION_COMMANDS_MAX} commands, or a watcher to check");
            return Ok((outcome::REJECTED, Response::Invalid(text)));
        }
        if watcher.is_some_and(|watcher| !self.watchers.consume(watcher, owner, self.applied_state.time_ms)) {
            return Ok((outcome::WATCH_BROKEN, Response::WatchFailed));
        }
        let commands: Vec<Vec<&[u8]>> = commands.iter().map(|command| slices(command)).collect();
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
            ended
        };
        let place_of = |place: usize| places.get(place).copied().unwrap_or(place);
        Ok(match ended {
            TransactionOutcome::Done(done) => {
                if let Some(refused) = self.refuse_growth(batch)? {
                    return Ok(refused);
                }
                let mut done = done.into_iter();
                let mut replies = Vec::with_capacity(commands.len());
                for (command, is_message) in commands.iter().zip(are_messages) {
                    if is_message {
                        self.command_costs.record(command, 0);
                        batch.add_change(message(at, command));
                        replies.push(NO_SUBSCRIBERS);
                        continue;
                    }
                    let Done { reply, wrote, changed } = done.next().expect("each command of the engine has a reply");
                    if wrote {
                        self.on_written(at, command, changed, batch);
                    }
                    replies.push(reply.into());
                }
                (outcome::REPLIES, Response::Replies(replies))
            }
            TransactionOutcome::Rejected(place, text) => {
                (outcome::REJECTED, Response::Rejected(format!("{text}{}", in_transaction(place_of(place)))))
            }
            TransactionOutcome::Failed(place, failure) => {
                (outcome::FAILED, Response::Failed(format!("{failure}{}", in_transaction(place_of(place)))))
            }
        })
    }

    pub(super) fn watch(&mut self, index: Index, watcher: Option<u64>, owner: &Owner, keys: &[Blob<'_>]) -> Response {
        self.watchers.watch(index.0, watcher, owner, keys.iter().map(|key| key.0), self.applied_state.time_ms)
    }

    /// Whether this is a message for subscribers, which changes no data.
    fn is_message(&self, command: &[&[u8]]) -> bool {
        // With an older format level, there may be nodes that run every command on the engine.
        self.applied_state.format_level >= 3
            && matches!(command, [name, _, _] if name.eq_ignore_ascii_case(b"PUBLISH"))
            && self.applier.as_ref().is_none_or(|applier| applier.component().engine_command(b"PUBLISH").is_none())
    }

    /// Breaks the watchers of all keys that a command may have written, and records the change for
    /// clients that follow the changes. The keys are those among its arguments and those that it
    /// has reported as changed. If there are neither, it may have written any key.
    pub(super) fn on_written(
        &mut self,
        at: Moment,
        arguments: &[&[u8]],
        reported: Option<Vec<Bytes>>,
        batch: &mut Batch,
    ) {
        let applier = self.applier.as_ref().expect("an engine ran the command");
        let spec = arguments.first().and_then(|name| applier.component().engine_command(name));
        let positions = spec.map(|spec| &spec.keys).filter(|keys| keys.first != 0);
        let is_any = reported.as_ref().is_none_or(|reported| positions.is_none() && reported.is_empty());
        let mut changed: Vec<Blob<'_>> = reported.iter().flatten().map(|key| Blob(key)).collect();
        if let Some(positions) = positions {
            changed.extend(keys(positions, arguments).map(|key| Blob(key)));
        }
        if !self.watchers.is_idle() {
            if is_any {
                self.watchers.on_write_anywhere();
            }
            changed.iter().for_each(|key| self.watchers.on_write(key_hash(key.0)));
        }
        let command = spec.map_or(&b""[..], |spec| spec.name.as_bytes());
        let effect = if is_any { Effect::AnyKey } else { Effect::Keys(changed) };
        let command = Blob(command);
        batch.add_change(Change { index: at.index, time_ms: at.time_ms, command, effect });
    }
}

/// The reply to PUBLISH. The node does not know the subscribers; a listener on it replaces the
/// number with that of its own subscribers.
const NO_SUBSCRIBERS: Bytes = Bytes::from_static(b":0\r\n");

/// The message that a PUBLISH sends.
fn message<'a>(at: Moment, command: &[&'a [u8]]) -> Change<Blob<'a>> {
    let [channel, text] = [1, 2].map(|place| Blob(command[place]));
    let command = Blob(b"PUBLISH");
    Change { index: at.index, time_ms: at.time_ms, command, effect: Effect::Message { channel, text } }
}

fn no_engine() -> Decided {
    (outcome::REJECTED, Response::Rejected("the cluster has no engine yet".to_owned()))
}

fn slices<'a>(blobs: &[Blob<'a>]) -> Vec<&'a [u8]> {
    blobs.iter().map(|blob| blob.0).collect()
}
