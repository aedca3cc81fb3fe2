//! Lua as Redis offers it. The language itself is the crate `outboard-lua`.
//!
//! - `loaded` keeps decoded scripts, and `stamp` identifies their bytecode and its compiler.
//! - `library` builds the functions of a library, which `registration` collects, and `function`
//!   calls one.
//! - `globals` lists what a script can use, among it the library `redis`.
//! - `replies` converts between replies and values.

mod function;
mod globals;
mod library;
mod loaded;
mod redis;
mod registration;
mod replies;
mod stamp;

use outboard_lua::libraries::{base, math, string};
use outboard_lua::{Lua, LuaError, Val, Word};
use outboard_sdk::{Error, Result, Value};

use super::caller::Caller;
use super::{Inputs, Sha};
pub(super) use function::{Call, Callee, call};
pub(super) use library::{Built, Entry, build, build_joined};
use loaded::{Form, Loaded, Start};
pub(super) use registration::Registered;
pub(super) use stamp::{BYTECODE_VERSION, Stamp};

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
    compile_chunk(code, CHUNK_NAME, "ERR Error compiling script (new function): ")
}

fn compile_chunk(code: &[u8], name: &str, error_prefix: &str) -> Result<Vec<u8>> {
    outboard_lua::compile(code)
        .map_err(|error| replies::error(&[error_prefix.as_bytes(), &error.message(name.as_bytes())].concat(), ""))
}

/// The bytecode of a script, or a program of a library.
pub(super) enum Bytecode<'a> {
    Given(&'a [u8]),
    /// The function reads it, unless a script with this stamp is still loaded.
    Stored(Stamp, &'a dyn Fn() -> Vec<u8>),
}

/// Runs bytecode in a new interpreter. After an `Err`, none of its writes may be kept.
pub(super) fn run(sha: Sha, code: Bytecode, inputs: Inputs, caller: Caller) -> Result<Ending> {
    interpret(Loaded::get(code, Form::Script), caller, |lua, start| {
        let Start::Main(main) = start else { unreachable!("a script has a main function") };
        let main = lua.main_function(main.clone());
        let mut words = inputs.words.into_iter();
        for (name, count) in [("KEYS", inputs.key_count), ("ARGV", words.len() - inputs.key_count)] {
            let array = array_of(lua, words.by_ref().take(count));
            lua.set_field(lua.globals, name, array);
        }
        drop(words);
        finish(lua, &sha.0, main, &[])
    })
}

#[inline(always)]
fn interpret(
    mut loaded: Loaded,
    mut caller: Caller,
    run: impl FnOnce(&mut Lua, &Start) -> Result<Ending>,
) -> Result<Ending> {
    let mut lua = Lua::new(loaded.lend_strings(), globals::GLOBALS, string::LIBRARY);
    math::seed(&mut lua, caller.next_seed());
    let moment = caller.moment();
    lua.keep(caller);
    let ending = run(&mut lua, &loaded.start);
    loaded.keep(lua.into_strings(), moment);
    ending
}

fn array_of(lua: &mut Lua, words: impl ExactSizeIterator<Item = Value>) -> Val {
    let mut strings = Vec::with_capacity(words.len().next_power_of_two());
    strings.extend(words.map(|word| Word::from(lua.owned_string(word.0))));
    lua.array(strings)
}

/// Calls the function of the script with this name, and converts its result or its error.
fn finish(lua: &mut Lua, name: &[u8], function: Val, arguments: &[Val]) -> Result<Ending> {
    let outcome = lua.call(function, arguments);
    if let Some(error) = redis::caller(lua).take_incomplete() {
        return Err(error);
    }
    redis::caller(lua).save_clock();
    let error = match outcome {
        Ok(value) => match replies::from_value(lua, value) {
            Ok(reply) => {
                redis::caller(lua).on_reply(&reply);
                return Ok(Ending::Returned(reply));
            }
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
        lua.load_deeply(raised);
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
