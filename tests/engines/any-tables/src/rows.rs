//! Converts and imports rows by their description, as an author's code would by their types.

use crate::declaration;
use outboard_sdk::bindings::outboard::engine::types::Change;
use outboard_sdk::rows::import::{Part, Write};
use outboard_sdk::{HostTables, Layout, Moment, Result, Store};
use outboard_tables::{Description, INDEX_TABLES, Member, Record, Rows, Table, Type, Value};

fn tables() -> Description {
    declaration().tables.parse().unwrap_or_default()
}

pub(crate) fn index_tables() -> Vec<u32> {
    tables().tables().filter(|table| table.rows().is_some()).map(|table| table.number + INDEX_TABLES).collect()
}

pub(crate) fn convert(is_back: bool, changes: Vec<Change>) -> Option<()> {
    let (mut sides, indexes, mut host) = ([declaration().earlier.parse().ok()?, tables()], index_tables(), HostTables);
    sides.rotate_left(is_back.into());
    let mut store = Store::new(&mut host, Moment::default());
    for Change { table, key, before, after } in changes.into_iter().filter(|change| !indexes.contains(&change.table)) {
        let [from, to] = sides.each_ref().map(|side| side.table(table).and_then(Table::rows));
        let records = |value: Option<Vec<u8>>| match (value, from.zip(to)) {
            (Some(value), Some((from, to))) => {
                to.encode(table, &members(&from.decode(&key, &value)?, &fields(from), &fields(to))?)
            }
            (value, _) => Some(value.map(|value| (table, key.clone(), value)).into_iter().collect()),
        };
        replace(&mut store, &records(before)?, &records(after)?);
    }
    Some(())
}

fn replace(store: &mut Store, old: &[Record], new: &[Record]) {
    old.iter().for_each(|(table, key, _)| _ = store.delete(*table, key));
    new.iter().for_each(|(table, key, value)| store.put(*table, key, value));
}

fn fields(rows: &Rows) -> Vec<Member> {
    rows.fields.iter().map(|field| (field.name.clone(), field.kind.clone())).collect()
}

/// `f7` and `f7_9` are the same member.
fn members(values: &[Value], from: &[Member], to: &[Member]) -> Option<Vec<Value>> {
    let member = |(name, kind): &Member| {
        let at = from.iter().position(|(known, _)| known.split('_').next() == name.split('_').next());
        adapted(at.and_then(|at| Some((values.get(at)?, &from[at].1))), kind)
    };
    to.iter().map(member).collect()
}

/// Numbers wrap around, as with `as`. What is new is 0 or empty.
fn adapted(old: Option<(&Value, &Type)>, to: &Type) -> Option<Value> {
    Some(match (old, to) {
        (Some((Value::Signed(number), _)), Type::Integer { bytes, .. }) => {
            Value::Signed(number << (128 - 8 * bytes) >> (128 - 8 * bytes))
        }
        (Some((Value::Option(Some(value)), Type::Option(from))), Type::Option(to)) => {
            Value::Option(Some(Box::new(adapted(Some((value, from)), to)?)))
        }
        (Some((Value::List(values), Type::List(from))), Type::List(to)) => {
            Value::List(values.iter().map(|value| adapted(Some((value, from)), to)).collect::<Option<_>>()?)
        }
        (Some((Value::List(values), Type::Struct(from))), Type::Struct(to)) => Value::List(members(values, from, to)?),
        (Some((value, _)), _) => value.clone(),
        (None, Type::Struct(to)) => Value::List(members(&[], &[], to)?),
        (None, Type::Option(_)) => Value::Option(None),
        (None, Type::List(_)) => Value::List(Vec::new()),
        (None, Type::Enum(_)) => Value::Variant(0, Vec::new()),
        (None, _) => Value::Signed(0),
    })
}

#[inline(never)]
fn import(name: &str, store: &mut Store, key: &[u8], value: Vec<u8>) -> Result<()> {
    let tables = tables();
    let table = tables.tables().find(|table| table.name == name).ok_or("ERR no such table")?;
    let records = |value: Vec<u8>| match table.rows() {
        Some(rows) => rows.encode(table.own_number(), &rows.decode(key, &value)?),
        None => Some(vec![(table.own_number(), key.to_vec(), value)]),
    };
    let old = store.get(table.own_number(), key).and_then(records).unwrap_or_default();
    replace(store, &old, &records(value).ok_or("ERR another type")?);
    Ok(())
}

macro_rules! writes {
    ($($number:literal)*) => {
        &[$((concat!("T", $number), |store, key, value| import(concat!("T", $number), store, key, value))),*]
    };
}

const WRITES: &[(&str, Write)] = writes!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23);

const fn part(name: &'static str, base: Option<&'static Part>) -> Part {
    Part { layout: Layout { name, number: 1 }, caches: false, tables: WRITES, base }
}

/// The tables `T0` to `T23`, of the base and of the extensions `e0` and `e1`.
pub(crate) const IMPORTS: &Part = &part("any/1+e1", Some(&part("any/1+e0", Some(&part("any", None)))));
