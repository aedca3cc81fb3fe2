//! The writes of the connections of this node's listeners, and their retries in order.
//!
//! A connection that writes borrows a [pipeline](outboard_wire::pipeline). Usually its writes leave
//! at once, each naming the one before it. If one cannot leave or comes back, for whatever reason,
//! the pipeline is *interrupted*: writes that come back and new ones are held here. Once none is
//! under way any more, they all leave again in their order.
//!
//! The state machine enforces the order. This module sees to it that a retry finds its turn. Below
//! format level 6, it is all that keeps the order.

use super::request::{PendingRequest, RequestContext};
use crate::pipelined::Progress;
use crate::reply::{GatewayReply, Replies, ReplyHandle, has_left_listener};
use outboard_raft::SplitMix64;
use outboard_state::control::FullDisks;
use outboard_wire::gateway::Connected;
use outboard_wire::pipeline::LATE;
use std::collections::BTreeMap;
use std::sync::Weak;

/// The bits of a pipeline's id that are random. They keep the ids of all runs of all nodes apart,
/// and take seven bytes in an entry.
const RANDOM_BITS: u64 = (1 << 49) - (1 << 6);

/// The pipelines of this node.
#[derive(Default)]
pub(crate) struct Pipelines {
    /// The pipelines that are in use, by the id of their connection.
    lent: BTreeMap<usize, Pipeline>,
    /// The other ones, each with the number of its last write.
    free: BTreeMap<u64, u64>,
    /// The lowest id that was never used.
    next_id: u64,
    /// Since when a full disk has stopped the jobs, in milliseconds since 1970.
    stopped_ms: Option<u64>,
    /// By the id of the connection.
    interrupted: BTreeMap<usize, Interruption>,
    /// Number of held requests.
    len: usize,
}

struct Pipeline {
    /// Also keeps other connections from getting the same id.
    client: Weak<Connected>,
    progress: Progress,
    /// The number of the last write.
    last: u64,
}

#[derive(Default)]
struct Interruption {
    /// The number of the first write that has to be sent again.
    first: Option<u64>,
    /// The held writes, by number.
    writes: BTreeMap<u64, PendingRequest>,
    /// Other requests, which wait until no earlier write can take effect any more.
    others: Vec<PendingRequest>,
}

impl Pipelines {
    /// Creates the pipelines of a run of a node. No other run of any node has the same `identity`.
    pub(crate) fn new(identity: [u64; 3]) -> Pipelines {
        let hash = identity.into_iter().fold(0, |hash, part| SplitMix64::mix(hash ^ part));
        Pipelines { next_id: hash & RANDOM_BITS, ..Pipelines::default() }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Makes a new write the last one of its connection.
    pub(crate) fn number(&mut self, reply: &mut GatewayReply) {
        let pipeline = self.lent.entry(reply.id).or_insert_with(|| {
            let is_late = |stopped_ms| reply.client.upgrade().is_none_or(|client| client.at_ms > stopped_ms);
            let late = if self.stopped_ms.is_some_and(is_late) { LATE } else { 0 };
            // The lowest ids go first, so that the state machine has few pages to write.
            let free = if late == 0 { self.free.pop_first() } else { None };
            let (id, last) = free.unwrap_or((self.next_id | late, 0));
            self.next_id = self.next_id.max((id & !LATE) + 1);
            Pipeline { client: reply.client.clone(), progress: Progress::new(id), last }
        });
        pipeline.last += 1;
        reply.pipelined = Some(pipeline.progress.begin(pipeline.last));
    }

    /// The progress of the writes of a connection, unless it has not written for a while.
    pub(crate) fn progress(&self, connection: usize) -> Option<&Progress> {
        self.lent.get(&connection).map(|pipeline| &pipeline.progress)
    }

    /// Whether this is a write behind one that has to be sent again.
    pub(crate) fn is_held_up(&self, reply: &ReplyHandle) -> bool {
        let Some((connection, write)) = reply.pipelined() else { return false };
        self.interrupted.get(&connection).and_then(|it| it.first).is_some_and(|first| first < write.number)
    }

    /// Holds up the later writes of its connection, if this is a write that has to be sent again.
    pub(crate) fn interrupt(&mut self, reply: &ReplyHandle) {
        if let Some((connection, write)) = reply.pipelined() {
            let first = self.interrupted.entry(connection).or_default().first.get_or_insert(write.number);
            *first = write.number.min(*first);
        }
    }

    /// The leader has changed, so every write that is under way may come back.
    pub(crate) fn interrupt_all(&mut self) {
        for (connection, _) in self.lent.iter().filter(|(_, pipeline)| pipeline.progress.unanswered() > 0) {
            self.interrupted.entry(*connection).or_default().first = Some(0);
        }
    }

    /// Holds a request of a connection until none of its writes is under way.
    pub(crate) fn hold(&mut self, request: PendingRequest) {
        self.interrupt(&request.context.reply);
        let ReplyHandle::Gateway(reply) = &request.context.reply else { unreachable!("only listeners have pipelines") };
        let interruption = self.interrupted.entry(reply.id).or_default();
        match &reply.pipelined {
            Some(write) => drop(interruption.writes.insert(write.number, request)),
            None => interruption.others.push(request),
        }
        self.len += 1;
    }

    /// Ends the interruptions of the pipelines that have no write under way. Returns their requests,
    /// each connection's in order. `is_enforced` says whether the state machine checks that.
    pub(crate) fn resume(&mut self, is_enforced: bool, replies: &mut Replies) -> Vec<PendingRequest> {
        let is_settled = |id: &usize, it: &mut Interruption| self.lent[id].progress.unanswered() == it.writes.len();
        let mut requests = Vec::new();
        for (_, Interruption { writes, others, .. }) in self.interrupted.extract_if(.., is_settled) {
            self.len -= writes.len() + others.len();
            let mut before = None;
            for (number, mut request) in writes {
                let ReplyHandle::Gateway(GatewayReply { pipelined: Some(write), .. }) = &mut request.context.reply
                else {
                    unreachable!("a held write has its number")
                };
                if !is_enforced && write.is_overtaken() {
                    request.context.end("the leader has changed", replies);
                    continue;
                }
                write.distance = before.replace(number).map_or(0, |before| number - before);
                requests.push(request);
            }
            requests.extend(others);
        }
        requests
    }

    /// The contexts of all held requests.
    pub(crate) fn contexts(&mut self) -> impl Iterator<Item = &mut RequestContext> {
        let requests = self.interrupted.values_mut().flat_map(|it| it.writes.values_mut().chain(&mut it.others));
        requests.map(|request| &mut request.context)
    }

    /// Answers the held requests whose deadline is not after `now_us`.
    pub(crate) fn end_due(&mut self, now_us: u64, why: &str, replies: &mut Replies) {
        let is_due = |request: &mut PendingRequest| now_us >= request.context.deadline_us;
        for Interruption { writes, others, .. } in self.interrupted.values_mut() {
            let writes = writes.extract_if(.., |_, write| is_due(write)).map(|(_, write)| write);
            for request in writes.chain(others.extract_if(.., is_due)) {
                self.len -= 1;
                request.context.end(why, replies);
            }
        }
    }

    /// Takes the pipelines back that their connections do not need any more. While a disk is full, the
    /// state machine tells connections apart by their pipelines, so none changes hands. A late connection
    /// is late only until jobs are handed out again.
    pub(crate) fn reclaim(&mut self, disks: &FullDisks, wall_ms: u64) {
        self.stopped_ms = disks.are_jobs_stopped().then(|| self.stopped_ms.unwrap_or(wall_ms));
        self.interrupted.retain(|id, it| !it.others.is_empty() || self.lent[id].progress.unanswered() > 0);
        let is_late = |progress: &Progress| progress.pipeline() & LATE != 0;
        let is_unused = |id: &usize, Pipeline { client, progress, .. }: &mut Pipeline| {
            let is_idle = progress.unanswered() == 0 && !self.interrupted.contains_key(id);
            let is_kept = if is_late(progress) { disks.are_jobs_stopped() } else { !disks.is_empty() };
            is_idle && (!progress.is_in_doubt() && !is_kept || has_left_listener(client))
        };
        let unused = self.lent.extract_if(.., is_unused).filter(|(_, it)| disks.is_empty() && !is_late(&it.progress));
        self.free.extend(unused.map(|(_, it)| (it.progress.pipeline(), it.last)));
    }
}

#[cfg(test)]
mod tests;
