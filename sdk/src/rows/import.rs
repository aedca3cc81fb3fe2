//! Writes the rows of `outboard import` to declared tables, for the interface `row-import`.
//!
//! This bypasses the rules of the engine. So it is no command, which scripts and other commands
//! would find.

use super::{Counter, Row, Rows, decode};
use crate::bindings::exports::outboard::engine::row_import::{self, RefusedRow};
use crate::context::Context;
use crate::engine::{Engine, Layout};
use crate::error::{Error, Result};
use crate::extension::{Scope, TableRange};
use crate::store::{Moment, Store, Tables};
use crate::table::{Table, TableValue};

const OTHER_TYPE: Error = Error::constant("ERR the stored bytes do not have the type of the table");
const NO_TABLE: Error = Error::constant("ERR the engine does not declare this table");
const CACHES: Error = Error::constant(
    "ERR the engine declares `caches`, which would not see imported rows; import into a version without them",
);

/// Writes a record, given as its key and its value, to one table.
pub type Write = fn(&mut Store<'_>, &[u8], Vec<u8>) -> Result<()>;

/// The declared tables of a base or of an extension.
pub struct Part {
    /// The layout of the engine, including that of its base.
    pub layout: Layout,
    /// Whether it declares `caches` itself.
    pub caches: bool,
    /// Each table by its name.
    pub tables: &'static [(&'static str, Write)],
    /// The engine that it extends.
    pub base: Option<&'static Part>,
}

/// The tables of an engine, if it declares any.
pub(crate) const fn offered(part: Option<&'static Part>) -> Option<&'static Part> {
    if matches!(part, Some(part) if part.has_tables()) { part } else { None }
}

impl Part {
    /// Whether it or one of its bases declares a table.
    const fn has_tables(&self) -> bool {
        !self.tables.is_empty() || matches!(self.base, Some(base) if base.has_tables())
    }

    /// Finds the part whose tables begin at this number.
    fn find(&self, first: u64) -> Result<&Part> {
        match self.base {
            // An extension may also cache the records of its base.
            _ if self.caches => Err(CACHES),
            _ if u64::from(TableRange::of(self.layout).stored(0)) == first => Ok(self),
            base => base.ok_or(NO_TABLE)?.find(first),
        }
    }

    /// Writes rows to the part whose tables begin at `first`, and returns those that it refuses.
    pub(crate) fn write(
        &self,
        engine: &Engine,
        tables: &mut dyn Tables,
        at: Moment,
        first: u32,
        rows: Vec<row_import::Row>,
    ) -> Result<Vec<RefusedRow>> {
        let part = self.find(first.into())?;
        let scope = Scope { tables: TableRange::of(part.layout), ..Scope::default() };
        let mut refused = Vec::new();
        let run = |tables: &mut dyn Tables| {
            let mut store = Store::scoped(tables, at, Context::default(), scope);
            for (position, row) in (0..).zip(rows) {
                let found = part.tables.iter().find(|(name, _)| *name == row.table).ok_or(NO_TABLE);
                if let Err(error) = found.and_then(|(_, write)| write(&mut store, &row.key, row.value)) {
                    refused.push(RefusedRow { position, reason: error.into_text() });
                }
            }
            crate::triggers::on_imported_rows(&mut store);
            Ok(Vec::new())
        };
        match &engine.storage {
            None => run(tables),
            Some(storage) => storage.run(tables, run),
        }?;
        Ok(refused)
    }
}

/// A type of table that takes stored records.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a type of table",
    label = "expected `Rows<YourStruct>`, `Counter` or `Table<T>`"
)]
pub trait Import {
    /// Writes a record if it has the type of the table. After an error, nothing has changed.
    fn import(&self, store: &mut Store<'_>, key: &[u8], value: Vec<u8>) -> Result<()>;
}

impl<R: Row> Import for Rows<R> {
    fn import(&self, store: &mut Store<'_>, key: &[u8], value: Vec<u8>) -> Result<()> {
        self.put(store, &decode(key, &value).ok_or(OTHER_TYPE)?)
    }
}

impl Import for Counter {
    /// Never lowers the counter, which would hand out an id twice.
    fn import(&self, store: &mut Store<'_>, key: &[u8], value: Vec<u8>) -> Result<()> {
        let last = value.strip_prefix(&Counter::HASH.to_le_bytes()).and_then(|last| last.try_into().ok());
        if u64::from_le_bytes(last.filter(|_| key.is_empty()).ok_or(OTHER_TYPE)?) > self.last(store) {
            store.put(self.number, key, &value);
        }
        Ok(())
    }
}

impl<T: TableValue> Import for Table<T> {
    fn import(&self, store: &mut Store<'_>, key: &[u8], value: Vec<u8>) -> Result<()> {
        self.put(store, key, &T::unpack(value).ok_or(OTHER_TYPE)?);
        Ok(())
    }
}
