//! Runs a write on a view of the tables and discards what it writes. The leader learns from this,
//! without stopping anybody, whether the write stays within the limits.

use crate::admission::can_run;
use crate::command_costs::title;
use crate::fallback;
use crate::state_machine::Published;
use outboard_raft::SplitMix64;
use outboard_sandbox::{Applier, Call, Failure, Moment, NodeFault, Sandbox, TransactionOutcome};
use outboard_store::Transaction;
use outboard_wire::client::in_transaction;
use outboard_wire::command::Exceeded;
use outboard_wire::entry_limits::Limit;
use outboard_wire::invocation::OwnedInvocation;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// A write to try.
pub struct DryRun {
    /// Its commands.
    pub commands: Vec<OwnedInvocation>,
    /// Whether they are a transaction.
    pub is_transaction: bool,
    /// The log's time, in milliseconds since 1970.
    pub time_ms: u64,
    /// Its fuel; `None` for the whole limit.
    pub fuel: Option<u64>,
    /// Ends the run when it is set.
    pub cancel: Arc<AtomicBool>,
}

/// The result of a dry run.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Verdict {
    /// The write has ended within the limits, successfully or not, and has used this much fuel.
    Within(u64),
    /// It has exceeded a limit.
    Exceeded(Exceeded),
    /// The run was cancelled, or this node does not have the engine.
    Unknown,
}

/// Carries out dry runs, and keeps an instance of the engine between them.
pub struct DryRunner {
    sandbox: Sandbox,
    /// The instance, and the generation of its tables.
    applier: Option<(Applier, u32)>,
}

impl DryRunner {
    /// Creates a runner without an instance.
    pub fn new(sandbox: Sandbox) -> DryRunner {
        DryRunner { sandbox, applier: None }
    }

    /// Tries a write on the published state.
    pub fn run(&mut self, published: &Published, write: &DryRun) -> Result<Verdict, NodeFault> {
        let (Some(component), Some(limits)) = (&published.component, published.limits()) else {
            return Ok(Verdict::Unknown);
        };
        let generation = published.state.generation;
        let fits = |(applier, of): &(Applier, u32)| Arc::ptr_eq(applier.component(), component) && *of == generation;
        let new = || (Applier::new(&self.sandbox, component.clone(), generation), generation);
        let kept = self.applier.take().filter(fits).unwrap_or_else(new);
        let (applier, _) = self.applier.insert(kept);

        let index = published.state.position.index.0 + 1;
        let time_ms = write.time_ms.max(published.state.time_ms);
        // The node runs PUBLISH itself if the engine does not.
        let at = |place: usize| Moment { index, time_ms, seed: SplitMix64::mix(index ^ place as u64) };
        let mut slices = vec![Vec::new(); write.commands.len()];
        let (places, calls): (Vec<usize>, Vec<Call<'_>>) = (write.commands.iter().zip(&mut slices).enumerate())
            .filter(|(_, (command, _))| component.find_for_leader(&command.words).is_some())
            .map(|(place, (it, slices))| (place, Call { at: at(place), command: it.view().as_slices(slices) }))
            .unzip();
        let attempt = |applier: &mut Applier| {
            applier.set_limits(Some(write.fuel.map_or(limits, |fuel| limits.with(Limit::Fuel, fuel))));
            applier.cancel_on(write.cancel.clone());
            let outcome = applier.transaction(&mut Transaction::new(published.view.clone()), &calls)?;
            applier.on_discarded();
            Ok::<_, NodeFault>(outcome)
        };

        let outcome = attempt(applier)?;
        let within = Verdict::Within(applier.fuel_spent());
        let TransactionOutcome::Failed(place, failure) = outcome else { return Ok(within) };
        let Some(limit) = failure.limit() else { return Ok(within) };
        if failure == Failure::TimedOut {
            return Ok(Verdict::Unknown);
        }
        // If only the new engine fails, the entry makes the cluster return to the old one.
        if let Some((_, old, generation)) = published.fallback.as_ref().filter(|_| write.fuel.is_none())
            && calls
                .iter()
                .all(|call| can_run(old, call.command) && fallback::is_understood(old, component, call.command))
        {
            match attempt(&mut Applier::new(&self.sandbox, old.clone(), *generation))? {
                TransactionOutcome::Failed(_, Failure::TimedOut) => return Ok(Verdict::Unknown),
                instead if fallback::are_done(&instead) => return Ok(within),
                TransactionOutcome::Done(_) | TransactionOutcome::Rejected(..) | TransactionOutcome::Failed(..) => {}
            }
        }
        let location = if write.is_transaction { in_transaction(places[place]) } else { String::new() };
        let error = failure.error(Some(limits)) + &location;
        Ok(Verdict::Exceeded(Exceeded { limit, command: title(calls[place].command), error }))
    }
}
