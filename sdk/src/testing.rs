//! Native tests for engines, with tables in memory and a clock that the test advances.
//!
//! ```
//! # use outboard_sdk::{Key, Value, Result, Store, View, command};
//! # outboard_sdk::engine! { name: "box", version: "0.1.0", layout: "box/1", commands: [set, get] }
//! # /// SET key value -- stores.
//! # #[command(write)]
//! # fn set(store: &mut Store, key: Key, value: Value) -> Result<()> {
//! #     store.put(0, &key, &value);
//! #     Ok(())
//! # }
//! # /// GET key -- reads.
//! # #[command(read)]
//! # fn get(store: &View, key: Key) -> Result<Option<Vec<u8>>> { Ok(store.get(0, &key)) }
//! # fn main() {
//! use outboard_sdk::testing::{TestEngine, run_script};
//!
//! let mut bench = TestEngine::new(&ENGINE);
//! assert_eq!(bench.call(&["SET", "name", "Ana Maria"]), Ok(b"+OK\r\n".to_vec()));
//! bench.advance_ms(500);
//! assert_eq!(bench.run("GET name"), r#""Ana Maria""#);
//!
//! // The same as a script: each line has a command and the expected reply.
//! run_script(&ENGINE, r#"
//!     SET name "Ana Maria" => OK
//!     GET name             => "Ana Maria"
//!     GET nobody           => (nil)
//!     GET                  => (error) ERR wrong number of arguments for 'get' command
//! "#);
//! # }
//! ```
//!
//! # Scripts
//!
//! A script means the same here ([`run_script`], [`run_scripts`]) and in `outboard engine test`,
//! which runs the files `tests/*.txt` on the built component.
//!
//! | line | meaning |
//! | --- | --- |
//! | `GET name => "Ana"` | a command and its reply, both as in `redis-cli` |
//! | `\| 2) "Bo"` | a further line of the reply above |
//! | `# text` | a comment |
//! | `.sleep 500` | 500 ms pass: waits time out, and timers and `HOUSEKEEPING` run when due |
//! | `.wait 500` | the same without these two, as on a node that has not got to them yet |
//! | `.select 3` | selects a database for the following commands |
//! | `.caller user:ana` | sets the [`Caller`], at first `user:default`; or `client:ana`, `none` |
//! | `.repeat 99 SET k{n} 1 => OK` | `{n}` goes from 1 to 99; without `=>`, only an error fails |
//! | `.limits full` | the following commands have a cluster's default [limits](#limits); `tight` ends that |
//! | `@ana TAKE jobs 500 => (waits)` | a command of the client `ana`, which can wait |
//! | `@ana => "job"` | the reply that has ended its wait; or `(waits)`, or `(none)` |
//! | `MULTI`, `EXEC`, `DISCARD` | a transaction of the line's client, with Redis' replies |
//! | `CONFIG SET name 5 => OK` | changes [settings](crate::settings) of modules; `CONFIG GET name` reads one |
//! | `.messages => "news" "text"` | what was published since the last such line, or `(none)` |
//! | `.events => "set" "key"` | the same for [`Store::notify`](crate::Store::notify) |
//!
//! A command without a client's name never waits: it has the reply of its timeout at once. A script
//! can expect a failure as a client gets it, such as `(error) ERR ENGINE trapped`. Of messages and
//! events, the last 1,024 are kept. A node runs background work up to a second later than a test.
//!
//! After each line that may have changed keys, a script compares every derived table with a rebuild.
//! With thousands of keys, it does so only now and then, and at its end.
//!
//! # Limits
//!
//! A command that panics or exceeds a node's limit on keys, values, writes, replies or messages
//! fails the test. So does one whose accesses to the tables alone use up the fuel of a log entry.
//! **The fuel of the engine's own instructions, its memory, its stack and the time of a read are
//! not limited here.** `outboard engine test` checks these too.
//!
//! A test begins with *tight* limits, within which a command holds up no other: about a tenth of a
//! second of work, arguments of 1 MiB and 32 MiB of writes. After `.limits full` it has the defaults
//! of a cluster, for commands that work through a backlog or take long arguments. The errors of a
//! test lack the advice that a node adds to them.

#[doc(hidden)]
pub mod backend;
mod checks;
mod deprecated;
mod described;
mod driver;
mod effects;
mod extensions;
mod limits;
mod memory;
mod native;
mod notation;
mod panics;
mod random;
mod script;
mod script_file;
mod template;
mod triggers;
mod typed_keys;
mod waiters;

#[allow(deprecated, reason = "for programs of release cf07655")]
pub use deprecated::{Bench, play, script};
pub use effects::Effects;
pub use memory::MemoryTables;
pub(crate) use native::{is_lent, lent};
pub use notation::{show, words};
pub(crate) use panics::is_quiet;
pub use random::{RandomTest, Step};

use crate::caller::Caller;
use crate::context::Context;
use crate::conversion::{Change, Conversion};
use crate::engine::{Engine, Layout};
use backend::Backend;
use checks::RoundTrip;
use described::Described;
use driver::{Driver, Problem};
use extensions::Stored;
use limits::{Replies, Sizes};
use std::path::Path;

/// An engine with its own tables and clock.
pub struct TestEngine {
    engine: &'static Engine,
    tables: MemoryTables,
    driver: Driver,
    least_fuel: u64,
    sizes: Sizes,
    /// The previous engine, or the reason why a rollback is not possible.
    previous: Result<Previous, String>,
    /// Whether each write runs twice, to find a result that depends on the engine's memory.
    repeats_writes: bool,
    /// The description that a cluster would keep with the tables.
    described: outboard_tables::Description,
    /// What the instance of a node would remember of the watches of triggers.
    watches: crate::triggers::watches::Memory,
    stored: Stored,
    /// The key types and their fields that the next upgrade or rollback may lose.
    given_up: Vec<String>,
}

struct Previous {
    engine: &'static Engine,
    /// Its tables, which are updated with every write, and the conversions from and to them; `None`
    /// if both engines use the same tables.
    converted: Option<(MemoryTables, RoundTrip)>,
    described: Described,
    stored: Stored,
}

impl TestEngine {
    /// Creates an engine with empty tables. Panics if one of its settings refuses its default.
    pub fn new(engine: &'static Engine) -> TestEngine {
        checks::assert_defaults_are_valid(engine);
        TestEngine {
            engine,
            tables: MemoryTables::default(),
            driver: Driver::default(),
            least_fuel: 0,
            sizes: Sizes::TIGHT,
            previous: no_way_back(),
            repeats_writes: false,
            described: Default::default(),
            watches: Default::default(),
            stored: Stored(extensions::extensions(engine.layout).collect()),
            given_up: Vec::new(),
        }
    }

    /// What the client has chosen for the next commands, such as its database. Unless its client
    /// has a name, a command that would wait replies at once: see [`Effects::wait`].
    pub fn context_mut(&mut self) -> &mut Context {
        &mut self.driver.context
    }

    /// Sets who sends the next commands. At first it is the Redis user `default`.
    pub fn set_caller(&mut self, caller: Option<Caller>) {
        self.driver.caller = caller;
    }

    /// Changes a [setting](crate::settings) of a module, like `CONFIG SET`. Panics if the engine
    /// refuses the name or the value.
    #[track_caller]
    pub fn configure(&mut self, name: &str, value: &str) {
        if let Err(error) = self.call(&[crate::settings::commands::SET.name, name, value]) {
            panic!("{error}");
        }
    }

    /// Runs a command. Returns its reply in RESP3 notation, or the text of its error. After an
    /// error, none of the command's writes are kept. Only commands that write increase the log
    /// index. Panics if the engine does, or if the command exceeds a limit.
    #[track_caller]
    pub fn call(&mut self, command: &[impl AsRef<[u8]>]) -> Result<Vec<u8>, String> {
        self.call_owned(command.iter().map(|word| word.as_ref().to_vec()).collect())
    }

    /// Runs a command like [`TestEngine::call`], but takes ownership of its arguments. Benchmarks
    /// use it to avoid measuring a copy.
    #[track_caller]
    pub fn call_owned(&mut self, command: Vec<Vec<u8>>) -> Result<Vec<u8>, String> {
        let kind = self.kind(&command).unwrap_or_default();
        let call = self.driver.call(kind, self.driver.context, command);
        let answer = or_panic(self.single(kind.writes, call, Replies::Raw).map_err(Problem::Failed));
        if self.driver.has_waiters() {
            self.driver.wake(&self.wakes());
            or_panic(self.drive(|driver, engine| driver.serve(engine)));
        }
        answer
    }

    /// Runs a command that is written as for `redis-cli`, and returns the reply as `redis-cli`
    /// prints it. It can be any line of a [script](self#scripts) without its `=> reply`, such as
    /// `MULTI` or `@ana TAKE jobs 500`. Panics like [`TestEngine::call`].
    #[track_caller]
    pub fn run(&mut self, line: &str) -> String {
        or_panic(self.step(line))
    }

    /// Runs the [returns](crate::Store::return_if_undelivered) of the last command, as a cluster does if
    /// its reply has not arrived. Panics if one of them fails.
    #[track_caller]
    pub fn lose_reply(&mut self) {
        let (context, caller) = (self.driver.context, self.driver.caller.take());
        for (database, undo) in std::mem::take(&mut self.tables.effects.returns).into_iter().rev() {
            self.driver.context = Context { database, ..Context::default() };
            if let Err(error) = self.call(&Vec::from_iter(undo.words())) {
                panic!("a return has failed: {error}");
            }
        }
        (self.driver.context, self.driver.caller) = (context, caller);
    }

    fn step(&mut self, line: &str) -> Result<String, Problem> {
        self.drive(|driver, engine| driver.step(engine, line))
    }

    fn drive<T>(&mut self, run: impl FnOnce(&mut Driver, &mut TestEngine) -> T) -> T {
        let mut driver = std::mem::take(&mut self.driver);
        let result = run(&mut driver, self);
        self.driver = driver;
        result
    }

    /// Lets a number of milliseconds pass as on a node: waits time out, and timers and
    /// `HOUSEKEEPING` run when they are due. Panics if one of them fails or never ends.
    #[track_caller]
    pub fn sleep_ms(&mut self, by: u64) {
        or_panic(self.drive(|driver, engine| driver.sleep(engine, by)));
    }

    /// Advances the clock by a number of milliseconds. Unlike [`TestEngine::sleep_ms`], it does not
    /// run timers or `HOUSEKEEPING`, so that a test can see what is due and not done yet.
    pub fn advance_ms(&mut self, by: u64) {
        self.driver.set_time(self.now_ms() + by);
    }

    /// The current time in milliseconds since 1970.
    pub fn now_ms(&self) -> u64 {
        self.driver.moment.time_ms
    }

    /// The fuel that the last command or transaction would use at least, for its accesses to the
    /// tables. `outboard engine test` measures all of it.
    pub fn least_fuel(&self) -> u64 {
        self.least_fuel
    }

    /// Replaces the engine, like an upgrade of a running cluster. The new engine takes over the
    /// tables if it can use their layout, and otherwise converts them. Panics if it can do neither,
    /// or if one of the engines has a [`Storage`](crate::Storage).
    ///
    /// It makes the checks of a cluster, and panics with the table and key of a record that fails
    /// one. No declared table may be lost or misread, and the new engine must be able to run every
    /// pending timer and to read all keys of its types.
    ///
    /// With a conversion back, converting there and back must result in the same
    /// tables. Without one, every record must be converted to something. Tables that the
    /// conversion declares as `dropped`, `altered` or `rebuilt` are the exceptions.
    ///
    /// Until a rollback, every write is checked too. It is converted back, and the result must be
    /// that of converting all records. Unless the engine has `caches`, it also runs twice on the
    /// same tables, and must have the same reply and writes both times.
    pub fn upgrade(&mut self, engine: &'static Engine) {
        let from = self.engine.layout;
        let to = engine.layout;
        assert!(
            !std::ptr::eq(engine, self.engine),
            "{} replaces itself; if these are two crates, give their libraries different names",
            engine.name
        );
        assert!(
            self.engine.storage.is_none() && engine.storage.is_none(),
            "upgrades of an engine with a storage run only in a cluster: see `outboard demo`"
        );
        checks::assert_defaults_are_valid(engine);
        checks::assert_timers_can_run(&self.tables, engine);
        let keys = self.prepare_keys(engine, false);
        let old = self.engine;
        let conversion = find(engine, old, from, to).or_else(|| self.stored.conversion(old, engine));
        let unusable = self.stored.unusable(engine);
        let is_usable = engine.can_use(from) && unusable.is_none();
        if !is_usable && conversion.is_none() {
            let differing = Vec::from_iter(self.stored.differing(old, engine));
            assert!(differing.len() < 2, "an upgrade converts only one module, not {}", differing.join(" and "));
            let left = unusable.filter(|_| engine.can_use(from)).map(|(name, number)| format!("{name}/{number}"));
            let layout = left.unwrap_or_else(|| from.to_string());
            panic!("{} can neither use nor convert tables of the layout {layout}", engine.name);
        }
        let sample = self.sample();
        self.engine = engine;
        self.repeats_writes = !engine.caches;
        if is_usable && (old.can_use(to) || conversion.is_none()) {
            let described = self.plan_tables([old, engine], [None, None]);
            if described.is_automatic {
                described::reshaped(&described.forward, &mut self.tables).unwrap_or_else(|reason| panic!("{reason}"));
            }
            self.switch_triggers(old, &sample, false);
            // This checks the types of the tables. Caches would be shared with other tests.
            if let Some(open) = engine.open.filter(|_| !engine.caches) {
                or_panic(self.open(open).map_err(Problem::Failed));
            }
            let stored = self.stored.upgrade(engine, None);
            self.previous = match old.can_use(to) {
                true => Ok(Previous { engine: old, converted: None, described, stored }),
                false => Err(format!("{} cannot use tables of the layout {to}", old.name)),
            };
            self.switch_keys(keys, self.previous.is_ok());
            return;
        }
        let forward = conversion.expect("the tables are not usable as they are");
        let (from, to) = (forward.source, forward.target);
        let back = find(engine, old, to, from);
        let described = self.plan_tables([old, engine], [conversion, back]);
        let stored = self.stored.upgrade(engine, conversion);
        let converted = checks::converted(forward, &self.tables);
        let tables = std::mem::replace(&mut self.tables, converted);
        self.previous = match back {
            Some(back) => {
                let trip = RoundTrip { forward, back };
                trip.assert_old_comes_back(&tables, &self.tables);
                Ok(Previous { engine: old, converted: Some((tables, trip)), described, stored })
            }
            None => {
                checks::assert_all_are_converted(forward, &tables);
                Err(format!("no engine has a conversion from {to} to {from}"))
            }
        };
        self.switch_keys(keys, self.previous.is_ok());
        self.switch_triggers(old, &sample, false);
    }

    /// Returns to the engine before the last upgrade, with all writes since then. Panics if that
    /// is not possible, for example because the old layout can't hold one of these writes.
    ///
    /// Like a cluster, it checks that no record is lost. Each one must exist again after a
    /// conversion back and forward, unless its table is `dropped` on the way back. Its value may
    /// differ only in fields for which the old layout has no place, and converting it back once more
    /// must have the same result as the first time.
    ///
    /// The same holds for the keys of a module's type. If one would be damaged or deleted, it panics
    /// unless [`TestEngine::allow_loss`] has accepted that.
    pub fn rollback(&mut self) {
        let old = self.previous.as_ref().ok().map(|previous| previous.engine);
        let keys = old.and_then(|old| self.prepare_keys(old, true));
        let previous = std::mem::replace(&mut self.previous, no_way_back());
        let Previous { engine, converted, described, stored } =
            previous.unwrap_or_else(|reason| panic!("a rollback is not possible: {reason}"));
        checks::assert_timers_can_run(&self.tables, engine);
        if let Some(later) =
            self.tables.reported_layouts().iter().find(|it| converted.is_none() && !engine.can_use(**it))
        {
            panic!("a rollback is not possible: {} cannot use tables of the layout {later}", engine.name);
        }
        let sample = self.sample();
        if let Some((tables, trip)) = converted {
            trip.assert_new_comes_back(&self.tables, &described.back);
            self.tables = tables;
        } else if described.is_automatic {
            let returned = described::reshaped(&described.back, &mut self.tables);
            returned.unwrap_or_else(|reason| panic!("a rollback is not possible: {reason}"));
        }
        self.described = described.returned;
        self.switch_keys(keys, false);
        self.stored = stored;
        let before = std::mem::replace(&mut self.engine, engine);
        self.switch_triggers(before, &sample, true);
        self.repeats_writes = false;
    }

    /// Applies changes to the tables of the previous engine.
    fn mirror(&mut self, changes: Vec<Change>) {
        if let Some(reason) =
            self.previous.as_ref().ok().and_then(|it| described::misplaced(&it.described.back, &changes))
        {
            self.previous = Err(reason);
        }
        let Ok(Previous { converted: Some((tables, trip)), .. }) = &mut self.previous else { return };
        match checks::apply(trip.back, changes, tables) {
            Ok(()) => trip.assert_old_is_current(tables, &self.tables),
            Err(reason) => self.previous = Err(reason),
        }
    }

    /// The tables, for checking their contents.
    pub fn tables(&self) -> &MemoryTables {
        &self.tables
    }
}

#[track_caller]
fn or_panic<T>(result: Result<T, Problem>) -> T {
    match result {
        Ok(value) => value,
        Err(problem) => panic!("{}", problem.into_text()),
    }
}

fn no_way_back<T>() -> Result<T, String> {
    Err("the engine was not replaced".to_owned())
}

/// The conversion between two layouts, from either engine. The new one takes precedence.
fn find(new: &'static Engine, old: &'static Engine, source: Layout, target: Layout) -> Option<&'static Conversion> {
    new.conversion(source, target).or_else(|| old.conversion(source, target))
}

/// Runs a [script](self#scripts) on a new [`TestEngine`], which it returns for further checks.
/// Panics at the first reply that differs.
#[track_caller]
pub fn run_script(engine: &'static Engine, story: &str) -> TestEngine {
    let mut test_engine = TestEngine::new(engine);
    continue_script(&mut test_engine, story);
    test_engine
}

/// Runs a script like [`run_script`], but on an existing [`TestEngine`].
#[track_caller]
pub fn continue_script(engine: &mut TestEngine, story: &str) {
    if let Err(error) = engine.drive(|driver, engine| script::play(driver, engine, story)) {
        panic!("line {}: {error}", error.line);
    }
}

/// Runs each [script](self#scripts) `*.txt` of a folder on a new [`TestEngine`]. In `cargo test`,
/// `"tests"` is that folder of the crate. Panics with the file and line of each script that fails,
/// and if there is no script.
#[track_caller]
pub fn run_scripts(engine: &'static Engine, folder: impl AsRef<Path>) {
    let folder = folder.as_ref();
    let paths = backend::scripts_in(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    assert!(!paths.is_empty(), "{} has no script *.txt", folder.display());
    let read = |path: &Path| backend::script_text(&std::fs::read(path).map_err(|error| error.to_string())?);
    let failure = |path: &std::path::PathBuf| match read(path) {
        Ok(story) => {
            let error = script::play(&mut Driver::default(), &mut TestEngine::new(engine), &story).err()?;
            Some(format!("{}:{}: {error}", path.display(), error.line))
        }
        Err(error) => Some(format!("{}: {error}", path.display())),
    };
    let failures: Vec<String> = paths.iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
