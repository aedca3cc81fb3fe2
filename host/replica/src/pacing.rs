//! Lets a busy leader send fewer packets, by delaying the messages that no quorum needs.
//!
//! A packet costs both nodes about as much as five writes, whatever it contains. A write or a read
//! needs only a quorum, so the *fast* voters, just enough for a quorum, get its messages at once.
//! The other peers get theirs together, every few milliseconds. A new commit index waits for the
//! next entries, which contain it. Entries report it only every few milliseconds, so that a
//! follower applies them in large batches.
//!
//! A voter that answers before a fast one in spite of the delay takes its place. So if a fast voter
//! stalls or fails, requests take [`DELAY_US`] longer once. Stale reads and watchers on a busy
//! follower can be twice that time behind, or one heartbeat if later entries do not commit.
//!
//! Invariant: a peer gets its messages in order, except for those that a later one makes
//! unnecessary. To Raft, this is a network with some latency, and a leader that reports its
//! commit index late, which is always safe.

use outboard_raft::{Envelope, Index, Membership, Message, NodeId, Term};
use std::collections::BTreeMap;

/// Maximum time for which a message is delayed, in microseconds.
const DELAY_US: u64 = 4_000;
/// Number of delayed messages to one peer, and their size in bytes, from which they are sent. Both
/// are far below Raft's limits on unacknowledged entries.
const HELD_MAX: usize = 16;
const HELD_BYTES_MAX: usize = 64 << 10;
/// Nothing is delayed before a peer has been sent this many messages without a pause.
const BUSY_MESSAGES: u32 = 32;
/// Time without a message that counts as a pause, in microseconds.
const PAUSE_US: u64 = 20_000;

/// The delayed messages of a node.
#[derive(Default)]
pub struct Pacer {
    term: Term,
    peers: BTreeMap<NodeId, Peer>,
    /// The other voters, beginning with the fast ones: for entries, and for heartbeats, which need
    /// no disk.
    by_entries: Vec<NodeId>,
    by_heartbeats: Vec<NodeId>,
    /// Number of fast voters.
    fast: usize,
}

#[derive(Default)]
struct Peer {
    held: Vec<Envelope>,
    held_bytes: usize,
    /// When the first of `held` must be sent.
    due_us: Option<u64>,
    /// Number of messages since the last pause, and the time of the last one.
    streak: u32,
    last_us: u64,
    /// When entries have last reported the commit index.
    commit_us: u64,
    /// The last entry and the last round of heartbeats that the peer has acknowledged in this term.
    matched: u64,
    read_round: u64,
}

impl Pacer {
    /// Follows changes of the term and the membership.
    pub fn configure(&mut self, own: NodeId, term: Term, membership: &Membership) {
        if std::mem::replace(&mut self.term, term) != term {
            self.peers.clear();
        }
        for voters in [&mut self.by_entries, &mut self.by_heartbeats] {
            voters.retain(|voter| membership.voters.contains(voter));
            for voter in &membership.voters {
                if *voter != own && !voters.contains(voter) {
                    voters.push(*voter);
                }
            }
        }
        self.fast = membership.voters.len() / 2;
        if membership.is_joint() || !membership.voters.contains(&own) {
            // The quorum is another one until the change is complete, so nothing is delayed.
            self.peers.values_mut().for_each(|peer| peer.streak = 0);
        }
    }

    /// Sends a message together with those that are delayed for the same peer, or delays it.
    pub fn send(&mut self, mut envelope: Envelope, now_us: u64, send: impl FnMut(Envelope)) {
        let is_heartbeat = matches!(envelope.message, Message::Heartbeat { .. });
        let voters = if is_heartbeat { &self.by_heartbeats } else { &self.by_entries };
        let is_fast = voters[..self.fast].contains(&envelope.to);
        let peer = self.peers.entry(envelope.to).or_default();
        // A peer that serves linearizable reads needs every commit index at once.
        let serves_reads = matches!(envelope.message, Message::ReadIndexReply { .. });
        peer.streak = if now_us - peer.last_us < PAUSE_US && !serves_reads { peer.streak.saturating_add(1) } else { 0 };
        peer.last_us = now_us;
        if is_fast {
            peer.omit_commit(&mut envelope.message, now_us);
        }
        let message = &envelope.message;
        let can_wait = matches!(message, Message::Commit { .. })
            || !is_fast && matches!(message, Message::Append { .. } | Message::Heartbeat { .. });
        peer.held.retain(|held| !replaces(message, &held.message));
        peer.held_bytes += message.bytes();
        peer.held.push(envelope);
        if can_wait && peer.streak >= BUSY_MESSAGES && peer.held.len() < HELD_MAX && peer.held_bytes < HELD_BYTES_MAX {
            peer.due_us.get_or_insert(now_us + DELAY_US);
        } else {
            peer.release(send);
        }
    }

    /// When [`Pacer::send_due`] has to be called next.
    pub fn due_us(&self) -> Option<u64> {
        self.peers.values().filter_map(|peer| peer.due_us).min()
    }

    /// Sends the messages whose delay is over.
    pub fn send_due(&mut self, now_us: u64, mut send: impl FnMut(Envelope)) {
        for peer in self.peers.values_mut().filter(|peer| peer.due_us.is_some_and(|due_us| due_us <= now_us)) {
            peer.release(&mut send);
        }
    }

    /// Learns from an acknowledgement which voters are fast.
    pub fn on_received(&mut self, envelope: &Envelope) {
        let Some(peer) = self.peers.get_mut(&envelope.from).filter(|_| envelope.term == self.term) else { return };
        let (voters, progress): (_, fn(&Peer) -> u64) = if let Message::AppendAccept { matched } = envelope.message {
            peer.matched = matched.0;
            (&mut self.by_entries, |peer| peer.matched)
        } else if let Message::HeartbeatReply { read_round } = envelope.message {
            peer.read_round = read_round;
            (&mut self.by_heartbeats, |peer| peer.read_round)
        } else {
            return;
        };
        // The sort is stable, so a voter that only catches up stays behind.
        voters.sort_by_key(|voter| std::cmp::Reverse(self.peers.get(voter).map_or(0, progress)));
    }
}

impl Peer {
    /// Leaves the commit index out of new entries if this peer is busy and has got one recently.
    /// Raft sends it a later one when these entries are committed.
    fn omit_commit(&mut self, message: &mut Message, now_us: u64) {
        let Message::Append { entries, commit, .. } = message else { return };
        let has_uncommitted = entries.last().is_some_and(|last| last.index > *commit);
        if has_uncommitted && self.streak >= BUSY_MESSAGES && now_us - self.commit_us < DELAY_US {
            *commit = Index(0);
        } else {
            self.commit_us = now_us;
        }
    }

    fn release(&mut self, send: impl FnMut(Envelope)) {
        self.held.drain(..).for_each(send);
        self.held_bytes = 0;
        self.due_us = None;
    }
}

/// Whether a message makes an earlier one to the same peer unnecessary.
fn replaces(later: &Message, earlier: &Message) -> bool {
    matches!(
        (later, earlier),
        (Message::Append { .. } | Message::Commit { .. } | Message::Heartbeat { .. }, Message::Commit { .. })
            | (Message::Heartbeat { .. }, Message::Heartbeat { .. })
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::{Entry, Payload, Position};

    fn append(after: u64) -> Message {
        Message::Append { prev: Position::new(after, 1), entries: Vec::new(), commit: Index(after) }
    }

    /// Returns what is sent at once.
    fn send(pacer: &mut Pacer, to: u64, message: Message, now_us: u64) -> Vec<Message> {
        let mut sent = Vec::new();
        let envelope = Envelope { from: NodeId(1), to: NodeId(to), term: Term(1), message };
        pacer.send(envelope, now_us, |envelope| sent.push(envelope.message));
        sent
    }

    fn accept(pacer: &mut Pacer, from: u64, matched: u64) {
        let message = Message::AppendAccept { matched: Index(matched) };
        pacer.on_received(&Envelope { from: NodeId(from), to: NodeId(1), term: Term(1), message });
    }

    /// The pacer of n1, which is busy from the next message on.
    fn busy(voters: u64) -> Pacer {
        let mut pacer = Pacer::default();
        pacer.configure(NodeId(1), Term(1), &Membership::of_voters((1..=voters).map(NodeId)));
        for to in 2..=voters {
            (1..BUSY_MESSAGES).for_each(|_| assert_eq!(send(&mut pacer, to, append(1), 0), [append(1)]));
        }
        pacer
    }

    #[test]
    fn a_quorum_gets_entries_at_once_and_the_others_after_the_delay() {
        for (voters, fast) in [(2, 1), (3, 1), (4, 2), (5, 2)] {
            let mut pacer = busy(voters);
            let mut sent: usize = (2..=voters).map(|to| send(&mut pacer, to, append(2), 0).len()).sum();
            pacer.send_due(DELAY_US - 1, |_| sent += 1);
            assert_eq!(sent, fast);
            pacer.send_due(DELAY_US, |_| sent += 1);
            assert_eq!((sent as u64, pacer.due_us()), (voters - 1, None));
        }
    }

    #[test]
    fn a_voter_that_overtakes_a_fast_one_takes_its_place() {
        let mut pacer = busy(3);
        accept(&mut pacer, 2, 5);
        accept(&mut pacer, 3, 5);
        assert_eq!(send(&mut pacer, 3, append(6), 0), []);
        accept(&mut pacer, 3, 6);
        assert_eq!(send(&mut pacer, 3, append(7), 0), [append(6), append(7)]);
        assert_eq!(send(&mut pacer, 2, append(7), 0), []);
    }

    #[test]
    fn entries_replace_a_delayed_commit_index_and_other_messages_take_it_along() {
        let mut pacer = busy(3);
        let commit = || Message::Commit { commit: Index(2) };
        assert_eq!(send(&mut pacer, 2, commit(), 0), []);
        assert_eq!(send(&mut pacer, 2, append(2), 0), [append(2)]);
        assert_eq!(send(&mut pacer, 3, commit(), 0), []);
        assert_eq!(send(&mut pacer, 3, Message::TimeoutNow, 0), [commit(), Message::TimeoutNow]);
    }

    #[test]
    fn a_busy_follower_learns_the_commit_index_once_per_delay_and_after_its_last_entries() {
        let entry = |index, commit| {
            let entries = vec![Entry { index: Index(index), term: Term(1), payload: Payload::Noop }];
            Message::Append { prev: Position::new(index - 1, 1), entries, commit: Index(commit) }
        };
        let mut pacer = busy(3);
        assert_eq!(send(&mut pacer, 2, entry(3, 2), 1), [entry(3, 0)]);
        assert_eq!(send(&mut pacer, 2, entry(4, 3), DELAY_US), [entry(4, 3)]);
        assert_eq!(send(&mut pacer, 2, entry(5, 4), DELAY_US), [entry(5, 0)]);
        assert_eq!(send(&mut pacer, 2, entry(6, 6), DELAY_US), [entry(6, 6)], "no later message would report it");
    }

    #[test]
    fn a_voter_that_answers_only_heartbeats_first_does_not_delay_entries() {
        let mut pacer = busy(3);
        let message = Message::HeartbeatReply { read_round: 1 };
        pacer.on_received(&Envelope { from: NodeId(3), to: NodeId(1), term: Term(1), message });
        assert_eq!(send(&mut pacer, 2, append(2), 0), [append(2)]);
    }

    #[test]
    fn a_read_on_a_follower_does_not_wait_for_a_delayed_commit_index() {
        let mut pacer = busy(3);
        send(&mut pacer, 3, Message::ReadIndexReply { ticket: 1, index: Index(2) }, 0);
        assert_eq!(send(&mut pacer, 3, Message::Commit { commit: Index(2) }, 0).len(), 1);
    }

    #[test]
    fn nothing_is_delayed_after_a_pause_and_never_much() {
        let mut pacer = busy(3);
        assert_eq!((0..HELD_MAX).map(|_| send(&mut pacer, 3, append(2), 0).len()).sum::<usize>(), HELD_MAX);
        assert_eq!(send(&mut pacer, 3, append(2), PAUSE_US), [append(2)]);
    }
}
