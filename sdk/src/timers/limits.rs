//! Keeps a timer within the limits of the user who has caused it.
//!
//! The limits are stored before the words of its command. They are checked when the timer is
//! scheduled, so that the user learns of a refusal, and again when it runs, because the engine may
//! have changed.

use std::cell::{Cell, RefCell};

use outboard_access::keys::KeyPositions;
use outboard_access::{Described, Limits, Split};

use crate::engine::{Command, Engine};
use crate::error::{Error, Result};
use crate::extension::{Scope, TableRange, keys};
use crate::guest::limits::{WRITING, wrap, wrap_whole};
use crate::guest::optional::RUNNING;
use crate::hooks::name;

/// Fails if the key patterns that an engine is enforcing do not let a timer start with these words.
pub type PatternCheck = fn(&Command, &[Vec<u8>]) -> Result<()>;

thread_local! {
    /// The limits of the running timer. They are no part of its store, because a script creates
    /// stores of its own.
    static OF_TIMER: RefCell<Option<Split>> = const { RefCell::new(None) };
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
fn of_caller() -> Split {
    use outboard_access::{Channels, Dialect};
    let Some(text) = crate::bindings::outboard::engine::callers::limits() else { return Split::default() };
    let limits = Limits::of_engine(text.as_bytes());
    if RUNNING.get().is_some_and(|engine| engine.offers.rules || engine.offers.limits) {
        return limits.stored();
    }
    // Rules and channels concern only scripts.
    Limits { keys: limits.keys, channels: Channels::OfKeys, ..Limits::none(Dialect::Classes) }.stored()
}

#[cfg(not(target_family = "wasm"))]
fn of_caller() -> Split {
    Split::default()
}

fn whole(stored: &Split) -> Limits {
    Limits::join(stored.rules.as_deref(), stored.patterns.as_deref())
}

/// Lets a function schedule timers without limits.
pub(super) fn without<T>(schedule: impl FnOnce() -> T) -> T {
    let own = OF_TIMER.replace(Some(Split::default()));
    let result = schedule();
    OF_TIMER.set(own);
    result
}

/// Returns the words to store for a command that is scheduled now.
pub(super) fn inherit(command: &Command, words: Vec<Vec<u8>>, scope: Scope<'_>) -> Result<Vec<Vec<u8>>> {
    // A trigger works for all users.
    let limits = crate::triggers::is_running().then(Split::default);
    let limits = limits.or_else(|| OF_TIMER.with_borrow(Clone::clone)).unwrap_or_else(of_caller);
    if limits != Split::default() && command.name.starts_with(name::RUN) {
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
        (Some(_), None) => check_keys(&whole(&limits), command, &words, scope.tables)?,
    }
    Ok(wrap(limits, WRITING, words))
}

/// Checks a command for an engine that enforces no patterns itself. A command without keys, such as
/// one that ends a lease by its id, continues the work of the part that has scheduled it. That does
/// not hold for a command of its base, such as FLUSHALL.
fn check_keys(limits: &Limits, command: &Command, words: &[Vec<u8>], tables: TableRange) -> Result<()> {
    if keys(command.arguments.keys, &words[1..]).is_empty() && tables.is_extension() && is_of_base(command) {
        return Err(unlimitable(command));
    }
    let crate::KeyPositions { first, last, step } = command.arguments.keys;
    let described =
        Described::in_engine(command.name, command.writes(), KeyPositions { first, last, step }, command.summary);
    limits.judge_names(&described, words).map_err(|_| Error::constant("NOPERM No permissions to access a key"))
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
    stored: Split,
    (command, words): (&Command, &[Vec<u8>]),
    tables: TableRange,
) -> Result<(Running, Vec<Vec<u8>>)> {
    let has = |hook: &str| engine.command(hook.as_bytes()).is_some();
    let wrapped = if stored == Split::default() {
        words.to_vec()
    } else if has(name::LIMITS) {
        wrap_whole(whole(&stored).to_string(), true, words.iter().cloned())
    } else {
        let limits = whole(&stored);
        let mut split = limits.split(true);
        // As in a direct call, the rules do not concern what a command of an extension calls.
        split.rules.take_if(|_| !has(name::RULES) || !is_of_base(command));
        if split.patterns.take_if(|_| !has(name::PATTERNS)).is_some() {
            check_keys(&limits, command, words, tables)?;
        }
        wrap(split, WRITING, words.to_vec())
    };
    OF_TIMER.set(Some(stored));
    Ok((Running(()), wrapped))
}
