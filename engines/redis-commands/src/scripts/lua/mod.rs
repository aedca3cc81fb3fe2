//! Lua 5.1 as Redis offers it.
//!
//! The compiler is that of the crate `rilua`. Its virtual machine is not used, because its strings
//! have a hash that skips bytes, and that nothing outside of the crate can replace.
//!
//! - `source` and `bytecode` turn a script into a function, and `loaded` keeps that.
//! - `machine` runs it, and `api` is the access to its arguments and values.
//! - `base` lists the globals. Each library has a module with its name.
//! - `replies` converts between replies and values.

mod api;
mod base;
mod bit;
mod bytecode;
mod chunks;
mod cjson;
mod cmsgpack;
mod coroutine;
mod format;
mod loaded;
mod machine;
mod math;
mod numbers;
mod patterns;
mod redis;
mod replies;
mod sort;
mod source;
mod string;
mod structs;
mod table;

use outboard_sdk::{Error, Result};

use super::caller::Caller;
use super::{Inputs, Sha};
use api::{Lua, LuaError, Slot, Val};
pub(super) use bytecode::BYTECODE_VERSION;
use loaded::Loaded;
pub(super) use loaded::{Digest, digest};
use machine::Closure;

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
pub(super) fn run(sha: Sha, code: Bytecode, inputs: Inputs, mut caller: Caller) -> Result<Ending> {
    let mut script = match code {
        Bytecode::Given(bytecode) => Loaded::decode(bytecode, None),
        Bytecode::Stored(digest, read) => {
            digest.and_then(Loaded::take).unwrap_or_else(|| Loaded::decode(&read(), digest))
        }
    };
    let mut lua = Lua::new(script.lend_strings(), base::GLOBALS, string::LIBRARY);
    math::seed(&mut lua, caller.next_seed());
    lua.keep(Slot::Caller, caller);
    let main = lua.heap.add_closure(Closure::Script(script.main.clone(), Box::default()));
    let ending = run_main(&mut lua, sha, main, inputs);
    script.keep(lua.heap.strings);
    ending
}

fn run_main(lua: &mut Lua, sha: Sha, main: Val, inputs: Inputs) -> Result<Ending> {
    let mut words = inputs.words.into_iter();
    for (name, count) in [("KEYS", inputs.key_count), ("ARGV", words.len() - inputs.key_count)] {
        let strings = words.by_ref().take(count).map(|word| lua.owned_string(word.0).into()).collect();
        let array = lua.array(strings);
        lua.set_field(lua.globals, name, array);
    }
    drop(words);
    let outcome = lua.call(main, &[]);
    if let Some(error) = redis::caller(lua).take_incomplete() {
        return Err(error);
    }
    let error = match outcome {
        Ok(value) => match replies::from_value(lua, value) {
            Ok(reply) => return Ok(Ending::Returned(reply)),
            Err(error) => error,
        },
        Err(error) => describe(lua, error, sha),
    };
    Ok(Ending::Failed { error, has_written: redis::caller(lua).has_written() })
}

/// Describes an error that no `pcall` has caught. The interpreter still has the calls' frames.
fn describe(lua: &mut Lua, error: LuaError, sha: Sha) -> Error {
    let raised = lua.error_value(error);
    let message = if let Val::Table(table) = raised {
        let text = lua.field(table, "err");
        lua.text(text).map_or(b"ERR unknown error".to_vec(), |text| text.to_vec())
    } else {
        let text = base::plain_text(lua, raised);
        [b"ERR ", lua.bytes(text).unwrap_or_default()].concat()
    };
    let place = match lua.line(0).or_else(|| lua.line(1)) {
        Some((source, line)) => format!("{source}:{line}"),
        None => "=[C]:-1".to_owned(),
    };
    replies::error(&message, &format!(" script: {}, on {place}.", String::from_utf8_lossy(&sha.0)))
}
