//! The commands that the SDK provides for the leader: they run timers, and the housekeeping of a
//! base apart from that of its extensions. They serve the interfaces `timers` and `housekeeping`,
//! and native tests call them directly. Further commands examine what triggers derive, and serve the
//! settings of modules.
//!
//! They are not among [`Engine::commands`], so no script can call them.

use crate::args::{Args, FromArgs};
use crate::call::{AnyReply, FromReply};
use crate::dispatch;
use crate::engine::{Command, Engine, Handler, name_code};
use crate::error::{Error, Result};
use crate::extension::{Scope, TableRange, Trace};
use crate::hooks::name;
use crate::reply::encode;
use crate::settings::commands as settings;
use crate::shape::{ArgumentSpec, KeyPositions};
use crate::store::{Store, View};
use crate::timers::run;
use crate::triggers::journal;

pub(crate) const fn command(name: &'static str, min: u32, max: Option<u32>, run: Handler) -> Command {
    let arguments = ArgumentSpec { min, max, keys: KeyPositions::NONE };
    Command { name, summary: "A node runs it.", arguments, run, code: name_code(name.as_bytes()) }
}

static PROVIDED: [Command; 5] = [
    command(name::RUN_PART, 1, Some(1), Handler::Write(part)),
    command(name::PART_DUE, 1, Some(1), Handler::Read(part_due)),
    command(name::RUN_TIMERS, 3, Some(4), Handler::Write(run::step)),
    command(name::TIMERS_DUE, 1, Some(1), Handler::Read(run::due)),
    command(name::POSTPONE, 3, Some(3), Handler::Write(run::failed)),
];

/// These belong to no interface, so the host runs them like commands of the engine.
static PLAIN: [Command; 5] = [
    command(name::SAMPLE, 0, Some(0), Handler::Write(sample)),
    command(name::COMPARE, 0, Some(0), Handler::Write(compare)),
    settings::SET,
    settings::GET_ALL,
    settings::GET,
];

/// Finds a command among those of an engine, or else among the provided ones.
#[inline]
pub(crate) fn find(commands: &'static [Command], words: &[Vec<u8>]) -> Result<&'static Command> {
    find_for_host(commands, words).or_else(|error| dispatch::find(&PROVIDED, words).map_err(|_| error))
}

/// Finds a command that the host passes to the interface `commands`.
#[inline(always)]
pub(crate) fn find_for_host(commands: &'static [Command], words: &[Vec<u8>]) -> Result<&'static Command> {
    dispatch::find(commands, words).or_else(|error| dispatch::find(&PLAIN, words).map_err(|_| error))
}

/// The engine in which a provided command runs.
pub(crate) fn running(scope: Scope<'_>) -> &Engine {
    scope.engine.expect("only an engine runs the provided commands")
}

/// HOUSEKEEPING-PART level
fn part(store: &mut Store<'_>, args: Args) -> Result<Vec<u8>> {
    let (command, trace) = select(store.scope(), name::RUN, args)?;
    let scope = Scope { trace: Some(&trace), ..store.scope() };
    command.apply(&mut store.within(scope), Vec::new()).map(as_time)
}

/// HOUSEKEEPING-PART-DUE level
fn part_due(view: &View<'_>, args: Args) -> Result<Vec<u8>> {
    let (command, trace) = select(view.scope(), name::DUE, args)?;
    command.query(&view.within(Scope { trace: Some(&trace), ..view.scope() }), Vec::new()).map(as_time)
}

/// HOUSEKEEPING-SAMPLE
fn sample(store: &mut Store<'_>, args: Args) -> Result<Vec<u8>> {
    refuse_client(store, &args)?;
    Ok(encode(&journal::runtime().map_or(Ok(String::new()), |triggers| (triggers.sample)(store))?))
}

/// HOUSEKEEPING-COMPARE
fn compare(store: &mut Store<'_>, args: Args) -> Result<Vec<u8>> {
    refuse_client(store, &args)?;
    Ok(encode(&journal::runtime().map_or(Ok(0), |triggers| (triggers.compare)(store))?))
}

/// A client can get any words into the log. The host's own calls have the seed 0, which no entry has.
fn refuse_client(store: &Store<'_>, args: &Args) -> Result<()> {
    if store.moment().seed == 0 { Ok(()) } else { Err(Error::unknown_command(&[args.command().into()])) }
}

fn select<'a>(scope: Scope<'a>, name: &str, mut args: Args) -> Result<(&'a Command, Trace)> {
    let engine = running(scope);
    let tables = TableRange::levels(engine.layout).nth(u32::from_args(&mut args)? as usize);
    let found = engine.command(name.as_bytes()).zip(tables.map(Trace::of_part));
    found.ok_or(Error::constant("ERR the engine's housekeeping has no such part"))
}

/// A part may return a time as text, like when all parts run together.
fn as_time(reply: Vec<u8>) -> Vec<u8> {
    AnyReply::parse(&reply).ok().and_then(Option::<u64>::from_reply).map_or(reply, |time_ms| encode(&time_ms))
}
