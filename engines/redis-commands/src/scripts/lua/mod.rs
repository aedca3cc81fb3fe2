//! Lua 5.1 as Redis offers it, on the interpreter of the crate `rilua`.
//!
//! The compiler, the virtual machine and the simpler library functions are rilua's. This module
//! replaces the functions whose results differ from Lua's, or depend on the width of `usize`.
//!
//! - `api` is the access to arguments and values, and `collector` configures the collector.
//! - `source` and `bytecode` turn a script into a function, and `loaded` keeps that.
//! - `library` creates read-only libraries when a script uses them. `base` lists the globals.
//! - `replies` converts between replies and values.

mod api;
mod base;
mod bit;
mod bytecode;
mod cjson;
mod cmsgpack;
mod collector;
mod coroutine;
mod format;
mod library;
mod loaded;
mod math;
mod numbers;
mod patterns;
mod redis;
mod replies;
mod source;
mod string;
mod structs;
mod table;

use outboard_sdk::{Error, Result, Value};
use rilua::LuaError;
use rilua::vm::closure::Closure;

use super::Sha;
use super::caller::Caller;
use api::{Api, Lua, Outcome, Slot, Val};
pub(super) use bytecode::BYTECODE_VERSION;
use loaded::Loaded;
pub(super) use loaded::{Digest, digest};

/// The name of a script in error messages.
const CHUNK_NAME: &str = "@user_script";

/// How a script has ended.
pub(super) enum Ending {
    /// With this reply, which may be an error that the script has returned.
    Returned(Vec<u8>),
    /// With an error that the script has raised.
    Failed { error: Error, has_written: bool },
}

/// Compiles a script to bytecode.
pub(super) fn compile(code: &[u8]) -> Result<Vec<u8>> {
    source::compile(code, CHUNK_NAME)
        .map_err(|error| replies::error(format!("ERR Error compiling script (new function): {error}").as_bytes(), ""))
}

/// The bytecode of a script.
pub(super) enum Bytecode<'a> {
    Given(&'a [u8]),
    /// The function reads it, unless a script with this digest is still loaded.
    Stored(Option<Digest>, &'a dyn Fn() -> Vec<u8>),
}

/// Runs bytecode in a new interpreter. After an `Err`, none of its writes may be kept.
pub(super) fn run(sha: Sha, code: Bytecode, keys: &[Value], arguments: &[Value], mut caller: Caller) -> Result<Ending> {
    let mut script = match code {
        Bytecode::Given(bytecode) => Loaded::decode(bytecode, None),
        Bytecode::Stored(digest, read) => {
            digest.and_then(Loaded::take).unwrap_or_else(|| Loaded::decode(&read(), digest))
        }
    };
    let mut lua = script.start();
    math::seed(&mut lua, caller.next_seed());
    lua.keep(Slot::Caller, caller);
    let witness = collector::configure(&mut lua);
    let main = bytecode::closure(&mut lua, script.main.clone());
    let ending = run_main(&mut lua, sha, main, keys, arguments);
    if !witness.has_seen_collection(&lua) {
        script.keep(lua);
    }
    ending
}

fn run_main(lua: &mut Lua, sha: Sha, main: Val, keys: &[Value], arguments: &[Value]) -> Result<Ending> {
    library::open_globals(lua, base::GLOBALS, string::LIBRARY);
    for (name, words) in [("KEYS", keys), ("ARGV", arguments)] {
        let words: Vec<Val> = words.iter().map(|word| lua.string(word)).collect();
        let words = lua.array(&words);
        library::add_global(lua, name, words);
    }
    let outcome = call(lua, main);
    if let Some(error) = redis::caller(lua).take_incomplete() {
        return Err(error);
    }
    let error = match outcome {
        Ok(value) => match replies::from_value(lua, value) {
            Ok(reply) => return Ok(Ending::Returned(reply)),
            Err(error) => error,
        },
        Err(error) => describe(lua, &error, sha),
    };
    Ok(Ending::Failed { error, has_written: redis::caller(lua).has_written() })
}

fn call(lua: &mut Lua, function: Val) -> Outcome<Val> {
    let at = lua.top;
    lua.push(function);
    lua.call_function(at, 1)?;
    Ok(lua.pop())
}

/// Describes an error that no `pcall` has caught. The interpreter still has the calls' frames.
fn describe(lua: &mut Lua, error: &LuaError, sha: Sha) -> Error {
    let raised = lua.error_object;
    let message = match raised {
        Some(Val::Table(table)) => {
            let text = lua.field(table, "err");
            lua.text(text).map_or(b"ERR unknown error".to_vec(), |text| text.to_vec())
        }
        _ => format!("ERR {error}").into_bytes(),
    };
    let position = |frame: usize| {
        let frame = &lua.call_stack[frame];
        let Val::Function(function) = lua.stack_get(frame.func) else { return None };
        let proto = &lua.gc.closures.get(function).and_then(Closure::as_lua)?.proto;
        Some((proto.source.as_str(), *proto.line_info.get(frame.saved_pc.saturating_sub(1))?))
    };
    // The machine does not always save its position before it fails, but its message has the line.
    let exact = position(lua.ci).map(|(source, line)| {
        let named = message.split(|byte| *byte == b':').nth(1).filter(|_| source == CHUNK_NAME);
        (source, named.and_then(|line| str::from_utf8(line).ok()?.parse().ok()).unwrap_or(line))
    });
    let place = match exact.or_else(|| position(lua.ci.checked_sub(1)?)) {
        Some((source, line)) => format!("{}:{line}", source.chars().take(128).collect::<String>()),
        None => "=[C]:-1".to_owned(),
    };
    replies::error(&message, &format!(" script: {}, on {place}.", String::from_utf8_lossy(&sha.0)))
}
