//! Runs the commands of an extension on its own tables.

use std::cell::Cell;

use super::TableRange;
use super::definition::Extension;
use crate::args::Args;
use crate::dispatch::find;
use crate::engine::{Command, Engine, Handler};
use crate::error::Result;
use crate::guest::ExportedEngine;
use crate::reply::{KeptError, encode};
use crate::shape::KeyPositions;
use crate::store::{Store, View};
use crate::triggers::guard;
use crate::waiting::Wait;

/// On whose behalf a store or view accesses the tables.
#[derive(Copy, Clone, Default)]
pub(crate) struct Scope<'a> {
    /// The engine that runs, if the command comes from a client.
    pub(crate) engine: Option<&'a Engine>,
    pub(crate) tables: TableRange,
    pub(crate) trace: Option<&'a Trace>,
}

/// What a command has done so far, including the commands that it has called.
#[derive(Default)]
pub(crate) struct Trace {
    /// It has written, reported or published something.
    has_effects: Cell<bool>,
    /// It has written to a table of an extension.
    has_written_own: Cell<bool>,
    /// A command of an extension has failed after an effect.
    pub(crate) is_incomplete: Cell<bool>,
    /// The number of commands that it has called.
    pub(crate) calls: Cell<u64>,
    /// The name of the command that a timer has started, if the command is or belongs to that one.
    timer: Option<&'static str>,
    /// The tables of the only engine whose housekeeping runs.
    part: Option<TableRange>,
    /// Finds a command of the extension that runs, or of its base.
    pub(crate) find: Option<Find>,
    /// The commands of the extension that runs.
    pub(crate) commands: &'static [Command],
    /// The wait for a derived table that it has asked for in vain.
    pub(crate) rebuild: Cell<Option<Box<Wait>>>,
}

type Find = fn(&[Vec<u8>]) -> Result<&'static Command>;

impl Trace {
    pub(crate) fn of_timer(command: &'static str) -> Trace {
        Trace { timer: Some(command), ..Trace::default() }
    }

    pub(crate) fn of_part(tables: TableRange) -> Trace {
        Trace { part: Some(tables), ..Trace::default() }
    }

    /// For a trigger of the extension that has these commands.
    pub(crate) fn of_trigger(commands: &'static [Command]) -> Trace {
        Trace { find: Some(|words| find(super::running::commands(), words)), commands, ..Trace::default() }
    }

    pub(crate) fn has_effects(&self) -> bool {
        self.has_effects.get()
    }
}

impl Scope<'_> {
    /// The name of the command that a timer runs.
    #[inline]
    pub(crate) fn timer(&self) -> Option<&'static str> {
        self.trace?.timer
    }

    /// The tables of the only part whose housekeeping runs.
    pub(super) fn only_part(&self) -> Option<TableRange> {
        self.trace?.part
    }

    #[inline]
    pub(crate) fn note_effect(&self) {
        if let Some(trace) = self.trace {
            trace.has_effects.set(true);
        }
    }

    /// Runs a function whose effects do not count as those of the command.
    pub(crate) fn without_effects<T>(&self, run: impl FnOnce() -> T) -> T {
        let untouched = self.trace.filter(|trace| !trace.has_effects.get());
        let result = run();
        if let Some(trace) = untouched {
            trace.has_effects.set(false);
        }
        result
    }

    /// Notes a write, and returns the node's number for its table.
    #[inline]
    pub(crate) fn note_write(&self, table: u32) -> u32 {
        if let Some(trace) = self.trace {
            trace.has_effects.set(true);
            trace.has_written_own.set(trace.has_written_own.get() || self.tables.is_extension());
            guard::on_own_write(table);
        }
        self.tables.stored(table)
    }
}

fn scope<'a, E: Extension>(outer: Scope<'a>, trace: &'a Trace) -> Scope<'a> {
    Scope { tables: const { TableRange::of(E::LAYOUT) }, trace: Some(trace), ..outer }
}

fn named(commands: &'static [Command], args: &Args) -> &'static Command {
    commands.iter().find(|command| command.name == args.command()).expect("the handler belongs to one of these")
}

fn find_in_both<E: Extension>(words: &[Vec<u8>]) -> Result<&'static Command> {
    let is_own = words.first().is_some_and(|name| {
        let first_word = |command: &Command| command.name.split('|').next().unwrap_or_default().as_bytes();
        E::COMMANDS.iter().any(|command| first_word(command).eq_ignore_ascii_case(name))
    });
    find(E::COMMANDS, words)
        .or_else(|own| find(E::Base::ENGINE.commands, words).map_err(|base| if is_own { own } else { base }))
}

/// The handler of all commands of an extension that write.
pub(super) fn write<E: Extension>(store: &mut Store<'_>, args: Args) -> Result<Vec<u8>> {
    let command = named(E::COMMANDS, &args);
    // The node assumes nothing about the arguments of an engine that reports its keys.
    let must_report = E::Base::REPORTS_KEYS && !E::REPORTS_KEYS && !command.name.starts_with("HOUSEKEEPING");
    let keys = if must_report { keys(command.arguments.keys, args.remaining()) } else { Vec::new() };
    let outer = store.scope();
    let trace =
        Trace { timer: outer.timer(), find: Some(find_in_both::<E>), commands: E::COMMANDS, ..Trace::default() };
    let reply = command.run_with(&mut store.within(scope::<E>(outer, &trace)), args);
    if let Some(outer) = outer.trace.filter(|_| trace.has_effects.get()) {
        outer.has_effects.set(true);
        outer.is_incomplete.set(reply.is_err());
    }
    if trace.has_written_own.get() {
        keys.iter().for_each(|key| store.within(scope::<E>(outer, &trace)).changed(key));
    }
    reply
}

/// The handler of all commands of an extension that read.
pub(super) fn read<E: Extension>(view: &View<'_>, args: Args) -> Result<Vec<u8>> {
    let (command, trace) = (named(E::COMMANDS, &args), Trace::default());
    query(command, &view.within(scope::<E>(view.scope(), &trace)), args).or_else(|error| {
        let Some(wait) = trace.rebuild.take().filter(|_| command.waits() && view.context().may_wait) else {
            return Err(error);
        };
        view.wait(*wait);
        Ok(encode(&KeptError(error)))
    })
}

/// Checks the defaults of an extension's settings and the keys of its types, and fills its caches.
pub(super) fn open<E: Extension>(view: &View<'_>) {
    let refusal = crate::settings::declared::refusal(E::SETTINGS);
    if let Some(reason) = refusal.or_else(|| super::key_types::refusal(E::KEY_TYPES, view)) {
        crate::rows::declared::refuse(&format!("LAYOUT {reason}"));
    }
    if let Some(open) = E::OPEN {
        open(&view.within(scope::<E>(view.scope(), &Trace::default())));
    }
}

fn query(command: &Command, view: &View<'_>, args: Args) -> Result<Vec<u8>> {
    let Handler::Read(run) = command.run else { unreachable!("only commands that read get a handler that reads") };
    run(view, args)
}

/// The keys among the arguments of a command.
pub(crate) fn keys(KeyPositions { first, last, step }: KeyPositions, arguments: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let Some(skipped) = (first as usize).checked_sub(1) else { return Vec::new() };
    let end = usize::try_from(last).unwrap_or((arguments.len() + 1).saturating_sub(last.unsigned_abs() as usize));
    arguments.iter().take(end).skip(skipped).step_by(step.max(1) as usize).cloned().collect()
}
