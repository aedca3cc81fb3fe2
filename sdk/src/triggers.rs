//! Triggers: functions of an extension that run when keys of its base change.
//!
//! `engine!` and `module!` list them in three fields:
//!
//! ```text
//! derives: {
//!     count_user: { keys: ["user:*", "admin:*"], tables: { TOTALS: Sums<String> } },
//!     index_labels: { key_type: SERIES, tables: { LABELS: Rows<Label> } },
//! },
//! on_write: { "order:*" => validate },
//! on_change: {
//!     reindex: { keys: watches, derives: 2_000..3_024 },
//! },
//! ```
//!
//! - A function in `derives` has the type [`Derive`]. It lists the rows, amounts and timers that one key
//!   contributes, and the SDK keeps each [`DerivedTable`] up to date.
//! - A function in `on_write` has the type [`Trigger`]. It gets each change of a key, and may do anything.
//! - A function in `on_change` has that type too. It also gets the keys that exist, and manages its data
//!   itself. `host/docs/reference/trigger-rules.md` has its rules.
//!
//! The patterns of a function, or its type of keys, are a *fixed watch* in every database. `watches`
//! stands for the *named watches*, which commands [`add`] and [`remove`]. A trigger runs after the
//! command, in the same transaction, once for each watch and changed key. An `Err` rejects the command.
//!
//! Invariant: a derived table equals a rebuild from the keys, or says that it is behind.
//!
//! Keys that existed before the watch, or that changed while the extension was not installed, are
//! *caught up* in the background. [`status`] tells whether that is complete.
//! `host/docs/engines/triggers.md` has an example.
//!
//! # For the author of a base
//!
//! A base declares `reports_keys: true` and reports each change with [`Store::notify`]. It calls
//! [`expiring`] and [`flushed`], so that triggers can tell these from other changes. For the
//! catch-up it has either a command `SCAN` like that of Redis, or the field `key_table` in `engine!`:
//! a function from the number of a database to the table that has one record under each key.
//! A base with key types needs that field, and also calls [`changed_with_type`].

mod blocks;
pub(crate) mod bound;
mod call;
mod catch_up;
mod check;
mod compare;
#[doc(hidden)]
pub mod definition;
mod deliver;
mod derive;
mod derived;
pub(crate) mod guard;
pub(crate) mod journal;
mod keys;
mod observed;
mod pace;
mod stored;
mod tables;
pub(crate) mod watches;

use std::rc::Rc;

use crate::error::{Error, Result};
use crate::extension::TableRange;
use crate::store::{ReadAccess, Store, View};
use crate::waiting::Wait;
use definition::Part;
use journal::Report;
use stored::{Check, Progress, Queue, Stage};
use watches::Watched;

pub use derive::{Derive, KeyView, Output};
pub use derived::{Derivable, Derived};
pub(crate) use stored::TABLE;
pub use tables::{Contributed, DerivedTable, ReadOnlyRows, Sum, Sums};

/// A function in `on_write` or `on_change`. Its store has the tables of the extension and the database
/// of the change. The key patterns of the user who has caused the change do not limit it.
pub type Trigger = fn(&mut Store<'_>, &Change<'_>) -> Result<()>;

/// What a trigger is called for.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
#[non_exhaustive]
pub struct Change<'a> {
    /// The name of the watch that matches. For a fixed watch, it is the pattern or the name of the type.
    pub watch: &'a [u8],
    /// The database of the watch and of the key.
    pub database: u32,
    /// The key; empty unless the event [is about a key](Event::is_about_key).
    pub key: &'a [u8],
    /// What has happened.
    pub event: Event<'a>,
    /// The module of the trigger, and its position among the triggers of that module.
    trigger: (TableRange, usize),
    /// The number of the watch's first derived table.
    first_table: u32,
}

/// What has happened to a key, or to all keys of a watch.
///
/// After `Reset`, `Swapped` and `Flushed`, a trigger forgets what it knows about the watch in this
/// database. That should take constant time, for example by starting a new generation of records.
/// A trigger with [`Derived`] tables never gets these events, because the SDK empties its tables. One
/// in `on_write` gets only `Changed` and `Expired`.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Event<'a> {
    /// A command has changed or removed the key. This is the last event that it has reported for
    /// the key, such as `hset` or `del`. It is empty if the change has no name.
    Changed(&'a str),
    /// The key, or some fields of its hash, have been removed because they have expired.
    Expired,
    /// The catch-up has found the key. It may have expired or been removed since.
    Existing,
    /// The watch is new, or has missed changes. `Existing` follows for each matching key.
    Reset,
    /// The database has got the keys of another one. `Existing` follows for each matching key.
    Swapped,
    /// All keys of the database have been removed.
    Flushed,
}

impl Event<'_> {
    /// Whether the event is about one key, and not about the whole watch.
    pub fn is_about_key(self) -> bool {
        matches!(self, Event::Changed(_) | Event::Expired | Event::Existing)
    }
}

/// A named watch, for [`add`].
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Watch {
    name: Vec<u8>,
    prefixes: Vec<Vec<u8>>,
    settings: Vec<u8>,
    has_existing: bool,
}

impl Watch {
    /// A watch of the keys that begin with one of these prefixes. The empty prefix matches all keys.
    pub fn new<P: AsRef<[u8]>>(name: impl AsRef<[u8]>, prefixes: impl IntoIterator<Item = P>) -> Watch {
        let prefixes = prefixes.into_iter().map(|prefix| prefix.as_ref().to_vec()).collect();
        Watch { name: name.as_ref().to_vec(), prefixes, settings: Vec::new(), has_existing: true }
    }

    /// Gives the watch up to 64 KiB that tell its function what to derive: see [`KeyView::settings`].
    pub fn with_settings(self, settings: impl Into<Vec<u8>>) -> Watch {
        Watch { settings: settings.into(), ..self }
    }

    /// Lets the watch begin without [`Event::Reset`] and without the keys that exist. A later
    /// catch-up has all keys nevertheless, and so does the first one of a function in `derives`.
    pub fn without_existing(self) -> Watch {
        Watch { has_existing: false, ..self }
    }
}

/// Adds a watch to the selected database, or replaces the one with its name and starts again.
///
/// Its catch-up begins right after the command, in the same transaction, and is complete then if
/// few keys match. Fails unless a trigger has `watches`, and beyond 1,024 watches or 512 KiB of
/// names and prefixes.
pub fn add(store: &mut Store<'_>, watch: Watch) -> Result<()> {
    const UNDECLARED: Error = Error::constant("ERR only an extension that has a trigger for `watches` can add a watch");
    let part = Part::of(store.scope()).filter(|part| part.named().is_some()).ok_or(UNDECLARED)?;
    let has_existing = watch.has_existing;
    let added = watches::add(store, part, watch)?;
    let mut progress = Progress::begin(store, &added, Stage::Reset);
    if !has_existing && !added.declared().is_function() {
        (progress.stage, progress.check) = (Stage::Done, Check::Never);
        progress.save(store, &added);
    }
    journal::with(|journal| journal.added.push(added));
    Ok(())
}

/// Passes the keys of a named watch of the selected database to its trigger again, as
/// [`Event::Existing`] and without [`Event::Reset`]. So the trigger keeps what it knows, and can add to
/// it. Meanwhile the watch [is scanning](Status::is_only_scanning). Returns false if there is no such watch.
pub fn rescan(store: &mut Store<'_>, name: impl AsRef<[u8]>) -> bool {
    let Some(part) = Part::of(store.scope()) else { return false };
    let database = store.context().database;
    let watches = watches::current(&store.view());
    let is_named = |it: &&Rc<Watched>| {
        (it.part.tables, it.database, &it.name[..]) == (part.tables, database, name.as_ref())
            && !it.declared().is_fixed()
    };
    let Some(watch) = watches.all.iter().find(is_named) else { return false };
    let mut progress = Progress::load(&store.view(), watch).expect("a named watch has a progress");
    if progress.stage != Stage::Reset && !watch.declared().gets_only_writes() {
        progress.stage = Stage::Scan;
        progress.cursor.clear();
        progress.scanned = 0;
        progress.save(store, watch);
    }
    journal::with(|journal| journal.added.push(watch.clone()));
    true
}

/// Starts the watches of all other extensions again that may match keys of the selected database with
/// these prefixes.
pub(crate) fn restart_others(store: &mut Store<'_>, prefixes: &[Vec<u8>]) {
    let (own_tables, database) = (store.scope().tables, store.context().database);
    for watch in &watches::current(&store.view()).all {
        let is_other = watch.part.tables != own_tables && watch.database == database;
        if is_other && watch.overlaps(prefixes) && !watch.declared().gets_only_writes() {
            watch.enter(store, |store| Progress::begin(store, watch, Stage::Reset));
            journal::with(|journal| journal.added.push(watch.clone()));
        }
    }
}

/// Removes a named watch of the selected database, without an event. Returns false if there is none.
pub fn remove(store: &mut Store<'_>, name: impl AsRef<[u8]>) -> bool {
    let removed = Part::of(store.scope()).and_then(|part| watches::remove(store, part, name.as_ref()));
    removed.inspect(|watch| Progress::remove(store, watch)).is_some()
}

/// Returns how far a watch of the selected database is, or `None` if there is none. A fixed watch
/// goes by any of its patterns.
pub fn status(store: &impl ReadAccess, name: impl AsRef<[u8]>) -> Option<Status> {
    let view = store.view();
    watches::find(&view, Part::of(view.scope())?, name.as_ref()).map(|watch| Status::of(&view, &watch))
}

/// Returns the [settings](Watch::with_settings) of a named watch of the selected database, or `None` if
/// there is no such watch.
pub fn settings(store: &impl ReadAccess, name: impl AsRef<[u8]>) -> Option<Vec<u8>> {
    let view = store.view();
    watches::find(&view, Part::of(view.scope())?, name.as_ref()).map(|watch| watches::settings(&view, &watch))
}

/// Whether the SDK keeps tables for a trigger of the running engine.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn has_derived_tables() -> bool {
    Part::all().flat_map(Part::declared).any(definition::Declared::has_block)
}

/// An import has written to the tables of the store's extension. Triggers that place their own tables
/// may have derived those rows from other keys, so they start again.
pub(crate) fn on_imported_rows(store: &mut Store<'_>) {
    let all = Part::of(store.scope()).map(Part::declared).unwrap_or_default();
    for declared in all.iter().filter(|it| it.is_short() || !it.own_tables.is_empty()) {
        store.delete(TABLE, declared.visit_key().as_bytes());
    }
}

/// How far a watch is: see [`status`].
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Status {
    /// The number of keys that the latest catch-up has looked at.
    pub scanned: u64,
    /// The number of calls of the trigger that have failed in the background, and will be repeated.
    pub failed: u64,
    /// Why the last of them has failed.
    pub error: Option<String>,
    is_catching_up: bool,
    is_only_scanning: bool,
    /// The number of keys in the database.
    keys: u64,
    signal: Vec<u8>,
    /// The number of the watch's first derived table.
    first_table: u32,
}

impl Status {
    fn of(view: &View<'_>, watch: &Watched) -> Status {
        let progress = Progress::load(view, watch).filter(|it| it.is_current(view, watch)).unwrap_or_default();
        let failed = progress.queued(Queue::Failed) + u64::from(progress.has_failed_reset());
        let is_catching_up = progress.is_catching_up() || check::has_inherited_failures(view, watch, &progress);
        let is_only_scanning = progress.stage == Stage::Scan && progress.queued(Queue::Waiting) + failed == 0;
        Status {
            is_only_scanning,
            scanned: progress.scanned,
            failed,
            error: (failed > 0).then_some(progress.error),
            is_catching_up,
            keys: if is_catching_up { watch.part.count_keys(view) } else { 0 },
            signal: watch.signal(),
            first_table: progress.block.0,
        }
    }

    /// Whether the trigger has seen all changes. Keys and fields that have expired do not count:
    /// they are gone for readers at once, but [`Event::Expired`] follows up to a few seconds later.
    pub fn is_caught_up(&self) -> bool {
        !self.is_catching_up && self.failed == 0
    }

    /// Whether the watch is behind and waiting helps. If it is behind only because of
    /// [failures](Status::failed), this is false.
    pub fn is_catching_up(&self) -> bool {
        self.is_catching_up
    }

    /// Whether the trigger has seen all changes, and lacks only the rest of a scan of the keys: that of
    /// [`rescan`], or the one after [`Event::Reset`] or [`Event::Swapped`].
    pub fn is_only_scanning(&self) -> bool {
        self.is_only_scanning
    }

    /// The part of the catch-up that is done, from 0 to 1. It is too low if only some keys of the
    /// database match.
    pub fn fraction(&self) -> f64 {
        if self.is_catching_up { (self.scanned as f64 / self.keys.max(1) as f64).min(0.99) } else { 1.0 }
    }

    /// Lets a client wait until the catch-up ends or the watch is removed, for `store.wait`.
    pub fn wait(&self, timeout_ms: u64) -> Wait {
        Wait::on([&self.signal], timeout_ms)
    }
}

/// For a base: whether a trigger or a catch-up is running. They work for all users, so the limits
/// of the current one must not apply.
pub fn is_running() -> bool {
    journal::IS_DELIVERING.get()
}

/// For a base: runs a function that removes data which has expired at `expired_ms`. Its reports
/// become [`Event::Expired`], for which no trigger can reject the running command.
pub fn expiring<T>(expired_ms: u64, remove: impl FnOnce() -> T) -> T {
    let outer = journal::EXPIRED_MS.replace(Some(expired_ms));
    let result = remove();
    journal::EXPIRED_MS.set(outer);
    result
}

/// For a base: runs a function that changes keys for the cluster, and not for a client. No trigger
/// can reject these changes: a call that fails is repeated in the background.
pub fn unrejectable<T>(change: impl FnOnce() -> T) -> T {
    let outer = journal::IS_UNREJECTABLE.replace(true);
    let result = change();
    journal::IS_UNREJECTABLE.set(outer);
    result
}

/// For a base: reports that the selected database has been flushed, even if it had no keys. It
/// follows [`Store::notify_all`], which otherwise becomes [`Event::Swapped`].
pub fn flushed(store: &mut Store<'_>) {
    journal::report(store, Report::Flushed);
}

/// For a base: reports a change of a key to the triggers of the type that it has or had, before the
/// event of the change. `name` is the stored name of the type.
pub fn changed_with_type(store: &mut Store<'_>, key: &[u8], name: &str) {
    journal::report(store, Report::Typed { name, key });
}

/// For a base: whether a function of `derives` with a `key_type` is running. It must not see what
/// can change without [`changed_with_type`].
pub fn derives_from_type() -> bool {
    is_running() && guard::derives_from_type()
}

/// For a base: reports a change of a key to triggers only, if clients get no event for it.
#[inline]
pub fn changed(store: &mut Store<'_>, key: &[u8]) {
    journal::report(store, Report::Key { event: "", key });
}
