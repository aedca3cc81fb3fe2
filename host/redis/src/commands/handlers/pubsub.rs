//! SUBSCRIBE, PUBLISH and their relatives.
//!
//! As in Redis, a subscribed connection with RESP2 accepts only a few commands, because its client
//! could not tell their replies from messages.

use super::{client, server, transaction};
use crate::commands::context::call::Call;
use crate::commands::context::errors::LOADING;
use crate::commands::context::expected::{Receivers, ReplyKind};
use crate::commands::context::sender;
use crate::features::sentinel_events::Event;
use crate::features::subscriptions::{SHARD_PREFIX, Terms, Topic};
use crate::features::transaction::QueuedCommand;
use crate::protocol::glob::check_pattern;
use crate::replies::admission::Concurrency;
use crate::replies::inbox::{Completion, Ticket};
use crate::state::ListenerState;
use crate::state::jobs::BeginningJob;
use bytes::Bytes;
use outboard_access::Access;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response, argument_bytes};
use outboard_wire::context::Context;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::invocation::OwnedInvocation;

/// Splits `(P|S)(UN)SUBSCRIBE` into its topic, the first word of its confirmations, and its names.
pub(super) fn parse_subscriptions(arguments: &[Bytes]) -> (Topic, String, &[Bytes]) {
    let word = String::from_utf8_lossy(&arguments[0]).to_ascii_lowercase();
    let topic = match word.as_str() {
        "psubscribe" | "punsubscribe" => Topic::Pattern,
        "ssubscribe" | "sunsubscribe" => Topic::Shard,
        _ => Topic::Channel,
    };
    (topic, word, &arguments[1..])
}

/// Returns whether the subscriptions of a connection may change now. Its earlier writes must be
/// answered and, if subscriptions are to end, the messages of these writes must have been sent.
pub(crate) fn catch_up(call: &mut Call<'_>, unsubscribes: bool) -> bool {
    if !call.replies.admission.admits(Concurrency::Read) {
        return false;
    }
    let last = call.replies.route.last_entry();
    if call.session.subscribed.count() == 0 {
        call.session.subscribed.sent_upto = last;
    }
    if !unsubscribes || call.session.subscribed.sent_upto >= last {
        return true;
    }
    if call.replies.admission.is_idle() {
        call.session.subscribed.sent_upto = last;
        call.listener.jobs.awaited_messages.push((call.expect(ReplyKind::Ignored, Concurrency::Alone, 0), last));
    }
    false
}

/// Subscribes to all of these names, or to none.
pub(crate) fn subscribe(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let (topic, word, names) = parse_subscriptions(&arguments);
    let check = |name: &Bytes| match topic {
        Topic::Pattern => check_pattern(name),
        Topic::Channel if name.starts_with(SHARD_PREFIX) => Err("ERR this name is reserved for SSUBSCRIBE".into()),
        Topic::Channel | Topic::Shard | Topic::Prefix | Topic::Flush => Ok(()),
    };
    let subscriptions = &call.listener.recipients.subscriptions;
    let claim_room = |()| subscriptions.claim_room(&call.session.subscribed, topic, names);
    let mut claim = match names.iter().try_for_each(check).and_then(claim_room) {
        Ok(claim) => claim,
        Err(error) => return call.reply_error(error.as_bytes()),
    };
    let applied = call.listener.backend.summary().applied;
    let new = Vec::from_iter(names.iter().filter(|name| !call.session.subscribed.has(topic, name)).cloned());
    let hold = (!new.is_empty()).then(|| hold_confirmations(call, &new));
    let channels = call.session.user.as_ref().and_then(|user| user.rights.channel_patterns().cloned());
    for name in names {
        let mut terms = Terms::after(applied.max(call.replies.route.last_entry()));
        terms.is_counted = topic != Topic::Pattern || channels.as_ref().is_none_or(|own| own.cover(name, Access::BOTH));
        claim.release(subscriptions.add(&mut call.session.subscribed, call.info.id, topic, name, terms));
        confirm(call, topic, &word, Some(name));
    }
    subscriptions.follow_after(applied);
    let Some(ticket) = hold else { return };
    // The events of Sentinel belong to no entry, and matter most while there is no leader.
    let are_events = topic == Topic::Channel && new.iter().all(|name| Event::is_channel(name));
    if are_events || call.listener.backend.peers().is_none() {
        confirm_when_counted(call.listener, ticket);
    } else {
        let arrival = subscriptions.arrivals.open();
        call.listener.jobs.beginnings.push(BeginningJob { ticket, arrival, topic, names: new });
    }
}

/// Ends these subscriptions or, without names, all with this topic.
pub(crate) fn unsubscribe(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let (topic, word, names) = parse_subscriptions(&arguments);
    let names = if names.is_empty() { &call.session.subscribed.names(topic) } else { names };
    let changes = names.iter().any(|name| call.session.subscribed.has(topic, name));
    let hold = changes.then(|| hold_confirmations(call, &[]));
    for name in names {
        call.listener.recipients.subscriptions.remove(&mut call.session.subscribed, call.info.id, topic, name);
        confirm(call, topic, &word, Some(name));
    }
    if names.is_empty() {
        confirm(call, topic, &word, None);
    }
    if let Some(ticket) = hold {
        confirm_when_counted(call.listener, ticket);
    }
}

/// Lets the next replies wait for the returned ticket, while another task has these names.
fn hold_confirmations(call: &mut Call<'_>, names: &[Bytes]) -> Ticket {
    // As a read, it also holds back the scripts that follow it.
    call.expect(ReplyKind::Ignored, Concurrency::Read, argument_bytes(names))
}

/// Releases confirmations when the cluster counts the subscribers anew, or at once if that cannot be expected soon.
pub(crate) fn confirm_when_counted(listener: &ListenerState, ticket: Ticket) {
    let NodeSummary { leader, subscribers, .. } = listener.backend.summary();
    let unreported = listener.recipients.subscriptions.unreported();
    if leader.is_none() || subscribers.is_none() || !unreported.wait((listener.thread, ticket)) {
        listener.inbox.push(ticket, Completion::Answer(Response::Done));
    }
}

fn confirm(call: &mut Call<'_>, topic: Topic, word: &str, name: Option<&Bytes>) {
    let shards = call.session.subscribed.count_of(Topic::Shard);
    let count = if topic == Topic::Shard { shards } else { call.session.subscribed.count() - shards };
    write_confirmation(call, word, name, count);
}

/// Confirms that a subscription has begun or ended, after which the client has `count` of them.
pub(crate) fn write_confirmation(call: &mut Call<'_>, word: &str, name: Option<&Bytes>, count: usize) {
    call.session.as_subscriber = client::is_subscriber(call.session).then(|| call.listener.shared.subscribers.join());
    call.push(|writer| {
        writer.push(3);
        writer.bulk(word);
        match name {
            Some(name) => writer.bulk(name),
            None => writer.nil(),
        }
        writer.integer(count as i64);
    });
}

/// Returns the error for a command that a subscriber with RESP2 may not send.
pub(crate) fn not_while_subscribed(command: &str) -> String {
    let allowed = "(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET";
    format!("ERR Can't execute '{}': only {allowed} are allowed in this context", command.to_ascii_lowercase())
}

/// Answers PING. A subscriber with RESP2 expects only arrays.
pub(crate) fn ping(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    if call.listener.backend.is_loading() && !call.session.discovery.port.is_sentinel() {
        return call.reply_error(LOADING.as_bytes());
    }
    if arguments.len() > 2 || !call.session.expects_only_messages() {
        return call.reply_with(|call, writer| server::ping(call, &arguments, writer));
    }
    call.reply(|writer| {
        writer.array(2);
        writer.bulk("pong");
        writer.bulk(arguments.get(1).map_or(&[][..], |message| message));
    });
}

pub(crate) fn spublish(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    call.session.receivers.total = call.listener.recipients.subscriptions.subscribers(Topic::Shard, &arguments[1]);
    let channel = [SHARD_PREFIX, &arguments[1]].concat().into();
    publish(call, vec![Bytes::from_static(b"PUBLISH"), channel, arguments[2].clone()]);
}

/// Answers PUBLISH, whose receivers have been counted.
pub(crate) fn publish(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let receivers = call.session.receivers.total;
    if call.session.transaction.is_some() {
        return transaction::queue(call, QueuedCommand::Publish(arguments, receivers));
    }
    let (command, receivers) = for_node(call, arguments, receivers);
    let body = RequestBody::Command(CommandRequest::new(command, Consistency::Linearizable));
    call.send_request(body, ReplyKind::Publish(receivers), Concurrency::Write);
}

/// Returns a PUBLISH that has `own` receivers on this node as the node gets it. It has its caller, for
/// the leader and for an engine that has this command itself.
pub(crate) fn for_node(call: &mut Call<'_>, arguments: Vec<Bytes>, own: usize) -> (OwnedInvocation, Receivers) {
    let mut command = sender::invocation(call, Context::default(), arguments);
    let except = call.commands.except_own.clone();
    let receivers = Receivers { own, has_others: except.is_some() };
    command.words.extend(except);
    (command, receivers)
}
