//! Turns a response into the reply, when all earlier replies have been written.

use super::answer::write_deferred;
use super::exec::write_exec;
use crate::access::logins::LoginOutcome;
use crate::backend::DynBackend;
use crate::commands::context::call::Call;
use crate::commands::context::errors::{LOGINS_BUSY, read_failure};
use crate::commands::context::expected::{Expected, Need, ReplyKind, Timed};
use crate::commands::context::script_reads;
use crate::commands::handlers::{info, login, memory, surveys, tracking, transaction};
use crate::features::slow_log::Wait;
use crate::features::tracking::write_invalidation;
use crate::replies::inbox::Completion;
use bytes::Bytes;
use outboard_wire::client::Response;
use std::time::Instant;

/// Records the duration of a command, and writes its reply.
pub(crate) fn respond(call: &mut Call<'_>, Expected { kind, timed }: Expected, completion: Completion) {
    if let Some(Timed { command, name, began }) = timed {
        let time = call.now.saturating_duration_since(began);
        let shared = &call.listener.shared;
        call.commands.stats.add_time(name, time);
        shared.latency.add(time);
        if shared.slow_log.threshold().is_some_and(|threshold| time >= threshold) {
            let (name, peer, client_name) = (call.commands.stats.name_of(name), call.info.peer, &call.session.name);
            shared.slow_log.on_wait(Wait { command, name, time, peer, client_name }, call.now);
        }
    }
    if let Completion::Answer(Response::Rejected(error)) = &completion {
        login::log_denial_of_engine(call, error);
    } else if let Completion::Answer(Response::Reply(reply)) = &completion
        && let [b'-', error @ ..] = &reply[..]
    {
        login::log_denial_of_engine(call, &String::from_utf8_lossy(error));
    }
    write_completion(call, kind, completion);
}

fn write_completion(call: &mut Call<'_>, kind: ReplyKind, completion: Completion) {
    match (kind, completion) {
        (ReplyKind::Write | ReplyKind::Read(..) | ReplyKind::Survey, Completion::Answer(Response::Reply(value))) => {
            script_reads::write_reply(call, value)
        }
        (ReplyKind::Publish(receivers), Completion::Answer(Response::Reply(value))) => {
            call.write_published(receivers, value);
        }
        (ReplyKind::Ignored, _) => {}
        (ReplyKind::Surveys, Completion::Answer(response)) => surveys::keep_replies(call, response),
        (ReplyKind::Confirmation, Completion::Answer(Response::Done)) => {
            (call.session.is_confirmed, call.session.confirmation) = (true, Some(Ok(())));
        }
        (ReplyKind::Confirmation, Completion::Answer(response)) => {
            *call.has_current_users = false;
            call.session.confirmation = Some(Err(read_failure(&response, &*call.listener.backend)));
        }
        (ReplyKind::ReadInLog, Completion::Answer(response)) => match response.into_only_reply() {
            Ok(value) => script_reads::write_reply(call, value),
            Err(response) => call.write_read_failure(&response),
        },
        (ReplyKind::WriteOfRead, Completion::Answer(response)) => match response.into_only_reply() {
            Ok(value) => script_reads::write_reply(call, value),
            Err(response) => call.write_failure(&response),
        },
        (ReplyKind::Read(..) | ReplyKind::Survey, Completion::Answer(response)) => call.write_read_failure(&response),
        (ReplyKind::Write | ReplyKind::Publish(_), Completion::Answer(response)) => call.write_failure(&response),
        (ReplyKind::Transaction(steps), Completion::Answer(response)) => write_exec(call, steps, response),
        (ReplyKind::Watch, Completion::Answer(response)) => transaction::write_watch(call, &response),
        (ReplyKind::Consulted(command, need), Completion::Answer(response)) => match (response, need) {
            (Response::Reply(value), _) => write_deferred(call, &command, Some(value)),
            (response, Need::Write) => call.write_failure(&response),
            (response, Need::Read) => call.write_read_failure(&response),
            (_, Need::Glance) => write_deferred(call, &command, None),
        },
        (ReplyKind::Info(sections), Completion::KeyCounts(counts)) => {
            let text = info::text(&sections, call, &counts);
            call.write(|writer| writer.text(&text));
        }
        (ReplyKind::MemoryStats, Completion::KeyCounts(counts)) => {
            let held_bytes = call.listener.held_bytes();
            let keys = counts.databases.values().map(|count| count.keys).sum();
            call.write(|writer| memory::write_stats(held_bytes, Some(keys), writer));
        }
        (ReplyKind::Login(user, hello), Completion::Login(outcome)) => login::write_login(call, user, outcome, hello),
        (ReplyKind::CertificateLogin(name), Completion::Login(outcome)) => {
            login::end_certificate_login(call, &name, outcome)
        }
        (ReplyKind::Redirect(wish), Completion::Node(node)) => tracking::write_redirect(call, wish.0, wish.1, node),
        (ReplyKind::Text, Completion::Text(text)) => write_text(call, text),
        (ReplyKind::RdbFile, Completion::Text(error)) if error.is_empty() => {}
        (ReplyKind::RdbFile, Completion::Text(error)) => call.write_error(&String::from_utf8_lossy(&error)),
        (ReplyKind::Blocking { writes }, completion) => write_blocking(call, writes, completion),
        (ReplyKind::Muted(kind), completion) => {
            call.without_output(|call| write_completion(call, *kind, completion));
        }
        (kind, completion) => unreachable!("{kind:?} never gets {completion:?}"),
    }
}

/// Sends a text that may be long and shared with other connections.
fn write_text(call: &mut Call<'_>, text: Bytes) {
    call.write(|writer| writer.text_head(text.len()));
    if !text.is_empty() {
        call.replies.output.large(text);
    }
    call.replies.output.small().extend_from_slice(b"\r\n");
}

fn write_blocking(call: &mut Call<'_>, writes: bool, completion: Completion) {
    let is_overtaken = call.session.wait.as_ref().is_some_and(|wait| wait.is_overtaken);
    call.end_wait();
    // The time of waiting does not count against a command that is half received.
    call.info.active = Instant::now();
    match completion {
        Completion::Answer(Response::Reply(value)) => call.write_value(value),
        Completion::Answer(response) if writes => call.write_failure(&response),
        Completion::Answer(response) => call.write_read_failure(&response),
        Completion::Abandoned => {}
        Completion::Read(..)
        | Completion::Taken(..)
        | Completion::NoMemory(_)
        | Completion::NeedsWrite
        | Completion::Login(_)
        | Completion::Text(_)
        | Completion::Node(_)
        | Completion::KeyCounts(_) => unreachable!("a blocking command never gets {completion:?}"),
    }
    // Messages do not wait for the reply to a blocking command. If that was a read, the client has
    // to drop it from its cache.
    if is_overtaken && !writes && call.session.tracking.is_some_and(|options| options.redirect.is_none()) {
        let protocol = call.session.protocol;
        call.write(|writer| write_invalidation(writer, protocol, true));
    }
}

/// Returns the client's error if it says that nothing was changed, and that a retry may succeed.
pub(crate) fn retryable_error(kind: &ReplyKind, completion: &Completion, backend: &dyn DynBackend) -> Option<String> {
    let reads = match kind {
        ReplyKind::Read(..) | ReplyKind::ReadInLog | ReplyKind::Watch | ReplyKind::Survey => true,
        ReplyKind::Write | ReplyKind::WriteOfRead | ReplyKind::Publish(_) | ReplyKind::Transaction(_) => false,
        ReplyKind::Consulted(_, need) if *need != Need::Glance => *need == Need::Read,
        ReplyKind::Blocking { writes } => !writes,
        ReplyKind::Login(..) => {
            return matches!(completion, Completion::Login(LoginOutcome::Busy)).then(|| LOGINS_BUSY.to_owned());
        }
        ReplyKind::Info(_)
        | ReplyKind::Consulted(..)
        | ReplyKind::MemoryStats
        | ReplyKind::Text
        | ReplyKind::RdbFile
        | ReplyKind::Muted(_)
        | ReplyKind::Confirmation
        | ReplyKind::CertificateLogin(_)
        | ReplyKind::Redirect(_)
        | ReplyKind::Surveys
        | ReplyKind::Ignored => return None,
    };
    let (Completion::Answer(response) | Completion::Read(response, _)) = completion else { return None };
    (response.is_safe_to_retry() || reads && matches!(response, Response::Unknown(_)))
        .then(|| read_failure(response, backend))
}
