//! MULTI, EXEC, DISCARD, WATCH and UNWATCH on one connection.
//!
//! The queued commands go to the node as one log entry, so they are executed atomically. Commands
//! of the listener among them are answered when the engine's replies arrive, in their places. WATCH
//! registers the keys in the replicated state. Whether they have changed is thus decided where the
//! transaction is applied, even if another node has become the leader.
//!
//! Difference from Redis: if the engine rejects a command, the whole transaction is rolled back
//! (EXECABORT), unless [`Options::keeps_going`](crate::Options::keeps_going) is set.

use super::Connection;
use super::replies::{ReplyKind, failure};
use crate::commands::answer::{CommandContext, answer, selected};
use crate::commands::builtin::LocalCommand;
use crate::commands::{Commands, ParsedCommand};
use crate::listener_state::ListenerState;
use crate::pipeline::Concurrency;
use crate::session::{Queue, QueueError, QueuedCommand, Watch};
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::client::{RequestBody, Response, TransactionRequest, UpdateRequest};
use outboard_wire::gateway::Submission;
use std::rc::Rc;

/// The commands of a transaction in progress, in order.
#[derive(Debug)]
pub(super) struct TransactionPlan(Vec<Step>);

/// One command of the transaction.
#[derive(Debug)]
enum Step {
    /// The next reply of the engine.
    Engine,
    /// The next reply of the engine, which is to a PUBLISH with this many receivers.
    Publish(usize),
    /// A command that the listener answers.
    Builtin(LocalCommand, Vec<Bytes>),
}

const ABORTED: &[u8] = b"EXECABORT Transaction discarded because of previous errors.";

/// Returns which other commands may be in progress during the EXEC of these commands.
pub(super) fn exec_concurrency(queue: &Queue) -> Concurrency {
    match (queue.is_aborted, queue.selects) {
        (true, _) => Concurrency::Any,
        // The database of later commands depends on the result.
        (false, true) => Concurrency::Alone,
        (false, false) => Concurrency::Write,
    }
}

impl Connection {
    pub(super) fn multi(&mut self, listener: &ListenerState) {
        if self.session.transaction.is_some() {
            return self.reply_harmless_error(b"ERR MULTI calls can not be nested", listener);
        }
        self.session.transaction = Some(Queue::new());
        self.reply_now(|out, protocol| Writer::new(out, protocol).ok());
    }

    /// Adds a command between MULTI and EXEC.
    pub(super) fn queue(&mut self, command: QueuedCommand, listener: &ListenerState) {
        let queue = self.session.transaction.as_mut().expect("commands are queued only in a transaction");
        let limits = listener.known_commands().limits;
        match queue.push(command, &limits) {
            Ok(()) => self.reply_now(|out, protocol| Writer::new(out, protocol).simple("QUEUED")),
            Err(QueueError::Limit(how)) => self.reply_error(listener.refusal(how).as_bytes(), listener),
            Err(error) => self.reply_error(error.to_string().as_bytes(), listener),
        }
    }

    pub(super) fn discard(&mut self, listener: &ListenerState, requests: &mut Vec<Submission>) {
        if self.session.transaction.take().is_none() {
            return self.reply_error(b"ERR DISCARD without MULTI", listener);
        }
        self.clear_watch(listener, requests);
        self.reply_now(|out, protocol| Writer::new(out, protocol).ok());
    }

    /// Aborts the transaction because EXEC itself was refused.
    pub(super) fn abort(&mut self, error: &[u8], listener: &ListenerState, requests: &mut Vec<Submission>) {
        if self.session.transaction.take().is_some() {
            self.clear_watch(listener, requests);
        }
        let error = error.strip_prefix(b"ERR ").unwrap_or(error);
        self.reply_error(&[b"EXECABORT Transaction discarded because of: ", error].concat(), listener);
    }

    pub(super) fn exec(&mut self, commands: &Commands, listener: &Rc<ListenerState>, requests: &mut Vec<Submission>) {
        let Some(queue) = self.session.transaction.take() else {
            return self.reply_error(b"ERR EXEC without MULTI", listener);
        };
        if queue.is_aborted {
            self.clear_watch(listener, requests);
            return self.reply_error(ABORTED, listener);
        }
        let concurrency = exec_concurrency(&queue);
        // The session changes its database only if the transaction succeeds.
        let mut database = self.session.database;
        let mut engine = Vec::new();
        let mut steps = Vec::with_capacity(queue.commands.len());
        for command in queue.commands {
            steps.push(match command {
                QueuedCommand::Builtin(builtin, arguments) => {
                    if builtin == LocalCommand::Select {
                        database = selected(&arguments[1], commands).unwrap_or(database);
                    }
                    Step::Builtin(builtin, arguments)
                }
                QueuedCommand::Publish(arguments, receivers) => {
                    engine.push(arguments);
                    Step::Publish(receivers)
                }
                QueuedCommand::Engine(arguments) => {
                    if self.session.caches_reads()
                        && let ParsedCommand::Engine { place, .. } = commands.parse_command(arguments.clone())
                    {
                        self.track(place, &arguments, commands, listener);
                    }
                    engine.push(self.context(database, commands, listener).attach(arguments));
                    Step::Engine
                }
            });
        }
        let plan = TransactionPlan(steps);
        if self.session.watch == Watch::Broken {
            self.session.watch = Watch::None;
            return self.reply_now(|out, protocol| Writer::new(out, protocol).nil_array());
        }
        // Even without commands for the engine, the node has to check whether a watched key was
        // written.
        if engine.is_empty() && self.session.watch == Watch::None {
            let mut reply = Vec::new();
            Writer::new(&mut reply, self.session.protocol).array(plan.0.len());
            plan.0.into_iter().for_each(|step| self.write_step(step, commands, listener, &mut reply));
            return self.reply_now(|out, _| out.extend_from_slice(&reply));
        }
        // The watcher ends with the transaction, whatever the result is.
        let watcher = match std::mem::take(&mut self.session.watch) {
            Watch::By(watcher) => Some(watcher),
            Watch::None | Watch::Broken => None,
        };
        let body = RequestBody::Transaction(TransactionRequest { commands: engine, watcher, id: None });
        self.send_request(body, ReplyKind::Transaction(plan), concurrency, listener, requests);
    }

    pub(super) fn write_transaction(&mut self, plan: TransactionPlan, response: Response, listener: &ListenerState) {
        match response {
            Response::Replies(replies) => self.write_transaction_replies(plan, replies, listener),
            Response::WatchFailed => self.write_reply(|writer| writer.nil_array()),
            response @ (Response::Rejected(_) | Response::Failed(_)) => {
                let why = failure(&response, listener);
                let why = why.strip_prefix("ERR ").unwrap_or(&why);
                self.write_error(&format!("EXECABORT Transaction discarded because of: {why}"), listener);
            }
            // These errors do not say that the transaction was aborted, because it may have been
            // applied or can be retried.
            response @ (Response::NotDone(_)
            | Response::Overloaded
            | Response::Unknown(_)
            | Response::Invalid(_)
            | Response::Reply(_)
            | Response::Status(_)
            | Response::NodeStatus(_)
            | Response::Engines(_)
            | Response::EngineChanges(_)
            | Response::EngineCommands(_)
            | Response::EngineConverting(_)
            | Response::Upgraded(_)
            | Response::UpgradeRefused(_)
            | Response::Transferred { .. }
            | Response::Done
            | Response::Watching { .. }
            | Response::SessionOpened { .. }
            | Response::SessionExpired
            | Response::ReplyEvicted
            | Response::Members(_)
            | Response::Enrolled(_)
            | Response::EnrolRefused(_)
            | Response::ChangeRefused { .. }
            | Response::AccessLists(_)
            | Response::Forbidden(_)
            | Response::Changes(_)
            | Response::LogTime(_)
            | Response::ChangesGone { .. }
            | Response::Blocked(_)
            | Response::Turn(_)
            | Response::Reports(_)
            | Response::Limits(_)
            | Response::Certificate { .. }) => self.write_failure(&response, listener),
        }
    }

    fn write_transaction_replies(
        &mut self,
        TransactionPlan(steps): TransactionPlan,
        replies: Vec<Bytes>,
        listener: &ListenerState,
    ) {
        let asked = steps.iter().filter(|step| !matches!(step, Step::Builtin(..))).count();
        if asked != replies.len() {
            tracing::error!(asked, answered = replies.len(), "the replies of a transaction do not match its commands");
            let error = "UNKNOWN the transaction was executed, but its replies do not match its commands";
            return self.write_reply(|writer| writer.error(error));
        }
        let commands = listener.commands();
        let mut replies = replies.into_iter();
        let mut reply = Vec::new();
        self.write_reply(|writer| writer.array(steps.len()));
        for step in steps {
            let mut next = || replies.next().expect("the number of replies was checked above");
            match step {
                Step::Engine => self.write_value(next(), listener),
                Step::Publish(receivers) => self.write_published(receivers, next(), listener),
                Step::Builtin(..) => {
                    self.write_step(step, &commands, listener, &mut reply);
                    self.output.small().append(&mut reply);
                }
            }
        }
    }

    /// Answers a command of the listener in its place.
    fn write_step(&mut self, step: Step, commands: &Commands, listener: &ListenerState, out: &mut Vec<u8>) {
        if let Step::Builtin(builtin, arguments) = step {
            let mut context = CommandContext { listener, commands, session: &mut self.session, info: &self.info };
            answer(builtin, &arguments, &mut context, out);
        }
    }

    pub(super) fn watch(&mut self, arguments: Vec<Bytes>, listener: &ListenerState, requests: &mut Vec<Submission>) {
        if self.session.transaction.is_some() {
            return self.reply_harmless_error(b"ERR WATCH inside MULTI is not allowed", listener);
        }
        let watcher = match self.session.watch {
            Watch::By(watcher) => Some(watcher),
            Watch::None => None,
            // Another WATCH does not end this state; EXEC, DISCARD, UNWATCH and RESET do.
            Watch::Broken => return self.reply_now(|out, protocol| Writer::new(out, protocol).ok()),
        };
        let keys = arguments[1..].to_vec();
        let body = RequestBody::Update(match self.session.database {
            0 => UpdateRequest::Watch { watcher, keys },
            database => UpdateRequest::WatchIn { database, watcher, keys },
        });
        self.send_request(body, ReplyKind::Watch, Concurrency::Alone, listener, requests);
    }

    pub(super) fn write_watch(
        &mut self,
        response: &Response,
        listener: &ListenerState,
        requests: &mut Vec<Submission>,
    ) {
        if let Response::Watching { watcher } = response {
            self.session.watch = Watch::By(*watcher);
            return self.write_reply(|writer| writer.ok());
        }
        // A client that ignores this error must not be able to execute its transaction.
        self.clear_watch(listener, requests);
        self.session.watch = Watch::Broken;
        self.write_read_failure(response, listener);
    }

    /// Ends the watch, if there is one.
    pub(super) fn clear_watch(&mut self, listener: &ListenerState, requests: &mut Vec<Submission>) {
        if let Watch::By(watcher) = std::mem::take(&mut self.session.watch) {
            listener.unwatch(watcher, requests);
        }
    }
}
