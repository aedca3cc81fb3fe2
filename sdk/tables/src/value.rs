//! Decoded fields, and how messages show them.

use crate::description::{Description, INDEX_TABLES, Rows, Shape, Table};
use crate::types::{Member, Type};

/// Messages show at most so many characters of a value.
const SHOWN_CHARS_MAX: usize = 64;

/// The value of a field. Names are in its [`Type`].
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    /// An integer of a type without a sign.
    Unsigned(u128),
    /// An integer of a type with a sign.
    Signed(i128),
    /// An `f64`.
    Float(f64),
    /// A `bool`.
    Bool(bool),
    /// A string.
    Text(String),
    /// Bytes.
    Bytes(Vec<u8>),
    /// An option.
    Option(Option<Box<Value>>),
    /// The elements of a list, set or array, or the members of a tuple or struct. A map is a list
    /// of pairs. Sets and maps are in the order of their keys.
    List(Vec<Value>),
    /// The position of a variant, and its members.
    Variant(u8, Vec<Value>),
}

impl Type {
    /// Shows a value of this type on one line, much as Rust would.
    pub fn show(&self, value: &Value) -> String {
        let members = |members: &[Member], values: &[Value]| {
            let shown = members.iter().zip(values).map(|((name, kind), value)| match name.parse::<usize>() {
                Ok(_) => kind.show(value),
                Err(_) => format!("{name}: {}", kind.show(value)),
            });
            format!("({})", shown.collect::<Vec<_>>().join(", "))
        };
        match (self, value) {
            (_, Value::Unsigned(number)) => number.to_string(),
            (_, Value::Signed(number)) => number.to_string(),
            (_, Value::Float(number)) => number.to_string(),
            (_, Value::Bool(is)) => is.to_string(),
            (_, Value::Text(text)) => format!("{text:?}"),
            (_, Value::Bytes(bytes)) => quoted(bytes),
            (Type::Option(inner), Value::Option(Some(value))) => inner.show(value),
            (_, Value::Option(_)) => "None".to_owned(),
            (Type::Struct(known), Value::List(values)) => members(known, values),
            (_, Value::List(values)) => {
                let types = self.elements();
                let shown = types.iter().cycle().zip(values).map(|(kind, value)| kind.show(value));
                format!("[{}]", shown.collect::<Vec<_>>().join(", "))
            }
            (Type::Enum(variants), Value::Variant(at, values))
                if let Some((name, known)) = variants.get(*at as usize) =>
            {
                if known.is_empty() {
                    name.clone()
                } else {
                    format!("{name}{}", members(known, values))
                }
            }
            (_, Value::Variant(at, _)) => format!("variant {at}"),
        }
    }
}

impl Description {
    /// Names a table for a message, also one that holds indexes.
    pub fn show_table(&self, number: u32) -> Option<String> {
        let own = self.table(number).map(|table| self.unique_name(table));
        own.or_else(|| Some(format!("the indexes of {}", self.indexed(number)?.0.name)))
    }

    /// Names a record for a message, also an entry of an index.
    pub fn show_record(&self, number: u32, key: &[u8]) -> Option<String> {
        self.table(number).map(|table| table.show_record(key)).or_else(|| {
            let (table, rows) = self.indexed(number)?;
            let index = rows.indexes.get(usize::from(*key.first()?))?;
            let fields = rows.decode_entry(index, &key[1..]).unwrap_or_default().into_iter();
            let shown = fields.map(|(name, kind, value)| format!(" {name} {}", brief(kind.show(&value))));
            Some(format!(
                "the entry{} of the index {} of {}",
                shown.collect::<Vec<_>>().join(","),
                index.name,
                table.name
            ))
        })
    }

    /// The rows whose indexes are in this table.
    fn indexed(&self, number: u32) -> Option<(&Table, &Rows)> {
        self.table(number.checked_sub(INDEX_TABLES)?).and_then(|table| Some((table, table.rows()?)))
    }
}

impl Table {
    /// Names a record for a message: `the row id 7 of ORDERS`.
    pub fn show_record(&self, key: &[u8]) -> String {
        match self.shape {
            Shape::Rows(_) => format!("the row {} of {}", self.show_key(key), self.name),
            Shape::Counter => format!("the counter {}", self.name),
            Shape::Values(_) => format!("the value {} of {}", self.show_key(key), self.name),
        }
    }

    /// Shows a key for a message: `id 7`, or `queue "mail", id 7`.
    pub fn show_key(&self, key: &[u8]) -> String {
        let decoded = self.rows().and_then(|rows| Some(rows.key().zip(rows.decode_key(key)?)));
        let Some(fields) = decoded else { return brief(quoted(key)) };
        let shown = fields.map(|(field, value)| format!("{} {}", field.name, brief(field.kind.show(&value))));
        shown.collect::<Vec<_>>().join(", ")
    }
}

/// The beginning of a text.
pub(crate) fn brief(text: String) -> String {
    text.char_indices().nth(SHOWN_CHARS_MAX).map(|(end, _)| format!("{}...", &text[..end])).unwrap_or(text)
}

pub(crate) fn quoted(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains(char::is_control) => format!("{text:?}"),
        Ok(_) | Err(_) => format!("\"{}\"", bytes.escape_ascii()),
    }
}
