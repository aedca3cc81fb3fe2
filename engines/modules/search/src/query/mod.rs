//! Queries, as conditions on the terms of a document.

mod clauses;
mod operators;
mod parse;
mod proximity;
mod question;
mod scanner;
mod tags;
mod tree;
mod vectors;
mod words;

use std::rc::Rc;

use outboard_sdk::Set;
use outboard_sdk::glob::Glob;

use crate::fuzzy::Fuzzy;
use crate::geo::Circle;
use crate::term::{self, EVERY_DOCUMENT, Role, Span};
pub(crate) use parse::{Settings, parse};
pub(crate) use proximity::{Positions, Proximity};
pub(crate) use vectors::Probe;

/// The positions of text attributes.
pub(crate) type Fields = Rc<[usize]>;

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
    /// One of the fields has this word or stem.
    Word {
        role: Role,
        word: Vec<u8>,
        fields: Fields,
    },
    /// A value of one of the fields has these words in a row.
    Phrase {
        fields: Fields,
        words: Vec<Vec<u8>>,
    },
    /// One of the fields has a word or stem that resembles a word.
    Fuzzy {
        fields: Fields,
        fuzzy: Box<Fuzzy>,
    },
    /// One of these text fields meets its condition on a part of a word.
    Partial(Vec<(usize, Query)>),
    /// It has a place in this span that lies in the circle.
    Within(Span, Circle),
    /// It has a vector within the radius.
    Near(Box<Probe>),
    /// It is among the nearest documents that match a filter. This is always the whole query.
    Nearest {
        filter: Box<Query>,
        count: usize,
        probe: Box<Probe>,
    },
    And(Vec<Query>),
    /// All clauses match, and their words stand near each other or in order.
    Adjacent(Proximity, Vec<Query>),
    /// Without clauses, nothing matches.
    Or(Vec<Query>),
    Not(Box<Query>),
    /// Everything matches. The clause only adds to the score.
    Optional(Box<Query>),
    /// The score of the clause is multiplied.
    Weighted(f64, Box<Query>),
}

impl Query {
    pub(crate) fn everything() -> Query {
        Query::Term(EVERY_DOCUMENT.to_vec())
    }

    fn word(role: Role, word: Vec<u8>, fields: &Fields) -> Query {
        Query::Word { role, word, fields: Rc::clone(fields) }
    }

    /// The positions of all attributes whose terms or values decide whether a document matches.
    ///
    /// Scores also depend on the other text fields, and so does the distance between words of
    /// different fields. A field that is added to the end of a schema changes no distance.
    pub(crate) fn attributes(&self) -> Set<usize> {
        let mut all = Set::new();
        let mut pending = vec![self];
        while let Some(query) = pending.pop() {
            match query {
                Query::Term(term) => all.extend(term::attribute_of(term)),
                Query::Span(span) | Query::Within(span, _) => all.extend(term::attribute_of(&span.start)),
                Query::Pattern { attribute, .. } => all.extend([attribute]),
                Query::Word { fields, .. } | Query::Phrase { fields, .. } | Query::Fuzzy { fields, .. } => {
                    all.extend(fields.iter());
                }
                Query::Partial(parts) => all.extend(parts.iter().map(|(field, _)| field)),
                Query::Near(probe) => all.extend([probe.attribute]),
                Query::Nearest { filter, probe, .. } => {
                    all.insert(probe.attribute);
                    pending.push(filter);
                }
                Query::And(clauses) | Query::Adjacent(_, clauses) | Query::Or(clauses) => pending.extend(clauses),
                Query::Not(clause) | Query::Optional(clause) | Query::Weighted(_, clause) => pending.push(clause),
            }
        }
        all
    }

    /// Whether a document can match by words, which have positions.
    fn has_words(&self) -> bool {
        match self {
            Query::Word { .. } | Query::Phrase { .. } | Query::Fuzzy { .. } | Query::Partial(_) => true,
            Query::Adjacent(..) => true,
            Query::And(clauses) | Query::Or(clauses) => clauses.iter().any(Query::has_words),
            Query::Optional(clause) | Query::Weighted(_, clause) => clause.has_words(),
            Query::Term(_) | Query::Span(_) | Query::Pattern { .. } | Query::Not(_) => false,
            Query::Within(..) | Query::Near(_) | Query::Nearest { .. } => false,
        }
    }

    /// Returns a part of a span in which each matching document has a term, or else the whole span.
    pub(crate) fn narrow(&self, whole: Span) -> Span {
        if let Query::And(clauses) | Query::Adjacent(_, clauses) = self {
            return clauses.iter().fold(whole, |span, clause| clause.narrow(span));
        }
        if let Query::Span(Span { start, end }) = self
            && start[..2] == whole.start[..2]
        {
            return Span { start: whole.start.max(start.clone()), end: whole.end.min(end.clone()) };
        }
        whole
    }
}
