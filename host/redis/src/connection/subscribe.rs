//! SUBSCRIBE, PUBLISH and their relatives on one connection, and the messages for it.
//!
//! As in Redis, a subscribed connection with RESP2 accepts only a few commands, because its client
//! could not tell their replies from messages.

use super::replies::ReplyKind;
use super::{Connection, Stage};
use crate::commands::ParsedCommand;
use crate::commands::builtin::{Builtin, ConnectionCommand, LocalCommand};
use crate::commands::pubsub::ChannelList;
use crate::glob::check_pattern;
use crate::limits::{SUBSCRIPTION_BYTES_MAX, UNREAD_BYTES_MAX};
use crate::listener_state::ListenerState;
use crate::log_throttle::LogTopic;
use crate::memory_quota::Claim;
use crate::pipeline::Concurrency;
use crate::session::QueuedCommand;
use crate::subscriptions::{Message, Pushed, Receivers, SHARD_PREFIX, Topic};
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::client::{CommandRequest, Consistency, RequestBody};
use outboard_wire::gateway::Submission;
use outboard_wire::limits::VALUE_BYTES_MAX;

impl Connection {
    /// Subscribes to all of these names, or to none. The command's name begins each confirmation.
    pub(super) fn subscribe(&mut self, topic: Topic, word: &str, names: &[Bytes], listener: &ListenerState) {
        let check = |name: &Bytes| match topic {
            Topic::Pattern => check_pattern(name),
            Topic::Channel if name.starts_with(SHARD_PREFIX) => Err("ERR this name is reserved for SSUBSCRIBE".into()),
            Topic::Channel | Topic::Shard | Topic::Prefix | Topic::Flush => Ok(()),
        };
        let mut claim = match names.iter().try_for_each(check).and_then(|()| self.claim_room(topic, names, listener)) {
            Ok(claim) => claim,
            Err(error) => return self.reply_error(error.as_bytes(), listener),
        };
        let applied = listener.backend.summary().applied;
        for name in names {
            claim.release(listener.subscriptions.add(&mut self.session.subscribed, self.info.id, topic, name, applied));
            self.confirm(topic, word, Some(name));
        }
    }

    /// Claims the memory for these subscriptions, or returns the error.
    pub(super) fn claim_room<'a>(
        &self,
        topic: Topic,
        names: &[Bytes],
        listener: &'a ListenerState,
    ) -> Result<Claim<'a>, String> {
        let subscribed = &self.session.subscribed;
        let (held, more) = (subscribed.held_bytes(), subscribed.bytes_for(topic, names));
        if held + more > SUBSCRIPTION_BYTES_MAX {
            return Err("ERR the subscriptions of this connection are too long".into());
        }
        // Repeating a subscription is always allowed.
        let claim = listener.subscriptions.memory().claim(if more > 0 { held } else { 0 }, more);
        claim.ok_or_else(|| "ERR this node has no memory for more subscriptions; end some, or use another node".into())
    }

    /// Ends these subscriptions or, without names, all with this topic.
    pub(super) fn unsubscribe(&mut self, topic: Topic, word: &str, names: &[Bytes], listener: &ListenerState) {
        let names = if names.is_empty() { &self.session.subscribed.names(topic) } else { names };
        for name in names {
            listener.subscriptions.remove(&mut self.session.subscribed, self.info.id, topic, name);
            self.confirm(topic, word, Some(name));
        }
        if names.is_empty() {
            self.confirm(topic, word, None);
        }
    }

    fn confirm(&mut self, topic: Topic, word: &str, name: Option<&Bytes>) {
        let shards = self.session.subscribed.count_of(Topic::Shard);
        let count = if topic == Topic::Shard { shards } else { self.session.subscribed.count() - shards } as i64;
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

    /// Ends all subscriptions and the tracking of keys, without a reply.
    pub(super) fn end_subscriptions(&mut self, listener: &ListenerState) {
        self.end_tracking(listener);
        listener.subscriptions.remove_all(&mut self.session.subscribed, self.info.id, None);
    }

    /// Answers PUBSUB CHANNELS and SHARDCHANNELS. Another task creates the list, which may be long.
    pub(super) fn list_channels(&mut self, topic: Topic, options: &[Bytes], listener: &ListenerState) {
        match ChannelList::new(topic, options) {
            Ok(list) => listener.channel_lists.request(self.expect(ReplyKind::Channels, Concurrency::Alone, 0), list),
            Err(error) => self.reply_error(&error, listener),
        }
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
                    | ConnectionCommand::SSubscribe
                    | ConnectionCommand::SUnsubscribe
                    | ConnectionCommand::Quit
                    | ConnectionCommand::Reset,
                )
                | Builtin::LocalCommand(LocalCommand::Ping) => return None,
                Builtin::ConnectionCommand(_) | Builtin::LocalCommand(_) => spec.name.to_owned(),
            },
            ParsedCommand::Engine { arguments, .. } => String::from_utf8_lossy(&arguments[0]).to_ascii_lowercase(),
            ParsedCommand::Rejected { .. }
            | ParsedCommand::NoEngineYet
            | ParsedCommand::NoMemory
            | ParsedCommand::HttpRequest => return None,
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

    /// Continues to count the receivers of the PUBLISH that starts next. Returns false if that
    /// needs another turn.
    pub(super) fn count_receivers(&mut self, channel: &[u8], listener: &ListenerState) -> bool {
        let mut receivers = self.counting.take().map_or_else(Receivers::new, |receivers| *receivers);
        match listener.subscriptions.count_receivers(channel, &mut receivers) {
            Some(count) => self.receivers = count,
            None => self.counting = Some(Box::new(receivers)),
        }
        self.counting.is_none()
    }

    /// Answers SPUBLISH.
    pub(super) fn publish_sharded(
        &mut self,
        arguments: &[Bytes],
        listener: &ListenerState,
        requests: &mut Vec<Submission>,
    ) {
        self.receivers = listener.subscriptions.subscribers(Topic::Shard, &arguments[1]);
        let channel = [SHARD_PREFIX, &arguments[1]].concat().into();
        self.publish(vec![Bytes::from_static(b"PUBLISH"), channel, arguments[2].clone()], listener, requests);
    }

    /// Answers PUBLISH, whose receivers have been counted.
    pub(super) fn publish(&mut self, arguments: Vec<Bytes>, listener: &ListenerState, requests: &mut Vec<Submission>) {
        if self.session.transaction.is_some() {
            return self.queue(QueuedCommand::Publish(arguments, self.receivers), listener);
        }
        let body = RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
        self.send_request(body, ReplyKind::Publish(self.receivers), Concurrency::Write, listener, requests);
    }

    /// Sends a message for one subscription: these words, and then the channel and the text.
    pub(crate) fn push_message(&mut self, words: &[&[u8]], message: &Message, listener: &ListenerState) -> Pushed {
        self.push(Some(message), listener, |writer| {
            writer.push(words.len() + 2);
            words.iter().for_each(|word| writer.bulk(word));
        })
    }

    /// Sends what `start` writes, and then the end of the message. Disconnects a client that reads
    /// too slowly.
    pub(super) fn push(
        &mut self,
        end: Option<&Message>,
        listener: &ListenerState,
        start: impl FnOnce(&mut Writer<'_>),
    ) -> Pushed {
        if self.stage != Stage::Open {
            return Pushed::Done(None);
        }
        let unread = self.unread_bytes();
        self.message_bytes = self.message_bytes.min(unread);
        if self.message_bytes > UNREAD_BYTES_MAX {
            if !self.is_socket_full && !self.output.is_empty() {
                return Pushed::Later;
            }
            self.disconnect(LogTopic::SlowReader, "it reads its messages too slowly", listener);
            return Pushed::Done(None);
        }
        let is_short = listener.replies().is_nearly_full();
        if is_short && unread > 0 {
            return Pushed::Later;
        }
        let (copied, shared) = match end {
            Some(Message::Long(message)) if self.is_next_in_order() => {
                let Some(bytes) = message.share() else { return Pushed::Later };
                (&[][..], Some(bytes))
            }
            _ => (end.map_or(&[][..], Message::bytes), None),
        };
        if is_short && shared.is_none() && !listener.replies().has(copied.len()) {
            return Pushed::Later;
        }
        // Otherwise the task is already writing, or about to.
        let task = if self.output.is_empty() && self.is_next_in_order() { self.task.clone() } else { None };
        self.push_now(|out, protocol| {
            start(&mut Writer::new(out, protocol));
            out.extend_from_slice(copied);
        });
        shared.into_iter().for_each(|bytes| self.output.shared(bytes));
        // No client reads a very long message at once, so a few of them may follow each other.
        self.message_bytes += (self.unread_bytes() - unread).min(VALUE_BYTES_MAX);
        self.account(listener);
        Pushed::Done(task)
    }
}
