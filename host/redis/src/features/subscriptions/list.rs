//! A list of the channels that fit a pattern. It may be long, so it is created in steps.

use super::{Subscriptions, Topic};
use crate::access::user::User;
use bytes::Bytes;
use outboard_resp::Writer;
use std::sync::Arc;

/// The reply to PUBSUB CHANNELS or SHARDCHANNELS while it is being created.
pub(crate) struct ChannelList {
    topic: Topic,
    pattern: Vec<u8>,
    /// The user, which sees only its own channels.
    within: Option<Arc<User>>,
    next: Bytes,
    found: Vec<Bytes>,
}

impl ChannelList {
    pub(crate) fn new(topic: Topic, pattern: &[u8], within: Option<Arc<User>>) -> ChannelList {
        ChannelList { topic, pattern: pattern.to_vec(), within, next: Bytes::new(), found: Vec::new() }
    }

    /// Looks at some more channels. Returns true at the end.
    pub(crate) fn step(&mut self, subscriptions: &Subscriptions) -> bool {
        let next = subscriptions.channels(self.topic, &self.pattern, &self.next, |channel| {
            if self.within.as_ref().is_none_or(|user| user.rights.has_channel(channel)) {
                self.found.push(channel.clone());
            }
        });
        next.map(|next| self.next = next).is_none()
    }

    pub(crate) fn write(&self, writer: &mut Writer<'_>) {
        writer.array(self.found.len());
        self.found.iter().for_each(|channel| writer.bulk(channel));
    }
}
