//! Collects what a command changes, until its triggers run.
//!
//! The journal is no part of a store, because a script creates stores of its own. It is empty
//! between two commands.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::bound::{self, Binding};
use super::definition::Part;
use super::watches::{self, Watched};
use crate::Map;
use crate::error::{Error, Result};
use crate::hooks::name;
use crate::store::{ReadAccess, Store, View};

/// Triggers run in the step of housekeeping that removes expired data only if that is less late
/// than this, in milliseconds. So if a trigger makes the step fail, a later attempt gets past it.
const PROMPT_MS: u64 = 1_500;

/// What a command reports about its selected database.
#[derive(Copy, Clone)]
pub(crate) enum Report<'a> {
    Key {
        event: &'a str,
        key: &'a [u8],
    },
    /// A key has or had the type that is stored under this name.
    Typed {
        name: &'a str,
        key: &'a [u8],
    },
    AnyKey,
    Flushed,
}

/// The functions that only an engine with triggers links.
pub(crate) struct Runtime {
    pub(super) note: fn(&Store<'_>, Report<'_>),
    pub(super) deliver: fn(&mut Store<'_>) -> Result<()>,
    pub(super) bound_timer: fn(&View<'_>, Part, &Binding) -> Option<bound::Timer>,
    pub(crate) sample: fn(&mut Store<'_>) -> Result<String>,
    pub(crate) compare: fn(&mut Store<'_>) -> Result<u64>,
}

/// The changes for which no trigger has run yet.
#[derive(Default)]
pub(super) struct Journal {
    /// The keys that match a watch, each with its database.
    pub(super) keys: Map<(u32, Vec<u8>), KeyChange>,
    pub(super) databases: Map<u32, DatabaseChange>,
    pub(super) added: Vec<Rc<Watched>>,
    /// Whether some data has expired more than [`PROMPT_MS`] ago.
    pub(super) is_late: bool,
    /// The error with which the command has to fail, because it has broken a rule.
    pub(super) refusal: Option<Error>,
}

impl Journal {
    fn change_of(&mut self, database: u32, key: &[u8]) -> &mut KeyChange {
        let new = KeyChange { position: self.keys.len(), ..KeyChange::default() };
        self.keys.entry((database, key.to_vec())).or_insert(new)
    }
}

#[derive(Default)]
pub(super) struct KeyChange {
    /// The number of keys that were reported earlier.
    pub(super) position: usize,
    /// The last event of the command, apart from those of expiry.
    event: Option<String>,
    has_expired: bool,
    /// Whether a trigger may reject the change.
    is_rejectable: bool,
    /// The watches of the types that the key has or had.
    pub(super) of_types: Vec<Rc<Watched>>,
}

impl KeyChange {
    /// The last event; `None` if only expiry has changed the key. The watch of a type misses the
    /// events that precede the change.
    pub(super) fn event(&self) -> Option<&str> {
        self.event.as_deref().or((!self.has_expired).then_some(""))
    }

    pub(super) fn is_rejectable(&self) -> bool {
        self.is_rejectable || self.event.is_none()
    }
}

#[derive(Copy, Clone, Default)]
pub(super) struct DatabaseChange {
    pub(super) is_flushed: bool,
    /// Whether it has got other keys, after the flush if there was one.
    pub(super) is_swapped: bool,
}

thread_local! {
    /// Set while a command of an engine with triggers writes.
    static RUNTIME: Cell<Option<&'static Runtime>> = const { Cell::new(None) };
    static JOURNAL: RefCell<Option<Journal>> = const { RefCell::new(None) };
    pub(super) static IS_DELIVERING: Cell<bool> = const { Cell::new(false) };
    pub(super) static IS_HOUSEKEEPING: Cell<bool> = const { Cell::new(false) };
    pub(super) static IS_UNREJECTABLE: Cell<bool> = const { Cell::new(false) };
    pub(super) static EXPIRED_MS: Cell<Option<u64>> = const { Cell::new(None) };
}

pub(super) fn with<T>(change: impl FnOnce(&mut Journal) -> T) -> T {
    JOURNAL.with_borrow_mut(|journal| change(journal.get_or_insert_default()))
}

pub(super) fn take() -> Option<Journal> {
    JOURNAL.take()
}

/// Replaces the journal with one that was taken.
pub(super) fn restore(journal: Option<Journal>) {
    JOURNAL.set(journal);
}

/// The functions of triggers, while a command of an engine that has some writes.
pub(crate) fn runtime() -> Option<&'static Runtime> {
    RUNTIME.get()
}

/// Whether the running command may have made changes that this watch has yet to see.
pub(super) fn is_ahead_of(watch: &Watched) -> bool {
    let is_written = |((database, key), change): (&(u32, Vec<u8>), &KeyChange)| {
        let is_watch = |it: &Rc<Watched>| (it.part.tables, it.trigger) == (watch.part.tables, watch.trigger);
        let matches = match watch.declared().key_type {
            Some(_) => change.of_types.iter().any(is_watch),
            None => watch.accepts(key),
        };
        *database == watch.database && change.event().is_some() && matches
    };
    let has_changes = |it: &Journal| it.databases.contains_key(&watch.database) || it.keys.iter().any(is_written);
    IS_DELIVERING.get() || JOURNAL.with_borrow(|journal| journal.as_ref().is_some_and(has_changes))
}

/// Whether a command of an engine with triggers writes.
pub(super) fn is_open() -> bool {
    RUNTIME.get().is_some()
}

/// Ends a command, also after a panic in a native test.
struct Close;

impl Drop for Close {
    fn drop(&mut self) {
        RUNTIME.set(None);
        IS_DELIVERING.set(false);
        EXPIRED_MS.set(None);
        #[cfg(not(target_family = "wasm"))]
        {
            IS_UNREJECTABLE.set(false);
            super::guard::reset();
        }
        if JOURNAL.with_borrow(Option::is_some) {
            take();
        }
    }
}

/// Runs a command of a log entry, and then its triggers.
#[inline(always)]
pub(crate) fn around(
    store: &mut Store<'_>,
    command: &str,
    run: impl FnOnce(&mut Store<'_>) -> Result<Vec<u8>>,
) -> Result<Vec<u8>> {
    let _close = Part::all().next().map(|part| {
        RUNTIME.set(Some(part.runtime()));
        IS_HOUSEKEEPING.set(command == name::RUN || command == name::RUN_PART);
        watches::begin_command(store.moment().index);
        Close
    });
    let reply = run(store)?;
    deliver(store).map(|()| reply)
}

/// Runs the triggers for the changes so far, unless a trigger is running.
#[inline]
pub(crate) fn deliver(store: &mut Store<'_>) -> Result<()> {
    match RUNTIME.get() {
        Some(runtime) if JOURNAL.with_borrow(Option::is_some) && !IS_DELIVERING.get() => (runtime.deliver)(store),
        Some(_) | None => Ok(()),
    }
}

#[inline]
pub(crate) fn report(store: &Store<'_>, report: Report<'_>) {
    if let Some(runtime) = RUNTIME.get() {
        (runtime.note)(store, report);
    }
}

pub(super) fn note(store: &Store<'_>, report: Report<'_>) {
    let database = store.context().database;
    match report {
        Report::Key { event, key } if watches::is_watched(&store.view(), key) || is_noted(database, key) => {
            note_key(store, event, key);
        }
        Report::Key { .. } => {}
        Report::Typed { name, key } => note_type(store, name, key),
        // An extension may say the same of its own tables.
        Report::AnyKey if store.scope().tables.is_extension() => {}
        Report::AnyKey => with(|journal| journal.databases.entry(database).or_default().is_swapped = true),
        Report::Flushed => with(|journal| {
            journal.databases.insert(database, DatabaseChange { is_flushed: true, is_swapped: false });
            journal.keys.retain(|(of_key, _), _| *of_key != database);
        }),
    }
}

#[inline]
fn is_noted(database: u32, key: &[u8]) -> bool {
    JOURNAL.with_borrow(|journal| journal.as_ref().is_some_and(|it| it.keys.contains_key(&(database, key.to_vec()))))
}

#[inline(never)]
fn note_type(store: &Store<'_>, name: &str, key: &[u8]) {
    let database = store.context().database;
    for watch in watches::current(&store.view()).of_type(database, name) {
        with(|journal| {
            let noted = &mut journal.change_of(database, key).of_types;
            if noted.iter().all(|it| (it.part.tables, it.trigger) != (watch.part.tables, watch.trigger)) {
                noted.push(watch.clone());
            }
        });
    }
}

#[inline(never)]
fn note_key(store: &Store<'_>, event: &str, key: &[u8]) {
    with(|journal| {
        let change = journal.change_of(store.context().database, key);
        change.is_rejectable |= EXPIRED_MS.get().is_none() && !IS_UNREJECTABLE.get();
        change.has_expired |= EXPIRED_MS.get().is_some();
        match EXPIRED_MS.get() {
            Some(expired_ms) => journal.is_late |= store.now_ms().saturating_sub(expired_ms) > PROMPT_MS,
            None if event.is_empty() && change.event.is_some() => {}
            None => change.event = Some(event.to_owned()),
        }
    });
}
