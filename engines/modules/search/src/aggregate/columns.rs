//! The properties that the rows have at a step of an aggregation, and how they are loaded.

use outboard_sdk::{Error, Result, Set};

use super::Row;
use super::value::Value;
use crate::content::{Content, Reader};
use crate::number;
use crate::schema::{Kind, Schema, Source};
use crate::search::Candidate;

/// Maximum number of properties between two groupings.
const COLUMNS_MAX: usize = 1024;
/// The property with the key of a document.
const KEY: &[u8] = b"__key";

/// A property that is read from documents.
struct Loaded {
    column: usize,
    field: Vec<u8>,
    is_number: bool,
    /// The attribute whose value for sorting is taken. That saves reading the key.
    sorted: Option<usize>,
}

/// What a step reads from documents.
#[derive(Default)]
pub(super) struct Load {
    fields: Vec<Loaded>,
    is_whole: bool,
}

#[derive(Default)]
pub(super) struct Columns<'a> {
    /// `None` if the rows are groups.
    schema: Option<&'a Schema>,
    pub(super) names: Vec<Vec<u8>>,
    /// Whether whole hashes are loaded, so that any name is a property.
    has_any: bool,
    /// The properties that are in lowercase, until LOAD brings their original values.
    lowered: Set<Vec<u8>>,
    /// What the next step needs.
    pending: Load,
}

impl<'a> Columns<'a> {
    pub(super) fn of_documents(schema: &'a Schema) -> Columns<'a> {
        Columns { schema: Some(schema), ..Columns::default() }
    }

    fn find(&self, name: &[u8]) -> Option<usize> {
        self.names.iter().position(|known| known == name)
    }

    /// Adds a property whose name must be new.
    pub(super) fn add(&mut self, name: &[u8]) -> Result<usize> {
        if self.find(name).is_some() {
            return Err(format!("ERR Property `{}` specified more than once", Error::quote(name)).into());
        }
        if self.names.len() == COLUMNS_MAX {
            return Err(format!("ERR an aggregation has at most {COLUMNS_MAX} properties").into());
        }
        self.names.push(name.to_vec());
        Ok(self.names.len() - 1)
    }

    pub(super) fn write(&mut self, name: &[u8]) -> Result<usize> {
        self.lowered.remove(name);
        self.find(name).map_or_else(|| self.add(name), Ok)
    }

    /// Finds a property. A field of the schema is loaded by itself, in the form by which it sorts.
    pub(super) fn read(&mut self, name: &[u8]) -> Result<usize> {
        let is_field = self.schema.is_some_and(|schema| self.has_any || name == KEY || schema.find(name).is_some());
        match self.find(name) {
            Some(column) => Ok(column),
            None if is_field => self.load_as(name, name, !self.has_any),
            None => Err(format!("ERR Property `{}` not loaded nor in schema", Error::quote(name)).into()),
        }
    }

    pub(super) fn load(&mut self, field: &[u8], name: &[u8]) -> Result<()> {
        self.schema()?;
        self.find(name)
            .filter(|_| !self.lowered.contains(name))
            .map_or_else(|| self.load_as(field, name, false), Ok)
            .map(drop)
    }

    pub(super) fn load_whole(&mut self) -> Result<()> {
        (self.has_any, self.pending.is_whole) = (self.schema()?.source == Source::Hash, true);
        self.lowered.clone().iter().try_for_each(|name| self.load(name, name))
    }

    fn schema(&self) -> Result<&'a Schema> {
        self.schema.ok_or(Error::constant("ERR LOAD cannot be applied after GROUPBY"))
    }

    fn load_as(&mut self, field: &[u8], name: &[u8], is_for_sorting: bool) -> Result<usize> {
        let (schema, column) = (self.schema()?, self.write(name)?);
        let attribute = schema.find(field).map(|position| &schema.attributes[position]);
        let is_number = attribute.is_some_and(|it| it.kind == Kind::Numeric);
        let is_lowercase = is_for_sorting && attribute.is_some_and(|it| it.sorts_in_lowercase);
        let sorted = schema.find(field).filter(|_| is_for_sorting && (is_number || is_lowercase));
        self.lowered.extend(is_lowercase.then(|| name.to_vec()));
        self.pending.fields.push(Loaded { column, field: field.to_vec(), is_number, sorted });
        Ok(column)
    }

    pub(super) fn take_load(&mut self) -> Option<Load> {
        Some(std::mem::take(&mut self.pending)).filter(|load| load.is_whole || !load.fields.is_empty())
    }
}

impl Load {
    /// The attributes whose values it takes from the index.
    pub(super) fn attributes(&self) -> impl Iterator<Item = usize> {
        self.fields.iter().filter_map(|loaded| loaded.sorted)
    }

    pub(super) fn fill<'a>(&'a self, row: &mut Row, reader: Reader<'a>, document: &Candidate<'_>) -> Result<()> {
        let (key, mut read, mut paths) = (&document.entry().key, Vec::new(), Vec::new());
        for loaded in &self.fields {
            if let Some(position) = loaded.sorted {
                let value =
                    |it: Vec<u8>| if loaded.is_number { Value::Number(number::nearest(&it)) } else { Value::text(it) };
                row.set(loaded.column, document.order(position).map(value));
            } else if loaded.field == KEY {
                row.set(loaded.column, Some(Value::text(key)));
            } else if let Some(path) = reader.path(&loaded.field) {
                read.push(loaded);
                paths.push(path);
            }
        }
        for (loaded, content) in read.into_iter().zip(reader.fields(key, &paths)?) {
            row.set(loaded.column, content.map(|content| loaded.value(content)));
        }
        if self.is_whole {
            row.others = reader.whole(key)?.into_iter().map(|(name, text)| (name, Value::text(text))).collect();
        }
        Ok(())
    }
}

impl Loaded {
    fn value(&self, content: Content) -> Value {
        match content {
            Content::Null => Value::Null,
            Content::Text(text) if !self.is_number => Value::text(text),
            Content::Text(text) | Content::Number(text) => {
                number::float(&text).map_or_else(|| Value::text(text), Value::Number)
            }
        }
    }
}
