//! The library `coroutine`. Unlike rilua's own, it limits how deep coroutines resume each other.

use rilua::stdlib::coroutine as rilua_coroutine;
use rilua::vm::state::MAXCCALLS;

use super::api::{Api, Lua, Outcome, Val, failure};
use super::library::Member::Function;
use super::library::Members;

pub(super) const LIBRARY: Members = &[
    ("create", Function(rilua_coroutine::co_create)),
    ("resume", Function(resume)),
    ("running", Function(rilua_coroutine::co_running)),
    ("status", Function(rilua_coroutine::co_status)),
    ("wrap", Function(wrap)),
    ("yield", Function(rilua_coroutine::co_yield)),
];

/// A coroutine runs on the stack of its resumer, so it continues the resumer's count of calls.
fn resume(lua: &mut Lua) -> Outcome {
    let depth = lua.call_depth + 1;
    if depth >= MAXCCALLS {
        return Err(failure("C stack overflow"));
    }
    if let Val::Thread(thread) = lua.argument(1)
        && let Some(thread) = lua.gc.threads.get_mut(thread)
    {
        thread.call_depth = depth;
    }
    rilua_coroutine::co_resume(lua)
}

fn wrap(lua: &mut Lua) -> Outcome {
    rilua_coroutine::co_create(lua)?;
    let thread = lua.pop();
    let function = lua.function(resume_wrapped, &[thread]);
    lua.give(function)
}

fn resume_wrapped(lua: &mut Lua) -> Outcome {
    let thread = lua.upvalues()[0];
    lua.push(thread);
    lua.stack[lua.base..lua.top].rotate_right(1);
    let results = resume(lua)?;
    if lua.argument(1).is_truthy() {
        return Ok(results - 1);
    }
    let error = lua.argument(2);
    Err(match lua.text(error) {
        Some(text) => failure(String::from_utf8_lossy(&text)),
        None => lua.raise(error),
    })
}
