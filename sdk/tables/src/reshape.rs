//! Changes of a row type that need no code: new fields with a default, new variants at the end of
//! an enum, another order of the fields, and other indexes.

use crate::description::{Field, Rows, Table};
use crate::difference::{children, children_mut, joined, parts, variant};
use crate::encoding::{Encoding, KEY_BYTES_MAX, Record, VALUES_MAX};
use crate::types::{Member, Type};
use crate::value::{Value, brief};
use std::cell::Cell;
use std::collections::BTreeMap;

/// The longest value that a node stores, in bytes.
const VALUE_BYTES_MAX: usize = (1 << 20) + 256;
const TOO_LARGE: &str = "it would exceed 1 MiB";

/// Checks that each row of `from` has a meaning in `to`. On the way back it is enough that those
/// have one which use no new variant. The error says what stands against it.
pub(crate) fn check(from: &Rows, to: &Rows, is_back: bool) -> Result<(), String> {
    let key = |rows: &Rows| rows.key().map(|field| field.name.as_str()).collect::<Vec<_>>().join(" and ");
    if key(from) != key(to) {
        return Err(format!("its key changes from {} to {}", key(from), key(to)));
    }
    for Field { name, kind, .. } in &from.fields {
        let Some(other) = to.position(name).map(|at| &to.fields[at].kind) else { continue };
        if !(if is_back { grows(other, kind) } else { grows(kind, other) }) {
            return Err(format!("its field {name} changes from {kind} to {other}"));
        }
    }
    if let Some(Field { name, .. }) = added(from, to).find(|field| !field.has_default()) {
        return Err(match added(to, from).next() {
            Some(lost) => format!("its field {} is gone, and {name} is new", lost.name),
            None => format!("its new field {name} has no default: mark it with #[added], or make it an Option"),
        });
    }
    match from.fields.iter().chain(&to.fields).find(|field| field.kind.is_custom()) {
        Some(Field { name, .. }) => Err(format!("its type changes, and only the engine can decode its field {name}")),
        None => Ok(()),
    }
}

/// The fields that only `to` has.
pub(crate) fn added<'a>(from: &'a Rows, to: &'a Rows) -> impl Iterator<Item = &'a Field> {
    to.fields.iter().filter(|field| from.position(&field.name).is_none())
}

/// Says what has changed: `+ note, + by_note`.
pub(crate) fn summary(from: &Rows, to: &Rows, renames: &[String]) -> String {
    let mut parts = renames.to_vec();
    for (sign, one, other) in [("+", from, to), ("-", to, from)] {
        parts.extend(added(one, other).map(|field| format!("{sign} {}", field.name)));
        let indexes = other.indexes.iter().filter(|index| one.indexes.iter().all(|known| known.name != index.name));
        parts.extend(indexes.map(|index| format!("{sign} {}", index.name)));
    }
    let is_extended = |field: &&Field| from.position(&field.name).is_some_and(|at| from.fields[at].kind != field.kind);
    parts.extend(to.fields.iter().filter(is_extended).map(|field| format!("{} is extended", field.name)));
    if parts.is_empty() { "other order or indexes".to_owned() } else { parts.join(", ") }
}

impl Field {
    pub(crate) fn has_default(&self) -> bool {
        !self.is_key && (self.default.is_some() || matches!(self.kind, Type::Option(_)))
    }

    /// Its value in rows that were written without it, if it has one.
    pub fn default_value(&self) -> Option<Value> {
        match &self.default {
            Some(bytes) => self.kind.decode_all(bytes, Encoding::Compact),
            None => self.has_default().then_some(Value::Option(None)),
        }
    }
}

/// Whether `new` has all values of `old`, with the same meaning and order.
fn grows(old: &Type, new: &Type) -> bool {
    let members_grow = |old: &[Member], new: &[Member]| {
        let mut old = old.iter().peekable();
        let fits = |(name, kind): &Member| match old.next_if(|(known, _)| known == name) {
            Some((_, known)) => grows(known, kind),
            // A position is no name: the members behind it would have moved.
            None => matches!(kind, Type::Option(_)) && name.parse::<usize>().is_err(),
        };
        new.iter().all(fits) && old.next().is_none()
    };
    match (old, new) {
        (Type::Struct(old), Type::Struct(new)) => members_grow(old, new),
        (Type::Enum(old), Type::Enum(new)) => {
            old.len() <= new.len()
                && old.iter().zip(new).all(|(old, new)| old.0 == new.0 && members_grow(&old.1, &new.1))
        }
        (Type::Array(old, length), Type::Array(new, other)) => length == other && grows(old, new),
        (Type::Option(old), Type::Option(new))
        | (Type::List(old), Type::List(new))
        | (Type::Set(old), Type::Set(new)) => grows(old, new),
        (Type::Map(old), Type::Map(new)) => grows(&old[0], &new[0]) && grows(&old[1], &new[1]),
        (Type::Tuple(old), Type::Tuple(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| grows(old, new))
        }
        _ => old == new,
    }
}

/// Gives a value another type, of which one [`grows`] from the other. Returns `None` for a variant
/// that this type lacks, and if its new members use up the `room`.
fn adapted(value: Value, from: &Type, to: &Type, room: &Cell<usize>) -> Option<Value> {
    let members = |values: Vec<Value>, from: &[Member], to: &[Member]| {
        let mut known: Vec<(&Member, Value)> = from.iter().zip(values).collect();
        let member = |(name, kind): &Member| match known.iter().position(|((known, _), _)| known == name) {
            Some(at) => Some(known.swap_remove(at)).and_then(|((_, known), value)| adapted(value, known, kind, room)),
            None => room.get().checked_sub(1).map(|left| room.set(left)).map(|()| Value::Option(None)),
        };
        to.iter().map(member).collect::<Option<Vec<Value>>>()
    };
    Some(match (value, from, to) {
        (value, ..) if from == to => value,
        (Value::List(values), Type::Struct(from), Type::Struct(to)) => Value::List(members(values, from, to)?),
        (Value::Variant(at, values), Type::Enum(from), Type::Enum(to)) => {
            Value::Variant(at, members(values, &from.get(usize::from(at))?.1, &to.get(usize::from(at))?.1)?)
        }
        (Value::Option(Some(value)), Type::Option(from), Type::Option(to)) => {
            Value::Option(Some(Box::new(adapted(*value, from, to, room)?)))
        }
        (Value::List(values), ..) => {
            let types = from.elements().into_iter().zip(to.elements()).collect::<Vec<_>>();
            let values = values.into_iter().zip(types.iter().cycle());
            Value::List(values.map(|(value, (from, to))| adapted(value, from, to, room)).collect::<Option<_>>()?)
        }
        (value, ..) => value,
    })
}

/// Converts a row of `source` to the records of `target`: its own, and its entries in the indexes.
/// [`check`] must have accepted their types. With `merged`, it also [settles](settle) sets and maps.
pub(crate) fn convert(
    [source, target]: [&Table; 2],
    key: &[u8],
    value: &[u8],
    merged: Option<&mut Vec<(String, String)>>,
) -> Result<Vec<Record>, String> {
    let unknown = || format!("it was not written with the type that {} declares", source.name);
    let (from, to) = source.rows().zip(target.rows()).ok_or_else(unknown)?;
    let mut old: Vec<Option<Value>> = from.decode(key, value).ok_or_else(unknown)?.into_iter().map(Some).collect();
    let (mut row, room) = (Vec::new(), Cell::new(VALUES_MAX));
    for field @ Field { name, kind, .. } in &to.fields {
        row.push(match from.position(name).and_then(|at| Some((at, old[at].take()?))) {
            Some((at, content)) => adapted(content, &from.fields[at].kind, kind, &room).ok_or_else(|| {
                if room.get() == 0 {
                    return TOO_LARGE.to_owned();
                }
                let shown = from.decode(key, value).map(|row| from.fields[at].kind.show(&row[at])).unwrap_or_default();
                format!("its field {name} is {}, and the other engine has no such variant", brief(shown))
            })?,
            None => field.default_value().ok_or_else(|| format!("its field {name} has no default"))?,
        });
    }
    if let Some(merged) = merged {
        let old = from.decode(key, value).ok_or_else(unknown)?;
        for (Field { name, kind, .. }, new) in to.fields.iter().zip(&mut row) {
            from.position(name).inspect(|at| settle(name, (&old[*at], &from.fields[*at].kind), (new, kind), merged));
        }
    }
    let records = to.encode(target.number, &row).ok_or_else(unknown)?;
    for (table, key, value) in &records {
        if key.len() > KEY_BYTES_MAX {
            let index = key.first().filter(|_| *table != target.number).and_then(|at| to.indexes.get(usize::from(*at)));
            return Err(format!(
                "its {} would exceed 64 KiB",
                index.map_or("key".into(), |it| format!("entry in {}", it.name))
            ));
        }
        if value.len() > VALUE_BYTES_MAX {
            return Err(TOO_LARGE.to_owned());
        }
    }
    Ok(records)
}

/// Puts the sets and maps within an adapted value in order, and keeps the last of the entries whose
/// keys have become equal, as an engine does when it reads them. `lost` gets each other entry as it
/// was in the `old` value, with the path of its collection.
fn settle(path: &str, (old, from): (&Value, &Type), (new, to): (&mut Value, &Type), lost: &mut Vec<(String, String)>) {
    if from == to {
        return;
    }
    let (olds, [sources, targets]) = (children(old), [from, to].map(|kind| parts(kind, variant(old))));
    for (at, (inner, (name, kind))) in children_mut(new).iter_mut().zip(targets.iter().cycle()).enumerate() {
        let source = if name.is_empty() { Some(at) } else { sources.iter().position(|(known, _)| known == name) };
        source.inspect(|at| {
            settle(&joined(path, name), (&olds[*at], &sources[at % sources.len()].1), (inner, kind), lost)
        });
    }
    let (Type::Set(_) | Type::Map(_), Value::List(entries)) = (to, new) else { return };
    let sort_key = |kind: &Type, entry: &Value| {
        let (mut bytes, key) = (Vec::new(), if let Type::Map(_) = kind { &children(entry)[0] } else { entry });
        kind.inner()[0].encode(key, Encoding::Sorted, &mut bytes).map(|()| bytes)
    };
    let mut kept = BTreeMap::new();
    for (at, entry) in entries.drain(..).enumerate() {
        let replaced = kept.insert(sort_key(to, &entry), (at, entry));
        lost.extend(replaced.map(|(at, _)| (path.to_owned(), brief(sources[0].1.show(&olds[at])))));
    }
    let mut kept: Vec<_> = kept.into_values().collect();
    // A type with an order of its own keeps that order.
    if !olds.iter().map(|entry| sort_key(from, entry)).is_sorted() {
        kept.sort_by_key(|(at, _)| *at);
    }
    entries.extend(kept.into_iter().map(|(_, entry)| entry));
}

/// Whether two values of the type `own` are equal in all that the type `other` has too.
pub(crate) fn agree([one, again]: [&Value; 2], own: &Type, other: Option<&Type>) -> bool {
    let members = |values: [&[Value]; 2], own: &[Member], other: Option<&Vec<Member>>| {
        own.iter().zip(values[0].iter().zip(values[1])).all(|((name, kind), (one, again))| match other {
            Some(other) => other.iter().all(|(known, other)| known != name || agree([one, again], kind, Some(other))),
            None => agree([one, again], kind, None),
        })
    };
    match (one, again, own) {
        (Value::Float(one), Value::Float(again), _) => one.to_bits() == again.to_bits(),
        (Value::List(one), Value::List(again), Type::Struct(own)) => {
            members([one, again], own, if let Some(Type::Struct(other)) = other { Some(other) } else { None })
        }
        (Value::Variant(at, one), Value::Variant(same, again), Type::Enum(own)) if at == same => {
            let (name, own) = &own[usize::from(*at)];
            let variants = if let Some(Type::Enum(other)) = other { &other[..] } else { &[] };
            members([one, again], own, variants.iter().find(|(known, _)| known == name).map(|(_, other)| other))
        }
        (Value::Option(Some(one)), Value::Option(Some(again)), Type::Option(own)) => {
            agree([one, again], own, if let Some(Type::Option(other)) = other { Some(other) } else { other })
        }
        (Value::List(one), Value::List(again), _) => {
            let (own, other) = (own.elements(), other.map(Type::elements).unwrap_or_default());
            let is_same = |(at, (one, again))| agree([one, again], &own[at % own.len()], other.get(at % own.len()));
            one.len() == again.len() && one.iter().zip(again).enumerate().all(is_same)
        }
        _ => one == again,
    }
}
