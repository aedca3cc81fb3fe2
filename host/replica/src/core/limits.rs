//! The cluster's limits of entries (`outboard_wire::entry_limits`): fits them to the members' memory,
//! lets an admin change them, and reports what they refuse.

use super::Core;
use crate::action::{Action, OwnerAction, StopReason};
use crate::pending::RequestContext;
use crate::reply::ReplyHandle;
use outboard_raft::NodeId;
use outboard_state::control::Control;
use outboard_wire::client::{AdminRequest, Response};
use outboard_wire::command::{Command, ENTRY_LIMITS_LEVEL};
use outboard_wire::entry_limits::{Capacity, EntryLimits, Limit, LimitChange, LimitsReport, Refusals, memory_flag};
use outboard_wire::limits::MemoryBudget;
use outboard_wire::peer::PeerMessage;
use std::collections::BTreeMap;

/// Interval at which a lost proposal is repeated, in microseconds.
const PROPOSE_AGAIN_US: u64 = 1_000_000;
/// Minimum time between two log lines about the refusals of one limit, in microseconds.
const LOG_EVERY_US: u64 = 10_000_000;
/// How long `status` warns of a refusal, in microseconds: an hour.
const REFUSAL_SHOWN_US: u64 = 3_600_000_000;

/// What this node knows about the members' memory, and its own refusals.
pub(super) struct Capacities {
    /// The memory budget of this node, in bytes.
    memory: u64,
    default_fuel: u64,
    peers: BTreeMap<NodeId, Capacity>,
    /// The defaults that this node has proposed last, and when.
    proposed: Option<(EntryLimits, u64)>,
    refusals: [Noted; Limit::ALL.len()],
}

/// The refusals of one limit that the core has noticed.
#[derive(Default)]
struct Noted {
    count: u64,
    command: String,
    /// When the last one happened, unless the limit has changed since.
    last_us: Option<u64>,
    /// The count at the last log line, and when the next one may follow.
    logged: (u64, u64),
}

impl Capacities {
    pub(super) fn new(memory: u64, default_fuel: u64) -> Capacities {
        Capacities { memory, default_fuel, peers: BTreeMap::new(), proposed: None, refusals: Default::default() }
    }

    pub(super) fn on_peer_down(&mut self, peer: NodeId) {
        self.peers.remove(&peer);
    }
}

impl Core {
    /// The memory budget of a member in bytes, if it is connected.
    fn memory_of(&self, node: NodeId) -> Option<u64> {
        let peer = || self.capacities.peers.get(&node).map(|capacity| capacity.memory);
        if node == self.raft.id() { Some(self.capacities.memory) } else { peer() }
    }

    /// The defaults that all members can hold. One that is not connected may be the smallest.
    fn fitting_limits(&self) -> EntryLimits {
        let smallest = self.control.directory.nodes().map(|node| self.memory_of(node).unwrap_or(0)).min();
        EntryLimits::fitting(smallest.unwrap_or(0)).with(Limit::Fuel, self.capacities.default_fuel)
    }

    /// On the leader: sets the first limits, and raises them when the members can hold more. A new
    /// cluster gets them before its engine.
    pub(super) fn fit_limits(&mut self) {
        if !self.is_leader() || !self.knows_log_time() {
            return;
        }
        let first = if self.control.active.is_none() { self.first_format_level() } else { 0 };
        let (fitting, now_us) = (self.fitting_limits(), self.now.mono_us);
        let (change, setting) = (LimitChange::Fit(fitting), self.control.allowance.setting.as_ref());
        let is_proposed =
            self.capacities.proposed.is_some_and(|(it, at_us)| it == fitting && now_us - at_us < PROPOSE_AGAIN_US);
        let has_level = self.control.format_level.max(first) >= ENTRY_LIMITS_LEVEL;
        if has_level && !is_proposed && setting != Some(&change.applied_to(setting)) {
            self.capacities.proposed = Some((fitting, now_us));
            self.propose_own(Command::Limits(change), ReplyHandle::Discard);
        }
    }

    /// On the leader: sets a limit for an admin, or returns it to its default.
    pub(super) fn set_limit(&mut self, limit: Limit, value: Option<u64>, dry_run: bool, context: RequestContext) {
        let current = self.control.allowance.limits().unwrap_or(EntryLimits::fitting(0)).get(limit);
        let change = match value {
            Some(value) => LimitChange::Choose(limit, value),
            // The members have held the current value, also those that are not connected now.
            None if limit != Limit::Fuel => {
                let held = current.min(EntryLimits::default().get(limit));
                LimitChange::Reset(limit, self.fitting_limits().get(limit).max(held))
            }
            None => LimitChange::Reset(limit, self.capacities.default_fuel),
        };
        let command = Command::Limits(change);
        let checked = self.check_format_level(&command, "a limit", "set the limit");
        match checked.and_then(|()| value.map_or(Ok(()), |value| self.check_limit(limit, value))) {
            Err(refusal) => self.replies.push(context.reply, refusal),
            Ok(()) if dry_run => self.replies.push(context.reply, Response::Done),
            Ok(()) => self.propose_admin(command, AdminRequest::SetLimit { limit, value, dry_run }, context),
        }
    }

    /// Refuses a value that is out of range, or that a member cannot hold.
    fn check_limit(&self, limit: Limit, value: u64) -> Result<(), Response> {
        let range = limit.range();
        if !range.contains(&value) {
            let [low, high] = [range.start(), range.end()].map(|bound| limit.show(*bound));
            return Err(Response::Invalid(format!("the limit '{limit}' must be between {low} and {high}")));
        }
        let needed = limit.memory_needed(value);
        let is_held = needed <= self.control.allowance.limits().unwrap_or(EntryLimits::fitting(0)).memory_needed();
        let is_too_small = |node: &NodeId| !is_held && self.memory_of(*node).is_none_or(|memory| memory < needed);
        let describe = |node: NodeId| match self.memory_of(node) {
            Some(memory) => format!("{} has {}", self.name_of(node), memory_flag(memory)),
            None => format!("{} is not connected", self.name_of(node)),
        };
        let problems: Vec<String> = self.control.directory.nodes().filter(is_too_small).map(describe).collect();
        if problems.is_empty() {
            return Ok(());
        }
        let reason = format!(
            "for {} as the limit '{limit}', every node needs {}, but {}; restart them with it, one at a time",
            limit.show(value),
            memory_flag(needed),
            problems.join(", ")
        );
        Err(Response::ChangeRefused { reason, can_be_forced: false })
    }

    /// The control state is about to become `after`.
    pub(super) fn note_limits_change(&mut self, after: &Control) {
        let before = self.control.allowance.limits();
        let Some(limits) = after.allowance.limits().filter(|limits| Some(*limits) != before) else { return };
        self.note_refusals();
        self.pending.long_writes.on_limits_changed();
        for limit in Limit::ALL.into_iter().filter(|it| before.is_none_or(|before| before.get(*it) != limits.get(*it)))
        {
            self.capacities.refusals[limit as usize].last_us = None;
            if before.is_some() {
                let text = format!("the limit '{limit}' is now {}", limit.show(limits.get(limit)));
                tracing::info!("{text}");
                self.add_event(text);
            }
        }
        if limits.memory_needed() > self.capacities.memory {
            tracing::error!(
                "the cluster's limits need {}; restart this node with it",
                memory_flag(limits.memory_needed())
            );
        }
    }

    /// Logs the new refusals of this node. Returns whether there are any.
    fn note_refusals(&mut self) -> bool {
        let (now_us, limits) = (self.now.mono_us, self.control.allowance.limits());
        let mut has_new = false;
        for (limit, noted) in Limit::ALL.into_iter().zip(&mut self.capacities.refusals) {
            let (count, command) = self.measurements.metrics.refusals(limit);
            if count > noted.count {
                (noted.count, noted.command, noted.last_us, has_new) = (count, command, Some(now_us), true);
            }
            if count > noted.logged.0 && now_us >= noted.logged.1 {
                let way_out = limits.map_or_else(
                    || {
                        format!(
                            "the limit '{limit}' is fixed until all nodes support format level {ENTRY_LIMITS_LEVEL}"
                        )
                    },
                    |limits| limit.explain(limits.get(limit)),
                );
                let refusals = count - noted.logged.0;
                tracing::warn!(command = noted.command, refusals, "a command has exceeded a limit: {way_out}");
                noted.logged = (count, now_us + LOG_EVERY_US);
            }
        }
        has_new
    }

    fn capacity(&self) -> Capacity {
        let recent = |(limit, noted): (Limit, &Noted)| {
            let ago_us = noted.last_us.map(|us| self.now.mono_us - us).filter(|us| *us < REFUSAL_SHOWN_US)?;
            Some(Refusals { limit, count: noted.count, command: noted.command.clone(), ago_ms: ago_us / 1_000 })
        };
        Capacity {
            memory: self.capacities.memory,
            memory_needed: self.control.allowance.limits().filter(|_| self.is_leader()).map(|it| it.memory_needed()),
            refusals: Limit::ALL.into_iter().zip(&self.capacities.refusals).filter_map(recent).collect(),
        }
    }

    /// The work of a tick. `is_pulse` is set once a second.
    pub(super) fn tend_limits(&mut self, is_pulse: bool, out: &mut Vec<Action>) {
        self.fit_limits();
        if self.note_refusals() || is_pulse {
            self.connected_peers.iter().for_each(|peer| self.send_capacity(*peer, out));
        }
        if is_pulse {
            self.repeat_program(out);
        }
    }

    /// A peer tells its capacity once it knows this node's format level. If it has not, it may have
    /// missed that message.
    fn repeat_program(&mut self, out: &mut Vec<Action>) {
        for &peer in &self.connected_peers {
            if self.memory_of(peer).is_none() && self.format_levels.may_support(peer, ENTRY_LIMITS_LEVEL) {
                let message = PeerMessage::Program(self.format_levels.own_program());
                out.push(Action::SendPeer { to: peer, message });
                // The peer takes the message for a restart, and forgets this node's listener.
                self.announcements.send_soon();
            }
        }
    }

    pub(super) fn send_capacity(&self, to: NodeId, out: &mut Vec<Action>) {
        if self.format_levels.supports(to, ENTRY_LIMITS_LEVEL) {
            out.push(Action::SendPeer { to, message: PeerMessage::Capacity(self.capacity()) });
        }
    }

    /// Whether this leader must not hear that a joining node has caught up, because Raft would then
    /// give it a vote.
    pub(super) fn may_be_too_small_to_join(&self, node: NodeId) -> bool {
        let is_small = |limits: EntryLimits| self.memory_of(node).unwrap_or(MemoryBudget::MIN) < limits.memory_needed();
        self.raft.membership().joining.contains_key(&node)
            && self.is_leader()
            && self.control.allowance.limits().is_some_and(is_small)
    }

    /// A peer has told its capacity. A new node that is too small for the cluster ends before it
    /// gets a vote, so that the majority never depends on it.
    pub(super) fn on_capacity(&mut self, from: NodeId, capacity: Capacity, out: &mut Vec<Action>) {
        let is_voter = self.raft.membership().voters.contains(&self.raft.id());
        if let Some(needed) = capacity.memory_needed.filter(|needed| *needed > self.capacities.memory && !is_voter) {
            self.lifecycle.end();
            self.pending.end("the node is stopping", &mut self.replies);
            out.push(Action::Owner(OwnerAction::End(StopReason::TooLittleMemory(needed))));
        }
        if self.connected_peers.contains(&from) {
            self.format_levels.on_message_of_level(from, ENTRY_LIMITS_LEVEL);
        }
        self.capacities.peers.insert(from, capacity);
    }

    pub(super) fn limits_report(&mut self) -> LimitsReport {
        self.note_refusals();
        let capacity = |node| {
            if node == self.raft.id() { Some(self.capacity()) } else { self.capacities.peers.get(&node).cloned() }
        };
        LimitsReport {
            setting: self.control.allowance.setting.clone(),
            long_arguments: self.component.as_ref().is_some_and(|component| component.manifest().long_arguments),
            members: self
                .control
                .directory
                .iter()
                .map(|(node, member)| (member.name.clone(), capacity(node)))
                .collect(),
        }
    }
}
