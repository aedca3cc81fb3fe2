//! The leader's decision that a reply is lost, so that its [returns](outboard_wire::returns) run.
//!
//! Time is counted in ticks, and only while this node leads and has applied the entries of its
//! predecessors. So neither a pause of the leader nor an election uses up the time of the other nodes.

use crate::core::node::{NodeState, Tracked};
use crate::settings::ticks;
use outboard_state::control::returns::{Id, OpenReturns};
use outboard_wire::command::Command;
use outboard_wire::limits::RETURN_DELAY;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Interval at which nodes tell their claims, and the leader looks at the open entries, in ticks.
pub(crate) const CLAIM_TICKS: u32 = 5;
/// Maximum number of returns that are in the log at once, so that other writes get their turns.
const RETURNS_PER_TICK: usize = 64;
/// A return that has failed is tried again after this many times the usual delay.
const RETRY_DELAYS: u64 = 10;

/// Watches the open returns.
pub(crate) struct DueReturns {
    open: Arc<OpenReturns>,
    waits: BTreeMap<Id, Wait>,
    /// The number of ticks for which this node has led.
    now: u64,
    /// Whether the last look has left returns that are due.
    has_more: bool,
}

#[derive(Copy, Clone)]
struct Wait {
    /// The tick at which the return was first seen, last claimed or last proposed.
    since: u64,
    /// How many times the delay must pass.
    delays: u64,
}

impl DueReturns {
    pub(crate) fn new(open: Arc<OpenReturns>) -> DueReturns {
        DueReturns { open, waits: BTreeMap::new(), now: 0, has_more: false }
    }

    /// A node is still delivering the replies of these entries.
    pub(crate) fn on_claims(&mut self, entries: &[u64]) {
        for entry in entries {
            self.waits.range_mut((*entry, 0)..=(*entry, u32::MAX)).for_each(|(_, wait)| wait.since = self.now);
        }
    }

    /// Returns the entries that run the due returns. The newest go first, so that the elements of a list
    /// get their old order.
    pub(crate) fn on_tick(&mut self, node: &NodeState) -> Vec<Command<'static>> {
        if !node.is_leader() || !node.has_applied_earlier_terms() {
            self.waits.clear();
            return Vec::new();
        }
        if node.is_paused() {
            return Vec::new();
        }
        self.now += 1;
        if !self.has_more && !self.now.is_multiple_of(CLAIM_TICKS.into()) || node.has_unapplied(Tracked::Undo) {
            return Vec::new();
        }
        let (now, new) = (self.now, Wait { since: self.now, delays: 1 });
        self.waits = self.open.list().into_iter().map(|id| (id, self.waits.get(&id).copied().unwrap_or(new))).collect();
        let delay = u64::from(ticks(RETURN_DELAY).max(2 * node.raft.config().election_timeout_ticks));
        let mut due = self.waits.iter_mut().rev().filter(|(_, wait)| now - wait.since >= wait.delays * delay);
        let mut commands = Vec::new();
        for (&(entry, number), wait) in due.by_ref().take(RETURNS_PER_TICK) {
            *wait = Wait { since: now, delays: RETRY_DELAYS };
            commands.push(Command::Return { entry, number });
        }
        self.has_more = due.next().is_some();
        commands
    }
}
