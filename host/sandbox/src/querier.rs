//! Runs commands that only read, on views of the tables.
//!
//! Their results are not part of the replicated history, so it does not matter if another node
//! would have answered faster. Most queries are short and can be tried with little fuel
//! ([`Querier::try_query`]). Those that need more run again on another thread, with a limit of
//! processor time ([`Querier::query`]). As in `applier`, a query that fails on a warm instance runs
//! again on a fresh one.
//!
//! If an engine has caches, they are filled from one view and are outdated on a later one. Its
//! instance is therefore only reused while the applied index of the view stays the same. Such an
//! engine needs a fresh instance and a call of `open` for each index. The tests are in
//! `tests/sandbox/queries.rs`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use outboard_store::{Transaction, View};
use outboard_wire::engine_log::Source;
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::key_stats::KeyStats;
use rustix::time::{ClockId, clock_gettime};

use crate::applier::{Applier, ReplayBudget};
use crate::component::Component;
use crate::diagnosis::{Diagnosis, Incident};
use crate::engine_log::Messages;
use crate::host::Tables;
use crate::instance::Instance;
use crate::large_turns::{LargeTurn, Work};
use crate::limits::{Limits, WARM_MEMORY_BYTES_MAX};
use crate::outcome::{Call, CallError, Failure, NodeFault, Outcome};
use crate::sandbox::Sandbox;
use crate::watch::ContinueCheck;

/// The fuel of a query that has a limit of time. Wasmtime stores fuel as a signed number.
const ENDLESS_FUEL: u64 = u64::MAX / 4;
/// How often a read begins again after it has given its memory up for a write. Then the writes wait.
const RESTARTS_MAX: usize = 8;

/// Runs queries on its own instance. A node has one for each thread that runs queries.
pub struct Querier {
    sandbox: Sandbox,
    component: Arc<Component>,
    generation: u32,
    limits: Limits,
    /// What the cluster has set.
    entry_limits: Option<EntryLimits>,
    warm: Option<Warm>,
    /// More about the last failure: the message of the engine's panic, or why it could not open.
    detail: Option<String>,
    /// The failure of the last attempt, until it is diagnosed.
    incident: Option<Box<Incident>>,
    diagnosis: Option<Diagnosis>,
    replays: ReplayBudget,
    fuel_spent: u64,
    stats: KeyStats,
    /// What the last attempt at a command has logged.
    messages: Messages,
}

struct Warm {
    instance: Box<Instance>,
    /// The applied index of the view with which it was opened.
    opened_at: u64,
}

impl Querier {
    /// Creates a querier for the tables of `generation`.
    pub fn new(sandbox: &Sandbox, component: Arc<Component>, generation: u32) -> Querier {
        let limits = sandbox.limits().clone();
        Querier {
            sandbox: sandbox.clone(),
            component,
            generation,
            limits,
            entry_limits: None,
            warm: None,
            detail: None,
            incident: None,
            diagnosis: None,
            replays: ReplayBudget::default(),
            fuel_spent: 0,
            stats: KeyStats::default(),
            messages: Messages::default(),
        }
    }

    /// Selects the limits for the next reads: those that the cluster has set, or else those of the
    /// sandbox.
    #[inline]
    pub fn set_limits(&mut self, limits: Option<EntryLimits>) {
        if limits != self.entry_limits {
            (self.entry_limits, self.limits, self.warm) = (limits, self.sandbox.limits().for_reads(limits), None);
        }
    }

    /// Returns the querier with these limits: see [`Querier::set_limits`].
    pub fn with_limits(mut self, limits: Option<EntryLimits>) -> Querier {
        self.set_limits(limits);
        self
    }

    /// The component of the engine.
    pub fn component(&self) -> &Arc<Component> {
        &self.component
    }

    /// The generation of the tables that are read.
    pub fn generation(&self) -> u32 {
        self.generation
    }

    /// Fuel that the last attempt at a command has used, without the fuel of the engine's `open`.
    pub fn fuel_spent(&self) -> u64 {
        self.fuel_spent
    }

    /// What the last attempt at a command has counted.
    pub fn stats(&self) -> KeyStats {
        self.stats
    }

    /// Takes what the last attempt at a command has logged.
    #[inline]
    pub fn take_messages(&mut self) -> Messages {
        std::mem::take(&mut self.messages)
    }

    /// Describes the last failure on one line, with the message of the engine's panic if there was
    /// one.
    pub fn describe(&self, failure: Failure) -> String {
        failure.with(self.detail.as_deref())
    }

    /// Why and where the last command has failed, if it has: see [`Applier::diagnosis`].
    pub fn diagnosis(&self) -> Option<&Diagnosis> {
        self.diagnosis.as_ref()
    }

    /// Like [`Querier::describe`] with the reason of the failure, for a text of this node alone.
    pub fn explain(&self, failure: Failure) -> String {
        failure.explained(self.detail.as_deref(), self.diagnosis())
    }

    /// The fuel of the first command of this querier, as far as the fuel of a write would last.
    pub(crate) fn comparable_fuel(&self) -> u64 {
        let has_timed_out = self.diagnosis().is_some_and(|it| it.failure == Failure::TimedOut);
        if has_timed_out { self.limits.apply_fuel } else { self.fuel_spent.min(self.limits.apply_fuel) }
    }

    /// Returns an applier that replays commands with the limits and prices of reads.
    pub(crate) fn replayer(&self) -> Applier {
        Applier::new(&self.sandbox, self.component.clone(), self.generation).for_replays(&self.limits)
    }

    /// Makes the next commands faster, given their first arguments. It uses up to
    /// [`outboard_store::PREFETCHED_KEYS_MAX`] of them.
    pub fn prefetch<'a>(&self, view: &dyn View, first_arguments: impl Iterator<Item = &'a [u8]>) {
        if let Some(warm) = &self.warm {
            warm.instance.first_lookups().prefetch(view, first_arguments);
        }
    }

    /// Guesses from its first argument whether a command needs a record that `view` cannot read.
    pub fn would_miss(&self, view: &dyn View, first_argument: &[u8]) -> bool {
        self.warm.as_ref().is_some_and(|warm| warm.instance.first_lookups().would_fail(view, first_argument))
    }

    /// Runs one command on `view`. It can use [`Limits::query_timeout`] of processor time.
    pub fn query(&mut self, view: Arc<dyn View>, call: Call<'_>) -> Result<Outcome, NodeFault> {
        self.query_while(view, call, || true)
    }

    /// Like [`Querier::query`], but also calls `wanted` every few milliseconds. If it returns
    /// false, the command ends with [`Failure::TimedOut`].
    pub fn query_while(
        &mut self,
        view: Arc<dyn View>,
        call: Call<'_>,
        wanted: impl Fn() -> bool + Clone + Send + Sync + 'static,
    ) -> Result<Outcome, NodeFault> {
        let (limit, large_turns) = (self.limits.query_timeout, self.sandbox.large_turns());
        let has_yielded = Arc::new(AtomicBool::new(false));
        let cost = |may_yield: bool| {
            let started = processor_time();
            let (wanted, large_turns, has_yielded) = (wanted.clone(), large_turns.clone(), has_yielded.clone());
            Cost::Time(Box::new(move || {
                let yields = may_yield && large_turns.must_yield();
                has_yielded.store(yields, Ordering::Relaxed);
                !yields && processor_time().saturating_sub(started) < limit && wanted()
            }))
        };
        let mut restarts = 0;
        let ended = loop {
            let ended = self.run_twice(&view, call, || cost(restarts < RESTARTS_MAX));
            if !has_yielded.swap(false, Ordering::Relaxed) {
                break ended;
            }
            restarts += 1;
        };
        match ended {
            Ok(outcome) => Ok(outcome),
            Err(CallError::Failure(failure)) => Ok(self.diagnose(view, call, failure)),
            Err(CallError::Fault(fault)) => Err(fault),
        }
    }

    /// Runs one command on `view`. Returns `None` if it has taken longer than `limit`. Even on a
    /// busy machine, it gets a tenth of `limit` in processor time.
    pub fn query_within(
        &mut self,
        view: Arc<dyn View>,
        call: Call<'_>,
        limit: Duration,
    ) -> Result<Option<Outcome>, NodeFault> {
        let cost = || {
            let began = Instant::now();
            let started = processor_time();
            Cost::Time(Box::new(move || {
                began.elapsed() < limit || processor_time().saturating_sub(started) < limit / 10
            }))
        };
        match self.run_twice(&view, call, cost) {
            Ok(outcome) => Ok(Some(outcome)),
            Err(CallError::Failure(Failure::TimedOut)) => Ok(None),
            Err(CallError::Failure(failure)) => Ok(Some(self.diagnose(view, call, failure))),
            Err(CallError::Fault(fault)) => Err(fault),
        }
    }

    /// Runs one command on `view` with a limit of fuel. Returns `None` if that was not enough.
    pub fn try_query(&mut self, view: Arc<dyn View>, call: Call<'_>, fuel: u64) -> Result<Option<Outcome>, NodeFault> {
        match self.run_twice(&view, call, || Cost::Fuel(fuel)) {
            Ok(outcome) => Ok(Some(outcome)),
            Err(CallError::Failure(Failure::OutOfFuel)) => Ok(None),
            Err(CallError::Failure(failure)) => Ok(Some(self.diagnose(view, call, failure))),
            Err(CallError::Fault(fault)) => Err(fault),
        }
    }

    /// Adds the reason and the backtrace to the messages of a command whose failure counts.
    #[cold]
    fn diagnose(&mut self, view: Arc<dyn View>, call: Call<'_>, failure: Failure) -> Outcome {
        // The failure of `open` has its message already.
        let Some(mut incident) = self.incident.take() else { return Outcome::Failed(failure) };
        if incident.needs_replay() && self.replays.take(call.at.time_ms) {
            incident = self.replayer().relocate(incident, &mut Transaction::new(view), &[call], self.fuel_spent);
        }
        let diagnosis = self.diagnosis.insert(incident.diagnose(&self.component));
        let source = (Source::Read as fn(String) -> Source, call.at, call.command);
        self.messages.add_failure(self.sandbox.engine_log(), &self.component, source, diagnosis);
        Outcome::Failed(failure)
    }

    /// Runs a command on the warm instance. If the result is not conclusive, runs it again on a
    /// fresh one.
    fn run_twice(
        &mut self,
        view: &Arc<dyn View>,
        call: Call<'_>,
        cost: impl Fn() -> Cost,
    ) -> Result<Outcome, CallError> {
        if let Some(warm) = self.warm_for(view) {
            match self.run(warm, view, cost(), call) {
                (Ok(outcome), false) => return Ok(outcome),
                // A second attempt would only take as long again.
                (Err(stop @ (CallError::Fault(_) | CallError::Failure(Failure::TimedOut | Failure::OutOfFuel))), _) => {
                    return Err(stop);
                }
                (Ok(_) | Err(CallError::Failure(_)), _) => self.warm = None,
            }
        }
        self.messages = Messages::default();
        let fresh = self.fresh(view, cost())?;
        self.run(fresh, view, cost(), call).0
    }

    fn warm_for(&mut self, view: &Arc<dyn View>) -> Option<Warm> {
        let caches = self.component.manifest.caches;
        self.warm.take().filter(|warm| !caches || warm.opened_at == view.applied())
    }

    fn fresh(&mut self, view: &Arc<dyn View>, cost: Cost) -> Result<Warm, CallError> {
        self.incident = None;
        self.diagnosis = None;
        let mut instance = Instance::start(&self.component, self.generation, &self.limits)?;
        // A short read has too little fuel to fill much memory, and its thread must not wait.
        if let Cost::Time(_) = cost {
            instance.set_large_turn(LargeTurn::new(self.sandbox.large_turns(), Work::Reads));
        }
        // `open` has no time limit: otherwise, a cache that takes longer to fill than a query may
        // take would never be filled.
        let fuel = if let Cost::Fuel(fuel) = cost { fuel } else { self.limits.open_fuel };
        let (_, opened) = instance.open(Tables::View(view.clone()), fuel);
        let is_cut_short =
            fuel < self.limits.open_fuel && matches!(opened, Err(CallError::Failure(Failure::OutOfFuel)));
        self.diagnosis = instance.take_incident().filter(|_| !is_cut_short).map(|it| it.diagnose(&self.component));
        self.sandbox.engine_log().add_call(&self.component, &Source::Open, instance.take_lines(), self.diagnosis());
        match opened {
            Ok(()) => Ok(Warm { instance, opened_at: view.applied() }),
            Err(error) if is_cut_short => Err(error),
            Err(CallError::Failure(failure)) => {
                self.detail = Some(instance.take_panic().unwrap_or_else(|| failure.short().to_owned()));
                Err(CallError::Failure(Failure::Open))
            }
            Err(fault @ CallError::Fault(_)) => Err(fault),
        }
    }

    /// Runs a command on one instance, which is kept unless it failed. The second result tells
    /// whether the instance was refused memory.
    fn run(
        &mut self,
        mut warm: Warm,
        view: &Arc<dyn View>,
        cost: Cost,
        Call { at, command }: Call<'_>,
    ) -> (Result<Outcome, CallError>, bool) {
        let (fuel, is_watched) = match cost {
            Cost::Fuel(fuel) => (fuel, false),
            Cost::Time(go_on) => {
                let large_turns = self.sandbox.large_turns();
                let check = move || {
                    large_turns.make_room();
                    go_on()
                };
                warm.instance.watch(ENDLESS_FUEL, Box::new(check));
                (ENDLESS_FUEL, true)
            }
        };
        let (_, outcome) = warm.instance.query(Tables::View(view.clone()), fuel, at, command);
        if is_watched {
            warm.instance.stop_watching();
        }
        self.fuel_spent = fuel - warm.instance.fuel_left();
        self.stats = warm.instance.stats();
        self.detail = warm.instance.take_panic();
        self.messages = Messages::default();
        self.messages.add(&self.component, (Source::Read, at, command), warm.instance.take_lines());
        if outcome.is_err() {
            self.incident = warm.instance.take_incident();
        }
        let refused_memory = warm.instance.was_refused_memory();
        // The memory of an instance never shrinks, so a large one is not kept.
        if outcome.is_ok() && warm.instance.memory_bytes() <= WARM_MEMORY_BYTES_MAX {
            self.warm = Some(warm);
        }
        (outcome, refused_memory)
    }
}

/// The limit of a query.
enum Cost {
    Fuel(u64),
    /// The query can run as long as this function returns true.
    Time(ContinueCheck),
}

/// Processor time that this thread has used. Unlike elapsed time, it does not include waiting for a
/// processor.
pub fn processor_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}
