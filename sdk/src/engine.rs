//! An engine as data: its commands, and how to run one.
//!
//! The component (`guest.rs`) and native tests (`testing.rs`) use the same [`Engine`]. This module
//! does not know where the tables are stored.

use crate::args::Args;
use crate::context::Context;
use crate::conversion::Conversion;
use crate::dispatch;
use crate::error::{Error, Result};
use crate::extension::{Scope, TableRange};
use crate::housekeeping::find;
use crate::shape::ArgumentSpec;
use crate::storage::Storage;
use crate::store::{Moment, ReadAccess, ReadTables, Store, Tables, View};
use crate::triggers::journal;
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
#[derive(Copy, Clone)]
pub struct Command {
    /// Name in capitals; `XINFO|STREAM` for a subcommand.
    pub name: &'static str,
    /// Help text for users: the first paragraph of the function's doc comment.
    pub summary: &'static str,
    /// The number of arguments, and which of them are keys.
    pub arguments: ArgumentSpec,
    /// The function that runs the command.
    pub run: Handler,
    /// [`name_code`] of the name. A lookup compares it before it compares names. The bits that no
    /// name sets are [`WAITS`], [`FREES`], [`TAKES`] and [`FINDS_KEYS`].
    pub code: u64,
}

/// Set in [`Command::code`] if the command may let its client wait.
pub const WAITS: u64 = 1 << 63;
/// Set in [`Command::code`] by `#[command(write, frees)]`: the command removes data, or adds next
/// to none. It runs above `maxmemory`.
pub const FREES: u64 = 1 << 55;
/// Set by `takes`: the command hands a job to a consumer, or acknowledges one. It runs above
/// `maxmemory`.
pub const TAKES: u64 = 1 << 47;
/// Set by `finds_keys`: the command has no key at a fixed position, and reveals only keys that its
/// user may read. Without it, a user with key patterns cannot run such a command.
pub const FINDS_KEYS: u64 = 1 << 23;
/// The bits of [`Command::code`] that do not belong to the name.
pub(crate) const FLAGS: u64 = WAITS | FREES | TAKES | FINDS_KEYS;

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
        assert!(
            is_engine_name(self.layout.name) || TableRange::of(self.layout).is_extension(),
            "a layout's name is 1 to 64 lowercase letters, digits and dashes"
        );
        assert!(self.commands.len() <= COMMANDS_MAX, "an engine has at most 1,024 commands");
        let (mut index, mut one) = (NameIndex::EMPTY, 0);
        while one < self.commands.len() {
            let command = &self.commands[one];
            let mut similar = index.last_like(command.code);
            while let Some(other) = similar {
                let is_same = (command.code ^ self.commands[other].code) & !FLAGS == 0
                    && command.name.eq_ignore_ascii_case(self.commands[other].name);
                assert!(!is_same, "two commands have the same name");
                similar = index.before(other);
            }
            index.add(one, command.code);
            one += 1;
        }
        self
    }

    /// Runs any command. After an `Err`, the caller must discard the command's writes.
    pub fn apply(&self, tables: &mut dyn Tables, at: Moment, command: Vec<Vec<u8>>) -> Result<Vec<u8>> {
        self.apply_in(tables, at, Context::default(), command)
    }

    /// Runs any command like [`Engine::apply`], with what its client has chosen.
    pub fn apply_in(
        &self,
        tables: &mut dyn Tables,
        at: Moment,
        context: Context,
        command: Vec<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        self.run(find(self.commands, &command)?, tables, at, context, command)
    }

    /// Runs a command that was already found.
    #[inline(always)]
    pub(crate) fn run(
        &self,
        found: &Command,
        tables: &mut dyn Tables,
        at: Moment,
        context: Context,
        command: Vec<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        let Handler::Write(run) = found.run else { return self.run_read(found, tables, at, context, command) };
        let run = |tables: &mut dyn Tables| {
            let store = &mut Store::scoped(tables, at, context, self.scope());
            journal::around(store, found.name, |store| run(store, found.args(command)))
        };
        match &self.storage {
            None => run(tables),
            Some(storage) => storage.run(tables, run),
        }
    }

    /// Runs a command that reads. Returns an error for one that writes.
    pub fn query(&self, tables: &dyn ReadTables, at: Moment, command: Vec<Vec<u8>>) -> Result<Vec<u8>> {
        self.query_in(tables, at, Context::default(), command)
    }

    /// Runs a command like [`Engine::query`], with what its client has chosen.
    pub fn query_in(
        &self,
        tables: &dyn ReadTables,
        at: Moment,
        context: Context,
        command: Vec<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        self.run_read(find(self.commands, &command)?, tables, at, context, command)
    }

    #[inline(always)]
    pub(crate) fn run_read(
        &self,
        found: &Command,
        tables: &dyn ReadTables,
        at: Moment,
        context: Context,
        command: Vec<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        let run = |tables: &dyn ReadTables| {
            found.query(&View::new(tables, at).with_context(context).within(self.scope()), command)
        };
        match &self.storage {
            None => run(tables),
            Some(storage) => storage.query(tables, run),
        }
    }

    fn scope(&self) -> Scope<'_> {
        self.enter();
        Scope { engine: Some(self), ..Scope::default() }
    }

    /// Whether the engine can use records of this layout as they are. It leaves the tables of an
    /// extension alone if it does not have that extension.
    pub fn can_use(&self, layout: Layout) -> bool {
        let known = || std::iter::once(&self.layout).chain(self.reads).map(Layout::to_string);
        let layout = layout.to_string();
        let mut parts = layout.split('+');
        let base = parts.next();
        let can_use_extension = |part: &str| {
            let name = part.split('/').next();
            let own = self.layout.to_string();
            own.split('+').skip(1).all(|own| own.split('/').next() != name)
                || known().any(|known| known.split('+').skip(1).any(|known| known == part))
        };
        known().any(|known| known.split('+').next() == base) && parts.all(can_use_extension)
    }

    /// The conversion between these layouts, if the engine has it.
    pub fn conversion(&self, source: Layout, target: Layout) -> Option<&Conversion> {
        self.conversions.iter().find(|conversion| (conversion.source, conversion.target) == (source, target))
    }

    /// Finds a command by its name, in any case.
    pub fn command(&self, name: &[u8]) -> Option<&Command> {
        dispatch::named(self.commands, name)
    }
}

impl Command {
    /// Whether the command goes through the log.
    pub const fn writes(&self) -> bool {
        matches!(self.run, Handler::Write(_))
    }

    /// Whether the command may let its client wait.
    pub const fn waits(&self) -> bool {
        self.code & WAITS != 0
    }

    /// Runs the command within another one. `words` are those for which [`find`](dispatch::find)
    /// has returned it. An `Err` does not undo its writes unless the outer command fails too.
    pub fn apply(&self, store: &mut Store<'_>, words: Vec<Vec<u8>>) -> Result<Vec<u8>> {
        self.run_with(store, self.args(words))
    }

    pub(crate) fn run_with(&self, store: &mut Store<'_>, args: Args) -> Result<Vec<u8>> {
        match self.run {
            Handler::Write(run) => run(store, args),
            Handler::Read(run) => run(&store.view(), args),
        }
    }

    /// Runs the command like [`Command::apply`] if it only reads.
    #[inline(always)]
    pub fn query(&self, view: &View<'_>, words: Vec<Vec<u8>>) -> Result<Vec<u8>> {
        match self.run {
            Handler::Read(run) => run(view, self.args(words)),
            Handler::Write(_) => Err(Error::new(format!("ERR '{}' writes and can't run as a query", self.name))),
        }
    }

    #[inline(always)]
    fn args(&self, words: Vec<Vec<u8>>) -> Args {
        let mut words = words.into_iter();
        words.next();
        Args::new(self.name, words)
    }
}

/// Finds the commands whose names may have the same first word. It serves the checks at compile
/// time, where comparing every command with every other one takes seconds.
pub(crate) struct NameIndex {
    /// The position of the last command in each bucket.
    last: [Option<u16>; 1 << NameIndex::BITS],
    /// For each command, the position of the one before it in its bucket.
    before: [Option<u16>; 2 * COMMANDS_MAX],
}

impl NameIndex {
    const BITS: u32 = 10;
    pub(crate) const EMPTY: NameIndex = NameIndex { last: [None; _], before: [None; _] };

    const fn bucket(code: u64) -> usize {
        let (mut word, mut rest) = (code & !FLAGS, code & !FLAGS);
        while rest != 0 {
            if rest as u8 == b'|' {
                word = rest >> 8;
            }
            rest >>= 8;
        }
        (word.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - NameIndex::BITS)) as usize
    }

    pub(crate) const fn add(&mut self, position: usize, code: u64) {
        assert!(position < self.before.len(), "an engine has at most 1,024 commands");
        self.before[position] = self.last[NameIndex::bucket(code)].replace(position as u16);
    }

    pub(crate) const fn last_like(&self, code: u64) -> Option<usize> {
        if let Some(position) = self.last[NameIndex::bucket(code)] { Some(position as usize) } else { None }
    }

    pub(crate) const fn before(&self, position: usize) -> Option<usize> {
        if let Some(position) = self.before[position] { Some(position as usize) } else { None }
    }
}

/// Returns the commands of several lists in one array: see `concat_commands!`.
pub const fn concat<const N: usize>(lists: &[&[Command]]) -> [Command; N] {
    let mut all = [lists[0][0]; N];
    let (mut list, mut filled) = (0, 0);
    while list < lists.len() {
        let mut at = 0;
        while at < lists[list].len() {
            all[filled] = lists[list][at];
            (at, filled) = (at + 1, filled + 1);
        }
        list += 1;
    }
    all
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

pub(crate) const fn is_engine_name(name: &str) -> bool {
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
