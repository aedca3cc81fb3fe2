//! PUBSUB: the channels that have subscribers on this node.

use super::wrong_number;
use crate::completions::Ticket;
use crate::glob::check_pattern;
use crate::listener_state::ListenerState;
use crate::subscriptions::{Subscriptions, Topic};
use bytes::Bytes;
use outboard_resp::{Protocol, Writer};
use outboard_wire::client::Response;
use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;
use tokio::sync::Notify;

pub(crate) const HELP: &[(&str, &str)] = &[
    ("CHANNELS [<pattern>]", "Return the currently active channels matching a <pattern> (default: '*')."),
    ("NUMPAT", "Return number of subscriptions to patterns."),
    (
        "NUMSUB [<channel> ...]",
        "Return the number of subscribers for the specified channels, excluding pattern subscriptions.",
    ),
    ("SHARDCHANNELS [<pattern>]", "Like CHANNELS, for the channels of SSUBSCRIBE."),
    ("SHARDNUMSUB [<channel> ...]", "Like NUMSUB, for the channels of SSUBSCRIBE."),
    ("HELP", "Prints this help."),
];

/// Maximum number of steps of a list inside a transaction, where it can't pause.
const STEPS_AT_ONCE_MAX: usize = 16;

/// Answers PUBSUB NUMSUB and SHARDNUMSUB.
pub(crate) fn count(topic: Topic, channels: &[Bytes], subscriptions: &Subscriptions, writer: &mut Writer<'_>) {
    writer.array(2 * channels.len());
    for channel in channels {
        writer.bulk(channel);
        writer.integer(subscriptions.subscribers(topic, channel) as i64);
    }
}

/// The reply to PUBSUB CHANNELS or SHARDCHANNELS while it is being created.
pub(crate) struct ChannelList {
    topic: Topic,
    pattern: Vec<u8>,
    next: Bytes,
    found: Vec<Bytes>,
}

impl ChannelList {
    pub(crate) fn new(topic: Topic, options: &[Bytes]) -> Result<ChannelList, Vec<u8>> {
        let pattern = match options {
            [] => &b"*"[..],
            [pattern] => pattern,
            _ => {
                return Err(wrong_number(if topic == Topic::Shard {
                    "pubsub|shardchannels"
                } else {
                    "pubsub|channels"
                }));
            }
        };
        check_pattern(pattern)?;
        Ok(ChannelList { topic, pattern: pattern.to_vec(), next: Bytes::new(), found: Vec::new() })
    }

    /// Looks at some more channels. Returns true at the end.
    fn step(&mut self, subscriptions: &Subscriptions) -> bool {
        let next = subscriptions.channels(self.topic, &self.pattern, &self.next, |it| self.found.push(it.clone()));
        next.map(|next| self.next = next).is_none()
    }

    fn write(&self, writer: &mut Writer<'_>) {
        writer.array(self.found.len());
        self.found.iter().for_each(|channel| writer.bulk(channel));
    }
}

/// Answers PUBSUB CHANNELS and SHARDCHANNELS inside a transaction.
pub(crate) fn list_at_once(topic: Topic, options: &[Bytes], subscriptions: &Subscriptions, writer: &mut Writer<'_>) {
    let mut list = match ChannelList::new(topic, options) {
        Ok(list) => list,
        Err(error) => return writer.error(error),
    };
    if (0..STEPS_AT_ONCE_MAX).any(|_| list.step(subscriptions)) {
        list.write(writer);
    } else {
        writer.error("ERR there are too many channels to list them inside a transaction");
    }
}

/// The lists that clients wait for.
#[derive(Default)]
pub(crate) struct ChannelLists {
    wanted: RefCell<Vec<(Ticket, ChannelList)>>,
    requested: Notify,
}

impl ChannelLists {
    /// Requests a list, which is sent to the completion queue with this ticket.
    pub(crate) fn request(&self, ticket: Ticket, list: ChannelList) {
        self.wanted.borrow_mut().push((ticket, list));
        self.requested.notify_one();
    }
}

/// Creates one list after the other, in steps.
pub(crate) async fn list_channels(listener: Rc<ListenerState>) -> Infallible {
    loop {
        listener.channel_lists.requested.notified().await;
        for (ticket, mut list) in listener.channel_lists.wanted.take() {
            while listener.connection(ticket.connection).is_some() && !list.step(&listener.subscriptions) {
                tokio::task::yield_now().await;
            }
            let mut reply = Vec::new();
            list.write(&mut Writer::new(&mut reply, Protocol::Resp2));
            listener.completions.answer_once(ticket, Response::Reply(reply.into()));
            tokio::task::yield_now().await;
        }
    }
}
