//! Turns a response into the reply, when all earlier replies have been written.

use super::call::Call;
use super::errors::{failure, read_failure};
use super::expected::{Expected, ReplyKind, Timed};
use super::{info, login, memory, transaction};
use crate::features::tracking::write_invalidation;
use crate::replies::inbox::Completion;
use bytes::Bytes;
use outboard_resp::{Protocol, convert, is_resp2};
use outboard_wire::client::{Response, in_transaction};
use outboard_wire::limits::redis::REPLY_BYTES_COPIED;
use std::time::Instant;

/// Records the duration of a command, and writes its reply.
pub(crate) fn respond(call: &mut Call<'_>, Expected { kind, timed }: Expected, completion: Completion) {
    if let Some(Timed { command, name, began }) = timed {
        let time = call.now.saturating_duration_since(began);
        call.commands.stats.add(name, 0, time);
        call.listener.shared.slow_log.add(command, time, call.info.peer, &call.session.name);
    }
    write_completion(call, kind, completion);
}

fn write_completion(call: &mut Call<'_>, kind: ReplyKind, completion: Completion) {
    match (kind, completion) {
        (ReplyKind::Write | ReplyKind::Read(..) | ReplyKind::Channels, Completion::Answer(Response::Reply(value))) => {
            write_value(call, value)
        }
        (ReplyKind::Publish(receivers), Completion::Answer(Response::Reply(value))) => {
            write_published(call, receivers, value);
        }
        (ReplyKind::Ignored, _) => {}
        (ReplyKind::ReadInLog, Completion::Answer(response)) => match only_reply(response) {
            Ok(value) => write_value(call, value),
            Err(response) => write_read_failure(call, &response),
        },
        (ReplyKind::Read(..) | ReplyKind::Channels, Completion::Answer(response)) => {
            write_read_failure(call, &response)
        }
        (ReplyKind::Write | ReplyKind::Publish(_), Completion::Answer(response)) => write_failure(call, &response),
        (ReplyKind::Transaction(plan), Completion::Answer(response)) => transaction::write_exec(call, plan, response),
        (ReplyKind::Watch, Completion::Answer(response)) => transaction::write_watch(call, &response),
        (ReplyKind::Consulted(consultation), Completion::Answer(response)) => consultation.respond(call, response),
        (ReplyKind::Info(sections), Completion::KeyCounts(counts)) => {
            let text = info::text(&sections, call.listener, call.commands, &counts);
            call.write(|writer| writer.text(&text));
        }
        (ReplyKind::MemoryStats, Completion::KeyCounts(counts)) => {
            let (listener, keys) = (call.listener, counts.databases.values().map(|count| count.keys).sum());
            call.write(|writer| memory::write_stats(listener, Some(keys), writer));
        }
        (ReplyKind::Login(user, hello), Completion::Login(outcome)) => login::write_login(call, user, outcome, hello),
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

/// Writes the reply to PUBLISH: the number of subscribers on this node, which the node does not
/// know. An engine with its own PUBLISH gives its own reply.
pub(super) fn write_published(call: &mut Call<'_>, receivers: usize, value: Bytes) {
    if value == ":0\r\n" {
        return call.write(|writer| writer.integer(receivers as i64));
    }
    write_value(call, value);
}

pub(super) fn write_value(call: &mut Call<'_>, value: Bytes) {
    match &value[..] {
        b"*-1\r\n" => return call.write(|writer| writer.nil_array()),
        [b'-', error @ ..] => call.listener.counters.count_error(error),
        _ => {}
    }
    let is_ready = call.session.protocol == Protocol::Resp3 || is_resp2(&value);
    match (is_ready, value.len() >= REPLY_BYTES_COPIED) {
        (true, true) => call.replies.output.large(value),
        (true, false) => call.replies.output.small().extend_from_slice(&value),
        (false, true) => call.replies.output.large_resp3(value),
        (false, false) => convert(&value, call.replies.output.small()),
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

pub(super) fn write_failure(call: &mut Call<'_>, response: &Response) {
    call.write_error(&failure(response, call.listener));
}

/// Like [`write_failure`], for a command that changes no data.
pub(super) fn write_read_failure(call: &mut Call<'_>, response: &Response) {
    call.write_error(&read_failure(response, call.listener));
}

fn write_blocking(call: &mut Call<'_>, writes: bool, completion: Completion) {
    let is_overtaken = call.session.wait.as_ref().is_some_and(|wait| wait.is_overtaken);
    end_wait(call);
    // The time of waiting does not count against a command that is half received.
    call.info.active = Instant::now();
    match completion {
        Completion::Answer(Response::Reply(value)) => write_value(call, value),
        Completion::Answer(response) if writes => write_failure(call, &response),
        Completion::Answer(response) => write_read_failure(call, &response),
        Completion::Abandoned => {}
        Completion::Read(..)
        | Completion::NoMemory(_)
        | Completion::Login(_)
        | Completion::Text(_)
        | Completion::KeyCounts(_) => {
            unreachable!("a blocking command never gets {completion:?}")
        }
    }
    // Messages do not wait for the reply to a blocking command. If that was a read, the client has
    // to drop it from its cache.
    if is_overtaken && !writes && call.session.tracking.is_some_and(|options| options.redirect.is_none()) {
        let protocol = call.session.protocol;
        call.write(|writer| write_invalidation(writer, protocol, true));
    }
}

/// Stops the blocking command, if there is one.
pub(super) fn end_wait(call: &mut Call<'_>) {
    if let Some(wait) = call.session.wait.take() {
        call.listener.shared.blocked.end(call.info.id, wait);
    }
}

/// Returns the reply to the only command of a transaction, or the response to that command that is
/// not a reply.
fn only_reply(mut response: Response) -> Result<Bytes, Response> {
    if let Response::Replies(replies) = &mut response
        && let [reply] = &mut replies[..]
    {
        return Ok(std::mem::take(reply));
    }
    if let Response::Rejected(text) | Response::Failed(text) = &mut response
        && let Some(start) = text.strip_suffix(&in_transaction(0)).map(str::len)
    {
        text.truncate(start);
    }
    Err(response)
}
