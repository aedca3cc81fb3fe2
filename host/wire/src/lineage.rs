//! What nodes tell each other about their histories, so that an old copy of a node notices that it
//! is one.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An entry of the log, identified by its index and its term.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct EntryId {
    /// The index.
    pub index: u64,
    /// The term.
    pub term: u64,
}

impl From<outboard_raft::Position> for EntryId {
    fn from(position: outboard_raft::Position) -> EntryId {
        EntryId { index: position.index.0, term: position.term.0 }
    }
}

impl From<EntryId> for outboard_raft::Position {
    fn from(entry: EntryId) -> outboard_raft::Position {
        outboard_raft::Position::new(entry.index, entry.term)
    }
}

/// The first entry of a term, or its first command. A copy of a disk forks the history with a new leader, but
/// both sides may give that leader the same term. Their first commands still differ, at least in their time.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Milestone {
    /// The index of the entry.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// The XXH3 hash of its command, if it has one.
    pub command: Option<u64>,
}

/// How far a node has seen the others get.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Sightings {
    /// The last entry that each node has applied, by the number of the node. A node that lacks its entry
    /// later is an old copy.
    pub applied: BTreeMap<u64, EntryId>,
    /// Up to this index, no old copy can destroy this node's entries.
    pub safe: Option<outboard_raft::Index>,
}

/// The end of a node's log, committed or not.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct LogEnd {
    /// The last entry that the node has, or had before its log was damaged.
    pub last: EntryId,
    /// The voters according to that log.
    pub voters: Vec<u64>,
}

/// How far the history of the sender reaches. It is sent on each new connection, and every second.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct LineageReport {
    /// The last entry that the sender has applied. Every later leader has it.
    pub applied: EntryId,
    /// The last milestone up to `applied`.
    pub milestone: Option<Milestone>,
    /// How often the members have changed up to `applied`. It never falls within one history.
    pub member_changes: u64,
    /// The voters at `applied`.
    pub voters: Vec<u64>,
    /// The sender's log, unless that is lost without a trace.
    pub log: Option<LogEnd>,
    /// The receiver's entry in the sender's [`Sightings`].
    pub sighting: Option<EntryId>,
    /// What the sender makes of the receiver's last report.
    pub yours: Comparison,
    /// Whether a promoted standby has taken the place of the sender's cluster.
    pub is_superseded: bool,
}

/// How the history of a peer compares with that of this node.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum Comparison {
    /// The peer has not reported on the current connection.
    Unheard,
    /// Nothing shows that the two histories differ.
    Compatible,
    /// The two have committed different entries.
    Forked,
}
