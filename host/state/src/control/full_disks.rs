//! The voters whose disks are full, as recorded in the log, and which commands are still allowed.
//!
//! This is part of [`AppliedState`](super::AppliedState), so all nodes decide in the same way.
//! Commands that make the tables smaller are allowed, whichever engine runs them. So that counters keep
//! working, so is small growth, within a limit for all commands together. Other writes use the
//! [`Overdraft`] or, with an engine before contract 0.8, the [`ConsumerReserve`].

use super::{ConsumerReserve, Overdraft};
use outboard_raft::NodeId;
use outboard_store::{StoreError, Transaction};
use outboard_wire::limits::{FULL_DISK_COMMAND_GROWTH_MAX, FULL_DISK_GROWTH_MAX};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The voters whose disks are full.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct FullDisks {
    nodes: BTreeSet<u64>,
    /// Bytes that commands have added since the first of these disks became full.
    grown: u64,
    /// It exists from its entry until no disk is full, and has a record of its own.
    #[serde(skip)]
    pub(crate) reserve: Option<ConsumerReserve>,
    /// It exists from the first write that it judges until no disk is full, and has a record of its own.
    #[serde(skip)]
    pub(crate) overdraft: Option<Overdraft>,
}

impl FullDisks {
    /// Replaces the set of full disks, as an entry of the log demands.
    pub(crate) fn set(&mut self, nodes: &[u64]) {
        if self.nodes.is_empty() {
            self.grown = 0;
        }
        self.nodes = nodes.iter().copied().collect();
    }

    /// Ends the reserve for consumers and the overdraft if no disk is full any more.
    pub(crate) fn end_needless_reserve(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        if self.nodes.is_empty() && self.reserve.take().is_some() {
            ConsumerReserve::remove(txn)?;
        }
        if self.nodes.is_empty() && self.overdraft.take().is_some() {
            Overdraft::remove(txn)?;
        }
        Ok(())
    }

    /// Whether no job is handed out, until a drain.
    pub fn are_jobs_stopped(&self) -> bool {
        self.overdraft.as_ref().is_some_and(Overdraft::is_stopped)
    }

    /// Sets the size of the reserve for consumers in bytes, in the entry `index`. What they have used stays used.
    pub(crate) fn set_reserve(&mut self, bytes: u64, index: u64) {
        if !self.nodes.is_empty()
            && std::mem::replace(&mut self.reserve.get_or_insert_default().bytes, bytes) > bytes
            && let Some(overdraft) = &mut self.overdraft
        {
            overdraft.shrink(bytes, index);
        }
    }

    /// The size of the reserve for consumers in bytes, if there is one.
    pub fn reserve_bytes(&self) -> Option<u64> {
        self.reserve.as_ref().map(|reserve| reserve.bytes)
    }

    /// Whether no disk is full. All commands are allowed then.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// The voters whose disks are full.
    pub fn nodes(&self) -> &BTreeSet<u64> {
        &self.nodes
    }

    /// Whether the disk of this voter is full.
    pub fn contains(&self, node: NodeId) -> bool {
        self.nodes.contains(&node.0)
    }

    /// Whether a command that makes the tables larger by `growth` bytes is allowed. If it is, the
    /// bytes are counted.
    pub(crate) fn admit(&mut self, growth: u64) -> bool {
        if self.nodes.is_empty() || growth == 0 {
            return true;
        }
        let grown = self.grown.saturating_add(growth);
        let admitted = growth <= FULL_DISK_COMMAND_GROWTH_MAX && grown <= FULL_DISK_GROWTH_MAX;
        if admitted {
            self.grown = grown;
        }
        admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn while_a_disk_is_full_counters_grow_up_to_a_bound_and_nothing_else_does() {
        let mut disks = FullDisks::default();
        assert!(disks.admit(u64::MAX), "no disk is full");
        disks.set(&[2]);
        assert!(disks.admit(0) && !disks.admit(FULL_DISK_COMMAND_GROWTH_MAX + 1));
        let mut grown = 0;
        while disks.admit(FULL_DISK_COMMAND_GROWTH_MAX) {
            grown += FULL_DISK_COMMAND_GROWTH_MAX;
        }
        assert_eq!(grown, FULL_DISK_GROWTH_MAX);
        // Another full disk does not increase the limit.
        disks.set(&[2, 3]);
        assert!(disks.admit(0) && !disks.admit(FULL_DISK_COMMAND_GROWTH_MAX));
        disks.set(&[]);
        disks.set(&[3]);
        assert!(disks.admit(1));
    }
}
