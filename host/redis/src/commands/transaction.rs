//! MULTI, EXEC, DISCARD, WATCH and UNWATCH.
//!
//! The queued commands go to the node as one log entry, so they are executed atomically. Commands
//! of the listener among them are answered when the engine's replies arrive, in their places. WATCH
//! registers the keys in the replicated state. Whether they have changed is thus decided where the
//! transaction is applied, even if another node has become the leader.
//!
//! Difference from Redis: if the engine rejects a command, the whole transaction is rolled back
//! (EXECABORT), unless [`Options::keeps_going`](crate::Options::keeps_going) is set.

use super::call::Call;
use super::consult::Consultation;
use super::errors::failure;
use super::execute::answer;
use super::expected::ReplyKind;
use super::respond::{write_failure, write_published, write_read_failure, write_value};
use super::spec::{Handler, Question, Spec};
use super::table::ParsedCommand;
use super::{client, guards, permission, pubsub, tracking};
use crate::features::transaction::{Queue, QueueError, Queueable, QueuedCommand, Watch};
use crate::replies::admission::Concurrency;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::client::{RequestBody, Response, TransactionRequest, UpdateRequest};

/// The commands of a transaction in progress, in order.
#[derive(Debug)]
pub(crate) struct TransactionPlan(Vec<Step>);

/// One command of the transaction.
#[derive(Debug)]
enum Step {
    /// The next reply of the engine.
    Engine,
    /// The next reply of the engine, which is to a PUBLISH with this many receivers.
    Publish(usize),
    /// A command that the listener answers with the next reply of the engine.
    Consulted(Consultation),
    /// A command that the listener answers.
    Builtin(&'static Spec, Vec<Bytes>),
}

const ABORTED: &[u8] = b"EXECABORT Transaction discarded because of previous errors.";

pub(super) fn multi(call: &mut Call<'_>, _: Vec<Bytes>) {
    if call.session.transaction.is_some() {
        return call.reply_harmless_error(b"ERR MULTI calls can not be nested");
    }
    let patterns_bytes = call.session.patterns.as_ref().map_or(0, |patterns| patterns.as_bytes().len());
    // A short name fits into what the queue counts for keeping each word.
    let name_bytes = call.session.user.as_ref().map_or(0, |name| name.len().saturating_sub(size_of::<Bytes>() / 2));
    call.session.transaction.insert(Queue::new()).sender_bytes = patterns_bytes + name_bytes;
    call.reply(|writer| writer.ok());
}

/// Adds a command between MULTI and EXEC.
pub(super) fn queue(call: &mut Call<'_>, command: QueuedCommand<&'static Spec>) {
    let refusal = if let QueuedCommand::Engine(arguments) = &command { call.refusal_for(&arguments[0]) } else { None };
    let queue = call.session.transaction.as_mut().expect("commands are queued only in a transaction");
    if let Some(refusal) = refusal {
        queue.add_bytes(guards::rules(refusal, None).len());
    }
    if let (Some(rules), QueuedCommand::Engine(arguments)) = (&call.session.rules, &command)
        && permission::runs_script(&arguments[0])
    {
        queue.add_bytes(rules.as_bytes().len());
    }
    match queue.push(command, &call.commands.limits) {
        Ok(()) => call.reply(|writer| writer.simple("QUEUED")),
        Err(QueueError::Limit(how)) => call.reply_error(call.commands.refusal(how, call.listener).as_bytes()),
        Err(error) => call.reply_error(error.to_string().as_bytes()),
    }
}

pub(super) fn discard(call: &mut Call<'_>, _: Vec<Bytes>) {
    if call.session.transaction.take().is_none() {
        return call.reply_error(b"ERR DISCARD without MULTI");
    }
    clear_watch(call);
    call.reply(|writer| writer.ok());
}

/// Aborts the transaction because EXEC itself was refused.
pub(super) fn abort(call: &mut Call<'_>, error: &[u8]) {
    if call.session.transaction.take().is_some() {
        clear_watch(call);
    }
    let error = error.strip_prefix(b"ERR ").unwrap_or(error);
    call.reply_error(&[b"EXECABORT Transaction discarded because of: ", error].concat());
}

pub(super) fn exec(call: &mut Call<'_>, _: Vec<Bytes>) {
    let Some(queue) = call.session.transaction.take() else {
        return call.reply_error(b"ERR EXEC without MULTI");
    };
    if queue.is_aborted {
        clear_watch(call);
        return call.reply_error(ABORTED);
    }
    if let Err(error) = check_again(call, &queue).and_then(|()| check_guards(call, &queue)) {
        clear_watch(call);
        return abort(call, error.as_bytes());
    }
    let concurrency = queue.concurrency();
    // The session changes its database only if the transaction succeeds.
    let mut database = call.session.database;
    let mut engine = Vec::new();
    let mut steps = Vec::with_capacity(queue.commands.len());
    for command in queue.commands {
        steps.push(match command {
            QueuedCommand::Builtin(builtin, arguments) => {
                if builtin.selects() {
                    database = client::selected(&arguments[1], call.commands).unwrap_or(database);
                }
                if let Some(Handler::Consult(ask, answer)) = builtin.handler
                    && let Some(Question { command, need }) = ask(call, &arguments)
                {
                    engine.push(command);
                    Step::Consulted(Consultation { answer, arguments, need })
                } else {
                    Step::Builtin(builtin, arguments)
                }
            }
            QueuedCommand::Publish(arguments, receivers) => {
                engine.push(pubsub::with_caller(call, arguments));
                Step::Publish(receivers)
            }
            QueuedCommand::Engine(arguments) => {
                if call.session.caches_reads()
                    && let ParsedCommand::Engine { place, .. } = call.commands.parse_command(arguments.clone())
                {
                    tracking::track(call, place, &arguments);
                }
                engine.push(call.attach(call.context(database), arguments));
                Step::Engine
            }
        });
    }
    let plan = TransactionPlan(steps);
    if call.session.watch == Watch::Broken {
        call.session.watch = Watch::None;
        return call.reply(|writer| writer.nil_array());
    }
    // Even without commands for the engine, the node has to check whether a watched key was
    // written.
    if engine.is_empty() && call.session.watch == Watch::None {
        let mut reply = Vec::new();
        Writer::new(&mut reply, call.session.protocol).array(plan.0.len());
        plan.0.into_iter().for_each(|step| write_step(call, step, &mut reply));
        return call.reply(|writer| writer.raw(&reply));
    }
    // The watcher ends with the transaction, whatever the result is.
    let watcher = match std::mem::take(&mut call.session.watch) {
        Watch::By(watcher) => Some(watcher),
        Watch::None | Watch::Broken => None,
    };
    let body = RequestBody::Transaction(TransactionRequest { commands: engine, watcher, id: None });
    call.send_request(body, ReplyKind::Transaction(plan), concurrency);
}

/// Checks the rules of queued commands, and their key patterns unless the engine does. It may have
/// replaced one for which they were allowed.
fn check_again(call: &Call<'_>, queue: &Queue<&'static Spec>) -> Result<(), String> {
    if call.session.rules.is_none() && (call.session.patterns.is_none() || call.commands.checks_patterns()) {
        return Ok(());
    }
    queue.commands.iter().try_for_each(|command| match command {
        QueuedCommand::Engine(arguments) => permission::check_engine(call.session, call.commands, false, arguments),
        QueuedCommand::Builtin(..) | QueuedCommand::Publish(..) => Ok(()),
    })
}

/// Checks the queued writes, because a refusal may have begun since they arrived.
fn check_guards(call: &Call<'_>, queue: &Queue<&'static Spec>) -> Result<(), String> {
    let Some(refusal) = call.listener.refusal(call.now) else { return Ok(()) };
    queue.commands.iter().try_for_each(|command| match command {
        QueuedCommand::Engine(arguments) => Ok(guards::check(refusal, call.commands, arguments)?),
        QueuedCommand::Builtin(..) | QueuedCommand::Publish(..) => Ok(()),
    })
}

pub(super) fn write_exec(call: &mut Call<'_>, plan: TransactionPlan, response: Response) {
    match response {
        Response::Replies(replies) => write_replies(call, plan, replies),
        Response::WatchFailed => call.write(|writer| writer.nil_array()),
        response @ (Response::Rejected(_) | Response::Failed(_)) => {
            let why = failure(&response, call.listener);
            let why = why.strip_prefix("ERR ").unwrap_or(&why);
            call.write_error(&format!("EXECABORT Transaction discarded because of: {why}"));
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
        | Response::EngineLogs(_)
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
        | Response::HousekeepingFaults(_)
        | Response::MemberFaults(_)
        | Response::Reports(_)
        | Response::Limits(_)
        | Response::Certificate { .. }) => write_failure(call, &response),
    }
}

fn write_replies(call: &mut Call<'_>, TransactionPlan(steps): TransactionPlan, replies: Vec<Bytes>) {
    let asked = steps.iter().filter(|step| !matches!(step, Step::Builtin(..))).count();
    if asked != replies.len() {
        tracing::error!(asked, answered = replies.len(), "the replies of a transaction do not match its commands");
        let error = "UNKNOWN the transaction was executed, but its replies do not match its commands";
        return call.write(|writer| writer.error(error));
    }
    let mut replies = replies.into_iter();
    let mut reply = Vec::new();
    call.write(|writer| writer.array(steps.len()));
    for step in steps {
        let mut next = || replies.next().expect("the number of replies was checked above");
        match step {
            Step::Engine => write_value(call, next()),
            Step::Publish(receivers) => write_published(call, receivers, next()),
            Step::Consulted(consultation) => consultation.write(call, Some(next())),
            Step::Builtin(..) => {
                write_step(call, step, &mut reply);
                call.replies.output.small().append(&mut reply);
            }
        }
    }
}

pub(super) fn watch(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    if call.session.transaction.is_some() {
        return call.reply_harmless_error(b"ERR WATCH inside MULTI is not allowed");
    }
    let watcher = match call.session.watch {
        Watch::By(watcher) => Some(watcher),
        Watch::None => None,
        // Another WATCH does not end this state; EXEC, DISCARD, UNWATCH and RESET do.
        Watch::Broken => return call.reply(|writer| writer.ok()),
    };
    let keys = arguments[1..].to_vec();
    let body = RequestBody::Update(match call.session.database {
        0 => UpdateRequest::Watch { watcher, keys },
        database => UpdateRequest::WatchIn { database, watcher, keys },
    });
    call.send_request(body, ReplyKind::Watch, Concurrency::Alone);
}

pub(super) fn write_watch(call: &mut Call<'_>, response: &Response) {
    if let Response::Watching { watcher } = response {
        call.session.watch = Watch::By(*watcher);
        return call.write(|writer| writer.ok());
    }
    // A client that ignores this error must not be able to execute its transaction.
    break_watch(call);
    write_read_failure(call, response);
}

/// Ends the watch, if there is one.
pub(super) fn clear_watch(call: &mut Call<'_>) {
    if let Watch::By(watcher) = std::mem::take(&mut call.session.watch) {
        call.listener.unwatch(watcher, call.requests);
    }
}

/// Answers UNWATCH outside of a transaction. Within one, EXEC ends the watch.
pub(super) fn unwatch(call: &mut Call<'_>, _: Vec<Bytes>) {
    clear_watch(call);
    call.reply(|writer| writer.ok());
}

/// Makes the next EXEC do nothing, because its keys may have changed unnoticed.
pub(super) fn break_watch(call: &mut Call<'_>) {
    clear_watch(call);
    call.session.watch = Watch::Broken;
}

/// Answers a command of the listener in its place.
fn write_step(call: &mut Call<'_>, step: Step, out: &mut Vec<u8>) {
    if let Step::Builtin(spec, arguments) = step {
        let protocol = call.session.protocol;
        answer(call, spec, &arguments, &mut Writer::new(out, protocol));
    }
}
