//! Turns the code of a library into programs, from which its functions are called.
//!
//! The code runs once, when the library is loaded. A *program* is the bytecode of functions, after
//! its length, and the image of all that they could reach when the code had ended. Every call
//! begins with a copy of that, and of the changes that earlier calls have stored.

use std::rc::Rc;

use outboard_lua::bytecode::{self, Constants};
use outboard_lua::libraries::string;
use outboard_lua::{Captured, Lua, LuaError, Prototype, Renumbering, Strings, Val};
use outboard_sdk::{Error, Result};

use super::registration::{self, Registered, Registry};
use super::stamp::CACHED_BYTES_MAX;
use super::{LIBRARY_CHUNK_NAME, compile_chunk, replies};
use outboard_lua::codec::put_bytes;

/// Maximum size of all programs of a library, in bytes.
const PROGRAMS_BYTES_MAX: usize = 16 << 20;

/// A library whose code has run.
pub(in crate::scripts) struct Built {
    /// In the order of their registration.
    pub(in crate::scripts) functions: Vec<(Registered, Entry)>,
    pub(in crate::scripts) programs: Vec<Vec<u8>>,
}

/// Where a function is.
#[derive(Copy, Clone)]
pub(in crate::scripts) struct Entry {
    /// The number of its program in the library.
    pub(in crate::scripts) program: u32,
    /// Its number in the program's image.
    pub(in crate::scripts) object: u32,
}

/// Compiles and runs the code of a library.
pub(in crate::scripts) fn build(code: &[u8]) -> Result<Built> {
    let (mut lua, functions, callbacks) = run(code)?;
    let builtins = registration::builtins(&mut lua);
    let (programs, entries) = Linker { lua: &lua, builtins: &builtins }.programs(&callbacks)?;
    Ok(Built { functions: functions.into_iter().zip(entries).collect(), programs })
}

/// Builds a library whose functions have a program each again, with one program for all, so that
/// they can share changes. Also returns where the contents of one of the former programs are now.
pub(in crate::scripts) fn build_joined(code: &[u8], former: u32) -> Result<(Built, Renumbering)> {
    let (mut lua, functions, callbacks) = run(code)?;
    let builtins = registration::builtins(&mut lua);
    let linker = Linker { lua: &lua, builtins: &builtins };
    let (part, whole) = (linker.image(&[callbacks[former as usize]]), linker.image(&callbacks));

    let entries = whole.roots.iter().map(|object| Entry { program: 0, object: *object });
    let built =
        Built { functions: functions.into_iter().zip(entries).collect(), programs: vec![linker.program(&whole)] };
    Ok((built, Renumbering::between(&part, &whole)))
}

/// Returns the interpreter that has run the code of a library, its functions, and their callbacks.
fn run(code: &[u8]) -> Result<(Lua, Vec<Registered>, Vec<Val>)> {
    let compiled = compile_chunk(code, LIBRARY_CHUNK_NAME, "ERR Error compiling function: ")?;
    let mut strings = Strings::new();
    let main = bytecode::decode(&mut strings, &compiled, LIBRARY_CHUNK_NAME, Constants::Fixed);
    strings.fix();
    let mut lua = Lua::new(strings, registration::GLOBALS, string::LIBRARY);
    let registry = Registry::new(&mut lua);
    lua.keep(registry);
    let function = lua.main_function(main);
    lua.call(function, &[]).map_err(|error| describe(&mut lua, error))?;
    let (functions, callbacks) = Registry::take(&mut lua);
    if functions.is_empty() {
        return Err("ERR No functions registered".into());
    }
    Ok((lua, functions, callbacks))
}

fn describe(lua: &mut Lua, error: LuaError) -> Error {
    let raised = lua.error_value(error);
    let (code, text) = if let Val::Table(table) = raised { ("", lua.field(table, "err")) } else { ("ERR ", raised) };
    let start = format!("ERR Error registering functions: {code}");
    replies::error(&[start.as_bytes(), lua.bytes(text).unwrap_or_default()].concat(), "")
}

struct Linker<'a> {
    lua: &'a Lua,
    builtins: &'a [(Val, &'static str)],
}

impl Linker<'_> {
    /// All functions share one program. If that is too large to stay loaded, each gets its own,
    /// unless they share so much that this would not even halve what a call has to decode.
    fn programs(&self, callbacks: &[Val]) -> Result<(Vec<Vec<u8>>, Vec<Entry>)> {
        let image = self.image(callbacks);
        let whole = self.program(&image);
        if whole.len() > PROGRAMS_BYTES_MAX {
            let problem = format!("the functions and their variables have more than {PROGRAMS_BYTES_MAX} bytes");
            return Err(format!("ERR {problem}; keep the data in keys").into());
        }
        if whole.len() > CACHED_BYTES_MAX {
            let mut room = PROGRAMS_BYTES_MAX.min(callbacks.len().saturating_mul(whole.len() / 2));
            let own = callbacks.iter().zip(0..).map(|(callback, program)| {
                let image = self.image(&[*callback]);
                let bytes = self.program(&image);
                room = room.checked_sub(bytes.len())?;
                Some((bytes, Entry { program, object: image.roots[0] }))
            });
            if let Some(own) = own.collect() {
                return Ok(own);
            }
        }
        Ok((vec![whole], image.roots.into_iter().map(|object| Entry { program: 0, object }).collect()))
    }

    fn image(&self, callbacks: &[Val]) -> Captured {
        self.lua.capture_image(callbacks, self.builtins)
    }

    fn program(&self, image: &Captured) -> Vec<u8> {
        let compiled: Vec<&Prototype> = image.prototypes.iter().map(Rc::as_ref).collect();
        let mut program = Vec::new();
        put_bytes(&mut program, &bytecode::encode(&compiled, self.lua.strings()));
        program.extend_from_slice(&image.bytes);
        program
    }
}
