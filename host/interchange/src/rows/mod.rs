//! The declared tables of an engine as JSON lines, by the names of tables and fields.
//!
//! All kinds of tables have rows here: a counter has one with the field `last`, and a table of
//! values has the fields `key` and `value`. `host/docs/reference/row-and-timer-formats.md`
//! describes the JSON.

mod carried;
mod read;
mod syntax;
mod write;

pub use carried::Carried;
pub use read::{Invalid, Nearest, value_from_json, value_from_word};

use crate::json;
use outboard_tables::{Description, Encoding, Field, Part, Shape, Table, Type, Value, ValueType};
use outboard_wire::command::EngineRecord;

/// A row whose JSON is longer than this, in bytes, is written as it is stored. An import bounds the
/// length of a line.
pub(crate) const ROW_JSON_BYTES_MAX: usize = 16 << 20;

const COUNT: Type = Type::Integer { is_signed: false, bytes: 8 };

/// A table with everything that names and decodes its rows.
#[derive(Clone, Debug)]
pub struct NamedTable {
    /// Its description.
    pub table: Table,
    /// The shortest name that means no other table.
    pub name: String,
    /// The name of the layout of its base or extension.
    pub layout: String,
    /// The number of that layout, if it is known.
    pub layout_number: Option<u32>,
    /// The first table number of that base or extension.
    pub first: u32,
    /// Whether the active engine has it.
    pub is_active: bool,
    /// The fields of its rows.
    pub fields: Vec<Field>,
    /// The old and the new name of each field, member or variant that the engine has renamed.
    renames: Vec<[String; 2]>,
}

/// A stored record, as far as it can be decoded.
pub enum Row {
    /// The value of each field.
    Fields(Vec<Value>),
    /// Only the engine can decode it. These are the fields of the key, if they can be decoded.
    Stored(Option<Vec<Value>>),
}

impl NamedTable {
    /// All tables of a cluster in which this engine is active.
    pub fn all(description: &Description, engine: &EngineRecord) -> Vec<NamedTable> {
        let named = |part: &Part, table: &Table| NamedTable {
            table: table.clone(),
            name: description.unique_name(table),
            layout: part.name.clone(),
            layout_number: None,
            first: part.first,
            is_active: !table.is_left && (part.first == 0 || engine.layout.parts().any(|own| own.name == part.name)),
            fields: fields(&table.shape),
            renames: part.renames(table.number).map(|names| names.map(str::to_owned)).collect(),
        };
        description.parts.iter().flat_map(|part| part.tables.iter().map(move |table| named(part, table))).collect()
    }

    /// Takes the number of its layout from the parts of its cluster.
    pub fn numbered(self, parts: &[crate::parts::Part]) -> NamedTable {
        let part = parts.iter().find(|part| part.first == self.first && part.layout.name == self.layout);
        NamedTable { layout_number: part.map(|part| part.layout.number), ..self }
    }

    /// Whether a user means this table by `orders` or `shop.orders`, in any case.
    pub fn is_called(&self, name: &str) -> bool {
        let (layout, name) = name.trim().split_once('.').unwrap_or((&self.layout, name.trim()));
        layout.eq_ignore_ascii_case(&self.layout) && name.to_lowercase() == self.table.name.to_lowercase()
    }

    /// The name with that of the layout: `shop.ORDERS`.
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.layout, self.table.name)
    }

    /// The fields of the key.
    pub fn key(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(|field| field.is_key)
    }

    /// Whether a field has an encoding of the engine's own, so that no row can be decoded.
    pub fn is_custom(&self) -> bool {
        self.fields.iter().any(|field| field.kind.is_custom())
    }

    /// Decodes a record.
    pub fn decode(&self, key: &[u8], value: &[u8]) -> Row {
        let with_key = |value: Option<Value>| Some(vec![Value::Bytes(key.to_vec()), value?]);
        let fields = match &self.table.shape {
            Shape::Rows(rows) => rows.decode(key, value),
            Shape::Counter => {
                let count = self.table.hash().and_then(|hash| value.strip_prefix(&hash.to_le_bytes()));
                count.and_then(|count| COUNT.decode_all(count, Encoding::Compact)).map(|count| vec![count])
            }
            Shape::Values(ValueType::Number(kind)) => with_key(kind.decode_all(value, Encoding::Compact)),
            Shape::Values(ValueType::Text) => with_key(String::from_utf8(value.to_vec()).ok().map(Value::Text)),
            Shape::Values(ValueType::Bytes | ValueType::Custom) => with_key(Some(Value::Bytes(value.to_vec()))),
            Shape::Values(ValueType::Unit) => value.is_empty().then(|| vec![Value::Bytes(key.to_vec())]),
        };
        let key_fields = || match &self.table.shape {
            Shape::Rows(rows) => rows.decode_key(key),
            Shape::Counter => None,
            Shape::Values(_) => Some(vec![Value::Bytes(key.to_vec())]),
        };
        fields.map_or_else(|| Row::Stored(key_fields()), Row::Fields)
    }

    /// The key and the value of a row. Returns `None` if the values do not fit the fields.
    pub fn encode(&self, row: &[Value]) -> Option<(Vec<u8>, Vec<u8>)> {
        let mut value = self.table.hash().map_or_else(Vec::new, |hash| hash.to_le_bytes().to_vec());
        match (&self.table.shape, row) {
            (Shape::Rows(rows), _) => rows.encode(0, row)?.into_iter().next().map(|(_, key, value)| (key, value)),
            (Shape::Counter, [last]) => COUNT.encode(last, Encoding::Compact, &mut value).map(|()| (Vec::new(), value)),
            (Shape::Values(ValueType::Number(kind)), [Value::Bytes(key), number]) => {
                kind.encode(number, Encoding::Compact, &mut value).map(|()| (key.clone(), value))
            }
            (Shape::Values(_), [Value::Bytes(key)]) => Some((key.clone(), value)),
            (Shape::Values(_), [Value::Bytes(key), Value::Bytes(bytes)]) => Some((key.clone(), bytes.clone())),
            (Shape::Values(_), [Value::Bytes(key), Value::Text(text)]) => Some((key.clone(), text.clone().into())),
            _ => None,
        }
    }

    fn begin_line(&self, kind: &str) -> String {
        let mut line = format!(r#"{{"$type":"{kind}","table":"#);
        write::text(&self.name, &mut line);
        line.push_str(r#","layout":"#);
        write::text(&self.layout, &mut line);
        line.extend(self.layout_number.map(|number| format!(r#","layout_number":{number}"#)));
        line
    }

    /// The line of a record, without its end. The fields are in the order of their declaration.
    pub fn to_json(&self, key: &[u8], value: &[u8]) -> String {
        let mut line = self.begin_line("row");
        let (head, row) = (line.len(), self.decode(key, value));
        let known = match &row {
            Row::Fields(values) => Some((self.fields.iter().collect::<Vec<_>>(), values)),
            Row::Stored(key) => key.as_ref().map(|values| (self.key().collect(), values)),
        };
        if let Some((fields, values)) = known {
            line.push_str(r#","row":"#);
            write::object(fields.into_iter().map(|field| (&*field.name, &field.kind)), values, &mut line);
        }
        let is_too_long = line.len() > ROW_JSON_BYTES_MAX;
        if is_too_long {
            line.truncate(head);
        }
        if is_too_long || matches!(row, Row::Stored(_)) {
            line += &format!(r#","stored":{{"key":{},"value":{}}}"#, json::base64(key), json::base64(value));
        }
        line + "}"
    }
}

fn fields(shape: &Shape) -> Vec<Field> {
    let field = |name: &str, kind| Field { name: name.to_owned(), kind, is_key: name == "key", default: None };
    let value = match shape {
        Shape::Rows(rows) => return rows.fields.clone(),
        Shape::Counter => return vec![field("last", COUNT)],
        Shape::Values(ValueType::Number(kind)) => Some(kind.clone()),
        Shape::Values(ValueType::Text) => Some(Type::Text),
        Shape::Values(ValueType::Bytes | ValueType::Custom) => Some(Type::Bytes),
        Shape::Values(ValueType::Unit) => None,
    };
    [field("key", Type::Bytes)].into_iter().chain(value.map(|kind| field("value", kind))).collect()
}

#[cfg(test)]
mod tests;
