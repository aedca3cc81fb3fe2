//! Functions from and to text: `load`, `loadstring` and `string.dump`.

use crate::api::{Lua, Outcome, Val, failure, until_zero};
use crate::bytecode::{self, Constants};
use crate::compiler::compile;
use crate::machine::{Closure, Prototype};

/// `loadstring`.
pub fn load_string(lua: &mut Lua) -> Outcome {
    let code = lua.text_at(1)?.to_vec();
    give_function(lua, &code, &code)
}

/// `load`.
pub fn load(lua: &mut Lua) -> Outcome {
    let (reader, n) = (lua.function_at(1)?, lua.argument_count() + 1);
    let mut code = Vec::new();
    loop {
        lua.push(reader);
        if let Err(error) = lua.call_protected(n, 1) {
            return give_failure(lua, error);
        }
        let piece = lua.argument(n);
        lua.truncate(n - 1);
        match lua.text(piece) {
            Some(piece) if !piece.is_empty() => code.extend_from_slice(&piece),
            None if !piece.is_nil() => return give_error(lua, b"reader function must return a string"),
            _ => return give_function(lua, &code, b"=(load)"),
        }
    }
}

/// Compiles code under the name in the second argument.
fn give_function(lua: &mut Lua, code: &[u8], default_name: &[u8]) -> Outcome {
    let name = if lua.argument(2).is_nil() { default_name.into() } else { lua.text_at(2)? };
    let name = until_zero(&name).to_vec();
    match compile(code) {
        Ok(bytecode) => {
            let name = String::from_utf8_lossy(&shortened(name)).into_owned();
            let main = bytecode::decode(&mut lua.heap.strings, &bytecode, &name, Constants::Collected);
            lua.heap.charge(main.total_bytes());
            let function = lua.main_function(main);
            lua.give(function)
        }
        Err(error) => give_error(lua, &error.message(&name)),
    }
}

/// Messages show only the start or the end of a chunk's name.
fn shortened(mut name: Vec<u8>) -> Vec<u8> {
    const END_BYTES: usize = 64;
    if name.len() > 2 * END_BYTES {
        name.drain(END_BYTES..name.len() - END_BYTES);
    }
    name
}

fn give_error(lua: &mut Lua, message: &[u8]) -> Outcome {
    let message = lua.string(message);
    give_failure(lua, message)
}

fn give_failure(lua: &mut Lua, message: Val) -> Outcome {
    lua.give_all(&[Val::Nil.into(), message.into()])
}

/// Returns a function as a binary chunk of Lua 5.1 on x86-64. Nothing loads it.
pub(super) fn dump(lua: &mut Lua) -> Outcome {
    let Val::Function(closure) = lua.argument(1) else { return Err(lua.type_error(1, "function")) };
    let Closure::Script(prototype, _) = &lua.heap.closures[closure] else {
        return Err(failure("unable to dump given function"));
    };
    let mut chunk = Chunk { lua, out: b"\x1bLua\x51\x00\x01\x04\x08\x04\x08\x00".to_vec() };
    chunk.string(prototype.source.as_bytes());
    chunk.function(prototype);
    let out = chunk.out;
    lua.give_string(out)
}

struct Chunk<'a> {
    lua: &'a Lua,
    out: Vec<u8>,
}

impl Chunk<'_> {
    /// Writes what follows the name of a function's source.
    fn function(&mut self, function: &Prototype) {
        self.integer(function.first_line);
        self.integer(function.last_line);
        let Prototype { upvalue_count, parameter_count, vararg_flags, register_count, .. } = *function;
        self.out.extend([upvalue_count, parameter_count, vararg_flags, register_count]);
        self.list(&function.code, |chunk, instruction| chunk.integer(*instruction));
        self.list(&function.constants, |chunk, constant| chunk.constant(constant.val()));
        self.list(&function.inner, |chunk, inner| {
            // No name stands for that of the outer function.
            chunk.out.extend([0; 8]);
            chunk.function(inner);
        });
        self.list(&function.lines, |chunk, line| chunk.integer(*line));
        self.list(&function.locals, |chunk, local| {
            chunk.string(local.name.as_bytes());
            chunk.integer(local.start_pc);
            chunk.integer(local.end_pc);
        });
        self.list(&function.upvalue_names, |chunk, name| chunk.string(name.as_bytes()));
    }

    fn constant(&mut self, constant: Val) {
        if let Some(bytes) = self.lua.bytes(constant) {
            self.out.push(4);
            self.string(bytes);
        } else if let Val::Num(number) = constant {
            self.out.push(3);
            self.out.extend(number.to_le_bytes());
        } else if let Val::Bool(truth) = constant {
            self.out.extend([1, truth.into()]);
        } else {
            self.out.push(0);
        }
    }

    fn list<T>(&mut self, elements: &[T], write: impl Fn(&mut Self, &T)) {
        self.integer(elements.len() as u32);
        elements.iter().for_each(|element| write(self, element));
    }

    fn string(&mut self, bytes: &[u8]) {
        self.out.extend((bytes.len() as u64 + 1).to_le_bytes());
        self.out.extend_from_slice(bytes);
        self.out.push(0);
    }

    fn integer(&mut self, integer: u32) {
        self.out.extend(integer.to_le_bytes());
    }
}
