//! Describes the cluster's archives (`outboard_wire::archives`) for `status` and the metrics.

use super::log_retention::LogRetention;
use crate::core::node::NodeState;
use outboard_raft::Index;
use outboard_wire::archives::{ArchiveId, ArchiveList, ArchiveStatus, Report, Slot};
use outboard_wire::level::Feature;
use std::collections::BTreeSet;

/// What this node adds to the slots.
pub(crate) struct ArchiveWatch {
    /// The archive that the settings of this node name.
    own: Option<String>,
    /// The archives that were healthy a second ago.
    healthy: BTreeSet<ArchiveId>,
}

impl ArchiveWatch {
    pub(crate) fn new(own: Option<String>) -> ArchiveWatch {
        ArchiveWatch { own, healthy: BTreeSet::new() }
    }

    pub(crate) fn list(&self, node: &NodeState, log: &LogRetention) -> ArchiveList {
        let has_slots = node.control.has(Feature::Archives);
        let mut slots: Vec<Slot> = node.control.archives.slots().cloned().collect();
        if let Some(name) = &self.own
            && !slots.iter().any(|slot| slot.report.id.name == *name)
        {
            let why = if has_slots { "no node writes it yet" } else { "it begins when all members run this version" };
            let id = ArchiveId { name: name.clone(), site: String::new() };
            let report = Report { id, failure: Some(why.to_owned()), ..Report::default() };
            slots.push(Slot { report, ..Slot::default() });
        }
        let describe = |slot: Slot| {
            let log_bytes = slot.report.stored.and_then(|index| log.kept_after(node, Index(index)));
            ArchiveStatus { slot, now_ms: node.clock.shown_us(node.now) / 1_000, log_bytes }
        };
        ArchiveList { has_slots, archives: slots.into_iter().map(describe).collect() }
    }

    /// Updates the metrics, and warns of each archive that has become unhealthy.
    pub(crate) fn on_pulse(&mut self, node: &NodeState, log: &LogRetention) {
        let archives = self.list(node, log).archives;
        let were_healthy = std::mem::take(&mut self.healthy);
        for archive in &archives {
            let id = &archive.slot.report.id;
            match archive.problem() {
                None => drop(self.healthy.insert(id.clone())),
                Some(problem) if were_healthy.contains(id) => {
                    tracing::warn!(archive = id.name, problem, "an archive has become unhealthy");
                    node.add_event("an archive has become unhealthy; see outboard backup list");
                }
                Some(_) => {}
            }
        }
        node.metrics.set_archives(archives);
    }
}
