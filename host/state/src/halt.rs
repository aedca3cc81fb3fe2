//! Errors that halt a running node. They are classified by what the operator has to do next.

use outboard_sandbox::NodeFault;
use outboard_store::StoreError;

/// A running node stopped by itself, because continuing could lose or corrupt data, or because it
/// was removed from the cluster. The other nodes continue without it.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the node {}: {reason}", if matches!(kind, HaltKind::Removed | HaltKind::Fenced) { "stopped" } else { "halted" })]
pub struct Halt {
    /// The kind of error, which determines the exit code.
    pub kind: HaltKind,
    /// What happened, as text for the operator.
    pub reason: String,
}

/// Why a node halts.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum HaltKind {
    /// A write or a sync to a disk failed.
    Disk,
    /// A disk is full.
    Full,
    /// The log is damaged.
    Corruption,
    /// The tables are damaged, and no other voter can replace them.
    DamagedTables,
    /// A fault of this machine that is not caused by an engine, such as a lack of memory.
    Machine,
    /// The cluster has written data that requires a newer version of Outboard.
    NewerFormat,
    /// The node's memory budget is too small for the cluster's limits.
    TooLittleMemory,
    /// The node was removed from the cluster permanently.
    Removed,
    /// The node would be a second master beside another cluster.
    Fenced,
}

impl Halt {
    /// The only voter has found this damage in its tables.
    pub fn last_copy_damaged(what: &str) -> Halt {
        Halt { kind: HaltKind::DamagedTables, reason: format!("{what}; no other voter has the data") }
    }

    /// The cluster's limits need a memory budget of this many bytes, which the node does not have.
    pub fn too_little_memory(needed: u64) -> Halt {
        let flag = outboard_wire::entry_limits::memory_flag(needed);
        Halt { kind: HaltKind::TooLittleMemory, reason: format!("the limits of the cluster need {flag} or more") }
    }

    /// This node has received data of a higher format level than it supports.
    pub(crate) fn newer_format(what: &str, found: u8, supported: u8) -> Halt {
        let reason = format!(
            "{what} has format level {found}, but this version of outboard supports only {supported}; \
             nothing was applied or changed. Upgrade this node"
        );
        Halt { kind: HaltKind::NewerFormat, reason }
    }
}

impl From<StoreError> for Halt {
    fn from(error: StoreError) -> Halt {
        let kind = match &error {
            StoreError::Corrupt { .. } => HaltKind::DamagedTables,
            StoreError::Full { .. } | StoreError::Halted { full: true, .. } => HaltKind::Full,
            StoreError::Format { .. } => HaltKind::NewerFormat,
            StoreError::Locked { .. }
            | StoreError::NotAStore { .. }
            | StoreError::Io { .. }
            | StoreError::Halted { full: false, .. }
            | StoreError::KeyTooLong { .. }
            | StoreError::NotInMemory
            | StoreError::Snapshot { .. } => HaltKind::Disk,
        };
        Halt { kind, reason: error.to_string() }
    }
}

impl From<NodeFault> for Halt {
    fn from(fault: NodeFault) -> Halt {
        match fault {
            NodeFault::Store(error) => error.into(),
            NodeFault::Memory(_) => Halt { kind: HaltKind::Machine, reason: fault.to_string() },
        }
    }
}
