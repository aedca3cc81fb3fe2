//! The globals: Lua's basic functions, and the libraries.

use super::api::{Lua, LuaError, Outcome, VALUES_MAX, Val, Word, failure};
use super::machine::Member::{Computed, Function, Library, Text};
use super::machine::{ALL, Anchor, Members};
use super::{bit, chunks, cjson, cmsgpack, coroutine, math, redis, structs, table};

/// All globals but `KEYS` and `ARGV`, which exist from the start.
pub(super) const GLOBALS: Members = &[
    ("redis", Library(redis::LIBRARY)),
    ("tonumber", Function(to_number)),
    ("tostring", Function(to_string)),
    ("type", Function(type_name)),
    ("unpack", Function(unpack)),
    ("ipairs", Function(ipairs)),
    ("pairs", Function(pairs)),
    ("next", Function(next)),
    ("string", Computed(string_library)),
    ("table", Library(table::LIBRARY)),
    ("math", Library(math::LIBRARY)),
    ("cjson", Library(cjson::LIBRARY)),
    ("cmsgpack", Library(cmsgpack::LIBRARY)),
    ("struct", Library(structs::LIBRARY)),
    ("bit", Library(bit::LIBRARY)),
    ("coroutine", Library(coroutine::LIBRARY)),
    ("assert", Function(assert)),
    ("error", Function(error)),
    ("pcall", Function(pcall)),
    ("xpcall", Function(xpcall)),
    ("select", Function(select)),
    ("getmetatable", Function(get_metatable)),
    ("setmetatable", Function(set_metatable)),
    ("rawequal", Function(|lua| lua.give(Val::Bool(lua.any_at(1)? == lua.any_at(2)?)))),
    ("rawget", Function(raw_get)),
    ("rawset", Function(raw_set)),
    ("load", Function(chunks::load)),
    ("loadstring", Function(chunks::load_string)),
    ("collectgarbage", Function(collect_garbage)),
    ("gcinfo", Function(|lua| lua.give(Val::Num((lua.heap.bytes() / 1024) as f64)))),
    ("_G", Computed(|lua| Val::Table(lua.globals))),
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
    let method = metafield(lua, value, "__tostring");
    let text = if method.is_nil() { plain_text(lua, value) } else { lua.call(method, &[value])? };
    lua.give(text)
}

/// What `tostring` returns for a value without a metatable.
pub(super) fn plain_text(lua: &mut Lua, value: Val) -> Val {
    let text = match value {
        Val::Str(_) => return value,
        Val::Num(_) => lua.text(value).unwrap_or_default().into_owned(),
        Val::Nil => "nil".into(),
        Val::Bool(truth) => truth.to_string().into(),
        Val::Null => "userdata: (nil)".into(),
        Val::Table(_) | Val::Function(_) | Val::Thread(_) => {
            format!("{}: 0x{:08x}", value.type_name(), Word::from(value).address()).into()
        }
    };
    lua.owned_string(text)
}

fn type_name(lua: &mut Lua) -> Outcome {
    let name = lua.string(lua.any_at(1)?.type_name().as_bytes());
    lua.give(name)
}

fn unpack(lua: &mut Lua) -> Outcome {
    let table = lua.table_at(1)?;
    let (first, last) = (lua.integer_or(2, 1)?, lua.integer_or(3, lua.table(table).length())?);
    if first > last {
        return Ok(0);
    }
    if last.abs_diff(first) >= VALUES_MAX.saturating_sub(lua.argument_count()) as u64 {
        return Err(failure("too many results to unpack"));
    }
    for index in first..=last {
        lua.push(lua.table(table).element(index));
    }
    Ok((last - first + 1) as u32)
}

fn ipairs(lua: &mut Lua) -> Outcome {
    let table = lua.table_at(1)?;
    let iterator = lua.anchored(Anchor::Ipairs, |lua| lua.function(next_element, &[]));
    lua.give_all(&[iterator, Val::Table(table), Val::Num(0.0)].map(Word::from))
}

fn next_element(lua: &mut Lua) -> Outcome {
    let index = lua.integer_at(2)?.wrapping_add(1);
    let value = lua.table(lua.table_at(1)?).element(index);
    if value.is_nil() { Ok(0) } else { lua.give_all(&[Val::Num(index as f64).into(), value]) }
}

fn pairs(lua: &mut Lua) -> Outcome {
    let table = lua.table_at(1)?;
    let iterator = lua.anchored(Anchor::Pairs, |lua| lua.function(next, &[]));
    lua.give_all(&[iterator, Val::Table(table), Val::Nil].map(Word::from))
}

fn next(lua: &mut Lua) -> Outcome {
    let (key, value) = lua.next(lua.table_at(1)?, lua.argument(2).into())?;
    if key.is_nil() { lua.give(Val::Nil) } else { lua.give_all(&[key, value]) }
}

fn raw_get(lua: &mut Lua) -> Outcome {
    let value = lua.raw_get(lua.table_at(1)?, lua.any_at(2)?);
    lua.give(value)
}

fn raw_set(lua: &mut Lua) -> Outcome {
    let (table, key, value) = (lua.table_at(1)?, lua.any_at(2)?, lua.any_at(3)?);
    lua.check_writable(table)?;
    lua.set(table, key, value)?;
    lua.give(Val::Table(table))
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

fn error(lua: &mut Lua) -> Outcome {
    let value = match lua.integer_or(2, 1)? {
        level @ 1.. => lua.with_position(lua.argument(1), level as u64),
        _ => lua.argument(1),
    };
    Err(LuaError::Raised(value))
}

/// As in Redis, an error of a command is caught as its text.
fn pcall(lua: &mut Lua) -> Outcome {
    lua.any_at(1)?;
    lua.push(Val::Bool(true));
    lua.arguments_mut().rotate_right(1);
    let Err(mut error) = lua.call_protected(2, ALL) else { return Ok(lua.argument_count() as u32) };
    if let Val::Table(table) = error
        && let text @ (Val::Str(_) | Val::Num(_)) = lua.field(table, "err")
    {
        error = text;
    }
    lua.give_all(&[Val::Bool(false).into(), error.into()])
}

fn xpcall(lua: &mut Lua) -> Outcome {
    let (handler, function) = (lua.any_at(2)?, lua.argument(1));
    lua.truncate(0);
    lua.give_all(&[handler, Val::Bool(true), function].map(Word::from))?;
    let Err(error) = lua.call_protected(3, ALL) else { return Ok(lua.argument_count() as u32 - 1) };
    lua.give_all(&[handler, error].map(Word::from))?;
    let result = match lua.call_protected(3, 1) {
        Ok(()) => lua.argument(3),
        Err(_) => lua.string(b"error in error handling"),
    };
    lua.give_all(&[Val::Bool(false).into(), result.into()])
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

/// A field of a table's metatable, or nil.
fn metafield(lua: &mut Lua, value: Val, name: &str) -> Val {
    let Val::Table(table) = value else { return Val::Nil };
    lua.table(table).metatable.map_or(Val::Nil, |metatable| lua.field(metatable, name))
}

/// Strings and the globals need no metatables here, so they show read-only stand-ins.
fn get_metatable(lua: &mut Lua) -> Outcome {
    const OF_STRINGS: Members = &[("__index", Computed(string_library))];
    let value = lua.any_at(1)?;
    let shown = match (value, metafield(lua, value, "__metatable")) {
        (Val::Str(_), _) => lua.anchored(Anchor::StringMetatable, |lua| Library(OF_STRINGS).create(lua)),
        (Val::Table(table), _) if table == lua.globals => {
            lua.anchored(Anchor::GlobalsMetatable, |lua| Library(&[]).create(lua))
        }
        (Val::Table(table), Val::Nil) => lua.table(table).metatable.map_or(Val::Nil, Val::Table),
        (_, substitute) => substitute,
    };
    lua.give(shown)
}

fn set_metatable(lua: &mut Lua) -> Outcome {
    let table = lua.table_at(1)?;
    let metatable = match lua.arguments().get(1).map(|argument| argument.val()) {
        Some(Val::Table(metatable)) => Some(metatable),
        Some(Val::Nil) => None,
        _ => return Err(lua.arg_error(2, "nil or table expected")),
    };
    if !metafield(lua, Val::Table(table), "__metatable").is_nil() {
        return Err(failure("cannot change a protected metatable"));
    }
    lua.check_writable(table)?;
    if let Some(metatable) = metatable {
        lua.complete(metatable);
    }
    lua.heap.tables[table].metatable = metatable;
    lua.give(Val::Table(table))
}

fn string_library(lua: &mut Lua) -> Val {
    Val::Table(lua.string_methods)
}

/// The options that tune the collector have no effect.
fn collect_garbage(lua: &mut Lua) -> Outcome {
    let option = if lua.argument(1).is_nil() { b"collect".to_vec() } else { lua.text_at(1)?.to_vec() };
    let result = match &option[..] {
        b"collect" | b"step" => {
            lua.collect();
            if option == b"step" { Val::Bool(true) } else { Val::Num(0.0) }
        }
        b"count" => Val::Num(lua.heap.bytes() as f64 / 1024.0),
        b"stop" | b"restart" => Val::Num(0.0),
        b"setpause" | b"setstepmul" => Val::Num(200.0),
        _ => return Err(lua.arg_error(1, &format!("invalid option '{}'", String::from_utf8_lossy(&option)))),
    };
    lua.give(result)
}
