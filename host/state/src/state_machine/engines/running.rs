//! Runs the commands of an entry on the active engine and, if that fails during a change, on the
//! old one.

use super::loaded::Engines;
use crate::admission::can_run;
use crate::command_costs::CommandCosts;
use crate::fallback;
use crate::halt::Halt;
use crate::housekeeping::Steps;
use crate::state_machine::batch::Batch;
use crate::state_machine::replicated::Replicated;
use crate::usage::Usage;
use outboard_sandbox::{Applier, Call, Failure, TransactionOutcome};
use outboard_wire::entry_limits::Limit;
use outboard_wire::level::Feature;
use outboard_wire::limits::writes::UPKEEP_ONE_IN;
use std::sync::Arc;

/// A write that exceeds a limit without a grant is a failure of the new engine if the old one
/// needs less than this fraction of the fuel. Otherwise the write may just be long.
const EASY_FUEL_PART: u64 = 16;

/// Runs commands, and records their costs and their use on this node.
#[derive(Default)]
pub(crate) struct Runner {
    pub(crate) costs: Arc<CommandCosts>,
    pub(crate) steps: Arc<Steps>,
    pub(crate) usage: Arc<Usage>,
    /// How the new engine has failed to run the current entry, which the old one has run instead.
    failure: Option<String>,
    /// The fuel of the current entry, if that is far more than its leader has expected.
    overrun: Option<u64>,
}

impl Runner {
    /// How the new engine has failed in the current entry, if it has. The cluster must then return
    /// to the old one: see `mirror::keep_writes`.
    pub(crate) fn take_failure(&mut self) -> Option<String> {
        self.failure.take()
    }

    /// The fuel of the current entry, if it has an overrun.
    #[inline]
    pub(crate) fn take_overrun(&mut self) -> Option<u64> {
        self.overrun.take()
    }

    /// Runs commands on the active engine, if there is one. If it fails, and the old engine of a
    /// change can run them, the result is that of the old engine.
    pub(crate) fn run(
        &mut self,
        engines: &mut Engines,
        state: &Replicated,
        calls: &[Call<'_>],
        expected_fuel: u64,
        batch: &mut Batch,
    ) -> Result<Option<TransactionOutcome>, Halt> {
        let Engines { active: Some(applier), standby, trial, .. } = engines else { return Ok(None) };
        let is_granted = state.is_granted();
        let tried = standby
            .as_mut()
            .filter(|_| !is_granted)
            .and_then(|standby| trial.run(standby, state, calls, &mut batch.txn));
        applier.set_limits(state.limits());
        let work = Steps::begin(calls, &mut batch.txn);
        // A long write runs alone, and upkeep is rare. So neither says what the next writes delay.
        let is_typical = !is_granted && !calls.first().is_some_and(|call| call.at.seed.is_multiple_of(UPKEEP_ONE_IN));
        let expected_fuel = if is_typical { expected_fuel } else { 0 };
        let (outcome, overrun) = applier.expected_transaction(&mut batch.txn, calls, expected_fuel)?;
        self.overrun = overrun;
        if let Some(work) = work {
            self.steps.end((work, state.index()), applier, &outcome, &mut batch.txn);
        }
        batch.fuel += applier.fuel_spent();
        let messages = applier.take_messages();
        let failed =
            if let TransactionOutcome::Failed(place, failure) = outcome { Some((place, failure)) } else { None };
        let is_deferred = failed.is_some_and(|(_, failure)| state.defers(failure));
        for (number, (call, fuel)) in calls.iter().zip(applier.fuel_by_command()).enumerate() {
            if !is_deferred && is_typical {
                self.costs.record(call.command, *fuel);
            }
            if let Some(spec) = applier.spec_of(number) {
                self.usage.record_name(&spec.name, call.at.time_ms);
            }
        }
        if let Some((tried, standby)) = tried.zip(standby.as_mut()) {
            trial.conclude((applier, standby), tried, calls, &outcome, &mut batch.txn);
        }
        let instead =
            failed.map(|failed| self.run_on_old_engine(engines, state, calls, failed, batch)).transpose()?.flatten();
        // A deferred write runs again in a later entry.
        if !is_deferred || instead.is_some() {
            let of_old_engine = instead.as_ref().and(engines.active()).map(Applier::take_messages);
            engines.components().sandbox().engine_log().add_entry([messages].into_iter().chain(of_old_engine));
        }
        Ok(Some(instead.unwrap_or(outcome)))
    }

    /// Returns the outcome on the old engine, if the cluster can return to it and the failure of
    /// the command at this place is the fault of the new one.
    #[cold]
    fn run_on_old_engine(
        &mut self,
        engines: &mut Engines,
        state: &Replicated,
        calls: &[Call<'_>],
        (place, failure): (usize, Failure),
        batch: &mut Batch,
    ) -> Result<Option<TransactionOutcome>, Halt> {
        let (Some(applier), Some(change), Some(standby)) =
            (&engines.active, state.control.lossless_way_back(), &engines.standby)
        else {
            return Ok(None);
        };
        let is_strict = state.applied.has(Feature::NamedLoss);
        let knows = |&Call { command, .. }: &Call<'_>| {
            can_run(standby.component(), command)
                && (!is_strict || fallback::is_understood(standby.component(), applier.component(), command))
        };
        if !calls.iter().all(knows) {
            return Ok(None);
        }
        let is_deferred = state.defers(failure);
        let mut limits = state.limits();
        if is_deferred {
            limits = limits.map(|limits| limits.with(Limit::Fuel, limits.get(Limit::Fuel) / EASY_FUEL_PART));
        }
        let sandbox = engines.components().sandbox();
        let mut old = Applier::new(sandbox, standby.component().clone(), change.from.generation).with_limits(limits);
        old.set_format_level(state.applied.format_level);
        let instead = old.transaction(&mut batch.txn, calls)?;
        batch.fuel += old.fuel_spent();
        match instead {
            _ if is_strict && !fallback::are_done(&instead) => {
                batch.txn.rollback_command();
                return Ok(None);
            }
            TransactionOutcome::Failed(..) => return Ok(None),
            // The old engine may refuse at once what the new one takes long for.
            TransactionOutcome::Rejected(..) if is_deferred => return Ok(None),
            TransactionOutcome::Done(_) | TransactionOutcome::Rejected(..) => {}
        }
        let name = String::from_utf8_lossy(calls.get(place).map_or(&b""[..], |call| call.command.name()));
        self.failure = Some(format!("{} failed: {}", name.to_ascii_uppercase(), applier.describe(failure)));
        engines.active = Some(old);
        Ok(Some(instead))
    }
}
