//! `table list` and `table describe`.

use crate::error::CliError;
use crate::output::Output;
use crate::output::table::titled;
use outboard_interchange::rows::NamedTable;
use outboard_tables::{Encoding, Field, Index, Shape, ValueType};
use serde_json::{Value, json};

pub(super) fn list(tables: &[NamedTable], out: &mut Output) -> Result<(), CliError> {
    let row = |table: &NamedTable| {
        [
            table.name.clone(),
            kind(table).to_owned(),
            table.layout.clone(),
            joined(table.key().map(|field| &*field.name)),
            joined(indexes(table).iter().map(|index| &*index.name)),
            if table.is_active { "" } else { "left from an earlier engine" }.to_owned(),
        ]
    };
    let lines = titled(["TABLE", "KIND", "LAYOUT", "KEY", "INDEXES", ""], tables.iter().map(row));
    out.report(lines, json!({ "$type": "tables", "tables": Value::from_iter(tables.iter().map(document)) }))
}

pub(super) fn table(table: &NamedTable, out: &mut Output) -> Result<(), CliError> {
    if out.format().is_json() {
        return out.document(&document(table));
    }
    let left = if table.is_active { "" } else { ", left from an earlier engine" };
    out.line(format!("{}: {}, table {} of {}{left}", table.name, kind(table), number(table), table.layout))?;
    out.line("")?;
    let field = |field: &Field| {
        let default = default(field).map(|value| format!("default {value}"));
        let remark = field.is_key.then(|| "key".to_owned()).or(default);
        [field.name.clone(), type_of(table, field), remark.unwrap_or_default()]
    };
    out.lines(titled(["FIELD", "TYPE", ""], table.fields.iter().map(field)))?;
    if indexes(table).is_empty() {
        return Ok(());
    }
    out.line("")?;
    let index = |index: &Index| {
        let omitted = joined(index_fields(table, index, true));
        let omitted = (!omitted.is_empty()).then(|| format!("omits rows without {omitted}"));
        let remarks = index.is_unique.then_some("unique").into_iter().chain(omitted.as_deref());
        [index.name.clone(), joined(index_fields(table, index, false)), joined(remarks)]
    };
    out.lines(titled(["INDEX", "FIELDS", ""], indexes(table).iter().map(index)))
}

fn document(table: &NamedTable) -> Value {
    let field = |field: &Field| {
        let (kind, default) = (type_of(table, field), default(field));
        json!({ "name": field.name, "type": kind, "key": field.is_key, "default": default })
    };
    let index = |index: &Index| {
        json!({
            "name": index.name,
            "fields": index_fields(table, index, false).collect::<Vec<_>>(),
            "unique": index.is_unique,
            "omits_null": index_fields(table, index, true).collect::<Vec<_>>(),
        })
    };
    json!({
        "$type": "table",
        "name": table.name,
        "kind": kind(table),
        "layout": table.layout,
        "number": number(table),
        "active": table.is_active,
        "fields": table.fields.iter().map(field).collect::<Vec<_>>(),
        "indexes": indexes(table).iter().map(index).collect::<Vec<_>>(),
    })
}

fn kind(table: &NamedTable) -> &'static str {
    match table.table.shape {
        Shape::Rows(_) => "rows",
        Shape::Counter => "counter",
        Shape::Values(_) => "values",
    }
}

/// The number as the author has written it, also within `indexed(…)`.
fn number(table: &NamedTable) -> u32 {
    table.table.own_number() & (u32::MAX >> 1)
}

fn type_of(table: &NamedTable, field: &Field) -> String {
    let is_custom = table.table.shape == Shape::Values(ValueType::Custom) && !field.is_key;
    if is_custom { "custom".to_owned() } else { field.kind.to_string() }
}

fn default(field: &Field) -> Option<String> {
    let value = field.kind.decode_all(field.default.as_ref()?, Encoding::Compact);
    Some(value.map_or_else(|| "custom".to_owned(), |value| field.kind.show(&value)))
}

fn indexes(table: &NamedTable) -> &[Index] {
    table.table.rows().map_or(&[], |rows| &rows.indexes)
}

/// The names of all fields of an index, or only of those without which it omits a row.
fn index_fields<'a>(table: &'a NamedTable, index: &'a Index, only_needed: bool) -> impl Iterator<Item = &'a str> {
    let fields = index.fields.iter().filter(move |(_, is_needed)| *is_needed || !only_needed);
    fields.map(|(at, _)| &*table.fields[*at].name)
}

fn joined<'a>(names: impl Iterator<Item = &'a str>) -> String {
    names.collect::<Vec<_>>().join(", ")
}
