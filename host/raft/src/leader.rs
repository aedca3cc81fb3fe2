//! The leader: appends proposals to its log, replicates them and advances the commit index.
//!
//! Only entries of the current term commit by counting replicas (paper, section 5.4.2). The
//! leader's own log counts only as far as it is durable, like that of any voter. A leader that
//! hears no quorum for an election timeout steps down. Most messages are sent in one place,
//! [`Leader::flush`], once per [`Ready`](crate::Ready), so that all proposals between two calls
//! share their messages.

use crate::message::Message;
use crate::reads::{ReadOrigin, Reads};
use crate::ready::ReadId;
use crate::replicate::Progress;
use crate::role::RoleChange;
use crate::shared::Shared;
use crate::suspension::Readmission;
use crate::types::{Entry, Index, NodeId, Payload, Position, RaftError};
use crate::{membership, replicate};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// State of a node that leads the current term.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) struct Leader {
    /// The other nodes that receive the log.
    pub(crate) peers: BTreeMap<NodeId, Progress>,
    pub(crate) reads: Reads,
    pub(crate) transfer: Option<Transfer>,
    pub(crate) uncommitted: Uncommitted,
    ticks_since_heartbeat: u32,
}

impl Leader {
    /// Begins the term with an empty entry.
    pub(crate) fn new(shared: &mut Shared) -> Leader {
        assert!(shared.is_own_vote_durable(), "a leader's own vote is durable");
        let mut leader = Leader {
            peers: BTreeMap::new(),
            reads: Reads::default(),
            transfer: None,
            uncommitted: Uncommitted::default(),
            ticks_since_heartbeat: 0,
        };
        leader.sync_peers(shared);
        leader.append(shared, Payload::Noop);
        leader
    }

    pub(crate) fn tick(&mut self, shared: &mut Shared) -> Option<RoleChange> {
        for peer in self.peers.values_mut() {
            peer.tick(shared.config.election_timeout_ticks);
        }
        self.transfer.take_if(|transfer| transfer.tick(shared.config.election_timeout_ticks));
        self.transfer_if_disk_stalls(shared);
        self.ticks_since_heartbeat += 1;
        if self.ticks_since_heartbeat >= shared.config.heartbeat_ticks {
            self.send_heartbeats(shared);
            if let Some(transfer) = &mut self.transfer {
                transfer.repeat();
            }
        }
        self.check_quorum(shared)
    }

    pub(crate) fn canonicalize_time(&mut self) {
        self.ticks_since_heartbeat = 0;
        self.peers.values_mut().for_each(Progress::canonicalize_time);
    }

    /// Handles a message of the current term.
    pub(crate) fn step(&mut self, shared: &mut Shared, from: NodeId, message: Message) -> Option<RoleChange> {
        let peer = self.peers.get_mut(&from)?;
        peer.on_heard();
        match message {
            // These may have been sent before the peer lost its data.
            Message::AppendAccept { .. } | Message::HeartbeatReply { .. } if peer.is_suspended() => {}
            Message::AppendAccept { matched } => self.on_accept(shared, from, matched),
            Message::AppendReject { prev, hint } => {
                peer.on_reject(prev, shared.log.last_not_above(hint.index, hint.term));
            }
            Message::HeartbeatReply { read_round } => on_heartbeat_reply(shared, from, peer, read_round),
            Message::Suspended { loss_id, fence, needs_snapshot, matched } => {
                self.on_suspended(shared, from, loss_id, (fence, needs_snapshot), matched);
            }
            Message::ReadIndex { ticket } => {
                // If there is no room, the follower asks again.
                self.reads.add(ReadOrigin::Peer { id: from, ticket });
            }
            Message::PreVote { .. }
            | Message::PreVoteReply { .. }
            | Message::Vote { .. }
            | Message::VoteReply { .. }
            | Message::StaleTerm
            | Message::TimeoutNow
            | Message::Removed { .. }
            | Message::Readmitted { .. }
            | Message::ReadIndexReply { .. } => {}
            Message::Append { .. } | Message::Heartbeat { .. } | Message::Commit { .. } => {
                panic!("one leader per term")
            }
        }
        None
    }

    fn on_accept(&mut self, shared: &mut Shared, from: NodeId, matched: Index) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        // A peer that acknowledges more entries than this log has is faulty, not ahead.
        if matched <= shared.log.last().index {
            peer.on_accept(matched, shared.log.base().index);
            self.maybe_commit(shared);
        }
    }

    /// Handles a peer's report that it lost data. See `suspension` for how it is readmitted.
    fn on_suspended(
        &mut self,
        shared: &mut Shared,
        from: NodeId,
        loss_id: u64,
        (fence, needs_snapshot): (bool, bool),
        matched: Option<Index>,
    ) {
        let known = self.peers.get(&from).and_then(|peer| peer.readmission).map(|readmission| readmission.loss_id);
        if known.is_some_and(|known| known > loss_id) {
            return;
        }
        if known != Some(loss_id) {
            let upto = if fence { self.append(shared, Payload::Noop).index } else { shared.log.last().index };
            let next = shared.log.last().index.next();
            let Some(peer) = self.peers.get_mut(&from) else { return };
            peer.on_loss(Readmission::new(loss_id, fence, upto), next);
        }
        if let Some(readmission) = self.peers.get_mut(&from).and_then(|peer| peer.readmission.as_mut()) {
            readmission.needs_snapshot = needs_snapshot;
        }
        if let Some(matched) = matched {
            self.on_accept(shared, from, matched);
        }
        let Some(peer) = self.peers.get_mut(&from) else { return };
        if matched.is_none() {
            on_heartbeat_reply(shared, from, peer, 0);
        }
        let matched = peer.matched;
        if let Some(readmission) = &mut peer.readmission
            && readmission.is_granted(matched, shared.commit)
        {
            shared.send(from, Message::Readmitted { loss_id, upto: readmission.upto });
            self.maybe_commit(shared);
        }
    }

    pub(crate) fn propose(&mut self, shared: &mut Shared, command: Arc<[u8]>) -> Result<Position, RaftError> {
        if self.transfer.is_some() {
            return Err(RaftError::Transferring);
        }
        let bytes = crate::types::ENTRY_OVERHEAD_BYTES + command.len();
        if !self.uncommitted.has_room(bytes, shared.config.uncommitted_bytes_max) {
            return Err(RaftError::Overloaded);
        }
        Ok(self.append(shared, Payload::Command(command)))
    }

    pub(crate) fn read(&mut self, id: ReadId) -> Result<(), RaftError> {
        if self.reads.add(ReadOrigin::Own(id)) { Ok(()) } else { Err(RaftError::Overloaded) }
    }

    pub(crate) fn transfer(&mut self, shared: &Shared, to: Option<NodeId>) -> Result<NodeId, RaftError> {
        if to == Some(shared.id) {
            self.transfer = None;
            return Ok(shared.id);
        }
        if let (Some(transfer), None) = (&self.transfer, to) {
            return Ok(transfer.target());
        }
        let candidates = self.peers.iter().filter(|(id, _)| shared.membership().voters.contains(id));
        let target = match to {
            Some(to) => candidates.map(|(id, _)| *id).find(|id| *id == to),
            None => {
                let timeout = shared.config.election_timeout_ticks;
                let fitness = |id, peer: &Progress| {
                    (!peer.is_suspended(), peer.is_live(timeout), !shared.avoided.contains(&id), peer.matched)
                };
                candidates.max_by_key(|(id, peer)| fitness(**id, peer)).map(|(id, _)| *id)
            }
        };
        let target = target.ok_or(RaftError::Rejected("leadership can only be transferred to another voter"))?;
        if self.transfer.is_none_or(|transfer| transfer.target() != target) {
            // The time limit stays that of the first target, so that repeated requests cannot keep
            // the leader from accepting proposals.
            let ticks = self.transfer.map_or(0, |transfer| transfer.ticks);
            self.transfer = Some(Transfer { ticks, ..Transfer::new(target) });
        }
        Ok(target)
    }

    /// Advances the commit index as far as a quorum has durable entries of this term.
    pub(crate) fn maybe_commit(&mut self, shared: &mut Shared) {
        let durable = shared.log.durable();
        let matched = |id| if id == shared.id { durable } else { self.matched(id) };
        let reached = Index(membership::highest_on_quorum(shared.membership(), |id| matched(id).0));
        if reached > shared.commit && shared.log.term_at(reached) == Some(shared.term) {
            let left = shared.commit_to(reached);
            self.uncommitted.on_commit(reached);
            self.notify_removed(shared, left);
        }
    }

    /// Sends everything that may be sent now. Called once per [`Ready`](crate::Ready).
    pub(crate) fn flush(&mut self, shared: &mut Shared) -> Option<RoleChange> {
        self.maybe_leave_joint(shared);
        self.maybe_promote(shared);
        self.maybe_read(shared);
        for (id, peer) in &mut self.peers {
            replicate::send(shared, *id, peer);
        }
        if let Some(transfer) = &mut self.transfer {
            let matched = self.peers.get(&transfer.target()).map(|peer| peer.matched);
            if matched == Some(shared.log.last().index) && transfer.is_due() {
                shared.send(transfer.target(), Message::TimeoutNow);
            }
        }
        self.step_down_if_nonvoter(shared)
    }

    /// Returns whether an entry of this term is committed. If so, the leader knows that all entries
    /// of earlier terms before it are committed too.
    pub(crate) fn has_committed_in_term(&self, shared: &Shared) -> bool {
        shared.log.term_at(shared.commit) == Some(shared.term)
    }

    pub(crate) fn append(&mut self, shared: &mut Shared, payload: Payload) -> Position {
        let entry = Entry { index: shared.log.last().index.next(), term: shared.term, payload };
        let position = entry.position();
        self.uncommitted.add(entry.index, entry.bytes());
        if shared.append(entry) {
            self.sync_peers(shared);
        }
        position
    }

    fn maybe_read(&mut self, shared: &mut Shared) {
        self.confirm_reads(shared);
        // Until an entry of its own term is committed, a new leader doesn't know how far its
        // predecessors committed.
        if !self.reads.wants_round() || !self.has_committed_in_term(shared) {
            return;
        }
        shared.read_round += 1;
        self.reads.begin(shared.read_round, shared.commit);
        let voters: Vec<NodeId> = self.peers.keys().copied().filter(|id| shared.membership().is_voter(*id)).collect();
        for to in voters {
            self.send_heartbeat(shared, to);
        }
        self.confirm_reads(shared);
    }

    fn confirm_reads(&mut self, shared: &mut Shared) {
        let round = |id| if id == shared.id { u64::MAX } else { self.trusted_peer(id).map_or(0, |peer| peer.round) };
        let confirmed = membership::highest_on_quorum(shared.membership(), round);
        self.end_rounds(shared, confirmed);
    }

    /// Returns whether the promises of these peers rule out another leader.
    pub(crate) fn has_lease(&self, shared: &Shared, has_promised: impl Fn(NodeId) -> bool) -> bool {
        // If this node is giving up its vote, the only remaining voter can win without any message.
        shared.membership().is_voter(shared.id)
            && self.has_committed_in_term(shared)
            && membership::has_quorum(shared.membership(), |id| id == shared.id || has_promised(id))
    }

    /// Confirms all reads, in the order of their arrival.
    pub(crate) fn confirm_all_reads(&mut self, shared: &mut Shared) {
        self.reads.begin_unasked(shared.commit);
        self.end_rounds(shared, u64::MAX);
    }

    /// Answers the reads of all rounds up to `confirmed`.
    fn end_rounds(&mut self, shared: &mut Shared, confirmed: u64) {
        while let Some(confirmed) = self.reads.confirm(confirmed) {
            shared.next_ready.barriers.extend(confirmed.barrier);
            for (to, ticket) in confirmed.answers {
                shared.send(to, Message::ReadIndexReply { ticket, index: confirmed.index });
            }
        }
    }

    fn send_heartbeats(&mut self, shared: &mut Shared) {
        self.ticks_since_heartbeat = 0;
        for to in self.peers.keys().copied().collect::<Vec<_>>() {
            self.send_heartbeat(shared, to);
        }
        self.track_catch_up(shared);
    }

    fn send_heartbeat(&mut self, shared: &mut Shared, to: NodeId) {
        let peer = self.peers.get_mut(&to).expect("a heartbeat goes to a known peer");
        let commit = shared.commit.min(peer.matched);
        peer.commit_sent = peer.commit_sent.max(commit);
        shared.send(to, Message::Heartbeat { commit, read_round: shared.read_round });
    }

    /// Steps down if no quorum has responded within the election timeout: another leader may have
    /// been elected. Suspended peers count here, because they don't help to elect another leader.
    fn check_quorum(&self, shared: &Shared) -> Option<RoleChange> {
        let timeout = shared.config.election_timeout_ticks;
        let is_live = |id| id == shared.id || self.peers.get(&id).is_some_and(|peer| peer.may_be_live(timeout));
        (!membership::has_quorum(shared.membership(), is_live)).then_some(RoleChange::Follow { leader: None })
    }

    /// Transfers leadership if this node's disk has stalled. The other nodes could still commit
    /// entries, but this node could not apply them or answer clients. This needs a quorum of
    /// healthy nodes without this one; the most up-to-date of them takes over.
    fn transfer_if_disk_stalls(&mut self, shared: &Shared) {
        let waited = shared.log.persist_waited_ticks();
        if waited == 0 || !waited.is_multiple_of(shared.config.stall_ticks_max) || self.transfer.is_some() {
            return;
        }
        let timeout = shared.config.election_timeout_ticks;
        let healthy = |peer: &&Progress| peer.is_live(timeout) && peer.matched >= shared.commit;
        let able = |id| self.trusted_peer(id).filter(healthy).filter(|_| !shared.avoided.contains(&id));
        if membership::has_quorum(shared.membership(), |id| able(id).is_some()) {
            let voters = shared.membership().voters.iter();
            let target = voters.filter_map(|id| Some((*id, able(*id)?.matched))).max_by_key(|(_, matched)| *matched);
            self.transfer = target.map(|(id, _)| Transfer::new(id));
        }
    }

    /// Returns the progress of a peer, unless the peer is suspended and must not be counted.
    pub(crate) fn trusted_peer(&self, id: NodeId) -> Option<&Progress> {
        self.peers.get(&id).filter(|peer| !peer.is_suspended())
    }

    fn matched(&self, id: NodeId) -> Index {
        self.trusted_peer(id).map_or(Index(0), |peer| peer.matched)
    }
}

fn on_heartbeat_reply(shared: &mut Shared, from: NodeId, peer: &mut Progress, read_round: u64) {
    if peer.on_heartbeat_reply(read_round.min(shared.read_round), shared.config.heartbeat_ticks) {
        replicate::request_ack(shared, from, peer);
    }
}

/// A leadership transfer. The leader refuses new proposals until the target has caught up, then
/// tells it to stand for election at once. If the target does not take over within an election
/// timeout, the leader continues as before.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) struct Transfer {
    target: NodeId,
    ticks: u32,
    sent: bool,
}

impl Transfer {
    pub(crate) fn new(target: NodeId) -> Transfer {
        Transfer { target, ticks: 0, sent: false }
    }

    pub(crate) fn target(&self) -> NodeId {
        self.target
    }

    /// Advances the clock by one tick. Returns true if the transfer has timed out.
    pub(crate) fn tick(&mut self, election_timeout_ticks: u32) -> bool {
        self.ticks += 1;
        self.ticks >= election_timeout_ticks
    }

    /// Called when the target has caught up. Returns true if `TimeoutNow` must be sent to start the
    /// election.
    pub(crate) fn is_due(&mut self) -> bool {
        !std::mem::replace(&mut self.sent, true)
    }

    /// Sends the message to the target again, because it may have been lost. A second one in the
    /// same term does no harm.
    pub(crate) fn repeat(&mut self) {
        self.sent = false;
    }
}

/// Counts the bytes of the entries that a leader has accepted but not committed yet.
///
/// Only entries of the leader's own term count, each with its own size. So the count returns to
/// zero exactly when all of them are committed, regardless of older entries in the log and of
/// entries that are accepted above the limit.
#[derive(Clone, Eq, PartialEq, Hash, Debug, Default)]
pub(crate) struct Uncommitted {
    bytes: usize,
    entries: VecDeque<(Index, usize)>,
}

impl Uncommitted {
    /// Returns whether an entry of this size may be added. One entry that exceeds the limit by itself
    /// may stand beside others that fill half of it. So a stream of small entries can't block a
    /// large one forever, and a large one doesn't cause the refusal of every small one.
    pub(crate) fn has_room(&self, bytes: usize, bytes_max: usize) -> bool {
        if bytes > bytes_max {
            return self.bytes <= bytes_max / 2;
        }
        if self.bytes <= bytes_max {
            return self.bytes.saturating_add(bytes) <= bytes_max;
        }
        let large = self.entries.iter().map(|(_, bytes)| *bytes).find(|bytes| *bytes > bytes_max);
        large.is_some_and(|large| self.bytes - large + bytes <= bytes_max / 2)
    }

    pub(crate) fn add(&mut self, index: Index, bytes: usize) {
        self.entries.push_back((index, bytes));
        self.bytes += bytes;
    }

    pub(crate) fn on_commit(&mut self, commit: Index) {
        while let Some((_, bytes)) = self.entries.pop_front_if(|(index, _)| *index <= commit) {
            self.bytes -= bytes;
        }
        assert!(!self.entries.is_empty() || self.bytes == 0, "without uncommitted entries, the count is zero");
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}
