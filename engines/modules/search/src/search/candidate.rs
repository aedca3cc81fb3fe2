//! A document that a search looks at. Its entry and its key are read only if they are needed.

use std::cell::OnceCell;
use std::collections::VecDeque;

use outboard_sdk::View;
use outboard_sdk::glob::Glob;
use redis_commands as redis;

use super::positions::Concordance;
use crate::document::{self, Values};
use crate::fuzzy::Fuzzy;
use crate::index::entry::{each_value, keeps_order, sorted_text};
use crate::index::{Entry, Index};
use crate::query::{Probe, Query};
use crate::term::{self, Role, WHOLE_BYTES_MAX, term};

pub(crate) struct Candidate<'a> {
    view: View<'a>,
    index: &'a Index,
    pub(crate) id: u64,
    /// Whether the entry is newer than the other records of the index.
    pub(super) is_fresh: bool,
    entry: OnceCell<Box<Entry>>,
    values: OnceCell<Option<Values>>,
    concordance: OnceCell<Box<Concordance>>,
}

impl<'a> Candidate<'a> {
    pub(crate) fn new(view: View<'a>, index: &'a Index, id: u64) -> Candidate<'a> {
        Candidate {
            view,
            index,
            id,
            is_fresh: false,
            entry: OnceCell::new(),
            values: OnceCell::new(),
            concordance: OnceCell::new(),
        }
    }

    /// Returns a document as it is now, also if a field has expired.
    pub(crate) fn current(view: View<'a>, index: &'a Index, id: u64) -> Candidate<'a> {
        let candidate = Candidate::new(view, index, id);
        let is_changed = candidate.entry().field_expires_ms.is_some_and(|expires_ms| expires_ms < view.now_ms());
        if is_changed { candidate.refreshed() } else { candidate }
    }

    /// Derives the entry from the key again.
    pub(super) fn refreshed(self) -> Candidate<'a> {
        // If the hash now fits the schema but exceeds a limit, the trigger reports that at the sweep.
        let derived = Entry::of(&self.view, &self.index.schema, &self.entry().key).ok().flatten();
        let entry = derived.map(|derived| derived.entry).unwrap_or_default();
        Candidate { is_fresh: true, entry: Box::new(entry).into(), ..self }
    }

    pub(crate) fn entry(&self) -> &Entry {
        self.entry.get_or_init(|| Box::new(self.index.entry(&self.view, self.id)))
    }

    /// The values of an attribute.
    fn values(&self, attribute: usize) -> &[Vec<u8>] {
        // An entry has terms only if its key could be read.
        let read = || document::read(&self.view, &self.index.schema, &self.entry().key).ok().flatten();
        self.values.get_or_init(read).as_ref().map_or(&[], |values| &values[attribute])
    }

    pub(super) fn concordance(&self) -> &Concordance {
        self.concordance.get_or_init(|| Box::new(Concordance::of(&self.index.schema, |field| self.values(field))))
    }

    /// Returns the first of its words in these fields that resembles a word.
    pub(super) fn first_similar(&self, fuzzy: &Fuzzy, fields: &[usize]) -> Option<&[u8]> {
        fields.iter().filter_map(|field| fuzzy.first_in(&self.entry().terms, *field)).min()
    }

    /// The value by which it sorts. The key is read unless the entry has all of that value.
    pub(crate) fn order(&self, position: usize) -> Option<Vec<u8>> {
        let attribute = &self.index.schema.attributes[position];
        if keeps_order(attribute) {
            let kept = self.entry().order.get(position)?.as_ref()?;
            if kept.len() <= WHOLE_BYTES_MAX {
                return Some(kept.clone());
            }
        }
        self.values(position).first().map(|first| sorted_text(attribute, first).into_owned())
    }

    /// The distance of its nearest vector, if that is within the radius.
    pub(crate) fn distance(&self, probe: &Probe) -> Option<f64> {
        let (target, space) = (&probe.target, probe.target.space);
        let stored = || self.index.vectors(probe.attribute, space).distance(&self.view, self.id, target);
        let distance = match self.is_fresh {
            true => target.distance(&space.comparable(self.values(probe.attribute))),
            false => probe.found_distance(self.id).or_else(stored),
        };
        distance.filter(|distance| *distance <= probe.radius)
    }

    /// Whether the key exists, fits the schema and matches.
    pub(super) fn matches(&self, query: &Query) -> bool {
        let is_deleted = || self.index.has_deleted_keys && redis::expiries(&self.view, &self.entry().key).is_none();
        self.entry().is_document_at(self.view.now_ms()) && self.satisfies(query) && !is_deleted()
    }

    pub(super) fn satisfies(&self, query: &Query) -> bool {
        let entry = self.entry();
        match query {
            Query::Term(term) => entry.has(term),
            Query::Span(span) => !span.within(&entry.terms).is_empty(),
            Query::Pattern { attribute, span, pattern } => {
                let mut values = span.within(&entry.terms).iter().map(|term| term::whole_value_of(term));
                values.clone().flatten().any(|value| pattern.matches(value))
                    || values.any(|value| value.is_none()) && self.has_long_match(*attribute, pattern)
            }
            Query::Within(span, circle) => span.within(&entry.terms).iter().any(|term| circle.contains(term)),
            Query::Near(probe) => self.distance(probe).is_some(),
            Query::Nearest { probe, .. } => probe.found_distance(self.id).is_some(),
            Query::Word { role, word, fields } => fields.iter().any(|field| entry.has(&term(*field, *role, word))),
            Query::Phrase { fields, words } => fields.iter().any(|field| {
                words.iter().all(|word| entry.has(&term(*field, Role::Value, word)))
                    && self.values(*field).iter().any(|text| self.has_phrase(text, words))
            }),
            Query::Fuzzy { fields, fuzzy } => self.first_similar(fuzzy, fields).is_some(),
            Query::Partial(clauses) => clauses.iter().any(|(_, clause)| self.satisfies(clause)),
            Query::And(clauses) => clauses.iter().all(|clause| self.satisfies(clause)),
            Query::Adjacent(..) => self.locate(query).is_some(),
            Query::Or(clauses) => clauses.iter().any(|clause| self.satisfies(clause)),
            Query::Not(clause) => !self.satisfies(clause),
            Query::Optional(_) => true,
            Query::Weighted(_, clause) => self.satisfies(clause),
        }
    }

    fn has_long_match(&self, attribute: usize, pattern: &Glob) -> bool {
        let (schema, mut is_found) = (&self.index.schema, false);
        let mut visit = |value: &[u8]| {
            is_found |= pattern.matches(value);
            Ok(())
        };
        for value in self.values(attribute) {
            each_value(schema, &schema.attributes[attribute], value, &mut visit).expect("tags and words do not fail");
        }
        is_found
    }

    fn has_phrase(&self, text: &[u8], phrase: &[Vec<u8>]) -> bool {
        let mut window = VecDeque::with_capacity(phrase.len());
        self.index.schema.words(text).any(|word| {
            if window.len() == phrase.len() {
                window.pop_front();
            }
            window.push_back(word);
            window == phrase
        })
    }
}
