//! The cluster's limits of entries (`outboard_wire::entry_limits`): fits them to the members' memory,
//! lets an admin change them, and reports what they refuse.
//!
//! The limits never fall by themselves, so they do not rise while a removed member awaits its
//! replacement, which may be as small as it was (`outboard_state::control::Vacancy`).
//!
//! The event loop copies an entry in one step, and sends no heartbeat meanwhile. The log writes it in
//! one step too. So if the limits allow very long entries, Raft's clock runs slower ([`slowdown`]).
//! Neither Raft nor the read lease relies on ticks for safety. The clock runs at full speed without a
//! connection to a leader, so a failed leader is still replaced within seconds.

use crate::action::{Action, StopReason};
use crate::core::node::NodeState;
use outboard_raft::NodeId;
use outboard_state::control::Control;
use outboard_wire::client::Response;
use outboard_wire::command::Command;
use outboard_wire::entry_limits::{Capacity, EntryLimits, Limit, LimitChange, LimitsReport, Refusals, memory_flag};
use outboard_wire::level::Feature;
use outboard_wire::limits::MemoryBudget;
use outboard_wire::peer::PeerMessage;
use std::collections::BTreeMap;

/// Interval at which a lost proposal is repeated, in microseconds.
const PROPOSE_AGAIN_US: u64 = 1_000_000;
/// Minimum time between two log lines about the refusals of one limit, in microseconds.
const LOG_EVERY_US: u64 = 10_000_000;
/// How long `status` warns of a refusal, in microseconds: an hour.
const REFUSAL_SHOWN_US: u64 = 3_600_000_000;

/// The usual timeouts suffice for commands of up to this many bytes.
const USUAL_COMMAND_BYTES_MAX: u64 = 56 << 20;
/// With longer commands, the timeouts count once for each this many bytes.
const BYTES_PER_TIMEOUT: u64 = 32 << 20;

/// The factor by which timeouts are longer with these limits.
pub(crate) fn slowdown(limits: Option<EntryLimits>) -> u32 {
    let bytes = limits.map(|limits| limits.get(Limit::Command)).filter(|bytes| *bytes > USUAL_COMMAND_BYTES_MAX);
    bytes.map_or(1, |bytes| bytes.div_ceil(BYTES_PER_TIMEOUT) as u32)
}

/// What this node knows about the members' memory, and its own refusals.
pub(crate) struct Capacities {
    /// The memory budget of this node, in bytes.
    memory: u64,
    default_fuel: u64,
    peers: BTreeMap<NodeId, Capacity>,
    /// The defaults that this node has proposed last, and when.
    proposed: Option<(EntryLimits, u64)>,
    refusals: [Noted; Limit::ALL.len()],
    /// The ticks that Raft has not got since its last one.
    skipped_ticks: u32,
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
    pub(crate) fn new(memory: u64, default_fuel: u64) -> Capacities {
        let peers = BTreeMap::new();
        Capacities { memory, default_fuel, peers, proposed: None, refusals: Default::default(), skipped_ticks: 0 }
    }

    /// Counts a tick, and returns whether Raft gets it.
    pub(crate) fn passes_tick(&mut self, node: &NodeState) -> bool {
        let has_leader = node.is_leader() || node.raft.leader().is_some_and(|it| node.connected_peers.contains(&it));
        let period = if has_leader { slowdown(node.control.allowance.limits()) } else { 1 };
        self.skipped_ticks = (self.skipped_ticks + 1) % period;
        self.skipped_ticks == 0
    }

    pub(crate) fn on_peer_down(&mut self, peer: NodeId) {
        self.peers.remove(&peer);
    }

    /// The memory budget of a member in bytes, if it is connected.
    pub(crate) fn memory_of(&self, node: &NodeState, id: NodeId) -> Option<u64> {
        let peer = || self.peers.get(&id).map(|capacity| capacity.memory);
        if id == node.raft.id() { Some(self.memory) } else { peer() }
    }

    /// The defaults that all members can hold. One that is not connected may be the smallest.
    fn fitting_limits(&self, node: &NodeState) -> EntryLimits {
        let smallest = node.control.directory.nodes().map(|id| self.memory_of(node, id).unwrap_or(0)).min();
        EntryLimits::fitting(smallest.unwrap_or(0)).with(Limit::Fuel, self.default_fuel)
    }

    /// Whether the members could hold higher limits than the cluster has.
    fn would_raise(&self, node: &NodeState) -> bool {
        let setting = node.control.allowance.setting.as_ref();
        setting != Some(&LimitChange::Fit(self.fitting_limits(node)).applied_to(setting))
    }

    /// Whether the limits stay low only for the replacement of a removed member.
    pub(crate) fn is_holding(&self, node: &NodeState) -> bool {
        let members = node.control.directory.nodes().count() as u64;
        node.control.vacancy.is_some_and(|vacancy| members < vacancy.members) && self.would_raise(node)
    }

    /// Whether a vacancy may be forgotten: it is filled, or a remaining member keeps the limits as low.
    fn is_vacancy_over(&self, node: &NodeState) -> bool {
        let knows_all = node.control.directory.nodes().all(|id| self.memory_of(node, id).is_some());
        knows_all && !self.is_holding(node)
    }

    /// On the leader: returns the entry that sets the first limits, or raises them when the members
    /// can hold more. The entry also ends a vacancy. A new cluster gets its limits before its engine.
    pub(crate) fn fit(&mut self, node: &NodeState) -> Option<Command<'static>> {
        if !node.is_leader() || !node.knows_log_time() {
            return None;
        }

        // The entry would follow a removal that this leader has not applied, and end its vacancy.
        if node.control.allowance.setting.is_some() && node.raft.applied() < node.raft.membership_since() {
            return None;
        }

        let is_due = if node.control.vacancy.is_some() { self.is_vacancy_over(node) } else { self.would_raise(node) };
        let first = if node.control.active.is_none() { node.first_format_level() } else { 0 };
        let (fitting, now_us) = (self.fitting_limits(node), node.now.mono_us);
        let is_proposed = self.proposed.is_some_and(|(it, at_us)| it == fitting && now_us - at_us < PROPOSE_AGAIN_US);
        let has_level = Feature::EntryLimits.is_in(node.control.format_level.max(first));
        if has_level && is_due && !is_proposed {
            self.proposed = Some((fitting, now_us));
            return Some(Command::Limits(LimitChange::Fit(fitting)));
        }
        None
    }

    /// Returns the entry that sets a limit for an admin, or resets it to its default.
    pub(crate) fn set(&self, node: &NodeState, limit: Limit, value: Option<u64>) -> Result<Command<'static>, Response> {
        let current = node.control.allowance.limits().unwrap_or(EntryLimits::fitting(0)).get(limit);
        let change = match value {
            Some(value) => LimitChange::Choose(limit, value),
            // The members have held the current value, also those that are not connected now.
            None if limit != Limit::Fuel => {
                let held = current.min(EntryLimits::default().get(limit));
                LimitChange::Reset(limit, self.fitting_limits(node).get(limit).max(held))
            }
            None => LimitChange::Reset(limit, self.default_fuel),
        };
        let what = if change.feature() == Feature::LongerValues { "so high a limit" } else { "a limit" };
        let command = Command::Limits(change);
        node.check_format_level(&command, what, "set the limit")?;
        value.map_or(Ok(()), |value| self.check_limit(node, limit, value))?;
        Ok(command)
    }

    /// Refuses a value that is out of range, or that a member cannot hold.
    fn check_limit(&self, node: &NodeState, limit: Limit, value: u64) -> Result<(), Response> {
        let range = limit.range();
        if !range.contains(&value) {
            let [low, high] = [range.start(), range.end()].map(|bound| limit.show(*bound));
            return Err(Response::Invalid(format!("the limit '{limit}' must be between {low} and {high}")));
        }
        let needed = limit.memory_needed(value);
        let is_held = needed <= node.control.allowance.limits().unwrap_or(EntryLimits::fitting(0)).memory_needed();
        let is_too_small = |id: &NodeId| !is_held && self.memory_of(node, *id).is_none_or(|memory| memory < needed);
        let describe = |id: NodeId| match self.memory_of(node, id) {
            Some(memory) => format!("{} has {}", node.name_of(id), memory_flag(memory)),
            None => format!("{} is not connected", node.name_of(id)),
        };
        let problems: Vec<String> = node.control.directory.nodes().filter(is_too_small).map(describe).collect();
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

    /// The control state is about to become `after`. Returns whether that changes the limits.
    pub(crate) fn note_limits_change(&mut self, node: &NodeState, after: &Control) -> bool {
        let before = node.control.allowance.limits();
        let Some(limits) = after.allowance.limits().filter(|limits| Some(*limits) != before) else { return false };
        self.note_refusals(node);
        for limit in Limit::ALL.into_iter().filter(|it| before.is_none_or(|before| before.get(*it) != limits.get(*it)))
        {
            self.refusals[limit as usize].last_us = None;
            if before.is_some() {
                let text = format!("the limit '{limit}' is now {}", limit.show(limits.get(limit)));
                tracing::info!("{text}");
                node.add_event(text);
            }
        }
        if limits.memory_needed() > self.memory {
            tracing::error!(
                "the cluster's limits need {}; restart this node with it",
                memory_flag(limits.memory_needed())
            );
        }
        true
    }

    /// Logs the new refusals of this node. Returns whether there are any.
    fn note_refusals(&mut self, node: &NodeState) -> bool {
        let (now_us, limits) = (node.now.mono_us, node.control.allowance.limits());
        let mut has_new = false;
        for (limit, noted) in Limit::ALL.into_iter().zip(&mut self.refusals) {
            let (count, command) = node.metrics.refusals(limit);
            if count > noted.count {
                (noted.count, noted.command, noted.last_us, has_new) = (count, command, Some(now_us), true);
            }
            if count > noted.logged.0 && now_us >= noted.logged.1 {
                let way_out = limits.map_or_else(
                    || {
                        format!(
                            "the limit '{limit}' is fixed until all nodes support format level {}",
                            Feature::EntryLimits.level()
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

    fn capacity(&self, node: &NodeState) -> Capacity {
        let recent = |(limit, noted): (Limit, &Noted)| {
            let ago_us = noted.last_us.map(|us| node.now.mono_us - us).filter(|us| *us < REFUSAL_SHOWN_US)?;
            Some(Refusals { limit, count: noted.count, command: noted.command.clone(), ago_ms: ago_us / 1_000 })
        };
        Capacity {
            memory: self.memory,
            memory_needed: node.control.allowance.limits().filter(|_| node.is_leader()).map(|it| it.memory_needed()),
            refusals: Limit::ALL.into_iter().zip(&self.refusals).filter_map(recent).collect(),
        }
    }

    /// The work of a tick. `is_pulse` is set once a second.
    pub(crate) fn on_tick(&mut self, node: &NodeState, is_pulse: bool, out: &mut Vec<Action>) {
        if self.note_refusals(node) || is_pulse {
            node.connected_peers.iter().for_each(|peer| self.send_capacity(node, *peer, out));
        }
    }

    pub(crate) fn send_capacity(&self, node: &NodeState, to: NodeId, out: &mut Vec<Action>) {
        if node.format_levels.supports(to, Feature::EntryLimits) {
            out.push(Action::SendPeer { to, message: PeerMessage::Capacity(self.capacity(node)) });
        }
    }

    /// Whether this leader must not hear that a joining node has caught up, because Raft would then
    /// give it a vote.
    pub(crate) fn may_be_too_small_to_join(&self, node: &NodeState, id: NodeId) -> bool {
        let is_small =
            |limits: EntryLimits| self.memory_of(node, id).unwrap_or(MemoryBudget::MIN) < limits.memory_needed();
        node.raft.membership().joining.contains_key(&id)
            && node.is_leader()
            && node.control.allowance.limits().is_some_and(is_small)
    }

    /// A peer has told its capacity. A new node that is too small for the cluster ends before it
    /// gets a vote, so that the majority never depends on it.
    pub(crate) fn on_capacity(&mut self, node: &NodeState, from: NodeId, capacity: Capacity) -> Option<StopReason> {
        let is_voter = node.raft.membership().voters.contains(&node.raft.id());
        let lacking = capacity.memory_needed.filter(|needed| *needed > self.memory && !is_voter);
        self.peers.insert(from, capacity);
        lacking.map(StopReason::TooLittleMemory)
    }

    pub(crate) fn report(&mut self, node: &NodeState) -> LimitsReport {
        self.note_refusals(node);
        let capacity = |id| {
            if id == node.raft.id() { Some(self.capacity(node)) } else { self.peers.get(&id).cloned() }
        };
        LimitsReport {
            setting: node.control.allowance.setting.clone(),
            long_arguments: node.component.as_ref().is_some_and(|component| component.manifest().long_arguments),
            members: node.control.directory.iter().map(|(id, member)| (member.name.clone(), capacity(id))).collect(),
        }
    }
}
