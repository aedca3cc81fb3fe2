//! The component's exports: translates calls from the host into calls to an [`Engine`].
//!
//! Lists of byte strings arrive in one buffer, because each list element that the host passes
//! separately costs another call into the component.

pub mod by_hand;
pub(crate) mod limits;
pub mod optional;
mod pieces;

use std::panic::PanicHookInfo;
use std::sync::Once;

use crate::bindings::exports::outboard::engine::{commands, conversion};
use crate::bindings::outboard::engine::{log, types};
use crate::context::{Context, Protocol};
use crate::conversion::plan::{Fate, Plan};
use crate::conversion::{Change, Conversion, Record};
use crate::engine::{Command, Engine, Layout};
use crate::extension::Module;
use crate::extension::definition::has_housekeeping;
use crate::host::HostTables;
use crate::housekeeping::find_for_host;
use crate::rows::import;
use crate::settings::commands::{GET, GET_ALL, SET};
use crate::settings::declared::Declared;
use crate::store::{Moment, View};

pub use crate::deprecated::Exported;

/// Implemented by `engine!`, for the component that it exports and for extensions.
pub trait ExportedEngine {
    /// The engine.
    const ENGINE: &'static Engine;
    /// The number of databases that clients can select.
    const DATABASES: u32 = 1;
    /// The tables that `outboard import` can write.
    #[doc(hidden)]
    const IMPORTS: Option<&'static import::Part> = None;
    /// Whether the commands report every change of a key.
    const REPORTS_KEYS: bool = false;
    /// The table with the keys of each database, from which triggers catch up.
    const KEY_TABLE: Option<crate::triggers::definition::KeyTable> = None;
    /// Whether the commands accept arguments of more than 1 MiB.
    const LONG_ARGUMENTS: bool = false;
    /// Whether the engine's crate leaves it to another one to export a component.
    const IS_LIBRARY: bool = false;
    /// The commands that give way to an extension's commands of the same name.
    const REPLACEABLE: &'static [&'static str] = &[];
    /// Where the engine is defined, and what it extends.
    const MARK: Option<&'static crate::marks::EngineMark> = None;
    /// Which engines have housekeeping: the lowest bit for the base, and one for each extension.
    const HOUSEKEEPERS: u64 = has_housekeeping(Self::ENGINE.commands) as u64;
    /// The engine at the bottom, if this one is an extension.
    const BASE: Option<&'static Engine> = None;
    /// Its modules and extensions, from the bottom up.
    const MODULES: &'static [&'static Module] = &[];
    /// Whether the engine runs timers. One that schedules none may find those of an earlier version.
    const HAS_TIMERS: bool = true;
    /// The plans of the engine's conversions, in the same order.
    const PLANS: &'static [Plan] = &[];

    /// Appends the description of the tables, after those of a base.
    fn describe_own_tables(_out: &mut String) {}
}

impl<T: ExportedEngine> commands::Guest for T {
    fn describe() -> types::Manifest {
        crate::marks::keep::<T>();
        manifest::<T>()
    }

    fn describe_tables() -> String {
        let mut text = crate::describe::of::<T>();
        crate::describe::kinds(&mut text, T::ENGINE.commands);
        text
    }

    fn open() {
        // Every instance runs this before its first command.
        std::panic::set_hook(Box::new(report_panic));
        #[cfg(target_family = "wasm")]
        crate::buffer::lend();
        optional::RUNNING.set(Some(<T as optional::Guest>::definition()));
        if let Some(open) = T::ENGINE.open {
            open(&View::new(&HostTables, Moment::default()));
        }
    }

    fn apply(at: types::Moment, chosen: types::Context, command: Vec<u8>) -> Result<Vec<u8>, String> {
        run(T::ENGINE, at, chosen, true, words(&command))
    }

    fn query(at: types::Moment, chosen: types::Context, command: Vec<u8>) -> Result<Vec<u8>, String> {
        // No client can send a command without a name.
        #[cfg(target_family = "wasm")]
        if command.is_empty() {
            crate::buffer::stop_queueing();
        }
        run(T::ENGINE, at, chosen, false, words(&command))
    }
}

/// Runs the command of a client.
#[inline(always)]
fn run(
    engine: &Engine,
    at: types::Moment,
    chosen: types::Context,
    writes: bool,
    words: Vec<Vec<u8>>,
) -> Result<Vec<u8>, String> {
    let found = find_for_host(engine.commands, &words).map_err(crate::Error::into_text)?;
    let reply = match writes {
        true => engine.run(found, &mut HostTables, moment(at), context(chosen), words),
        false => engine.run_read(found, &HostTables, moment(at), context(chosen), words),
    };
    reply.map_err(crate::Error::into_text)
}

impl<T: ExportedEngine> conversion::Guest for T {
    fn convert(source: types::Layout, target: types::Layout, changes: Vec<types::Change>) -> Result<(), String> {
        // The host does not call `open` before a conversion.
        static HOOK: Once = Once::new();
        HOOK.call_once(|| std::panic::set_hook(Box::new(report_panic)));
        let change = |types::Change { table, key, before, after }| Change { table, key, before, after };
        let changes = changes.into_iter().map(change).collect();
        if let Some(storage) = &T::ENGINE.storage
            && is(storage.layout, &source)
            && is(T::ENGINE.layout, &target)
        {
            storage.apply(changes);
            return Ok(());
        }
        let mut conversions = T::ENGINE.conversions.iter();
        let Some(conversion) = conversions.find(|known| is(known.source, &source) && is(known.target, &target)) else {
            return Err(format!("{} does not have this conversion", T::ENGINE.name));
        };
        conversion.apply(changes, &mut HostTables).map_err(crate::Error::into_text)
    }

    fn records(after: Option<(u32, Vec<u8>)>, limit: u32) -> Vec<types::Change> {
        let Some(storage) = &T::ENGINE.storage else { return Vec::new() };
        let after = after.as_ref().map(|(table, key)| (*table, &key[..]));
        let change = |Record { table, key, value }| types::Change { table, key, before: None, after: Some(value) };
        (storage.list)(after, limit as usize).into_iter().map(change).collect()
    }

    fn exceptions(source: types::Layout, target: types::Layout) -> Vec<conversion::Exception> {
        let of_modules = T::MODULES.iter().flat_map(|module| module.conversions.iter().zip(module.plans));
        let mut plans = T::ENGINE.conversions.iter().zip(T::PLANS).chain(of_modules);
        let found = plans.find(|(known, _)| is(known.source, &source) && is(known.target, &target));
        found.into_iter().flat_map(|(known, plan)| known.exceptions(plan)).map(exception).collect()
    }
}

fn is(known: Layout, given: &types::Layout) -> bool {
    (known.name, known.number) == (&*given.name, given.number)
}

fn exception((table, fate): (u32, Fate)) -> conversion::Exception {
    let fate = match fate {
        Fate::Rebuilt => conversion::Fate::Rebuilt,
        Fate::Altered => conversion::Fate::Altered,
        Fate::Dropped => conversion::Fate::Dropped,
    };
    conversion::Exception { table, fate }
}

/// Splits a buffer of the type `packed`. The host creates these buffers, so they are always valid.
pub(crate) fn unpacked(mut packed: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    std::iter::from_fn(move || {
        let (length, rest) = packed.split_first_chunk()?;
        let (part, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
        packed = rest;
        Some(part.to_vec())
    })
}

/// The name and the arguments of a command. Most have at most eight words.
fn words(command: &[u8]) -> Vec<Vec<u8>> {
    let mut words = Vec::with_capacity(8);
    unpacked(command).for_each(|word| words.push(word));
    words
}

/// Creates a buffer of the type `packed`.
#[cfg(target_family = "wasm")]
pub(crate) fn packed(parts: &[Vec<u8>]) -> Vec<u8> {
    let mut packed = Vec::new();
    for part in parts {
        packed.extend_from_slice(&(part.len() as u32).to_le_bytes());
        packed.extend_from_slice(part);
    }
    packed
}

/// Logs a panic. The panic then becomes a trap, and the host discards the command.
fn report_panic(panic: &PanicHookInfo<'_>) {
    log::write(log::Level::Error, &panic.to_string());
}

fn moment(at: types::Moment) -> Moment {
    Moment { index: at.index, time_ms: at.time_ms, seed: at.seed }
}

fn context(chosen: types::Context) -> Context {
    let types::Context { database, protocol, keeps_going, may_wait, has_waited } = chosen;
    let protocol = if protocol == 2 { Protocol::Resp2 } else { Protocol::Resp3 };
    Context { database, protocol, keeps_going, may_wait, has_waited }
}

pub(crate) fn layout(layout: Layout) -> types::Layout {
    types::Layout { name: layout.name.to_owned(), number: layout.number }
}

fn conversion(conversion: &Conversion) -> types::Conversion {
    types::Conversion { source: layout(conversion.source), target: layout(conversion.target) }
}

fn manifest<T: ExportedEngine>() -> types::Manifest {
    let engine = T::ENGINE;
    let from_records = engine
        .storage
        .map(|storage| types::Conversion { source: layout(storage.layout), target: layout(engine.layout) });
    types::Manifest {
        name: engine.name.to_owned(),
        version: crate::extension::version::of::<T>(),
        layout: layout(engine.layout),
        reads: engine.reads.iter().copied().map(layout).collect(),
        converts: engine.conversions.iter().map(conversion).chain(from_records).collect(),
        publishes: engine.storage.map(|storage| layout(storage.layout)),
        caches: engine.caches,
        databases: T::DATABASES,
        reports_keys: T::REPORTS_KEYS,
        long_arguments: T::LONG_ARGUMENTS,
        commands: engine.commands.iter().map(command_spec).chain(settings_specs(T::MODULES)).collect(),
    }
}

/// The commands for the settings of modules, if there are any.
fn settings_specs(modules: &[&Module]) -> Vec<types::CommandSpec> {
    let subcommand = |setting: &Declared| types::CommandSpec {
        name: format!("{}|{}", GET.name, setting.name.to_ascii_uppercase()),
        ..command_spec(&GET)
    };
    let mut specs = Vec::from_iter(modules.iter().flat_map(|module| module.settings).map(subcommand));
    if !specs.is_empty() {
        specs.extend([&SET, &GET_ALL].map(command_spec));
    }
    specs
}

fn command_spec(command: &Command) -> types::CommandSpec {
    let keys = command.arguments.keys;
    types::CommandSpec {
        name: command.name.to_owned(),
        summary: command.summary.to_owned(),
        writes: command.writes(),
        waits: command.waits(),
        arguments_min: command.arguments.min,
        arguments_max: command.arguments.max,
        keys: types::KeyPositions { first: keys.first, last: keys.last, step: keys.step },
    }
}
