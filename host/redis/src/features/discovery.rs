//! How clients find a node: the names of masters, the IDs of members, and when clients should move.

use crate::lock::Lock;
use outboard_wire::gateway::NodeSummary;
use outboard_wire::limits::redis::{LEADERLESS_TIMEOUT, MASTER_NAME_BYTES_MAX, MASTER_NAMES_MAX};
use outboard_wire::listeners::Listeners;
use std::collections::VecDeque;
use std::time::Instant;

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
    pub(crate) fn all(&self) -> VecDeque<String> {
        self.0.lock().clone()
    }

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
