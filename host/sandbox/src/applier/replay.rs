//! Runs commands again to learn more about them, and discards what they do.
//!
//! An engine queues short writes and reports (`contract/buffer.rs`), so the host sees them when the
//! function that made them may have returned. In a replay, the engine makes each call directly.

use outboard_store::Transaction;
use outboard_wire::engine_log::Source;
use wasmtime::Store;

use super::Applier;
use crate::diagnosis::Incident;
use crate::host::Host;
use crate::limits::Limits;
use crate::outcome::{Call, CallError, NodeFault};

/// Maximum number of failures that an applier or a querier replays in a second. A replay doubles
/// the cost of a failure, and a client can cause failures in a loop.
const REPLAYS_PER_SECOND: u32 = 20;

/// Counts replays by the time of their commands, so that nodes tend to replay the same writes.
#[derive(Default)]
pub(crate) struct ReplayBudget {
    second: u64,
    replays: u32,
}

impl ReplayBudget {
    /// Whether a command with this time may be replayed.
    pub(crate) fn take(&mut self, time_ms: u64) -> bool {
        let second = time_ms / 1_000;
        if second != self.second {
            *self = ReplayBudget { second, replays: 0 };
        }
        self.replays = self.replays.saturating_add(1);
        self.replays <= REPLAYS_PER_SECOND
    }
}

impl Applier {
    /// Returns an applier for replays with these limits. It logs nothing.
    pub(crate) fn for_replays(mut self, limits: &Limits) -> Applier {
        self.limits = Limits { log_lines_max: 0, ..limits.clone() };
        self
    }

    /// Returns an applier that replays commands as this one runs them.
    pub(crate) fn replayer(&self) -> Applier {
        let mut replayer = Applier::new(&self.sandbox, self.component.clone(), self.generation);
        replayer.format_level = self.format_level;
        replayer.for_replays(&self.limits)
    }

    /// Runs commands on a fresh instance, and returns their fuel. It leaves no writes. `prepare`
    /// gets the store of the instance and the fuel that the commands will have.
    pub(crate) fn replay(
        &mut self,
        txn: &mut Transaction,
        calls: &[Call<'_>],
        prepare: impl FnOnce(&mut Store<Host>, u64),
    ) -> Result<u64, NodeFault> {
        self.begin(calls);
        let prepared = self.open(txn, None).and_then(|mut instance| instance.stop_queueing().map(|()| instance));
        let mut instance = match prepared {
            Ok(instance) => instance,
            Err(CallError::Failure(_)) => return Ok(0),
            Err(CallError::Fault(fault)) => return Err(fault),
        };
        prepare(instance.store_mut(), self.limits.apply_fuel);
        self.run(instance, txn, self.limits.apply_fuel, calls)?;
        txn.rollback_command();
        self.warm = None;
        Ok(self.fuel_by_command.iter().sum())
    }

    /// Returns the same incident with the backtrace of the queued call that has failed, if a replay
    /// of the commands finds it. They have used this much `fuel`.
    pub(crate) fn relocate(
        mut self,
        incident: Box<Incident>,
        txn: &mut Transaction,
        calls: &[Call<'_>],
        fuel: u64,
    ) -> Box<Incident> {
        // A client must not be able to make a node do much work once more. An author can wait.
        let is_affordable = fuel <= self.warm_fuel() && !self.component.manifest.caches || self.sandbox.is_for_author();
        if !is_affordable {
            return incident;
        }
        // An engine may behave otherwise without its queue. A fault only costs the better
        // backtrace.
        self.limits.apply_fuel = self.limits.apply_fuel.min(4 * fuel);
        let replayed = self.replay(txn, calls, |_, _| {}).ok().and(self.incident.take());
        replayed.filter(|replayed| replayed.reason == incident.reason).unwrap_or(incident)
    }

    /// Adds the reason and the backtrace to the messages of an entry whose command at this place
    /// has failed on a fresh instance.
    #[cold]
    pub(super) fn diagnose(&mut self, txn: &mut Transaction, calls: &[Call<'_>], place: usize) {
        let Some(mut incident) = self.incident.take() else { return };
        let Call { at, command } = calls[place];
        if incident.needs_replay() && self.replays.take(at.time_ms) {
            incident = self.replayer().relocate(incident, txn, calls, self.fuel_spent);
        }
        let diagnosis = self.diagnosis.insert(incident.diagnose(&self.component));
        self.messages.add_failure(self.sandbox.engine_log(), &self.component, (Source::Write, at, command), diagnosis);
    }
}
