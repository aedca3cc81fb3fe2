//! Compares the described tables when a change of the engine begins and at its switch, and keeps
//! their description.

use super::entry::EngineEntry;
use super::error::ChangeError;
use crate::control::ChangeRefusal;
use crate::described::{self, Running};
use crate::key_types::{TypedKeys, completed};
use crate::losses::LossNames;
use outboard_sandbox::TableMap;
use outboard_store::StoreError;
use outboard_tables::Plan;
use outboard_tables::keys::KeyChange;
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::TableName;
use outboard_wire::engine_change::EngineChange;
use outboard_wire::level::Feature;
use outboard_wire::table_change::ChangeTables;

/// A plan, and the tables of its change.
type Planned = (Plan, ChangeTables);

/// Plans an upgrade. `converts` says whether the layouts need a conversion.
pub(super) fn plan(entry: &EngineEntry<'_>, to: &EngineRecord, converts: bool) -> Result<Planned, ChangeError> {
    let EngineEntry { state, engines, batch, .. } = entry;
    if !state.applied.has(Feature::Descriptions) {
        return Ok(Default::default());
    }
    let active = state.applied.active.as_ref().expect("a change is valid only if an engine is active");
    let (old, new, generation) = (engines.needed(&active.engine), engines.needed(to), state.applied.generation);
    let running = Running { active, manifest: old.manifest(), tables: old.tables(), generation };
    Ok(described::plan(&batch.txn, running, (to, new.tables()), converts)??)
}

/// Creates the generation for a conversion, and records what is converted.
pub(super) fn begin(entry: &mut EngineEntry<'_>, mut tables: ChangeTables) -> Result<u32, StoreError> {
    let (state, txn) = (&mut *entry.state, &mut entry.batch.txn);
    let generation = state.control.changes.new_generation(txn)?;
    if let Some(first) = tables.range {
        let map = TableMap::load(state.applied.generation, |table, key| txn.get(table, key))?;
        tables.range = map.branch(txn, generation, first)?.then_some(first);
    }
    if state.applied.has(Feature::Descriptions) {
        state.control.changes.save_tables(tables, txn)?;
    }
    Ok(generation)
}

/// Compares the tables again at the switch, because empty ones may have got records.
pub(super) fn check_switch(entry: &EngineEntry<'_>, change: &EngineChange) -> Result<Plan, ChangeError> {
    let changes = &entry.state.control.changes;
    let is_automatic = changes.tables(change.id).is_some_and(|tables| tables.is_automatic);
    let (mut plan, _) = plan(entry, &change.to.engine, !change.shares_tables() && !is_automatic)?;
    let losses = changes.checks(change.id).map(|checks| &checks.switch);
    if entry.state.applied.has(Feature::ModuleData) {
        let [old, new] = [&change.from, &change.to].map(|side| entry.engines.needed(&side.engine));
        let keys = TypedKeys::of(&entry.batch.txn, &old, change.from.generation)?;
        let complete =
            |tables, engine| completed(tables, (entry.engines.components().sandbox(), engine), &keys.forms());
        let [kept, target] = [complete(&plan.old, &old)?, complete(new.tables(), &new)?];
        let key_change = KeyChange { kept: &kept, running: old.tables(), target: &target, is_back: false };
        let allowed = losses.map(|losses| losses.allowed.clone()).unwrap_or_default();
        keys.judge(key_change, &mut plan, &allowed, || false)?;
    }
    let is_given_up = |table| losses.is_some_and(|losses| losses.allowed.contains(&TableName(table)));
    let lost = || LossNames::new(plan.old.clone()).refusal(losses?);
    if let Some(lost) = Plan::refusal(&plan.findings, is_given_up).or_else(lost) {
        return Err(ChangeRefusal::SwitchLoses { lost }.into());
    }
    let range = changes.tables(change.id).and_then(|tables| tables.range);
    let is_converted = |first: &u32| !change.shares_tables() && range.is_none_or(|range| range == *first);
    if !plan.reshaped.iter().all(is_converted) {
        return Err(ChangeRefusal::TableFilled.into());
    }
    Ok(plan)
}

/// Stores the descriptions of both sides at the switch.
pub(super) fn keep(entry: &mut EngineEntry<'_>, change: &EngineChange, plan: &Plan) -> Result<(), StoreError> {
    if entry.state.applied.has(Feature::Descriptions) {
        // If both have the same generation, the second one stays.
        described::keep(&mut entry.batch.txn, change.from.generation, &plan.returned)?;
        described::keep(&mut entry.batch.txn, change.to.generation, &plan.new)?;
    }
    Ok(())
}
