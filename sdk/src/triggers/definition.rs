//! What `derives`, `on_write` and `on_change` declare, and how that becomes a part of an extension.

use std::ops::Range;

use super::blocks::BLOCK_TABLES;
use super::journal::{self, Runtime};
use super::watches::Watched;
use super::{Derivable, Derive, Trigger, bound, check, compare, deliver, pace};
use crate::args::Args;
use crate::call::{AnyReply, FromReply};
use crate::context::Context;
use crate::describe::{line, text};
use crate::engine::{Command, Engine, Handler, name_code};
use crate::error::{Error, Result};
use crate::extension::definition::{first_base, has};
use crate::extension::{Module, Scope, TableRange, Trace, key_types, running};
use crate::guest::ExportedEngine;
use crate::hash::stable_hash;
use crate::hooks::name;
use crate::reply::encode;
use crate::rows::type_hash;
use crate::shape::{ArgumentSpec, KeyPositions};
use crate::store::{ReadAccess, Store, View, indexed};

/// Returns the table of a base that has one record under each key of a database.
pub type KeyTable = fn(u32) -> u32;

/// The hash of a derived table whose type is written like this. Only that text tells apart the
/// values that a module encodes itself.
pub const fn table_hash<T: Derivable>(written: &str) -> u64 {
    if T::HASH == type_hash("custom", &[]) { type_hash(written, &[]) } else { T::HASH }
}

/// The function of a trigger, by the field of the macro that lists it.
#[derive(Copy, Clone)]
pub enum Function {
    /// It lists what a key contributes to derived tables.
    Derives(Derive),
    /// It gets each change of a key, and nothing else.
    OnWrite(Trigger),
    /// It also gets the keys that exist, and keeps its data up to date itself.
    OnChange(Trigger),
}

/// A trigger, with its patterns, its type of keys, or the named watches.
pub struct Declared {
    /// The name of the function.
    pub name: &'static str,
    /// In order. There are none for the named watches, and a type has its stored name here.
    pub patterns: &'static [&'static str],
    /// The type whose keys it watches, whatever their names.
    pub key_type: Option<key_types::Declared>,
    /// The function.
    pub function: Function,
    /// `None` in the short form.
    pub revision: Option<u32>,
    /// The name and the hash of each table that the SDK keeps for it, in order.
    pub tables: &'static [(&'static str, u64)],
    /// The derived tables that the function places and clears itself.
    pub own_tables: Range<u32>,
    /// The name and number of the table that says what each named watch is for.
    pub definitions: Option<(&'static str, u32)>,
}

impl Declared {
    pub(super) fn is_short(&self) -> bool {
        self.revision.is_none()
    }

    pub(super) fn is_fixed(&self) -> bool {
        !self.patterns.is_empty()
    }

    pub(super) fn derives(&self) -> bool {
        self.has_block() || !self.own_tables.is_empty()
    }

    /// Whether it is in `derives`.
    pub(super) const fn is_function(&self) -> bool {
        matches!(self.function, Function::Derives(_))
    }

    /// Whether it is in `on_write`.
    pub(super) fn gets_only_writes(&self) -> bool {
        matches!(self.function, Function::OnWrite(_))
    }

    /// Whether it gets the events that have no key.
    pub(super) fn is_told_of_rebuilds(&self) -> bool {
        !self.has_block() && !self.gets_only_writes()
    }

    /// The number of tables that the SDK keeps for each of its watches, with that of the receipts.
    pub(super) const fn block_tables(&self) -> u8 {
        self.tables.len() as u8 + self.is_function() as u8
    }

    pub(super) fn has_block(&self) -> bool {
        self.block_tables() > 0
    }

    /// Its word in the line `kind` of the description.
    fn kind(&self) -> Option<&'static str> {
        match self.function {
            Function::Derives(_) => Some("function"),
            Function::OnWrite(_) => Some("writes"),
            Function::OnChange(_) => self.has_block().then_some("difference"),
        }
    }

    /// Whether its pattern alone identifies it, as in engines of contract 0.5. Those engines and
    /// later ones continue each other's progress.
    pub(super) fn is_plain(&self) -> bool {
        self.patterns.len() <= 1 && self.is_told_of_rebuilds() && self.revision.is_none_or(|revision| revision == 1)
    }

    /// The key of the record that the node removes when this trigger leaves or returns. It differs
    /// for other patterns, other tables and another revision.
    pub(super) fn visit_key(&self) -> String {
        let mut identity = self.patterns.join("\0");
        if !self.is_plain() {
            text(&mut identity, format_args!("\0{} {}", self.patterns.len(), self.revision.unwrap_or(1)));
            self.tables.iter().for_each(|(name, hash)| text(&mut identity, format_args!(" {name} {hash}")));
        }
        if !matches!(self.function, Function::OnChange(_)) {
            identity.extend(self.kind());
        }
        if self.key_type.is_some() {
            identity.push_str(" of a type");
        }
        match (self.is_fixed(), self.is_plain()) {
            (true, _) => format!("@{:016x}", stable_hash(identity.as_bytes())),
            (false, true) => "@watches".to_owned(),
            (false, false) => format!("@watches-{:016x}", stable_hash(identity.as_bytes())),
        }
    }
}

/// The triggers of an extension.
pub struct Triggers {
    declared: &'static [Declared],
    /// The commands as the author has listed them, with the extension's own housekeeping.
    commands: &'static [Command],
    base: &'static Engine,
    databases: u32,
    key_table: Option<KeyTable>,
    runtime: Runtime,
}

impl Triggers {
    /// The triggers of an extension of the engine `B`.
    pub const fn new<B: ExportedEngine>(declared: &'static [Declared], commands: &'static [Command]) -> Triggers {
        let base = first_base::<B>();
        assert!(B::REPORTS_KEYS, "a trigger needs a base that declares `reports_keys: true`");
        assert!(
            B::KEY_TABLE.is_some() || has(base.commands, "SCAN"),
            "a trigger needs a base that can list its keys: give it a `key_table`, or a command SCAN"
        );
        assert!(
            has(commands, name::RUN) == has(commands, name::DUE),
            "an extension defines both HOUSEKEEPING and HOUSEKEEPING-DUE, or none of them"
        );
        let mut rest = declared;
        while let [first, later @ ..] = rest {
            let tables = first.tables.len() + first.is_function() as usize;
            assert!(
                tables <= BLOCK_TABLES as usize,
                "a trigger has at most 19 tables in `derives`, or 20 in `on_change`"
            );
            assert!(first.key_type.is_none() || B::KEY_TABLE.is_some(), "`key_type` needs a base with a `key_table`");
            rest = later;
        }
        let runtime = Runtime {
            note: journal::note,
            deliver: deliver::after_command,
            bound_timer: bound::find,
            sample: check::sample,
            compare: compare::compare,
        };
        Triggers { declared, commands, base, databases: B::DATABASES, key_table: B::KEY_TABLE, runtime }
    }

    /// The length of [`Triggers::commands`].
    pub const fn command_count(&self) -> usize {
        self.commands.len() + if has(self.commands, name::RUN) { 0 } else { 2 }
    }

    /// The commands of the extension, with housekeeping that includes the catch-up.
    pub const fn commands<const N: usize>(&self) -> [Command; N] {
        let mut all = [hook(name::RUN, Handler::Write(housekeeping)); N];
        all[N - 1] = hook(name::DUE, Handler::Read(housekeeping_due));
        let (mut filled, mut own) = (0, self.commands);
        while let [command, rest @ ..] = own {
            if !command.name.eq_ignore_ascii_case(name::RUN) && !command.name.eq_ignore_ascii_case(name::DUE) {
                all[filled] = *command;
                filled += 1;
            }
            own = rest;
        }
        all
    }

    /// Appends their lines to the description of an extension with this version.
    pub(crate) fn describe(&self, out: &mut String, version: &str) {
        for declared @ Declared { name, revision, tables, own_tables, definitions, .. } in self.declared {
            let (key, edition) = (declared.visit_key(), revision.map_or(format!("v{version}"), |it| it.to_string()));
            let tables: String = tables.iter().flat_map(|(name, _)| [" ", name]).collect();
            line(out, format_args!("trigger {key} {name} {edition}{tables}"));
            declared.kind().inspect(|kind| line(out, format_args!("kind {kind}")));
            if !own_tables.is_empty() {
                line(out, format_args!("derives {} {}", own_tables.start, own_tables.end));
            }
            definitions.inspect(|(name, number)| line(out, format_args!("definitions {name} {number}")));
        }
    }
}

const fn hook(name: &'static str, run: Handler) -> Command {
    let arguments = ArgumentSpec { min: 0, max: Some(0), keys: KeyPositions::NONE };
    Command { name, summary: "The leader runs it.", arguments, run, code: name_code(name.as_bytes()) }
}

fn housekeeping(store: &mut Store<'_>, _: Args) -> Result<Vec<u8>> {
    let part = Part::of_hook(store.scope());
    // If all parts run together, the base may just have removed keys, which makes work due.
    journal::deliver(store)?;
    let is_own_due = part.own_due_ms(&store.view())?.is_some_and(|due_ms| due_ms <= store.now_ms());
    if let Some(own) = part.own_hook(name::RUN).filter(|_| is_own_due) {
        own.apply(store, Vec::new())?;
        journal::deliver(store)?;
    }
    pace::step(store, part)?;
    part.due(&store.view())
}

fn housekeeping_due(view: &View<'_>, _: Args) -> Result<Vec<u8>> {
    Part::of_hook(view.scope()).due(view)
}

/// An extension of the running engine that has triggers.
#[derive(Copy, Clone)]
pub(super) struct Part {
    pub(super) tables: TableRange,
    module: &'static Module,
    triggers: &'static Triggers,
}

impl Part {
    #[inline]
    pub(super) fn all() -> impl Iterator<Item = Part> {
        let part = |module: &&'static Module| Some(Part { tables: module.tables, module, triggers: module.triggers? });
        running::modules().iter().filter_map(part)
    }

    /// The extension whose tables a store has.
    pub(super) fn of(scope: Scope<'_>) -> Option<Part> {
        Part::all().find(|part| part.tables == scope.tables)
    }

    fn of_hook(scope: Scope<'_>) -> Part {
        Part::of(scope).expect("only an extension with triggers has these hooks")
    }

    pub(super) fn runtime(self) -> &'static Runtime {
        &self.triggers.runtime
    }

    pub(super) fn declared(self) -> &'static [Declared] {
        self.triggers.declared
    }

    pub(super) fn name(self) -> &'static str {
        self.module.name()
    }

    /// The position of the trigger of the named watches.
    pub(super) fn named(self) -> Option<usize> {
        self.declared().iter().position(|declared| !declared.is_fixed())
    }

    /// The position of the first trigger with this pattern.
    pub(super) fn fixed(self, pattern: &[u8]) -> Option<usize> {
        self.declared().iter().position(|declared| declared.patterns.iter().any(|own| own.as_bytes() == pattern))
    }

    pub(super) fn has_caches(self) -> bool {
        self.module.caches
    }

    /// The engine at the bottom, which has the keys.
    pub(super) fn base(self) -> &'static Engine {
        self.triggers.base
    }

    pub(super) fn databases(self) -> u32 {
        self.triggers.databases
    }

    pub(super) fn key_table(self, database: u32) -> Option<u32> {
        self.triggers.key_table.map(|of| of(database))
    }

    /// The database whose keys a table of the base has.
    pub(super) fn database_of_keys(self, table: u32) -> Option<u32> {
        (0..self.databases()).find(|database| self.key_table(*database) == Some(table))
    }

    /// Whether the selected database has a key. It is true if the base cannot tell.
    pub(super) fn has_key(self, view: &View<'_>, key: &[u8]) -> bool {
        self.base().read(view, ("EXISTS", key)).unwrap_or(true)
    }

    /// The number of keys in the selected database, or 0 if the base cannot tell.
    pub(super) fn count_keys(self, view: &View<'_>) -> u64 {
        match self.key_table(view.context().database).filter(|table| table & indexed(0) != 0) {
            Some(table) => self.base().view(view).count(table),
            None => self.base().read(view, ("DBSIZE",)).unwrap_or(0),
        }
    }

    /// Returns a view of the extension's tables.
    pub(super) fn view<'a>(self, view: &View<'a>) -> View<'a> {
        view.within(Scope { tables: self.tables, ..view.scope() })
    }

    fn own_hook(self, name: &str) -> Option<&'static Command> {
        self.triggers.commands.iter().find(|command| command.name == name)
    }

    fn own_due_ms(self, view: &View<'_>) -> Result<Option<u64>> {
        const NO_TIME: Error =
            Error::constant("ERR housekeeping must return a time in milliseconds since 1970, or nil");
        let Some(own) = self.own_hook(name::DUE) else { return Ok(None) };
        Option::from_reply(AnyReply::parse(&own.query(view, Vec::new())?)?).ok_or(NO_TIME)
    }

    fn due(self, view: &View<'_>) -> Result<Vec<u8>> {
        Ok(encode(&self.own_due_ms(view)?.into_iter().chain(pace::due_ms(view, self)).min()))
    }
}

impl Watched {
    /// Whether a key exists and has the type of the watch, for a view at the time 0, when no key has
    /// expired.
    pub(super) fn has_record(&self, view: &View<'_>, key: &[u8]) -> bool {
        match self.part.key_table(self.database) {
            Some(table) => self.part.base().view(view).get(table, key).is_some_and(|record| self.owns(record)),
            None => self.part.has_key(view, key),
        }
    }

    /// Runs a function with the tables of the watch's extension, and with its database selected.
    pub(super) fn enter<T>(&self, store: &mut Store<'_>, run: impl FnOnce(&mut Store<'_>) -> T) -> T {
        let (outer, module) = (store.scope(), self.part.module);
        outer.note_effect();
        let trace = Trace::of_trigger(module.commands);
        let context = Context { database: self.database, ..Context::default() };
        run(&mut store.within(Scope { tables: module.tables, trace: Some(&trace), ..outer }).with_context(context))
    }
}
