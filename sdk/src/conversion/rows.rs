//! Conversions that are written on the types of rows.

use super::{Converted, Pieces, Record};
use crate::error::{Error, Result};
use crate::rows::{Encoding, Field, INDEX_TABLES, Row, Rows, Schema, Stored, decode};

/// A table with rows of the type `R`: one that the engine declares, or the number of a table of
/// another layout.
pub trait RowTable<R> {
    /// The number of the table.
    fn table_number(&self) -> u32;
}

impl<R> RowTable<R> for Rows<R> {
    fn table_number(&self) -> u32 {
        self.number
    }
}

impl<R> RowTable<R> for u32 {
    fn table_number(&self) -> u32 {
        *self
    }
}

impl Record {
    /// Decodes a record of a table of rows. Fails if it was written with another type.
    pub fn row<R: Row>(&self) -> Result<R> {
        decode(&self.key, &self.value).ok_or_else(|| {
            Error::new(format!(
                "ERR the rows of table {} have other fields, keys or indexes than the {} that the conversion takes",
                self.table,
                R::SCHEMA.name
            ))
        })
    }
}

impl Converted {
    /// Adds a row and its entries in all indexes. Fails if it is too large.
    pub fn put_row<R: Row>(&mut self, table: impl RowTable<R>, row: &R) -> Result<()> {
        let (table, Stored { key, value, entries }) = (table.table_number(), Stored::of(row)?);
        if self.row_types.iter().all(|(known, _)| *known != table) {
            self.row_types.push((table, R::SCHEMA));
        }
        for entry in entries.into_iter().flatten() {
            self.put(table + INDEX_TABLES, entry, key.clone());
        }
        self.put(table, key, value);
        Ok(())
    }
}

impl Converted {
    /// Says which fields two rows share, if this key belongs to rows or to their indexes.
    pub(super) fn shared_fields(&self, table: u32, key: &[u8]) -> Option<String> {
        let schema_of = |table| self.row_types.iter().find(|(known, _)| *known == table).map(|(_, schema)| schema);
        if let Some(Schema { name, key, .. }) = schema_of(table) {
            return Some(format!("gives another {name} the same {key}"));
        }
        let Schema { name, key: key_fields, indexes, .. } = schema_of(table.checked_sub(INDEX_TABLES)?)?;
        let index = indexes.get(usize::from(*key.first()?))?;
        Some(match index.is_unique {
            true => format!("gives another {name} the same {}, which must be unique", index.fields),
            false => format!("gives another {name} the same {key_fields}"),
        })
    }
}

impl Pieces {
    /// The key of the merged row: its one field, or a tuple of its fields.
    pub fn typed_key<K: Field>(&self) -> Result<K> {
        let mut rest = self.key();
        let key = K::read(&mut rest, Encoding::Sorted).filter(|_| rest.is_empty());
        key.ok_or(Error::constant("ERR the key of the merged rows has another type than the conversion expects"))
    }

    /// The first piece in a table of rows. Fails if it was written with another type.
    pub fn row<R: Row>(&self, table: impl RowTable<R>) -> Result<Option<R>> {
        self.records().iter().find(|piece| piece.table == table.table_number()).map(Record::row).transpose()
    }
}

/// The functions that a rule `rows(function)` takes. `M` is the signature.
#[diagnostic::on_unimplemented(
    message = "this function does not convert rows",
    label = "expected `fn(Old) -> New`, `fn(Old) -> Result<New>` or `fn(Old, &mut Converted) -> Result<()>`",
    note = "`Old` and `New` derive `Row`"
)]
pub trait ConvertRow<M> {
    /// Whether the converted row stays in the table with the same number.
    const KEEPS_TABLE: bool = false;
    /// The names of the fields of the rows that the function takes.
    const FIELDS: &'static str = "";

    /// Decodes a record and converts it.
    fn convert_row(self, record: Record, converted: &mut Converted) -> Result<()>;
}

impl<Old: Row, New: Row, F: FnOnce(Old) -> New> ConvertRow<fn(Old) -> [New; 1]> for F {
    const KEEPS_TABLE: bool = true;
    const FIELDS: &'static str = Old::FIELDS;

    fn convert_row(self, record: Record, converted: &mut Converted) -> Result<()> {
        converted.put_row(record.table, &self(record.row()?))
    }
}

impl<Old: Row, New: Row, F: FnOnce(Old) -> Result<New>> ConvertRow<fn(Old) -> Result<New>> for F {
    const KEEPS_TABLE: bool = true;
    const FIELDS: &'static str = Old::FIELDS;

    fn convert_row(self, record: Record, converted: &mut Converted) -> Result<()> {
        converted.put_row(record.table, &self(record.row()?)?)
    }
}

impl<Old: Row, F: FnOnce(Old, &mut Converted) -> Result<()>> ConvertRow<fn(Old)> for F {
    const FIELDS: &'static str = Old::FIELDS;

    fn convert_row(self, record: Record, converted: &mut Converted) -> Result<()> {
        self(record.row()?, converted)
    }
}
