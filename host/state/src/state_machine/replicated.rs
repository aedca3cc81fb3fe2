//! The part of the replicated state that the state machine keeps in memory and publishes.
//!
//! Invariant: what [`Control`] repeats of the [`AppliedState`] changes in both at once.

use super::batch::{Batch, Decided, outcome};
use super::deferral::Cause;
use crate::control::{ActiveEngine, Allowance, AppliedState, Control, InitialMembers, Vacancy, audit};
use crate::halt::Halt;
use outboard_raft::{Entry, Membership, Term};
use outboard_sandbox::Failure;
use outboard_store::{StoreError, View};
use outboard_wire::client::Response;
use outboard_wire::engine_change::{ChangeSide, EngineChange};
use outboard_wire::entry_limits::{EntryLimits, LimitChange};
use outboard_wire::level::Feature;
use std::sync::Arc;

/// The state after the last applied entry, or during the current one.
pub(crate) struct Replicated {
    pub(super) applied: AppliedState,
    pub(super) control: Control,
    /// The number of the newest record of the audit trail.
    pub(super) newest_audit_record: u64,
}

impl Replicated {
    /// Loads the control state that belongs to `applied`, unless its format level is above
    /// `level_max`.
    pub(super) fn load(
        view: &dyn View,
        applied: AppliedState,
        founders: &InitialMembers,
        level_max: u8,
    ) -> Result<Replicated, StoreError> {
        if applied.format_level > level_max {
            return Err(StoreError::Format { found: applied.format_level.to_string(), known: level_max.to_string() });
        }
        Ok(Replicated {
            control: Control::load(view, &applied, founders)?,
            applied,
            newest_audit_record: audit::newest(view)?,
        })
    }

    /// The index of the current entry.
    pub(super) fn index(&self) -> u64 {
        self.applied.position.index.0
    }

    pub(super) fn set_format_level(&mut self, level: u8, batch: &mut Batch) {
        batch.control_changed |= self.control.format_level != level;
        (self.applied.format_level, self.control.format_level) = (level, level);
    }

    /// Keeps the entry that was just applied if it is a milestone. One that raises the format level
    /// counts as the first of a term. `before` are the term and the format level of the previous entry.
    #[inline]
    pub(super) fn note_milestone(&mut self, entry: &Entry, before: (Term, u8), batch: &mut Batch) {
        let is_first = before != (entry.term, self.applied.format_level);
        if (is_first || self.control.milestones.awaits(entry)) && self.applied.has(Feature::Lineage) {
            Arc::make_mut(&mut self.control.milestones).add(entry);
            (batch.has_milestone, batch.control_changed) = (true, true);
        }
    }

    /// The limits of the current entry.
    pub(super) fn limits(&self) -> Option<EntryLimits> {
        self.applied.allowance.limits_at(self.index())
    }

    /// Whether the current entry has the whole fuel.
    pub(super) fn is_granted(&self) -> bool {
        self.index() == self.applied.allowance.granted
    }

    /// Whether this failure defers the current entry.
    pub(super) fn defers(&self, failure: Failure) -> bool {
        failure.limit().is_some() && self.applied.allowance.defers_at(self.index())
    }

    /// Why the current entry, which has this outcome, is deferred, if it is.
    pub(super) fn cause_of_deferral(&self, outcome: u8) -> Option<Cause> {
        match outcome {
            outcome::SKIPPED if !self.is_granted() => Some(Cause::BehindLong),
            outcome::SKIPPED | outcome::DEFERRED => Some(Cause::Long),
            outcome::OUT_OF_TURN => Some(Cause::OutOfTurn),
            _ => None,
        }
    }

    pub(super) fn change_limits(&mut self, change: &LimitChange, batch: &mut Batch) -> Result<Decided, Halt> {
        // A leader fits the limits only when no removed member stands against that.
        if matches!(change, LimitChange::Fit(_)) && self.control.vacancy.take().is_some() {
            Vacancy::delete(&mut batch.txn)?;
        }

        self.change_allowance(batch, |it| it.setting = Some(change.applied_to(it.setting.as_ref())))
    }

    /// Keeps the limits from rising if this membership, which is applied next, lacks a member.
    pub(super) fn note_vacancy(&mut self, next: &Membership, batch: &mut Batch) -> Result<(), Halt> {
        if Feature::Vacancies.is_in(self.applied.format_level)
            && self.applied.allowance.is_reduced()
            && let Some(vacancy) = Vacancy::after(self.control.vacancy, &self.applied.membership, next)
        {
            vacancy.save(&mut batch.txn)?;
            self.control.vacancy = Some(vacancy);
        }
        Ok(())
    }

    pub(super) fn change_allowance(
        &mut self,
        batch: &mut Batch,
        change: impl FnOnce(&mut Allowance),
    ) -> Result<Decided, Halt> {
        change(&mut self.applied.allowance);
        self.applied.allowance.save(&mut batch.txn)?;
        self.control.allowance = self.applied.allowance.clone();
        Ok(batch.changes_control(Response::Done))
    }

    /// The change of the engine that is in progress.
    pub(super) fn change(&self) -> Option<&Arc<EngineChange>> {
        self.control.changes.current()
    }

    /// The active engine with its tables.
    pub(super) fn active_side(&self) -> ChangeSide {
        let ActiveEngine { engine, layouts, .. } =
            self.applied.active.clone().expect("a change is valid only if an engine is active");
        ChangeSide { engine, layouts, generation: self.applied.generation }
    }

    /// Makes an engine the active one from the current entry on.
    pub(super) fn activate(&mut self, ChangeSide { engine, layouts, generation }: ChangeSide) {
        self.applied.generation = generation;
        self.applied.active = Some(ActiveEngine { engine, since: self.index(), layouts });
        self.control.active = self.applied.active.clone();
    }

    /// The generations whose tables are in use.
    pub(super) fn generations(&self) -> Vec<u32> {
        let standby = self.change().filter(|change| change.needs_standby()).map(|change| change.standby().generation);
        let mut generations = Vec::from_iter(standby.into_iter().chain([self.applied.generation]));
        generations.sort_unstable();
        generations.dedup();
        generations
    }
}
