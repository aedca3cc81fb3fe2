//! Where the words of a document stand, for SLOP and INORDER.
//!
//! An index stores no positions, so they come from the text. As in RediSearch, they skip stop words
//! and run on through the text fields, in the order of the schema.

use outboard_sdk::Map;

use super::Candidate;
use crate::fuzzy::{Fuzzy, Verdict};
use crate::index::entry::stem_of;
use crate::query::{Positions, Query};
use crate::schema::Schema;
use crate::term::{self, Role, Span, term};

/// The number of positions that stay empty between two values of a field, as in RediSearch.
const VALUE_GAP: u32 = 99;

/// The positions of each word and stem of a document. The keys are terms that are not shortened.
pub(super) struct Concordance(Map<Vec<u8>, Positions>);

fn whole_term(field: usize, role: Role, value: &[u8]) -> Vec<u8> {
    [&term(field, role, b""), value].concat()
}

impl Concordance {
    pub(super) fn of<'v>(schema: &Schema, values: impl Fn(usize) -> &'v [Vec<u8>]) -> Concordance {
        let mut terms: Map<Vec<u8>, Positions> = Map::new();
        let mut position = 0_u32;
        for field in schema.text_fields() {
            let mut words: Map<Vec<u8>, Positions> = Map::new();
            for (number, text) in values(field).iter().enumerate() {
                if number > 0 {
                    position = position.saturating_add(VALUE_GAP);
                }
                for word in schema.words(text) {
                    position = position.saturating_add(1);
                    words.entry(word).or_default().push(position);
                }
            }
            for (word, positions) in words {
                if let Some(stem) = stem_of(schema, field, &word) {
                    terms.entry(whole_term(field, Role::Stem, &stem)).or_default().extend(&positions);
                }
                terms.insert(whole_term(field, Role::Value, &word), positions);
            }
        }
        Concordance(terms)
    }

    /// Appends the positions of the words that a clause without operators seeks.
    fn find(&self, clause: &Query, found: &mut Positions) {
        match clause {
            Query::Word { role, word, fields } => self.find_word(*role, word, fields, found),
            Query::Phrase { fields, words } => {
                for word in words {
                    self.find_word(Role::Value, word, fields, found);
                }
            }
            Query::Fuzzy { fields, fuzzy } => {
                for field in fields.iter() {
                    self.find_in(&Fuzzy::span(*field), |term| fuzzy.judge(term) == Verdict::Matches, found);
                }
            }
            Query::Partial(parts) => {
                for (_, part) in parts {
                    self.find(part, found);
                }
            }
            // A part of a word consists of these.
            Query::Span(span) => self.find_in(span, |_| true, found),
            Query::Pattern { span, pattern, .. } => {
                self.find_in(span, |term| pattern.matches(term::value_of(term)), found);
            }
            Query::Term(_) | Query::Within(..) | Query::Near(_) | Query::Nearest { .. } => {}
            Query::And(_) | Query::Adjacent(..) | Query::Or(_) => {}
            Query::Not(_) | Query::Optional(_) | Query::Weighted(..) => {}
        }
    }

    fn find_word(&self, role: Role, word: &[u8], fields: &[usize], found: &mut Positions) {
        for field in fields {
            found.extend(self.0.get(&whole_term(*field, role, word)).into_iter().flatten());
        }
    }

    fn find_in(&self, span: &Span, fits: impl Fn(&[u8]) -> bool, found: &mut Positions) {
        for (term, positions) in self.0.range(span.start.clone()..span.end.clone()) {
            if fits(term) {
                found.extend(positions);
            }
        }
    }
}

impl Candidate<'_> {
    /// Returns `None` unless the document satisfies a clause, and otherwise the positions of the
    /// words by which it does. A tag, a range or a negation has none.
    pub(super) fn locate(&self, clause: &Query) -> Option<Positions> {
        let mut found = match clause {
            Query::And(members) => self.locate_all(members)?.concat(),
            Query::Adjacent(proximity, members) => {
                let members = self.locate_all(members)?;
                if !proximity.holds(&members) {
                    return None;
                }
                members.concat()
            }
            Query::Or(members) => {
                let mut found: Option<Positions> = None;
                for member in members {
                    if let Some(positions) = self.locate(member) {
                        found.get_or_insert_default().extend(positions);
                    }
                }
                found?
            }
            Query::Optional(inner) => self.locate(inner).unwrap_or_default(),
            Query::Weighted(_, inner) => self.locate(inner)?,
            _ if !self.satisfies(clause) => return None,
            Query::Word { .. } | Query::Phrase { .. } | Query::Fuzzy { .. } | Query::Partial(_) => {
                let mut found = Vec::new();
                self.concordance().find(clause, &mut found);
                found
            }
            Query::Term(_) | Query::Span(_) | Query::Pattern { .. } | Query::Not(_) => Vec::new(),
            Query::Within(..) | Query::Near(_) | Query::Nearest { .. } => Vec::new(),
        };
        found.sort_unstable();
        found.dedup();
        Some(found)
    }

    /// Returns the positions of the members that have some, if the document satisfies all members.
    fn locate_all(&self, members: &[Query]) -> Option<Vec<Positions>> {
        let mut all = Vec::new();
        for member in members {
            let positions = self.locate(member)?;
            if !positions.is_empty() {
                all.push(positions);
            }
        }
        Some(all)
    }
}
