//! The tables that a trigger derives from keys, as commands and the trigger get them.

use std::marker::PhantomData;

use super::definition::Part;
use super::watches::{self, Watched};
use super::{Change, Status, journal};
use crate::engine::Layout;
use crate::error::{Error, Result};
use crate::extension::TableRange;
use crate::rows::{Counter, Row, Rows, type_hash};
use crate::store::ReadAccess;
use crate::table::{Table, TableValue};

/// How long a read waits for a rebuild, in milliseconds. Clients often give up after 5 seconds.
const WAIT_MS: u64 = 4_000;

/// A table in `derives` of a trigger. It exists once for each database, or for each named watch.
///
/// Only the trigger may write to it. The SDK empties it and passes all matching keys to the trigger
/// whenever it could differ from the keys.
pub struct Derived<T> {
    module: TableRange,
    /// The position of its trigger in `on_change`.
    trigger: usize,
    /// Its position among the tables of the trigger.
    position: u32,
    table: PhantomData<fn() -> T>,
}

impl<T: Derivable> Derived<T> {
    #[doc(hidden)]
    pub const fn declared(layout: Layout, trigger: usize, position: u32) -> Derived<T> {
        Derived { module: TableRange::of(layout), trigger, position, table: PhantomData }
    }

    /// For the trigger: returns the table that belongs to a change. Panics in any other trigger.
    #[track_caller]
    pub fn of(&self, change: &Change<'_>) -> T {
        assert!(change.trigger == (self.module, self.trigger), "another trigger derives this table");
        T::numbered(change.first_table + self.position)
    }

    /// For a command: returns the table of the selected database, if it is up to date.
    ///
    /// During a rebuild, the error is `TRYAGAIN`. If a command with `read, waits` returns that error,
    /// its client first waits up to 4 seconds for the rebuild.
    ///
    /// Triggers run after a command, so this fails once the command has written a watched key. It
    /// also fails inside a trigger.
    pub fn current(&self, store: &impl ReadAccess) -> Result<T> {
        const NAMED: Error = Error::constant("ERR each named watch has such a table; get it with `current_of`");
        let watch = Watched::fixed(self.part()?, self.trigger, store.view().context().database);
        self.if_current(store, &*watch.ok_or(NAMED)?)
    }

    /// Like [`Derived::current`], for a named watch of the selected database.
    pub fn current_of(&self, store: &impl ReadAccess, watch: impl AsRef<[u8]>) -> Result<T> {
        let (part, name) = (self.part()?, watch.as_ref());
        let watch = watches::find(&part.view(&store.view()), part, name).filter(|it| it.trigger == self.trigger);
        self.if_current(store, &*watch.ok_or_else(|| format!("ERR there is no watch '{}'", Error::quote(name)))?)
    }

    fn part(&self) -> Result<Part> {
        const MISSING: Error = Error::constant("ERR the engine lacks the module that derives this table");
        Part::all().find(|part| part.tables == self.module).ok_or(MISSING)
    }

    fn if_current(&self, store: &impl ReadAccess, watch: &Watched) -> Result<T> {
        let (table, module) = (watch.declared().tables[self.position as usize].0, watch.part.name());
        if journal::is_ahead_of(watch) {
            let advice = "read it before writing keys, and not in a trigger";
            return Err(format!("ERR {table} of {module} lacks the writes of the running command; {advice}").into());
        }
        let view = watch.part.view(&store.view());
        let status = Status::of(&view, watch);
        if status.is_caught_up() {
            return Ok(T::numbered(status.first_table + self.position));
        }
        if let Some(reason) = status.error.as_ref().filter(|_| !status.is_catching_up()) {
            let (count, keys) = (status.failed, if status.failed == 1 { "key" } else { "keys" });
            return Err(format!("ERR {table} of {module} is wrong for {count} {keys}: {reason}").into());
        }
        view.scope().trace.inspect(|trace| trace.rebuild.set(Some(Box::new(status.wait(WAIT_MS)))));
        Err(format!("TRYAGAIN {table} of {module} is catching up with the keys; see `outboard trigger list`").into())
    }
}

/// The types that a derived table can have: [`Table`], [`Rows`] and [`Counter`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a type of table",
    label = "expected `Rows<YourStruct>`, `Counter` or `Table<T>`"
)]
pub trait Derivable {
    /// Changes with the type of the records.
    #[doc(hidden)]
    const HASH: u64;

    #[doc(hidden)]
    fn numbered(number: u32) -> Self;
}

impl<T: TableValue> Derivable for Table<T> {
    const HASH: u64 = type_hash(T::DESCRIBED_AS, &[]);

    fn numbered(number: u32) -> Table<T> {
        Table::declared(number)
    }
}

impl<R: Row> Derivable for Rows<R> {
    const HASH: u64 = R::SCHEMA.hash as u64;

    fn numbered(number: u32) -> Rows<R> {
        Rows { number, rows: PhantomData }
    }
}

impl Derivable for Counter {
    const HASH: u64 = type_hash("counter", &[]);

    fn numbered(number: u32) -> Counter {
        Counter::declared(number)
    }
}
