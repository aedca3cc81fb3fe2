//! An entry while it changes the engines, and the steps that all such entries share.

use super::loaded::Engines;
use super::triggers::{Samples, Switch};
use crate::halt::Halt;
use crate::key_types::{is_redis, load_ledger, save_ledger};
use crate::state_machine::batch::Batch;
use crate::state_machine::replicated::Replicated;
use outboard_sandbox::Applier;
use outboard_tables::keys::Ledger;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_change::{ChangeEnd, ChangeSide, EngineChange, LogMoment};
use outboard_wire::level::Feature;

/// The current entry, with what it may change about engines.
pub(crate) struct EngineEntry<'a> {
    pub(crate) at: LogMoment,
    pub(crate) state: &'a mut Replicated,
    pub(crate) engines: &'a mut Engines,
    pub(crate) batch: &'a mut Batch,
}

impl EngineEntry<'_> {
    /// Makes one side of a change the active engine, with this instance.
    pub(super) fn activate(
        &mut self,
        change: &EngineChange,
        side: &ChangeSide,
        applier: Applier,
        samples: &Samples,
    ) -> Result<(), Halt> {
        let switch = Switch { index: self.at.index, change, side, samples };
        switch.prepare(self.state, self.engines, &mut self.batch.txn)?;
        self.state.activate(side.clone());
        self.engines.active = Some(applier);
        Ok(())
    }

    /// Asks the active engine and one that has just opened. Must be called before the entry writes.
    pub(super) fn take_samples(&mut self, coming: &mut Applier) -> Result<Samples, Halt> {
        Samples::take(self.state, [self.engines.active.as_mut(), Some(coming)], self.at, &mut self.batch.txn)
    }

    /// Makes an engine the active one without a change. Its first command opens it.
    pub(super) fn activate_unopened(&mut self, engine: EngineRecord, generation: u32) {
        let side = ChangeSide { layouts: [engine.layout.clone()].into(), engine, generation };
        self.engines.active = Some(self.engines.instantiate(&side));
        self.state.activate(side);
    }

    /// Stores the end of the current change.
    pub(super) fn save_end(&mut self, keeps_new: bool, reason: String) -> Result<(), Halt> {
        let change = EngineChange::clone(self.state.change().expect("a change is in progress"));
        self.update_ledger(Ledger::end_change)?;
        self.save(EngineChange { ended: Some(ChangeEnd { at: self.at, keeps_new, reason }), ..change })
    }

    /// Changes the ledger of the key types of the active engine, if it can have one.
    pub(super) fn update_ledger(&mut self, change: impl FnOnce(&mut Ledger)) -> Result<(), Halt> {
        let applied = &self.state.applied;
        if !applied.has(Feature::KeyShapes) || applied.active.as_ref().is_none_or(|it| !is_redis(&it.engine.layout)) {
            return Ok(());
        }
        let before = load_ledger(&self.batch.txn, applied.generation)?;
        let mut ledger = before.clone();
        change(&mut ledger);
        Ok(save_ledger(&mut self.batch.txn, applied.generation, [&before, &ledger])?)
    }

    pub(super) fn save(&mut self, change: EngineChange) -> Result<(), Halt> {
        self.batch.control_changed = true;
        self.engines.save_change(self.state, change, &mut self.batch.txn)
    }
}
