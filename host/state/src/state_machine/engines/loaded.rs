//! The instances of the active and the standby engine on this node.
//!
//! Invariant: unless [`Engines::missing`] names an engine, they are those of the replicated state.

use super::error::ChangeError;
use super::standby::Standby;
use super::trial::{Stopwatch, WriteTrial, can_be_tried};
use crate::component_store::ComponentStore;
use crate::control::ChangeRefusal;
use crate::halt::Halt;
use crate::state_machine::replicated::Replicated;
use crate::trial::Trial;
use outboard_raft::{Entry, Payload};
use outboard_sandbox::{Applier, Component};
use outboard_store::{Store, Transaction};
use outboard_wire::client::engine_title;
use outboard_wire::command::{Command, EngineRecord, TimestampedCommand};
use outboard_wire::engine_change::{ChangeSide, EngineChange};
use std::sync::Arc;

/// The engines that are in use.
pub(crate) struct Engines {
    components: ComponentStore,
    store: Arc<dyn Store>,
    pub(super) stopwatch: Stopwatch,
    /// The running instance of the engine; `None` while its component is missing, and before the
    /// first engine is activated.
    pub(super) active: Option<Applier>,
    /// The other engine of a change that is in progress.
    pub(super) standby: Option<Standby>,
    pub(super) trial: WriteTrial,
    /// Whether there may be tables that are no longer used and were not discarded yet.
    pub(super) may_have_garbage: bool,
}

impl Engines {
    /// Reads the stopwatch, in microseconds.
    pub(crate) fn now_us(&self) -> u64 {
        (self.stopwatch)()
    }

    pub(crate) fn new(components: ComponentStore, store: Arc<dyn Store>, stopwatch: Stopwatch) -> Engines {
        let trial = WriteTrial::new(components.sandbox().clone(), stopwatch);
        Engines { components, store, stopwatch, active: None, standby: None, trial, may_have_garbage: true }
    }

    pub(crate) fn components(&self) -> &ComponentStore {
        &self.components
    }

    pub(crate) fn trial(&self) -> &Arc<Trial> {
        self.trial.results()
    }

    /// The instance of the active engine, if this node has it.
    pub(crate) fn active(&mut self) -> Option<&mut Applier> {
        self.active.as_mut()
    }

    /// The component of the active engine, if this node has it.
    pub(crate) fn component(&self) -> Option<&Arc<Component>> {
        self.active.as_ref().map(Applier::component)
    }

    /// The new engine of a change that can be tried: the change, the component, and its generation.
    pub(crate) fn candidate(&self, state: &Replicated) -> Option<(u64, Arc<Component>, u32)> {
        let change = state.change().filter(|change| can_be_tried(change))?;
        Some((change.id, self.standby.as_ref()?.component().clone(), change.to.generation))
    }

    /// The same for the old engine, if the cluster can return to it.
    pub(crate) fn fallback(&self, state: &Replicated) -> Option<(u64, Arc<Component>, u32)> {
        let change = state.control.lossless_way_back()?;
        Some((change.id, self.standby.as_ref()?.component().clone(), change.from.generation))
    }

    /// Whether tables may have become unused since the last call.
    pub(crate) fn take_garbage_hint(&mut self) -> bool {
        std::mem::take(&mut self.may_have_garbage)
    }

    /// Discards the writes of commands that have succeeded.
    pub(crate) fn discard_writes(&mut self, txn: &mut Transaction) {
        txn.rollback_command();
        self.active.iter_mut().for_each(Applier::on_discarded);
    }

    /// An engine that is in use and whose component is missing.
    pub(crate) fn missing(&self, state: &Replicated) -> Option<EngineRecord> {
        let active = state.applied.active.as_ref().filter(|_| self.active.is_none());
        let change = state.change().filter(|change| change.needs_standby() && self.standby.is_none());
        active.map(|active| &active.engine).or(change.map(|change| &change.standby().engine)).cloned()
    }

    /// The engine whose component is missing and needed to apply this entry: one that is in use, or
    /// the one that the entry activates.
    pub(crate) fn missing_for(&self, state: &Replicated, entry: &Entry) -> Option<EngineRecord> {
        self.missing(state)
            .or_else(|| switches_to(state, entry).filter(|next| self.components.load(&next.digest).is_none()))
    }

    /// Drops the instances, because a snapshot has replaced their tables, and creates new ones.
    pub(crate) fn reload(&mut self, state: &Replicated) {
        (self.active, self.standby, self.may_have_garbage) = (None, None, true);
        self.load(state);
    }

    /// Instantiates the engines that are in use if their components are available. Returns false
    /// only if a component is missing.
    pub(crate) fn load(&mut self, state: &Replicated) -> bool {
        if let Some(active) = state.applied.active.as_ref().filter(|_| self.active.is_none()) {
            let Some(component) = self.components.load(&active.engine.digest) else { return false };
            self.active = Some(Applier::new(self.components.sandbox(), component, state.applied.generation));
        }
        self.load_standby(state)
    }

    fn load_standby(&mut self, state: &Replicated) -> bool {
        let Some(change) = state.change().filter(|change| change.needs_standby() && self.standby.is_none()) else {
            return true;
        };
        let tables = state.control.changes.tables(change.id);
        if let Some(copy) = change.copy.as_ref().filter(|copy| !copy.is_complete)
            && change.from.engine.publishes.is_none()
            && tables.is_none_or(|tables| tables.range.is_none())
        {
            // Most converted records have become one record.
            self.trial().set_records_total(change.id, self.store.records_estimate().saturating_sub(copy.records));
        }
        self.standby = Standby::load(&self.components, change, tables);
        self.standby.is_some()
    }

    /// The component of an engine that the current entry uses.
    pub(super) fn needed(&self, engine: &EngineRecord) -> Arc<Component> {
        self.components.load(&engine.digest).expect("an entry is applied only if its components are available")
    }

    /// Creates an instance of an engine that the current entry uses.
    pub(super) fn instantiate(&self, side: &ChangeSide) -> Applier {
        Applier::new(self.components.sandbox(), self.needed(&side.engine), side.generation)
    }

    /// Starts an engine on its tables. Must be called before the entry writes anything.
    pub(super) fn open(
        &self,
        state: &Replicated,
        side: &ChangeSide,
        txn: &mut Transaction,
    ) -> Result<Applier, ChangeError> {
        let mut applier = self.instantiate(side).with_limits(state.applied.allowance.limits());
        let opened = applier.open_now(txn)?;
        opened.map_err(|it| ChangeRefusal::CannotOpen {
            engine: engine_title(&side.engine),
            failure: applier.describe(it),
        })?;
        Ok(applier)
    }

    /// Stores the record of a change, and loads or drops the standby engine accordingly.
    pub(super) fn save_change(
        &mut self,
        state: &mut Replicated,
        change: EngineChange,
        txn: &mut Transaction,
    ) -> Result<(), Halt> {
        let is_same_step = |current: &Arc<EngineChange>| current.id == change.id && current.switched == change.switched;
        let keeps_standby = change.needs_standby() && state.change().is_some_and(is_same_step);
        state.control.changes.save(change, txn)?;
        if !keeps_standby {
            (self.standby, self.may_have_garbage) = (None, true);
            self.trial.end();
            assert!(self.load_standby(state), "a change begins only when the components are available");
        }
        Ok(())
    }
}

/// The engine that the entry activates, or for which it begins to convert the tables.
fn switches_to(state: &Replicated, entry: &Entry) -> Option<EngineRecord> {
    let Payload::Command(bytes) = &entry.payload else { return None };
    // This check avoids decoding every command twice on the hot path.
    if !TimestampedCommand::is_engine_change(bytes) {
        return None;
    }
    // An entry that cannot be decoded changes nothing, and so does a refused upgrade.
    let command = TimestampedCommand::decode(bytes).ok()?.command;
    if let Command::InitEngine(engine) = command {
        return state.control.active.is_none().then_some(engine);
    }
    let (Command::Upgrade(upgrade) | Command::EngineConvert(upgrade)) = command else { return None };
    state.control.plan_upgrade(&upgrade).ok().map(|(engine, _)| engine.clone())
}
