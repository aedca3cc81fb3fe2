//! Takes copies of the disks of nodes at any moment, and later starts a node from such a copy, as
//! after the restore of a machine snapshot. `strays` checks a copy in which its node is the only voter.
//!
//! An old copy is a disk that has lost data and does not know it, so it breaks the promises that its
//! node has made since. A copy returns only if the cluster can survive that:
//!
//! - There are at least three voters, the membership is settled, and no other member lacks data. No
//!   other disk is damaged until the copy has caught up.
//! - Every majority of the voters has another node whose log reaches as far as that of the lost disk,
//!   in its last term. Otherwise the copy and a voter that lags could elect a leader that lacks a write.
//! - If the members have changed since the copy, then the voters and all nodes that the copy knows have
//!   the change in their durable tables. Otherwise they could join the copy in its old membership.

use crate::checks::{Checked, DurableLog, violation};
use crate::disk::SimDisk;
use crate::node::{Misdirecting, SimNode};
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use crate::store::SimStore;
use crate::strays::Stray;
use outboard_node::stepped::SteppedNode;
use outboard_raft::{Index, NodeId, Position};
use outboard_store::Store;
use outboard_wal::MemDisk;
use outboard_wire::command::Digest;
use outboard_wire::lineage::Sightings;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The longest pause between two copies, in microseconds.
const COPY_PAUSE_US_MAX: u64 = 800 * MILLI;
/// Percentage of the entries with a membership at which a copy is taken. Such moments are short.
const AT_CHANGE_PERCENT: u32 = 25;
/// Percentage of the returns that prefer a copy in which its node is the only voter.
const ALONE_PERCENT: u32 = 50;
/// Percentage of the copies that can reach nobody at first.
const CUT_OFF_PERCENT: u32 = 40;

/// The copies that were taken, and the one that has returned.
#[derive(Default)]
pub(crate) struct OldCopies {
    taken: Vec<DiskCopy>,
    pub(crate) returned: Option<Returned>,
}

/// The data directory of a node at one moment.
#[derive(Clone)]
struct DiskCopy {
    node: usize,
    taken_us: u64,
    log: MemDisk,
    tables: Arc<SimStore>,
    components: BTreeSet<Digest>,
    durable_log: DurableLog,
    last_loss: u64,
    sightings: Sightings,
    lost: bool,
    diverged: bool,
    /// The other nodes that it has heard of.
    acquaintances: BTreeSet<NodeId>,
    is_only_voter: bool,
}

/// A node that has returned from a copy, until it has caught up.
pub(crate) struct Returned {
    pub(crate) node: usize,
    /// A log that reaches this position keeps all promises of the lost disk.
    promised: Position,
    /// The entry of the membership that was in force at the return.
    pub(crate) members_since: Index,
    /// The member whose machine and address the copy of a removed node has taken.
    pub(crate) successor: Option<NodeId>,
    pub(crate) stray: Option<Stray>,
}

impl Simulation<'_> {
    pub(crate) fn on_take_copy(&mut self) -> Checked {
        if self.heal.is_some() {
            return Ok(());
        }
        if let Some(number) = self.any_live(Fault::OldCopy) {
            self.take_copy(number);
        }

        let after = self.fault_random(Fault::OldCopy).between(MILLI, COPY_PAUSE_US_MAX);
        self.plan_in(after, Step::TakeCopy);
        Ok(())
    }

    /// May take a copy of a node whose log has just got another membership.
    pub(crate) fn maybe_copy_at_change(&mut self, number: usize) {
        if self.plan.has_old_copies() && self.fault_random(Fault::OldCopy).percent(AT_CHANGE_PERCENT) {
            self.take_copy(number);
        }
    }

    fn take_copy(&mut self, number: usize) {
        let node = &self.nodes[number];
        let Some(live) = &node.live else { return };
        let is_damaged = node.damage.is_some() || node.misdirecting != Misdirecting::No || node.store.was_damaged();
        if is_damaged || self.is_old_copy(number) {
            return;
        }

        let known = live.directory_nodes().chain(live.raft().membership().members());
        self.trace.line(self.now, || format!("the disks of {} are copied at {}", node.id, live.wal().last()));
        self.old_copies.taken.push(DiskCopy {
            node: number,
            taken_us: self.now,
            log: node.disk.memory().fork(),
            tables: Arc::new(node.store.after_kill()),
            components: node.components.clone(),
            durable_log: node.durable_log.clone(),
            last_loss: node.last_loss,
            sightings: node.sightings.clone(),
            lost: node.lost,
            diverged: node.diverged,
            acquaintances: known.filter(|other| *other != node.id).collect(),
            is_only_voter: is_only_voter(live),
        });
    }

    /// Starts a node from one of its copies. Returns false if the cluster could survive none.
    pub(crate) fn return_old_copy(&mut self) -> bool {
        let lacks_data = |node: &SimNode| node.is_missing_data() && self.is_member(node.id);
        if self.old_copies.returned.is_some() || !self.may_damage() || self.nodes.iter().any(lacks_data) {
            return false;
        }

        let mut fitting: Vec<DiskCopy> = self.old_copies.taken.iter().filter(|it| self.survives(it)).cloned().collect();
        let random = self.fault_random(Fault::OldCopy);
        if random.percent(ALONE_PERCENT) && fitting.iter().any(|copy| copy.is_only_voter) {
            fitting.retain(|copy| copy.is_only_voter);
        }
        if fitting.is_empty() {
            return false;
        }
        let copy = random.pick(&fitting).clone();
        let back_us = random.scale(5 * MILLI, 2 * SECOND);
        let cut_off_us = random.percent(CUT_OFF_PERCENT).then(|| back_us + random.between(SECOND, 5 * SECOND));

        let number = copy.node;
        let successor = self.displace_successor(number);
        let (promised, members_since) = (promises(&self.nodes[number]), self.checks.membership_since());
        self.restore(copy);
        self.old_copies.returned = Some(Returned { node: number, promised, members_since, successor, stray: None });
        self.plan_in(back_us, Step::Start { node: number });

        if let Some(lasts_us) = cut_off_us {
            self.trace.line(self.now, || format!("n{} can reach nobody for {lasts_us} us", number + 1));
            let others = (0..self.nodes.len()).filter(|other| *other != number);
            self.block(others.flat_map(|other| [(number, other), (other, number)]).collect(), lasts_us, true);
        }
        true
    }

    /// Returns whether a copy is within the bounds in the header of this module.
    fn survives(&self, copy: &DiskCopy) -> bool {
        let node = &self.nodes[copy.node];
        let voters = &self.checks.membership().voters;
        let has_pending_fault = node.loses_power || node.full || node.refused || node.misdirecting != Misdirecting::No;
        if has_pending_fault {
            return false;
        }

        let promised = promises(node);
        let others = || self.nodes.iter().filter(|other| other.id != node.id && !other.is_removed);
        let keepers = others().filter(|it| voters.contains(&it.id) && it.durable_log.last.up_to_date_with(promised));
        let are_promises_kept = 2 * (voters.len() - keepers.count()) <= voters.len();

        let since = self.checks.membership_since();
        let mut concerned = others().filter(|it| voters.contains(&it.id) || copy.acquaintances.contains(&it.id));
        let is_change_known = copy.tables.durable() >= since.0 || concerned.all(|it| it.store.durable() >= since.0);
        are_promises_kept && is_change_known
    }

    /// May let the copy of a removed node take the machine of a later member, which is lost with that.
    fn displace_successor(&mut self, number: usize) -> Option<NodeId> {
        if self.is_member(self.nodes[number].id) || self.fault_random(Fault::OldCopy).percent(50) {
            return None;
        }
        let successor = self.members().into_iter().rfind(|member| *member > number)?;
        self.wipe(successor).then(|| self.nodes[successor].id)
    }

    fn restore(&mut self, copy: DiskCopy) {
        let DiskCopy { node: number, taken_us, log, tables, .. } = copy;
        self.trace.line(self.now, || format!("n{} returns to its copy from {taken_us} us", number + 1));
        if self.nodes[number].live.is_some() {
            self.end_process(number);
        }

        let node = &mut self.nodes[number];
        node.disk = SimDisk::over(log.fork(), self.plan.mutation);
        node.store = Arc::new(tables.after_kill());
        node.components = copy.components;
        node.durable_log = copy.durable_log;
        node.last_loss = copy.last_loss;
        node.sightings = copy.sightings;
        node.was_copy = true;
        node.lost = copy.lost;
        node.diverged = copy.diverged;
        node.damage = None;
        node.is_removed = false;
        node.granted = 0;

        // It may vote again in an old term, which no majority will follow.
        self.checks.forget_votes(node.id);
    }

    /// Returns whether a node has returned from a copy, and has not caught up.
    pub(crate) fn is_old_copy(&self, number: usize) -> bool {
        self.old_copies.returned.as_ref().is_some_and(|returned| returned.node == number)
    }

    /// A node that takes itself for a copy withholds its vote, so no other fault may look like that.
    pub(crate) fn check_proof(&self, number: usize) -> Checked {
        let node = &self.nodes[number];
        if !node.was_copy && node.live.as_ref().is_some_and(SteppedNode::is_proven_copy) {
            return violation("old copies", format!("{} takes itself for an old copy, but is none", node.id));
        }
        Ok(())
    }

    /// Ends the fault once the copy keeps all promises of its node again, or has left for good.
    pub(crate) fn follow_old_copy(&mut self) {
        let Some(returned) = &self.old_copies.returned else { return };
        let node = &self.nodes[returned.node];
        let votes = node.live.as_ref().is_some_and(|live| !live.is_proven_copy());
        let is_whole = returned.stray.is_none() && votes && !node.is_suspended();
        if node.is_removed || is_whole && node.durable_log.last.up_to_date_with(returned.promised) {
            self.trace.line(self.now, || format!("{} is no longer an old copy", node.id));
            self.figures.copies_caught_up += u64::from(!node.is_removed);
            self.old_copies.returned = None;
        }
    }

    fn is_member(&self, node: NodeId) -> bool {
        self.checks.membership().members().contains(&node)
    }
}

/// Returns whether a node needs no other vote to lead.
pub(crate) fn is_only_voter(node: &SteppedNode) -> bool {
    let raft = node.raft();
    let membership = raft.membership();
    !raft.is_suspended() && membership.voters.iter().chain(&membership.outgoing).all(|voter| *voter == raft.id())
}

/// Returns the least position of a log that has all that a node may have acknowledged, and that ends
/// in the term of its last vote or later.
fn promises(node: &SimNode) -> Position {
    let durable = (node.durable_log.last, node.durable_log.hard_state.term);
    let (last, term) = node.live.as_ref().map_or(durable, |live| (live.raft().last(), live.raft().term()));
    if last.term < term { Position { index: Index(0), term } } else { last }
}
