//! Finds a derived table for a command, and for a trigger in `on_change` that writes it itself.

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

/// A table in `derives` of a trigger in `on_change`. It exists once for each database, or for each
/// named watch. New code has a [`DerivedTable`](super::DerivedTable) instead, which cannot be misused.
///
/// Only the trigger may write to it, and any other write fails its command. The SDK empties it and
/// passes all matching keys to the trigger whenever it could differ from the keys.
pub struct Derived<T> {
    slot: Slot,
    table: PhantomData<fn() -> T>,
}

impl<T: Derivable> Derived<T> {
    #[doc(hidden)]
    pub const fn declared(layout: Layout, trigger: usize, position: u32) -> Derived<T> {
        Derived { slot: Slot::new(layout, trigger, position), table: PhantomData }
    }

    /// For the trigger: returns the table that belongs to a change. Panics in any other trigger.
    #[track_caller]
    pub fn of(&self, change: &Change<'_>) -> T {
        T::numbered(change.first_table + self.slot.position_in(change.trigger))
    }

    /// For a command: like [`DerivedTable::current`](super::DerivedTable::current).
    pub fn current(&self, store: &impl ReadAccess) -> Result<T> {
        self.slot.current(store).map(T::numbered)
    }

    /// Like [`Derived::current`], for a named watch of the selected database.
    pub fn current_of(&self, store: &impl ReadAccess, watch: impl AsRef<[u8]>) -> Result<T> {
        self.slot.current_of(store, watch.as_ref()).map(T::numbered)
    }
}

/// Where a derived table is declared.
pub(super) struct Slot {
    module: TableRange,
    /// The position of its trigger among those of the module.
    trigger: usize,
    /// Its position among the tables of the trigger.
    position: u32,
}

impl Slot {
    pub(super) const fn new(layout: Layout, trigger: usize, position: u32) -> Slot {
        Slot { module: TableRange::of(layout), trigger, position }
    }

    /// Its position among the tables of a trigger. Panics if it belongs to another one.
    #[track_caller]
    pub(super) fn position_in(&self, trigger: (TableRange, usize)) -> u32 {
        assert!(trigger == (self.module, self.trigger), "another trigger derives this table");
        self.position
    }

    /// The number of the table in the selected database, if it is up to date.
    pub(super) fn current(&self, store: &impl ReadAccess) -> Result<u32> {
        const NAMED: Error = Error::constant("ERR each named watch has such a table; get it with `current_of`");
        let watch = Watched::fixed(self.part()?, self.trigger, store.view().context().database);
        self.if_current(store, &*watch.ok_or(NAMED)?)
    }

    /// The same for a named watch.
    pub(super) fn current_of(&self, store: &impl ReadAccess, name: &[u8]) -> Result<u32> {
        let part = self.part()?;
        let watch = watches::find(&part.view(&store.view()), part, name).filter(|it| it.trigger == self.trigger);
        self.if_current(store, &*watch.ok_or_else(|| format!("ERR there is no watch '{}'", Error::quote(name)))?)
    }

    fn part(&self) -> Result<Part> {
        const MISSING: Error = Error::constant("ERR the engine lacks the module that derives this table");
        Part::all().find(|part| part.tables == self.module).ok_or(MISSING)
    }

    fn if_current(&self, store: &impl ReadAccess, watch: &Watched) -> Result<u32> {
        let (table, module) = (watch.declared().tables[self.position as usize].0, watch.part.name());
        if journal::is_ahead_of(watch) {
            let advice = "read it before writing keys, and not in a trigger";
            return Err(format!("ERR {table} of {module} lacks the writes of the running command; {advice}").into());
        }
        let view = watch.part.view(&store.view());
        let status = Status::of(&view, watch);
        if status.is_caught_up() {
            return Ok(status.first_table + self.position);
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
