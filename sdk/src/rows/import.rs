//! The command with which `outboard import` writes to declared tables.
//!
//! `HOUSEKEEPING-ROWS first table key value rest [table key value rest …]` writes stored records
//! to the base or the extension whose tables begin at the number `first`. The value of a record
//! comes in two parts, because a row can be longer than an argument. The reply has the position and
//! the error of each record that was refused; the others are written.
//!
//! The command bypasses the rules of the engine. So only the component has it: it is not among
//! [`Engine::commands`], where scripts and other commands would find it.

use super::{Counter, Row, Rows, decode};
use crate::args::parse_u64;
use crate::context::Context;
use crate::engine::{COMMANDS_MAX, Command, Engine, Handler, Layout, name_code};
use crate::error::{Error, Result};
use crate::extension::{Scope, TableRange};
use crate::reply::encode;
use crate::shape::ArgumentSpec;
use crate::store::{Moment, Store, Tables};
use crate::table::{Table, TableValue};

const COMMAND: &str = "HOUSEKEEPING-ROWS";

/// The command for the manifest. [`Part::apply`] runs it.
static LISTED: Command = Command {
    name: COMMAND,
    summary: "HOUSEKEEPING-ROWS first table key value rest [...] -- writes the rows of an import.",
    arguments: ArgumentSpec { min: 5, ..ArgumentSpec::OPTIONS },
    run: Handler::Write(|_, _| Err(NO_TABLE)),
    code: name_code(COMMAND.as_bytes()),
};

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

/// The command, if the manifest of this engine has it.
pub(crate) fn listed(engine: &Engine, part: Option<&'static Part>) -> Option<&'static Command> {
    (offered(part).is_some() && engine.commands.len() < COMMANDS_MAX).then_some(&LISTED)
}

/// Whether a buffer of the type `packed` begins with the name of the command.
#[inline]
pub(crate) fn is_called(command: &[u8]) -> bool {
    let rest = command.strip_prefix(&(COMMAND.len() as u32).to_le_bytes());
    rest.and_then(|rest| rest.get(..COMMAND.len())).is_some_and(|name| name.eq_ignore_ascii_case(COMMAND.as_bytes()))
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

    /// Runs the command. `words` begin with its name.
    pub(crate) fn apply(
        &self,
        engine: &Engine,
        tables: &mut dyn Tables,
        at: Moment,
        mut words: Vec<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        let [_, first, records @ ..] = &mut words[..] else { return Err(Error::wrong_count(COMMAND)) };
        let (records, []) = records.as_chunks_mut::<4>() else { return Err(Error::wrong_count(COMMAND)) };
        let part = self.find(parse_u64(first).ok_or(NO_TABLE)?)?;
        let scope = Scope { tables: TableRange::of(part.layout), ..Scope::default() };
        let mut run = |tables: &mut dyn Tables| {
            let (mut store, mut refused) = (Store::scoped(tables, at, Context::default(), scope), Vec::new());
            for (position, [table, key, value, rest]) in (0u64..).zip(&mut *records) {
                value.append(rest);
                let found = part.tables.iter().find(|(name, _)| name.as_bytes() == &table[..]).ok_or(NO_TABLE);
                if let Err(error) = found.and_then(|(_, write)| write(&mut store, key, std::mem::take(value))) {
                    refused.push((position, error.into_text()));
                }
            }
            Ok(encode(&refused))
        };
        match &engine.storage {
            None => run(tables),
            Some(storage) => storage.run(tables, run),
        }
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
