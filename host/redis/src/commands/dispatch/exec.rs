//! EXEC: the queued commands go to the node as one log entry, so they are executed atomically.
//! Commands of the listener among them are answered when the engine's replies arrive, in their
//! places.
//!
//! Difference from Redis: if the engine rejects a command, the whole transaction is rolled back
//! (EXECABORT), unless [`Options::keeps_going`](crate::Options::keeps_going) is set.

use super::answer::{answer, write_deferred};
use crate::commands::context::call::Call;
use crate::commands::context::errors::failure;
use crate::commands::context::expected::{Deferred, ReplyKind, Step};
use crate::commands::context::{script_reads, sender};
use crate::commands::engine::guards;
use crate::commands::handlers::transaction::{abort, clear_watch};
use crate::commands::handlers::{client, login, pubsub, surveys, tracking};
use crate::commands::permission;
use crate::commands::spec::Handler;
use crate::commands::table::builtins::row;
use crate::features::subscriptions::survey::Surveys;
use crate::features::transaction::{Queue, QueuedBuiltin, QueuedCommand, Watch};
use bytes::Bytes;
use outboard_wire::client::{RequestBody, Response, TransactionRequest};
use outboard_wire::permission::check_message;

const ABORTED: &[u8] = b"EXECABORT Transaction discarded because of previous errors.";

/// Returns whether EXEC has to wait for the replies to the transaction's PUBSUB commands, and asks for
/// them.
pub(super) fn awaits_surveys(call: &mut Call<'_>) -> bool {
    let queued = call.session.transaction.iter().filter(|it| it.surveyed.is_none()).flat_map(|it| &it.commands);
    let survey = |command: &QueuedCommand| {
        let QueuedCommand::Builtin(builtin, words) = command else { return None };
        if let Some(Handler::Survey(parse)) = row(builtin.name).handler { Some(parse(call, words)) } else { None }
    };
    let all: Vec<_> = queued.filter_map(survey).collect();
    let is_due = !all.is_empty();
    if is_due && call.replies.admission.is_idle() {
        surveys::start(call, Surveys::OfTransaction(all), 0);
    }
    is_due
}

pub(super) fn exec(call: &mut Call<'_>) {
    let Some(mut queue) = call.session.transaction.take() else {
        return call.reply_error(b"ERR EXEC without MULTI");
    };
    if queue.is_aborted {
        clear_watch(call);
        return call.reply_error(ABORTED);
    }
    let mut surveyed = match check_again(call, &queue).and(queue.surveyed.take().transpose()) {
        Ok(replies) => replies.into_iter().flatten(),
        Err(error) => {
            clear_watch(call);
            return abort(call, error.as_bytes());
        }
    };
    let concurrency = queue.concurrency();
    // The session changes its database only if the transaction succeeds.
    let mut database = call.session.database;
    let mut engine = Vec::new();
    let mut steps = Vec::with_capacity(queue.commands.len());
    for command in queue.commands {
        steps.push(match command {
            QueuedCommand::Builtin(QueuedBuiltin { name, selects, .. }, arguments) => {
                if selects {
                    database = client::selected(&arguments[1], call.commands).unwrap_or(database);
                }
                if let Some(Handler::Consult(ask, _)) = row(name).handler
                    && let Some(question) = ask(call, &arguments)
                {
                    engine.push(question.command);
                    Step::Consulted(Deferred { name, arguments })
                } else if let Some(Handler::Survey(_)) = row(name).handler {
                    Step::Surveyed(surveyed.next().expect("EXEC has waited for a reply to each PUBSUB"))
                } else {
                    Step::Builtin(Deferred { name, arguments })
                }
            }
            QueuedCommand::Publish(arguments, receivers) => {
                let (command, receivers) = pubsub::for_node(call, arguments, receivers);
                engine.push(command);
                Step::Publish(receivers)
            }
            QueuedCommand::Engine(mut arguments) => {
                if call.session.caches_reads()
                    && let Some((place, _)) = call.commands.spec_of(&arguments)
                {
                    tracking::track(call, place, &mut arguments);
                }
                engine.push(sender::invocation(call, call.context(database), arguments));
                Step::Engine
            }
        });
    }
    if call.session.watch == Watch::Broken {
        call.session.watch = Watch::None;
        return call.reply(|writer| writer.nil_array());
    }
    // Even without commands for the engine, the node has to check whether a watched key was
    // written.
    if engine.is_empty() && call.session.watch == Watch::None {
        return call.reply_with(|call, writer| {
            writer.array(steps.len());
            for step in steps {
                if let Step::Builtin(Deferred { name, arguments }) = step {
                    answer(call, row(name), &arguments, None, writer);
                } else if let Step::Surveyed(reply) = step {
                    writer.raw(&reply);
                }
            }
        });
    }
    // The watcher ends with the transaction, whatever the result is.
    let watcher = match call.session.take_watch() {
        Watch::By(watcher) => Some(watcher),
        Watch::None | Watch::Broken => None,
    };
    let body = RequestBody::Transaction(TransactionRequest::new(engine, watcher));
    call.send_request(body, ReplyKind::Transaction(steps), concurrency);
}

/// Checks the queued commands again. Since they arrived, another engine may have replaced the one
/// for which they were allowed, the user's rights may have changed, or a refusal of writes may have
/// begun.
fn check_again(call: &Call<'_>, queue: &Queue) -> Result<(), String> {
    let (session, commands) = (&*call.session, call.commands);
    if let Some(user) = session.user.as_ref().filter(|user| session.has_new_rights || !user.rights.are_none()) {
        let check = |command: &QueuedCommand| match command {
            QueuedCommand::Builtin(builtin, words) => {
                permission::check_builtin(user, commands, row(builtin.name), words)
            }
            QueuedCommand::Publish(words, _) => check_message(&user.name, &user.rights, &words[1]),
            QueuedCommand::Engine(words) => permission::check_engine(user, commands, words),
        };
        queue.commands.iter().try_for_each(check).map_err(|denial| login::deny(call, *denial))?;
    }
    let Some(refusal) = call.listener.refusal(call.now) else { return Ok(()) };
    Ok(queue.of_engine().try_for_each(|words| guards::check(refusal, call.commands, words))?)
}

pub(super) fn write_exec(call: &mut Call<'_>, steps: Vec<Step>, response: Response) {
    if let Response::Replies(replies) = response {
        write_replies(call, steps, replies);
    } else if let Response::WatchFailed = response {
        call.write(|writer| writer.nil_array());
    } else if let Response::Rejected(_) | Response::Failed(_) = response {
        let why = failure(&response, &*call.listener.backend);
        let why = why.strip_prefix("ERR ").unwrap_or(&why);
        call.write_error(&format!("EXECABORT Transaction discarded because of: {why}"));
    } else {
        // The other errors do not say that the transaction was aborted, because it may have been
        // applied or can be retried.
        call.write_failure(&response);
    }
}

fn write_replies(call: &mut Call<'_>, steps: Vec<Step>, replies: Vec<Bytes>) {
    let asked = steps.iter().filter(|step| !matches!(step, Step::Builtin(..) | Step::Surveyed(_))).count();
    if asked != replies.len() {
        tracing::error!(asked, answered = replies.len(), "the replies of a transaction do not match its commands");
        let error = "UNKNOWN the transaction was executed, but its replies do not match its commands";
        return call.write(|writer| writer.error(error));
    }
    let mut replies = replies.into_iter();
    call.write(|writer| writer.array(steps.len()));
    for step in steps {
        let mut next = || replies.next().expect("the number of replies was checked above");
        match step {
            Step::Engine => script_reads::write_reply(call, next()),
            Step::Publish(receivers) => call.write_published(receivers, next()),
            Step::Surveyed(reply) => call.write_value(reply),
            Step::Consulted(command) => write_deferred(call, &command, Some(next())),
            Step::Builtin(command) => write_deferred(call, &command, None),
        }
    }
}
