//! What a PUBSUB command asks about the subscribers of all nodes. The reply may be long, so it is
//! created in steps: first from the lists of the other nodes, and then from this node's tables.

use super::{SHARD_PREFIX, Subscriptions, Topic};
use crate::access::user::User;
use crate::protocol::glob::fits_exactly;
use bytes::Bytes;
use outboard_resp::Writer;
use outboard_wire::subscribers::{ListsError, OtherSubscribers};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The reply to a PUBSUB command while it is being created.
pub(crate) enum Survey {
    /// NUMSUB or SHARDNUMSUB: the channels, each with its subscribers on the other nodes.
    Counts(Topic, Vec<(Bytes, u64)>),
    /// CHANNELS, SHARDCHANNELS or NUMPAT.
    Names(Names),
    /// The command has this error.
    Invalid(Vec<u8>),
}

/// The different names of one topic that fit a pattern.
pub(crate) struct Names {
    topic: Topic,
    pattern: Vec<u8>,
    /// The user, which sees only its own channels.
    within: Option<Arc<User>>,
    /// The next key in this node's table.
    next: Bytes,
    found: BTreeSet<Bytes>,
}

impl Survey {
    pub(crate) fn of_names(topic: Topic, pattern: &[u8], within: Option<Arc<User>>) -> Survey {
        Survey::Names(Names { topic, pattern: pattern.to_vec(), within, next: Bytes::new(), found: BTreeSet::new() })
    }

    /// Adds the subscribers of the other nodes. This can take long, and may wait for the disk.
    pub(crate) fn add_others(&mut self, others: &dyn OtherSubscribers) -> Result<(), ListsError> {
        match self {
            Survey::Counts(topic, channels) => {
                for (channel, count) in
                    channels.iter_mut().filter(|(name, _)| *topic == Topic::Shard || !name.starts_with(SHARD_PREFIX))
                {
                    *count = others.count(&[topic.prefix(), channel].concat())?;
                }
                Ok(())
            }
            Survey::Names(Names { topic: Topic::Pattern, found, .. }) => {
                others.patterns(&mut |pattern| _ = found.insert(Topic::Pattern.key(pattern)))
            }
            Survey::Names(names) => others.channels(&mut |name| {
                let (topic, name) =
                    name.strip_prefix(SHARD_PREFIX).map_or((Topic::Channel, name), |it| (Topic::Shard, it));
                if topic == names.topic
                    && fits_exactly(&names.pattern, name)
                    && is_visible(names.within.as_deref(), name)
                {
                    names.found.insert(topic.key(name));
                }
            }),
            Survey::Invalid(_) => Ok(()),
        }
    }

    /// Looks at some more of this node's names. Returns true at the end.
    pub(crate) fn step(&mut self, own: &Subscriptions) -> bool {
        let Survey::Names(Names { topic, pattern, within, next, found }) = self else { return true };
        let visit = |key: &Bytes| found.extend(is_visible(within.as_deref(), key).then(|| key.clone()));
        own.channels(*topic, pattern, next, visit).map(|key| *next = key).is_none()
    }

    pub(crate) fn write(&self, own: &Subscriptions, writer: &mut Writer<'_>) {
        match self {
            Survey::Counts(topic, channels) => {
                writer.array(2 * channels.len());
                for (channel, others) in channels {
                    writer.bulk(channel);
                    writer.integer(others.cast_signed() + own.subscribers(*topic, channel) as i64);
                }
            }
            Survey::Names(Names { topic: Topic::Pattern, found, .. }) => writer.integer(found.len() as i64),
            Survey::Names(Names { found, .. }) => {
                writer.array(found.len());
                found.iter().for_each(|channel| writer.bulk(channel));
            }
            Survey::Invalid(error) => writer.error(error),
        }
    }
}

fn is_visible(user: Option<&User>, channel: &[u8]) -> bool {
    user.is_none_or(|user| user.rights.has_channel(channel))
}

/// What a connection waits for.
pub(crate) enum Surveys {
    /// The reply to a command.
    One(Survey),
    /// The replies to the PUBSUB commands of a transaction, before its EXEC starts.
    OfTransaction(Vec<Survey>),
}
