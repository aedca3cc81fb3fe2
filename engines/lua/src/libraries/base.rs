//! Lua's basic functions.

use crate::api::{Lua, LuaError, Outcome, VALUES_MAX, Val, Word, failure, until_zero};
use crate::machine::Member::{Computed, Library};
use crate::machine::{ALL, Anchor, Members};

/// `tonumber`.
pub fn to_number(lua: &mut Lua) -> Outcome {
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

/// `tostring`.
pub fn to_string(lua: &mut Lua) -> Outcome {
    let value = lua.any_at(1)?;
    let method = metafield(lua, value, "__tostring");
    let text = if method.is_nil() { plain_text(lua, value) } else { lua.call(method, &[value])? };
    lua.give(text)
}

/// What `tostring` returns for a value without a metatable.
pub fn plain_text(lua: &mut Lua, value: Val) -> Val {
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

/// `type`.
pub fn type_name(lua: &mut Lua) -> Outcome {
    let name = lua.string(lua.any_at(1)?.type_name().as_bytes());
    lua.give(name)
}

/// `unpack`.
pub fn unpack(lua: &mut Lua) -> Outcome {
    let table = lua.whole_table()?;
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

/// Returns an iterator or a metatable that an interpreter has at most once.
#[inline(always)]
pub(super) fn anchored(lua: &mut Lua, anchor: Anchor) -> Val {
    const OF_STRINGS: Members = &[("__index", Computed(string_library))];
    lua.anchored(anchor, |lua| match anchor {
        Anchor::Pairs => lua.function(next, &[]),
        Anchor::Ipairs => lua.function(next_element, &[]),
        Anchor::GlobalsMetatable => Library(&[]).create(lua),
        Anchor::StringMetatable => Library(OF_STRINGS).create(lua),
        Anchor::JsonSettings => unreachable!("they are an ordinary table"),
    })
}

/// `ipairs`.
pub fn ipairs(lua: &mut Lua) -> Outcome {
    let table = lua.table_at(1)?;
    let iterator = anchored(lua, Anchor::Ipairs);
    lua.give_all(&[iterator, Val::Table(table), Val::Num(0.0)].map(Word::from))
}

fn next_element(lua: &mut Lua) -> Outcome {
    let index = lua.integer_at(2)?.wrapping_add(1);
    let table = lua.whole_table()?;
    let value = lua.table(table).element(index);
    if value.is_nil() { Ok(0) } else { lua.give_all(&[Val::Num(index as f64).into(), value]) }
}

/// `pairs`.
pub fn pairs(lua: &mut Lua) -> Outcome {
    let table = lua.table_at(1)?;
    let iterator = anchored(lua, Anchor::Pairs);
    lua.give_all(&[iterator, Val::Table(table), Val::Nil].map(Word::from))
}

/// `next`.
pub fn next(lua: &mut Lua) -> Outcome {
    let (key, value) = lua.next(lua.table_at(1)?, lua.argument(2).into())?;
    if key.is_nil() { lua.give(Val::Nil) } else { lua.give_all(&[key, value]) }
}

/// `rawequal`.
pub fn raw_equal(lua: &mut Lua) -> Outcome {
    lua.give(Val::Bool(lua.any_at(1)? == lua.any_at(2)?))
}

/// `rawget`.
pub fn raw_get(lua: &mut Lua) -> Outcome {
    let value = lua.raw_get(lua.table_at(1)?, lua.any_at(2)?);
    lua.give(value)
}

/// `rawset`.
pub fn raw_set(lua: &mut Lua) -> Outcome {
    let (table, key, value) = (lua.table_at(1)?, lua.any_at(2)?, lua.any_at(3)?);
    lua.check_writable(table)?;
    lua.set(table, key, value)?;
    lua.give(Val::Table(table))
}

/// `assert`.
pub fn assert(lua: &mut Lua) -> Outcome {
    if lua.any_at(1)?.is_truthy() {
        Ok(lua.argument_count() as u32)
    } else if lua.argument(2).is_nil() {
        Err(failure("assertion failed!"))
    } else {
        let message = [lua.position(1).as_bytes(), until_zero(&lua.text_at(2)?)].concat();
        Err(LuaError::Raised(lua.owned_string(message)))
    }
}

/// `error`.
pub fn error(lua: &mut Lua) -> Outcome {
    let value = match lua.integer_or(2, 1)? {
        level @ 1.. => lua.with_position(lua.argument(1), level as u64),
        _ => lua.argument(1),
    };
    Err(LuaError::Raised(value))
}

/// `pcall`.
pub fn pcall(lua: &mut Lua) -> Outcome {
    lua.any_at(1)?;
    lua.push(Val::Bool(true));
    lua.arguments_mut().rotate_right(1);
    let Err(error) = lua.call_protected(2, ALL) else { return Ok(lua.argument_count() as u32) };
    lua.give_all(&[Val::Bool(false).into(), error.into()])
}

/// `xpcall`.
pub fn xpcall(lua: &mut Lua) -> Outcome {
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

/// `select`.
pub fn select(lua: &mut Lua) -> Outcome {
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

/// `getmetatable`. Strings and the globals need no metatables here, and show read-only stand-ins.
pub fn get_metatable(lua: &mut Lua) -> Outcome {
    let value = lua.any_at(1)?;
    let shown = match (value, metafield(lua, value, "__metatable")) {
        (Val::Str(_), _) => anchored(lua, Anchor::StringMetatable),
        (Val::Table(table), _) if table == lua.globals => anchored(lua, Anchor::GlobalsMetatable),
        (Val::Table(table), Val::Nil) => lua.table(table).metatable.map_or(Val::Nil, Val::Table),
        (_, substitute) => substitute,
    };
    lua.give(shown)
}

/// `setmetatable`.
pub fn set_metatable(lua: &mut Lua) -> Outcome {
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
    let contents = &mut lua.heap.tables[table];
    (contents.metatable, contents.is_changed) = (metatable, true);
    lua.give(Val::Table(table))
}

/// The table `string`, which also has the methods of strings.
pub fn string_library(lua: &mut Lua) -> Val {
    Val::Table(lua.string_methods)
}

/// `collectgarbage`. The options that stop or tune the collector have no effect on it.
pub fn collect_garbage(lua: &mut Lua) -> Outcome {
    let option = if lua.argument(1).is_nil() { b"collect".to_vec() } else { lua.text_at(1)?.to_vec() };
    let run: fn(&mut Lua, i32) -> Val = match until_zero(&option) {
        b"collect" => |lua, _| {
            lua.collect();
            Val::Num(0.0)
        },
        b"step" => |lua, size| Val::Bool(lua.step(size as u32)),
        b"count" => |lua, _| Val::Num(lua.heap.bytes() as f64 / 1024.0),
        b"stop" | b"restart" => |_, _| Val::Num(0.0),
        b"setpause" => |lua, percent| Val::Num(std::mem::replace(&mut lua.tuning[0], percent).into()),
        b"setstepmul" => |lua, percent| Val::Num(std::mem::replace(&mut lua.tuning[1], percent).into()),
        option => return Err(lua.arg_error(1, &format!("invalid option '{}'", String::from_utf8_lossy(option)))),
    };
    let result = run(lua, lua.integer_or(2, 0)? as i32);
    lua.give(result)
}

/// `gcinfo`.
pub fn used_kib(lua: &mut Lua) -> Outcome {
    lua.give(Val::Num((lua.heap.bytes() / 1024) as f64))
}
