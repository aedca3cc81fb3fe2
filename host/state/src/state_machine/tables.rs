//! Compares the described tables when a change of the engine begins and at its switch, and keeps
//! their description.

use super::{Published, StateMachine};
use crate::control::{UpgradeStep, takeover};
use crate::described::{self, Running};
use crate::halt::Halt;
use crate::losses::LossNames;
use crate::stranded::{TimerCheck, TimerRunner};
use outboard_sandbox::TableMap;
use outboard_store::{StoreError, Transaction};
use outboard_tables::{Description, Plan};
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::{LossKind, TableName};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::level::Feature;
use outboard_wire::table_change::{ChangeTables, TablePlan};

/// A plan looks at so many records of timers, so that it is quick. The check before the switch looks
/// at all.
const PLANNED_RECORDS_MAX: u32 = 1_000_000;

/// A plan and the tables of its change, or the reason for refusing the upgrade.
pub(super) type Planned = Result<(Plan, ChangeTables), String>;

impl StateMachine {
    /// Plans an upgrade. `converts` says whether the layouts need a conversion.
    pub(super) fn plan_tables(&self, to: &EngineRecord, converts: bool, txn: &Transaction) -> Result<Planned, Halt> {
        if !self.applied_state.has(Feature::Descriptions) {
            return Ok(Ok(Default::default()));
        }
        let active = self.applied_state.active.as_ref().expect("a change is valid only if an engine is active");
        let load = |digest| self.component_store.load(digest).expect("the entry is applied only if it is available");
        let (old, new) = (load(&active.engine.digest), load(&to.digest));
        let generation = self.applied_state.generation;
        let running = Running { active, manifest: old.manifest(), tables: old.tables(), generation };
        Ok(described::plan(txn, running, (to, new.tables()), converts)?)
    }

    /// Creates the generation for a conversion, and records what is converted.
    pub(super) fn begin_tables(&mut self, mut tables: ChangeTables, txn: &mut Transaction) -> Result<u32, Halt> {
        let generation = self.control.changes.new_generation(txn)?;
        if let Some(first) = tables.range {
            let map = TableMap::load(self.applied_state.generation, |table, key| txn.get(table, key))?;
            tables.range = map.branch(txn, generation, first)?.then_some(first);
        }
        if self.applied_state.has(Feature::Descriptions) {
            self.control.changes.save_tables(tables, txn)?;
        }
        Ok(generation)
    }

    /// Compares the tables again at the switch, because empty ones may have got records. The inner
    /// error is the reason for refusing it.
    pub(super) fn check_switch(&self, change: &EngineChange, txn: &Transaction) -> Result<Result<Plan, String>, Halt> {
        let is_automatic = self.control.changes.tables(change.id).is_some_and(|tables| tables.is_automatic);
        let (plan, _) = match self.plan_tables(&change.to.engine, !change.shares_tables() && !is_automatic, txn)? {
            Ok(planned) => planned,
            Err(reason) => return Ok(Err(reason)),
        };
        let losses = self.control.changes.checks(change.id).map(|checks| &checks.switch);
        let is_given_up = |table| losses.is_some_and(|losses| losses.allowed.contains(&TableName(table)));
        let lost = || LossNames::new(plan.old.clone()).refusal(losses?);
        if let Some(reason) = Plan::refusal(&plan.findings, is_given_up).or_else(lost) {
            return Ok(Err(format!("the switch would lose data: {reason}")));
        }
        let range = self.control.changes.tables(change.id).and_then(|tables| tables.range);
        let is_converted = |first: &u32| !change.shares_tables() && range.is_none_or(|range| range == *first);
        if !plan.reshaped.iter().all(is_converted) {
            return Ok(Err("a table that was empty has got records meanwhile; repeat the upgrade".to_owned()));
        }
        Ok(Ok(plan))
    }

    /// Stores the descriptions of both sides at the switch.
    pub(super) fn keep_tables(&self, change: &EngineChange, plan: &Plan, txn: &mut Transaction) -> Result<(), Halt> {
        if self.applied_state.has(Feature::Descriptions) {
            // If both have the same generation, the second one stays.
            described::keep(txn, change.from.generation, &plan.returned)?;
            described::keep(txn, change.to.generation, &plan.new)?;
        }
        Ok(())
    }
}

impl Published {
    /// The described tables: those of the active engine, and those that others have left.
    pub fn tables(&self) -> Result<Description, StoreError> {
        let none = Description::default();
        let engine = self.component.as_ref().map_or(&none, |component| component.tables());
        described::kept(&Transaction::new(self.view.clone()), self.state.generation, engine)
    }

    /// What an upgrade to an engine with this description would do with the tables. The error says
    /// why that is not known.
    pub fn plan_tables(&self, to: &EngineRecord, new: &Description) -> Result<TablePlan, String> {
        let (active, old) =
            self.state.active.as_ref().zip(self.component.as_ref()).ok_or("the node has no engine yet")?;
        if !self.state.has(Feature::Descriptions) {
            return Ok(TablePlan::default());
        }
        let converts = takeover(active, to, self.state.format_level)? == UpgradeStep::Convert;
        let generation = self.state.generation;
        let running = Running { active, manifest: old.manifest(), tables: old.tables(), generation };
        let planned = described::plan(&Transaction::new(self.view.clone()), running, (to, new), converts);
        let (Plan { findings, doubts, unchecked, changes, .. }, tables) =
            planned.map_err(|error| error.to_string())??;
        let findings = findings.into_iter().map(|finding| (finding.table, finding.text)).collect();
        Ok(TablePlan { tables, findings, doubts, unchecked, changes })
    }

    /// Adds to a plan the timers that the new engine would not run.
    pub fn plan_timers(&self, new: TimerRunner, plan: &mut TablePlan) -> Result<(), StoreError> {
        let Some(old) = self.component.as_ref().filter(|_| self.state.has(Feature::NamedLoss)) else {
            return Ok(());
        };
        let mut left = 0..PLANNED_RECORDS_MAX;
        let check = TimerCheck::new(old, new, &self.tables()?, false);
        for (name, loss) in check.scan(&self.view, self.state.generation, || left.next().is_some())?.tables {
            match loss.kind == LossKind::Unexplained {
                true => plan.doubts.push(loss.describe(name)),
                false => plan.findings.push((TableName::TIMERS.0, loss.describe(name))),
            }
        }
        Ok(())
    }
}
