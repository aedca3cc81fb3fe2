//! Decides the requests that begin and end a change of the engine.

use crate::core::duties::disks::Disks;
use crate::core::node::NodeState;
use outboard_state::control::{ChangeRefusal, UpgradeStep};
use outboard_wire::client::Response;
use outboard_wire::command::{Command, Upgrade};
use outboard_wire::conversion_check::{Return, TableName};
use outboard_wire::level::Feature;
use outboard_wire::limits::{CHECKED_TABLES_MAX, ENGINE_REFUSAL_BYTES_MAX};

/// The entry to propose for a request, or else the answer to it.
pub(crate) type Decision = Result<Command<'static>, Response>;

/// Begins, continues or completes a change to the engine whose digest begins with `prefix`.
pub(crate) fn upgrade(node: &NodeState, disks: &Disks, prefix: &str, change: Option<u64>, switches: bool) -> Decision {
    if let Some(reason) = change.and_then(|change| reason_for_end(node, change)) {
        return Err(Response::UpgradeRefused(reason));
    }
    let to = node.control.find(prefix).map_err(Response::UpgradeRefused)?.digest;
    let upgrade = Upgrade { from: node.control.active.as_ref().map_or(to, |active| active.engine.digest), to };
    // Entries that are not applied yet may contain the missing report of a voter. The upgrade
    // is then proposed, and checked again when its own entry is applied.
    let is_behind = node.raft.applied() < node.raft.last().index;
    let command = match node.control.plan_upgrade(&upgrade) {
        Ok((_, step @ (UpgradeStep::Wait | UpgradeStep::Switch)))
            if let Some(change) = node.control.changes.current()
                && change.switched.is_none()
                && (step == UpgradeStep::Wait || !switches) =>
        {
            let progress = change.progress(node.trial.records_total(change.id));
            return Err(Response::EngineConverting(progress));
        }
        Ok((_, UpgradeStep::Convert)) if disks.has_full_voter(node) => {
            return Err(Response::UpgradeRefused(ChangeRefusal::DiskFull.to_string()));
        }
        Err(refusal) if !is_behind => return Err(Response::UpgradeRefused(refusal.to_string())),
        Ok(_) | Err(_) if !switches => Command::EngineConvert(upgrade),
        Ok(_) | Err(_) => Command::Upgrade(upgrade),
    };
    with_level(node, command)
}

/// The reason why a change was cancelled, if it was.
fn reason_for_end(node: &NodeState, id: u64) -> Option<String> {
    let changes = node.control.changes.list();
    let ended = changes.into_iter().find(|change| change.id == id)?.ended?;
    (!ended.keeps_new).then(|| format!("the change was cancelled: {}", ended.reason))
}

/// Ends the current change as an operator has requested.
pub(crate) fn end(node: &NodeState, keeps_new: bool, reason: &str) -> Decision {
    let reason = reason[..reason.floor_char_boundary(ENGINE_REFUSAL_BYTES_MAX)].to_owned();
    with_level(node, Command::EngineChangeEnd { change: current_change(node)?, keeps_new, reason })
}

/// Returns to the old engine with the losses that an operator has seen. The request then names its
/// change, so that a retry cannot end a later one.
pub(crate) fn roll_back(node: &NodeState, request: &mut Return) -> Decision {
    let current = current_change(node)?;
    if request.change == 0 {
        request.change = current;
    }
    request.reason.truncate(request.reason.floor_char_boundary(ENGINE_REFUSAL_BYTES_MAX));
    request.seen = std::mem::take(&mut request.seen).into_iter().take(CHECKED_TABLES_MAX + 1).collect();
    with_level(node, Command::EngineReturn(Box::new(request.clone())))
}

/// Sets the tables that an operator gives up.
pub(crate) fn allow_loss(node: &NodeState, change: u64, is_rollback: bool, tables: &[TableName]) -> Decision {
    if tables.len() > CHECKED_TABLES_MAX + 1 {
        return Err(Response::Invalid(format!("at most {CHECKED_TABLES_MAX} tables can be given up")));
    }
    with_level(node, Command::EngineAllowLoss { change, is_rollback, tables: tables.to_vec() })
}

/// Forgets the engine whose digest begins with `prefix`.
pub(crate) fn remove(node: &NodeState, prefix: &str) -> Decision {
    with_level(node, Command::EngineRemove(node.control.find(prefix).map_err(Response::Invalid)?.digest))
}

/// A node reports that the new engine has failed to answer a read. The cluster returns to the old
/// engine, unless a write before that entry would be lost.
pub(crate) fn on_failure(node: &NodeState, change: u64, reason: String) -> Decision {
    if node.control.lossless_way_back().is_none_or(|current| current.id != change) {
        return Err(Response::Done);
    }
    let command = match node.control.has(Feature::NamedLoss) {
        false => Command::EngineChangeEnd { change, keeps_new: false, reason },
        true => Command::EngineReturn(Return { change, seen: [].into(), reason }.into()),
    };
    with_level(node, command)
}

fn current_change(node: &NodeState) -> Result<u64, Response> {
    let id = node.control.changes.current().map(|change| change.id);
    id.ok_or_else(|| Response::UpgradeRefused("no change of the engine is in progress".into()))
}

fn with_level(node: &NodeState, command: Command<'static>) -> Decision {
    let (level, needed) = (node.control.format_level, command.format_level().max(Feature::EngineChanges.level()));
    if level >= needed {
        return Ok(command);
    }
    // The level rises within a second after the last member has been upgraded.
    Err(Response::NotDone(format!(
        "the cluster has format level {level}, and changes of the engine need level {needed}; upgrade all members to \
         this version of outboard, and make sure that they are connected"
    )))
}
