//! Decides which triggers start again at a switch between two engines.
//!
//! A trigger starts again if the engines declare it differently. It also does if they derive different
//! things from a sample of the stored keys. Otherwise the engine checks all keys after the switch.

use super::loaded::Engines;
use crate::halt::Halt;
use crate::state_machine::replicated::Replicated;
use crate::triggers;
use outboard_sandbox::{Applier, Moment, Outcome};
use outboard_store::Transaction;
use outboard_tables::{Difference, LastSwitch, Sample, Trigger};
use outboard_wire::engine_change::{ChangeSide, EngineChange, LogMoment};
use outboard_wire::entry_limits::Limit;
use outboard_wire::level::Feature;
use outboard_wire::limits::FUEL_PER_SECOND;

/// The fuel for the sample of one engine. The cluster pauses meanwhile, and large keys may need more.
const SAMPLE_FUEL: u64 = FUEL_PER_SECOND / 10;

/// What the triggers of both engines derive from some keys.
#[derive(Default)]
pub(super) struct Samples {
    leaving: Sample,
    coming: Sample,
}

impl Samples {
    /// Asks the engine that leaves, and the one that comes.
    pub(super) fn take(
        state: &Replicated,
        appliers: [Option<&mut Applier>; 2],
        LogMoment { index, time_ms }: LogMoment,
        txn: &mut Transaction,
    ) -> Result<Samples, Halt> {
        let limits = state.applied.allowance.limits();
        let [leaving, coming] = appliers.map(|applier| {
            let Some(applier) = applier.filter(|it| it.component().triggers().iter().any(Trigger::is_checked)) else {
                return Ok(Sample::default());
            };
            applier.set_format_level(state.applied.format_level);
            applier.set_limits(Some(limits.unwrap_or_default().with(Limit::Fuel, SAMPLE_FUEL)));
            let sample = sample(applier, txn, Moment { index, time_ms, seed: 0 });
            applier.set_limits(limits);
            sample
        });
        Ok(Samples { leaving: leaving?, coming: coming? })
    }

    /// Why an upgrade to the engine that comes must be refused.
    pub(super) fn refusal(&self) -> Option<&str> {
        self.coming.refusal(&self.leaving)
    }
}

fn sample(applier: &mut Applier, txn: &mut Transaction, at: Moment) -> Result<Sample, Halt> {
    let outcome = applier.apply(txn, at, &[Sample::COMMAND.as_bytes()])?;
    txn.rollback_command();
    applier.on_discarded();
    if let Outcome::Reply(reply) = outcome {
        return Ok(Sample::of_reply(&reply));
    }
    let engine = applier.component().digest();
    tracing::warn!(%engine, "a trigger fails or exceeds its fuel on a sample of the stored keys");
    Ok(Sample::default())
}

/// A switch to one side of a change.
pub(super) struct Switch<'a> {
    /// The index of its entry.
    pub(super) index: u64,
    pub(super) change: &'a EngineChange,
    pub(super) side: &'a ChangeSide,
    pub(super) samples: &'a Samples,
}

impl Switch<'_> {
    /// Prepares the triggers of the side that becomes active.
    pub(super) fn prepare(&self, state: &Replicated, engines: &Engines, txn: &mut Transaction) -> Result<(), Halt> {
        let Switch { index, change, side, samples } = *self;
        let is_back = side.engine.digest != change.to.engine.digest;
        let other = if is_back { &change.to } else { &change.from };
        let [leaving, coming] = [other, side].map(|side| engines.needed(&side.engine));
        let (leaving, coming) = (leaving.triggers(), coming.triggers());
        for (own, others) in [(leaving, coming), (coming, leaving)] {
            for trigger in own.iter().filter(|trigger| !trigger.continues(others)) {
                if state.applied.has(Feature::ModuleData) || !others.iter().any(|it| it.has_visit_of(trigger)) {
                    triggers::interrupt(txn, side.generation, trigger)?;
                }
            }
        }
        let mut causes = Vec::new();
        for trigger in coming {
            // An engine that cannot check itself must not get what another version has derived, also
            // if that version has given no sample.
            let is_unknown =
                leaving.iter().any(|it| it.has_visit_of(trigger) && it.is_checked() != trigger.is_checked());
            let found =
                samples.leaving.difference(&samples.coming, trigger).or(is_unknown.then_some(Difference::Unknown));
            // What has differed on the way here differs on the way back too.
            let earlier = if is_back { triggers::last_switch(txn, other.generation, trigger)?.cause } else { None };
            causes.push(found.map(|it| it.to_string()).or(earlier).filter(|_| trigger.continues(leaving)));
        }
        for trigger in leaving.iter().filter(|trigger| trigger.is_checked()) {
            triggers::set_last_switch(txn, side.generation, trigger, None)?;
        }
        for (trigger, cause) in coming.iter().zip(causes) {
            if cause.is_some() {
                triggers::interrupt(txn, side.generation, trigger)?;
            }
            if trigger.is_checked() {
                triggers::set_last_switch(txn, side.generation, trigger, Some(LastSwitch { index, cause }))?;
            }
        }
        Ok(())
    }
}
