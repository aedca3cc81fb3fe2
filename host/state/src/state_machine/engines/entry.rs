//! An entry while it changes the engines, and the steps that all such entries share.

use super::keys;
use super::loaded::Engines;
use super::triggers::{self, Samples};
use crate::halt::Halt;
use crate::state_machine::batch::Batch;
use crate::state_machine::replicated::Replicated;
use outboard_sandbox::Applier;
use outboard_tables::keys::Ledger;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_change::{ChangeEnd, ChangeSide, EngineChange, LogMoment};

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
        triggers::switch(self, change, side, samples)?;
        self.state.activate(side.clone());
        self.engines.active = Some(applier);
        Ok(())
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
        keys::update_ledger(self, Ledger::end_change)?;
        self.save(EngineChange { ended: Some(ChangeEnd { at: self.at, keeps_new, reason }), ..change })
    }

    pub(super) fn save(&mut self, change: EngineChange) -> Result<(), Halt> {
        self.batch.control_changed = true;
        self.engines.save_change(self.state, change, &mut self.batch.txn)
    }
}
