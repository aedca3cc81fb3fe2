//! The read lease, with which a leader confirms reads without a round of heartbeats.
//!
//! With its heartbeats, the leader asks the voters for a *promise*: to take part in no election for
//! [`PROMISE_US`]. While a quorum keeps such a promise, no other leader can exist. The leader
//! relies on a promise for [`LEASE_US`] from the moment at which it asked. Both times are measured
//! by monotonic clocks and not in ticks, because a paused process misses its ticks.
//!
//! A node keeps a promise by holding back the only messages through which it can help to elect a
//! leader: requests for its vote, and the votes for itself. To Raft, this is a slow network. It
//! does not matter why an election has begun, so no election timeout, transfer or quick election
//! needs a rule of its own.
//!
//! - A leader that hands over or steps down gives up its lease, and then *releases* the promises,
//!   so that its successor does not wait. If the transfer fails, the leader asks for new promises.
//! - A node that starts has forgotten its promises. If it has ever run with the lease turned on, it
//!   acts as if it had just given one.
//! - Only nodes that have the lease turned on ask and promise. Without a quorum of promises, reads
//!   wait for a round of heartbeats.
//! - An older binary would break a promise after a rollback. So a node promises only when its
//!   durable tables have a format level at which such a binary refuses to start.
//!
//! This module reads no clock: each call passes the time.

use crate::action::Action;
use crate::settings::LeaseSetting;
use outboard_raft::{Envelope, Index, Message, NodeId, Raft, RoleKind};
use outboard_wire::level::Feature;
use outboard_wire::peer::{LeaseMessage, LeaseStamp, PeerMessage};
use std::collections::BTreeMap;

/// How long a node keeps a promise, in microseconds. Peers rely on it, so it must never shrink.
const PROMISE_US: u64 = 300_000;
/// How long the leader relies on a promise, in microseconds. The difference allows for a voter's
/// clock that runs a third faster than the leader's.
const LEASE_US: u64 = 225_000;
/// Minimum time between two requests for promises, in microseconds. Without a lease, every group of
/// reads causes heartbeats.
const ASK_PAUSE_US: u64 = 10_000;
/// Time after which a held message is dropped, in microseconds. A leader has renewed the promises
/// meanwhile, so the message would only disturb that leader's next transfer.
const HELD_US_MAX: u64 = 2 * PROMISE_US;

/// The lease of this node while it leads, and its promises to other leaders.
pub(crate) struct ReadLease {
    is_on: bool,
    lease: Option<Lease>,
    /// When this node may ask for promises again. No two requests have the same stamp.
    next_ask_us: u64,
    /// The newest request that this node has answered, and the end of that promise.
    promise: Option<(LeaseStamp, u64)>,
    /// The end of the promises that this node may have given before it started.
    forgotten_until_us: u64,
    /// The last message of each peer that waits for the end of the promises, and when it arrived.
    held: BTreeMap<NodeId, (Envelope, u64)>,
    /// An index at which the tables have [`Feature::ReadLease`].
    level_index: Option<Index>,
    /// The index up to which the tables are known to be durable.
    durable: Index,
}

/// The requests that a leader has sent since it last released the promises, and their answers.
struct Lease {
    first: LeaseStamp,
    last: LeaseStamp,
    /// Until when the leader relies on the promise of each peer, in microseconds.
    until_us: BTreeMap<NodeId, u64>,
}

impl Lease {
    fn has_promise(&self, peer: NodeId, now_us: u64) -> bool {
        self.until_us.get(&peer).is_some_and(|until_us| now_us < *until_us)
    }
}

impl ReadLease {
    /// Creates the state of a node that starts at `now_us` with tables of this format level.
    pub(crate) fn new(setting: LeaseSetting, format_level: u8, now_us: u64) -> ReadLease {
        ReadLease {
            is_on: setting == LeaseSetting::On,
            lease: None,
            next_ask_us: 0,
            promise: None,
            forgotten_until_us: if setting == LeaseSetting::NeverOn { 0 } else { now_us + PROMISE_US },
            held: BTreeMap::new(),
            level_index: Feature::ReadLease.is_in(format_level).then_some(Index(0)),
            durable: Index(0),
        }
    }

    /// The tables have this format level at `index`. Returns whether to make them durable now.
    pub(crate) fn on_format_level(&mut self, format_level: u8, index: Index) -> bool {
        let is_reached = self.is_on && self.level_index.is_none() && Feature::ReadLease.is_in(format_level);
        if is_reached {
            self.level_index = Some(index);
        }
        is_reached
    }

    pub(crate) fn on_tables_durable(&mut self, index: Index) {
        self.durable = index;
    }

    /// Asks the voters for promises if Raft has just sent heartbeats, which are among `sent`.
    pub(crate) fn renew(&mut self, raft: &Raft, sent: &[Envelope], now_us: u64) -> Vec<Action> {
        let is_heartbeat = |envelope: &Envelope| matches!(envelope.message, Message::Heartbeat { .. });
        let may_ask = self.is_on && self.level_index.is_some() && now_us >= self.next_ask_us && keeps_leading(raft);
        if !may_ask || !sent.iter().any(is_heartbeat) {
            return Vec::new();
        }
        self.next_ask_us = now_us + ASK_PAUSE_US;
        let stamp = LeaseStamp { term: raft.term().0, asked_us: now_us };
        self.lease.get_or_insert(Lease { first: stamp, last: stamp, until_us: BTreeMap::new() }).last = stamp;
        to_voters(raft, LeaseMessage::Ask(stamp)).collect()
    }

    /// Processes a message of a peer, and returns the answer.
    pub(crate) fn on_message(
        &mut self,
        raft: &Raft,
        from: NodeId,
        message: LeaseMessage,
        now_us: u64,
    ) -> Option<Action> {
        match message {
            LeaseMessage::Ask(stamp) if self.may_promise(raft, stamp) => {
                let newest = self.promise.map_or(stamp, |(earlier, _)| earlier.max(stamp));
                self.promise = Some((newest, now_us + PROMISE_US));
                return Some(send(from, LeaseMessage::Promise(stamp)));
            }
            LeaseMessage::Ask(_) => {}
            LeaseMessage::Promise(stamp) => {
                let lease = self.lease.as_mut().filter(|lease| (lease.first..=lease.last).contains(&stamp))?;
                let until_us = lease.until_us.entry(from).or_default();
                *until_us = (stamp.asked_us + LEASE_US).max(*until_us);
            }
            LeaseMessage::Release(stamp) => _ = self.promise.take_if(|(newest, _)| *newest <= stamp),
        }
        None
    }

    /// A node in a later term may have voted there already, and a node that has lost data may have
    /// forgotten such a vote.
    fn may_promise(&self, raft: &Raft, stamp: LeaseStamp) -> bool {
        let bars_rollback = self.level_index.is_some_and(|index| index <= self.durable);
        self.is_on && bars_rollback && stamp.term == raft.term().0 && !raft.is_suspended()
    }

    /// Passes a message to Raft, or holds it back if it could break a promise.
    pub(crate) fn step(&mut self, raft: &mut Raft, envelope: Envelope, now_us: u64) {
        let elects = matches!(envelope.message, Message::Vote { .. } | Message::VoteReply { granted: true });
        if elects && self.is_bound(now_us) {
            self.held.insert(envelope.from, (envelope, now_us));
        } else {
            // A request that overtook a held one here, but not at another voter, would split the vote.
            self.pass_on_held(raft, now_us);
            raft.step(envelope);
        }
    }

    fn pass_on_held(&mut self, raft: &mut Raft, now_us: u64) {
        if !self.held.is_empty() && !self.is_bound(now_us) {
            let held = std::mem::take(&mut self.held).into_values();
            held.filter(|(_, since_us)| now_us < since_us + HELD_US_MAX).for_each(|(envelope, _)| raft.step(envelope));
        }
    }

    fn is_bound(&self, now_us: u64) -> bool {
        now_us < self.forgotten_until_us || self.promise.is_some_and(|(_, until_us)| now_us < until_us)
    }

    /// Passes on the messages that no promise holds back any more, gives up the lease if this node
    /// stops leading, and confirms the reads that wait in Raft if the lease is valid. Returns
    /// whether it has confirmed any.
    ///
    /// Call this before each `Raft::ready`, with a time that was taken after those reads arrived.
    pub(crate) fn advance(&mut self, raft: &mut Raft, now_us: u64, out: &mut Vec<Action>) -> bool {
        self.pass_on_held(raft, now_us);
        if let Some(lease) = self.lease.take_if(|lease| lease.first.term != raft.term().0 || !keeps_leading(raft)) {
            out.extend(to_voters(raft, LeaseMessage::Release(lease.last)));
        }
        self.lease.as_ref().is_some_and(|lease| raft.confirm_reads_by_lease(|peer| lease.has_promise(peer, now_us)))
    }

    /// Whether the lease would confirm a read that has arrived before `now_us`.
    pub(crate) fn is_valid(&self, raft: &Raft, now_us: u64) -> bool {
        self.lease.as_ref().is_some_and(|lease| raft.has_lease(|peer| lease.has_promise(peer, now_us)))
    }
}

fn keeps_leading(raft: &Raft) -> bool {
    raft.role() == RoleKind::Leader && !raft.is_transferring()
}

fn to_voters(raft: &Raft, message: LeaseMessage) -> impl Iterator<Item = Action> {
    raft.membership().electorate().into_iter().filter(|to| *to != raft.id()).map(move |to| send(to, message))
}

fn send(to: NodeId, message: LeaseMessage) -> Action {
    Action::SendPeer { to, message: PeerMessage::ReadLease(message) }
}

#[cfg(test)]
mod tests;
