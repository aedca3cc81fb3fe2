//! Runs the commands of committed entries, one entry after another.
//!
//! **The outcome of an entry is defined as the result of running its commands in order on one fresh
//! instance, with the tables at its index and with one fuel budget for all commands.** Either all
//! commands succeed, or none has any effect.
//!
//! Reusing an instance (a *warm* instance) is an optimization. Its allocator and caches depend on
//! earlier commands, traps and restarts, so its use of fuel and memory differs slightly between
//! nodes. A warm instance therefore gets only a small part of the fuel, and its failures are not
//! conclusive: after a trap, a lack of fuel or memory, or an invalid reply, the writes are
//! discarded and the whole entry runs again on a fresh instance with the full budget. That outcome
//! counts, and it is the same on every node. Little work is wasted, because the warm instance has
//! only used its part of the fuel.
//!
//! A transaction can also contain commands that only read. They run here too, see the writes before
//! them, and use the fuel of the transaction.
//!
//! Invariants: after a call, the [`Transaction`] of the store contains the writes of all commands
//! if all succeeded, and none otherwise. An instance that failed is never used again. A fault of
//! the node is never stored as an outcome. The tests are in `tests/sandbox/outcomes.rs`,
//! `tests/sandbox/determinism.rs` and `tests/sandbox/transactions.rs`.

mod overrun;
mod replay;

use crate::component::Component;
use crate::diagnosis::{Diagnosis, Incident};
use crate::engine_log::{Messages, failure_line};
use crate::host::Tables;
use crate::instance::Instance;
use crate::large_turns::{LargeTurn, Work};
use crate::level_zero;
use crate::limits::{Limits, REUSED_BYTES_MAX, VALUE_BYTES_MAX, WARM_FUEL_MAX, WARM_FUEL_PART, WARM_MEMORY_BYTES_MAX};
use crate::outcome::{Call, CallError, Done, Failure, Moment, NodeFault, Outcome, Part, TransactionOutcome};
use crate::sandbox::Sandbox;
use crate::spares::Spare;
use bytes::Bytes;
use outboard_store::{Change, RangeIter, RecordIter, StoreError, Table, Transaction, View};
use outboard_tables::misuse::Measured;
use outboard_wire::FORMAT_LEVEL;
use outboard_wire::engine_log::{Level, Source};
use outboard_wire::entry_limits::{EntryLimits, Limit};
use outboard_wire::invocation::Invocation;
use outboard_wire::level::Feature;
use outboard_wire::manifest::CommandSpec;
use outboard_wire::script_writes;
pub(crate) use replay::ReplayBudget;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Applies commands with one engine. It owns the engine's instance.
pub struct Applier {
    component: Arc<Component>,
    generation: u32,
    limits: Limits,
    /// The limits of the sandbox, from which `limits` are derived.
    base_limits: Limits,
    /// What the cluster has set.
    entry_limits: Option<EntryLimits>,
    format_level: u8,
    /// Ends the running command when it is set.
    cancel: Option<Arc<AtomicBool>>,
    warm: Option<Box<Instance>>,
    sandbox: Sandbox,
    /// What the last attempt at a transaction has logged.
    messages: Messages,
    /// Takes the place of the caller's transaction while the instance uses that one.
    placeholder: Option<Transaction>,
    fuel_spent: u64,
    /// Fuel that each command of the last transaction has used.
    fuel_by_command: Vec<u64>,
    /// Fuel of the run whose outcome counts, and whether its instance was fresh.
    last_run: (u64, bool),
    /// The index in the manifest of each command of the last transaction.
    places: Vec<Option<usize>>,
    /// An empty list for the results of the next transaction.
    done: Vec<Done>,
    /// The changes that the last transaction has reported; `None` if they are too large.
    reported: Option<Vec<Change>>,
    /// More about the last failure: the message of the engine's panic, or why it could not open.
    detail: Option<String>,
    /// The failure of the last attempt, until it is diagnosed.
    incident: Option<Box<Incident>>,
    diagnosis: Option<Diagnosis>,
    replays: ReplayBudget,
}

impl Applier {
    /// Creates an applier for the tables of `generation`.
    pub fn new(sandbox: &Sandbox, component: Arc<Component>, generation: u32) -> Applier {
        Applier {
            component,
            generation,
            limits: sandbox.limits().clone(),
            base_limits: sandbox.limits().clone(),
            entry_limits: None,
            format_level: FORMAT_LEVEL,
            cancel: None,
            warm: None,
            sandbox: sandbox.clone(),
            messages: Messages::default(),
            placeholder: None,
            fuel_spent: 0,
            fuel_by_command: Vec::new(),
            last_run: (0, false),
            places: Vec::new(),
            done: Vec::new(),
            reported: Some(Vec::new()),
            detail: None,
            incident: None,
            diagnosis: None,
            replays: ReplayBudget::default(),
        }
    }

    /// Selects the prices and the fixed limits of this format level for the next entries.
    #[inline]
    pub fn set_format_level(&mut self, level: u8) {
        if level != self.format_level {
            self.change_format_level(level);
        }
    }

    #[cold]
    fn change_format_level(&mut self, level: u8) {
        let was_level_zero = self.is_level_zero();
        self.format_level = level;
        if self.is_level_zero() != was_level_zero {
            self.limits = if was_level_zero { self.base_limits.clone() } else { level_zero::limits(&self.base_limits) };
            (self.entry_limits, self.warm) = (None, None);
        }
        if let Some(warm) = &mut self.warm {
            warm.set_format_level(level);
        }
    }

    fn is_level_zero(&self) -> bool {
        !Feature::Levels.is_in(self.format_level)
    }

    /// Selects the limits for the next entries: those that the cluster has set, with the prices of
    /// format level 5, or else those of the sandbox.
    #[inline]
    pub fn set_limits(&mut self, limits: Option<EntryLimits>) {
        if limits != self.entry_limits {
            let without_fuel = |limits: Option<EntryLimits>| limits.map(|limits| limits.with(Limit::Fuel, 0));
            if without_fuel(limits) != without_fuel(self.entry_limits) {
                self.warm = None;
            }
            (self.entry_limits, self.limits) = (limits, self.base_limits.for_entries(limits));
        }
    }

    /// Returns the applier with these limits: see [`Applier::set_limits`].
    pub fn with_limits(mut self, limits: Option<EntryLimits>) -> Applier {
        self.set_limits(limits);
        self
    }

    /// Lets the next commands end with [`Failure::TimedOut`] once the flag is set. That outcome
    /// depends on time, so this is only for commands whose writes are discarded.
    pub fn cancel_on(&mut self, flag: Arc<AtomicBool>) {
        self.cancel = Some(flag);
    }

    fn warm_fuel(&self) -> u64 {
        (self.limits.apply_fuel / WARM_FUEL_PART).min(WARM_FUEL_MAX)
    }

    /// The component of the engine.
    pub fn component(&self) -> &Arc<Component> {
        &self.component
    }

    /// Fuel that the last command or transaction has used on this node, including attempts on a
    /// warm instance. It is a rough measure of the time and differs between nodes.
    pub fn fuel_spent(&self) -> u64 {
        self.fuel_spent
    }

    /// The same for each command that was run, in order, without the fuel of the engine's `open`.
    pub fn fuel_by_command(&self) -> &[u64] {
        &self.fuel_by_command
    }

    /// The description of the last transaction's command with this number, if the engine has it.
    pub fn spec_of(&self, number: usize) -> Option<&CommandSpec> {
        self.component.manifest.commands.get((*self.places.get(number)?)?)
    }

    /// Takes back the results of a transaction, to use their memory for the next one.
    pub fn reuse(&mut self, mut done: Vec<Done>) {
        if let (Some(last), Some(warm)) = (done.last_mut(), &mut self.warm) {
            warm.reuse(std::mem::take(&mut last.effects));
        }
        done.clear();
        done.shrink_to(REUSED_BYTES_MAX / size_of::<Done>());
        self.done = done;
    }

    /// Describes the last failure on one line, with the message of the engine's panic if there was
    /// one, which can contain keys and values. The text is the same on every node.
    pub fn describe(&self, failure: Failure) -> String {
        failure.with(self.detail.as_deref())
    }

    /// Why and where the last command or `open` has failed. It can differ between nodes and
    /// releases, so it must not reach the replicated state.
    pub fn diagnosis(&self) -> Option<&Diagnosis> {
        self.diagnosis.as_ref()
    }

    /// Like [`Applier::describe`] with the reason of the failure, for a text of this node alone.
    pub fn explain(&self, failure: Failure) -> String {
        failure.explained(self.detail.as_deref(), self.diagnosis())
    }

    /// Whether a fresh instance opens these tables. They may be made up, so it logs nothing.
    pub fn would_open(mut self, txn: &mut Transaction) -> Result<bool, NodeFault> {
        self.limits.log_lines_max = 0;
        match self.open(txn, None) {
            Ok(_) => Ok(true),
            Err(CallError::Failure(_)) => Ok(false),
            Err(CallError::Fault(fault)) => Err(fault),
        }
    }

    /// Takes what the last transaction has logged, in the attempt whose outcome counts.
    #[inline]
    pub fn take_messages(&mut self) -> Messages {
        std::mem::take(&mut self.messages)
    }

    /// Adds an error about the write with this name to the log of the engine.
    pub fn log_error(&self, command: String, text: String) {
        self.sandbox.engine_log().add_call(&self.component, &Source::Write(command), vec![(Level::Error, text)], None);
    }

    /// Like [`Applier::describe`] for a failure of `open`, with the limit that it has hit.
    pub fn describe_open(&self, failure: Failure) -> String {
        let limit = crate::exceeded::limit(failure, &self.limits, self.limits.open_fuel);
        limit.map_or_else(|| self.explain(failure), |limit| format!("{}: {limit}", self.describe(failure)))
    }

    /// Makes the next commands faster, given their first arguments. It uses up to
    /// [`outboard_store::PREFETCHED_KEYS_MAX`] of them.
    pub fn prefetch<'a>(&self, view: &dyn View, first_arguments: impl Iterator<Item = &'a [u8]>) {
        if let Some(warm) = &self.warm {
            warm.first_lookups().prefetch(view, first_arguments);
        }
    }

    /// Runs one command in the default context. If it returns [`Outcome::Reply`], its writes are in
    /// `txn` and have to be kept. Otherwise it leaves no writes.
    pub fn apply(&mut self, txn: &mut Transaction, at: Moment, words: &[&[u8]]) -> Result<Outcome, NodeFault> {
        Ok(match self.transaction(txn, &[Call { at, command: Invocation::plain(words) }])? {
            TransactionOutcome::Done(done) => {
                let Done { reply, blocked, .. } = done.into_iter().next().expect("one command has one reply");
                blocked.map_or(Outcome::Reply(reply), Outcome::Blocked)
            }
            TransactionOutcome::Rejected(_, text) => Outcome::Rejected(text),
            TransactionOutcome::Failed(_, failure) => Outcome::Failed(failure),
        })
    }

    /// Why the engine would misread the tables, if its `open` has failed after logging an error
    /// with the code `LAYOUT`. Unlike the message of a panic, such a text quotes no record.
    pub fn layout_mismatch(&self) -> Option<&str> {
        self.detail.as_deref()?.strip_prefix("LAYOUT ")
    }

    /// Opens a fresh instance with the current tables, and keeps it for the next command. Returns
    /// the reason if the engine can't open.
    pub fn open_now(&mut self, txn: &mut Transaction) -> Result<Result<(), Failure>, NodeFault> {
        assert!(
            txn.command_bytes() == 0,
            "the writes of the last command are kept or discarded before an engine opens"
        );
        self.fuel_spent = 0;
        match self.open(txn, self.sandbox.spares().take(&self.component)) {
            Ok(instance) => {
                self.retain_instance(instance);
                Ok(Ok(()))
            }
            Err(CallError::Failure(failure)) => Ok(Err(failure)),
            Err(CallError::Fault(fault)) => Err(fault),
        }
    }

    /// The changes that the last transaction has made to the records that the engine publishes. A
    /// later change of a record follows an earlier one. `None` if they are too large.
    pub fn take_reported(&mut self) -> Option<Vec<Change>> {
        self.reported.replace(Vec::new())
    }

    /// The same changes, which remain to be taken.
    pub fn reported(&self) -> Option<&[Change]> {
        self.reported.as_deref()
    }

    /// Lists up to `limit` records that the engine publishes, in order of table and key, after the
    /// record `after`. Returns none only at the end. The inner error is the reason why the engine
    /// can't list them.
    pub fn published_records(
        &mut self,
        txn: &mut Transaction,
        after: Option<(u32, &[u8])>,
        limit: u32,
    ) -> Result<Result<Vec<Change>, String>, NodeFault> {
        assert!(txn.command_bytes() == 0, "the writes of the last command are kept or discarded before a listing");
        self.fuel_spent = 0;
        if let Some(warm) = self.warm.take()
            && let Ok(records) = self.list(warm, txn, self.warm_fuel(), after, limit)?
        {
            return Ok(Ok(records));
        }
        match self.open(txn, None) {
            Ok(fresh) => self.list(fresh, txn, self.limits.apply_fuel, after, limit),
            Err(CallError::Failure(_)) => Ok(Err(Failure::Open.to_string())),
            Err(CallError::Fault(fault)) => Err(fault),
        }
    }

    fn list(
        &mut self,
        mut instance: Box<Instance>,
        txn: &mut Transaction,
        fuel: u64,
        after: Option<(u32, &[u8])>,
        limit: u32,
    ) -> Result<Result<Vec<Change>, String>, NodeFault> {
        let tables = take_tables(&mut self.placeholder, txn);
        let (tables, listed) = instance.records(&self.component, tables, fuel, after, limit);
        restore_tables(&mut self.placeholder, txn, tables);
        self.fuel_spent += fuel - instance.fuel_left();
        if let Some(incident) = instance.take_incident().filter(|_| fuel == self.limits.apply_fuel) {
            let diagnosis = incident.diagnose(&self.component);
            let lines = instance.take_lines();
            self.sandbox.engine_log().add_call(&self.component, &Source::Conversion, lines, Some(&diagnosis));
        }
        let records = match listed {
            Ok(_) if fuel < self.limits.apply_fuel && instance.was_refused_memory() => {
                return Ok(Err(Failure::OutOfMemory.to_string()));
            }
            Ok(records) => records,
            Err(CallError::Failure(failure)) => return Ok(Err(failure.to_string())),
            Err(CallError::Fault(fault)) => return Err(fault),
        };
        let is_record = |record: &Change| record.before.is_none() && record.after.is_some();
        let checked = records.into_iter().map(|record| record.checked(self.generation).filter(is_record));
        let Some(records) = checked.collect::<Option<Vec<Change>>>() else {
            return Ok(Err("the engine lists an invalid record".to_owned()));
        };
        let place = |record: &Change| (record.table.number(), record.key.clone());
        let after = after.map(|(table, key)| (table, Bytes::copy_from_slice(key)));
        let places: Vec<_> = after.into_iter().chain(records.iter().map(place)).collect();
        if !places.is_sorted_by(|one, next| one < next) {
            return Ok(Err("the engine does not list its records in order".to_owned()));
        }
        self.retain_instance(instance);
        Ok(Ok(records))
    }

    /// Must be called if the writes of a successful transaction were discarded, because the engine
    /// may have cached them.
    pub fn on_discarded(&mut self) {
        self.reported = Some(Vec::new());
        if self.component.manifest.caches {
            self.warm = None;
        }
    }

    /// Runs several commands atomically. If all succeed, their writes are in `txn` and have to be
    /// kept. Otherwise they leave no writes.
    pub fn transaction(&mut self, txn: &mut Transaction, calls: &[Call<'_>]) -> Result<TransactionOutcome, NodeFault> {
        assert!(txn.command_bytes() == 0, "the writes of the last command are kept or discarded before the next one");
        self.begin(calls);
        // Copying a long value uses up the fuel of a warm instance.
        let is_short = |call: &Call<'_>| call.command.lengths().all(|length| length <= 2 * VALUE_BYTES_MAX);
        if let Some(warm) = self.warm.take().filter(|_| calls.iter().all(is_short)) {
            let run = self.run(warm, txn, self.warm_fuel(), calls)?;
            if run.is_conclusive() {
                self.last_run = (run.fuel, false);
                return Ok(run.outcome);
            }
            txn.rollback_command();
            self.reported = Some(Vec::new());
            self.warm = None;
        }
        match self.open(txn, None) {
            Ok(fresh) => {
                let Run { outcome, fuel, .. } = self.run(fresh, txn, self.limits.apply_fuel, calls)?;
                self.last_run = (fuel, true);
                if let TransactionOutcome::Failed(place, _) = outcome {
                    self.diagnose(txn, calls, place);
                }
                Ok(outcome)
            }
            Err(CallError::Failure(failure)) => {
                self.last_run = (0, true);
                self.detail.get_or_insert_with(|| failure.short().to_owned());
                self.messages = Messages::default();
                if let Some(Call { at, command }) = calls.first() {
                    self.messages.add(&self.component, (Source::Write, *at, *command), failure_line(Failure::Open));
                }
                Ok(TransactionOutcome::Failed(0, Failure::Open))
            }
            Err(CallError::Fault(fault)) => Err(fault),
        }
    }

    /// Forgets the last transaction, and looks up the commands of the next one.
    #[inline(always)]
    fn begin(&mut self, calls: &[Call<'_>]) {
        self.fuel_spent = 0;
        self.fuel_by_command.clear();
        self.places.clear();
        self.places.shrink_to(REUSED_BYTES_MAX / size_of::<Option<usize>>());
        for call in calls {
            self.places.push(self.component.place_of(call.command.words));
        }
        self.reported = Some(Vec::new());
    }

    /// Creates a fresh instance and lets it fill its caches from the current tables.
    fn open(&mut self, txn: &mut Transaction, spare: Option<Spare>) -> Result<Box<Instance>, CallError> {
        self.detail = None;
        self.incident = None;
        self.diagnosis = None;
        let mut instance = match spare {
            Some(Spare { mut instance, is_open: true }) => {
                self.sandbox.engine_log().add_call(&self.component, &Source::Open, instance.take_lines(), None);
                let mut instance = instance.adopted(self.generation, &self.limits);
                self.prepare(&mut instance);
                return Ok(instance);
            }
            Some(Spare { instance, is_open: false }) => instance.adopted(self.generation, &self.limits),
            None => Instance::start(&self.component, self.generation, &self.limits)?,
        };
        self.prepare(&mut instance);
        let tables = take_tables(&mut self.placeholder, txn);
        let (tables, opened) = instance.open(tables, self.limits.open_fuel);
        restore_tables(&mut self.placeholder, txn, tables);
        self.fuel_spent += self.limits.open_fuel - instance.fuel_left();
        self.detail = instance.take_panic();
        let is_silent = self.limits.log_lines_max == 0;
        self.diagnosis = instance.take_incident().filter(|_| !is_silent).map(|it| it.diagnose(&self.component));
        self.sandbox.engine_log().add_call(&self.component, &Source::Open, instance.take_lines(), self.diagnosis());
        opened.map(|()| instance)
    }

    fn prepare(&self, instance: &mut Instance) {
        instance.set_format_level(self.format_level);
        // An instance with caches is kept however large it is, and would keep the turn.
        if !self.component.manifest.caches {
            instance.set_large_turn(LargeTurn::new(self.sandbox.large_turns(), Work::Writes));
        }
    }

    /// Runs the commands until one does not reply. Keeps the instance if it can run the next entry.
    fn run(
        &mut self,
        mut instance: Box<Instance>,
        txn: &mut Transaction,
        fuel: u64,
        calls: &[Call<'_>],
    ) -> Result<Run, NodeFault> {
        let mut run = Run { outcome: TransactionOutcome::Done(Vec::new()), fuel: 0, refused_memory: false };
        let mut done = std::mem::take(&mut self.done);
        done.reserve_exact(calls.len());
        let mut reply_bytes = 0;
        let mut fuel_left = fuel;
        if let Some(flag) = self.cancel.clone() {
            instance.watch(fuel, Box::new(move || !flag.load(Ordering::Relaxed)));
        }
        let is_level_zero = self.is_level_zero();
        self.messages = Messages::default();
        instance.begin_entry();
        for (place, call) in calls.iter().enumerate() {
            let changes = txn.changes();
            let keeps_going = self.component.manifest.can_keep_going() && call.command.context().keeps_going;
            if keeps_going {
                txn.set_savepoint();
            }
            let ended = self.call(&mut instance, txn, fuel_left, place, call);
            self.messages.add(&self.component, (Source::Write, call.at, call.command), instance.take_lines());
            let used = fuel_left - instance.fuel_left();
            self.fuel_spent += used;
            run.fuel += used;
            match self.fuel_by_command.get_mut(place) {
                Some(fuel) => *fuel += used,
                None => self.fuel_by_command.push(used),
            }
            fuel_left = if is_level_zero { fuel } else { fuel_left - used };
            run.refused_memory |= instance.was_refused_memory();
            let replied = match ended {
                Ok(Outcome::Reply(reply)) => Ok(instance.done(reply, txn.changes() > changes)),
                Ok(Outcome::Blocked(blocked)) => {
                    let done = instance.done(blocked.reply.to_vec(), txn.changes() > changes);
                    Ok(Done { blocked: Some(blocked), ..done })
                }
                Ok(Outcome::Rejected(text)) if keeps_going => {
                    txn.rollback_to_savepoint();
                    Ok(Done::error(&text))
                }
                Ok(Outcome::Rejected(text)) => Err(TransactionOutcome::Rejected(place, text)),
                Ok(Outcome::Failed(failure)) | Err(CallError::Failure(failure)) => {
                    self.detail = instance.take_panic();
                    self.incident = instance.take_incident();
                    Err(TransactionOutcome::Failed(place, failure))
                }
                Err(CallError::Fault(fault)) => {
                    txn.rollback_command();
                    return Err(fault);
                }
            };
            run.outcome = match replied {
                Ok(command) => {
                    reply_bytes += command.reply.len();
                    if reply_bytes <= self.limits.entry_reply_bytes_max {
                        done.push(command);
                        continue;
                    }
                    let reason = Part::Replies.excess(Measured::Reply, reply_bytes, self.limits.entry_reply_bytes_max);
                    self.incident = Some(Incident::after_return(reason));
                    self.detail = None;
                    TransactionOutcome::Failed(place, Failure::TooLarge(Part::Replies))
                }
                Err(outcome) => outcome,
            };
            txn.rollback_command();
            instance.take_reported();
            // The instance may have cached the discarded writes.
            if matches!(run.outcome, TransactionOutcome::Rejected(..)) && !self.component.manifest.caches {
                self.retain_instance(instance);
            }
            return Ok(run);
        }
        self.reported = instance.take_reported();
        self.retain_instance(instance);
        run.outcome = TransactionOutcome::Done(done);
        Ok(run)
    }

    fn call(
        &mut self,
        instance: &mut Instance,
        txn: &mut Transaction,
        fuel: u64,
        place: usize,
        call: &Call<'_>,
    ) -> Result<Outcome, CallError> {
        let Call { at, command } = *call;
        let reads = self.spec_of(place).is_some_and(|spec| !spec.writes);
        // A failed command may have left some.
        drop(instance.take_changed());
        let tables = take_tables(&mut self.placeholder, txn);
        let (tables, outcome) =
            if reads { read_in_log(instance, tables, fuel, call) } else { instance.apply(tables, fuel, at, command) };
        restore_tables(&mut self.placeholder, txn, tables);
        outcome
    }

    /// Keeps an instance for the next entry, unless it has grown too large. The memory of an
    /// instance never shrinks.
    fn retain_instance(&mut self, instance: Box<Instance>) {
        if self.component.manifest.caches || instance.memory_bytes() <= WARM_MEMORY_BYTES_MAX {
            self.warm = Some(instance);
        }
    }
}

impl Drop for Applier {
    fn drop(&mut self) {
        if let Some(instance) = self.warm.take() {
            self.sandbox.spares().retire(instance);
        }
    }
}

/// Runs a read of a transaction, and then the [write](script_writes) that it may ask for.
fn read_in_log(
    instance: &mut Instance,
    tables: Tables,
    fuel: u64,
    call: &Call<'_>,
) -> (Tables, Result<Outcome, CallError>) {
    let Call { at, command } = *call;
    match instance.query(tables, fuel, at, command) {
        (tables, Ok(Outcome::Rejected(error)))
            if script_writes::may_need_write(command.name()) && script_writes::asks_for_write(&error) =>
        {
            let words = [&[script_writes::WRITE], &command.words[1..]].concat();
            instance.apply(tables, instance.fuel_left(), at, command.with_words(&words))
        }
        ended => ended,
    }
}

/// Moves a transaction into the tables that an instance uses. `placeholder` takes its place.
pub(crate) fn take_tables(placeholder: &mut Option<Transaction>, txn: &mut Transaction) -> Tables {
    let placeholder = placeholder.take().unwrap_or_else(|| Transaction::new(empty_view()));
    Tables::Transaction(std::mem::replace(txn, placeholder))
}

/// Moves the transaction back after a call.
pub(crate) fn restore_tables(placeholder: &mut Option<Transaction>, txn: &mut Transaction, tables: Tables) {
    let Tables::Transaction(lent) = tables else { panic!("an instance returns the tables that it was given") };
    *placeholder = Some(std::mem::replace(txn, lent));
}

/// The result of running an entry on one instance.
struct Run {
    outcome: TransactionOutcome,
    fuel: u64,
    refused_memory: bool,
}

impl Run {
    /// Whether a fresh instance with more fuel would have the same outcome. This is unknown after a
    /// refused memory allocation, because the engine may have reacted to it.
    fn is_conclusive(&self) -> bool {
        !matches!(self.outcome, TransactionOutcome::Failed(..)) && !self.refused_memory
    }
}

struct EmptyView;

pub(crate) fn empty_view() -> Arc<dyn View> {
    Arc::new(EmptyView)
}

impl View for EmptyView {
    fn get(&self, _: Table, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Ok(None)
    }

    fn scan(&self, _: Table, _: &[u8], _: Option<&[u8]>, _: usize, _: bool) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        Ok(Vec::new())
    }

    fn applied(&self) -> u64 {
        0
    }

    fn range(self: Arc<Self>, _: Table, _: &[u8], _: Option<&[u8]>, _: bool) -> RangeIter {
        Box::new(std::iter::empty())
    }

    fn records_between(self: Arc<Self>, _: (Table, &[u8]), _: Table) -> RecordIter {
        Box::new(std::iter::empty())
    }
}
