//! The globals that Redis gives to scripts. The common ones come first, because a search is linear.

use outboard_lua::Member::{Computed, Function, Library, Text};
use outboard_lua::libraries::{base, bit, chunks, cjson, cmsgpack, coroutine, math, structs, table};
use outboard_lua::{Lua, Members, Outcome, Val};

use super::redis;

/// All globals but `KEYS` and `ARGV`, which exist from the start.
pub(super) const GLOBALS: Members = &[
    ("redis", Library(redis::LIBRARY)),
    ("tonumber", Function(base::to_number)),
    ("tostring", Function(base::to_string)),
    ("type", Function(base::type_name)),
    ("unpack", Function(base::unpack)),
    ("ipairs", Function(base::ipairs)),
    ("pairs", Function(base::pairs)),
    ("next", Function(base::next)),
    ("string", Computed(base::string_library)),
    ("table", Library(table::LIBRARY)),
    ("math", Library(math::LIBRARY)),
    ("cjson", Library(cjson::LIBRARY)),
    ("cmsgpack", Library(cmsgpack::LIBRARY)),
    ("struct", Library(structs::LIBRARY)),
    ("bit", Library(bit::LIBRARY)),
    ("coroutine", Library(coroutine::LIBRARY)),
    redis::SERVER,
    ("assert", Function(base::assert)),
    ("error", Function(base::error)),
    ("pcall", Function(pcall)),
    ("xpcall", Function(base::xpcall)),
    ("select", Function(base::select)),
    ("getmetatable", Function(base::get_metatable)),
    ("setmetatable", Function(base::set_metatable)),
    ("rawequal", Function(base::raw_equal)),
    ("rawget", Function(base::raw_get)),
    ("rawset", Function(base::raw_set)),
    ("load", Function(chunks::load)),
    ("loadstring", Function(chunks::load_string)),
    ("collectgarbage", Function(base::collect_garbage)),
    ("gcinfo", Function(base::used_kib)),
    ("os", Library(&[("clock", Function(clock))])),
    ("_G", Computed(|lua| Val::Table(lua.globals))),
    ("_VERSION", Text("Lua 5.1")),
];

/// `os.clock`, in seconds.
fn clock(lua: &mut Lua) -> Outcome {
    let micros = redis::caller(lua).read_clock_micros();
    lua.give(Val::Num(micros as f64 / 1e6))
}

/// As in Redis, the error of a command is caught as its text, and any other table is followed by
/// its field `err`.
fn pcall(lua: &mut Lua) -> Outcome {
    let count = base::pcall(lua)?;
    let [status, error] = lua.arguments()[lua.argument_count() - count as usize..] else { return Ok(count) };
    let (Val::Bool(false), table @ Val::Table(_)) = (status.val(), error.val()) else { return Ok(count) };
    let name = lua.string(b"err");
    let field = lua.index(table, name, None)?;
    if let Val::Str(_) | Val::Num(_) = field {
        return lua.give_all(&[status, field.into()]);
    }
    lua.give_all(&[status, error, field.into()])
}
