//! Silently changes a value in the tables of one node. The node must detect that its state differs
//! from the others', discard its tables and install a snapshot, whatever other faults occur.
//!
//! A leader may have sent its wrong state to another node in a snapshot. A node with the right state
//! must keep it all the same. If no majority of the voters has reached the same state independently,
//! the operator must decide.
//!
//! Until the difference is detected, responses from the wrong state are not linearizable. So the
//! fault only changes a counter that no client uses. In half of the cases, the operator increments
//! it, so that the hash chains differ. In the others, only the hashes of the content can show it.

use crate::checks::{Checked, violation};
use crate::clients::{Purpose, command};
use crate::history::Kind;
use crate::node::SimNode;
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use crate::store::SimStore;
use outboard_raft::NodeId;
use outboard_store::Table;
use outboard_wire::access::MemberChange;
use outboard_wire::client::{AdminRequest, Consistency, RequestBody};
use outboard_wire::status::{Divergence, DivergenceStage};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Key of the counter.
const KEY: &str = "counter";
/// New value of a changed counter, which no counter reaches by itself.
const CHANGED: &str = "9000000";
/// A record that marks a wrong state, and travels with it in snapshots. No node reads its table.
const MARK: (Table, &[u8]) = (Table::control(1_000), b"wrong");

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
        store.change_silently(MARK.0, MARK.1, Vec::new());
        if self.fault_random(Fault::SilentCorruption).percent(50) {
            self.plan_in(MILLI, Step::Count);
        }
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
        // If members were removed, the wrong state may be the only one that the voters have left.
        let is_marked = |node: &SimNode| node.store.intact_view().get(MARK.0, MARK.1).is_ok_and(|mark| mark.is_some());
        let founders: BTreeSet<NodeId> = (1..=self.plan.nodes).map(NodeId).collect();
        if !is_marked(&self.nodes[number]) && founders.len() > 1 && founders.is_subset(&self.checks.membership().voters)
        {
            return violation("isolation", format!("{id} discards the right state: {found:?}"));
        }
        self.trace.line(self.now, || format!("{id} discards its tables: {found:?}"));
        self.figures.restored += 1;
        self.restart_without_tables(number);
        Ok(())
    }

    /// After the faults have ended: if the nodes report that no majority of the voters has the same
    /// state, removes one member after another until there is a majority.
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
    /// that does not have the most frequent state, then a learner that differs from all voters.
    fn voter_to_remove(&self) -> Option<NodeId> {
        let [membership] = self.checks.possible_memberships()[..] else { return None };
        let voters = &membership.voters;
        let is_gone = |voter: &&NodeId| self.nodes.get(voter.0 as usize - 1).is_none_or(|node| node.is_removed);
        let mut states = BTreeMap::<_, Vec<NodeId>>::new();
        let mut is_undecided = false;
        for voter in voters.iter().filter(|voter| !is_gone(voter)) {
            let node = &self.nodes[voter.0 as usize - 1];
            let status = node.live.as_ref()?.status();
            is_undecided |= status.diverged.is_some_and(|found| found.stage == DivergenceStage::Undecided);
            let newest = status.state_hashes.first()?;
            states.entry((newest.index, newest.hash, is_changed(&node.store))).or_default().push(*voter);
        }
        // Hashes are only comparable at the same index.
        let are_comparable = states.first_key_value()?.0.0 == states.last_key_value()?.0.0;
        let most = states.values().max_by_key(|nodes| (nodes.len(), Reverse(nodes[0])))?;
        if !is_undecided || !are_comparable {
            let is_undecided = |learner: &&NodeId| {
                let live = self.nodes.get(learner.0 as usize - 1).and_then(|node| node.live.as_ref());
                live.and_then(|live| live.status().diverged)
                    .is_some_and(|found| found.stage == DivergenceStage::Undecided)
            };
            return membership.learners.iter().find(is_undecided).copied().filter(|_| states.len() == 1);
        }
        let differs = |voter: &&NodeId| !most.contains(voter);
        voters.iter().find(is_gone).or_else(|| voters.iter().find(differs)).copied()
    }
}

fn is_changed(store: &SimStore) -> bool {
    store.engine_records().any(|(_, key, value)| key == KEY && value.len() > CHANGED.len())
}
