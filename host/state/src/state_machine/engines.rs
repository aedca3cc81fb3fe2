//! The active engine: activation of the first one, and missing components.

use super::batch::Batch;
use super::{Applied, StateMachine};
use crate::halt::Halt;
use outboard_raft::{Entry, Payload};
use outboard_sandbox::{Applier, Moment};
use outboard_wire::client::Response;
use outboard_wire::command::{Command, Digest, EngineRecord, TimestampedCommand};
use outboard_wire::engine_change::{ChangeSide, LogMoment};
use outboard_wire::limits::ENGINES_MAX;

impl StateMachine {
    pub(super) fn first_engine(
        &mut self,
        at: Moment,
        engine: &EngineRecord,
        batch: &mut Batch,
    ) -> Result<Response, Halt> {
        if self.control.active.is_some() {
            return Ok(Response::Invalid("the cluster already has an engine".into()));
        }
        self.control.stage(engine, &mut batch.txn)?;
        let component = self.component_store.load(&engine.digest);
        let component = component.expect("the entry is applied only if the component is available");
        let generation = self.applied_state.generation;
        let applier = Applier::new(self.component_store.sandbox(), component, generation);
        let side = ChangeSide { engine: engine.clone(), layouts: [engine.layout.clone()].into(), generation };
        self.activate(&side, LogMoment { index: at.index, time_ms: at.time_ms }, applier);
        Ok(Response::Done)
    }

    pub(super) fn stage(&mut self, engine: &EngineRecord, batch: &mut Batch) -> Result<Response, Halt> {
        Ok(match self.control.stage(engine, &mut batch.txn)? {
            true => Response::Done,
            false => Response::Invalid(format!(
                "the cluster already has {ENGINES_MAX} engines; remove some with `outboard engine remove`"
            )),
        })
    }

    pub(super) fn remove(&mut self, digest: &Digest, batch: &mut Batch) -> Result<Response, Halt> {
        Ok(match self.control.remove(digest, &mut batch.txn)? {
            Ok(()) => {
                self.component_store.on_removed(digest, self.applied_state.position.index.0);
                Response::Done
            }
            Err(reason) => Response::Invalid(reason),
        })
    }

    /// The engine whose component is missing and needed to apply this entry: the active one, or the
    /// one that the entry activates.
    pub(super) fn missing_for(&self, entry: &Entry) -> Option<EngineRecord> {
        let running = self.missing();
        if running.is_some() {
            return running;
        }
        let next = self.switches_to(entry)?;
        self.component_store.load(&next.digest).is_none().then_some(next)
    }

    /// The engine that the entry activates, or for which it begins to convert the tables.
    fn switches_to(&self, entry: &Entry) -> Option<EngineRecord> {
        let Payload::Command(bytes) = &entry.payload else { return None };
        // This check avoids decoding every command twice on the hot path.
        if !TimestampedCommand::is_engine_change(bytes) {
            return None;
        }
        let command = TimestampedCommand::decode(bytes).ok()?.command;
        if let Command::InitEngine(engine) = command {
            return self.control.active.is_none().then_some(engine);
        }
        let (Command::Upgrade(upgrade) | Command::EngineConvert(upgrade)) = command else { return None };
        self.control.plan_upgrade(&upgrade).ok().map(|(engine, _)| engine.clone())
    }

    /// Instantiates the engines that are in use if their components are available. Returns false
    /// only if a component is missing.
    pub(super) fn try_load(&mut self) -> bool {
        if let Some(active) = self.applied_state.active.as_ref().filter(|_| self.applier.is_none()) {
            let Some(component) = self.component_store.load(&active.engine.digest) else { return false };
            self.applier = Some(Applier::new(self.component_store.sandbox(), component, self.applied_state.generation));
        }
        self.load_standby()
    }

    /// An engine that is in use and whose component is missing. Nothing can be applied until it
    /// arrives.
    pub fn missing(&self) -> Option<EngineRecord> {
        let active = self.applied_state.active.as_ref().filter(|_| self.applier.is_none());
        let change = self.control.changes.current().filter(|change| change.needs_standby() && self.standby.is_none());
        active.map(|active| &active.engine).or(change.map(|change| &change.standby().engine)).cloned()
    }

    /// Instantiates the active engine if its component has arrived since the last call, and returns
    /// the state to publish.
    pub fn resume(&mut self) -> Option<Applied> {
        let wanted = self.missing()?;
        self.try_load();
        // During a change, the component of the standby engine may be missing as well.
        let missing_engine = self.missing();
        (missing_engine.as_ref() != Some(&wanted)).then(|| Applied {
            wakes: Vec::new(),
            index: self.applied_state.position.index,
            state_hashes: Vec::new(),
            control: Some(self.control()),
            time_ms: self.applied_state.time_ms,
            behind_ms: self.applied_state.behind_ms,
            may_have_stepped_back: false,
            missing_engine,
            responses: Vec::new(),
            changes: Some(Default::default()),
            slice: None,
            deferred: Vec::new(),
            refused: Vec::new(),
            awaited_bytes: None,
            key_stats: Default::default(),
        })
    }
}
