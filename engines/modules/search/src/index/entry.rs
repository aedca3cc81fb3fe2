//! What an index keeps of one key.

use std::borrow::Cow;

use outboard_sdk::{Error, Field, Map, Set, View};
use redis_commands as redis;

use crate::document::{self, Fault, Result, Values};
use crate::geo::Place;
use crate::number::Number;
use crate::schema::{Attribute, Kind, Schema};
use crate::term::{self, EVERY_DOCUMENT, Role, term};
use crate::text;

/// Maximum number of terms of a document. A write changes at least one record for each.
const TERMS_MAX: usize = 1 << 16;
/// Maximum size of these terms and of the values for sorting, in bytes. With the longest key, the
/// entry then fits into a record.
const TERM_BYTES_MAX: usize = 900 << 10;
const TOO_MANY_TERMS: Error = Error::constant(
    "ERR it has more than 65536 different words, stems, tags and numbers, or 900 KiB of them; \
     divide it among several keys",
);
/// Maximum size of the vectors of a document, in bytes. A write holds a few copies of them.
const VECTOR_BYTES_MAX: usize = 16 << 20;
const TOO_MANY_VECTORS: Error = Error::constant("ERR it has more than 16 MiB of vectors; divide it among several keys");
/// A shorter word of a document is not stemmed, except in `search/1`.
const STEMMED_BYTES_MIN: usize = 4;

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
    /// For each attribute that [`keeps_order`], the value by which the document sorts. It may be shortened.
    pub(crate) order: Vec<Option<Vec<u8>>>,
    pub(super) additions: Option<Additions>,
}

#[derive(Field, Clone, PartialEq, Debug, Default)]
pub(super) struct Additions {
    /// How often the document has each term, up to 255.
    counts: Vec<u8>,
    /// The number of its words, each times the weight of its field.
    length: u32,
}

/// What a key is to an index.
pub(crate) struct Derived {
    pub(crate) entry: Entry,
    /// The values of the document, or the reason why it does not fit the schema.
    pub(crate) values: Result<Values, String>,
}

impl Entry {
    /// Returns the entry that a key should have at the time of the view. Fails if the key belongs in
    /// the index, but the index cannot take it.
    pub(crate) fn of(view: &View<'_>, schema: &Schema, key: &[u8]) -> Result<Option<Derived>> {
        let Some(times) = redis::expiries(view, key) else { return Ok(None) };
        let Some(values) = document::read(view, schema, key).transpose() else { return Ok(None) };

        let (expires_ms, field_expires_ms) = (times.key_ms, times.first_field_ms);
        let mut entry = Entry { key: key.to_vec(), expires_ms, field_expires_ms, ..Entry::default() };
        match values.and_then(|values| entry.fill(schema, &values).map(|()| values)) {
            Ok(values) => Ok(Some(Derived { entry, values: Ok(values) })),
            Err(Fault::Misfit(reason)) => Ok(Some(Derived { entry, values: Err(reason) })),
            Err(Fault::Refusal(error)) => Err(error),
        }
    }

    fn fill(&mut self, schema: &Schema, values: &Values) -> Result<(), Fault> {
        let is_ranked = schema.additions.is_some();
        let (mut terms, mut length) = (Terms { is_ranked, ..Terms::default() }, 0.0);
        terms.add(EVERY_DOCUMENT.to_vec())?;
        let mut order = Vec::with_capacity(values.len());
        let mut vector_bytes = 0;
        let last_text = schema.text_fields().last();
        for (position, (attribute, values)) in schema.attributes.iter().zip(values).enumerate() {
            if values.is_empty() && attribute.indexes_missing {
                terms.add(term(position, Role::Missing, b""))?;
            }
            if is_ranked && values.len() > 1 && attribute.kind == Kind::Numeric {
                terms.add(term(position, Role::Several, b""))?;
            }
            if matches!(attribute.kind, Kind::Vector(_)) {
                vector_bytes += values.iter().map(Vec::len).sum::<usize>();
            }
            let (mut words, mut count) = (Map::new(), 0_u32);
            for value in values.iter().filter(|_| attribute.is_indexed) {
                each_value(schema, attribute, value, &mut |value| {
                    let term = term(position, Role::Value, value);
                    let Kind::Text { .. } = attribute.kind else { return terms.add(term) };
                    count += 1;
                    *words.entry(term).or_default() += 1;
                    if words.len() > TERMS_MAX { Err(TOO_MANY_TERMS) } else { Ok(()) }
                })?;
            }
            length += f64::from(count) * schema.weight(position);
            terms.add_words(schema, position, words, last_text == Some(position))?;
            let first = if keeps_order(attribute) { order_value(attribute, values)? } else { None };
            if let Some(first) = &first {
                terms.count(first.len())?;
                if order_role(attribute) == Some(Role::Order) {
                    terms.add([&term(position, Role::Order, b"")[..], first].concat())?;
                }
            }
            order.push(first);
        }
        if vector_bytes > VECTOR_BYTES_MAX {
            return Err(TOO_MANY_VECTORS.into());
        }

        let counts = terms.all.values().map(|count| u8::try_from(*count).unwrap_or(u8::MAX));
        self.additions = is_ranked.then(|| Additions { counts: counts.collect(), length: length.round() as u32 });
        (self.terms, self.order) = (terms.all.into_keys().collect(), order);
        Ok(())
    }

    /// Whether the key fits the schema, and has not expired at this time.
    pub(crate) fn is_document_at(&self, now_ms: u64) -> bool {
        !self.terms.is_empty() && self.expires_ms.is_none_or(|expires_ms| expires_ms >= now_ms)
    }

    pub(crate) fn has(&self, term: &[u8]) -> bool {
        self.count(term) > 0
    }

    /// How often the document has a term.
    pub(crate) fn count(&self, term: &[u8]) -> u32 {
        self.terms.binary_search_by(|own| own[..].cmp(term)).map_or(0, |position| self.count_at(position))
    }

    pub(super) fn count_at(&self, position: usize) -> u32 {
        self.additions.as_ref().map_or(1, |it| it.counts[position].into())
    }

    pub(crate) fn length(&self) -> u32 {
        self.additions.as_ref().map_or(0, |it| it.length)
    }
}

#[derive(Default)]
struct Terms {
    is_ranked: bool,
    /// How often each term occurs.
    all: Map<Vec<u8>, u32>,
    /// The words and stems of the earlier fields.
    earlier: Set<(Role, Vec<u8>)>,
    bytes: usize,
}

impl Terms {
    /// Adds a term that counts once, however often it occurs.
    fn add(&mut self, term: Vec<u8>) -> Result<()> {
        self.insert(term, 1)
    }

    fn insert(&mut self, term: Vec<u8>, count: u32) -> Result<()> {
        let bytes = term.len() + usize::from(self.is_ranked);
        if self.all.insert(term, count).is_none() { self.count(bytes) } else { Ok(()) }
    }

    /// Adds the terms of a field's words, and what follows from them.
    fn add_words(&mut self, schema: &Schema, position: usize, words: Map<Vec<u8>, u32>, is_last: bool) -> Result<()> {
        let mut stems = Map::new();
        for (word, count) in &words {
            if let Some(stem) = stem_of(schema, position, term::value_of(word)) {
                *stems.entry(term(position, Role::Stem, &stem)).or_default() += count;
            }
        }
        let may_repeat = self.is_ranked && !(is_last && self.earlier.is_empty());
        for (role, terms) in [(Role::Value, words), (Role::Stem, stems)] {
            for (own, count) in terms {
                let value = term::value_of(&own);
                if may_repeat && !self.earlier.insert((role, value.to_vec())) {
                    self.add([&term(position, role.repeated(), b""), value].concat())?;
                }
                self.insert(own, count)?;
            }
        }
        Ok(())
    }

    fn count(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes + 2;
        if self.all.len() > TERMS_MAX || self.bytes > TERM_BYTES_MAX { Err(TOO_MANY_TERMS) } else { Ok(()) }
    }
}

/// Returns the stem under which an index also has a word of a text field.
pub(crate) fn stem_of(schema: &Schema, position: usize, word: &[u8]) -> Option<Vec<u8>> {
    let is_stemmed = schema.attributes[position].kind == Kind::Text { is_stemmed: true };
    let is_short = schema.additions.is_some() && word.len() < STEMMED_BYTES_MIN;
    if is_stemmed && !is_short { schema.extensions.language.stem(word) } else { None }
}

/// Calls `visit` with each tag, word, number or place in a value of an attribute. A vector is checked.
pub(crate) fn each_value(
    schema: &Schema,
    attribute: &Attribute,
    value: &[u8],
    visit: &mut dyn FnMut(&[u8]) -> Result<()>,
) -> Result<(), Fault> {
    let visited = match attribute.kind {
        Kind::Vector(space) => match space.size_fault(value) {
            Some(fault) => return Err(misfit(attribute, &format!("Invalid vector: {fault}"))),
            None => Ok(()),
        },
        Kind::Geo => match Place::parse(value).filter(Place::is_in_grid) {
            Some(place) => visit(&place.value()),
            None => return Err(misfit(attribute, &format!("Invalid geo string: '{}'", Error::quote(value)))),
        },
        Kind::Numeric => visit(number(attribute, value)?.bytes()),
        Kind::Tag { separator: None, .. } if schema.additions.is_some() && !value.is_empty() => {
            visit(&attribute.kind.normalize(value))
        }
        Kind::Tag { separator, .. } => text::tags(value, separator)
            .filter(|tag| attribute.indexes_empty || !tag.is_empty())
            .try_for_each(|tag| visit(&attribute.kind.normalize(tag))),
        Kind::Text { .. } if value.is_empty() && attribute.indexes_empty => visit(b""),
        Kind::Text { .. } => schema.words(value).try_for_each(|word| visit(&word)),
    };
    Ok(visited?)
}

fn misfit(attribute: &Attribute, what: &str) -> Fault {
    Fault::Misfit(format!("{what} in field `{}`", Error::quote(&attribute.name)))
}

fn number(attribute: &Attribute, value: &[u8]) -> Result<Number, Fault> {
    Number::parse(value).ok_or_else(|| misfit(attribute, &format!("Invalid numeric value: '{}'", Error::quote(value))))
}

/// Whether entries have the value by which an attribute sorts. Otherwise it is read from the key.
pub(crate) fn keeps_order(attribute: &Attribute) -> bool {
    attribute.is_sortable || matches!(attribute.kind, Kind::Tag { .. } | Kind::Numeric)
}

/// The role of the terms that list the documents in the order of an attribute, if there are any.
pub(crate) fn order_role(attribute: &Attribute) -> Option<Role> {
    if attribute.kind == Kind::Numeric && attribute.is_indexed {
        return Some(Role::Value);
    }
    attribute.is_sortable.then_some(Role::Order)
}

/// Returns what an entry keeps for sorting, which comes from the first value of the attribute.
fn order_value(attribute: &Attribute, values: &[Vec<u8>]) -> Result<Option<Vec<u8>>, Fault> {
    let Some(first) = values.first() else { return Ok(None) };
    let mut value = Vec::new();
    if attribute.kind == Kind::Numeric {
        value.extend_from_slice(number(attribute, first)?.bytes());
    } else {
        term::append_shortened(&mut value, &sorted_text(attribute, first));
    }
    Ok(Some(value))
}

/// Returns a value other than a number in the form in which SORTBY compares it.
pub(crate) fn sorted_text<'v>(attribute: &Attribute, value: &'v [u8]) -> Cow<'v, [u8]> {
    if attribute.sorts_in_lowercase { text::lowercase(value).into() } else { value.into() }
}
