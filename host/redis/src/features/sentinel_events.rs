//! The subscriptions of a connection to a Sentinel port, and the events that a Sentinel reports.
//!
//! These subscriptions are in no table of the listener. So they get no message of an application,
//! and PUBLISH and PUBSUB do not count them.

use super::subscriptions::Topic;
use crate::protocol::glob::fits_exactly;
use bytes::Bytes;
use outboard_wire::limits::redis::{SENTINEL_SUBSCRIPTION_BYTES_MAX, SENTINEL_SUBSCRIPTIONS_MAX};
use outboard_wire::listeners::Endpoint;

/// Something that has happened to the master or to a replica.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum Event {
    /// This node no longer names it.
    Down(Endpoint),
    /// This node names it again.
    Up(Endpoint),
    /// A majority, of this size, has chosen another.
    Deposed(Endpoint, u32),
    Switch {
        old: Endpoint,
        new: Endpoint,
    },
    ReplicaListed {
        replica: Endpoint,
        master: Endpoint,
    },
    ReplicaDown {
        replica: Endpoint,
        master: Endpoint,
    },
}

impl Event {
    /// The channel of [`Event::Switch`].
    pub(crate) const SWITCH_MASTER: &[u8] = b"+switch-master";

    /// Whether Redis Sentinel has a channel of this name, as far as the name tells.
    pub(crate) fn is_channel(name: &[u8]) -> bool {
        matches!(name, [b'+' | b'-', word @ ..] if word.iter().all(|it| it.is_ascii_lowercase() || *it == b'-'))
    }

    pub(crate) fn channel(&self) -> &'static [u8] {
        match self {
            Event::Down(_) | Event::ReplicaDown { .. } => b"+sdown",
            Event::ReplicaListed { .. } => b"+slave",
            Event::Up(_) => b"-sdown",
            Event::Deposed(..) => b"+odown",
            Event::Switch { .. } => Event::SWITCH_MASTER,
        }
    }

    /// Returns the message in the format of Redis Sentinel, for a master with this name.
    pub(crate) fn text(&self, name: &str) -> String {
        match self {
            Event::Down(Endpoint { host, port }) | Event::Up(Endpoint { host, port }) => {
                format!("master {name} {host} {port}")
            }
            Event::Deposed(Endpoint { host, port }, quorum) => {
                format!("master {name} {host} {port} #quorum {quorum}/{quorum}")
            }
            Event::Switch { old, new } => format!("{name} {} {} {} {}", old.host, old.port, new.host, new.port),
            Event::ReplicaListed { replica, master } | Event::ReplicaDown { replica, master } => {
                format!("slave {replica} {} {} @ {name} {} {}", replica.host, replica.port, master.host, master.port)
            }
        }
    }
}

/// Decides which events the clients of one port get.
#[derive(Debug, Default)]
pub(crate) struct MasterHistory {
    /// The last master that this node has named while it had a leader.
    master: Option<Endpoint>,
    /// Whether [`Event::Down`] has been reported for it.
    is_down: bool,
    /// Whether this node has named another one since.
    has_strayed: bool,
    /// The replicas that were last reported.
    replicas: Vec<Endpoint>,
}

impl MasterHistory {
    /// Returns the events, given the master that this node names now.
    pub(crate) fn on_master(&mut self, named: Option<&Endpoint>, has_leader: bool, quorum: u32) -> Vec<Event> {
        let mut events = Vec::new();
        match named {
            // The master during an election is temporary, so subscribers don't hear of it.
            Some(named) if !has_leader => self.has_strayed |= self.master.as_ref() != Some(named),
            Some(new) => {
                match self.master.take().filter(|old| old != new) {
                    Some(old) => {
                        events.extend((!self.is_down).then(|| Event::Down(old.clone())));
                        events.extend([Event::Deposed(old.clone(), quorum), Event::Switch { old, new: new.clone() }]);
                    }
                    None => events.extend((self.is_down || self.has_strayed).then(|| Event::Up(new.clone()))),
                }
                (self.master, self.is_down, self.has_strayed) = (Some(new.clone()), false, false);
            }
            None if self.is_down => {}
            None => {
                events.extend(self.master.clone().map(Event::Down));
                self.is_down = self.master.is_some();
            }
        }
        events
    }

    /// Returns the events, given the replicas that this node lists while it has a leader.
    pub(crate) fn on_replicas(&mut self, master: &Endpoint, replicas: Vec<Endpoint>) -> Vec<Event> {
        let before = std::mem::replace(&mut self.replicas, replicas);
        let gone = before.iter().filter(|old| *old != master && !self.replicas.contains(old));
        let gone = gone.map(|old| Event::ReplicaDown { replica: old.clone(), master: master.clone() });
        let new = self.replicas.iter().filter(|new| !before.contains(new));
        gone.chain(new.map(|new| Event::ReplicaListed { replica: new.clone(), master: master.clone() })).collect()
    }
}

/// The channels and patterns of one connection.
#[derive(Debug, Default)]
pub(crate) struct EventSubscriptions(Vec<(Topic, Bytes)>);

impl EventSubscriptions {
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn names(&self, topic: Topic) -> Vec<Bytes> {
        self.0.iter().filter(|(known, _)| *known == topic).map(|(_, name)| name.clone()).collect()
    }

    /// Returns whether these names can be added within the limits.
    pub(crate) fn has_room_for(&self, topic: Topic, names: &[Bytes]) -> bool {
        if names.len() > SENTINEL_SUBSCRIPTIONS_MAX {
            return false;
        }
        let new = names.iter().filter(|name| !self.contains(topic, name));
        let lengths: Vec<usize> = self.0.iter().map(|(_, name)| name).chain(new).map(Bytes::len).collect();
        lengths.len() <= SENTINEL_SUBSCRIPTIONS_MAX && lengths.iter().sum::<usize>() <= SENTINEL_SUBSCRIPTION_BYTES_MAX
    }

    pub(crate) fn add(&mut self, topic: Topic, name: &[u8]) {
        if !self.contains(topic, name) {
            // A copy does not keep the buffer of the request alive.
            self.0.push((topic, Bytes::copy_from_slice(name)));
        }
    }

    pub(crate) fn remove(&mut self, topic: Topic, name: &[u8]) {
        self.0.retain(|known| known.0 != topic || known.1 != name);
    }

    /// Returns the subscriptions that get the messages of a channel.
    pub(crate) fn fitting(&self, channel: &[u8]) -> Vec<(Topic, Bytes)> {
        let fits = |(topic, name): &&(Topic, Bytes)| {
            if *topic == Topic::Pattern { fits_exactly(name, channel) } else { name == channel }
        };
        self.0.iter().filter(fits).cloned().collect()
    }

    fn contains(&self, topic: Topic, name: &[u8]) -> bool {
        self.0.iter().any(|known| known.0 == topic && known.1 == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_events_follow_the_master_that_a_node_names_while_it_has_a_leader() {
        let mut history = MasterHistory::default();
        let mut step = |host: Option<&str>, has_leader| {
            let named = host.map(|host| Endpoint { host: host.to_owned(), port: 1 });
            let show = |event: &Event| format!("{} {}", event.channel().escape_ascii(), event.text("m"));
            history.on_master(named.as_ref(), has_leader, 2).iter().map(show).collect::<Vec<_>>().join(", ")
        };
        assert_eq!([step(None, false), step(Some("a"), true), step(Some("a"), true)], ["", "", ""], "a start");
        assert_eq!([step(Some("b"), false), step(Some("a"), true)], ["", "-sdown master m a 1"], "the same leader");
        assert_eq!(
            step(Some("b"), true),
            "+sdown master m a 1, +odown master m a 1 #quorum 2/2, +switch-master m a 1 b 1"
        );
        assert_eq!([step(None, false), step(None, false)], ["+sdown master m b 1", ""], "the node is cut off");
        assert_eq!([step(Some("b"), true), step(None, false)], ["-sdown master m b 1", "+sdown master m b 1"]);
        assert_eq!(step(Some("c"), true), "+odown master m b 1 #quorum 2/2, +switch-master m b 1 c 1");
    }
}
