//! The globals: Lua's basic functions, and the libraries.

use rilua::stdlib::base as rilua_base;

use super::api::{Api, Lua, LuaError, Outcome, VALUES_MAX, Val, failure};
use super::library::Member::{Computed, Function, Library, Text};
use super::library::{self, Members};
use super::{bit, bytecode, cjson, cmsgpack, collector, coroutine, math, numbers, redis, source, structs, table};

/// All globals but `KEYS`, `ARGV` and `string`, which exist from the start.
pub(super) const GLOBALS: Members = &[
    ("redis", Library(redis::LIBRARY)),
    ("tonumber", Function(to_number)),
    ("tostring", Function(to_string)),
    ("type", Function(rilua_base::lua_type)),
    ("unpack", Function(unpack)),
    ("ipairs", Function(ipairs)),
    ("pairs", Function(pairs)),
    ("next", Function(next)),
    ("table", Library(table::LIBRARY)),
    ("math", Library(math::LIBRARY)),
    ("cjson", Library(cjson::LIBRARY)),
    ("cmsgpack", Library(cmsgpack::LIBRARY)),
    ("struct", Library(structs::LIBRARY)),
    ("bit", Library(bit::LIBRARY)),
    ("coroutine", Library(coroutine::LIBRARY)),
    ("assert", Function(assert)),
    ("error", Function(rilua_base::lua_error)),
    ("pcall", Function(pcall)),
    ("xpcall", Function(rilua_base::lua_xpcall)),
    ("select", Function(select)),
    ("getmetatable", Function(get_metatable)),
    ("setmetatable", Function(|lua| library::writable(lua).and_then(|_| rilua_base::lua_setmetatable(lua)))),
    ("rawequal", Function(rilua_base::lua_rawequal)),
    ("rawget", Function(raw_get)),
    ("rawset", Function(|lua| library::writable(lua).and_then(|_| rilua_base::lua_rawset(lua)))),
    ("load", Function(load)),
    ("loadstring", Function(load_string)),
    ("collectgarbage", Function(collector::collect_garbage)),
    ("gcinfo", Function(rilua_base::lua_gcinfo)),
    ("_G", Computed(|lua| Val::Table(lua.global))),
    ("_VERSION", Text("Lua 5.1")),
];

fn to_number(lua: &mut Lua) -> Outcome {
    let number = match lua.integer_or(2, 10)? {
        10 => lua.number(lua.any_at(1)?),
        base => {
            let text = lua.text_at(1)?;
            if !(2..=36).contains(&base) {
                return Err(lua.arg_error(2, "base out of range"));
            }
            parse_in_base(text.trim_ascii(), base as u32)
        }
    };
    lua.give(number.map_or(Val::Nil, Val::Num))
}

/// Parses a whole text like `strtoul`.
fn parse_in_base(text: &[u8], base: u32) -> Option<f64> {
    let mut digits = text.strip_prefix(b"-").or(text.strip_prefix(b"+")).unwrap_or(text);
    if let ([b'0', b'x' | b'X', rest @ ..], 16) = (digits, base) {
        digits = rest;
    }
    digits.first()?;
    let mut number = Some(0u64);
    for digit in digits {
        let digit = char::from(*digit).to_digit(base)?;
        number = number.and_then(|number| number.checked_mul(base.into())?.checked_add(digit.into()));
    }
    Some(number.map_or(u64::MAX, |number| if text[0] == b'-' { number.wrapping_neg() } else { number }) as f64)
}

fn to_string(lua: &mut Lua) -> Outcome {
    let value = lua.any_at(1)?;
    if let Val::Num(number) = value {
        lua.give_string(numbers::general(number, numbers::DIGITS).as_bytes())
    } else if value == cjson::NULL {
        lua.give_string(b"userdata: (nil)")
    } else {
        rilua_base::lua_tostring(lua)
    }
}

fn unpack(lua: &mut Lua) -> Outcome {
    let table = lua.table_at(1)?;
    let (first, last) = (lua.integer_or(2, 1)?, lua.integer_or(3, lua.length(table))?);
    if first > last {
        return Ok(0);
    }
    if last.abs_diff(first) >= VALUES_MAX.saturating_sub(lua.argument_count()) as u64 {
        return Err(failure("too many results to unpack"));
    }
    for index in first..=last {
        lua.push(lua.table(table).get_int(index));
    }
    Ok((last - first + 1) as u32)
}

fn ipairs(lua: &mut Lua) -> Outcome {
    lua.table_at(1)?;
    rilua_base::lua_ipairs(lua)
}

fn pairs(lua: &mut Lua) -> Outcome {
    let table = lua.table_at(1)?;
    for value in [lua.function(next, &[]), Val::Table(table), Val::Nil] {
        lua.push(value);
    }
    Ok(3)
}

/// Replaces a library in the first argument by its contents.
fn open_first_argument(lua: &mut Lua) -> Outcome<()> {
    let contents = library::contents(lua, lua.table_at(1)?);
    lua.stack_set(lua.base, Val::Table(contents));
    Ok(())
}

fn next(lua: &mut Lua) -> Outcome {
    open_first_argument(lua)?;
    rilua_base::lua_next(lua)
}

fn raw_get(lua: &mut Lua) -> Outcome {
    open_first_argument(lua)?;
    rilua_base::lua_rawget(lua)
}

fn assert(lua: &mut Lua) -> Outcome {
    if lua.any_at(1)?.is_truthy() {
        Ok(lua.argument_count() as u32)
    } else if lua.argument(2).is_nil() {
        Err(failure("assertion failed!"))
    } else {
        Err(failure(String::from_utf8_lossy(&lua.text_at(2)?)))
    }
}

/// As in Redis, an error of a command is caught as its text.
fn pcall(lua: &mut Lua) -> Outcome {
    let results = rilua_base::lua_pcall(lua)?;
    if let (Val::Bool(false), Val::Table(error)) = (lua.argument(1), lua.argument(2)) {
        let text = lua.field(error, "err");
        if lua.text(text).is_some() {
            lua.stack_set(lua.base + 1, text);
        }
    }
    Ok(results)
}

fn select(lua: &mut Lua) -> Outcome {
    let values = lua.argument_count() as i64 - 1;
    if lua.bytes(lua.argument(1)).is_some_and(|text| text.starts_with(b"#")) {
        return lua.give(Val::Num(values as f64));
    }
    match lua.integer_at(1)? {
        first @ 1.. => Ok((values - first + 1).max(0) as u32),
        last if (-values..0).contains(&last) => Ok(-last as u32),
        _ => Err(lua.arg_error(1, "index out of range")),
    }
}

/// Hides the metatables that make libraries work.
fn get_metatable(lua: &mut Lua) -> Outcome {
    let value = lua.any_at(1)?;
    if value == Val::Table(lua.global) {
        return give_stand_in(lua, "metatable of the globals", &[]);
    }
    if let Val::Str(_) = value {
        return give_stand_in(lua, "metatable of strings", &[("__index", Computed(string_library))]);
    }
    if matches!(value, Val::Table(table) if library::is_library(lua, table)) {
        return lua.give(Val::Nil);
    }
    rilua_base::lua_getmetatable(lua)
}

/// Returns a read-only table that looks like a metatable, and is the same one every time.
fn give_stand_in(lua: &mut Lua, name: &str, members: Members) -> Outcome {
    let mut stand_in = lua.field(lua.registry, name);
    if stand_in.is_nil() {
        stand_in = library::open(lua, members);
        lua.set_field(lua.registry, name, stand_in);
    }
    lua.give(stand_in)
}

fn string_library(lua: &mut Lua) -> Val {
    let globals = library::contents(lua, lua.global);
    lua.field(globals, "string")
}

fn load_string(lua: &mut Lua) -> Outcome {
    let code = lua.text_at(1)?.to_vec();
    give_function(lua, &code, &code)
}

fn load(lua: &mut Lua) -> Outcome {
    let reader @ Val::Function(_) = lua.argument(1) else { return Err(lua.type_error(1, "function")) };
    let (mut code, at) = (Vec::new(), lua.top);
    let protected_call = lua.function(rilua_base::lua_pcall, &[]);
    lua.push(protected_call);
    loop {
        lua.push(protected_call);
        lua.push(reader);
        lua.call_function(at + 1, 2)?;
        let (piece, has_returned) = (lua.pop(), lua.pop());
        match lua.text(piece) {
            _ if !has_returned.is_truthy() => return give_failure(lua, piece),
            Some(piece) if !piece.is_empty() => code.extend_from_slice(&piece),
            None if !piece.is_nil() => return give_error(lua, &failure("reader function must return a string")),
            _ => break,
        }
    }
    lua.top = at;
    give_function(lua, &code, b"=(load)")
}

/// Compiles code under the name in the second argument.
fn give_function(lua: &mut Lua, code: &[u8], default_name: &[u8]) -> Outcome {
    let name = if lua.argument(2).is_nil() { default_name.into() } else { lua.text_at(2)? };
    // Every function keeps a copy of the name, and messages show only its start.
    let name = String::from_utf8_lossy(&name[..name.len().min(128)]).into_owned();
    match source::compile(code, &name) {
        Ok(bytecode) => {
            let main = bytecode::decode(&mut lua.gc, &bytecode, &name);
            let function = bytecode::closure(lua, main);
            lua.give(function)
        }
        Err(error) => give_error(lua, &error),
    }
}

fn give_error(lua: &mut Lua, error: &LuaError) -> Outcome {
    let message = lua.string(error.to_string().as_bytes());
    give_failure(lua, message)
}

fn give_failure(lua: &mut Lua, message: Val) -> Outcome {
    lua.push(Val::Nil);
    lua.push(message);
    Ok(2)
}
