//! The library `coroutine`.

use crate::api::{Lua, LuaError, Outcome, Val};
use crate::machine::Member::Function;
use crate::machine::{Closure, Members, ThreadRef};

/// The members of the library.
pub const LIBRARY: Members = &[
    ("create", Function(|lua| create(lua).and_then(|coroutine| lua.give(coroutine)))),
    ("resume", Function(resume)),
    ("running", Function(|lua| lua.give(lua.running_coroutine().map_or(Val::Nil, Val::Thread)))),
    ("status", Function(|lua| lua.give_string(lua.status(first_argument(lua)?).name().into()))),
    ("wrap", Function(wrap)),
    ("yield", Function(|lua| Err(lua.yield_arguments()))),
];

fn first_argument(lua: &Lua) -> Outcome<ThreadRef> {
    if let Val::Thread(coroutine) = lua.argument(1) {
        Ok(coroutine)
    } else {
        Err(lua.arg_error(1, "coroutine expected"))
    }
}

fn create(lua: &mut Lua) -> Outcome<Val> {
    if let function @ Val::Function(closure) = lua.argument(1)
        && let Closure::Script(..) = lua.heap.closures[closure]
    {
        return Ok(lua.new_coroutine(function));
    }
    Err(lua.arg_error(1, "Lua function expected"))
}

fn resume(lua: &mut Lua) -> Outcome {
    let outcome = lua.resume(first_argument(lua)?, 2);
    lua.arguments_mut()[0] = Val::Bool(outcome.is_ok()).into();
    if let Err(error) = outcome {
        lua.push(error);
    }
    Ok(lua.argument_count() as u32)
}

fn wrap(lua: &mut Lua) -> Outcome {
    let coroutine = create(lua)?;
    let function = lua.function(resume_wrapped, &[coroutine]);
    lua.give(function)
}

pub(super) fn resume_wrapped(lua: &mut Lua) -> Outcome {
    let [Val::Thread(coroutine)] = *lua.upvalues() else { unreachable!("`wrap` sets it") };
    match lua.resume(coroutine, 1) {
        Ok(()) => Ok(lua.argument_count() as u32),
        Err(error) => Err(LuaError::Raised(lua.with_position(error, 1))),
    }
}
