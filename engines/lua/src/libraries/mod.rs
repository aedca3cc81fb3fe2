//! The standard library without `io`, `os`, `debug` and `package`, and the common extensions `bit`,
//! `cjson`, `cmsgpack` and `struct`.

pub mod base;
pub mod bit;
pub mod chunks;
pub mod cjson;
pub mod cmsgpack;
pub mod coroutine;
mod format;
pub mod math;
mod patterns;
mod sort;
pub mod string;
pub mod structs;
pub mod table;

use crate::machine::{Builtins, Function, Lua, Val};

impl Builtins {
    /// Finds the values of these libraries. `named` returns the table or the function that had a
    /// name when an image was made.
    pub const fn new(named: fn(&mut Lua, &[u8]) -> Val) -> Builtins {
        Builtins { named, anchored: base::anchored, bound }
    }
}

/// Tells the library functions that have upvalues apart by those.
fn bound(upvalues: &[Val]) -> Function {
    match *upvalues {
        [Val::Thread(_)] => coroutine::resume_wrapped,
        [Val::Table(_), Val::Num(position)] => cjson::function_of_copy(position as usize),
        _ => string::next_match,
    }
}
