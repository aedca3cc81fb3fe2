//! SUBSCRIBE, PSUBSCRIBE, their opposites and PUBLISH on one connection, and the messages for it.
//!
//! As in Redis, a subscribed connection with RESP2 accepts only a few commands, because its client
//! could not tell their replies from messages.

use super::replies::ReplyKind;
use super::{Connection, Stage};
use crate::commands::ParsedCommand;
use crate::commands::builtin::{Builtin, ConnectionCommand, LocalCommand};
use crate::limits::{REPLY_BYTES_COPIED, SUBSCRIPTION_BYTES_MAX, UNREAD_BYTES_MAX};
use crate::listener_state::ListenerState;
use crate::log_throttle::LogTopic;
use crate::pipeline::Concurrency;
use crate::session::QueuedCommand;
use crate::subscriptions::Topic;
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::client::{CommandRequest, Consistency, RequestBody};
use outboard_wire::gateway::GatewayRequest;

impl Connection {
    pub(super) fn subscribe(&mut self, topic: Topic, names: &[Bytes], listener: &ListenerState) {
        let word = if topic == Topic::Channel { "subscribe" } else { "psubscribe" };
        for name in names {
            if self.session.subscribed.held_bytes() + name.len() > SUBSCRIPTION_BYTES_MAX {
                return self.reply_error(b"ERR the subscriptions of this connection are too long", listener);
            }
            if self.session.subscribed.add(topic, name) {
                let applied = listener.backend.summary().applied;
                listener.subscriptions.add(topic, name.clone(), self.slot, applied);
            }
            self.confirm(word, Some(name));
        }
    }

    /// Ends these subscriptions or, without names, all of this kind.
    pub(super) fn unsubscribe(&mut self, topic: Topic, names: &[Bytes], listener: &ListenerState) {
        let word = if topic == Topic::Channel { "unsubscribe" } else { "punsubscribe" };
        let subscribed = &self.session.subscribed;
        let all = if topic == Topic::Channel { &subscribed.channels } else { &subscribed.patterns };
        let all: Vec<Bytes> = all.iter().cloned().collect();
        let names = if names.is_empty() { &all } else { names };
        for name in names {
            if self.session.subscribed.remove(topic, name) {
                listener.subscriptions.remove(topic, name, self.slot);
            }
            self.confirm(word, Some(name));
        }
        if names.is_empty() {
            self.confirm(word, None);
        }
    }

    fn confirm(&mut self, word: &str, name: Option<&Bytes>) {
        let count = self.session.subscribed.count() as i64;
        self.push_now(|out, protocol| {
            let mut writer = Writer::new(out, protocol);
            writer.push(3);
            writer.bulk(word);
            match name {
                Some(name) => writer.bulk(name),
                None => writer.nil(),
            }
            writer.integer(count);
        });
    }

    /// Ends all subscriptions without a reply.
    pub(super) fn end_subscriptions(&mut self, listener: &ListenerState) {
        let subscribed = std::mem::take(&mut self.session.subscribed);
        subscribed.channels.iter().for_each(|name| listener.subscriptions.remove(Topic::Channel, name, self.slot));
        subscribed.patterns.iter().for_each(|name| listener.subscriptions.remove(Topic::Pattern, name, self.slot));
    }

    /// Returns the error if the client may not send this command because it is subscribed.
    pub(super) fn refusal_while_subscribed(&self, call: &ParsedCommand) -> Option<Vec<u8>> {
        if self.session.subscribed.count() == 0 || self.session.protocol == Protocol::Resp3 {
            return None;
        }
        let name = match call {
            ParsedCommand::Builtin { builtin, spec, .. } => match builtin {
                Builtin::ConnectionCommand(
                    ConnectionCommand::Subscribe
                    | ConnectionCommand::PSubscribe
                    | ConnectionCommand::Unsubscribe
                    | ConnectionCommand::PUnsubscribe
                    | ConnectionCommand::Quit
                    | ConnectionCommand::Reset,
                )
                | Builtin::LocalCommand(LocalCommand::Ping) => return None,
                Builtin::ConnectionCommand(_) | Builtin::LocalCommand(_) => spec.name.to_owned(),
            },
            ParsedCommand::Engine { arguments, .. } => String::from_utf8_lossy(&arguments[0]).to_ascii_lowercase(),
            ParsedCommand::Rejected { .. } | ParsedCommand::NoEngineYet | ParsedCommand::HttpRequest => return None,
        };
        let allowed = "(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET";
        Some(format!("ERR Can't execute '{name}': only {allowed} are allowed in this context").into_bytes())
    }

    /// Answers PING on a subscribed connection with RESP2, whose client expects only arrays.
    pub(super) fn pong(&mut self, arguments: &[Bytes]) {
        let message = arguments.get(1).cloned().unwrap_or_default();
        self.reply_now(|out, protocol| {
            let mut writer = Writer::new(out, protocol);
            writer.array(2);
            writer.bulk("pong");
            writer.bulk(message);
        });
    }

    pub(super) fn publish(
        &mut self,
        arguments: Vec<Bytes>,
        listener: &ListenerState,
        requests: &mut Vec<GatewayRequest>,
    ) {
        if self.session.transaction.is_some() {
            return self.queue(QueuedCommand::Engine(arguments), listener);
        }
        let kind = ReplyKind::Publish(arguments[1].clone());
        let body = RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
        self.send_request(body, kind, Concurrency::Write, listener, requests);
    }

    /// Sends a message for one subscription. Disconnects a client that reads too slowly.
    pub(crate) fn push_message(
        &mut self,
        pattern: Option<&Bytes>,
        channel: &Bytes,
        text: &Bytes,
        listener: &ListenerState,
    ) {
        if self.stage != Stage::Open {
            return;
        }
        let unread = self.unread_bytes();
        if unread > UNREAD_BYTES_MAX || unread > 0 && listener.replies().is_scarce_after(0) {
            return self.disconnect(LogTopic::SlowReader, "it reads its messages too slowly", listener);
        }
        let is_shared = text.len() >= REPLY_BYTES_COPIED && self.is_next_in_order();
        self.push_now(|out, protocol| {
            let mut writer = Writer::new(out, protocol);
            writer.push(3 + usize::from(pattern.is_some()));
            writer.bulk(if pattern.is_some() { "pmessage" } else { "message" });
            if let Some(pattern) = pattern {
                writer.bulk(pattern);
            }
            writer.bulk(channel);
            if is_shared {
                writer.bulk_head(text.len());
            } else {
                writer.bulk(text);
            }
        });
        if is_shared {
            // All subscribers share this memory.
            self.output.large(text.clone());
            self.output.small().extend_from_slice(b"\r\n");
        }
        self.account(listener);
        self.wake();
    }
}
