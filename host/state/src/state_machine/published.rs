//! The state that other threads read: queries, snapshots, exports, and plans of upgrades.

use super::garbage::used_tables;
use super::snapshot_source::{self, SnapshotSource};
use crate::control::{AppliedState, UpgradeStep, takeover};
use crate::described::{self, Running};
use crate::halt::Halt;
use crate::key_types::{TypedKeys, completed};
use crate::stranded::{TimerCheck, TimerRunner};
use crate::trial::Trial;
use crate::triggers;
use crate::usage::Usage;
use outboard_raft::NodeId;
use outboard_sandbox::{Component, Sandbox, TableMap};
use outboard_store::{OutgoingFiles, RecordIter, StoreError, Transaction, View};
use outboard_tables::keys::KeyChange;
use outboard_tables::{Description, KeyForm, Plan, first_of};
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::{LossKind, TableName};
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::level::Feature;
use outboard_wire::modules::{ModuleReport, TriggerCheck};
use outboard_wire::table_change::TablePlan;
use std::sync::Arc;

/// A plan looks at so many records of timers, so that it is quick. The check before the switch
/// looks at all.
const PLANNED_RECORDS_MAX: u32 = 1_000_000;

/// The tables and the matching engine as of one commit, for queries and snapshots.
#[derive(Clone)]
pub struct Published {
    /// The tables.
    pub view: Arc<dyn View>,
    /// The position, time and engine of the last applied entry.
    pub state: AppliedState,
    /// The active engine, if this node has it.
    pub component: Option<Arc<Component>>,
    /// The old engine, if the cluster can return to it: the change, the component, and the
    /// generation of its tables.
    pub fallback: Option<(u64, Arc<Component>, u32)>,
    /// The new engine of a change, if it can be tried: the change, the component, and the
    /// generation of its tables.
    pub candidate: Option<(u64, Arc<Component>, u32)>,
    /// Where reads record how the new engine has done.
    pub trial: Arc<Trial>,
    /// Where reads record which commands were called.
    pub usage: Arc<Usage>,
    /// The number of the newest record of the audit trail.
    pub newest_audit_record: u64,
    /// The generations of the tables that are in use.
    pub(super) generations: Vec<u32>,
}

impl Published {
    /// The limits of entries and reads; `None` until an entry has set them.
    pub fn limits(&self) -> Option<EntryLimits> {
        self.state.allowance.limits()
    }

    /// The records of the active engine, without those of tables that it has cleared.
    pub fn engine_records(&self) -> Result<RecordIter, StoreError> {
        let map = TableMap::of(&*self.view, self.state.generation)?;
        let ranges = map.data_ranges().into_iter();
        // The iterators are created now, so that they do not keep the view.
        let records: Vec<_> =
            ranges.map(|used| self.view.clone().records_between((used.start, b""), used.end)).collect();
        Ok(Box::new(records.into_iter().flatten().chain(map.own_records(&*self.view)?.into_iter().map(Ok))))
    }

    /// All records that belong into a snapshot that the node `sender` sends.
    pub fn snapshot_records(&self, sender: NodeId) -> RecordIter {
        match self.snapshot_source(sender) {
            Ok(source) => source.records(),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }

    /// The same records, for a sender that reads them in parts.
    pub fn snapshot_source(&self, sender: NodeId) -> Result<SnapshotSource, StoreError> {
        let origin = self.state.has(Feature::ContentCheck).then_some(sender);
        Ok(SnapshotSource::new(&self.view, used_tables(&*self.view, &self.generations)?, origin))
    }

    /// The same records in sorted files, if the store can send those.
    pub fn snapshot_files(&self, sender: NodeId) -> Result<Option<OutgoingFiles>, StoreError> {
        let origin = self.state.has(Feature::ContentCheck).then_some(sender);
        snapshot_source::files(&*self.view, used_tables(&*self.view, &self.generations)?, origin)
    }

    /// The described tables: those of the active engine, and those that others have left.
    pub fn tables(&self) -> Result<Description, StoreError> {
        let none = Description::default();
        let engine = self.component.as_ref().map_or(&none, |component| component.tables());
        described::kept(&Transaction::new(self.view.clone()), self.state.generation, engine)
    }

    /// The triggers of the active engine, and the forms of the keys of modules' types.
    pub fn modules(&self) -> Result<ModuleReport, StoreError> {
        let Some(engine) = &self.component else { return Ok(ModuleReport::default()) };
        let (txn, generation) = (Transaction::new(self.view.clone()), self.state.generation);
        let forms = TypedKeys::of(&txn, engine, generation)?.forms().into_iter();
        let key_forms = forms.map(|KeyForm { name, encoding, hash }| (name, encoding, hash)).collect();
        Ok(ModuleReport { triggers: triggers::reports(&txn, engine, generation)?, key_forms })
    }

    /// Whether an engine cannot open the tables before an upgrade has prepared the keys of its types.
    pub fn has_keys_to_prepare(&self, new: &Description) -> Result<bool, StoreError> {
        let Some(engine) = &self.component else { return Ok(false) };
        let txn = Transaction::new(self.view.clone());
        Ok(TypedKeys::of(&txn, engine, self.state.generation)?.forms().iter().any(|it| new.needs_preparation_for(it)))
    }

    /// How far the triggers of the active engine have checked their tables since its switch.
    pub fn trigger_checks(&self) -> Result<Vec<TriggerCheck>, StoreError> {
        let Some(engine) = &self.component else { return Ok(Vec::new()) };
        triggers::checks(&Transaction::new(self.view.clone()), engine, self.state.generation)
    }

    /// What an upgrade to an engine with this description would do with the tables. If the engine is
    /// not staged, the description has to list its key types. The search for keys to name continues
    /// while `goes_on` returns true. The error says why there is no plan.
    pub fn plan_tables(
        &self,
        (to, new): (&EngineRecord, &Description),
        (sandbox, staged): (&Sandbox, Option<&Arc<Component>>),
        goes_on: impl Fn() -> bool,
    ) -> Result<TablePlan, String> {
        let (active, old) =
            self.state.active.as_ref().zip(self.component.as_ref()).ok_or("the node has no engine yet")?;
        if !self.state.has(Feature::Descriptions) {
            return Ok(TablePlan::default());
        }
        let converts =
            takeover(active, to, self.state.format_level).map_err(|it| it.to_string())? == UpgradeStep::Convert;
        let generation = self.state.generation;
        let running = Running { active, manifest: old.manifest(), tables: old.tables(), generation };
        let txn = Transaction::new(self.view.clone());
        let planned = described::plan(&txn, running, (to, new), converts);
        let (mut plan, tables) = planned.map_err(|error| error.to_string())?.map_err(|refusal| refusal.to_string())?;
        let mut judge_modules = || -> Result<(), Halt> {
            let keys = TypedKeys::of(&txn, old, generation)?;
            let kept = completed(&plan.old, (sandbox, old), &keys.forms())?;
            let whole = staged.map(|engine| completed(new, (sandbox, engine), &keys.forms())).transpose()?;
            let triggers = staged.map_or_else(|| new.triggers(), |engine| engine.triggers().to_vec());
            let fresh = triggers.iter().filter(|trigger| !trigger.continues(old.triggers()));
            let fresh = fresh.filter(|trigger| trigger.kind != outboard_tables::TriggerKind::Writes);
            // A new module has no named watches yet.
            let fresh = fresh.filter(|it| !it.has_named_watches() || kept.part(first_of(it.table)).is_some());
            plan.changes.extend(fresh.map(|trigger| format!("{trigger} catches up with all keys")));
            let running = completed(old.tables(), (sandbox, old), &keys.forms())?;
            let target = whole.as_ref().unwrap_or(new);
            let change = KeyChange { kept: &kept, running: &running, target, is_back: false };
            keys.announce(change, &mut plan);
            Ok(keys.judge(change, &mut plan, &[].into(), &goes_on)?)
        };
        if self.state.has(Feature::ModuleData) {
            judge_modules().map_err(|halt| halt.reason)?;
        }
        let Plan { findings, doubts, unchecked, changes, .. } = plan;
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
