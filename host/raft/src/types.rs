//! The basic types of the protocol: ids, terms, positions, entries and configuration.
//!
//! They are plain data. The same values are stored in the log on disk and sent between nodes.

use crate::membership::Membership;
use std::fmt;
use std::sync::Arc;

/// Id of a node, unique within a cluster forever. Do not use the id of a removed node again.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug, Default)]
pub struct NodeId(pub u64);

/// Number of an election. A term has at most one leader.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug, Default)]
pub struct Term(pub u64);

/// Index of an entry in the log. The first entry has index 1; 0 is the position before it.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug, Default)]
pub struct Index(pub u64);

/// The index and term of an entry, which identify it. Two logs with an entry at the same position
/// have the same entries up to there.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug, Default)]
pub struct Position {
    /// Index in the log.
    pub index: Index,
    /// Term of the leader that first appended the entry.
    pub term: Term,
}

/// One entry of the log. Cloning an entry with a command only increases a reference count.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub struct Entry {
    /// Index in the log.
    pub index: Index,
    /// Term of the leader that first appended the entry.
    pub term: Term,
    /// The content.
    pub payload: Payload,
}

/// The content of an entry.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub enum Payload {
    /// The empty entry with which a leader begins its term. When it commits, all earlier entries
    /// are committed too.
    Noop,
    /// Data of the owner, which the core does not interpret.
    Command(Arc<[u8]>),
    /// A new membership, in force as soon as the entry is appended. It is boxed to keep all other
    /// entries small.
    Membership(Box<Membership>),
}

/// The state that a node must keep across a crash in addition to its log, always written as a
/// whole. The commit index is not included: after a restart it begins at the applied index of the
/// store, and the next leader sends the rest.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug, Default)]
pub struct HardState {
    /// The newest term that this node has seen.
    pub term: Term,
    /// The node that it voted for in that term.
    pub vote: Option<NodeId>,
}

/// The limits and timeouts of a node. All nodes of a cluster should have the same timeouts.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub struct Config {
    /// A follower that hears no leader for this many ticks, plus a random number of ticks up to the
    /// same amount, asks for votes. A leader that hears no quorum for this many ticks steps down.
    /// Must be greater than `heartbeat_ticks`.
    pub election_timeout_ticks: u32,
    /// Ticks between two heartbeats of a leader. Must not be zero, and should be well below the
    /// election timeout.
    pub heartbeat_ticks: u32,
    /// Maximum size of the entries in one Append, and of those read from disk for a peer at once,
    /// in bytes. A single larger entry is still sent, alone.
    pub append_bytes_max: usize,
    /// Maximum number of unacknowledged Appends per peer.
    pub inflight_messages_max: usize,
    /// Maximum size of the unacknowledged Appends per peer, in bytes. The last one may exceed it.
    pub inflight_bytes_max: usize,
    /// Maximum size of the entries that a leader has accepted but not committed yet, in bytes.
    /// Beyond it, the leader refuses proposals. One entry that is larger than this is accepted in
    /// addition, beside others of half this size.
    pub uncommitted_bytes_max: usize,
    /// Size of the applied entries to keep in memory for followers that lag a little, in bytes.
    pub cache_bytes_max: usize,
    /// Maximum size of the committed entries in one [`Ready`](crate::Ready), in bytes. A single
    /// larger entry is still returned, alone.
    pub apply_bytes_max: usize,
    /// A leader tries to transfer leadership if its disk has finished no write for this many ticks
    /// although some are waiting. It tries again after every further period of this length.
    pub stall_ticks_max: u32,
    /// Seed for random timeouts and for the ids of read requests. It must differ between nodes and
    /// between restarts of a node, so that an answer to a request from before a restart can't match
    /// a later one.
    pub seed: u64,
}

impl Default for Config {
    fn default() -> Self {
        const MIB: usize = 1 << 20;
        Config {
            election_timeout_ticks: 10,
            heartbeat_ticks: 2,
            append_bytes_max: MIB,
            inflight_messages_max: 64,
            inflight_bytes_max: 16 * MIB,
            uncommitted_bytes_max: 64 * MIB,
            cache_bytes_max: 32 * MIB,
            apply_bytes_max: 4 * MIB,
            stall_ticks_max: 20,
            seed: 0,
        }
    }
}

/// Size that every entry counts in addition to its content, in bytes: its header in memory and on
/// the wire.
pub const ENTRY_OVERHEAD_BYTES: usize = 48;

impl Entry {
    /// Returns the position of the entry.
    pub fn position(&self) -> Position {
        Position { index: self.index, term: self.term }
    }

    /// Returns the size that the entry counts towards the limits in [`Config`], in bytes. It is
    /// never zero, so that empty entries are limited too.
    pub fn bytes(&self) -> usize {
        ENTRY_OVERHEAD_BYTES
            + match &self.payload {
                Payload::Noop => 0,
                Payload::Command(command) => command.len(),
                Payload::Membership(membership) => membership.bytes(),
            }
    }
}

impl Index {
    /// Returns the next index.
    pub fn next(self) -> Index {
        Index(self.0.saturating_add(1))
    }

    /// Returns the previous index; for 0 this is 0.
    pub fn previous(self) -> Index {
        Index(self.0.saturating_sub(1))
    }
}

impl Term {
    /// Returns the next term.
    pub fn next(self) -> Term {
        Term(self.0 + 1)
    }
}

impl Position {
    /// The position before the first entry.
    pub const ZERO: Position = Position { index: Index(0), term: Term(0) };

    /// Creates a position from plain numbers.
    pub fn new(index: u64, term: u64) -> Position {
        Position { index: Index(index), term: Term(term) }
    }

    /// Returns whether a log that ends here is at least as up to date as one that ends at `other`
    /// (paper, section 5.4.1).
    pub fn up_to_date_with(self, other: Position) -> bool {
        (self.term, self.index) >= (other.term, other.index)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// The role of a node.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum RoleKind {
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks for pre-votes: whether it would win an election.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Leads the current term.
    Leader,
}

/// The reason why a request was refused. A refused request has no effect.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub enum RaftError {
    /// This node is not the leader.
    NotLeader {
        /// The leader, if this node knows it.
        leader: Option<NodeId>,
    },
    /// A limit is reached. Retry after entries have committed or reads have been answered.
    Overloaded,
    /// A leadership transfer is in progress. Retry when it has ended.
    Transferring,
    /// An earlier change of the membership, or the leader's first entry, has not committed yet.
    MembershipBusy,
    /// The change of the membership could make the cluster unavailable now, with the reason.
    /// [`Raft::force_membership`](crate::Raft::force_membership) skips this check.
    AtRisk(&'static str),
    /// The request is invalid in the current state of the cluster, with the reason. A retry does
    /// not help.
    Rejected(&'static str),
}

/// What the leader knows about a peer.
#[non_exhaustive]
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub struct PeerProgress {
    /// Id of the peer.
    pub id: NodeId,
    /// Whether the peer has a vote.
    pub voter: bool,
    /// How the leader sends entries to the peer.
    pub state: PeerState,
    /// The logs agree up to this index, and the peer's entries are durable.
    pub matched: Index,
    /// Index of the next entry to send.
    pub next: Index,
    /// Number of Appends that the peer has not acknowledged yet.
    pub inflight_messages: usize,
    /// Size of these Appends, in bytes.
    pub inflight_bytes: usize,
    /// Whether the peer has responded within the last election timeout.
    pub is_live: bool,
    /// The same as `is_live`.
    #[deprecated(note = "use `is_live`")]
    pub heard: bool,
    /// Whether the peer lost data and must not be counted until it is readmitted.
    pub suspended: bool,
    /// Whether a learner that is to become a voter has caught up.
    pub caught_up: bool,
}

/// How the leader sends entries to a peer.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum PeerState {
    /// One Append at a time, to find where the logs agree.
    Probe,
    /// Continuously, without waiting for answers.
    Replicate,
    /// The peer needs a snapshot first.
    Snapshot,
}

impl fmt::Display for RoleKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RoleKind::Follower => "follower",
            RoleKind::PreCandidate => "pre-candidate",
            RoleKind::Candidate => "candidate",
            RoleKind::Leader => "leader",
        })
    }
}

impl fmt::Display for PeerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PeerState::Probe => "probe",
            PeerState::Replicate => "replicate",
            PeerState::Snapshot => "snapshot",
        })
    }
}

impl fmt::Display for RaftError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RaftError::NotLeader { leader: Some(leader) } => write!(f, "this node is not the leader; {leader} is"),
            RaftError::NotLeader { leader: None } => write!(f, "this node is not the leader, and knows of none"),
            RaftError::Overloaded => write!(f, "too many requests are waiting; try again later"),
            RaftError::Transferring => write!(f, "a leadership transfer is in progress; try again later"),
            RaftError::MembershipBusy => write!(
                f,
                "an earlier membership change, or the leader's first entry, has not committed yet; try again later"
            ),
            RaftError::AtRisk(reason) | RaftError::Rejected(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for RaftError {}
