//! Runs the commands of an entry on the active engine and, if that fails during a change, on the
//! old one.

use super::StateMachine;
use super::batch::Batch;
use crate::admission::can_run;
use crate::fallback;
use crate::halt::Halt;
use crate::housekeeping::Steps;
use outboard_sandbox::{Applier, Call, Failure, TransactionOutcome};
use outboard_wire::context::name;
use outboard_wire::entry_limits::Limit;
use outboard_wire::level::Feature;

/// A write that exceeds a limit without a grant is a failure of the new engine if the old one
/// needs less than this fraction of the fuel. Otherwise the write may just be long.
const EASY_FUEL_PART: u64 = 16;

impl StateMachine {
    /// Runs commands on the active engine. If it fails, and the old engine of a change can run
    /// them, the result is that of the old engine. The cluster then returns to it: see
    /// [`StateMachine::after_command`].
    pub(super) fn run(&mut self, calls: &[Call<'_>], batch: &mut Batch) -> Result<Option<TransactionOutcome>, Halt> {
        let index = self.applied_state.position.index.0;
        let is_granted = index == self.applied_state.allowance.granted;
        let tried = if is_granted { None } else { self.try_new_engine(calls, batch) };
        let Some(applier) = &mut self.applier else { return Ok(None) };
        applier.set_limits(self.applied_state.allowance.limits_at(index));
        let work = Steps::begin(calls, &mut batch.txn);
        let outcome = applier.transaction(&mut batch.txn, calls)?;
        if let Some(work) = work {
            self.housekeeping_steps.end((work, index), applier, &outcome, &mut batch.txn);
        }
        batch.fuel += applier.fuel_spent();
        let messages = applier.take_messages();
        let failed =
            if let TransactionOutcome::Failed(place, failure) = outcome { Some((place, failure)) } else { None };
        let is_deferred = failed.is_some_and(|(_, failure)| self.defers(failure));
        let applier = self.applier.as_ref().expect("it has just run");
        for (number, (call, fuel)) in calls.iter().zip(applier.fuel_by_command()).enumerate() {
            // A long write runs alone, so it says nothing about what the next ones delay.
            if !is_deferred && !is_granted {
                self.command_costs.record(call.command, *fuel);
            }
            if let Some(spec) = applier.spec_of(number) {
                self.usage.record_name(&spec.name, call.at.time_ms);
            }
        }
        if let Some(tried) = tried {
            self.conclude_trial(tried, calls, &outcome, &mut batch.txn);
        }
        let instead = failed.map(|failed| self.run_on_old_engine(calls, failed, batch)).transpose()?.flatten();
        // A deferred write runs again in a later entry.
        if !is_deferred || instead.is_some() {
            let of_old_engine = instead.as_ref().and(self.applier.as_mut()).map(Applier::take_messages);
            self.component_store.sandbox().engine_log().add_entry([messages].into_iter().chain(of_old_engine));
        }
        Ok(Some(instead.unwrap_or(outcome)))
    }

    /// Returns the outcome on the old engine, if the cluster can return to it and the failure of
    /// the command at this place is the fault of the new one.
    fn run_on_old_engine(
        &mut self,
        calls: &[Call<'_>],
        (place, failure): (usize, Failure),
        batch: &mut Batch,
    ) -> Result<Option<TransactionOutcome>, Halt> {
        let (Some(applier), Some(change), Some(standby)) =
            (&self.applier, self.control.lossless_way_back(), &self.standby)
        else {
            return Ok(None);
        };
        let is_strict = self.applied_state.has(Feature::NamedLoss);
        let knows = |Call { command, .. }: &Call<'_>| {
            can_run(&standby.component, command)
                && (!is_strict || fallback::is_understood(&standby.component, applier.component(), command))
        };
        if !calls.iter().all(knows) {
            return Ok(None);
        }
        let is_deferred = self.defers(failure);
        let mut limits = self.applied_state.allowance.limits_at(self.applied_state.position.index.0);
        if is_deferred {
            limits = limits.map(|limits| limits.with(Limit::Fuel, limits.get(Limit::Fuel) / EASY_FUEL_PART));
        }
        let sandbox = self.component_store.sandbox();
        let mut old = Applier::new(sandbox, standby.component.clone(), change.from.generation).with_limits(limits);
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
        let name = String::from_utf8_lossy(calls.get(place).map_or(&b""[..], |call| name(call.command)));
        self.engine_failure = Some(format!("{} failed: {}", name.to_ascii_uppercase(), applier.describe(failure)));
        self.applier = Some(old);
        Ok(Some(instead))
    }
}
