//! How clients find a node: the names of masters, the IDs and addresses of members, what clients
//! were told, and when they should move.

use super::sentinel_events::EventSubscriptions;
use crate::lock::Lock;
use crate::options::Options;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::limits::redis::{LEADERLESS_TIMEOUT, MASTER_NAME_BYTES_MAX, MASTER_NAMES_MAX};
use outboard_wire::listeners::{Endpoint, Listener, Listeners, Port};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Time after an answer in which its client may still subscribe to `+switch-master`.
const SUBSCRIBE_TIME_MAX: Duration = Duration::from_secs(10);

/// What Sentinel knows about one connection.
#[derive(Debug, Default)]
pub(crate) struct Discovery {
    pub(crate) port: Port,
    /// Whether the client has sent HELLO or PING.
    pub(crate) has_greeted: bool,
    /// Its subscriptions on a Sentinel port.
    pub(crate) events: EventSubscriptions,
}

/// Returns the summary with the addresses at which the clients of a port get data. A member without
/// a forwarded port keeps its usual address.
pub(crate) fn seen_from(port: Port, mut summary: NodeSummary) -> NodeSummary {
    if port.for_data() != Port::Redis {
        for listener in &mut Arc::make_mut(&mut summary.listeners).live {
            if let Some(endpoint) = summary.ports.get(&(listener.node, port.for_data())) {
                listener.endpoint = endpoint.clone();
            }
        }
    }
    summary
}

/// Returns the members that appear as replicas of the master.
pub(crate) fn replicas_of<'a>(listeners: &'a Listeners, options: &Options) -> Vec<&'a Listener> {
    let Some(master) = listeners.master().filter(|_| options.has_replicas) else { return Vec::new() };
    listeners.live.iter().filter(|other| other.node != master.node).collect()
}

/// Returns whether the node names no master although others may. A summary without voters says
/// nothing about that.
pub(crate) fn is_cut_off(summary: &NodeSummary) -> bool {
    summary.listeners.master().is_none() && summary.voters > 1
}

/// The master that a connection was told.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub(crate) name: String,
    /// Which of the master's ports it names.
    pub(crate) port: Port,
    pub(crate) master: Endpoint,
    pub(crate) at: Instant,
}

/// The last answers to the connections of one thread, by their IDs, while they may need a
/// correction.
#[derive(Default)]
pub(crate) struct Answers(RefCell<BTreeMap<u64, Answer>>);

impl Answers {
    pub(crate) fn add(&self, id: u64, answer: Answer) {
        self.0.borrow_mut().insert(id, answer);
    }

    /// Of the answers that name this port of a master, removes and returns those that `is_due`
    /// chooses, and forgets the old ones.
    pub(crate) fn take(&self, port: Port, now: Instant, is_due: impl Fn(u64, &Answer) -> bool) -> Vec<(u64, Answer)> {
        let mut answers = self.0.borrow_mut();
        let due = answers.extract_if(.., |id, answer| answer.port == port && is_due(*id, answer)).collect();
        answers
            .retain(|_, answer| answer.port != port || now.saturating_duration_since(answer.at) < SUBSCRIBE_TIME_MAX);
        due
    }

    /// Forgets the answer to a connection that has ended.
    pub(crate) fn remove(&self, id: u64) {
        self.0.borrow_mut().remove(&id);
    }
}

/// Returns whether a master can have this name. Spaces separate the parts of `+switch-master`.
pub fn is_master_name(name: &[u8]) -> bool {
    (1..=MASTER_NAME_BYTES_MAX).contains(&name.len()) && name.iter().all(u8::is_ascii_graphic)
}

/// Returns the ID of a member in the format of Redis: 40 hexadecimal digits. Number 0 is the shard.
pub(crate) fn member_id(summary: &NodeSummary, node: u64) -> String {
    blake3::hash(format!("{} {node}", summary.cluster).as_bytes()).to_hex()[..40].to_owned()
}

/// The master names that clients have asked this node for, the most recent last.
#[derive(Default)]
pub(crate) struct AskedNames {
    names: Lock<VecDeque<String>>,
    has_any_of_redis_port: AtomicBool,
}

impl AskedNames {
    pub(crate) fn all(&self) -> VecDeque<String> {
        self.names.lock().clone()
    }

    /// Returns whether a client has asked for a name on a port that also serves data.
    pub(crate) fn has_any_of_redis_port(&self) -> bool {
        self.has_any_of_redis_port.load(Ordering::Relaxed)
    }

    /// Remembers a name, because its client ignores `+switch-master` with other names.
    pub(crate) fn add(&self, name: &str, port: Port) {
        self.has_any_of_redis_port.fetch_or(!port.is_sentinel(), Ordering::Relaxed);
        let mut names = self.names.lock();
        names.retain(|known| known != name);
        if names.len() == MASTER_NAMES_MAX {
            names.pop_front();
        }
        names.push_back(name.to_owned());
    }
}

/// The time during which this node reaches no leader.
#[derive(Copy, Clone, Debug)]
pub(crate) enum Outage {
    None,
    Since(Instant),
    /// The clients have been sent away.
    Handled,
}

impl Outage {
    /// Returns true once per outage: when it is long, and clients can be led to another node.
    pub(crate) fn sends_clients_away(&mut self, listeners: &Listeners, own: u64, now: Instant) -> bool {
        let can_move = listeners.has_lookups && listeners.master != Some(own);
        match *self {
            _ if listeners.has_leader => *self = Outage::None,
            Outage::None => *self = Outage::Since(now),
            Outage::Since(since) if can_move && now - since >= LEADERLESS_TIMEOUT => {
                *self = Outage::Handled;
                return true;
            }
            Outage::Since(_) | Outage::Handled => {}
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_most_recent_names_are_remembered() {
        let asked = AskedNames::default();
        for number in 0..10 * MASTER_NAMES_MAX {
            asked.add(&number.to_string(), Port::Redis);
            asked.add("regular", Port::Redis);
        }
        let names = asked.all();
        assert_eq!((names.len(), names.iter().filter(|name| *name == "regular").count()), (MASTER_NAMES_MAX, 1));
    }

    #[test]
    fn clients_are_sent_away_once_per_long_outage_if_they_can_find_another_node() {
        let cut_off = Listeners { has_lookups: true, ..Listeners::default() };
        let began = Instant::now();
        let steps = |listeners: &Listeners, outage: &mut Outage| {
            [0, 1, 2, 3].map(|halves| outage.sends_clients_away(listeners, 1, began + LEADERLESS_TIMEOUT * halves / 2))
        };
        let mut outage = Outage::None;
        for _ in 0..2 {
            assert_eq!(steps(&cut_off, &mut outage), [false, false, true, false]);
            assert_eq!(steps(&Listeners { has_leader: true, ..cut_off.clone() }, &mut outage), [false; 4]);
        }
        assert_eq!(steps(&Listeners::default(), &mut Outage::None), [false; 4], "no client looks for the master");
        assert_eq!(steps(&Listeners { master: Some(1), ..cut_off }, &mut Outage::None), [false; 4], "an election");
    }
}
