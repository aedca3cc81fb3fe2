//! Pending requests, each with its deadline. There are five kinds:
//!
//! - A proposal waits until its entry is applied.
//! - A read waits for its read index, and then until the tables have applied the log up to it.
//! - A forwarded request waits for the leader's answer.
//! - A parked request waits for a leader, or for the component of the engine.
//! - A held request waits for earlier writes of its connection.

pub(crate) mod entry_times;
pub(crate) mod long_writes;
pub(crate) mod pipelines;
mod positions;
mod proposals;
mod read_rounds;
mod reads;
mod request;
mod waiters;
pub(crate) mod write;
pub(crate) mod write_queue;

pub(crate) use request::{PendingRequest, RequestContext, outcome_unknown};

use crate::event::Now;
use crate::reply::{Replies, ReplyHandle};
use crate::rules::RetryPolicy;
use bytes::Bytes;
use long_writes::LongWrites;
use outboard_raft::NodeId;
use outboard_wire::client::Response;
use outboard_wire::metrics::PendingCounts;
use pipelines::Pipelines;
use positions::UncheckedPositions;
use proposals::Proposals;
use reads::Reads;
use std::collections::{BTreeMap, VecDeque};
use waiters::Waiters;
use write::Write;
use write_queue::WriteQueue;

/// All pending requests of this node.
#[derive(Default)]
pub(crate) struct PendingRequests {
    pub(crate) proposals: Proposals,
    pub(crate) reads: Reads,
    /// Requests for changes from an index that this node does not know to exist.
    pub(crate) positions: UncheckedPositions,
    /// Requests that were forwarded to another node, by ticket.
    pub(crate) forwarded: BTreeMap<u64, ForwardedRequest>,
    /// Forwarded requests for a turn, by ticket. They take long, and there may be very many.
    pub(crate) forwarded_waits: BTreeMap<u64, ForwardedRequest>,
    /// When their deadlines are checked next, in microseconds.
    waits_checked_us: u64,
    /// On the leader: clients that wait for their turn.
    pub(crate) waiters: Waiters,
    /// On the leader: writes that wait until expensive ones are applied.
    pub(crate) writes: WriteQueue,
    /// On the leader: writes that may be long.
    pub(crate) long_writes: LongWrites,
    /// On the leader: writes whose entries were deferred, in the order of the log.
    pub(crate) deferred: Vec<Write>,
    /// Requests that wait for a leader, or for the component of the engine.
    pub(crate) awaiting_leader: VecDeque<PendingRequest>,
    /// Requests that are routed again at the next tick or leader change.
    pub(crate) postponed: Vec<PendingRequest>,
    /// The writes of the listeners' connections.
    pub(crate) pipelines: Pipelines,
    /// The leadership transfer that an operator is waiting for.
    pub(crate) transfer: Option<Transfer>,
    tickets: u64,
}

/// A request that was forwarded to another node.
pub(crate) struct ForwardedRequest {
    pub(crate) to: NodeId,
    pub(crate) retry: RetryPolicy,
    /// The request as it was sent.
    pub(crate) encoded: Bytes,
    pub(crate) context: RequestContext,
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
    pub(crate) fn named(self) -> Option<NodeId> {
        if let TransferGoal::Voter(named) = self { Some(named) } else { None }
    }
}

/// An operator is waiting until another node leads.
pub(crate) struct Transfer {
    pub(crate) goal: TransferGoal,
    /// The successor, once one is ready and the transfer has begun.
    pub(crate) to: Option<NodeId>,
    pub(crate) reply: ReplyHandle,
    pub(crate) deadline_us: u64,
}

/// Number of tickets that a node can issue between two restarts, as a power of two.
const TICKETS_PER_EPOCH_BITS: u32 = 40;

/// Time between two checks of the deadlines of forwarded requests for a turn, in microseconds.
const WAITS_CHECK_US: u64 = 1_000_000;

impl PendingRequests {
    /// Creates the pending requests of a node's run number `epoch`. After a restart, answers to
    /// earlier requests may still arrive, so tickets of an earlier run must not be used again.
    pub(crate) fn for_epoch(epoch: u64) -> PendingRequests {
        PendingRequests { tickets: epoch << TICKETS_PER_EPOCH_BITS, ..PendingRequests::default() }
    }

    /// Number of pending requests.
    pub(crate) fn len(&self) -> usize {
        let pending =
            self.awaiting_leader.len() + self.postponed.len() + self.writes.len() + self.forwarded_waits.len();
        let pending = pending + self.waiters.held + self.long_writes.len() + self.deferred.len() + self.pipelines.len();
        self.proposals.len() + self.reads.len() + self.positions.len() + self.forwarded.len() + pending
    }

    /// Number of pending requests, by what they wait for.
    pub(crate) fn counts(&self) -> PendingCounts {
        PendingCounts {
            commit: self.proposals.len(),
            write_queue: self.writes.len() + self.long_writes.len() + self.deferred.len(),
            reads: self.reads.len() + self.positions.len(),
            forwarded: self.forwarded.len(),
            leader: self.awaiting_leader.len() + self.postponed.len() + self.pipelines.len(),
        }
    }

    /// A new ticket, by which the answer to a forwarded request is recognized.
    pub(crate) fn new_ticket(&mut self) -> u64 {
        self.tickets += 1;
        self.tickets
    }

    /// Answers all requests whose deadline has passed. The answer says whether the request may have
    /// been applied. `has_leader` says whether the cluster has a leader now.
    pub(crate) fn expire(&mut self, now: Now, has_leader: bool, replies: &mut Replies) {
        let late = |deadline: u64| now.mono_us >= deadline;
        self.proposals.expire(now.mono_us, replies);
        for query in self.reads.take_expired(now) {
            replies.push(query.reply, Response::NotDone("no majority confirmed the read before the timeout".into()));
        }
        for query in self.reads.take_blocked(now) {
            replies.push(query.reply, Response::Overloaded);
        }
        self.positions.end_due(now.mono_us, "no majority confirmed the index before the timeout", replies);
        for (_, forwarded) in self.forwarded.extract_if(.., |_, forwarded| late(forwarded.context.deadline_us)) {
            forwarded.context.answer(lost(forwarded.retry, "the leader did not respond before the timeout"), replies);
        }
        self.waiters.expire(now.mono_us, replies);
        if late(self.waits_checked_us) {
            self.waits_checked_us = now.mono_us + WAITS_CHECK_US;
            for (_, wait) in self.forwarded_waits.extract_if(.., |_, wait| late(wait.context.deadline_us)) {
                wait.context.end("the leader did not respond before the timeout", replies);
            }
        }
        let why = if has_leader {
            "the leader was not reachable or not ready before the timeout"
        } else {
            "the cluster did not elect a leader before the timeout"
        };
        for request in std::mem::take(&mut self.awaiting_leader) {
            if late(request.context.deadline_us) {
                request.context.end(why, replies);
            } else {
                self.awaiting_leader.push_back(request);
            }
        }
        self.pipelines.end_due(now.mono_us, why, replies);
        self.pipelines.reclaim();
        for postponed in self.postponed.extract_if(.., |postponed| late(postponed.context.deadline_us)) {
            postponed.context.end("no leader accepted the request before the timeout", replies);
        }
        for context in self.writes.take_late(now.mono_us) {
            context.end_overloaded(replies);
        }
        if let Some(transfer) = self.transfer.take_if(|transfer| late(transfer.deadline_us)) {
            replies.push(transfer.reply, Response::NotDone("the leadership transfer timed out".into()));
        }
    }

    /// Removes the writes that wait at a node that no longer leads, each client's in order.
    pub(crate) fn drain_writes(&mut self) -> impl Iterator<Item = PendingRequest> + use<> {
        let deferred = std::mem::take(&mut self.deferred).into_iter().map(Write::into_request);
        deferred.chain(self.long_writes.drain()).chain(self.writes.drain())
    }

    /// Lets the requests that were passed on, or wait to be, wait at least until this time if
    /// `applies` says so.
    pub(crate) fn extend(&mut self, until_us: u64, applies: impl Fn(&RequestContext) -> bool) {
        let parked = self.awaiting_leader.iter_mut().chain(&mut self.postponed).map(|request| &mut request.context);
        let all = self.forwarded.values_mut().map(|forwarded| &mut forwarded.context).chain(parked);
        let all = all.chain(self.pipelines.contexts());
        all.filter(|context| applies(context)).for_each(|context| context.extend(until_us));
    }

    /// The connection to this peer was lost, and with it all answers that were under way. Answers
    /// the requests that may not be sent again. The caller retries the others.
    pub(crate) fn on_peer_lost(&mut self, peer: NodeId, replies: &mut Replies) {
        let ended = |forwarded: &mut ForwardedRequest| forwarded.to == peer && !forwarded.retry.always();
        for (_, forwarded) in self.forwarded.extract_if(.., |_, forwarded| ended(forwarded)) {
            replies.push(
                forwarded.context.reply,
                lost(forwarded.retry, "the connection to the leader was lost before it responded"),
            );
        }
        let all = self.forwarded.values_mut().chain(self.forwarded_waits.values_mut());
        for forwarded in all.filter(|forwarded| forwarded.to == peer) {
            forwarded.to = NodeId(0);
        }
    }

    /// The node is stopping. Tells the clients whose requests were never proposed that nothing was
    /// changed.
    pub(crate) fn end(&mut self, why: &str, replies: &mut Replies) {
        self.transfer
            .take()
            .into_iter()
            .for_each(|transfer| replies.push(transfer.reply, Response::NotDone(why.into())));
        self.positions.end_due(u64::MAX, why, replies);
        self.pipelines.end_due(u64::MAX, why, replies);
        for query in self.reads.drain() {
            replies.push(query.reply, Response::NotDone(why.into()));
        }
        std::mem::take(&mut self.forwarded_waits).into_values().for_each(|wait| wait.context.end(why, replies));
        self.waiters.drain().for_each(|request| request.context.end(why, replies));
        let writes = self.drain_writes();
        for request in self.awaiting_leader.drain(..).chain(self.postponed.drain(..)).chain(writes) {
            request.context.end(why, replies);
        }
    }
}

/// The answer to a forwarded request for which no response arrived.
fn lost(retry: RetryPolicy, why: &str) -> Response {
    if retry == RetryPolicy::Idempotent { Response::NotDone(why.into()) } else { outcome_unknown(why) }
}

#[cfg(test)]
mod tests;
