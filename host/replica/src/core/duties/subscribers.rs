//! Closes the lists of subscribers whose listeners are gone (`outboard_wire::subscribers`).
//!
//! A program may wait for an answer from each subscriber that PUBLISH has counted, so a count that
//! is too high does more harm than one that is too low. A list is therefore closed early: a
//! listener that is still there fills a new one. A new leader closes the list of a silent
//! predecessor before it proposes the writes that have waited for the election.

use super::listeners::{Announcements, Presence};
use crate::core::node::{NodeState, Tracked};
use outboard_raft::{NodeId, Term};
use outboard_wire::command::Command;
use outboard_wire::level::Feature;
use outboard_wire::subscribers::{ListUpdate, OwnList};
use std::collections::BTreeMap;

/// Time in which a node with a list has to announce its listener, in microseconds.
const ANNOUNCEMENT_WAIT_US: u64 = 1_000_000;

/// What this node knows about listeners that may be gone.
#[derive(Default)]
pub(crate) struct Absences {
    /// The last leader whose heartbeat was overdue, and the last time of that in microseconds.
    silent_leader: Option<(NodeId, u64)>,
    /// Since when a node with a list has announced no listener, in microseconds.
    unannounced: BTreeMap<NodeId, u64>,
    /// The last term in which this node has checked the lists as a new leader.
    checked: Option<Term>,
}

impl Absences {
    pub(crate) fn on_tick(&mut self, node: &NodeState, listeners: &Announcements) -> Vec<Command<'static>> {
        if let Some(leader) = node.raft.silent_leader() {
            self.silent_leader = Some((leader, node.now.mono_us));
        }
        self.close_abandoned_lists(node, listeners)
    }

    /// Checks the lists once at the start of a term.
    pub(crate) fn on_flush(&mut self, node: &NodeState, listeners: &Announcements) -> Vec<Command<'static>> {
        if !node.is_leader() || self.checked == Some(node.raft.term()) || !node.knows_log_time() {
            return Vec::new();
        }
        self.checked = Some(node.raft.term());
        self.close_abandoned_lists(node, listeners)
    }

    /// Returns the next part of the deletion of each abandoned list, unless parts are pending.
    fn close_abandoned_lists(&mut self, node: &NodeState, listeners: &Announcements) -> Vec<Command<'static>> {
        let control = &node.control;
        self.unannounced.retain(|id, _| control.subscriber_lists.contains_key(id));
        let lists = control.subscriber_lists.iter();
        let abandoned: Vec<_> =
            lists.filter(|(id, number)| self.is_gone(node, listeners, **id) || number.is_none()).collect();
        if !node.is_leader() || !node.knows_log_time() || node.has_unapplied(Tracked::AbandonedList) {
            return Vec::new();
        }
        abandoned.iter().map(|(id, _)| Command::Subscribers { node: id.0, update: ListUpdate::Close }).collect()
    }

    fn is_gone(&mut self, node: &NodeState, listeners: &Announcements, id: NodeId) -> bool {
        let now_us = node.now.mono_us;
        let since_us = self.silent_leader.filter(|(leader, _)| *leader == id).map_or(0, |(_, at_us)| at_us);
        match listeners.presence_of(node, id, since_us) {
            _ if node.control.directory.is_removed(id) => true,
            Presence::Gone => true,
            Presence::Unannounced => now_us - *self.unannounced.entry(id).or_insert(now_us) >= ANNOUNCEMENT_WAIT_US,
            Presence::Live => {
                self.unannounced.remove(&id);
                false
            }
        }
    }
}

/// The list of this node, for its listener.
pub(crate) fn own_subscriber_list(node: &NodeState) -> Option<OwnList> {
    let number = node.control.subscriber_lists.get(&node.raft.id()).copied().flatten();
    node.control.has(Feature::Subscribers).then(|| OwnList { number, applied: node.raft.applied().0 })
}
