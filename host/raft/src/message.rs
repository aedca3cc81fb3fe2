//! The messages between nodes.
//!
//! The network may drop, repeat and reorder messages. So each message can be handled with nothing
//! but its content and the receiver's state. The term of an envelope is always the current term of
//! its sender. That includes a pre-vote: the term that it proposes is in the message itself, so
//! that no node adopts a term that no node has entered.

use crate::types::{Entry, Index, NodeId, Position, Term};
use std::fmt;

/// A message with its sender, receiver and term.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub struct Envelope {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The sender's term when it wrote the message.
    pub term: Term,
    /// The content.
    pub message: Message,
}

/// The content of a message between nodes.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub enum Message {
    /// Asks whether the receiver would vote for the sender in `next_term`. This is not a vote,
    /// and no term changes.
    PreVote {
        /// The term of the possible election.
        next_term: Term,
        /// The position of the last entry in the sender's log.
        last: Position,
    },
    /// Answers a `PreVote`. If it is refused because the sender's term is outdated, the envelope
    /// has the newer term.
    PreVoteReply {
        /// Copied from the request.
        next_term: Term,
        /// Whether the node would grant the vote.
        granted: bool,
    },
    /// Asks for a vote in the term of the envelope. Sent only when the sender's vote for itself is
    /// durable.
    Vote {
        /// The position of the last entry in the sender's log.
        last: Position,
        /// True if the leader asked for this election. Then the receiver must not refuse because of
        /// its live leader.
        transfer: bool,
    },
    /// Answers a `Vote`. A granted vote is sent only when it is durable.
    VoteReply {
        /// Whether the receiver gets the vote.
        granted: bool,
    },
    /// Sends the entries that follow `prev`. Without entries, it asks whether the logs agree at
    /// `prev`.
    Append {
        /// The position before the first entry.
        prev: Position,
        /// Consecutive entries.
        entries: Vec<Entry>,
        /// The leader's commit index, or a lower one. The receiver uses it only up to the last of
        /// these entries.
        commit: Index,
    },
    /// Acknowledges an `Append`: the logs agree up to `matched`, and the entries are durable. Sent
    /// only after the write.
    AppendAccept {
        /// The last index of the acknowledged `Append`, not of the whole log.
        matched: Index,
    },
    /// Rejects an `Append`: the sender's log has no entry at `prev`, or an entry of another term.
    AppendReject {
        /// The index of `prev` in the rejected `Append`, to recognise an outdated rejection.
        prev: Index,
        /// The last position at which the logs could agree: within the sender's log, and with a
        /// term not above that of `prev`.
        hint: Position,
    },
    /// Shows that the leader is alive.
    Heartbeat {
        /// The leader's commit index, but at most the last index that the receiver has
        /// acknowledged.
        commit: Index,
        /// The newest round of heartbeats that confirms leadership for reads.
        read_round: u64,
    },
    /// Answers a `Heartbeat`.
    HeartbeatReply {
        /// Copied from the heartbeat.
        read_round: u64,
    },
    /// Reports that the commit index has advanced, unless entries in transit already report it.
    /// It is not answered; if it is lost, the next heartbeat repeats it.
    Commit {
        /// As in a `Heartbeat`.
        commit: Index,
    },
    /// Rejects a message of an older term. The envelope contains the current term. This helps a
    /// node that is alone in a newer term: the leader learns of that term and steps down.
    StaleTerm,
    /// Asks the receiver to stand for election at once, to transfer leadership to it.
    TimeoutNow,
    /// Tells the receiver that it was removed: a committed membership does not include it.
    Removed {
        /// The index of that membership. It is ignored if the receiver knows a newer one.
        at: Index,
    },
    /// Answers an `Append` or `Heartbeat` while the sender is suspended: it lost data and must not
    /// be counted. See `suspension.rs`.
    Suspended {
        /// Identifies the loss. It is greater than the numbers of earlier losses of the same node.
        loss_id: u64,
        /// True if the term and the vote are lost too. Then the node can only be readmitted after
        /// an entry commits without it.
        fence: bool,
        /// True if the sender accepts no entries until it has installed a snapshot.
        needs_snapshot: bool,
        /// As in an `AppendAccept`; `None` in the answer to a heartbeat.
        matched: Option<Index>,
    },
    /// Readmits the receiver as soon as its log reaches `upto`.
    Readmitted {
        /// Copied from the `Suspended` message.
        loss_id: u64,
        /// An index in this leader's log.
        upto: Index,
    },
    /// Asks the leader which index a linearizable read has to wait for. One request covers all
    /// reads that are waiting at the sender.
    ReadIndex {
        /// Identifies the request; never reused.
        ticket: u64,
    },
    /// Answers a `ReadIndex`, after a quorum has confirmed the leader.
    ReadIndexReply {
        /// Copied from the request.
        ticket: u64,
        /// The index that the store must have applied before the reads are served.
        index: Index,
    },
}

impl Message {
    /// Returns the size that counts towards limits, in bytes: that of the entries.
    pub fn bytes(&self) -> usize {
        match self {
            Message::Append { entries, .. } => entries.iter().map(Entry::bytes).sum(),
            Message::PreVote { .. }
            | Message::PreVoteReply { .. }
            | Message::Vote { .. }
            | Message::VoteReply { .. }
            | Message::AppendAccept { .. }
            | Message::AppendReject { .. }
            | Message::Heartbeat { .. }
            | Message::HeartbeatReply { .. }
            | Message::Commit { .. }
            | Message::StaleTerm
            | Message::TimeoutNow
            | Message::Removed { .. }
            | Message::Suspended { .. }
            | Message::Readmitted { .. }
            | Message::ReadIndex { .. }
            | Message::ReadIndexReply { .. } => 0,
        }
    }
}

impl fmt::Display for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} -> {} t{} {}", self.from, self.to, self.term, self.message)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::PreVote { next_term, last } => write!(f, "PreVote next_term={next_term} last={last}"),
            Message::PreVoteReply { next_term, granted } => {
                write!(f, "PreVoteReply next_term={next_term} {}", yes_no(*granted))
            }
            Message::Vote { last, transfer } => {
                write!(f, "Vote last={last}{}", if *transfer { " transfer" } else { "" })
            }
            Message::VoteReply { granted } => write!(f, "VoteReply {}", yes_no(*granted)),
            Message::Append { prev, entries, commit } => {
                write!(f, "Append prev={prev} {} commit={commit}", Entries(entries))
            }
            Message::AppendAccept { matched } => write!(f, "AppendAccept matched={matched}"),
            Message::AppendReject { prev, hint } => write!(f, "AppendReject prev={prev} hint={hint}"),
            Message::Heartbeat { commit, read_round } => write!(f, "Heartbeat commit={commit} round={read_round}"),
            Message::HeartbeatReply { read_round } => write!(f, "HeartbeatReply round={read_round}"),
            Message::Commit { commit } => write!(f, "Commit commit={commit}"),
            Message::StaleTerm => write!(f, "StaleTerm"),
            Message::TimeoutNow => write!(f, "TimeoutNow"),
            Message::Removed { at } => write!(f, "Removed at={at}"),
            Message::Suspended { loss_id, fence, needs_snapshot, matched } => {
                let fence = if *fence { " fence" } else { "" };
                let snapshot = if *needs_snapshot { " needs-snapshot" } else { "" };
                let matched = matched.map_or(String::new(), |matched| format!(" matched={matched}"));
                write!(f, "Suspended loss_id={loss_id}{matched}{fence}{snapshot}")
            }
            Message::Readmitted { loss_id, upto } => write!(f, "Readmitted loss_id={loss_id} upto={upto}"),
            Message::ReadIndex { ticket } => write!(f, "ReadIndex ticket={ticket:x}"),
            Message::ReadIndexReply { ticket, index } => write!(f, "ReadIndexReply ticket={ticket:x} index={index}"),
        }
    }
}

fn yes_no(granted: bool) -> &'static str {
    if granted { "granted" } else { "refused" }
}

/// Shows a range of entries in short form: `[]`, `[7@2]` or `[7@2..9@3]`.
pub(crate) struct Entries<'a>(pub(crate) &'a [Entry]);

impl fmt::Display for Entries<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            [] => write!(f, "[]"),
            [only] => write!(f, "[{}]", only.position()),
            [first, .., last] => write!(f, "[{}..{}]", first.position(), last.position()),
        }
    }
}
