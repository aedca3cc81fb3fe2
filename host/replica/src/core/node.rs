//! What every part of the core may read: Raft, the time, the applied control state and the peers.

use super::format_levels::FormatLevels;
use crate::action::Action;
use crate::clock::LogClock;
use crate::event::Now;
use crate::lifecycle::Lifecycle;
use crate::pending::entry_times::EntryTimes;
use crate::read_lease::ReadLease;
use crate::reply::ReplyHandle;
use crate::settings::CoreSettings;
use outboard_raft::{Index, NodeId, PeerProgress, Position, Raft, RoleKind};
use outboard_sandbox::Component;
use outboard_state::component_store::ComponentStore;
use outboard_state::control::Control;
use outboard_state::state_machine::StateMachine;
use outboard_state::trial::Trial;
use outboard_wire::client::{NodeAddress, Owner, Response};
use outboard_wire::command::Command;
use outboard_wire::level::Feature;
use outboard_wire::metrics::Metrics;
use outboard_wire::peer::PeerMessage;
use outboard_wire::pipeline::WriteOrder;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The state of this node. Duties only read it.
pub(crate) struct NodeState {
    pub(super) raft: Raft,
    /// The time of the current event.
    pub(super) now: Now,
    pub(super) clock: LogClock,
    pub(super) read_lease: ReadLease,
    pub(super) entry_times: EntryTimes,
    /// The control state as of the last applied entry.
    pub(super) control: Arc<Control>,
    /// The component of the active engine, if this node has it.
    pub(super) component: Option<Arc<Component>>,
    /// Only for the components that are in memory: loading one takes too long for the core.
    pub(super) component_store: ComponentStore,
    pub(super) trial: Arc<Trial>,
    pub(super) connected_peers: BTreeSet<NodeId>,
    pub(super) format_levels: FormatLevels,
    pub(super) lifecycle: Lifecycle,
    pub(super) metrics: Arc<Metrics>,
    /// The replicated directory may not list this node yet.
    pub(super) name: String,
    pub(super) own_address: Arc<NodeAddress>,
    started: Now,
    /// The end of the log when the node started.
    stored_end: Position,
    proposed: BTreeMap<Tracked, Position>,
}

/// The kinds of entries that a leader must apply before it decides the same matter again.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(super) enum Tracked {
    /// It may change which nodes are enrolled.
    Access,
    /// It may begin a change of the engine.
    EngineChange,
    /// It asks for a rollback.
    Return,
    TimeStep,
    FullDisks,
    /// It closes the list of subscribers of a listener that is gone.
    AbandonedList,
    Resume,
    /// It runs a return.
    Undo,
    FormatLevel,
    Pause,
}

/// Where the leader is, as seen from this node.
pub(super) enum Leader {
    /// This node leads and can propose entries.
    Here,
    /// This node is connected to the leader.
    Peer(NodeId),
    /// There is no leader, or it is not ready or not connected.
    Unavailable,
}

impl NodeState {
    pub(super) fn new(raft: Raft, machine: &StateMachine, settings: &CoreSettings) -> NodeState {
        let (id, now, applied) = (raft.id(), settings.now, machine.applied_state());
        let mut node = NodeState {
            clock: LogClock::new(id, raft.membership().voters.clone(), (applied.time_ms, applied.behind_ms), now),
            read_lease: ReadLease::new(settings.read_lease, machine.control().format_level, now.mono_us),
            entry_times: EntryTimes::default(),
            stored_end: raft.last(),
            raft,
            now,
            control: machine.control(),
            component: machine.publish().component,
            component_store: machine.component_store().clone(),
            trial: machine.trial(),
            connected_peers: BTreeSet::new(),
            format_levels: FormatLevels::new(machine.format_level_max()),
            lifecycle: Lifecycle::default(),
            metrics: settings.metrics.clone(),
            name: settings.own.name.clone(),
            own_address: Arc::new(NodeAddress { node: id.0, address: settings.own.address.clone() }),
            started: now,
            proposed: BTreeMap::new(),
        };
        node.update_own_address();
        node
    }

    pub(super) fn uptime_us(&self) -> u64 {
        self.now.mono_us - self.started.mono_us
    }

    /// The index up to which this node is loading: it lacks its engine, or applies the log that it
    /// had when it started. `None` also if it cannot go on before it hears from its peers.
    pub(super) fn loads_until(&self) -> Option<u64> {
        let raft = &self.raft;
        if self.component.is_some() && raft.applied() >= self.stored_end.index {
            return None;
        }
        let membership = raft.membership();
        let mut voters = membership.voters.iter().chain(&membership.outgoing).peekable();
        let is_alone = voters.peek().is_some() && voters.all(|voter| *voter == raft.id()) && !raft.is_suspended();
        if self.component.is_none() {
            return (is_alone || raft.leader().is_some()).then_some(u64::MAX);
        }
        let end = if is_alone { self.stored_end.index } else { self.stored_end.index.min(raft.commit()) };
        // A later leader may have replaced the rest of that log.
        let is_stored = raft.term_at(Index(raft.applied().0 + 1)).is_some_and(|term| term <= self.stored_end.term);
        (is_stored && raft.applied() < end).then_some(end.0)
    }

    /// Remembers the position of an entry that this node has proposed, if its kind is tracked.
    pub(super) fn on_proposed(&mut self, position: Position, command: &Command<'_>, reply: &ReplyHandle) {
        let kind = match (command, reply) {
            (Command::Access(_), _) => Tracked::Access,
            (Command::Upgrade(_) | Command::EngineConvert(_), _) => Tracked::EngineChange,
            (Command::EngineReturn(_) | Command::EngineChangeEnd { keeps_new: false, .. }, _) => Tracked::Return,
            (Command::StepTimeBack { .. }, _) => Tracked::TimeStep,
            (Command::FullDisks { .. } | Command::ConsumerReserve { .. }, _) => Tracked::FullDisks,
            (Command::Subscribers { .. }, ReplyHandle::Discard) => Tracked::AbandonedList,
            (Command::FormatLevel(_), _) => Tracked::FormatLevel,
            (Command::Resume, _) => Tracked::Resume,
            (Command::Return { .. }, _) => Tracked::Undo,
            (Command::Pause(_), _) => Tracked::Pause,
            _ => return,
        };
        self.proposed.insert(kind, position);
    }

    /// The last such entry that this node has proposed.
    pub(super) fn last_proposed(&self, kind: Tracked) -> Option<Position> {
        self.proposed.get(&kind).copied()
    }

    /// Whether this node has proposed such an entry in the current term, and not applied it yet. An
    /// entry of an earlier term may have been overwritten.
    pub(super) fn has_unapplied(&self, kind: Tracked) -> bool {
        self.proposed.get(&kind).is_some_and(|at| at.term == self.raft.term() && at.index > self.raft.applied())
    }

    /// Whether the leader must propose nothing that changes the data.
    #[inline]
    pub(super) fn is_paused(&self) -> bool {
        let until_ms = self.control.pause.until_ms;
        self.has_unapplied(Tracked::Pause) || until_ms > 0 && until_ms > self.clock.shown_us(self.now) / 1_000
    }

    /// Whether this node leads, and has compared its clock with those of a majority.
    pub(super) fn is_ready_leader(&self) -> bool {
        self.is_leader() && self.clock.is_leading()
    }

    /// Whether all members are connected, and have reported a higher level than the cluster has.
    pub(super) fn expects_higher_level(&self) -> bool {
        let (levels, current) = (&self.format_levels, self.control.format_level);
        let is_ready = |peer| self.connected_peers.contains(&peer) && levels.reported(peer) > current;
        levels.own_program().format_level > current && self.peers().into_iter().all(is_ready)
    }

    /// Whether the cluster may have an audit trail, or is about to get one, although this leader has
    /// not applied that format level.
    pub(super) fn may_miss_audit(&self) -> bool {
        !self.control.has(Feature::Audit) && (!self.has_applied_earlier_terms() || self.expects_higher_level())
    }

    /// Returns the entry that raises the format level, once all members support a higher one or an open
    /// return needs it.
    pub(super) fn raise_format_level(&mut self) -> Option<Command<'static>> {
        let level = self.common_format_level().or_else(|| self.level_for_returns());
        let level = level.filter(|it| *it > self.control.format_level && self.is_ready_leader())?;
        self.format_levels.may_propose(self.now.mono_us).then_some(Command::FormatLevel(level))
    }

    /// The level at which deliveries can be confirmed, if a return is open. Only the first engine of a new
    /// cluster can declare one below that level. Absent members are not awaited, because a release without
    /// the level cannot run that engine.
    fn level_for_returns(&self) -> Option<u8> {
        let (_, open) = self.metrics.returns();
        (open > 0 && self.format_levels.may_all_support(Feature::Returns)).then(|| Feature::Returns.level())
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.role() == RoleKind::Leader
    }

    /// Whether this node can elect itself.
    pub(super) fn is_only_voter(&self) -> bool {
        let membership = self.raft.membership();
        membership.voters.iter().eq([&self.raft.id()]) && !membership.is_joint() && !self.raft.is_suspended()
    }

    /// The last entry that this node has applied.
    pub(super) fn applied_position(&self) -> Position {
        let index = self.raft.applied();
        self.raft.term_at(index).map_or(self.raft.base(), |term| Position { index, term })
    }

    /// Whether this leader has applied all entries of earlier leaders.
    pub(super) fn has_applied_earlier_terms(&self) -> bool {
        self.raft.term_at(self.raft.applied()) == Some(self.raft.term())
    }

    /// What this leader knows about another member.
    pub(super) fn progress_of(&self, peer: NodeId) -> Option<PeerProgress> {
        self.raft.progress().into_iter().find(|progress| progress.id == peer)
    }

    /// Whether this leader takes no more entries, because another node is about to lead. After the
    /// entry that ends its vote, it would not learn their outcome, and its successor might lack them.
    pub(super) fn is_handing_over(&self) -> bool {
        self.raft.is_transferring() || self.is_leader() && !self.raft.membership().is_voter(self.raft.id())
    }

    /// All other nodes in the directory.
    pub(super) fn peers(&self) -> Vec<NodeId> {
        self.control.directory.nodes().filter(|peer| *peer != self.raft.id()).collect()
    }

    /// The name of a node, or its number if the directory does not list it.
    pub(super) fn name_of(&self, node: NodeId) -> String {
        self.control.directory.name_of(node)
    }

    /// The owner of requests that this node makes itself, and of those made by clients of its own
    /// listeners.
    pub(super) fn as_owner(&self) -> Owner {
        Owner::Node(self.raft.id().0)
    }

    /// Remembers an event for the status page.
    pub(super) fn add_event(&self, text: impl Into<String>) {
        self.metrics.add_event(self.now.wall_ms, text.into());
    }

    pub(super) fn locate_leader(&self) -> Leader {
        match self.raft.leader() {
            // A new leader cannot propose entries until it has compared its clock with those of a
            // majority, and no leader while it waits for a step of the time.
            Some(leader) if leader == self.raft.id() && self.knows_log_time() => Leader::Here,
            Some(leader) if self.connected_peers.contains(&leader) => Leader::Peer(leader),
            Some(_) | None => Leader::Unavailable,
        }
    }

    /// Whether this node leads, or is connected to the leader.
    pub(super) fn reaches_leader(&self) -> bool {
        !matches!(self.locate_leader(), Leader::Unavailable)
    }

    /// The leader's address, for clients that have contacted another node.
    pub(super) fn leader_hint(&self) -> Option<NodeAddress> {
        let leader = self.raft.leader()?;
        let member = self.control.directory.get(leader)?;
        Some(NodeAddress { node: leader.0, address: member.address.clone() })
    }

    /// Whether this node leads, and its time is the log's time.
    pub(super) fn knows_log_time(&self) -> bool {
        self.clock.is_leading() && !self.awaits_time_step()
    }

    /// Whether this leader must not use its time, because it may be from before a step.
    pub(super) fn awaits_time_step(&self) -> bool {
        let is_unapplied = self.has_unapplied(Tracked::TimeStep);
        self.is_leader() && (is_unapplied || !self.has_applied_earlier_terms()) && self.clock.may_be_ahead(self.now)
    }

    /// The log's time for a new entry or a read, in milliseconds since 1970.
    pub(super) fn log_time_ms(&mut self) -> u64 {
        self.clock.now_ms(self.now)
    }

    /// The message that tells a peer this node's clock reading.
    pub(super) fn send_clock(&self, to: NodeId) -> Action {
        let mut reading = self.clock.reading(self.now);
        if self.is_leader() && !self.knows_log_time() {
            // Followers adopt the leader's time, but a new leader must first compare its own with
            // theirs.
            reading.log_us = None;
        }
        Action::SendPeer { to, message: PeerMessage::Clock(reading) }
    }

    /// The level of a new cluster. Members that are not connected may run any release.
    pub(super) fn first_format_level(&self) -> u8 {
        self.common_format_level().unwrap_or_else(|| self.format_levels.assumed())
    }

    /// The highest level that all members support, or `None` if one of them is not connected.
    pub(super) fn common_format_level(&self) -> Option<u8> {
        self.format_levels.common(self.raft.id(), self.control.directory.nodes())
    }

    /// Refuses a command that needs a higher format level than the cluster has. The answer calls
    /// the command `what`, and `again` is the action that the client has to repeat.
    pub(super) fn check_format_level(&self, command: &Command<'_>, what: &str, again: &str) -> Result<(), Response> {
        let needed = command.format_level();
        let level = self.control.format_level;
        if needed <= level {
            return Ok(());
        }
        if self.common_format_level().is_none_or(|common| common >= needed) {
            // The sender tries again. The level rises as soon as all members are connected.
            return Err(Response::NotDone(format!(
                "{what} needs format level {needed}, and the cluster still has level {level}; make sure that all \
                 members are connected"
            )));
        }
        Err(Response::Invalid(format!(
            "{what} needs format level {needed}, but the cluster has level {level}, because some members run an older \
             version; upgrade all members, then {again} again"
        )))
    }

    /// The order that the entry of a request has to keep, if the cluster can enforce it.
    pub(super) fn order_of(&self, reply: &ReplyHandle) -> Option<WriteOrder> {
        if let ReplyHandle::Peer(peer) = reply {
            return peer.order;
        }
        reply.pipelined().filter(|_| self.control.has(Feature::Pipelines)).map(|(_, write)| write.order())
    }

    /// Takes over this node's address from the directory, once that lists the node.
    pub(super) fn update_own_address(&mut self) {
        let me = self.raft.id();
        let Some(address) = self.control.directory.get(me).map(|entry| &entry.address) else { return };
        if *address != self.own_address.address {
            self.own_address = Arc::new(NodeAddress { node: me.0, address: address.clone() });
        }
    }
}
