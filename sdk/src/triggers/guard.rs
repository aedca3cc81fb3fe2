//! Notices what would let a derived table differ from a rebuild, as far as types cannot forbid it.
//!
//! - Derived rows must follow from the changed key alone, because no other change reaches the trigger.
//! - A rebuild must change nothing but the derived tables, because it empties only those.
//! - Nothing but its trigger may write a derived table, because a rebuild would erase that.
//!
//! The guard is no part of a store, because commands of the base create stores of their own.

use std::cell::RefCell;

use super::blocks;
use super::definition::Part;
use super::journal;
use super::observed::{self, Record};
use super::watches::Watched;
use crate::engine::Command;
use crate::error::Error;
use crate::extension::{DERIVED_TABLES, Owner, keys};
use crate::rows::INDEX_TABLES;
use crate::store::Store;

/// Number of bytes of a key that a message quotes.
const QUOTED_BYTES: usize = 60;

/// Why a call of a trigger has failed.
pub(super) enum Fault {
    /// The function has rejected the key.
    Rejected(Error),
    /// The function has broken a rule.
    Broken(Error),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        Fault::Rejected(error)
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Error {
        let (Fault::Rejected(error) | Fault::Broken(error)) = fault;
        error
    }
}

/// What a function has done beyond its key and its derived tables.
#[derive(Default)]
pub(super) struct Seen {
    /// The first thing that it has read there.
    read: Option<String>,
    /// Whether it has written a derived table after that.
    has_derived_since: bool,
    /// The table and the key of each record that it has written there.
    written: Vec<(u32, Vec<u8>)>,
}

/// What the running function is doing through the base.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
enum Activity {
    Own,
    /// A command writes, and reads whatever it needs for that.
    Writing,
    /// The base removes data that has expired.
    Tidying,
}

/// The call that is running.
struct Guard {
    part: Part,
    database: u32,
    key: Vec<u8>,
    first_table: u32,
    /// Whether the watch is that of a type.
    has_type: bool,
    /// The table that describes the named watches, which the function may read.
    definitions: Option<u32>,
    activity: Activity,
    seen: Seen,
}

thread_local! {
    static GUARD: RefCell<Option<Guard>> = const { RefCell::new(None) };
}

/// Runs the function of a watch for a key, with the block that begins at this number.
pub(super) fn run<T>(
    store: &mut Store<'_>,
    (watch, key): (&Watched, &[u8]),
    first_table: u32,
    function: impl FnOnce(&mut Store<'_>) -> T,
) -> (T, Seen) {
    let Watched { part, database, .. } = *watch;
    let definitions = watch.declared().definitions.map(|(_, number)| part.tables.stored(number));
    let (key, activity, seen) = (key.to_vec(), Activity::Own, Seen::default());
    let has_type = watch.declared().key_type.is_some();
    GUARD.set(Some(Guard { part, database, key, first_table, has_type, definitions, activity, seen }));
    let result = observed::guarded(store, function);
    (result, GUARD.take().expect("no trigger runs within the function of another").seen)
}

/// Whether the running function derives tables from the keys of a type.
pub(super) fn derives_from_type() -> bool {
    GUARD.with_borrow(|guard| guard.as_ref().is_some_and(|guard| guard.has_type))
}

/// Ends a call that has panicked in a native test.
#[cfg(not(target_family = "wasm"))]
pub(super) fn reset() {
    GUARD.take();
}

fn with(change: impl FnOnce(&mut Guard)) {
    GUARD.with_borrow_mut(|guard| guard.as_mut().map(change));
}

fn during<T>(activity: Activity, run: impl FnOnce() -> T) -> T {
    let mut outer = Activity::Own;
    with(|guard| {
        outer = guard.activity;
        guard.activity = outer.max(activity);
    });
    let result = run();
    with(|guard| guard.activity = outer);
    result
}

/// Runs a function of the base that removes expired data.
#[inline]
pub(crate) fn tidying<T>(remove: impl FnOnce() -> T) -> T {
    if super::is_running() { during(Activity::Tidying, remove) } else { remove() }
}

/// Runs a command that an extension calls with these words.
#[inline]
pub(crate) fn calling<T>(command: &Command, words: Vec<Vec<u8>>, run: impl FnOnce(Vec<Vec<u8>>) -> T) -> T {
    if !super::is_running() {
        return run(words);
    }
    if command.writes() {
        return during(Activity::Writing, || run(words));
    }
    with(|guard| guard.on_reading_command(command, &words));
    run(words)
}

/// `key` is `None` for a read of any keys.
pub(super) fn on_read(table: u32, key: Option<&[u8]>) {
    with(|guard| {
        if guard.activity == Activity::Own && guard.seen.read.is_none() {
            guard.seen.read = guard.outside(table, key);
        }
    });
}

/// A rebuild has no caller.
pub(crate) fn on_caller() {
    with(|guard| {
        guard.seen.read.get_or_insert_with(|| "the caller".to_owned());
    });
}

pub(super) fn on_write(table: u32, key: &[u8]) {
    with(|guard| {
        if blocks::contains(guard.first_table, table) {
            guard.seen.has_derived_since |= guard.seen.read.is_some();
        } else if guard.activity != Activity::Tidying && Owner::of(table) != Owner::Sdk {
            guard.seen.written.push((table, key.to_vec()));
        }
    });
}

/// Fails the running command if code of an extension writes a derived table outside of its trigger.
#[inline]
pub(crate) fn on_own_write(table: u32) {
    if DERIVED_TABLES.contains(&table) {
        on_derived_write(table);
    }
}

#[inline(never)]
fn on_derived_write(table: u32) {
    const FOREIGN: Error = Error::constant(
        "ERR only its trigger may write a derived table, because a rebuild would erase anything else; write a key \
         from which the trigger derives this, or a table in `tables`",
    );
    let is_own = GUARD.with_borrow(|guard| guard.as_ref().is_some_and(|it| blocks::contains(it.first_table, table)));
    if !is_own && journal::is_open() {
        journal::with(|journal| journal.refusal = Some(FOREIGN));
    }
}

/// Names a key in a message.
pub(super) fn quoted(key: &[u8]) -> String {
    let text = Error::quote(&key[..key.len().min(QUOTED_BYTES)]);
    format!("'{}'", text.replace(char::is_control, " "))
}

impl Guard {
    /// Describes a record unless the function may depend on it.
    fn outside(&self, table: u32, key: Option<&[u8]>) -> Option<String> {
        match Owner::of(table) {
            Owner::Sdk => (table == crate::settings::TABLE).then(|| "a setting".to_owned()),
            Owner::Extension if self.definitions.is_some_and(|it| [it, it + INDEX_TABLES].contains(&table)) => None,
            Owner::Extension => Some("a table that is not derived".to_owned()),
            // Whatever else the base has for a key, it finds that through the record of the key.
            Owner::Base => match (self.part.database_of_keys(table)?, key) {
                (_, None) => Some("other keys".to_owned()),
                (database, Some(key)) if database != self.database => {
                    Some(format!("the key {} of database {database}", quoted(key)))
                }
                (_, Some(key)) => (key != self.key).then(|| format!("the key {}", quoted(key))),
            },
        }
    }

    /// If the base does not tell which table has its keys, the arguments of its commands have to do.
    fn on_reading_command(&mut self, command: &Command, words: &[Vec<u8>]) {
        if self.part.key_table(self.database).is_some() || self.activity != Activity::Own || self.seen.read.is_some() {
            return;
        }
        let keys = keys(command.arguments.keys, &words[1..]);
        self.seen.read = match keys.iter().find(|key| **key != self.key) {
            Some(other) => Some(format!("the key {}", quoted(other))),
            None => keys.is_empty().then(|| "other keys".to_owned()),
        };
    }
}

impl Seen {
    pub(super) fn has_written_outside(&self) -> bool {
        !self.written.is_empty()
    }

    /// Fails if the function has read anything but its key.
    pub(super) fn refuse_outside_reads(&self, watch: &Watched) -> Result<(), Fault> {
        let Some(read) = &self.read else { return Ok(()) };
        let advice = "derive rows from each key alone, and combine them in the command that reads";
        Err(broken(watch, &format!("reads {read}, so its rows would become stale; {advice}")))
    }

    /// Fails if the function has written a derived table after it has read anything but its key.
    pub(super) fn refuse_derived_from_outside(&self, watch: &Watched) -> Result<(), Fault> {
        if self.has_derived_since { self.refuse_outside_reads(watch) } else { Ok(()) }
    }

    /// Fails if a call as in a rebuild has made these changes, and one of them is outside.
    pub(super) fn refuse_repeated_effects(&self, watch: &Watched, changes: &[Record]) -> Result<(), Fault> {
        let is_written = |(table, key, _): &&Record| self.written.iter().any(|it| (it.0, &it.1) == (*table, key));
        let outside: Vec<&Record> = changes.iter().filter(is_written).collect();
        let Some((table, ..)) = outside.first() else { return Ok(()) };
        let what = match outside.iter().find(|(table, ..)| watch.part.database_of_keys(*table).is_some()) {
            Some((_, key, _)) => format!("the key {}", quoted(key)),
            None if Owner::of(*table) == Owner::Extension => "a table that is not derived".to_owned(),
            None => "a key".to_owned(),
        };
        let advice = "keep a total in a derived table, and move other effects to `on_write`";
        Err(broken(watch, &format!("would change {what} again in every rebuild; {advice}")))
    }
}

fn broken(watch: &Watched, what: &str) -> Fault {
    Fault::Broken(format!("ERR the trigger {} of {} {what}", watch.declared().name, watch.part.name()).into())
}
