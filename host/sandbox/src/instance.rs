//! A running instance of an engine, in its own wasmtime store.
//!
//! Invariants: the tables are accessible only during a call. After a [`CallError`], the instance
//! can't be used any more, because wasmtime does not allow another call after a trap. The owner of
//! the instance must drop it then. The tests are in `tests/sandbox/outcomes.rs`.

use wasmtime::component::TypedFunc;
use wasmtime::{AsContextMut, OutOfMemory, Store, Trap, WasmBacktrace};

use crate::component::Component;
use crate::contract::buffer::{self, RunParams, RunResults};
use crate::contract::{
    CommandParams, CommandParamsV1, CommandParamsV2, CommandResults, Contract, ConvertParams, ConvertResults,
    HookFunctions, KnownCaller, OpenParams, OpenResults, RecordsParams, RecordsResults, WitChange, WitChangeRef, pack,
};
use crate::diagnosis::Incident;
use crate::effects::Effects;
use crate::engine_log::Lines;
use crate::host::{CHANGED_BYTES_MAX, EntryUsage, Host, Phase, REPORTED_BYTES_MAX, Tables};
use crate::large_turns::LargeTurn;
use crate::limits::{Limits, REJECTION_BYTES_MAX, REUSED_BYTES_MAX};
use crate::outcome::{CallError, Done, Moment, NodeFault, Outcome, Part};
use crate::prefetch::FirstLookups;
use crate::reason::{Cause, Reason};
use crate::watch::{self, ContinueCheck};
use bytes::Bytes;
use outboard_store::{Change, StoreError};
use outboard_tables::misuse::Measured;
use outboard_wire::adapter::is_reserved;
use outboard_wire::command::{Conversion, Layout};
use outboard_wire::context::Context;
use outboard_wire::engine_log::Level;
use outboard_wire::hooks::Hook;
use outboard_wire::invocation::Invocation;
use outboard_wire::key_stats::KeyStats;
use outboard_wire::level::Feature;
use outboard_wire::sender::{Sender, SentLimits};
use std::sync::Arc;

/// It is boxed, because its owners move it for every command.
pub(crate) struct Instance {
    store: Store<Host>,
    /// A store drops its host before it frees the guest's memory. The turn must outlast both.
    turn: Option<Arc<LargeTurn>>,
    open: TypedFunc<OpenParams, OpenResults>,
    apply: CommandFunction,
    query: CommandFunction,
    run: Option<TypedFunc<RunParams<'static>, RunResults>>,
    instance: wasmtime::component::Instance,
    /// The export `convert`, once it was used.
    convert: Option<TypedFunc<ConvertParams<'static>, ConvertResults>>,
    /// Space for the arguments of a command, which is reused.
    packed: Vec<u8>,
    hooks: Box<HookFunctions<'static>>,
    /// The hooks that these functions serve.
    typed_hooks: Vec<Hook>,
    checks_patterns: bool,
    checks_rules: bool,
    asks_for_callers: bool,
}

/// An export that runs a command.
#[derive(Copy, Clone)]
enum CommandFunction {
    V0_1(TypedFunc<CommandParamsV1<'static>, CommandResults>),
    V0_2(TypedFunc<CommandParamsV2<'static>, CommandResults>),
    V0_3(TypedFunc<CommandParams<'static>, CommandResults>),
}

impl Instance {
    /// Creates a fresh instance that is not opened yet. `Limits::open_fuel` pays for the start
    /// functions of the component.
    pub(crate) fn start(component: &Component, generation: u32, limits: &Limits) -> Result<Box<Instance>, CallError> {
        let code = &component.code;
        let mut store = store(code.pre.engine(), component.name.clone(), generation, limits);
        store.set_fuel(limits.open_fuel).expect("fuel is configured");
        store.data_mut().reported = component.manifest.publishes.is_some().then(Default::default);
        store.data_mut().databases = component.manifest.databases;
        let own = &component.manifest.layout;
        let is_later = |layout: &&Layout| {
            let has_later_part = || layout.parts().any(|part| own.parts().any(|own| part.is_later_than(&own)));
            layout.is_later_than(own) || code.contract >= Contract::V0_6 && has_later_part()
        };
        store.data_mut().later_layouts = component.manifest.reads.iter().filter(is_later).cloned().collect();
        let instance = match code.pre.instantiate(&mut store) {
            Ok(instance) => instance,
            Err(error) => return Err(not_started(&mut store, error)),
        };
        let checked = "admission checked the types of the exports";
        let open = instance.get_typed_func(&mut store, code.open).expect(checked);
        let mut command = |export| match code.contract {
            Contract::V0_1 => CommandFunction::V0_1(instance.get_typed_func(&mut store, export).expect(checked)),
            Contract::V0_2 => CommandFunction::V0_2(instance.get_typed_func(&mut store, export).expect(checked)),
            Contract::V0_3 | Contract::V0_4 | Contract::V0_5 | Contract::V0_6 | Contract::V0_7 | Contract::V0_8 => {
                CommandFunction::V0_3(instance.get_typed_func(&mut store, export).expect(checked))
            }
        };
        let apply = command(code.apply);
        let query = command(code.query);
        let run = code.run.map(|run| instance.get_typed_func(&mut store, run).expect(checked));
        let hooks = Box::new(code.hook_exports.typed(&mut store, instance).expect(checked));
        let checks_patterns = component.checks_patterns();
        Ok(Box::new(Instance {
            store,
            turn: None,
            open,
            apply,
            query,
            run,
            instance,
            convert: None,
            packed: Vec::new(),
            hooks,
            typed_hooks: code.typed_hooks.clone(),
            checks_patterns,
            checks_rules: component.checks_rules(),
            asks_for_callers: component.asks_for_callers(),
        }))
    }

    /// Selects the tables and the limits of an instance that has not accessed any tables yet.
    pub(crate) fn adopted(mut self: Box<Self>, generation: u32, limits: &Limits) -> Box<Instance> {
        self.store.data_mut().generation = generation;
        self.store.data_mut().limits = limits.clone();
        self.store.set_hostcall_fuel(limits.transfer_bytes_max());
        self
    }

    /// Lets the instance wait for this turn before it uses much memory.
    pub(crate) fn set_large_turn(&mut self, turn: LargeTurn) {
        self.turn = Some(Arc::new(turn));
        self.store.data_mut().memory.turn = self.turn.clone();
    }

    /// Selects the prices and limits of this format level.
    pub(crate) fn set_format_level(&mut self, level: u8) {
        let host = self.store.data_mut();
        host.is_level_zero = !Feature::Levels.is_in(level);
        host.has_few_keys = !Feature::ManyKeys.is_in(level);
    }

    /// Lets the engine fill its caches from `tables`, which are always returned.
    pub(crate) fn open(&mut self, tables: Tables, fuel: u64) -> (Tables, Result<(), CallError>) {
        self.begin(Phase::Open, tables, fuel);
        let called = self.open.call(&mut self.store, ());
        self.end(called)
    }

    /// Runs a command that can write.
    pub(crate) fn apply(
        &mut self,
        tables: Tables,
        fuel: u64,
        at: Moment,
        command: Invocation<'_>,
    ) -> (Tables, Result<Outcome, CallError>) {
        self.command(Phase::Apply, tables, fuel, at, command)
    }

    /// Runs a command that only reads.
    pub(crate) fn query(
        &mut self,
        tables: Tables,
        fuel: u64,
        at: Moment,
        command: Invocation<'_>,
    ) -> (Tables, Result<Outcome, CallError>) {
        self.command(Phase::Query, tables, fuel, at, command)
    }

    /// Applies changes of records to tables with another layout. The inner error is the reason why
    /// the engine can't convert them. The component must have the export `convert`.
    pub(crate) fn convert(
        &mut self,
        component: &Component,
        tables: Tables,
        fuel: u64,
        conversion: &Conversion,
        changes: &[Change],
    ) -> (Tables, Result<Result<(), String>, CallError>) {
        self.begin_entry();
        self.begin(Phase::Apply, tables, fuel);
        let convert = self.convert.get_or_insert_with(|| {
            let [convert, _] = component.code.conversion.expect("its manifest has conversions");
            self.instance.get_typed_func(&mut self.store, convert).expect("admission checked the types of the exports")
        });
        let convert: TypedFunc<ConvertParams<'_>, ConvertResults> = *convert;
        let changes: Vec<WitChangeRef<'_>> = changes.iter().map(WitChangeRef::from).collect();
        let params = ((&conversion.source).into(), (&conversion.target).into(), &changes[..]);
        let called = convert.call(&mut self.store, params);
        let (tables, ended) = self.end(called);
        (tables, ended.map(|(converted,)| converted))
    }

    /// Lists up to `limit` records in the layout that the engine publishes, after the record
    /// `after`. The component must have the export `records`.
    pub(crate) fn records(
        &mut self,
        component: &Component,
        tables: Tables,
        fuel: u64,
        after: Option<(u32, &[u8])>,
        limit: u32,
    ) -> (Tables, Result<Vec<WitChange>, CallError>) {
        self.begin(Phase::Query, tables, fuel);
        let [_, records] = component.code.conversion.expect("only components with this export publish records");
        let records: TypedFunc<RecordsParams<'_>, RecordsResults> =
            self.instance.get_typed_func(&mut self.store, records).expect("admission checked the types of the exports");
        let called = records.call(&mut self.store, (after, limit));
        let (tables, ended) = self.end(called);
        (tables, ended.map(|(records,)| records))
    }

    /// The changes that were reported since the last call of this function, in the layout that the
    /// engine publishes; `None` if they are too large.
    pub(crate) fn take_reported(&mut self) -> Option<Vec<Change>> {
        let reported = self.store.data_mut().reported.as_mut().map(std::mem::take).unwrap_or_default();
        (reported.bytes <= REPORTED_BYTES_MAX).then_some(reported.changes)
    }

    /// The keys that were reported as changed since the last call of this function; `None` if they
    /// are too large.
    pub(crate) fn take_changed(&mut self) -> Option<Vec<Bytes>> {
        let changed = std::mem::take(&mut self.store.data_mut().changed);
        (changed.bytes <= CHANGED_BYTES_MAX).then_some(changed.keys)
    }

    /// The outcome of the last call, which has replied.
    pub(crate) fn done(&mut self, reply: Vec<u8>, wrote: bool) -> Done {
        let effects = std::mem::take(&mut self.store.data_mut().effects);
        Done { reply, wrote, changed: self.take_changed(), effects, blocked: None }
    }

    /// What the last call has counted.
    pub(crate) fn stats(&self) -> KeyStats {
        self.store.data().effects.stats
    }

    /// Takes the buffer of earlier effects for those of the next command.
    pub(crate) fn reuse(&mut self, mut effects: Effects) {
        effects.clear();
        self.store.data_mut().effects = effects;
    }

    /// What the commands have looked up first.
    pub(crate) fn first_lookups(&self) -> &FirstLookups {
        &self.store.data().first_lookups
    }

    /// Renews the limits that the commands of an entry share.
    pub(crate) fn begin_entry(&mut self) {
        self.store.data_mut().entry = EntryUsage::default();
    }

    /// The fuel that the last call has left.
    pub(crate) fn fuel_left(&self) -> u64 {
        self.store.get_fuel().expect("fuel is configured")
    }

    /// The message of the panic that has ended the last call, on one line. It is the same on every
    /// node.
    pub(crate) fn take_panic(&mut self) -> Option<String> {
        self.store.data_mut().log.last_line.take().map(|message| one_line(&message))
    }

    /// Why and where the last call has failed.
    pub(crate) fn take_incident(&mut self) -> Option<Box<Incident>> {
        self.store.data_mut().incident.take()
    }

    /// Asks the engine to make its calls directly from now on, with a query that has no words. Any
    /// engine rejects that, and one of an earlier release goes on queueing.
    pub(crate) fn stop_queueing(&mut self) -> Result<(), CallError> {
        if !self.store.data().buffer.is_lent() {
            return Ok(());
        }
        self.run = None;
        let fuel = self.store.data().limits.open_fuel;
        self.query(Tables::Closed, fuel, Moment { index: 0, time_ms: 0, seed: 0 }, Invocation::plain(&[])).1.map(drop)
    }

    /// The store, for a hook that observes the next calls.
    pub(crate) fn store_mut(&mut self) -> &mut Store<Host> {
        &mut self.store
    }

    /// What the last call has logged.
    #[inline]
    pub(crate) fn take_lines(&mut self) -> Lines {
        std::mem::take(&mut self.store.data_mut().log.lines)
    }

    /// Linear memory of the instance, in bytes. It never shrinks.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.store.data().memory.bytes
    }

    /// Calls a function every few milliseconds during the next calls, which share `fuel`. If it
    /// returns false, the call ends.
    pub(crate) fn watch(&mut self, fuel: u64, check: ContinueCheck) {
        watch::start(&mut self.store, fuel, check);
    }

    /// Ends the effect of [`Instance::watch`].
    pub(crate) fn stop_watching(&mut self) {
        watch::stop(&mut self.store);
    }

    /// Whether the last call was refused memory, even if the engine could handle it.
    pub(crate) fn was_refused_memory(&self) -> bool {
        self.store.data().memory.refused
    }

    fn command(
        &mut self,
        phase: Phase,
        tables: Tables,
        fuel: u64,
        at: Moment,
        command: Invocation<'_>,
    ) -> (Tables, Result<Outcome, CallError>) {
        self.begin(phase, tables, fuel);
        let (sender, context, command) = (command.sender(), command.context(), command.words);
        if u32::from(context.database) >= self.store.data().databases {
            let rejected = Outcome::Rejected("ERR DB index is out of range".to_owned());
            return (std::mem::take(&mut self.store.data_mut().tables), Ok(rejected));
        }
        if let Some(Err(error)) = sender.map(|sender| self.pass_on(sender, command)) {
            return (std::mem::take(&mut self.store.data_mut().tables), Ok(Outcome::Rejected(error.to_owned())));
        }
        self.store.data_mut().context = context;
        self.store.data_mut().first_lookups.on_command(command);
        let limits = sender.and_then(|sender| sender.limits);
        let called = if limits.is_some() || command.first().is_some_and(|name| is_reserved(name)) {
            self.call_hook(at, context, (limits, phase != Phase::Query), command)
        } else {
            self.call(at, context, command)
        };
        if self.asks_for_callers {
            self.store.data_mut().caller = None;
        }
        self.packed.clear();
        self.packed.shrink_to(REUSED_BYTES_MAX);
        let (tables, ended) = self.end(called);
        let blocked = self.store.data_mut().blocked.take().filter(|_| context.may_wait);
        let outcome = ended.and_then(|(answer,)| match (answer, blocked) {
            (Ok(reply), None) => self.checked_reply(reply).map(Outcome::Reply),
            (Ok(reply), Some(mut blocked)) => {
                (blocked.reply, blocked.index) = (self.checked_reply(reply)?.into(), at.index);
                Ok(Outcome::Blocked(blocked))
            }
            (Err(text), _) => self.checked_rejection(text),
        });
        (tables, outcome)
    }

    /// Calls `apply` or `query` with a command, behind the words that are already packed.
    #[inline(always)]
    fn call(&mut self, at: Moment, context: Context, command: &[&[u8]]) -> wasmtime::Result<CommandResults> {
        let writes = self.store.data().phase == Phase::Apply;
        let function = if writes { &self.apply } else { &self.query };
        if !matches!(function, CommandFunction::V0_1(_)) {
            self.packed.reserve(command.iter().map(|part| 4 + part.len()).sum());
            command.iter().for_each(|part| pack(part, &mut self.packed));
        }
        if let Some(run) = self.run.filter(|_| self.store.data().buffer.fits(&self.packed)) {
            return Ok((buffer::run(
                self.store.as_context_mut(),
                run,
                (at.into(), context.into()),
                writes,
                &self.packed,
            )?,));
        }
        match *function {
            CommandFunction::V0_1(function) => {
                let function: TypedFunc<CommandParamsV1<'_>, CommandResults> = function;
                function.call(&mut self.store, (at.into(), command))
            }
            CommandFunction::V0_2(function) => {
                let function: TypedFunc<CommandParamsV2<'_>, CommandResults> = function;
                function.call(&mut self.store, (at.into(), &self.packed))
            }
            CommandFunction::V0_3(function) => {
                let function: TypedFunc<CommandParams<'_>, CommandResults> = function;
                function.call(&mut self.store, (at.into(), context.into(), &self.packed))
            }
        }
    }

    /// Runs a command that has limits or a reserved name, through a typed export if there is one.
    #[inline(never)]
    fn call_hook<'a>(
        &mut self,
        at: Moment,
        context: Context,
        (mut limits, mut writes): (Option<SentLimits<'a>>, bool),
        mut command: &'a [&'a [u8]],
    ) -> wasmtime::Result<CommandResults> {
        let typed = |name: &[u8]| Hook::of_command(name).filter(|hook| self.typed_hooks.contains(hook));
        let no_words = SentLimits::Split { rules: None, patterns: None };
        // A client can limit its own command in the words of contract 0.4.
        if let SentLimits::Split { mut rules, mut patterns } = limits.unwrap_or(no_words) {
            for (hooks, limit) in [(Hook::RULES, &mut rules), (Hook::PATTERNS, &mut patterns)] {
                if let [name, given, rest @ ..] = command
                    && let Some(hook) = typed(name).filter(|hook| limit.is_none() && hooks.contains(hook))
                {
                    (*limit, command) = (Some(*given), rest);
                    writes &= hook == hooks[0];
                }
            }
            limits = SentLimits::of_words(rules, patterns);
        }
        let (name, hooks): (_, &HookFunctions<'_>) = (command.first().copied().unwrap_or_default(), &self.hooks);
        let split = limits.filter(|_| !hooks.takes_whole_limits()).map(|limits| limits.split(name, writes));
        let limits = split.as_ref().map_or(limits, SentLimits::of_split);
        let wrappers = split.iter().flat_map(|split| [(Hook::RULES, &split.rules), (Hook::PATTERNS, &split.patterns)]);
        let mut wrappers =
            wrappers.filter_map(|(hooks, limit)| Some((hooks[usize::from(!writes)], limit.as_deref()?))).peekable();
        match (limits, typed(name)) {
            (None, Some(hook)) => {
                hooks.call(&mut self.store, (at.into(), context.database.into()), hook, &command[1..])
            }
            (Some(limits), Some(Hook::CheckAccess)) => {
                command[1..].iter().for_each(|part| pack(part, &mut self.packed));
                hooks.check_access(&mut self.store, (at.into(), context.database.into()), limits, &self.packed)
            }
            (Some(limits), _) if wrappers.peek().is_none_or(|(hook, _)| self.typed_hooks.contains(hook)) => {
                command.iter().for_each(|part| pack(part, &mut self.packed));
                hooks.run_limited(&mut self.store, (at.into(), context.into()), (limits, writes), &self.packed)
            }
            _ => {
                wrappers
                    .flat_map(|(hook, limit)| [hook.command().as_bytes(), limit])
                    .for_each(|part| pack(part, &mut self.packed));
                self.call(at, context, command)
            }
        }
    }

    /// Prepares what the engine learns about the sender of the next command. Returns the client's
    /// error if the engine would ignore its limits.
    fn pass_on(&mut self, sender: Sender<'_>, command: &[&[u8]]) -> Result<(), &'static str> {
        let name = command.first().copied().unwrap_or_default();
        if let Some(error) = sender.limits.and_then(|it| it.unchecked(name, self.checks_patterns, self.checks_rules)) {
            return Err(error);
        }
        if self.asks_for_callers {
            self.store.data_mut().caller = Some(KnownCaller::of(sender));
        }
        Ok(())
    }

    fn begin(&mut self, phase: Phase, tables: Tables, fuel: u64) {
        self.store.set_fuel(fuel).expect("fuel is configured");
        let host = self.store.data_mut();
        host.phase = phase;
        host.set_tables(tables);
        host.effects.clear();
        host.blocked = None;
        host.memory.refused = false;
        host.looked_up = None;
        host.log.lines_left = host.limits.log_lines_max;
        host.log.lines_dropped = 0;
        host.log.lines.clear();
        host.log.last_line = None;
    }

    fn end<T>(&mut self, called: wasmtime::Result<T>) -> (Tables, Result<T, CallError>) {
        let called =
            called.and_then(|result| Ok(buffer::run_queued(&mut self.store.as_context_mut()).map(|()| result)?));
        let host = self.store.data_mut();
        host.buffer.end_call();
        if host.log.lines_dropped > 0 && host.limits.log_lines_max > 0 {
            let dropped = host.log.lines_dropped - u32::from(called.is_err() && host.log.last_line.is_some());
            let notice = format!("({dropped} more messages of this call were dropped)");
            host.log.lines.extend((dropped > 0).then_some((Level::Warn, notice)));
            // The message of a panic is the last line of its call.
            if let (Err(_), Some(line)) = (&called, &host.log.last_line) {
                tracing::error!(target: "outboard::engine", engine = &*host.engine, "{line}");
                host.log.lines.push((Level::Error, line.clone()));
            }
            tracing::warn!(
                engine = &*host.engine,
                lines = host.log.lines_dropped,
                "a command wrote too many log lines; some were dropped"
            );
        }
        if called.is_ok() {
            host.log.last_line = None;
        }
        host.looked_up_key.clear();
        host.looked_up_key.shrink_to(REUSED_BYTES_MAX);
        host.transfer.take_if(|buffer| buffer.capacity() > REUSED_BYTES_MAX);
        let tables = std::mem::take(&mut host.tables);
        (tables, called.map_err(|error| stopped(host, error)))
    }

    #[inline(always)]
    fn checked_reply(&mut self, reply: Vec<u8>) -> Result<Vec<u8>, CallError> {
        if let Err(excess) = Measured::Reply.check(reply.len(), self.store.data().limits.reply_bytes_max) {
            return Err(self.refuse(Reason::TooLarge(Part::Replies, excess)));
        }
        let is_valid = match self.apply {
            CommandFunction::V0_1(_) | CommandFunction::V0_2(_) => outboard_resp::is_one_value(&reply),
            CommandFunction::V0_3(_) => outboard_resp::is_one_reply(&reply),
        };
        if !is_valid {
            return Err(self.refuse(Reason::MalformedReply));
        }
        Ok(reply)
    }

    /// Checks that a rejection is a single line, which can be sent after a minus sign.
    fn checked_rejection(&mut self, text: String) -> Result<Outcome, CallError> {
        if let Err(excess) = Measured::Error.check(text.len(), REJECTION_BYTES_MAX) {
            return Err(self.refuse(Reason::TooLarge(Part::Rejection, excess)));
        }
        if text.is_empty() || text.contains(['\r', '\n']) {
            return Err(self.refuse(Reason::MalformedError));
        }
        Ok(Outcome::Rejected(text))
    }

    /// Fails the last call because of what it has returned.
    #[cold]
    fn refuse(&mut self, reason: Reason) -> CallError {
        let failure = reason.failure();
        self.store.data_mut().incident = Some(Incident::after_return(reason));
        CallError::Failure(failure)
    }
}

/// The beginning of a text, without line breaks and other control characters.
pub(crate) fn one_line(text: &str) -> String {
    let text = &text[..text.floor_char_boundary(REJECTION_BYTES_MAX)];
    text.replace(char::is_control, " ")
}

/// Creates a store for one instance, with all limits.
pub(crate) fn store(engine: &wasmtime::Engine, name: Arc<str>, generation: u32, limits: &Limits) -> Store<Host> {
    let mut store = Store::new(engine, Host::new(name, generation, limits));
    store.limiter(|host| host);
    // Limits how much the host copies out of the guest at once, which is a reply. (Keys and values
    // are read in place, but count too.)
    store.set_hostcall_fuel(limits.transfer_bytes_max());
    store
}

/// Finds the reason why a call has ended, and notes it in the host. If a host function has stored
/// one, the error is only its consequence.
#[cold]
pub(crate) fn stopped(host: &mut Host, error: wasmtime::Error) -> CallError {
    // A panic ends with this trap. Other traps depend on the machine, for example on how deep a
    // recursion can be, so the engine may have logged something else on another node.
    if host.phase != Phase::Describe && error.downcast_ref::<Trap>() != Some(&Trap::UnreachableCodeReached) {
        host.log.last_line = None;
    }
    match host.error.take().unwrap_or_else(|| cause(host, &error)) {
        Cause::Engine(reason) => {
            let failure = reason.failure();
            let backtrace = error.downcast::<WasmBacktrace>().ok();
            host.incident = Some(Box::new(Incident { reason: *reason, backtrace, is_late: host.buffer.has_failed }));
            CallError::Failure(failure)
        }
        Cause::Fault(fault @ NodeFault::Store(StoreError::NotInMemory)) => fault.into(),
        Cause::Fault(fault) => {
            tracing::error!(engine = &*host.engine, %fault, "a fault of this node interrupted a call of an engine");
            fault.into()
        }
    }
}

/// The cause of an error that comes from wasmtime.
fn cause(host: &Host, error: &wasmtime::Error) -> Cause {
    if error.is::<OutOfMemory>() {
        return NodeFault::Memory(error.root_cause().to_string()).into();
    }
    let reason = match error.downcast_ref::<Trap>() {
        Some(Trap::OutOfFuel) => Reason::OutOfFuel,
        Some(Trap::Interrupt) => Reason::TimedOut,
        // Rust, C and other languages trap if an allocation fails.
        Some(_) | None if host.memory.refused => Reason::OutOfMemory(host.limits.memory_bytes_max),
        // Data over the limit of `set_hostcall_fuel`. Wasmtime does not export the type of this
        // error, so only its name can be compared. A test checks that name.
        None if format!("{:?}", error.root_cause()) == "HostcallFuelExhausted" => {
            Reason::LongTransfer(host.limits.transfer_bytes_max())
        }
        Some(Trap::UnreachableCodeReached) if host.log.last_line.is_some() => Reason::Panic,
        Some(trap) => Reason::Instruction(*trap),
        // A string or list that breaks the rules of the component model is not a trap, but it is
        // also caused by the guest and the same on every node.
        None => Reason::InvalidData(one_line(&error.root_cause().to_string())),
    };
    reason.into()
}

/// Classifies a failed instantiation. It succeeded at admission, so there are two possible reasons:
/// a start function fails (which is unlikely, because it can't access tables), or the machine has
/// no memory left to map.
fn not_started(store: &mut Store<Host>, error: wasmtime::Error) -> CallError {
    if error.is::<Trap>() || store.data().memory.refused {
        return stopped(store.data_mut(), error);
    }
    CallError::Fault(NodeFault::Memory(format!("{error:#}")))
}
