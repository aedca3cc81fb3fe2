//! Queries, as conditions on the terms of a document.

mod clauses;
mod parse;
mod scanner;
mod tags;
mod vectors;
mod words;

use std::rc::Rc;

use outboard_sdk::glob::Glob;

use crate::geo::Circle;
use crate::term::{EVERY_DOCUMENT, Role, Span};
pub(crate) use parse::{Settings, parse};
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

    /// Returns a part of a span in which each matching document has a term, or else the whole span.
    pub(crate) fn narrow(&self, whole: Span) -> Span {
        if let Query::And(clauses) = self {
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
