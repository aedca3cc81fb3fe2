//! Whether an upgrade has succeeded, and what to tell the operator if it has not.

use super::checks::Findings;
use super::commands::CommandChanges;
use super::modules::ModuleChange;
use super::route::{self, ONLY_STRINGS};
use crate::error::{CliError, Code};
use outboard_wire::client::Upgraded;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_change::EngineChange;
use outboard_wire::status::{ClusterStatus, StateComparison};

/// A completed upgrade, and the status of the cluster after it.
pub(crate) struct Switch {
    pub(crate) upgraded: Upgraded,
    /// The engine that ran in between, if the upgrade took two changes.
    pub(crate) via: Option<EngineRecord>,
    pub(crate) status: Option<ClusterStatus>,
    pub(crate) commands: Option<CommandChanges>,
    /// `None` if the nodes cannot tell.
    pub(crate) modules: Option<Vec<ModuleChange>>,
    pub(crate) findings: Findings,
}

impl Switch {
    /// Combines this switch with the one before it.
    pub(crate) fn after(self, first: Switch) -> Switch {
        let Upgraded { from, to: via, pause_us, .. } = first.upgraded;
        let upgraded = Upgraded { from, pause_us: pause_us.max(self.upgraded.pause_us), ..self.upgraded };
        Switch { upgraded, via: Some(via), ..self }
    }

    /// Returns an error if the replicas have diverged.
    pub(crate) fn check(&self) -> Result<(), CliError> {
        let comparison = self.status.as_ref().map(ClusterStatus::comparison);
        let Some(StateComparison::Differs(index)) = comparison else { return Ok(()) };
        Err(CliError::new(Code::Diverged, format!("the replicas have diverged at {index}")).help("outboard status"))
    }
}

/// The members that are not known to have switched.
pub(crate) fn unswitched(status: &ClusterStatus, upgraded: &Upgraded) -> Vec<u64> {
    let members = status.members.iter();
    members
        .filter(|it| it.status.as_ref().is_none_or(|node| node.engine_since < upgraded.index))
        .map(|it| it.node)
        .collect()
}

/// Whether all nodes have switched, and have compared their states since.
pub(crate) fn is_settled(status: &ClusterStatus, upgraded: &Upgraded) -> bool {
    match status.comparison() {
        StateComparison::Equal(index) => unswitched(status, upgraded).is_empty() && index >= upgraded.index,
        StateComparison::Differs(_) => true,
        StateComparison::NoCommonIndex => false,
    }
}

/// Fails if the new engine has failed already, and the old one is back.
pub(crate) fn check_kept(changes: &[EngineChange], upgraded: &Upgraded) -> Result<(), CliError> {
    if let Some(EngineChange { from, switched: Some(switched), ended: Some(ended), .. }) = changes.last()
        && switched.index == upgraded.index
        && !ended.keeps_new
    {
        let message = format!("the cluster has returned to {}: {}", from.engine.title(), ended.reason);
        return Err(CliError::new(Code::EngineFailed, message).help("outboard engine history"));
    }
    Ok(())
}

/// Adds the rule to a refusal if the cluster has cancelled a conversion that keeps only strings.
pub(crate) fn explain(refusal: CliError, changes: &[EngineChange], new: &EngineRecord) -> CliError {
    let cancelled = changes.last().filter(|change| change.ended.is_some() && !change.is_copied());
    let Some(EngineChange { from, to, .. }) = cancelled else { return refusal };
    let applies = to.engine.digest == new.digest && route::keeps_only_strings(&from.engine, new);
    refusal.help_if(applies, format!("{ONLY_STRINGS}; {} keeps running with all data", from.engine.title()))
}

pub(crate) fn keeps_running(error: CliError, old: &EngineRecord) -> CliError {
    CliError { message: format!("{}; {} keeps running", error.message, old.title()), ..error }
}
