//! What a command works on, and the ways in which it replies.

use super::errors::{failure, read_failure};
use super::expected::{Expected, Receivers, ReplyKind, Timed};
use super::session::{ConnectionInfo, Session};
use crate::commands::engine::catalog::Commands;
use crate::features::discovery::seen_from;
use crate::replies::Replies;
use crate::replies::admission::Concurrency;
use crate::replies::inbox::Ticket;
use crate::state::ListenerState;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer, convert, is_resp2};
use outboard_wire::audit::{Action, Actor, ActorKind, Outcome};
use outboard_wire::client::{RequestBody, Response};
use outboard_wire::context::Context;
use outboard_wire::gateway::Submission;
use outboard_wire::limits::redis::REPLY_BYTES_COPIED;
use outboard_wire::listeners::Endpoint;
use std::sync::Arc;
use std::time::Instant;

/// The parts of a connection and of the listener that one command uses, when it starts and again
/// when its response has arrived.
pub(crate) struct Call<'a> {
    pub(crate) listener: &'a ListenerState,
    pub(crate) commands: &'a Commands,
    pub(crate) info: &'a mut ConnectionInfo,
    pub(crate) session: &'a mut Session,
    pub(crate) replies: &'a mut Replies<Expected>,
    /// The requests of this turn.
    pub(crate) requests: &'a mut Vec<Submission>,
    /// The bytes of the command that starts, for SLOWLOG and for a read that has to be repeated.
    pub(crate) received: &'a mut Bytes,
    /// Whether the node has applied all writes that preceded the commands received so far.
    pub(crate) has_caught_up: &'a mut bool,
    /// Whether a leader was asked for the users after the commands received so far.
    pub(crate) has_current_users: &'a mut bool,
    pub(crate) now: Instant,
    /// Whether the command that starts gets no reply, because of CLIENT REPLY.
    pub(crate) is_muted: bool,
}

impl<'a> Call<'a> {
    // ---- What the client is told about the server

    /// Returns the version of Redis to report.
    pub(crate) fn redis_version(&self) -> &'a str {
        self.listener.options.redis_version.as_deref().unwrap_or(self.commands.redis_version())
    }

    /// Returns the master, as this client reaches it, if this node appears as its replica.
    pub(crate) fn followed_master(&self) -> Option<Endpoint> {
        let port = self.session.discovery.port;
        let summary = self.listener.options.has_replicas.then(|| seen_from(port, self.listener.backend.summary()))?;
        summary.listeners.master().filter(|master| master.node != summary.node).map(|master| master.endpoint.clone())
    }

    // ---- A command that is answered when it starts

    /// Writes a reply in its place, after the replies that have not arrived yet.
    pub(crate) fn reply(&mut self, reply: impl FnOnce(&mut Writer<'_>)) {
        if !self.is_muted {
            self.push(reply);
        }
    }

    /// Like [`Self::reply`], for what CLIENT REPLY does not turn off.
    pub(crate) fn push(&mut self, reply: impl FnOnce(&mut Writer<'_>)) {
        let protocol = self.session.protocol;
        self.replies.append(|out| reply(&mut Writer::new(out, protocol)));
    }

    /// Replies with what `answer` writes, which may be long.
    pub(crate) fn reply_with(&mut self, answer: impl FnOnce(&mut Self, &mut Writer<'_>)) {
        let mut reply = self.listener.buffers.reply.take();
        reply.clear();
        let protocol = self.session.protocol;
        answer(self, &mut Writer::new(&mut reply, protocol));
        if let [b'-', error @ ..] = &reply[..] {
            self.listener.accounts.counters.count_error(error);
        }
        if reply.len() >= REPLY_BYTES_COPIED && self.replies.order.is_empty() && !self.is_muted {
            return self.replies.output.large(reply.into());
        }
        self.reply(|writer| writer.raw(&reply));
        // Do not keep a long buffer forever.
        if reply.capacity() <= REPLY_BYTES_COPIED {
            self.listener.buffers.reply.replace(reply);
        }
    }

    /// Answers with an error, and aborts the transaction that is being queued.
    pub(crate) fn reply_error(&mut self, error: &[u8]) {
        self.session.mark_aborted();
        self.reply_harmless_error(error);
    }

    /// Answers with an error that, as in Redis, does not abort a transaction.
    pub(crate) fn reply_harmless_error(&mut self, error: &[u8]) {
        self.listener.accounts.counters.count_error(error);
        self.reply(|writer| writer.error(error));
    }

    // ---- A command that gets a response later

    /// Sends a request to the node.
    pub(crate) fn send_request(&mut self, body: RequestBody, kind: ReplyKind, concurrency: Concurrency) {
        let is_read = matches!(kind, ReplyKind::Read(..)) && !self.is_muted;
        // The client's command follows one whose reply is ignored.
        let timed = (!matches!(kind, ReplyKind::Ignored)).then(|| Timed {
            command: std::mem::take(self.received),
            name: self.session.last,
            began: self.now,
        });
        let ticket = self.start(Expected { kind, timed }, concurrency, body.argument_bytes());
        let actor = (!is_read && body.needs_actor()).then(|| self.actor());
        self.requests.push(Submission {
            actor,
            ..self.replies.request(ticket, body, is_read, self.listener.options.timeout_ms)
        });
    }

    /// The client as the audit trail names it.
    pub(crate) fn actor(&mut self) -> Arc<Actor> {
        let Session { actor, user, .. } = &mut *self.session;
        let user = || user.as_ref().map_or(Actor::UNKNOWN, |user| Actor::new(ActorKind::User, &user.name));
        actor.get_or_insert_with(|| user().at(self.info.peer).into()).clone()
    }

    /// Records an action of the client that does not reach the log.
    pub(crate) fn audit(&mut self, action: Option<Action>, outcome: Outcome) {
        if let Some(action) = action {
            self.listener.backend.audit(action.by(Actor::clone(&self.actor()), outcome));
        }
    }

    /// Records that another task answers the command, and returns the ticket for its response.
    pub(crate) fn expect(&mut self, kind: ReplyKind, concurrency: Concurrency, argument_bytes: usize) -> Ticket {
        self.start(Expected { kind, timed: None }, concurrency, argument_bytes)
    }

    fn start(&mut self, mut expected: Expected, concurrency: Concurrency, argument_bytes: usize) -> Ticket {
        if self.is_muted {
            expected.kind = ReplyKind::Muted(Box::new(expected.kind));
        }
        self.replies.start(expected, concurrency, argument_bytes, self.now)
    }

    /// Stops the blocking command, if there is one.
    pub(crate) fn end_wait(&mut self) {
        if let Some(wait) = self.session.wait.take() {
            self.listener.shared.blocked.end(self.info.id, wait);
        }
    }

    /// Returns the context of an engine's command in this database. An engine that does not know
    /// contexts gets none in database 0, and the node rejects its commands in any other.
    pub(crate) fn context(&self, database: u8) -> Context {
        if database == 0 && !self.commands.manifest().is_some_and(|manifest| manifest.has_context) {
            return Context::default();
        }
        let is_resp2 = self.session.protocol == Protocol::Resp2;
        Context { database, is_resp2, keeps_going: self.listener.options.keeps_going, ..Context::default() }
    }

    // ---- A command whose response has arrived, and is the next in order

    /// Writes a reply after all earlier ones.
    pub(crate) fn write(&mut self, reply: impl FnOnce(&mut Writer<'_>)) {
        reply(&mut Writer::new(self.replies.output.small(), self.session.protocol));
    }

    pub(crate) fn write_error(&mut self, error: &str) {
        self.listener.accounts.counters.count_error(error.as_bytes());
        self.write(|writer| writer.error(error));
    }

    /// Writes a reply of the engine in the protocol of the client.
    pub(crate) fn write_value(&mut self, value: Bytes) {
        match &value[..] {
            b"*-1\r\n" => return self.write(|writer| writer.nil_array()),
            [b'-', error @ ..] => self.listener.accounts.counters.count_error(error),
            _ => {}
        }
        let is_ready = self.session.protocol == Protocol::Resp3 || is_resp2(&value);
        match (is_ready, value.len() >= REPLY_BYTES_COPIED) {
            (true, true) => self.replies.output.large(value),
            (true, false) => self.replies.output.small().extend_from_slice(&value),
            (false, true) => self.replies.output.large_resp3(value),
            (false, false) => convert(&value, self.replies.output.small()),
        }
    }

    /// Writes the reply to PUBLISH, with the subscribers on this node, which the node has not counted.
    /// An engine with its own PUBLISH gives its own reply.
    pub(crate) fn write_published(&mut self, receivers: Receivers, value: Bytes) {
        let counted = str::from_utf8(&value).ok().and_then(|text| text.strip_prefix(':')?.trim_end().parse().ok());
        match counted.filter(|others: &i64| receivers.has_others || *others == 0) {
            Some(others) => self.write(|writer| writer.integer(others + receivers.own as i64)),
            None => self.write_value(value),
        }
    }

    pub(crate) fn write_failure(&mut self, response: &Response) {
        self.write_error(&failure(response, &*self.listener.backend));
    }

    /// Like [`Self::write_failure`], for a command that changes no data.
    pub(crate) fn write_read_failure(&mut self, response: &Response) {
        self.write_error(&read_failure(response, &*self.listener.backend));
    }

    /// Runs `write` for its other effects, and drops the reply.
    pub(crate) fn without_output(&mut self, write: impl FnOnce(&mut Self)) {
        let output = std::mem::take(&mut self.replies.output);
        write(self);
        self.replies.output = output;
    }
}
