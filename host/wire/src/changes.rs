//! Changes of the data, as clients see them that follow the cluster
//! ([`crate::client::LocalRequest::Changes`]).
//!
//! Every node derives the same changes from the same log entries. A client can therefore continue
//! on any node, at the index at which it has stopped.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The changes that a client wants to see.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct ChangeFilter {
    /// The keys whose changes to include.
    pub keys: KeyFilter,
    /// Whether to include the messages of PUBLISH.
    pub messages: bool,
}

/// Selects keys.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum KeyFilter {
    /// Only this key.
    Key(Bytes),
    /// All keys that start with this prefix.
    Prefix(Bytes),
}

/// What one command has changed. `B` is the type of its byte strings.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Change<B = Bytes> {
    /// Index of the log entry. All commands of a transaction have the same one.
    pub index: u64,
    /// Time of the log entry, in milliseconds since 1970.
    pub time_ms: u64,
    /// Name of the command, in uppercase.
    pub command: B,
    /// The effect of the command.
    pub effect: Effect<B>,
}

/// The effect of a command.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum Effect<B = Bytes> {
    /// These keys were written or removed.
    Keys(Vec<B>),
    /// Any key may have been changed.
    AnyKey,
    /// A message was published.
    Message {
        /// The channel.
        channel: B,
        /// The message.
        text: B,
    },
    /// The engine has reported events. Only [`crate::client::LocalRequest::Events`] returns this
    /// and the next variant.
    Events {
        /// The database of the keys.
        database: u8,
        /// What has happened, in order.
        events: Vec<KeyEvent<B>>,
    },
    /// Any key of this database may have been changed.
    Database(u8),
}

/// Something that has happened to a key.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct KeyEvent<B = Bytes> {
    /// The engine's name for it, such as `set` or `expired`. Empty for a change that has none.
    pub event: B,
    /// The key.
    pub key: B,
}

/// The event of a key whose whole database was emptied. A change with this event lists all keys
/// that the database had, in place of an [`Effect::Database`].
pub const FLUSHED: &[u8] = b"flushed";

impl<B: AsRef<[u8]>> Effect<B> {
    /// The database, if the events end with its keys being [`FLUSHED`].
    pub fn flushed_database(&self) -> Option<u8> {
        let Effect::Events { database, events } = self else { return None };
        (events.last()?.event.as_ref() == FLUSHED).then_some(*database)
    }
}

impl Change {
    /// The change for a client that knows neither events nor other databases than 0.
    pub fn without_events(self) -> Option<Change> {
        let effect = match self.effect {
            Effect::Events { database: 0, events } => {
                let mut keys: Vec<Bytes> = events.into_iter().map(|event| event.key).collect();
                keys.dedup();
                Effect::Keys(keys)
            }
            Effect::Database(0) => Effect::AnyKey,
            Effect::Events { .. } | Effect::Database(_) => return None,
            known @ (Effect::Keys(_) | Effect::AnyKey | Effect::Message { .. }) => known,
        };
        Some(Change { effect, ..self })
    }
}

/// A part of the history.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Changes {
    /// The index at which to continue.
    pub next: u64,
    /// The selected changes before that index, in order.
    pub changes: Vec<Change>,
}

impl ChangeFilter {
    /// Returns the part of a change that the client wants to see.
    pub fn select(&self, change: &Change) -> Option<Change> {
        let effect = match &change.effect {
            Effect::Keys(keys) => {
                let keys: Vec<Bytes> = keys.iter().filter(|key| self.keys.matches(key)).cloned().collect();
                if keys.is_empty() {
                    return None;
                }
                Effect::Keys(keys)
            }
            Effect::Events { database, events } => {
                let events: Vec<KeyEvent> =
                    events.iter().filter(|event| self.keys.matches(&event.key)).cloned().collect();
                if events.is_empty() {
                    return None;
                }
                Effect::Events { database: *database, events }
            }
            any @ (Effect::AnyKey | Effect::Database(_)) => any.clone(),
            Effect::Message { .. } if !self.messages => return None,
            message @ Effect::Message { .. } => message.clone(),
        };
        Some(Change { effect, command: change.command.clone(), ..*change })
    }
}

impl KeyFilter {
    /// Whether the filter selects this key.
    pub fn matches(&self, key: &[u8]) -> bool {
        match self {
            KeyFilter::Key(wanted) => wanted == key,
            KeyFilter::Prefix(prefix) => key.starts_with(prefix),
        }
    }
}

impl<B: AsRef<[u8]>> Change<B> {
    /// Estimates the memory that the change occupies, in bytes.
    pub fn bytes(&self) -> usize {
        /// What the allocator and the list need for a key.
        const PER_KEY: usize = 64;
        let effect = match &self.effect {
            Effect::Keys(keys) => keys.iter().map(|key| key.as_ref().len() + PER_KEY).sum(),
            Effect::Events { events, .. } => events
                .iter()
                .map(|KeyEvent { event, key }| event.as_ref().len() + key.as_ref().len() + 2 * PER_KEY)
                .sum(),
            Effect::AnyKey | Effect::Database(_) => 0,
            Effect::Message { channel, text } => channel.as_ref().len() + text.as_ref().len() + 2 * PER_KEY,
        };
        size_of::<Change>() + self.command.as_ref().len() + PER_KEY + effect
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(effect: Effect) -> Change {
        Change { index: 7, time_ms: 1, command: Bytes::from_static(b"X"), effect }
    }

    #[test]
    fn a_client_sees_only_the_keys_that_it_asked_for() {
        let keys =
            |keys: &[&'static str]| Effect::Keys(keys.iter().map(|key| Bytes::from_static(key.as_bytes())).collect());
        let written = change(keys(&["user/1", "user/2", "stock"]));
        let selected = |filter: KeyFilter| {
            ChangeFilter { keys: filter, messages: false }.select(&written).map(|change| change.effect)
        };
        assert_eq!(selected(KeyFilter::Key("user/2".into())), Some(keys(&["user/2"])));
        assert_eq!(selected(KeyFilter::Prefix("user/".into())), Some(keys(&["user/1", "user/2"])));
        assert_eq!(selected(KeyFilter::Prefix(Bytes::new())), Some(written.effect.clone()));
        assert_eq!(selected(KeyFilter::Key("user".into())), None);
    }

    #[test]
    fn a_command_that_may_have_changed_any_key_concerns_everyone_and_a_message_only_subscribers() {
        let message = change(Effect::Message { channel: "news".into(), text: "hello".into() });
        for messages in [false, true] {
            let filter = ChangeFilter { keys: KeyFilter::Key("a".into()), messages };
            assert!(filter.select(&change(Effect::AnyKey)).is_some());
            assert_eq!(filter.select(&message), messages.then(|| message.clone()));
        }
    }
}
