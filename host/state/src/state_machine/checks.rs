//! Keeps account of what the next step of a change would lose, and of what an operator accepts.

use super::StateMachine;
use super::batch::Batch;
use crate::conversion::writes::Found;
use crate::described;
use crate::halt::Halt;
use crate::losses::LossNames;
use crate::stranded::{Judged, TimerCheck, TimerRunner};
use outboard_sandbox::Moment;
use outboard_store::Transaction;
use outboard_wire::client::Response;
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::{Census, Loss, LossKind, Losses, Return, TableName};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::level::Feature;
use outboard_wire::limits::CHECKED_TABLES_MAX;
use std::sync::Arc;

impl StateMachine {
    /// Records the leader's check of all records.
    pub(super) fn on_checked(
        &mut self,
        id: u64,
        census: &Census,
        losses: &Losses,
        txn: &mut Transaction,
    ) -> Result<Response, Halt> {
        if self.control.changes.current().is_some_and(|change| change.id == id && self.control.awaits_check(change)) {
            self.control.changes.update_checks(id, txn, |checks| {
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
    pub(super) fn allow_loss(
        &mut self,
        id: u64,
        is_rollback: bool,
        tables: &[TableName],
        txn: &mut Transaction,
    ) -> Result<Response, Halt> {
        let is_next = |change: &Arc<EngineChange>| change.id == id && change.switched.is_some() == is_rollback;
        if !self.control.changes.current().is_some_and(is_next) {
            return Ok(Response::UpgradeRefused("this change of the engine has moved on".into()));
        }
        self.control.changes.update_checks(id, txn, |checks| {
            let losses = if is_rollback { &mut checks.rollback } else { &mut checks.switch };
            losses.allowed = tables.iter().copied().take(CHECKED_TABLES_MAX + 1).collect();
        })?;
        Ok(Response::Done)
    }

    /// Returns to the old engine, unless that would lose something that no operator has seen.
    pub(super) fn return_to_old(
        &mut self,
        at: Moment,
        request: &Return,
        txn: &mut Transaction,
    ) -> Result<Response, Halt> {
        let Return { change, seen, reason } = request;
        let losses = self.control.changes.checks(*change).into_iter().flat_map(|it| it.rollback.tables.keys().copied());
        let mut unseen = losses.filter(|name| !seen.contains(name)).peekable();
        if unseen.peek().is_some() {
            let lost = LossNames::after_switch(&self.control, *change).list(unseen);
            return Ok(Response::UpgradeRefused(format!("the return to the old engine would lose {lost}")));
        }
        self.end_change(at, *change, false, reason.clone(), txn)
    }

    /// The losses that stop a return to the old engine, as a text.
    pub(super) fn rollback_refusal(&self, change: u64) -> Option<String> {
        LossNames::after_switch(&self.control, change).refusal(&self.control.changes.checks(change)?.rollback)
    }

    /// Records what the next step of the current change would lose of an entry's writes, and which
    /// losses the entry has undone.
    pub(super) fn record_losses(&mut self, found: Found, undone: &[TableName], batch: &mut Batch) -> Result<(), Halt> {
        let Some(change) = self.control.changes.current().filter(|_| !found.is_empty() || !undone.is_empty()) else {
            return Ok(());
        };
        let (id, is_rollback) = (change.id, change.switched.is_some());
        batch.control_changed = true;
        Ok(self.control.changes.update_checks(id, &mut batch.txn, |checks| {
            let losses = if is_rollback { &mut checks.rollback } else { &mut checks.switch };
            undone.iter().for_each(|name| losses.remove_one(*name));
            found.into_iter().for_each(|(name, loss)| losses.add(name, loss));
        })?)
    }

    /// The cluster has reached the level that names every loss. Until now, a change in progress has
    /// checked neither fields nor timers.
    pub(super) fn on_naming_losses(&mut self, batch: &mut Batch) -> Result<(), Halt> {
        let Some(change) = self.control.changes.current().filter(|it| it.needs_standby()).cloned() else {
            return Ok(());
        };
        let has_timers = self.endangers_timers(&change.standby().engine, &batch.txn)?;
        if change.switched.is_none() && has_timers {
            self.control.changes.update_checks(change.id, &mut batch.txn, |checks| checks.census = None)?;
        } else if change.switched.is_some() && (has_timers || !change.shares_tables()) {
            self.record_losses(unchecked("fields and timers were not checked before format level 6"), &[], batch)?;
        }
        // The entry's command may still be discarded.
        batch.txn.commit_command();
        Ok(())
    }

    /// Whether there are timers that an engine may be unable to run.
    pub(super) fn endangers_timers(&self, to: &EngineRecord, txn: &Transaction) -> Result<bool, Halt> {
        let engines = self.applier.as_ref().zip(self.component_store.load(&to.digest));
        let Some((old, new)) = engines.filter(|_| self.applied_state.has(Feature::NamedLoss)) else {
            return Ok(false);
        };
        let (old, generation) = (old.component(), self.applied_state.generation);
        let check =
            TimerCheck::new(old, TimerRunner::of(&new), &described::kept(txn, generation, old.tables())?, false);
        Ok(check.only_stranded().is_needed(txn, generation)?)
    }

    /// Counts the timers of the running entry that the standby engine would not run.
    pub(super) fn check_timers(&mut self, batch: &mut Batch) -> Result<(), Halt> {
        let (Some(standby), Some(change), Some(active), true) = (
            &mut self.standby,
            self.control.changes.current(),
            &self.applier,
            self.applied_state.has(Feature::NamedLoss),
        ) else {
            return Ok(());
        };
        let check = standby.timers.get_or_insert_with(|| {
            let (active, is_back) = (active.component(), change.switched.is_some());
            let check = TimerCheck::new(active, TimerRunner::of(&standby.component), active.tables(), is_back);
            if is_back { check } else { check.only_stranded() }
        });
        // Before the switch, the leader counts too, so a timer stays counted when it has run.
        let since = change.switched.map_or(u64::MAX, |switched| switched.index);
        let Judged { added, removed } = check.of_command(&batch.txn, self.applied_state.generation, since)?;
        self.record_losses(added, &removed, batch)
    }
}

/// The loss that stands for writes which could not be checked.
pub(super) fn unchecked(why: &str) -> Found {
    vec![(TableName::OTHERS, Loss { records: 0, ..Loss::of(LossKind::Unexplained, b"", Some(why)) })]
}
