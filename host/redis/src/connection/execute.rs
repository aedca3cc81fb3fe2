//! Executes the commands of a connection: decides which may start, answers those of the listener,
//! and sends the others to the node.

use super::replies::{Expected, ReplyKind, Timed};
use super::transaction::exec_concurrency;
use super::{Connection, Stage};
use crate::commands::acl;
use crate::commands::answer::{CommandContext, SYNTAX, answer};
use crate::commands::builtin::{Builtin, ConnectionCommand, LocalCommand};
use crate::commands::client;
use crate::commands::hello::{self, Hello, Login};
use crate::commands::info::{self, Sections};
use crate::commands::{Commands, ParsedCommand};
use crate::completions::{LoginOutcome, Ticket};
use crate::http;
use crate::input::Request;
use crate::limits::REPLY_BYTES_COPIED;
use crate::listener_state::ListenerState;
use crate::log_throttle::LogTopic;
use crate::pipeline::Concurrency;
use crate::request::{Bounds, ProtocolError, TooLarge};
use crate::session::{Last, QueuedCommand, Replies, Session, Watch};
use crate::subscriptions::Topic;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, TransactionRequest};
use outboard_wire::context::Context;
use outboard_wire::gateway::Submission;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The first byte of a TLS handshake. No command begins with it.
const TLS_HANDSHAKE: u8 = 0x16;
/// The error while the node has no engine.
pub(super) const LOADING: &str = "LOADING the node is starting or does not have its engine yet";
const NO_MEMORY: &str = "TRYAGAIN this node currently has no memory for such a large command; nothing was changed";

impl Connection {
    /// Returns the next received command, or `None` if there is none or if the connection ends
    /// because of an error.
    pub(super) fn next_call(&mut self, commands: &Commands, listener: &ListenerState) -> Option<ParsedCommand> {
        if std::mem::take(&mut self.new) && self.input.unused().first() == Some(&TLS_HANDSHAKE) {
            listener.log_event(LogTopic::Tls, self.info.peer, format_args!("disconnected: TLS on a port without TLS"));
            self.stage = Stage::Over;
            return None;
        }
        let bounds = Bounds::new(&commands.limits, self.session.is_logged_in());
        let next = self.input.next(&Bounds { queued_bytes: self.session.held_bytes(), ..bounds });
        if !matches!(next, Ok(None)) {
            self.unfinished_since = None;
        }
        match next {
            Ok(Some(Request::Command(arguments))) => {
                self.last_command = self.input.last_command();
                Some(commands.parse_command(arguments))
            }
            Ok(Some(Request::Refused(TooLarge::NoMemory))) => Some(ParsedCommand::NoMemory),
            // The node does not know the limits yet.
            Ok(Some(Request::Refused(TooLarge::Limit(_)))) if commands.manifest().is_none() => {
                Some(ParsedCommand::NoEngineYet)
            }
            Ok(Some(Request::Refused(TooLarge::Limit(how)))) => {
                Some(ParsedCommand::Rejected { error: listener.refusal(how).into_bytes(), exec: false })
            }
            Ok(Some(Request::Http)) => {
                listener.log_event(
                    LogTopic::Http,
                    self.info.peer,
                    format_args!("disconnected: HTTP on the Redis port"),
                );
                self.reply_now(|out, _| out.extend_from_slice(http::ANSWER));
                self.close();
                None
            }
            Ok(None) => None,
            Err(error) => {
                self.on_protocol_error(error, listener);
                None
            }
        }
    }

    fn on_protocol_error(&mut self, error: ProtocolError, listener: &ListenerState) {
        let text = error.text();
        let shown = String::from_utf8_lossy(&text).replace(char::is_control, "?");
        listener.log_event(LogTopic::Protocol, self.info.peer, format_args!("disconnected: protocol error: {shown}"));
        // It would precede the errors of the refused commands.
        if self.refusal.is_none() {
            self.reply_harmless_error(&[b"ERR Protocol error: ", text.as_slice()].concat(), listener);
        }
        self.close();
    }

    /// Returns which other commands may be in progress at the same time.
    pub(super) fn concurrency_of(&self, call: &ParsedCommand) -> Concurrency {
        let queues = self.session.transaction.is_some();
        match call {
            ParsedCommand::Builtin { builtin: Builtin::ConnectionCommand(ConnectionCommand::Reset), .. } => {
                Concurrency::Alone
            }
            ParsedCommand::Builtin { builtin: Builtin::ConnectionCommand(ConnectionCommand::Exec), .. } => {
                self.session.transaction.as_ref().map_or(Concurrency::Any, exec_concurrency)
            }
            ParsedCommand::Builtin {
                builtin:
                    Builtin::ConnectionCommand(
                        ConnectionCommand::Auth | ConnectionCommand::Hello | ConnectionCommand::Watch,
                    )
                    | Builtin::LocalCommand(
                        LocalCommand::Wait
                        | LocalCommand::WaitAof
                        | LocalCommand::ClientList
                        | LocalCommand::Info
                        | LocalCommand::PubSubChannels
                        | LocalCommand::PubSubShardChannels,
                    ),
                ..
            } if !queues => Concurrency::Alone,
            ParsedCommand::Builtin {
                builtin: Builtin::ConnectionCommand(ConnectionCommand::Publish | ConnectionCommand::SPublish),
                ..
            } if !queues => Concurrency::Write,
            ParsedCommand::Engine { waits: true, .. } if !queues => Concurrency::Blocking,
            ParsedCommand::Engine { writes: false, takes_one_key, .. } if !queues => {
                // Other reads may concern much data, which would take too long in the log.
                let may_go_through_log = *takes_one_key && self.consistency() == Consistency::Linearizable;
                if may_go_through_log { self.pipeline.place_of_read() } else { Concurrency::Read }
            }
            ParsedCommand::Engine { writes: true, .. } if !queues => Concurrency::Write,
            ParsedCommand::Builtin { .. }
            | ParsedCommand::Engine { .. }
            | ParsedCommand::Rejected { .. }
            | ParsedCommand::NoEngineYet
            | ParsedCommand::NoMemory
            | ParsedCommand::HttpRequest => Concurrency::Any,
        }
    }

    /// Executes a command that may start now.
    pub(super) fn execute(
        &mut self,
        call: ParsedCommand,
        commands: &Commands,
        listener: &Rc<ListenerState>,
        requests: &mut Vec<Submission>,
    ) {
        let concurrency = self.concurrency_of(&call);
        if let Some(error) = self.refusal_while_subscribed(&call) {
            return self.reply_error(&error, listener);
        }
        if let Some(error) = acl::refusal(&call, &self.session, commands) {
            return self.reply_error(error.as_bytes(), listener);
        }
        match call {
            ParsedCommand::NoMemory => self.reply_retryable_error(NO_MEMORY.to_owned(), listener),
            ParsedCommand::Rejected { error, exec: false } => self.reply_error(&error, listener),
            ParsedCommand::Rejected { error, exec: true } => self.abort(&error, listener, requests),
            ParsedCommand::NoEngineYet if !self.session.is_logged_in() => {
                self.reply_not_logged_in(false, listener, requests)
            }
            ParsedCommand::NoEngineYet => self.reply_retryable_error(LOADING.to_owned(), listener),
            ParsedCommand::HttpRequest => {
                listener.log_event(
                    LogTopic::Http,
                    self.info.peer,
                    format_args!("disconnected: HTTP content on the Redis port"),
                );
                self.close();
            }
            ParsedCommand::Builtin { builtin, spec, arguments } => {
                self.has_commanded = true;
                self.session.last = Last::Builtin(spec);
                commands.stats.add(self.session.last, 1, Duration::ZERO);
                if !self.session.is_logged_in() && !spec.before_login() {
                    return self.reply_not_logged_in(
                        builtin == Builtin::ConnectionCommand(ConnectionCommand::Exec),
                        listener,
                        requests,
                    );
                }
                self.execute_builtin(builtin, arguments, commands, listener, requests);
            }
            ParsedCommand::Engine { place, writes, arguments, .. } => {
                self.has_commanded = true;
                self.session.last = Last::Engine(place);
                commands.stats.add(self.session.last, 1, Duration::ZERO);
                if !self.session.is_logged_in() {
                    return self.reply_not_logged_in(false, listener, requests);
                }
                if self.session.transaction.is_some() {
                    return self.queue(QueuedCommand::Engine(arguments), listener);
                }
                self.track(place, &arguments, commands, listener);
                let may_wait = concurrency == Concurrency::Blocking;
                let context = Context { may_wait, ..self.context(self.session.database, commands, listener) };
                let arguments = context.attach(arguments);
                let consistency = self.consistency();
                let command = |arguments| RequestBody::Command(CommandRequest { arguments, consistency, id: None });
                let (body, kind) = match concurrency {
                    Concurrency::Blocking => return self.start_blocking(arguments, writes, listener),
                    Concurrency::Read => (command(arguments), ReplyKind::Read(context, consistency)),
                    Concurrency::ReadInLog => {
                        let commands = vec![arguments];
                        let transaction = TransactionRequest { commands, watcher: None, id: None };
                        (RequestBody::Transaction(transaction), ReplyKind::ReadInLog)
                    }
                    Concurrency::Write | Concurrency::Any | Concurrency::Alone => {
                        (command(arguments), ReplyKind::Write)
                    }
                };
                self.send_request(body, kind, concurrency, listener, requests);
            }
        }
    }

    fn execute_builtin(
        &mut self,
        builtin: Builtin,
        arguments: Vec<Bytes>,
        commands: &Commands,
        listener: &Rc<ListenerState>,
        requests: &mut Vec<Submission>,
    ) {
        let queues = self.session.transaction.is_some();
        match builtin {
            // A login takes time, but the commands of a transaction are executed at one point in
            // time.
            Builtin::ConnectionCommand(
                ConnectionCommand::Auth
                | ConnectionCommand::ClientCaching
                | ConnectionCommand::ClientReply
                | ConnectionCommand::ClientTracking
                | ConnectionCommand::SSubscribe
                | ConnectionCommand::SUnsubscribe
                | ConnectionCommand::Hello
                | ConnectionCommand::Subscribe
                | ConnectionCommand::PSubscribe
                | ConnectionCommand::Unsubscribe
                | ConnectionCommand::PUnsubscribe,
            ) if queues => {
                self.reply_error(b"ERR Command not allowed inside a transaction", listener);
            }
            Builtin::ConnectionCommand(command) => {
                self.execute_connection_command(command, arguments, commands, listener, requests)
            }
            // This takes time, too.
            Builtin::LocalCommand(LocalCommand::ClientList) if queues => {
                self.reply_error(b"ERR Command not allowed inside a transaction", listener);
            }
            Builtin::LocalCommand(local) if queues => self.queue(QueuedCommand::Builtin(local, arguments), listener),
            Builtin::LocalCommand(LocalCommand::Ping)
                if arguments.len() <= 2
                    && self.session.subscribed.count() > 0
                    && self.session.protocol == Protocol::Resp2 =>
            {
                self.pong(&arguments);
            }
            Builtin::LocalCommand(LocalCommand::ClientList) => self.list_clients(&arguments[2..], listener),
            Builtin::LocalCommand(LocalCommand::PubSubChannels) => {
                self.list_channels(Topic::Channel, &arguments[2..], listener)
            }
            Builtin::LocalCommand(LocalCommand::PubSubShardChannels) => {
                self.list_channels(Topic::Shard, &arguments[2..], listener)
            }
            Builtin::LocalCommand(LocalCommand::Info) => self.info(Sections::of(&arguments[1..]), commands, listener),
            Builtin::LocalCommand(LocalCommand::Unwatch) => {
                self.clear_watch(listener, requests);
                self.reply_now(|out, protocol| Writer::new(out, protocol).ok());
            }
            Builtin::LocalCommand(local) => self.execute_local(local, &arguments, commands, listener),
        }
    }

    fn execute_connection_command(
        &mut self,
        command: ConnectionCommand,
        arguments: Vec<Bytes>,
        commands: &Commands,
        listener: &Rc<ListenerState>,
        requests: &mut Vec<Submission>,
    ) {
        match command {
            ConnectionCommand::Auth => match hello::auth(&arguments, !listener.options.users.is_empty()) {
                Ok(login) => self.log_in(login, None, listener),
                Err(error) => self.reply_error(error.as_bytes(), listener),
            },
            ConnectionCommand::ClientReply => self.choose_replies(&arguments[2], listener),
            ConnectionCommand::ClientCaching => self.client_caching(&arguments[2], listener),
            ConnectionCommand::ClientTracking => self.client_tracking(&arguments[2..], listener),
            ConnectionCommand::Hello => self.hello(&arguments, listener),
            ConnectionCommand::Multi => self.multi(listener),
            ConnectionCommand::Exec => self.exec(commands, listener, requests),
            ConnectionCommand::Discard => self.discard(listener, requests),
            ConnectionCommand::Watch => self.watch(arguments, listener, requests),
            ConnectionCommand::Publish => self.publish(arguments, listener, requests),
            ConnectionCommand::SPublish => self.publish_sharded(&arguments, listener, requests),
            ConnectionCommand::Subscribe => self.subscribe(Topic::Channel, "subscribe", &arguments[1..], listener),
            ConnectionCommand::Unsubscribe => {
                self.unsubscribe(Topic::Channel, "unsubscribe", &arguments[1..], listener)
            }
            ConnectionCommand::PSubscribe => self.subscribe(Topic::Pattern, "psubscribe", &arguments[1..], listener),
            ConnectionCommand::PUnsubscribe => {
                self.unsubscribe(Topic::Pattern, "punsubscribe", &arguments[1..], listener)
            }
            ConnectionCommand::SSubscribe => self.subscribe(Topic::Shard, "ssubscribe", &arguments[1..], listener),
            ConnectionCommand::SUnsubscribe => {
                self.unsubscribe(Topic::Shard, "sunsubscribe", &arguments[1..], listener)
            }
            ConnectionCommand::Reset => {
                self.clear_watch(listener, requests);
                self.end_subscriptions(listener);
                self.session = Session::new(listener.options.users.is_empty());
                self.push_now(|out, protocol| Writer::new(out, protocol).simple("RESET"));
            }
            ConnectionCommand::Quit => {
                self.reply_now(|out, protocol| Writer::new(out, protocol).ok());
                self.close();
            }
        }
    }

    /// Answers CLIENT REPLY.
    fn choose_replies(&mut self, mode: &[u8], listener: &ListenerState) {
        if !self.session.replies.choose(mode) {
            self.reply_error(SYNTAX.as_bytes(), listener);
        } else if self.session.replies == Replies::On {
            self.push_now(|out, protocol| Writer::new(out, protocol).ok());
        }
    }

    fn hello(&mut self, arguments: &[Bytes], listener: &Rc<ListenerState>) {
        match Hello::parse(arguments) {
            Ok((hello, Some(login))) => self.log_in(login, Some(hello), listener),
            Ok((hello, None)) => {
                let mut reply = Vec::new();
                hello.settle(&mut self.session, self.info.id, listener, &mut reply);
                self.reply_now(|out, _| out.extend_from_slice(&reply));
            }
            Err(error) => self.reply_error(&error, listener),
        }
    }

    /// Answers a command that needs nothing from the node.
    fn execute_local(
        &mut self,
        command: LocalCommand,
        arguments: &[Bytes],
        commands: &Commands,
        listener: &ListenerState,
    ) {
        let mut reply = listener.reply.take();
        reply.clear();
        let mut context = CommandContext { listener, commands, session: &mut self.session, info: &self.info };
        answer(command, arguments, &mut context, &mut reply);
        if reply.len() >= REPLY_BYTES_COPIED && self.pending.is_empty() && !self.is_muted {
            return self.output.large(reply.into());
        }
        self.reply_now(|out, _| out.extend_from_slice(&reply));
        // Do not keep a long buffer forever.
        if reply.capacity() <= REPLY_BYTES_COPIED {
            listener.reply.replace(reply);
        }
    }

    /// Answers CLIENT LIST. Another task creates the list, because there may be thousands of
    /// connections.
    fn list_clients(&mut self, options: &[Bytes], listener: &ListenerState) {
        match client::wanted(options) {
            Ok(wanted) => {
                let ticket = self.expect(ReplyKind::Text, Concurrency::Alone, 0);
                listener.client_lists.request(ticket, wanted);
            }
            Err(error) => self.reply_error(&error, listener),
        }
    }

    /// Answers INFO. Another task gets the number of keys from the engine.
    fn info(&mut self, sections: Sections, commands: &Commands, listener: &ListenerState) {
        if sections.want_keys() {
            listener.key_counts.request(self.expect(ReplyKind::Info(sections), Concurrency::Alone, 0));
        } else {
            let text = info::text(&sections, listener, commands, &BTreeMap::new());
            self.reply_now(|out, protocol| Writer::new(out, protocol).text(&text));
        }
    }

    fn log_in(&mut self, login: Login, hello: Option<Hello>, listener: &Rc<ListenerState>) {
        let Login { name, password } = login;
        if listener.options.users.is_empty() {
            let is_right = name == crate::users::DEFAULT.as_bytes();
            let outcome = if is_right { LoginOutcome::Right(None) } else { LoginOutcome::Wrong };
            let write = |connection: &mut Connection| connection.write_login(name, outcome, hello, listener);
            return if self.is_muted { self.without_output(write) } else { write(self) };
        }
        let checked = name.to_vec();
        let password = password.to_vec();
        let ticket = self.expect(ReplyKind::Login(name, hello), Concurrency::Alone, 0);
        listener.shared.logins.check(self.info.peer.into(), checked, password, ticket);
    }

    /// Sends a request to the node.
    pub(super) fn send_request(
        &mut self,
        body: RequestBody,
        kind: ReplyKind,
        concurrency: Concurrency,
        listener: &ListenerState,
        requests: &mut Vec<Submission>,
    ) {
        let is_read = matches!(kind, ReplyKind::Read(..)) && !self.is_muted;
        // The client's command follows one whose reply is ignored.
        let timed = (!matches!(kind, ReplyKind::Ignored)).then(|| Timed {
            command: std::mem::take(&mut self.last_command),
            name: self.session.last,
            began: self.now,
        });
        let ticket = self.add_pending(Expected { kind, timed }, concurrency, body.argument_bytes());
        let reply = self.route.reply_to(ticket.sequence, is_read);
        let client = Arc::downgrade(&self.alive);
        requests.push(Submission { body, timeout_ms: listener.options.timeout_ms, client, reply });
    }

    /// Records that a command is in progress, and returns the ticket for its response.
    pub(super) fn expect(&mut self, kind: ReplyKind, concurrency: Concurrency, argument_bytes: usize) -> Ticket {
        self.add_pending(Expected { kind, timed: None }, concurrency, argument_bytes)
    }

    fn add_pending(&mut self, mut expected: Expected, concurrency: Concurrency, argument_bytes: usize) -> Ticket {
        if self.is_muted {
            expected.kind = ReplyKind::Muted(Box::new(expected.kind));
        }
        self.pipeline.start(concurrency, argument_bytes, self.now);
        let sequence = self.pending.push(expected, concurrency, argument_bytes);
        self.route.ticket(sequence)
    }

    /// Returns the context of an engine's command in this database. An engine that does not know
    /// contexts gets none in database 0, and the node rejects its commands in any other.
    pub(super) fn context(&self, database: u8, commands: &Commands, listener: &ListenerState) -> Context {
        if database == 0 && !commands.manifest().is_some_and(|manifest| manifest.has_context) {
            return Context::default();
        }
        let is_resp2 = self.session.protocol == Protocol::Resp2;
        Context { database, is_resp2, keeps_going: listener.options.keeps_going, ..Context::default() }
    }

    /// Writes a reply in its place, after the replies that have not arrived yet.
    pub(super) fn reply_now(&mut self, reply: impl FnOnce(&mut Vec<u8>, Protocol)) {
        if !self.is_muted {
            self.push_now(reply);
        }
    }

    /// Returns whether what is written now precedes all replies that have not arrived. Messages do
    /// not wait for a blocking command.
    pub(super) fn is_next_in_order(&self) -> bool {
        self.pending.is_empty() || self.blocking.is_some()
    }

    /// Like [`Self::reply_now`], for what CLIENT REPLY does not turn off.
    pub(super) fn push_now(&mut self, reply: impl FnOnce(&mut Vec<u8>, Protocol)) {
        let protocol = self.session.protocol;
        if self.is_next_in_order() {
            reply(self.output.small(), protocol);
        } else {
            self.pending.after_last(|out| reply(out, protocol));
        }
    }

    /// Answers with an error, and aborts the transaction that is being queued.
    pub(super) fn reply_error(&mut self, error: &[u8], listener: &ListenerState) {
        self.session.mark_aborted();
        self.reply_harmless_error(error, listener);
    }

    /// Answers with an error that, as in Redis, does not abort a transaction.
    pub(super) fn reply_harmless_error(&mut self, error: &[u8], listener: &ListenerState) {
        listener.counters.count_error(error);
        self.reply_now(|out, protocol| Writer::new(out, protocol).error(error));
    }

    fn reply_not_logged_in(&mut self, exec: bool, listener: &ListenerState, requests: &mut Vec<Submission>) {
        if exec {
            self.abort(hello::NO_LOGIN.as_bytes(), listener, requests)
        } else {
            self.reply_error(hello::NO_LOGIN.as_bytes(), listener)
        }
    }

    /// Returns the consistency of reads. They are never stale while keys are watched, because a
    /// stale read could miss changes from before the WATCH.
    pub(super) fn consistency(&self) -> Consistency {
        if self.session.read_only && self.session.watch == Watch::None {
            Consistency::Stale
        } else {
            Consistency::Linearizable
        }
    }
}
