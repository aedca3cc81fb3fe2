//! Finds the entries that need far more fuel than their leader has expected, with the same verdict on
//! every node.
//!
//! The fuel of a warm instance differs between nodes, and that of a fresh one includes what an engine
//! does only once, such as decoding a script. So the *steady fuel* of an entry is defined as that of its
//! second run on a fresh instance. Nearly all entries stay so far below their allowance on the warm
//! instance that it need not be measured.
//!
//! Measuring takes two more runs, also if it finds no overrun. So the allowance has a random part, which
//! keeps a client from staying just below it with every write.
//!
//! Invariant: the verdict is the same on every node if no warm instance needs less than a third of the
//! steady fuel, by a margin of two thirds of [`OVERRUN_FUEL_MIN`] or more. An engine with caches makes no
//! such promise, so its entries have no overruns.

use super::Applier;
use crate::outcome::{Call, NodeFault, TransactionOutcome};
use outboard_store::Transaction;
use outboard_wire::limits::writes::{OVERRUN_FACTOR, OVERRUN_FUEL_MIN, OVERRUN_SPREAD};

/// An entry is measured if it has used more than this fraction of its allowance.
const UNMEASURED_PART: u64 = 3;

impl Applier {
    /// Works like [`Applier::transaction`]. Also returns the fuel that the entry counts for, if it has
    /// needed far more than the `expected` fuel. Nothing is expected of an entry with 0.
    #[inline]
    pub fn expected_transaction(
        &mut self,
        txn: &mut Transaction,
        calls: &[Call<'_>],
        expected: u64,
    ) -> Result<(TransactionOutcome, Option<u64>), NodeFault> {
        let outcome = self.transaction(txn, calls)?;
        let spread = calls.first().map_or(0, |call| (call.at.seed >> 32) % OVERRUN_SPREAD);
        let allowed = (expected * OVERRUN_FACTOR).max(OVERRUN_FUEL_MIN) + spread;
        let is_plain = self.last_run.0 <= allowed / UNMEASURED_PART || expected == 0;
        // The fuel up to a trap can depend on the machine, and a write that exceeds a limit is deferred.
        let has_failed = || matches!(outcome, TransactionOutcome::Failed(..));
        if is_plain || allowed >= self.limits.apply_fuel || self.component.manifest.caches || has_failed() {
            return Ok((outcome, None));
        }
        let (outcome, fuel) = self.measure(txn, calls, outcome)?;
        Ok((outcome, (fuel > allowed).then_some(fuel.max(OVERRUN_SPREAD))))
    }

    /// Returns the outcome and the steady fuel of the transaction that has just run.
    #[cold]
    fn measure(
        &mut self,
        txn: &mut Transaction,
        calls: &[Call<'_>],
        mut outcome: TransactionOutcome,
    ) -> Result<(TransactionOutcome, u64), NodeFault> {
        let (_, was_fresh) = self.last_run;
        // What the warm instance has learnt serves the next entries.
        let warm = self.warm.take_if(|_| !was_fresh);
        if !was_fresh {
            outcome = self.run_on_fresh_instance(txn, calls)?;
        }
        // An instance that has grown large is never used twice, so its first run counts.
        let (mut fuel, _) = self.last_run;
        if let Some(used_once) = self.warm.take() {
            txn.rollback_command();
            self.fuel_by_command.clear();
            self.reported = Some(Vec::new());
            let run = self.run(used_once, txn, self.limits.apply_fuel, calls)?;
            fuel = run.fuel;
            outcome = if run.is_conclusive() { run.outcome } else { self.run_on_fresh_instance(txn, calls)? };
        }
        self.warm = warm.or(self.warm.take());
        Ok((outcome, fuel))
    }

    /// Discards the writes of the transaction that has just run, and runs it again.
    fn run_on_fresh_instance(
        &mut self,
        txn: &mut Transaction,
        calls: &[Call<'_>],
    ) -> Result<TransactionOutcome, NodeFault> {
        txn.rollback_command();
        self.warm = None;
        let spent = self.fuel_spent;
        let outcome = self.transaction(txn, calls);
        self.fuel_spent += spent;
        outcome
    }
}
