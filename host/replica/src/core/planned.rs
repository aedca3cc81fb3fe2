//! Planned changes, which no client should notice: a transfer, the stop of the leader, and the
//! removal or replacement of a member.
//!
//! - The leader keeps serving until a voter could serve at once (`duties/succession.rs`), and hands
//!   over only then. A leader that is to lose its vote hands over first, and its successor makes the
//!   change.
//! - The other nodes close their connections to a member as soon as it is removed. So a member that
//!   runs sends its clients away before that.

use super::duties::{Duties, succession};
use super::node::NodeState;
use crate::action::Action;
use crate::pending::RequestContext;
use crate::reply::{Answer, Replies, ReplyHandle};
use outboard_raft::{MembershipChange, MembershipStep, NodeId, PeerProgress};
use outboard_wire::client::Response;
use outboard_wire::health::FaultCause;
use outboard_wire::succession::Obstacle;
use std::cmp::Reverse;

/// A request that finds no ready voter is answered this long before its deadline, so that its client
/// learns the reason. In microseconds.
pub(super) const REASON_US: u64 = 250_000;

/// Takes the next steps of all planned changes.
pub(super) fn advance(
    node: &mut NodeState,
    duties: &mut Duties,
    requested: &mut RequestedTransfer,
    replies: &mut Replies,
    out: &mut Vec<Action>,
) {
    if !node.is_leader() {
        return;
    }
    requested.begin(node, duties, replies, out);
    if node.lifecycle.is_stopping() {
        hand_over_before_stop(node, duties, out);
    }
    if !node.raft.membership().joining.is_empty() {
        let mut joining = node.raft.membership().joining.clone();
        joining.retain(|new, old| old.is_some_and(|old| !prepare_replacement(node, duties, [old, *new], out)));
        node.raft.postpone_promotions(joining.into_keys().collect());
    }
}

/// The voters other than this leader.
pub(super) fn candidates(node: &NodeState) -> impl Iterator<Item = PeerProgress> {
    node.raft.progress().into_iter().filter(|peer| node.raft.membership().voters.contains(&peer.id))
}

/// Whether this leader may find a successor.
pub(super) fn has_live_candidate(node: &NodeState) -> bool {
    live_candidates(node).next().is_some()
}

fn live_candidates(node: &NodeState) -> impl Iterator<Item = PeerProgress> {
    candidates(node).filter(|peer| peer.is_live && !peer.suspended && node.connected_peers.contains(&peer.id))
}

/// Why a peer could not serve at once. For a peer of an earlier release, its reports have to do.
fn obstacle_of(node: &NodeState, duties: &Duties, peer: &PeerProgress) -> Option<Obstacle> {
    let lags = (duties.health.worst_of(peer.id) == Some(FaultCause::Behind)).then_some(Obstacle::AppliesLog);
    let reported = lags.or(duties.listeners.is_starting(peer.id).then_some(Obstacle::LoadsEngine));
    duties.succession.obstacle_of(node, peer).or(reported.filter(|_| !succession::can_be_asked(node, peer.id)))
}

/// Begins a transfer to the best voter that is ready, or only to `named`. Returns the successor.
fn hand_over(
    node: &mut NodeState,
    duties: &mut Duties,
    named: Option<NodeId>,
    out: &mut Vec<Action>,
) -> Option<NodeId> {
    duties.succession.ask(node, out);
    if node.raft.is_transferring() && named.is_none() {
        return node.raft.transfer(None).ok();
    }
    let is_replaced = |id| node.raft.membership().joining.values().any(|old| *old == Some(id));
    let drawbacks = |id| (duties.health.worst_of(id), is_replaced(id));
    let wanted = || candidates(node).filter(|peer| named.is_none_or(|named| named == peer.id));
    let ready = wanted().filter(|peer| obstacle_of(node, duties, peer).is_none());
    let to = ready.min_by_key(|peer| (drawbacks(peer.id), Reverse(peer.matched)))?.id;
    if !duties.succession.is_past_head_start() && wanted().any(|peer| drawbacks(peer.id) < drawbacks(to)) {
        return None;
    }
    tracing::info!(to = %node.name_of(to), "transferring leadership");
    Some(node.raft.transfer(Some(to)).expect("a leader can transfer to a voter"))
}

/// Raft gives up a transfer that takes long. Another one follows as long as a voter responds.
fn hand_over_before_stop(node: &mut NodeState, duties: &mut Duties, out: &mut Vec<Action>) {
    node.lifecycle.on_leading(node.raft.term());
    if hand_over(node, duties, None, out).is_none()
        && node.lifecycle.takes_any_successor(node.now)
        && has_live_candidate(node)
    {
        let to = node.raft.transfer(None).expect("there is another voter");
        tracing::warn!(to = %node.name_of(to), "stopping: transferring leadership although no voter is ready");
    }
}

/// Returns whether `new` may take the vote of `old` as soon as it has the log.
fn prepare_replacement(
    node: &mut NodeState,
    duties: &mut Duties,
    [old, new]: [NodeId; 2],
    out: &mut Vec<Action>,
) -> bool {
    let is_own = old == node.raft.id();
    // A node that only stores the log is of more use than a dead one.
    if !is_own && node.progress_of(old).is_none_or(|peer| !peer.is_live || peer.suspended) {
        return true;
    }
    let promotion = MembershipChange { steps: vec![MembershipStep::Promote(new)] };
    if node.raft.preview_membership(&promotion, false).is_err() {
        return false;
    }
    duties.succession.ask(node, out);
    let is_ready = node.progress_of(new).is_some_and(|peer| obstacle_of(node, duties, &peer).is_none());
    if !is_ready && !duties.succession.is_retiring(old) {
        return false;
    }
    if is_own {
        // The other replacements go first. Otherwise each leader would pass them on to the next.
        let mut others = node.raft.membership().joining.values().flatten().filter(|other| **other != old);
        if others.any(|other| !duties.succession.is_past_head_start() || duties.succession.is_retiring(*other)) {
            return false;
        }
        // A voter that stays behind reports a fault in the end. Then the new node takes over.
        let may_get_ready = live_candidates(node).any(|peer| duties.health.worst_of(peer.id).is_none());
        if hand_over(node, duties, None, out).is_some() || may_get_ready {
            return false;
        }
        node.lifecycle.retire(node.now);
    }
    duties.succession.retire(node, old, out)
}

/// What a request that waits for a hand-over is for.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum TransferGoal {
    AnyVoter,
    Voter(NodeId),
    /// The leader is to lose its vote. The client repeats its request at the successor.
    MemberChange,
}

impl TransferGoal {
    fn named(self) -> Option<NodeId> {
        if let TransferGoal::Voter(named) = self { Some(named) } else { None }
    }
}

/// An operator is waiting until another node leads.
struct Transfer {
    goal: TransferGoal,
    /// The successor, once one is ready and the transfer has begun.
    to: Option<NodeId>,
    reply: ReplyHandle,
    deadline_us: u64,
}

/// The request that waits for a hand-over, if there is one.
#[derive(Default)]
pub(crate) struct RequestedTransfer(Option<Transfer>);

impl RequestedTransfer {
    /// Lets a request wait for a hand-over. [`RequestedTransfer::finish`] answers it.
    pub(super) fn request(&mut self, goal: TransferGoal, context: RequestContext, replies: &mut Replies) {
        self.cancel(replies);
        let RequestContext { reply, deadline_us, .. } = context;
        self.0 = Some(Transfer { goal, to: None, reply, deadline_us });
    }

    /// Answers the request that waits for a hand-over, because a later one takes its place.
    pub(super) fn cancel(&mut self, replies: &mut Replies) {
        if let Some(before) = self.0.take() {
            let reason = "another leadership transfer was requested".to_owned();
            // A client repeats a request that was not done.
            let response = match before.goal {
                TransferGoal::MemberChange => Response::NotDone(reason),
                TransferGoal::AnyVoter | TransferGoal::Voter(_) => {
                    Response::ChangeRefused { reason, can_be_forced: false }
                }
            };
            replies.push(before.reply, response);
        }
    }

    fn begin(&mut self, node: &mut NodeState, duties: &mut Duties, replies: &mut Replies, out: &mut Vec<Action>) {
        let Some(transfer) = self.0.as_mut().filter(|transfer| transfer.to.is_none()) else { return };
        let named = transfer.goal.named();
        transfer.to = hand_over(node, duties, named, out);
        let is_late = |it: &mut Transfer| it.to.is_none() && node.now.mono_us + REASON_US >= it.deadline_us;
        if let Some(transfer) = self.0.take_if(is_late) {
            let wanted = candidates(node).filter(|peer| named.is_none_or(|named| named == peer.id));
            let reason =
                |peer: PeerProgress| Some(format!("; {} {}", node.name_of(peer.id), obstacle_of(node, duties, &peer)?));
            let reasons: String = wanted.filter_map(reason).collect();
            replies.push(transfer.reply, Response::NotDone(format!("no successor of the leader is ready{reasons}")));
        }
    }

    /// Answers the request that waits for a hand-over, once its outcome is known.
    pub(super) fn finish(&mut self, node: &NodeState, replies: &mut Replies) {
        let Some(leader) = node.raft.leader() else { return };
        let has_ended = |it: &mut Transfer| !node.is_leader() || it.to.is_some() && !node.raft.is_transferring();
        let Some(Transfer { goal, to, reply, .. }) = self.0.take_if(has_ended) else { return };
        match to.or(goal.named()) {
            Some(to) if to != leader => {
                replies.push(reply, Response::NotDone(format!("{} did not take over leadership", node.name_of(to))));
            }
            _ if goal == TransferGoal::MemberChange => {
                let response =
                    Response::NotDone("the leader has handed over, and its successor makes the change".into());
                replies.push_answer(reply, Answer::Redirect(response, node.leader_hint()));
            }
            _ => replies.push(reply, Response::Transferred { to: leader.0, term: node.raft.term().0 }),
        }
    }

    /// Answers the request if its deadline is not after `now_us`.
    pub(super) fn end_due(&mut self, now_us: u64, why: &str, replies: &mut Replies) {
        if let Some(transfer) = self.0.take_if(|transfer| now_us >= transfer.deadline_us) {
            replies.push(transfer.reply, Response::NotDone(why.into()));
        }
    }
}
