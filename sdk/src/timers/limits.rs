//! Keeps a timer within the limits of the user who has caused it.
//!
//! The limits are stored before the words of its command. They are checked when the timer is
//! scheduled, so that the user learns of a refusal, and again when it runs, because the engine may
//! have changed.

use std::cell::{Cell, RefCell};

use crate::engine::{Command, Engine};
use crate::error::{Error, Result};
use crate::extension::{Scope, TableRange, keys};
use crate::glob::Glob;
use crate::guest::limits::{Limits, WRITING};
use crate::guest::optional::RUNNING;
use crate::hooks::name;

/// Fails if the key patterns that an engine is enforcing do not let a timer start with these words.
pub type PatternCheck = fn(&Command, &[Vec<u8>]) -> Result<()>;

thread_local! {
    /// The limits of the running timer. They are no part of its store, because a script creates
    /// stores of its own.
    static OF_TIMER: RefCell<Option<Limits>> = const { RefCell::new(None) };
    static PATTERN_CHECK: Cell<Option<PatternCheck>> = const { Cell::new(None) };
}

/// Lets an engine decide what may be scheduled while it enforces key patterns.
pub fn set_pattern_check(check: Option<PatternCheck>) {
    PATTERN_CHECK.set(check);
}

/// Whether a timer is running.
pub fn is_running() -> bool {
    OF_TIMER.with_borrow(Option::is_some)
}

#[cfg(target_family = "wasm")]
fn of_caller() -> Limits {
    let limits = Limits::from(crate::bindings::outboard::engine::callers::limits());
    // Rules concern only scripts.
    Limits { rules: limits.rules.filter(|_| RUNNING.get().is_some_and(|engine| engine.offers.rules)), ..limits }
}

#[cfg(not(target_family = "wasm"))]
fn of_caller() -> Limits {
    Limits::default()
}

/// Lets a function schedule timers without limits.
pub(super) fn without<T>(schedule: impl FnOnce() -> T) -> T {
    let own = OF_TIMER.replace(Some(Limits::default()));
    let result = schedule();
    OF_TIMER.set(own);
    result
}

/// Returns the words to store for a command that is scheduled now.
pub(super) fn inherit(command: &Command, words: Vec<Vec<u8>>, scope: Scope<'_>) -> Result<Vec<Vec<u8>>> {
    // A trigger works for all users.
    let limits = crate::triggers::is_running().then(Limits::default);
    let limits = limits.or_else(|| OF_TIMER.with_borrow(Clone::clone)).unwrap_or_else(of_caller);
    if limits != Limits::default() && command.name.starts_with(name::RUN) {
        return Err(Error::constant("NOPERM a limited user cannot run a hook"));
    }
    let is_own = || scope.trace.is_some_and(|trace| trace.commands.iter().any(|own| own.name == command.name));
    match (&limits.patterns, PATTERN_CHECK.get()) {
        (None, _) => {}
        // It belongs to another extension.
        (Some(_), _) if keys(command.arguments.keys, &words[1..]).is_empty() && !is_own() && !is_of_base(command) => {
            return Err(unlimitable(command));
        }
        (Some(_), Some(check)) => check(command, &words)?,
        (Some(patterns), None) => check_keys(patterns, command, &words, scope.tables)?,
    }
    Ok(limits.wrap(WRITING, words))
}

/// Checks a command for an engine that enforces no patterns itself. A command without keys, such as
/// one that ends a lease by its id, continues the work of the part that has scheduled it. That does
/// not hold for a command of its base, such as FLUSHALL.
fn check_keys(patterns: &[u8], command: &Command, words: &[Vec<u8>], tables: TableRange) -> Result<()> {
    let keys = keys(command.arguments.keys, &words[1..]);
    if keys.is_empty() && tables.is_extension() && is_of_base(command) {
        return Err(unlimitable(command));
    }
    let globs: Vec<Glob> = patterns.split(|byte| *byte == b' ').map(Glob::new).collect();
    let are_own = keys.iter().all(|key| globs.iter().any(|glob| glob.matches(key)));
    if are_own { Ok(()) } else { Err(Error::constant("NOPERM No permissions to access a key")) }
}

fn unlimitable(command: &Command) -> Error {
    let name = command.name.to_ascii_lowercase();
    format!("NOPERM '{name}' cannot be limited to key patterns; run it as a user without patterns").into()
}

/// Whether no extension has added a command.
fn is_of_base(command: &Command) -> bool {
    let base = RUNNING.get().and_then(|engine| engine.base);
    base.is_none_or(|base| base.commands.iter().any(|known| known.name == command.name))
}

/// A timer runs while this exists.
pub(super) struct Running(());

impl Drop for Running {
    fn drop(&mut self) {
        OF_TIMER.take();
    }
}

/// Begins a timer of the part with these tables. Returns the words that run it within its limits.
pub(super) fn begin(
    engine: &Engine,
    limits: Limits,
    (command, words): (&Command, &[Vec<u8>]),
    tables: TableRange,
) -> Result<(Running, Vec<Vec<u8>>)> {
    let has = |hook: &str| engine.command(hook.as_bytes()).is_some();
    // As in a direct call, the rules do not concern what a command of an extension calls.
    let rules = limits.rules.clone().filter(|_| has(name::RULES) && is_of_base(command));
    let patterns = match &limits.patterns {
        Some(patterns) if !has(name::PATTERNS) => check_keys(patterns, command, words, tables).map(|()| None)?,
        patterns => patterns.clone(),
    };
    OF_TIMER.set(Some(limits));
    Ok((Running(()), Limits { rules, patterns }.wrap(WRITING, words.to_vec())))
}
