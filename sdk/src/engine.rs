//! An engine as data: its commands, and how to run one.
//!
//! The component (`guest.rs`) and native tests (`testing.rs`) use the same [`Engine`]. This module
//! does not know where the tables are stored.

use crate::args::Args;
use crate::conversion::Conversion;
use crate::error::{Error, Result};
use crate::shape::ArgumentSpec;
use crate::storage::Storage;
use crate::store::{Moment, ReadTables, Store, Tables, View};
use std::fmt;

pub use crate::conversion::Record;
#[allow(deprecated, reason = "for programs of release cf07655")]
pub use crate::deprecated::{IsCommand, Migrate, Run, SCHEMA};

/// The definition of an engine, created by `engine!`.
pub struct Engine {
    /// Name: 1 to 64 lowercase letters, digits and dashes.
    pub name: &'static str,
    /// Version, for users.
    pub version: &'static str,
    /// The layout of the records that the engine writes.
    pub layout: Layout,
    /// Other layouts that the engine can use as they are.
    pub reads: &'static [Layout],
    /// Conversions from and to other layouts.
    pub conversions: &'static [Conversion],
    /// Whether the engine keeps data in its own memory between commands.
    pub caches: bool,
    /// All commands.
    pub commands: &'static [Command],
    /// Fills caches when an instance starts.
    pub open: Option<Open>,
    /// Keeps the records of the commands, if they are not records of the node's tables.
    pub storage: Option<Storage>,
}

/// The layout of an engine's tables: which tables there are, and the meaning of their keys and
/// values. Two engines can use the same tables only if both know the layout.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Layout {
    /// A name that no unrelated engine uses: 1 to 64 lowercase letters, digits and dashes.
    pub name: &'static str,
    /// Changes whenever existing records would be misread.
    pub number: u32,
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.name, self.number)
    }
}

/// A function that fills an engine's caches from the tables.
pub type Open = fn(&View<'_>);

/// A command, created by `#[command]` from a function.
pub struct Command {
    /// Name in capitals.
    pub name: &'static str,
    /// Help text for users: the first paragraph of the function's doc comment.
    pub summary: &'static str,
    /// The number of arguments, and which of them are keys.
    pub arguments: ArgumentSpec,
    /// The function that runs the command.
    pub run: Handler,
    /// [`name_code`] of the name. A lookup compares it before it compares names.
    pub code: u64,
}

/// The function of a command. A write receives a [`Store`], a read a [`View`].
#[derive(Copy, Clone)]
pub enum Handler {
    /// A command that writes. It goes through the log.
    Write(fn(&mut Store<'_>, Args) -> Result<Vec<u8>>),
    /// A command that only reads. It runs on a view of the tables.
    Read(fn(&View<'_>, Args) -> Result<Vec<u8>>),
}

/// The type that `#[command]` generates beside a function, so that `engine!` can collect the
/// commands.
pub trait CommandDefinition {
    /// The command.
    const COMMAND: Command;
}

/// Limits of the host, which rejects engines with longer names or more commands.
const NAME_BYTES_MAX: usize = 64;
const COMMANDS_MAX: usize = 1024;

impl Engine {
    /// Checks at compile time what the host would otherwise reject when the engine is pushed.
    pub const fn checked(self) -> Engine {
        assert!(is_engine_name(self.name), "an engine's name is 1 to 64 lowercase letters, digits and dashes");
        assert!(is_engine_name(self.layout.name), "a layout's name is 1 to 64 lowercase letters, digits and dashes");
        assert!(self.commands.len() <= COMMANDS_MAX, "an engine has at most 1,024 commands");
        let mut one = 0;
        while one < self.commands.len() {
            let mut other = one + 1;
            while other < self.commands.len() {
                assert!(
                    !is_same_name(self.commands[one].name, self.commands[other].name),
                    "two commands have the same name"
                );
                other += 1;
            }
            one += 1;
        }
        self
    }

    /// Runs any command. After an `Err`, the caller must discard the command's writes.
    pub fn apply(&self, tables: &mut dyn Tables, at: Moment, command: Vec<Vec<u8>>) -> Result<Vec<u8>> {
        let (found, args) = self.find(command)?;
        match (found.run, &self.storage) {
            (Handler::Write(run), None) => run(&mut Store::new(tables, at), args),
            (Handler::Write(run), Some(storage)) => {
                storage.run(tables, |records| run(&mut Store::new(records, at), args))
            }
            (Handler::Read(run), None) => run(&View::new(&*tables, at), args),
            (Handler::Read(run), Some(storage)) => storage.query(|records| run(&View::new(records, at), args)),
        }
    }

    /// Runs a command that reads. Returns an error for one that writes.
    pub fn query(&self, tables: &dyn ReadTables, at: Moment, command: Vec<Vec<u8>>) -> Result<Vec<u8>> {
        let (found, args) = self.find(command)?;
        match found.run {
            Handler::Read(run) => match &self.storage {
                None => run(&View::new(tables, at), args),
                Some(storage) => storage.query(|records| run(&View::new(records, at), args)),
            },
            Handler::Write(_) => Err(Error::new(format!("ERR '{}' writes and can't run as a query", found.name))),
        }
    }

    /// Whether the engine can use records of this layout as they are.
    pub fn can_use(&self, layout: Layout) -> bool {
        self.layout == layout || self.reads.contains(&layout)
    }

    /// The conversion between these layouts, if the engine has it.
    pub fn conversion(&self, source: Layout, target: Layout) -> Option<&Conversion> {
        self.conversions.iter().find(|conversion| (conversion.source, conversion.target) == (source, target))
    }

    /// Finds a command by its name, in any case.
    pub fn command(&self, name: &[u8]) -> Option<&Command> {
        let code = name_code(name);
        self.commands.iter().find(|command| command.code == code && command.name.as_bytes().eq_ignore_ascii_case(name))
    }

    /// Finds the command and checks the number of its arguments.
    fn find(&self, command: Vec<Vec<u8>>) -> Result<(&Command, Args)> {
        let Some(found) = command.first().and_then(|name| self.command(name)) else {
            return Err(Error::unknown_command(&command));
        };
        let given = command.len() - 1;
        let too_many = found.arguments.max.is_some_and(|max| given > max as usize);
        if given < found.arguments.min as usize || too_many {
            return Err(Error::wrong_count(found.name));
        }
        let mut words = command.into_iter();
        words.next();
        Ok((found, Args::new(found.name, words)))
    }
}

impl Command {
    /// Whether the command goes through the log.
    pub const fn writes(&self) -> bool {
        matches!(self.run, Handler::Write(_))
    }
}

/// Returns the first eight bytes of a name, in capitals, as a number.
pub const fn name_code(name: &[u8]) -> u64 {
    let mut code = 0;
    let mut at = 0;
    while at < name.len() && at < 8 {
        code = code << 8 | name[at].to_ascii_uppercase() as u64;
        at += 1;
    }
    code
}

const fn is_engine_name(name: &str) -> bool {
    let name = name.as_bytes();
    let mut at = 0;
    while at < name.len() {
        if !matches!(name[at], b'a'..=b'z' | b'0'..=b'9' | b'-') {
            return false;
        }
        at += 1;
    }
    !name.is_empty() && name.len() <= NAME_BYTES_MAX
}

const fn is_same_name(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other)
}
