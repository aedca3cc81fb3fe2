//! The leader's decision that a reply is lost, so that its [returns](outboard_wire::returns) run.
//!
//! Time is counted in ticks, and only while this node leads and has applied the entries of its
//! predecessors. So neither a pause of the leader nor an election uses up the time of the other nodes.

use crate::core::node::{NodeState, Tracked};
use crate::settings::ticks;
use outboard_state::control::returns::OpenEntries;
use outboard_wire::command::Command;
use outboard_wire::limits::RETURN_DELAY;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Interval at which nodes tell their claims, and the leader looks at the open entries, in ticks.
pub(crate) const CLAIM_TICKS: u32 = 5;
/// Maximum number of returns that are in the log at once, so that other writes get their turns.
const RETURNS_PER_TICK: usize = 64;

/// Watches the open entries.
pub(crate) struct DueReturns {
    open: Arc<OpenEntries>,
    /// The tick at which each open entry was first seen or last claimed.
    claimed: BTreeMap<u64, u64>,
    /// The number of ticks for which this node has led.
    now: u64,
    /// Whether the last look has left returns that are due.
    has_more: bool,
}

impl DueReturns {
    pub(crate) fn new(open: Arc<OpenEntries>) -> DueReturns {
        DueReturns { open, claimed: BTreeMap::new(), now: 0, has_more: false }
    }

    /// A node is still delivering the replies of these entries.
    pub(crate) fn on_claims(&mut self, entries: &[u64]) {
        for entry in entries {
            self.claimed.entry(*entry).and_modify(|tick| *tick = self.now);
        }
    }

    /// Returns the entries that run the due returns. The newest go first, so that the elements of a list
    /// get their old order.
    pub(crate) fn on_tick(&mut self, node: &NodeState) -> Vec<Command<'static>> {
        if !node.is_leader() || !node.has_applied_earlier_terms() {
            self.claimed.clear();
            return Vec::new();
        }
        self.now += 1;
        if !self.has_more && !self.now.is_multiple_of(CLAIM_TICKS.into()) || node.has_unapplied(Tracked::Undo) {
            return Vec::new();
        }
        let open = self.open.list();
        self.claimed =
            open.iter().map(|entry| (*entry, self.claimed.get(entry).copied().unwrap_or(self.now))).collect();
        let delay = u64::from(ticks(RETURN_DELAY).max(2 * node.raft.config().election_timeout_ticks));
        let mut due = open.into_iter().rev().filter(|entry| self.now - self.claimed[entry] >= delay);
        let commands = due.by_ref().take(RETURNS_PER_TICK).map(|entry| Command::Return { entry }).collect();
        self.has_more = due.next().is_some();
        commands
    }
}
