//! The library `table`.

use rilua::stdlib::table as rilua_table;

use super::api::{Api, Lua, Outcome, Val, failure};
use super::library::Member::Function;
use super::library::{self, Members};

pub(super) const LIBRARY: Members = &[
    ("insert", Function(insert)),
    ("remove", Function(remove)),
    ("concat", Function(concat)),
    ("sort", Function(|lua| lua.table_at(1).and_then(|_| rilua_table::tab_sort(lua)))),
    ("getn", Function(|lua| lua.table_at(1).and_then(|_| rilua_table::tab_getn(lua)))),
    ("maxn", Function(|lua| lua.table_at(1).and_then(|_| rilua_table::tab_maxn(lua)))),
    ("setn", Function(rilua_table::tab_setn)),
    ("foreach", Function(rilua_table::tab_foreach)),
    ("foreachi", Function(rilua_table::tab_foreachi)),
];

fn insert(lua: &mut Lua) -> Outcome {
    let table = library::writable(lua)?;
    let end = lua.length(table) + 1;
    let position = match lua.argument_count() {
        2 => end,
        3 => i64::from(lua.integer_at(2)? as i32),
        _ => return Err(failure("wrong number of arguments to 'insert'")),
    };
    for index in (position..end).rev() {
        lua.set_index(table, index + 1, lua.table(table).get_int(index));
    }
    lua.set_index(table, position, lua.argument(lua.argument_count()));
    Ok(0)
}

fn remove(lua: &mut Lua) -> Outcome {
    let table = lua.table_at(1)?;
    let last = lua.length(table);
    let position = lua.integer_or(2, last)?;
    if !(1..=last).contains(&position) {
        return Ok(0);
    }
    let removed = lua.table(table).get_int(position);
    for index in position..last {
        lua.set_index(table, index, lua.table(table).get_int(index + 1));
    }
    lua.set_index(table, last, Val::Nil);
    lua.give(removed)
}

fn concat(lua: &mut Lua) -> Outcome {
    let separator = if lua.argument(2).is_nil() { [][..].into() } else { lua.text_at(2)? };
    let table = lua.table_at(1)?;
    let (first, last) = (lua.integer_or(3, 1)?, lua.integer_or(4, lua.length(table))?);
    let mut joined = Vec::new();
    for index in first..=last {
        let value = lua.table(table).get_int(index);
        let text = lua.text(value).ok_or_else(|| {
            failure(format!("invalid value ({}) at index {index} in table for 'concat'", value.type_name()))
        })?;
        joined.extend_from_slice(&text);
        if index < last {
            joined.extend_from_slice(&separator);
        }
    }
    lua.give_string(&joined)
}
