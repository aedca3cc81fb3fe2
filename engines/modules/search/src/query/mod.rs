//! Queries, as conditions on the terms of a document.

mod clauses;
mod parse;
mod scanner;

use std::cell::OnceCell;

use outboard_sdk::View;
use outboard_sdk::glob::Glob;

use crate::document::{self, Values};
use crate::index::Entry;
use crate::index::entry::each_value;
use crate::schema::Schema;
use crate::term::{self, EVERY_DOCUMENT, Span};
pub(crate) use parse::{Settings, filter, parse};

/// A condition on a document. Its depth is bounded by the parser.
pub(crate) enum Query {
    /// It has this term.
    Term(Vec<u8>),
    /// It has a term in this span.
    Span(Span),
    /// An attribute has a tag or word that fits a pattern. All such terms lie in the span.
    Pattern {
        attribute: usize,
        span: Span,
        pattern: Box<Glob>,
    },
    /// A value of an attribute has these words in a row.
    Phrase {
        attribute: usize,
        words: Vec<Vec<u8>>,
    },
    And(Vec<Query>),
    /// Without clauses, nothing matches.
    Or(Vec<Query>),
    Not(Box<Query>),
}

impl Query {
    pub(crate) fn everything() -> Query {
        Query::Term(EVERY_DOCUMENT.to_vec())
    }
}

/// A document that a query is checked against. Its key is read only if its entry does not suffice.
pub(crate) struct Candidate<'a> {
    view: View<'a>,
    schema: &'a Schema,
    pub(crate) entry: Entry,
    values: OnceCell<Option<Values>>,
}

impl<'a> Candidate<'a> {
    pub(crate) fn new(view: View<'a>, schema: &'a Schema, entry: Entry) -> Candidate<'a> {
        Candidate { view, schema, entry, values: OnceCell::new() }
    }

    /// The values of an attribute.
    pub(crate) fn values(&self, attribute: usize) -> &[Vec<u8>] {
        // An entry has terms only if its key could be read.
        let read = || document::read(&self.view, self.schema, &self.entry.key).ok().flatten();
        self.values.get_or_init(read).as_ref().map_or(&[], |values| &values[attribute])
    }

    /// Whether the key exists, fits the schema and matches.
    pub(crate) fn matches(&self, query: &Query) -> bool {
        let exists = self.entry.expires_ms.is_none_or(|expires_ms| expires_ms >= self.view.now_ms());
        exists && !self.entry.terms.is_empty() && self.satisfies(query)
    }

    fn satisfies(&self, query: &Query) -> bool {
        match query {
            Query::Term(term) => self.entry.has(term),
            Query::Span(span) => !span.within(&self.entry.terms).is_empty(),
            Query::Pattern { attribute, span, pattern } => {
                let mut values = span.within(&self.entry.terms).iter().map(|term| term::whole_value_of(term));
                values.clone().flatten().any(|value| pattern.matches(value))
                    || values.any(|value| value.is_none()) && self.has_long_match(*attribute, pattern)
            }
            Query::Phrase { attribute, words } => {
                words.iter().all(|word| self.entry.has(&term::term(*attribute, term::Role::Value, word)))
                    && self.values(*attribute).iter().any(|text| self.has_phrase(text, words))
            }
            Query::And(clauses) => clauses.iter().all(|clause| self.satisfies(clause)),
            Query::Or(clauses) => clauses.iter().any(|clause| self.satisfies(clause)),
            Query::Not(clause) => !self.satisfies(clause),
        }
    }

    fn has_long_match(&self, attribute: usize, pattern: &Glob) -> bool {
        let mut is_found = false;
        let mut visit = |value: &[u8]| {
            is_found |= pattern.matches(value);
            Ok(())
        };
        for value in self.values(attribute) {
            each_value(self.schema, &self.schema.attributes[attribute], value, &mut visit).expect("only numbers fail");
        }
        is_found
    }

    fn has_phrase(&self, text: &[u8], phrase: &[Vec<u8>]) -> bool {
        let mut window = std::collections::VecDeque::with_capacity(phrase.len());
        self.schema.words(text).any(|word| {
            if window.len() == phrase.len() {
                window.pop_front();
            }
            window.push_back(word);
            window == phrase
        })
    }
}
