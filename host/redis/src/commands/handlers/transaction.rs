//! MULTI, DISCARD, WATCH and UNWATCH. EXEC runs other commands, so it is in `dispatch/exec.rs`.
//!
//! WATCH registers the keys in the replicated state. Whether they have changed is thus decided
//! where the transaction is applied, even if another node has become the leader.

use crate::commands::context::call::Call;
use crate::commands::context::expected::ReplyKind;
use crate::commands::context::sender;
use crate::features::transaction::{Queue, QueueError, QueuedCommand, Watch};
use crate::replies::admission::Concurrency;
use bytes::Bytes;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::limits::WATCHER_KEYS_MAX;

pub(crate) fn multi(call: &mut Call<'_>, _: Vec<Bytes>) {
    if call.session.transaction.is_some() {
        return call.reply_harmless_error(b"ERR MULTI calls can not be nested");
    }
    call.session.has_new_rights = false;
    call.session.transaction = Some(Queue::new());
    call.reply(|writer| writer.ok());
}

/// Adds a command between MULTI and EXEC.
pub(crate) fn queue(call: &mut Call<'_>, command: QueuedCommand) {
    let preamble_bytes = match &command {
        QueuedCommand::Engine(words) | QueuedCommand::Publish(words, _) => {
            sender::preamble(call, call.context(0), words).bytes()
        }
        QueuedCommand::Builtin(..) => 0,
    };
    let queue = call.session.transaction.as_mut().expect("commands are queued only in a transaction");
    // A short preamble fits into what the queue counts for keeping each argument.
    queue.add_bytes(preamble_bytes.saturating_sub(size_of::<Bytes>() * 2 / 3));
    match queue.push(command, &call.commands.limits) {
        Ok(()) => call.reply(|writer| writer.simple("QUEUED")),
        Err(QueueError::Limit(how)) => call.reply_error(call.commands.refusal(how, &*call.listener.backend).as_bytes()),
        Err(error) => call.reply_error(error.to_string().as_bytes()),
    }
}

pub(crate) fn discard(call: &mut Call<'_>, _: Vec<Bytes>) {
    if call.session.transaction.take().is_none() {
        return call.reply_error(b"ERR DISCARD without MULTI");
    }
    clear_watch(call);
    call.reply(|writer| writer.ok());
}

/// Aborts the transaction because EXEC itself was refused.
pub(crate) fn abort(call: &mut Call<'_>, error: &[u8]) {
    if call.session.transaction.take().is_some() {
        clear_watch(call);
    }
    let error = error.strip_prefix(b"ERR ").unwrap_or(error);
    call.reply_error(&[b"EXECABORT Transaction discarded because of: ", error].concat());
}

pub(crate) fn watch(call: &mut Call<'_>, arguments: Vec<Bytes>) {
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
    // The cluster refuses more, which ends the watch.
    for key in keys.iter().take(WATCHER_KEYS_MAX) {
        call.session.watched.add(&call.listener.shared.watches, call.session.database, key);
    }
    let body = RequestBody::Update(match call.session.database {
        0 => UpdateRequest::Watch { watcher, keys },
        database => UpdateRequest::WatchIn { database, watcher, keys },
    });
    call.send_request(body, ReplyKind::Watch, Concurrency::Alone);
}

pub(crate) fn write_watch(call: &mut Call<'_>, response: &Response) {
    if let Response::Watching { watcher } = response {
        call.session.watch = Watch::By(*watcher);
        return call.write(|writer| writer.ok());
    }
    // A client that ignores this error must not be able to execute its transaction.
    break_watch(call);
    call.write_read_failure(response);
}

/// Ends the watch, if there is one.
pub(crate) fn clear_watch(call: &mut Call<'_>) {
    if let Watch::By(watcher) = call.session.take_watch() {
        call.listener.requests.unwatch(watcher, call.requests);
    }
}

/// Answers UNWATCH outside of a transaction. Within one, EXEC ends the watch.
pub(crate) fn unwatch(call: &mut Call<'_>, _: Vec<Bytes>) {
    clear_watch(call);
    call.reply(|writer| writer.ok());
}

/// Makes the next EXEC do nothing, because its keys may have changed unnoticed.
pub(crate) fn break_watch(call: &mut Call<'_>) {
    clear_watch(call);
    call.session.watch = Watch::Broken;
}
