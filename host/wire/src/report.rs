//! What each node has seen of its engines, beyond its status.

use crate::command::Digest;
use crate::conversion_check::ConversionChecks;
use crate::status::Divergence;
use serde::{Deserialize, Serialize};

/// Maximum number of repairs that a node remembers. It forgets the oldest.
pub const REPAIRS_KEPT_MAX: usize = 32;

/// What a report should contain.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ReportRequest {
    /// Whether to include what can contain keys: [`NodeReport::checks`].
    pub with_keys: bool,
    /// An engine whose commands to list.
    pub engine: Option<Digest>,
}

/// The report of one node.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct NodeReport {
    /// The node id.
    pub node: u64,
    /// The index up to which the node has applied the log.
    pub applied: u64,
    /// Time since the node started, in milliseconds.
    pub uptime_ms: u64,
    /// Size of the node's tables on disk, in bytes.
    pub tables_bytes: u64,
    /// The commands of the active engine, each with the time since this node last ran it, in
    /// milliseconds.
    pub calls: Vec<(String, Option<u64>)>,
    /// The commands of the requested engine, if the node has it ready.
    pub commands: Option<Vec<String>>,
    /// The checks of the latest conversion.
    pub checks: Option<ConversionChecks>,
    /// Number of records that this node has read so far to check the current conversion.
    pub checked_records: u64,
    /// The trial of the current change on this node.
    pub trial: Option<TrialCounts>,
    /// The latest times that this node has replaced its tables because they had diverged.
    pub repairs: Vec<Repair>,
}

/// How many commands of a trial had which result.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct TrialCounts {
    /// The change, identified by the index of its first entry.
    pub change: u64,
    /// Commands that were tried, including those that still run.
    pub commands: u64,
    /// Commands that only the new engine failed to run, or whose writes depend on its memory.
    pub failed: u64,
    /// Commands with another reply.
    pub different_replies: u64,
    /// Commands that wrote something else.
    pub different_writes: u64,
    /// Commands whose writes were compared.
    pub compared_writes: u64,
}

/// A node has replaced its tables because they had diverged.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Repair {
    /// The node's wall clock when it discarded its tables, in milliseconds since 1970.
    pub at_ms: u64,
    /// The engine that ran the entry: name, version, and the beginning of the digest.
    pub engine: String,
    /// The last index at which the states are known to have been equal; 0 if there is none.
    pub equal_at: u64,
    /// The first index at which the states are known to have differed.
    pub differs_at: u64,
    /// The distinct names of the commands after `equal_at`, up to `differs_at`. Empty if they are
    /// not known.
    pub commands: Vec<String>,
}

impl Repair {
    /// Whether this is the repair after that divergence.
    pub fn is_of(&self, found: &Divergence) -> bool {
        (self.equal_at, self.differs_at, &self.engine) == (found.equal_at, found.differs_at, &found.engine)
    }
}
