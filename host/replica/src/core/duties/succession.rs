//! On the leader: finds out which peers could serve at once, and whether a member that is about to
//! be removed has sent its clients away (`outboard_wire::succession`).
//!
//! The leader asks only while a planned change waits for the answers. A peer is ready if it runs the
//! engine, and has applied what the leader had applied a quarter of a second ago. In the first
//! quarter of a second, it must have applied all that was committed at the beginning, so that the
//! best peer is the first to be ready. A peer of an earlier release cannot be asked, and counts as
//! ready after that head start, unless its own reports say otherwise (`core/planned.rs`).

use crate::action::Action;
use crate::core::node::NodeState;
use crate::settings::{DRAIN_TIMEOUT, ticks};
use outboard_raft::{Index, NodeId, PeerProgress, Term};
use outboard_wire::level::Feature;
use outboard_wire::peer::PeerMessage;
use outboard_wire::succession::{Obstacle, SuccessionMessage};
use std::collections::{BTreeMap, VecDeque};

/// Ticks by which a ready peer may lag, and for which an answer counts.
const LAG_TICKS: u64 = 5;
/// Ticks after the last wish for answers at which the questions end.
const WISH_TICKS: u64 = 2;

/// The questions of this leader, and their answers. Ticks count from the first question.
#[derive(Default)]
pub(crate) struct Succession {
    term: Term,
    tick: u64,
    wished_at: u64,
    /// The index that was due at each of the last ticks. Empty while nothing is asked.
    marks: VecDeque<Index>,
    answers: BTreeMap<NodeId, Answer>,
    retirements: BTreeMap<NodeId, Retirement>,
}

struct Answer {
    obstacle: Option<Obstacle>,
    has_clients: bool,
    at: u64,
}

/// A member is about to be removed.
struct Retirement {
    since: u64,
    wished_at: u64,
}

impl Succession {
    /// Begins to ask the peers, or keeps asking them for another tick.
    pub(crate) fn ask(&mut self, node: &NodeState, out: &mut Vec<Action>) {
        if self.marks.is_empty() || self.term != node.raft.term() {
            *self = Succession { term: node.raft.term(), marks: [node.raft.commit()].into(), ..Succession::default() };
            self.send_questions(node, out);
        }
        self.wished_at = self.tick;
    }

    /// Tells a member to send its clients away, for as long as this is called at every tick. Returns
    /// whether it can be removed now.
    pub(crate) fn retire(&mut self, node: &NodeState, member: NodeId, out: &mut Vec<Action>) -> bool {
        self.ask(node, out);
        let retirement = self.retirements.entry(member).or_insert(Retirement { since: self.tick, wished_at: 0 });
        retirement.wished_at = self.tick;
        let has_clients = if member == node.raft.id() {
            node.lifecycle.has_clients
        } else {
            // A leader that has just been elected may not have heard from it yet.
            let may_respond = self.tick < LAG_TICKS && node.connected_peers.contains(&member);
            let is_live = node.progress_of(member).is_some_and(|peer| peer.is_live);
            let responds = can_be_asked(node, member) && (is_live || may_respond);
            responds && self.answers.get(&member).is_none_or(|answer| answer.has_clients)
        };
        !has_clients || self.tick - retirement.since >= ticks(DRAIN_TIMEOUT).into()
    }

    pub(crate) fn is_retiring(&self, member: NodeId) -> bool {
        self.retirements.contains_key(&member)
    }

    pub(crate) fn on_tick(&mut self, node: &NodeState, out: &mut Vec<Action>) {
        self.tick += 1;
        if self.marks.is_empty() || !node.is_leader() || self.tick - self.wished_at > WISH_TICKS {
            return *self = Succession::default();
        }
        self.answers.retain(|_, answer| self.tick - answer.at <= LAG_TICKS);
        self.retirements.retain(|_, retirement| self.tick - retirement.wished_at <= WISH_TICKS);
        self.marks.push_back(node.raft.applied());
        if self.tick >= LAG_TICKS {
            self.marks.pop_front();
        }
        self.send_questions(node, out);
    }

    fn send_questions(&self, node: &NodeState, out: &mut Vec<Action>) {
        for &to in node.connected_peers.iter().filter(|peer| can_be_asked(node, **peer)) {
            let question = SuccessionMessage::Ask { applied: self.marks[0].0, is_retired: self.is_retiring(to) };
            out.push(Action::SendPeer { to, message: PeerMessage::Succession(question) });
        }
    }

    pub(crate) fn on_answer(&mut self, from: NodeId, obstacle: Option<Obstacle>, has_clients: bool) {
        self.answers.insert(from, Answer { obstacle, has_clients, at: self.tick });
    }

    /// Why a peer could not serve at once. Call [`Succession::ask`] first.
    pub(crate) fn obstacle_of(&self, node: &NodeState, peer: &PeerProgress) -> Option<Obstacle> {
        match self.answers.get(&peer.id) {
            _ if !peer.is_live || !node.connected_peers.contains(&peer.id) => Some(Obstacle::Silent),
            _ if peer.suspended => Some(Obstacle::Restores),
            Some(answer) => answer.obstacle,
            None if can_be_asked(node, peer.id) => Some(Obstacle::Silent),
            None => (!self.is_past_head_start() || peer.matched < self.marks[0]).then_some(Obstacle::AppliesLog),
        }
    }

    /// Whether the best peers have had the time to answer.
    pub(crate) fn is_past_head_start(&self) -> bool {
        self.tick >= LAG_TICKS
    }
}

pub(crate) fn can_be_asked(node: &NodeState, peer: NodeId) -> bool {
    Feature::Succession.is_in(node.control.format_level.max(node.format_levels.reported(peer)))
}

/// This node's answer to a leader that expects it to have applied the log up to `due`.
pub(crate) fn answer(node: &NodeState, due: Index, is_isolated: bool) -> SuccessionMessage {
    let obstacles = [
        (node.lifecycle.is_leaving(node.now), Obstacle::Stops),
        (is_isolated || node.raft.is_suspended(), Obstacle::Restores),
        (node.component.is_none(), Obstacle::LoadsEngine),
        (node.raft.applied() < due, Obstacle::AppliesLog),
    ];
    let obstacle = obstacles.into_iter().find_map(|(holds, obstacle)| holds.then_some(obstacle));
    SuccessionMessage::Answer { obstacle, has_clients: node.lifecycle.has_clients }
}
