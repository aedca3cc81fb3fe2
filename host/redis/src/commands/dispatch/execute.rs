//! The start of a command: checks that the client may run it, and then calls its handler or sends
//! it to the node.

use super::answer::{answer, consult};
use super::exec::exec;
use super::parse::ParsedCommand;
use super::prepare::Prepared;
use super::rights::needs_users;
use crate::commands::context::call::Call;
use crate::commands::context::errors::LOADING;
use crate::commands::context::expected::{Deferred, ReplyKind};
use crate::commands::context::session::ReplyMode;
use crate::commands::context::{script_reads, sender};
use crate::commands::engine::guards;
use crate::commands::handlers::{acl, login, monitor, pubsub, sentinel, surveys, tracking, transaction};
use crate::commands::spec::{Handler, IfRefused, Spec, flag};
use crate::commands::table::sentinel_port::PUBLIC;
use crate::features::blocking::BlockingCommand;
use crate::features::command_stats::CommandName;
use crate::features::subscriptions::survey::Surveys;
use crate::features::transaction::{QueuedBuiltin, QueuedCommand};
use crate::replies::admission::Concurrency;
use crate::state::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_wire::audit::{Action, Category, Outcome};
use outboard_wire::client::{CommandRequest, RequestBody, TransactionRequest, argument_bytes};
use outboard_wire::context::Context;
use outboard_wire::invocation::{Invocation, OwnedInvocation};
use outboard_wire::level::Feature;
use outboard_wire::permission::Denied;
use outboard_wire::script_writes;

const NO_MEMORY: &str = "TRYAGAIN this node currently has no memory for such a large command; nothing was changed";

/// What the connection has to do after a command has started.
pub(crate) enum Then {
    Continue,
    /// Watch the socket, because the client may wait for any time.
    Watch,
    /// Answer this command and the rest of the pipeline with an error that invites a retry.
    Refuse(String, Refused),
    Close,
}

/// Executes a command that `prepare` has admitted.
pub(crate) fn execute(call: &mut Call<'_>, command: ParsedCommand, Prepared { concurrency, denied }: Prepared) -> Then {
    call.listener.accounts.counters.commands.add(1);
    if let Some(Err(error)) = call.session.confirmation.take()
        && needs_users(call, &command, denied.is_some())
    {
        return Then::Refuse(error, refuse(call, &command));
    }
    let uses_exception = call.session.tracking.is_some_and(|options| options.is_exception)
        && !matches!(command, ParsedCommand::Builtin { spec, .. } if spec.has(flag::CACHING));
    call.is_muted = call.session.reply_mode.mutes_next();
    let mut then = Then::Continue;
    match command {
        ParsedCommand::Engine { place, writes, arguments, .. } => {
            match admit_engine(call, place, writes, &arguments, denied) {
                Ok(()) => then = execute_engine(call, place, writes, arguments, concurrency),
                Err(error) => call.reply_error(error.as_bytes()),
            }
        }
        ParsedCommand::Builtin { spec, arguments } => then = execute_builtin(call, spec, arguments, denied),
        ParsedCommand::Rejected { error, exec } => reject(call, &error, exec),
        ParsedCommand::NoEngineYet if !call.session.is_logged_in() => {
            call.reply_error(login::no_login(call).as_bytes())
        }
        ParsedCommand::NoEngineYet => then = fail_for_now(call, LOADING),
        ParsedCommand::Postponed { .. } => unreachable!("`prepare` does not admit it"),
        ParsedCommand::NoMemory => then = fail_for_now(call, NO_MEMORY),
        ParsedCommand::HttpRequest => {
            let what = format_args!("disconnected: HTTP content on the Redis port");
            call.listener.accounts.log_event(LogTopic::Http, call.info.peer, what);
            then = Then::Close;
        }
    }
    if uses_exception && let Some(options) = &mut call.session.tracking {
        options.is_exception = call.session.transaction.is_some();
    }
    then
}

fn execute_engine(
    call: &mut Call<'_>,
    place: usize,
    writes: bool,
    mut arguments: Vec<Bytes>,
    concurrency: Concurrency,
) -> Then {
    monitor::show_engine(call, &arguments);
    if let Some(queue) = &mut call.session.transaction {
        queue.writes |= writes;
        transaction::queue(call, QueuedCommand::Engine(arguments));
        return Then::Continue;
    }
    if call.session.caches_reads() {
        tracking::track(call, place, &mut arguments);
        script_reads::keep_for_repetition(call, &arguments);
    }
    let context = Context { may_wait: concurrency == Concurrency::Blocking, ..call.context(call.session.database) };
    let (command, consistency) = (sender::invocation(call, context, arguments), call.session.consistency());
    let single = |command| RequestBody::Command(CommandRequest::new(command, consistency));
    let (kind, body) = match concurrency {
        Concurrency::Blocking => return start_blocking(call, command, writes),
        Concurrency::Read => (ReplyKind::Read(command.preamble.clone(), consistency), single(command)),
        Concurrency::ReadInLog => {
            (ReplyKind::ReadInLog, RequestBody::Transaction(TransactionRequest::new(vec![command], None)))
        }
        Concurrency::Write if !writes => (ReplyKind::WriteOfRead, script_writes::in_log(command)),
        Concurrency::Write | Concurrency::Any | Concurrency::Alone => (ReplyKind::Write, single(command)),
    };
    call.send_request(body, kind, concurrency);
    Then::Continue
}

/// Returns the error if the client may not run this command of the engine now.
#[inline]
fn admit_engine(
    call: &mut Call<'_>,
    place: usize,
    writes: bool,
    arguments: &[Bytes],
    denied: Option<Box<Denied>>,
) -> Result<(), String> {
    if call.session.expects_only_messages() {
        return Err(pubsub::not_while_subscribed(&String::from_utf8_lossy(&arguments[0])));
    }
    if call.session.is_monitor {
        return Err(monitor::NO_KEYSPACE.into());
    }
    if let Some(denied) = denied {
        let action = Action::of_command(Invocation::plain(arguments));
        let database = Some(call.session.database);
        call.audit(action.map(|it| Action { database: it.database.and(database), ..it }), Outcome::Denied);
        return Err(login::deny(call, *denied));
    }
    count(call, CommandName::Engine(place));
    if !call.session.is_logged_in() {
        return Err(login::no_login(call).into());
    }
    if writes && let Some(refusal) = call.listener.refusal(call.now) {
        guards::check(refusal, call.commands, arguments)?;
    }
    Ok(())
}

/// Hands a command that may let its client wait to a task of its own.
fn start_blocking(call: &mut Call<'_>, command: OwnedInvocation, writes: bool) -> Then {
    let bytes = command.argument_bytes();
    let Some(mut wait) = call.listener.shared.blocked.begin(bytes) else {
        call.reply_error(b"ERR this node has no memory for another blocking command of this size; raise --memory");
        return Then::Continue;
    };
    let ticket = call.expect(ReplyKind::Blocking { writes }, Concurrency::Blocking, bytes);
    wait.is_judged_again = Feature::WholeLimits.is_in(call.commands.format_level);
    let signal = call.session.wait.insert(wait).signal.clone();
    let (consistency, client) = (call.session.consistency(), call.replies.client());
    let (user, actor) = (call.session.user_id(), call.actor());
    call.listener.jobs.blocking.push(BlockingCommand {
        ticket,
        invocation: command,
        writes,
        consistency,
        client,
        user,
        actor,
        signal,
    });
    Then::Watch
}

fn execute_builtin(
    call: &mut Call<'_>,
    spec: &'static Spec,
    arguments: Vec<Bytes>,
    denied: Option<Box<Denied>>,
) -> Then {
    if call.session.expects_only_messages() && !spec.has(flag::SUBSCRIBER) {
        call.reply_error(pubsub::not_while_subscribed(spec.name).as_bytes());
        return Then::Continue;
    }
    if let Some(denied) = denied {
        let action = match spec.name {
            "config|set" | "client|kill" | "client|pause" | "client|unpause" => {
                Some(Action::new(Category::Settings, spec.name.replace('|', " ").to_ascii_uppercase()))
            }
            "acl|log" => acl::reset_of_log(&arguments),
            "sync" => Some(Action::new(Category::Copies, "SYNC")),
            name => name.strip_prefix("acl|").and_then(|subcommand| Action::of_acl(subcommand.as_bytes())),
        };
        call.audit(action, Outcome::Denied);
        let error = login::deny(call, *denied);
        call.reply_error(error.as_bytes());
        return Then::Continue;
    }
    count(call, CommandName::Builtin(spec.name));
    let is_public = call.session.is_guest(&call.listener.options) && PUBLIC.contains(&spec.name);
    if !call.session.is_logged_in() && !spec.has(flag::NO_AUTH) && !is_public {
        reject(call, login::no_login(call).as_bytes(), spec.has(flag::EXEC));
        return Then::Continue;
    }
    if spec.has(flag::GREETS) && sentinel::greet(call, &arguments).is_break() {
        return Then::Close;
    }
    monitor::show_builtin(call, spec, &arguments);
    let queues = call.session.transaction.is_some();
    match spec.handler.expect("a container without a handler was rejected") {
        _ if queues && spec.has(flag::NO_MULTI) => call.reply_error(b"ERR Command not allowed inside a transaction"),
        Handler::Exec => exec(call),
        Handler::Start(start) => start(call, arguments),
        _ if queues => {
            let [is_short, describes_client, selects] =
                [flag::SHORT, flag::NAMES, flag::SELECTS].map(|it| spec.has(it));
            let builtin = QueuedBuiltin { name: spec.name, is_short, describes_client, selects };
            transaction::queue(call, QueuedCommand::Builtin(builtin, arguments));
        }
        Handler::Either(start, _) => start(call, arguments),
        Handler::Survey(parse) => {
            surveys::start(call, Surveys::One(parse(call, &arguments)), argument_bytes(&arguments))
        }
        Handler::Consult(ask, _) if let Some(question) = ask(call, &arguments) => {
            consult(call, question, Deferred { name: spec.name, arguments });
        }
        Handler::Answer(_) | Handler::Describe(_) | Handler::Consult(..) => {
            call.reply_with(|call, writer| answer(call, spec, &arguments, None, writer));
        }
    }
    if spec.has(flag::CLOSES) { Then::Close } else { Then::Continue }
}

fn count(call: &mut Call<'_>, name: CommandName) {
    call.session.last = name;
    call.commands.stats.add_call(name);
}

fn reject(call: &mut Call<'_>, error: &[u8], is_exec: bool) {
    if is_exec { transaction::abort(call, error) } else { call.reply_error(error) }
}

/// Answers with an error that invites a retry.
fn fail_for_now(call: &mut Call<'_>, error: &'static str) -> Then {
    if call.is_muted {
        call.reply_error(error.as_bytes());
        return Then::Continue;
    }
    call.session.mark_aborted();
    Then::Refuse(error.to_owned(), Refused { has_reply: true, effect: IfRefused::Nothing })
}

/// A command that was refused with the rest of its pipeline.
pub(crate) struct Refused {
    /// Whether the client expects an error for it.
    pub(crate) has_reply: bool,
    pub(crate) effect: IfRefused,
}

/// Skips a command instead of executing it, and keeps the session as the client expects it.
pub(crate) fn refuse(call: &mut Call<'_>, command: &ParsedCommand) -> Refused {
    let mut has_reply = !call.session.reply_mode.mutes_next();
    call.session.receivers.cancel();
    call.session.mark_aborted();
    call.session.tracking.iter_mut().for_each(|options| options.is_exception = false);
    let ParsedCommand::Builtin { spec, arguments } = command else {
        return Refused { has_reply, effect: IfRefused::Nothing };
    };
    match spec.if_refused {
        IfRefused::EndsTransaction => {
            call.session.transaction = None;
            transaction::clear_watch(call);
        }
        IfRefused::BreaksWatch => transaction::break_watch(call),
        IfRefused::ChoosesReplies => {
            if call.session.reply_mode.choose(&arguments[2]) {
                has_reply = call.session.reply_mode == ReplyMode::On;
            }
        }
        IfRefused::Nothing | IfRefused::OpensTransaction | IfRefused::EndsConnection => {}
    }
    Refused { has_reply, effect: spec.if_refused }
}
