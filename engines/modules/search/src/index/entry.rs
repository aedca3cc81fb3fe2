//! What an index keeps of one key.

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Error, Field, Result, Set, View};
use redis_commands as redis;

use crate::document::{self, Values};
use crate::number::Number;
use crate::schema::{Attribute, Kind, Schema};
use crate::term::{self, EVERY_DOCUMENT, Role, term};
use crate::text;

/// Maximum number of terms of a document. A write changes at least one record for each.
const TERMS_MAX: usize = 1 << 16;
/// Maximum size of these terms and of the values for sorting, in bytes. With the longest key, the
/// entry then fits into a record.
const TERM_BYTES_MAX: usize = 900 << 10;

/// The entry of a key that has an index's prefix and type.
#[derive(Field, Clone, PartialEq, Debug, Default)]
pub(crate) struct Entry {
    pub(crate) key: Vec<u8>,
    /// The last millisecond in which the key exists.
    pub(crate) expires_ms: Option<u64>,
    /// The last millisecond in which a hash has all of its fields.
    pub(crate) field_expires_ms: Option<u64>,
    /// They are sorted. A document that does not fit the schema has none.
    pub(crate) terms: Vec<Vec<u8>>,
    /// For each attribute that [`keeps_order`], the value by which the document sorts.
    pub(crate) order: Vec<Option<Vec<u8>>>,
}

impl Entry {
    /// Returns the entry that a key should have now, and the reason if it has no terms.
    pub(crate) fn of(view: &View<'_>, schema: &Schema, key: &[u8]) -> Option<(Entry, Option<Error>)> {
        let times = redis::expiries(view, key)?;
        let (expires_ms, field_expires_ms) = (times.key_ms, times.first_field_ms);
        let mut entry = Entry { key: key.to_vec(), expires_ms, field_expires_ms, ..Entry::default() };
        let values = document::read(view, schema, key).transpose()?;
        let failure = values.and_then(|values| entry.fill(schema, &values)).err();
        Some((entry, failure))
    }

    fn fill(&mut self, schema: &Schema, values: &Values) -> Result<()> {
        let mut terms = Terms::default();
        terms.add(EVERY_DOCUMENT.to_vec())?;
        let mut order = Vec::with_capacity(values.len());
        for (position, (attribute, values)) in schema.attributes.iter().zip(values).enumerate() {
            if values.is_empty() && attribute.indexes_missing {
                terms.add(term(position, Role::Missing, b""))?;
            }
            for value in values.iter().filter(|_| attribute.is_indexed) {
                each_value(schema, attribute, value, &mut |value| {
                    let is_new = terms.add(term(position, Role::Value, value))?;
                    if is_new
                        && attribute.kind == (Kind::Text { is_stemmed: true })
                        && let Some(stem) = text::stem(value)
                    {
                        terms.add(term(position, Role::Stem, &stem))?;
                    }
                    Ok(())
                })?;
            }
            let first = if keeps_order(attribute) { order_value(attribute, values)? } else { None };
            if let Some(first) = &first {
                terms.count(first.len())?;
                if order_role(attribute) == Some(Role::Order) {
                    terms.add([&term(position, Role::Order, b"")[..], first].concat())?;
                }
            }
            order.push(first);
        }
        (self.terms, self.order) = (terms.all.into_iter().collect(), order);
        Ok(())
    }

    pub(crate) fn has(&self, term: &[u8]) -> bool {
        self.terms.binary_search_by(|own| own[..].cmp(term)).is_ok()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(256);
        self.write(&mut bytes, Encoding::Compact);
        bytes
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Entry {
        Entry::read(&mut bytes, Encoding::Compact).expect("an entry has the layout search/1")
    }
}

#[derive(Default)]
struct Terms {
    all: Set<Vec<u8>>,
    bytes: usize,
}

impl Terms {
    /// Returns whether the term is new.
    fn add(&mut self, term: Vec<u8>) -> Result<bool> {
        let bytes = term.len();
        let is_new = self.all.insert(term);
        if is_new {
            self.count(bytes)?;
        }
        Ok(is_new)
    }

    fn count(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes + 2;
        if self.all.len() > TERMS_MAX || self.bytes > TERM_BYTES_MAX {
            return Err("The document has more than 65536 different words, tags and numbers, or 900 KiB of them".into());
        }
        Ok(())
    }
}

/// Calls `visit` with each tag, word or number in a value of an attribute.
pub(crate) fn each_value(
    schema: &Schema,
    attribute: &Attribute,
    value: &[u8],
    visit: &mut dyn FnMut(&[u8]) -> Result<()>,
) -> Result<()> {
    match attribute.kind {
        Kind::Numeric => visit(number(attribute, value)?.bytes()),
        Kind::Tag { separator, .. } => text::tags(value, separator)
            .filter(|tag| attribute.indexes_empty || !tag.is_empty())
            .try_for_each(|tag| visit(&attribute.kind.normalize(tag))),
        Kind::Text { .. } if value.is_empty() && attribute.indexes_empty => visit(b""),
        Kind::Text { .. } => schema.words(value).try_for_each(|word| visit(&word)),
    }
}

fn number(attribute: &Attribute, value: &[u8]) -> Result<Number> {
    let invalid =
        || format!("Invalid numeric value: '{}' in field `{}`", Error::quote(value), Error::quote(&attribute.name));
    Number::parse(value).ok_or_else(|| invalid().into())
}

/// Whether entries have the value by which an attribute sorts. Otherwise it is read from the key.
pub(crate) fn keeps_order(attribute: &Attribute) -> bool {
    attribute.is_sortable || !matches!(attribute.kind, Kind::Text { .. })
}

/// The role of the terms that list the documents in the order of an attribute, if there are any.
pub(crate) fn order_role(attribute: &Attribute) -> Option<Role> {
    if attribute.kind == Kind::Numeric && attribute.is_indexed {
        return Some(Role::Value);
    }
    attribute.is_sortable.then_some(Role::Order)
}

/// Returns the value by which a document sorts, which comes from the first value of the attribute.
pub(crate) fn order_value(attribute: &Attribute, values: &[Vec<u8>]) -> Result<Option<Vec<u8>>> {
    let Some(first) = values.first() else { return Ok(None) };
    let mut value = Vec::new();
    match attribute.kind {
        Kind::Numeric => value.extend_from_slice(number(attribute, first)?.bytes()),
        _ if attribute.sorts_in_lowercase => term::append_shortened(&mut value, &text::lowercase(first)),
        Kind::Tag { .. } | Kind::Text { .. } => term::append_shortened(&mut value, first),
    }
    Ok(Some(value))
}
