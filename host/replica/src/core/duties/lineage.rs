//! Keeps an old copy of a node from leading a second cluster.
//!
//! Raft trusts the disk of a node. A copy from the time when the node was the only voter elects
//! itself, and knows nobody whom it could ask. So:
//!
//! - After a start, a node waits for the calls of other members before it stands for election. `doubt`
//!   decides whom it votes for, and `evidence` keeps what can prove that a peer is a copy.
//! - Peers tell each other how far their histories reach. A node that lacks an entry that a peer has
//!   applied does not lead. It could not win an honest election either, so this costs nothing.
//! - A node takes Raft messages and snapshots from a peer only after both have compared their histories,
//!   and found no fork. The one that has applied more can tell by the milestones, also without the log.
//!
//! Of two forked histories, the one with more changes of the members prevails. A node of the other
//! one starts again without its data if it was the only voter, and stops otherwise. If the number
//! is the same, nobody leads while the two are connected, and an operator decides.
//!
//! A copy also forgets the numbers of its node's data losses. A leader that knows a higher one ignores
//! the next loss for the rest of its term, so it ends that term.

mod doubt;
mod evidence;

use crate::action::{Action, StopReason};
use crate::core::node::NodeState;
use crate::settings::CoreSettings;
use doubt::Doubt;
use evidence::Evidence;
use outboard_raft::{Envelope, Index, Message, NodeId, Position};
use outboard_wire::level::Feature;
use outboard_wire::lineage::{Comparison, LineageReport};
use outboard_wire::peer::PeerMessage;
use outboard_wire::standby::{HistoryOrder, Rejoining};
use std::collections::BTreeMap;

/// Why a node of a region that was given up refuses a request.
pub(crate) const SUPERSEDED: &str =
    "a promoted standby has taken the place of this node's cluster; `outboard standby rejoin` makes it a standby";

/// For how long a peer must report a fork that this node does not see, before this node stops, in
/// microseconds. The first reports on a connection may still be about this node's previous process.
const FORK_CONFIRMATION_US: u64 = 500_000;

/// For how long a leader may ignore a peer that has lost data, in microseconds. Late messages from
/// before a readmission end much sooner.
const IGNORED_LOSS_US: u64 = 3_000_000;
/// A longer pause between two reports of a loss ends their series, in microseconds.
const LOSS_REPORT_PAUSE_US: u64 = 1_000_000;

/// What this node knows about the histories of its peers.
pub(crate) struct Lineage {
    incarnation: u64,
    doubt: Doubt,
    evidence: Evidence,
    peers: BTreeMap<NodeId, Peer>,
    /// The arrival of the first and of the last report of a loss that this leader ignores, by peer.
    ignored_losses_us: BTreeMap<NodeId, (u64, u64)>,
    /// Whether a member says that this node was removed.
    pub(crate) is_disowned: bool,
    is_superseded: bool,
    /// The last leader that this process has known, as of the last [`Lineage::judge`].
    last_leader: Option<NodeId>,
    /// A peer that knows better than this node, as of the last [`Lineage::judge`].
    ahead: Option<NodeId>,
    /// The last such peer that was worth a line in the log.
    logged: Option<NodeId>,
}

struct Peer {
    /// What a peer has applied stays committed, so its report outlasts the connection.
    report: LineageReport,
    /// When it arrived, in microseconds.
    arrived_us: u64,
    /// What this node makes of the report.
    comparison: Comparison,
    /// The arrival of the first and of the last report, while all of them say that there is a fork.
    fork_reported_us: Option<(u64, u64)>,
}

impl Peer {
    fn has_forked(&self) -> bool {
        let is_current = self.comparison != Comparison::Unheard;
        self.comparison == Comparison::Forked || is_current && self.report.yours == Comparison::Forked
    }

    fn has_surely_forked(&self) -> bool {
        let is_confirmed = self.fork_reported_us.is_some_and(|(first, last)| last - first >= FORK_CONFIRMATION_US);
        self.comparison == Comparison::Forked || is_confirmed
    }

    fn is_compatible(&self) -> bool {
        self.comparison == Comparison::Compatible && self.report.yours == Comparison::Compatible
    }
}

impl Lineage {
    pub(crate) fn new(settings: &CoreSettings) -> Lineage {
        Lineage {
            incarnation: settings.incarnation,
            doubt: Doubt::new(settings),
            evidence: Evidence::new(settings.sightings.clone()),
            peers: BTreeMap::new(),
            ignored_losses_us: BTreeMap::new(),
            is_disowned: false,
            is_superseded: settings.is_superseded,
            last_leader: None,
            ahead: None,
            logged: None,
        }
    }

    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    pub(crate) fn is_proven_copy(&self) -> bool {
        self.doubt.is_proven()
    }

    /// Whether this node must neither lead nor stand for election.
    pub(crate) fn abstains(&self, node: &NodeState) -> bool {
        let ignores_loss = self.ignored_losses_us.values().any(|(first, last)| last - first >= IGNORED_LOSS_US);
        let is_in_doubt = !self.doubt.allows_leading(node);
        is_in_doubt || self.ahead.is_some() || self.is_disowned || self.is_superseded || ignores_loss
    }

    /// Notes if a peer says that it has lost data, while this leader takes it for whole.
    #[inline]
    pub(crate) fn note_ignored_loss(&mut self, node: &NodeState, envelope: &Envelope) {
        if !matches!(envelope.message, Message::Suspended { .. }) {
            return;
        }

        let (from, now_us) = (envelope.from, node.now.mono_us);
        let series = self.ignored_losses_us.remove(&from).filter(|(_, last)| now_us - last <= LOSS_REPORT_PAUSE_US);
        if node.raft.progress().iter().any(|peer| peer.id == from && !peer.suspended) {
            let first_us = series.map_or(now_us, |(first, _)| first);
            self.ignored_losses_us.insert(from, (first_us, now_us));
            if now_us - first_us >= IGNORED_LOSS_US {
                tracing::warn!(peer = %node.name_of(from), "stepping down: only a new term can readmit this peer");
            }
        }
    }

    /// Whether a promoted standby has taken the place of this node's cluster.
    pub(crate) fn is_superseded(&self) -> bool {
        self.is_superseded
    }

    pub(crate) fn on_superseded(&mut self, node: &NodeState) {
        if !std::mem::replace(&mut self.is_superseded, true) {
            tracing::error!("serving nobody: {SUPERSEDED}");
            node.add_event(SUPERSEDED);
        }
    }

    /// Returns whether a wait before an election ends with this tick.
    pub(crate) fn on_tick(&mut self, node: &NodeState, safe: Index, is_pulse: bool, out: &mut Vec<Action>) -> bool {
        self.evidence.on_safe(node, safe);
        self.evidence.on_tick(node, is_pulse, out);
        self.compare_again(node, out);
        self.doubt.on_tick(node)
    }

    /// A node without a history fits every other one, until it has got one.
    fn compare_again(&mut self, node: &NodeState, out: &mut Vec<Action>) {
        let is_news = |peer: &Peer| {
            peer.comparison == Comparison::Compatible && compare(node, &peer.report) == Comparison::Forked
        };
        let forked: Vec<NodeId> = self.peers.iter().filter(|(_, peer)| is_news(peer)).map(|(id, _)| *id).collect();
        for id in forked {
            self.peers.entry(id).and_modify(|peer| peer.comparison = Comparison::Forked);
            log_fork(node, id);
            self.send_report(node, id, out);
        }
    }

    /// Whether this node processes a message of a peer.
    #[inline]
    pub(crate) fn admits(&self, node: &NodeState, from: NodeId, message: &PeerMessage) -> bool {
        if let PeerMessage::Raft(envelope) = message
            && (!self.doubt.admits(envelope) || claims_leadership(&envelope.message) && !self.may_follow(node, from))
        {
            return false;
        }
        // The hashes of an old copy must not make this node discard its tables.
        if matches!(message, PeerMessage::Raft(_) | PeerMessage::StateHashes(_) | PeerMessage::StateReport(_)) {
            return self.trusts(node, from);
        }
        matches!(message, PeerMessage::Lineage(_) | PeerMessage::Program(_)) || !self.has_forked_from(from)
    }

    /// Whether a peer may change the log or the tables of this node. A leader beside the only voter has
    /// another history, whatever its last report has said.
    #[inline]
    pub(crate) fn may_follow(&self, node: &NodeState, peer: NodeId) -> bool {
        !self.may_have_led_alone(node) && self.trusts(node, peer)
    }

    #[inline]
    fn trusts(&self, node: &NodeState, peer: NodeId) -> bool {
        let is_starting_over = self.ahead.is_some() && self.may_have_led_alone(node);
        !is_starting_over && self.heard(peer).map_or_else(|| !node.control.has(Feature::Lineage), Peer::is_compatible)
    }

    /// The only voter may have committed entries that nobody else knows, so it cannot just follow. That
    /// does not hold for a follower that catches up through a time in which it was the only voter.
    fn may_have_led_alone(&self, node: &NodeState) -> bool {
        node.is_only_voter() && node.raft.leader().or(self.last_leader).is_none_or(|leader| leader == node.raft.id())
    }

    pub(crate) fn has_forked_from(&self, peer: NodeId) -> bool {
        self.heard(peer).is_some_and(Peer::has_forked)
    }

    /// A peer that has reported on its current connection.
    fn heard(&self, peer: NodeId) -> Option<&Peer> {
        self.peers.get(&peer).filter(|peer| peer.comparison != Comparison::Unheard)
    }

    /// The peer may come back with another history.
    pub(crate) fn on_peer_down(&mut self, peer: NodeId) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.comparison = Comparison::Unheard;
            peer.fork_reported_us = None;
        }
    }

    pub(crate) fn on_report(&mut self, node: &NodeState, from: NodeId, report: LineageReport, out: &mut Vec<Action>) {
        let comparison = compare(node, &report);
        if report.is_superseded {
            self.on_superseded(node);
        }

        if comparison == Comparison::Compatible {
            self.evidence.on_applied_by(from, report.applied);
        }
        // `recover` must know that this node does not vote, also without the directory of this peer.
        if let Some(entry) = report.sighting.filter(|entry| has_forgotten(node, (*entry).into())) {
            self.evidence.on_applied_by(node.raft.id(), entry);
        }

        let is_asked = report.yours == Comparison::Unheard;
        let now_us = node.now.mono_us;
        let first_us = self.heard(from).and_then(|peer| peer.fork_reported_us).map_or(now_us, |(first, _)| first);
        let fork_reported_us = (report.yours == Comparison::Forked).then_some((first_us, now_us));

        let peer = Peer { report, arrived_us: now_us, comparison, fork_reported_us };
        let before = self.peers.insert(from, peer).map(|peer| peer.comparison);
        let is_forked = comparison == Comparison::Forked;
        let is_news = before.is_none_or(|it| it == Comparison::Unheard || (it == Comparison::Forked) != is_forked);
        if is_news && is_forked {
            log_fork(node, from);
        }
        if is_asked || is_news {
            self.send_report(node, from, out);
        }
    }

    /// Sends this node's report to a peer, if it understands that.
    pub(crate) fn send_report(&self, node: &NodeState, to: NodeId, out: &mut Vec<Action>) {
        let peer = self.peers.get(&to);
        let yours = peer.map_or(Comparison::Unheard, |peer| peer.comparison);
        let has_feature = node.control.has(Feature::Lineage) || node.format_levels.supports(to, Feature::Lineage);
        if !has_feature && yours == Comparison::Unheard {
            return;
        }

        let report = LineageReport {
            applied: node.applied_position().into(),
            milestone: node.control.milestones.at(node.raft.applied().0),
            member_changes: node.control.directory.changes(),
            voters: node.control.voters.iter().map(|voter| voter.0).collect(),
            log: doubt::log_end(node),
            sighting: self.evidence.sighting(to),
            yours,
            is_superseded: self.is_superseded,
        };
        out.push(Action::SendPeer { to, message: PeerMessage::Lineage(report) });
    }

    /// Decides whether a peer knows better. Returns why this node ends, if it has to give way.
    #[must_use]
    pub(crate) fn judge(&mut self, node: &NodeState) -> Option<StopReason> {
        if !node.is_leader() {
            self.ignored_losses_us.clear();
        }
        self.last_leader = node.raft.leader().or(self.last_leader);
        self.peers.retain(|id, _| !node.control.directory.is_removed(*id));

        let has_seen_more = |peer: &Peer| peer.report.sighting.is_some_and(|entry| has_forgotten(node, entry.into()));
        let witness = self.peers.iter().find(|(_, peer)| has_seen_more(peer)).map(|(id, _)| *id);
        let heard = self.peers.iter().filter(|(_, peer)| peer.comparison == Comparison::Compatible);
        let logs = heard.filter_map(|(id, peer)| Some((*id, peer.report.log.as_ref()?, peer.arrived_us)));
        self.doubt.judge(node, witness, logs);

        // A node that catches up has more changes in its log than it has applied.
        let is_within = |peer: &&Peer| peer.is_compatible() && !lacks(node, peer.report.applied.into());
        let reported = self.peers.values().filter(is_within).map(|peer| peer.report.member_changes);
        let changes = reported.fold(node.control.directory.changes(), u64::max);
        let knows_better = |(_, peer): &(&NodeId, &Peer)| {
            peer.report.member_changes >= changes && (peer.has_forked() || lacks(node, peer.report.applied.into()))
        };
        let best = self.peers.iter().filter(knows_better).max_by_key(|(_, peer)| peer.report.member_changes);
        self.ahead = best.map(|(id, _)| *id);

        // Any other node just lags, and catches up as a follower.
        let may_have_led_alone = self.may_have_led_alone(node);
        let (id, peer) = best.filter(|(_, peer)| may_have_led_alone || peer.has_forked())?;
        let name = node.name_of(*id);
        if self.logged.replace(*id) != Some(*id) {
            let text = format!("{name} has acknowledged writes that this node lacks, so this node does not lead");
            tracing::error!("{text}: its data directory is an old copy; see `outboard explain OB6006`");
            node.add_event(text);
        }

        let LineageReport { member_changes, voters, yours, .. } = &peer.report;
        let has_other_voter = voters.iter().any(|voter| *voter != node.raft.id().0);
        if *member_changes == changes || *yours == Comparison::Unheard || !has_other_voter {
            return None;
        }
        if !may_have_led_alone {
            let why = format!("{name} has another history, with later members");
            return peer.has_surely_forked().then_some(StopReason::Fenced(why));
        }

        let order = HistoryOrder::Rejoin(Rejoining {
            incarnation: self.incarnation,
            // A snapshot with the machine's memory goes on in its old term, which no milestone shows.
            saves_data: true,
            // The other one of two voters has every committed entry, and cannot lead without this vote.
            may_vote: voters.len() == 2,
        });
        Some(StopReason::Ordered { order, actor: None })
    }
}

fn log_fork(node: &NodeState, peer: NodeId) {
    let peer = node.name_of(peer);
    tracing::error!(%peer, "a peer has committed other entries than this node; see `outboard explain OB6006`");
}

#[inline]
fn claims_leadership(message: &Message) -> bool {
    matches!(
        message,
        Message::Vote { .. } | Message::Append { .. } | Message::Heartbeat { .. } | Message::Commit { .. }
    )
}

fn compare(node: &NodeState, report: &LineageReport) -> Comparison {
    let applied = Position::from(report.applied);
    let term = node.raft.term_at(applied.index).filter(|_| applied.index <= node.raft.commit());
    let has_other_entry = term.is_some_and(|term| term != applied.term);

    // Within one history, the node that has applied more has seen at least as many changes.
    let by_changes = report.member_changes.cmp(&node.control.directory.changes());
    let has_other_members = by_changes.is_ne() && by_changes != applied.index.cmp(&node.raft.applied());

    // Within one history, both have the same last milestone before any entry that both have applied.
    let shared = applied.index.min(node.raft.applied()).0;
    let is_comparable = report.milestone.is_none_or(|milestone| milestone.index <= shared);
    let own = node.control.milestones.at(shared).filter(|_| is_comparable);
    let has_other_leader = own.is_some() && own != report.milestone;

    if has_other_entry || has_other_members || has_other_leader { Comparison::Forked } else { Comparison::Compatible }
}

/// Whether this node lacks an entry that it has once applied, and would vote for a log without it.
fn has_forgotten(node: &NodeState, entry: Position) -> bool {
    let knows_of_loss = node.raft.is_suspended() && node.raft.promised().is_none_or(|it| it.up_to_date_with(entry));
    // If the history has gone on without the entry, no election can save it any more.
    let is_past = node.applied_position().term > entry.term;
    lacks(node, entry) && !knows_of_loss && !is_past
}

/// Whether this node's log lacks an entry, and has not compacted it either.
fn lacks(node: &NodeState, entry: Position) -> bool {
    entry.index > node.raft.base().index && node.raft.term_at(entry.index) != Some(entry.term)
}
