//! What is wrong with a member: its disk is slow, hung, failing or full, or it does not keep up.
//!
//! A node sends its [`NodeHealth`] to all peers, every second and after each change, as long as
//! that differs from the default. So every node can name the faults of all members.

use crate::catch_up::CatchUp;
use serde::{Deserialize, Serialize};

crate::deprecated::level!(HEALTH_LEVEL = Health);

/// The kind of a fault. A later variant makes a node less fit to lead.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FaultCause {
    /// Operations on the disk keep taking long.
    DiskSlow,
    /// The disk has less free space than its reserve.
    DiskFull,
    /// The node has long lacked entries that others have applied, or needs a snapshot.
    Behind,
    /// The disk returns errors.
    DiskFailing,
    /// An operation on the disk does not end.
    DiskHung,
}

impl FaultCause {
    /// All causes.
    pub const ALL: &[FaultCause] = &[
        FaultCause::DiskSlow,
        FaultCause::DiskFull,
        FaultCause::Behind,
        FaultCause::DiskFailing,
        FaultCause::DiskHung,
    ];

    /// The name in JSON documents and metrics.
    pub fn name(self) -> &'static str {
        match self {
            FaultCause::DiskSlow => "disk_slow",
            FaultCause::DiskFull => "disk_full",
            FaultCause::Behind => "behind",
            FaultCause::DiskFailing => "disk_failing",
            FaultCause::DiskHung => "disk_hung",
        }
    }

    /// Whether the node cannot count on its disk at all.
    pub fn is_disabling(self) -> bool {
        self >= FaultCause::DiskFailing
    }
}

/// A fault of a member.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MemberFault {
    /// The node id.
    pub node: u64,
    /// The kind of the fault.
    pub cause: FaultCause,
    /// A description for operators, such as "its disk has not answered for 12 s". It quotes no data.
    pub text: String,
    /// The progress of a member that is behind and has been offered a snapshot.
    pub catch_up: Option<CatchUp>,
}

impl MemberFault {
    /// Creates a fault.
    pub fn new(node: u64, cause: FaultCause, text: impl Into<String>) -> MemberFault {
        MemberFault { node, cause, text: text.into(), catch_up: None }
    }

    /// Creates the fault of a member that catches up.
    pub fn catching_up(node: u64, catch_up: CatchUp) -> MemberFault {
        MemberFault { node, cause: FaultCause::Behind, text: catch_up.to_string(), catch_up: Some(catch_up) }
    }
}

/// Whether a node wants new entries from the leader.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub enum Intake {
    /// It takes all entries.
    #[default]
    Open,
    /// It takes entries only if the cluster needs it, or if they free space.
    IfNeeded,
    /// It has used up the space that it could spare for that.
    Closed,
}

/// What a node tells its peers about its health.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct NodeHealth {
    /// The node's faults, the worst first.
    pub faults: Vec<MemberFault>,
    /// The longest wait for the disk in the last seconds, in milliseconds; 0 if all were short.
    pub wait_ms: u32,
    /// Whether the node wants new entries.
    pub intake: Intake,
    /// The size of the node's tables, in bytes, while it lacks space. While it leads a node that has
    /// withdrawn, their size without dead records. Otherwise 0.
    pub tables_bytes: u64,
    /// Whether the node answers nothing from its own tables, and sends its clients elsewhere.
    pub is_withdrawn: bool,
    /// Whether the node halts because of its faults. The report then holds until the node is back.
    pub is_final: bool,
}

impl NodeHealth {
    /// The cause of the worst fault.
    pub fn worst(&self) -> Option<FaultCause> {
        self.faults.first().map(|fault| fault.cause)
    }
}
