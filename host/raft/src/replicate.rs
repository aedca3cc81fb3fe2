//! What the leader knows about the log of one peer, and how it sends entries to that peer.
//!
//! - Probe: the leader does not know where the logs agree, and sends one Append at a time.
//! - Replicate: the leader knows it, and sends Appends without waiting for answers.
//! - Snapshot: the peer needs entries that are no longer in the leader's log. The leader sends no
//!   entries until the snapshot is installed.
//!
//! Invariants: `matched < next`, and `matched` never decreases within a term, unless the peer
//! reports that it lost data (see `suspension`).

use crate::message::Message;
use crate::ready::{LogPurpose, LogRequest, SnapshotRequest};
use crate::shared::Shared;
use crate::suspension::Readmission;
use crate::types::{Config, Entry, Index, NodeId, Position};
use std::collections::VecDeque;

/// What the leader knows about one peer.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) struct Progress {
    pub(crate) state: State,
    /// The logs agree up to this index, and the peer's entries are durable.
    pub(crate) matched: Index,
    /// Index of the next entry to send.
    pub(crate) next: Index,
    pub(crate) inflight: Inflight,
    /// Whether the peer has responded in this term, and since it was last disconnected.
    has_responded: bool,
    /// Ticks since the last message from the peer, or since the leader began to track it.
    ticks_since_heard: u32,
    /// Set if the peer reported that it lost data.
    pub(crate) readmission: Option<Readmission>,
    /// How well a learner that is to become a voter keeps up.
    catch_up: CatchUp,
    /// The highest commit index that was sent to the peer.
    pub(crate) commit_sent: Index,
    /// The newest round of heartbeats for reads that the peer has confirmed.
    pub(crate) round: u64,
    /// Ticks since the peer last acknowledged something, while Appends or a snapshot wait for it.
    unacked_ticks: u32,
}

/// Decides whether a learner has caught up. It has kept up for one round if, at a heartbeat, it has
/// all entries that the log had at the previous heartbeat.
#[derive(Clone, Eq, PartialEq, Hash, Debug, Default)]
struct CatchUp {
    rounds: u32,
    /// The last index of the log at the last heartbeat.
    target: Index,
}

/// Number of consecutive rounds after which a learner can become a voter (thesis, section 4.2.1).
const CATCH_UP_ROUNDS: u32 = 3;

/// How the leader sends entries to a peer.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) enum State {
    /// One Append was sent if `paused`. The next one waits for an answer to it or to a heartbeat.
    Probe {
        paused: bool,
    },
    Replicate,
    Snapshot(SnapshotStatus),
}

/// The state of a snapshot transfer.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) enum SnapshotStatus {
    /// The owner sends the snapshot and will report the end.
    Streaming,
    /// The peer has received the snapshot. Every few heartbeats, the leader asks whether the peer's
    /// log reaches `at`. The peer does not answer during the installation. Afterwards it accepts;
    /// if it crashed before the end, it rejects.
    Installing { at: Position },
    /// The transfer failed. The leader asks for another one after an election timeout.
    Failed { ticks: u32 },
}

impl Progress {
    pub(crate) fn new(next: Index, config: &Config) -> Progress {
        assert!(next > Index(0), "the index of the next entry is not zero");
        Progress {
            state: State::Probe { paused: false },
            matched: Index(0),
            next,
            inflight: Inflight::new(config.inflight_messages_max, config.inflight_bytes_max),
            has_responded: false,
            ticks_since_heard: 0,
            readmission: None,
            catch_up: CatchUp::default(),
            commit_sent: Index(0),
            round: 0,
            unacked_ticks: 0,
        }
    }

    /// Advances the clock by one tick. Retries a failed snapshot after an election timeout.
    pub(crate) fn tick(&mut self, election_timeout_ticks: u32) {
        self.ticks_since_heard = self.ticks_since_heard.saturating_add(1);
        if !self.inflight.is_empty() || self.installing().is_some() {
            self.unacked_ticks = self.unacked_ticks.saturating_add(1);
        }
        if let State::Snapshot(SnapshotStatus::Failed { ticks }) = &mut self.state {
            *ticks += 1;
            if *ticks >= election_timeout_ticks {
                self.probe_from(self.matched.next());
            }
        }
    }

    /// Returns the position of the snapshot that the peer has received but not yet installed, as
    /// far as the leader knows.
    pub(crate) fn installing(&self) -> Option<Position> {
        match self.state {
            State::Snapshot(SnapshotStatus::Installing { at }) => Some(at),
            State::Snapshot(SnapshotStatus::Streaming | SnapshotStatus::Failed { .. })
            | State::Probe { .. }
            | State::Replicate => None,
        }
    }

    pub(crate) fn canonicalize_time(&mut self) {
        self.ticks_since_heard = 0;
        self.unacked_ticks = 0;
    }

    pub(crate) fn on_heard(&mut self) {
        self.has_responded = true;
        self.ticks_since_heard = 0;
    }

    pub(crate) fn on_disconnected(&mut self) {
        self.has_responded = false;
    }

    /// Returns whether the peer has responded within an election timeout.
    pub(crate) fn is_live(&self, election_timeout_ticks: u32) -> bool {
        self.has_responded && self.may_be_live(election_timeout_ticks)
    }

    /// Like [`Progress::is_live`], but a new peer gets an election timeout to send its first
    /// message.
    pub(crate) fn may_be_live(&self, election_timeout_ticks: u32) -> bool {
        self.ticks_since_heard <= election_timeout_ticks
    }

    /// Returns whether the peer lost data and must not be counted.
    pub(crate) fn is_suspended(&self) -> bool {
        self.readmission.is_some_and(|readmission| !readmission.done)
    }

    /// Returns whether the peer rejects entries until it has installed a snapshot.
    pub(crate) fn needs_snapshot(&self) -> bool {
        self.readmission.is_some_and(|readmission| readmission.needs_snapshot)
    }

    /// Handles the report that the peer lost data: its earlier acknowledgements are no longer
    /// valid.
    pub(crate) fn on_loss(&mut self, readmission: Readmission, next: Index) {
        self.readmission = Some(readmission);
        self.matched = Index(0);
        self.round = 0;
        if self.state == State::Snapshot(SnapshotStatus::Streaming) {
            // The owner reports the end of the transfer.
            self.next = next;
        } else {
            self.probe_from(next);
        }
    }

    /// Measures at each heartbeat whether a learner keeps up. The log ends at `last`.
    pub(crate) fn measure(&mut self, last: Index) {
        let is_current = self.state == State::Replicate && self.matched >= self.catch_up.target;
        let rounds = if is_current { self.catch_up.rounds.saturating_add(1).min(CATCH_UP_ROUNDS) } else { 0 };
        // The first heartbeat only sets the target.
        let rounds = if self.catch_up.target == Index(0) { 0 } else { rounds };
        self.catch_up = CatchUp { rounds, target: last };
    }

    pub(crate) fn is_caught_up(&self) -> bool {
        self.catch_up.rounds >= CATCH_UP_ROUNDS && !self.is_suspended()
    }

    /// Handles an acknowledgement of everything up to `matched`. The leader's log begins at `base`.
    pub(crate) fn on_accept(&mut self, matched: Index, base: Index) {
        if matched < self.matched {
            return;
        }
        self.unacked_ticks = 0;
        self.matched = matched;
        self.next = self.next.max(matched.next());
        self.inflight.free_to(matched);
        // After the installation the leader stops waiting, even if its log now begins after the
        // snapshot. In that case it starts to send the next snapshot.
        let is_installed = self.installing().is_some_and(|at| matched >= at.index);
        match self.state {
            State::Probe { .. } => self.replicate(),
            // The peer has caught up with the start of the log again, by whatever means.
            State::Snapshot(_) if is_installed || matched >= base => self.replicate(),
            State::Replicate | State::Snapshot(_) => {}
        }
        self.check();
    }

    /// Handles a rejection: the peer lacks the entry at `prev`. `agree` is the leader's best guess
    /// where the logs agree. Returns false if the rejection is outdated.
    pub(crate) fn on_reject(&mut self, prev: Index, agree: Option<Position>) -> bool {
        let current = match self.state {
            State::Probe { .. } => prev == self.next.previous(),
            State::Replicate => true,
            // The peer lost the snapshot that it had received.
            State::Snapshot(_) => self.installing().is_some_and(|at| prev == at.index),
        };
        if !current || prev <= self.matched {
            return false;
        }
        let guess = agree.map_or(Index(1), |agree| agree.index.next());
        self.probe_from(guess.min(prev));
        true
    }

    /// Handles the answer to a heartbeat. Returns true if the peer has not acknowledged Appends or
    /// a snapshot for so long that the leader has to ask for the end of its log.
    pub(crate) fn on_heartbeat_reply(&mut self, round: u64, heartbeat_ticks: u32) -> bool {
        self.round = self.round.max(round);
        if let State::Probe { paused } = &mut self.state {
            *paused = false;
        }
        let waits = self.state == State::Replicate || self.installing().is_some();
        let overdue = waits && self.unacked_ticks > heartbeat_ticks;
        if overdue {
            self.unacked_ticks = 0;
        }
        overdue
    }

    /// Handles a lost connection: Appends in transit are probably lost. A snapshot needs no action
    /// here, because the owner reports the end of the transfer, and the leader keeps asking a peer
    /// that installs one.
    pub(crate) fn on_unreachable(&mut self) {
        if self.state == State::Replicate {
            self.probe_from(self.matched.next());
        }
    }

    /// Handles the end of a snapshot transfer. The peer may have acknowledged the snapshot before.
    pub(crate) fn on_snapshot_sent(&mut self, at: Position, ok: bool) {
        if self.state != State::Snapshot(SnapshotStatus::Streaming) {
            return;
        }
        if self.matched >= at.index {
            return self.replicate();
        }
        self.state =
            State::Snapshot(if ok { SnapshotStatus::Installing { at } } else { SnapshotStatus::Failed { ticks: 0 } });
    }

    /// Records that an Append with the last index `last` was sent.
    pub(crate) fn on_send(&mut self, last: Index, bytes: usize) {
        match &mut self.state {
            State::Probe { paused } => *paused = true,
            State::Replicate => {
                if last >= self.next {
                    self.inflight.add(last, bytes);
                    self.next = last.next();
                }
            }
            State::Snapshot(_) => panic!("no entries are sent during a snapshot transfer"),
        }
    }

    /// Stops sending until the peer responds.
    pub(crate) fn pause(&mut self) {
        self.probe_from(self.matched.next());
        self.state = State::Probe { paused: true };
    }

    pub(crate) fn await_snapshot(&mut self) {
        self.clear();
        self.state = State::Snapshot(SnapshotStatus::Streaming);
    }

    fn probe_from(&mut self, next: Index) {
        self.clear();
        self.state = State::Probe { paused: false };
        self.next = next.max(self.matched.next());
        self.check();
    }

    fn replicate(&mut self) {
        self.clear();
        self.state = State::Replicate;
        self.next = self.matched.next();
    }

    fn clear(&mut self) {
        self.inflight.clear();
        self.unacked_ticks = 0;
    }

    fn check(&self) {
        assert!(self.matched < self.next, "entries that the peer has acknowledged are not sent again");
    }
}

/// The Appends in transit to one peer. Their number and size are limited, and the peer's
/// acknowledgements free them in order.
///
/// Invariant: `bytes` is the sum over all messages in the window, and zero if it is empty. Tests:
/// `src/tests/inflight.rs` compares the window with a simple list.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) struct Inflight {
    messages_max: usize,
    bytes_max: usize,
    bytes: usize,
    /// The last index and the size in bytes of each message, in ascending order.
    waiting: VecDeque<(Index, usize)>,
}

impl Inflight {
    pub(crate) fn new(messages_max: usize, bytes_max: usize) -> Inflight {
        Inflight { messages_max: messages_max.max(1), bytes_max: bytes_max.max(1), bytes: 0, waiting: VecDeque::new() }
    }

    /// Returns whether no more messages may be sent. The last message may exceed the byte limit, so
    /// that a message larger than the limit can be sent too.
    pub(crate) fn is_full(&self) -> bool {
        self.waiting.len() >= self.messages_max || self.bytes >= self.bytes_max
    }

    pub(crate) fn add(&mut self, last: Index, bytes: usize) {
        assert!(!self.is_full(), "no message is added to a full window");
        assert!(self.waiting.back().is_none_or(|(back, _)| *back < last), "messages in transit have ascending indexes");
        self.waiting.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// Frees the messages that the peer has acknowledged with `matched`.
    pub(crate) fn free_to(&mut self, matched: Index) {
        while let Some((last, bytes)) = self.waiting.front().copied()
            && last <= matched
        {
            self.waiting.pop_front();
            self.bytes -= bytes;
        }
        assert!(!self.waiting.is_empty() || self.bytes == 0, "an empty window holds no bytes");
    }

    pub(crate) fn clear(&mut self) {
        self.waiting.clear();
        self.bytes = 0;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn messages(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Sends everything that the state of the peer and the limits allow.
pub(crate) fn send(shared: &mut Shared, to: NodeId, peer: &mut Progress) {
    match peer.state {
        State::Probe { paused: false } if peer.needs_snapshot() => request_snapshot(shared, to, peer),
        State::Probe { paused: false } => send_probe(shared, to, peer),
        State::Replicate => send_entries(shared, to, peer),
        State::Probe { paused: true } | State::Snapshot(_) => {}
    }
    send_commit(shared, to, peer);
}

/// Asks the peer whether it has the entries, or the snapshot, that were sent to it. Does not send
/// them again.
pub(crate) fn request_ack(shared: &mut Shared, to: NodeId, peer: &mut Progress) {
    if let Some(prev) = peer.installing() {
        return shared.send(to, Message::Append { prev, entries: Vec::new(), commit: shared.commit });
    }
    match position(shared, peer.next.previous()) {
        Some(prev) => send_append(shared, to, peer, prev, Vec::new()),
        None => request_snapshot(shared, to, peer),
    }
}

/// Sends entries that were read from disk, if they are still the next ones that the peer needs.
pub(crate) fn on_read(shared: &mut Shared, to: NodeId, peer: &mut Progress, entries: Vec<Entry>) {
    if peer.state != State::Replicate || peer.inflight.is_full() {
        return;
    }
    let Some(first) = entries.first() else {
        // The entries are gone. The next message from the peer will show what it needs.
        return peer.pause();
    };
    let current = first.index == peer.next && entries.iter().all(|entry| shared.log.contains(entry.position()));
    let follows = entries.windows(2).all(|pair| pair[1].index == pair[0].index.next());
    if let Some(prev) = position(shared, peer.next.previous())
        && current
        && follows
    {
        send_append(shared, to, peer, prev, entries);
    }
}

/// Sends one Append to find where the logs agree. It includes the next entries if they are in
/// memory, because the guess is usually right.
fn send_probe(shared: &mut Shared, to: NodeId, peer: &mut Progress) {
    let Some(prev) = position(shared, peer.next.previous()) else {
        return request_snapshot(shared, to, peer);
    };
    let entries = if shared.paused.contains(&to) { None } else { next_entries(shared, peer.next) };
    send_append(shared, to, peer, prev, entries.unwrap_or_default());
}

fn send_entries(shared: &mut Shared, to: NodeId, peer: &mut Progress) {
    while peer.next <= shared.log.last().index && !peer.inflight.is_full() {
        let Some(prev) = position(shared, peer.next.previous()) else {
            return request_snapshot(shared, to, peer);
        };
        if shared.paused.contains(&to) {
            return;
        }
        let Some(entries) = next_entries(shared, peer.next) else {
            let last_on_disk = shared.log.window_first().previous();
            let bytes_max = shared.config.append_bytes_max;
            let purpose = LogPurpose::Peer(to);
            return shared.request_read(LogRequest { purpose, from: peer.next, to: last_on_disk, bytes_max });
        };
        send_append(shared, to, peer, prev, entries);
    }
}

/// Sends the new commit index to a peer that already has the committed entries. Otherwise it would
/// have to wait for the next heartbeat. While Appends are in transit, the next one will include it.
fn send_commit(shared: &mut Shared, to: NodeId, peer: &mut Progress) {
    let commit = shared.commit.min(peer.matched);
    if peer.state == State::Replicate && peer.inflight.is_empty() && commit > peer.commit_sent {
        peer.commit_sent = commit;
        shared.send(to, Message::Commit { commit });
    }
}

/// Asks the owner to send a snapshot. If the peer is unreachable, this waits until the peer
/// responds.
fn request_snapshot(shared: &mut Shared, to: NodeId, peer: &mut Progress) {
    if !peer.is_live(shared.config.election_timeout_ticks) {
        return peer.pause();
    }
    peer.await_snapshot();
    shared.next_ready.snapshots.push(SnapshotRequest { to, term: shared.term });
}

fn send_append(shared: &mut Shared, to: NodeId, peer: &mut Progress, prev: Position, entries: Vec<Entry>) {
    let last = entries.last().map_or(prev.index, |entry| entry.index);
    peer.on_send(last, entries.iter().map(Entry::bytes).sum());
    peer.commit_sent = peer.commit_sent.max(shared.commit.min(last));
    shared.send(to, Message::Append { prev, entries, commit: shared.commit });
}

/// Returns the next entries to send, or `None` if there are none or they are not in memory.
fn next_entries(shared: &Shared, next: Index) -> Option<Vec<Entry>> {
    let last = shared.log.last().index;
    if next > last {
        return None;
    }
    shared.log.slice(next, last, shared.config.append_bytes_max)
}

fn position(shared: &Shared, index: Index) -> Option<Position> {
    shared.log.term_at(index).map(|term| Position { index, term })
}
