//! The library `table`.

use super::sort;
use crate::api::{Lua, Outcome, Val, Word, failure};
use crate::machine::Member::Function;
use crate::machine::Members;
use crate::numbers;

/// The members of the library.
pub const LIBRARY: Members = &[
    ("insert", Function(insert)),
    ("remove", Function(remove)),
    ("concat", Function(concat)),
    ("sort", Function(sort::sort)),
    ("getn", Function(length)),
    ("maxn", Function(highest_index)),
    ("setn", Function(|lua| lua.table_at(1).and(Err(failure("'setn' is obsolete"))))),
    ("foreach", Function(for_each)),
    ("foreachi", Function(for_each_element)),
];

fn insert(lua: &mut Lua) -> Outcome {
    let table = lua.whole_table()?;
    lua.check_writable(table)?;
    let end = lua.table(table).length() + 1;
    let (position, value) = match *lua.arguments() {
        [_, value] => (end, value),
        [_, _, value] => (i64::from(lua.integer_at(2)? as i32), value),
        _ => return Err(failure("wrong number of arguments to 'insert'")),
    };
    if position < end {
        // This may resize the table, so that all others move within its array.
        lua.set_element(table, end, lua.table(table).element(end - 1));
        let array = &mut lua.heap.tables[table].array;
        if position >= 1 && end <= array.len() as i64 {
            array.copy_within(position as usize - 1..end as usize - 2, position as usize);
        } else {
            for index in (position..end - 1).rev() {
                lua.set_element(table, index + 1, lua.table(table).element(index));
            }
        }
    }
    lua.set_element(table, position, value);
    Ok(0)
}

fn remove(lua: &mut Lua) -> Outcome {
    let table = lua.whole_table()?;
    let last = lua.table(table).length();
    let position = lua.integer_or(2, last)?;
    if !(1..=last).contains(&position) {
        return Ok(0);
    }
    let removed = lua.table(table).element(position);
    let array = &mut lua.heap.tables[table].array;
    if last <= array.len() as i64 {
        array.copy_within(position as usize..last as usize, position as usize - 1);
    } else {
        for index in position..last {
            lua.set_element(table, index, lua.table(table).element(index + 1));
        }
    }
    lua.set_element(table, last, Word::NIL);
    lua.give(removed.val())
}

fn concat(lua: &mut Lua) -> Outcome {
    let table = lua.whole_table();
    let separator = if lua.argument(2).is_nil() { [][..].into() } else { lua.text_at(2)? };
    let table = lua.table(table?);
    let (first, last) = (lua.integer_or(3, 1)?, lua.integer_or(4, table.length())?);
    let mut joined = Vec::new();
    for index in first..=last {
        let value = table.element(index).val();
        if let Some(bytes) = lua.bytes(value) {
            joined.extend_from_slice(bytes);
        } else if let Val::Num(number) = value {
            numbers::write_general(number, numbers::DIGITS, &mut joined);
        } else {
            return Err(failure(format!(
                "invalid value ({}) at index {index} in table for 'concat'",
                value.type_name()
            )));
        }
        if index < last {
            joined.extend_from_slice(&separator);
        }
    }
    lua.give_string(joined)
}

fn length(lua: &mut Lua) -> Outcome {
    let table = lua.whole_table()?;
    lua.give(Val::Num(lua.table(table).length() as f64))
}

fn highest_index(lua: &mut Lua) -> Outcome {
    let table = lua.whole_table()?;
    let indexes = lua.table(table).entries().filter_map(|(key, _)| key.as_number());
    let highest = indexes.fold(0.0, f64::max);
    lua.give(Val::Num(highest))
}

fn for_each(lua: &mut Lua) -> Outcome {
    let (table, function) = (lua.whole_table()?, lua.function_at(2)?);
    // The third slot keeps the key from the collector.
    lua.truncate(2);
    lua.push(Val::Nil);
    loop {
        let (key, value) = lua.next(table, lua.arguments()[2])?;
        if key.is_nil() {
            return Ok(0);
        }
        lua.arguments_mut()[2] = key;
        let result = lua.call(function, &[key.val(), value.val()])?;
        if !result.is_nil() {
            return lua.give(result);
        }
    }
}

fn for_each_element(lua: &mut Lua) -> Outcome {
    let (table, function) = (lua.whole_table()?, lua.function_at(2)?);
    for index in 1..=lua.table(table).length() {
        let result = lua.call(function, &[Val::Num(index as f64), lua.table(table).element(index).val()])?;
        if !result.is_nil() {
            return lua.give(result);
        }
    }
    Ok(0)
}
