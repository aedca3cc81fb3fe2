//! Pending requests, each with its deadline. There are four kinds:
//!
//! - A proposal waits until its entry is applied.
//! - A read waits for its read index, and then until the tables have applied the log up to it.
//! - A forwarded request waits for the leader's answer.
//! - A parked request waits for a leader, or for the component of the engine.

use super::positions::UncheckedPositions;
use super::waiters::Waiters;
use super::write_queue::WriteQueue;
use super::{Now, Query};
use crate::reply::{Replies, ReplyHandle};
use crate::workers::query::RunningReads;
use bytes::Bytes;
use outboard_raft::{Index, NodeId, Position, ReadId};
use outboard_wire::client::{Owner, RequestBody, Response};
use outboard_wire::metrics::PendingCounts;
use std::collections::{BTreeMap, VecDeque};

/// All pending requests of this node.
#[derive(Default)]
pub(super) struct PendingRequests {
    pub(super) proposals: Proposals,
    pub(super) reads: Reads,
    /// Requests for changes from an index that this node does not know to exist.
    pub(super) positions: UncheckedPositions,
    /// Requests that were forwarded to another node, by ticket.
    pub(super) forwarded: BTreeMap<u64, ForwardedRequest>,
    /// Forwarded requests for a turn, by ticket. They take long, and there may be very many.
    pub(super) forwarded_waits: BTreeMap<u64, ForwardedRequest>,
    /// When their deadlines are checked next, in microseconds.
    waits_checked_us: u64,
    /// On the leader: clients that wait for their turn.
    pub(super) waiters: Waiters,
    /// On the leader: writes that wait until expensive ones are applied.
    pub(super) writes: WriteQueue,
    /// Requests that wait for a leader, or for the component of the engine.
    pub(super) awaiting_leader: VecDeque<PendingRequest>,
    /// Requests that are routed again at the next tick or leader change.
    pub(super) postponed: Vec<PendingRequest>,
    /// The leadership transfer that an operator is waiting for.
    pub(super) transfer: Option<Transfer>,
    tickets: u64,
}

/// A request that has not been proposed or forwarded yet, or has to be routed again.
pub(super) struct PendingRequest {
    pub(super) body: RequestBody,
    pub(super) context: RequestContext,
}

/// The owner, the reply handle and the deadline of a request.
pub(super) struct RequestContext {
    /// The request as it was received, if it came over the network. It is used to forward the
    /// request.
    pub(super) encoded: Option<Bytes>,
    /// Sessions and watchers that the request opens or uses belong to this owner.
    pub(super) owner: Owner,
    pub(super) reply: ReplyHandle,
    /// When this node received the request, on the core's monotonic clock, in microseconds.
    pub(super) received_us: u64,
    /// Deadline on the core's monotonic clock, in microseconds.
    pub(super) deadline_us: u64,
    /// An earlier attempt may have applied the request.
    pub(super) maybe_applied: bool,
}

/// A request that was forwarded to another node.
pub(super) struct ForwardedRequest {
    pub(super) to: NodeId,
    pub(super) retry: RetryPolicy,
    /// The request as it was sent.
    pub(super) encoded: Bytes,
    pub(super) context: RequestContext,
}

/// When a request may be sent to the leader again.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum RetryPolicy {
    /// Never. The client has to decide.
    Never,
    /// Only if the request was certainly not applied.
    IfNotDone,
    /// Always: the request is idempotent.
    Idempotent,
    /// Always: the request id ensures that it is applied only once.
    Deduplicated,
}

impl RetryPolicy {
    /// Whether the request may be sent again even if an earlier attempt may have applied it.
    pub(super) fn always(self) -> bool {
        matches!(self, RetryPolicy::Idempotent | RetryPolicy::Deduplicated)
    }
}

/// An operator is waiting until the node `to` leads.
pub(super) struct Transfer {
    pub(super) to: NodeId,
    pub(super) reply: ReplyHandle,
    pub(super) deadline_us: u64,
}

/// Number of tickets that a node can issue between two restarts, as a power of two.
const TICKETS_PER_EPOCH_BITS: u32 = 40;

/// Time between two checks of the deadlines of forwarded requests for a turn, in microseconds.
const WAITS_CHECK_US: u64 = 1_000_000;

impl PendingRequests {
    /// Creates the pending requests of a node's run number `epoch`. After a restart, answers to
    /// earlier requests may still arrive, so tickets of an earlier run must not be used again.
    pub(super) fn for_epoch(epoch: u64) -> PendingRequests {
        PendingRequests { tickets: epoch << TICKETS_PER_EPOCH_BITS, ..PendingRequests::default() }
    }

    /// Number of pending requests.
    pub(super) fn len(&self) -> usize {
        let pending =
            self.awaiting_leader.len() + self.postponed.len() + self.writes.len() + self.forwarded_waits.len();
        let pending = pending + self.waiters.held;
        self.proposals.waiting.len() + self.reads.len() + self.positions.len() + self.forwarded.len() + pending
    }

    /// Number of pending requests, by what they wait for.
    pub(super) fn counts(&self) -> PendingCounts {
        PendingCounts {
            commit: self.proposals.waiting.len(),
            write_queue: self.writes.len(),
            reads: self.reads.len() + self.positions.len(),
            forwarded: self.forwarded.len(),
            leader: self.awaiting_leader.len() + self.postponed.len(),
        }
    }

    /// A new ticket, by which the answer to a forwarded request is recognized.
    pub(super) fn new_ticket(&mut self) -> u64 {
        self.tickets += 1;
        self.tickets
    }

    /// Answers all requests whose deadline has passed. The answer says whether the request may have
    /// been applied. `has_leader` says whether the cluster has a leader now.
    pub(super) fn expire(&mut self, now: Now, has_leader: bool, replies: &mut Replies) {
        let late = |deadline: u64| now.mono_us >= deadline;
        for proposal in self.proposals.waiting.iter_mut().filter(|p| late(p.deadline_us)) {
            let reply = std::mem::replace(&mut proposal.reply, ReplyHandle::Discard);
            proposal.deadline_us = u64::MAX;
            replies
                .push(reply, Response::Unknown("the entry was proposed but did not commit before the timeout".into()));
        }
        for query in self.reads.take_expired(now) {
            replies.push(query.reply, Response::NotDone("no majority confirmed the read before the timeout".into()));
        }
        self.positions.end_due(now.mono_us, "no majority confirmed the index before the timeout", replies);
        for (_, forwarded) in self.forwarded.extract_if(.., |_, forwarded| late(forwarded.context.deadline_us)) {
            replies
                .push(forwarded.context.reply, lost(forwarded.retry, "the leader did not respond before the timeout"));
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

    /// The connection to this peer was lost, and with it all answers that were under way. Answers
    /// the requests that may not be sent again. The caller retries the others.
    pub(super) fn on_peer_lost(&mut self, peer: NodeId, replies: &mut Replies) {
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
    pub(super) fn end(&mut self, why: &str, replies: &mut Replies) {
        let Reads { collected, waiting, released, .. } = &mut self.reads;
        let confirmed = std::mem::take(waiting).into_values().chain(std::mem::take(released).into_values());
        let all = std::mem::take(collected).into_iter().chain(confirmed.flatten());
        self.reads.waiting_count = 0;
        self.positions.end_due(u64::MAX, why, replies);
        for query in all {
            replies.push(query.reply, Response::NotDone(why.into()));
        }
        std::mem::take(&mut self.forwarded_waits).into_values().for_each(|wait| wait.context.end(why, replies));
        self.waiters.drain().for_each(|request| request.context.end(why, replies));
        for request in self.awaiting_leader.drain(..).chain(self.postponed.drain(..)).chain(self.writes.drain()) {
            request.context.end(why, replies);
        }
    }
}

impl RequestContext {
    /// Answers a request that cannot be queued because too many are pending.
    pub(super) fn end_overloaded(self, replies: &mut Replies) {
        let why = "the leader was lost, and too many requests are pending to try again";
        replies.push(self.reply, if self.maybe_applied { outcome_unknown(why) } else { Response::Overloaded });
    }

    /// Answers a request that was not processed. If an earlier attempt may have applied it, the
    /// outcome is unknown.
    pub(super) fn end(self, why: &str, replies: &mut Replies) {
        replies.push(self.reply, if self.maybe_applied { outcome_unknown(why) } else { Response::NotDone(why.into()) });
    }
}

/// The answer to a request that was sent to a leader and whose outcome is unknown.
pub(super) fn outcome_unknown(why: &str) -> Response {
    Response::Unknown(why.into())
}

/// The answer to a forwarded request for which no response arrived.
fn lost(retry: RetryPolicy, why: &str) -> Response {
    if retry == RetryPolicy::Idempotent { Response::NotDone(why.into()) } else { outcome_unknown(why) }
}

/// Proposals that this node has appended to the log, by ascending position.
#[derive(Default)]
pub(super) struct Proposals {
    waiting: VecDeque<Proposal>,
    /// The last committed entry whose reply is sent when it is applied.
    committed: Index,
}

struct Proposal {
    position: Position,
    reply: ReplyHandle,
    deadline_us: u64,
}

impl Proposals {
    /// Stores the reply of a proposal until its entry is committed.
    pub(super) fn push(&mut self, position: Position, reply: ReplyHandle, deadline_us: u64, replies: &mut Replies) {
        if matches!(reply, ReplyHandle::Discard) {
            return;
        }
        // An old proposal may still wait for the same index: this node lost its leadership, and its
        // log was truncated there. Another node may still hold the old entry, win an election and
        // commit it, so the outcome is unknown.
        while let Some(last) = self.waiting.pop_back_if(|last| last.position.index >= position.index) {
            replies.push(last.reply, Response::Unknown("leadership changed before the entry committed".into()));
        }
        self.waiting.push_back(Proposal { position, reply, deadline_us });
    }

    /// Removes and returns the reply that waits for this committed entry.
    ///
    /// A proposal that waits for another entry at the same index has failed. Proposals at lower
    /// indexes were covered by a snapshot, which does not show whether they were committed.
    pub(super) fn take_reply(&mut self, position: Position, replies: &mut Replies) -> Option<ReplyHandle> {
        while let Some(front) = self.waiting.pop_front_if(|front| front.position.index <= position.index) {
            if front.position == position {
                self.committed = position.index;
                return Some(front.reply);
            }
            replies.push(
                front.reply,
                if front.position.index == position.index {
                    Response::NotDone("a new leader overwrote the entry before it committed".into())
                } else {
                    Response::Unknown("a snapshot replaced the log before the outcome was known".into())
                },
            );
        }
        None
    }

    /// Whether a client still waits for the outcome of an entry, given the last applied one.
    pub(super) fn are_answered(&self, applied: Index) -> bool {
        self.waiting.is_empty() && self.committed <= applied
    }
}

/// Reads that wait for their read index, and reads whose read index is not applied yet.
///
/// The leader collects linearizable reads, and confirms its leadership once for a group of them. A
/// group starts when the reads of the previous one have run. A single read therefore starts at
/// once, and many clients share the messages to the other nodes.
#[derive(Default)]
pub(super) struct Reads {
    next: u64,
    /// The reads of the next group.
    collected: Vec<Query>,
    waiting: BTreeMap<ReadId, Vec<Query>>,
    /// Number of reads in `waiting`.
    waiting_count: usize,
    released: BTreeMap<Index, Vec<Query>>,
    /// The reads that the query worker is running.
    pub(super) running: RunningReads,
}

impl Reads {
    pub(super) fn len(&self) -> usize {
        self.collected.len() + self.waiting_count + self.released.len()
    }

    pub(super) fn next_id(&mut self) -> ReadId {
        self.next += 1;
        ReadId(self.next)
    }

    /// Adds a read to the next group.
    pub(super) fn collect(&mut self, query: Query) {
        self.collected.push(query);
    }

    /// Removes and returns the next group if it may start now.
    pub(super) fn next_group(&mut self) -> Option<Vec<Query>> {
        let starts = !self.collected.is_empty() && self.waiting_count == 0 && self.running.are_finished();
        starts.then(|| self.take_collected())
    }

    /// Removes and returns the reads of the next group.
    pub(super) fn take_collected(&mut self) -> Vec<Query> {
        std::mem::take(&mut self.collected)
    }

    /// Stores reads until Raft reports their read index.
    pub(super) fn wait(&mut self, id: ReadId, queries: Vec<Query>) {
        self.waiting_count += queries.len();
        self.waiting.insert(id, queries);
    }

    /// Removes and returns the reads with this id whose deadline has not passed.
    pub(super) fn take(&mut self, id: ReadId) -> Vec<Query> {
        let queries = self.waiting.remove(&id).unwrap_or_default();
        self.waiting_count -= queries.len();
        queries
    }

    /// Stores reads until the tables have applied the log up to `index`.
    pub(super) fn release_at(&mut self, index: Index, queries: Vec<Query>) {
        self.released.entry(index).or_default().extend(queries);
    }

    /// Removes and returns the reads that may run now that the tables have applied the log up to
    /// `applied`.
    pub(super) fn due(&mut self, applied: Index) -> Vec<Query> {
        let later = self.released.split_off(&applied.next());
        std::mem::replace(&mut self.released, later).into_values().flatten().collect()
    }

    /// Lets no waiting read have a later time than this, in milliseconds since 1970.
    pub(super) fn limit_times(&mut self, limit_ms: u64) {
        let confirmed = self.waiting.values_mut().chain(self.released.values_mut()).flatten();
        for query in self.collected.iter_mut().chain(confirmed) {
            query.time_ms = query.time_ms.map(|time_ms| time_ms.min(limit_ms));
        }
    }

    fn take_expired(&mut self, now: Now) -> Vec<Query> {
        let late = |query: &mut Query| now.mono_us >= query.deadline_us;
        let mut taken: Vec<Query> = self.collected.extract_if(.., late).collect();
        for queries in self.waiting.values_mut() {
            let before = taken.len();
            taken.extend(queries.extract_if(.., late));
            self.waiting_count -= taken.len() - before;
        }
        for queries in self.released.values_mut() {
            taken.extend(queries.extract_if(.., late));
        }
        self.released.retain(|_, queries| !queries.is_empty());
        taken
    }
}

#[cfg(test)]
mod tests;
