//! The entries that activate the first engine, and that begin a change, switch, and end it.

use super::checks::endangers_timers;
use super::entry::EngineEntry;
use super::error::{Answer, ChangeError};
use super::{keys, tables};
use crate::control::{ChangeRefusal, UpgradeStep};
use crate::halt::Halt;
use crate::losses::LossNames;
use outboard_tables::keys::Ledger;
use outboard_wire::client::{Response, Upgraded, engine_title};
use outboard_wire::command::{Digest, EngineRecord, Upgrade};
use outboard_wire::conversion_check::Return;
use outboard_wire::engine_change::{ChangeSide, ConversionProgress, CopyProgress, EngineChange, LogMoment};
use outboard_wire::extension::share_unconverted;
use outboard_wire::level::Feature;
use outboard_wire::limits::{CONVERT_RECORDS_MAX, ENGINES_MAX};
use outboard_wire::table_change::ChangeTables;

pub(crate) fn first_engine(entry: &mut EngineEntry<'_>, engine: &EngineRecord) -> Answer {
    if entry.state.control.active.is_some() {
        return Ok(Response::Invalid("the cluster already has an engine".into()));
    }
    entry.state.control.stage(engine, &mut entry.batch.txn)?;
    entry.activate_unopened(engine.clone(), entry.state.applied.generation);
    Ok(Response::Done)
}

pub(crate) fn stage(entry: &mut EngineEntry<'_>, engine: &EngineRecord) -> Answer {
    Ok(match entry.state.control.stage(engine, &mut entry.batch.txn)? {
        true => Response::Done,
        false => Response::Invalid(format!(
            "the cluster already has {ENGINES_MAX} engines; remove some with `outboard engine remove`"
        )),
    })
}

pub(crate) fn remove(entry: &mut EngineEntry<'_>, digest: &Digest) -> Answer {
    let removed = entry.state.control.remove(digest, &mut entry.batch.txn)?;
    let removed = removed.inspect(|()| entry.engines.components().on_removed(digest, entry.at.index));
    Ok(removed.map_or_else(Response::Invalid, |()| Response::Done))
}

/// Switches to another engine if all conditions are met when the entry is applied, or begins to
/// convert the tables for it.
pub(crate) fn upgrade(entry: &mut EngineEntry<'_>, upgrade: &Upgrade) -> Answer {
    // If the tables are not ready, the sender repeats the request until the cluster can switch.
    let (to, UpgradeStep::Switch) = entry.state.control.plan_upgrade(upgrade)? else { return begin(entry, upgrade) };
    let began_us = (entry.engines.stopwatch)();
    let change = match entry.state.change().filter(|change| change.switched.is_none()) {
        Some(change) => EngineChange::clone(change),
        None => match tables::plan(entry, to, false) {
            Ok((plan, tables)) if plan.findings.is_empty() && (tables.is_automatic || endangers_timers(entry, to)?) => {
                return begin(entry, upgrade);
            }
            Ok((plan, _)) if plan.findings.is_empty() && keys::need_preparation(entry, to)? => {
                return begin(entry, upgrade);
            }
            // The check before the switch finds what is wrong.
            Ok(_) | Err(ChangeError::Refused(_)) => change_in_place(entry, to.clone()),
            Err(halt @ ChangeError::Halt(_)) => return Err(halt),
        },
    };
    let (from, to, index) = (change.from.engine.clone(), change.to.engine.clone(), entry.at.index);
    if !entry.state.applied.has(Feature::EngineChanges) {
        // At that level, a change was not recorded, the engine was not opened first, and the
        // applied state had only the layout of the engine.
        entry.activate_unopened(to.clone(), change.to.generation);
        return Ok(Response::Upgraded(Box::new(Upgraded { from, to, index, pause_us: 0 })));
    }
    let id = change.id;
    let switched = switch(entry, change);
    if let Err(ChangeError::Refused(refusal)) = &switched
        && entry.state.change().is_some_and(|current| current.id == id)
    {
        // Without an end, every write would be converted for an engine that cannot run.
        entry.save_end(false, refusal.to_string())?;
    }
    if let Some(progress) = switched? {
        return Ok(Response::EngineConverting(progress));
    }
    let pause_us = (entry.engines.stopwatch)().saturating_sub(began_us);
    tracing::info!(from = %from.digest, to = %to.digest, index, pause_us, "engine switched");
    Ok(Response::Upgraded(Box::new(Upgraded { from, to, index, pause_us })))
}

/// Makes the new engine of a change the active one, or returns the progress of the keys that have to
/// be converted first. A refusal changes nothing.
fn switch(entry: &mut EngineEntry<'_>, mut change: EngineChange) -> Result<Option<ConversionProgress>, ChangeError> {
    let plan = tables::check_switch(entry, &change)?;
    let open = |entry: &mut EngineEntry<'_>| -> Result<_, ChangeError> {
        let mut applier = entry.engines.open(entry.state, &change.to, &mut entry.batch.txn)?;
        let samples = entry.take_samples(&mut applier)?;
        if let Some(reason) = samples.refusal() {
            return Err(ChangeRefusal::BrokenTrigger { reason: reason.to_owned() }.into());
        }
        Ok((applier, samples))
    };
    if let Some(progress) = keys::convert(entry, &change, |entry| open(entry).map(drop))? {
        return Ok(Some(progress));
    }
    let (applier, samples) = open(entry)?;
    keep_new_engine(entry, "another engine has replaced it")?;
    change.switched = Some(entry.at);
    let is_automatic = entry.state.control.changes.tables(change.id).is_some_and(|tables| tables.is_automatic);
    change.no_way_back = why_irreversible(&change, is_automatic);
    keys::switch(entry, &change, false)?;
    tables::keep(entry, &change, &plan)?;
    entry.activate(&change, &change.to, applier, &samples)?;
    entry.save(change)?;
    Ok(None)
}

/// Begins a change: converts the tables if the new engine has another layout or other types of
/// rows, and lets the nodes try it. Returns its progress.
pub(crate) fn begin(entry: &mut EngineEntry<'_>, upgrade: &Upgrade) -> Answer {
    let (to, step) = entry.state.control.plan_upgrade(upgrade)?;
    // Another request may have begun the same change.
    if entry.state.change().is_none_or(|change| change.switched.is_some()) {
        let change = new_change(entry, to.clone(), step != UpgradeStep::Switch)?;
        entry.save(change)?;
    }
    let change = entry.state.change().expect("a change has begun");
    Ok(Response::EngineConverting(change.progress(entry.engines.trial().records_total(change.id))))
}

/// Ends the previous change and prepares the tables of the next one. `converts` says whether
/// the layouts need a conversion.
fn new_change(entry: &mut EngineEntry<'_>, to: EngineRecord, converts: bool) -> Result<EngineChange, ChangeError> {
    let (_, tables) = tables::plan(entry, &to, converts)?;
    if tables.is_automatic && !entry.state.applied.full_disks.is_empty() {
        return Err(ChangeRefusal::DiskFull.into());
    }
    keep_new_engine(entry, "another engine replaces it")?;
    keys::begin(entry, &to)?;
    let mut change = change_in_place(entry, to);
    if !converts && !tables.is_automatic {
        if endangers_timers(entry, &change.to.engine)? {
            // There may be too many for one entry, so the leader checks them.
            entry.state.control.changes.update_checks(change.id, &mut entry.batch.txn, |_| ())?;
        }
        return Ok(change);
    }
    change.to.generation = tables::begin(entry, ChangeTables { change: change.id, ..tables })?;
    let state = &entry.state;
    change.copy = Some(CopyProgress { last: None, records: 0, slice: CONVERT_RECORDS_MAX, is_complete: false });
    if converts {
        change.from = state.active_side();
        let (old, new) = (&change.from.layouts, &change.to.engine);
        let mut layouts = new.layouts_after_conversion(old);
        if state.applied.has(Feature::LayoutHistory) {
            // The conversion of an extension keeps the records of its base. A conversion back to
            // an earlier layout leaves no record that the new engine cannot use.
            let remains = |layout| !state.applied.has(Feature::NamedLoss) || new.can_use(layout);
            layouts.extend(old.iter().filter(|it| it.is_later_than(&new.layout) && remains(it)).cloned());
        }
        change.to.layouts = layouts;
        if state.applied.has(Feature::Modules) {
            share_unconverted(&mut change.from, &mut change.to);
        }
    }
    tracing::info!(to = %change.to.engine.digest, index = change.id, "converting the tables for a new engine");
    Ok(change)
}

/// Ends a change: keeps the new engine for good, returns to the old one, or cancels the change
/// if the cluster has not switched yet.
pub(crate) fn end(entry: &mut EngineEntry<'_>, id: u64, keeps_new: bool, reason: String) -> Answer {
    let change = entry.state.change().filter(|change| change.id == id).ok_or(ChangeRefusal::Ended)?.clone();
    let response = match (change.switched, keeps_new) {
        (None, true) => return Err(ChangeRefusal::NotSwitched.into()),
        (None, false) | (Some(_), true) => Response::Done,
        (Some(_), false) => match switch_back(entry, &change) {
            // The sender repeats the request until the keys are converted.
            Ok(progress @ Response::EngineConverting(_)) => return Ok(progress),
            Ok(response) => response,
            Err(error) => return refuse_return(entry, error),
        },
    };
    entry.save_end(keeps_new, reason)?;
    Ok(response)
}

/// Returns to the old engine, unless that would lose something that no operator has seen.
pub(crate) fn roll_back(entry: &mut EngineEntry<'_>, Return { change, seen, reason }: &Return) -> Answer {
    let control = &entry.state.control;
    if let Some(losses) = control.changes.checks(*change).map(|checks| &checks.rollback) {
        let mut unseen = losses.tables.keys().copied().filter(|name| !seen.contains(name)).peekable();
        if unseen.peek().is_some() {
            let lost = LossNames::after_switch(control, *change).list(losses, unseen);
            return refuse_return(entry, ChangeRefusal::ReturnLoses { lost }.into());
        }
    }
    end(entry, *change, false, reason.clone())
}

/// The new engine keeps running, so it must not give up any more values.
fn refuse_return(entry: &mut EngineEntry<'_>, error: ChangeError) -> Answer {
    entry.update_ledger(Ledger::withdraw_orders)?;
    Err(error)
}

fn switch_back(entry: &mut EngineEntry<'_>, change: &EngineChange) -> Answer {
    let (began_us, control) = ((entry.engines.stopwatch)(), &entry.state.control);
    let (from, to, index) = (change.to.engine.clone(), change.from.engine.clone(), entry.at.index);
    let lost = || LossNames::after_switch(control, change.id).refusal(&control.changes.checks(change.id)?.rollback);
    if let Some(why) = change.no_way_back.clone().or_else(lost) {
        return Err(ChangeRefusal::NoWayBack { engine: engine_title(&to), why }.into());
    }
    if entry.state.applied.active.as_ref().is_none_or(|active| active.engine.digest != to.digest) {
        // Control records of this entry must not be visible to the engine that opens.
        let open = |entry: &mut EngineEntry<'_>| entry.engines.open(entry.state, &change.from, &mut entry.batch.txn);
        if let Some(progress) = keys::convert(entry, change, |entry| open(entry).map(drop))? {
            return Ok(Response::EngineConverting(progress));
        }
        let mut applier = open(entry)?;
        let samples = entry.take_samples(&mut applier)?;
        keys::switch(entry, change, true)?;
        entry.activate(change, &change.from, applier, &samples)?;
    }
    let pause_us = (entry.engines.stopwatch)().saturating_sub(began_us);
    tracing::warn!(from = %from.digest, to = %to.digest, index, pause_us, "returned to the old engine");
    Ok(Response::Upgraded(Box::new(Upgraded { from, to, index, pause_us })))
}

/// A change to an engine that uses the tables of the active one.
fn change_in_place(entry: &EngineEntry<'_>, to: EngineRecord) -> EngineChange {
    let mut from = entry.state.active_side();
    // The tables may then have records of both layouts, also for the old engine.
    from.layouts.insert(to.layout.clone());
    let (to, LogMoment { index: id, time_ms: began_ms }) = (ChangeSide { engine: to, ..from.clone() }, entry.at);
    EngineChange { id, began_ms, from, to, copy: None, switched: None, no_way_back: None, ended: None }
}

/// Ends the current change, if the cluster has switched, because another one follows.
fn keep_new_engine(entry: &mut EngineEntry<'_>, reason: &str) -> Result<(), Halt> {
    let has_switched = entry.state.change().is_some_and(|change| change.switched.is_some());
    if has_switched { entry.save_end(true, reason.to_owned()) } else { Ok(()) }
}

/// Why the cluster will not be able to return to the old engine after the switch.
fn why_irreversible(change: &EngineChange, is_automatic: bool) -> Option<String> {
    let from = &change.from.engine;
    let to = &change.to.engine;
    if change.shares_tables() || is_automatic {
        let reads = from.can_use(&to.layout);
        return (!reads).then(|| format!("it cannot read records with the layout {}", to.layout));
    }
    let back = change.to.conversion_to(&change.from);
    let is_possible = to.publishes_as(&from.layout) || change.converter(&back).is_some();
    (!is_possible).then(|| format!("no engine converts {} to {}", back.source, back.target))
}
