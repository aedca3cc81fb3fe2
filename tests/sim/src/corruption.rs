//! Silently changes a value in the tables of one node. The node must detect that its state differs
//! from the others', discard its tables and install a snapshot, whatever other faults occur.
//!
//! A leader may have sent its wrong state to another node in a snapshot. If no majority of the
//! voters then has the same state, no node discards its own, and the operator must decide.
//!
//! Until the difference is detected, responses from the wrong state are not linearizable. So the
//! fault only changes a counter that no client uses. The operator increments it until all nodes
//! agree on it, because a difference only shows when a command reads or writes the value.

use crate::checks::{Checked, violation};
use crate::clients::{Purpose, command};
use crate::history::Kind;
use crate::node::SimNode;
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use crate::store::SimStore;
use outboard_raft::NodeId;
use outboard_wire::access::MemberChange;
use outboard_wire::client::{AdminRequest, Consistency, RequestBody};
use outboard_wire::status::{Divergence, DivergenceStage};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Key of the counter.
const KEY: &str = "counter";
/// New value of a changed counter, which no counter reaches by itself.
const CHANGED: &str = "9000000";

impl Simulation<'_> {
    /// Changes the counter in the tables of this node. Returns false if the cluster could not
    /// recover from that, or if the counter does not exist yet.
    pub(crate) fn corrupt(&mut self, number: usize) -> bool {
        if !self.may_damage() || !self.nodes[number].is_sound() || self.nodes.iter().any(|node| is_changed(&node.store))
        {
            return false;
        }
        let store = self.nodes[number].store.clone();
        let found = store.engine_records().find(|(_, key, value)| key == KEY && !value.is_empty());
        let Some((table, key, value)) = found else {
            self.count();
            return false;
        };
        self.trace.line(self.now, || format!("a value in the tables of n{} is corrupted", number + 1));
        store.change_silently(table, &key, [&value[..1], CHANGED.as_bytes()].concat());
        self.plan_in(MILLI, Step::Count);
        true
    }

    pub(crate) fn has_wrong_state(&self, node: &SimNode) -> bool {
        self.figures.of(Fault::SilentCorruption) > 0 && is_changed(&node.store)
    }

    /// Increments the counter while the nodes differ.
    pub(crate) fn on_count(&mut self) -> Checked {
        let changed: Vec<bool> =
            self.nodes.iter().filter(|node| !node.is_removed).map(|node| is_changed(&node.store)).collect();
        if changed.contains(&true) && changed.contains(&false) {
            self.count();
            let after = self.fault_random(Fault::SilentCorruption).scale(20 * MILLI, SECOND);
            self.plan_in(after, Step::Count);
        }
        Ok(())
    }

    fn count(&mut self) {
        if let Some(node) = self.any_live(Fault::SilentCorruption) {
            // Not every engine can increment. In the end, the operator overwrites the counter,
            // which makes it equal on all nodes. The value is new each time, because only changes
            // are converted for the other engine of an upgrade.
            let is_last = self.heal.is_some() && self.fault_random(Fault::SilentCorruption).percent(20);
            let kind = if is_last { Kind::Set((self.now % 1_000_000) as i64) } else { Kind::Add(1) };
            let request = self.request(command(kind.arguments(KEY), Consistency::Linearizable, None));
            self.send_request(node, request, Purpose::Operator);
        }
    }

    /// Restarts a node that has detected that its state is wrong, without that state.
    pub(crate) fn on_diverged(&mut self, number: usize, found: &Divergence) -> Checked {
        let id = self.nodes[number].id;
        if self.figures.of(Fault::SilentCorruption) == 0 {
            return violation("isolation", format!("{id} discards tables that are not corrupted: {found:?}"));
        }
        self.trace.line(self.now, || format!("{id} discards its tables: {found:?}"));
        self.figures.restored += 1;
        self.end_process(number);
        let plan = self.plan;
        let node = &mut self.nodes[number];
        node.store = Arc::new(SimStore::new(plan.mutation.filter(|_| number == 0)));
        node.past.clear();
        node.diverged = true;
        node.lost = true;
        let after = self.streams.times.scale(10 * MILLI, SECOND);
        self.plan_in(after, Step::Start { node: number });
        Ok(())
    }

    /// After the faults have ended: if the nodes report that no majority of the voters has the same
    /// state, removes one voter after another until there is a majority.
    pub(crate) fn decide_on_states(&mut self) {
        if self.figures.of(Fault::SilentCorruption) == 0 {
            return;
        }
        let Some(NodeId(voter)) = self.voter_to_remove() else { return };
        let Some(node) = self.any_live(Fault::SilentCorruption) else { return };
        let change = MemberChange::Remove { node: voter };
        let removal = AdminRequest::MemberChange { change, forced: false, dry_run: false };
        let request = self.request(RequestBody::Admin(removal));
        self.send_request(node, request, Purpose::Operator);
    }

    /// As `outboard explain OB8002` recommends, the operator waits for a voter that is down,
    /// because it may complete a majority. A voter that never comes back is removed first, then one
    /// that does not have the most frequent state.
    fn voter_to_remove(&self) -> Option<NodeId> {
        let [membership] = self.checks.possible_memberships()[..] else { return None };
        let voters = &membership.voters;
        let is_gone = |voter: &&NodeId| self.nodes.get(voter.0 as usize - 1).is_none_or(|node| node.is_removed);
        let mut states = BTreeMap::<_, Vec<NodeId>>::new();
        let mut is_undecided = false;
        for voter in voters.iter().filter(|voter| !is_gone(voter)) {
            let status = self.nodes[voter.0 as usize - 1].live.as_ref()?.status();
            is_undecided |= status.diverged.is_some_and(|found| found.stage == DivergenceStage::Undecided);
            let newest = status.state_hashes.first()?;
            states.entry((newest.index, newest.hash)).or_default().push(*voter);
        }
        // Hashes are only comparable at the same index.
        let are_comparable = states.first_key_value()?.0.0 == states.last_key_value()?.0.0;
        let most = states.values().max_by_key(|nodes| (nodes.len(), Reverse(nodes[0])))?;
        if !is_undecided || !are_comparable || 2 * most.len() > voters.len() {
            return None;
        }
        let differs = |voter: &&NodeId| !most.contains(voter);
        voters.iter().find(is_gone).or_else(|| voters.iter().find(differs)).copied()
    }
}

fn is_changed(store: &SimStore) -> bool {
    store.engine_records().any(|(_, key, value)| key == KEY && value.len() > CHANGED.len())
}
