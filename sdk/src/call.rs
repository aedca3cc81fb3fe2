//! Calls of a command from another one, with typed arguments and results.
//!
//! | result | from the reply |
//! | --- | --- |
//! | `()` | any |
//! | `i64`, `i32`, `u64`, `u32`, `usize`, `f64` | a number, or a string that is one |
//! | `bool` | false for 0, false and nil; true for other integers, true and `OK` |
//! | `Vec<u8>`, `String`, `Key`, `Value` | a string |
//! | `Option<T>` | nil, or that of `T` |
//! | `Vec<T>`, [`Set<T>`](crate::Set), tuples | an array or a set |
//! | [`Map<K, V>`](crate::Map), `Vec<(K, V)>` | a map, or an array of pairs |
//! | [`AnyReply`] | any |

mod arguments;
mod results;

pub use arguments::{ToArg, ToArgs};
pub use results::{AnyReply, FromReply};

use crate::context::{Context, Protocol};
use crate::dispatch::{find, named};
use crate::engine::{Command, Engine};
use crate::error::{Error, Result};
use crate::extension::{Scope, TableRange, Trace, running};
use crate::random::Random;
use crate::returns;
use crate::store::{Moment, ReadAccess, Store, View};
use crate::triggers::{guard, journal};

impl Engine {
    /// Runs a command of this engine within a command of one that [extends](crate::extension) it:
    /// `let added: u64 = redis::ENGINE.call(store, ("ZADD", &key, "GT", 2.5, member))?`.
    ///
    /// The words are [`ToArgs`], and the result is [`FromReply`], from the reply in RESP3. The
    /// command never waits. Its error is returned as an `Err`, which undoes nothing until the
    /// calling command fails too.
    pub fn call<T: FromReply>(&self, store: &mut Store<'_>, words: impl ToArgs) -> Result<T> {
        self.check_caller(store.scope())?;
        apply(self.commands, store, &words).and_then(result)
    }

    /// Runs a command that only reads, like [`Engine::call`]. It takes a [`View`] or a [`Store`].
    pub fn read<T: FromReply>(&self, store: &impl ReadAccess, words: impl ToArgs) -> Result<T> {
        let view = store.view();
        self.check_caller(view.scope())?;
        query(self.commands, view, &words).and_then(result)
    }

    /// Lends the store of an extension with the tables of this engine, for its Rust functions.
    pub fn store<'a>(&self, store: &'a mut Store<'_>) -> Store<'a> {
        store.within(Scope { tables: TableRange::of(self.layout), ..store.scope() })
    }

    /// Returns a view of this engine's tables, like [`Engine::store`].
    pub fn view<'a>(&self, store: &'a impl ReadAccess) -> View<'a> {
        let view = store.view();
        view.within(Scope { tables: TableRange::of(self.layout), ..view.scope() })
    }

    fn check_caller(&self, scope: Scope<'_>) -> Result<()> {
        if let Some(running) = scope.engine.filter(|running| !running.has_tables_of(self)) {
            let (running, name) = (running.name, self.name);
            return Err(format!("ERR {running} calls a command of {name}, but its engine! lacks `extends`").into());
        }
        Ok(())
    }

    fn has_tables_of(&self, other: &Engine) -> bool {
        let name = self.storage.map_or(self.layout.name, |storage| storage.layout.name);
        matches!(name.strip_prefix(other.layout.name).map(str::as_bytes), Some([] | [b'/', ..]))
            || parts(name).next() == parts(other.layout.name).next()
                && parts(other.layout.name).all(|part| parts(name).any(|own| own == part))
    }
}

/// The names of the base and the extensions in the name of a layout.
fn parts(layout: &str) -> impl Iterator<Item = &str> {
    layout.split('+').filter_map(|part| part.split('/').next())
}

impl Store<'_> {
    /// Runs any command of the running engine like [`Engine::call`], also one of another module:
    /// `store.call::<()>(("JSON.SET", &key, "$", "{}"))?`. [`View::has_command`] tells whether
    /// that module is there.
    pub fn call<T: FromReply>(&mut self, words: impl ToArgs) -> Result<T> {
        apply(all_commands(self.scope()), self, &words).and_then(result)
    }
}

impl View<'_> {
    /// Runs any command of the running engine that only reads, like [`Store::call`].
    pub fn call<T: FromReply>(&self, words: impl ToArgs) -> Result<T> {
        query(all_commands(self.scope()), *self, &words).and_then(result)
    }

    /// Whether the running engine has a command with this name, in any case. A subcommand is
    /// written as in `XINFO|STREAM`.
    pub fn has_command(&self, name: &str) -> bool {
        let commands = all_commands(self.scope());
        match name.contains('|') {
            true => commands.iter().any(|command| command.name.eq_ignore_ascii_case(name)),
            false => named(commands, name.as_bytes()).is_some(),
        }
    }
}

fn all_commands(scope: Scope<'_>) -> &'static [Command] {
    scope.engine.map_or_else(running::commands, |engine| engine.commands)
}

/// A command that has run, and its reply.
type Called = (&'static Command, Vec<u8>);

fn apply(commands: &'static [Command], store: &mut Store<'_>, given: &dyn ToArgs) -> Result<Called> {
    let (command, words) = prepare(commands, given)?;
    let (moment, context) = inner_call(&store.view());
    let scope = Scope { tables: TableRange::default(), ..store.scope() };
    let store = &mut store.within(scope).at(moment).with_context(context);
    let reply = returns::called(|| guard::calling(command, words, |words| command.apply(store, words)))?;
    Ok((command, reply))
}

fn query(commands: &'static [Command], view: View<'_>, given: &dyn ToArgs) -> Result<Called> {
    let (command, words) = prepare(commands, given)?;
    let (moment, context) = inner_call(&view);
    let scope = Scope { tables: TableRange::default(), ..view.scope() };
    let view = &view.within(scope).at(moment).with_context(context);
    Ok((command, guard::calling(command, words, |words| command.query(view, words))?))
}

fn prepare(commands: &'static [Command], given: &dyn ToArgs) -> Result<(&'static Command, Vec<Vec<u8>>)> {
    let mut words = Vec::with_capacity(4);
    given.append_to(&mut words);
    Ok((find(commands, &words)?, words))
}

/// The moment and context of a call. Each has a seed of its own.
fn inner_call(view: &View<'_>) -> (Moment, Context) {
    let earlier = view.scope().trace.map_or(0, |trace| trace.calls.replace(trace.calls.get() + 1));
    let seed = Random::new(!view.moment().seed.wrapping_add(earlier)).next_u64();
    let context = Context { database: view.context().database, protocol: Protocol::Resp3, ..Context::default() };
    (Moment { seed, ..view.moment() }, context)
}

fn result<T: FromReply>((command, reply): Called) -> Result<T> {
    let reply = AnyReply::parse(&reply)?;
    let kind = reply.kind();
    T::from_reply(reply).ok_or_else(|| {
        format!("ERR {} has returned {kind} that does not fit the type {}", command.name, std::any::type_name::<T>())
            .into()
    })
}

/// The failure of a command that [`Command::attempt`] has run.
#[derive(Clone, Eq, PartialEq, Debug)]
#[non_exhaustive]
pub struct Failure {
    /// The command's error.
    pub error: Error,
    /// Whether the command belongs to an extension and has written, reported or published
    /// something, or a trigger has rejected it. The caller must then fail as well, so that none of it
    /// is kept.
    pub is_incomplete: bool,
}

impl Command {
    /// Runs the command like [`Command::apply`], for an interpreter of scripts that may continue
    /// after an error.
    #[inline(always)]
    pub fn attempt(&self, store: &mut Store<'_>, words: Vec<Vec<u8>>) -> std::result::Result<Vec<u8>, Failure> {
        let trace = Trace::default();
        let reply = self.apply(&mut store.within(Scope { trace: Some(&trace), ..store.scope() }), words);
        let reply = reply.map_err(|error| Failure { error, is_incomplete: trace.is_incomplete.get() })?;
        journal::deliver(store).map(|()| reply).map_err(|error| Failure { error, is_incomplete: true })
    }
}
