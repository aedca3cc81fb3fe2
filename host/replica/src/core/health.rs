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

use super::Core;
use crate::action::Action;
use crate::event::DiskWait;
use crate::reply::ReplyHandle;
use crate::settings::TICK;
use hand_over::Attempts;
use outboard_raft::{Entry, Envelope, Index, Message, NodeId, PeerState, RoleKind};
use outboard_wire::command::Command;
use outboard_wire::health::{FaultCause, HEALTH_LEVEL, Intake, MemberFault, NodeHealth};
use outboard_wire::peer::PeerMessage;
use own::{Facts, HUNG_MS, SECOND, Symptoms};
use reports::Reports;
use roster::{Roster, Standing};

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
pub(super) struct Health {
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

impl Health {
    pub(super) fn on_disk_wait(&mut self, wait: DiskWait) {
        self.symptoms.on_wait(wait);
    }

    pub(super) fn on_disk_error(&mut self, error: String) {
        self.symptoms.on_error(error);
    }

    pub(super) fn on_appended(&mut self, entries: &[Entry]) {
        self.symptoms.on_appended(|| entries.iter().map(Entry::bytes).sum());
    }

    pub(super) fn on_peer_applied(&mut self, index: Index) {
        self.symptoms.on_peer_applied(index);
    }

    pub(super) fn on_report(&mut self, peer: NodeId, health: NodeHealth) {
        self.reports.on_peer(peer, health, self.ticks);
    }

    pub(super) fn on_peer_up(&mut self, peer: NodeId) {
        self.reports.on_peer_up(peer);
    }

    pub(super) fn own(&self) -> &NodeHealth {
        &self.reports.own
    }

    /// Whether a peer is going to apply the next entries soon.
    pub(super) fn follows_log(&self, peer: NodeId) -> bool {
        self.reports.of(peer).is_none_or(|health| health.intake == Intake::Open && !health.is_withdrawn)
    }

    pub(super) fn has_withdrawn(&self, peer: NodeId) -> bool {
        self.reports.of(peer).is_some_and(|health| health.is_withdrawn)
    }

    /// The fault that makes a peer less fit to lead than this node.
    pub(super) fn objection_to(&self, peer: NodeId) -> Option<&MemberFault> {
        self.reports.of(peer)?.faults.first().filter(|fault| Some(fault.cause) > self.own().worst())
    }

    /// Whether Raft gets the next tick.
    pub(super) fn passes_tick(&self) -> bool {
        self.ticks.is_multiple_of(u64::from(self.skipped_ticks) + 1)
    }

    /// Whether a message of this node's Raft may leave.
    pub(super) fn may_send(&self, envelope: &Envelope) -> bool {
        !self.yields || !matches!(envelope.message, Message::PreVote { .. })
    }

    /// Whether Raft may get a message, when its log has finished nothing for `stalled_ticks`. The
    /// answer to each Append would wait in memory until the log continues.
    pub(super) fn may_receive(&self, envelope: &Envelope, stalled_ticks: u32) -> bool {
        stalled_ticks < HUNG_MS / TICK_MS || !matches!(envelope.message, Message::Append { .. })
    }

    /// Why this node sends its clients elsewhere.
    pub(super) fn withdrawal(&self) -> String {
        let why = self.own().faults.first().map_or("it is catching up", |fault| &fault.text);
        format!("this node takes no requests: {why}")
    }
}

impl Core {
    /// Called at every tick.
    pub(super) fn tend_health(&mut self, out: &mut Vec<Action>) {
        self.health.ticks += 1;
        self.examine_self(out);
        let (tick, leader) = (self.health.ticks, self.raft.leader());
        if leader.is_some() {
            self.health.led_at = tick;
        }
        if !self.is_leader() || self.health.own().intake == Intake::Open && self.control.full_disks.is_empty() {
            self.health.spared_at = tick;
        }
        let roster = self.roster();
        self.health.yields = tick - self.health.led_at < HEAD_START_TICKS && roster.fitter().next().is_some();
        // A vote may have to wait for an earlier sync.
        let timeout_ms = self.raft.config().election_timeout_ticks * TICK_MS;
        let is_voting = leader.is_none() && self.raft.role() != RoleKind::PreCandidate;
        let stretch = (roster.election_ms().saturating_mul(2) / timeout_ms).min(ELECTION_STRETCH_MAX);
        self.health.skipped_ticks = if is_voting { stretch } else { 0 };
        self.raft.avoid_as_successors(roster.unfit());
        if self.is_leader() {
            self.raft.pause_replication(roster.paused(self.raft.commit()));
            self.record_full_disks(&roster);
            self.give_way(&roster);
        } else {
            // This holds from an election until the next tick.
            let paused = roster.peers.iter().filter(|peer| peer.intake != Intake::Open);
            self.raft.pause_replication(paused.map(|peer| peer.id).collect());
        }
    }

    /// Determines the health of this node, and reports it.
    fn examine_self(&mut self, out: &mut Vec<Action>) {
        let node = self.raft.id();
        let is_disabled =
            |id| self.health.reports.of(id).and_then(NodeHealth::worst).is_some_and(FaultCause::is_disabling);
        let facts = Facts {
            node,
            applied: self.raft.applied(),
            has_applied_all: self.raft.applied() >= self.raft.last().index,
            full: self.disks.own().filter(|_| self.disks.is_full(node, &self.control)),
            tables_bytes: self.disks.tables_bytes,
            refuses_growth: !self.control.full_disks.is_empty(),
            has_other_leader: self.raft.leader().map(|leader| leader != node && !is_disabled(leader)),
        };
        let mut health = self.health.symptoms.on_tick(facts);
        if let Some(catch_up) = self.catching_up.report(self.now.mono_us) {
            health.faults.retain(|fault| fault.cause != FaultCause::Behind);
            let worse = health.faults.partition_point(|fault| fault.cause > FaultCause::Behind);
            health.faults.insert(worse, MemberFault::catching_up(node.0, catch_up));
        }
        if self.is_leader() && self.connected_peers.iter().any(|peer| self.health.has_withdrawn(*peer)) {
            health.tables_bytes = self.disks.tables_bytes.max(1);
        }
        let before = &self.health.own().faults;
        for fault in health.faults.iter().filter(|fault| before.iter().all(|known| known.cause != fault.cause)) {
            tracing::warn!(cause = fault.cause.name(), "this node is degraded: {}", fault.text);
            self.add_event(format!("{}: {}", self.status.own.name, fault.text));
        }
        if health.faults.is_empty() && !before.is_empty() {
            tracing::info!("this node is healthy again");
            self.add_event(format!("{} is healthy again", self.status.own.name));
        }
        if self.health.reports.on_tick(health, self.health.ticks) {
            out.extend(self.send_health(self.health.own()));
        }
    }

    /// The size of the leader's tables in bytes, while this node has withdrawn and its own are stale.
    pub fn leader_tables_bytes(&self) -> Option<u64> {
        let leader = self.raft.leader().filter(|_| self.health.own().is_withdrawn)?;
        Some(self.health.reports.of(leader)?.tables_bytes).filter(|bytes| *bytes > 0)
    }

    fn send_health(&self, health: &NodeHealth) -> impl Iterator<Item = Action> {
        let understands = |peer: &&NodeId| {
            self.control.format_level >= HEALTH_LEVEL || self.format_levels.supports(**peer, HEALTH_LEVEL)
        };
        let peers = self.connected_peers.iter().filter(understands);
        peers.map(|&to| Action::SendPeer { to, message: PeerMessage::Health(health.clone()) })
    }

    /// The messages that tell the peers that this node halts because its disk is full or has failed.
    pub fn report_halt(&self, cause: FaultCause) -> Vec<Action> {
        let what = if cause == FaultCause::DiskFull { "is full" } else { "has failed" };
        let text = format!("it has stopped because its disk {what}; its log has the error");
        let faults = vec![MemberFault::new(self.raft.id().0, cause, text)];
        self.send_health(&NodeHealth { faults, is_final: true, ..NodeHealth::default() }).collect()
    }

    fn roster(&self) -> Roster {
        let (progress, healthy) = (self.raft.progress(), NodeHealth::default());
        let standing = |id, health: &NodeHealth| {
            let is_full = self.disks.is_full(id, &self.control);
            let progress = progress.iter().find(|peer| peer.id == id);
            Standing {
                id,
                worst: health.worst().max(is_full.then_some(FaultCause::DiskFull)),
                wait_ms: health.wait_ms,
                intake: health.intake,
                is_full,
                cannot_pause: self.control.format_level < HEALTH_LEVEL
                    && !self.format_levels.may_support(id, HEALTH_LEVEL),
                would_shrink: self.disks.is_much_larger(id, health.tables_bytes),
                is_restoring: progress.is_some_and(|peer| peer.suspended || peer.state == PeerState::Snapshot),
                is_live: progress.is_some_and(|peer| peer.is_live),
                matched: progress.map_or(Index(0), |peer| peer.matched),
            }
        };
        let cannot_pause = self.health.ticks - self.health.spared_at >= LEADING_WITHOUT_SPACE_TICKS;
        let peers = self.connected_peers.iter().map(|&id| standing(id, self.health.reports.of(id).unwrap_or(&healthy)));
        Roster {
            membership: self.raft.membership().clone(),
            own: Standing { cannot_pause, ..standing(self.raft.id(), self.health.own()) },
            peers: peers.collect(),
        }
    }

    /// On the leader: proposes an entry if the log names other disks than those that stop the growth.
    fn record_full_disks(&mut self, roster: &Roster) {
        let full = roster.blocking_disks();
        let is_pending =
            self.disks.proposed.is_some_and(|it| it.term == self.raft.term() && it.index > self.raft.applied());
        // A refused proposal is repeated at the next tick.
        if !is_pending
            && full != *self.control.full_disks.nodes()
            && self.propose_own(Command::FullDisks { nodes: full.into_iter().collect() }, ReplyHandle::Discard)
        {
            self.disks.proposed = Some(self.raft.last());
        }
    }

    /// On the leader: hands over if it has a fault and a fitter voter can take its place.
    fn give_way(&mut self, roster: &Roster) {
        let can_vote = self.raft.persist_waited_ticks() < HUNG_MS / TICK_MS;
        // Without a sign of the disk, a leader may lag for as long as it may be silent.
        let may_lag = self.health.symptoms.behind_ticks() < self.raft.config().election_timeout_ticks.into();
        if let Some((cause, to)) = roster.own.worst.zip(roster.successor(can_vote))
            && !(may_lag && self.health.own().faults.iter().all(|fault| fault.cause == FaultCause::Behind))
            && !self.raft.is_transferring()
            && self.health.attempts.begin(cause, self.raft.term(), self.health.ticks)
        {
            tracing::warn!(to = %self.name_of(to), cause = cause.name(), "transferring leadership to a healthier node");
            self.raft.transfer(Some(to)).expect("a leader can transfer to a voter");
        }
    }

    /// The faults of this node and of the other members.
    pub fn member_faults(&self) -> Vec<MemberFault> {
        let peers = self.control.directory.nodes().filter_map(|peer| self.health.reports.of(peer));
        let mut faults: Vec<_> = peers.chain([self.health.own()]).flat_map(|health| health.faults.clone()).collect();
        faults.sort_by_key(|fault| fault.node);
        faults
    }
}
