//! Sends the replies for responses that have arrived, in the order of the commands.

use super::Connection;
use super::execute::LOADING;
use super::transaction::TransactionPlan;
use crate::commands::hello::{self, Hello};
use crate::commands::info::{self, Sections};
use crate::completions::{Completion, LoginOutcome};
use crate::limits::REPLY_BYTES_COPIED;
use crate::listener_state::ListenerState;
use crate::log_throttle::LogTopic;
use crate::session::Last;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer, convert, is_resp2};
use outboard_wire::client::{Consistency, Response, in_transaction};
use outboard_wire::context::Context;
use outboard_wire::gateway::Submission;
use std::rc::Rc;
use std::time::Instant;

const LOGINS_BUSY: &str = "TRYAGAIN too many clients are logging in";

/// A command in progress.
#[derive(Debug)]
pub(super) struct Expected {
    pub(super) kind: ReplyKind,
    /// Set if the node runs the command.
    pub(super) timed: Option<Timed>,
}

/// A command whose duration is measured.
#[derive(Debug)]
pub(super) struct Timed {
    /// The command as it was received.
    pub(super) command: Bytes,
    pub(super) name: Last,
    pub(super) began: Instant,
}

/// How to handle a response.
#[derive(Debug)]
pub(super) enum ReplyKind {
    /// The reply to a command that writes.
    Write,
    /// The reply to a command that reads, which is repeated if there was no memory for its reply.
    Read(Context, Consistency),
    /// The reply to PUBLISH, which has this many receivers on this node.
    Publish(usize),
    /// A list of channels that the listener has created.
    Channels,
    /// The response to a request that the client has not made.
    Ignored,
    /// The reply to a command that reads, from a transaction with only this command.
    ReadInLog,
    /// The replies to a transaction.
    Transaction(TransactionPlan),
    /// The reply to WATCH.
    Watch,
    /// The number of keys from the engine, for INFO.
    Info(Sections),
    /// The result of a login as this user, for AUTH, or for HELLO with its other options.
    Login(Bytes, Option<Hello>),
    /// A text that the listener has created.
    Text,
    /// The end of a command that may have let its client wait.
    Blocking { writes: bool },
    /// Like the inner kind, but the client does not want the reply.
    Muted(Box<ReplyKind>),
}

impl Connection {
    pub(super) fn write_replies(&mut self, listener: &Rc<ListenerState>, requests: &mut Vec<Submission>) {
        while let Some((Expected { kind, .. }, completion)) = self.pending.first_answered()
            && !(self.is_refusing() && retryable_error(kind, completion, listener).is_some())
            && let Some((Expected { kind, timed }, completion, after)) = self.pending.pop()
        {
            if let Some(Timed { command, name, began }) = timed {
                let time = self.now.saturating_duration_since(began);
                listener.known_commands().stats.add(name, 0, time);
                listener.shared.slow_log.add(command, time, &self.info, &self.session.name);
            }
            self.write_completion(kind, completion, listener, requests);
            if !after.is_empty() {
                self.output.small().extend_from_slice(&after);
            }
        }
    }

    fn write_completion(
        &mut self,
        kind: ReplyKind,
        completion: Completion,
        listener: &Rc<ListenerState>,
        requests: &mut Vec<Submission>,
    ) {
        match (kind, completion) {
            (
                ReplyKind::Write | ReplyKind::Read(..) | ReplyKind::Channels,
                Completion::Answer(Response::Reply(value)),
            ) => self.write_value(value, listener),
            (ReplyKind::Publish(receivers), Completion::Answer(Response::Reply(value))) => {
                self.write_published(receivers, value, listener);
            }
            (ReplyKind::Ignored, _) => {}
            (ReplyKind::ReadInLog, Completion::Answer(response)) => match only_reply(response) {
                Ok(value) => self.write_value(value, listener),
                Err(response) => self.write_read_failure(&response, listener),
            },
            (ReplyKind::Read(..) | ReplyKind::Channels, Completion::Answer(response)) => {
                self.write_read_failure(&response, listener)
            }
            (ReplyKind::Write | ReplyKind::Publish(_), Completion::Answer(response)) => {
                self.write_failure(&response, listener)
            }
            (ReplyKind::Transaction(plan), Completion::Answer(response)) => {
                self.write_transaction(plan, response, listener)
            }
            (ReplyKind::Watch, Completion::Answer(response)) => self.write_watch(&response, listener, requests),
            (ReplyKind::Info(sections), Completion::KeyCounts(keys)) => {
                let text = info::text(&sections, listener, &listener.commands(), &keys);
                self.write_reply(|writer| writer.text(&text));
            }
            (ReplyKind::Login(user, hello), Completion::Login(outcome)) => {
                self.write_login(user, outcome, hello, listener)
            }
            (ReplyKind::Text, Completion::Text(text)) => self.write_text(text),
            (ReplyKind::Blocking { writes }, completion) => self.write_blocking(writes, completion, listener),
            (ReplyKind::Muted(kind), completion) => {
                self.without_output(|connection| connection.write_completion(*kind, completion, listener, requests));
            }
            (kind, completion) => unreachable!("{kind:?} never gets {completion:?}"),
        }
    }

    /// Runs `write` for its other effects, and drops the reply.
    pub(super) fn without_output(&mut self, write: impl FnOnce(&mut Connection)) {
        let output = std::mem::take(&mut self.output);
        write(self);
        self.output = output;
    }

    /// Writes the reply to PUBLISH: the number of subscribers on this node, which the node does not
    /// know. An engine with its own PUBLISH gives its own reply.
    pub(super) fn write_published(&mut self, receivers: usize, value: Bytes, listener: &ListenerState) {
        if value == ":0\r\n" {
            return self.write_reply(|writer| writer.integer(receivers as i64));
        }
        self.write_value(value, listener);
    }

    pub(super) fn write_value(&mut self, value: Bytes, listener: &ListenerState) {
        match &value[..] {
            b"*-1\r\n" => return self.write_reply(|writer| writer.nil_array()),
            [b'-', error @ ..] => listener.counters.count_error(error),
            _ => {}
        }
        let is_ready = self.session.protocol == Protocol::Resp3 || is_resp2(&value);
        match (is_ready, value.len() >= REPLY_BYTES_COPIED) {
            (true, true) => self.output.large(value),
            (true, false) => self.output.small().extend_from_slice(&value),
            (false, true) => self.output.large_resp3(value),
            (false, false) => convert(&value, self.output.small()),
        }
    }

    /// Sends a text that may be long and shared with other connections.
    fn write_text(&mut self, text: Bytes) {
        self.write_reply(|writer| writer.text_head(text.len()));
        if !text.is_empty() {
            self.output.large(text);
        }
        self.output.small().extend_from_slice(b"\r\n");
    }

    pub(super) fn write_failure(&mut self, response: &Response, listener: &ListenerState) {
        self.write_error(&failure(response, listener), listener);
    }

    /// Like [`Self::write_failure`], for a command that changes no data.
    pub(super) fn write_read_failure(&mut self, response: &Response, listener: &ListenerState) {
        self.write_error(&read_failure(response, listener), listener);
    }

    pub(super) fn write_error(&mut self, error: &str, listener: &ListenerState) {
        listener.counters.count_error(error.as_bytes());
        self.write_reply(|writer| writer.error(error));
    }

    pub(super) fn write_login(
        &mut self,
        user: Bytes,
        outcome: LoginOutcome,
        hello: Option<Hello>,
        listener: &ListenerState,
    ) {
        match listener.shared.credentials.confirm(&user, outcome) {
            LoginOutcome::Right(revision) => {
                self.session.revision = revision;
                self.session.user = Some(String::from_utf8_lossy(&user).into_owned());
                match hello {
                    None => self.write_reply(|writer| writer.ok()),
                    Some(hello) => hello.settle(&mut self.session, self.info.id, listener, self.output.small()),
                }
            }
            LoginOutcome::Wrong => {
                listener.log_event(
                    LogTopic::Login,
                    self.info.peer,
                    format_args!("login failed: wrong name or password"),
                );
                self.write_error(hello::WRONG, listener);
            }
            LoginOutcome::Busy => self.write_error(LOGINS_BUSY, listener),
        }
    }

    /// Writes a reply after all earlier ones.
    pub(super) fn write_reply(&mut self, reply: impl FnOnce(&mut Writer<'_>)) {
        let protocol = self.session.protocol;
        reply(&mut Writer::new(self.output.small(), protocol));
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

/// Returns the client's error if it says that nothing was changed, and that a retry may succeed.
pub(super) fn retryable_error(kind: &ReplyKind, completion: &Completion, listener: &ListenerState) -> Option<String> {
    let reads = match kind {
        ReplyKind::Read(..) | ReplyKind::ReadInLog | ReplyKind::Watch | ReplyKind::Channels => true,
        ReplyKind::Write | ReplyKind::Publish(_) | ReplyKind::Transaction(_) => false,
        ReplyKind::Blocking { writes } => !writes,
        ReplyKind::Login(..) => {
            return matches!(completion, Completion::Login(LoginOutcome::Busy)).then(|| LOGINS_BUSY.to_owned());
        }
        ReplyKind::Info(_) | ReplyKind::Text | ReplyKind::Muted(_) | ReplyKind::Ignored => return None,
    };
    let Completion::Answer(response) = completion else { return None };
    (response.is_safe_to_retry() || reads && matches!(response, Response::Unknown(_)))
        .then(|| read_failure(response, listener))
}

/// Like [`failure`], for a command that changes no data.
fn read_failure(response: &Response, listener: &ListenerState) -> String {
    let Response::Unknown(text) = response else { return failure(response, listener) };
    format!("TRYAGAIN the request failed and changed nothing: {text}")
}

/// Returns the error for a response that is not a reply.
pub(super) fn failure(response: &Response, listener: &ListenerState) -> String {
    match response {
        Response::Rejected(text) => text.clone(),
        Response::Failed(text) | Response::Invalid(text) => format!("ERR {text}"),
        Response::NotDone(_) if listener.backend.manifest().is_none() => LOADING.to_owned(),
        Response::NotDone(text) => format!("CLUSTERDOWN {text}"),
        Response::Overloaded => {
            "TRYAGAIN this node has too many pending requests, or waits for a long command; nothing was changed"
                .to_owned()
        }
        Response::Unknown(text) => {
            format!("UNKNOWN the write may have been applied; read the key before you retry: {text}")
        }
        Response::Reply(_)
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
        | Response::Replies(_)
        | Response::WatchFailed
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
        | Response::Certificate { .. } => {
            tracing::error!("the node sent a response that does not fit the request");
            "ERR the node sent a response that does not fit the request".to_owned()
        }
    }
}
