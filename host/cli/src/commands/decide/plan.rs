//! What an upgrade would do, and whether the cluster would refuse it.

use super::cluster;
use super::commands::CommandChanges;
use super::modules::ModuleChange;
use super::route::{self, Effect};
use super::tables::TableChanges;
use crate::error::{CliError, Code};
use outboard_wire::bulk::Readiness;
use outboard_wire::client::EngineInfo;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_change::EngineChange;
use outboard_wire::report::NodeReport;
use outboard_wire::status::ClusterStatus;

pub(crate) const REFUSED: &str = "the upgrade would be refused";
/// About as many bytes of the tables may be only in memory and in the log.
const UNWRITTEN_BYTES: u64 = 16 << 20;

/// The subject of a dry run.
pub(crate) struct Plan {
    pub(crate) old: EngineRecord,
    /// The engine in the middle of a detour.
    pub(crate) via: Option<EngineRecord>,
    pub(crate) new: EngineRecord,
    /// The effect of the last change.
    pub(crate) effect: Effect,
    pub(crate) tables: TableChanges,
    pub(crate) commands: Option<CommandChanges>,
    pub(crate) modules: Option<Vec<ModuleChange>>,
}

/// The disk space for an upgrade, in bytes.
pub(crate) struct Disk {
    /// Estimated size of the converted tables: that of the present ones.
    pub(crate) copy_bytes: u64,
    /// The least space that a node has above its reserve, if that is known.
    pub(crate) free_bytes: Option<u64>,
}

pub(crate) fn refused(reason: String) -> CliError {
    CliError::new(Code::UpgradeRefused, reason).with_context(REFUSED).help("outboard status")
}

/// What a change would do with the tables, which can still have records in the layouts of the
/// engines of earlier `changes`.
pub(crate) fn effect(old: &EngineRecord, new: &EngineRecord, changes: &[EngineChange]) -> Result<Effect, CliError> {
    let last_switch = changes.iter().rfind(|change| change.switched.is_some());
    let sides = last_switch.into_iter().flat_map(|change| [&change.from, &change.to]);
    let layouts = sides.filter(|side| side.engine.digest == old.digest).flat_map(|side| &side.layouts);
    let layouts = layouts.chain([&old.layout]).cloned().collect();
    route::effect(old, new, &layouts).map_err(|reason| refused(reason).help("outboard engine list"))
}

impl Plan {
    fn converts(&self) -> bool {
        self.effect.converts || self.via.is_some() || self.tables.plan.tables.is_automatic
    }

    /// Fails if another change is in progress, or if the voters could not make this one.
    pub(crate) fn check(
        &self,
        changes: &[EngineChange],
        engines: &[EngineInfo],
        status: &ClusterStatus,
    ) -> Result<(), CliError> {
        let current = changes.iter().find(|change| change.ended.is_none() && change.switched.is_none());
        if let Some(other) = current.filter(|it| it.to.engine.digest != self.via.as_ref().unwrap_or(&self.new).digest) {
            let reason = format!("a change to {} is in progress", other.to.engine.title());
            return Err(refused(reason).help("outboard engine status"));
        }
        let nodes = engines.iter().find(|info| info.engine.digest == self.new.digest).map_or(&[][..], |it| &it.nodes);
        check_voters(status, nodes, self.converts() && !current.is_some_and(EngineChange::is_copied)).map_err(refused)
    }

    pub(crate) fn disk(&self, status: &ClusterStatus, reports: &[NodeReport]) -> Option<Disk> {
        let disks = cluster::nodes(status).filter_map(|node| node.disk);
        let free_bytes = disks.map(|disk| disk.free.saturating_sub(disk.reserve)).min();
        // Earlier releases report only the size of the tables together with the log.
        let reported = reports.iter().map(|report| report.tables_bytes).max();
        let tables_bytes = reported.or(cluster::nodes(status).map(|node| node.disk_bytes).max())?;
        let copy_bytes = if self.converts() { tables_bytes.max(UNWRITTEN_BYTES) } else { 0 };
        // The size of an extension's tables is not known.
        self.tables.plan.tables.range.is_none().then_some(Disk { copy_bytes, free_bytes })
    }
}

/// Checks that every voter is ready for an engine or can become so, and that a majority responds.
fn check_voters(status: &ClusterStatus, reports: &[(u64, Readiness)], converts: bool) -> Result<(), String> {
    let voters = || status.members.iter().filter(|member| member.voter);
    for voter in voters() {
        let name = &voter.name;
        match (reports.iter().find(|(node, _)| *node == voter.node), &voter.status) {
            (Some((_, Readiness::Refused(why))), _) => return Err(format!("{name} cannot run the engine: {why}")),
            (Some((_, Readiness::Waiting)) | None, None) => {
                return Err(format!("{name} does not respond, and every voter must check the engine"));
            }
            (_, Some(own)) if converts && own.full_disks.contains(&voter.node) => {
                return Err(format!("the disk of {name} is almost full, and converted records need space"));
            }
            _ => {}
        }
    }
    let responding = voters().filter(|voter| voter.status.is_some()).count();
    if 2 * responding > voters().count() { Ok(()) } else { Err("no majority of the voters is reachable".to_owned()) }
}
