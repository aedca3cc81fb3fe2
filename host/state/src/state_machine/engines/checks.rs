//! Keeps account of what the next step of a change would lose, and of what an operator accepts.

use super::entry::EngineEntry;
use super::error::Answer;
use super::standby::unchecked;
use crate::control::ChangeRefusal;
use crate::conversion::writes::Found;
use crate::described;
use crate::halt::Halt;
use crate::stranded::{Judged, TimerCheck, TimerRunner};
use outboard_wire::client::Response;
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::{Census, Loss, Losses, TableName};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::level::Feature;
use outboard_wire::limits::CHECKED_TABLES_MAX;
use std::sync::Arc;

/// Records the leader's check of all records.
pub(crate) fn on_checked(entry: &mut EngineEntry<'_>, id: u64, census: &Census, losses: &Losses) -> Answer {
    let (control, txn) = (&mut entry.state.control, &mut entry.batch.txn);
    if control.changes.current().is_some_and(|change| change.id == id && control.awaits_check(change)) {
        control.changes.update_checks(id, txn, |checks| {
            checks.census = Some(census.clone());
            // A write since the end of the copy may have been found by both checks.
            for (table, loss) in &losses.tables {
                let table = table.within(&checks.switch.tables);
                let known = checks.switch.tables.get(&table).map_or(0, |known| known.records);
                checks.switch.add(table, Loss { records: loss.records.saturating_sub(known), ..loss.clone() });
            }
        })?;
    }
    Ok(Response::Done)
}

/// Sets the tables whose records the next step of a change may lose.
pub(crate) fn allow_loss(entry: &mut EngineEntry<'_>, id: u64, is_rollback: bool, tables: &[TableName]) -> Answer {
    let is_next = |change: &Arc<EngineChange>| change.id == id && change.switched.is_some() == is_rollback;
    if !entry.state.change().is_some_and(is_next) {
        return Err(ChangeRefusal::MovedOn.into());
    }
    entry.state.control.changes.update_checks(id, &mut entry.batch.txn, |checks| {
        let losses = if is_rollback { &mut checks.rollback } else { &mut checks.switch };
        losses.allowed = tables.iter().copied().take(CHECKED_TABLES_MAX + 1).collect();
    })?;
    Ok(Response::Done)
}

/// Records what the next step of the current change would lose of an entry's writes, and which
/// losses the entry has undone.
pub(super) fn record_losses(entry: &mut EngineEntry<'_>, found: Found, undone: &[TableName]) -> Result<(), Halt> {
    let (control, batch) = (&mut entry.state.control, &mut *entry.batch);
    let Some(change) = control.changes.current().filter(|_| !found.is_empty() || !undone.is_empty()) else {
        return Ok(());
    };
    let (id, is_rollback) = (change.id, change.switched.is_some());
    batch.control_changed = true;
    Ok(control.changes.update_checks(id, &mut batch.txn, |checks| {
        let losses = if is_rollback { &mut checks.rollback } else { &mut checks.switch };
        undone.iter().for_each(|name| losses.remove_one(*name));
        found.into_iter().for_each(|(name, loss)| losses.add(name, loss));
    })?)
}

/// Records the timers that the standby engine would not run after an entry, and the keys of modules'
/// types that it would not read.
#[inline]
pub(super) fn check_timers_and_keys(entry: &mut EngineEntry<'_>) -> Result<(), Halt> {
    let EngineEntry { state, engines, batch, .. } = entry;
    let (Some(standby), Some(active)) = (&mut engines.standby, &engines.active) else { return Ok(()) };
    let Some(change) = state.change().filter(|_| state.applied.has(Feature::NamedLoss)) else { return Ok(()) };
    let (id, counts_down) = (change.id, change.switched.is_some() && state.applied.has(Feature::ModuleData));
    let known = state.control.changes.first_timers(id);
    let Judged { added, removed, firsts } = standby.check_timers(active.component(), change, known, &batch.txn)?;
    if let Some(keys) = standby.check_keys(active.component(), state, &batch.txn)? {
        batch.control_changed = true;
        state.control.changes.update_checks(id, &mut batch.txn, |checks| {
            checks.rollback.tables.retain(|name, _| !name.is_keys());
            checks.rollback.tables.extend(keys.tables);
        })?;
    }
    if counts_down && !firsts.is_empty() {
        state.control.changes.add_first_timers(id, firsts, &mut batch.txn)?;
    }
    record_losses(entry, added, &removed)
}

/// The cluster has reached the level that names every loss. Until now, a change in progress has
/// checked neither fields nor timers.
pub(crate) fn on_naming_losses(entry: &mut EngineEntry<'_>) -> Result<(), Halt> {
    let Some(change) = entry.state.change().filter(|it| it.needs_standby()).cloned() else { return Ok(()) };
    let has_timers = endangers_timers(entry, &change.standby().engine)?;
    if change.switched.is_none() && has_timers {
        entry.state.control.changes.update_checks(change.id, &mut entry.batch.txn, |checks| checks.census = None)?;
    } else if change.switched.is_some() && (has_timers || !change.shares_tables()) {
        record_losses(entry, unchecked("fields and timers were not checked before format level 6"), &[])?;
    }
    // The entry's command may still be discarded.
    entry.batch.txn.commit_command();
    Ok(())
}

/// Whether there are timers that an engine may be unable to run.
pub(super) fn endangers_timers(entry: &EngineEntry<'_>, to: &EngineRecord) -> Result<bool, Halt> {
    let both = entry.engines.component().zip(entry.engines.components().load(&to.digest));
    let Some((old, new)) = both.filter(|_| entry.state.applied.has(Feature::NamedLoss)) else { return Ok(false) };
    let (txn, generation) = (&entry.batch.txn, entry.state.applied.generation);
    let check = TimerCheck::new(old, TimerRunner::of(&new), &described::kept(txn, generation, old.tables())?, false);
    Ok(check.only_stranded().is_needed(txn, generation)?)
}
