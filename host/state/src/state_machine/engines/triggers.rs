//! Decides which triggers start again at a switch between two engines.
//!
//! A trigger starts again if the engines declare it differently. It also does if they derive different
//! things from a sample of the stored keys. Otherwise the engine checks all keys after the switch.

use super::entry::EngineEntry;
use crate::halt::Halt;
use crate::triggers;
use outboard_sandbox::{Applier, Moment, Outcome};
use outboard_store::Transaction;
use outboard_tables::{LastSwitch, Sample, Trigger};
use outboard_wire::engine_change::{ChangeSide, EngineChange};
use outboard_wire::entry_limits::Limit;
use outboard_wire::level::Feature;
use outboard_wire::limits::FUEL_PER_SECOND;

/// The fuel for the sample of one engine. The cluster pauses meanwhile, and large keys may need more.
const SAMPLE_FUEL: u64 = FUEL_PER_SECOND / 10;

/// What the triggers of both engines derive from some keys.
#[derive(Default)]
pub(super) struct Samples {
    leaving: Sample,
    pub(super) coming: Sample,
}

impl Samples {
    /// Asks the active engine, and the one that has just opened. Must be called before the entry writes.
    pub(super) fn take(entry: &mut EngineEntry<'_>, coming: &mut Applier) -> Result<Samples, Halt> {
        let EngineEntry { at, state, engines, batch } = entry;
        let at = Moment { index: at.index, time_ms: at.time_ms, seed: 0 };
        let limits = state.applied.allowance.limits();
        let mut ask = |applier: &mut Applier| {
            if !applier.component().triggers().iter().any(Trigger::is_checked) {
                return Ok(Sample::default());
            }
            applier.set_format_level(state.applied.format_level);
            applier.set_limits(Some(limits.unwrap_or_default().with(Limit::Fuel, SAMPLE_FUEL)));
            let sample = sample(applier, &mut batch.txn, at);
            applier.set_limits(limits);
            sample
        };
        let leaving = engines.active.as_mut().map(&mut ask).transpose()?.unwrap_or_default();
        Ok(Samples { leaving, coming: ask(coming)? })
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

/// Prepares the triggers of the side of a change that becomes active.
pub(super) fn switch(
    entry: &mut EngineEntry<'_>,
    change: &EngineChange,
    side: &ChangeSide,
    samples: &Samples,
) -> Result<(), Halt> {
    let is_back = side.engine.digest != change.to.engine.digest;
    let other = if is_back { &change.to } else { &change.from };
    let [leaving, coming] = [other, side].map(|side| entry.engines.needed(&side.engine));
    let (leaving, coming) = (leaving.triggers(), coming.triggers());
    let (txn, generation) = (&mut entry.batch.txn, side.generation);
    for (own, others) in [(leaving, coming), (coming, leaving)] {
        for trigger in own.iter().filter(|trigger| !trigger.continues(others)) {
            if entry.state.applied.has(Feature::ModuleData) || !others.iter().any(|it| it.has_visit_of(trigger)) {
                triggers::interrupt(txn, generation, trigger)?;
            }
        }
    }
    let mut causes = Vec::new();
    for trigger in coming {
        // What has differed on the way here differs on the way back too.
        let earlier = if is_back { triggers::last_switch(txn, other.generation, trigger)?.cause } else { None };
        let found = samples.leaving.difference(&samples.coming, trigger).map(|difference| difference.to_string());
        causes.push(found.or(earlier).filter(|_| trigger.continues(leaving)));
    }
    for trigger in leaving.iter().filter(|trigger| trigger.is_checked()) {
        triggers::set_last_switch(txn, generation, trigger, None)?;
    }
    for (trigger, cause) in coming.iter().zip(causes) {
        if cause.is_some() {
            triggers::interrupt(txn, generation, trigger)?;
        }
        if trigger.is_checked() {
            triggers::set_last_switch(txn, generation, trigger, Some(LastSwitch { index: entry.at.index, cause }))?;
        }
    }
    Ok(())
}
