//! How clients find a node: what SENTINEL and CLUSTER have in common, and the task that tells
//! clients when they should move.
//!
//! The node decides which member is the master ([`Listeners`]). When that changes, subscribers get
//! the message `+switch-master`. Most Sentinel clients look for the master only when they connect,
//! so a node that stays without a leader closes its connections once. It does so only if some
//! client of the cluster has asked which node to use, because other clients would just come back.

use crate::limits::{LEADERLESS_TIMEOUT, MASTER_NAME_BYTES_MAX, MASTER_NAMES_MAX};
use crate::listener_state::ListenerState;
use crate::lock::Lock;
use crate::log_throttle::LogTopic;
use crate::subscriptions::{Sender, Topic};
use outboard_wire::gateway::NodeSummary;
use outboard_wire::listeners::{Endpoint, Listeners};
use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The channel on which a Sentinel reports a new master.
const SWITCH_MASTER: &[u8] = b"+switch-master";
/// Interval at which the listener looks for a new master.
const CHECK_EVERY: Duration = Duration::from_millis(50);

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
pub(crate) struct AskedNames(Lock<VecDeque<String>>);

impl AskedNames {
    /// Remembers a name, because its client ignores `+switch-master` with other names.
    pub(crate) fn add(&self, name: &str) {
        let mut names = self.0.lock();
        names.retain(|known| known != name);
        if names.len() == MASTER_NAMES_MAX {
            names.pop_front();
        }
        names.push_back(name.to_owned());
    }
}

/// Tells the clients of this thread when they should use another node.
pub(crate) async fn follow_master(state: Rc<ListenerState>) -> Infallible {
    let mut master: Option<Endpoint> = None;
    let mut outage = Outage::None;
    loop {
        let NodeSummary { node, listeners, .. } = state.backend.summary();
        // The master during an election is temporary, so subscribers don't hear of it.
        if let Some(new) = listeners.master().filter(|_| listeners.has_leader).map(|master| &master.endpoint)
            && master.as_ref() != Some(new)
            && let Some(old) = master.replace(new.clone())
        {
            announce_switch(&state, &old, new).await;
        }
        if outage.sends_clients_away(&listeners, node, Instant::now()) {
            close_connections(&state);
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

async fn announce_switch(state: &ListenerState, old: &Endpoint, new: &Endpoint) {
    let asked = state.shared.asked_names.0.lock().clone();
    // Without Sentinel clients, the subscribers of `*` are applications that don't expect this.
    if asked.is_empty() && state.subscriptions.subscribers(Topic::Channel, SWITCH_MASTER) == 0 {
        return;
    }
    let mut sender = Sender::new(state);
    for name in state.options.master_names.iter().chain(&asked).collect::<BTreeSet<_>>() {
        let text = format!("{name} {} {} {} {}", old.host, old.port, new.host, new.port);
        sender.publish(u64::MAX, SWITCH_MASTER, text.as_bytes()).await;
    }
}

fn close_connections(state: &ListenerState) {
    for connection in state.connections() {
        let mut connection = connection.lock();
        // After READONLY, the local data is what the client wants.
        if !connection.session().read_only {
            connection.disconnect(LogTopic::Moved, "this node has no leader, and the client may find another", state);
        }
    }
}

/// The time during which this node reaches no leader.
#[derive(Copy, Clone, Debug)]
enum Outage {
    None,
    Since(Instant),
    /// The clients have been sent away.
    Handled,
}

impl Outage {
    /// Returns true once per outage: when it is long, and clients can be led to another node.
    fn sends_clients_away(&mut self, listeners: &Listeners, own: u64, now: Instant) -> bool {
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
            asked.add(&number.to_string());
            asked.add("regular");
        }
        let names = asked.0.lock();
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
