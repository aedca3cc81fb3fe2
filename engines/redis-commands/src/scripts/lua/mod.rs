//! Lua 5.1 as Redis offers it.
//!
//! The compiler is that of the crate `rilua`. Its virtual machine is not used, because its strings
//! have a hash that skips bytes, and that nothing outside of the crate can replace.
//!
//! - `source` and `bytecode` turn a script into a function, and `loaded` keeps that.
//! - `library` does that for the functions of a library, which `registration` collects.
//! - `machine` runs a function, and `api` is the access to its arguments and values.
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
mod library;
mod loaded;
mod machine;
mod math;
mod numbers;
mod patterns;
mod redis;
mod registration;
mod replies;
mod sort;
mod source;
mod string;
mod structs;
mod table;

use outboard_sdk::{Error, Result, Value};

use super::caller::Caller;
use super::{Inputs, Sha};
use api::{Lua, LuaError, Slot, Val};
pub(super) use bytecode::BYTECODE_VERSION;
pub(super) use library::{Built, Entry, build};
pub(super) use loaded::{Digest, digest};
use loaded::{Form, Loaded, Start};
use machine::{Closure, Member};
pub(super) use registration::Registered;

/// The name of a script in error messages.
const CHUNK_NAME: &str = "@user_script";
/// The name of a library in error messages.
const LIBRARY_CHUNK_NAME: &str = "@user_function";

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

/// The bytecode of a script, or a program of a library.
pub(super) enum Bytecode<'a> {
    Given(&'a [u8]),
    /// The function reads it, unless a script with this digest is still loaded.
    Stored(Option<Digest>, &'a dyn Fn() -> Vec<u8>),
}

/// Runs bytecode in a new interpreter. After an `Err`, none of its writes may be kept.
pub(super) fn run(sha: Sha, code: Bytecode, inputs: Inputs, caller: Caller) -> Result<Ending> {
    interpret(Loaded::get(code, Form::Script), caller, |lua, start| {
        let Start::Main(main) = start else { unreachable!("a script has a main function") };
        let main = lua.heap.add_closure(Closure::Script(main.clone(), Box::default()));
        let mut words = inputs.words.into_iter();
        for (name, count) in [("KEYS", inputs.key_count), ("ARGV", words.len() - inputs.key_count)] {
            let array = array_of(lua, words.by_ref().take(count));
            lua.set_field(lua.globals, name, array);
        }
        drop(words);
        finish(lua, &sha.0, main, &[])
    })
}

/// Like [`run`], for the function that is this object of a program.
pub(super) fn call(name: &[u8], program: Bytecode, object: u32, inputs: Inputs, caller: Caller) -> Result<Ending> {
    interpret(Loaded::get(program, Form::Program), caller, |lua, start| {
        let Start::Image(image) = start else { unreachable!("a program has an image") };
        let redis = Member::Library(redis::LIBRARY_OF_FUNCTIONS).create(lua);
        lua.set_field(lua.globals, "redis", redis);
        let function = image.restore(lua, object, registration::BUILTINS);
        let mut words = inputs.words.into_iter();
        let arguments = [array_of(lua, words.by_ref().take(inputs.key_count)), array_of(lua, words)];
        finish(lua, name, function, &arguments)
    })
}

#[inline(always)]
fn interpret(
    mut loaded: Loaded,
    mut caller: Caller,
    run: impl FnOnce(&mut Lua, &Start) -> Result<Ending>,
) -> Result<Ending> {
    let mut lua = Lua::new(loaded.lend_strings(), base::GLOBALS, string::LIBRARY);
    math::seed(&mut lua, caller.next_seed());
    lua.keep(Slot::Caller, caller);
    let ending = run(&mut lua, &loaded.start);
    loaded.keep(lua.heap.strings);
    ending
}

fn array_of(lua: &mut Lua, words: impl Iterator<Item = Value>) -> Val {
    let strings = words.map(|word| lua.owned_string(word.0).into()).collect();
    lua.array(strings)
}

/// Calls the function of the script with this name, and converts its result or its error.
fn finish(lua: &mut Lua, name: &[u8], function: Val, arguments: &[Val]) -> Result<Ending> {
    let outcome = lua.call(function, arguments);
    if let Some(error) = redis::caller(lua).take_incomplete() {
        return Err(error);
    }
    let error = match outcome {
        Ok(value) => match replies::from_value(lua, value) {
            Ok(reply) => return Ok(Ending::Returned(reply)),
            Err(error) => error,
        },
        Err(error) => describe(lua, error, name),
    };
    Ok(Ending::Failed { error, has_written: redis::caller(lua).has_written() })
}

/// Describes an error that no `pcall` has caught. The interpreter still has the calls' frames.
fn describe(lua: &mut Lua, error: LuaError, name: &[u8]) -> Error {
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
        // The function that a library has registered is one of the interpreter's own.
        None if lua.active_calls() == 1 => return replies::error(&message, ""),
        None => "=[C]:-1".to_owned(),
    };
    replies::error(&message, &format!(" script: {}, on {place}.", String::from_utf8_lossy(name)))
}
