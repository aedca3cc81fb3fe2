//! What the core measures for operators: how long the stages of writes take, how far this node is
//! behind the others, and rare events. Nothing here affects what the node does.
//!
//! All times are those of the events, because the core reads no clock.

use super::Core;
use crate::event::Now;
use crate::reply::ReplyHandle;
use outboard_raft::{Index, NodeId, PersistId, Position};
use outboard_state::control::Control;
use outboard_wire::client::engine_title;
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::metrics::{Metrics, NodeReport};
use std::collections::VecDeque;
use std::sync::Arc;

/// The measurements of one run of a node.
pub(super) struct Measurements {
    pub(super) metrics: Arc<Metrics>,
    /// Requests whose entries this leader has appended and that are not committed yet.
    proposed: VecDeque<Proposed>,
    /// Batches that this leader has passed to the log: the id, the time, and the number of entries.
    persisting: VecDeque<(PersistId, u64, usize)>,
    /// Committed requests that are not applied yet.
    committed: VecDeque<Committed>,
    leader_since_ms: u64,
    leader_changes: u64,
    catch_up: CatchUp,
}

struct Proposed {
    position: Position,
    received_us: u64,
    proposed_us: u64,
}

struct Committed {
    index: Index,
    received_us: u64,
    committed_us: u64,
}

/// Measures how long this node has been behind. The target is what the nodes had committed or
/// applied at some moment. When this node has applied it, it gets a new target.
#[derive(Default)]
struct CatchUp {
    target: Index,
    /// The highest index that another node has reported as applied.
    peers: Index,
    /// When this node last reached a target.
    reached_us: Option<u64>,
}

impl CatchUp {
    /// `has_news` is set if this node leads, or has heard from the others how far they are.
    fn on_tick(&mut self, applied: Index, commit: Index, has_news: bool, now_us: u64) {
        // The first target is what the others have when this node hears from them.
        let target = if self.reached_us.is_none() { self.peers } else { self.target };
        if has_news && applied >= target {
            self.reached_us = Some(now_us);
            self.target = commit.max(self.peers);
        }
    }
}

impl Measurements {
    pub(super) fn new(metrics: Arc<Metrics>, now: Now) -> Measurements {
        Measurements {
            metrics,
            proposed: VecDeque::new(),
            persisting: VecDeque::new(),
            committed: VecDeque::new(),
            leader_since_ms: now.wall_ms,
            leader_changes: 0,
            catch_up: CatchUp::default(),
        }
    }

    /// The request that `reply` belongs to was appended to the log.
    pub(super) fn on_proposed(&mut self, position: Position, received_us: u64, reply: &ReplyHandle, now: Now) {
        if !reply.is_for_client() {
            return;
        }
        // A new leader has overwritten these entries.
        while self.proposed.pop_back_if(|last| last.position.index >= position.index).is_some() {}
        self.metrics.write_queue.observe_us(now.mono_us.saturating_sub(received_us));
        self.proposed.push_back(Proposed { position, received_us, proposed_us: now.mono_us });
    }

    /// A leader passes a batch to the log.
    pub(super) fn on_persisting(&mut self, id: PersistId, entries: usize, now: Now) {
        if entries > 0 {
            self.persisting.push_back((id, now.mono_us, entries));
        }
    }

    pub(super) fn on_persisted(&mut self, id: PersistId, now: Now) {
        while let Some((_, since_us, entries)) = self.persisting.pop_front_if(|(batch, ..)| *batch <= id) {
            self.metrics.write_log.observe_many_us(now.mono_us.saturating_sub(since_us), entries as u64);
        }
    }

    pub(super) fn on_committed(&mut self, position: Position, now: Now) {
        while let Some(front) = self.proposed.pop_front_if(|front| front.position.index <= position.index) {
            if front.position == position {
                self.metrics.write_commit.observe_us(now.mono_us.saturating_sub(front.proposed_us));
                let Proposed { received_us, .. } = front;
                self.committed.push_back(Committed { index: position.index, received_us, committed_us: now.mono_us });
            }
        }
    }

    pub(super) fn on_applied(&mut self, applied: Index, now: Now) {
        while let Some(write) = self.committed.pop_front_if(|write| write.index <= applied) {
            self.metrics.write_apply.observe_us(now.mono_us.saturating_sub(write.committed_us));
            self.metrics.writes.observe_us(now.mono_us.saturating_sub(write.received_us));
        }
    }

    /// The highest index that another node has reported as applied.
    pub(super) fn peers_applied(&self) -> Index {
        self.catch_up.peers
    }

    /// Another node has applied the log up to `index`.
    pub(super) fn on_peer_applied(&mut self, index: u64) {
        self.catch_up.peers = self.catch_up.peers.max(Index(index));
    }
}

impl Core {
    /// Remembers an event for the status page.
    pub(super) fn add_event(&self, text: impl Into<String>) {
        self.measurements.metrics.add_event(self.now.wall_ms, text.into());
    }

    /// The name of a node, or its number if the directory does not list it.
    pub(super) fn name_of(&self, node: NodeId) -> String {
        self.control.directory.name_of(node)
    }

    /// The term or the leader has changed.
    pub(super) fn measure_leader_change(&mut self, leader: Option<NodeId>) {
        let (_, before) = self.leader_before;
        if leader.or(before).is_none() {
            return;
        }
        self.measurements.leader_since_ms = self.now.wall_ms;
        match leader {
            Some(leader) => {
                self.measurements.leader_changes += 1;
                self.add_event(format!("{} leads, term {}", self.name_of(leader), self.raft.term()));
            }
            None => self.add_event(format!("no leader, term {}", self.raft.term())),
        }
    }

    /// Remembers a change of the engine, and of the voters whose disks are full.
    pub(super) fn note_control_change(&self, after: &Control) {
        let engine = |control: &Control| control.active.as_ref().map(|active| active.engine.digest);
        if let Some(active) = after.active.as_ref().filter(|_| engine(after) != engine(&self.control)) {
            self.add_event(format!("the engine is {} since entry {}", engine_title(&active.engine), active.since));
        }
        let full = after.full_disks.nodes();
        let before = self.control.full_disks.nodes();
        for node in full.difference(before) {
            self.add_event(format!(
                "the disk of {} is full: writes that add data are refused",
                self.name_of(NodeId(*node))
            ));
        }
        if full.is_empty() && !before.is_empty() {
            self.add_event("a majority has room again: all writes are accepted");
        }
    }

    /// Measures at every tick whether this node keeps up with the others.
    pub(super) fn measure_lag(&mut self) {
        let applied = self.raft.applied();
        let commit = self.raft.commit();
        let catch_up = &mut self.measurements.catch_up;
        // A new leader may not know yet which entries of earlier terms are committed.
        let leads = self.raft.leader() == Some(self.raft.id()) && self.raft.term_at(applied) == Some(self.raft.term());
        let has_news = leads || catch_up.peers > Index(0);
        catch_up.on_tick(applied, commit, has_news, self.now.mono_us);
    }

    /// The state of this node, for the listeners that show it.
    pub fn node_report(&self) -> NodeReport {
        let Measurements { leader_since_ms, leader_changes, catch_up, .. } = &self.measurements;
        let membership = self.raft.membership();
        NodeReport {
            status: self.node_status(false),
            leader_since_ms: *leader_since_ms,
            leader_changes: *leader_changes,
            clock_ahead_ms: self.clock.wall_ahead_ms(self.now),
            log_time: self.clock.compare(self.now),
            behind_ms: catch_up.reached_us.map(|reached_us| self.now.mono_us.saturating_sub(reached_us) / 1_000),
            is_voter: membership.voters.contains(&self.raft.id()),
            voters: membership.voters.len(),
            learners: membership.learners.len(),
            connected_peers: self.connected_peers.len(),
            limits: self.control.allowance.limits().unwrap_or(EntryLimits::FIXED),
            housekeeping_faults: self.housekeeping.faults().count(),
            faults: self.member_faults(),
            members: self.control.directory.iter().map(|(node, member)| (node.0, member.name.clone())).collect(),
            disk_wait_ms: self.health.own().wait_ms,
            pending: self.pending.counts(),
            write_queue_bytes: self.pending.writes.bytes() + self.pending.long_writes.bytes(),
            entries_bytes: self.raft.cached_bytes(),
            log_bytes: self.disks.log_bytes,
            tables_bytes: self.disks.tables_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client() -> ReplyHandle {
        ReplyHandle::of_peer(1, 1)
    }

    fn at(mono_us: u64) -> Now {
        Now { wall_ms: 0, mono_us }
    }

    #[test]
    fn the_stages_of_a_write_add_up_to_the_whole() {
        let mut measurements = Measurements::new(Arc::default(), at(0));
        measurements.on_proposed(Position::new(1, 1), 100, &client(), at(150));
        measurements.on_persisting(PersistId(1), 1, at(150));
        measurements.on_persisted(PersistId(1), at(1_000));
        measurements.on_committed(Position::new(1, 1), at(2_000));
        measurements.on_applied(Index(1), at(2_600));
        let metrics = &measurements.metrics;
        let sums = [&metrics.write_queue, &metrics.write_commit, &metrics.write_apply, &metrics.writes];
        assert_eq!(sums.map(|histogram| histogram.read().sum_us), [50, 1_850, 600, 2_500]);
        assert_eq!(metrics.write_log.read().sum_us, 850);
    }

    #[test]
    fn an_entry_that_a_new_leader_overwrites_is_not_measured() {
        let mut measurements = Measurements::new(Arc::default(), at(0));
        measurements.on_proposed(Position::new(5, 1), 0, &client(), at(0));
        measurements.on_committed(Position::new(5, 2), at(9));
        measurements.on_applied(Index(5), at(9));
        assert_eq!(measurements.metrics.writes.read().count(), 0);
        assert!(measurements.proposed.is_empty() && measurements.committed.is_empty());
    }

    #[test]
    fn a_node_is_behind_until_it_has_applied_what_the_others_had() {
        let mut catch_up = CatchUp::default();
        catch_up.on_tick(Index(0), Index(0), false, 1);
        assert_eq!(catch_up.reached_us, None, "it has not heard from the others");
        catch_up.peers = Index(100);
        catch_up.on_tick(Index(40), Index(40), true, 2);
        assert_eq!(catch_up.reached_us, None);
        catch_up.on_tick(Index(100), Index(110), true, 3);
        assert_eq!(catch_up.reached_us, Some(3));
        catch_up.on_tick(Index(105), Index(300), true, 4);
        assert_eq!(catch_up.reached_us, Some(3), "it had to reach 110");
        catch_up.on_tick(Index(110), Index(300), true, 5);
        assert_eq!(catch_up.reached_us, Some(5), "new entries do not count against it");
    }
}
