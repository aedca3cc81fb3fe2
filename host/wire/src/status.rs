//! The status of a node and of a cluster, as `outboard status` shows it.

use crate::command::EngineRecord;
#[allow(deprecated, reason = "for programs of release cf07655")]
pub use crate::deprecated::{Agreement, ChainMark};
use crate::engine_change::ConversionProgress;
use crate::limits::{CLOCK_SKEW_MS_MAX, LOG_TIME_AHEAD_MS_MAX};
use serde::{Deserialize, Serialize};

/// The status that a node reports about itself.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node id.
    pub node: u64,
    /// The node's name, chosen by the operator.
    pub name: String,
    /// The node's address as `host:port`.
    pub address: String,
    /// `leader`, `follower`, `candidate` or `pre-candidate`.
    pub role: String,
    /// The current term.
    pub term: u64,
    /// The leader that the node knows, which can be the node itself.
    pub leader: Option<u64>,
    /// The commit index that the node knows.
    pub commit: u64,
    /// The index up to which the node has applied the log.
    pub applied: u64,
    /// The applied index that would survive a power failure without the log.
    pub applied_durable: u64,
    /// The first index of the node's log.
    pub log_first: u64,
    /// The last index of the node's log.
    pub log_last: u64,
    /// The size of the log and the tables, in bytes.
    pub disk_bytes: u64,
    /// Time since the node started, in milliseconds.
    pub uptime_ms: u64,
    /// The active engine. None before a leader has set the first one.
    pub engine: Option<EngineRecord>,
    /// The index at which this engine became active.
    pub engine_since: u64,
    /// The change of the engine that is in progress, or one that has failed within the last hour,
    /// as a text: the engines, and what happens. It has the reason for the failure only if the
    /// request asked for reasons.
    pub engine_change: Option<String>,
    /// The progress of that change before the switch.
    pub conversion: Option<ConversionProgress>,
    /// How the new engine of that change runs the commands of clients, if this node tries it.
    pub trial: Option<TrialReport>,
    /// Digest of the component that the node lacks and that apply waits for, if any.
    pub missing_engine: Option<String>,
    /// `sync` if a write is acknowledged only after a majority has synced it to disk, otherwise
    /// `none`.
    pub durability: String,
    /// The state hashes at the applied index and at recent indexes, newest first.
    pub state_hashes: Vec<StateHash>,
    /// The divergence between this node and a peer, if a majority does not have this node's state,
    /// or did not at some time since the node started.
    pub diverged: Option<Divergence>,
    /// The number of frames and handshakes that the node dropped because they were malformed or
    /// rejected.
    pub refused: u64,
    /// Whether the node has lost data that its peers have not restored yet. Its acknowledgements do
    /// not count until then.
    pub suspended: bool,
    /// Damage in the log or in the tables that the node has found and not repaired yet.
    pub damage: Option<String>,
    /// The node's wall clock when it responded, in milliseconds since 1970.
    pub wall_ms: u64,
    /// The disk that holds the node's data directory. None until it has been measured.
    pub disk: Option<DiskSpace>,
    /// The voters whose disks are so full that the cluster rejects writes that add data, as far as
    /// this node has applied the log.
    pub full_disks: Vec<u64>,
    /// The version of the node's program.
    pub version: String,
    /// The format level of the cluster, as far as this node has applied the log.
    pub format_level: u8,
}

/// The result of running commands of clients on a new engine as well, before the switch.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct TrialReport {
    /// Number of commands that were tried.
    pub commands: u64,
    /// Number of commands that only the new engine failed to run.
    pub failed: u64,
    /// Number of commands to which the new engine replied differently.
    pub different: u64,
    /// Some of these commands, as texts. They say how the engine has failed only if the request
    /// asked for reasons.
    pub samples: Vec<String>,
}

/// The space on a node's disk, in bytes.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct DiskSpace {
    /// The size of the file system, in bytes.
    pub total: u64,
    /// The space that the node can still use, including its ballast file, in bytes.
    pub free: u64,
    /// The reserve, in bytes. With less free space, the disk is full. The cluster rejects writes
    /// that add data if no majority with room remains.
    pub reserve: u64,
}

impl DiskSpace {
    /// Whether the disk is full. It has room again only when the free space exceeds the
    /// reserve by a quarter, so that the state does not change with every temporary file.
    pub fn is_full(&self, was_full: bool) -> bool {
        self.free < if was_full { self.reserve.saturating_add(self.reserve / 4) } else { self.reserve }
    }

    /// Whether less than twice the reserve is free. `outboard status` then shows a warning.
    pub fn is_low(&self) -> bool {
        self.free < self.reserve.saturating_mul(2)
    }
}

/// The state hash at an index.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct StateHash {
    /// The log index.
    pub index: u64,
    /// The hash after the entry at this index was applied.
    pub hash: [u8; 32],
}

/// A divergence: two nodes applied the same log and have different states.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Divergence {
    /// The other node.
    pub with: u64,
    /// The last index at which the states are known to be equal.
    pub equal_at: u64,
    /// The first index at which the states are known to differ.
    pub differs_at: u64,
    /// The engine that this node ran at `differs_at`: name, version, and the beginning of the
    /// digest. Empty if there was none.
    pub engine: String,
    /// What the node does about the divergence.
    pub stage: DivergenceStage,
}

/// The progress of a node in handling a divergence.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum DivergenceStage {
    /// No state is known to be that of a majority of the voters, so no node discards its tables. An
    /// operator must decide.
    Undecided,
    /// A majority has another state. The node serves no requests, and is about to discard its
    /// tables.
    Isolated,
    /// The node has discarded its tables and waits for a snapshot of the majority's state.
    Restoring,
    /// The node has the majority's state again.
    Restored,
}

impl Divergence {
    /// Describes the first entry with different outcomes, as precisely as it is known.
    pub fn first_entry(&self) -> String {
        if self.differs_at.saturating_sub(self.equal_at) <= 1 {
            format!("entry {}", self.differs_at)
        } else {
            format!("an entry from {} to {}", self.equal_at + 1, self.differs_at)
        }
    }
}

/// The status of the cluster, collected by one of its nodes.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The cluster id, `c-…`.
    pub cluster: String,
    /// The node that collected the status.
    pub queried_node: u64,
    /// All members, ordered by node id.
    pub members: Vec<MemberStatus>,
}

/// A member, and the status that it reported.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct MemberStatus {
    /// The node id.
    pub node: u64,
    /// The node's name.
    pub name: String,
    /// The address as `host:port`.
    pub address: String,
    /// Whether the member has a vote.
    pub voter: bool,
    /// Round-trip time between the queried node and this member, in microseconds. None for the
    /// queried node itself.
    pub rtt_us: Option<u64>,
    /// How far the member's wall clock is ahead of the median of the voters' clocks, in
    /// milliseconds; negative if it is behind. The error is at most half of the round-trip time.
    /// None if the member did not respond.
    pub clock_ahead_ms: Option<i64>,
    /// The member's own status. None if it did not respond.
    pub status: Option<NodeStatus>,
}

impl MemberStatus {
    /// Whether the member's clock certainly differs from the others by more than
    /// [`CLOCK_SKEW_MS_MAX`].
    pub fn has_wrong_clock(&self) -> bool {
        let uncertain_ms = self.rtt_us.unwrap_or(0) / 2_000;
        self.clock_ahead_ms.is_some_and(|ahead_ms| ahead_ms.unsigned_abs() > CLOCK_SKEW_MS_MAX + uncertain_ms)
    }
}

/// Log time and real time, read at the same moment.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct LogTime {
    /// Log time, in milliseconds since 1970.
    pub log_ms: u64,
    /// The time that the wall clocks of a majority of the voters have not passed, in milliseconds
    /// since 1970.
    pub real_ms: u64,
}

impl LogTime {
    /// How far log time is ahead of real time, in milliseconds; 0 if it is behind.
    pub fn ahead_ms(&self) -> u64 {
        self.log_ms.saturating_sub(self.real_ms)
    }

    /// Whether log time is ahead by more than clocks may differ, so that it can be stepped back.
    pub fn is_ahead(&self) -> bool {
        self.ahead_ms() > CLOCK_SKEW_MS_MAX
    }

    /// Whether log time is so far ahead that an admin should step it back.
    pub fn needs_step(&self) -> bool {
        self.ahead_ms() > LOG_TIME_AHEAD_MS_MAX
    }
}

/// The result of comparing the state hashes of all members.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum StateComparison {
    /// All members that responded have the same state at this index.
    Equal(u64),
    /// Two members have different states at this index.
    Differs(u64),
    /// The members have no state hashes with a common index yet.
    NoCommonIndex,
}

impl ClusterStatus {
    /// Compares the state hashes of all members that responded, at the newest index for which all
    /// of them have one.
    pub fn comparison(&self) -> StateComparison {
        let chains = self.members.iter().filter_map(|m| m.status.as_ref()).map(|s| s.state_hashes.as_slice());
        // A node without tables waits for a snapshot and has no hashes to compare.
        let chains: Vec<&[StateHash]> = chains.filter(|chain| !chain.is_empty()).collect();
        let Some((first, others)) = chains.split_first() else { return StateComparison::NoCommonIndex };
        for hash in *first {
            let theirs: Vec<_> = others.iter().filter_map(|c| c.iter().find(|m| m.index == hash.index)).collect();
            if theirs.iter().any(|m| m.hash != hash.hash) {
                return StateComparison::Differs(hash.index);
            }
            if theirs.len() == others.len() {
                return StateComparison::Equal(hash.index);
            }
        }
        StateComparison::NoCommonIndex
    }

    /// Returns the member that claims to lead in the highest term.
    pub fn leader(&self) -> Option<&MemberStatus> {
        let leads = |m: &&MemberStatus| m.status.as_ref().is_some_and(|s| s.role == "leader");
        self.members.iter().filter(leads).max_by_key(|m| m.status.as_ref().map_or(0, |s| s.term))
    }
}
