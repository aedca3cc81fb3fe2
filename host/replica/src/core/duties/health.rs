//! A minority never stops the majority, whether its disks are slow, hung, failing or full.
//!
//! Each node finds its own faults (`own`) and tells all others (`reports`). From these, `roster`
//! decides:
//!
//! - A leader with a fault hands over to a fitter voter (`hand_over`), and a node with a fault lets
//!   fitter ones campaign first.
//! - A node that cannot store entries gets none while a majority remains without it. It still votes
//!   and confirms reads. It *withdraws*: it redirects native clients, forwards all commands of its
//!   listeners, and is not announced.
//! - Writes that add data are refused only if no majority with room remains.
//!
//! Safety depends on none of this: to Raft, it is lost messages, slow clocks and transfers.

mod hand_over;
mod own;
mod reports;
mod roster;

use super::disks::Disks;
use super::listeners::Announcements;
use crate::action::Action;
use crate::core::node::NodeState;
use crate::event::DiskWait;
use crate::settings::TICK;
use hand_over::Attempts;
use outboard_raft::{Entry, Envelope, Index, Message, NodeId, PeerState, RoleKind};
use outboard_wire::catch_up::CatchUp;
use outboard_wire::command::Command;
use outboard_wire::health::{FaultCause, Intake, MemberFault, NodeHealth};
use outboard_wire::level::Feature;
use outboard_wire::peer::PeerMessage;
use own::{Facts, HUNG_MS, SECOND, Symptoms};
use reports::Reports;
use roster::{Roster, Standing};
use std::collections::BTreeSet;

const TICK_MS: u32 = TICK.as_millis() as u32;
/// Ticks without a leader after which a node campaigns although fitter voters exist. Their logs may
/// be too short to win.
const HEAD_START_TICKS: u64 = 2 * SECOND;
/// Ticks after which a leader that lacks space and has not handed over stops the growth.
const LEADING_WITHOUT_SPACE_TICKS: u64 = 2 * SECOND;
/// Slow disks make an election at most this many times as long.
const ELECTION_STRETCH_MAX: u32 = 20;

/// The health of this node and its peers.
#[derive(Default)]
pub(crate) struct Health {
    ticks: u64,
    symptoms: Symptoms,
    reports: Reports,
    attempts: Attempts,
    /// The last tick at which this node knew a leader.
    led_at: u64,
    /// The last tick at which this node followed, or wanted entries.
    spared_at: u64,
    /// Whether this node leaves the next election to fitter voters.
    yields: bool,
    /// Raft gets one tick, and then misses this many, while an election waits for slow disks.
    skipped_ticks: u32,
}

/// What the core has to do about the health of the members.
pub(crate) struct Measures {
    /// The peers that should not lead.
    pub(crate) unfit: BTreeSet<NodeId>,
    /// The peers that get no entries.
    pub(crate) paused: BTreeSet<NodeId>,
    /// The entries to propose about the disks that stop the growth.
    pub(crate) full_disks: Vec<Command<'static>>,
    /// The voter to which this leader hands over.
    pub(crate) successor: Option<NodeId>,
}

impl Health {
    pub(crate) fn on_disk_wait(&mut self, wait: DiskWait) {
        self.symptoms.on_wait(wait);
    }

    pub(crate) fn on_disk_error(&mut self, error: String) {
        self.symptoms.on_error(error);
    }

    pub(crate) fn on_appended(&mut self, entries: &[Entry]) {
        self.symptoms.on_appended(|| entries.iter().map(Entry::bytes).sum());
    }

    pub(crate) fn on_peer_applied(&mut self, index: Index) {
        self.symptoms.on_peer_applied(index);
    }

    pub(crate) fn on_report(&mut self, peer: NodeId, health: NodeHealth) {
        self.reports.on_peer(peer, health, self.ticks);
    }

    pub(crate) fn on_peer_up(&mut self, peer: NodeId) {
        self.reports.on_peer_up(peer);
    }

    pub(crate) fn own(&self) -> &NodeHealth {
        &self.reports.own
    }

    /// Whether a peer is going to apply the next entries soon.
    pub(crate) fn follows_log(&self, peer: NodeId) -> bool {
        self.reports.of(peer).is_none_or(|health| health.intake == Intake::Open && !health.is_withdrawn)
    }

    pub(crate) fn has_withdrawn(&self, peer: NodeId) -> bool {
        self.reports.of(peer).is_some_and(|health| health.is_withdrawn)
    }

    /// The fault that makes a peer less fit to lead than this node, even once it has caught up.
    pub(crate) fn objection_to(&self, peer: NodeId) -> Option<&MemberFault> {
        let mut lasting = self.reports.of(peer)?.faults.iter().filter(|fault| fault.cause != FaultCause::Behind);
        lasting.find(|fault| Some(fault.cause) > self.own().worst())
    }

    /// The worst fault that a peer has reported.
    pub(crate) fn worst_of(&self, peer: NodeId) -> Option<FaultCause> {
        self.reports.of(peer)?.worst()
    }

    /// Whether Raft gets the next tick.
    pub(crate) fn passes_tick(&self) -> bool {
        self.ticks.is_multiple_of(u64::from(self.skipped_ticks) + 1)
    }

    /// Whether a message of this node's Raft may leave.
    pub(crate) fn may_send(&self, envelope: &Envelope) -> bool {
        !self.yields || !matches!(envelope.message, Message::PreVote { .. })
    }

    /// Whether Raft may get a message, when its log has finished nothing for `stalled_ticks`. The
    /// answer to each Append would wait in memory until the log continues.
    pub(crate) fn may_receive(&self, envelope: &Envelope, stalled_ticks: u32) -> bool {
        stalled_ticks < HUNG_MS / TICK_MS || !matches!(envelope.message, Message::Append { .. })
    }

    /// Why this node sends its clients elsewhere.
    pub(crate) fn withdrawal(&self) -> String {
        let why = self.own().faults.first().map_or("it is catching up", |fault| &fault.text);
        format!("this node takes no requests: {why}")
    }

    pub(crate) fn on_tick(
        &mut self,
        node: &NodeState,
        disks: &Disks,
        listeners: &Announcements,
        catch_up: Option<CatchUp>,
        out: &mut Vec<Action>,
    ) -> Measures {
        self.ticks += 1;
        self.examine_self(node, disks, catch_up, out);
        let (tick, leader) = (self.ticks, node.raft.leader());
        if leader.is_some() {
            self.led_at = tick;
        }
        if !node.is_leader() || self.own().intake == Intake::Open && node.control.full_disks.is_empty() {
            self.spared_at = tick;
        }
        let roster = self.roster(node, disks, listeners);
        self.yields = tick - self.led_at < HEAD_START_TICKS && roster.fitter().next().is_some();
        // A vote may have to wait for an earlier sync.
        let timeout_ms = node.raft.config().election_timeout_ticks * TICK_MS;
        let is_voting = leader.is_none() && node.raft.role() != RoleKind::PreCandidate;
        let stretch = (roster.election_ms().saturating_mul(2) / timeout_ms).min(ELECTION_STRETCH_MAX);
        self.skipped_ticks = if is_voting { stretch } else { 0 };
        if !node.is_leader() {
            // This holds from an election until the next tick.
            let paused = roster.peers.iter().filter(|peer| peer.intake != Intake::Open).map(|peer| peer.id).collect();
            return Measures { unfit: roster.unfit(), paused, full_disks: Vec::new(), successor: None };
        }
        Measures {
            unfit: roster.unfit(),
            paused: roster.paused(node.raft.commit()),
            full_disks: disks.entries_for(node, &roster.blocking_disks()),
            successor: self.give_way(node, &roster),
        }
    }

    /// Determines the health of this node, and reports it.
    fn examine_self(&mut self, node: &NodeState, disks: &Disks, catch_up: Option<CatchUp>, out: &mut Vec<Action>) {
        let id = node.raft.id();
        let is_disabled = |id| self.reports.of(id).and_then(NodeHealth::worst).is_some_and(FaultCause::is_disabling);
        let facts = Facts {
            node: id,
            applied: node.raft.applied(),
            has_applied_all: node.raft.applied() >= node.raft.last().index,
            full: disks.own().filter(|_| disks.is_full(id, &node.control)),
            tables_bytes: disks.tables_bytes,
            refuses_growth: !node.control.full_disks.is_empty(),
            has_other_leader: node.raft.leader().map(|leader| leader != id && !is_disabled(leader)),
        };
        let mut health = self.symptoms.on_tick(facts);
        if let Some(catch_up) = catch_up {
            health.faults.retain(|fault| fault.cause != FaultCause::Behind);
            let worse = health.faults.partition_point(|fault| fault.cause > FaultCause::Behind);
            health.faults.insert(worse, MemberFault::catching_up(id.0, catch_up));
        }
        if node.is_leader() && node.connected_peers.iter().any(|peer| self.has_withdrawn(*peer)) {
            health.tables_bytes = disks.live_bytes.max(1);
        }
        let before = &self.own().faults;
        for fault in health.faults.iter().filter(|fault| before.iter().all(|known| known.cause != fault.cause)) {
            tracing::warn!(cause = fault.cause.name(), "this node is degraded: {}", fault.text);
            node.add_event(format!("{}: {}", node.name, fault.text));
        }
        if health.faults.is_empty() && !before.is_empty() {
            tracing::info!("this node is healthy again");
            node.add_event(format!("{} is healthy again", node.name));
        }
        if self.reports.on_tick(health, self.ticks) {
            out.extend(self.send_health(node, self.own()));
        }
    }

    /// The size of the leader's tables in bytes, while this node has withdrawn and its own are stale.
    pub(crate) fn leader_tables_bytes(&self, node: &NodeState) -> Option<u64> {
        let leader = node.raft.leader().filter(|_| self.own().is_withdrawn)?;
        Some(self.reports.of(leader)?.tables_bytes).filter(|bytes| *bytes > 0)
    }

    fn send_health(&self, node: &NodeState, health: &NodeHealth) -> impl Iterator<Item = Action> {
        let understands =
            |peer: &&NodeId| node.control.has(Feature::Health) || node.format_levels.supports(**peer, Feature::Health);
        let peers = node.connected_peers.iter().filter(understands);
        peers.map(|&to| Action::SendPeer { to, message: PeerMessage::Health(health.clone()) })
    }

    /// The messages that tell the peers that this node halts because its disk is full or has failed.
    pub(crate) fn report_halt(&self, node: &NodeState, cause: FaultCause) -> Vec<Action> {
        let what = if cause == FaultCause::DiskFull { "is full" } else { "has failed" };
        let text = format!("it has stopped because its disk {what}; its log has the error");
        let faults = vec![MemberFault::new(node.raft.id().0, cause, text)];
        self.send_health(node, &NodeHealth { faults, is_final: true, ..NodeHealth::default() }).collect()
    }

    fn roster(&self, node: &NodeState, disks: &Disks, listeners: &Announcements) -> Roster {
        let (progress, healthy) = (node.raft.progress(), NodeHealth::default());
        let standing = |id, health: &NodeHealth| {
            let is_full = disks.is_full(id, &node.control);
            let progress = progress.iter().find(|peer| peer.id == id);
            Standing {
                id,
                worst: health.worst().max(is_full.then_some(FaultCause::DiskFull)),
                wait_ms: health.wait_ms,
                intake: health.intake,
                is_full,
                cannot_pause: !node.control.has(Feature::Health)
                    && !node.format_levels.may_support(id, Feature::Health),
                would_shrink: disks.is_much_larger(id, health.tables_bytes),
                is_starting: listeners.is_starting(id),
                is_restoring: progress.is_some_and(|peer| peer.suspended || peer.state == PeerState::Snapshot),
                is_live: progress.is_some_and(|peer| peer.is_live),
                matched: progress.map_or(Index(0), |peer| peer.matched),
            }
        };
        let cannot_pause = self.ticks - self.spared_at >= LEADING_WITHOUT_SPACE_TICKS;
        let peers = node.connected_peers.iter().map(|&id| standing(id, self.reports.of(id).unwrap_or(&healthy)));
        Roster {
            membership: node.raft.membership().clone(),
            own: Standing { cannot_pause, ..standing(node.raft.id(), self.own()) },
            peers: peers.collect(),
        }
    }

    /// On the leader: returns a fitter voter that can take its place, if it has a fault.
    fn give_way(&mut self, node: &NodeState, roster: &Roster) -> Option<NodeId> {
        let can_vote = node.raft.persist_waited_ticks() < HUNG_MS / TICK_MS;
        // Without a sign of the disk, a leader may lag for as long as it may be silent.
        let may_lag = self.symptoms.behind_ticks() < node.raft.config().election_timeout_ticks.into();
        if let Some((cause, to)) = roster.own.worst.zip(roster.successor(can_vote))
            && !(may_lag && self.own().faults.iter().all(|fault| fault.cause == FaultCause::Behind))
            && !node.raft.is_transferring()
            && self.attempts.begin(cause, node.raft.term(), self.ticks)
        {
            tracing::warn!(to = %node.name_of(to), cause = cause.name(), "transferring leadership to a healthier node");
            return Some(to);
        }
        None
    }

    /// The faults of this node and of the other members.
    pub(crate) fn member_faults(&self, node: &NodeState) -> Vec<MemberFault> {
        let peers = node.control.directory.nodes().filter_map(|peer| self.reports.of(peer));
        let mut faults: Vec<_> = peers.chain([self.own()]).flat_map(|health| health.faults.clone()).collect();
        faults.sort_by_key(|fault| fault.node);
        faults
    }
}
