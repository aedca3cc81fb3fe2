//! The component's optional exports. Each calls the command of a [hook](crate::hooks), or one that
//! the SDK provides.

use std::cell::Cell;
use std::marker::PhantomData;

use super::{ExportedEngine, context, limits, moment, pieces, unpacked};
use crate::bindings::exports::outboard::engine::{
    access, commands, counts, expiry, housekeeping, key_export, key_import, row_import, settings, timers,
};
use crate::bindings::outboard::engine::types::{self, Moment, UserLimits};
use crate::call::{AnyReply, FromReply};
use crate::context::Context;
use crate::engine::Engine;
use crate::error::Error;
use crate::hooks::name;
use crate::host::HostTables;
use crate::rows::import;

type Answer<T> = Result<T, String>;

/// What `export!` needs for the optional interfaces.
pub trait Guest {
    /// What the component exports.
    const OFFERS: Offers;

    /// The engine that serves these exports.
    fn definition() -> &'static Definition;
}

/// Which optional interfaces an engine serves, or which parts of `access` and `counts`.
#[derive(Copy, Clone)]
#[allow(missing_docs)]
pub struct Offers {
    pub buffered_commands: bool,
    pub housekeeping: bool,
    pub timers: bool,
    pub expiry: bool,
    pub patterns: bool,
    pub rules: bool,
    pub limits: bool,
    pub settings: bool,
    pub expiries: bool,
    pub scripts: bool,
    pub key_export: bool,
    pub key_import: bool,
    pub row_import: bool,
}

/// An engine, with those constants of [`ExportedEngine`] that hooks and timers need.
pub struct Definition {
    pub(crate) engine: &'static Engine,
    #[cfg_attr(not(target_family = "wasm"), allow(dead_code, reason = "native tests ask the engine"))]
    pub(crate) modules: &'static [&'static crate::Module],
    pub(crate) base: Option<&'static Engine>,
    pub(crate) offers: Offers,
    imports: Option<&'static import::Part>,
    housekeepers: u64,
}

thread_local! {
    /// The engine of this instance, once it is open. Native tests have none.
    pub(crate) static RUNNING: Cell<Option<&'static Definition>> = const { Cell::new(None) };
}

impl<T: ExportedEngine> Guest for T {
    const OFFERS: Offers = Offers {
        buffered_commands: true,
        housekeeping: has(T::ENGINE, name::RUN, true, 0) && has(T::ENGINE, name::DUE, false, 0),
        timers: T::HAS_TIMERS,
        expiry: has(T::ENGINE, name::WATCH, true, 1),
        patterns: has(T::ENGINE, name::PATTERNS, true, 2) && has(T::ENGINE, name::PATTERNS_RO, false, 2),
        rules: has(T::ENGINE, name::RULES, true, 2) && has(T::ENGINE, name::RULES_RO, false, 2),
        limits: has(T::ENGINE, name::LIMITS, true, 2) && has(T::ENGINE, name::LIMITS_RO, false, 2),
        settings: has(T::ENGINE, name::SET_SETTINGS, true, 2) && has(T::ENGINE, name::GET_SETTINGS, false, 0),
        expiries: has(T::ENGINE, name::EXPIRIES, false, 0),
        scripts: has(T::ENGINE, name::SCRIPTS, false, 0),
        key_export: has(T::ENGINE, name::EXPORT, false, 3),
        key_import: has(T::ENGINE, name::IMPORT, true, 3),
        row_import: import::offered(T::IMPORTS).is_some(),
    };

    fn definition() -> &'static Definition {
        &const {
            let (engine, base, offers) = (T::ENGINE, T::BASE, Self::OFFERS);
            Definition { engine, modules: T::MODULES, base, offers, imports: T::IMPORTS, housekeepers: T::HOUSEKEEPERS }
        }
    }
}

/// Whether an engine has such a command, and that needs at most this many arguments.
const fn has(engine: &Engine, name: &str, writes: bool, arguments: u32) -> bool {
    let mut commands = engine.commands;
    while let [command, rest @ ..] = commands {
        if command.name.eq_ignore_ascii_case(name) {
            return command.writes() == writes && command.arguments.min <= arguments;
        }
        commands = rest;
    }
    false
}

impl Offers {
    /// Whether the component exports `access`.
    pub const fn access(self) -> bool {
        self.patterns || self.rules || self.limits
    }

    /// Whether the component exports `counts`.
    pub const fn counts(self) -> bool {
        self.expiries || self.scripts
    }

    /// Whether an export takes the place of this command in the manifest.
    #[inline]
    fn serves(self, command: &str) -> bool {
        match command {
            name::RUN | name::DUE => self.housekeeping,
            name::WATCH => self.expiry,
            name::PATTERNS | name::PATTERNS_RO => self.patterns,
            name::RULES | name::RULES_RO => self.rules,
            name::LIMITS | name::LIMITS_RO => self.limits,
            name::CHECK | name::DELETED => true,
            name::SET_SETTINGS | name::GET_SETTINGS => self.settings,
            name::EXPIRIES => self.expiries,
            name::SCRIPTS => self.scripts,
            name::EXPORT => self.key_export,
            name::IMPORT => self.key_import,
            _ => false,
        }
    }
}

/// The commands of `T`, with a manifest that leaves out those which the exports of `O` serve.
pub struct WithoutHooks<T, O>(PhantomData<(T, O)>);

impl<T: commands::Guest, O: Guest> commands::Guest for WithoutHooks<T, O> {
    fn describe() -> types::Manifest {
        let mut manifest = T::describe();
        manifest.commands.retain(|command| !O::OFFERS.serves(&command.name));
        manifest
    }

    fn describe_tables() -> String {
        T::describe_tables()
    }

    fn open() {
        T::open();
    }

    #[inline]
    fn apply(at: Moment, context: types::Context, command: Vec<u8>) -> Answer<Vec<u8>> {
        T::apply(at, context, command)
    }

    #[inline]
    fn query(at: Moment, context: types::Context, command: Vec<u8>) -> Answer<Vec<u8>> {
        T::query(at, context, command)
    }
}

/// Returns the engine for an export. If it is not offered, the compiler drops the code behind this.
#[inline(always)]
fn serving<T: Guest>(is_offered: bool) -> &'static Definition {
    assert!(is_offered, "the component does not export this function");
    T::definition()
}

impl Definition {
    /// Runs a command. One that reads gets only a view.
    fn run(&self, at: Moment, context: Context, words: Vec<Vec<u8>>) -> Answer<Vec<u8>> {
        self.engine.apply_in(&mut HostTables, moment(at), context, words).map_err(Error::into_text)
    }

    fn hook(&self, at: Moment, database: u32, name: &str, mut words: Vec<Vec<u8>>) -> Answer<Vec<u8>> {
        words.insert(0, name.into());
        self.run(at, Context { database, ..Context::default() }, words)
    }

    fn housekeeping(&self, at: Moment, [all, one]: [&str; 2], part: Option<u32>) -> Answer<Vec<u8>> {
        self.hook(at, 0, if part.is_some() { one } else { all }, part.map(digits).into_iter().collect())
    }

    fn timers(
        &self,
        at: Moment,
        name: &str,
        queue: timers::Queue,
        mut words: Vec<Vec<u8>>,
    ) -> Answer<timers::QueueState> {
        words.insert(0, if queue == timers::Queue::Pending { "PENDING" } else { "FAILED" }.into());
        let (due_ms, count, (id, command, reason)) = typed(&self.hook(at, 0, name, words)?, "no queue")?;
        let first = Some(timers::FirstTimer { id, command, reason }).filter(|first| !first.id.is_empty());
        Ok(timers::QueueState { due_ms, count, first })
    }
}

fn digits(number: u32) -> Vec<u8> {
    number.to_string().into_bytes()
}

/// Parses the reply of a hook. `otherwise` says what a reply of another type is.
fn typed<R: FromReply>(reply: &[u8], otherwise: &str) -> Answer<R> {
    R::from_reply(AnyReply::parse(reply).map_err(Error::into_text)?).ok_or_else(|| {
        let shown = String::from_utf8_lossy(reply[..reply.len().min(100)].trim_ascii_end());
        Error::new(format!("ERR the hook returns {otherwise}: {shown}")).into_text()
    })
}

fn time_ms(reply: &[u8]) -> Answer<Option<u64>> {
    typed(reply, "neither a time nor nil")
}

#[cfg(target_family = "wasm")]
impl<T: Guest> crate::bindings::exports::outboard::engine::buffered_commands::Guest for T {
    #[inline]
    fn run(at: Moment, chosen: types::Context, writes: bool, length: u32) -> Result<u32, u32> {
        let engine = serving::<T>(T::OFFERS.buffered_commands).engine;
        match super::run(engine, at, chosen, writes, crate::buffer::take_command(length)) {
            Ok(reply) => Ok(crate::buffer::reply(&reply)),
            Err(text) => Err(crate::buffer::reply(text.as_bytes())),
        }
    }
}

impl<T: Guest> housekeeping::Guest for T {
    fn parts() -> Vec<u32> {
        let housekeepers = serving::<T>(T::OFFERS.housekeeping).housekeepers;
        (0..u64::BITS).filter(|part| (housekeepers >> part) & 1 == 1).collect()
    }

    fn due(at: Moment, part: Option<u32>) -> Answer<Option<u64>> {
        time_ms(&serving::<T>(T::OFFERS.housekeeping).housekeeping(at, [name::DUE, name::PART_DUE], part)?)
    }

    fn run(at: Moment, part: Option<u32>) -> Answer<Option<u64>> {
        let reply = serving::<T>(T::OFFERS.housekeeping).housekeeping(at, [name::RUN, name::RUN_PART], part)?;
        // A command that returns something else has done its work nevertheless.
        time_ms(&reply).or_else(|_| <T as housekeeping::Guest>::due(at, part))
    }
}

impl<T: Guest> timers::Guest for T {
    fn due(at: Moment, queue: timers::Queue) -> Answer<timers::QueueState> {
        serving::<T>(T::OFFERS.timers).timers(at, name::TIMERS_DUE, queue, Vec::new())
    }

    fn run(
        at: Moment,
        queue: timers::Queue,
        count: u32,
        report_keys: bool,
        only: Option<Vec<u8>>,
    ) -> Answer<timers::QueueState> {
        let engine = serving::<T>(T::OFFERS.timers);
        let mut words = vec![digits(count), digits((!report_keys).into())];
        words.extend(only);
        engine.timers(at, name::RUN_TIMERS, queue, words)
    }

    fn postpone(at: Moment, queue: timers::Queue, id: Vec<u8>, reason: String) -> Answer<timers::QueueState> {
        serving::<T>(T::OFFERS.timers).timers(at, name::POSTPONE, queue, vec![id, reason.into_bytes()])
    }
}

impl<T: Guest> expiry::Guest for T {
    fn before_watch(at: Moment, database: u32, keys: Vec<Vec<u8>>) -> Answer<Option<u64>> {
        // Any other reply of a command means that the keys do not expire.
        Ok(time_ms(&serving::<T>(T::OFFERS.expiry).hook(at, database, name::WATCH, keys)?).unwrap_or(None))
    }
}

impl<T: Guest> access::Guest for T {
    fn enforces() -> access::Enforced {
        access::Enforced {
            patterns: T::OFFERS.patterns || T::OFFERS.limits,
            rules: T::OFFERS.rules || T::OFFERS.limits,
        }
    }

    fn apply(
        at: Moment,
        chosen: types::Context,
        user: UserLimits,
        refusal: Option<access::Refusal>,
        command: Vec<u8>,
    ) -> Answer<Vec<u8>> {
        let engine = serving::<T>(const { T::OFFERS.access() });
        engine.run(at, context(chosen), limited::<T>(user, &limits::refusal_word(refusal), true, &command))
    }

    fn query(at: Moment, chosen: types::Context, user: UserLimits, command: Vec<u8>) -> Answer<Vec<u8>> {
        let engine = serving::<T>(const { T::OFFERS.access() });
        engine.run(at, context(chosen), limited::<T>(user, "", false, &command))
    }

    fn check(at: Moment, database: u32, user: UserLimits, command: Vec<u8>) -> Answer<()> {
        let engine = serving::<T>(const { T::OFFERS.access() });
        if !T::OFFERS.limits || engine.engine.command(name::CHECK.as_bytes()).is_none() {
            return Ok(());
        }
        let words = limits::wrap_whole(user, false, [name::CHECK.into()].into_iter().chain(unpacked(&command)));
        engine.run(at, Context { database, ..Context::default() }, words).map(drop)
    }
}

/// Returns the words that run a packed command within limits.
fn limited<T: Guest>(text: String, refusal: &str, writes: bool, command: &[u8]) -> Vec<Vec<u8>> {
    if T::OFFERS.limits {
        limits::wrap_whole(text + refusal, writes, unpacked(command))
    } else {
        limits::wrap_split(&text, refusal, writes, unpacked(command).collect())
    }
}

impl<T: Guest> settings::Guest for T {
    fn get(at: Moment) -> Answer<Vec<settings::Setting>> {
        let reply = serving::<T>(T::OFFERS.settings).hook(at, 0, name::GET_SETTINGS, Vec::new())?;
        let pairs: Vec<(String, i64)> = typed(&reply, "no pairs of names and numbers")?;
        Ok(pairs.into_iter().map(|(name, value)| settings::Setting { name, value }).collect())
    }

    fn set(at: Moment, settings: Vec<settings::Setting>) -> Answer<()> {
        let engine = serving::<T>(T::OFFERS.settings);
        let words = settings.into_iter().flat_map(|it| [it.name, it.value.to_string()]).map(String::into_bytes);
        typed(&engine.hook(at, 0, name::SET_SETTINGS, words.collect())?, "no reply")
    }
}

impl<T: Guest> counts::Guest for T {
    fn offered() -> Vec<counts::Counted> {
        let all = [(counts::Counted::Expiries, T::OFFERS.expiries), (counts::Counted::Scripts, T::OFFERS.scripts)];
        all.into_iter().filter_map(|(counted, is_offered)| is_offered.then_some(counted)).collect()
    }

    fn count(at: Moment, database: u32, what: counts::Counted, cursor: Option<Vec<u8>>) -> Answer<counts::Tally> {
        let name = if what == counts::Counted::Expiries { name::EXPIRIES } else { name::SCRIPTS };
        let reply =
            serving::<T>(const { T::OFFERS.counts() }).hook(at, database, name, cursor.into_iter().collect())?;
        typed(&reply, "no number and cursor").map(|(count, next)| counts::Tally { count, next })
    }
}

impl<T: Guest> key_export::Guest for T {
    fn read(
        at: Moment,
        database: u32,
        scope: key_export::Scope,
        prefix: Vec<u8>,
        cursor: Option<Vec<u8>>,
    ) -> Answer<key_export::Page> {
        let engine = serving::<T>(T::OFFERS.key_export);
        let scope = match scope {
            key_export::Scope::All => "ALL",
            key_export::Scope::Database => "DATABASE",
            key_export::Scope::Key => "KEY",
        };
        let reply = engine.hook(at, database, name::EXPORT, vec![scope.into(), prefix, cursor.unwrap_or_default()])?;
        pieces::page(&reply).ok_or_else(|| "ERR the engine lists a value in a form that the contract lacks".to_owned())
    }
}

impl<T: Guest> key_import::Guest for T {
    fn add(at: Moment, database: u32, key: Vec<u8>, content: key_import::Content) -> Answer<()> {
        let engine = serving::<T>(T::OFFERS.key_import);
        typed(&engine.hook(at, database, name::IMPORT, pieces::arguments(key, content))?, "no reply")
    }
}

impl<T: Guest> row_import::Guest for T {
    fn write(at: Moment, first: u32, rows: Vec<row_import::Row>) -> Answer<Vec<row_import::RefusedRow>> {
        let Definition { engine, imports, .. } = serving::<T>(T::OFFERS.row_import);
        let tables = imports.ok_or("ERR the engine declares no tables")?;
        tables.write(engine, &mut HostTables, moment(at), first, rows).map_err(Error::into_text)
    }
}
