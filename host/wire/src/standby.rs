//! Standby nodes: learners in another region, which can take the place of the voters.

use crate::lineage::EntryId;
use serde::{Deserialize, Serialize};

/// A request to one node. It needs no leader.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum StandbyRequest {
    /// Returns a [`StandbyReport`].
    Report,
    /// Lets the node restart with another history. The response comes before the restart.
    Order(HistoryOrder),
}

/// How a node gets from its history to another one.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HistoryOrder {
    /// It continues its own log with a new history.
    Promote(Promotion),
    /// It gives up its data, and gets that of the cluster.
    Rejoin(Rejoining),
}

/// The beginning of a new history. All standbys whose logs end at `last` get the same state from it.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Promotion {
    /// The incarnation of the new cluster.
    pub incarnation: u64,
    /// The last entry of the old history.
    pub last: EntryId,
    /// The entry with the new membership.
    pub first: EntryId,
    /// The new voters. All other members become learners.
    pub voters: Vec<u64>,
}

/// The terms on which a node gives up its data.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Rejoining {
    /// The incarnation of the cluster.
    pub incarnation: u64,
    /// Whether the node first saves its data as a backup, because it may have writes that the
    /// cluster lacks.
    pub saves_data: bool,
    /// Whether the node may vote before it has the cluster's data, because no promise of it can
    /// matter.
    pub may_vote: bool,
}

/// What one node knows about itself and the standbys.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct StandbyReport {
    /// The node id.
    pub node: u64,
    /// The incarnation of its cluster, which rises with each recovery and promotion.
    pub incarnation: u64,
    /// Whether a promoted standby has taken the place of its cluster.
    pub is_superseded: bool,
    /// Whether it leads, or has heard from a leader in the last seconds.
    pub has_leader: bool,
    /// Whether it has a vote.
    pub is_voter: bool,
    /// Whether it has the data of its cluster, and its engine.
    pub has_data: bool,
    /// Its current term.
    pub term: u64,
    /// The last entry of its log.
    pub last: EntryId,
    /// All members.
    pub members: Vec<RegionMember>,
}

/// A member, with what matters to the loss of a region.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct RegionMember {
    /// The node id.
    pub node: u64,
    /// Its name.
    pub name: String,
    /// Its address as `host:port`.
    pub address: String,
    /// Whether it is a standby.
    pub is_standby: bool,
    /// A standby has every write that was acknowledged longer ago than this, in milliseconds. `None`
    /// if that is not known.
    pub lag_ms: Option<u64>,
    /// The same as a time in milliseconds since 1970, which stays true however late it is read.
    pub complete_until_ms: Option<u64>,
}

impl StandbyReport {
    /// The standbys among the members.
    pub fn standbys(&self) -> impl Iterator<Item = &RegionMember> {
        self.members.iter().filter(|member| member.is_standby)
    }

    /// Whether the member with this id is a standby.
    pub fn is_standby(&self, node: u64) -> bool {
        self.standbys().any(|member| member.node == node)
    }

    /// The lag of the standby that is furthest, in milliseconds. A promotion loses at most that.
    pub fn lag_ms(&self) -> Option<u64> {
        self.standbys().filter_map(|member| member.lag_ms).min()
    }
}

/// What nodes tell each other every second, if the cluster has standbys.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum StandbyNews {
    /// From the leader: the id of each standby whose lag it knows, and that lag.
    Lags(Vec<(u64, Lag)>),
    /// From a standby: the other standbys to which it can pass entries on.
    Reaches(Vec<u64>),
}

/// How far a standby was behind when the leader measured that.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Lag {
    /// The standby has every write that was acknowledged until this time, in milliseconds since 1970.
    pub complete_until_ms: u64,
    /// How long ago that was, in milliseconds.
    pub lag_ms: u64,
}
