//! Closes the lists of subscribers whose listeners are gone (`outboard_wire::subscribers`).
//!
//! A program may wait for an answer from each subscriber that PUBLISH has counted, so a count that
//! is too high does more harm than one that is too low. A list is therefore closed early: a
//! listener that is still there fills a new one. A new leader closes the list of a silent
//! predecessor before it proposes the writes that have waited for the election.

use super::Core;
use super::listeners::Presence;
use crate::reply::ReplyHandle;
use outboard_raft::{NodeId, Position, Term};
use outboard_wire::command::Command;
use outboard_wire::subscribers::{ListUpdate, OwnList, SUBSCRIBERS_LEVEL};
use std::collections::BTreeMap;

/// Time in which a node with a list has to announce its listener, in microseconds.
const ANNOUNCEMENT_WAIT_US: u64 = 1_000_000;

/// What this node knows about listeners that may be gone.
#[derive(Default)]
pub(super) struct Absences {
    /// The last leader whose heartbeat was overdue, and the last time of that in microseconds.
    silent_leader: Option<(NodeId, u64)>,
    /// Since when a node with a list has announced no listener, in microseconds.
    unannounced: BTreeMap<NodeId, u64>,
    /// The last term in which this node has checked the lists as a new leader.
    checked: Option<Term>,
    /// The last entry that this node has proposed to close a list.
    proposed: Option<Position>,
}

impl Core {
    /// Called at every tick.
    pub(super) fn check_subscribers(&mut self) {
        if let Some(leader) = self.raft.silent_leader() {
            self.absences.silent_leader = Some((leader, self.now.mono_us));
        }
        self.close_abandoned_lists();
    }

    /// Called at every flush.
    pub(super) fn check_subscribers_as_new_leader(&mut self) {
        if self.is_leader() && self.absences.checked != Some(self.raft.term()) && self.knows_log_time() {
            self.absences.checked = Some(self.raft.term());
            self.close_abandoned_lists();
        }
    }

    /// Proposes the next part of the deletion of each such list, unless the last parts are pending.
    fn close_abandoned_lists(&mut self) {
        let control = self.control.clone();
        self.absences.unannounced.retain(|node, _| control.subscriber_lists.contains_key(node));
        let lists = control.subscriber_lists.iter();
        let abandoned: Vec<_> = lists.filter(|(node, number)| self.is_gone(**node) || number.is_none()).collect();
        let is_pending = |last: Position| last.term == self.raft.term() && last.index > self.raft.applied();
        if !self.is_leader() || !self.knows_log_time() || self.absences.proposed.is_some_and(is_pending) {
            return;
        }
        for (&NodeId(node), _) in abandoned {
            if self.propose_own(Command::Subscribers { node, update: ListUpdate::Close }, ReplyHandle::Discard) {
                self.absences.proposed = Some(self.raft.last());
            }
        }
    }

    fn is_gone(&mut self, node: NodeId) -> bool {
        let now_us = self.now.mono_us;
        let since_us = self.absences.silent_leader.filter(|(leader, _)| *leader == node).map_or(0, |(_, at_us)| at_us);
        match self.presence_of(node, since_us) {
            _ if self.control.directory.is_removed(node) => true,
            Presence::Gone => true,
            Presence::Unannounced => {
                now_us - *self.absences.unannounced.entry(node).or_insert(now_us) >= ANNOUNCEMENT_WAIT_US
            }
            Presence::Live => {
                self.absences.unannounced.remove(&node);
                false
            }
        }
    }

    /// The list of this node, for its listener.
    pub(super) fn own_subscriber_list(&self) -> Option<OwnList> {
        let number = self.control.subscriber_lists.get(&self.raft.id()).copied().flatten();
        (self.control.format_level >= SUBSCRIBERS_LEVEL).then(|| OwnList { number, applied: self.raft.applied().0 })
    }
}
