//! Linearizable reads without log entries: on the leader ([`Reads`]) and on other nodes
//! ([`FollowerReads`]).

use crate::message::Message;
use crate::ready::{Barrier, ReadId};
use crate::shared::Shared;
use crate::types::{Index, NodeId};
use std::collections::VecDeque;

/// Linearizable reads without log entries. A round of heartbeats proves that this node was still
/// the leader when the round began (thesis, section 6.4).
///
/// Reads that arrive during a round share the next one, so more reads do not cause more heartbeats,
/// unless the owner asks for another round. A request from a follower is treated like a read of
/// the leader itself. The numbers of the rounds ascend and are never reused, so a late answer to an
/// earlier round cannot confirm a later one.
#[derive(Clone, Eq, PartialEq, Hash, Debug, Default)]
pub(crate) struct Reads {
    waiting: Vec<ReadOrigin>,
    /// The open rounds, oldest first.
    rounds: VecDeque<Round>,
    /// Whether the waiting reads get a round although others are open.
    is_hurried: bool,
}

/// The origin of a read.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) enum ReadOrigin {
    /// A read on this node.
    Own(ReadId),
    /// A request from a follower for all of its waiting reads.
    Peer { id: NodeId, ticket: u64 },
}

/// The results of a confirmed round.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct Confirmed {
    pub(crate) barrier: Option<Barrier>,
    /// The followers to answer, and the ticket of each request.
    pub(crate) answers: Vec<(NodeId, u64)>,
    pub(crate) index: Index,
}

#[derive(Clone, Eq, PartialEq, Hash, Debug)]
struct Round {
    number: u64,
    /// The commit index when the round began.
    index: Index,
    origins: Vec<ReadOrigin>,
}

/// The maximum number of reads that may wait for a barrier on one node.
pub const READS_WAITING_MAX: usize = 1 << 16;
/// The maximum number of open rounds.
pub(crate) const ROUNDS_MAX: usize = 16;

impl Reads {
    /// Adds a read. Returns false if too many are waiting already.
    pub(crate) fn add(&mut self, origin: ReadOrigin) -> bool {
        let fits = self.waiting.len() < READS_WAITING_MAX;
        // A follower may repeat its request before the round begins; it is added once.
        let again = matches!(origin, ReadOrigin::Peer { .. }) && self.waiting.contains(&origin);
        if fits && !again {
            self.waiting.push(origin);
        }
        fits
    }

    pub(crate) fn hurry(&mut self) {
        self.is_hurried = !self.waiting.is_empty();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.rounds.is_empty()
    }

    pub(crate) fn wants_round(&self) -> bool {
        let rounds_max = if self.is_hurried { ROUNDS_MAX } else { 1 };
        self.rounds.len() < rounds_max && !self.waiting.is_empty()
    }

    /// Begins a round for all reads that are waiting.
    pub(crate) fn begin(&mut self, number: u64, index: Index) {
        assert!(self.wants_round(), "a round has reads, and the open ones are bounded");
        self.is_hurried = false;
        self.rounds.push_back(Round { number, index, origins: std::mem::take(&mut self.waiting) });
    }

    /// Gives the waiting reads a round for which no heartbeats are sent. The caller confirms it.
    pub(crate) fn begin_unasked(&mut self, index: Index) {
        if !self.waiting.is_empty() {
            self.is_hurried = false;
            self.rounds.push_back(Round { number: u64::MAX, index, origins: std::mem::take(&mut self.waiting) });
        }
    }

    /// Ends the oldest round if a quorum has confirmed all rounds up to `confirmed`.
    pub(crate) fn confirm(&mut self, confirmed: u64) -> Option<Confirmed> {
        let round = self.rounds.pop_front_if(|round| round.number <= confirmed)?;
        let mut ids = Vec::new();
        let mut answers = Vec::new();
        for origin in round.origins {
            match origin {
                ReadOrigin::Own(id) => ids.push(id),
                ReadOrigin::Peer { id, ticket } => answers.push((id, ticket)),
            }
        }
        let barrier = (!ids.is_empty()).then_some(Barrier { ids, index: round.index });
        Some(Confirmed { barrier, answers, index: round.index })
    }

    /// Returns this node's reads that are lost because it is no longer the leader. Followers notice
    /// the change themselves.
    pub(crate) fn into_lost(self) -> impl Iterator<Item = ReadId> {
        let all = self.rounds.into_iter().flat_map(|round| round.origins).chain(self.waiting);
        all.filter_map(|origin| match origin {
            ReadOrigin::Own(id) => Some(id),
            ReadOrigin::Peer { .. } => None,
        })
    }
}

/// Linearizable reads on a node that is not the leader. One request to the leader covers all reads
/// that are waiting, and at most one request is open.
///
/// The leader answers after a round of heartbeats that began after the request arrived. So the
/// index in its answer includes everything that was committed anywhere in the cluster when the
/// reads started. A request without an answer is repeated unchanged. After an election timeout, or
/// when the leader changes, its reads are reported as lost.
///
/// Tickets are never reused, not even after a restart of this node, so an answer can only match the
/// reads that it was requested for.
#[derive(Clone, Eq, PartialEq, Hash, Debug, Default)]
pub(crate) struct FollowerReads {
    waiting: Vec<ReadId>,
    request: Option<ReadIndexRequest>,
}

#[derive(Clone, Eq, PartialEq, Hash, Debug)]
struct ReadIndexRequest {
    ticket: u64,
    ids: Vec<ReadId>,
    ticks: u32,
}

impl FollowerReads {
    /// Adds a read. Returns false if too many are waiting already.
    pub(crate) fn add(&mut self, id: ReadId) -> bool {
        let fits = self.waiting.len() < READS_WAITING_MAX;
        if fits {
            self.waiting.push(id);
        }
        fits
    }

    pub(crate) fn flush(&mut self, shared: &mut Shared, leader: NodeId) {
        if self.request.is_none() && !self.waiting.is_empty() {
            let ticket = shared.ticket();
            self.request = Some(ReadIndexRequest { ticket, ids: std::mem::take(&mut self.waiting), ticks: 0 });
            shared.send(leader, Message::ReadIndex { ticket });
        }
    }

    pub(crate) fn tick(&mut self, shared: &mut Shared, leader: Option<NodeId>) {
        let Some(request) = &mut self.request else { return };
        request.ticks += 1;
        if request.ticks >= shared.config.election_timeout_ticks {
            shared.next_ready.barriers_lost.append(&mut request.ids);
            self.request = None;
        } else if request.ticks.is_multiple_of(shared.config.heartbeat_ticks)
            && let Some(leader) = leader
        {
            shared.send(leader, Message::ReadIndex { ticket: request.ticket });
        }
    }

    pub(crate) fn on_reply(&mut self, ticket: u64, index: Index) -> Option<Barrier> {
        let request = self.request.take_if(|request| request.ticket == ticket)?;
        Some(Barrier { ids: request.ids, index })
    }

    /// Returns the reads that are lost because the leader has changed or is unknown.
    pub(crate) fn into_lost(self) -> impl Iterator<Item = ReadId> {
        self.request.into_iter().flat_map(|request| request.ids).chain(self.waiting)
    }
}
